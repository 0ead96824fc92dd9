/* Closed-loop test with slow-starting replicas, varying load and three
 * controllers.
 *
 * All controllers receive the same buckets in different orders. The decisions
 * must not depend on which one is the leader, or on how often that changes. */
#include "fixture.h"

#include <math.h>
#include <stdio.h>
#include <stdlib.h>

enum {
	CONTROLLERS = 3,
	AGENTS = 4,
	STEP_S = 10, /* The scaling interval; circuits tick every second. */
	START_S = 30, /* Startup time of a replica. */
	STEPS = 90,
	MAX_REPLICAS = 20,
};

#define TARGET_KEY "eu/production/deployment/web"
#define CIRCUIT_KEY "eu/production/circuit/payments"

static const char source[] =
    "package scaling\n"
    "desired_replicas := ceil(input.metrics.request_rate / 50)\n"
    "reasons contains sprintf(\"%v calls/s, cpu %v\", [input.metrics.request_rate, "
    "input.metrics.cpu_avg])\n";
static const char breaker_source[] = "package circuit_breaker\n"
				     "open if input.metrics.error_rate >= 0.2\n"
				     "else := false if input.metrics.error_rate\n";

struct loop {
	struct fixture target, circuit; /* Only one fixture's policy and rows are used. */
	struct window_store *fleets[CONTROLLERS];
	struct rng load, orders[CONTROLLERS], kills;
	bool killing;
	unsigned leader;
	uint64_t seq[AGENTS];
	uint32_t desired[STEPS + 1]; /* After each step. */
	struct buf rows; /* All decisions. */
};

static void
loop_init(struct loop *l, uint64_t seed, bool killing)
{
	int i;

	*l = (struct loop){ .killing = killing };
	fixture_init(&l->target, source,
	    "{\"regent\": {\"targets\": {\"*\": {\"scale_up\": {\"replicas\": 4, \"percent\": "
	    "100}}}}}",
	    "{\"key\": \"" TARGET_KEY "\","
	    " \"desired\": 4, \"spec\": {\"min\": 2, \"max\": 20}}");
	fixture_init(&l->circuit, breaker_source, "{}",
	    "{\"key\": \"" CIRCUIT_KEY "\", \"state\": \"closed\", \"mode\": \"auto\","
	    " \"since\": 1600000000000000000, \"spec\": {}}");
	l->circuit.tick.period_ns = NS_PER_S;
	for (i = 0; i < CONTROLLERS; i++) {
		l->fleets[i] = window_store_new();
		rng_seed(&l->orders[i], seed * 10 + (uint64_t)i);
	}
	rng_seed(&l->load, seed);
	rng_seed(&l->kills, seed + 1);
}

static void
loop_fini(struct loop *l)
{
	int i;

	for (i = 0; i < CONTROLLERS; i++)
		window_store_free(l->fleets[i]);
	fixture_fini(&l->target);
	fixture_fini(&l->circuit);
	buf_fini(&l->rows);
}

/* Load */

struct bucket_pair {
	struct metric_bucket buckets[2];
	struct hist_pair latency;
};

static void
bucket_fill(struct loop *l, struct bucket_pair *pair, int64_t second, double rate, bool broken)
{
	uint64_t calls = (uint64_t)(rate / AGENTS) +
	    rng_below(&l->load, 1 + (uint64_t)(rate / AGENTS / 5));
	bool half_open = strcmp(fixture_text(&l->circuit, l->circuit.row, "state"), "half_open") ==
	    0;
	struct metric_bucket *web = &pair->buckets[0];
	struct metric_bucket *pay = &pair->buckets[1];
	/* All calls fail, or only some. */
	uint64_t failing = second / 100 % 2 == 0 ? calls : calls / 4;

	pair->latency = (struct hist_pair){ (uint16_t)(400 + rng_below(&l->load, 200)),
		(uint32_t)calls + 1 };
	*web = (struct metric_bucket){ .key = STR(TARGET_KEY),
		.start_s = second,
		.sums = { .requests = calls, .cpu_sum = rng_double(&l->load), .cpu_n = 1 },
		.latency = &pair->latency,
		.n_latency = 1 };
	*pay = (struct metric_bucket){ .key = STR(CIRCUIT_KEY),
		.start_s = second,
		.sums = { .requests = calls, .errors = broken ? failing : 0, .rejected = 3 } };
	if (!half_open)
		return;
	pay->probe_generation = (uint64_t)fixture_int(l->circuit.row, "generation");
	pay->probes_failed = broken ? 3 : 0;
	pay->probes_ok = broken ? 0 : 3;
}

