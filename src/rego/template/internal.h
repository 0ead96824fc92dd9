/* Go's text/template for strings.render_template: the parse tree, parser and
 * interpreter. Internal to this folder.
 *
 * It supports text, comments and trimming; fields, variables and literals;
 * pipelines; if, with, range, break, continue, define, block and template; and
 * all predefined functions except call. */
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
	struct str name; /* variable or function name */
	struct value literal; /* numbers are Go's int and float64 */
	const struct pipe *pipe;
	VEC(struct str) fields;
};

/* An operand, or a function with its arguments. */
struct command {
	VEC(struct operand) operands;
};

struct pipe {
	struct str variables[2]; /* the variables that it sets */
	unsigned n_variables;
	bool assigns; /* assigns (=) instead of declaring (:=) */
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
	struct str text; /* the text, or the name for ACTION_TEMPLATE */
	const struct pipe *pipe; /* NULL for ACTION_TEMPLATE without data */
	struct action_list body, otherwise;
};

struct template
{
	struct action_list main;
	struct map named; /* name -> struct action_list, from define */
};

/* Parses a template into the context's arena. Call template_fini() afterward in
 * any case. */
enum builtin_status template_parse(struct builtin_ctx *ctx, struct str text,
    struct template *template);

/* Frees the map of named templates. */
void template_fini(struct template *template);

/* Executes a template on `data` and appends the output to `out`. */
enum builtin_status template_run(struct builtin_ctx *ctx, const struct template *template,
    struct value data, struct sink *out);
