/* What the C of `regent build -t c` and libregent share. Programs include
 * <regent/rego.h> instead: all of this may change with each version, and
 * regent_policy_from_compiled() refuses what was made for another one.
 *
 * A rule is a function that returns its value. Its variables are C variables, what
 * is small and plain it does by itself, and for all else it calls the library, which
 * knows the rule and its instruction by their numbers. Steps, depth and memory are
 * counted as where the library evaluates alone. */
#pragma once

#include <math.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <regent/version.h>

#if defined(__FINITE_MATH_ONLY__) && __FINITE_MATH_ONLY__
#error "policies need numbers that are none: compile without -ffast-math"
#endif

/* Where constants are operands, most of it is known to the compiler. */
#if defined(__GNUC__)
#define REGENT_INLINE static inline __attribute__((always_inline))
#define REGENT_SELDOM static __attribute__((cold, noinline, unused))
#define REGENT_MOSTLY(holds) __builtin_expect(holds, 1)
#define REGENT_EACH _Pragma("GCC unroll 32")
#else
#define REGENT_INLINE static inline
#define REGENT_EACH
#define REGENT_SELDOM static inline
#define REGENT_MOSTLY(holds) (holds)
#endif

/* What a value is; see enum value_tag in the library. */
enum {
	REGENT_CELL_NONE = 0,
	REGENT_CELL_FALSE = 2,
	REGENT_CELL_TRUE = 3,
	REGENT_CELL_INT = 4,
	REGENT_CELL_DIGITS = 5, /* any other number */
	REGENT_CELL_STRING = 6,
	REGENT_CELL_ARRAY = 7,
	REGENT_CELL_OBJECT = 8,
	REGENT_CELL_SET = 9,
	/* Results that are no values. */
	REGENT_CELL_HALT = 254, /* the evaluation ends */
	REGENT_CELL_AGAIN = 255, /* the library evaluates the rule instead */

	REGENT_CELL_DECIMAL = 2, /* flags of a number: i / 10^extent */

	REGENT_CELL_SMALL = 256, /* bytes of text that cost nothing to read */
	REGENT_CELL_FEW = 16, /* elements, likewise */
	REGENT_CELL_FLAT = 1 << 13, /* extent of a collection of scalars, plus its bulk */
	REGENT_MEMO = 64, /* results on a page */
	REGENT_LISTS = 8,
	REGENT_LISTS_FEW = 32,
};

/* A byte for the tag, one for flags, two for the extent and four for the length. They are
 * one number here, which compilers keep in one register. */
#if defined(__BYTE_ORDER__) && __BYTE_ORDER__ == __ORDER_BIG_ENDIAN__
enum { REGENT_TAG_AT = 56, REGENT_FLAGS_AT = 48, REGENT_EXTENT_AT = 32, REGENT_LEN_AT = 0 };
#else
enum { REGENT_TAG_AT = 0, REGENT_FLAGS_AT = 8, REGENT_EXTENT_AT = 16, REGENT_LEN_AT = 32 };
#endif
#define REGENT_HEAD(tag, flags, extent, len) \
	((uint64_t)(tag) << REGENT_TAG_AT | (uint64_t)(flags) << REGENT_FLAGS_AT | \
	    (uint64_t)(extent) << REGENT_EXTENT_AT | (uint64_t)(len) << REGENT_LEN_AT)
#define regent_tag(v) ((uint8_t)((v).head >> REGENT_TAG_AT))
#define regent_extent(v) ((uint16_t)((v).head >> REGENT_EXTENT_AT))
#define regent_len(v) ((uint32_t)((v).head >> REGENT_LEN_AT))

struct regent_cell {
	uint64_t head; /* see REGENT_HEAD() */
	union {
		int64_t i;
		const char *text;
		const struct regent_cell *items; /* key, value, key... */
	} of;
};

struct regent_page {
	uint64_t known; /* a bit for each */
	struct regent_cell values[REGENT_MEMO];
};

/* Which rules of many may hold. */
struct regent_lists {
	const void *at[REGENT_LISTS];
	uint32_t few[REGENT_LISTS_FEW];
};

/* Where values that are made go. */
struct regent_room {
	char *at, *end;
	size_t bytes, budget;
};

struct regent_calls;

