/* Tests of the adaptive concurrency limit, in the simulator and on single reports. */
#include "unit/decision/sim/fixture.h"

#include <math.h>

#include "decision/breaker/limiter.h"

/* Five instances serve 50 calls per second, and keep working on calls that have timed out. */
#define DEPENDENCY \
	"circuit: {}, instances: 5, capacity: 10, load: 25, max_queue_time: 10m, " \
	"slow_call_duration: 5s, anonymous: true, duration: 125s, from: 30s, to: 90s, "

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

	seen.result = run_of(&s,
	    (struct sim_run_options){ .policy = policy_default(),
		.breaker = sim_breaker_find(breaker),
		.second = on_second,
		.ctx = &seen });
	arena_free(arena);
	return seen;
}

TEST(overload_is_served_from_its_onset)
{
	static const struct {
		const char *keys;
		double good; /* Share of the capacity, of which round robin wastes some. */
		int recovery_s; /* An agent with few calls adjusts its limit only once a second. */
	} cases[] = {
		{ "agents: 1, tries: 3, retry_rejected: true", 0.8, 3 },
		{ "agents: 1, timeout: 10s", 0.85, 3 },
		{ "agents: 5", 0.8, 5 },
		{ "agents: 20, tries: 3", 0.65, 12 },
	};
	char keys[200];

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		struct seen seen;

		snprintf(keys, sizeof(keys),
		    "max_goodput: 50, %s, events: [{from: 30s, to: 90s, load: 6}]", cases[i].keys);
		seen = play("regent", keys);
		if (seen.result.good < cases[i].good || seen.result.opened != 0 ||
		    seen.last_loss_s >= FAULT_END_S + cases[i].recovery_s)
			fail_msg("%s: good %.3f, opened %u, last loss at %d s", cases[i].keys,
			    seen.result.good, seen.result.opened, (int)seen.last_loss_s);
	}
}

TEST(faults_without_a_fatal_queue_add_no_rejections)
{
	static const char *const cases[] = {
		"agents: 1, events: [{from: 30s, fails: 0.2}]",
		"agents: 1, events: [{from: 30s, added_latency: 600ms}]",
		"agents: 1, timeout: 10s, events: [{from: 30s, added_latency: 4s, fails: 0.3}]",
		"agents: 1, timeout: 30s, events: [{from: 30s, to: 60s, load: 2.6}]",
		/* The workers wait for a fifth of the timeout, and for three quarters. */
		"agents: 1, timeout: 60s, events: [{from: 30s, load: 0, job_workers: 600}]",
		"agents: 1, timeout: 20s, events: [{from: 30s, load: 0, job_workers: 750}]",
		"agents: 4, timeout: 4s, events: [{from: 30s, to: 50s, load: 0, job_workers: 100}]",
		"agents: 1, timeout: 60s, events: [{from: 30s, job_workers: 900, fails: 0.05}]",
		"agents: 1, timeout: 60s, events: [{from: 30s, to: 40s, load: 6}]",
	};

	for (size_t i = 0; i < ARRAY_LEN(cases); i++)
		if (play("regent", cases[i]).result.denied > play("client", cases[i]).result.denied)
			fail_msg("%s", cases[i]);
}

/* The overload ends, but the latency stays far above the earlier one. */
TEST(limit_that_only_costs_goodput_is_raised)
{
	struct seen seen = play("regent",
	    "agents: 1, events: [{from: 30s, to: 50s, load: 6}, {from: 45s, added_latency: "
	    "500ms}]");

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

/* Slow failures after one slow success look like the timeouts of a queue. */
TEST(failed_answers_start_no_limit)
{
	for (int is_answered = 0; is_answered <= 1; is_answered++) {
		struct limiter limiter = { 0 };
		int64_t now_ns = NS_PER_S;

		for (int i = 0; i < 50; i++)
			report(&limiter, &now_ns, true, i == 49 ? 200 : 50);
		for (int i = 0; i < 20; i++) {
			now_ns += 100 * NS_PER_MS;
			limiter_add_started(&limiter, 100);
			if (is_answered)
				limiter_add_answered(&limiter, 100, 300, now_ns);
			else
				limiter_add_ended(&limiter, 100, false, 300, now_ns);
			limiter_commit(&limiter, false, now_ns);
		}
		assert_int_equal(limiter_get(&limiter) == 0, is_answered);
	}
}

TEST(only_timeouts_after_a_queue_start_a_limit)
{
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
		assert_false(limiter_explains(&limiter, 1000, now_ns + 10 * NS_PER_S));
		limiter_commit(&limiter, false, now_ns + 10 * NS_PER_S);
		assert_int_equal(limiter_get(&limiter), 0);
	}
}

