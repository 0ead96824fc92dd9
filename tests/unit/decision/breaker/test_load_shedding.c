/* Tests of the controllers' adaptive strategy against a simple queueing model of a service,
 * second by second. */
#include "unit/decision/breaker/fixture.h"

#include <math.h>

enum {
	LAG_S = 3, /* Delay from a tick until its decision applies. */
	WAITS_S = 3, /* Maximum queued work. */
};

struct loop {
	struct bench *b;
	double wanted, capacity; /* Calls per second. */
	double fails, slow; /* Ratios that are independent of load. */
	double queue; /* Queued calls. */
	bool deaf; /* Clients ignore the circuit. */
	double shares[LAG_S + 1]; /* Decisions in flight; the oldest is last. */
	double good, let; /* Totals. */
	unsigned decisions, seconds;
};

static struct loop
loop_new(void)
{
	struct loop loop = { .b = bench_new(1, 0), .wanted = 300, .capacity = 350 };

	loop.b->rest_percent = 10;
	loop.b->settings.ramp_s = -1;
	loop.b->settings.max_open_ms = 0;
	loop.b->breaker.since_ns = loop.b->input.tick_ns;
	for (size_t i = 0; i < ARRAY_LEN(loop.shares); i++)
		loop.shares[i] = 1;
	return loop;
}

/* Serves one second of calls. Calls that queue for a second or more time out. */
static struct metric_flow
serve(struct loop *loop)
{
	double share = loop->deaf ? 1 : loop->shares[LAG_S];
	double let = loop->wanted * share;
	double done, good, waits = loop->queue / loop->capacity;
	struct metric_flow f = { .admitted = (uint64_t)let,
		.rejected = (uint64_t)(loop->wanted - let) };

	loop->queue = MIN(loop->queue + let, loop->capacity * WAITS_S);
	done = MIN(loop->queue, loop->capacity);
	loop->queue -= done;
	good = waits >= 1 ? 0 : done * (1 - loop->fails);
	f.good = (uint64_t)(good * (1 - loop->slow));
	f.succeeded = (uint64_t)good;
	f.failed = (uint64_t)(waits >= 1 ? 0 : done * loop->fails);
	f.late = (uint64_t)(waits >= 1 ? let : good * loop->slow);
	f.ended = (uint64_t)(waits >= 1 ? let : done);
	loop->good += good;
	loop->let += let;
	return f;
}

/* Builds the window, limited to the time since the circuit closed. */
static void
window(struct loop *loop)
{
	struct breaker_input *in = &loop->b->input;
	int64_t since_s = (in->tick_ns - loop->b->breaker.since_ns) / S(1);
	uint64_t calls = 0, bad = 0, failed = 0;

	for (int64_t i = 1; i <= MIN(since_s, (int64_t)30); i++) {
		const struct metric_flow *f = &loop->b->flows.all[WINDOW_EXACT_S - i];

		calls += f->good + f->failed + f->late;
		bad += f->failed + f->late;
		failed += f->failed;
	}
	in->evidence.samples = calls;
	in->bad = bad;
	in->rate = (uint64_t)loop->wanted * 1000;
	loop->b->open = failed * 10 >= calls || bad * 2 >= calls;
	loop->b->shares[0] = (struct window_share){
		.agent = loop->b->agents[0], .requests = calls, .errors = calls
	};
}

static void
publish(struct loop *loop, uint64_t generation)
{
	const struct breaker *b = &loop->b->breaker;

	memmove(loop->shares + 1, loop->shares, LAG_S * sizeof(*loop->shares));
	loop->shares[0] = b->state == ROW_CLOSED ? 1 : b->share / 100;
	if (b->generation != generation)
		memset(loop->b->flows.current, 0, sizeof(loop->b->flows.current));
	loop->decisions += loop->b->decision.changed;
}

static enum row_state
pass(struct loop *loop)
{
	struct breaker_flows *flows = &loop->b->flows;
	struct metric_flow f = serve(loop);
	uint64_t generation = loop->b->breaker.generation;
	bool probes = loop->b->breaker.state == ROW_HALF_OPEN &&
	    loop->b->breaker.stage == BREAKER_PROBES;
	uint64_t n_ok = loop->queue >= loop->capacity ? 0 :
							(uint64_t)(10 * (1 - loop->fails) + 0.5);

	memmove(flows->all, flows->all + 1, sizeof(flows->all) - sizeof(flows->all[0]));
	memmove(flows->current, flows->current + 1,
	    sizeof(flows->current) - sizeof(flows->current[0]));
	flows->all[WINDOW_EXACT_S - 1] = f;
	flows->current[WINDOW_EXACT_S - 1] = loop->shares[LAG_S] == loop->b->breaker.share / 100 ?
	    f :
	    (struct metric_flow){ 0 };
	window(loop);
	loop->b->input.demand = true;
	loop->b->input.probes_ok = probes ? n_ok : 0;
	loop->b->input.probes_failed = probes ? 10 - n_ok : 0;
	tick(loop->b);
	publish(loop, generation);
	loop->seconds++;
	return loop->b->breaker.state;
}

