/* Reading: percentiles of a fleet, one agent's share, and what is not known. */
#include <math.h>
#include <stdlib.h>

#include "fixture.h"

enum { NOW = 1000000 };

/* -- percentiles ----------------------------------------------------------- */

static double
normal(struct rng *rng)
{
	double u = rng_double(rng), v = rng_double(rng);

	return sqrt(-2 * log(1 - u)) * cos(2 * acos(-1) * v);
}

/* In microseconds. */
static double
draw(struct rng *rng, unsigned kind)
{
	switch (kind) {
	case 0: /* log-normal around 20 ms */
		return 20000 * exp(normal(rng));
	case 1: /* exponential, 5 ms */
		return 5000 * -log(1 - rng_double(rng)) + 1;
	case 2: /* heavy tail */
		return MIN(1000 / pow(1 - rng_double(rng), 1.0 / 1.2), 3e9);
	case 3: /* two modes, far apart */
		return rng_below(rng, 10) == 0 ? 2e6 * exp(0.1 *
		    normal(rng)) : 800 * exp(0.2 * normal(rng));
	case 4: /* uniform */
		return 1 + rng_double(rng) * 1e6;
	default: /* all the same */
		return 123456;
	}
}

static int
by_size(const void *a, const void *b)
{
	double x = *(const double *)a, y = *(const double *)b;

	return (x > y) - (x < y);
}

enum { CALLS = 6000, AGENTS = 8 };

/* Eight agents of very different weight, their buckets over 50 s. */
static void
report_calls(struct fleet *fleet, struct rng *rng, unsigned kind, double all[])
{
	static struct hist hists[AGENTS][50];
	unsigned a, s;
	size_t i;

	memset(hists, 0, sizeof(hists));
	for (i = 0; i < CALLS; i++) {
		a = (unsigned)rng_below(rng, rng_below(rng, AGENTS) + 1);
		/* The last one is slow. */
		all[i] = draw(rng, kind) * (a == AGENTS - 1 ? 10 : 1);
		hist_add(&hists[a][rng_below(rng, 50)], hist_index(all[i]), 1);
	}
	for (a = 0; a < AGENTS; a++)
		for (s = 0; s < 50; s++) {
			struct hist_pair pairs[HIST_BUCKETS];
			struct sent sent = { .epoch = 1, .seq = s, .bucket = {
				.key = TARGET, .start_s = NOW - 50 + s,
				.sums.requests = hists[a][s].total,
				.latency = pairs } };
			char name[4] = { 'a', (char)('0' + a), '\0' };

			for (i = 0; i < HIST_BUCKETS; i++)
				if (hists[a][s].counts[i] != 0)
					pairs[sent.bucket.n_latency++] =
					    (struct hist_pair){ (uint16_t)i,
					    (uint32_t)hists[a][s].counts[i] };
			sent.agent = name;
			assert_int_equal(world_send(fleet, &sent, NOW),
			    SIGNAL_TAKEN);
		}
}

static void
percentiles_of_the_fleet_are_within_their_bound(void **state)
{
	static double all[CALLS];
	struct rng rng;
	uint64_t seed;

	UNUSED(state);
	for (seed = 0; seed < 60; seed++) {
		struct fleet *fleet = fleet_new();
		struct signal_stats *stats;
		double q;

		rng_seed(&rng, seed);
		report_calls(fleet, &rng, (unsigned)(seed % 6), all);
		qsort(all, CALLS, sizeof(*all), by_size);
		stats = world_read(fleet, TARGET, 50, NOW);
		assert_int_equal(stats->latency.total, CALLS);
		for (q = 0.5; q < 1; q += (1 - q) / 3) {
			double exact = all[(size_t)ceil(q * CALLS) - 1];
			double got = hist_quantile(&stats->latency, q);

			if (fabs(got - exact) > 0.011 * exact)
				fail_msg("seed %llu, q %g: %g is not %g",
				    (unsigned long long)seed, q, got, exact);
			if (CALLS * (1 - q) < 2)
				break;
		}
		fleet_free(fleet);
	}
}

