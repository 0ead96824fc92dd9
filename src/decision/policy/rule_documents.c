/* Static analysis of the documents that a rule may read.
 *
 *   data.external.status.pay.ok              status/pay/ok
 *   object.get(data.external, "limits", {})  limits
 *   data.external.status[input.service]      status, and then the circuit's service
 *
 * A circuit uses the result to keep a missing or stale document from opening it. */
#include "decision/policy/internal.h"
#include "rego/syntax/visit.h"

enum { PATHS_MAX = 256 }; /* A rule with more paths counts as reading all documents. */

struct scan {
	struct arena *arena;
	struct rule_documents *documents;
	const struct ast_body *body; /* The one that is being visited. */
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

/* Returns the reference into the input that the compiler has moved from `ref` to an expression of
 * its own, for the first name in `ref` that is not constant. Returns NULL if there is none. */
static const struct ast_term *
find_input_name(const struct ast_body *body, const struct ast_term *ref)
{
	size_t n = 2;

	while (n < ref->list.n && ref->list.items[n]->kind == TERM_SCALAR)
		n++;
	for (size_t i = 0; body != NULL && n < ref->list.n && i < body->n; i++) {
		const struct ast_expr *expr = body->exprs[i];
		const struct ast_term *source;

		if (!policy_is_assignment_to(expr, ref->list.items[n]))
			continue;
		source = expr->call.items[2];
		if (source->kind == TERM_REF && ast_is_var(source->list.items[0], "input"))
			return source;
	}
	return NULL;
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
	avec_push(scan->arena, &scan->documents->paths,
	    ((struct document_path){ buf_move(scan->arena, &path),
		scan->documents->paths.n < PATHS_MAX ? find_input_name(scan->body, ref) : NULL }));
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
	struct scan *scan = visitor->ctx;

	for (size_t i = 0; i < body->n; i++) {
		struct ast_term *key = find_object_get(body, i);

		scan->body = body;
		if (key != NULL)
			add_path(scan, body->exprs[i]->call.items[2], key);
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

/* Writes a path, with the name that it takes from `input`. */
static void
write_path(const struct document_path *path, struct value input, struct buf *text)
{
	struct value name = path->next == NULL ? VALUE_UNDEF : input;

	for (size_t i = 1; path->next != NULL && i < path->next->list.n; i++)
		name = value_get(name, value_string(policy_ref_part(&path->next->list, i)));
	buf_add_str(text, path->constant);
	if (name.tag == VALUE_STRING)
		buf_printf(text, "%s" STR_FMT, text->len == 0 ? "" : "/", STR_ARG(value_str(name)));
}

enum document_state
rule_documents_state(const struct rule_documents *documents, const struct policy_layer *layer,
    struct value input)
{
	enum document_state worst = DOCUMENTS_CURRENT;

	for (size_t i = 0; i < documents->paths.n; i++) {
		struct buf path = { 0 };
		enum document_state state;

		write_path(&documents->paths.items[i], input, &path);
		state = layer->name[0] == '\0' ?
		    state_in_data(buf_str(&path), layer->data) :
		    state_in_list(buf_str(&path), layer->document_list);
		worst = MAX(worst, state);
		buf_fini(&path);
	}
	return worst;
}