TEST(exceptions_from_an_open_circuit_do_not_raise_the_limit)
{
	struct limiter limiter = { 0 };
	int64_t now_ns = NS_PER_S;
	uint32_t limit;

	for (int i = 0; i < 60; i++)
		report(&limiter, &now_ns, i < 50, i >= 40 ? MIN(100 * (i - 40), 1000) : 50);
	limit = limiter_get(&limiter);
	assert_int_not_equal(limit, 0);
	for (int i = 0; i < 100; i++) {
		now_ns += 100 * NS_PER_MS;
		limiter_add_rejected(&limiter, 30);
		limiter_add_ended(&limiter, 1, true, 50, now_ns);
		limiter_commit(&limiter, true, now_ns);
	}
	assert_int_equal(limiter_get(&limiter), limit);
}

/* Offers three times the capacity, from two callers with these timeouts. No call fails. Returns
 * the latency at which a limit starts, or 0. */
static int
surge(struct limiter *limiter, int64_t *now_ns, double timeout_ms, double other_timeout_ms)
{
	for (int i = 0; i < 50; i++) {
		*now_ns += 100 * NS_PER_MS;
		report(limiter, now_ns, true, 50);
	}
	for (int i = 0; i < 500; i++) {
		int latency_ms = 50 + 200 * i / 3;

		limiter_add_timeout(limiter, i % 10 == 0 ? other_timeout_ms : timeout_ms, *now_ns);
		limiter_add_started(limiter, 20);
		report(limiter, now_ns, true, latency_ms);
		if (limiter_get(limiter) != 0)
			return latency_ms;
	}
	return 0;
}

TEST(surge_is_limited_at_a_third_of_the_longest_timeout)
{
	static const int timeouts_ms[][2] = { { 3000, 3000 }, { 60000, 60000 }, { 3000, 60000 },
		{ 60000, 3000 }, { 0, 0 } };

	for (size_t i = 0; i < ARRAY_LEN(timeouts_ms); i++) {
		const int *ms = timeouts_ms[i];
		struct limiter limiter = { 0 };
		int64_t now_ns = NS_PER_S;

		assert_in_range(surge(&limiter, &now_ns, ms[0], ms[1]), MAX(ms[0], ms[1]) / 3,
		    MAX(ms[0], ms[1]) * 2 / 5);
	}
}

/* At three times the capacity, two thirds of the calls fail after 2 s. A proxy's queue drops them
 * unserved, so successes take longer. A gateway's timeout leaves them in the dependency's queue. */
TEST(queue_that_drops_calls_in_time_starts_no_limit)
{
	static const struct {
		int success_ms, timeout_ms;
		bool is_limited;
	} cases[] = { { 2040, 5000, false }, { 2700, 5000, false }, { 1990, 5000, true },
		{ 2040, 3000, true }, { 2040, 0, false }, { 4100, 0, false }, { 2010, 0, true } };

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		struct limiter limiter = { 0 };
		int64_t now_ns = NS_PER_S;

		for (int j = 0; j < 50; j++) {
			now_ns += 100 * NS_PER_MS;
			report(&limiter, &now_ns, true, 50);
		}
		for (int j = 1; j <= 200 && limiter_get(&limiter) == 0; j++) {
			limiter_add_timeout(&limiter, cases[i].timeout_ms, now_ns);
			/* In the end, a burst makes the queue look longer than the timeout. */
			limiter_add_started(&limiter, j == 200 ? 200 : 20);
			if (j > 20)
				limiter_add_ended(&limiter, 20, false, 2000, now_ns);
			report(&limiter, &now_ns, true, cases[i].success_ms * MIN(j, 20) / 20.0);
		}
		assert_int_equal(limiter_get(&limiter) != 0, cases[i].is_limited);
		assert_true(limiter_explains(&limiter, 2000, now_ns));
		assert_false(limiter_explains(&limiter, 2000, now_ns + 30 * NS_PER_S));
	}
}

