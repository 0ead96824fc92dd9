/* Term construction, variable bindings and substitution for partial evaluation.
 *
 * Input terms are never modified, because they belong to the policy or are
 * shared between branches. */
#include "rego/partial/internal.h"

#include <assert.h>

#include "rego/syntax/parse.h"

/* Construction */

struct ast_term *
partial_constant(struct partial *p, struct value v)
{
	struct ast_term *term = ast_new_term(p->arena, TERM_SCALAR);

	term->scalar = v;
	return term;
}

struct ast_term *
partial_var(struct partial *p, struct str name)
{
	struct ast_term *term = ast_new_term(p->arena, TERM_VAR);

	term->var = name;
	return term;
}

struct ast_term *
partial_new_var(struct partial *p)
{
	return partial_var(p,
	    ast_numbered_name(p->arena, STR("__local_rule"), p->n_vars++, STR("__")));
}

struct ast_term *
partial_ref(struct partial *p, struct ast_term *head, const struct ast_list *ref, size_t from)
{
	struct ast_term *term;

	if (from >= ref->n)
		return head;
	term = ast_new_term(p->arena, TERM_REF);
	term->list.items = arena_array(p->arena, 1 + ref->n - from, sizeof(head));
	term->list.items[term->list.n++] = head;
	while (from < ref->n)
		term->list.items[term->list.n++] = ref->items[from++];
	return term;
}

static struct ast_expr *
expr_at(struct partial *p, enum ast_expr_kind kind, const struct ast_expr *at)
{
	struct ast_expr *expr = ast_new_expr(p->arena, kind);

	expr->generated = true;
	if (at != NULL)
		expr->loc = at->loc;
	return expr;
}

struct ast_expr *
partial_equation(struct partial *p, const struct ast_expr *at, struct ast_term *a,
    struct ast_term *b)
{
	struct ast_expr *expr = expr_at(p, EXPR_CALL, at);
	struct ast_term *name = partial_var(p, STR("eq"));
	struct ast_term *terms[] = { ast_new_term(p->arena, TERM_REF), a, b };

	terms[0]->loc = expr->loc;
	terms[0]->list = (struct ast_list){ arena_memdup(p->arena, &name, sizeof(name)), 1 };
	expr->call = (struct ast_list){ arena_memdup(p->arena, terms, sizeof(terms)),
		ARRAY_LEN(terms) };
	return expr;
}

struct ast_expr *
partial_term_expr(struct partial *p, const struct ast_expr *at, struct ast_term *term)
{
	struct ast_expr *expr = expr_at(p, EXPR_TERM, at);

	expr->term = term;
	return expr;
}

bool
partial_is_eq(const struct ast_expr *expr)
{
	return expr->kind == EXPR_CALL && expr->call.n == 3 && expr->call.items[0]->list.n == 1 &&
	    ast_is_var(expr->call.items[0]->list.items[0], "eq");
}

bool
partial_side(const struct ast_expr *expr, size_t i, struct partial_side *ret)
{
	if (expr->kind == EXPR_TERM && i == 0)
		*ret = (struct partial_side){ expr, expr->term, NULL };
	else if (partial_is_eq(expr) && i < 2)
		*ret = (struct partial_side){ expr, expr->call.items[1 + i],
			expr->call.items[2 - i] };
	else
		return false;
	return true;
}

struct ast_expr *
partial_replace_side(struct partial *p, const struct partial_side *side, struct ast_term *term)
{
	const struct ast_expr *original = side->expr;
	struct ast_expr *expr;

	if (side->other == NULL)
		return partial_term_expr(p, original, term);
	expr = original->call.items[1] == side->term ?
	    partial_equation(p, original, term, side->other) :
	    partial_equation(p, original, side->other, term);
	expr->call.items[0] = original->call.items[0]; /* Errors use the operator's location. */
	return expr;
}

/* Inspection */

/* Term nesting bounds the recursion. */
static bool
is_made_of(const struct ast_term *term, bool vars)
{
	bool all = true;

	if (term->kind == TERM_OBJECT)
		for (size_t i = 0; all && i < term->object.n; i++)
			all = is_made_of(term->object.pairs[i].key, false) &&
			    is_made_of(term->object.pairs[i].val, vars);
	else if (term->kind == TERM_ARRAY || term->kind == TERM_SET)
		for (size_t i = 0; all && i < term->list.n; i++)
			all = is_made_of(term->list.items[i], vars);
	else
		all = term->kind == TERM_SCALAR || (vars && term->kind == TERM_VAR);
	return all;
}

bool
partial_value(struct partial *p, const struct ast_term *term, struct value *ret)
{
	return is_made_of(term, false) && term_to_value(p->arena, term, ret) == OK;
}

bool
partial_is_plain(const struct ast_term *term)
{
	return is_made_of(term, true);
}

