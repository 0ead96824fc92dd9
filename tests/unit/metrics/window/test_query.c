/* Tests of window queries: percentiles, the per-agent cap and gaps. */
#include <math.h>
#include <stdlib.h>

#include "fixture.h"

enum { NOW = 1000000 };

/* -- Percentiles -- */

static double
normal(struct rng *rng)
{
	double u = rng_double(rng), v = rng_double(rng);

	return sqrt(-2 * log(1 - u)) * cos(2 * acos(-1) * v);
}

/* Returns a random latency in microseconds. */
static double
draw(struct rng *rng, unsigned kind)
{
	switch (kind) {
	case 0: /* Log-normal around 20 ms. */
		return 20000 * exp(normal(rng));
	case 1: /* Exponential with a mean of 5 ms. */
		return 5000 * -log(1 - rng_double(rng)) + 1;
	case 2: /* Heavy-tailed. */
		return MIN(1000 / pow(1 - rng_double(rng), 1.0 / 1.2), 3e9);
	case 3: /* Bimodal. */
		return rng_below(rng, 10) == 0 ? 2e6 * exp(0.1 * normal(rng)) :
						 800 * exp(0.2 * normal(rng));
	case 4: /* Uniform. */
		return 1 + rng_double(rng) * 1e6;
	default: /* Constant. */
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

/* Reports 50 seconds from eight agents with very different loads. */
static void
report_calls(struct window_store *store, struct rng *rng, unsigned kind, double all[])
{
	static struct hist hists[AGENTS][50];
	unsigned a, s;
	size_t i;

	memset(hists, 0, sizeof(hists));
	for (i = 0; i < CALLS; i++) {
		a = (unsigned)rng_below(rng, rng_below(rng, AGENTS) + 1);
		/* The last agent is slow. */
		all[i] = draw(rng, kind) * (a == AGENTS - 1 ? 10 : 1);
		hist_add(&hists[a][rng_below(rng, 50)], hist_index(all[i]), 1);
	}
	for (a = 0; a < AGENTS; a++)
		for (s = 0; s < 50; s++) {
			struct hist_pair pairs[HIST_BUCKETS];
			struct report_spec spec = { .epoch = 1,
				.seq = s,
				.bucket = { .key = TARGET,
				    .start_s = NOW - 50 + s,
				    .sums.requests = hists[a][s].total,
				    .latency = pairs } };
			char name[4] = { 'a', (char)('0' + a), '\0' };

			for (i = 0; i < HIST_BUCKETS; i++)
				if (hists[a][s].counts[i] != 0)
					pairs[spec.bucket.n_latency++] = (struct hist_pair){
						(uint16_t)i, (uint32_t)hists[a][s].counts[i]
					};
			spec.agent = name;
			assert_int_equal(send_report(store, &spec, NOW), WINDOW_ACCEPTED);
		}
}

TEST(percentiles_of_the_fleet_are_within_their_bound)
{
	static double all[CALLS];
	struct rng rng;
	uint64_t seed;

	for (seed = 0; seed < 60; seed++) {
		struct window_store *store = window_store_new();
		struct window_stats *stats;
		double q;

		rng_seed(&rng, seed);
		report_calls(store, &rng, (unsigned)(seed % 6), all);
		qsort(all, CALLS, sizeof(*all), by_size);
		stats = read_window(store, TARGET, 50, NOW);
		assert_int_equal(stats->latency.total, CALLS);
		for (q = 0.5; q < 1; q += (1 - q) / 3) {
			double exact = all[(size_t)ceil(q * CALLS) - 1];
			double got = hist_quantile(&stats->latency, q);

			if (fabs(got - exact) > 0.011 * exact)
				fail_msg("seed %llu, q %g: %g is not %g", (unsigned long long)seed,
				    q, got, exact);
			if (CALLS * (1 - q) < 2)
				break;
		}
		window_store_free(store);
	}
}

/* -- Counters -- */

TEST(rejections_and_health_checks_are_not_requests)
{
	struct window_store *store = window_store_new();
	struct report_spec spec = { .agent = "a",
		.epoch = 1,
		.bucket = { .key = CIRCUIT,
		    .start_s = NOW,
		    .sums = {
			.requests = 10, .errors = 4, .slow = 3, .rejected = 500, .health = 60 } } };
	struct window_stats *stats;

	assert_int_equal(send_report(store, &spec, NOW + 1), WINDOW_ACCEPTED);
	stats = read_window(store, CIRCUIT, 30, NOW + 1);
	assert_int_equal(stats->sums.requests, 10);
	assert_int_equal(stats->sums.errors, 4);
	assert_int_equal(stats->sums.slow, 3);
	assert_int_equal(stats->sums.rejected, 500);
	assert_int_equal(stats->sums.health, 60);
	window_store_free(store);
}

/* -- Per-agent cap -- */

static struct window_store *
store_with_outlier(size_t n, struct str key, int64_t seconds, uint64_t requests, double cpu)
{
	struct window_store *store = window_store_new();
	int64_t s;
	size_t a;

	for (s = NOW - seconds; s < NOW; s++)
		for (a = 0; a < n; a++) {
			char name[4] = { 'a', (char)('0' + a), '\0' };
			struct report_spec spec = { .agent = name,
				.epoch = 1,
				.seq = (uint64_t)s,
				.bucket = { .key = key,
				    .start_s = s,
				    .sums = { .requests = 10,
					.errors = 1,
					.cpu_sum = 0.5,
					.cpu_n = 1 } } };

			if (a == 0) {
				spec.bucket.sums.requests = requests;
				spec.bucket.sums.errors = requests;
				spec.bucket.sums.cpu_sum = cpu;
			}
			assert_int_equal(send_report(store, &spec, s + 1), WINDOW_ACCEPTED);
		}
	return store;
}

TEST(outlier_among_four_agents_is_capped)
{
	static const uint64_t outliers[] = { 31, 1000, 1000000000 };
	static const unsigned windows[] = { 10, 60, 120, 600 };
	const struct str keys[] = { TARGET, CIRCUIT };
	size_t i, k, w;

	for (i = 0; i < ARRAY_LEN(outliers); i++)
		for (k = 0; k < ARRAY_LEN(keys); k++) {
			struct window_store *store = store_with_outlier(4, keys[k], 600,
			    outliers[i], 1e6);

			for (w = 0; w < ARRAY_LEN(windows); w++) {
				struct window_stats *stats = read_window(store, keys[k], windows[w],
				    NOW);

				assert_string_equal(stats->capped, "a0");
				/* Each of the three other agents has 10 calls and 1 error
				 * per second. */
				assert_int_equal(stats->sums.requests, 60 * windows[w]);
				assert_in_range(stats->sums.errors, 33 * windows[w] - 1,
				    33 * windows[w]);
				assert_true(stats->sums.cpu_sum == 3.0 * windows[w]);
				assert_int_equal(stats->sums.cpu_n, 4 * windows[w]);
			}
			window_store_free(store);
		}
}

/* Latencies without a request count are capped too. */
TEST(latencies_without_requests_are_capped)
{
	struct window_store *store = window_store_new();
	struct window_stats *stats;
	unsigned a;

	for (a = 0; a < 4; a++) {
		struct hist_pair pair = { a == 2 ? 1000 : 100, a == 2 ? 1000000000 : 10 };
		struct report_spec spec = { .agent = (const char *[]){ "a", "b", "c", "d" }[a],
			.epoch = 1,
			.bucket = { .key = CIRCUIT,
			    .start_s = NOW,
			    .latency = &pair,
			    .n_latency = 1,
			    .sums.requests = a == 2 ? 0 : 10 } };

		assert_int_equal(send_report(store, &spec, NOW + 1), WINDOW_ACCEPTED);
	}
	stats = read_window(store, CIRCUIT, 30, NOW + 1);
	assert_string_equal(stats->capped, "c");
	assert_int_equal(stats->sums.requests, 30);
	assert_int_equal(stats->latency.total, 60);
	assert_int_equal(stats->latency.counts[1000], 30);
	assert_int_equal(stats->latency.counts[100], 30);
	window_store_free(store);
}

/* A proxy has the calls, and three other agents have only the CPU, or the other way round. */
TEST(only_source_of_a_metric_is_not_capped)
{
	static const struct hist_pair latency = { 100, 10 };

	for (int has_lone_proxy = 0; has_lone_proxy < 2; has_lone_proxy++) {
		struct window_store *store = window_store_new();
		struct window_stats *stats;

		for (int a = 0; a < 4; a++) {
			bool has_calls = (a == 0) == has_lone_proxy;
			struct report_spec spec = { .agent = (const char *[]){ "a", "b", "c",
							"d" }[a],
				.epoch = 1,
				.bucket = { .key = TARGET,
				    .start_s = NOW - 1,
				    .latency = &latency,
				    .n_latency = has_calls,
				    .sums = { .requests = has_calls ? 10 : 0,
					.cpu_sum = has_calls ? 0 : 0.75,
					.cpu_n = !has_calls } } };

			assert_int_equal(send_report(store, &spec, NOW), WINDOW_ACCEPTED);
		}
		stats = read_window(store, TARGET, 60, NOW);
		assert_null(stats->capped);
		assert_int_equal(stats->sums.requests, has_lone_proxy ? 10 : 30);
		assert_int_equal(stats->latency.total, stats->sums.requests);
		assert_true(stats->sums.cpu_sum == 0.75 * (double)stats->sums.cpu_n);
		window_store_free(store);
	}
}

TEST(fair_share_or_small_fleet_is_not_capped)
{
	struct window_store *store = store_with_outlier(4, TARGET, 60, 30, 0.5);
	struct window_stats *stats = read_window(store, TARGET, 60, NOW);

	assert_null(stats->capped);
	assert_int_equal(stats->sums.requests, 60 * 60);
	window_store_free(store);
	store = store_with_outlier(3, TARGET, 60, 1000, 3);
	stats = read_window(store, TARGET, 60, NOW);
	assert_null(stats->capped);
	assert_int_equal(stats->sums.requests, 1020 * 60);
	window_store_free(store);
}

/* -- Per-agent latency cap -- */

enum { OLD_S = 700, HOT_AGENTS = 8 };

/* One second of one agent. Agent 0 is faulty and sends bursts of huge latencies. */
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
		s.pairs[s.n++] = (struct hist_pair){ (uint16_t)hist_index(1e300),
			1 + (uint32_t)rng_below(rng, 1000000000) };
		return s;
	}
	for (; s.n < ARRAY_LEN(s.pairs); index += 1 + (unsigned)rng_below(rng, 100))
		s.pairs[s.n++] = (struct hist_pair){ (uint16_t)index,
			1 + (uint32_t)rng_below(rng, 20) };
	return s;
}