/* -- counters -------------------------------------------------------------- */

static void
samples_are_completed_calls_alone(void **state)
{
	struct fleet *fleet = fleet_new();
	struct sent sent = { .agent = "a", .epoch = 1, .bucket = {
		.key = CIRCUIT, .start_s = NOW, .sums = { .requests = 10,
		.errors = 4, .slow = 3, .rejected = 500, .health = 60 } } };
	struct signal_stats *stats;

	UNUSED(state);
	assert_int_equal(world_send(fleet, &sent, NOW + 1), SIGNAL_TAKEN);
	stats = world_read(fleet, CIRCUIT, 30, NOW + 1);
	assert_int_equal(stats->sums.requests, 10);
	assert_int_equal(stats->sums.errors, 4);
	assert_int_equal(stats->sums.slow, 3);
	assert_int_equal(stats->sums.rejected, 500);
	assert_int_equal(stats->sums.health, 60);
	fleet_free(fleet);
}

/* -- one agent's share ----------------------------------------------------- */

static struct fleet *
fleet_with_a_liar(size_t n, struct str key, int64_t seconds, uint64_t requests,
    double cpu)
{
	struct fleet *fleet = fleet_new();
	int64_t s;
	size_t a;

	for (s = NOW - seconds; s < NOW; s++)
		for (a = 0; a < n; a++) {
			char name[4] = { 'a', (char)('0' + a), '\0' };
			struct sent sent = { .agent = name, .epoch = 1,
				.seq = (uint64_t)s, .bucket = { .key = key,
				.start_s = s, .sums = { .requests = 10,
				.errors = 1, .cpu_sum = 0.5, .cpu_n = 1 } } };

			if (a == 0) {
				sent.bucket.sums.requests = requests;
				sent.bucket.sums.errors = requests;
				sent.bucket.sums.cpu_sum = cpu;
			}
			assert_int_equal(world_send(fleet, &sent, s + 1),
			    SIGNAL_TAKEN);
		}
	return fleet;
}

static void
of_four_agents_none_counts_for_more_than_the_others(void **state)
{
	static const uint64_t lies[] = { 31, 1000, 1000000000 };
	static const unsigned windows[] = { 10, 60, 120, 600 };
	const struct str keys[] = { TARGET, CIRCUIT };
	size_t i, k, w;

	UNUSED(state);
	for (i = 0; i < ARRAY_LEN(lies); i++)
		for (k = 0; k < ARRAY_LEN(keys); k++) {
			struct fleet *fleet = fleet_with_a_liar(4, keys[k], 600,
			    lies[i], 1e6);

			for (w = 0; w < ARRAY_LEN(windows); w++) {
				struct signal_stats *stats = world_read(fleet,
				    keys[k], windows[w], NOW);

				assert_string_equal(stats->capped, "a0");
				/* Three others with 10 calls, 1 failed. */
				assert_int_equal(stats->sums.requests,
				    60 * windows[w]);
				assert_in_range(stats->sums.errors,
				    33 * windows[w] - 1, 33 * windows[w]);
				assert_true(stats->sums.cpu_sum ==
				    3.0 * windows[w]);
				assert_int_equal(stats->sums.cpu_n,
				    4 * windows[w]);
			}
			fleet_free(fleet);
		}
}

/* Latencies that are told of no call count, too. */
static void
who_tells_of_latencies_alone_is_capped(void **state)
{
	struct fleet *fleet = fleet_new();
	struct signal_stats *stats;
	unsigned a;

	UNUSED(state);
	for (a = 0; a < 4; a++) {
		struct hist_pair pair = { a == 2 ? 1000 : 100,
			a == 2 ? 1000000000 : 10 };
		struct sent sent = { .agent = (const char *[]){ "a", "b", "c",
			"d" }[a], .epoch = 1, .bucket = { .key = CIRCUIT,
			.start_s = NOW, .latency = &pair, .n_latency = 1,
			.sums.requests = a == 2 ? 0 : 10 } };

		assert_int_equal(world_send(fleet, &sent, NOW + 1),
		    SIGNAL_TAKEN);
	}
	stats = world_read(fleet, CIRCUIT, 30, NOW + 1);
	assert_string_equal(stats->capped, "c");
	assert_int_equal(stats->sums.requests, 30);
	assert_int_equal(stats->latency.total, 60);
	assert_int_equal(stats->latency.counts[1000], 30);
	assert_int_equal(stats->latency.counts[100], 30);
	fleet_free(fleet);
}