static bool
count_node(struct ast_visitor *visitor, struct ast_term *term)
{
	UNUSED(term);
	++*(size_t *)visitor->ctx;
	return false;
}

size_t
partial_size(struct ast_term *term)
{
	size_t n = 0;

	ast_walk_term(&(struct ast_visitor){ .term = count_node, .ctx = &n }, term);
	return n;
}

enum value_tag
partial_shape(const struct ast_term *term)
{
	switch (term->kind) {
	case TERM_SCALAR:
		return (enum value_tag)term->scalar.tag;
	case TERM_ARRAY:
		return VALUE_ARRAY;
	case TERM_SET:
		return VALUE_SET;
	case TERM_OBJECT:
		return VALUE_OBJECT;
	default:
		return (enum value_tag)VALUE_UNDEF.tag;
	}
}

size_t
partial_n_members(const struct ast_term *term)
{
	if (term->kind == TERM_SCALAR)
		return value_is_collection(term->scalar) ? term->scalar.len : 0;
	if (term->kind == TERM_OBJECT)
		return term->object.n;
	return term->kind == TERM_ARRAY || term->kind == TERM_SET ? term->list.n : 0;
}

struct ast_pair
partial_member(struct partial *p, const struct ast_term *term, size_t i)
{
	struct ast_term *item;

	assert(i < partial_n_members(term));
	if (term->kind == TERM_OBJECT)
		return term->object.pairs[i];
	if (partial_shape(term) == VALUE_OBJECT)
		return (struct ast_pair){ partial_constant(p, term->scalar.pairs[i].key),
			partial_constant(p, term->scalar.pairs[i].val) };
	item = term->kind == TERM_SCALAR ? partial_constant(p, term->scalar.items[i]) :
					   term->list.items[i];
	return (struct ast_pair){ partial_shape(term) == VALUE_SET ?
		    item :
		    partial_constant(p, value_int((int64_t)i)),
		item };
}

/* Bindings */

static struct ast_term *
lookup_binding(const struct var_set *vars, struct str var)
{
	const struct var_entry *e = var_set_get(vars, var);

	return e == NULL ? NULL : e->data;
}

bool
partial_is_free(const struct partial *p, struct str var)
{
	return !var_is_root(var) && lookup_binding(&p->vars, var) == NULL;
}

bool
partial_is_deferred(const struct partial *p, struct str var)
{
	const struct ast_term *term = lookup_binding(&p->vars, var);

	return term != NULL && term->kind == TERM_VAR && str_eq(term->var, var);
}

bool
partial_has_free(struct partial *p, const struct ast_term *term)
{
	struct var_set vars = { 0 };

	arena_reset(p->scratch);
	vars_collect_term(p->scratch, &vars, VARS_SAFETY, term);
	VAR_SET_EACH (e, &vars) {
		if (partial_is_free(p, e->var))
			return true;
	}
	return false;
}

void
partial_bind(struct partial *p, struct str var, struct ast_term *term)
{
	struct var_entry *e = var_set_add(p->arena, &p->vars, var);

	assert(e->data == NULL);
	e->data = term;
	avec_push(p->arena, &p->trail, (size_t)(e - p->vars.entries));
}

void
partial_defer(struct partial *p, const struct var_set *vars)
{
	VAR_SET_EACH (e, vars) {
		if (partial_is_free(p, e->var))
			partial_bind(p, e->var, partial_var(p, e->var));
	}
}

void
partial_unbind(struct partial *p, size_t n)
{
	while (p->trail.n > n)
		p->vars.entries[vec_pop(&p->trail)].data = NULL;
}

/* Substitution */

struct substitution {
	struct partial *p;
	const struct var_set *terms; /* Each entry's `data` is a term or NULL. */
};

/* Skips the operator, since a variable may have the name of a builtin. */
static void
subst_operands(struct ast_visitor *visitor, const struct ast_list *call)
{
	ast_walk_list(visitor, &(struct ast_list){ call->items + 1, call->n - 1 });
}

/* Substitutes in an object. If keys become equal, the last one wins, as in
 * evaluation. */
static void
subst_object(struct ast_visitor *visitor, struct ast_term *term)
{
	struct partial *p = ((const struct substitution *)visitor->ctx)->p;
	struct ast_pair *pairs = term->object.pairs;
	size_t all = term->object.n;
	bool constant = true;

	for (size_t i = 0; i < all; i++)
		constant &= is_made_of(pairs[i].key, false);
	ast_walk_children(visitor, term);
	if (constant || !partial_spend(p, all * all))
		return;
	term->object.n = 0;
	for (size_t i = 0; i < all; i++) {
		struct value key, later;
		size_t k = partial_value(p, pairs[i].key, &key) ? i + 1 : all;

		while (k < all && !(partial_value(p, pairs[k].key, &later) && value_eq(key, later)))
			k++;
		if (k == all)
			pairs[term->object.n++] = pairs[i];
	}
}

