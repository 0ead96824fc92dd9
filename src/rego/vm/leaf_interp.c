/* Runs straight rules, which code/straight.h explains.
 *
 * Each instruction is a function that returns the one to go on at. It has a quick way for
 * the commonest operands, the same that compiled rules have; all others go to slowly(),
 * which is what the instruction means. */
#include "rego/vm/leaf_interp.h"

#include "rego/vm/small.h"

/* Of an input without slots all paths are followed first, though the rule may end before it
 * needs them. More would take longer than an evaluation takes to set up. */
enum { PATHS_MAX = 16 };

static const struct straight_instr giving_up = { .op = STRAIGHT_GIVE_UP };

static inline const struct value *
get(const struct straight_run *r, struct straight_operand operand)
{
	return (const struct value *)(const void *)(r->bases[operand.base] + operand.at);
}

static inline struct value *
target_of(struct straight_run *r, const struct straight_instr *in)
{
	return (struct value *)(void *)((char *)r->locals + in->target);
}

static inline const struct straight_instr *
next_if(const struct straight_run *r, const struct straight_instr *in, bool holds)
{
	return holds ? in + 1 : r->instrs + in->fail;
}

/* -- the slow ways --------------------------------------------------------- */

/* Of a result, which has to be no larger than its operands may be. */
static const struct straight_instr *
next_if_small(const struct straight_instr *in, enum err e, struct value v)
{
	return e == OK && is_small_number(v) ? in + 1 : &giving_up;
}

/* Puts the operands behind each other, each behind its key if there are some. Returns their
 * bulk as build_bulk() counts it, or more where one is undefined. */
static ALWAYS_INLINE uint64_t
gather(const struct straight_run *r, const struct straight_instr *in, bool object,
    struct value *items)
{
	const struct straight_operand *arg = in->args, *end = arg + in->n_args;
	const struct value *key = in->keys;
	uint64_t bulk = in->bulk;

	do {
		const struct value *v = get(r, *arg);

		bulk += packed_extra_size(packed_load(v));
		if (object)
			*items++ = *key++;
		*items++ = *v;
	} while (++arg < end);
	return bulk;
}

static const struct straight_instr *
make_slowly(struct straight_run *r, const struct straight_instr *in)
{
	bool object = in->op == STRAIGHT_OBJECT;
	struct value *items = arena_array(r->arena, (size_t)in->n_args << object,
	    sizeof(*items));
	struct value v;

	gather(r, in, object, items);
	v = object ? value_object_sorted((const void *)items, in->n_args) :
		     value_array(items, in->n_args);
	*target_of(r, in) = v;
	return value_bulk(v) <= STRAIGHT_BULK_MAX && value_depth(v) <= VM_NESTED_MAX ?
	    in + 1 : &giving_up;
}

/* Of operands that have values. */
static const struct straight_instr *
compute(struct straight_run *r, const struct straight_instr *in, struct value a,
    struct value b)
{
	struct value *to = target_of(r, in);
	enum err e;

	switch ((enum straight_op)in->op) {
	case STRAIGHT_ABOVE:
	case STRAIGHT_BELOW:
	case STRAIGHT_COMPARE:
		if (!is_small_scalar(a) || !is_small_scalar(b))
			break;
		return next_if(r, in, is_in_order(in->how, value_cmp(a, b), 0));
	case STRAIGHT_EITHER:
		if (!is_small_scalar(a) || !is_small_scalar(b))
			break;
		*to = is_extreme(b, a, in->how) ? b : a;
		return in + 1;
	case STRAIGHT_MEMBER:
		if (!is_among_few(&a, &b))
			break;
		return next_if(r, in, is_member(&a, &b));
	case STRAIGHT_ARITH:
		if (!is_small_number(a) || !is_small_number(b))
			break;
		e = value_arith(r->arena, (enum value_arith)in->how, a, b, to, NULL);
		return next_if_small(in, e, *to);
	case STRAIGHT_ROUND:
		if (!is_small_number(a))
			break;
		e = value_round(r->arena, (enum value_rounding)in->how, a, to, NULL);
		return next_if_small(in, e, *to);
	case STRAIGHT_ARRAY:
	case STRAIGHT_OBJECT:
		return make_slowly(r, in);
	default:
		break;
	}
	return &giving_up;
}

