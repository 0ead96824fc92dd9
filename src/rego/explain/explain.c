/* Explains the values of rules, packages and queries. */
#include "rego/explain/explain.h"

#include "rego/explain/internal.h"

/* Single rules */

struct context
explain_rule_context(struct explainer *ex, const struct context *outer, const struct ast_rule *rule,
    const struct subject *subject)
{
	struct context context = *outer;
	struct ast_term *key = rule->head.key;
	size_t n = rule->head.ref->list.n;

	for (size_t i = 0; i < subject->n_args && i < rule->head.args.n; i++)
		context_add(ex, &context,
		    explain_new_equation(ex, rule->head.args.items[i],
			explain_new_constant(ex, subject->args[i])));
	if (!value_defined(subject->key))
		return context;
	if (rule->head.value != NULL)
		key = n > 1 ? rule->head.ref->list.items[n - 1] : NULL;
	if (key != NULL)
		context_add(ex, &context,
		    explain_new_equation(ex, key, explain_new_constant(ex, subject->key)));
	return context;
}

static void
add_location(struct explainer *ex, const struct ast_rule *rule)
{
	buf_printf(ex->out, "%s:%u ", rule->loc.file, rule->loc.row);
	if (rule->is_default)
		buf_add_c(ex->out, "the default ");
}

/* Appends the value or the members of a rule whose body holds. */
static void
add_result(struct explainer *ex, const struct context *context, const struct ast_rule *rule)
{
	struct prefix prefix = { context, &rule->body, rule->body.n };
	const struct ast_term *term = rule->head.value != NULL ? rule->head.value : rule->head.key;
	struct vm_rows rows = { 0 };

	(void)subquery_term(ex, &prefix, NULL, term, &rows);
	if (rule->is_default)
		buf_add_c(ex->out, "gives ");
	else if (rule->head.value == NULL)
		buf_add_c(ex->out, "holds for ");
	else if (!rule->head.generated_value)
		buf_add_c(ex->out, "holds and gives ");
	else {
		buf_add_c(ex->out, "holds");
		return;
	}
	explain_add_values(ex, &rows, 0);
}

/* Explains one rule. Returns true if its body holds. */
static bool
explain_rule(struct explainer *ex, unsigned indent, const struct context *outer,
    const struct ast_rule *rule, const struct subject *subject)
{
	struct context context = explain_rule_context(ex, outer, rule, subject);
	struct prefix none = { &context, &rule->body, 0 };
	size_t n;

	if (!explain_line_begin(ex, indent))
		return true;
	add_location(ex, rule);
	if (!subquery_holds(ex, &none) && ex->failure == NULL) {
		buf_add_c(ex->out,
		    rule->head.args.n > 0 ? "does not match these arguments" :
					    "does not match this key");
		explain_line_end(ex);
		return false;
	}
	n = body_satisfied_len(ex, &context, &rule->body);
	if (n == rule->body.n) {
		add_result(ex, &context, rule);
		explain_line_end(ex);
		explain_success(ex, indent + 1, &context, &rule->body);
		return true;
	}
	buf_add_c(ex->out, "fails at ");
	explain_failure(ex, indent, &(struct prefix){ &context, &rule->body, n });
	return false;
}

/* Returns true if the rule or one of its `else` branches holds. */
static bool
chain_holds(struct explainer *ex, const struct context *outer, const struct ast_rule *rule,
    const struct subject *subject)
{
	for (; rule != NULL; rule = rule->else_rule) {
		struct context context = explain_rule_context(ex, outer, rule, subject);
		struct prefix prefix = { &context, &rule->body, rule->body.n };

		if (subquery_holds(ex, &prefix))
			return true;
	}
	return false;
}

/* Rule paths */

/* Returns a ref to the node, followed by `key` if that is defined. */
static struct ast_term *
node_ref(struct explainer *ex, const struct rule_node *node, struct value key)
{
	struct ast_term *ref = ast_new_term(ex->arena, TERM_REF);
	const struct rule_node *at;
	size_t n = 1, i;

	for (at = node; at->parent != NULL; at = at->parent)
		n++;
	i = n;
	ref->list.n = n + value_defined(key);
	ref->list.items = arena_array(ex->arena, n + 1, sizeof(ref));
	if (value_defined(key))
		ref->list.items[n] = explain_new_constant(ex, key);
	for (at = node; at->parent != NULL; at = at->parent)
		ref->list.items[--i] = explain_new_constant(ex, at->key);
	ref->list.items[0] = ast_new_term(ex->arena, TERM_VAR);
	ref->list.items[0]->var = STR("data");
	return ref;
}