/* An evaluation, as rules see it. */
struct regent_run {
	const struct regent_calls *calls;
	void *vm;
	uint32_t *steps; /* until the library looks at the limits */
	unsigned *depth, depth_max;
	uintptr_t stack_end;
	const struct regent_cell *input;
	const struct regent_cell *slots; /* of it: see regent_slot() */
	const struct regent_cell *fields; /* of an input that is an object */
	uint32_t n_fields;
	struct regent_room *room;
	uint8_t *places; /* where keys stood the last time */
	struct regent_page *const *const *memo; /* what rules came to */
};

typedef struct regent_cell regent_rule(struct regent_run *run,
    const struct regent_cell *args);

/* A rule that needs no evaluation around it. Below zero where *ret has its result; else the
 * number of the instruction at which the library goes on, with the `locals`. */
typedef int regent_straight(const struct regent_cell *slots,
    struct regent_cell *locals, struct regent_room *room, struct regent_cell *ret);

struct regent_calls {
	bool (*refuel)(struct regent_run *run);
	struct regent_cell (*get)(struct regent_run *run, struct regent_cell of,
	    struct regent_cell key, unsigned place);
	int (*order)(struct regent_cell a, struct regent_cell b);
	/* Any instruction of a rule, with its operands. */
	struct regent_cell (*step)(struct regent_run *run, unsigned rule,
	    unsigned at, const struct regent_cell *args);
	/* An array, or an object: key, value, key... */
	struct regent_cell (*make)(struct regent_run *run, bool object,
	    const struct regent_cell *args, unsigned n);
	struct regent_cell (*call)(struct regent_run *run, unsigned rule,
	    const struct regent_cell *args);
	struct regent_cell (*again)(struct regent_run *run, unsigned rule,
	    const struct regent_cell *args);
	void (*remember)(struct regent_run *run, unsigned rule,
	    struct regent_cell v);
	void (*choose)(struct regent_run *run, unsigned rule, unsigned at,
	    struct regent_cell v, struct regent_lists *ret);
	unsigned (*next)(struct regent_lists *lists);
};

struct regent_compiled {
	const char *version; /* that it was compiled for: always the first */
	const char *digest; /* of the rules, as they were written */
	const unsigned char *bundle;
	size_t bundle_len;
	regent_rule *const *rules; /* by number; NULL = the library has it */
	regent_straight *const *straights; /* likewise */
	size_t n_rules;
};

/* -- results -------------------------------------------------------------- */

/* What several roundings of a double come to, and more. */
#define REGENT_DOUBT 1e-14

#define REGENT_TAG(t) ((struct regent_cell){ REGENT_HEAD(t, 0, 0, 0), { 0 } })
/* A variable that need not be read. */
#define REGENT_LOCAL(name) \
	struct regent_cell name = REGENT_TAG(REGENT_CELL_NONE); \
	(void)name

REGENT_INLINE bool
regent_is_none(struct regent_cell v)
{
	return (uint8_t)(regent_tag(v) + 2) <= 2;
}

/* Goes on elsewhere where there is no value... */
#define REGENT_SOME(v, elsewhere) \
	do { \
		if (!REGENT_MOSTLY(!regent_is_none(v))) { \
			if (regent_tag(v) == REGENT_CELL_HALT) \
				return (v); \
			goto elsewhere; \
		} \
	} while (0)
/* ...or it is false. */
#define REGENT_HOLDS(v, elsewhere) \
	do { \
		REGENT_SOME(v, elsewhere); \
		if (regent_tag(v) == REGENT_CELL_FALSE) \
			goto elsewhere; \
	} while (0)
#define REGENT_DO(v) \
	do { \
		if (regent_tag(v) == REGENT_CELL_HALT) \
			return (v); \
	} while (0)

REGENT_INLINE struct regent_cell
regent_bool(bool b)
{
	return REGENT_TAG(b ? REGENT_CELL_TRUE : REGENT_CELL_FALSE);
}

REGENT_INLINE struct regent_cell
regent_int(int64_t i)
{
	struct regent_cell v = REGENT_TAG(REGENT_CELL_INT);

	v.of.i = i;
	return v;
}

/* -- values --------------------------------------------------------------- */

REGENT_INLINE bool
regent_is_small(struct regent_cell v)
{
	return regent_tag(v) < REGENT_CELL_ARRAY && regent_len(v) < REGENT_CELL_SMALL;
}

REGENT_INLINE bool
regent_is_short_text(struct regent_cell v)
{
	return (v.head & ~REGENT_HEAD(0, 0, 0, REGENT_CELL_SMALL - 1)) ==
	    REGENT_HEAD(REGENT_CELL_STRING, 0, 0, 0);
}

