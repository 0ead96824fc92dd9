/* Measures the CPU cost of ingesting Prometheus remote write and OTLP metrics.
 *
 * remote_write and otlp are in percent of one core at 100,000 samples per
 * second. histograms is the duration of a worst-case request, in milliseconds.
 *
 * Requests resemble those of Prometheus and the OpenTelemetry Collector: 500
 * samples with eight labels each, from 50,000 series. The mapping rules match a
 * tenth of them. */
#include <snappy-c.h>
#include <stdio.h>
#include <time.h>

#include "unit/metrics/collect/protobuf_builder.h"
#include "rego/tool.h"
#include "metrics/collect/otlp.h"
#include "metrics/collect/push_receiver.h"
#include "metrics/collect/remote_write.h"

enum {
	PER_REQUEST = 500,
	REQUESTS = 100, /* requests per round, which covers every series */
	ROUNDS = 20,
	ROUND_MS = 15000,
	HISTOGRAMS = 2000, /* series in the worst-case request */
	HISTOGRAM_BUCKETS = 400,
};
#define NOW_MS INT64_C(1700000000000)

static const char yaml[] = "rules:\n"
			   "- {match: http_requests_total, target: '${job}', signal: requests}\n"
			   "- {match: http_requests_total, tags: {code: '5*'}, target: '${job}',"
			   "   signal: errors}\n"
			   "- {match: took_seconds, target: '${job}', signal: latency}\n"
			   "- {match: process_cpu_seconds_total, target: '${job}', signal: cpu}\n"
			   "- {match: queue_depth, target: '${job}', signal: gauge, name: depth}\n";

static bool
on_sample(void *arg, const struct metric_update *t)
{
	*(uint64_t *)arg += t->sums.requests;
	return true;
}

static void
on_count(void *arg, const char *source, enum sample_outcome fate, uint64_t n)
{
	UNUSED(arg);
	UNUSED(source);
	UNUSED(fate);
	UNUSED(n);
}

/* The receiver under test. Exactly one of the pointers is set. */
struct receiver {
	const char *name;
	struct remote *remote;
	struct otlp *otlp;
};

/* In OTLP, a label's value is wrapped in an AnyValue message. */
static void
put_label(struct buf *series, bool is_otlp, const char *name, const char *value)
{
	struct buf label = { 0 }, any = { 0 };

	proto_add_bytes(&label, 1, str_from_c(name));
	proto_add_bytes(is_otlp ? &any : &label, is_otlp ? 1 : 2, str_from_c(value));
	if (is_otlp)
		put_message(&label, 2, &any);
	put_message(series, is_otlp ? 7 : 1, &label);
}

static void
put_labels(struct buf *series, bool is_otlp, unsigned i)
{
	char text[64];

	put_label(series, is_otlp, "code", i % 3 == 0 ? "500" : "200");
	put_label(series, is_otlp, "container", "application");
	put_label(series, is_otlp, "endpoint", "metrics");
	(void)snprintf(text, sizeof(text), "10.1.%u.%u:8080", i / 250 % 250, i % 250);
	put_label(series, is_otlp, "instance", text);
	(void)snprintf(text, sizeof(text), "service-%u", i % 50);
	put_label(series, is_otlp, "job", text);
	put_label(series, is_otlp, "namespace", "production");
	(void)snprintf(text, sizeof(text), "service-%u-5d8f9c7b6-%05u", i % 50, i);
	put_label(series, is_otlp, "pod", text);
}

static const char *
metric_name(unsigned i, char text[64])
{
	(void)snprintf(text, 64, i % 10 == 0 ? "http_requests_total" : "some_other_metric_%u_total",
	    i % 100);
	return text;
}

static void
put_series(struct buf *request, unsigned i, double value, int64_t time_ms)
{
	struct buf series = { 0 }, sample = { 0 };
	char text[64];

	put_label(&series, false, "__name__", metric_name(i, text));
	put_labels(&series, false, i);
	put_double(&sample, 1, value);
	put_number(&sample, 2, (uint64_t)time_ms);
	put_message(&series, 2, &sample);
	put_message(request, 1, &series);
}

static void
put_metric(struct buf *scope, unsigned i, double value, int64_t time_ms)
{
	struct buf metric = { 0 }, sum = { 0 }, point = { 0 };
	char text[64];

	proto_add_bytes(&metric, 1, str_from_c(metric_name(i, text)));
	put_fixed(&point, 2, 1);
	put_fixed(&point, 3, (uint64_t)(time_ms * NS_PER_MS));
	put_double(&point, 4, value);
	put_labels(&point, true, i);
	put_message(&sum, 1, &point);
	put_number(&sum, 2, 2);
	put_number(&sum, 3, 1);
	put_message(&metric, 7, &sum);
	put_message(scope, 2, &metric);
}

static void
ingest_body(const struct receiver *to, struct buf *request, int64_t now_ms)
{
	const struct push_body body = { buf_str(request), "", false };
	struct diag diag = { 0 };

	MUST((to->otlp != NULL ?
		     otlp_ingest(to->otlp, &body, now_ms, &diag) :
		     remote_write_ingest(to->remote, body.bytes, STR(""), now_ms, &diag)) == OK);
}

