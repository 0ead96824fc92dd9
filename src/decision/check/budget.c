/* The static check of a `budget` rule.
 *
 * All members of a budget must give it the same `max`, and a team must not choose its own priority.
 * The check therefore follows the target's input through the variables of the rule's body. It does
 * not follow helpers. The dry run and `regent status` find those cases, from the results. */
#include "decision/check/internal.h"
#include "rego/syntax/visit.h"

enum dependence { /* Each includes the earlier ones. */
	ON_NOTHING,
	ON_NAMESPACE, /* It is the same for all targets in the bundle of one namespace. */
	ON_TARGET,
	ON_SPEC, /* The author of the target chooses it. */
};

/* The fields of the input that do not simply depend on the target. */
static const struct {
	const char *name;
	enum dependence dependence;
} input_fields[] = {
	{ "region", ON_NOTHING },
	{ "time", ON_NOTHING },
	{ "namespace", ON_NAMESPACE },
	{ "labels", ON_SPEC },
	{ "spec", ON_SPEC },
};

struct flow {
	struct arena *arena;
	struct map variables; /* name -> enum dependence */
	const struct ast_body *body;
	enum dependence found; /* in the terms visited so far */
	VEC(struct str) unbound; /* the variables that those terms introduce */
};

static enum dependence
dependence_of_field(struct str name)
{
	for (size_t i = 0; i < ARRAY_LEN(input_fields); i++)
		if (str_eq_c(name, input_fields[i].name))
			return input_fields[i].dependence;
	return ON_TARGET;
}

/* Returns true if `term` is the same constant path into the input as `ref`. */
static bool
is_same_field(const struct ast_term *term, const struct ast_term *ref)
{
	if (term->kind != TERM_REF || term->list.n != ref->list.n ||
	    !ast_is_var(term->list.items[0], "input"))
		return false;
	for (size_t i = 1; i < ref->list.n; i++) {
		struct str name = policy_ref_part(&ref->list, i);

		if (name.len == 0 || !str_eq(name, policy_ref_part(&term->list, i)))
			return false;
	}
	return true;
}

/* Returns true if the body has a condition such as `input.labels.db == "main"` for `ref`. */
static bool
is_pinned(const struct ast_body *body, const struct ast_term *ref)
{
	for (size_t i = 0; i < body->n; i++) {
		const struct ast_expr *expr = body->exprs[i];

		if (policy_is_unification(expr) && expr->call.items[2]->kind == TERM_SCALAR &&
		    is_same_field(expr->call.items[1], ref))
			return true;
	}
	return false;
}

static bool
visit_term(struct ast_visitor *visitor, struct ast_term *term)
{
	struct flow *flow = visitor->ctx;
	const enum dependence *known;

	if (term->kind == TERM_REF && ast_is_var(term->list.items[0], "input") &&
	    !is_pinned(flow->body, term))
		flow->found = MAX(flow->found,
		    dependence_of_field(policy_ref_part(&term->list, 1)));
	if (term->kind != TERM_VAR || ast_is_var(term, "input") || ast_is_var(term, "data"))
		return false;
	known = map_get(&flow->variables, term->var);
	if (known != NULL)
		flow->found = MAX(flow->found, *known);
	else
		avec_push(flow->arena, &flow->unbound, term->var);
	return false;
}

/* Gives the new variables among `terms` the dependence of the other terms. */
static void
follow_terms(struct flow *flow, struct ast_term **terms, size_t n)
{
	flow->found = ON_NOTHING;
	flow->unbound.n = 0;
	ast_walk_list(&(struct ast_visitor){ .term = visit_term, .ctx = flow },
	    &(struct ast_list){ terms, n });
	for (size_t i = 0; i < flow->unbound.n; i++)
		map_put(&flow->variables, flow->unbound.items[i],
		    arena_memdup(flow->arena, &flow->found, sizeof(flow->found)));
}

/* Returns true for an expression such as `[a, b] := [1, input.c]`. */
static bool
is_pairwise(const struct ast_expr *expr)
{
	return policy_is_unification(expr) && expr->call.items[1]->kind == TERM_ARRAY &&
	    expr->call.items[2]->kind == TERM_ARRAY &&
	    expr->call.items[1]->list.n == expr->call.items[2]->list.n;
}

/* The compiler has ordered the body, so a variable gets its value where it first occurs. */
static void
follow_body(struct flow *flow)
{
	for (size_t i = 0; i < flow->body->n; i++) {
		struct ast_expr *expr = flow->body->exprs[i];

		if (is_pairwise(expr)) {
			const struct ast_list *left = &expr->call.items[1]->list;
			const struct ast_list *right = &expr->call.items[2]->list;

			for (size_t k = 0; k < left->n; k++)
				follow_terms(flow,
				    (struct ast_term *[]){ left->items[k], right->items[k] }, 2);
		} else if (expr->kind == EXPR_CALL) { /* The name of the function is no variable. */
			follow_terms(flow, expr->call.items + 1, expr->call.n - 1);
		} else if (expr->kind == EXPR_TERM) {
			follow_terms(flow, &expr->term, 1);
		}
	}
}