static void
second_send(struct window_store *store, const struct second *s, int64_t now_s)
{
	char name[4] = { 'a', (char)('0' + s->agent), '\0' };
	struct report_spec spec = { .agent = name,
		.epoch = 1,
		.seq = (uint64_t)s->at,
		.bucket = { .key = TARGET,
		    .start_s = s->at,
		    .latency = s->pairs,
		    .n_latency = s->n,
		    .sums.requests = 30 } };

	assert_int_equal(send_report(store, &spec, now_s), WINDOW_ACCEPTED);
}

static void
watch_windows(struct window_store *store, const unsigned *windows, size_t n)
{
	struct window_watch watch = { .key = TARGET, .n_windows = n };

	memcpy(watch.windows_s, windows, n * sizeof(*windows));
	window_store_watch_begin(store);
	window_store_watch(store, &watch);
	window_store_watch_end(store);
}

/* Asserts the bound on how far an agent with half of the samples can move a
 * percentile, allowing for folded buckets. */
static void
assert_bounded(const struct hist *got, const struct hist *honest, uint64_t seed)
{
	const double fold = exp2((double)HIST_FOLD / (1 << HIST_SCALE));
	double q;

	if (got->total > 2 * honest->total)
		fail_msg("seed %llu: %llu of %llu", (unsigned long long)seed,
		    (unsigned long long)got->total, (unsigned long long)honest->total);
	for (q = 0.01; q < 1; q += 0.01) {
		double is = hist_quantile(got, q);

		if (is * fold < hist_quantile(honest, MAX(0, 2 * q - 1)) ||
		    (q < 0.5 && is > fold * hist_quantile(honest, 2 * q)))
			fail_msg("seed %llu, q %g: %g", (unsigned long long)seed, q, is);
	}
}