/* Is it an array or a set of a few elements? */
REGENT_INLINE bool
regent_is_few(struct regent_cell v)
{
	return regent_len(v) <= REGENT_CELL_FEW &&
	    (regent_tag(v) == REGENT_CELL_ARRAY || regent_tag(v) == REGENT_CELL_SET);
}

/* Is it a small scalar, or a collection of not many of those? */
REGENT_INLINE bool
regent_is_flat(struct regent_cell v)
{
	if (regent_tag(v) < REGENT_CELL_ARRAY)
		return regent_tag(v) != REGENT_CELL_NONE && regent_is_small(v);
	return (v.head & REGENT_HEAD(0, 0xff, 0, 0)) == 0 &&
	    regent_extent(v) < REGENT_CELL_FLAT + REGENT_CELL_SMALL;
}

REGENT_INLINE bool
regent_is_int(struct regent_cell v)
{
	return v.head == REGENT_HEAD(REGENT_CELL_INT, 0, 0, 0);
}

/* Is it a number that is i / 10^extent? Only the library knows the others. */
REGENT_INLINE bool
regent_is_counted(struct regent_cell v)
{
	return regent_is_int(v) ||
	    (v.head & REGENT_HEAD(0xff, 0xff, 0, 0)) ==
	    REGENT_HEAD(REGENT_CELL_DIGITS, REGENT_CELL_DECIMAL, 0, 0);
}

/* About such a number, to one part in 2^51. */
REGENT_INLINE double
regent_near(struct regent_cell v)
{
	static const double tenths[] = { 1e0, 1e-1, 1e-2, 1e-3, 1e-4, 1e-5,
		1e-6, 1e-7, 1e-8, 1e-9, 1e-10, 1e-11, 1e-12, 1e-13, 1e-14,
		1e-15, 1e-16, 1e-17, 1e-18, 1e-19 };

	return (double)v.of.i * tenths[regent_extent(v)];
}

/* Two numbers as integers of the same unit; false where they are others, or these would
 * not fit. */
REGENT_INLINE bool
regent_align(struct regent_cell a, struct regent_cell b, int64_t *ret_a,
    int64_t *ret_b)
{
	static const int64_t tens[] = { 1, 10, 100, 1000, 10000, 100000,
		1000000, 10000000 };
	const uint64_t half = UINT64_C(1) << 38;

	*ret_a = a.of.i;
	*ret_b = b.of.i;
	if (regent_is_int(a) && regent_is_int(b))
		return true;
	if (!regent_is_counted(a) || !regent_is_counted(b) ||
	    (regent_extent(a) | regent_extent(b)) >= sizeof(tens) / sizeof(*tens) ||
	    (((uint64_t)a.of.i + half) | ((uint64_t)b.of.i + half)) >= 2 * half)
		return false;
	*ret_a *= tens[regent_extent(b)];
	*ret_b *= tens[regent_extent(a)];
	return true;
}

REGENT_INLINE int
regent_order(struct regent_run *run, struct regent_cell a, struct regent_cell b)
{
	int64_t x, y;

	return regent_align(a, b, &x, &y) ? (x > y) - (x < y) :
					    run->calls->order(a, b);
}

REGENT_INLINE bool
regent_is_text(struct regent_cell v, struct regent_cell text)
{
	return v.head == text.head && regent_tag(text) == REGENT_CELL_STRING &&
	    (regent_len(text) == 0 || memcmp(v.of.text, text.of.text, regent_len(text)) == 0);
}

/* Is it one of so many constant strings? */
REGENT_INLINE bool
regent_is_among(struct regent_cell v, const struct regent_cell *texts, unsigned n)
{
	REGENT_EACH
	for (unsigned i = 0; i < n; i++)
		if (regent_is_text(v, texts[i]))
			return true;
	return false;
}

/* Of an array or a set. */
static inline bool
regent_has_text(struct regent_cell in, struct regent_cell text)
{
	for (uint32_t i = 0; i < regent_len(in); i++)
		if (regent_is_text(in.of.items[i], text))
			return true;
	return false;
}

/* Of two strings. */
REGENT_INLINE bool
regent_has_affix(bool last, struct regent_cell v, struct regent_cell affix)
{
	return regent_len(affix) <= regent_len(v) &&
	    (regent_len(affix) == 0 ||
		memcmp(v.of.text + (last ? regent_len(v) - regent_len(affix) : 0),
		    affix.of.text, regent_len(affix)) == 0);
}

