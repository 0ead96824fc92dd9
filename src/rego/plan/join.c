/* Joins: scans that look for elements which equal something outside of them.
 *
 * Grouping is such a scan inside of another loop: for each key, all rows are
 * tried. So that each row is tried once instead, the evaluator makes an index
 * of the collection when the same scan begins for the second time, and then
 * gives a turn only to elements that may get past the first comparisons.
 *
 * What is read here is the chain of statements that the scan's block begins
 * with, as long as these only read and compare. To run them too often or too
 * seldom changes nothing but time: so an index never changes a result, its
 * order, or an error. The block itself stays as it is, and compares again.
 *
 * A wide chain has other statements, too, which may end in an error. They stand before
 * its first key, in a scan that nothing leaves early: so the scan that came before the
 * index has run them for each element, with the same operands, and none did. */
#include "rego/plan/internal.h"

enum { CHAIN_MAX = 64 };

struct chain {
	struct ir_stmt common[CHAIN_MAX + 1], own[CHAIN_MAX + 1];
	uint32_t n_common, n_own;
	/* Locals that differ from element to element. */
	int32_t locals[2 * CHAIN_MAX + 2];
	uint32_t n_locals;
	ir_operand keys[IR_JOIN_MAX];
	struct ir_join join;
	bool may_widen;
	int32_t outer; /* the last local of what stands around the scan's block */
	/* The first one that blocks in the chain use for a while: it loses what a common
	 * statement behind them has put there. */
	int32_t borrowed;
};

/* Statements that tell nobody, and whose errors can be excused. */
static bool
only_reads(const struct ir_stmt *stmt)
{
	switch ((enum ir_op)stmt->op) {
	case IR_SCAN:
	case IR_INPUT:
	case IR_DATA:
	case IR_DOT:
	case IR_DATA_DOT:
	case IR_EQUAL:
	case IR_NOT_FALSE:
	case IR_IS_DEFINED:
	case IR_IS_COLLECTION:
	case IR_IS_ARRAY_OF:
	case IR_IS_OBJECT_OF:
	case IR_MAKE_ARRAY:
	case IR_MAKE_SET:
	case IR_MAKE_OBJECT:
		return true;
	case IR_CALL_BUILTIN:
		return builtin_is_steady(stmt->builtin);
	default:
		return false;
	}
}

/* Those that a wide chain may have besides. */
static bool
changes_only_locals(const struct ir_stmt *stmt)
{
	switch ((enum ir_op)stmt->op) {
	case IR_BLOCK:
	case IR_NOT:
	case IR_CALL:
	case IR_RESET:
	case IR_ASSIGN:
	case IR_IS_UNDEFINED:
	case IR_BEGIN_ARRAY:
	case IR_BEGIN_SET:
	case IR_BEGIN_OBJECT:
	case IR_APPEND:
	case IR_INSERT:
	case IR_FINISH:
		return true;
	default:
		return false;
	}
}

/* Can a block that is `depth` inside of a scan's end the scan? Recursion ends at
 * IR_NEST_MAX. */
static bool
leaves_scan(const struct ir_block *block, uint32_t depth)
{
	for (uint32_t i = 0; i < block->n; i++) {
		const struct ir_stmt *stmt = &block->stmts[i];

		if (stmt->op == IR_RETURN || stmt->op == IR_RESULT ||
		    (stmt->op == IR_BREAK && stmt->n > depth) ||
		    (stmt->block != NULL && leaves_scan(stmt->block, depth + 1)))
			return true;
	}
	return false;
}

/* Is there a comparison that may be a key, in the block or in the scans that it ends with?
 * Most have none, which is seen sooner than by following them. */
static bool
compares_locals(const struct ir_block *block)
{
	while (block != NULL && block->n > 0) {
		const struct ir_stmt *last = &block->stmts[block->n - 1];

		for (const struct ir_stmt *stmt = block->stmts; stmt <= last; stmt++)
			if (stmt->op == IR_EQUAL && !ir_is_constant(stmt->a) &&
			    !ir_is_constant(stmt->b))
				return true;
		block = last->op == IR_SCAN ? last->block : NULL;
	}
	return false;
}

static bool
is_own(const struct chain *c, ir_operand operand)
{
	for (uint32_t i = 0; i < c->n_locals; i++)
		if (c->locals[i] == operand)
			return true;
	return false;
}

