/* Inside of the exporter: what it writes, and with which constants. */
#pragma once

#include "rego/plan/plan.h"
#include "rego/tool/export.h"

struct export_text {
	struct map places; /* number + 1 by text */
	VEC(struct str) list;
};

struct exporter {
	struct arena *arena;
	const struct ir_program *program;
	struct rego_errors *errors;
	bool failed;
	struct export_text strings, files;
	VEC(const struct builtin *) builtins;
	VEC(const struct ir_func *) funcs; /* that are called */
	/* Of the function that is written. */
	const struct ir_func *func;
	const struct ast_loc *loc; /* of the statement */
	uint32_t first; /* the local that stands for our local 0 */
	uint32_t n_locals; /* of all functions so far: no two share one */
	struct buf *out; /* the statements of the block that is written */
};

enum { EXPORT_INPUT = 0, EXPORT_DATA = 1, EXPORT_FIRST = 2 };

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
/* Says that there is no plan, and why. */
void export_refuse(struct exporter *x, const char *why);

/* export_stmt.c: writes the body of x->func; *ret is the local that it returns. */
void export_body(struct exporter *x, uint32_t *ret);
/* The full extent of a node of the rule tree, in a new local. */
uint32_t export_extent(struct exporter *x, int32_t node);
/* Calls a rule; it will be written, too. */
void export_call(struct exporter *x, const struct ir_func *func,
    const char *args, uint32_t result);