/* Returns a call of the subject's function. */
static struct ast_term *
node_call(struct explainer *ex, const struct subject *subject)
{
	struct ast_term *call = ast_new_term(ex->arena, TERM_CALL);

	call->list.n = subject->n_args + 1;
	call->list.items = arena_array(ex->arena, call->list.n, sizeof(call));
	call->list.items[0] = node_ref(ex, subject->node, VALUE_UNDEF);
	for (size_t i = 0; i < subject->n_args; i++)
		call->list.items[i + 1] = explain_new_constant(ex, subject->args[i]);
	return call;
}

/* Appends text such as "data.p.f(1) is undefined", and returns the value. */
static struct value
explain_value(struct explainer *ex, const struct context *outer, const struct subject *subject)
{
	struct ast_body none = { 0 };
	struct prefix prefix = { outer, &none, 0 };
	struct ast_term *ref = node_ref(ex, subject->node, subject->key);
	struct value value = VALUE_UNDEF;
	struct vm_rows rows = { 0 };
	const char *failure = NULL;

	if (subquery_term(ex, &prefix, NULL, subject->n_args > 0 ? node_call(ex, subject) : ref,
		&rows))
		value = rows.list.items[0].values[0];
	else
		failure = ex->failure;
	plan_print_path(&ref->list, 0, ex->out);
	for (size_t i = 0; i < subject->n_args; i++) {
		buf_add_c(ex->out, i == 0 ? "(" : ", ");
		explain_add_value(ex, subject->args[i]);
	}
	buf_add_c(ex->out, subject->n_args > 0 ? ") " : " ");
	if (failure != NULL) {
		buf_printf(ex->out, "fails: %s", failure);
	} else {
		buf_add_c(ex->out, "is ");
		explain_add_value(ex, value);
	}
	return value;
}

/* Explains the rules of a node. If any holds, only those that hold are shown. */
static void
explain_rules(struct explainer *ex, unsigned indent, const struct context *outer,
    const struct subject *subject)
{
	const struct rule_node *node = subject->node;
	const struct ast_rule *fallback = NULL;
	bool any = false;
	size_t shown = 0;

	for (size_t i = 0; i < node->n_rules; i++)
		any |= !node->rules[i]->is_default &&
		    chain_holds(ex, outer, node->rules[i], subject);
	for (size_t i = 0; i < node->n_rules; i++) {
		const struct ast_rule *rule = node->rules[i];

		if (rule->is_default) {
			fallback = rule;
			continue;
		}
		if (any && !chain_holds(ex, outer, rule, subject))
			continue;
		if (++shown > EXPLAIN_RULES_MAX) {
			explain_line(ex, indent, "... and other rules");
			break;
		}
		for (; rule != NULL; rule = rule->else_rule)
			if (explain_rule(ex, indent, outer, rule, subject))
				break;
	}
	if (!any && fallback != NULL)
		(void)explain_rule(ex, indent, outer, fallback, subject);
}

/* Writes one line per rule path at or below a node. The longest rule path
 * bounds the recursion. */
static void
explain_package(struct explainer *ex, unsigned indent, const struct context *outer,
    const struct rule_node *node)
{
	struct subject subject = { .node = node, .key = VALUE_UNDEF };

	if (node->n_rules > 0) {
		if (node->rules[0]->head.args.n == 0 && explain_line_begin(ex, indent)) {
			(void)explain_value(ex, outer, &subject);
			explain_line_end(ex);
		}
		return;
	}
	for (size_t i = 0; i < node->n_children; i++)
		explain_package(ex, indent, outer, node->children[i]);
}

void
explain_node(struct explainer *ex, unsigned indent, const struct context *context,
    const struct subject *subject)
{
	if (subject->node->n_rules == 0) {
		explain_package(ex, indent, context, subject->node);
		return;
	}
	if (ex->depth >= EXPLAIN_DEPTH_MAX || !explain_line_begin(ex, indent))
		return;
	ex->depth++;
	(void)explain_value(ex, context, subject);
	explain_line_end(ex);
	explain_rules(ex, indent + 1, context, subject);
	ex->depth--;
}

/* Rules that a condition refers to */