static bool
subst_term(struct ast_visitor *visitor, struct ast_term *term)
{
	const struct substitution *f = visitor->ctx;
	const struct ast_term *replacement;

	if (term->kind == TERM_CALL)
		subst_operands(visitor, &term->list);
	else if (term->kind == TERM_OBJECT)
		subst_object(visitor, term);
	else if (term->kind != TERM_VAR)
		return false;
	replacement = term->kind == TERM_VAR ? lookup_binding(f->terms, term->var) : NULL;
	if (replacement != NULL && replacement->kind == TERM_VAR)
		term->var = replacement->var;
	else if (replacement != NULL && partial_spend(f->p, 1))
		*term = *ast_copy_term(f->p->arena, replacement);
	return true;
}

static bool
subst_expr(struct ast_visitor *visitor, struct ast_expr *expr)
{
	if (expr->kind != EXPR_CALL)
		return false;
	subst_operands(visitor, &expr->call);
	ast_walk_withs(visitor, expr);
	return true;
}

static bool
subst_with(struct ast_visitor *visitor, struct ast_with *with)
{
	ast_walk_term(visitor, with->value);
	return true;
}

static struct ast_visitor
subst_visitor(struct substitution *f)
{
	return (struct ast_visitor){ .term = subst_term,
		.expr = subst_expr,
		.with = subst_with,
		.ctx = f,
		.no_constants = true };
}

static struct ast_body
substituted_body(struct partial *p, const struct var_set *terms, const struct ast_body *body)
{
	struct substitution f = { p, terms };
	struct ast_visitor visitor = subst_visitor(&f);
	struct ast_body copy = ast_copy_body(p->arena, body);

	ast_walk_body(&visitor, &copy);
	return copy;
}

static struct ast_term *
substituted_term(struct partial *p, const struct var_set *terms, const struct ast_term *term)
{
	struct substitution f = { p, terms };
	struct ast_visitor visitor = subst_visitor(&f);
	struct ast_term *copy;

	if (term == NULL)
		return NULL;
	copy = ast_copy_term(p->arena, term);
	ast_walk_term(&visitor, copy);
	return copy;
}

static struct ast_list
substituted_list(struct partial *p, const struct var_set *terms, const struct ast_list *list,
    size_t from)
{
	struct ast_list copy = {
		arena_memdup(p->arena, list->items, list->n * sizeof(*list->items)), list->n
	};

	for (size_t i = from; i < list->n; i++)
		copy.items[i] = substituted_term(p, terms, list->items[i]);
	return copy;
}

struct ast_expr *
partial_plug(struct partial *p, const struct ast_expr *expr)
{
	struct ast_expr *read_only = (struct ast_expr *)expr;

	return substituted_body(p, &p->vars, &(struct ast_body){ &read_only, 1 }).exprs[0];
}

struct ast_term *
partial_plug_term(struct partial *p, const struct ast_term *term)
{
	return substituted_term(p, &p->vars, term);
}

/* Stores a fresh variable in the `data` of each variable that must be renamed. */
static void
assign_fresh_names(struct partial *p, struct var_set *vars, bool only_free)
{
	VAR_SET_EACH (e, vars) {
		e->data = NULL;
		if (only_free ? !partial_is_free(p, e->var) : var_is_root(e->var))
			continue;
		e->data = !var_is_wildcard(e->var) ?
		    partial_new_var(p) :
		    partial_var(p, ast_numbered_name(p->arena, STR("$rule"), p->n_vars++, STR("")));
	}
}

struct ast_body
partial_fresh_body(struct partial *p, const struct ast_body *body)
{
	struct var_set names = { 0 };

	vars_collect_body(p->arena, &names, VARS_SKIP_CALL_HEAD, body);
	assign_fresh_names(p, &names, true);
	return substituted_body(p, &names, body);
}

struct ast_rule *
partial_fresh_rule(struct partial *p, const struct ast_rule *rule)
{
	struct ast_rule *copy = arena_memdup(p->arena, rule, sizeof(*rule));
	struct ast_head *head = &copy->head;
	struct ast_term ref = *head->ref;
	struct var_set names = { 0 };

	/* All head variables occur in the arguments or the body. */
	vars_collect_list(p->arena, &names, 0, &head->args, 0);
	vars_collect_body(p->arena, &names, VARS_SKIP_CALL_HEAD, &rule->body);
	assign_fresh_names(p, &names, false);
	ref.list = substituted_list(p, &names, &ref.list, 1);
	head->ref = arena_memdup(p->arena, &ref, sizeof(ref));
	head->args = substituted_list(p, &names, &head->args, 0);
	head->key = substituted_term(p, &names, head->key);
	head->value = substituted_term(p, &names, head->value);
	copy->path = substituted_list(p, &names, &rule->path, 1);
	copy->body = substituted_body(p, &names, &rule->body);
	copy->else_rule = NULL;
	return copy;
}