static void
a_fair_share_or_a_small_fleet_is_left_alone(void **state)
{
	struct fleet *fleet = fleet_with_a_liar(4, TARGET, 60, 30, 0.5);
	struct signal_stats *stats = world_read(fleet, TARGET, 60, NOW);

	UNUSED(state);
	assert_null(stats->capped);
	assert_int_equal(stats->sums.requests, 60 * 60);
	fleet_free(fleet);
	fleet = fleet_with_a_liar(3, TARGET, 60, 1000, 3);
	stats = world_read(fleet, TARGET, 60, NOW);
	assert_null(stats->capped);
	assert_int_equal(stats->sums.requests, 1020 * 60);
	fleet_free(fleet);
}

/* -- one agent's latencies -------------------------------------------------- */

enum { OLD_S = 700, HOT_AGENTS = 8 };

/* A second of one agent; latencies of the first one, which lies, are of hours,
 * and now and then many. */
struct second {
	unsigned agent;
	int64_t at;
	struct hist_pair pairs[3];
	size_t n;
};

static struct second
second_draw(struct rng *rng, unsigned agent, int64_t at, unsigned burst)
{
	struct second s = { .agent = agent, .at = at };
	unsigned index = 300 + (unsigned)rng_below(rng, 100);

	if (agent == 0 && rng_below(rng, 100) < burst) {
		s.pairs[s.n++] = (struct hist_pair){ (uint16_t)hist_index(
		    1e300), 1 + (uint32_t)rng_below(rng, 1000000000) };
		return s;
	}
	for (; s.n < ARRAY_LEN(s.pairs); index += 1 +
	    (unsigned)rng_below(rng, 100))
		s.pairs[s.n++] = (struct hist_pair){ (uint16_t)index, 1 +
		    (uint32_t)rng_below(rng, 20) };
	return s;
}

static void
second_send(struct fleet *fleet, const struct second *s, int64_t now_s)
{
	char name[4] = { 'a', (char)('0' + s->agent), '\0' };
	struct sent sent = { .agent = name, .epoch = 1,
		.seq = (uint64_t)s->at, .bucket = { .key = TARGET,
		.start_s = s->at, .latency = s->pairs, .n_latency = s->n,
		.sums.requests = 30 } };

	assert_int_equal(world_send(fleet, &sent, now_s), SIGNAL_TAKEN);
}

static void
watch_windows(struct fleet *fleet, const unsigned *windows, size_t n)
{
	struct signal_watch watch = { .key = TARGET, .n_windows = n };

	memcpy(watch.windows_s, windows, n * sizeof(*windows));
	fleet_watch_begin(fleet);
	fleet_watch(fleet, &watch);
	fleet_watch_end(fleet);
}

/* With half of all calls one agent can move a percentile this far, and within
 * buckets that are folded into one. */
static void
assert_bounded(const struct hist *got, const struct hist *honest, uint64_t seed)
{
	const double fold = exp2((double)HIST_FOLD / (1 << HIST_SCALE));
	double q;

	if (got->total > 2 * honest->total)
		fail_msg("seed %llu: %llu of %llu", (unsigned long long)seed,
		    (unsigned long long)got->total,
		    (unsigned long long)honest->total);
	for (q = 0.01; q < 1; q += 0.01) {
		double is = hist_quantile(got, q);

		if (is * fold < hist_quantile(honest, MAX(0, 2 * q - 1)) ||
		    (q < 0.5 && is > fold * hist_quantile(honest, 2 * q)))
			fail_msg("seed %llu, q %g: %g",
			    (unsigned long long)seed, q, is);
	}
}

