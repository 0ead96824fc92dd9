/* The interpreter for leaf rules, which bytecode/leaf_rule.h describes.
 *
 * Each instruction is a function that returns the next instruction. It has a
 * fast path for common operands, and leaves all others to slow_path(), which
 * defines its semantics. */
#include "rego/vm/leaf_interp.h"

#include "rego/vm/fast_paths.h"

/* Without slots, all input paths are read up front, even if the rule ends
 * early. With more paths than this, setting up the VM is faster. */
enum { PATHS_MAX = 16 };

static const struct leaf_instr bail_out = { .op = LEAF_GIVE_UP };

static inline const struct value *
get(const struct leaf_run *r, struct leaf_operand operand)
{
	return (const struct value *)(const void *)(r->bases[operand.base] + operand.at);
}

static inline struct value *
get_target(struct leaf_run *r, const struct leaf_instr *in)
{
	return (struct value *)(void *)((char *)r->locals + in->target);
}

static inline const struct leaf_instr *
next_if(const struct leaf_run *r, const struct leaf_instr *in, bool holds)
{
	return holds ? in + 1 : r->instrs + in->fail;
}

/* Slow paths */

/* Continues if the result is a small number, and bails out otherwise. */
static const struct leaf_instr *
next_if_small(const struct leaf_instr *in, enum err e, struct value v)
{
	return e == OK && is_small_number(v) ? in + 1 : &bail_out;
}

/* Copies the operands to `items`, interleaved with their keys for an object.
 * Returns their size as build_item_size() counts it, or more if one is
 * undefined. */
static ALWAYS_INLINE uint64_t
gather(const struct leaf_run *r, const struct leaf_instr *in, bool object, struct value *items)
{
	const struct leaf_operand *arg = in->args, *end = arg + in->n_args;
	const struct value *key = in->keys;
	uint64_t total_size = in->total_size;

	do {
		const struct value *v = get(r, *arg);

		total_size += packed_extra_size(packed_load(v));
		if (object)
			*items++ = *key++;
		*items++ = *v;
	} while (++arg < end);
	return total_size;
}

static const struct leaf_instr *
build_slow_path(struct leaf_run *r, const struct leaf_instr *in)
{
	bool object = in->op == LEAF_OBJECT;
	struct value *items = arena_array(r->arena, (size_t)in->n_args << object, sizeof(*items));
	struct value v;

	gather(r, in, object, items);
	v = object ? value_object_sorted((const void *)items, in->n_args) :
		     value_array(items, in->n_args);
	*get_target(r, in) = v;
	return value_total_size(v) <= LEAF_VALUE_SIZE_MAX && value_depth(v) <= VM_NESTED_MAX ?
	    in + 1 :
	    &bail_out;
}

/* Runs an instruction whose operands are defined. */
static const struct leaf_instr *
compute(struct leaf_run *r, const struct leaf_instr *in, struct value a, struct value b)
{
	struct value *to = get_target(r, in);
	enum err e;

	switch ((enum leaf_op)in->op) {
	case LEAF_ABOVE:
	case LEAF_BELOW:
	case LEAF_COMPARE:
		if (!is_small_scalar(a) || !is_small_scalar(b))
			break;
		return next_if(r, in, is_in_order(in->mode, value_cmp(a, b), 0));
	case LEAF_EITHER:
		if (!is_small_scalar(a) || !is_small_scalar(b))
			break;
		*to = is_extreme(b, a, in->mode) ? b : a;
		return in + 1;
	case LEAF_MEMBER:
		if (!can_search_inline(&a, &b))
			break;
		return next_if(r, in, is_member(&a, &b));
	case LEAF_ARITH:
		if (!is_small_number(a) || !is_small_number(b))
			break;
		e = value_arith(r->arena, (enum value_arith)in->mode, a, b, to, NULL);
		return next_if_small(in, e, *to);
	case LEAF_ROUND:
		if (!is_small_number(a))
			break;
		e = value_round(r->arena, (enum value_rounding)in->mode, a, to, NULL);
		return next_if_small(in, e, *to);
	case LEAF_ARRAY:
	case LEAF_OBJECT:
		return build_slow_path(r, in);
	default:
		break;
	}
	return &bail_out;
}