TEST(limit_ends_when_its_timeouts_turn_out_to_be_drops)
{
	for (int timeout_ms = 0; timeout_ms <= 5000; timeout_ms += 5000) {
		struct limiter limiter = { 0 };
		int64_t now_ns = NS_PER_S;

		for (int i = 0; i < 50; i++) {
			now_ns += 100 * NS_PER_MS;
			report(&limiter, &now_ns, true, 50);
		}
		limiter_add_timeout(&limiter, timeout_ms, now_ns);
		for (int i = 1; i <= 200; i++) {
			bool is_lull = i > 100 && i <= 130;

			limiter_add_started(&limiter, i == 130 ? 600 : is_lull ? 0 : 20);
			if (i > 20 && !is_lull)
				limiter_add_ended(&limiter, 20, false, 2000, now_ns);
			report(&limiter, &now_ns, true, i <= 23 ? MIN(100 * i, 1990) : 2400 - i);
			if (i == 23 || i > 24)
				assert_int_equal(limiter_get(&limiter) != 0, i == 23);
		}
		/* The service then hangs. */
		assert_false(limiter_explains(&limiter, 2000, now_ns + 30 * NS_PER_S));
	}
}

TEST(forbidden_limit_counts_the_calls_above_the_capacity)
{
	struct limiter limiter = { .is_forbidden = true };
	int64_t now_ns = NS_PER_S;
	double excess = 0;

	surge(&limiter, &now_ns, 3000, 3000);
	for (int i = 0; i < 300; i++) {
		limiter_add_started(&limiter, 20);
		report(&limiter, &now_ns, false, 3000);
		excess += limiter.excess;
	}
	assert_in_range((int)excess, 5900, 6100);
	limiter.is_forbidden = false;
	report(&limiter, &now_ns, false, 3000);
	assert_int_equal(limiter.phase, LIMITER_DRAINING);
}

/* The calls to one endpoint, or those of one process, hang for 80 s and may be retried. The others
 * stay as they were, which may be faster or slower than the first kind. */
TEST(hung_calls_beside_healthy_ones_start_no_limit)
{
	for (uint64_t seed = 0; seed < 300; seed++) {
		struct limiter limiter = { 0 };
		double rate, share, usual_ms[2];
		struct rng rng;

		rng_seed(&rng, seed);
		rate = 10 * pow(10, rng_double(&rng));
		share = 0.5 + 0.4 * rng_double(&rng);
		for (int i = 0; i < 2; i++)
			usual_ms[i] = 10 * pow(40, rng_double(&rng));
		for (int64_t ms = 10; ms < 130000; ms += 10) {
			bool is_faulty = rng_double(&rng) < share;
			bool hangs = is_faulty && ms > 25000 && ms < 105000;
			uint64_t n = hangs ? 1 + seed % 3 : 1;

			if (rng_double(&rng) > rate / 100)
				continue;
			limiter_add_timeout(&limiter, 1000, ms * NS_PER_MS);
			limiter_add_started(&limiter, n);
			limiter_add_ended(&limiter, n, !hangs,
			    hangs ? 1000 : usual_ms[is_faulty] * (0.5 + rng_double(&rng)),
			    ms * NS_PER_MS);
			limiter_commit(&limiter, false, ms * NS_PER_MS);
			if (limiter_get(&limiter) != 0)
				fail_msg("seed %d: a limit starts at %d ms", (int)seed, (int)ms);
		}
	}
}

/* Either the outcomes are lost, or the rejections have another cause, such as an ejection.
 * An open circuit keeps its limit, however. */