/* Of small scalars. */
REGENT_INLINE bool
regent_is_same(struct regent_run *run, struct regent_cell a,
    struct regent_cell b)
{
	if (regent_tag(a) == REGENT_CELL_STRING || regent_tag(b) == REGENT_CELL_STRING)
		return regent_is_text(a, b);
	return regent_order(run, a, b) == 0;
}

/* What stands under the key among `n` pairs, if that is where it stood the last time. */
REGENT_INLINE const struct regent_cell *
regent_at(const struct regent_cell *pairs, uint32_t n, struct regent_cell key,
    size_t at)
{
	return at < n && regent_is_text(pairs[2 * at], key) ? &pairs[2 * at + 1] : NULL;
}

REGENT_SELDOM struct regent_cell
regent_search(struct regent_run *run, struct regent_cell of,
    struct regent_cell key, unsigned place)
{
	return run->calls->get(run, of, key, place);
}

REGENT_INLINE struct regent_cell
regent_get(struct regent_run *run, struct regent_cell of,
    struct regent_cell key, unsigned place)
{
	const struct regent_cell *found = regent_tag(of) != REGENT_CELL_OBJECT ? NULL :
	    regent_at(of.of.items, regent_len(of), key, run->places[place]);

	return found != NULL ? *found : run->calls->get(run, of, key, place);
}

/* What the reader of the input has found under a path; false where it has not. */
REGENT_INLINE bool
regent_slot(const struct regent_run *run, unsigned slot, struct regent_cell *ret)
{
	*ret = run->slots[slot];
	return regent_tag(*ret) != REGENT_CELL_NONE;
}

/* What the input has under a key, or else it goes on elsewhere. */
#define REGENT_FIELD(v, key, place, elsewhere) \
	do { \
		const struct regent_cell *found = regent_at(run->fields, \
		    run->n_fields, key, run->places[place]); \
\
		if (REGENT_MOSTLY(found != NULL)) { \
			(v) = *found; \
			break; \
		} \
		(v) = regent_search(run, *run->input, key, place); \
		if (regent_tag(v) == REGENT_CELL_NONE) \
			goto elsewhere; \
	} while (0)

/* An array, or an object: key, value, key..., with the keys in order. False where it is not
 * flat, or there is no room at hand. */
REGENT_INLINE bool
regent_make_flat(struct regent_room *room, bool object, const struct regent_cell *args,
    unsigned n, uint64_t bulk, struct regent_cell *ret)
{
	struct regent_cell *items = (struct regent_cell *)(void *)room->at;
	const size_t size = n * sizeof(*items);

	if (!REGENT_MOSTLY(bulk < REGENT_CELL_SMALL - 1 &&
		(size_t)(room->end - room->at) > size))
		return false;
	room->at += size;
	room->bytes += size;
	REGENT_EACH
	for (unsigned i = 0; i < n; i++)
		items[i] = args[i];
	ret->head = REGENT_HEAD(object ? REGENT_CELL_OBJECT : REGENT_CELL_ARRAY, 0,
	    REGENT_CELL_FLAT + bulk + 1, n >> object);
	ret->of.items = items;
	return true;
}

/* The same of any, within the budget. */
REGENT_INLINE struct regent_cell
regent_make(struct regent_run *run, bool object, const struct regent_cell *args,
    unsigned n, uint64_t bulk)
{
	struct regent_cell v;

	if (REGENT_MOSTLY(run->room->bytes + n * sizeof(v) <= run->room->budget) &&
	    regent_make_flat(run->room, object, args, n, bulk, &v))
		return v;
	return run->calls->make(run, object, args, n);
}

/* What an item adds to that `bulk`, besides one: too much, unless it is a scalar. */
REGENT_INLINE uint64_t
regent_more_bulk(struct regent_cell v)
{
	return REGENT_MOSTLY((uint8_t)(regent_tag(v) - 1) < REGENT_CELL_STRING) ?
	    regent_len(v) / sizeof(v) : REGENT_CELL_SMALL;
}

/* -- loops ---------------------------------------------------------------- */

static inline struct regent_cell
regent_key(struct regent_cell of, uint32_t i)
{
	return regent_tag(of) == REGENT_CELL_OBJECT ? of.of.items[(size_t)2 * i] :
	    regent_tag(of) == REGENT_CELL_ARRAY	    ? regent_int(i) :
					      of.of.items[i];
}

