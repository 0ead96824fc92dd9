/* Conditions of rules in the place of what names these rules.
 *
 * That says the same only where several solutions are none too many: of rules that
 * all have one constant value, of one rule that has one solution, of members of a
 * set. And what names the rule must need its value: `default` does not, but for a
 * `false` where somebody asks whether it holds. `not` a rule denies each of its
 * conditions, where every body is one equation alone: `not f(input.x)` would also say
 * that there is an x. */
#include "rego/partial/inner.h"

/* An expression that names a document, taken apart. */
struct mention {
	const struct rule_node *node;
	struct ast_list args; /* of a function */
	struct ast_term *member; /* asked for, of a set */
	struct ast_term *result; /* what the value equals; NULL = it holds */
	bool denied; /* none of its bodies holds */
};

struct step {
	struct ast_body body;
	size_t at; /* expressions before it are done */
};

struct inliner {
	struct partial *p;
	VEC(struct step) todo;
};

/* -- which documents ------------------------------------------------------------ */

const struct rule_node *
partial_document(struct partial *p, const struct ast_list *ref,
    size_t *ret_used)
{
	const struct ast_term term = ast_ref_of(*ref);
	const struct rule_node *node = compiled_walk(p->plan->compiled, &term,
	    ret_used);
	const struct ast_list path = { ref->items, *ret_used };

	if (node == NULL || node->n_rules == 0 || node->n_children > 0 ||
	    partial_is_unknown(p, &path))
		return NULL;
	for (size_t i = 0; i < node->n_rules; i++)
		if (node->rules[i]->else_rule != NULL ||
		    node->rules[i]->path.n != *ret_used)
			return NULL;
	return node;
}

/* Of all rules but the default. */
static bool
same_constant(const struct rule_node *node)
{
	const struct ast_term *first = NULL;

	for (size_t i = 0; i < node->n_rules; i++) {
		const struct ast_term *value = node->rules[i]->head.value;

		if (node->rules[i]->is_default)
			continue;
		if (value->kind != TERM_SCALAR ||
		    (first != NULL && !value_eq(value->scalar, first->scalar)))
			return false;
		first = value;
	}
	return true;
}

/* A default does not count where another value is asked for. */
static bool
counts(const struct mention *m, const struct ast_rule *rule)
{
	const struct ast_term *value = rule->head.value;

	if (m->result == NULL && value->kind == TERM_SCALAR &&
	    value->scalar.tag == VALUE_FALSE)
		return false;
	return !rule->is_default || m->result == NULL ||
	    m->result->kind != TERM_SCALAR || value->kind != TERM_SCALAR ||
	    value_eq(m->result->scalar, value->scalar);
}

struct runs {
	const struct var_set *bound;
	bool many;
};

/* A variable in a ref that nothing has bound runs through all there is. */
static bool
find_runs(struct ast_visitor *visitor, struct ast_term *term)
{
	struct runs *r = visitor->ctx;

	if (ast_is_comp(term))
		return true;
	for (size_t i = 1; term->kind == TERM_REF && i < term->list.n; i++)
		r->many |= !term_is_ground(term->list.items[i]) &&
		    (term->list.items[i]->kind != TERM_VAR ||
			!var_set_has(r->bound, term->list.items[i]->var));
	return false;
}

static bool
has_one_solution(struct partial *p, const struct ast_rule *rule)
{
	struct var_set bound = { 0 };
	struct runs runs = { .bound = &bound };
	struct ast_visitor visitor = { .term = find_runs, .ctx = &runs };

	vars_of_list(p->arena, &bound, 0, &rule->head.args, 0);
	for (size_t i = 0; i < rule->body.n; i++) {
		struct ast_expr *expr = rule->body.exprs[i];

		if (expr->kind == EXPR_CALL && expr->call.n > 2 &&
		    partial_is_relation(p, expr))
			return false;
		if (!expr->negated &&
		    (expr->kind == EXPR_TERM || expr->kind == EXPR_CALL))
			ast_walk_expr(&visitor, expr);
		vars_of_expr(p->arena, &bound, VARS_SAFETY, expr);
	}
	return !runs.many;
}

static bool
can_inline(struct partial *p, const struct mention *m)
{
	const struct rule_node *node = m->node;

	for (size_t i = 0; i < node->n_rules; i++)
		if ((node->rules[i]->is_default && counts(m, node->rules[i])) ||
		    node->rules[i]->head.args.n != m->args.n ||
		    (node->rules[i]->head.value == NULL) != (m->member != NULL))
			return false;
	return m->member != NULL || same_constant(node) ||
	    (node->n_rules == 1 && has_one_solution(p, node->rules[0]));
}

