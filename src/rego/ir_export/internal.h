/* Inside of the exporter: what it writes, and with which constants. */
#pragma once

#include "rego/plan/plan.h"
#include "rego/ir_export/plan.h"

enum {
	EXPORT_BYTES_MAX = 16 << 20, /* of its functions: a file of a bundle has no more */
	EXPORT_MEMORY_MAX = 256 << 20, /* bytes: a block is copied for each around it */
};

#define EXPORT_TOO_MUCH "so much: it would be too large"

struct export_text {
	struct map places; /* number + 1 by text */
	VEC(struct str) list;
};

/* What `with` has replaced besides documents; NULL = nothing. See export_call.c. */
struct export_setting {
	const struct export_setting *around;
	const struct ir_with_target *target; /* what this one adds */
	unsigned number; /* in the names of its functions */
	uint32_t n_values; /* that stand for functions, here and around */
};

/* A function of the plan. */
struct export_func {
	const struct ir_func *func;
	const struct export_setting *setting;
	const char *name; /* "g0.data.authz.allow" */
};

/* A place in data. See export_doc.c. */
struct export_cursor {
	uint32_t base, node; /* locals */
	VEC(int32_t) nodes; /* at which it may be */
	bool fixed; /* it is at the only one, and its locals do not say so */
};

struct exporter {
	struct arena *arena;
	size_t arena_max; /* bytes */
	const struct ir_program *program;
	struct rego_errors *errors;
	bool failed;
	struct export_text strings, files, names;
	VEC(const struct builtin *) builtins;
	VEC(const struct export_setting *) settings;
	VEC(struct export_func) funcs; /* that are called, as `names` has them */
	/* Of the function that is written. */
	const struct ir_func *func;
	const struct ast_loc *loc; /* of the statement */
	const struct export_setting *setting; /* the same */
	const uint32_t *values; /* locals with those of the setting */
	struct export_cursor *cursors; /* by our locals */
	uint32_t branches; /* a local: by their paths, the kinds of those of its tree */
	uint32_t first; /* the local that stands for our local 0 */
	uint32_t n_locals; /* of all functions so far: no two share one */
	struct buf *out; /* the statements of the block that is written */
};

/* Statements that are written aside, to stand in another one. */
struct export_aside {
	struct buf text, *around;
};

enum { EXPORT_INPUT = 0, EXPORT_DATA = 1, EXPORT_FIRST = 2 };

/* -- export_text.c ---------------------------------------------------------- */

/* The number of a text among those. */
size_t export_number(struct exporter *x, struct export_text *texts,
    struct str text);
/* Appends a statement; the format has its own fields: "\"target\":%u". */
void export_stmt(struct exporter *x, const char *type, const char *fmt, ...)
    PRINTF_LIKE(3, 4);
static inline uint32_t
export_new(struct exporter *x)
{
	return x->n_locals++;
}
/* The local that stands for one of ours. */
static inline uint32_t
export_own(const struct exporter *x, int32_t local)
{
	return x->first + (uint32_t)local;
}
/* An operand as JSON, in the arena; statements that make a constant come before. */
const char *export_operand(struct exporter *x, ir_operand operand);
const char *export_value(struct exporter *x, struct value v);
const char *export_local(struct exporter *x, uint32_t local);
/* The same where only a local may stand. */
uint32_t export_place(struct exporter *x, ir_operand operand);
uint32_t export_place_value(struct exporter *x, struct value v);
/* Says that there is no plan, and why. */
void export_refuse(struct exporter *x, const char *why);

/* What is written between these two is returned, in the arena; or it becomes a block, behind
 * which the plan goes on however that ends. */
void export_begin(struct exporter *x, struct export_aside *aside);
const char *export_end(struct exporter *x, struct export_aside *aside);
void export_end_block(struct exporter *x, struct export_aside *aside);
void export_block(struct exporter *x, const char *stmts);

/* Statements that are often needed: numbers are locals, texts are operands. */
void export_reset(struct exporter *x, uint32_t local);
void export_defined(struct exporter *x, uint32_t local);
void export_undefined(struct exporter *x, uint32_t local);
void export_equal(struct exporter *x, const char *a, const char *b);
void export_assign(struct exporter *x, uint32_t from, uint32_t to);
/* The same, also where there is no value. */
void export_copy(struct exporter *x, uint32_t from, uint32_t to);
void export_dot(struct exporter *x, uint32_t source, const char *key,
    uint32_t target);
void export_append(struct exporter *x, const char *value, uint32_t array);
void export_insert(struct exporter *x, const char *key, uint32_t value,
    uint32_t object);
void export_scan(struct exporter *x, uint32_t source, uint32_t key,
    uint32_t value, const char *stmts);

/* -- export_stmt.c ---------------------------------------------------------- */

/* Writes the body of x->func; *ret is the local that it returns. */
void export_body(struct exporter *x, uint32_t *ret);

/* -- export_call.c ---------------------------------------------------------- */

static inline unsigned
export_setting_number(const struct export_setting *setting)
{
	return setting == NULL ? 0 : setting->number;
}
static inline uint32_t
export_n_values(const struct export_setting *setting)
{
	return setting == NULL ? 0 : setting->n_values;
}
/* Adds a target of `with` to the setting, if it is a rule or a function. */
void export_replace(struct exporter *x, const struct ir_with_target *target);
/* Has a base document taken the place of the rules at this node? */
bool export_is_replaced(const struct exporter *x, int32_t node);
/* Asks for a rule; it will be written, too. */
void export_rule(struct exporter *x, const struct ir_func *rule, uint32_t result);
/* IR_CALL, IR_CALL_BUILTIN */
void export_call(struct exporter *x, const struct ir_stmt *s);

/* -- export_doc.c ----------------------------------------------------------- */

/* The base document at the path of a node of the rule tree; fails without one. */
void export_base(struct exporter *x, int32_t node, uint32_t target);
/* The full extent of a node, in a new local. */
uint32_t export_extent(struct exporter *x, int32_t node);
/* IR_DOC, IR_DOC_VALUE */
void export_cursor_begin(struct exporter *x, const struct ir_stmt *s);
void export_cursor_value(struct exporter *x, const struct ir_stmt *s);
/* Cursors are named by the first of our two locals. */
void export_cursor_step(struct exporter *x, int32_t from, ir_operand key,
    int32_t to);
/* An array of the keys below one, in a new local. */
uint32_t export_cursor_keys(struct exporter *x, int32_t cursor);
/* IR_BEGIN_TREE; IR_INSERT_PATH, IR_INSERT_SET */
void export_tree_begin(struct exporter *x, const struct ir_stmt *s);
void export_tree_insert(struct exporter *x, const struct ir_stmt *s);
