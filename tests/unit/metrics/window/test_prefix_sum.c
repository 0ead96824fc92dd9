/* Tests the prefix sum ring against brute-force sums. */
#include "metrics/window/prefix_sum.h"
#include "unit/harness.h"

enum { STEPS = 4000 };

static uint64_t
span(const struct prefix *ring, int64_t from, int64_t to)
{
	uint64_t sums[3] = { 0 };

	prefix_sums(ring, from, to, sums);
	assert_int_equal(sums[1], 0);
	return sums[2];
}

/* The first column has another width, and the second none. */
static void
add(struct prefix *ring, int64_t step, uint64_t n)
{
	prefix_add(ring, step, (uint64_t[]){ n % 1000, 0, n });
}

/* Covers jumps, late steps, replaced steps, wraparound at every width, and resizing. */
TEST(spans_equal_brute_force)
{
	static uint64_t all[STEPS + 200];
	struct prefix ring = { 0 };
	struct rng rng;
	int64_t head = 1, kept = 1;
	uint64_t seed;

	for (seed = 0; seed < 64; seed++) {
		memset(all, 0, sizeof(all));
		rng_seed(&rng, seed);
		prefix_init(&ring, 1 + (uint32_t)rng_below(&rng, 40), 3);
		head = kept = 1;
		while (head < STEPS) {
			int64_t late = (int64_t)rng_below(&rng, 9);
			int64_t step = MAX(head - late, 1), from, to, s;
			uint64_t n = rng_u64(&rng) >> seed, sum = 0;

			if (rng_below(&rng, 3) == 0)
				step = head += (int64_t)rng_below(&rng, 90);
			/* Only steps within the ring are counted. */
			if (step > head - (int64_t)ring.cap)
				all[step] += n;
			add(&ring, step, n);
			if (prefix_has(&ring, step) && rng_below(&rng, 4) == 0)
				prefix_set(&ring, step, (uint64_t[]){ 1, 0, all[step] = n / 3 });
			head = ring.head;
			if (rng_below(&rng, 20) == 0) {
				kept = MAX(kept, head - (int64_t)ring.cap + 1);
				prefix_resize(&ring, 1 + (uint32_t)rng_below(&rng, 40));
			}
			from = MAX(MAX(kept, head - (int64_t)ring.cap + 1), 1);
			from += (int64_t)rng_below(&rng, 5);
			to = from + (int64_t)rng_below(&rng, 60);
			for (s = from; s < to; s++)
				sum += all[s];
			assert_int_equal(span(&ring, from, to), sum);
		}
		prefix_fini(&ring);
	}
}

TEST(columns_are_as_wide_as_their_totals)
{
	struct prefix ring;

	prefix_init(&ring, 99, 3);
	for (int64_t step = 1; step < STEPS; step++)
		add(&ring, step, 2000);
	assert_int_equal(prefix_bytes(&ring), 100 * 3);
	assert_int_equal(span(&ring, 1, STEPS), 99 * 2000);
	prefix_fini(&ring);
}

TEST(empty_ring_sums_to_zero)
{
	struct prefix ring;

	prefix_init(&ring, 3, 3);
	assert_false(prefix_has(&ring, 0));
	assert_false(prefix_has(&ring, 1));
	assert_int_equal(span(&ring, 1, 1000), 0);
	prefix_resize(&ring, 7);
	assert_int_equal(span(&ring, 1, 1000), 0);
	add(&ring, 5, 2);
	assert_int_equal(span(&ring, 5, 6), 2);
	assert_int_equal(span(&ring, 6, 1000), 0);
	assert_int_equal(span(&ring, 1, 1000), 2);
	prefix_fini(&ring);
	prefix_fini(&ring); /* A second call is harmless. */
}