static void
compress_request(struct buf *request)
{
	size_t len = snappy_max_compressed_length(request->len);
	char *packed = mem_alloc(len);

	MUST(snappy_compress(request->data, request->len, packed, &len) == SNAPPY_OK);
	buf_clear(request);
	buf_add(request, packed, len);
	mem_free(packed);
}

/* Sends one request and returns its CPU time in seconds. */
static double
post(const struct receiver *to, unsigned number, unsigned round)
{
	int64_t now_ms = NOW_MS + (int64_t)round * ROUND_MS;
	struct buf request = { 0 }, scope = { 0 }, resource = { 0 };
	clock_t begin;
	unsigned i;

	for (i = number * PER_REQUEST; i < (number + 1) * PER_REQUEST; i++)
		if (to->otlp != NULL)
			put_metric(&scope, i, round * 7.0, now_ms);
		else
			put_series(&request, i, round * 7.0, now_ms);
	if (to->otlp != NULL) {
		put_message(&resource, 2, &scope);
		put_message(&request, 1, &resource);
	} else {
		compress_request(&request);
	}
	begin = clock();
	ingest_body(to, &request, now_ms + number * 10);
	begin = clock() - begin;
	buf_fini(&request);
	return (double)begin / CLOCKS_PER_SEC;
}

static void
measure(const struct receiver *to, const uint64_t *counted)
{
	uint64_t before = *counted;
	unsigned round, i;
	double s = 0;

	for (round = 0; round < ROUNDS; round++) {
		clock_t begin;

		for (i = 0; i < REQUESTS; i++)
			s += post(to, i, round);
		begin = clock();
		for (i = 1; i <= ROUND_MS / 1000; i++) {
			int64_t now_ms = NOW_MS + (int64_t)round * ROUND_MS + i * 1000;

			if (to->otlp != NULL)
				otlp_poll(to->otlp, now_ms);
			else
				remote_write_poll(to->remote, now_ms);
		}
		s += (double)(clock() - begin) / CLOCKS_PER_SEC;
	}
	MUST(*counted > before);
	printf("%s %.1f\n", to->name, s * 100 * 100000 / ((double)ROUNDS * REQUESTS * PER_REQUEST));
}

/* Encodes an exponential histogram point whose buckets are all nonzero. */
static void
put_histogram(struct buf *scope, unsigned i, uint64_t on_count, int64_t time_ms)
{
	struct buf metric = { 0 }, all = { 0 }, point = { 0 };
	struct buf counts = { 0 }, positive = { 0 };
	char text[64];

	(void)snprintf(text, sizeof(text), "%u", i % HISTOGRAMS);
	put_label(&point, true, "job", text);
	point.data[0] = PROTO_BYTES(1); /* the field number of attributes in this message */
	put_fixed(&point, 3, (uint64_t)(time_ms * NS_PER_MS));
	put_number(&point, 6, 2 * 5);
	for (unsigned k = 0; k < HISTOGRAM_BUCKETS; k++)
		proto_add_number(&counts, on_count);
	put_message(&positive, 2, &counts);
	put_message(&point, 8, &positive);
	put_message(&all, 1, &point);
	put_number(&all, 2, 2);
	proto_add_bytes(&metric, 1, STR("took_seconds"));
	put_message(&metric, 10, &all);
	put_message(scope, 2, &metric);
}

/* Measures how long a worst-case request blocks the event loop before it is
 * rejected. The first round only creates the series. */
static void
measure_histograms(struct otlp *otlp)
{
	struct diag diag = { 0 };
	double ms = 0;

	for (unsigned round = 1; round <= 2; round++) {
		int64_t now_ms = NOW_MS + (int64_t)(ROUNDS + round) * ROUND_MS;
		struct buf request = { 0 }, resource = { 0 }, scope = { 0 };
		struct push_body body = { .encoding = "" };
		clock_t begin;

		for (unsigned i = 0; i < PUSH_SAMPLES_MAX; i++)
			put_histogram(&scope, i, 20 * round + i / HISTOGRAMS, now_ms + i);
		put_message(&resource, 2, &scope);
		put_message(&request, 1, &resource);
		body.bytes = buf_str(&request);
		begin = clock();
		MUST(otlp_ingest(otlp, &body, now_ms, &diag) == ERR_LIMIT);
		ms = (double)(clock() - begin) * 1000 / CLOCKS_PER_SEC;
		buf_fini(&request);
	}
	printf("histograms %.0f\n", ms);
}

int
main(void)
{
	uint64_t counted = 0;
	const struct collector_sink owner = { on_sample, on_count, NULL, &counted };
	struct arena *arena = arena_new();
	struct receiver remote = { .name = "remote_write" };
	struct receiver otlp = { .name = "otlp" };
	struct value v;
	struct diag diag = { 0 };

	MUST(yaml_to_value(arena, str_from_c(yaml), NULL, &v, &diag) == OK);
	MUST(remote_write_open(arena, v, &owner, &remote.remote, &diag) == OK);
	MUST(otlp_open(arena, v, &owner, &otlp.otlp, &diag) == OK);
	measure(&remote, &counted);
	measure(&otlp, &counted);
	measure_histograms(otlp.otlp);
	remote_write_close(remote.remote);
	otlp_close(otlp.otlp);
	arena_free(arena);
	return 0;
}
