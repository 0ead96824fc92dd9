/* Explanations of rules, packages and queries. */
#include "rego/explain/explain.h"

#include "rego/explain/internal.h"

/* -- one rule ------------------------------------------------------------------- */

/* The scene of a rule: what is asked for is bound before its body. */
static struct scene
rule_scene(struct why *w, const struct scene *world,
    const struct ast_rule *rule, const struct subject *subject)
{
	struct scene scene = *world;
	struct ast_term *key = rule->head.key;
	size_t n = rule->head.ref->list.n;

	for (size_t i = 0; i < subject->n_args && i < rule->head.args.n; i++)
		why_scene_add(w, &scene, make_equation(w, rule->head.args.items[i],
		    make_constant(w, subject->args[i])));
	if (!value_defined(subject->key))
		return scene;
	if (rule->head.value != NULL)
		key = n > 1 ? rule->head.ref->list.items[n - 1] : NULL;
	if (key != NULL)
		why_scene_add(w, &scene,
		    make_equation(w, key, make_constant(w, subject->key)));
	return scene;
}

static void
add_place(struct why *w, const struct ast_rule *rule)
{
	buf_printf(w->out, "%s:%u ", rule->loc.file, rule->loc.row);
	if (rule->is_default)
		buf_add_c(w->out, "the default ");
}

/* The value of a rule whose body holds: its head's, or its members. */
static void
add_result(struct why *w, const struct scene *scene,
    const struct ast_rule *rule)
{
	struct place place = { scene, &rule->body, rule->body.n };
	const struct ast_term *term = rule->head.value != NULL ?
	    rule->head.value : rule->head.key;
	struct vm_rows rows = { 0 };

	IGNORE_RESULT(why_ask_term(w, &place, NULL, term, &rows));
	if (rule->is_default)
		buf_add_c(w->out, "gives ");
	else if (rule->head.value == NULL)
		buf_add_c(w->out, "holds for ");
	else if (!rule->head.generated_value)
		buf_add_c(w->out, "holds and gives ");
	else {
		buf_add_c(w->out, "holds");
		return;
	}
	why_values(w, &rows, 0);
}

/* Lines about a rule; true if its body holds. */
static bool
tell_rule(struct why *w, unsigned indent, const struct scene *world,
    const struct ast_rule *rule, const struct subject *subject)
{
	struct scene scene = rule_scene(w, world, rule, subject);
	struct place none = { &scene, &rule->body, 0 };
	size_t n;

	if (!why_begin(w, indent))
		return true;
	add_place(w, rule);
	if (!why_ask_holds(w, &none) && w->failure == NULL) {
		buf_add_c(w->out, rule->head.args.n > 0 ?
			"is about other arguments" : "is about other keys");
		why_end(w);
		return false;
	}
	n = body_reach(w, &scene, &rule->body);
	if (n == rule->body.n) {
		add_result(w, &scene, rule);
		why_end(w);
		tell_holding(w, indent + 1, &scene, &rule->body);
		return true;
	}
	buf_add_c(w->out, "fails at ");
	tell_failing(w, indent, &(struct place){ &scene, &rule->body, n });
	return false;
}

/* Does a rule, or an else of it, hold? */
static bool
chain_holds(struct why *w, const struct scene *world,
    const struct ast_rule *rule, const struct subject *subject)
{
	for (; rule != NULL; rule = rule->else_rule) {
		struct scene scene = rule_scene(w, world, rule, subject);
		struct place place = { &scene, &rule->body, rule->body.n };

		if (why_ask_holds(w, &place))
			return true;
	}
	return false;
}

/* -- a path --------------------------------------------------------------------- */

/* A ref to the node, and to a key below it. */
static struct ast_term *
node_ref(struct why *w, const struct rule_node *node, struct value key)
{
	struct ast_term *ref = ast_new_term(w->arena, TERM_REF);
	const struct rule_node *at;
	size_t n = 1, i;

	for (at = node; at->parent != NULL; at = at->parent)
		n++;
	i = n;
	ref->list.n = n + value_defined(key);
	ref->list.items = arena_array(w->arena, n + 1, sizeof(ref));
	if (value_defined(key))
		ref->list.items[n] = make_constant(w, key);
	for (at = node; at->parent != NULL; at = at->parent)
		ref->list.items[--i] = make_constant(w, at->key);
	ref->list.items[0] = ast_new_term(w->arena, TERM_VAR);
	ref->list.items[0]->var = STR("data");
	return ref;
}

