/* Tests with modeled processes that mixed counters are found, and that restarts are not. */
#include <math.h>

#include "metrics/collect/counter_trend.h"
#include "unit/harness.h"

enum { SEEDS = 200, STEPS = 240, WORKERS_MAX = 8 };

struct run {
	uint64_t random;
	double interval_s, last;
	bool is_proxy;
	struct counter_trend trend;
	unsigned n_steps, n_mixed, n_refused;
};

/* Returns a number in [0, 1), from Knuth's linear congruential generator. */
static double
uniform(struct run *run)
{
	run->random = run->random * 6364136223846793005u + 1442695040888963407u;
	return (double)(run->random >> 11) / 0x1p53;
}

static void
sample(struct run *run, double value)
{
	struct counter_step step = { run->last, floor(value), run->interval_s,
		floor(value) < run->last, run->is_proxy };

	if (run->n_steps++ != 0) {
		run->n_refused += !counter_trend_accept(&run->trend, step);
		run->n_mixed += run->trend.is_mixed;
	}
	run->last = step.now;
}

/* Several processes */

struct workers {
	const char *title;
	double age_s;
	double shares[WORKERS_MAX]; /* Each one's calls per second; 0 ends the list. */
	bool take_turns, is_proxy;
};

/* Returns the share of the samples from the 65th on at which the series is mixed. */
static double
mixed_share(const struct workers *w, double interval_s)
{
	unsigned n = 0, n_mixed = 0;

	while (n < WORKERS_MAX && w->shares[n] != 0)
		n++;
	for (uint64_t seed = 1; seed <= SEEDS; seed++) {
		struct run run = { seed, interval_s, .is_proxy = w->is_proxy };

		for (unsigned i = 0; i < STEPS; i++) {
			unsigned worker = w->take_turns ? i % n : (unsigned)(uniform(&run) * n);

			if (i == 64)
				run.n_mixed = 0;
			sample(&run, w->shares[worker] * (w->age_s + i * interval_s));
		}
		n_mixed += run.n_mixed;
	}
	return n_mixed / (double)(SEEDS * (STEPS - 64));
}

TEST(several_processes_stay_mixed)
{
	static const struct workers cases[] = {
		{ "even", 3600, { 3.8, 3.1, 3.6, 3.3 } },
		{ "young", 0, { 3.8, 3.1, 3.6, 3.3 } },
		{ "two", 3600, { 7, 6 } },
		{ "uneven", 3600, { 10, 3, 1, 0.2 } },
		{ "eight", 3600, { 9, 1, 5, 2, 8, 3, 7, 4 } },
		{ "nearly idle", 86400, { 0.01, 0.002, 0.005 } },
		{ "even turns", 3600, { 3.8, 3.1, 3.6, 3.3 }, .take_turns = true },
		{ "uneven turns", 3600, { 10, 1 }, .take_turns = true },
		{ "four turns", 3600, { 4, 1, 7, 2 }, .take_turns = true },
		{ "proxies", 3600, { 50, 20 }, .is_proxy = true },
	};

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		double share = fmin(mixed_share(&cases[i], 5), mixed_share(&cases[i], 15));

		if (share < 0.99)
			fail_msg("%s: mixed at %.1f%% of the samples", cases[i].title, 100 * share);
	}
}

/* Four workers are each replaced after about `life_s`, as by gunicorn's --max-requests. Returns the
 * share of the samples from the 17th on at which the series is mixed. */
static double
recycled_share(double interval_s, double life_s)
{
	unsigned n_mixed = 0;

	for (uint64_t seed = 1; seed <= SEEDS; seed++) {
		struct run run = { seed, .interval_s = interval_s };
		double ages_s[4];

		for (size_t k = 0; k < ARRAY_LEN(ages_s); k++)
			ages_s[k] = uniform(&run) * life_s;
		for (unsigned i = 0; i < STEPS; i++) {
			for (size_t k = 0; k < ARRAY_LEN(ages_s); k++)
				ages_s[k] = fmod(ages_s[k] +
					interval_s * (0.8 + 0.4 * uniform(&run)),
				    life_s);
			if (i == 16)
				run.n_mixed = 0;
			sample(&run, 3 * ages_s[(size_t)(uniform(&run) * ARRAY_LEN(ages_s))]);
		}
		n_mixed += run.n_mixed;
	}
	return n_mixed / (double)(SEEDS * (STEPS - 16));
}

