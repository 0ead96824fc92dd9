/* Dependency analysis with the algorithm of `opa deps`. It collects the refs
 * into input and data in each body, after substituting variables that are bound
 * to refs.
 *
 * A variable that only aliases the prefix of a longer ref is omitted, but a
 * bound variable that is otherwise unused is still a condition. Each remaining
 * ref is truncated to its constant prefix. If rules define that prefix, their
 * bodies are analyzed in turn; otherwise it is a base document. */
#include "rego/tool/dependencies.h"

#include <stdlib.h>

#include "rego/compile/compile.h"
#include "rego/compile/var_set.h"
#include "rego/syntax/ast_compare.h"
#include "rego/syntax/parse.h"
#include "rego/syntax/print.h"
#include "rego/syntax/ast_dump.h"
#include "rego/tool/result_format.h"
#include "rego/tool/text_table.h"

enum {
	DEPS_REFS_MAX = 100000, /* refs per body, after substitution */
	DEPS_PARTS_MAX = 200, /* parts per ref; stops the expansion of x = x.a */
};

struct refs {
	struct ast_list *items;
	size_t n, cap;
};

/* A variable of a body and the refs that it may be bound to. */
struct binding {
	struct str var;
	struct refs direct; /* as written in unifications */
	struct refs expanded; /* expanded to start at input or data */
};

