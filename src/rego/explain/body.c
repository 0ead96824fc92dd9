/* Explains a rule body: finds its first failing condition by binary search, or
 * lists the conditions that hold. */
#include "rego/explain/internal.h"

/* Locating conditions */

static bool
is_inside(const struct ast_loc *inner, const struct ast_loc *outer)
{
	return inner->offset >= outer->offset && inner->offset < outer->offset + outer->text.len;
}

const struct ast_expr *
body_source_expr(const struct ast_body *body, const struct ast_expr *expr)
{
	const struct ast_expr *found = NULL;

	if (!expr->generated || expr->loc->text.len == 0)
		return expr;
	for (size_t i = 0; i < body->n; i++) {
		const struct ast_expr *other = body->exprs[i];

		if (!other->generated && is_inside(expr->loc, other->loc) &&
		    (found == NULL || other->loc->text.len < found->loc->text.len))
			found = other;
	}
	return found != NULL ? found : expr;
}

size_t
body_satisfied_len(struct explainer *ex, const struct context *context, const struct ast_body *body)
{
	struct prefix prefix = { context, body, body->n };
	size_t holds = 0, fails = body->n;

	if (subquery_holds(ex, &prefix))
		return body->n;
	while (fails - holds > 1) {
		prefix.n = holds + (fails - holds) / 2;
		if (subquery_holds(ex, &prefix))
			holds = prefix.n;
		else
			fails = prefix.n;
	}
	return holds;
}

/* Failing conditions */

static void
explain_body(struct explainer *ex, unsigned indent, const struct context *context,
    const struct ast_body *body)
{
	size_t n = body_satisfied_len(ex, context, body);

	if (n == body->n) {
		explain_success(ex, indent, context, body);
		return;
	}
	if (!explain_line_begin(ex, indent))
		return;
	explain_failure(ex, indent, &(struct prefix){ context, body, n });
}

/* Explains the first member of the domain for which the body of an `every` fails. */
static void
explain_every(struct explainer *ex, unsigned indent, const struct prefix *prefix,
    const struct ast_expr *expr)
{
	const struct ast_every *every = expr->every;
	struct context context = context_nested(ex, prefix, expr);
	struct ast_body none = { 0 };
	struct prefix inside = { &context, &none, 0 };
	struct vm_rows rows;
	struct value domain;

	if (!subquery_term(ex, &inside, NULL, every->domain, &rows)) {
		explain_line(ex, indent, "the domain is undefined");
		return;
	}
	domain = rows.list.items[0].values[0];
	if (!value_is_collection(domain)) {
		explain_line(ex, indent, "the domain is not a collection: %s",
		    value_type_name(domain));
		return;
	}
	for (uint32_t i = 0; i < domain.len && !ex->stopped; i++) {
		struct context member = context;
		struct value key = domain.tag == VALUE_OBJECT ? domain.pairs[i].key :
		    domain.tag == VALUE_SET		      ? domain.items[i] :
								value_int(i);
		struct value v = domain.tag == VALUE_OBJECT ? domain.pairs[i].val : domain.items[i];

		if (every->key != NULL)
			context_add(ex, &member,
			    explain_new_equation(ex, every->key, explain_new_constant(ex, key)));
		context_add(ex, &member,
		    explain_new_equation(ex, every->value, explain_new_constant(ex, v)));
		if (body_satisfied_len(ex, &member, &every->body) == every->body.n)
			continue;
		if (explain_line_begin(ex, indent)) {
			buf_add_c(ex->out, "fails for ");
			explain_add_value(ex, v);
			explain_line_end(ex);
		}
		explain_body(ex, indent + 1, &member, &every->body);
		return;
	}
}

/* Explains empty comprehensions, a common cause of a count that is too low.
 * `written` selects those of one expression, and NULL all in the prefix. */
