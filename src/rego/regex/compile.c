/* Compiles a regex tree to an NFA program (Thompson's construction). It works
 * backward: each node is compiled with its successor known, so only loops need
 * patching. */
#include <assert.h>

#include "rego/regex/internal.h"

struct builder {
	struct arena *arena;
	const struct regex_budget *budget;
	VEC(struct inst) insts;
	VEC(struct program_class) classes;
	const struct range *last_class; /* the class added last */
	bool asserts;
	bool failed;
};

static uint32_t
add_inst(struct builder *b, enum inst_op op, uint32_t out, uint32_t arg)
{
	size_t n = b->insts.n;

	if (n % BUDGET_STRIDE == 0 && !b->failed &&
	    (!b->budget->spend(b->budget->owner, BUDGET_STRIDE) ||
		!b->budget->room(b->budget->owner,
		    arena_bytes(b->arena) + 2 * (n + BUDGET_STRIDE) * sizeof(struct inst))))
		b->failed = true;
	if (b->failed || n > (size_t)REGEX_SIZE_MAX * 2) {
		b->failed = true;
		return 0;
	}
	avec_push(b->arena, &b->insts, ((struct inst){ (uint32_t)op, out, arg }));
	return (uint32_t)n;
}

/* Adds a class. Consecutive copies from a repetition share one entry. */
static uint32_t
add_class(struct builder *b, const struct class *class)
{
	struct program_class result = { 0 };
	size_t i;
	uint32_t c;

	if (b->classes.n > 0 && class->items == b->last_class)
		return (uint32_t)b->classes.n - 1;
	for (i = 0; i < class->n; i++)
		for (c = class->items[i].lo; c <= class->items[i].hi && c < 128; c++)
			result.ascii[c / 64] |= UINT64_C(1) << c % 64;
	b->last_class = class->items;
	result.n = (uint32_t) class->n;
	result.ranges = arena_memdup(b->arena, class->items, class->n * sizeof(*class->items));
	avec_push(b->arena, &b->classes, result);
	return (uint32_t)b->classes.n - 1;
}

static uint32_t
add_split(struct builder *b, bool greedy, uint32_t body, uint32_t next)
{
	return greedy ? add_inst(b, INST_SPLIT, body, next) : add_inst(b, INST_SPLIT, next, body);
}

static uint32_t build(struct builder *b, const struct node *node, uint32_t next);

/* Compiles x+. `*ret_split` is the instruction that decides whether to loop. */
static uint32_t
build_plus(struct builder *b, const struct node *sub, bool greedy, uint32_t next,
    uint32_t *ret_split)
{
	uint32_t split = add_split(b, greedy, 0, next), body;

	body = build(b, sub, split);
	if (!b->failed)
		*(greedy ? &b->insts.items[split].out : &b->insts.items[split].arg) = body;
	*ret_split = split;
	return body;
}

/* Compiles x* as a loop, or as (x+)? if x can match the empty string, which
 * keeps the priorities correct. */
static uint32_t
build_star(struct builder *b, const struct node *sub, bool greedy, uint32_t next)
{
	uint32_t split, body = build_plus(b, sub, greedy, next, &split);

	return sub->nullable ? add_split(b, greedy, body, next) : split;
}

/* Compiles x{2,4} as xx(x(x)?)? and x{3,} as xxx+. */
static uint32_t
build_repeat(struct builder *b, const struct node *node, uint32_t next)
{
	const struct node *sub = node->subs[0];
	uint32_t at = next, split;
	int i;

	if (node->max == 0 || sub->op == NODE_EMPTY)
		return next;
	if (node->max == REPEAT_UNBOUNDED && node->min == 0)
		return build_star(b, sub, node->greedy, next);
	if (node->max == REPEAT_UNBOUNDED)
		at = build_plus(b, sub, node->greedy, next, &split);
	for (i = node->min; i < node->max && !b->failed; i++)
		at = add_split(b, node->greedy, build(b, sub, at), next);
	i = node->max == REPEAT_UNBOUNDED ? 1 : 0;
	for (; i < node->min && !b->failed; i++)
		at = build(b, sub, at);
	return at;
}

static uint32_t
build_alternate(struct builder *b, const struct node *node, uint32_t next)
{
	uint32_t i = node->n_subs - 1, at = build(b, node->subs[i], next);

	while (i-- > 0 && !b->failed)
		at = add_inst(b, INST_SPLIT, build(b, node->subs[i], next), at);
	return at;
}

static uint32_t
build_capture(struct builder *b, const struct node *node, uint32_t next)
{
	uint32_t at = add_inst(b, INST_CAPTURE, next, 2 * node->arg + 1);

	at = build(b, node->subs[0], at);
	return add_inst(b, INST_CAPTURE, at, 2 * node->arg);
}

/* REGEX_HEIGHT_MAX bounds the recursion. */
static uint32_t
build(struct builder *b, const struct node *node, uint32_t next)
{
	uint32_t i, at = next;

	switch ((enum node_op)node->op) {
	case NODE_EMPTY:
		return next;
	case NODE_FAIL:
		return add_inst(b, INST_FAIL, 0, 0);
	case NODE_RUNE:
		return add_inst(b, INST_RUNE, next, node->arg);
	case NODE_CLASS:
		if (node->class.n == 0)
			return add_inst(b, INST_FAIL, 0, 0);
		return add_inst(b, INST_CLASS, next, add_class(b, &node->class));
	case NODE_ANY:
		return add_inst(b, INST_ANY, next, 0);
	case NODE_ANY_NOT_NL:
		return add_inst(b, INST_ANY_NOT_NL, next, 0);
	case NODE_ASSERT:
		b->asserts = true;
		return add_inst(b, INST_ASSERT, next, node->arg);
	case NODE_CAPTURE:
		return build_capture(b, node, next);
	case NODE_REPEAT:
		return build_repeat(b, node, next);
	case NODE_CONCAT:
		for (i = node->n_subs; i > 0 && !b->failed; i--)
			at = build(b, node->subs[i - 1], at);
		return at;
	case NODE_ALTERNATE:
		return build_alternate(b, node, next);
	case NODE_PAREN:
	case NODE_BAR:
		break;
	}
	assert(!"parser marker in the tree");
	return next;
}

/* Finds the literal prefix of every match, and whether the pattern is anchored. */
static void
find_prefix(struct regex *regex)
{
	const struct inst *inst = &regex->insts[regex->start];
	struct buf prefix = { 0 };
	char bytes[UTF8_MAX];

	while (inst->op == INST_CAPTURE)
		inst = &regex->insts[inst->out];
	regex->anchored = inst->op == INST_ASSERT && inst->arg == ASSERT_BEGIN_TEXT;
	while (inst->op == INST_RUNE || inst->op == INST_CAPTURE) {
		if (inst->op == INST_RUNE)
			buf_add(&prefix, bytes, utf8_encode(inst->arg, bytes));
		inst = &regex->insts[inst->out];
	}
	regex->literal = inst->op == INST_MATCH;
	regex->prefix = buf_move(regex->arena, &prefix);
}

bool
program_build(struct regex *regex, struct node *tree, const struct regex_budget *budget)
{
	struct builder b = { .arena = regex->arena, .budget = budget };
	uint32_t start;

	start = build(&b, tree, add_inst(&b, INST_MATCH, 0, 0));
	if (b.failed)
		return false;
	regex->insts = b.insts.items;
	regex->n_insts = (uint32_t)b.insts.n;
	regex->classes = b.classes.items;
	regex->start = start;
	regex->asserts = b.asserts;
	find_prefix(regex);
	return true;
}