static inline struct regent_cell
regent_item(struct regent_cell of, uint32_t i)
{
	return of.of
	    .items[regent_tag(of) == REGENT_CELL_OBJECT ? (size_t)2 * i + 1 : i];
}

/* -- builtins: `rule` and `at` are for the library, which does what is not small -- */

REGENT_SELDOM struct regent_cell
regent_leave(struct regent_run *run, unsigned rule, unsigned at,
    struct regent_cell a, struct regent_cell b)
{
	const struct regent_cell args[] = { a, b };

	return run->calls->step(run, rule, at, args);
}

/* `orders`: bits for less, equal, greater. */
REGENT_INLINE bool
regent_is_in_order(unsigned orders, int64_t x, int64_t y)
{
	return ((orders & 1) != 0 && x < y) | ((orders & 2) != 0 && x == y) |
	    ((orders & 4) != 0 && x > y);
}

static inline struct regent_cell
regent_compare_any(struct regent_run *run, unsigned rule, unsigned at,
    unsigned orders, struct regent_cell a, struct regent_cell b)
{
	if (!regent_is_small(a) || !regent_is_small(b))
		return regent_leave(run, rule, at, a, b);
	return regent_bool(regent_is_in_order(orders, run->calls->order(a, b), 0));
}

REGENT_INLINE struct regent_cell
regent_compare(struct regent_run *run, unsigned rule, unsigned at,
    unsigned orders, struct regent_cell a, struct regent_cell b)
{
	int64_t x, y;

	if (REGENT_MOSTLY(regent_align(a, b, &x, &y)))
		return regent_bool(regent_is_in_order(orders, x, y));
	return regent_compare_any(run, rule, at, orders, a, b);
}

static inline struct regent_cell
regent_member(struct regent_run *run, unsigned rule, unsigned at,
    struct regent_cell v, struct regent_cell in)
{
	if (!regent_is_small(v) || !regent_is_few(in))
		return regent_leave(run, rule, at, v, in);
	for (uint32_t i = 0; i < regent_len(in); i++)
		if (regent_is_same(run, in.of.items[i], v))
			return regent_bool(true);
	return regent_bool(false);
}

REGENT_INLINE struct regent_cell
regent_affix(struct regent_run *run, unsigned rule, unsigned at, bool last,
    struct regent_cell v, struct regent_cell affix)
{
	if (!regent_is_short_text(v) || !regent_is_short_text(affix))
		return regent_leave(run, rule, at, v, affix);
	return regent_bool(regent_has_affix(last, v, affix));
}

static inline struct regent_cell
regent_equal(struct regent_run *run, unsigned rule, unsigned at,
    struct regent_cell a, struct regent_cell b)
{
	return regent_tag(a) < REGENT_CELL_ARRAY ? regent_bool(regent_is_same(run, a, b)) :
					   regent_leave(run, rule, at, a, b);
}

/* Adds, subtracts or multiplies; false for other operations, and for what are no integers
 * that are certain to fit. */
REGENT_INLINE bool
regent_sum(unsigned op, struct regent_cell a, struct regent_cell b, int64_t *ret)
{
	const uint64_t half = UINT64_C(1) << (op == 2 ? 31 : 62);

	if (op > 2 || !regent_is_int(a) || !regent_is_int(b) ||
	    (((uint64_t)a.of.i + half) | ((uint64_t)b.of.i + half)) >= 2 * half)
		return false;
	*ret = op == 0 ? a.of.i + b.of.i : op == 1 ? a.of.i - b.of.i : a.of.i * b.of.i;
	return true;
}

REGENT_INLINE struct regent_cell
regent_arith(struct regent_run *run, unsigned rule, unsigned at, unsigned op,
    struct regent_cell a, struct regent_cell b)
{
	int64_t x;

	if (regent_sum(op, a, b, &x))
		return regent_int(x);
	return run->calls->step(run, rule, at, (const struct regent_cell[]){ a, b });
}

/* Products and quotients that are only rounded or compared are no more than doubles,
 * where these tell enough. Such a factor; NaN where it is not above zero. */
REGENT_INLINE double
regent_factor(struct regent_cell v)
{
	return regent_is_counted(v) && v.of.i > 0 ? regent_near(v) : (double)NAN;
}

/* Of such a product. `how`: 1 up, 2 down, 3 to the nearest; false where that is not
 * certain. */
