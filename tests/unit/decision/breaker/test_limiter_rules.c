/* Cases that show why a rule of the concurrency limiter exists, where the harm search cannot.
 *
 * That search reaches some rules too rarely to measure them, and has no cached answers. Each case
 * here runs with and without its rule. */
#include "unit/decision/sim/fixture.h"

#include "decision/ablation.h"
#include "decision/breaker/limiter.h"

/* Switches off only `rule`, or none if `is_off` is false. */
static void
switch_rule(enum control_rule rule, bool is_off)
{
	static struct ablation switches;

	switches = (struct ablation){ 0 };
	switches.is_off[rule] = is_off;
	ablation = &switches;
}

/* In the simulator */

static const struct scenario_case {
	enum control_rule rule;
	double points; /* The percentage of the calls that the rule must save, on average. */
	unsigned seeds; /* Several, where the gain varies much from run to run. */
	const char *about, *keys;
} scenarios[] = {
	{ CONTROL_RULE_HARMLESS_DELAY, 5, 1, "a surge, minutes after the dependency became slower",
	    "load: 25, instances: 2, capacity: 16, agents: 1, timeout: 4s, max_queue_time: 2m, "
	    "from: 120s, to: 170s, duration: 175s, "
	    "events: [{from: 30s, added_latency: 2s}, {from: 120s, load: 2.5}]" },
	{ CONTROL_RULE_BASE_AFTER_TIMEOUTS, 5, 2, "a long overload from many agents",
	    "load: 18, instances: 1, capacity: 35, agents: 15, timeout: 700ms, max_queue_time: 7s, "
	    "from: 30s, to: 400s, duration: 401s, events: [{from: 30s, load: 4}]" },
	{ CONTROL_RULE_FAILING_SURGE, 10, 1, "a surge whose refusals take up the capacity",
	    "load: 18, instances: 4, capacity: 7, agents: 4, timeout: 7s, max_queue_time: 4s, "
	    "refusal: 0.3, tries: 3, from: 30s, to: 90s, duration: 98s, "
	    "events: [{from: 30s, load: 4.5}]" },
	{ CONTROL_RULE_JOB_START, 5, 4, "a job at a dependency that always fails some calls",
	    "load: 20, instances: 3, capacity: 11, agents: 1, timeout: 15s, max_queue_time: 10m, "
	    "from: 30s, to: 60s, duration: 76s, "
	    "events: [{from: 0s, fails: 0.23}, {from: 30s, job_workers: 80, job_calls: 340}]" },
	{ CONTROL_RULE_UNYIELDING_DELAY, 30, 1, "a long batch of few slow calls",
	    "load: 0.1909, instances: 1, capacity: 0.5, agents: 1, processes: 2, timeout: 13500ms, "
	    "max_queue_time: 829s, from: 300s, to: 1500s, duration: 1514s, "
	    "events: [{from: 300s, load: 7.374, capacity: 7.374, added_latency: 4192ms}]" },
	{ CONTROL_RULE_BASE_AFTER_LIMIT, 5, 2, "an overload from agents with few calls and retries",
	    "load: 2, instances: 1, capacity: 3.6, agents: 9, timeout: 7500ms, max_queue_time: 8m, "
	    "tries: 3, from: 300s, to: 1200s, duration: 1208s, events: [{from: 300s, load: 3.5}]" },
};

/* Returns the percentage of successful calls. */
static double
play(const struct scenario_case *c, bool is_off, uint64_t seed)
{
	struct arena *arena = arena_new();
	struct sim_scenario s = scenario_of(arena,
	    arena_printf(arena, "circuit: {}, slow_call_duration: 5s, anonymous: true, %s",
		c->keys));
	struct sim_run_result result;

	switch_rule(c->rule, is_off);
	result = run_of(&s,
	    (struct sim_run_options){
		.policy = policy_default(), .breaker = sim_breaker_find("regent"), .seed = seed });
	arena_free(arena);
	return 100 * result.good;
}

TEST(rules_save_calls_in_their_scenarios)
{
	for (size_t i = 0; i < ARRAY_LEN(scenarios); i++) {
		const struct scenario_case *c = &scenarios[i];
		double gain = 0;

		for (unsigned seed = 1; seed <= c->seeds; seed++)
			gain += (play(c, false, seed) - play(c, true, seed)) / c->seeds;
		if (gain < c->points)
			fail_msg("%s: the rule saves %.1f points", c->about, gain);
	}
}

