/* Go's text/template, as strings.render_template has it: what the parser and
 * the runner share. An inner header of this folder.
 *
 * Known are: text, comments and trimming; fields, variables and literals;
 * pipelines; if, with, range, break, continue, define and template; and all of
 * Go's functions but call. */
#pragma once

#include "rego/builtin/helpers.h"

enum { TEMPLATE_DEPTH_MAX = 100, TEMPLATE_WORK = 32 };

enum operand_kind {
	OPERAND_DOT, /* with fields: .a.b */
	OPERAND_VARIABLE, /* $x.a */
	OPERAND_FUNCTION,
	OPERAND_LITERAL,
	OPERAND_NIL,
	OPERAND_PIPE, /* (...).a */
};

struct pipe;

struct operand {
	enum operand_kind kind;
	struct str name; /* of a variable or function */
	struct value literal; /* numbers are Go's int and float64 */
	const struct pipe *pipe;
	VEC(struct str) fields;
};

/* An operand, or a function with its arguments. */
struct command {
	VEC(struct operand) operands;
};

struct pipe {
	struct str variables[2]; /* that it sets */
	unsigned n_variables;
	bool assigns; /* to ones that are there already */
	VEC(struct command) commands;
};

enum action_kind {
	ACTION_TEXT,
	ACTION_PIPE,
	ACTION_IF,
	ACTION_WITH,
	ACTION_RANGE,
	ACTION_BREAK,
	ACTION_CONTINUE,
	ACTION_TEMPLATE,
};

struct action;

struct action_list {
	VEC(struct action) all;
};

struct action {
	enum action_kind kind;
	struct str text; /* of TEXT; the name of a TEMPLATE */
	const struct pipe *pipe; /* NULL: a TEMPLATE without data */
	struct action_list body, otherwise;
};

struct template {
	struct action_list main;
	struct map named; /* name -> struct action_list, by define */
};

/* Parses within the arena of `ctx`; template_fini either way. */
enum builtin_status template_parse(struct builtin_ctx *ctx, struct str text,
    struct template *template);
void template_fini(struct template *template);
enum builtin_status template_run(struct builtin_ctx *ctx,
    const struct template *template, struct value data, struct sink *out);