REGENT_INLINE bool
regent_round(unsigned how, double x, int64_t *ret)
{
	double rest;

	if (how == 3)
		x += 0.5;
	if (!(x < 1 / REGENT_DOUBT))
		return false;
	*ret = (int64_t)x;
	rest = x - (double)*ret;
	*ret += how == 1;
	return rest > REGENT_DOUBT * x && 1 - rest > REGENT_DOUBT * x;
}

/* Do two such products differ for certain? */
REGENT_INLINE bool
regent_apart(double a, double b)
{
	return (a > b ? a : b) * (1 - 2 * REGENT_DOUBT) > (a < b ? a : b) &&
	    a + b > 0;
}

static inline struct regent_cell
regent_is_type(unsigned first, unsigned last, struct regent_cell v)
{
	return regent_bool(regent_tag(v) >= first && regent_tag(v) <= last);
}

/* The least or the greatest; nothing where one is not small. */
static inline struct regent_cell
regent_extreme(struct regent_run *run, bool greatest,
    const struct regent_cell *items, unsigned n)
{
	struct regent_cell v = items[0];

	for (unsigned i = 0; i < n; i++) {
		int order;

		if (!regent_is_small(items[i]))
			return REGENT_TAG(REGENT_CELL_NONE);
		order = i == 0 ? 0 : regent_order(run, items[i], v);
		if (greatest ? order >= 0 : order <= 0)
			v = items[i];
	}
	return v;
}

REGENT_INLINE int64_t
regent_extreme_int(bool greatest, int64_t a, int64_t b)
{
	return (greatest ? b > a : b < a) ? b : a;
}

/* The same of two. */
REGENT_INLINE struct regent_cell
regent_either(struct regent_run *run, bool greatest, struct regent_cell a,
    struct regent_cell b)
{
	int64_t x, y;

	if (REGENT_MOSTLY(regent_align(a, b, &x, &y)))
		return (greatest ? y >= x : y <= x) ? b : a;
	return regent_extreme(run, greatest,
	    (const struct regent_cell[]){ a, b }, 2);
}

/* -- rules ---------------------------------------------------------------- */

/* False = the evaluation ends. */
static inline bool
regent_steps(struct regent_run *run, uint32_t n)
{
	if (n >= *run->steps)
		return run->calls->refuel(run);
	*run->steps -= n;
	return true;
}

/* May one more rule begin here? Else the library begins it, or says why not. */
static inline bool
regent_has_room(const struct regent_run *run)
{
	char here;

	return *run->depth < run->depth_max &&
	    (uintptr_t)&here > run->stack_end;
}

static inline struct regent_cell
regent_begin(struct regent_run *run, unsigned rule, uint32_t steps,
    regent_rule *fn, const struct regent_cell *args)
{
	struct regent_cell v;

	if (!regent_steps(run, steps))
		return REGENT_TAG(REGENT_CELL_HALT);
	++*run->depth;
	v = fn(run, args);
	--*run->depth;
	return regent_tag(v) == REGENT_CELL_AGAIN ? run->calls->again(run, rule, args) :
					    v;
}

/* A function that is brief. */
static inline struct regent_cell
regent_call(struct regent_run *run, unsigned rule, uint32_t steps,
    regent_rule *fn, const struct regent_cell *args)
{
	return regent_has_room(run) ? regent_begin(run, rule, steps, fn, args) :
				      run->calls->call(run, rule, args);
}

/* A rule without arguments, which is evaluated once. */
static inline struct regent_cell
regent_value_of(struct regent_run *run, unsigned rule, uint32_t steps,
    regent_rule *fn)
{
	struct regent_page *const *pages = *run->memo;
	struct regent_page *page = pages == NULL ? NULL :
						   pages[rule / REGENT_MEMO];
	const uint64_t bit = UINT64_C(1) << rule % REGENT_MEMO;
	struct regent_cell v;

	if (page != NULL && (page->known & bit) != 0)
		return page->values[rule % REGENT_MEMO];
	if (!regent_has_room(run))
		return run->calls->call(run, rule, NULL);
	v = regent_begin(run, rule, steps, fn, NULL);
	if (regent_tag(v) == REGENT_CELL_HALT)
		return v;
	if (page == NULL) {
		run->calls->remember(run, rule, v);
		return v;
	}
	page->values[rule % REGENT_MEMO] = v;
	page->known |= bit;
	return v;
}
