/* Partial evaluation of `not` and `every`: solves their bodies separately and
 * multiplies the residuals out to disjunctive normal form. */
#include "rego/partial/internal.h"

enum { PRODUCT_MAX = 64 }; /* Branches that one expression expands to. */

/* A conjunction of disjunctions. */
struct factors {
	VEC(struct partial_cases) list;
	size_t n_branches, n_exprs; /* The product's branches, and their maximum length. */
};

/* Adds a disjunction. Returns false if the product becomes too large. */
static bool
add_factor(struct partial *p, struct factors *all, struct partial_cases factor,
    const struct partial_branches *branches)
{
	size_t longest = 0;

	for (size_t i = 0; i < factor.n; i++)
		longest = MAX(longest, factor.items[i].body.n);
	avec_push(p->arena, &all->list, factor);
	all->n_branches *= factor.n;
	all->n_exprs += longest;
	return all->n_branches <= MIN(branches->max, (size_t)PRODUCT_MAX) &&
	    p->kept.n + all->n_exprs <= PARTIAL_EXPRS_MAX;
}

static bool
multiply(struct partial *p, const struct factors *all, struct partial_branches *ret)
{
	for (size_t i = 0; i < all->n_branches; i++) {
		struct ast_body *branch = partial_add_branch(p, ret, all->n_exprs);
		size_t rest = all->n_branches;

		for (size_t k = 0; k < all->list.n; k++) {
			const struct partial_cases *factor = &all->list.items[k];

			rest /= factor->n;
			partial_add_all(branch, &factor->items[i / rest % factor->n].body);
		}
	}
	ret->is_residual = true;
	return true;
}

/* Solves a nested body. Returns false if it is nested too deeply or evaluation
 * has stopped. */
static bool
solve_inside(struct partial *p, const struct ast_body *body, struct partial_cases *ret)
{
	if (p->nested >= PARTIAL_DEPTH_MAX)
		return false;
	p->nested++;
	*ret = partial_solve(p, NULL, body, PARTIAL_EXPRS_MAX);
	p->nested--;
	return p->stopped == OK;
}

/* Negation */

/* Returns the body that an expression negates, or an empty body. */
static struct ast_body
negated_body(struct partial *p, const struct ast_expr *expr)
{
	struct ast_expr *inner;

	if (expr->n_with > 0 || (!expr->negated && expr->kind != EXPR_NOT_BODY))
		return (struct ast_body){ 0 };
	if (!expr->negated)
		return expr->body;
	inner = arena_memdup(p->arena, expr, sizeof(*expr));
	inner->negated = false;
	return (struct ast_body){ arena_memdup(p->arena, &inner, sizeof(inner)), 1 };
}

/* Expands `not { not a; not b }` to a or b. `or` and `and` compile to this form. */
static bool
expand_double_negation(struct partial *p, const struct ast_body *body, struct partial_branches *ret)
{
	if (body->n > ret->max)
		return false;
	for (size_t i = 0; i < body->n; i++)
		if (negated_body(p, body->exprs[i]).n == 0)
			return false;
	for (size_t i = 0; i < body->n; i++) {
		struct ast_body inner = negated_body(p, body->exprs[i]);

		inner = partial_fresh_body(p, &inner);
		avec_push(p->arena, &ret->list, inner);
	}
	return true;
}

static bool
is_flat(struct partial *p, const struct ast_term *term, bool ref)
{
	if (partial_has_free(p, term))
		return false;
	if (term->kind != TERM_REF || !ref)
		return partial_is_plain(term);
	for (size_t i = 0; i < term->list.n; i++)
		if (!partial_is_plain(term->list.items[i]))
			return false;
	return true;
}

/* Returns true if prefixing `not` exactly negates the expression. `not
 * f(input.x)` does not, since the compiler hoists the operand and requires it
 * to be defined. */
static bool
can_negate(struct partial *p, const struct ast_expr *expr)
{
	bool all = expr->n_with == 0;

	if (expr->kind == EXPR_TERM)
		return all && is_flat(p, expr->term, true);
	if (expr->kind != EXPR_CALL)
		return false;
	for (size_t i = 1; all && i < expr->call.n; i++)
		all = is_flat(p, expr->call.items[i], partial_is_eq(expr));
	return all;
}

/* Negates a conjunction into one case per expression (De Morgan). Returns false
 * if that cannot be expressed. */
static bool
negate_conjunction(struct partial *p, const struct ast_body *body, struct partial_cases *ret)
{
	*ret = (struct partial_cases){ 0 };
	for (size_t i = 0; i < body->n; i++) {
		const struct partial_case one = { .body = { &body->exprs[i], 1 } };

		if (!can_negate(p, body->exprs[i]))
			return false;
		body->exprs[i]->negated = !body->exprs[i]->negated;
		avec_push(p->arena, ret, one);
	}
	return true;
}

bool
partial_not(struct partial *p, const struct ast_expr *expr, struct partial_branches *ret)
{
	const struct ast_body body = negated_body(p, expr);
	struct factors all = { .n_branches = 1 };
	struct partial_cases cases, factor;

	if (p->options->enumerates && expand_double_negation(p, &body, ret))
		return true;
	if (!solve_inside(p, &body, &cases))
		return false;
	for (size_t i = 0; i < cases.n; i++)
		if (cases.items[i].body.n == 0)
			return true; /* The negated body always holds. */
	for (size_t i = 0; i < cases.n; i++)
		if (!negate_conjunction(p, &cases.items[i].body, &factor) ||
		    !add_factor(p, &all, factor, ret))
			return false;
	return multiply(p, &all, ret);
}

/* The `every` keyword */

/* Returns the body for one member, with fresh variables. */
static struct ast_body
body_for(struct partial *p, const struct ast_expr *expr, struct ast_pair member)
{
	const struct ast_every *every = expr->every;
	struct ast_body body = { arena_array(p->arena, every->body.n + 2, sizeof(*body.exprs)), 0 };

	if (every->key != NULL)
		partial_add(&body, partial_equation(p, expr, every->key, member.key));
	partial_add(&body, partial_equation(p, expr, every->value, member.val));
	partial_add_all(&body, &every->body);
	return partial_fresh_body(p, &body);
}

bool
partial_every(struct partial *p, const struct ast_expr *expr, struct partial_branches *ret)
{
	const struct ast_term *domain = expr->every->domain;
	size_t n = partial_n_members(domain);
	struct factors all = { .n_branches = 1 };

	if (!p->options->enumerates || domain->kind == TERM_VAR || !partial_is_plain(domain) ||
	    n > PARTIAL_EXPRS_MAX)
		return false;
	/* Members such as 1 and 1.0 may merge at run time. */
	if (domain->kind == TERM_SET && partial_is_exact(p))
		return false;
	if (domain->kind == TERM_SCALAR && !value_is_collection(domain->scalar))
		return true;
	for (size_t i = 0; i < n && all.n_branches > 0; i++) {
		struct ast_body body = body_for(p, expr, partial_member(p, domain, i));
		struct partial_cases cases;

		if (!solve_inside(p, &body, &cases) || !add_factor(p, &all, cases, ret))
			return false;
	}
	return multiply(p, &all, ret);
}
