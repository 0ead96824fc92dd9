/* Tests of the OTLP receiver. Requests are written as JSON and also sent as
 * Protocol Buffers. */
#include "fixture.h"

#include <math.h>
#include <zlib.h>

#include "base/protobuf.h"
#include "metrics/collect/otlp.h"
#include "metrics/collect/push_receiver.h"

#define T0 INT64_C(1700000000000) /* Milliseconds. */

struct fixture {
	struct arena *arena;
	struct recorder recorder;
	struct otlp *otlp;
	int64_t now_ms;
	bool in_json;
};

static struct fixture *
fixture_new(const char *rules)
{
	struct fixture *f = mem_zalloc(sizeof(*f));
	struct diag diag = { 0 };

	f->arena = arena_new();
	f->now_ms = T0;
	recorder_init(&f->recorder);
	if (otlp_open(f->arena, fixture_yaml(f->arena, arena_printf(f->arena, "rules:\n%s", rules)),
		&f->recorder.owner, &f->otlp, &diag) != OK)
		fail_msg("%s", diag.text);
	otlp_poll(f->otlp, f->now_ms);
	return f;
}

static void
fixture_free(struct fixture *f)
{
	otlp_close(f->otlp);
	arena_free(f->arena);
	mem_free(f);
}

static void
advance(struct fixture *f, unsigned seconds)
{
	while (seconds-- > 0) {
		f->now_ms += 1000;
		otlp_poll(f->otlp, f->now_ms);
	}
}

/* Sends one metric of service `web`, alternating between JSON and Protocol
 * Buffers. In `metric`, ' becomes ", NOW the current time, and START the time
 * `since_s` before T0. */
static void
send_metric(struct fixture *f, int since_s, const char *metric)
{
	struct buf json = { 0 }, message = { 0 };
	struct push_body body = { .encoding = "", .is_json = true };
	struct diag diag = { 0 };
	const char *p;

	buf_add_c(&json,
	    "{\"resourceMetrics\":[{\"resource\":{\"attributes\":[{"
	    "\"key\":\"service.name\",\"value\":{\"stringValue\":\"web\"}}]},"
	    "\"scopeMetrics\":[{\"scope\":{\"name\":\"test\"},\"metrics\":[");
	for (p = metric; *p != '\0'; p++)
		if (strncmp(p, "NOW", 3) == 0) {
			buf_printf(&json, "\"timeUnixNano\":\"%lld000000\"", (long long)f->now_ms);
			p += 2;
		} else if (strncmp(p, "START", 5) == 0) {
			buf_printf(&json, "\"startTimeUnixNano\":%lld000000",
			    (long long)(T0 - since_s * 1000));
			p += 4;
		} else {
			buf_add_byte(&json, *p == '\'' ? '"' : *p);
		}
	buf_add_c(&json, "]}]}]}");
	f->in_json = !f->in_json;
	if (!f->in_json) {
		assert_int_equal(otlp_from_json(buf_str(&json), &message, &diag), OK);
		body.is_json = false;
	}
	body.bytes = buf_str(body.is_json ? &json : &message);
	if (otlp_ingest(f->otlp, &body, f->now_ms, &diag) != OK)
		fail_msg("%s: %s", diag.text, buf_cstr(&json));
	buf_fini(&json);
	buf_fini(&message);
}

/* Sends a counter of service `web` with a status attribute. */
static void
count(struct fixture *f, int since_s, int temporality, int status, int n)
{
	send_metric(f, since_s,
	    arena_printf(f->arena,
		"{'name':'calls','sum':{"
		"'aggregationTemporality':%d,'isMonotonic':true,'dataPoints':[{"
		"START,NOW,'asInt':'%d','attributes':[{'key':'status','value':{"
		"'intValue':%d}}]}]}}",
		temporality, n, status));
}

static const char *const counting =
    "- {match: calls, target: '${service.name}', signal: requests}\n"
    "- {match: calls, tags: {status: '5*'}, target: web, signal: errors}\n";

static const struct metric_sums *
sums(const struct fixture *f)
{
	return &recorder_get(&f->recorder, "web")->sums;
}

