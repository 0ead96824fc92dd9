/* The intermediate representation (IR) that the planner produces and the VM
 * runs.
 *
 * The IR is structured: a function is a block, a block is a list of statements,
 * and some statements contain a block. The only jumps leave blocks, and the
 * only variables are numbered locals. There is no unification, because the
 * planner has decided which side of each `=` is known. An undefined statement
 * *fails*, which skips the rest of its block. A loop is a statement whose block
 * runs once per element and contains the rest of the body.
 *
 * The 34 statements of OPA's IR map to it as follows:
 *   Block, Break, Not, Scan, With, Call, Dot     same names
 *   MakeNull, MakeNumber*, AssignInt, AssignVar  assign
 *   AssignVarOnce, ResetLocal                    assign_once, reset
 *   IsDefined, IsUndefined, Equal                same names
 *   NotEqual (used with false only), Len         not_false, is_array_of
 *   IsArray, IsObject, IsSet     is_array_of, is_object_of, is_collection
 *   MakeArray, ArrayAppend       make_array; begin_array, append
 *   MakeSet, SetAdd              make_set; begin_set, append
 *   MakeObject, ObjectInsert*    make_object; begin_object, insert
 *   ObjectMerge, CallDynamic     doc, doc_dot, doc_scan, doc_value
 *   ReturnLocal, ResultSetAdd    return, result
 *
 * It differs from OPA's in three ways. Any ground value can be a constant
 * operand. `with` creates a scope at run time (vm/with_scope.c) instead of a
 * second plan for every rule that it affects. A `data` ref with a dynamic path
 * moves a cursor through the rule tree instead of having a block per rule. */
#pragma once

#include "rego/builtin/builtin.h"
#include "rego/compile/search_hints.h"
#include "rego/syntax/ast.h"
#include "rego/plan/trace.h"
#include "value/value.h"

enum ir_op {
#define X(name, fields, text) IR_##name,
#include "rego/plan/ir.def"
#undef X
};

enum {
	IR_LOCALS_MAX = 1 << 16, /* Locals of one function. */
	IR_NEST_MAX = 400, /* Block nesting depth in one function. */
	IR_TRACE_NEST_MAX = 4000, /* The nesting limit with trace blocks. */
	IR_ARGS_MAX = 64, /* Arguments of a function. */
	IR_PATH_MAX = 32, /* Keys of an INPUT or DATA statement. */
	IR_NODE_NONE = -1, /* A cursor in a base document, outside the rule tree. */
	IR_NODE_VALUE = -2, /* A cursor inside a rule's value. */
};

struct ir_block;
struct ir_mark;
struct ir_func;
struct ir_with;
struct ir_join;
struct code;

/* A non-negative operand is a local. A negative one is the function's constant
 * at index ~operand. */
typedef int32_t ir_operand;

/* Returns true if the operand is a constant. */
static inline bool
ir_is_constant(ir_operand operand)
{
	return operand < 0;
}

struct ir_stmt {
	uint8_t op; /* enum ir_op */
	bool forwards_result : 1; /* ASSIGN_ONCE of another ASSIGN_ONCE's result. */
	bool is_joined : 1; /* CALL_BUILTIN whose result a join scans. */
	uint16_t n_args;
	int32_t target;
	ir_operand a, b;
	const ir_operand *args;
	struct ir_block *block;
	const struct ast_loc *loc;
	union {
		uint32_t n; /* Levels of a break, or members of a pattern. */
		int32_t node;
		const struct ir_func *func;
		const struct builtin *builtin;
		const struct ir_with *with;
		const struct ir_mark *mark;
		const struct ir_join *join; /* Of a SCAN; may be NULL. */
	};
};

struct ir_block {
	struct ir_stmt *stmts;
	uint32_t n;
};

enum { IR_JOIN_MAX = 8 }; /* Bounds both the keys and the fixed operands. */

/* The hash join plan for a scan that compares its elements with outer values,
 * as in `some j; rows[j].k == k`. It holds the side-effect-free leading
 * statements of the scan's block, regrouped as hash_join.c describes. */
