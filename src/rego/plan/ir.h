/* The intermediate representation: what the planner makes of a policy, and
 * the evaluator runs.
 *
 * It is structured: a function is a block, a block is a list of statements,
 * and some statements hold a block. There are no jumps but out of blocks, no
 * variables but numbered locals, and no unification: the planner has decided
 * which side of each `=` is known. A statement that is undefined *fails*: the
 * rest of its block is left out. So a loop is a statement whose block runs
 * once for each element, and the rest of a body stands inside of it.
 *
 * It says all that the 34 statements of OPA's IR say, in this way:
 *
 *	Block, Break, Not, Scan, With, Call, Dot	the same
 *	MakeNull, MakeNumberInt, MakeNumberRef, AssignInt, AssignVar
 *						assign (of a constant)
 *	AssignVarOnce, ResetLocal		assign_once, reset
 *	IsDefined, IsUndefined, Equal		the same
 *	NotEqual (used with false only), Len	not_false; is_array_of
 *	IsArray, IsObject, IsSet		is_array_of, is_object_of,
 *						is_collection
 *	MakeArray, ArrayAppend			make_array; begin_array, append
 *	MakeSet, SetAdd				make_set; begin_set, append
 *	MakeObject, ObjectInsert, ObjectInsertOnce
 *						make_object; begin_object,
 *						insert
 *	ObjectMerge, CallDynamic		doc, doc_dot, doc_scan,
 *						doc_value
 *	ReturnLocal, ResultSetAdd, Nop		return, result, no statement
 *
 * Differences: any ground value can be a constant operand; `with` makes a
 * world at run time instead of a second plan of every rule it reaches (see
 * vm/world.h); refs into data whose path is not known move a cursor through
 * the rule tree at run time instead of a block for each rule. */
#pragma once

#include "rego/builtin/builtin.h"
#include "rego/compile/guess.h"
#include "rego/syntax/ast.h"
#include "rego/plan/trace.h"
#include "value/value.h"

enum ir_op {
#define X(name, fields, text) IR_##name,
#include "rego/plan/ir.def"
#undef X
};

enum {
	IR_LOCALS_MAX = 1 << 16, /* of one function */
	IR_NEST_MAX = 400, /* blocks within blocks of one function */
	IR_TRACE_NEST_MAX = 4000, /* the same with blocks that only tell */
	IR_ARGS_MAX = 64, /* of a function */
	IR_PATH_MAX = 32, /* keys of INPUT and DATA */
	IR_NODE_NONE = -1, /* a cursor in a base document, below all rules */
	IR_NODE_VALUE = -2, /* a cursor in a value that a rule made */
};

struct ir_block;
struct ir_mark;
struct ir_func;
struct ir_with;
struct ir_join;
struct code;

/* An operand is a local if it is not negative, else the constant ~operand of
 * the function. */
typedef int32_t ir_operand;

static inline bool
ir_is_constant(ir_operand operand)
{
	return operand < 0;
}

struct ir_stmt {
	uint8_t op; /* enum ir_op */
	bool passes_on : 1; /* ASSIGN_ONCE of what another one has made */
	bool is_joined : 1; /* CALL_BUILTIN of what a scan with a join runs through */
	uint16_t n_args;
	int32_t target;
	ir_operand a, b;
	const ir_operand *args;
	struct ir_block *block;
	const struct ast_loc *loc;
	union {
		uint32_t n; /* levels of a break, members of a pattern */
		int32_t node;
		const struct ir_func *func;
		const struct builtin *builtin;
		const struct ir_with *with;
		const struct ir_mark *mark;
		const struct ir_join *join; /* of a SCAN, or NULL */
	};
};

struct ir_block {
	struct ir_stmt *stmts;
	uint32_t n;
};

enum { IR_JOIN_MAX = 8 }; /* keys, and what else decides them */

/* How a scan finds the elements that can equal what stands outside of it, as in
 * `some j; rows[j].k == k`: the first statements of its block, which only read
 * and compare, in another order. See join.c. */
