/* Tests of the adaptive concurrency limit, in the simulator and on single reports. */
#include "unit/decision/sim/fixture.h"

#include "decision/breaker/limiter.h"

/* Five instances serve 50 calls per second, and keep working on calls that have timed out. */
#define DEPENDENCY "circuit: {}, instances: 5, capacity: 10, load: 25, queue_s: 600, " \
	"slow_s: 5, nameless: true, length_s: 125, from_s: 30, to_s: 90, "

enum { FAULT_END_S = 90 };

struct seen {
	struct sim_run_result result;
	int64_t last_loss_s;
};

static void
on_second(void *ctx, int64_t at_s, const struct sim_second *second, const char *note)
{
	UNUSED(note);
	if (second->good < second->calls && at_s < FAULT_END_S + 20)
		((struct seen *)ctx)->last_loss_s = at_s;
}

static struct seen
play(const char *breaker, const char *keys)
{
	struct arena *arena = arena_new();
	struct sim_scenario s = scenario_of(arena, arena_printf(arena, DEPENDENCY "%s", keys));
	struct seen seen = { 0 };

	seen.result = run_of(&s, (struct sim_run_options){ .policy = pipeline_default_policy(),
	    .breaker = sim_breaker_find(breaker), .second = on_second, .ctx = &seen });
	arena_free(arena);
	return seen;
}

static void
overload_is_served_from_its_onset(void **state)
{
	static const struct {
		const char *keys;
		double good; /* Share of the capacity, of which round robin wastes some. */
		int recovery_s; /* An agent with few calls adjusts its limit only once a second. */
	} cases[] = {
		{ "agents: 1, tries: 3, insists: true", 0.8, 3 },
		{ "agents: 1, timeout_s: 10", 0.85, 3 },
		{ "agents: 5", 0.8, 5 },
		{ "agents: 20, tries: 3", 0.75, 10 },
	};
	char keys[200];

	UNUSED(state);
	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		struct seen seen;

		snprintf(keys, sizeof(keys), "possible: 50, %s, "
		    "events: [{from_s: 30, to_s: 90, load: 6}]", cases[i].keys);
		seen = play("regent", keys);
		if (seen.result.good < cases[i].good || seen.result.opened != 0 ||
		    seen.last_loss_s >= FAULT_END_S + cases[i].recovery_s)
			fail_msg("%s: good %.3f, opened %u, last loss at %d s", cases[i].keys,
			    seen.result.good, seen.result.opened, (int)seen.last_loss_s);
	}
}

static void
faults_without_a_fatal_queue_reject_nothing(void **state)
{
	static const char *const cases[] = {
		"agents: 1, events: [{from_s: 30, fails: 0.2}]",
		"agents: 1, events: [{from_s: 30, slower_s: 0.6}]",
		"agents: 1, timeout_s: 10, events: [{from_s: 30, slower_s: 4, fails: 0.3}]",
		"agents: 1, timeout_s: 30, events: [{from_s: 30, to_s: 60, load: 2.6}]",
	};

	UNUSED(state);
	for (size_t i = 0; i < ARRAY_LEN(cases); i++)
		if (play("regent", cases[i]).result.denied != 0)
			fail_msg("%s", cases[i]);
}

/* The overload ends, but the latency stays far above the earlier one. */
static void
limit_that_only_costs_goodput_is_raised(void **state)
{
	struct seen seen = play("regent", "agents: 1, events: [{from_s: 30, to_s: 50, load: 6}, "
	    "{from_s: 45, slower_s: 0.5}]");

	UNUSED(state);
	assert_in_range(seen.last_loss_s, 45, 70);
}

/* Reports ten calls after 100 ms. */
static void
report(struct limiter *limiter, int64_t *now_ns, bool ok, double duration_ms)
{
	*now_ns += 100 * NS_PER_MS;
	limiter_add_started(limiter, 10);
	limiter_add_ended(limiter, 10, ok, duration_ms, *now_ns);
	limiter_commit(limiter, false, *now_ns);
}

static void
only_timeouts_after_a_queue_start_a_limit(void **state)
{
	UNUSED(state);
	for (int has_queue = 0; has_queue <= 1; has_queue++) {
		struct limiter limiter = { 0 };
		int64_t now_ns = NS_PER_S;

		for (int i = 0; i < 50; i++)
			report(&limiter, &now_ns, true, has_queue && i >= 40 ? 100 * (i - 40) : 50);
		assert_int_equal(limiter_explains(&limiter, 1000, now_ns), has_queue);
		assert_false(limiter_explains(&limiter, 10, now_ns));
		for (int i = 0; i < 10; i++)
			report(&limiter, &now_ns, false, 1000);
		/* 100 calls per second of 50 ms each, and a short queue. */
		assert_in_range(limiter_get(&limiter), has_queue * 6, has_queue * 7);
		/* A dependency that stays silent is dead after all. */
		assert_false(limiter_explains(&limiter, 1000, now_ns + 5 * NS_PER_S));
		limiter_commit(&limiter, false, now_ns + 10 * NS_PER_S);
		assert_int_equal(limiter_get(&limiter), 0);
	}
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(overload_is_served_from_its_onset),
		cmocka_unit_test(faults_without_a_fatal_queue_reject_nothing),
		cmocka_unit_test(limit_that_only_costs_goodput_is_raised),
		cmocka_unit_test(only_timeouts_after_a_queue_start_a_limit),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
