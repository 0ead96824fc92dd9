/* Finds the numeric comparisons that decide a rule's value, by a backward slice:
 * from the conditions of a body that holds, or from the failing condition of each
 * body, through variables, rules and functions. */
#include "rego/explain/internal.h"

enum {
	STEPS_MAX = 256, /* Terms visited per search, which also bounds the recursion. */
	BODIES_MAX = 64, /* Bodies probed per search. */
};

struct search {
	struct explainer *ex;
	unsigned steps, bodies;
	struct rego_comparison *found;
	size_t n, max;
	size_t hits; /* Includes duplicates. */
};

struct operand {
	struct str name;
	bool from_input;
};

struct frame { /* The satisfied part of a body. */
	struct prefix prefix;
	const struct ast_rule *rule;
	const struct operand *args; /* The caller's operands, for a function. */
};

static void search_expr(struct search *s, const struct frame *f, const struct ast_expr *expr,
    struct str output);
static void search_node(struct search *s, const struct context *outer,
    const struct subject *subject, const struct operand *args);

static bool
calls(const struct ast_expr *expr, const char *name)
{
	const struct ast_term *op = expr->call.items[0];

	return expr->call.n >= 3 && op->kind == TERM_REF && op->list.n == 1 &&
	    str_eq_c(op->list.items[0]->var, name);
}

static bool
is_var(const struct ast_term *term, struct str name)
{
	return term->kind == TERM_VAR && str_eq(term->var, name);
}

static const struct ast_expr *
find_binding(const struct frame *f, struct str var)
{
	for (size_t i = 0; i < f->prefix.n; i++)
		if (expr_binds_var(f->prefix.body->exprs[i], var))
			return f->prefix.body->exprs[i];
	return NULL;
}

/* Names a term by the field that it reads, or else by its source text. */
static struct operand
name_operand(struct search *s, const struct frame *f, const struct ast_term *term)
{
	struct operand ret = { term->loc->text, is_var(term, STR("input")) };
	const struct ast_expr *binding;

	if (++s->steps > STEPS_MAX)
		return ret;
	if (term->kind == TERM_REF) {
		const struct ast_term *last = term->list.items[term->list.n - 1];

		ret.from_input = name_operand(s, f, term->list.items[0]).from_input;
		if (last->kind == TERM_SCALAR && last->scalar.tag == VALUE_STRING)
			ret.name = value_str(last->scalar);
	}
	if (term->kind != TERM_VAR)
		return ret;
	for (size_t i = 0; f->args != NULL && i < f->rule->head.args.n; i++)
		if (is_var(f->rule->head.args.items[i], term->var))
			return f->args[i];
	binding = find_binding(f, term->var);
	for (size_t i = 1; binding != NULL && i < binding->call.n; i++) {
		struct operand source;

		if (is_var(binding->call.items[i], term->var))
			continue;
		source = name_operand(s, f, binding->call.items[i]);
		if (calls(binding, "eq"))
			return source;
		ret.from_input |= source.from_input;
	}
	return ret;
}

static void
search_term(struct search *s, const struct frame *f, const struct ast_expr *expr,
    const struct ast_term *term)
{
	struct subject subject = { .key = VALUE_UNDEF };
	const struct ast_expr *binding;
	struct context context;
	size_t used;

	if (++s->steps > STEPS_MAX)
		return;
	if (term->kind == TERM_VAR && (binding = find_binding(f, term->var)) != NULL)
		search_expr(s, f, binding, term->var);
	if (term->kind != TERM_REF)
		return;
	subject.node = compiled_walk(s->ex->plan->compiled, term, &used);
	if (subject.node == NULL)
		return;
	context = context_detached(s->ex, &f->prefix, expr);
	search_node(s, &context, &subject, NULL);
}

static void
search_function(struct search *s, const struct frame *f, const struct ast_expr *expr)
{
	struct subject subject = { .key = VALUE_UNDEF,
		.node = compiled_find(s->ex->plan->compiled, expr->call.items[0]) };
	struct operand *args;
	struct context context;
	struct vm_rows rows;

	if (subject.node == NULL || subject.node->n_rules == 0)
		return;
	subject.n_args = subject.node->rules[0]->head.args.n;
	if (expr->call.n - 1 < subject.n_args ||
	    !subquery_terms(s->ex, &f->prefix, expr, expr->call.items + 1, subject.n_args, &rows))
		return;
	subject.args = rows.list.items[0].values;
	args = arena_array(s->ex->arena, subject.n_args, sizeof(*args));
	for (size_t i = 0; i < subject.n_args; i++)
		args[i] = name_operand(s, f, expr->call.items[i + 1]);
	context = context_detached(s->ex, &f->prefix, expr);
	search_node(s, &context, &subject, args);
}

