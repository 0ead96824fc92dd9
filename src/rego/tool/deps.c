/* Dependencies as `opa deps` finds them: of a body all references into input
 * and data, with the variables that stand for one in its place.
 *
 * A reference that only names what a longer one begins with is left out, but a
 * variable that is bound and used nowhere else still is a condition. Of what
 * is left the constant beginning counts: either rules make it, and then their
 * bodies are looked at, or it is a base document. */
#include "rego/tool/deps.h"

#include <stdlib.h>

#include "rego/compile/compile.h"
#include "rego/compile/var_set.h"
#include "rego/syntax/ast_compare.h"
#include "rego/syntax/parse.h"
#include "rego/syntax/print.h"
#include "rego/syntax/ast_dump.h"
#include "rego/tool/report.h"
#include "rego/tool/table.h"

enum {
	DEPS_REFS_MAX = 100000, /* of one body, variables replaced */
	DEPS_PARTS_MAX = 200, /* of a ref: x = x.a would never end */
};

struct refs {
	struct ast_list *items;
	size_t n, cap;
};

/* A variable of a body, and the refs that it may stand for. */
struct stand {
	struct str var;
	struct refs direct; /* as equations have them */
	struct refs joined; /* beginning with a root document */
};

struct body_deps {
	struct arena *arena;
	VEC(struct stand) stands;
	struct refs *resolved; /* what is being collected */
	struct var_set head_vars; /* what the rule gives */
	struct var_set used; /* elsewhere than in an equation */
	bool inner_only; /* of the next ref only what is in it */
	size_t n_joined;
};

/* -- refs ----------------------------------------------------------------- */

static bool
begins_with(const struct ast_list *ref, const struct ast_list *prefix)
{
	if (ref->n < prefix->n)
		return false;
	for (size_t i = 0; i < prefix->n; i++)
		if (ast_term_cmp(ref->items[i], prefix->items[i]) != 0)
			return false;
	return true;
}

static bool
has_ref(const struct refs *refs, const struct ast_list *ref)
{
	for (size_t i = 0; i < refs->n; i++)
		if (ast_list_cmp(&refs->items[i], ref) == 0)
			return true;
	return false;
}

static int
ref_cmp(const void *a, const void *b)
{
	return ast_list_cmp(a, b);
}

/* Sorts, and leaves out what is there twice. */
static void
settle(struct refs *refs)
{
	size_t n = 0;

	if (refs->n > 1)
		qsort(refs->items, refs->n, sizeof(*refs->items), ref_cmp);
	for (size_t i = 0; i < refs->n; i++)
		if (n == 0 ||
		    ast_list_cmp(&refs->items[n - 1], &refs->items[i]) != 0)
			refs->items[n++] = refs->items[i];
	refs->n = n;
}

static bool
is_root(const struct ast_term *term)
{
	return term->kind == TERM_VAR && var_is_root(term->var);
}

static struct stand *
stand_of(struct body_deps *d, const struct ast_term *head)
{
	if (head->kind != TERM_VAR)
		return NULL;
	for (size_t i = 0; i < d->stands.n; i++)
		if (str_eq(d->stands.items[i].var, head->var))
			return &d->stands.items[i];
	return NULL;
}

/* `by`, and behind it all but the head of `ref`. */
static struct ast_list
joined(struct body_deps *d, const struct ast_list *by,
    const struct ast_list *ref)
{
	struct ast_list list = { .n = by->n + ref->n - 1 };

	list.items = arena_array(d->arena, list.n, sizeof(*list.items));
	for (size_t i = 0; i < by->n; i++)
		list.items[i] = by->items[i];
	for (size_t i = 1; i < ref->n; i++)
		list.items[by->n + i - 1] = ref->items[i];
	return list;
}

/* Adds the ref, or what its variable stands for. */
static void
expand(struct body_deps *d, const struct ast_list *ref, struct refs *out)
{
	const struct stand *stand;

	if (is_root(ref->items[0])) {
		avec_push(d->arena, out, *ref);
		return;
	}
	stand = stand_of(d, ref->items[0]);
	for (size_t i = 0; stand != NULL && i < stand->joined.n; i++)
		avec_push(d->arena, out,
		    joined(d, &stand->joined.items[i], ref));
}

/* -- a body --------------------------------------------------------------- */

static void
note_stands(struct body_deps *d, struct ast_body *body)
{
	struct var_set vars = { 0 };

	vars_of_body(d->arena, &vars, 0, body);
	VAR_SET_EACH(e, &vars) {
		struct stand stand = { .var = e->var };

		avec_push(d->arena, &d->stands, stand);
	}
}