/* Workers with shorter lives give the same samples as a replica that keeps crashing. */
TEST(recycled_workers_stay_mixed)
{
	for (double interval_s = 5; interval_s <= 15; interval_s += 10) {
		for (double scrapes = 20; scrapes <= 160; scrapes *= 2) {
			double share = recycled_share(interval_s, scrapes * interval_s);

			if (share < 0.9)
				fail_msg("%g scrapes of %g s: mixed at %.1f%% of the samples",
				    scrapes, interval_s, 100 * share);
		}
	}
}

/* The proxies have 50 calls per second each. Only the first one answers the first `n_alone` scrapes.
 * Returns the share of the runs that accept 20 times their rate, or do not end as mixed. */
static double
misread_share(struct run start, const double ages_s[2], bool take_turns, unsigned n_alone)
{
	unsigned n = 0;

	for (start.random = 1; start.random <= SEEDS; start.random++) {
		struct run run = start;
		bool is_too_high = false;

		for (unsigned i = 0; i < n_alone + 64; i++) {
			unsigned proxy = take_turns ? i % 2 : uniform(&run) < 0.5;
			double age_s = ages_s[i < n_alone ? 0 : proxy] + i * run.interval_s;

			sample(&run, 50 * MAX(age_s, 0));
			is_too_high |= !run.trend.is_mixed && run.trend.rate > 20 * 100;
		}
		n += is_too_high || !run.trend.is_mixed;
	}
	return n / (double)SEEDS;
}

TEST(two_proxies_make_no_surge_and_are_mixed)
{
	for (double interval_s = 1; interval_s <= 16; interval_s *= 4) {
		const struct run run = { .interval_s = interval_s, .is_proxy = true };
		const double old_s[] = { 86400, 20000 }, similar_s[] = { 3600, 5000 };
		const double joining_s[] = { 86400, -30 * interval_s };

		for (int take_turns = 0; take_turns < 2; take_turns++) {
			assert_true(misread_share(run, old_s, take_turns, 0) < 0.01);
			assert_true(misread_share(run, old_s, take_turns, 30) < 0.01);
			assert_true(misread_share(run, similar_s, take_turns, 0) < 0.01);
			assert_true(misread_share(run, joining_s, take_turns, 30) < 0.01);
		}
	}
}

TEST(first_fall_among_even_workers_is_refused)
{
	struct run run = { .interval_s = 15 };

	sample(&run, 1100);
	sample(&run, 900);
	assert_int_equal(run.n_refused, 1);
}

/* The agent counts the increases that are accepted until the series is mixed. Each replica has 13.8
 * calls per second. */
TEST(old_workers_hardly_ever_count_too_many_calls)
{
	static const double shares[][4] = { { 3.8, 3.1, 3.6, 3.3 }, { 8.6, 3.4, 1.4, 0.4 } };

	for (size_t i = 0; i < ARRAY_LEN(shares); i++) {
		unsigned n_too_high = 0;

		for (uint64_t seed = 1; seed <= SEEDS; seed++) {
			struct run run = { seed, .interval_s = 5 };
			bool is_too_high = false;

			for (int k = 0; k < 64; k++) {
				sample(&run, shares[i][(int)(uniform(&run) * 4)] * (3600 + 5 * k));
				is_too_high |= !run.trend.is_mixed && run.trend.rate > 2 * 13.8;
			}
			n_too_high += is_too_high;
		}
		assert_in_range(n_too_high, 0, SEEDS / 50);
	}
}

TEST(series_recovers_20_steps_after_its_last_fall)
{
	static const double values[] = { 9000, 8000, 9100, 8100 };
	struct run run = { .interval_s = 15 };

	for (size_t i = 0; i < ARRAY_LEN(values); i++)
		sample(&run, values[i]);
	for (int i = 0; i <= 20; i++) {
		assert_true(run.trend.is_mixed);
		sample(&run, 50 * i);
	}
	assert_false(run.trend.is_mixed);
	sample(&run, 10); /* A later restart does not bring the verdict back. */
	assert_false(run.trend.is_mixed);
}