static void
explain_comprehensions(struct explainer *ex, unsigned indent, const struct prefix *prefix,
    const struct ast_expr *written)
{
	for (size_t i = 0; i < prefix->n; i++) {
		struct ast_expr *expr = prefix->body->exprs[i];
		struct prefix before = { prefix->context, prefix->body, i };
		const struct ast_term *comp;
		struct context context;
		struct vm_rows rows;

		if (!expr->generated || expr->kind != EXPR_CALL || expr->call.n != 3 ||
		    (written != NULL && !is_inside(expr->loc, written->loc)))
			continue;
		comp = expr->call.items[2];
		if ((comp->kind != TERM_ARRAY_COMP && comp->kind != TERM_SET_COMP &&
			comp->kind != TERM_OBJECT_COMP) ||
		    !subquery_term(ex, &before, expr, comp, &rows) ||
		    rows.list.items[0].values[0].len > 0)
			continue;
		context = context_nested(ex, &before, expr);
		if (!explain_line_begin(ex, indent))
			return;
		explain_add_source(ex, comp->loc->text);
		buf_add_c(ex->out, " has no members:");
		explain_line_end(ex);
		explain_body(ex, indent + 1, &context, &comp->comp->body);
	}
}

/* Explains the cause of a failing condition. */
static void
explain_cause(struct explainer *ex, unsigned indent, const struct prefix *prefix,
    const struct ast_expr *expr, const struct ast_expr *written)
{
	struct context context;

	switch (expr->kind) {
	case EXPR_EVERY:
		explain_every(ex, indent, prefix, expr);
		return;
	case EXPR_NOT_BODY:
		context = context_nested(ex, prefix, expr);
		explain_body(ex, indent, &context, &expr->body);
		return;
	default:
		explain_types(ex, indent, prefix, expr);
		explain_missing(ex, indent, prefix, expr);
		explain_comprehensions(ex, indent, prefix, written);
		explain_referenced_rules(ex, indent, prefix, expr);
		return;
	}
}

void
explain_failure(struct explainer *ex, unsigned indent, const struct prefix *prefix)
{
	const struct ast_expr *expr = prefix->body->exprs[prefix->n];
	const struct ast_expr *written = body_source_expr(prefix->body, expr);
	const char *failure, *builtin;
	struct prefix next = { prefix->context, prefix->body, prefix->n + 1 };

	(void)subquery_holds(ex, &next);
	failure = ex->failure;
	builtin = ex->builtin_error;
	if (written->loc->row != 0)
		buf_printf(ex->out, "line %u: ", written->loc->row);
	if (written->generated && written->loc->text.len > 0)
		buf_add_c(ex->out, "the value ");
	explain_add_source(ex, written->loc->text);
	if (failure != NULL) {
		buf_printf(ex->out, " fails: %s", failure);
		explain_line_end(ex);
		return;
	}
	/* A query tests the captured value of an expression. */
	if (expr->generated && expr->kind == EXPR_TERM)
		expr = written;
	explain_add_operands(ex, prefix, expr);
	if (builtin != NULL)
		buf_printf(ex->out, ": %s", builtin);
	explain_line_end(ex);
	explain_cause(ex, indent + 1, prefix, expr, written);
}

/* Conditions that hold */

void
explain_success(struct explainer *ex, unsigned indent, const struct context *context,
    const struct ast_body *body)
{
	struct prefix prefix = { context, body, body->n };
	unsigned n = 0;

	for (size_t i = 0; i < body->n && n < EXPLAIN_CONDITIONS_MAX; i++) {
		const struct ast_expr *expr = body->exprs[i];

		if (expr->generated || expr->loc->row == 0 ||
		    (expr->kind == EXPR_TERM && expr->term->kind == TERM_SCALAR))
			continue;
		n++;
		if (!explain_line_begin(ex, indent))
			return;
		buf_printf(ex->out, "line %u: ", expr->loc->row);
		explain_add_source(ex, expr->loc->text);
		explain_add_operands(ex, &prefix, expr);
		explain_line_end(ex);
	}
	explain_comprehensions(ex, indent, &prefix, NULL);
}