static __attribute__((noinline)) const struct leaf_instr *
slow_path(struct leaf_run *r, const struct leaf_instr *in)
{
	struct leaf_operand pair[2];
	unsigned n;
	const struct leaf_operand *reads = leaf_reads(in, pair, &n);

	for (unsigned i = 0; i < n; i++) {
		const struct value *v = get(r, reads[i]);

		if (!value_defined(*v))
			return value_is_missing(*v) ? next_if(r, in, false) : &bail_out;
	}
	if (reads != pair)
		return compute(r, in, VALUE_UNDEF, VALUE_UNDEF);
	return compute(r, in, *get(r, in->a), *get(r, reads[n - 1]));
}

/* Instructions */

#define INSTRUCTION(name) \
	static ALWAYS_INLINE const struct leaf_instr *run_##name(struct leaf_run *r, \
	    const struct leaf_instr *in)

INSTRUCTION(jump)
{
	return next_if(r, in, false);
}

INSTRUCTION(move)
{
	*get_target(r, in) = *get(r, in->a);
	return next_if(r, in, false);
}

INSTRUCTION(has)
{
	return value_defined(*get(r, in->a)) ? in + 1 : slow_path(r, in);
}

INSTRUCTION(lacks)
{
	return next_if(r, in, !value_defined(*get(r, in->a)));
}

INSTRUCTION(holds)
{
	const struct value *a = get(r, in->a);

	return value_defined(*a) ? next_if(r, in, a->tag != VALUE_FALSE) : slow_path(r, in);
}

INSTRUCTION(above)
{
	const struct value *a = get(r, in->a);

	if (!packed_is_fixed_point(packed_load(a)))
		return slow_path(r, in);
	return next_if(r, in, a->i >= in->least[a->extent]);
}

INSTRUCTION(below)
{
	const struct value *a = get(r, in->a);

	if (!packed_is_fixed_point(packed_load(a)))
		return slow_path(r, in);
	return next_if(r, in, a->i < in->least[a->extent]);
}

INSTRUCTION(compare)
{
	const struct value *a = get(r, in->a), *b = get(r, in->b);
	int64_t x, y;

	if (!packed_align(packed_load(a), packed_load(b), &x, &y))
		return slow_path(r, in);
	return next_if(r, in, is_in_order(in->mode, x, y));
}

INSTRUCTION(text)
{
	const struct value *a = get(r, in->a), *text = in->keys;
	const struct value *end = text + in->n_args;

	do {
		if (is_string_eq(a, text))
			return in + 1;
	} while (++text < end);
	return value_defined(*a) ? next_if(r, in, false) : slow_path(r, in);
}

INSTRUCTION(other_text)
{
	const struct value *a = get(r, in->a);

	return value_defined(*a) ? next_if(r, in, !is_string_eq(a, in->keys)) : slow_path(r, in);
}

INSTRUCTION(member)
{
	const struct value *a = get(r, in->a), *b = get(r, in->b);

	if (a->tag != VALUE_STRING || !can_search_inline(a, b))
		return slow_path(r, in);
	return next_if(r, in, is_member(a, b));
}

INSTRUCTION(affix)
{
	const struct value *a = get(r, in->a), *b = get(r, in->b);

	if (!are_short_strings(a, b))
		return slow_path(r, in);
	return next_if(r, in, has_affix(a, b, in->mode));
}

INSTRUCTION(type)
{
	const struct value *a = get(r, in->a);

	return value_defined(*a) ? next_if(r, in, is_of_type(a, in->mode)) : slow_path(r, in);
}

INSTRUCTION(arith)
{
	const struct value *a = get(r, in->a), *b = get(r, in->b);
	int64_t x;

	if (a->tag != VALUE_INT || b->tag != VALUE_INT ||
	    !checked_int_arith((enum value_arith)in->mode, a->i, b->i, &x))
		return slow_path(r, in);
	value_store(get_target(r, in), value_int(x));
	return in + 1;
}

INSTRUCTION(round)
{
	return slow_path(r, in);
}

INSTRUCTION(count)
{
	const struct value *a = get(r, in->a);

	if (!value_is_collection(*a))
		return slow_path(r, in);
	value_store(get_target(r, in), value_int(a->len));
	return in + 1;
}