TEST(limit_ends_although_rejections_continue)
{
	for (int has_outcomes = 0; has_outcomes <= 1; has_outcomes++) {
		struct limiter limiter = { 0 };
		int64_t now_ns = NS_PER_S;

		for (int i = 0; i < 60; i++)
			report(&limiter, &now_ns, i < 50, i < 40 ? 50 : 100 * MIN(i - 39, 10));
		assert_int_not_equal(limiter_get(&limiter), 0);
		for (int i = 0; i < 30; i++) {
			limiter_add_rejected(&limiter, 5);
			limiter_commit(&limiter, true, now_ns += NS_PER_S);
		}
		assert_int_not_equal(limiter_get(&limiter), 0);
		for (int i = 0; i < 150; i++) {
			limiter_add_rejected(&limiter, 5);
			if (has_outcomes)
				report(&limiter, &now_ns, true, 50);
			else
				limiter_commit(&limiter, false, now_ns += 100 * NS_PER_MS);
		}
		assert_int_equal(limiter_get(&limiter), 0);
	}
}

enum { STEP_MS = 10, TIMEOUT_MS = 1000, RUN_MS = 120000, IN_FLIGHT_MAX = 2000 };

struct queueless { /* A dependency on which no call delays another. */
	double rate; /* Calls per second, in bursts of `burst`. */
	unsigned burst;
	double call_ms, spread; /* A call takes `call_ms`, plus or minus that share. */
	double hangs; /* Share of the calls. */
};

/* Returns the time of the last rejection in milliseconds, or 0. */
static int
run_queueless(struct limiter *limiter, const struct queueless *d, struct rng *rng, int64_t from_ns)
{
	static struct {
		int end_ms;
		double ms;
	} calls[IN_FLIGHT_MAX];
	int rejected_ms = 0;
	uint32_t n = 0;

	for (int ms = STEP_MS; ms < RUN_MS; ms += STEP_MS) {
		int64_t now_ns = from_ns + ms * NS_PER_MS;
		bool is_burst = rng_double(rng) < d->rate / d->burst * STEP_MS / 1000;

		for (uint32_t i = n; i-- > 0;) {
			if (calls[i].end_ms > ms)
				continue;
			limiter_add_ended(limiter, 1, calls[i].ms < TIMEOUT_MS, calls[i].ms,
			    now_ns);
			calls[i] = calls[--n];
		}
		if (ms % 250 == 0)
			limiter_commit(limiter, false, now_ns);
		for (unsigned i = 0; is_burst && i < d->burst; i++) {
			if (limiter_get(limiter) != 0 && n >= limiter_get(limiter)) {
				limiter_add_rejected(limiter, 1);
				rejected_ms = ms;
				continue;
			}
			limiter_add_started(limiter, 1);
			calls[n].ms = rng_double(rng) < d->hangs ?
			    TIMEOUT_MS :
			    d->call_ms * (1 + d->spread * (2 * rng_double(rng) - 1));
			calls[n].ms = MIN(calls[n].ms, TIMEOUT_MS);
			calls[n].end_ms = ms + (int)calls[n].ms;
			n++;
		}
	}
	return rejected_ms;
}

/* The dependency has jitter, bursts and calls that hang, and may be slower than before. Only an
 * earlier overload may cause rejections, and not for long. */
TEST(limit_without_a_queue_ends_soon)
{
	for (uint64_t seed = 0; seed < 100; seed++) {
		bool was_overloaded = seed % 4 != 0, is_slower = seed % 4 == 3;
		struct limiter limiter = { 0 };
		int64_t now_ns = NS_PER_S;
		struct queueless d = { 0 };
		double base_ms;
		struct rng rng;
		int last_ms;

		rng_seed(&rng, seed);
		base_ms = pow(100, rng_double(&rng));
		d.rate = 10 * pow(10, rng_double(&rng));
		d.burst = 1U << rng_below(&rng, 4);
		d.call_ms = is_slower ? 2 * base_ms + 100 : base_ms + 10 * rng_double(&rng);
		d.spread = rng_double(&rng);
		d.hangs = rng_below(&rng, 2) == 0 ? 0 : 0.2 * rng_double(&rng);
		for (int i = 0; i < (was_overloaded ? 60 : 40); i++)
			report(&limiter, &now_ns, i < 50, i < 40 ? base_ms : 100 * MIN(i - 39, 10));
		assert_int_equal(limiter_get(&limiter) != 0, was_overloaded);
		last_ms = run_queueless(&limiter, &d, &rng, now_ns);
		if (last_ms > 1000 * (!was_overloaded ? 0 : is_slower ? 90 : 20))
			fail_msg("seed %d: calls are rejected until %d ms", (int)seed, last_ms);
	}
}

