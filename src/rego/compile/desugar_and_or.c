/* Desugars `and` and `or` into nested `not` bodies (De Morgan's laws).
 *
 * Both are conditions: they bind nothing outside, have at most one solution,
 * and short-circuit. `not` has the same properties:
 *
 *   a or b  = not { not { a }; not { b } }
 *   a and b = not { not { not { not { a } }; not { not { b } } } } */
#include "rego/compile/internal.h"

static struct ast_expr *
negate_body(struct compiler *c, struct ast_body body, bool braces, const struct ast_expr *from)
{
	struct ast_expr *expr = ast_new_expr(c->arena, EXPR_NOT_BODY);

	expr->loc = from->loc;
	expr->body = body;
	expr->explicit_body = braces;
	return expr;
}

/* Returns `not { expr }`. */
static struct ast_expr *
negate_expr(struct compiler *c, struct ast_expr *expr)
{
	return negate_body(c, body_of_expr(c, expr), true, expr);
}

void
logic_to_not(struct compiler *c, struct ast_expr *expr)
{
	const struct ast_logic logic = expr->logic;
	struct ast_body all = { 0 };
	struct exprs failures = { 0 };

	for (size_t i = 0; i < logic.n; i++) {
		const struct ast_operand *operand = &logic.operands[i];
		struct ast_expr *fails = negate_body(c, operand->body, operand->braces, expr);

		if (expr->kind == EXPR_AND) {
			fails = negate_expr(c, fails);
			fails->from_logic = true;
		}
		exprs_add(c, &failures, fails);
	}
	body_set(c, &all, &failures);
	if (expr->kind == EXPR_AND) {
		all = body_of_expr(c, negate_body(c, all, true, expr));
		all.exprs[0]->from_logic = true;
	}
	expr->kind = EXPR_NOT_BODY;
	expr->explicit_body = true;
	expr->from_logic = true;
	expr->body = all;
}