TEST(workers_with_the_same_attributes_count_no_calls)
{
	struct fixture *f = fixture_new(counting);

	for (int i = 0; i < 12; i++) {
		count(f, 3600, 2, 500, (i % 2 == 0 ? 9000 : 8000) + i);
		advance(f, 30);
	}
	assert_int_equal(recorder_get(&f->recorder, "web")->sums.errors, 0);
	fixture_free(f);
}

TEST(new_cumulative_sum_counts_from_zero)
{
	struct fixture *f = fixture_new(counting);

	/* One series predates the receiver; the other started after it. */
	count(f, 100, 2, 200, 1000);
	advance(f, 10);
	count(f, -5, 2, 500, 7);
	advance(f, 50);
	assert_int_equal(sums(f)->requests, 7);
	count(f, 100, 2, 200, 1030);
	count(f, -5, 2, 500, 8);
	count(f, -5, 2, 500, 8);
	advance(f, 60);
	assert_int_equal(sums(f)->requests, 38);
	assert_int_equal(sums(f)->errors, 8);
	fixture_free(f);
}

TEST(deltas_are_added)
{
	struct fixture *f = fixture_new(counting);

	advance(f, 20);
	count(f, 0, 1, 500, 20);
	count(f, 0, 1, 500, 20); /* Duplicate. */
	advance(f, 10);
	assert_int_equal(sums(f)->requests, 10);
	count(f, -20, 1, 500, 5);
	advance(f, 30);
	assert_int_equal(sums(f)->requests, 25);
	assert_int_equal(sums(f)->errors, 25);
	fixture_free(f);
}

/* Sends two deltas of one series in one request, as a delayed sender does. */
static void
send_two_deltas(struct fixture *f, const char *name, const char *kind, const char *value)
{
	send_metric(f, 0,
	    arena_printf(f->arena,
		"{'name':'%s','%s':{"
		"'aggregationTemporality':1,'isMonotonic':true,'dataPoints':["
		"{START,'timeUnixNano':'%lld000000',%s},{START,NOW,%s}]}}",
		name, kind, (long long)f->now_ms - 1000, value, value));
}

TEST(retried_deltas_count_once)
{
	struct fixture *f = fixture_new("- {match: calls, target: web, signal: requests}\n"
					"- {match: took, target: web, signal: latency}\n");
	size_t i;

	advance(f, 20);
	for (i = 0; i < 3; i++) {
		send_two_deltas(f, "calls", "sum", "'asInt':5");
		send_two_deltas(f, "took", "histogram", "'bucketCounts':[4],'sum':1");
	}
	advance(f, 30);
	assert_int_equal(sums(f)->requests, 10);
	assert_int_equal(recorder_get(&f->recorder, "web")->latency.total, 8);
	fixture_free(f);
}

TEST(non_monotonic_sum_is_a_gauge)
{
	struct fixture *f =
	    fixture_new("- {match: queue.*, target: web, signal: gauge, name: depth}\n");
	const struct recorded_totals *web;

	send_metric(f, 9,
	    "{'name':'queue.a','gauge':{'dataPoints':[{NOW,"
	    "'asDouble':2.5}]}}");
	send_metric(f, 9,
	    "{'name':'queue.b','sum':{'aggregationTemporality':2,"
	    "'dataPoints':[{START,NOW,'asInt':1}]}}");
	advance(f, 3);
	web = recorder_get(&f->recorder, "web");
	assert_true(web->gauge == 3.5);
	send_metric(f, 9,
	    "{'name':'queue.b','sum':{'aggregationTemporality':2,"
	    "'dataPoints':[{START,NOW,'flags':1}]}}");
	advance(f, 3);
	assert_true(web->gauge == 2.5);
	fixture_free(f);
}

