/* Floating-point filter: finds products and quotients that are only rounded or
 * compared, such as `ceil(replicas * cpu / target)` and `errors / calls >
 * 0.05`.
 *
 * OPA's numbers have a 64-bit mantissa, and exact arithmetic on them is ten
 * times slower than on doubles. Doubles give the same integer or ordering
 * unless the result is very close to a boundary. In that case, and for factors
 * that are not positive, the original statements run. approx_round() in
 * packed_value.h has the error bound. */
#include "rego/bytecode/peephole.h"

enum { PRODUCT_STMTS_MAX = 24 };

struct finder {
	const struct ir_stmt *stmts;
	const uint32_t *reads;
	struct product product;
	uint32_t n_used; /* Multiplications and divisions consumed. */
};

bool
product_stmt_is_read(const struct ir_stmt *stmt)
{
	return stmt->op == IR_INPUT || stmt->op == IR_DATA || stmt->op == IR_DOT;
}

static bool
multiplies(const struct intrinsic *intrinsic)
{
	return intrinsic != NULL && intrinsic->op == CODE_ARITH &&
	    (intrinsic->mode == VALUE_MUL || intrinsic->mode == VALUE_DIV);
}

static bool
add_factor(struct product *product, ir_operand operand, bool above)
{
	if (product->n == PRODUCT_FACTORS_MAX)
		return false;
	product->factors[product->n++] = operand;
	if (above) {
		product->factors[product->n - 1] = product->factors[product->n_above];
		product->factors[product->n_above++] = operand;
	}
	return true;
}

/* Adds an operand of statement `at` as a factor, or the factors that it was
 * computed from. PRODUCT_STMTS_MAX bounds the recursion. */
static bool
add_operand(struct finder *f, uint32_t at, ir_operand operand, bool above)
{
	while (at-- > 0) {
		const struct ir_stmt *stmt = &f->stmts[at];

		if (stmt->target != operand || product_stmt_is_read(stmt))
			continue;
		f->n_used++;
		return f->reads[operand] == 1 && add_operand(f, at, stmt->args[0], above) &&
		    add_operand(f, at, stmt->args[1],
			above == (intrinsic_find(stmt)->mode == VALUE_MUL));
	}
	return add_factor(&f->product, operand, above);
}

static bool
uses(const struct ir_stmt *stmt, ir_operand local)
{
	for (unsigned i = 0; i < stmt->n_args; i++)
		if (stmt->args[i] == local)
			return true;
	return stmt->target == local ||
	    (stmt->op == IR_DOT && (stmt->a == local || stmt->b == local));
}

/* Returns true if the statement's target is not used earlier. The reads run
 * twice, first ahead of the arithmetic, so they must not overwrite anything. */
static bool
writes_fresh_local(const struct ir_stmt *stmts, uint32_t at)
{
	for (uint32_t i = 0; i < at; i++)
		if (uses(&stmts[i], stmts[at].target))
			return false;
	return stmts[at].op != IR_DOT ||
	    (stmts[at].a != stmts[at].target && stmts[at].b != stmts[at].target);
}

bool
product_find(const struct ir_stmt *stmts, uint32_t n, const uint32_t *reads, struct product *ret)
{
	struct finder f = { stmts, reads };
	const struct intrinsic *last = NULL;
	uint32_t at, n_products = 0;

	if (!multiplies(intrinsic_find(stmts)))
		return false;
	for (at = 0; at < MIN(n, (uint32_t)PRODUCT_STMTS_MAX); at++) {
		last = intrinsic_find(&stmts[at]);
		if (!product_stmt_is_read(&stmts[at]) && !multiplies(last))
			break;
		if (!writes_fresh_local(stmts, at))
			return false;
		n_products += multiplies(last);
	}
	if (last == NULL ||
	    (last->op != CODE_COMPARE && (last->op != CODE_ROUND || last->mode == VALUE_ABS)))
		return false;
	f.product = (struct product){ .n_stmts = at + 1,
		.mode = last->mode,
		.op = last->op == CODE_ROUND ? CODE_NEAR_ROUND : CODE_NEAR_COMPARE };
	if (!add_operand(&f, at, stmts[at].args[0], true) ||
	    (last->op == CODE_COMPARE && !add_operand(&f, at, stmts[at].args[1], false)) ||
	    f.n_used != n_products)
		return false;
	*ret = f.product;
	return true;
}
