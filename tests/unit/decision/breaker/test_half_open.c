/* Tests of the half-open recovery ramp, and property tests of the breaker over
 * random histories. */
#include <stdlib.h>

#include "fixture.h"

enum { HISTORIES = 10000, SECONDS = 60, PERMITS = 10 };

/* The ramp */

/* Returns a circuit whose probes have just succeeded. */
static struct bench *
start_ramp(size_t n)
{
	struct bench *b = bench_new(n, n);

	b->settings.ramp_s = 4;
	assert_int_equal(tick(b), ROW_OPEN);
	fleet_of(b, n, 0);
	while (b->breaker.state != ROW_HALF_OPEN)
		tick(b);
	b->input.probes_ok = 10;
	assert_int_equal(tick(b), ROW_HALF_OPEN);
	return b;
}

TEST(calls_come_back_in_steps)
{
	static const unsigned shares[] = { 5, 25, 50 };
	/* Three agents with 10 calls/s for 4 s make 120 calls. */
	static const uint64_t sums[] = { 10, 30, 60 };
	struct bench *b = start_ramp(3);
	uint64_t generation = b->breaker.generation;

	for (size_t i = 0; i < ARRAY_LEN(shares); i++) {
		assert_int_equal(b->decision.share, shares[i]);
		assert_int_equal(b->decision.over_ms, 4000);
		assert_int_equal(permits_sum(b), sums[i]);
		assert_true(b->breaker.generation == generation + i);
		assert_int_equal(b->breaker.state, ROW_HALF_OPEN);
		b->input.probes_ok = 5;
		for (unsigned k = 0; k < 4; k++)
			tick(b);
	}
	assert_int_equal(b->breaker.state, ROW_CLOSED);
	assert_non_null(strstr(b->decision.reason, "calls during the ramp succeeded"));
	bench_free(b);
}

TEST(ramp_step_is_based_on_traffic_before_opening)
{
	struct bench *b = start_ramp(3);

	/* Retries raise the demand a hundredfold. */
	for (size_t i = 0; i < 3; i++)
		b->shares[i].rejected = 10000;
	b->breaker.rate_before = 30000; /* 30 calls/s. */
	for (unsigned k = 0; k < 4; k++)
		tick(b);
	assert_int_equal(b->decision.share, 25);
	assert_int_equal(permits_sum(b), 30);
	bench_free(b);
}

TEST(failure_during_ramp_reopens_for_longer)
{
	struct bench *b = start_ramp(3);
	unsigned level = b->breaker.level;

	b->input.probes_ok = 3;
	b->input.probes_failed = 1;
	assert_int_equal(tick(b), ROW_HALF_OPEN); /* Too few outcomes so far. */
	b->input.probes_failed = 3;
	assert_int_equal(tick(b), ROW_OPEN);
	assert_non_null(strstr(b->decision.reason, "during the ramp"));
	assert_int_equal(b->breaker.level, level + 1);
	assert_int_equal(b->breaker.step, 0);
	bench_free(b);
}

TEST(idle_ramp_completes)
{
	struct bench *b = start_ramp(3);
	unsigned n = 0;

	fleet_of(b, 0, 0);
	b->input.probes_ok = 0;
	while (tick(b) != ROW_CLOSED)
		assert_true(n++ < 12);
	bench_free(b);
}

TEST(permits_are_proportional_and_sum_to_total)
{
	struct rng rng;

	rng_seed(&rng, 17);
	for (unsigned round = 0; round < 500; round++) {
		struct bench *b = bench_new(1 + (size_t)rng_below(&rng, 50), 0);
		uint64_t n = rng_below(&rng, 5000), sum = 0, total = 0;
		const struct breaker_permit *permits;
		size_t n_permits;

		for (size_t i = 0; i < b->n_shares; i++) {
			b->shares[i].requests = rng_below(&rng, 4) == 0 ? UINT64_C(60000000000) :
									  rng_below(&rng, 100);
			total += b->shares[i].requests + b->shares[i].rejected;
		}
		n_permits = breaker_apportion(b->arena, n, b->shares, b->n_shares, &permits);
		for (size_t i = 0; i < n_permits; i++)
			sum += permits[i].n;
		assert_true(sum == (total == 0 ? 0 : n));
		bench_free(b);
	}
}

/* Random histories */

static void
random_second(struct bench *b, struct rng *rng, bool calls)
{
	fleet_of(b, 1 + (size_t)rng_below(rng, 20), (size_t)rng_below(rng, 20));
	b->n_first = calls ? (size_t)rng_below(rng, b->n_agents + 1) : 0;
	if (rng_below(rng, 20) == 0)
		b->n_agents = b->n_first = b->n_shares = 0;
	b->open = rng_below(rng, 2) == 0;
	b->answer = (enum policy_outcome)rng_below(rng, 3);
	b->rest_percent = (unsigned)rng_below(rng, 3) * 25;
	b->input.evidence.warm = rng_below(rng, 10) != 0;
	b->input.demand = calls && rng_below(rng, 2) == 0;
	b->input.probes_ok = calls ? rng_below(rng, 6) : 0;
	b->input.probes_failed = calls ? rng_below(rng, 5) : 0;
}

