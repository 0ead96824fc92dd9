/* Measures the cost of a controller's metric windows.
 *
 *   bench_metric_windows read    ns to read a window of 10 s to 1 h, also
 *                                with an agent that exceeds its sample cap
 *   bench_metric_windows ingest  percent of a core for 50,000 series per
 *                                second, and calibration loops per series
 *   bench_metric_windows memory  resident MiB of a large fleet's windows
 *
 * The fleet has 100 agents, 10,000 targets and 1,000 circuits. A target has
 * windows of 60 and 600 s and is reported by 5 agents, which makes 500 targets
 * per agent. A circuit has a 30 s window and is reported by 20 agents. Each
 * target has 300 latencies per second, log-uniform from 1 ms to 10 s. */
#include <math.h>
#include <stdio.h>
#include <time.h>
#include <unistd.h>

#include "bench/common/calibration_loop.h"
#include "metrics/window/window.h"
#include "api/wire/wire.h"

enum {
	TARGETS = 10000,
	CIRCUITS = 1000,
	AGENTS = 100,
	PER_TARGET = 5, /* agents per target */
	PER_CIRCUIT = 20,
	PER_AGENT = TARGETS * PER_TARGET / AGENTS, /* targets per agent */
	LATENCIES = 300, /* per target and second */
	SHAPES = 64, /* size of the pool of random histograms */
	READS = 4000, /* reads per slice; the best slice counts */
	SLICES = 10,
	INGEST_S = 10,
	MEMORY_S = 640, /* long enough to fill all windows */
};
#define NOW INT64_C(1700000000)

/* A histogram of random latencies. */
struct shape {
	struct hist_pair pairs[HIST_BUCKETS];
	size_t n;
	uint64_t total;
};

static struct shape *
random_shapes(size_t latencies)
{
	struct shape *shapes = mem_calloc(SHAPES, sizeof(*shapes));
	struct rng rng;
	size_t i, k;

	rng_seed(&rng, 5);
	for (i = 0; i < SHAPES; i++) {
		static struct hist hist;

		memset(&hist, 0, sizeof(hist));
		for (k = 0; k < latencies; k++)
			hist_add(&hist, hist_index(1000 * pow(10, 4 * rng_double(&rng))), 1);
		for (k = 0; k < HIST_BUCKETS; k++)
			if (hist.counts[k] != 0)
				shapes[i].pairs[shapes[i].n++] = (struct hist_pair){ (uint16_t)k,
					(uint32_t)hist.counts[k] };
		shapes[i].total = hist.total;
	}
	return shapes;
}

static struct str
format_key(char text[48], bool circuit, size_t i)
{
	int n = snprintf(text, 48,
	    circuit ? "eu/shop/circuit/c%zu" : "eu/shop/deployment/service-%zu", i);

	return str_from(text, (size_t)n);
}

static struct str
format_agent(char text[16], size_t i)
{
	return str_from(text, (size_t)snprintf(text, 16, "agent-%zu", i));
}

static struct metric_bucket
build_bucket(struct str key, int64_t at_s, const struct shape *shape)
{
	return (struct metric_bucket){ .key = key,
		.start_s = at_s,
		.latency = shape->pairs,
		.n_latency = shape->n,
		.sums = { .requests = shape->total,
		    .errors = shape->total / 50,
		    .cpu_sum = 0.5,
		    .cpu_n = 1,
		    .memory_sum = 0.25,
		    .memory_n = 1 } };
}

static void
watch_all(struct window_store *fleet, const unsigned windows_s[2], size_t targets, size_t circuits)
{
	struct window_watch watch = { .n_windows = 2, .windows_s = { windows_s[0], windows_s[1] } };
	char key[48];
	size_t i;

	window_store_watch_begin(fleet);
	for (i = 0; i < targets; i++) {
		watch.key = format_key(key, false, i);
		window_store_watch(fleet, &watch);
	}
	watch.windows_s[0] = 30;
	watch.n_windows = 1;
	for (i = 0; i < circuits; i++) {
		watch.key = format_key(key, true, i);
		window_store_watch(fleet, &watch);
	}
	window_store_watch_end(fleet);
}

static double
cpu_s(void)
{
	struct timespec ts;

	(void)clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &ts);
	return (double)ts.tv_sec + (double)ts.tv_nsec / 1e9;
}

/* Reading */

static double
read_ns(struct window_store *fleet, struct str key, unsigned window_s)
{
	static struct window_stats stats;
	double best = INFINITY;
	uint64_t sum = 0;
	int i, k;

	for (k = 0; k < SLICES; k++) {
		double begin = cpu_s();

		for (i = 0; i < READS; i++) {
			window_store_read(fleet, key, window_s, NOW, &stats);
			sum += stats.latency.total;
		}
		best = MIN(best, (cpu_s() - begin) / READS * 1e9);
	}
	if (sum == 0)
		fprintf(stderr, "bench_metric_windows: empty windows\n");
	return best;
}