struct ir_join {
	/* The loop-invariant statements, or NULL. The block ends with a break
	 * if none of them fails. */
	struct ir_block *common;
	struct ir_block *keys; /* The per-element statements, ending with IR_KEYS. */
	ir_operand probe[IR_JOIN_MAX]; /* The values that the keys must equal. */
	uint32_t n_probe;
	/* The operands that the keys depend on besides the element, starting
	 * with the collection. */
	ir_operand fixed[IR_JOIN_MAX];
	uint32_t n_fixed;
	bool wide; /* The keys need rules, `not` or comprehensions. */
	bool calls; /* It calls builtins, which `with` may replace. */
	/* The index is valid as long as the data: the scan is in a rule, and
	 * the keys depend only on a base document. */
	bool persistent;
};

/* The range of a variable in an expression's source text. */
struct ir_span {
	uint32_t start, end;
	ir_operand operand; /* The variable's value. */
	bool is_output; /* It is the output of a pending function call. */
};
/* The source location of an expression and its variables, for tracebacks. */
struct ir_source_map {
	const struct ast_loc *loc;
	const struct ir_span *spans; /* Sorted by start. */
	uint32_t n;
};

/* The kinds of IR_TRACE statement. */
enum ir_mark_kind {
	IR_MARK_ENTER, /* Encloses a query, a rule or a body. */
	IR_MARK_EXIT, /* Encloses the use of a solution. */
	IR_MARK_EXPR, /* Encloses an expression and what follows it. */
	IR_MARK_NEXT, /* Encloses what follows an expression. */
	IR_MARK_HEAD, /* Encloses a head match and what follows it. */
	IR_MARK_EVERY, /* Loops over `a`; a break means success. */
	IR_MARK_NOTE, /* A call of trace(a). */
};

struct ir_mark {
	enum ir_mark_kind kind;
	enum trace_node node;
	struct str text, generator;
	const struct ast_loc *loc;
	const struct ast_expr *expr;
	struct ir_source_map place; /* For EXPR and EVERY. */
	struct ir_source_map domain; /* For EVERY. */
	const struct ast_rule *ast_rule;
	const struct str *vars, *raw; /* The names of the operands. */
	const struct ast_body *body; /* The body that contains the expression. */
	unsigned position; /* The expression's index in `body`. */
	uint32_t rule; /* The position in the function's index. */
	bool early; /* Exits after the first solution. */
	bool silent; /* Emits no Redo event. */
	bool is_result; /* Produces the result of a rule. */
	bool is_default;
};

enum { IR_INDEX_NONE = -1, IR_TRACE_VARS_MAX = 1000 };

/* A function argument, or a path in the input or the data. */
struct ir_index_ref {
	int32_t arg; /* -1 for a path. */
	bool data;
	const struct value *path;
	uint32_t n;
};
enum ir_index_test {
	IR_INDEX_DEFINED,
	/* A scalar, or an array with VALUE_UNDEF as wildcard. Other collections
	 * always match. */
	IR_INDEX_EQUAL,
	IR_INDEX_MEMBER, /* The document contains the value. */
	IR_INDEX_PREFIX, /* Of the string, or of any string in the collection. */
	IR_INDEX_SUFFIX,
	IR_INDEX_GLOB, /* Like EQUAL, on the string split at the delimiters. */
};

/* A condition of OPA's rule index. Conditions on the same document are
 * alternatives, except for IR_INDEX_DEFINED. */
struct ir_index_condition {
	struct ir_index_ref ref;
	uint32_t document; /* The first condition on the same document. */
	enum ir_index_test test;
	struct value value;
	/* DEFINED: the variable bound to the document. GLOB: the one-byte
	 * delimiters. */
	struct str text;
};
/* Returns the segment of `text` from `*at` to the next delimiter, and
 * advances `*at`. Returns false after the last segment. */
bool index_next_part(struct str text, struct str delimiters, size_t *at, struct str *ret);

struct ir_index_rule {
	const struct ast_rule *rule;
	uint32_t group; /* Shared by a rule and its `else` branches. */
	const struct ir_index_condition *conditions;
	uint32_t n_conditions;
	bool constant;
	struct value value;
};
struct ir_index {
	struct ir_index_rule *rules;
	uint32_t n, n_groups;
	bool single; /* The rules define a single value. */
};

enum ir_func_kind {
	IR_COMPLETE, /* A complete rule. */
	IR_FUNCTION, /* A rule with arguments. */
	IR_PARTIAL, /* A partial set or object, possibly nested. */
	/* A partial rule restricted to the key in its first argument. Further
	 * arguments are deeper names or null; rules whose heads have other
	 * names there are skipped. */
	IR_KEYED,
	IR_QUERY,
};