static void
one_liar_moves_a_percentile_by_its_share_alone(void **state)
{
	static const unsigned windows[4] = { 10, 60, 120, 600 };
	static struct second all[OLD_S * HOT_AGENTS];
	static struct hist honest, first[4];
	uint64_t seed;

	UNUSED(state);
	for (seed = 0; seed < 30; seed++) {
		struct fleet *fleet = fleet_new(), *late = fleet_new();
		unsigned agents, burst, a, w;
		size_t i, k, n = 0;
		struct rng rng;
		int64_t s;

		rng_seed(&rng, seed);
		agents = 4 + (unsigned)rng_below(&rng, HOT_AGENTS - 3);
		burst = 1 + (unsigned)rng_below(&rng, 100);
		watch_windows(fleet, windows, 4);
		watch_windows(late, windows, 4);
		for (s = NOW - OLD_S; s < NOW; s++)
			for (a = 0; a < agents; a++) {
				all[n] = second_draw(&rng, a, s, burst);
				second_send(fleet, &all[n++], s + 1);
			}
		/* Each half minute at once, in any order. */
		for (i = 0; i < n; i += 30 * agents) {
			size_t to = MIN(i + 30 * agents, n);

			for (k = i; k < to; k++) {
				size_t other = k + rng_below(&rng, to - k);
				struct second swap = all[k];

				all[k] = all[other];
				all[other] = swap;
			}
			for (s = 0, k = i; k < to; k++)
				s = MAX(s, all[k].at);
			for (k = i; k < to; k++)
				second_send(late, &all[k], s + 1);
		}
		for (w = 0; w < ARRAY_LEN(windows); w++) {
			struct signal_stats *stats = world_read(fleet, TARGET,
			    windows[w], NOW);

			first[w] = stats->latency;
			memset(&honest, 0, sizeof(honest));
			for (i = 0; i < n; i++)
				for (k = 0; k < all[i].n && all[i].agent != 0 &&
				     all[i].at >= NOW - windows[w];
				     k++)
					hist_add(&honest, all[i].pairs[k].index,
					    all[i].pairs[k].count);
			assert_bounded(&stats->latency, &honest, seed);
			stats = world_read(late, TARGET, windows[w], NOW);
			assert_memory_equal(&stats->latency, &first[w],
			    offsetof(struct hist, from));
		}
		fleet_free(fleet);
		fleet_free(late);
	}
}

/* Now one agent has most, now another, now nobody: what moves along with a
 * window is what is read from its tens. */
static void
the_cap_moves_along_with_a_window(void **state)
{
	static const unsigned windows[] = { 30, 90, 120, 300 }, keep = 310;
	static struct signal_stats moved;
	unsigned n_capped = 0;
	uint64_t seed;

	UNUSED(state);
	for (seed = 0; seed < 8; seed++) {
		struct fleet *fleet = fleet_new(), *anew = fleet_new();
		unsigned heavy = 0, a, w;
		struct rng rng;
		int64_t s;

		rng_seed(&rng, seed);
		watch_windows(fleet, windows, ARRAY_LEN(windows));
		watch_windows(anew, &keep, 1);
		for (s = NOW - 1200; s < NOW; s++) {
			if (rng_below(&rng, 40) == 0)
				heavy = (unsigned)rng_below(&rng, 8);
			for (a = 0; a < 5; a++) {
				struct second second = second_draw(&rng, a, s,
				    0);

				second.pairs[0].count *= a == heavy ? 50 : 1;
				second_send(fleet, &second, s + 1);
				second_send(anew, &second, s + 1);
			}
			for (w = 0; s % 7 == 0 && w < ARRAY_LEN(windows); w++) {
				int64_t at = s - (int64_t)rng_below(&rng, 30);
				struct signal_stats *other;

				fleet_read(fleet, TARGET, windows[w], at,
				    &moved);
				other = world_read(anew, TARGET, windows[w],
				    at);
				n_capped += other->capped != NULL;
				assert_memory_equal(&moved.latency,
				    &other->latency,
				    offsetof(struct hist, from));
			}
		}
		fleet_free(fleet);
		fleet_free(anew);
	}
	assert_in_range(n_capped, 500, 5000);
}