static void
read_windows(const char *name, uint32_t inflation)
{
	static const unsigned read_s[] = { 10, 60, 600, 3600 };
	struct window_watch watch = { .windows_s = { 10, 60, 600, 3600 },
		.n_windows = ARRAY_LEN(read_s) };
	struct shape *shapes = random_shapes(LATENCIES / PER_TARGET);
	struct shape *inflated = random_shapes(LATENCIES / PER_TARGET);
	struct window_store *fleet = window_store_new();
	char key[48], agent[16];
	int64_t s;
	size_t a, i;

	for (i = 0; i < SHAPES * HIST_BUCKETS; i++)
		inflated[i / HIST_BUCKETS].pairs[i % HIST_BUCKETS].count *= inflation;
	watch.key = format_key(key, false, 0);
	window_store_watch_begin(fleet);
	window_store_watch(fleet, &watch);
	window_store_watch_end(fleet);
	for (s = NOW - 3700; s < NOW + 2; s++)
		for (a = 0; a < PER_TARGET; a++) {
			struct metric_bucket bucket = build_bucket(format_key(key, false, 0), s,
			    &(a == 0 ? inflated : shapes)[(s * 5 + (int64_t)a) % SHAPES]);
			struct metric_report report = { .epoch = 1,
				.agent = format_agent(agent, a),
				.seq = (uint64_t)s,
				.buckets = &bucket,
				.n_buckets = 1 };

			(void)window_store_add(fleet, &report, s + 1);
		}
	for (a = 0; a < ARRAY_LEN(read_s); a++)
		printf("%s_%u %.0f\n", name, read_s[a],
		    read_ns(fleet, format_key(key, false, 0), read_s[a]));
	window_store_free(fleet);
	mem_free(shapes);
	mem_free(inflated);
}

/* Ingestion */

/* Encodes one agent's report for one second. */
static void
encode_report(size_t a, int64_t at_s, const struct shape *shapes, struct buf *buf)
{
	struct arena *arena = arena_new();
	struct value *list = arena_array(arena, PER_AGENT, sizeof(*list));
	struct diag diag = { 0 };
	char agent[16];
	size_t i;

	for (i = 0; i < PER_AGENT; i++) {
		char *key = arena_alloc(arena, 48);
		struct metric_bucket bucket = build_bucket(format_key(key, false,
							       (a / PER_TARGET) * PER_AGENT + i),
		    at_s, &shapes[(a * 7 + i + (size_t)at_s) % SHAPES]);

		list[i] = metric_bucket_to_value(arena, &bucket);
	}
	if (wire_encode_fields(WIRE_REPORT,
		FIELDS({ "agent", value_string(format_agent(agent, a)) },
		    { "region", value_string_c("eu") }, { "epoch", value_int(1) },
		    { "seq", value_int(at_s) }, { "time", value_int((at_s + 1) * NS_PER_S) },
		    { "buckets", value_array(list, PER_AGENT) }),
		str_from("", 0), buf, &diag) != OK)
		fprintf(stderr, "bench_metric_windows: %s\n", diag.text);
	arena_free(arena);
}

/* Decodes a report and adds it to the windows, as the controller does. */
static bool
ingest_report(struct window_store *fleet, struct str bytes, int64_t now_s)
{
	struct arena *arena = arena_new();
	struct wire_message message;
	struct metric_report report;
	struct diag diag = { 0 };
	enum window_add_result accepted = WINDOW_FULL;
	enum err e;

	e = wire_decode(arena, bytes, WIRE_CHANNEL_REPORT, &message, &diag);
	if (e == OK)
		e = metric_report_parse(arena, message.fields, &report, &diag);
	if (e == OK)
		accepted = window_store_add(fleet, &report, now_s);
	else
		fprintf(stderr, "bench_metric_windows: %s\n", diag.text);
	arena_free(arena);
	return accepted == WINDOW_ACCEPTED;
}

static void
run_ingest(void)
{
	static const unsigned windows_s[2] = { 60, 600 };
	static struct buf bytes[AGENTS];
	struct shape *shapes = random_shapes(LATENCIES / PER_TARGET);
	struct window_store *fleet = window_store_new();
	size_t a, length = 0, accepted = 0;
	struct calibrated_samples busy = { .n = 0 };
	double begin;
	int64_t s;

	watch_all(fleet, windows_s, TARGETS, 0);
	for (s = NOW; s < NOW + INGEST_S; s++) {
		for (a = 0; a < AGENTS; a++) {
			buf_clear(&bytes[a]);
			encode_report(a, s, shapes, &bytes[a]);
			length += bytes[a].len;
		}
		begin = cpu_s();
		for (a = 0; a < AGENTS; a++)
			accepted += ingest_report(fleet, buf_str(&bytes[a]), s + 1);
		/* The first second allocates the series and is not measured. */
		if (s != NOW)
			calibrated_add(&busy, (cpu_s() - begin) * 1e9);
	}
	if (accepted != AGENTS * INGEST_S)
		fprintf(stderr, "bench_metric_windows: some reports were rejected\n");
	printf("ingest %.1f\n", 100 * calibrated_ns(&busy) / 1e9);
	printf("ingest.loops %.3f\n", calibrated_loops(&busy) / (AGENTS * PER_AGENT));
	printf("ingest_bytes %.1f\n", (double)length / INGEST_S / 1e6);
	for (a = 0; a < AGENTS; a++)
		buf_fini(&bytes[a]);
	window_store_free(fleet);
	mem_free(shapes);
}

