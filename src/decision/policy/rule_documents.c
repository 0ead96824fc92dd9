/* Static analysis of the documents that a rule may read.
 *
 *   data.external.status.pay.ok              status/pay/ok
 *   object.get(data.external, "limits", {})  limits
 *   data.external.status[input.service]      status
 *
 * A circuit uses the result to keep a missing or stale document from opening it. */
#include "decision/policy/internal.h"
#include "rego/syntax/visit.h"

enum { PATHS_MAX = 256 }; /* A rule with more paths counts as reading all documents. */

struct scan {
	struct arena *arena;
	struct rule_documents *documents;
};

/* Finding the paths */

static bool
is_document_ref(const struct ast_term *term)
{
	return term->kind == TERM_REF && term->list.n >= 2 &&
	    ast_is_var(term->list.items[0], "data") &&
	    str_eq_c(policy_ref_part(&term->list, 1), "external");
}

/* Appends the leading strings among `n` terms. Returns true if that was all of them. */
static bool
extend_path(struct buf *path, struct ast_term *const *terms, size_t n)
{
	for (size_t i = 0; i < n; i++) {
		if (terms[i]->kind != TERM_SCALAR || terms[i]->scalar.tag != VALUE_STRING)
			return false;
		buf_printf(path, "%s" STR_FMT, path->len == 0 ? "" : "/",
		    STR_ARG(value_str(terms[i]->scalar)));
	}
	return true;
}

/* Adds the path of `ref`, followed by `key` unless that is NULL. */
static void
add_path(struct scan *scan, const struct ast_term *ref, struct ast_term *key)
{
	struct buf path = { 0 };

	if (scan->documents->paths.n > PATHS_MAX)
		return;
	if (scan->documents->paths.n < PATHS_MAX &&
	    extend_path(&path, ref->list.items + 2, ref->list.n - 2) && key != NULL)
		extend_path(&path, key->kind == TERM_ARRAY ? key->list.items : &key,
		    key->kind == TERM_ARRAY ? key->list.n : 1);
	avec_push(scan->arena, &scan->documents->paths, buf_move(scan->arena, &path));
}

static bool
visit_term(struct ast_visitor *visitor, struct ast_term *term)
{
	if (is_document_ref(term))
		add_path(visitor->ctx, term, NULL);
	return false;
}

/* The compiler turns object.get(data.external, "a", 0) into two expressions:
 * `x = data.external; object.get(x, "a", 0)`. Returns the key if `body` has those at `i`. */
static struct ast_term *
find_object_get(const struct ast_body *body, size_t i)
{
	const struct ast_expr *expr = body->exprs[i];

	if (i + 1 == body->n || !expr->generated || expr->kind != EXPR_CALL || expr->call.n != 3 ||
	    expr->call.items[1]->kind != TERM_VAR || !is_document_ref(expr->call.items[2]))
		return NULL;
	return policy_object_get_key(body->exprs[i + 1], expr->call.items[1]);
}

static bool
visit_body(struct ast_visitor *visitor, struct ast_body *body)
{
	for (size_t i = 0; i < body->n; i++) {
		struct ast_term *key = find_object_get(body, i);

		if (key != NULL)
			add_path(visitor->ctx, body->exprs[i]->call.items[2], key);
		else
			ast_walk_expr(visitor, body->exprs[i]);
	}
	return true;
}

void
rule_documents_add(struct arena *arena, struct rule_documents *documents,
    const struct rego_policy *rego, size_t rego_index)
{
	struct scan scan = { arena, documents };
	struct ast_visitor visitor = { .term = visit_term, .body = visit_body, .ctx = &scan };

	rego_policy_walk_dependencies(rego, rego_index, &visitor);
}

/* Looking them up */

/* `path` may lead into one document, or to several. */
static enum document_state
state_in_list(struct str path, struct str list)
{
	enum document_state state = DOCUMENT_MISSING;
	struct catalog_document document;

	while (state != DOCUMENT_STALE && document_list_next(&list, &document))
		if (path.len == 0 || str_eq(path, document.path) ||
		    str_is_below(path, document.path) || str_is_below(document.path, path))
			state = document.is_stale ? DOCUMENT_STALE : DOCUMENTS_CURRENT;
	return state;
}

/* Tests and simulations have only the data, which does not show where a document begins. The first
 * name of the path then stands for the document, or the first two below SHARED_DOCUMENTS. */
static enum document_state
state_in_data(struct str path, struct value data)
{
	struct value found = wire_get(data, "external");

	for (int n = str_is_below(path, STR(SHARED_DOCUMENTS)) ? 2 : 1; n > 0 && path.len != 0;
	     n--) {
		ptrdiff_t slash = str_find(path, STR("/"), 0);
		size_t len = slash < 0 ? path.len : (size_t)slash;

		found = value_get(found, value_string(str_from(path.p, len)));
		path = slash < 0 ? STR("") : str_from(path.p + len + 1, path.len - len - 1);
	}
	return value_defined(found) ? DOCUMENTS_CURRENT : DOCUMENT_MISSING;
}

enum document_state
rule_documents_state(const struct rule_documents *documents, const struct policy_layer *layer)
{
	enum document_state worst = DOCUMENTS_CURRENT;

	for (size_t i = 0; i < documents->paths.n; i++) {
		struct str path = documents->paths.items[i];
		enum document_state state = layer->name[0] == '\0' ?
		    state_in_data(path, layer->data) :
		    state_in_list(path, layer->document_list);

		worst = MAX(worst, state);
	}
	return worst;
}