struct ir_join {
	/* Those that come to the same for all elements; left by a break where
	 * none of them fails. NULL = there are none. */
	struct ir_block *common;
	struct ir_block *keys; /* the others; they end with IR_KEYS */
	ir_operand wanted[IR_JOIN_MAX]; /* what the keys must equal */
	uint32_t n_wanted;
	/* What the keys depend on besides the element: the collection first. */
	ir_operand fixed[IR_JOIN_MAX];
	uint32_t n_fixed;
	bool wide; /* its keys need more than reading: rules, `not`, comprehensions */
	bool calls; /* builtins, which `with` may replace */
	/* The collection is a base document, which alone decides the keys, and the scan
	 * stands in the policy: the index holds as long as the data does. */
	bool lasts;
};

/* A part of an expression's text that is a variable. */
struct ir_span {
	uint32_t start, end;
	ir_operand operand; /* its value */
	bool is_output; /* no value yet: a function is called for it */
};
/* Where an expression stands, for tracebacks. */
struct ir_place {
	const struct ast_loc *loc;
	const struct ir_span *spans; /* by their start */
	uint32_t n;
};

/* What IR_TRACE tells. */
enum ir_mark_kind {
	IR_MARK_ENTER, /* around a query, rule or body */
	IR_MARK_EXIT, /* around what is done with a solution */
	IR_MARK_EXPR, /* around an expression and what follows it */
	IR_MARK_NEXT, /* around what follows it */
	IR_MARK_HEAD, /* around what a head must fit, and what follows it */
	IR_MARK_EVERY, /* a loop over `a`, whose block is left where it holds */
	IR_MARK_NOTE, /* trace(a) */
};

struct ir_mark {
	enum ir_mark_kind kind;
	enum trace_node node;
	struct str text, generator;
	const struct ast_loc *loc;
	const struct ast_expr *expr;
	struct ir_place place; /* of EXPR, EVERY: the expression */
	struct ir_place domain; /* of EVERY: what it loops over */
	const struct ast_rule *of;
	const struct str *vars, *raw; /* names of the operands */
	const struct ast_body *body; /* of the expression */
	unsigned position; /* of the expression in its body */
	uint32_t rule; /* its number in the index of the function */
	bool early; /* the first solution is the last */
	bool silent; /* no redo */
	bool holds; /* the result of a rule */
	bool is_default;
};

enum { IR_INDEX_NONE = -1, IR_TRACE_VARS_MAX = 1000 };

/* An argument of the function, or a path below input or data. */
struct ir_index_ref {
	int32_t arg; /* or -1 */
	bool data;
	const struct value *path;
	uint32_t n;
};
enum ir_index_test {
	IR_INDEX_DEFINED,
	IR_INDEX_EQUAL, /* a scalar; an array whose undefined elements may be
			 * anything; other collections are not compared */
	IR_INDEX_MEMBER, /* it is in the collection there */
	IR_INDEX_PREFIX, /* of the string there, or of one in a collection */
	IR_INDEX_SUFFIX,
	IR_INDEX_GLOB, /* the string there, cut at delimiters, as EQUAL */
};

/* Of several conditions on one document, each but IR_INDEX_DEFINED is an
 * alternative to the others. */
struct ir_index_condition {
	struct ir_index_ref ref;
	uint32_t document; /* the first condition on the same */
	enum ir_index_test test;
	struct value value;
	struct str text; /* of DEFINED: how the body calls the document; of
			  * GLOB: the delimiters, each a byte */
};
/* The next part of a string that is cut at delimiters, from *at; false behind
 * the last. */
bool index_next_part(struct str text, struct str delimiters, size_t *at,
    struct str *ret);

struct ir_index_rule {
	const struct ast_rule *rule;
	uint32_t group; /* a rule and its elses */
	const struct ir_index_condition *conditions;
	uint32_t n_conditions;
	bool constant;
	struct value value;
};
struct ir_index {
	struct ir_index_rule *rules;
	uint32_t n, n_groups;
	bool single; /* they have one value */
};

enum ir_func_kind {
	IR_COMPLETE, /* a complete rule */
	IR_FUNCTION, /* a rule with arguments */
	IR_PARTIAL, /* a set, an object, or an object of them */
	IR_KEYED, /* what a partial rule has under one key, its argument; those
		   * behind it are names further down that are asked for, or
		   * null: rules whose heads have others there do not run */
	IR_QUERY,
};

enum { IR_NAMES_MAX = 3 }; /* of a KEYED */