/* Returns true for a rule such as `limit := 10`, which needs no explanation. */
static bool
is_constant(const struct rule_node *node)
{
	const struct ast_rule *rule = node->rules[0];

	return node->n_rules == 1 && rule->head.value != NULL &&
	    rule->head.value->kind == TERM_SCALAR && rule->body.n == 1 &&
	    rule->body.exprs[0]->kind == EXPR_TERM &&
	    rule->body.exprs[0]->term->kind == TERM_SCALAR;
}

/* Reports a computed key that names nothing in a package. */
static void
explain_no_child(struct explainer *ex, unsigned indent, const struct subject *subject)
{
	const struct ast_term *ref;

	if (!value_defined(subject->key) || rule_node_child(subject->node, subject->key) != NULL ||
	    !explain_line_begin(ex, indent))
		return;
	ref = node_ref(ex, subject->node, VALUE_UNDEF);
	plan_print_path(&ref->list, 0, ex->out);
	buf_add_c(ex->out, " has no ");
	explain_add_value(ex, subject->key);
	explain_line_end(ex);
}

static void
explain_ref_rules(struct explainer *ex, unsigned indent, const struct prefix *prefix,
    const struct ast_expr *expr, const struct ast_term *ref)
{
	struct subject subject = { .key = VALUE_UNDEF };
	struct context context;
	struct vm_rows rows;
	size_t used;

	if (ref->kind != TERM_REF)
		return;
	subject.node = compiled_walk(ex->plan->compiled, ref, &used);
	if (subject.node == NULL ||
	    (subject.node->n_rules > 0 && subject.node->rules[0]->head.args.n > 0))
		return;
	if (used < ref->list.n && subquery_term(ex, prefix, expr, ref->list.items[used], &rows))
		subject.key = rows.list.items[0].values[0];
	if (subject.node->n_rules == 0) {
		/* explain_missing() reports a missing constant key. */
		if (used < ref->list.n && ref->list.items[used]->kind != TERM_SCALAR)
			explain_no_child(ex, indent, &subject);
		return;
	}
	if (is_constant(subject.node))
		return;
	context = context_detached(ex, prefix, expr);
	explain_node(ex, indent, &context, &subject);
}

static void
explain_call_rules(struct explainer *ex, unsigned indent, const struct prefix *prefix,
    const struct ast_expr *expr)
{
	struct subject subject = { .key = VALUE_UNDEF };
	struct context context;
	struct vm_rows rows;

	subject.node = compiled_find(ex->plan->compiled, expr->call.items[0]);
	if (subject.node == NULL || subject.node->n_rules == 0)
		return;
	subject.n_args = subject.node->rules[0]->head.args.n;
	if (expr->call.n - 1 < subject.n_args)
		return;
	if (!subquery_terms(ex, prefix, expr, expr->call.items + 1, subject.n_args, &rows))
		return;
	subject.args = rows.list.items[0].values;
	context = context_detached(ex, prefix, expr);
	explain_node(ex, indent, &context, &subject);
}

static void explain_rules_within(struct explainer *ex, unsigned indent, const struct prefix *prefix,
    const struct ast_expr *expr, unsigned steps);

/* Explains the rules that a variable's value comes from. */
static void
explain_origin(struct explainer *ex, unsigned indent, const struct prefix *prefix, struct str var,
    unsigned steps)
{
	for (size_t i = prefix->n; i > 0; i--) {
		struct prefix before = { prefix->context, prefix->body, i - 1 };
		const struct ast_expr *expr = prefix->body->exprs[i - 1];

		if (!expr_binds_var(expr, var))
			continue;
		explain_rules_within(ex, indent, &before, expr, steps + 1);
		return;
	}
}

/* Explains the rules behind refs and calls, and behind variables up to
 * EXPLAIN_STEPS_MAX steps back. */
static void
explain_rules_within(struct explainer *ex, unsigned indent, const struct prefix *prefix,
    const struct ast_expr *expr, unsigned steps)
{
	const struct ast_term *one = expr->term;
	struct ast_term *const *terms = expr->call.items + 1;
	size_t n = 0;

	if (expr->kind == EXPR_TERM) {
		terms = (struct ast_term *const *)&one;
		n = 1;
	} else if (expr->kind == EXPR_CALL) {
		explain_call_rules(ex, indent, prefix, expr);
		n = expr->call.n - 1;
	}
	for (size_t i = 0; i < n; i++) {
		if (terms[i]->kind == TERM_VAR && steps < EXPLAIN_STEPS_MAX)
			explain_origin(ex, indent, prefix, terms[i]->var, steps);
		else
			explain_ref_rules(ex, indent, prefix, expr, terms[i]);
	}
}