/* On single reports */

enum { REPORT_MS = 100, BASE_MS = 50, TIMEOUT_MS = 1000 };

struct agent {
	struct limiter limiter;
	int64_t now_ns;
};

/* Adds `n` calls to the next report. */
static void
add_calls(struct agent *a, uint64_t n, bool ok, double duration_ms)
{
	limiter_add_started(&a->limiter, n);
	limiter_add_ended(&a->limiter, n, ok, duration_ms, a->now_ns + REPORT_MS * NS_PER_MS);
}

/* Adds `n` calls, and ends the report. */
static void
report(struct agent *a, uint64_t n, bool ok, double duration_ms)
{
	add_calls(a, n, ok, duration_ms);
	a->now_ns += REPORT_MS * NS_PER_MS;
	limiter_commit(&a->limiter, false, a->now_ns);
}

/* Returns an agent that has made 100 fast calls per second. */
static struct agent
healthy_agent(void)
{
	struct agent a = { .now_ns = NS_PER_S };

	for (int i = 0; i < 40; i++)
		report(&a, 10, true, BASE_MS);
	return a;
}

/* Within a second, a queue grows until the calls are nearly too late. */
static void
grow_queue(struct agent *a)
{
	for (int i = 2; i < 10; i++)
		report(a, 10, true, TIMEOUT_MS * i / 10.0);
}

/* Returns an agent whose limit has just started. */
static struct agent
limited_agent(void)
{
	struct agent a = healthy_agent();

	grow_queue(&a);
	for (int i = 0; i < 10; i++)
		report(&a, 10, false, TIMEOUT_MS);
	assert_int_not_equal(limiter_get(&a.limiter), 0);
	return a;
}

/* Fails the test unless `has_harm` returns true without `rule`, and false with it. */
static void
assert_rule_prevents(enum control_rule rule, bool (*has_harm)(void))
{
	switch_rule(rule, true);
	assert_true(has_harm());
	switch_rule(rule, false);
	assert_false(has_harm());
}

/* One call in a hundred is answered from a cache. */
static bool
is_overload_missed(void)
{
	struct agent a = healthy_agent();

	grow_queue(&a);
	for (int i = 0; i < 10; i++) {
		add_calls(&a, i == 0, true, 1);
		report(&a, 10, false, TIMEOUT_MS);
	}
	return limiter_get(&a.limiter) == 0;
}

TEST(few_cached_answers_hide_no_queue)
{
	assert_rule_prevents(CONTROL_RULE_FEW_FAST_CALLS, is_overload_missed);
}

/* A pause of the caller delays some successes, and then the dependency hangs. */
static bool
is_outage_missed(void)
{
	struct agent a = healthy_agent();

	report(&a, 10, true, 4 * BASE_MS);
	a.now_ns += TIMEOUT_MS * NS_PER_MS;
	for (int i = 0; i < 10; i++)
		report(&a, 10, false, TIMEOUT_MS);
	return limiter_get(&a.limiter) != 0 || limiter_explains(&a.limiter, TIMEOUT_MS, a.now_ns);
}

TEST(hang_after_a_small_delay_is_an_outage)
{
	assert_rule_prevents(CONTROL_RULE_SHORT_QUEUE, is_outage_missed);
}

/* The dependency hangs for a while. When it returns, its first answers are slow, and the callers
 * send what they have held back. */
static bool
is_recovery_limited(void)
{
	struct agent a = healthy_agent();

	for (int i = 0; i < 150; i++)
		report(&a, 10, false, TIMEOUT_MS);
	for (int i = 0; i < 2; i++) {
		limiter_add_started(&a.limiter, 200);
		report(&a, 2, true, 8 * BASE_MS);
	}
	return limiter_get(&a.limiter) != 0;
}

TEST(timeouts_before_a_recovery_start_no_limit)
{
	assert_rule_prevents(CONTROL_RULE_OVERTAKEN_CALLS, is_recovery_limited);
}

