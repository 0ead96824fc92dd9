/* Plans hash joins for scans that compare their elements with outer values.
 *
 * Grouping is a nested-loop join: for each key, all rows are tried. To avoid
 * that, the VM builds a hash index of the collection when the same scan starts
 * for the second time, and then visits only the elements that can pass the
 * leading comparisons.
 *
 * This file analyzes the chain of statements at the start of a scan's block
 * that only read and compare. Running those more or less often affects only the
 * time, so an index never changes results, their order or errors. The block
 * itself is unchanged and repeats the comparisons.
 *
 * A wide chain also has statements that can raise errors. They must precede the
 * first key, in a scan without early exit. The first, unindexed scan has then
 * run them for every element with the same operands, without an error. */
#include "rego/plan/internal.h"

enum { CHAIN_MAX = 64 };

struct chain {
	struct ir_stmt common[CHAIN_MAX + 1], own[CHAIN_MAX + 1];
	uint32_t n_common, n_own;
	/* Locals that vary per element. */
	int32_t locals[2 * CHAIN_MAX + 2];
	uint32_t n_locals;
	ir_operand keys[IR_JOIN_MAX];
	struct ir_join join;
	bool may_widen;
	int32_t outer; /* The last local allocated outside the scan's block. */
	/* The first local that nested blocks of the chain use temporarily. They
	 * would overwrite a value that a later loop-invariant statement stored
	 * there. */
	int32_t borrowed;
};

/* Returns true for statements without side effects, whose errors can be suppressed. */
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
		return builtin_is_pure(stmt->builtin);
	default:
		return false;
	}
}

/* Returns true for the additional statements that a wide chain may contain. */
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

/* Returns true if a block at `depth` inside a scan can exit the scan.
 * IR_NEST_MAX bounds the recursion. */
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

/* Returns true if the block or its trailing scans compare two locals. This is a
 * quick filter, since most scans have no possible key. */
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
is_per_element(const struct chain *c, ir_operand operand)
{
	for (uint32_t i = 0; i < c->n_locals; i++)
		if (c->locals[i] == operand)
			return true;
	return false;
}

static bool
reads_per_element(const struct chain *c, const struct ir_stmt *stmt)
{
	if ((ir_has_field(stmt, 'a') && is_per_element(c, stmt->a)) ||
	    (ir_has_field(stmt, 'b') && is_per_element(c, stmt->b)))
		return true;
	for (unsigned i = 0; i < stmt->n_args; i++)
		if (is_per_element(c, stmt->args[i]))
			return true;
	return false;
}

/* Records an outer operand that the keys depend on. Returns false if that is
 * not possible. */