/* Returns the seconds until the circuit reaches the given state. */
static unsigned
pass_until(struct loop *loop, enum row_state state)
{
	unsigned n = 1;

	while (pass(loop) != state)
		assert_true(++n < 1000);
	return n;
}

static void
pass_all(struct loop *loop, unsigned seconds)
{
	loop->good = loop->let = 0;
	loop->decisions = loop->seconds = 0;
	while (seconds-- > 0)
		pass(loop);
}

/* Effective and ineffective shedding */

TEST(ineffective_shedding_admits_all_calls)
{
	struct loop loop = loop_new();
	struct bench *b = loop.b;

	pass_all(&loop, 30);
	loop.fails = 0.15;
	pass_until(&loop, ROW_HALF_OPEN);
	assert_int_equal(b->breaker.stage, BREAKER_TRIAL);
	assert_in_range(pass_until(&loop, ROW_CLOSED), 8, 22);
	assert_non_null(strstr(b->decision.reason, "rejecting calls does not help (15% failed "));
	assert_string_equal(b->decision.limited_by, "no_help");
	/* The next trial is after ten minutes, and the one after that after twenty. */
	pass_all(&loop, 595);
	assert_int_equal(loop.decisions, 0);
	assert_string_equal(b->decision.limited_by, "no_help");
	pass_all(&loop, 60);
	assert_int_equal(loop.decisions, 2);
	assert_int_equal(b->breaker.opens, 0);
	pass_all(&loop, 1150);
	assert_int_equal(loop.decisions, 0);
	bench_free(b);
}

/* A higher failure ratio or a total outage is a new incident. */
TEST(ineffective_trial_does_not_mask_worse_failures)
{
	struct loop loop = loop_new();

	loop.fails = 0.15;
	pass_until(&loop, ROW_HALF_OPEN);
	pass_until(&loop, ROW_CLOSED);
	pass_all(&loop, 30);
	loop.fails = 1;
	assert_in_range(pass_until(&loop, ROW_OPEN), 1, 4);
	bench_free(loop.b);
}

/* Slow calls still get a response. */
TEST(slow_calls_do_not_open)
{
	struct loop loop = loop_new();

	pass_all(&loop, 30);
	loop.slow = 1;
	pass_all(&loop, 600);
	assert_true(loop.good >= 0.97 * 300 * 600);
	assert_int_equal(loop.b->breaker.opens, 0);
	/* An outage after a slow period opens the circuit without delay. */
	loop.fails = 1;
	assert_in_range(pass_until(&loop, ROW_OPEN), 1, 4);
	bench_free(loop.b);
}

TEST(successful_probes_close)
{
	struct loop loop = loop_new();

	loop.fails = 1;
	pass_until(&loop, ROW_OPEN);
	pass_all(&loop, 30);
	loop.fails = 0;
	assert_in_range(pass_until(&loop, ROW_CLOSED), 1, 8);
	bench_free(loop.b);
}

/* The calls continue and succeed, which outweighs the share. */
TEST(closes_if_clients_ignore_the_circuit)
{
	struct loop loop = loop_new();

	loop.deaf = true;
	loop.wanted = 20;
	loop.fails = 1;
	pass_until(&loop, ROW_OPEN);
	pass_all(&loop, 30);
	loop.fails = 0;
	assert_in_range(pass_until(&loop, ROW_CLOSED), 1, 25);
	bench_free(loop.b);
}

/* At low traffic, a constant one-third failure ratio sometimes reaches one half
 * by chance. */
TEST(random_variation_starts_no_trial)
{
	struct loop loop = loop_new();

	loop.wanted = 20;
	pass_all(&loop, 30);
	loop.fails = 0.33;
	pass_until(&loop, ROW_HALF_OPEN);
	pass_until(&loop, ROW_CLOSED);
	for (int i = 0; i < 590; i++) {
		loop.fails = i % 30 < 3 ? 0.55 : 0.3;
		assert_int_equal(pass(&loop), ROW_CLOSED);
	}
	bench_free(loop.b);
}