/* `var = ref`, either way round: the variable stands for the ref. */
static bool
note_equation(struct body_deps *d, const struct ast_expr *expr)
{
	const struct ast_list *call = &expr->call, *op;
	struct stand *stand;

	if (expr->kind != EXPR_CALL || call->n != 3)
		return false;
	op = &call->items[0]->list;
	if (call->items[0]->kind != TERM_REF || op->n != 1 ||
	    op->items[0]->kind != TERM_VAR ||
	    !str_eq_c(op->items[0]->var, "eq"))
		return false;
	for (size_t i = 1; i <= 2; i++) {
		const struct ast_term *var = call->items[i];
		const struct ast_term *ref = call->items[3 - i];

		if (var->kind != TERM_VAR || ref->kind != TERM_REF)
			continue;
		stand = stand_of(d, var);
		if (stand == NULL)
			return false;
		avec_push(d->arena, &stand->direct, ref->list);
		return true;
	}
	return false;
}

static bool
join_one(struct body_deps *d, struct stand *stand, const struct ast_list *ref)
{
	struct refs found = { 0 };
	bool grown = false;

	expand(d, ref, &found);
	for (size_t i = 0; i < found.n; i++) {
		if (found.items[i].n > DEPS_PARTS_MAX ||
		    d->n_joined >= DEPS_REFS_MAX ||
		    has_ref(&stand->joined, &found.items[i]))
			continue;
		avec_push(d->arena, &stand->joined, found.items[i]);
		d->n_joined++;
		grown = true;
	}
	return grown;
}

/* Until nothing is new. Each turn adds a ref, and these are limited. */
static void
join_all(struct body_deps *d)
{
	bool grown = true;

	while (grown) {
		grown = false;
		for (size_t i = 0; i < d->stands.n; i++) {
			struct stand *stand = &d->stands.items[i];

			for (size_t k = 0; k < stand->direct.n; k++)
				grown |= join_one(d, stand,
				    &stand->direct.items[k]);
		}
	}
}

static bool
resolve_ref(struct ast_visitor *visitor, struct ast_term *term)
{
	struct body_deps *d = visitor->ctx;

	if (term->kind == TERM_REF) {
		if (!d->inner_only)
			expand(d, &term->list, d->resolved);
		d->inner_only = false;
	}
	return false;
}

/* Resolves the ref (or with `inner_only` not it) and those in it. */
static void
resolve_list(struct body_deps *d, const struct ast_list *ref, bool inner_only)
{
	struct ast_visitor visitor = { .term = resolve_ref, .ctx = d };
	struct ast_term term = ast_ref_of(*ref);

	d->inner_only = inner_only;
	ast_walk_term(&visitor, &term);
}

static bool
note_positions(struct ast_visitor *visitor, struct ast_term *term)
{
	struct body_deps *d = visitor->ctx;

	for (size_t i = 1; term->kind == TERM_REF && i < term->list.n; i++)
		if (term->list.items[i]->kind == TERM_VAR)
			(void)var_set_add(d->arena, &d->used,
			    term->list.items[i]->var);
	return false;
}

/* A ref that ends in a variable of the head, alone as an expression. */
static bool
gives_head(struct body_deps *d, const struct ast_expr *expr)
{
	const struct ast_term *last;

	if (expr->kind != EXPR_TERM || expr->term->kind != TERM_REF)
		return false;
	last = expr->term->list.items[expr->term->list.n - 1];
	return last->kind == TERM_VAR && var_set_has(&d->head_vars, last->var);
}

static bool
any_begins_with(const struct refs *refs, size_t n, const struct ast_list *ref,
    bool or_is_within)
{
	for (size_t i = 0; i < n; i++)
		if (begins_with(&refs->items[i], ref) ||
		    (or_is_within && begins_with(ref, &refs->items[i])))
			return true;
	return false;
}

static void
resolve_others(struct body_deps *d, struct ast_body *others,
    const struct refs *heads)
{
	struct ast_visitor visitor = { .term = resolve_ref, .ctx = d };

	for (size_t i = 0; i < others->n; i++) {
		ast_walk_expr(&visitor, others->exprs[i]);
		vars_of_expr(d->arena, &d->used, VARS_SKIP_REF_HEAD,
		    others->exprs[i]);
	}
	for (size_t i = 0; i < heads->n; i++) {
		if (!any_begins_with(d->resolved, d->resolved->n,
		    &heads->items[i], false))
			avec_push(d->arena, d->resolved, heads->items[i]);
		resolve_list(d, &heads->items[i], true);
	}
}