/* Delivers one second of reports to each controller in a different order. */
static void
report_second(struct loop *l, int64_t second, double rate, bool broken)
{
	struct bucket_pair pairs[AGENTS];
	unsigned a, i;

	for (a = 0; a < AGENTS; a++) {
		bucket_fill(l, &pairs[a], second, rate, broken);
		l->seq[a]++;
	}
	for (i = 0; i < CONTROLLERS; i++) {
		unsigned first = (unsigned)rng_below(&l->orders[i], AGENTS);

		for (a = 0; a < AGENTS; a++) {
			unsigned at = (first + a) % AGENTS;
			char name[8];
			struct metric_report report = { .epoch = 1,
				.seq = l->seq[at],
				.buckets = pairs[at].buckets,
				.n_buckets = 2 };

			(void)snprintf(name, sizeof(name), "a%u", at);
			report.agent = str_from_c(name);
			assert_int_equal(window_store_add(l->fleets[i], &report, second + 1),
			    WINDOW_ACCEPTED);
		}
	}
}

/* Decisions */

static void
decide(struct loop *l, struct fixture *w, bool circuit)
{
	struct value row;

	if (l->killing && rng_below(&l->kills, 4) == 0)
		l->leader = (unsigned)rng_below(&l->kills, CONTROLLERS);
	w->tick.windows = l->fleets[l->leader];
	row = circuit ? fixture_circuit(w) : fixture_target(w);
	if (value_defined(row))
		value_to_msgpack(row, &l->rows);
}

static void
step(struct loop *l, unsigned i, double rate, bool broken)
{
	struct pipeline_observed observed = { .known = true, .at_ns = l->target.tick.tick_ns };
	int64_t second = fixture_now(&l->target) - STEP_S;
	int k;

	for (k = 0; k < STEP_S; k++) {
		l->circuit.tick.tick_ns = (second + k + 1) * NS_PER_S;
		report_second(l, second + k, rate, broken);
		decide(l, &l->circuit, true);
	}
	/* Replicas appear START_S after the decision. */
	observed.replicas = l->desired[i < START_S / STEP_S ? 0 : i - START_S / STEP_S];
	l->target.observed = observed;
	decide(l, &l->target, false);
	l->desired[i + 1] = (uint32_t)fixture_int(l->target.row, "desired");
}

static void
run(struct loop *l)
{
	bool broken = false;
	unsigned i;

	l->desired[0] = 4;
	for (i = 0; i < STEPS; i++) {
		double wave = 250 + 200 * sin(i / 12.0);

		if (rng_below(&l->load, 10) == 0)
			broken = !broken;
		step(l, i, wave + (double)rng_below(&l->load, 100), broken);
	}
}

/* Tests */

TEST(leader_changes_do_not_alter_decisions)
{
	/* contrib/bench sets a higher count. */
	const char *more = getenv("LOOP_SEEDS");
	uint64_t seeds = more != NULL ? strtoull(more, NULL, 10) : 12;
	size_t opens = 0;

	for (uint64_t seed = 1; seed <= seeds; seed++) {
		struct loop calm, killed;

		loop_init(&calm, seed, false);
		loop_init(&killed, seed, true);
		run(&calm);
		run(&killed);
		opens += (size_t)fixture_int(calm.circuit.row, "opens");
		if (calm.rows.len != killed.rows.len ||
		    memcmp(calm.rows.data, killed.rows.data, calm.rows.len) != 0)
			fail_msg("seed %llu: leaders disagree", (unsigned long long)seed);
		loop_fini(&calm);
		loop_fini(&killed);
	}
	/* The histories must contain decisions. */
	assert_true(opens > seeds);
}

TEST(bounds_and_rates_hold_in_every_history)
{
	enum { SEEDS = 10 };

	for (uint64_t seed = 1; seed <= SEEDS; seed++) {
		struct loop l;
		unsigned i, changes = 0;

		loop_init(&l, seed, true);
		run(&l);
		for (i = 1; i <= STEPS; i++) {
			uint32_t was = l.desired[i - 1], is = l.desired[i];

			assert_in_range(is, 2, MAX_REPLICAS);
			changes += is != was;
			/* The rate limit period is a multiple of the tick interval. */
			if (is > was)
				assert_true(is <= was + MAX(4, was));
		}
		assert_in_range(changes, 3, STEPS / 2);
		loop_fini(&l);
	}
}

TEST(steady_load_ends_at_the_right_number)
{
	struct loop l;
	unsigned i;
	double rate = 470;

	loop_init(&l, 5, false);
	l.desired[0] = 4;
	for (i = 0; i < STEPS; i++) {
		/* The load halves midway, which is not a sudden drop. */
		if (i == STEPS / 2)
			rate = 210;
		step(&l, i, rate, false);
		if (i == STEPS / 2)
			assert_in_range(l.desired[i + 1], 10, 12);
	}
	assert_in_range(l.desired[STEPS], 4, 5);
	loop_fini(&l);
}