/* All calls have become slower, and one replica accepts no connection. When a connection to it
 * times out, Envoy fails all calls that wait for one, whatever their age. */
TEST(calls_that_fail_together_with_an_older_one_start_no_limit)
{
	struct agent a = healthy_agent();

	for (int i = 0; i < 100; i++)
		report(&a, 10, true, 10 * BASE_MS);
	for (int age_ms = 5000; age_ms > 0; age_ms -= 250)
		add_calls(&a, 5, false, age_ms);
	report(&a, 0, true, 0);
	assert_int_equal(limiter_get(&a.limiter), 0);
}

/* While there is a limit, the callers make no retries. */
static bool
does_limit_outlast_the_overload(void)
{
	struct agent a = limited_agent();

	for (int ms = 0; ms < 5000; ms += REPORT_MS)
		report(&a, 10, true, BASE_MS);
	return limiter_get(&a.limiter) != 0;
}

TEST(limit_ends_seconds_after_the_overload)
{
	assert_rule_prevents(CONTROL_RULE_FITTING_CALLS, does_limit_outlast_the_overload);
}

/* A fifth of the calls fail at once, and the others suddenly take seconds. Until they end, the
 * agent's breaker sees only failures, and would reject all calls of its proxies. */
static bool
do_fast_errors_count_as_an_outage(void)
{
	struct agent a = healthy_agent();

	for (int i = 0; i < 10; i++) {
		limiter_add_started(&a.limiter, 8);
		report(&a, 2, false, 1);
	}
	return !limiter_explains(&a.limiter, 1, a.now_ns);
}

TEST(errors_that_overtake_the_answers_are_no_outage)
{
	assert_rule_prevents(CONTROL_RULE_AWAITED_ANSWERS, do_fast_errors_count_as_an_outage);
}

/* The calls from before the limit still fill the queue, which refuses new ones at once. */
static bool
do_refusals_count_as_an_outage(void)
{
	struct agent a = limited_agent();

	report(&a, 10, false, 1);
	return !limiter_explains(&a.limiter, 1, a.now_ns);
}

TEST(refusals_of_a_full_queue_are_no_outage)
{
	assert_rule_prevents(CONTROL_RULE_FULL_QUEUE, do_refusals_count_as_an_outage);
}

/* A batch of 300 calls per second begins. They meet no queue, but take from 1.5 to 3.5 s of their
 * timeout of 4 s, so the first answers look like those from a growing queue. */
static bool
is_batch_rejected(void)
{
	enum { PER_REPORT = 30, FASTEST = 15, SLOWEST = 35, REPORTS = 300 };
	/* The calls in flight, by the report in which they end and by their duration in reports. */
	unsigned ending[REPORTS + SLOWEST][SLOWEST] = { { 0 } };
	unsigned in_flight = 0, rejected = 0;
	struct agent a = { .now_ns = NS_PER_S };
	struct rng rng;

	rng_seed(&rng, 1);
	for (int i = 0; i < 100; i++)
		report(&a, 1, true, BASE_MS);
	limiter_add_timeout(&a.limiter, 4000, a.now_ns);
	for (int i = 0; i < REPORTS; i++) {
		for (int j = 0; j < PER_REPORT; j++) {
			uint32_t limit = limiter_get(&a.limiter);
			uint64_t takes = FASTEST + rng_below(&rng, SLOWEST - FASTEST);

			if (limit != 0 && in_flight >= limit) {
				limiter_add_rejected(&a.limiter, 1);
				rejected++;
				continue;
			}
			limiter_add_started(&a.limiter, 1);
			ending[i + takes][takes]++;
			in_flight++;
		}
		a.now_ns += REPORT_MS * NS_PER_MS;
		for (int takes = FASTEST; takes < SLOWEST; takes++) {
			if (ending[i][takes] != 0)
				limiter_add_ended(&a.limiter, ending[i][takes], true,
				    takes * REPORT_MS, a.now_ns);
			in_flight -= ending[i][takes];
		}
		limiter_commit(&a.limiter, false, a.now_ns);
	}
	return rejected > PER_REPORT * REPORTS / 2;
}

TEST(batch_of_slow_calls_ends_its_limit)
{
	assert_rule_prevents(CONTROL_RULE_SLOW_BATCH, is_batch_rejected);
}
