/* Traces a variable to the head argument or the earlier expression that binds
 * it, to explain "rule may be recursive" errors. */
#include "rego/compile/dependency_graph.h"
#include "rego/types/types.h"

enum {
	MEMBERS_SHOWN = 5, /* Collection members shown in a message. */
	CHAIN_MAX = 100, /* Variable aliases that are followed. */
};

struct search {
	const struct ast_list *ref;
	bool found;
};

static bool
is_ref(struct ast_visitor *visitor, struct ast_term *term)
{
	struct search *search = visitor->ctx;

	search->found |= &term->list == search->ref;
	return search->found;
}

/* Returns the index of the expression that contains the ref. */
static size_t
count_before(const struct ast_body *body, const struct ast_list *ref)
{
	struct search search = { .ref = ref };
	struct ast_visitor visitor = { .term = is_ref, .ctx = &search };

	for (size_t i = 0; i < body->n; i++) {
		ast_walk_expr(&visitor, body->exprs[i]);
		if (search.found)
			return i;
	}
	return 0;
}

static bool
is_var(const struct ast_term *term, struct str var)
{
	return term->kind == TERM_VAR && str_eq(term->var, var);
}

/* Returns the other side of the first `=` on the variable, or NULL. Sets
 * `ret_builtin` if a builtin call binds the variable. */
static const struct ast_term *
find_binding(struct compiler *c, const struct ast_body *body, size_t n, struct str var,
    const struct builtin **ret_builtin)
{
	const struct ast_term *found = NULL;

	for (size_t i = 0; i < n; i++) {
		const struct ast_expr *expr = body->exprs[i];
		const struct ast_list *call = &expr->call;
		const struct builtin *builtin;

		if (expr->kind != EXPR_CALL || expr->negated || expr->n_with > 0)
			continue;
		if (expr_is_eq(expr)) {
			for (size_t k = 1; k <= 2 && found == NULL; k++)
				if (is_var(call->items[k], var))
					found = call->items[3 - k];
			continue;
		}
		builtin = builtin_find_in(&c->compiled->custom_builtins,
		    operator_name(c->scratch, call->items[0]));
		if (builtin != NULL && call->n == builtin->arity + 2u &&
		    is_var(call->items[call->n - 1], var))
			*ret_builtin = builtin;
	}
	return found;
}

/* Returns the constant collection that the term is or is bound to, or NULL. */
static const struct ast_term *
resolve_collection(struct compiler *c, const struct ast_body *body, size_t n,
    const struct ast_term *term)
{
	const struct builtin *builtin = NULL;

	for (size_t i = 0; i <= MIN(n, CHAIN_MAX) && term != NULL && term->kind == TERM_VAR; i++)
		term = find_binding(c, body, n, term->var, &builtin);
	return term != NULL && term->kind != TERM_SCALAR && term_is_constant(term) ? term : NULL;
}

static size_t
constant_prefix(const struct ast_list *ref)
{
	size_t n = 1;

	while (n < ref->n && ref->items[n]->kind == TERM_SCALAR)
		n++;
	return n;
}

static bool
describe_ref(struct compiler *c, const struct ast_body *body, size_t n, const char *name,
    const struct ast_term *term, struct buf *out)
{
	const struct ast_list *ref = &term->list;
	const struct ast_term *members;
	size_t count;

	if (is_var(ref->items[0], STR("input"))) {
		buf_printf(out, " (%s comes from %s)", name,
		    list_text(c, ref, constant_prefix(ref)));
		return true;
	}
	if (is_var(ref->items[0], STR("data"))) {
		buf_printf(out, " (%s comes from rule %s, whose value isn't known at compile time)",
		    name, list_text(c, ref, constant_prefix(ref)));
		return true;
	}
	if (ref->n != 2 || term_is_constant(ref->items[1]))
		return false;
	members = resolve_collection(c, body, n, ref->items[0]);
	if (members == NULL)
		return false;
	count = members->kind == TERM_OBJECT ? members->object.n : members->list.n;
	if (count > MEMBERS_SHOWN)
		buf_printf(out, " (%s is one of %zu values)", name, count);
	else
		buf_printf(out, " (%s is one of %s)", name, ref_text(c, members));
	return true;
}

static bool
list_has(const struct ast_list *list, size_t from, struct str var)
{
	for (size_t i = from; i < list->n; i++)
		if (is_var(list->items[i], var))
			return true;
	return false;
}

static void
describe_head(struct compiler *c, const struct ast_rule *rule, const char *name, struct str var,
    struct buf *out)
{
	const struct ast_head *head = &rule->head;
	const char *role = NULL;

	if (list_has(&head->args, 0, var))
		role = "an argument";
	else if (list_has(&head->ref->list, 1, var) ||
	    (head->key != NULL && is_var(head->key, var)))
		role = "a key";
	if (role != NULL)
		buf_printf(out, " (%s is %s of %s)", name, role,
		    list_text(c, &rule->path, rule->path.n));
}

/* A variable after following aliases, and the builtin or the term that binds
 * it, if any. */
struct origin {
	struct str var;
	const struct builtin *builtin;
	const struct ast_term *term;
};

static struct origin
find_origin(struct compiler *c, const struct ast_body *body, size_t n, const struct ast_term *var)
{
	struct origin origin = { .var = var->var };

	for (size_t depth = 0; depth <= CHAIN_MAX; depth++) {
		origin.term = find_binding(c, body, n, origin.var, &origin.builtin);
		if (origin.builtin != NULL || origin.term == NULL || origin.term->kind != TERM_VAR)
			break;
		origin.var = origin.term->var;
	}
	return origin;
}

void
origin_describe(struct compiler *c, const struct ast_rule *rule, const struct ast_list *ref,
    size_t i, struct buf *out)
{
	const struct ast_term *term = ref->items[i];
	const struct ast_body *body = &rule->body;
	const char *name = ref_text(c, term);
	size_t n = count_before(body, ref);
	struct origin origin;

	if (term->kind != TERM_VAR)
		return;
	if (source_term_get(c, term->var) != NULL) {
		term = source_term_get(c, term->var);
		if (term->kind == TERM_REF && is_var(term->list.items[0], STR("data")))
			buf_add_c(out, " (rule values aren't known at compile time)");
		return;
	}
	origin = find_origin(c, body, n, term);
	if (origin.builtin != NULL)
		buf_printf(out, " (%s is computed by %s)", name, origin.builtin->name);
	else if (origin.term == NULL || origin.term->kind != TERM_REF ||
	    !describe_ref(c, body, n, name, origin.term, out))
		describe_head(c, rule, name, origin.var, out);
}

bool
origin_admits(struct compiler *c, const struct ast_rule *rule, const struct ast_list *ref, size_t i,
    struct value value)
{
	const struct type *type;
	struct origin origin;

	if (ref->items[i]->kind != TERM_VAR)
		return true;
	origin = find_origin(c, &rule->body, count_before(&rule->body, ref), ref->items[i]);
	if (origin.builtin == NULL)
		return true;
	type = origin.builtin->decl != NULL ? origin.builtin->decl :
					      type_from_decl(c->scratch, origin.builtin->type);
	return type_unifies(type->function.result.type, type_of_value(c->scratch, value));
}

bool
origin_is_constant(struct compiler *c, const struct ast_rule *rule, const struct ast_list *ref,
    size_t i)
{
	const struct ast_term *term = ref->items[i];

	if (term->kind == TERM_VAR)
		term = find_origin(c, &rule->body, count_before(&rule->body, ref), term).term;
	return term != NULL && term->kind == TERM_SCALAR;
}
