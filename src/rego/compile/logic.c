/* `and` and `or` become bodies under `not`.
 *
 * They are conditions, not values: they bind nothing outside, have one result,
 * and leave out the operands that do not matter any more. `not` has just these
 * rules:
 *
 *	a or b	= not { not { a }; not { b } }
 *	a and b	= not { not { not { not { a } }; not { not { b } } } }
 */
#include "rego/compile/compiler.h"

static struct ast_expr *
not_of(struct compiler *c, struct ast_body body, bool braces,
    const struct ast_expr *from)
{
	struct ast_expr *expr = ast_new_expr(c->arena, EXPR_NOT_BODY);

	expr->loc = from->loc;
	expr->body = body;
	expr->explicit_body = braces;
	return expr;
}

/* not { expr } */
static struct ast_expr *
not_one(struct compiler *c, struct ast_expr *expr)
{
	return not_of(c, body_of_expr(c, expr), true, expr);
}

void
logic_to_not(struct compiler *c, struct ast_expr *expr)
{
	const struct ast_logic logic = expr->logic;
	struct ast_body all = { 0 };
	struct exprs failures = { 0 };

	for (size_t i = 0; i < logic.n; i++) {
		const struct ast_operand *operand = &logic.operands[i];
		struct ast_expr *fails = not_of(c, operand->body,
		    operand->braces, expr);

		if (expr->kind == EXPR_AND) {
			fails = not_one(c, fails);
			fails->of_logic = true;
		}
		exprs_add(c, &failures, fails);
	}
	body_set(c, &all, &failures);
	if (expr->kind == EXPR_AND) {
		all = body_of_expr(c, not_of(c, all, true, expr));
		all.exprs[0]->of_logic = true;
	}
	expr->kind = EXPR_NOT_BODY;
	expr->explicit_body = true;
	expr->of_logic = true;
	expr->body = all;
}