TEST(outlier_has_bounded_effect_on_percentiles)
{
	static const unsigned windows[4] = { 10, 60, 120, 600 };
	static struct second all[OLD_S * HOT_AGENTS];
	static struct hist honest, first[4];
	uint64_t seed;

	for (seed = 0; seed < 30; seed++) {
		struct window_store *store = window_store_new(), *late = window_store_new();
		unsigned agents, burst, a, w;
		size_t i, k, n = 0;
		struct rng rng;
		int64_t s;

		rng_seed(&rng, seed);
		agents = 4 + (unsigned)rng_below(&rng, HOT_AGENTS - 3);
		burst = 1 + (unsigned)rng_below(&rng, 100);
		watch_windows(store, windows, 4);
		watch_windows(late, windows, 4);
		for (s = NOW - OLD_S; s < NOW; s++)
			for (a = 0; a < agents; a++) {
				all[n] = second_draw(&rng, a, s, burst);
				second_send(store, &all[n++], s + 1);
			}
		/* Deliver each half minute at once, shuffled. */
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
			struct window_stats *stats = read_window(store, TARGET, windows[w], NOW);

			first[w] = stats->latency;
			memset(&honest, 0, sizeof(honest));
			for (i = 0; i < n; i++)
				for (k = 0; k < all[i].n && all[i].agent != 0 &&
				    all[i].at >= NOW - windows[w];
				    k++)
					hist_add(&honest, all[i].pairs[k].index,
					    all[i].pairs[k].count);
			assert_bounded(&stats->latency, &honest, seed);
			stats = read_window(late, TARGET, windows[w], NOW);
			assert_memory_equal(&stats->latency, &first[w],
			    offsetof(struct hist, from));
		}
		window_store_free(store);
		window_store_free(late);
	}
}