static enum dependence
dependence_of(struct flow *flow, struct ast_term *term)
{
	flow->found = ON_NOTHING;
	ast_walk_term(&(struct ast_visitor){ .term = visit_term, .ctx = flow }, term);
	return flow->found;
}

static void
check_field(struct analysis *a, const struct ast_rule *rule, struct flow *flow,
    const struct ast_pair *field)
{
	struct str name = value_str(field->key->scalar);
	enum dependence dependence = dependence_of(flow, field->val);
	bool has_one_reason = dependence_of(flow, rule->head.ref->list.items[1]) == ON_NOTHING;
	const struct finding varying_max = { &rule->loc,
		"the `max` of a budget must be the same for all of its members, "
		"but depends on the target",
		"for several budgets, let the reason depend on the target too, as in "
		"`budget[sprintf(\"the cost of %s\", [input.namespace])]`" };

	if (str_eq_c(name, "max") && has_one_reason && dependence >= ON_TARGET)
		analysis_refuse(a, varying_max);
	else if (str_eq_c(name, "max") && has_one_reason && dependence == ON_NAMESPACE)
		analysis_warn(a, varying_max);
	else if (str_eq_c(name, "priority") && dependence == ON_SPEC)
		analysis_warn(a,
		    (struct finding){ &rule->loc,
			"the author of a target can choose this priority, "
			"and so take the replicas of others",
			"take the priority from a document, by the target's namespace or name" });
}

/* Returns the object in a rule's head, with 1 for each field that is computed. Returns undefined if
 * the head has no such object, or computes a name. */
static struct value
literal_fields(struct arena *arena, const struct ast_term *term)
{
	struct value fields = value_object_from(NULL, 0);

	if (term->kind != TERM_OBJECT)
		return VALUE_UNDEF;
	for (size_t i = 0; i < term->object.n; i++) {
		const struct ast_pair *field = &term->object.pairs[i];

		if (field->key->kind != TERM_SCALAR || field->key->scalar.tag != VALUE_STRING)
			return VALUE_UNDEF;
		fields = value_object_with(arena, fields, field->key->scalar,
		    field->val->kind == TERM_SCALAR ? field->val->scalar : value_int(1));
	}
	return fields;
}

/* Returns the term that the body assigns to `term`. The compiler moves an object there if it has a
 * reference. */
static const struct ast_term *
assigned_term(const struct ast_body *body, const struct ast_term *term)
{
	for (size_t i = 0; i < body->n; i++)
		if (policy_is_assignment_to(body->exprs[i], term))
			return body->exprs[i]->call.items[2];
	return term;
}

/* Warns of an earlier package with the same reason, which looks like the same budget. */
static void
check_namesakes(struct analysis *a, const struct definition *d)
{
	struct str reason = policy_ref_part(&d->ast->head.ref->list, 1);

	for (size_t i = 0; reason.len != 0 && a->definitions.items[i] != d && analysis_step(a);
	    i++) {
		const struct definition *other = a->definitions.items[i];

		if (other->name == d->name || !str_eq(other->name->word, d->name->word) ||
		    !str_eq(policy_ref_part(&other->ast->head.ref->list, 1), reason))
			continue;
		analysis_warn(a,
		    (struct finding){ &d->ast->loc,
			arena_printf(a->arena, "this is not the same budget as that at %s:%u",
			    other->ast->loc.file, other->ast->loc.row),
			"move both rules into one package, or give them different reasons" });
		return;
	}
}

void
check_budget(struct analysis *a, const struct definition *d)
{
	const struct ast_rule *rule = d->ast;
	struct flow flow = { .arena = a->arena, .body = &rule->body };
	const struct ast_term *object;
	struct budget_terms terms;
	struct diag cause = { 0 };
	struct value fields;
	bool is_negative;

	if (rule->head.ref->list.n != 2 || rule->head.value == NULL)
		return;
	check_namesakes(a, d);
	object = assigned_term(&rule->body, rule->head.value);
	fields = literal_fields(a->arena, object);
	if (!value_defined(fields))
		return;
	if (budget_terms_parse(fields, &terms, &is_negative, &cause) != OK) {
		analysis_refuse(a,
		    (struct finding){ &rule->loc,
			arena_printf(a->arena, "the budget has %s", cause.text),
			"a budget has the numbers `max`, and optionally `weight` and `priority`" });
		return;
	}
	follow_body(&flow);
	for (size_t i = 0; i < object->object.n; i++)
		check_field(a, rule, &flow, &object->object.pairs[i]);
	map_fini(&flow.variables);
}
