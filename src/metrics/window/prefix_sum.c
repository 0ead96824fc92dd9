/* Ring buffer of prefix sums, for constant-time range sums. A step is a packed row of
 * little-endian integers. Each is accessed as eight bytes under a mask. */
#include "metrics/window/prefix_sum.h"

#include <assert.h>

enum { WIDTH_BITS = 4, WIDTH_MASK = (1 << WIDTH_BITS) - 1 };

static const uint64_t masks[] = { 0, 0xff, 0xffff, 0xffffff, 0xffffffff, 0xffffffffff,
	0xffffffffffff, 0xffffffffffffff, UINT64_MAX };

#if __BYTE_ORDER__ == __ORDER_BIG_ENDIAN__
#define LITTLE_ENDIAN_64(n) __builtin_bswap64(n)
#else
#define LITTLE_ENDIAN_64(n) (n)
#endif

static inline uint64_t
load(const unsigned char *p)
{
	uint64_t n;

	memcpy(&n, p, sizeof(n));
	return LITTLE_ENDIAN_64(n);
}

/* Adds one number to each column of a row, modulo its width. */
static void
row_add(unsigned char *row, uint64_t widths, const uint64_t *numbers)
{
	for (; widths != 0; row += widths & WIDTH_MASK, widths >>= WIDTH_BITS, numbers++) {
		uint64_t mask = masks[widths & WIDTH_MASK], n;

		if (*numbers == 0)
			continue;
		n = load(row);
		n = LITTLE_ENDIAN_64((n & ~mask) | ((n + *numbers) & mask));
		memcpy(row, &n, sizeof(n));
	}
}

static unsigned char *
item(const struct prefix *prefix, size_t i)
{
	return prefix->items + i * prefix->size;
}

/* Returns the sums up to and including `step`, clamped to the ring's range. It avoids a
 * modulo because it dominates reads of windows with many agents. */
static inline unsigned char *
row_at(const struct prefix *prefix, int64_t step)
{
	int64_t back = MAX(prefix->head - step, 0);

	if (back >= prefix->cap || step <= 0)
		return item(prefix, prefix->cap);
	return item(prefix, (size_t)(prefix->at - back + (back > prefix->at ? prefix->cap : 0)));
}

void
prefix_init(struct prefix *prefix, uint32_t cap, size_t n_columns)
{
	assert(cap > 0 && cap <= UINT16_MAX);
	assert(n_columns <= PREFIX_COLUMNS_MAX);
	*prefix = (struct prefix){ .cap = (uint16_t)cap, .n_columns = (uint8_t)n_columns };
}

void
prefix_fini(struct prefix *prefix)
{
	mem_free(prefix->items);
	*prefix = (struct prefix){ 0 };
}

bool
prefix_has(const struct prefix *prefix, int64_t step)
{
	return prefix->head != 0 && step <= prefix->head &&
	    step > prefix->head - (int64_t)prefix->cap && step > 0;
}

void
prefix_sums(const struct prefix *prefix, int64_t from, int64_t to, uint64_t *ret_sums)
{
	const unsigned char *last, *before;
	size_t offset = 0;

	if (from >= to || prefix->size == 0)
		return;
	last = row_at(prefix, to - 1);
	before = row_at(prefix, from - 1);
	for (uint64_t widths = prefix->widths; widths != 0; widths >>= WIDTH_BITS) {
		size_t width = widths & WIDTH_MASK;

		*ret_sums++ = (load(last + offset) - load(before + offset)) & masks[width];
		offset += width;
	}
}

void
prefix_advance(struct prefix *prefix, int64_t step)
{
	assert(step > 0 && prefix->cap > 0);
	if (prefix->size != 0 && step - prefix->head > prefix->cap)
		memset(prefix->items, 0, prefix_bytes(prefix));
	if (prefix->size == 0 || step - prefix->head > prefix->cap)
		prefix->head = MAX(prefix->head, step);
	for (; prefix->head < step; prefix->head++) {
		const unsigned char *newest = item(prefix, prefix->at);
		unsigned char *next;

		prefix->at = (uint16_t)(prefix->at + 1 == prefix->cap ? 0 : prefix->at + 1);
		next = item(prefix, prefix->at);

		/* Evict the oldest step. */
		memcpy(item(prefix, prefix->cap), next, prefix->size);
		if (next != newest)
			memcpy(next, newest, prefix->size);
	}
}

/* Copies the steps to a ring of another capacity or with wider columns. */
static void
reallocate(struct prefix *prefix, uint32_t cap, uint64_t widths)
{
	int64_t first = MAX(prefix->head - (int64_t)cap + 1, 1);
	struct prefix to;

	prefix_init(&to, cap, prefix->n_columns);
	to.head = prefix->head;
	to.widths = widths;
	for (; widths != 0; widths >>= WIDTH_BITS)
		to.size = (uint8_t)(to.size + (widths & WIDTH_MASK));
	if (to.size != 0) /* The padding allows eight-byte access to the last column. */
		to.items = mem_zalloc(prefix_bytes(&to) + sizeof(uint64_t));
	for (int64_t step = first; prefix->size != 0 && step <= to.head; step++) {
		uint64_t sums[PREFIX_COLUMNS_MAX] = { 0 };

		prefix_sums(prefix, first, step + 1, sums);
		row_add(row_at(&to, step), to.widths, sums);
	}
	mem_free(prefix->items);
	*prefix = to;
}

void
prefix_resize(struct prefix *prefix, uint32_t cap)
{
	if (cap != prefix->cap)
		reallocate(prefix, cap, prefix->widths);
}

/* Widens the columns whose totals would not fit with `numbers` added. */
static void
make_room(struct prefix *prefix, const uint64_t *numbers)
{
	uint64_t totals[PREFIX_COLUMNS_MAX] = { 0 }, widths = prefix->widths;

	prefix_sums(prefix, 1, prefix->head + 1, totals);
	for (size_t i = 0; i < prefix->n_columns; i++) {
		uint64_t total = totals[i] + MIN(numbers[i], UINT64_MAX - totals[i]);

		while (total > masks[widths >> (i * WIDTH_BITS) & WIDTH_MASK])
			widths += UINT64_C(1) << (i * WIDTH_BITS);
	}
	if (widths != prefix->widths)
		reallocate(prefix, prefix->cap, widths);
}

/* Adds to a step and, because these are prefix sums, to all later steps. */
static void
add_from(struct prefix *prefix, int64_t step, const uint64_t *numbers)
{
	for (; prefix->size != 0 && step <= prefix->head; step++)
		row_add(row_at(prefix, step), prefix->widths, numbers);
}

void
prefix_add(struct prefix *prefix, int64_t step, const uint64_t *numbers)
{
	prefix_advance(prefix, step);
	if (!prefix_has(prefix, step))
		return;
	make_room(prefix, numbers);
	add_from(prefix, step, numbers);
}

void
prefix_set(struct prefix *prefix, int64_t step, const uint64_t *numbers)
{
	uint64_t old[PREFIX_COLUMNS_MAX] = { 0 };

	prefix_sums(prefix, step, step + 1, old);
	for (size_t i = 0; i < prefix->n_columns; i++)
		old[i] = -old[i];
	if (prefix_has(prefix, step))
		add_from(prefix, step, old);
	prefix_add(prefix, step, numbers);
}