/* The cap applies to the whole window, not to each interval. */
TEST(latencies_are_capped_by_the_window)
{
	struct window_store *store = window_store_new();
	struct window_stats *stats;
	int64_t s;
	unsigned a;

	for (s = NOW - 60; s < NOW; s++)
		for (a = 0; a < 4; a++) {
			bool its = s < NOW - 50;
			struct second second = { .agent = a,
				.at = s,
				.n = 1,
				.pairs = { { (uint16_t)(a == 0 ? 900 : 100),
				    its == (a == 0) ? 10 : 1 } } };

			second_send(store, &second, s + 1);
		}
	/* The agent has 100 against 30 samples, then 50 against 1500, so it is
	 * not capped. */
	stats = read_window(store, TARGET, 60, NOW);
	assert_null(stats->capped);
	assert_int_equal(stats->latency.total, 100 + 30 + 50 + 1500);
	assert_int_equal(stats->latency.counts[900], 150);
	/* It does dominate a window of only the first interval. */
	stats = read_window(store, TARGET, 10, NOW - 50);
	assert_string_equal(stats->capped, "a0");
	assert_int_equal(stats->latency.counts[900], 30);
	assert_int_equal(stats->latency.counts[100], 30);
	window_store_free(store);
}

/* While the dominant agent changes, the rolling histogram must equal one merged
 * from its intervals. */
TEST(rolling_cap_equals_recomputed_cap)
{
	static const unsigned windows[] = { 30, 90, 120, 300 }, keep = 310;
	static struct window_stats moved;
	unsigned n_capped = 0;
	uint64_t seed;

	for (seed = 0; seed < 8; seed++) {
		struct window_store *store = window_store_new(), *reference = window_store_new();
		unsigned heavy = 0, a, w;
		struct rng rng;
		int64_t s;

		rng_seed(&rng, seed);
		watch_windows(store, windows, ARRAY_LEN(windows));
		watch_windows(reference, &keep, 1);
		for (s = NOW - 1200; s < NOW; s++) {
			if (rng_below(&rng, 40) == 0)
				heavy = (unsigned)rng_below(&rng, 8);
			for (a = 0; a < 5; a++) {
				struct second second = second_draw(&rng, a, s, 0);

				second.pairs[0].count *= a == heavy ? 50 : 1;
				second_send(store, &second, s + 1);
				second_send(reference, &second, s + 1);
			}
			for (w = 0; s % 7 == 0 && w < ARRAY_LEN(windows); w++) {
				int64_t at = s - (int64_t)rng_below(&rng, 30);
				struct window_stats *other;

				window_store_read(store, TARGET, windows[w], at, &moved);
				other = read_window(reference, TARGET, windows[w], at);
				n_capped += other->capped != NULL;
				assert_memory_equal(&moved.latency, &other->latency,
				    offsetof(struct hist, from));
			}
		}
		window_store_free(store);
		window_store_free(reference);
	}
	assert_in_range(n_capped, 500, 5000);
}

/* -- Gaps -- */

static void
tick_range(struct window_store *store, int64_t from_s, int64_t to_s)
{
	for (; from_s <= to_s; from_s++)
		window_store_tick(store, from_s);
}

static unsigned
known(struct window_store *store, unsigned window_s, int64_t at_s)
{
	return read_window(store, TARGET, window_s, at_s)->known_s;
}

