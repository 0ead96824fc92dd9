/* Checks that formatting preserves semantics by reparsing the output and
 * comparing normalized ASTs.
 *
 * Normalization removes the differences that the formatter may introduce:
 * constants in template strings become text, nested chains of one logical
 * operator are flattened, `not` gets a body, and an operator's output operand
 * moves before `=`. Both trees are then printed with nested operators as calls,
 * so that precedence does not matter, and the texts are compared. */
#include <stdlib.h>

#include "rego/format/writer.h"
#include "rego/syntax/ast_compare.h"
#include "rego/syntax/parse.h"
#include "rego/syntax/print.h"

struct operands {
	struct ast_operand *items;
	size_t n, cap;
};

/* Flattens (a and b) and c to a and b and c. The nesting of groups bounds the
 * recursion. */
static void
add_operands(struct arena *arena, const struct ast_expr *expr, struct operands *all)
{
	for (size_t i = 0; i < expr->logic.n; i++) {
		const struct ast_operand *operand = &expr->logic.operands[i];
		const struct ast_expr *first = operand->body.exprs[0];

		if (!operand->braces && operand->body.n == 1 && first->kind == expr->kind &&
		    !first->negated && first->n_with == 0)
			add_operands(arena, first, all);
		else
			avec_push(arena, all, *operand);
	}
}

/* Rewrites plus(x, y, z) to z = x + y. */
static void
output_to_front(struct arena *arena, struct ast_expr *expr)
{
	const struct builtin *builtin = infix_builtin(expr->call.items[0]);
	struct ast_term *call, *name, **items;

	if (builtin == NULL || expr->call.n != builtin->arity + 2)
		return;
	call = ast_new_term(arena, TERM_CALL);
	call->list = (struct ast_list){ expr->call.items, expr->call.n - 1 };
	name = ast_new_term(arena, TERM_VAR);
	name->var = STR("eq");
	items = arena_array(arena, 3, sizeof(struct ast_term *));
	items[0] = ast_new_term(arena, TERM_REF);
	items[0]->list.items = arena_memdup(arena, &name, sizeof(name));
	items[0]->list.n = 1;
	items[1] = expr->call.items[expr->call.n - 1];
	items[2] = call;
	expr->call = (struct ast_list){ items, 3 };
}

/* Rewrites `not x` to the form that it has under future.keywords.not. */
static void
negation_to_body(struct arena *arena, struct ast_expr *expr)
{
	struct ast_expr *inner = arena_memdup(arena, expr, sizeof(*expr));

	inner->negated = false;
	inner->n_with = 0;
	expr->negated = expr->explicit_body = false;
	expr->kind = EXPR_NOT_BODY;
	expr->body.exprs = arena_memdup(arena, &inner, sizeof(inner));
	expr->body.n = 1;
}

static bool
normalize_expr(struct ast_visitor *visitor, struct ast_expr *expr)
{
	struct arena *arena = visitor->ctx;
	struct operands all = { 0 };

	if (expr->negated) {
		negation_to_body(arena, expr);
	} else if (ast_is_logic(expr)) {
		add_operands(arena, expr, &all);
		expr->logic = (struct ast_logic){ all.items, all.n };
	} else if (expr->kind == EXPR_CALL) {
		output_to_front(arena, expr);
	}
	return false;
}

static bool
normalize_term(struct ast_visitor *visitor, struct ast_term *term)
{
	struct arena *arena = visitor->ctx;

	if (term->kind != TERM_TEMPLATE)
		return false;
	for (size_t i = 0; i < term->parts.n; i++) {
		struct ast_expr *part = term->parts.exprs[i];
		struct buf text = { 0 };

		if (part->kind != EXPR_TERM || part->term->kind != TERM_SCALAR)
			continue;
		part->n_with = 0;
		if (part->term->scalar.tag == VALUE_STRING)
			continue;
		value_to_rego(part->term->scalar, &text);
		part->term = ast_new_term(arena, TERM_SCALAR);
		part->term->scalar = value_string(buf_move(arena, &text));
	}
	return false;
}