enum { IR_NAMES_MAX = 3 }; /* Name arguments of an IR_KEYED function. */

/* A rule, a function or a query. Locals 0 to n_args - 1 are its arguments. */
struct ir_func {
	enum ir_func_kind kind;
	uint32_t id; /* Index in the program's functions. */
	int32_t node; /* The rule tree node; -1 for a query. */
	uint32_t n_args, n_locals;
	const struct ir_func *keyed; /* The KEYED form of a PARTIAL function. */
	const struct ir_func *whole; /* The PARTIAL form of a KEYED function. */
	const char *name; /* "data.pkg.rule", for errors and listings. */
	const struct value *constants;
	uint32_t n_constants;
	bool cold; /* Generating bytecode would cost more than it saves. */
	struct ir_block *body;
	const struct ast_loc *loc;
	const struct ir_index *index; /* Only in traced policies. */
	const struct code *code; /* The bytecode, or NULL. */
};

/* A node of the rule tree. Nodes are stored in preorder, so the descendants of
 * node i are i + 1 to end - 1. */
struct ir_node {
	struct value key;
	int32_t parent; /* -1 at the root. */
	int32_t end;
	const struct ir_func *func; /* NULL for a package or an inner node. */
	const int32_t *children; /* Sorted by key. */
	struct search_hints hints;
	uint32_t n_children;
	bool hidden; /* True for data.system. */
};

enum ir_with_kind { IR_WITH_INPUT, IR_WITH_DATA, IR_WITH_MOCK };

struct ir_with_target {
	enum ir_with_kind kind;
	const struct value *path; /* INPUT and DATA: the keys below the root. */
	uint32_t n_path;
	int32_t node; /* DATA: the replaced rule tree node, or -1. */
	/* MOCK: the replaced function or builtin. */
	const struct ir_func *func;
	const struct builtin *builtin;
	/* The replacement: a function, a builtin, or else the value. */
	const struct ir_func *by_func;
	const struct builtin *by_builtin;
	ir_operand value;
};

struct ir_with {
	const struct ir_with_target *targets;
	uint32_t n;
	bool bad_path; /* A target has a non-string part, which is a run-time error. */
};

/* A planned policy. It is immutable and shared between threads. */
struct ir_program {
	const struct ir_node *nodes; /* nodes[0] is `data`. */
	size_t n_nodes;
	struct ir_func *const *funcs;
	size_t n_funcs;
	size_t n_slots; /* Memoization slots; the functions' come first. */
	struct value empty; /* An empty object, the default for `data`. */
	struct map patterns; /* Precompiled regexes; freed by code_free(). */
};

/* Returns the name of a statement, such as "ASSIGN_ONCE". */
const char *ir_op_name(enum ir_op op);
/* Returns the fields column of ir.def. */
const char *ir_op_fields(enum ir_op op);
/* Returns true if the statement uses the field, a letter from ir.def. */
static ALWAYS_INLINE bool
ir_has_field(const struct ir_stmt *stmt, char field)
{
	switch ((enum ir_op)stmt->op) { /* Compiles to a bit test. */
#define X(name, fields, meaning) \
	case IR_##name: \
		return strchr(fields, field) != NULL;
#include "rego/plan/ir.def"
#undef X
	}
	return false;
}
/* Returns the child of a node with that key, or IR_NODE_NONE. */
int32_t ir_node_child(const struct ir_program *program, int32_t node, struct value key);
/* Appends the listing of a function. With `source`, it is annotated with source
 * lines. */
void ir_print_func(const struct ir_func *func, bool source, struct buf *out);

/* Appends the listings of all functions. */
void ir_print(const struct ir_program *program, bool source, struct buf *out);
/* Returns the name of a function kind, such as "function". */
const char *ir_kind_name(enum ir_func_kind kind);

/* Appends an operand: "L1" or a constant. */
void ir_print_operand(const struct ir_func *func, ir_operand operand, struct buf *out);

/* Appends a statement without its block. */
void ir_print_stmt(const struct ir_func *func, const struct ir_stmt *stmt, struct buf *out);

/* Pads `out` to `column` bytes and appends the first source line of `loc`,
 * unless `*shown` is on that line. Updates `*shown`. */
void ir_print_source(const struct ast_loc *loc, size_t column, const struct ast_loc **shown,
    struct buf *out);