INSTRUCTION(either)
{
	const struct value *a = get(r, in->a), *b = get(r, in->b);

	if (a->tag != VALUE_INT || b->tag != VALUE_INT)
		return slow_path(r, in);
	value_store(get_target(r, in), value_int(int_min_max(in->mode, a->i, b->i)));
	return in + 1;
}

/* Multiplies the operands from `from` to `to` - 1. */
static ALWAYS_INLINE double
product(const struct leaf_run *r, const struct leaf_instr *in, size_t from, size_t to)
{
	double x = 1;

	for (size_t i = from; i < to; i++)
		x *= packed_factor(packed_load(get(r, in->args[i])));
	return x;
}

/* An undefined factor becomes NaN, which selects the exact path. */
INSTRUCTION(near_round)
{
	int64_t x;

	if (!approx_round(in->mode,
		product(r, in, 0, in->n_above) / product(r, in, in->n_above, in->n_args), &x))
		return next_if(r, in, false);
	value_store(get_target(r, in), value_int(x));
	return in + 1;
}

INSTRUCTION(near_compare)
{
	double above = product(r, in, 0, in->n_above);
	double below = product(r, in, in->n_above, in->n_args);

	if (!approx_differ(above, below))
		return next_if(r, in, false);
	value_store(get_target(r, in),
	    value_bool((in->mode & (above < below ? CODE_LESS : CODE_MORE)) != 0));
	return in + 1;
}

static ALWAYS_INLINE const struct leaf_instr *
make(struct leaf_run *r, const struct leaf_instr *in, bool object)
{
	struct value *items = arena_alloc(r->arena,
	    ((size_t)in->n_args << object) * sizeof(*items));
	uint64_t total_size = gather(r, in, object, items);

	if (total_size >= VALUE_FLAT_MAX)
		return slow_path(r, in);
	value_store(get_target(r, in),
	    value_flat(object ? VALUE_OBJECT : VALUE_ARRAY, items, in->n_args,
		(unsigned)total_size));
	return in + 1;
}

INSTRUCTION(array)
{
	return make(r, in, false);
}

INSTRUCTION(object)
{
	return make(r, in, true);
}

/* Entry points */

bool
leaf_run_from(struct leaf_run *r, const struct leaf_instr *in, struct value *ret)
{
	static const void *const labels[] = {
#define X(NAME, name, reads, text) [LEAF_##NAME] = &&do_##name,
#include "rego/bytecode/leaf_opcode.def"
#undef X
	};
	const struct value *a;

	goto *labels[in->op];
#define X(NAME, name, reads, text) \
	do_##name : in = run_##name(r, in); \
	goto *labels[in->op];
#define ENDS(NAME, name, reads, text)
#include "rego/bytecode/leaf_opcode.def"
#undef X
do_return:
	a = get(r, in->a);
	if (!value_defined(*a)) {
		in = slow_path(r, in);
		goto *labels[in->op];
	}
	if (!value_is_flat(*a) && value_total_size(*a) > LEAF_VALUE_SIZE_MAX)
		return false;
	*ret = *a;
	return true;
do_end:
	*ret = VALUE_UNDEF;
	return true;
do_give_up:
	return false;
}

bool
leaf_run_without_slots(const struct leaf *leaf, struct value input, struct arena *arena,
    struct value *ret)
{
	const struct ir_input *paths = leaf->program->inputs.items;
	uint8_t *key_cache = arena_hints(arena, ARENA_HINTS_EVAL) + CODE_KEY_CACHE_SIZE - PATHS_MAX;
	struct value slots[VALUE_SLOTS];

	if (leaf->n_slots > PATHS_MAX)
		return false;
	slots[VALUE_NO_SLOT] = input;
	for (size_t i = 0; i < leaf->n_slots; i++) {
		size_t slot = leaf->slots[i];
		const struct ir_input *path = &paths[slot - 1];

		slots[slot] = member(&slots[path->parent], &path->key, &key_cache[i]);
		if (!value_defined(slots[slot]))
			slots[slot] = VALUE_MISSING;
	}
	return leaf_run(leaf, slots, arena, ret);
}
