/* Internal state and emitter functions of the exporter to OPA's IR. A "source
 * local" belongs to Regent's IR; other locals belong to the exported plan. */
#pragma once

#include "rego/plan/plan.h"
#include "rego/ir_export/plan.h"

enum {
	/* total size of the functions; the limit for a file in a bundle */
	EXPORT_BYTES_MAX = 16 << 20,
	EXPORT_MEMORY_MAX = 256 << 20, /* bytes; a block is copied once per enclosing block */
};

#define EXPORT_TOO_LARGE "the plan is too large"

struct export_string_table {
	struct map indexes; /* text -> index + 1 */
	VEC(struct str) list;
};

/* The rules and functions that enclosing `with` modifiers replace. NULL stands
 * for none. See call.c. */
struct export_context {
	const struct export_context *parent;
	const struct ir_with_target *target; /* the replacement that this context adds */
	unsigned number; /* appears in the names of its functions */
	uint32_t n_values; /* values that replace functions, including those of parents */
};

/* A function of the plan. */
struct export_func {
	const struct ir_func *func;
	const struct export_context *context;
	const char *name; /* "g0.data.authz.allow" */
};

/* A position in data. See data_ref.c. */
struct export_cursor {
	uint32_t base, node; /* locals */
	VEC(int32_t) nodes; /* the nodes that it may be at */
	bool fixed; /* it is at its only node, and its locals are not set */
};

struct exporter {
	struct arena *arena;
	size_t arena_max; /* bytes */
	const struct ir_program *program;
	struct rego_errors *errors;
	bool failed;
	struct export_string_table strings, files, names;
	VEC(const struct builtin *) builtins;
	VEC(const struct export_context *) contexts;
	VEC(struct export_func) funcs; /* the called functions, in the order of `names` */
	/* State of the function that is being exported. */
	const struct ir_func *func;
	const struct ast_loc *loc; /* of the current statement */
	const struct export_context *context; /* of the current statement */
	const uint32_t *values; /* locals that hold the context's values */
	struct export_cursor *cursors; /* indexed by source local */
	/* local that maps each branch path of the current tree to its kind */
	uint32_t branches;
	uint32_t first; /* the plan local for source local 0 */
	uint32_t n_locals; /* over all functions so far; functions never share a local */
	struct buf *out; /* statements of the current block */
};

/* Captures emitted statements so that they can be nested in another statement. */
struct export_capture {
	struct buf text, *parent;
};

enum { EXPORT_INPUT = 0, EXPORT_DATA = 1, EXPORT_FIRST = 2 };

/* -- emit.c -- */

/* Interns a string in the table and returns its index. */
size_t export_intern(struct exporter *x, struct export_string_table *texts,
    struct str text);
/* Emits a statement. The format gives its fields, such as "\"target\":%u". */
void export_stmt(struct exporter *x, const char *type, const char *fmt, ...)
    PRINTF_LIKE(3, 4);

/* Allocates a plan local. */
static inline uint32_t
export_new_local(struct exporter *x)
{
	return x->n_locals++;
}
/* Returns the plan local for a source local. */
static inline uint32_t
export_map_local(const struct exporter *x, int32_t local)
{
	return x->first + (uint32_t)local;
}
/* Returns an operand as JSON in the arena, first emitting any statements that
 * build a constant. */
const char *export_operand(struct exporter *x, ir_operand operand);

/* Returns a constant as a JSON operand, first emitting any statements that build it. */
const char *export_value(struct exporter *x, struct value v);

/* Returns a plan local as a JSON operand. */
const char *export_local(struct exporter *x, uint32_t local);
/* Returns a plan local that holds the operand, for fields that accept only locals. */
uint32_t export_to_local(struct exporter *x, ir_operand operand);

/* Builds a constant in a new plan local and returns the local. */
uint32_t export_value_to_local(struct exporter *x, struct value v);
/* Fails the export. Only the first failure adds an error. */
void export_fail(struct exporter *x, const char *reason);

/* Starts capturing the emitted statements. */
void export_begin(struct exporter *x, struct export_capture *capture);