static bool
reads_own(const struct chain *c, const struct ir_stmt *stmt)
{
	if ((ir_has_field(stmt, 'a') && is_own(c, stmt->a)) ||
	    (ir_has_field(stmt, 'b') && is_own(c, stmt->b)))
		return true;
	for (unsigned i = 0; i < stmt->n_args; i++)
		if (is_own(c, stmt->args[i]))
			return true;
	return false;
}

/* What stands outside decides the keys, too. */
static bool
fix(struct chain *c, ir_operand operand)
{
	struct ir_join *join = &c->join;

	if (ir_is_constant(operand) || is_own(c, operand))
		return true;
	if (operand >= c->borrowed)
		return false;
	for (uint32_t i = 0; i < join->n_fixed; i++)
		if (join->fixed[i] == operand)
			return true;
	if (join->n_fixed == IR_JOIN_MAX)
		return false;
	join->fixed[join->n_fixed++] = operand;
	return true;
}

static bool
fix_all(struct chain *c, const struct ir_stmt *stmt)
{
	if ((ir_has_field(stmt, 'a') && !fix(c, stmt->a)) ||
	    (ir_has_field(stmt, 'b') && !fix(c, stmt->b)))
		return false;
	for (unsigned i = 0; i < stmt->n_args; i++)
		if (!fix(c, stmt->args[i]))
			return false;
	return true;
}

/* Does it compare something of the element with something outside? Then that
 * is a key. */
static bool
add_key(struct chain *c, const struct ir_stmt *stmt)
{
	struct ir_join *join = &c->join;
	bool own = is_own(c, stmt->a);
	ir_operand wanted = own ? stmt->b : stmt->a;

	if (stmt->op != IR_EQUAL || ir_is_constant(wanted) ||
	    is_own(c, wanted) || join->n_wanted == IR_JOIN_MAX)
		return false;
	c->keys[join->n_wanted] = own ? stmt->a : stmt->b;
	join->wanted[join->n_wanted++] = wanted;
	return true;
}

/* Notes what it writes as the element's; false where that is more than its own. */
static bool
own_targets(struct chain *c, const struct ir_stmt *stmt)
{
	if (c->n_locals + 2 > ARRAY_LEN(c->locals) ||
	    (ir_has_field(stmt, 't') && stmt->target <= c->outer))
		return false;
	if (ir_has_field(stmt, 't'))
		c->locals[c->n_locals++] = stmt->target;
	if (stmt->op == IR_SCAN)
		c->locals[c->n_locals++] = stmt->b;
	return true;
}

/* Of a statement of a wide chain, with all that is in it; `*ret_first` is lowered to
 * the first local that is new there. Recursion ends at IR_NEST_MAX. */
static bool
fix_inside(struct chain *c, const struct ir_stmt *stmt, int32_t *ret_first)
{
	bool can = (only_reads(stmt) || changes_only_locals(stmt) ||
	    stmt->op == IR_BREAK) && fix_all(c, stmt) && own_targets(c, stmt);
	uint32_t n_locals = c->n_locals;

	for (uint32_t i = 0; can && stmt->block != NULL && i < stmt->block->n; i++) {
		const struct ir_stmt *inner = &stmt->block->stmts[i];

		if (ir_has_field(inner, 't') && !is_own(c, inner->target))
			*ret_first = MIN(*ret_first, inner->target);
		can = fix_inside(c, inner, ret_first);
	}
	c->n_locals = n_locals;
	return can;
}

static bool
widen(struct chain *c, const struct ir_stmt *stmt)
{
	int32_t first = c->borrowed;

	if (!c->may_widen || c->join.n_wanted > 0 || !changes_only_locals(stmt) ||
	    !fix_inside(c, stmt, &first))
		return false;
	c->borrowed = first;
	c->join.wide = true;
	c->own[c->n_own++] = *stmt;
	return true;
}

/* One more statement; false where the chain ends before it. */
static bool
add(struct chain *c, const struct ir_stmt *stmt)
{
	if (c->n_common == CHAIN_MAX || c->n_own == CHAIN_MAX)
		return false;
	if (!only_reads(stmt))
		return widen(c, stmt);
	if (stmt->op == IR_CALL_BUILTIN)
		c->join.calls = true;
	if (!reads_own(c, stmt)) {
		if (stmt->op != IR_SCAN)
			c->common[c->n_common++] = *stmt;
		return stmt->op != IR_SCAN;
	}
	if (add_key(c, stmt))
		return true;
	if (!fix_all(c, stmt) || !own_targets(c, stmt))
		return false;
	c->own[c->n_own++] = *stmt;
	return true;
}

/* Follows the chain for `most` statements at most; returns how many there are up to
 * the last comparison, behind which nothing helps. */