void
explain_referenced_rules(struct explainer *ex, unsigned indent, const struct prefix *prefix,
    const struct ast_expr *expr)
{
	explain_rules_within(ex, indent, prefix, expr, 0);
}

/* Queries */

/* Finds the node and the key that a single-ref query refers to. Returns false
 * for other queries. */
static bool
query_subject(const struct explainer *ex, const struct compiled_query *query, struct subject *ret)
{
	const struct ast_term *ref;
	const struct ast_expr *expr;
	size_t used;

	if (query->n_exprs != 1 || query->body.n == 0)
		return false;
	expr = query->body.exprs[0];
	if (query->body.n != 1 || expr->kind != EXPR_CALL || expr->call.n != 3 ||
	    expr->n_with > 0 || expr->negated || expr->call.items[1]->kind != TERM_REF)
		return false;
	ref = expr->call.items[1];
	ret->key = VALUE_UNDEF;
	ret->node = compiled_walk(ex->plan->compiled, ref, &used);
	if (ret->node == NULL || used == ref->list.n)
		return ret->node != NULL;
	if (used + 1 < ref->list.n || ret->node->n_rules == 0 ||
	    ref->list.items[used]->kind != TERM_SCALAR)
		return false;
	ret->key = ref->list.items[used]->scalar;
	return true;
}

/* Returns the query's body. A single expression is given a test, so that false
 * counts as a failure. */
static struct ast_body
query_body(struct explainer *ex, const struct compiled_query *query)
{
	struct ast_body body = { 0 };
	struct ast_expr *test;

	if (query->n_exprs != 1 || query->exprs[0].len == 0)
		return query->body;
	test = ast_new_expr(ex->arena, EXPR_TERM);
	test->generated = true;
	test->loc = &query->expr_locs[0];
	test->term = ast_new_term(ex->arena, TERM_VAR);
	test->term->var = query->exprs[0];
	body.exprs = arena_array(ex->arena, query->body.n + 1, sizeof(struct ast_expr *));
	while (body.n < query->body.n) {
		body.exprs[body.n] = query->body.exprs[body.n];
		body.n++;
	}
	body.exprs[body.n++] = test;
	return body;
}

static void
explain_query_body(struct explainer *ex, const struct compiled_query *query)
{
	const struct ast_body tested = query_body(ex, query), *body = &tested;
	struct context context = { 0 };
	size_t n = body_satisfied_len(ex, &context, body);

	if (n == body->n) {
		explain_line(ex, 0, "the query holds");
		explain_success(ex, 1, &context, body);
	} else if (explain_line_begin(ex, 0)) {
		buf_add_c(ex->out, "the query fails at ");
		explain_failure(ex, 0, &(struct prefix){ &context, body, n });
	}
}

bool
explain_begin(struct explainer *ex, const struct compiled_query *query, struct subject *ret)
{
	ex->eval.print = NULL;
	ex->eval.trace = NULL;
	if (ex->eval.limits.fuel == 0)
		ex->eval.limits.fuel = REGO_FUEL_DEFAULT;
	return query_subject(ex, query, ret);
}

static void
explain(struct explainer *ex, const struct compiled_query *query)
{
	struct subject subject = { 0 };
	struct context context = { 0 };

	if (explain_begin(ex, query, &subject))
		explain_node(ex, 0, &context, &subject);
	else
		explain_query_body(ex, query);
	if (ex->stopped)
		buf_add_c(ex->out, "(stopped by an evaluation limit)\n");
}

void
explain_query(const struct plan *plan, const struct compiled_query *query,
    const struct rego_eval *eval, struct buf *out)
{
	struct explainer ex = { .plan = plan, .eval = *eval, .arena = arena_new(), .out = out };

	explain(&ex, query);
	arena_free(ex.arena);
}

bool
explain_near_miss(const struct plan *plan, const struct compiled_query *query,
    const struct rego_eval *eval, struct buf *out)
{
	struct buf lines = { 0 };
	struct explainer ex = { .plan = plan, .eval = *eval, .arena = arena_new(), .out = &lines };
	bool found;

	ex.eval.limits.fuel = EXPLAIN_NEAR_FUEL;
	explain(&ex, query);
	found = ex.near != NULL;
	if (found)
		buf_add_c(out, ex.near);
	buf_fini(&lines);
	arena_free(ex.arena);
	return found;
}