/* The circuit stays half-open, but admits all calls. */
TEST(load_independent_failures_admit_all_calls)
{
	static const double fails[] = { 0.52, 0.6, 0.8, 0.9, 0.94 };

	for (size_t i = 0; i < ARRAY_LEN(fails); i++) {
		struct loop loop = loop_new();
		struct bench *b = loop.b;

		pass_all(&loop, 60);
		loop.fails = fails[i];
		pass_until(&loop, ROW_HALF_OPEN);
		loop.good = 0;
		for (int s = 0; s < 595; s++)
			assert_int_not_equal(pass(&loop), ROW_CLOSED);
		assert_true(loop.good >= 0.999 * 300 * (1 - fails[i]) * 595);
		assert_int_equal(b->breaker.stage, BREAKER_INEFFECTIVE);
		assert_string_equal(b->decision.limited_by, "no_help");
		assert_int_equal(b->breaker.opens, 0);
		loop.fails = 0;
		assert_in_range(pass_until(&loop, ROW_CLOSED), 1, 5);
		bench_free(b);
	}
}

/* The last seconds alone could have so few successes by chance. */
TEST(lasting_error_rate_above_the_threshold_opens)
{
	struct loop loop = loop_new();

	loop.fails = 0.7;
	pass_all(&loop, 60);
	loop.fails = 0.97;
	assert_in_range(pass_until(&loop, ROW_OPEN), 5, 30);
	bench_free(loop.b);
}

/* After an ineffective trial, all calls start to fail. */
TEST(outage_after_ineffective_trial_opens)
{
	struct loop loop = loop_new();

	loop.fails = 0.7;
	while (loop.b->breaker.stage != BREAKER_INEFFECTIVE)
		pass(&loop);
	pass_all(&loop, 30);
	assert_int_equal(loop.decisions, 0);
	loop.fails = 1;
	assert_in_range(pass_until(&loop, ROW_OPEN), 1, 5);
	bench_free(loop.b);
}

/* Observe mode rejects nothing, so there is only one transition. */
TEST(observe_mode_records_one_transition)
{
	static const double fails[] = { 0.25, 0.6, 1 };

	for (size_t i = 0; i < ARRAY_LEN(fails); i++) {
		struct loop loop = loop_new();

		loop.b->breaker.mode = BREAKER_OBSERVE;
		loop.deaf = true;
		pass_all(&loop, 60);
		loop.fails = fails[i];
		pass_all(&loop, 900);
		assert_int_equal(loop.decisions, 1);
		assert_int_not_equal(loop.b->breaker.state, ROW_CLOSED);
		loop.fails = 0;
		pass_all(&loop, 60);
		assert_int_equal(loop.decisions, 1);
		assert_int_equal(loop.b->breaker.state, ROW_CLOSED);
		bench_free(loop.b);
	}
}

/* Edge cases */

TEST(a_stray_agent_without_calls_ends_a_trial)
{
	struct loop loop = loop_new();

	loop.fails = 0.2;
	pass_until(&loop, ROW_HALF_OPEN);
	loop.wanted = 0;
	assert_in_range(pass_until(&loop, ROW_CLOSED), 8, 60);
	assert_true(loop.b->breaker.failure_floor == 0);
	bench_free(loop.b);
}

/* A loop over the seconds since such a time would run for hours. */
TEST(distant_stored_times_take_bounded_work)
{
	static const int64_t times[] = { 0, S(4000000000), S(6200000000), INT64_MAX };

	for (unsigned i = 0; i < 16 * (BREAKER_INEFFECTIVE + 1); i++) {
		struct loop loop = loop_new();
		struct breaker *b = &loop.b->breaker;

		loop.b->input.tick_ns = times[1];
		loop.deaf = true;
		loop.fails = 0.7;
		pass_all(&loop, 10);
		memcpy(loop.b->flows.current, loop.b->flows.all, sizeof(loop.b->flows.all));
		*b = (struct breaker){ .state = ROW_HALF_OPEN,
			.stage = i / 16,
			.share = 50,
			.failures_before = 0.7,
			.since_ns = times[i % 4],
			.stage_ns = times[i / 4 % 4] };
		tick(loop.b);
		assert_true(b->share >= 0 && b->share <= 100);
		bench_free(loop.b);
	}
}