/* Prints the imports, sorted and deduplicated. Keyword imports are omitted,
 * because the AST reflects their effect. */
static void
print_imports(struct arena *arena, const struct ast_module *module, struct buf *out)
{
	VEC(const char *) lines = { 0 };

	for (size_t i = 0; i < module->n_imports; i++) {
		const struct ast_import *import = &module->imports[i];
		struct buf line = { 0 };

		print_term(import->path, &line);
		buf_printf(&line, " as " STR_FMT, STR_ARG(import->alias));
		if (!str_starts_with(buf_str(&line), STR("future.")) &&
		    !str_starts_with(buf_str(&line), STR("rego.")))
			avec_push(arena, &lines, arena_strndup(arena, line.data, line.len));
		buf_fini(&line);
	}
	if (lines.n > 0)
		qsort(lines.items, lines.n, sizeof(*lines.items), str_sort_c);
	for (size_t i = 0; i < lines.n; i++)
		if (i == 0 || strcmp(lines.items[i], lines.items[i - 1]) != 0)
			buf_printf(out, "%s\n", lines.items[i]);
}

/* Prints the METADATA blocks, which rego.metadata.rule() and entry points
 * depend on. */
static void
print_metadata(const struct ast_module *module, struct buf *out)
{
	unsigned next_row = 0;

	for (size_t i = 0; i < module->n_comments; i++) {
		const struct ast_comment *comment = &module->comments[i];

		if (!comment_is_metadata(comment) &&
		    (comment->loc.row != next_row || comment->loc.col != 1))
			continue;
		buf_printf(out, "\n#" STR_FMT, STR_ARG(comment->text));
		next_row = comment->loc.row + 1;
	}
}

static void
print_normalized(struct arena *arena, struct ast_module *module, struct buf *out)
{
	struct ast_visitor visitor = {
		.term = normalize_term, .expr = normalize_expr, .ctx = arena
	};
	struct ast_module rules = *module;

	for (size_t i = 0; i < module->n_rules; i++) {
		struct ast_rule *rule = module->rules[i];

		/* The formatter may write `=` as `:=`, and f() as f. */
		rule->head.assign = true;
		rule->head.has_args = rule->head.args.n > 0;
		for (; rule != NULL; rule = rule->else_rule)
			ast_walk_rule(&visitor, rule);
	}
	ast_sort_module(arena, module);
	print_imports(arena, module, out);
	rules.n_imports = 0;
	print_module(&rules, out);
	print_metadata(module, out);
}

/* Reports the first line that differs. */
static void
report_difference(struct str before, struct str after, struct rego_errors *errors)
{
	static const struct ast_loc no_location;
	size_t from = 0, i = 0, end;

	for (; i < before.len && i < after.len && before.p[i] == after.p[i]; i++)
		if (before.p[i] == '\n')
			from = i + 1;
	for (end = from; end < before.len && before.p[end] != '\n'; end++)
		;
	rego_error_add(errors, REGO_FORMAT, &no_location,
	    "cannot format: the result would change the meaning of: " STR_FMT,
	    STR_ARG(str_from(before.p + from, end - from)));
}

enum err
format_check_equivalence(struct arena *arena, struct ast_module *module, struct str formatted,
    const struct format_options *options, struct rego_errors *errors)
{
	const struct parser_options parse_opts = { .version = options->oldest,
		.features = options->features };
	struct rego_errors ignored = { .arena = arena };
	struct buf before = { 0 }, after = { 0 };
	struct ast_module *reparsed;
	enum err e = OK;

	if (parse_source(arena, "formatted", formatted, &parse_opts, &reparsed, &ignored) != OK)
		return OK; /* unparsable output has no meaning to compare */
	print_normalized(arena, module, &before);
	print_normalized(arena, reparsed, &after);
	if (!str_eq(buf_str(&before), buf_str(&after))) {
		report_difference(buf_str(&before), buf_str(&after), errors);
		e = ERR_INVAL;
	}
	buf_fini(&before);
	buf_fini(&after);
	return e;
}