static __attribute__((noinline)) const struct straight_instr *
slowly(struct straight_run *r, const struct straight_instr *in)
{
	struct straight_operand pair[2];
	unsigned n;
	const struct straight_operand *reads = straight_reads(in, pair, &n);

	for (unsigned i = 0; i < n; i++) {
		const struct value *v = get(r, reads[i]);

		if (!value_defined(*v))
			return value_is_missing(*v) ? next_if(r, in, false) : &giving_up;
	}
	if (reads != pair)
		return compute(r, in, VALUE_UNDEF, VALUE_UNDEF);
	return compute(r, in, *get(r, in->a), *get(r, reads[n - 1]));
}

/* -- the instructions ------------------------------------------------------ */

#define INSTRUCTION(name) \
	static ALWAYS_INLINE const struct straight_instr *run_##name( \
	    struct straight_run *r, const struct straight_instr *in)

INSTRUCTION(jump)
{
	return next_if(r, in, false);
}

INSTRUCTION(move)
{
	*target_of(r, in) = *get(r, in->a);
	return next_if(r, in, false);
}

INSTRUCTION(has)
{
	return value_defined(*get(r, in->a)) ? in + 1 : slowly(r, in);
}

INSTRUCTION(lacks)
{
	return next_if(r, in, !value_defined(*get(r, in->a)));
}

INSTRUCTION(holds)
{
	const struct value *a = get(r, in->a);

	return value_defined(*a) ? next_if(r, in, a->tag != VALUE_FALSE) : slowly(r, in);
}

INSTRUCTION(above)
{
	const struct value *a = get(r, in->a);

	if (!packed_is_fixed_point(packed_load(a)))
		return slowly(r, in);
	return next_if(r, in, a->i >= in->least[a->extent]);
}

INSTRUCTION(below)
{
	const struct value *a = get(r, in->a);

	if (!packed_is_fixed_point(packed_load(a)))
		return slowly(r, in);
	return next_if(r, in, a->i < in->least[a->extent]);
}

INSTRUCTION(compare)
{
	const struct value *a = get(r, in->a), *b = get(r, in->b);
	int64_t x, y;

	if (!packed_align(packed_load(a), packed_load(b), &x, &y))
		return slowly(r, in);
	return next_if(r, in, is_in_order(in->how, x, y));
}

INSTRUCTION(text)
{
	const struct value *a = get(r, in->a), *text = in->keys;
	const struct value *end = text + in->n_args;

	do {
		if (is_text(a, text))
			return in + 1;
	} while (++text < end);
	return value_defined(*a) ? next_if(r, in, false) : slowly(r, in);
}

INSTRUCTION(other_text)
{
	const struct value *a = get(r, in->a);

	return value_defined(*a) ? next_if(r, in, !is_text(a, in->keys)) : slowly(r, in);
}

INSTRUCTION(member)
{
	const struct value *a = get(r, in->a), *b = get(r, in->b);

	if (a->tag != VALUE_STRING || !is_among_few(a, b))
		return slowly(r, in);
	return next_if(r, in, is_member(a, b));
}

INSTRUCTION(affix)
{
	const struct value *a = get(r, in->a), *b = get(r, in->b);

	if (!are_small_texts(a, b))
		return slowly(r, in);
	return next_if(r, in, has_affix(a, b, in->how));
}

INSTRUCTION(type)
{
	const struct value *a = get(r, in->a);

	return value_defined(*a) ? next_if(r, in, is_of_type(a, in->how)) : slowly(r, in);
}

INSTRUCTION(arith)
{
	const struct value *a = get(r, in->a), *b = get(r, in->b);
	int64_t x;

	if (a->tag != VALUE_INT || b->tag != VALUE_INT ||
	    !find_sum((enum value_arith)in->how, a->i, b->i, &x))
		return slowly(r, in);
	put(target_of(r, in), value_int(x));
	return in + 1;
}

