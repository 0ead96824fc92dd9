/* Formatter (pretty-printer) entry points. Analyzes a module, selects the
 * output style, and writes the package, imports and rules in source order. */
#include "rego/format/format.h"

#include <assert.h>
#include <stdlib.h>
#include <unictype.h>

#include "rego/format/writer.h"
#include "rego/syntax/ast_compare.h"
#include "rego/syntax/parse.h"

/* -- analysis -- */

/* State of the analysis pass that runs before any output. */
struct analysis {
	struct arena *arena;
	unsigned needs; /* NEEDS_* */
	/* The term of each wildcard, by number. A wildcard that occurs twice
	 * gets a name. */
	VEC(struct ast_term *) wildcards;
};

/* Names a wildcard that occurs twice. Each written `_` is a distinct variable,
 * but the parser may have copied a head. */
static void
analyze_wildcard(struct analysis *analysis, struct ast_term *term)
{
	struct ast_term *first;
	size_t number = 0;

	for (size_t i = 1; i < term->var.len; i++)
		number = number * 10 + (size_t)(term->var.p[i] - '0');
	while (analysis->wildcards.n <= number)
		avec_push(analysis->arena, &analysis->wildcards, NULL);
	first = analysis->wildcards.items[number];
	analysis->wildcards.items[number] = term;
	if (first == NULL || first == term)
		return;
	term->var = str_from_c(arena_printf(analysis->arena, "_%zu", number));
	first->var = term->var;
}

static bool
analyze_term(struct ast_visitor *visitor, struct ast_term *term)
{
	struct analysis *analysis = visitor->ctx;

	if (term->kind == TERM_VAR && str_starts_with(term->var, STR("$")))
		analyze_wildcard(analysis, term);
	ast_walk_children(visitor, term);
	ast_term_sort(analysis->arena, term);
	return true;
}

static bool
is_member(const struct ast_list *call)
{
	const struct builtin *builtin = infix_builtin(call->items[0]);

	return builtin != NULL && strcmp(builtin->infix, "in") == 0;
}

static bool
analyze_expr(struct ast_visitor *visitor, struct ast_expr *expr)
{
	struct analysis *analysis = visitor->ctx;

	switch (expr->kind) {
	case EXPR_CALL:
		if (is_member(&expr->call))
			analysis->needs |= NEEDS_IN;
		break;
	case EXPR_EVERY:
		analysis->needs |= NEEDS_EVERY;
		break;
	case EXPR_NOT_BODY:
		analysis->needs |= NEEDS_NOT;
		break;
	case EXPR_AND:
		analysis->needs |= NEEDS_AND;
		break;
	case EXPR_OR:
		analysis->needs |= NEEDS_OR;
		break;
	default:
		break;
	}
	if (expr->negated && ast_is_logic(expr))
		analysis->needs |= NEEDS_NOT;
	return false;
}

static void
analyze_rule(struct analysis *analysis, struct ast_rule *rule)
{
	struct ast_visitor all = { .term = analyze_term, .expr = analyze_expr, .ctx = analysis };
	struct analysis ignored = { .arena = analysis->arena };
	struct ast_visitor ref = { .term = analyze_term, .ctx = &ignored };
	struct ast_head *head = &rule->head;

	for (size_t i = 0; i < head->ref->list.n; i++)
		if (head->ref->list.items[i] != head->key &&
		    head->ref->list.items[i]->kind != TERM_VAR)
			ast_walk_term(&ref, head->ref->list.items[i]);
	ast_walk_list(&all, &head->args);
	if (head->key != NULL)
		ast_walk_term(&all, head->key);
	if (head->value != NULL)
		ast_walk_term(&all, head->value);
	ast_walk_body(&all, &rule->body);
}

static unsigned
analyze_module(struct arena *arena, struct ast_module *module)
{
	struct analysis analysis = { .arena = arena };

	for (size_t i = 0; i < module->n_rules; i++) {
		struct ast_rule *rule = module->rules[i];

		for (; rule != NULL; rule = rule->else_rule)
			analyze_rule(&analysis, rule);
	}
	return analysis.needs;
}

/* -- style ---------------------------------------------------------------- */

static const struct {
	const char *word;
	unsigned keyword;
} words[] = {
	{ "and", LEX_AND },
	{ "contains", LEX_CONTAINS },
	{ "every", LEX_EVERY },
	{ "if", LEX_IF },
	{ "in", LEX_IN },
	{ "or", LEX_OR },
};