struct body_deps {
	struct arena *arena;
	VEC(struct binding) bindings;
	struct refs *resolved; /* the output list */
	struct var_set head_vars; /* variables in the rule's head */
	struct var_set used; /* variables used outside of a binding unification */
	bool inner_only; /* skip the next ref itself, but visit the refs nested in it */
	size_t n_expanded;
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

/* Sorts the refs and removes duplicates. */
static void
sort_unique(struct refs *refs)
{
	size_t n = 0;

	if (refs->n > 1)
		qsort(refs->items, refs->n, sizeof(*refs->items), ref_cmp);
	for (size_t i = 0; i < refs->n; i++)
		if (n == 0 || ast_list_cmp(&refs->items[n - 1], &refs->items[i]) != 0)
			refs->items[n++] = refs->items[i];
	refs->n = n;
}

static bool
is_root(const struct ast_term *term)
{
	return term->kind == TERM_VAR && var_is_root(term->var);
}

static struct binding *
find_binding(struct body_deps *d, const struct ast_term *head)
{
	if (head->kind != TERM_VAR)
		return NULL;
	for (size_t i = 0; i < d->bindings.n; i++)
		if (str_eq(d->bindings.items[i].var, head->var))
			return &d->bindings.items[i];
	return NULL;
}

/* Returns `ref` with its head replaced by `by`. */
static struct ast_list
replace_head(struct body_deps *d, const struct ast_list *by, const struct ast_list *ref)
{
	struct ast_list list = { .n = by->n + ref->n - 1 };

	list.items = arena_array(d->arena, list.n, sizeof(*list.items));
	for (size_t i = 0; i < by->n; i++)
		list.items[i] = by->items[i];
	for (size_t i = 1; i < ref->n; i++)
		list.items[by->n + i - 1] = ref->items[i];
	return list;
}

/* Adds the ref to `out`, or every expansion of it if its head is a bound variable. */
static void
expand(struct body_deps *d, const struct ast_list *ref, struct refs *out)
{
	const struct binding *binding;

	if (is_root(ref->items[0])) {
		avec_push(d->arena, out, *ref);
		return;
	}
	binding = find_binding(d, ref->items[0]);
	for (size_t i = 0; binding != NULL && i < binding->expanded.n; i++)
		avec_push(d->arena, out, replace_head(d, &binding->expanded.items[i], ref));
}

/* -- analysis of one body -- */

static void
init_bindings(struct body_deps *d, struct ast_body *body)
{
	struct var_set vars = { 0 };

	vars_collect_body(d->arena, &vars, 0, body);
	VAR_SET_EACH (e, &vars) {
		struct binding binding = { .var = e->var };

		avec_push(d->arena, &d->bindings, binding);
	}
}

/* Records a binding for `var = ref` or `ref = var`. Returns false for any other
 * expression. */
static bool
record_binding(struct body_deps *d, const struct ast_expr *expr)
{
	const struct ast_list *call = &expr->call, *op;
	struct binding *binding;

	if (expr->kind != EXPR_CALL || call->n != 3)
		return false;
	op = &call->items[0]->list;
	if (call->items[0]->kind != TERM_REF || op->n != 1 || op->items[0]->kind != TERM_VAR ||
	    !str_eq_c(op->items[0]->var, "eq"))
		return false;
	for (size_t i = 1; i <= 2; i++) {
		const struct ast_term *var = call->items[i];
		const struct ast_term *ref = call->items[3 - i];

		if (var->kind != TERM_VAR || ref->kind != TERM_REF)
			continue;
		binding = find_binding(d, var);
		if (binding == NULL)
			return false;
		avec_push(d->arena, &binding->direct, ref->list);
		return true;
	}
	return false;
}

static bool
expand_binding(struct body_deps *d, struct binding *binding, const struct ast_list *ref)
{
	struct refs found = { 0 };
	bool grown = false;

	expand(d, ref, &found);
	for (size_t i = 0; i < found.n; i++) {
		if (found.items[i].n > DEPS_PARTS_MAX || d->n_expanded >= DEPS_REFS_MAX ||
		    has_ref(&binding->expanded, &found.items[i]))
			continue;
		avec_push(d->arena, &binding->expanded, found.items[i]);
		d->n_expanded++;
		grown = true;
	}
	return grown;
}

/* Expands all bindings to a fixed point. The loop terminates because each
 * iteration adds a ref and DEPS_REFS_MAX limits their number. */
static void
expand_bindings(struct body_deps *d)
{
	bool grown = true;

	while (grown) {
		grown = false;
		for (size_t i = 0; i < d->bindings.n; i++) {
			struct binding *binding = &d->bindings.items[i];

			for (size_t k = 0; k < binding->direct.n; k++)
				grown |= expand_binding(d, binding, &binding->direct.items[k]);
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

/* Resolves the refs nested in `ref`, and `ref` itself unless `inner_only` is set. */
static void
resolve_list(struct body_deps *d, const struct ast_list *ref, bool inner_only)
{
	struct ast_visitor visitor = { .term = resolve_ref, .ctx = d };
	struct ast_term term = ast_ref_from_list(*ref);

	d->inner_only = inner_only;
	ast_walk_term(&visitor, &term);
}

static bool
record_index_vars(struct ast_visitor *visitor, struct ast_term *term)
{
	struct body_deps *d = visitor->ctx;

	for (size_t i = 1; term->kind == TERM_REF && i < term->list.n; i++)
		if (term->list.items[i]->kind == TERM_VAR)
			(void)var_set_add(d->arena, &d->used, term->list.items[i]->var);
	return false;
}

/* Returns true if the expression is a bare ref that ends in a variable of the
 * rule's head. */
static bool
ends_in_head_var(struct body_deps *d, const struct ast_expr *expr)
{
	const struct ast_term *last;

	if (expr->kind != EXPR_TERM || expr->term->kind != TERM_REF)
		return false;
	last = expr->term->list.items[expr->term->list.n - 1];
	return last->kind == TERM_VAR && var_set_has(&d->head_vars, last->var);
}

static bool
any_begins_with(const struct refs *refs, size_t n, const struct ast_list *ref, bool or_is_within)
{
	for (size_t i = 0; i < n; i++)
		if (begins_with(&refs->items[i], ref) ||
		    (or_is_within && begins_with(ref, &refs->items[i])))
			return true;
	return false;
}

static void
resolve_others(struct body_deps *d, struct ast_body *others, const struct refs *heads)
{
	struct ast_visitor visitor = { .term = resolve_ref, .ctx = d };

	for (size_t i = 0; i < others->n; i++) {
		ast_walk_expr(&visitor, others->exprs[i]);
		vars_collect_expr(d->arena, &d->used, VARS_SKIP_REF_HEAD, others->exprs[i]);
	}
	for (size_t i = 0; i < heads->n; i++) {
		if (!any_begins_with(d->resolved, d->resolved->n, &heads->items[i], false))
			avec_push(d->arena, d->resolved, heads->items[i]);
		resolve_list(d, &heads->items[i], true);
	}
}

/* Returns true if the variable is bound to exactly one ref and its value is not
 * used. */
static bool
is_alias(struct body_deps *d, const struct binding *binding)
{
	return binding->expanded.n == 1 && !var_set_has(&d->head_vars, binding->var) &&
	    !var_set_has(&d->used, binding->var);
}

static void
resolve_bindings(struct body_deps *d)
{
	size_t n;

	for (size_t i = 0; i < d->bindings.n; i++) {
		const struct binding *binding = &d->bindings.items[i];
		bool alias = is_alias(d, binding);

		for (size_t k = 0; k < binding->expanded.n; k++)
			resolve_list(d, &binding->expanded.items[k], alias);
	}
	n = d->resolved->n;
	for (size_t i = 0; i < d->bindings.n; i++) {
		const struct binding *binding = &d->bindings.items[i];

		if (is_alias(d, binding) &&
		    !any_begins_with(d->resolved, n, &binding->expanded.items[0], true))
			avec_push(d->arena, d->resolved, binding->expanded.items[0]);
	}
}

/* Adds the body's dependencies to `out`. The caller must have filled `d->head_vars`. */
static void
body_refs(struct body_deps *d, struct ast_body *body, struct refs *out)
{
	struct ast_visitor positions = { .term = record_index_vars, .ctx = d };
	struct ast_body others = { .exprs = arena_array(d->arena, body->n, sizeof(*others.exprs)) };
	struct refs heads = { 0 };
	size_t n = 0;

	d->resolved = out;
	init_bindings(d, body);
	for (size_t i = 0; i < body->n; i++)
		if (!record_binding(d, body->exprs[i]))
			others.exprs[others.n++] = body->exprs[i];
	expand_bindings(d);
	for (size_t i = 0; i < others.n; i++) {
		if (ends_in_head_var(d, others.exprs[i]))
			expand(d, &others.exprs[i]->term->list, &heads);
		else
			others.exprs[n++] = others.exprs[i];
	}
	others.n = n;
	resolve_others(d, &others, &heads);
	ast_walk_body(&positions, body);
	resolve_bindings(d);
}

/* -- rules ---------------------------------------------------------------- */

struct search {
	struct arena *arena;
	const struct compiled *compiled;
	struct refs base, virtual;
	struct map seen; /* set of rule addresses */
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

/* Queues all rules in the node's subtree and returns their number. The longest
 * rule path bounds the recursion. */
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

/* Queues the rules that may define the ref, at a prefix of it or below it.
 * Returns their number. */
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
		    rule_node_child(node, key) :
		    NULL;
	if (node == NULL)
		return 0;
	if (i < ref->n) {
		for (size_t k = 0; k < node->n_rules; k++)
			add_rule(s, node->rules[k]);
		return node->n_rules;
	}
	return add_below(s, node);
}

/* Classifies a body's refs: queues the rules that they refer to, and records
 * the others as base documents. */
static void
follow(struct search *s, struct refs *refs)
{
	size_t last = 0;

	sort_unique(refs);
	for (size_t i = 0; i < refs->n; i++) {
		struct ast_list ref = refs->items[i];
		struct value part;
		size_t n = 1;

		if (i > 0 && begins_with(&ref, &refs->items[last]))
			continue;
		last = i;
		while (n < ref.n && term_to_value(s->arena, ref.items[n], &part) == OK)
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

		vars_collect_list(s->arena, &d.head_vars, 0, &head->args, 0);
		vars_collect_list(s->arena, &d.head_vars, 0, &head->ref->list, 1);
		if (head->key != NULL)
			vars_collect_term(s->arena, &d.head_vars, 0, head->key);
		if (head->value != NULL)
			vars_collect_term(s->arena, &d.head_vars, 0, head->value);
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

	/* Every named variable of a query is part of its result. */
	vars_collect_body(s->arena, &vars, 0, body);
	VAR_SET_EACH (e, &vars)
		if (!var_is_wildcard(e->var))
			(void)var_set_add(s->arena, &d.head_vars, e->var);
	body_refs(&d, body, &refs);
	follow(s, &refs);
}

static enum err
compile(const struct rego_source *sources, size_t n, struct compiled **ret, bool *ret_loading,
    struct rego_errors *errors)
{
	static const struct rego_options options = { .print = true, .host = true };
	struct ast_module **modules = arena_array(errors->arena, n, sizeof(*modules));
	enum err e = OK;

	for (size_t i = 0; i < n; i++)
		if (parse_module(errors->arena, sources[i].file, sources[i].text,
			sources[i].version, &modules[i], errors) != OK)
			e = ERR_SYNTAX;
	*ret_loading = e != OK;
	if (e == OK)
		e = compile_modules(errors->arena, modules, n, &options, ret, errors);
	return e;
}

enum err
tool_deps(const struct rego_source *sources, size_t n, struct str query, struct tool_deps *ret,
    bool *ret_loading, struct rego_errors *errors)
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
	sort_unique(&s.base);
	sort_unique(&s.virtual);
	*ret = (struct tool_deps){ s.base.items, s.base.n, s.virtual.items, s.virtual.n };
	return OK;
}

/* -- output --------------------------------------------------------------- */

static void
add_json(const char *name, const struct ast_list *refs, size_t n, struct buf *out)
{
	if (n == 0)
		return;
	buf_printf(out, "%s\"%s\":[", out->len > 1 ? "," : "", name);
	for (size_t i = 0; i < n; i++) {
		if (i > 0)
			buf_add_byte(out, ',');
		ast_dump_json_ref(&refs[i], false, out);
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
add_column(struct table *table, const char *head, const struct ast_list *refs, size_t n,
    size_t n_rows)
{
	if (n == 0)
		return;
	table_column(table, str_from_c(head));
	for (size_t i = 0; i < n_rows; i++) {
		struct buf text = { 0 };

		if (i < n) {
			const struct ast_term ref = ast_ref_from_list(refs[i]);

			print_term(&ref, &text);
		}
		table_cell(table, buf_move(table->arena, &text));
	}
}

void
tool_deps_table(const struct tool_deps *deps, struct buf *out)
{
	struct table table = { .arena = arena_new() };
	size_t n_rows = MAX(deps->n_base, deps->n_virtual);

	add_column(&table, "BASE DOCUMENTS", deps->base, deps->n_base, n_rows);
	add_column(&table, "VIRTUAL DOCUMENTS", deps->virtual, deps->n_virtual, n_rows);
	table_print(&table, out);
	arena_free(table.arena);
}