static bool
add_fixed_operand(struct chain *c, ir_operand operand)
{
	struct ir_join *join = &c->join;

	if (ir_is_constant(operand) || is_per_element(c, operand))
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
add_fixed_operands(struct chain *c, const struct ir_stmt *stmt)
{
	if ((ir_has_field(stmt, 'a') && !add_fixed_operand(c, stmt->a)) ||
	    (ir_has_field(stmt, 'b') && !add_fixed_operand(c, stmt->b)))
		return false;
	for (unsigned i = 0; i < stmt->n_args; i++)
		if (!add_fixed_operand(c, stmt->args[i]))
			return false;
	return true;
}

/* Adds a join key if the statement compares a per-element value with an outer one. */
static bool
add_key(struct chain *c, const struct ir_stmt *stmt)
{
	struct ir_join *join = &c->join;
	bool own = is_per_element(c, stmt->a);
	ir_operand wanted = own ? stmt->b : stmt->a;

	if (stmt->op != IR_EQUAL || ir_is_constant(wanted) || is_per_element(c, wanted) ||
	    join->n_probe == IR_JOIN_MAX)
		return false;
	c->keys[join->n_probe] = own ? stmt->a : stmt->b;
	join->probe[join->n_probe++] = wanted;
	return true;
}

/* Marks the statement's targets as per-element. Returns false if it writes an
 * outer local. */
static bool
mark_targets_per_element(struct chain *c, const struct ir_stmt *stmt)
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

/* Adds the operands of a wide-chain statement and of its block. Lowers
 * `*ret_first` to the first local that the block allocates. IR_NEST_MAX bounds
 * the recursion. */
static bool
add_fixed_recursive(struct chain *c, const struct ir_stmt *stmt, int32_t *ret_first)
{
	bool can = (only_reads(stmt) || changes_only_locals(stmt) || stmt->op == IR_BREAK) &&
	    add_fixed_operands(c, stmt) && mark_targets_per_element(c, stmt);
	uint32_t n_locals = c->n_locals;

	for (uint32_t i = 0; can && stmt->block != NULL && i < stmt->block->n; i++) {
		const struct ir_stmt *inner = &stmt->block->stmts[i];

		if (ir_has_field(inner, 't') && !is_per_element(c, inner->target))
			*ret_first = MIN(*ret_first, inner->target);
		can = add_fixed_recursive(c, inner, ret_first);
	}
	c->n_locals = n_locals;
	return can;
}

static bool
widen(struct chain *c, const struct ir_stmt *stmt)
{
	int32_t first = c->borrowed;

	if (!c->may_widen || c->join.n_probe > 0 || !changes_only_locals(stmt) ||
	    !add_fixed_recursive(c, stmt, &first))
		return false;
	c->borrowed = first;
	c->join.wide = true;
	c->own[c->n_own++] = *stmt;
	return true;
}

/* Adds a statement to the chain. Returns false if the chain ends before it. */
static bool
add(struct chain *c, const struct ir_stmt *stmt)
{
	if (c->n_common == CHAIN_MAX || c->n_own == CHAIN_MAX)
		return false;
	if (!only_reads(stmt))
		return widen(c, stmt);
	if (stmt->op == IR_CALL_BUILTIN)
		c->join.calls = true;
	if (!reads_per_element(c, stmt)) {
		if (stmt->op != IR_SCAN)
			c->common[c->n_common++] = *stmt;
		return stmt->op != IR_SCAN;
	}
	if (add_key(c, stmt))
		return true;
	if (!add_fixed_operands(c, stmt) || !mark_targets_per_element(c, stmt))
		return false;
	c->own[c->n_own++] = *stmt;
	return true;
}

/* Follows the chain for at most `max` statements. Returns its length up to the
 * last comparison, since later statements do not filter. */
static uint32_t
follow(struct chain *c, const struct ir_stmt *scan, uint32_t max)
{
	const struct ir_block *block = scan->block;
	uint32_t n = 0, useful_len = 0;

	c->n_common = c->n_own = 0;
	c->locals[0] = scan->target;
	c->locals[1] = scan->b;
	c->n_locals = 2;
	c->outer = MAX(scan->target, scan->b);
	c->borrowed = INT32_MAX;
	c->join = (struct ir_join){ 0 };
	(void)add_fixed_operand(c, scan->a);
	for (uint32_t i = 0; i < block->n && n < max; i++) {
		const struct ir_stmt *stmt = &block->stmts[i];

		/* Statements after a nested scan run regardless of its elements. */
		if ((stmt->op == IR_SCAN && i + 1 < block->n) || !add(c, stmt))
			break;
		n++;
		if (stmt->op == IR_EQUAL && reads_per_element(c, stmt))
			useful_len = n;
		if (stmt->op == IR_SCAN) {
			block = stmt->block;
			i = UINT32_MAX;
		}
	}
	return useful_len;
}

/* Builds the block of per-element statements from `from` on, nesting those
 * after a scan inside it. The chain's length bounds the recursion. */
static struct ir_block *
keys_block(struct planner *p, const struct chain *c, uint32_t from)
{
	struct ir_block *block = arena_zalloc(p->arena, sizeof(*block));
	uint32_t end = from;

	while (end < c->n_own && c->own[end].op != IR_SCAN)
		end++;
	block->n = end - from + 1;
	block->stmts = arena_memdup(p->arena, &c->own[from], block->n * sizeof(*block->stmts));
	if (end < c->n_own) {
		block->stmts[end - from].block = keys_block(p, c, end + 1);
		block->stmts[end - from].join = NULL;
		return block;
	}
	block->stmts[end - from] = (struct ir_stmt){ .op = IR_KEYS };
	emit_args(p, &block->stmts[end - from], c->keys, c->join.n_probe);
	return block;
}

static struct ir_block *
common_block(struct planner *p, struct chain *c)
{
	struct ir_block *block = arena_zalloc(p->arena, sizeof(*block));

	c->common[c->n_common] = (struct ir_stmt){ .op = IR_BREAK, .n = 1 };
	block->n = c->n_common + 1;
	block->stmts = arena_memdup(p->arena, c->common, block->n * sizeof(*block->stmts));
	return block;
}

/* Plans the join of a scan, or returns NULL. `before` is the preceding
 * statement, or NULL. */
static const struct ir_join *
plan_scan_join(struct planner *p, const struct ir_stmt *scan, const struct ir_stmt *before)
{
	bool of_data = p->func->kind != IR_QUERY && before != NULL && before->op == IR_DATA &&
	    before->target == scan->a;
	struct chain chain;
	struct ir_join *join;
	uint32_t useful_len, wide;

	chain.may_widen = false;
	useful_len = follow(&chain, scan, UINT32_MAX);
	/* A join without keys helps only if it is persistent, so try a wide chain. */
	if (chain.join.n_probe == 0 && (useful_len == 0 || !of_data) &&
	    compares_locals(scan->block) && !leaves_scan(scan->block, 0)) {
		chain.may_widen = true;
		wide = follow(&chain, scan, UINT32_MAX);
		chain.may_widen = chain.join.n_probe > 0;
		useful_len = chain.may_widen ? wide : useful_len;
	}
	if (useful_len == 0)
		return NULL;
	(void)follow(&chain, scan, useful_len);
	join = arena_memdup(p->arena, &chain.join, sizeof(chain.join));
	join->persistent = of_data && join->n_fixed == 1 && !join->wide;
	join->keys = keys_block(p, &chain, 0);
	if (chain.n_common > 0)
		join->common = common_block(p, &chain);
	return join;
}

void
plan_joins(struct planner *p, struct ir_block *block)
{
	for (uint32_t i = 0; i < block->n && !p->failed; i++) {
		struct ir_stmt *stmt = &block->stmts[i];

		if (stmt->block != NULL)
			plan_joins(p, stmt->block);
		if (stmt->op != IR_SCAN)
			continue;
		stmt->join = plan_scan_join(p, stmt, i > 0 ? stmt - 1 : NULL);
		if (stmt->join != NULL && i > 0 && stmt[-1].op == IR_CALL_BUILTIN &&
		    stmt[-1].target == stmt->a)
			stmt[-1].is_joined = builtin_is_pure(stmt[-1].builtin);
	}
}
