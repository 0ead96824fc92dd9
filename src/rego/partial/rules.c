/* Rules: which ones are looked at, and their new text. */
#include <stdlib.h>

#include "rego/partial/inner.h"
#include "rego/syntax/annotations.h"
#include "rego/syntax/print.h"

/* -- entry points ------------------------------------------------------------------ */

static bool
is_entry(const struct ast_annotations *annotations)
{
	for (size_t i = 0; i < annotations->n; i++)
		if (annotations->items[i]->entrypoint)
			return true;
	return false;
}

struct ast_list *
partial_entries(const struct plan *plan, struct arena *arena, size_t *ret_n)
{
	const struct compiled *compiled = plan->compiled;
	VEC(struct ast_list) found = { 0 };

	for (size_t i = 0; i < compiled->n_rules; i++)
		if (is_entry(&compiled->rules[i]->annotations))
			avec_push(arena, &found, compiled->rules[i]->path);
	for (size_t i = 0; i < compiled->n_modules; i++)
		if (is_entry(&compiled->modules[i]->annotations))
			avec_push(arena, &found,
			    compiled->modules[i]->package->list);
	*ret_n = found.n;
	return found.items;
}

/* -- text ------------------------------------------------------------------------ */

static bool
is_union(const struct ast_expr *expr)
{
	return expr->kind == EXPR_CALL &&
	    ast_is_var(expr->call.items[0]->list.items[0], "or");
}

void
partial_write_body(const struct ast_body *body, const char *indent, struct buf *out)
{
	struct buf text = { 0 };

	for (size_t i = 0; i < body->n; i++) {
		buf_clear(&text);
		print_expr(body->exprs[i], &text);
		/* A sign would go on with the line before. */
		if (i > 0)
			buf_add_c(out, text.data[0] == '-' ? ";\n" : "\n");
		buf_add_c(out, indent);
		/* `a | b` behind a brace would be a comprehension. */
		if (i == 0 && is_union(body->exprs[0]))
			buf_add_c(out, "true; ");
		buf_add_str(out, buf_str(&text));
	}
	buf_add_c(out, body->n > 0 ? "\n" : "");
	buf_fini(&text);
}

static void
write_case(const struct partial_case *one, struct buf *out)
{
	struct ast_head head = one->head;
	const struct ast_term *value = head.value;

	/* `p if { ... }` says that it is true. */
	if (value != NULL && value->kind == TERM_SCALAR &&
	    value->scalar.tag == VALUE_TRUE && one->body.n > 0)
		head.value = NULL;
	head.assign = true;
	print_head(&head, out);
	if (one->body.n == 0)
		return;
	if (one->body.n == 1) {
		size_t at = out->len + strlen(" if ");

		buf_add_c(out, " if ");
		print_expr(one->body.exprs[0], out);
		if (out->data[at] != '{')
			return;
		/* Behind `if` that would be a body. */
		out->len = at - strlen(" if ");
	}
	buf_add_c(out, " if {\n");
	partial_write_body(&one->body, "\t", out);
	buf_add_byte(out, '}');
}

void
partial_write(struct partial *p, const struct partial_cases *cases,
    struct buf *out)
{
	struct buf text = { 0 };
	struct var_set written = { 0 };

	for (size_t i = 0; i < cases->n; i++) {
		struct str one;

		buf_clear(&text);
		write_case(&cases->items[i], &text);
		one = str_from(arena_strndup(p->arena, text.data, text.len),
		    text.len);
		if (var_set_has(&written, one))
			continue;
		var_set_add(p->arena, &written, one);
		buf_add_c(out, i > 0 ? "\n\n" : "");
		buf_add_str(out, one);
	}
	buf_fini(&text);
}

/* -- rules ------------------------------------------------------------------------ */