/* A rule, function or query. Locals 0..n_args-1 are its arguments. */
struct ir_func {
	enum ir_func_kind kind;
	uint32_t id; /* among the functions of the program */
	int32_t node; /* its place in the rule tree; -1 for a query */
	uint32_t n_args, n_locals;
	const struct ir_func *keyed; /* of a PARTIAL, its KEYED */
	const struct ir_func *whole; /* of a KEYED, its PARTIAL */
	const char *name; /* "data.pkg.rule", for errors and the printer */
	const struct value *constants;
	uint32_t n_constants;
	bool seldom; /* it would take longer to make its code than to run without */
	struct ir_block *body;
	const struct ast_loc *loc;
	const struct ir_index *index; /* of traced policies only */
	const struct code *code; /* see code/code.h; NULL = none */
};

/* The rule tree. Nodes stand in preorder: those below node i are i + 1 ..
 * end - 1. */
struct ir_node {
	struct value key;
	int32_t parent; /* -1 at the root */
	int32_t end;
	const struct ir_func *func; /* NULL = a package, or part of a path */
	const int32_t *children; /* by key */
	struct guesses guesses;
	uint32_t n_children;
	bool hidden; /* data.system */
};

enum ir_with_kind { IR_WITH_INPUT, IR_WITH_DATA, IR_WITH_MOCK };

struct ir_with_target {
	enum ir_with_kind kind;
	const struct value *path; /* INPUT, DATA: keys below the root */
	uint32_t n_path;
	int32_t node; /* DATA: the rules that are replaced, or -1 */
	/* MOCK: what is replaced, one of the two... */
	const struct ir_func *func;
	const struct builtin *builtin;
	/* ...and by what: a function, a builtin, or else the value. */
	const struct ir_func *by_func;
	const struct builtin *by_builtin;
	ir_operand value;
};

struct ir_with {
	const struct ir_with_target *targets;
	uint32_t n;
	bool bad_path; /* one has a part that is no name: an error when run */
};

/* A path of the input that has a slot (value/projection.h): a key below the path of another. */
struct ir_input {
	struct value key; /* a string */
	uint8_t parent; /* VALUE_NO_SLOT = the input itself */
};

/* A planned policy. Immutable. */
struct ir_program {
	const struct ir_node *nodes; /* nodes[0] is `data` */
	size_t n_nodes;
	struct ir_func *const *funcs;
	size_t n_funcs;
	size_t n_slots; /* results that are remembered: the functions' first */
	struct value empty; /* what data is where there is none */
	struct map patterns; /* of struct builtin_ctx; see code_free() */
	VEC(struct ir_input) inputs; /* those of the slots from 1 on */
};

/* "ASSIGN_ONCE" */
const char *ir_op_name(enum ir_op op);
/* The fields column of ir.def. */
const char *ir_op_fields(enum ir_op op);
/* Has the statement this one of them? */
static ALWAYS_INLINE bool
ir_has_field(const struct ir_stmt *stmt, char field)
{
	switch ((enum ir_op)stmt->op) { /* compilers make a test of a bit of it */
#define X(name, fields, meaning) \
	case IR_##name: \
		return strchr(fields, field) != NULL;
#include "rego/plan/ir.def"
#undef X
	}
	return false;
}
/* The child of a node with this key, or IR_NODE_NONE. */
int32_t ir_node_child(const struct ir_program *program, int32_t node,
    struct value key);
/* The slot of a key below the path of another one, or VALUE_NO_SLOT. */
uint8_t ir_input_find(const struct ir_program *program, uint8_t parent,
    struct str key);
/* A function or a program as text (see ir_print.c), for people and tests; with
 * `source`, the lines that it comes from stand beside it. */
void ir_print_func(const struct ir_func *func, bool source, struct buf *out);
void ir_print(const struct ir_program *program, bool source, struct buf *out);
/* Parts of that: "function"; an operand; a statement without what stands in it;
 * the first line of its source, from where `out` has `column` bytes, unless `*shown` is on
 * the same. */
const char *ir_kind_name(enum ir_func_kind kind);
void ir_print_operand(const struct ir_func *func, ir_operand operand,
    struct buf *out);
void ir_print_stmt(const struct ir_func *func, const struct ir_stmt *stmt,
    struct buf *out);
void ir_print_source(const struct ast_loc *loc, size_t column,
    const struct ast_loc **shown, struct buf *out);