/* Who has most, but not in every ten seconds, keeps what was its share there. */
static void
latencies_are_capped_by_the_window(void **state)
{
	struct fleet *fleet = fleet_new();
	struct signal_stats *stats;
	int64_t s;
	unsigned a;

	UNUSED(state);
	for (s = NOW - 60; s < NOW; s++)
		for (a = 0; a < 4; a++) {
			bool its = s < NOW - 50;
			struct second second = { .agent = a, .at = s, .n = 1,
				.pairs = { { (uint16_t)(a == 0 ? 900 : 100),
				its == (a == 0) ? 10 : 1 } } };

			second_send(fleet, &second, s + 1);
		}
	/* 100 of it beside 30, then 50 beside 1500: no lie. */
	stats = world_read(fleet, TARGET, 60, NOW);
	assert_null(stats->capped);
	assert_int_equal(stats->latency.total, 100 + 30 + 50 + 1500);
	assert_int_equal(stats->latency.counts[900], 150);
	/* But of the first ten seconds alone it has more than its share. */
	stats = world_read(fleet, TARGET, 10, NOW - 50);
	assert_string_equal(stats->capped, "a0");
	assert_int_equal(stats->latency.counts[900], 30);
	assert_int_equal(stats->latency.counts[100], 30);
	fleet_free(fleet);
}

/* -- holes ----------------------------------------------------------------- */

static void
listen(struct fleet *fleet, int64_t from_s, int64_t to_s)
{
	for (; from_s <= to_s; from_s++)
		fleet_listen(fleet, from_s);
}

static unsigned
known(struct fleet *fleet, unsigned window_s, int64_t at_s)
{
	return world_read(fleet, TARGET, window_s, at_s)->known_s;
}

static void
seconds_that_nobody_listened_through_are_not_known(void **state)
{
	struct fleet *fleet = fleet_new();

	UNUSED(state);
	listen(fleet, NOW, NOW + 30);
	assert_int_equal(known(fleet, 60, NOW + 30), 31);
	assert_false(signal_whole(world_read(fleet, TARGET, 60, NOW + 30)));
	listen(fleet, NOW + 31, NOW + 60);
	assert_int_equal(known(fleet, 60, NOW + 60), 60);
	assert_true(signal_whole(world_read(fleet, TARGET, 60, NOW + 60)));
	listen(fleet, NOW + 61, NOW + 100);
	assert_int_equal(known(fleet, 600, NOW + 100), 101);
	listen(fleet, NOW + 104, NOW + 110); /* a busy loop */
	assert_int_equal(known(fleet, 60, NOW + 110), 60);
	listen(fleet, NOW + 130, NOW + 140); /* suspended for 20 s */
	assert_int_equal(known(fleet, 60, NOW + 140), 60 - 19);
	assert_int_equal(known(fleet, 600, NOW + 140), 141 - 19);
	fleet_listen(fleet, NOW + 20); /* the clock was set back */
	fleet_listen(fleet, NOW + 4000);
	assert_int_equal(known(fleet, 60, NOW + 4000), 1);
	fleet_free(fleet);
}