static void
style_import(struct style *style, const struct ast_import *import)
{
	struct str word = import_keyword(import);
	bool v2 = import_is(import, "rego", "v2");
	bool all = import_is(import, "future", "keywords") || import_is(import, "rego", "v1") || v2;

	for (size_t i = 0; i < ARRAY_LEN(words); i++)
		if (str_eq_c(word, words[i].word))
			style->keywords |= words[i].keyword;
	if (v2)
		style->keywords |= LEX_ALL | LEX_AND | LEX_OR;
	style->contains |= all || str_eq_c(word, "contains");
	style->ifs |= all || str_eq_c(word, "if");
}

static bool
head_is_long(const struct ast_head *head)
{
	size_t n = head->ref->list.n;

	return n > 2 || (n == 2 && head->key != NULL && head->value == NULL);
}

static struct style
select_style(const struct ast_module *module, const struct format_options *options)
{
	struct style style = { .quote_keywords = options->quote_keywords,
		.v1 = options->newest != REGO_V0,
		.v2 = options->newest == REGO_V2 };

	style.contains = style.ifs = style.v1;
	if (style.v1)
		style.keywords = LEX_ALL;
	if (style.v2)
		style.keywords |= LEX_AND | LEX_OR;
	for (size_t i = 0; i < module->n_imports; i++)
		style_import(&style, &module->imports[i]);
	for (size_t i = 0; i < module->n_rules; i++) {
		const struct ast_rule *rule = module->rules[i];

		for (; rule != NULL; rule = rule->else_rule)
			style.long_heads |= head_is_long(&rule->head);
	}
	return style;
}

/* -- comments ------------------------------------------------------------- */

static struct str
trim_trailing_space(struct str text)
{
	while (text.len > 0) {
		size_t at = text.len - 1;
		uint32_t rune;

		while (at > 0 && text.len - at < UTF8_MAX &&
		    ((unsigned char)text.p[at] & 0xc0) == 0x80)
			at--;
		if (utf8_decode(text.p + at, text.len - at, &rune) != text.len - at ||
		    !uc_is_property_white_space(rune))
			break;
		text.len = at;
	}
	return text;
}

static void
collect_comments(struct writer *w, struct ast_module *module)
{
	struct comments *all = &w->all;

	all->n = module->n_comments;
	all->items = arena_array(w->arena, all->n, sizeof(*all->items));
	for (size_t i = 0; i < all->n; i++) {
		struct ast_comment *comment = &module->comments[i];

		comment->text = trim_trailing_space(comment->text);
		all->items[i] = comment;
	}
	w->pending = *all;
}

/* -- statements ----------------------------------------------------------- */

static enum write_status
write_package(struct writer *w, const struct ast_module *module)
{
	const struct ast_list *path = &module->package->list;
	enum write_status status = flush_comments(w, module->package_loc.row);
	struct comments left = w->pending;
	struct ast_term name = { .kind = TERM_VAR, .loc = &ast_no_location };
	struct ast_list ref = { .n = path->n - 1 };

	if (status != WRITE_OK)
		return status;
	ref.items = arena_memdup(w->arena, path->items + 1, ref.n * sizeof(*ref.items));
	name.var = value_str(path->items[1]->scalar);
	ref.items[0] = &name;
	w->pending.n = 0;
	line_start(w);
	write_c(w, "package ");
	status = write_ref(w, &ref);
	w->pending = left;
	line_blank(w);
	return status;
}

/* An import or a rule. */
struct statement {
	struct import_line line; /* .import is NULL for a rule */
	struct ast_rule *rule;
	struct ast_loc loc;
	size_t at;
};

struct statements {
	struct statement *items;
	size_t n;
};

static int
statement_cmp(const void *a, const void *b)
{
	const struct statement *x = a, *y = b;
	int c = loc_cmp(&x->loc, &y->loc);

	return c != 0 ? c : (x->at > y->at) - (x->at < y->at);
}

static struct statements
collect_statements(struct writer *w, const struct ast_module *module,
    const struct import_lines *lines)
{
	struct statements all = { 0 };

	all.items = arena_array(w->arena, lines->n + module->n_rules, sizeof(*all.items));
	for (size_t i = 0; i < lines->n; i++, all.n++)
		all.items[all.n] = (struct statement){ lines->items[i], NULL,
			lines->items[i].import->loc, all.n };
	for (size_t i = 0; i < module->n_rules; i++, all.n++)
		all.items[all.n] = (struct statement){
			.rule = module->rules[i], .loc = module->rules[i]->loc, .at = all.n
		};
	if (all.n > 1)
		qsort(all.items, all.n, sizeof(*all.items), statement_cmp);
	return all;
}