/* Does the variable merely name one ref, and is asked for nowhere? */
static bool
is_alias(struct body_deps *d, const struct stand *stand)
{
	return stand->joined.n == 1 &&
	    !var_set_has(&d->head_vars, stand->var) &&
	    !var_set_has(&d->used, stand->var);
}

static void
resolve_stands(struct body_deps *d)
{
	size_t n;

	for (size_t i = 0; i < d->stands.n; i++) {
		const struct stand *stand = &d->stands.items[i];
		bool alias = is_alias(d, stand);

		for (size_t k = 0; k < stand->joined.n; k++)
			resolve_list(d, &stand->joined.items[k], alias);
	}
	n = d->resolved->n;
	for (size_t i = 0; i < d->stands.n; i++) {
		const struct stand *stand = &d->stands.items[i];

		if (is_alias(d, stand) && !any_begins_with(d->resolved, n,
		    &stand->joined.items[0], true))
			avec_push(d->arena, d->resolved,
			    stand->joined.items[0]);
	}
}

/* Adds to `out` what the body needs; `d->head_vars` are filled. */
static void
body_refs(struct body_deps *d, struct ast_body *body, struct refs *out)
{
	struct ast_visitor positions = { .term = note_positions, .ctx = d };
	struct ast_body others = { .exprs = arena_array(d->arena, body->n,
				       sizeof(*others.exprs)) };
	struct refs heads = { 0 };
	size_t n = 0;

	d->resolved = out;
	note_stands(d, body);
	for (size_t i = 0; i < body->n; i++)
		if (!note_equation(d, body->exprs[i]))
			others.exprs[others.n++] = body->exprs[i];
	join_all(d);
	for (size_t i = 0; i < others.n; i++) {
		if (gives_head(d, others.exprs[i]))
			expand(d, &others.exprs[i]->term->list, &heads);
		else
			others.exprs[n++] = others.exprs[i];
	}
	others.n = n;
	resolve_others(d, &others, &heads);
	ast_walk_body(&positions, body);
	resolve_stands(d);
}

/* -- rules ---------------------------------------------------------------- */

struct search {
	struct arena *arena;
	const struct compiled *compiled;
	struct refs base, virtual;
	struct map seen; /* rules, by their address */
	VEC(struct ast_rule *) todo;
};

static void
add_rule(struct search *s, struct ast_rule *rule)
{
	struct ast_rule **key = arena_memdup(s->arena, &rule, sizeof(rule));
	struct str name = str_from((const char *)key, sizeof(*key));

	if (map_get(&s->seen, name) != NULL)
		return;
	map_put(&s->seen, name, rule);
	avec_push(s->arena, &s->todo, rule);
}

/* All rules at and below the node. As deep as the longest path. */
static size_t
add_below(struct search *s, const struct rule_node *node)
{
	size_t n = node->n_rules;

	for (size_t i = 0; i < node->n_rules; i++)
		add_rule(s, node->rules[i]);
	for (size_t i = 0; i < node->n_children; i++)
		n += add_below(s, node->children[i]);
	return n;
}

/* The rules that the ref may be made by: those on its way, or below it. */
static size_t
add_rules(struct search *s, const struct ast_list *ref)
{
	const struct rule_node *node = s->compiled->root;
	struct value key;
	size_t i;

	if (!str_eq_c(ref->items[0]->var, "data"))
		return 0;
	for (i = 1; node != NULL && i < ref->n && node->n_rules == 0; i++)
		node = term_to_value(s->arena, ref->items[i], &key) == OK ?
		    rule_node_child(node, key) : NULL;
	if (node == NULL)
		return 0;
	if (i < ref->n) {
		for (size_t k = 0; k < node->n_rules; k++)
			add_rule(s, node->rules[k]);
		return node->n_rules;
	}
	return add_below(s, node);
}

/* What a body needs: rules to be looked at, and base documents. */
static void
follow(struct search *s, struct refs *refs)
{
	size_t last = 0;

	settle(refs);
	for (size_t i = 0; i < refs->n; i++) {
		struct ast_list ref = refs->items[i];
		struct value part;
		size_t n = 1;

		if (i > 0 && begins_with(&ref, &refs->items[last]))
			continue;
		last = i;
		while (n < ref.n &&
		    term_to_value(s->arena, ref.items[n], &part) == OK)
			n++;
		ref.n = n;
		if (add_rules(s, &ref) == 0)
			avec_push(s->arena, &s->base, ref);
	}
}