TEST(histogram_yields_latencies_and_a_count)
{
	struct fixture *f =
	    fixture_new("- {match: took, target: web, signal: calls, slow_call_duration: 100ms}\n"
			"- {match: took_count, target: web, signal: health}\n");

	send_metric(f, -1,
	    "{'name':'took','histogram':{'aggregationTemporality':2,"
	    "'dataPoints':[{START,NOW,'count':9,'bucketCounts':['6',0,3],"
	    "'explicitBounds':[0.1,1]}]}}");
	advance(f, 10);
	send_metric(f, 0,
	    "{'name':'took','histogram':{'aggregationTemporality':2,"
	    "'dataPoints':[{START,NOW,'count':9,'bucketCounts':['6',0,3],"
	    "'explicitBounds':[0.1,1]}]}}");
	advance(f, 10);
	send_metric(f, 0,
	    "{'name':'took','histogram':{'aggregationTemporality':2,"
	    "'dataPoints':[{START,NOW,'count':20,'bucketCounts':['12',0,8],"
	    "'explicitBounds':[0.1,1]}]}}");
	advance(f, 20);
	assert_int_equal(sums(f)->requests, 20);
	assert_int_equal(sums(f)->slow, 8);
	assert_int_equal(sums(f)->health, 20);
	assert_int_equal(recorder_get(&f->recorder, "web")->latency.total, 20);
	fixture_free(f);
}

/* A delta's key has no start time, so the two metrics collide. */
TEST(sum_with_a_histogram_name_is_rejected)
{
	struct fixture *f = fixture_new("- {match: took, target: web, signal: latency}\n"
					"- {match: took, target: web, signal: requests}\n");
	struct buf response = { 0 };

	advance(f, 10);
	send_metric(f, 0,
	    "{'name':'took','histogram':{'aggregationTemporality':1,"
	    "'dataPoints':[{START,NOW,'count':9,'bucketCounts':[9],"
	    "'explicitBounds':[1]}]}}");
	advance(f, 10);
	send_metric(f, 0,
	    "{'name':'took','sum':{'aggregationTemporality':1,"
	    "'isMonotonic':true,'dataPoints':[{START,NOW,'asInt':5}]}}");
	advance(f, 10);
	assert_int_equal(recorder_get(&f->recorder, "web")->latency.total, 9);
	assert_int_equal(sums(f)->requests, 0);
	assert_int_equal(f->recorder.outcomes[SAMPLE_BAD], 1);
	otlp_write_response(f->otlp, true, &response);
	assert_non_null(strstr(buf_cstr(&response),
	    "{\"partialSuccess\":{\"rejectedDataPoints\":\"1\","));
	buf_fini(&response);
	fixture_free(f);
}

/* In microseconds, the OTLP bounds equal the internal ones. */
TEST(exponential_histograms_merge_exactly)
{
	struct fixture *f =
	    fixture_new("- {match: took, target: web, signal: latency, unit: us}\n");
	const struct hist *latency;

	advance(f, 10);
	send_metric(f, 0,
	    "{'name':'took','exponentialHistogram':{"
	    "'aggregationTemporality':2,'dataPoints':[{START,NOW,'count':10,"
	    "'scale':5,'zeroCount':1,'positive':{'offset':320,"
	    "'bucketCounts':[4,0,0,3,2]}}]}}");
	latency = &recorder_get(&f->recorder, "web")->latency;
	assert_int_equal(latency->total, 10);
	assert_int_equal(latency->counts[0], 1);
	assert_int_equal(latency->counts[320], 4);
	assert_int_equal(latency->counts[323], 3);
	assert_int_equal(latency->counts[324], 2);
	/* Halve the scale, add three samples to the first bucket and one to a
	 * distant bucket. */
	advance(f, 10);
	send_metric(f, 0,
	    "{'name':'took','exponentialHistogram':{"
	    "'aggregationTemporality':2,'dataPoints':[{START,NOW,'count':14,"
	    "'scale':4,'zeroCount':'1','positive':{'offset':160,"
	    "'bucketCounts':['7',3,2,0,0,0,0,0,1]}}]}}");
	assert_int_equal(latency->total, 14);
	assert_int_equal(latency->counts[320] + latency->counts[321], 7);
	assert_int_equal(latency->counts[323], 3);
	assert_int_equal(latency->counts[324], 2);
	assert_int_equal(latency->counts[336] + latency->counts[337], 1);
	assert_int_equal(f->recorder.outcomes[SAMPLE_BAD], 0);
	fixture_free(f);
}