/* -- taking expressions apart ------------------------------------------------------ */

static bool
reads_document(struct partial *p, struct ast_term *ref, struct mention *m)
{
	struct ast_expr expr = {
		.kind = EXPR_TERM, .loc = &ast_nowhere, .term = ref
	};
	size_t used;
	bool reads;

	if (ref->kind != TERM_REF || !ast_is_var(ref->list.items[0], "data") ||
	    partial_is_known(p, &expr, NULL, &reads))
		return false;
	m->node = partial_document(p, &ref->list, &used);
	if (m->node == NULL || used + 1 < ref->list.n ||
	    partial_is_whole(p, &ref->list))
		return false;
	m->member = used < ref->list.n ? ref->list.items[used] : NULL;
	return can_inline(p, m);
}

static bool
calls_function(struct partial *p, const struct ast_expr *expr,
    struct mention *m)
{
	struct ast_term *operator= expr->call.items[0];
	size_t used, n;

	if (!ast_is_var(operator->list.items[0], "data"))
		return false;
	m->node = partial_document(p, &operator->list, &used);
	if (m->node == NULL ||
	    used != operator->list.n || partial_is_whole(p, &operator->list))
		return false;
	n = m->node->rules[0]->head.args.n;
	m->args = (struct ast_list){ expr->call.items + 1, n };
	if (expr->call.n == n + 2)
		m->result = expr->call.items[n + 1];
	return can_inline(p, m);
}

/* Is every body one equation without variables? */
static bool
denies(struct partial *p, const struct ast_expr *expr, struct mention *m)
{
	if (expr->kind != EXPR_TERM || !reads_document(p, expr->term, m) ||
	    m->member != NULL)
		return false;
	for (size_t i = 0; i < m->node->n_rules; i++) {
		struct ast_rule *rule = m->node->rules[i];
		const struct ast_term *value = rule->head.value;
		struct var_set vars = { 0 };

		if (rule->is_default)
			continue;
		vars_of_body(p->arena, &vars, VARS_SKIP_CALL_HEAD, &rule->body);
		VAR_SET_EACH(e, &vars)
		if (!var_is_root(e->var))
			return false;
		if (rule->body.n != 1 || value->kind != TERM_SCALAR ||
		    value->scalar.tag == VALUE_FALSE ||
		    !partial_is_eq(rule->body.exprs[0]) ||
		    rule->body.exprs[0]->negated ||
		    rule->body.exprs[0]->n_with > 0)
			return false;
	}
	m->denied = true;
	return true;
}

static bool
mentions(struct partial *p, const struct ast_expr *expr, struct mention *m)
{
	*m = (struct mention){ 0 };
	if (expr->n_with > 0)
		return false;
	if (expr->negated)
		return denies(p, expr, m);
	if (expr->kind == EXPR_TERM)
		return reads_document(p, expr->term, m);
	if (expr->kind != EXPR_CALL)
		return false;
	if (!partial_is_eq(expr))
		return calls_function(p, expr, m);
	for (size_t side = 1; side <= 2; side++) {
		m->result = expr->call.items[3 - side];
		if (reads_document(p, expr->call.items[side], m))
			return true;
	}
	return false;
}

/* -- putting conditions in ----------------------------------------------------------- */

static bool
rename_term(struct ast_visitor *visitor, struct ast_term *term)
{
	const struct var_set *names = visitor->ctx;
	const struct var_entry *e = term->kind == TERM_VAR ?
	    var_set_get(names, term->var) :
	    NULL;

	if (e != NULL)
		term->var = *(const struct str *)e->data;
	return false;
}

/* A rule's variables with names that nothing else has. */
static struct var_set
new_names(struct partial *p, struct ast_rule *rule)
{
	struct var_set names = { 0 };

	vars_of_list(p->arena, &names, 0, &rule->head.args, 0);
	if (rule->head.key != NULL)
		vars_of_term(p->arena, &names, 0, rule->head.key);
	if (rule->head.value != NULL)
		vars_of_term(p->arena, &names, 0, rule->head.value);
	vars_of_body(p->arena, &names, VARS_SKIP_CALL_HEAD, &rule->body);
	VAR_SET_EACH(e, &names) {
		struct str name = e->var;

		if (!var_is_root(name) && builtin_find(name) == NULL)
			name = str_from_c(arena_printf(p->arena,
			    var_is_wildcard(name) ? "$rule%u" : "__local_rule%u__",
			    p->n_vars++));
		e->data = arena_memdup(p->arena, &name, sizeof(name));
	}
	return names;
}

