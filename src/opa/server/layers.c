/* Finds the bundle that answers a query, where a snapshot has two (opa/bundle/parts.h). */
#include "opa/server/internal.h"

#include "rego/syntax/parse.h"
#include "rego/syntax/visit.h"

struct search {
	const struct opa_layers *layers;
	struct arena *arena;
	unsigned rules, documents; /* The masks of the origins of what the query reads. */
	struct value path; /* Of the last reference. */
};

static void
add_path(struct search *search, struct value path)
{
	search->rules |= opa_layers_rule_origin(search->layers, path);
	search->documents |= opa_layers_origin(search->layers, path);
	search->path = path;
}

static bool
visit_term(struct ast_visitor *visitor, struct ast_term *term)
{
	struct search *search = visitor->ctx;
	const struct ast_list *ref = &term->list;
	VEC(struct value) keys = { 0 };
	size_t i;

	if (ast_is_var(term, "data"))
		add_path(search, value_array(NULL, 0));
	if (term->kind != TERM_REF || !ast_is_var(ref->items[0], "data"))
		return false;
	for (i = 1; i < ref->n && ref->items[i]->kind == TERM_SCALAR; i++)
		avec_push(search->arena, &keys, ref->items[i]->scalar);
	add_path(search, value_array(keys.items, keys.n));
	for (; i < ref->n; i++)
		ast_walk_term(visitor, ref->items[i]);
	return true;
}

enum opa_origin
exchange_query_origin(const struct exchange *x, const struct eval_call *call,
    struct value *ret_path)
{
	struct search search = { .layers = x->snapshot->layers, .arena = x->arena };
	struct ast_visitor visitor = { .term = visit_term, .ctx = &search };
	struct rego_errors errors = { .arena = x->arena };
	struct ast_body body;

	/* The evaluation reports a syntax error. */
	if (search.layers == NULL ||
	    parse_query(x->arena, "", call->query, x->opa->config.version, false, &body, &errors) !=
		OK)
		return OPA_INNER;
	ast_walk_body(&visitor, &body);
	*ret_path = search.path;
	/* An ad hoc query reads plain data as the rules that it calls do. */
	if (call->adhoc && search.rules != 0)
		return (enum opa_origin)search.rules;
	return search.documents == 0 ? OPA_INNER : (enum opa_origin)search.documents;
}