static uint32_t
follow(struct chain *c, const struct ir_stmt *scan, uint32_t most)
{
	const struct ir_block *block = scan->block;
	uint32_t n = 0, helpful = 0;

	c->n_common = c->n_own = 0;
	c->locals[0] = scan->target;
	c->locals[1] = scan->b;
	c->n_locals = 2;
	c->outer = MAX(scan->target, scan->b);
	c->borrowed = INT32_MAX;
	c->join = (struct ir_join){ 0 };
	IGNORE_RESULT(fix(c, scan->a));
	for (uint32_t i = 0; i < block->n && n < most; i++) {
		const struct ir_stmt *stmt = &block->stmts[i];

		/* What stands behind a scan is done whatever it finds. */
		if ((stmt->op == IR_SCAN && i + 1 < block->n) || !add(c, stmt))
			break;
		n++;
		if (stmt->op == IR_EQUAL && reads_own(c, stmt))
			helpful = n;
		if (stmt->op == IR_SCAN) {
			block = stmt->block;
			i = UINT32_MAX;
		}
	}
	return helpful;
}

/* The element's statements from `from` on: those behind a scan are its block.
 * Recursion is as deep as the chain is long. */
static struct ir_block *
keys_block(struct planner *p, const struct chain *c, uint32_t from)
{
	struct ir_block *block = arena_zalloc(p->arena, sizeof(*block));
	uint32_t end = from;

	while (end < c->n_own && c->own[end].op != IR_SCAN)
		end++;
	block->n = end - from + 1;
	block->stmts = arena_memdup(p->arena, &c->own[from],
	    block->n * sizeof(*block->stmts));
	if (end < c->n_own) {
		block->stmts[end - from].block = keys_block(p, c, end + 1);
		block->stmts[end - from].join = NULL;
		return block;
	}
	block->stmts[end - from] = (struct ir_stmt){ .op = IR_KEYS };
	emit_args(p, &block->stmts[end - from], c->keys, c->join.n_wanted);
	return block;
}

static struct ir_block *
common_block(struct planner *p, struct chain *c)
{
	struct ir_block *block = arena_zalloc(p->arena, sizeof(*block));

	c->common[c->n_common] = (struct ir_stmt){ .op = IR_BREAK, .n = 1 };
	block->n = c->n_common + 1;
	block->stmts = arena_memdup(p->arena, c->common,
	    block->n * sizeof(*block->stmts));
	return block;
}

/* `before` is the statement before the scan, or NULL. */
static const struct ir_join *
join_of(struct planner *p, const struct ir_stmt *scan,
    const struct ir_stmt *before)
{
	bool of_data = p->func->kind != IR_QUERY && before != NULL &&
	    before->op == IR_DATA && before->target == scan->a;
	struct chain chain;
	struct ir_join *join;
	uint32_t helpful, wide;

	chain.may_widen = false;
	helpful = follow(&chain, scan, UINT32_MAX);
	/* One without a key does little, unless it is made once for all. */
	if (chain.join.n_wanted == 0 && (helpful == 0 || !of_data) &&
	    compares_locals(scan->block) && !leaves_scan(scan->block, 0)) {
		chain.may_widen = true;
		wide = follow(&chain, scan, UINT32_MAX);
		chain.may_widen = chain.join.n_wanted > 0;
		helpful = chain.may_widen ? wide : helpful;
	}
	if (helpful == 0)
		return NULL;
	IGNORE_RESULT(follow(&chain, scan, helpful));
	join = arena_memdup(p->arena, &chain.join, sizeof(chain.join));
	join->lasts = of_data && join->n_fixed == 1 && !join->wide;
	join->keys = keys_block(p, &chain, 0);
	if (chain.n_common > 0)
		join->common = common_block(p, &chain);
	return join;
}

/* Recursion ends at IR_NEST_MAX, or IR_TRACE_NEST_MAX. */
void
plan_joins(struct planner *p, struct ir_block *block)
{
	for (uint32_t i = 0; i < block->n && !p->failed; i++) {
		struct ir_stmt *stmt = &block->stmts[i];

		if (stmt->block != NULL)
			plan_joins(p, stmt->block);
		if (stmt->op != IR_SCAN)
			continue;
		stmt->join = join_of(p, stmt, i > 0 ? stmt - 1 : NULL);
		if (stmt->join != NULL && i > 0 && stmt[-1].op == IR_CALL_BUILTIN &&
		    stmt[-1].target == stmt->a)
			stmt[-1].is_joined = builtin_is_steady(stmt[-1].builtin);
	}
}