/* Imports after a rule have no effect. If an added import would land there,
 * removes all added imports from `all` and returns them to be written first. */
static struct import_lines
extract_late_imports(struct writer *w, struct statements *all)
{
	struct import_lines taken = { 0 };
	unsigned first_rule = 0;
	bool late = false;
	size_t kept = 0;

	for (size_t i = all->n; i > 0; i--)
		if (all->items[i - 1].rule != NULL)
			first_rule = all->items[i - 1].loc.row;
	for (size_t i = 0; i < all->n; i++)
		late |= first_rule > 0 && all->items[i].line.is_new &&
		    all->items[i].loc.row >= first_rule;
	for (size_t i = 0; i < all->n; i++) {
		if (late && all->items[i].line.is_new)
			avec_push(w->arena, &taken, all->items[i].line);
		else
			all->items[kept++] = all->items[i];
	}
	all->n = kept;
	return taken;
}

/* Writes a run of imports and then a run of rules, starting at index `i`.
 * Returns the index after them. */
static size_t
write_run(struct writer *w, const struct statements *all, size_t i, enum write_status *ret)
{
	VEC(struct ast_rule *) rules = { 0 };
	struct import_lines lines = { 0 };

	for (; i < all->n && all->items[i].rule == NULL; i++)
		avec_push(w->arena, &lines, all->items[i].line);
	*ret = lines.n == 0 ? WRITE_OK : write_imports(w, lines.items, lines.n);
	for (; i < all->n && all->items[i].rule != NULL; i++)
		avec_push(w->arena, &rules, all->items[i].rule);
	if (*ret == WRITE_OK && rules.n > 0)
		*ret = write_rules(w, rules.items, rules.n);
	return i;
}

static void
write_module(struct writer *w, const struct ast_module *module, const struct import_lines *lines)
{
	struct statements all = collect_statements(w, module, lines);
	struct import_lines late = extract_late_imports(w, &all);
	enum write_status status = write_package(w, module);

	if (status == WRITE_OK && late.n > 0)
		status = write_imports(w, late.items, late.n);
	for (size_t i = 0; i < all.n && status == WRITE_OK;)
		i = write_run(w, &all, i, &status);
	for (size_t i = 0; i < w->pending.n; i++) {
		struct comments one = { w->pending.items + i, 1 };

		write_comments(w, &one);
	}
}

/* Reduces trailing newlines to one. */
static void
trim_trailing_newlines(struct buf *out, size_t from)
{
	while (out->len > from + 1 && out->data[out->len - 1] == '\n' &&
	    out->data[out->len - 2] == '\n')
		out->len--;
}

/* -- entry points -- */

enum err
format_module(struct arena *arena, struct ast_module *module, const struct format_options *options,
    struct buf *out, struct rego_errors *errors)
{
	unsigned needs = analyze_module(arena, module);
	struct writer w = { .arena = arena, .out = out, .errors = errors };
	size_t n_errors = errors->list.n, from = out->len;
	struct import_lines lines = { 0 };

	assert(options->oldest <= options->newest);
	w.style = select_style(module, options);
	collect_comments(&w, module);
	for (size_t i = 0; i < module->n_imports; i++)
		avec_push(arena, &lines, ((struct import_line){ &module->imports[i], false }));
	import_lines_adjust(&w, &lines, options, needs);
	write_module(&w, module, &lines);
	if (errors->list.n > n_errors) {
		out->len = from;
		return ERR_INVAL;
	}
	trim_trailing_newlines(out, from);
	if (format_check_equivalence(arena, module, str_from(out->data + from, out->len - from),
		options, errors) == OK)
		return OK;
	out->len = from;
	return ERR_INVAL;
}

enum err
format_source(struct arena *arena, const char *file, struct str text, enum rego_version version,
    const struct format_options *options, struct buf *out, struct rego_errors *errors)
{
	size_t n_errors = errors->list.n;
	struct ast_module *module;
	const struct parser_options parse_opts = { .version = version,
		.features = options->features };
	enum err e = parse_source(arena, file, text, &parse_opts, &module, errors);

	if (e != OK)
		return e;
	if (options->newest != REGO_V0)
		format_check_version(arena, module, options->newest, errors);
	if (errors->list.n > n_errors)
		return ERR_SYNTAX;
	return format_module(arena, module, options, out, errors);
}