static void
follow_rule(struct search *s, struct ast_rule *rule)
{
	struct ast_list path = annotation_rule_path(s->arena, rule);
	struct refs refs = { 0 };

	avec_push(s->arena, &s->virtual, path);
	for (; rule != NULL; rule = rule->else_rule) {
		struct body_deps d = { .arena = s->arena };
		struct ast_head *head = &rule->head;

		vars_of_list(s->arena, &d.head_vars, 0, &head->args, 0);
		vars_of_list(s->arena, &d.head_vars, 0, &head->ref->list, 1);
		if (head->key != NULL)
			vars_of_term(s->arena, &d.head_vars, 0, head->key);
		if (head->value != NULL)
			vars_of_term(s->arena, &d.head_vars, 0, head->value);
		body_refs(&d, &rule->body, &refs);
	}
	follow(s, &refs);
}

static void
follow_query(struct search *s, struct ast_body *body)
{
	struct body_deps d = { .arena = s->arena };
	struct var_set vars = { 0 };
	struct refs refs = { 0 };

	/* All its variables are part of its answer. */
	vars_of_body(s->arena, &vars, 0, body);
	VAR_SET_EACH(e, &vars)
	if (!var_is_wildcard(e->var))
		(void)var_set_add(s->arena, &d.head_vars, e->var);
	body_refs(&d, body, &refs);
	follow(s, &refs);
}

static enum err
compile(const struct rego_source *sources, size_t n, struct compiled **ret,
    bool *ret_loading, struct rego_errors *errors)
{
	static const struct rego_options options = { .print = true,
		.host = true };
	struct ast_module **modules = arena_array(errors->arena, n,
	    sizeof(*modules));
	enum err e = OK;

	for (size_t i = 0; i < n; i++)
		if (parse_module(errors->arena, sources[i].file,
		    sources[i].text, sources[i].version, &modules[i],
		    errors) != OK)
			e = ERR_SYNTAX;
	*ret_loading = e != OK;
	if (e == OK)
		e = compile_modules(errors->arena, modules, n, &options, ret,
		    errors);
	return e;
}

enum err
tool_deps(const struct rego_source *sources, size_t n, struct str query,
    struct tool_deps *ret, bool *ret_loading, struct rego_errors *errors)
{
	struct search s = { .arena = errors->arena };
	struct compiled *compiled;
	struct ast_body body;
	enum err e;

	*ret_loading = false;
	e = parse_query(s.arena, "", query, REGO_V1, false, &body, errors);
	if (e == OK)
		e = compile(sources, n, &compiled, ret_loading, errors);
	if (e != OK)
		return e;
	s.compiled = compiled;
	follow_query(&s, &body);
	while (s.todo.n > 0)
		follow_rule(&s, vec_pop(&s.todo));
	map_fini(&s.seen);
	settle(&s.base);
	settle(&s.virtual);
	*ret = (struct tool_deps){ s.base.items, s.base.n, s.virtual.items,
		s.virtual.n };
	return OK;
}

/* -- output --------------------------------------------------------------- */

static void
add_json(const char *name, const struct ast_list *refs, size_t n,
    struct buf *out)
{
	if (n == 0)
		return;
	buf_printf(out, "%s\"%s\":[", out->len > 1 ? "," : "", name);
	for (size_t i = 0; i < n; i++) {
		if (i > 0)
			buf_add_byte(out, ',');
		show_json_ref(&refs[i], false, out);
	}
	buf_add_byte(out, ']');
}

void
tool_deps_json(const struct tool_deps *deps, struct buf *out)
{
	struct buf json = { 0 };

	buf_add_byte(&json, '{');
	add_json("base", deps->base, deps->n_base, &json);
	add_json("virtual", deps->virtual, deps->n_virtual, &json);
	buf_add_byte(&json, '}');
	report_indent(buf_str(&json), out);
	buf_add_byte(out, '\n');
	buf_fini(&json);
}

static void
add_column(struct table *table, const char *head, const struct ast_list *refs,
    size_t n, size_t n_rows)
{
	if (n == 0)
		return;
	table_column(table, str_from_c(head));
	for (size_t i = 0; i < n_rows; i++) {
		struct buf text = { 0 };

		if (i < n) {
			const struct ast_term ref = ast_ref_of(refs[i]);

			print_term(&ref, &text);
		}
		table_cell(table,
		    str_from(arena_strndup(table->arena, text.data, text.len),
			text.len));
		buf_fini(&text);
	}
}

void
tool_deps_table(const struct tool_deps *deps, struct buf *out)
{
	struct table table = { .arena = arena_new() };
	size_t n_rows = MAX(deps->n_base, deps->n_virtual);

	add_column(&table, "BASE DOCUMENTS", deps->base, deps->n_base, n_rows);
	add_column(&table, "VIRTUAL DOCUMENTS", deps->virtual, deps->n_virtual,
	    n_rows);
	table_print(&table, out);
	arena_free(table.arena);
}