/* A call of the function at the node. */
static struct ast_term *
node_call(struct why *w, const struct subject *subject)
{
	struct ast_term *call = ast_new_term(w->arena, TERM_CALL);

	call->list.n = subject->n_args + 1;
	call->list.items = arena_array(w->arena, call->list.n, sizeof(call));
	call->list.items[0] = node_ref(w, subject->node, VALUE_UNDEF);
	for (size_t i = 0; i < subject->n_args; i++)
		call->list.items[i + 1] = make_constant(w, subject->args[i]);
	return call;
}

/* "data.p.f(1) is undefined"; returns the value. */
static struct value
tell_value(struct why *w, const struct scene *world,
    const struct subject *subject)
{
	struct ast_body none = { 0 };
	struct place place = { world, &none, 0 };
	struct ast_term *ref = node_ref(w, subject->node, subject->key);
	struct value value = VALUE_UNDEF;
	struct vm_rows rows = { 0 };
	const char *failure = NULL;

	if (why_ask_term(w, &place, NULL, subject->n_args > 0 ?
	    node_call(w, subject) : ref, &rows))
		value = rows.list.items[0].values[0];
	else
		failure = w->failure;
	plan_print_path(&ref->list, 0, w->out);
	for (size_t i = 0; i < subject->n_args; i++) {
		buf_add_c(w->out, i == 0 ? "(" : ", ");
		why_value(w, subject->args[i]);
	}
	buf_add_c(w->out, subject->n_args > 0 ? ") " : " ");
	if (failure != NULL) {
		buf_printf(w->out, "fails: %s", failure);
	} else {
		buf_add_c(w->out, "is ");
		why_value(w, value);
	}
	return value;
}

/* The rules of a node, those that decide its value first: where one holds, it
 * is shown and the others are not, unless they hold as well. */
static void
tell_rules(struct why *w, unsigned indent, const struct scene *world,
    const struct subject *subject)
{
	const struct rule_node *node = subject->node;
	const struct ast_rule *fallback = NULL;
	bool any = false;
	size_t shown = 0;

	for (size_t i = 0; i < node->n_rules; i++)
		any |= !node->rules[i]->is_default &&
		    chain_holds(w, world, node->rules[i], subject);
	for (size_t i = 0; i < node->n_rules; i++) {
		const struct ast_rule *rule = node->rules[i];

		if (rule->is_default) {
			fallback = rule;
			continue;
		}
		if (any && !chain_holds(w, world, rule, subject))
			continue;
		if (++shown > WHY_RULES_MAX) {
			why_line(w, indent, "... and other rules");
			break;
		}
		for (; rule != NULL; rule = rule->else_rule)
			if (tell_rule(w, indent, world, rule, subject))
				break;
	}
	if (!any && fallback != NULL)
		IGNORE_RESULT(tell_rule(w, indent, world, fallback, subject));
}

/* All paths with rules at or below a node, a line each. Recursion is as deep as
 * the longest path of a rule. */
static void
tell_package(struct why *w, unsigned indent, const struct scene *world,
    const struct rule_node *node)
{
	struct subject subject = { .node = node, .key = VALUE_UNDEF };

	if (node->n_rules > 0) {
		if (node->rules[0]->head.args.n == 0 && why_begin(w, indent)) {
			IGNORE_RESULT(tell_value(w, world, &subject).tag);
			why_end(w);
		}
		return;
	}
	for (size_t i = 0; i < node->n_children; i++)
		tell_package(w, indent, world, node->children[i]);
}

void
tell_node(struct why *w, unsigned indent, const struct scene *scene,
    const struct subject *subject)
{
	if (subject->node->n_rules == 0) {
		tell_package(w, indent, scene, subject->node);
		return;
	}
	if (w->depth >= WHY_DEPTH_MAX || !why_begin(w, indent))
		return;
	w->depth++;
	IGNORE_RESULT(tell_value(w, scene, subject).tag);
	why_end(w);
	tell_rules(w, indent + 1, scene, subject);
	w->depth--;
}

/* -- rules that a condition refers to ------------------------------------------- */