/* A killed client's calls become late, and then the circuit is idle. */
TEST(one_burst_of_late_calls_changes_nothing)
{
	struct loop loop = loop_new();

	loop.wanted = 0;
	pass_all(&loop, 40);
	loop.b->flows.all[WINDOW_EXACT_S - 1].late = 500;
	pass_all(&loop, 60);
	assert_int_equal(loop.decisions, 0);
	bench_free(loop.b);
}

TEST(probe_that_succeeds_after_its_round_closes)
{
	struct loop loop = loop_new();
	struct bench *b = loop.b;

	b->breaker = (struct breaker){ .state = ROW_OPEN,
		.failures_before = 1,
		.failed_rounds = 1,
		.open_until_ns = b->input.tick_ns + S(5) };
	tick(b);
	assert_int_equal(b->breaker.state, ROW_OPEN);
	b->flows.all[WINDOW_EXACT_S - 1] = (struct metric_flow){
		.good = 5, .succeeded = 5, .ended = 5
	};
	tick(b);
	assert_int_equal(b->breaker.state, ROW_CLOSED);
	bench_free(b);
}

/* Share set by the policy */

TEST(policy_can_set_the_share)
{
	struct loop loop = loop_new();
	struct bench *b = loop.b;

	pass_all(&loop, 30);
	b->admit = 0.4;
	b->settings.quorum_percent = 1;
	loop.fails = 0.2; /* Makes the policy trip. */
	pass_until(&loop, ROW_HALF_OPEN);
	assert_true(b->decision.share == 40);
	pass_all(&loop, 60);
	assert_int_equal(loop.decisions, 0);
	b->admit = 0.1;
	pass(&loop);
	assert_true(b->decision.share == 10);
	/* Even at 0 a few calls pass, so that recovery is detected. */
	b->admit = 0;
	pass(&loop);
	assert_true(b->decision.share > 0.2 && b->decision.share < 1);
	loop.fails = 0;
	assert_in_range(pass_until(&loop, ROW_CLOSED), 1, 60);
	bench_free(b);
}

/* Random histories */

/* The encoded state must restore the breaker exactly. */
static void
assert_memory_is_whole(const struct bench *b)
{
	struct breaker copy = b->breaker;
	struct diag diag;

	assert_int_equal(breaker_memory_read(breaker_memory_value(b->arena, &b->breaker), &copy,
			     &diag),
	    OK);
	assert_memory_equal(&copy, &b->breaker, sizeof(copy));
}

TEST(random_histories_recover)
{
	uint64_t trials = 0;

	for (uint64_t seed = 1; seed <= 100; seed++) {
		struct loop loop = loop_new();
		struct bench *b = loop.b;
		unsigned trial = 0;
		struct rng rng;

		rng_seed(&rng, seed);
		for (int i = 0; i < 600; i++) {
			if (rng_below(&rng, 40) == 0)
				loop.fails = rng_below(&rng, 2) == 0 ? 0 : rng_double(&rng);
			if (rng_below(&rng, 40) == 0)
				loop.wanted = (double)rng_below(&rng, 2000);
			pass(&loop);
			trial = b->breaker.stage == BREAKER_TRIAL ? trial + 1 : 0;
			trials += trial == 1;
			assert_in_range(trial, 0, 10);
			if (b->breaker.stage >= BREAKER_TRIAL)
				assert_true(b->breaker.share == 100);
			assert_memory_is_whole(b);
		}
		loop.fails = 0;
		loop.wanted = 200;
		for (int i = 0; i < 200; i++)
			pass(&loop);
		if (b->breaker.state != ROW_CLOSED)
			fail_msg("seed %llu: not closed, %.3g%% of calls admitted",
			    (unsigned long long)seed, b->breaker.share);
		bench_free(b);
	}
	/* Otherwise the test covered nothing. */
	assert_true(trials > 50);
}

/* Some probes succeeded because the outage was ending. That must not mark
 * shedding as ineffective for the next incident. */
TEST(outage_ending_during_probes_is_not_ineffective)
{
	struct loop loop = loop_new();
	const struct breaker *b = &loop.b->breaker;

	pass_all(&loop, 30);
	loop.fails = 1;
	pass_all(&loop, 60);
	while (b->state != ROW_HALF_OPEN || b->stage != BREAKER_PROBES)
		pass(&loop);
	loop.fails = 0.8;
	pass(&loop);
	assert_false(loop.b->decision.shedding_ineffective);
	loop.fails = 0;
	pass_until(&loop, ROW_CLOSED);
	pass_all(&loop, 60);
	loop.fails = 0.2;
	assert_in_range(pass_until(&loop, ROW_HALF_OPEN), 1, 40);
	bench_free(loop.b);
}