/* What waited at the agents fills a hole when most of them report it. */
static void
late_reports_of_most_agents_fill_a_hole(void **state)
{
	struct fleet *fleet = fleet_new();
	int64_t s;
	unsigned a;

	UNUSED(state);
	listen(fleet, NOW - 100, NOW);
	for (a = 0; a < 4; a++)
		world_calls(fleet, (const char *[]){ "a", "b", "c", "d" }[a],
		    TARGET, NOW - 1, 5, 0);
	listen(fleet, NOW + 21, NOW + 22);
	assert_int_equal(known(fleet, 60, NOW + 22), 60 - 20);
	for (a = 0; a < 2; a++) {
		for (s = NOW; s < NOW + 20; s++) {
			struct sent sent = { .agent = a == 0 ? "a" : "b",
				.epoch = 1, .seq = (uint64_t)s, .bucket = {
				.key = TARGET, .start_s = s } };

			/* Twice in one second is still one agent. */
			IGNORE_RESULT(world_send(fleet, &sent, NOW + 22));
			sent.seq += 100;
			IGNORE_RESULT(world_send(fleet, &sent, NOW + 22));
		}
		fleet_listen(fleet, NOW + 23 + a);
		assert_int_equal(known(fleet, 60, NOW + 22),
		    a == 0 ? 60 - 20 : 60);
	}
	fleet_free(fleet);
}

/* What lies in the future cannot be added to: the windows begin anew. */
static void
a_clock_set_back_begins_anew(void **state)
{
	struct fleet *fleet = fleet_new();
	struct signal_stats *stats;
	int64_t s;

	UNUSED(state);
	for (s = NOW; s < NOW + 100; s++) {
		world_calls(fleet, "a", CIRCUIT, s, 10, 0);
		fleet_listen(fleet, s + 1);
	}
	fleet_listen(fleet, NOW + 80); /* a little: nothing is lost */
	assert_int_equal(world_read(fleet, CIRCUIT, 60, NOW + 80)->
	    sums.requests, 600);
	fleet_listen(fleet, NOW - 3600);
	stats = world_read(fleet, CIRCUIT, 60, NOW - 3600);
	assert_int_equal(stats->sums.requests, 0);
	assert_int_equal(stats->agents_seen, 0);
	assert_false(signal_whole(stats));
	for (s = NOW - 3600; s < NOW - 3500; s++) {
		world_calls(fleet, "b", CIRCUIT, s, 5, 0);
		fleet_listen(fleet, s + 1);
	}
	stats = world_read(fleet, CIRCUIT, 60, NOW - 3500);
	assert_int_equal(stats->sums.requests, 300);
	assert_int_equal(stats->agents_now, 1);
	assert_true(signal_whole(stats));
	fleet_free(fleet);
}

static void
rates_are_of_the_seconds_that_are_known(void **state)
{
	struct arena *arena = arena_new();
	struct signal_stats stats = { .window_s = 60, .known_s = 50,
		.known = true, .sums.requests = 500 };
	struct buf out = { 0 };

	UNUSED(state);
	value_to_json(*value_object_get_c(signal_metrics(arena, &stats),
	    "request_rate"), JSON_COMPACT, &out);
	buf_add_byte(&out, ' ');
	stats.known_s = 1; /* too few to say */
	value_to_json(*value_object_get_c(signal_metrics(arena, &stats),
	    "request_rate"), JSON_COMPACT, &out);
	assert_string_equal(buf_cstr(&out), "10 16.6667");
	buf_fini(&out);
	arena_free(arena);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(
		    percentiles_of_the_fleet_are_within_their_bound),
		cmocka_unit_test(samples_are_completed_calls_alone),
		cmocka_unit_test(
		    of_four_agents_none_counts_for_more_than_the_others),
		cmocka_unit_test(who_tells_of_latencies_alone_is_capped),
		cmocka_unit_test(a_fair_share_or_a_small_fleet_is_left_alone),
		cmocka_unit_test(
		    one_liar_moves_a_percentile_by_its_share_alone),
		cmocka_unit_test(latencies_are_capped_by_the_window),
		cmocka_unit_test(the_cap_moves_along_with_a_window),
		cmocka_unit_test(
		    seconds_that_nobody_listened_through_are_not_known),
		cmocka_unit_test(late_reports_of_most_agents_fill_a_hole),
		cmocka_unit_test(a_clock_set_back_begins_anew),
		cmocka_unit_test(rates_are_of_the_seconds_that_are_known),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