/* `limit := 10` needs no explanation. */
static bool
is_constant(const struct rule_node *node)
{
	const struct ast_rule *rule = node->rules[0];

	return node->n_rules == 1 && rule->head.value != NULL &&
	    rule->head.value->kind == TERM_SCALAR && rule->body.n == 1 &&
	    rule->body.exprs[0]->kind == EXPR_TERM &&
	    rule->body.exprs[0]->term->kind == TERM_SCALAR;
}

/* Rules with fixed keys are no one's rules but theirs. */
static void
tell_no_child(struct why *w, unsigned indent, const struct subject *subject)
{
	const struct ast_term *ref;

	if (!value_defined(subject->key) ||
	    rule_node_child(subject->node, subject->key) != NULL ||
	    !why_begin(w, indent))
		return;
	ref = node_ref(w, subject->node, VALUE_UNDEF);
	plan_print_path(&ref->list, 0, w->out);
	buf_add_c(w->out, " has no ");
	why_value(w, subject->key);
	why_end(w);
}

static void
tell_ref_rules(struct why *w, unsigned indent, const struct place *place,
    const struct ast_expr *expr, const struct ast_term *ref)
{
	struct subject subject = { .key = VALUE_UNDEF };
	struct scene scene;
	struct vm_rows rows;
	size_t used;

	if (ref->kind != TERM_REF)
		return;
	subject.node = compiled_walk(w->plan->compiled, ref, &used);
	if (subject.node == NULL || (subject.node->n_rules > 0 &&
	    subject.node->rules[0]->head.args.n > 0))
		return;
	if (used < ref->list.n &&
	    why_ask_term(w, place, expr, ref->list.items[used], &rows))
		subject.key = rows.list.items[0].values[0];
	if (subject.node->n_rules == 0) {
		/* What a ref of constants lacks is told with the others. */
		if (used < ref->list.n &&
		    ref->list.items[used]->kind != TERM_SCALAR)
			tell_no_child(w, indent, &subject);
		return;
	}
	if (is_constant(subject.node))
		return;
	scene = why_scene_apart(w, place, expr);
	tell_node(w, indent, &scene, &subject);
}

static void
tell_call_rules(struct why *w, unsigned indent, const struct place *place,
    const struct ast_expr *expr)
{
	struct subject subject = { .key = VALUE_UNDEF };
	struct scene scene;
	struct vm_rows rows;

	subject.node = compiled_find(w->plan->compiled, expr->call.items[0]);
	if (subject.node == NULL || subject.node->n_rules == 0)
		return;
	subject.n_args = subject.node->rules[0]->head.args.n;
	if (expr->call.n - 1 < subject.n_args)
		return;
	if (!why_ask_terms(w, place, expr, expr->call.items + 1, subject.n_args,
	    &rows))
		return;
	subject.args = rows.list.items[0].values;
	scene = why_scene_apart(w, place, expr);
	tell_node(w, indent, &scene, &subject);
}

static void tell_rules_behind(struct why *w, unsigned indent,
    const struct place *place, const struct ast_expr *expr, unsigned steps);

/* The rules that a variable's value comes from. */
static void
tell_origin(struct why *w, unsigned indent, const struct place *place,
    struct str var, unsigned steps)
{
	for (size_t i = place->n; i > 0; i--) {
		struct place before = { place->scene, place->body, i - 1 };
		const struct ast_expr *expr = place->body->exprs[i - 1];

		if (!why_gives(expr, var))
			continue;
		tell_rules_behind(w, indent, &before, expr, steps + 1);
		return;
	}
}

/* Those of refs, calls and, a few steps back, of variables. */
static void
tell_rules_behind(struct why *w, unsigned indent, const struct place *place,
    const struct ast_expr *expr, unsigned steps)
{
	const struct ast_term *one = expr->term;
	struct ast_term *const *terms = expr->call.items + 1;
	size_t n = 0;

	if (expr->kind == EXPR_TERM) {
		terms = (struct ast_term *const *)&one;
		n = 1;
	} else if (expr->kind == EXPR_CALL) {
		tell_call_rules(w, indent, place, expr);
		n = expr->call.n - 1;
	}
	for (size_t i = 0; i < n; i++) {
		if (terms[i]->kind == TERM_VAR && steps < WHY_STEPS_MAX)
			tell_origin(w, indent, place, terms[i]->var, steps);
		else
			tell_ref_rules(w, indent, place, expr, terms[i]);
	}
}