enum { ONSET_MS = 10000, END_MS = 40000, CALLS_MAX = 20000, PROCESSES_MAX = 50 };

/* The processes of one agent call a dependency with one queue. Until ONSET_MS, they make 50
 * calls per second that take 50 ms, and then 500. */
struct host {
	unsigned processes, busy; /* The others only watch the circuit. */
	int workers, call_ms, timeout_ms; /* The duration applies from the onset. */
	double good; /* The expected share of the calls that the dependency can serve. */
};

/* Returns the successful calls that began after the onset. */
static int
run_host(const struct host *h)
{
	static struct {
		int start_ms, end_ms;
		unsigned process;
	} calls[CALLS_MAX];
	uint32_t in_flight[PROCESSES_MAX] = { 0 };
	struct limiter limiter = { 0 };
	int begun = 0, ended = 0, good = 0;

	for (int ms = 2; ms < END_MS; ms += 2) {
		unsigned process = (unsigned)(rng_mix((uint64_t)ms) % h->busy);
		uint32_t limit = limiter_divide(limiter_get(&limiter), h->processes);

		for (; ended < begun &&
		    (ms >= calls[ended].end_ms || ms >= calls[ended].start_ms + h->timeout_ms);
		    ended++) {
			in_flight[calls[ended].process]--;
			limiter_add_ended(&limiter, 1, ms >= calls[ended].end_ms,
			    ms - calls[ended].start_ms, ms * NS_PER_MS);
		}
		if (ms % 250 == 0)
			limiter_commit(&limiter, false, ms * NS_PER_MS);
		if (ms < ONSET_MS && ms % 20 != 0)
			continue;
		if (limit != 0 && in_flight[process] >= limit) {
			limiter_add_rejected(&limiter, 1);
			continue;
		}
		limiter_add_timeout(&limiter, h->timeout_ms, ms * NS_PER_MS);
		limiter_add_started(&limiter, 1);
		in_flight[process]++;
		calls[begun].process = process;
		calls[begun].start_ms = ms;
		calls[begun].end_ms = (ms < ONSET_MS ? 50 : h->call_ms) +
		    (begun < h->workers ? ms : MAX(ms, calls[begun - h->workers].end_ms));
		good += ms >= ONSET_MS && calls[begun].end_ms <= ms + h->timeout_ms;
		begun++;
	}
	return good;
}

TEST(processes_use_the_capacity)
{
	static const struct host hosts[] = {
		{ 1, 1, 8, 50, 1000, 0.85 },
		{ 4, 4, 8, 50, 1000, 0.85 },
		{ 20, 20, 8, 50, 1000, 0.85 },
		/* The limit rises until the busy process's part suffices. */
		{ 10, 1, 8, 50, 1000, 0.75 },
		{ 50, 1, 8, 50, 1000, 0.7 },
		/* A batch of slow calls looks like a surge, but meets no queue. */
		{ 1, 1, CALLS_MAX, 3000, 60000, 0.999 },
		{ 1, 1, CALLS_MAX, 3000, 4000, 0.999 },
	};

	for (size_t i = 0; i < ARRAY_LEN(hosts); i++) {
		const struct host *h = &hosts[i];
		double good = run_host(h) /
		    ((END_MS - ONSET_MS) * MIN((double)h->workers / h->call_ms, 0.5));

		if (good < h->good)
			fail_msg("host %zu: %.3f of the possible calls succeed", i, good);
	}
}