static void
add(struct ast_body *body, struct ast_expr *expr)
{
	body->exprs[body->n++] = expr;
}

static struct ast_expr *
holds(struct partial *p, struct ast_term *term)
{
	struct ast_expr *expr = ast_new_expr(p->arena, EXPR_TERM);

	expr->term = term;
	return expr;
}

/* The body with the rule's conditions in the place of the expression `at`. */
static struct ast_body
put_in(struct partial *p, const struct ast_body *body, size_t at,
    const struct mention *m, struct ast_rule *rule)
{
	struct var_set names = new_names(p, rule);
	struct ast_visitor visitor = { .term = rename_term, .ctx = &names };
	struct ast_body inner = ast_copy_body(p->arena, &rule->body);
	struct ast_body ret = { 0 };
	const struct ast_term *given = m->member != NULL ? rule->head.key :
							   rule->head.value;
	struct ast_term *value = ast_copy_term(p->arena, given);

	ret.exprs = arena_array(p->arena, body->n + inner.n + m->args.n + 2,
	    sizeof(*ret.exprs));
	ast_walk_body(&visitor, &inner);
	ast_walk_term(&visitor, value);
	for (size_t i = 0; i < at; i++)
		add(&ret, body->exprs[i]);
	for (size_t i = 0; i < m->args.n; i++) {
		struct ast_term *arg = ast_copy_term(p->arena,
		    rule->head.args.items[i]);

		ast_walk_term(&visitor, arg);
		add(&ret, partial_equation(p->arena, arg, m->args.items[i]));
	}
	for (size_t i = 0; i < inner.n; i++)
		add(&ret, inner.exprs[i]);
	if (m->member != NULL)
		add(&ret, partial_equation(p->arena, m->member, value));
	add(&ret,
	    m->result != NULL ? partial_equation(p->arena, m->result, value) :
				holds(p, value));
	for (size_t i = at + 1; i < body->n; i++)
		add(&ret, body->exprs[i]);
	return ret;
}

/* The body with each of the rules' conditions denied instead of the expression `at`. */
static struct ast_body
put_denials(struct partial *p, const struct ast_body *body, size_t at,
    const struct mention *m)
{
	struct ast_body ret = { arena_array(p->arena,
				    body->n + m->node->n_rules,
				    sizeof(*ret.exprs)),
		0 };

	for (size_t i = 0; i < at; i++)
		add(&ret, body->exprs[i]);
	for (size_t i = 0; i < m->node->n_rules; i++) {
		struct ast_body inner;

		if (m->node->rules[i]->is_default)
			continue;
		inner = ast_copy_body(p->arena, &m->node->rules[i]->body);
		inner.exprs[0]->negated = true;
		add(&ret, inner.exprs[0]);
	}
	for (size_t i = at + 1; i < body->n; i++)
		add(&ret, body->exprs[i]);
	return ret;
}

struct partial_bodies
partial_inline(struct partial *p, const struct ast_body *body)
{
	struct inliner in = { .p = p };
	struct partial_bodies done = { 0 };
	struct step first = { .body = *body };

	avec_push(p->arena, &in.todo, first);
	while (in.todo.n > 0) {
		struct step step = vec_pop(&in.todo);
		struct mention m;

		while (step.at < step.body.n &&
		    !mentions(p, step.body.exprs[step.at], &m))
			step.at++;
		if (step.at == step.body.n ||
		    in.todo.n + done.n + m.node->n_rules >
			PARTIAL_QUERIES_MAX ||
		    step.body.n > PARTIAL_EXPRS_MAX) {
			avec_push(p->arena, &done, step.body);
			continue;
		}
		if (m.denied) {
			step.body = put_denials(p, &step.body, step.at, &m);
			avec_push(p->arena, &in.todo, step);
			continue;
		}
		/* The last one is looked at first. */
		for (size_t i = m.node->n_rules; i-- > 0;) {
			struct step next = { .at = step.at };

			if (m.node->rules[i]->is_default)
				continue;
			next.body = put_in(p, &step.body, step.at, &m,
			    m.node->rules[i]);
			avec_push(p->arena, &in.todo, next);
		}
	}
	return done;
}
