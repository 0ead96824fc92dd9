/* Products and quotients of which only a whole number or an order is wanted, as in
 * `ceil(replicas * cpu / target)` and `errors / calls > 0.05`.
 *
 * OPA's numbers have 64 bits of mantissa, and to get each of them right takes ten times as
 * long as doubles do. These give the same whole number and the same order unless the result
 * is very near to where that changes: then, and for all that is not above zero, the
 * statements run as they stand. See approx_round() in packed_value.h. */
#include "rego/bytecode/peephole.h"

enum { PRODUCT_STMTS_MAX = 24 };

struct finder {
	const struct ir_stmt *stmts;
	const uint32_t *reads;
	struct product product;
	uint32_t n_used; /* of the statements that multiply or divide */
};

bool
product_reads(const struct ir_stmt *stmt)
{
	return stmt->op == IR_INPUT || stmt->op == IR_DATA || stmt->op == IR_DOT;
}

static bool
multiplies(const struct direct *direct)
{
	return direct != NULL && direct->op == CODE_ARITH &&
	    (direct->how == VALUE_MUL || direct->how == VALUE_DIV);
}

static bool
add_factor(struct product *product, ir_operand operand, bool above)
{
	if (product->n == PRODUCT_FACTORS_MAX)
		return false;
	product->factors[product->n++] = operand;
	if (above) {
		product->factors[product->n - 1] =
		    product->factors[product->n_above];
		product->factors[product->n_above++] = operand;
	}
	return true;
}

/* An operand of the statement `at`, or what it was made of before. Recursion ends at
 * PRODUCT_STMTS_MAX. */
static bool
add_operand(struct finder *f, uint32_t at, ir_operand operand, bool above)
{
	while (at-- > 0) {
		const struct ir_stmt *stmt = &f->stmts[at];

		if (stmt->target != operand || product_reads(stmt))
			continue;
		f->n_used++;
		return f->reads[operand] == 1 &&
		    add_operand(f, at, stmt->args[0], above) &&
		    add_operand(f, at, stmt->args[1],
			above == (direct_of(stmt)->how == VALUE_MUL));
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

/* Those that read run twice, the first time before the others. */
static bool
writes_anew(const struct ir_stmt *stmts, uint32_t at)
{
	for (uint32_t i = 0; i < at; i++)
		if (uses(&stmts[i], stmts[at].target))
			return false;
	return stmts[at].op != IR_DOT || (stmts[at].a != stmts[at].target &&
	    stmts[at].b != stmts[at].target);
}

bool
product_find(const struct ir_stmt *stmts, uint32_t n, const uint32_t *reads,
    struct product *ret)
{
	struct finder f = { stmts, reads };
	const struct direct *last = NULL;
	uint32_t at, n_products = 0;

	if (!multiplies(direct_of(stmts)))
		return false;
	for (at = 0; at < MIN(n, (uint32_t)PRODUCT_STMTS_MAX); at++) {
		last = direct_of(&stmts[at]);
		if (!product_reads(&stmts[at]) && !multiplies(last))
			break;
		if (!writes_anew(stmts, at))
			return false;
		n_products += multiplies(last);
	}
	if (last == NULL || (last->op != CODE_COMPARE &&
	    (last->op != CODE_ROUND || last->how == VALUE_ABS)))
		return false;
	f.product = (struct product){ .n_stmts = at + 1, .how = last->how,
		.op = last->op == CODE_ROUND ? CODE_NEAR_ROUND :
					       CODE_NEAR_COMPARE };
	if (!add_operand(&f, at, stmts[at].args[0], true) ||
	    (last->op == CODE_COMPARE &&
		!add_operand(&f, at, stmts[at].args[1], false)) ||
	    f.n_used != n_products)
		return false;
	*ret = f.product;
	return true;
}