void
tell_rules_of(struct why *w, unsigned indent, const struct place *place,
    const struct ast_expr *expr)
{
	tell_rules_behind(w, indent, place, expr, 0);
}

/* -- the query ------------------------------------------------------------------ */

/* What a query is about that is one ref: a node, and a key behind it. */
static bool
query_subject(const struct why *w, const struct compiled_query *query,
    struct subject *ret)
{
	const struct ast_term *ref;
	const struct ast_expr *expr;
	size_t used;

	if (query->n_exprs != 1 || query->body.n == 0)
		return false;
	expr = query->body.exprs[0];
	if (query->body.n != 1 || expr->kind != EXPR_CALL ||
	    expr->call.n != 3 || expr->n_with > 0 || expr->negated ||
	    expr->call.items[1]->kind != TERM_REF)
		return false;
	ref = expr->call.items[1];
	ret->key = VALUE_UNDEF;
	ret->node = compiled_walk(w->plan->compiled, ref, &used);
	if (ret->node == NULL || used == ref->list.n)
		return ret->node != NULL;
	if (used + 1 < ref->list.n || ret->node->n_rules == 0 ||
	    ref->list.items[used]->kind != TERM_SCALAR)
		return false;
	ret->key = ref->list.items[used]->scalar;
	return true;
}

/* A query that is one expression has a value, also where that is false: here it
 * is a condition like any other. */
static struct ast_body
query_body(struct why *w, const struct compiled_query *query)
{
	struct ast_body body = { 0 };
	struct ast_expr *test;

	if (query->n_exprs != 1 || query->exprs[0].len == 0)
		return query->body;
	test = ast_new_expr(w->arena, EXPR_TERM);
	test->generated = true;
	test->loc = &query->expr_locs[0];
	test->term = ast_new_term(w->arena, TERM_VAR);
	test->term->var = query->exprs[0];
	body.exprs = arena_array(w->arena, query->body.n + 1,
	    sizeof(struct ast_expr *));
	while (body.n < query->body.n) {
		body.exprs[body.n] = query->body.exprs[body.n];
		body.n++;
	}
	body.exprs[body.n++] = test;
	return body;
}

static void
tell_query(struct why *w, const struct compiled_query *query)
{
	const struct ast_body made = query_body(w, query), *body = &made;
	struct scene scene = { 0 };
	size_t n = body_reach(w, &scene, body);

	if (n == body->n) {
		why_line(w, 0, "the query holds");
		tell_holding(w, 1, &scene, body);
	} else if (why_begin(w, 0)) {
		buf_add_c(w->out, "the query fails at ");
		tell_failing(w, 0, &(struct place){ &scene, body, n });
	}
}

static void
explain(struct why *w, const struct compiled_query *query)
{
	struct subject subject = { 0 };
	struct scene scene = { 0 };

	w->eval.print = NULL;
	w->eval.trace = NULL;
	if (w->eval.limits.fuel == 0)
		w->eval.limits.fuel = REGO_FUEL_DEFAULT;
	if (query_subject(w, query, &subject))
		tell_node(w, 0, &scene, &subject);
	else
		tell_query(w, query);
	if (w->stopped)
		buf_add_c(w->out, "(ended by a limit)\n");
}

void
why_query(const struct plan *plan, const struct compiled_query *query,
    const struct rego_eval *eval, struct buf *out)
{
	struct why w = { .plan = plan, .eval = *eval, .arena = arena_new(),
		.out = out };

	explain(&w, query);
	arena_free(w.arena);
}

bool
why_near(const struct plan *plan, const struct compiled_query *query,
    const struct rego_eval *eval, struct buf *out)
{
	struct buf lines = { 0 };
	struct why w = { .plan = plan, .eval = *eval, .arena = arena_new(),
		.out = &lines };
	bool found;

	w.eval.limits.fuel = WHY_NEAR_FUEL;
	explain(&w, query);
	found = w.near != NULL;
	if (found)
		buf_add_c(out, w.near);
	buf_fini(&lines);
	arena_free(w.arena);
	return found;
}