/* Stops capturing and returns the captured statements, allocated in the arena. */
const char *export_end(struct exporter *x, struct export_capture *capture);

/* Stops capturing and emits the captured statements as a block. */
void export_end_block(struct exporter *x, struct export_capture *capture);

/* Emits a BlockStmt, after which execution continues even if a statement inside
 * fails. */
void export_block(struct exporter *x, const char *stmts);

/* Each of these functions emits one common statement. Integer parameters are
 * plan locals, and strings are JSON operands. */

/* Emits a ResetLocalStmt, which makes `local` undefined. */
void export_reset(struct exporter *x, uint32_t local);

/* Emits an IsDefinedStmt for `local`. */
void export_defined(struct exporter *x, uint32_t local);

/* Emits an IsUndefinedStmt for `local`. */
void export_undefined(struct exporter *x, uint32_t local);

/* Emits an EqualStmt that compares `a` with `b`. */
void export_equal(struct exporter *x, const char *a, const char *b);

/* Emits an AssignVarStmt that copies `from` to `to`. */
void export_assign(struct exporter *x, uint32_t from, uint32_t to);
/* Assigns like export_assign(), but leaves `to` undefined if `from` is undefined. */
void export_copy(struct exporter *x, uint32_t from, uint32_t to);

/* Emits target = source[key]. */
void export_dot(struct exporter *x, uint32_t source, const char *key,
    uint32_t target);

/* Appends a value to an array. */
void export_append(struct exporter *x, const char *value, uint32_t array);

/* Emits object[key] = value. */
void export_insert(struct exporter *x, const char *key, uint32_t value,
    uint32_t object);

/* Emits a loop that runs `stmts` for each key and value of `source`. */
void export_scan(struct exporter *x, uint32_t source, uint32_t key,
    uint32_t value, const char *stmts);

/* -- statement.c -- */

/* Emits the body of x->func and sets `*ret` to the local that it returns. */
void export_body(struct exporter *x, uint32_t *ret);

/* -- call.c -- */

static inline unsigned
export_context_number(const struct export_context *context)
{
	return context == NULL ? 0 : context->number;
}
static inline uint32_t
export_n_values(const struct export_context *context)
{
	return context == NULL ? 0 : context->n_values;
}
/* Adds a `with` target to the current context if it replaces a rule or a function. */
void export_replace(struct exporter *x, const struct ir_with_target *target);
/* Returns true if `with` has replaced the rules at this node with a base document. */
bool export_is_replaced(const struct exporter *x, int32_t node);
/* Emits the evaluation of a rule into `result`, and queues the rule for export. */
void export_rule(struct exporter *x, const struct ir_func *rule, uint32_t result);
/* Exports IR_CALL and IR_CALL_BUILTIN. */
void export_call(struct exporter *x, const struct ir_stmt *s);

/* -- data_ref.c -- */

/* Loads the base document at the path of a rule tree node. The emitted code
 * fails if there is none. */
void export_base(struct exporter *x, int32_t node, uint32_t target);
/* Builds the full extent of a node in a new local and returns the local. */
uint32_t export_extent(struct exporter *x, int32_t node);
/* Exports IR_DOC. */
void export_cursor_begin(struct exporter *x, const struct ir_stmt *s);

/* Exports IR_DOC_VALUE. */
void export_cursor_value(struct exporter *x, const struct ir_stmt *s);
/* Sets cursor `to` to the child `key` of cursor `from`. A cursor is identified
 * by the first of its two source locals. */
void export_cursor_step(struct exporter *x, int32_t from, ir_operand key,
    int32_t to);
/* Builds an array of the keys below a cursor in a new local and returns the local. */
uint32_t export_cursor_keys(struct exporter *x, int32_t cursor);
/* Exports IR_BEGIN_TREE. */
void export_tree_begin(struct exporter *x, const struct ir_stmt *s);

/* Exports IR_INSERT_PATH and IR_INSERT_SET. */
void export_tree_insert(struct exporter *x, const struct ir_stmt *s);