TEST(names_and_attributes_have_a_limit)
{
	static const char *const points[] = {
		"'sum':{'isMonotonic':true,'aggregationTemporality':1,"
		"'dataPoints':[{START,NOW,'asInt':5}]}",
		"'histogram':{'aggregationTemporality':1,'dataPoints':[{"
		"START,NOW,'count':5,'bucketCounts':[5]}]}",
	};
	static char name[PUSH_KEY_MAX + 1];
	struct fixture *f = fixture_new("- {match: 'x*', target: web, signal: requests}\n"
					"- {match: 'x*', target: web, signal: latency}\n");
	size_t i;

	memset(name, 'x', sizeof(name) - 1);
	advance(f, 10);
	for (i = 0; i < ARRAY_LEN(points); i++)
		send_metric(f, 0, arena_printf(f->arena, "{'name':'%s',%s}", name, points[i]));
	advance(f, 10);
	assert_int_equal(f->recorder.n_names, 0);
	assert_int_equal(f->recorder.outcomes[SAMPLE_BAD], ARRAY_LEN(points));
	fixture_free(f);
}

/* Java command lines produce such attributes. */
TEST(attribute_may_exceed_the_key_limit)
{
	static char text[2 * PUSH_KEY_MAX];
	struct fixture *f = fixture_new("- {match: calls, target: web, signal: requests}\n");

	for (int i = 0; i < 3; i++) { /* A new process each time. */
		memset(text, 'a' + i, sizeof(text) - 1);
		advance(f, 10);
		send_metric(f, 0,
		    arena_printf(f->arena,
			"{'name':'calls',"
			"'sum':{'isMonotonic':true,'aggregationTemporality':1,"
			"'dataPoints':[{START,NOW,'asInt':5,'attributes':[{'key':"
			"'args','value':{'stringValue':'%s'}}]}]}}",
			text));
	}
	assert_int_equal(f->recorder.outcomes[SAMPLE_BAD], 0);
	assert_int_equal(f->recorder.n_names, 1);
	fixture_free(f);
}

/* The limit bounds the time spent on the event loop. */
TEST(buckets_of_one_request_have_a_limit)
{
	static const unsigned fields[] = { 2, 10, 1, 8, 2 }; /* The field numbers in otlp.c. */
	enum { EACH = 500, N = PUSH_BUCKETS_READ_MAX / EACH + 2 };
	struct fixture *f = fixture_new("- {match: other, target: web, signal: latency}\n");
	struct push_body body = { .encoding = "" };
	struct buf message = { 0 };
	struct diag diag = { 0 };
	size_t resource = proto_begin(&message, 1);
	size_t scope = proto_begin(&message, 2), open[ARRAY_LEN(fields)];

	for (size_t i = 0, k; i < N; i++) {
		for (k = 0; k < ARRAY_LEN(fields); k++)
			open[k] = proto_begin(&message, fields[k]);
		for (k = 0; k < EACH; k++)
			buf_add_byte(&message, 1);
		for (k = ARRAY_LEN(fields); k-- > 0;)
			proto_end(&message, open[k]);
	}
	proto_end(&message, scope);
	proto_end(&message, resource);
	assert_int_equal(otlp_ingest(f->otlp, &body, f->now_ms, &diag), OK);
	body.bytes = buf_str(&message);
	assert_int_equal(otlp_ingest(f->otlp, &body, f->now_ms, &diag), ERR_LIMIT);
	assert_non_null(strstr(diag.text, "smaller batches"));
	buf_fini(&message);
	fixture_free(f);
}

static enum err
post(struct fixture *f, struct str bytes, const char *encoding, bool is_json)
{
	const struct push_body body = { bytes, encoding, is_json };
	struct diag diag = { 0 };
	enum err e = otlp_ingest(f->otlp, &body, f->now_ms, &diag);

	assert_true(e == OK || diag.text[0] != '\0');
	return e;
}