TEST(seconds_without_ticks_are_gaps)
{
	struct window_store *store = window_store_new();

	tick_range(store, NOW, NOW + 30);
	assert_int_equal(known(store, 60, NOW + 30), 31);
	assert_false(window_is_complete(read_window(store, TARGET, 60, NOW + 30)));
	tick_range(store, NOW + 31, NOW + 60);
	assert_int_equal(known(store, 60, NOW + 60), 60);
	assert_true(window_is_complete(read_window(store, TARGET, 60, NOW + 60)));
	tick_range(store, NOW + 61, NOW + 100);
	assert_int_equal(known(store, 600, NOW + 100), 101);
	tick_range(store, NOW + 104, NOW + 110); /* A short stall is not a gap. */
	assert_int_equal(known(store, 60, NOW + 110), 60);
	tick_range(store, NOW + 130, NOW + 140); /* Suspended for 20 s. */
	assert_int_equal(known(store, 60, NOW + 140), 60 - 19);
	assert_int_equal(known(store, 600, NOW + 140), 141 - 19);
	window_store_tick(store, NOW + 20); /* The clock moves back. */
	window_store_tick(store, NOW + 4000);
	assert_int_equal(known(store, 60, NOW + 4000), 1);
	window_store_free(store);
}

/* A gap is covered once half of the agents deliver their backlog for it. */
TEST(late_reports_cover_a_gap)
{
	struct window_store *store = window_store_new();
	int64_t s;
	unsigned a;

	tick_range(store, NOW - 100, NOW);
	for (a = 0; a < 4; a++)
		send_calls(store, (const char *[]){ "a", "b", "c", "d" }[a], TARGET, NOW - 1, 5, 0);
	tick_range(store, NOW + 21, NOW + 22);
	assert_int_equal(known(store, 60, NOW + 22), 60 - 20);
	for (a = 0; a < 2; a++) {
		for (s = NOW; s < NOW + 20; s++) {
			struct report_spec spec = { .agent = a == 0 ? "a" : "b",
				.epoch = 1,
				.seq = (uint64_t)s,
				.bucket = { .key = TARGET, .start_s = s } };

			/* Two reports of one second count as one agent. */
			(void)send_report(store, &spec, NOW + 22);
			spec.seq += 100;
			(void)send_report(store, &spec, NOW + 22);
		}
		window_store_tick(store, NOW + 23 + a);
		assert_int_equal(known(store, 60, NOW + 22), a == 0 ? 60 - 20 : 60);
	}
	window_store_free(store);
}

/* Data from the future would block new buckets, so it is discarded. */
TEST(clock_rewind_discards_all_data)
{
	struct window_store *store = window_store_new();
	struct window_stats *stats;
	int64_t s;

	for (s = NOW; s < NOW + 100; s++) {
		send_calls(store, "a", CIRCUIT, s, 10, 0);
		window_store_tick(store, s + 1);
	}
	window_store_tick(store, NOW + 80); /* A small step back loses nothing. */
	assert_int_equal(read_window(store, CIRCUIT, 60, NOW + 80)->sums.requests, 600);
	window_store_tick(store, NOW - 3600);
	stats = read_window(store, CIRCUIT, 60, NOW - 3600);
	assert_int_equal(stats->sums.requests, 0);
	assert_int_equal(stats->agents_expected, 0);
	assert_false(window_is_complete(stats));
	for (s = NOW - 3600; s < NOW - 3500; s++) {
		send_calls(store, "b", CIRCUIT, s, 5, 0);
		window_store_tick(store, s + 1);
	}
	stats = read_window(store, CIRCUIT, 60, NOW - 3500);
	assert_int_equal(stats->sums.requests, 300);
	assert_int_equal(stats->agents_active, 1);
	assert_true(window_is_complete(stats));
	window_store_free(store);
}

TEST(rates_use_only_covered_seconds)
{
	struct arena *arena = arena_new();
	struct window_stats stats = {
		.window_s = 60, .known_s = 50, .known = true, .sums.requests = 500
	};
	struct buf out = { 0 };

	value_to_json(*value_object_get_c(window_stats_to_value(arena, &stats), "request_rate"),
	    JSON_COMPACT, &out);
	buf_add_byte(&out, ' ');
	stats.known_s = 1; /* The divisor is at least half the window. */
	value_to_json(*value_object_get_c(window_stats_to_value(arena, &stats), "request_rate"),
	    JSON_COMPACT, &out);
	assert_string_equal(buf_cstr(&out), "10 16.6667");
	buf_fini(&out);
	arena_free(arena);
}