/* One process */

/* Plays 50 calls per second, which triple halfway, to a process that restarts at this mean period. */
static struct run
restarting(struct run run, double period_s, bool is_random)
{
	double count = 1e6, next_s = 600 + uniform(&run) * period_s;

	for (double s = 0; run.n_steps < STEPS; s++) {
		count += (run.n_steps < STEPS / 2 ? 50 : 150) * (0.5 + uniform(&run));
		if (s >= next_s) {
			count = 0;
			next_s += is_random ? -log(1 - uniform(&run)) * period_s : period_s;
		}
		if (fmod(s, run.interval_s) == 0)
			sample(&run, count);
	}
	return run;
}

/* Returns the share of the samples that are refused or mixed. */
static double
doubted_share(struct run start, double period_s, bool is_random)
{
	unsigned n = 0;

	for (start.random = 1; start.random <= SEEDS; start.random++) {
		struct run run = restarting(start, period_s, is_random);

		n += run.n_mixed + run.n_refused;
	}
	return n / (double)(SEEDS * STEPS);
}

/* The manual excepts a process that restarts about as often as it is scraped. */
TEST(proxy_that_reloads_several_times_a_minute_is_not_mixed)
{
	static const double periods_s[] = { 10, 20, 30, 60 };

	for (size_t i = 0; i < ARRAY_LEN(periods_s); i++) {
		for (double interval_s = 5; interval_s <= 15; interval_s += 10) {
			struct run run = { .interval_s = interval_s, .is_proxy = true };

			assert_true(doubted_share(run, periods_s[i], false) < 0.001);
			assert_true(doubted_share(run, periods_s[i], true) < 0.001);
		}
	}
}

TEST(surge_at_a_proxy_counts_at_once_even_after_a_reload)
{
	for (int reloads = 0; reloads < 2; reloads++) {
		struct run run = { .interval_s = 1, .is_proxy = true };

		for (int i = 0; i < 30; i++)
			sample(&run, reloads && i >= 26 ? 50 * (i - 26) : 1e6 + 50 * i);
		sample(&run, run.last + 5000);
		assert_int_equal(run.n_mixed + run.n_refused, 0);
	}
}

/* Among random restarts, a few follow each other as closely as the scrapes. */
TEST(service_that_keeps_restarting_is_not_mixed)
{
	static const double periods_s[] = { 40, 44, 45, 60, 100, 600 };

	for (size_t i = 0; i < ARRAY_LEN(periods_s); i++) {
		for (double interval_s = 5; interval_s <= 15; interval_s += 10) {
			struct run run = { .interval_s = interval_s };

			assert_true(doubted_share(run, periods_s[i], false) < 0.01);
			assert_true(doubted_share(run, periods_s[i], true) < 0.02);
		}
	}
}

TEST(replica_that_hangs_and_is_restarted_is_not_mixed)
{
	struct run run = { .interval_s = 15 };

	for (int i = 0; i < STEPS; i++)
		sample(&run, 700 * MIN(i % 12 + 1, 6));
	assert_int_equal(run.n_mixed + run.n_refused, 0);
}

TEST(exporter_that_once_returns_zero_is_not_mixed)
{
	static const double values[] = { 9000, 9050, 0, 9150, 9200, 9250 };
	struct run run = { .interval_s = 15 };

	for (size_t i = 0; i < ARRAY_LEN(values); i++)
		sample(&run, values[i]);
	assert_int_equal(run.n_refused, 1);
	assert_int_equal(run.n_mixed, 0);
}

TEST(one_of_three_series_does_not_decide)
{
	const struct counter_trend healthy = { .weight = 10 },
				   mixed = { .weight = 10, .is_mixed = true };
	struct counter_tally tally = { 0 };

	counter_tally_add(&tally, &healthy);
	counter_tally_add(&tally, &healthy);
	counter_tally_add(&tally, &mixed);
	assert_false(counter_tally_is_mixed(&tally));
	counter_tally_add(&tally, &mixed);
	assert_true(counter_tally_is_mixed(&tally));
}