TEST(gzip_is_accepted_and_truncation_rejected)
{
	struct fixture *f = fixture_new(counting);
	z_stream stream = { 0 };
	unsigned char *plain = mem_zalloc(9 << 20), *packed = mem_alloc(1 << 20);
	size_t len;

	assert_int_equal(post(f, STR(""), "", false), OK);
	assert_int_equal(post(f, STR("{}"), "identity", true), OK);
	assert_int_equal(post(f, STR("{"), "", true), ERR_SYNTAX);
	assert_int_equal(post(f, STR("[]"), "", true), ERR_SYNTAX);
	assert_int_equal(post(f, STR("\x0a\x09x"), "", false), ERR_SYNTAX);
	assert_int_equal(post(f, STR("{}"), "br", true), ERR_INVAL);
	assert_int_equal(post(f, STR("{}"), "gzip", true), ERR_SYNTAX);
	assert_int_equal(deflateInit2(&stream, 1, Z_DEFLATED, 15 + 16, 8, Z_DEFAULT_STRATEGY),
	    Z_OK);
	stream.next_in = memcpy(plain, "{}", 2);
	stream.avail_in = 2;
	stream.next_out = packed;
	stream.avail_out = 1 << 20;
	assert_int_equal(deflate(&stream, Z_FINISH), Z_STREAM_END);
	len = stream.total_out;
	assert_int_equal(post(f, str_from((char *)packed, len), "gzip", true), OK);
	assert_int_equal(post(f, str_from((char *)packed, len - 1), "gzip", true), ERR_SYNTAX);
	/* A decompression bomb is stopped at the limit. */
	assert_int_equal(deflateReset(&stream), Z_OK);
	stream.next_in = plain;
	stream.avail_in = 9 << 20;
	stream.next_out = packed;
	stream.avail_out = 1 << 20;
	assert_int_equal(deflate(&stream, Z_FINISH), Z_STREAM_END);
	assert_int_equal(post(f, str_from((char *)packed, stream.total_out), "gzip", true),
	    ERR_LIMIT);
	assert_int_equal(deflateEnd(&stream), Z_OK);
	mem_free(plain);
	mem_free(packed);
	fixture_free(f);
}

TEST(histogram_uses_its_unit_and_sum)
{
	struct fixture *f = fixture_new("- {match: d, target: web, signal: calls}\n");
	const struct recorded_totals *web;

	for (int i = 1; i <= 2; i++) {
		advance(f, 10);
		send_metric(f, 0,
		    arena_printf(f->arena,
			"{'name':'d','unit':'ms',"
			"'histogram':{'aggregationTemporality':2,'dataPoints':[{START,NOW,"
			"'count':%d,'sum':%d,'explicitBounds':[39,40],"
			"'bucketCounts':[0,%d,%d]}]}}",
			100 * i, (90 * 40 + 10 * 700) * i, 90 * i, 10 * i));
	}
	web = recorder_get(&f->recorder, "web");
	assert_in_range((int)hist_quantile(&web->latency, 0.5), 38000, 41000);
	assert_in_range((int)hist_quantile(&web->latency, 0.99), 690000, 710000);
	assert_int_equal(web->overflow_index, hist_index(40000));
	fixture_free(f);
}

TEST(timers_without_buckets_give_calls_errors_and_the_mean)
{
	static const char *const kinds[] = { "summary", "histogram" };

	for (size_t i = 0; i < ARRAY_LEN(kinds); i++) {
		struct fixture *f =
		    fixture_new("- {match: http.server.duration, target: web, signal: calls}\n");

		advance(f, 10);
		send_metric(f, -5,
		    arena_printf(f->arena,
			"{'name':'http.server.duration','%s':{'dataPoints':[{START,NOW,'count':4,"
			"'sum':800,'attributes':[{'key':'status','value':{'intValue':503}}]}]}}",
			kinds[i]));
		advance(f, 10);
		assert_int_equal(sums(f)->requests, 4);
		assert_int_equal(sums(f)->errors, 4);
		/* Only the table of exporters knows the unit. */
		assert_in_range(hist_quantile(&recorder_get(&f->recorder, "web")->latency, 0.5),
		    190000, 210000);
		fixture_free(f);
	}
}