/* Reads a comparison of two numbers, with the measured side first. */
static bool
read_comparison(struct search *s, const struct frame *f, const struct ast_expr *expr,
    struct rego_comparison *ret, bool *ret_from_input)
{
	struct ast_term *const *terms = expr->call.items + 1;
	struct operand sides[2];
	const struct value *values;
	struct vm_rows rows;
	bool swap;

	if (!(calls(expr, "gt") || calls(expr, "gte") || calls(expr, "lt") || calls(expr, "lte") ||
		calls(expr, "equal") || calls(expr, "neq") ||
		(calls(expr, "eq") && !expr->generated && !expr->from_assignment)) ||
	    !subquery_terms(s->ex, &f->prefix, expr, terms, 2, &rows))
		return false;
	values = rows.list.items[0].values;
	if (!value_is_number(values[0]) || !value_is_number(values[1]))
		return false;
	sides[0] = name_operand(s, f, terms[0]);
	sides[1] = name_operand(s, f, terms[1]);
	swap = terms[0]->kind == TERM_SCALAR || (!sides[0].from_input && sides[1].from_input);
	*ret = (struct rego_comparison){ sides[swap].name, value_to_double(values[swap]),
		value_to_double(values[!swap]) };
	*ret_from_input = sides[swap].from_input;
	return true;
}

static void
add_comparison(struct search *s, const struct rego_comparison *comparison)
{
	s->hits++;
	for (size_t i = 0; i < s->n; i++)
		if (str_eq(s->found[i].name, comparison->name))
			return;
	if (s->n < s->max)
		s->found[s->n++] = *comparison;
}

/* Searches the operands of an expression, except for the variable `output`. */
static void
search_expr(struct search *s, const struct frame *f, const struct ast_expr *expr, struct str output)
{
	struct rego_comparison comparison;
	bool compares, from_input = false;
	size_t hits = s->hits;

	if (expr->kind == EXPR_TERM)
		search_term(s, f, expr, expr->term);
	if (expr->kind != EXPR_CALL)
		return;
	compares = read_comparison(s, f, expr, &comparison, &from_input);
	search_function(s, f, expr);
	/* In `count(problems) > 0`, the conditions of `problems` say more. */
	for (size_t i = 1; !from_input && hits == s->hits && i < expr->call.n; i++)
		if (!is_var(expr->call.items[i], output))
			search_term(s, f, expr, expr->call.items[i]);
	if (compares && hits == s->hits)
		add_comparison(s, &comparison);
}

static void
search_body(struct search *s, const struct frame *f)
{
	static const struct ast_expr head = { .kind = EXPR_TERM };
	const struct ast_body *body = f->prefix.body;

	if (f->prefix.n < body->n) {
		search_expr(s, f, body->exprs[f->prefix.n], STR(""));
		return;
	}
	if (f->rule->head.value != NULL)
		search_term(s, f, &head, f->rule->head.value);
	for (size_t i = 0; i < body->n && s->steps <= STEPS_MAX; i++)
		if (!body->exprs[i]->generated && !body->exprs[i]->from_assignment)
			search_expr(s, f, body->exprs[i], STR(""));
}

/* Searches either the bodies that hold or those that fail. Returns true if a body
 * holds that does not depend on the failure of another, as `else` and `default` do. */
static bool
search_rules(struct search *s, const struct context *outer, const struct subject *subject,
    const struct operand *args, bool holding)
{
	bool any = false;

	for (size_t i = 0; i < subject->node->n_rules; i++) {
		const struct ast_rule *rule = subject->node->rules[i];
		bool holds = rule->is_default || rule->head.args.n != subject->n_args;

		for (; rule != NULL && !holds && s->bodies++ < BODIES_MAX; rule = rule->else_rule) {
			struct context context = explain_rule_context(s->ex, outer, rule, subject);
			struct frame f = { { &context, &rule->body,
					       body_satisfied_len(s->ex, &context, &rule->body) },
				rule, args };

			holds = f.prefix.n == rule->body.n;
			if (holds == holding)
				search_body(s, &f);
			any |= holds && rule == subject->node->rules[i];
		}
	}
	return any;
}

static void
search_node(struct search *s, const struct context *outer, const struct subject *subject,
    const struct operand *args)
{
	size_t hits = s->hits;

	if (!search_rules(s, outer, subject, args, true) && hits == s->hits)
		(void)search_rules(s, outer, subject, args, false);
}

size_t
explain_comparisons(const struct plan *plan, const struct compiled_query *query,
    const struct rego_eval *eval, struct rego_comparison *ret, size_t max)
{
	struct explainer ex = { .plan = plan, .eval = *eval, .arena = arena_new() };
	struct search s = { .ex = &ex, .found = ret, .max = max };
	struct subject subject = { 0 };
	struct context context = { 0 };

	if (explain_begin(&ex, query, &subject))
		search_node(&s, &context, &subject, NULL);
	arena_free(ex.arena);
	return s.n;
}