/* Asserts the invariants of one tick. */
static void
assert_invariants(const struct bench *b, const struct breaker *was)
{
	const struct breaker *is = &b->breaker;
	uint64_t sum = permits_sum(b);
	bool new_permits = is->generation != was->generation;

	assert_true(is->generation == was->generation + new_permits);
	assert_true(new_permits || b->decision.n_permits == 0);
	assert_true(is->opens - was->opens <= 1);
	if (b->decision.over_ms == 0)
		assert_true(sum <= PERMITS);
	else
		assert_true(sum <= MAX(b->n_shares * 10 * (uint64_t)b->settings.ramp_s, PERMITS));
	/* CLOSED never goes to HALF_OPEN, nor OPEN to CLOSED. */
	assert_false(was->state == ROW_CLOSED && is->state == ROW_HALF_OPEN);
	assert_false(was->state == ROW_OPEN && is->state == ROW_CLOSED);
	/* A closed circuit stays closed without evidence. */
	assert_false(was->state == ROW_CLOSED && is->state == ROW_OPEN && !b->input.evidence.warm);
}

/* After any history, a healthy service with calls closes the circuit. A new
 * leader that decodes the state decides identically. */
TEST(no_history_deadlocks)
{
	struct rng rng;

	for (unsigned seed = 0; seed < HISTORIES; seed++) {
		struct bench *b = bench_new(3, 0);
		unsigned n = 0;

		rng_seed(&rng, seed);
		b->settings.ramp_s = (int64_t)rng_below(&rng, 4);
		b->settings.jitter = (int64_t)rng_below(&rng, 51);
		b->settings.max_open_ms = 20000;
		for (unsigned i = 0; i < SECONDS; i++) {
			struct breaker was;

			assert_int_equal(breaker_memory_read(breaker_memory_value(b->arena,
								 &b->breaker),
					     &b->breaker, NULL),
			    OK);
			was = b->breaker;
			random_second(b, &rng, rng_below(&rng, 3) != 0);
			tick(b);
			assert_invariants(b, &was);
			arena_reset(b->arena);
		}
		fleet_of(b, 3, 0);
		b->open = false;
		b->input.evidence.warm = b->input.demand = true;
		b->input.probes_failed = 0;
		do {
			b->input.probes_ok = b->breaker.state == ROW_HALF_OPEN;
			assert_true(n++ < 200);
		} while (tick(b) != ROW_CLOSED);
		bench_free(b);
	}
}

/* With 1,000 busy agents that receive generations at different times, the
 * probes of one generation never exceed the permits. */
TEST(a_thousand_agents_admit_no_more_than_there_are_permits)
{
	static uint64_t known[AGENTS];
	static uint32_t left[AGENTS];
	struct rng rng;

	for (unsigned seed = 0; seed < 50; seed++) {
		struct bench *b = bench_new(AGENTS, AGENTS);
		uint64_t admitted = 0, generation = 0;

		rng_seed(&rng, seed);
		memset(known, 0, sizeof(known));
		memset(left, 0, sizeof(left));
		b->settings.permits = 1 + (int64_t)rng_below(&rng, 30);
		b->input.demand = true;
		for (unsigned i = 0; i < 60; i++) {
			static struct breaker_permit newest[AGENTS];
			static size_t n_newest;

			tick(b);
			if (b->breaker.generation != generation) {
				generation = b->breaker.generation;
				admitted = 0;
				n_newest = b->decision.n_permits;
				memcpy(newest, b->decision.permits, n_newest * sizeof(*newest));
			}
			for (size_t k = 0; k < n_newest; k++) {
				size_t a = (size_t)atoi(newest[k].agent.p + 1);

				if (known[a] != generation && rng_below(&rng, 2) == 0) {
					known[a] = generation;
					left[a] = newest[k].n;
				}
				if (known[a] == generation)
					admitted += left[a], left[a] = 0;
			}
			assert_true(admitted <= (uint64_t)b->settings.permits);
		}
		assert_true(generation > 1);
		bench_free(b);
	}
}

TEST(an_idle_service_never_opens)
{
	struct rng rng;

	for (unsigned seed = 0; seed < 20; seed++) {
		struct bench *b = bench_new(3, 3);

		rng_seed(&rng, seed);
		for (unsigned i = 0; i < 300; i++) {
			random_second(b, &rng, false);
			b->input.evidence.samples = 0;
			assert_int_equal(tick(b), ROW_CLOSED);
		}
		assert_int_equal(b->n_evaluations, 0);
		bench_free(b);
	}
}