INSTRUCTION(round)
{
	return slowly(r, in);
}

INSTRUCTION(count)
{
	const struct value *a = get(r, in->a);

	if (!value_is_collection(*a))
		return slowly(r, in);
	put(target_of(r, in), value_int(a->len));
	return in + 1;
}

INSTRUCTION(either)
{
	const struct value *a = get(r, in->a), *b = get(r, in->b);

	if (a->tag != VALUE_INT || b->tag != VALUE_INT)
		return slowly(r, in);
	put(target_of(r, in), value_int(int_min_max(in->how, a->i, b->i)));
	return in + 1;
}

/* Of the operands from one to before another. */
static ALWAYS_INLINE double
product(const struct straight_run *r, const struct straight_instr *in, size_t from,
    size_t to)
{
	double x = 1;

	for (size_t i = from; i < to; i++)
		x *= packed_factor(packed_load(get(r, in->args[i])));
	return x;
}

/* What is undefined is no factor, so the exact way sees it. */
INSTRUCTION(near_round)
{
	int64_t x;

	if (!approx_round(in->how, product(r, in, 0, in->n_above) /
	    product(r, in, in->n_above, in->n_args), &x))
		return next_if(r, in, false);
	put(target_of(r, in), value_int(x));
	return in + 1;
}

INSTRUCTION(near_compare)
{
	double above = product(r, in, 0, in->n_above);
	double below = product(r, in, in->n_above, in->n_args);

	if (!approx_differ(above, below))
		return next_if(r, in, false);
	put(target_of(r, in),
	    value_bool((in->how & (above < below ? CODE_LESS : CODE_MORE)) != 0));
	return in + 1;
}

static ALWAYS_INLINE const struct straight_instr *
make(struct straight_run *r, const struct straight_instr *in, bool object)
{
	struct value *items = arena_alloc(r->arena,
	    ((size_t)in->n_args << object) * sizeof(*items));
	uint64_t bulk = gather(r, in, object, items);

	if (bulk >= VALUE_FLAT_MAX)
		return slowly(r, in);
	put(target_of(r, in), value_flat(object ? VALUE_OBJECT : VALUE_ARRAY, items,
	    in->n_args, (unsigned)bulk));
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

/* -- rules ----------------------------------------------------------------- */

bool
straight_run_from(struct straight_run *r, const struct straight_instr *in,
    struct value *ret)
{
	static const void *const labels[] = {
#define X(NAME, name, reads, text) [STRAIGHT_##NAME] = &&do_##name,
#include "rego/bytecode/leaf.def"
#undef X
	};
	const struct value *a;

	goto *labels[in->op];
#define X(NAME, name, reads, text) \
	do_##name: \
	in = run_##name(r, in); \
	goto *labels[in->op];
#define ENDS(NAME, name, reads, text)
#include "rego/bytecode/leaf.def"
#undef X
do_return:
	a = get(r, in->a);
	if (!value_defined(*a)) {
		in = slowly(r, in);
		goto *labels[in->op];
	}
	if (!value_is_flat(*a) && value_bulk(*a) > STRAIGHT_BULK_MAX)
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
straight_run_without_slots(const struct straight *straight, struct value input,
    struct arena *arena, struct value *ret)
{
	const struct ir_input *paths = straight->program->inputs.items;
	uint8_t *places = arena_hints(arena, ARENA_HINTS_EVAL) + CODE_PLACES - PATHS_MAX;
	struct value slots[VALUE_SLOTS];

	if (straight->n_slots > PATHS_MAX)
		return false;
	slots[VALUE_NO_SLOT] = input;
	for (size_t i = 0; i < straight->n_slots; i++) {
		size_t slot = straight->slots[i];
		const struct ir_input *path = &paths[slot - 1];

		slots[slot] = member(&slots[path->parent], &path->key, &places[i]);
		if (!value_defined(slots[slot]))
			slots[slot] = VALUE_MISSING;
	}
	return straight_run(straight, slots, arena, ret);
}