/* One of several bodies in braces behind a head that is written once. */
static bool
shares_head(const struct ast_rule *rule)
{
	const struct ast_module *module = rule->module;

	if (rule->loc.text.len == 0 || rule->loc.text.p[0] == '{')
		return true;
	for (size_t i = 0; i + 1 < module->n_rules; i++)
		if (module->rules[i] == rule)
			return module->rules[i + 1]->loc.text.len > 0 &&
			    module->rules[i + 1]->loc.text.p[0] == '{';
	return false;
}

/* What keeps cases from standing in a module. */
struct obstacles {
	bool large; /* a value */
	bool needs_import; /* `not` before a body */
};

static bool
find_large(struct ast_visitor *visitor, struct ast_term *term)
{
	struct obstacles *o = visitor->ctx;

	o->large = o->large || (term->kind == TERM_SCALAR &&
	    term->loc == &ast_nowhere && partial_is_large(term->scalar));
	return false;
}

static bool
find_not_body(struct ast_visitor *visitor, struct ast_expr *expr)
{
	((struct obstacles *)visitor->ctx)->needs_import |= expr->kind == EXPR_NOT_BODY;
	return false;
}

/* The ways through its body may be more than those that are left in the end. */
static struct obstacles
solve_rule(struct partial *p, const struct ast_rule *rule, struct partial_cases *ret)
{
	struct obstacles o = { 0 };
	struct ast_visitor visitor = { .term = find_large, .expr = find_not_body,
		.ctx = &o };

	p->folded = false;
	*ret = partial_solve(p, &rule->head, &rule->body, PARTIAL_WAYS_MAX);
	if (ret->n > PARTIAL_BODIES_MAX) {
		p->folded = false;
		*ret = partial_solve(p, &rule->head, &rule->body, PARTIAL_BODIES_MAX);
	}
	for (size_t i = 0; i < ret->n; i++) {
		ast_walk_head(&visitor, &ret->items[i].head);
		ast_walk_body(&visitor, &ret->items[i].body);
	}
	return o;
}

static void
edit_rule(struct partial *p, const struct ast_rule *rule,
    struct partial_edits *ret)
{
	struct partial_edit edit = { .file = rule->module->file,
		.start = rule->loc.offset,
		.end = rule->loc.offset + rule->loc.text.len };
	struct partial_cases cases;
	struct obstacles o;
	struct buf text = { 0 };

	if (rule->is_default || rule->else_rule != NULL || rule->added ||
	    rule->module->version == REGO_V0 || shares_head(rule))
		return;
	rule = partial_fresh_rule(p, rule);
	o = solve_rule(p, rule, &cases);
	if (o.large) {
		p->only_small = true;
		o = solve_rule(p, rule, &cases);
		p->only_small = false;
	}
	/* Without any solution the document must still be there: others name it,
	 * and a set is empty, not undefined. */
	if (!p->folded || cases.n == 0 || p->stopped != OK ||
	    (o.needs_import && !rule->module->not_keyword))
		return;
	partial_write(p, &cases, &text);
	edit.text = str_from(arena_strndup(p->arena, text.data, text.len),
	    text.len);
	buf_fini(&text);
	avec_push(p->arena, &ret->list, edit);
}

static int
edit_cmp(const void *a, const void *b)
{
	const struct partial_edit *x = a, *y = b;
	int order = strcmp(x->file, y->file);

	return order != 0 ? order :
			    (x->start > y->start) - (x->start < y->start);
}

void
partial_rules(const struct plan *plan, const struct partial_how *how,
    const struct ast_list *entries, size_t n_entries, struct arena *arena,
    struct partial_edits *ret)
{
	struct partial p;
	struct partial_rules rules;

	partial_init(&p, plan, how, NULL, arena);
	rules = partial_reach(&p, entries, n_entries, NULL);
	*ret = (struct partial_edits){ 0 };
	for (size_t i = 0; i < rules.n; i++)
		edit_rule(&p, rules.items[i], ret);
	partial_fini(&p);
	if (ret->list.n > 1)
		qsort(ret->list.items, ret->list.n, sizeof(*ret->list.items),
		    edit_cmp);
}