/* Memory */

static double
resident_mib(void)
{
	FILE *file = fopen("/proc/self/statm", "r");
	unsigned long pages = 0;

	if (file == NULL || fscanf(file, "%*u %lu", &pages) != 1)
		fprintf(stderr, "bench_metric_windows: cannot read /proc/self/statm\n");
	if (file != NULL)
		fclose(file);
	return (double)pages * (double)sysconf(_SC_PAGESIZE) / (1 << 20);
}

/* Reports ten seconds of latencies in one bucket. The windows end up with the
 * same content in a tenth of the time. */
static void
report_ten_seconds(struct window_store *fleet, size_t a, int64_t at_s, const struct shape *shapes)
{
	enum { CIRCUITS_PER_AGENT = CIRCUITS * PER_CIRCUIT / AGENTS };
	static struct metric_bucket buckets[PER_AGENT + CIRCUITS_PER_AGENT];
	static char keys[PER_AGENT + CIRCUITS_PER_AGENT][48];
	char agent[16];
	struct metric_report report = { .agent = format_agent(agent, a),
		.epoch = 1,
		.seq = (uint64_t)at_s,
		.buckets = buckets,
		.n_buckets = ARRAY_LEN(buckets) };
	size_t i;

	for (i = 0; i < ARRAY_LEN(buckets); i++) {
		bool circuit = i >= PER_AGENT;
		size_t group = circuit ? PER_CIRCUIT : PER_TARGET;
		size_t first = a / group * (circuit ? CIRCUITS_PER_AGENT : PER_AGENT);

		buckets[i] = build_bucket(format_key(keys[i], circuit,
					      first + (circuit ? i - PER_AGENT : i)),
		    at_s, &shapes[(a * 7 + i + (size_t)at_s / 10) % SHAPES]);
	}
	(void)window_store_add(fleet, &report, at_s + 1);
}

/* Measures the block that is persisted every ten seconds. */
static void
measure_block(struct window_store *fleet)
{
	struct buf buf = { 0 };
	double begin = cpu_s();

	(void)window_store_write_block(fleet,
	    &(struct block_span){ NOW - 10, WINDOW_INTERVAL_S, WINDOW_INTERVAL_S }, true, &buf);
	printf("block_write %.1f\n", (cpu_s() - begin) * 1000);
	printf("block_bytes %.2f\n", (double)buf.len / (1 << 20));
	buf_fini(&buf);
}

static int
run_memory(void)
{
	static const unsigned windows_s[2] = { 60, 600 };
	static struct window_stats stats;
	struct shape *shapes = random_shapes(10 * LATENCIES / PER_TARGET);
	struct window_store *fleet = window_store_new();
	double before = resident_mib();
	char key[48];
	int64_t s;
	size_t a;

	watch_all(fleet, windows_s, TARGETS, CIRCUITS);
	for (s = NOW - MEMORY_S; s < NOW; s += 10)
		for (a = 0; a < AGENTS; a++)
			report_ten_seconds(fleet, a, s, shapes);
	printf("memory %.0f\n", resident_mib() - before);
	measure_block(fleet);
	window_store_read(fleet, format_key(key, false, TARGETS - 1), 600, NOW, &stats);
	if (stats.latency.total != 600 * LATENCIES || stats.agents_active != PER_TARGET) {
		fprintf(stderr,
		    "bench_metric_windows: unexpected window content: %llu latencies from %u "
		    "agents\n",
		    (unsigned long long)stats.latency.total, stats.agents_active);
		return 1;
	}
	window_store_free(fleet);
	mem_free(shapes);
	return 0;
}

int
main(int argc, char **argv)
{
	if (argc == 2 && strcmp(argv[1], "read") == 0)
		read_windows("read", 1), read_windows("capped", 1000);
	else if (argc == 2 && strcmp(argv[1], "ingest") == 0)
		run_ingest();
	else if (argc == 2 && strcmp(argv[1], "memory") == 0)
		return run_memory();
	else
		return fprintf(stderr, "usage: bench_metric_windows read|ingest|memory\n"), 2;
	return 0;
}
