/* OpenTelemetry's metrics. Requests are written as JSON here, and sent as protocol
 * buffers, too. */
#include "fixture.h"

#include <math.h>
#include <zlib.h>

#include "base/protobuf.h"
#include "metrics/collect/otlp.h"
#include "metrics/collect/push_receiver.h"

#define T0 INT64_C(1700000000000) /* ms */

struct world {
	struct arena *arena;
	struct gather gather;
	struct otlp *otlp;
	int64_t now_ms;
	bool in_json;
};

static struct world *
world_new(const char *rules)
{
	struct world *world = mem_zalloc(sizeof(*world));
	struct diag diag = { 0 };

	world->arena = arena_new();
	world->now_ms = T0;
	gather_init(&world->gather);
	if (otlp_open(world->arena, gather_yaml(world->arena, arena_printf(
	    world->arena, "rules:\n%s", rules)), &world->gather.owner,
	    &world->otlp, &diag) != OK)
		fail_msg("%s", diag.text);
	otlp_poll(world->otlp, world->now_ms);
	return world;
}

static void
world_free(struct world *world)
{
	otlp_close(world->otlp);
	arena_free(world->arena);
	mem_free(world);
}

static void
pass(struct world *world, unsigned seconds)
{
	while (seconds-- > 0) {
		world->now_ms += 1000;
		otlp_poll(world->otlp, world->now_ms);
	}
}

/* Sends one metric of service `web`, in JSON and in protocol buffers by turns. In
 * `metric` ' is written for ", NOW and START for times: now, and `since_s` before
 * the beginning. */
static void
say(struct world *world, int since_s, const char *metric)
{
	struct buf json = { 0 }, message = { 0 };
	struct source_body body = { .encoding = "", .is_json = true };
	struct diag diag = { 0 };
	const char *p;

	buf_add_c(&json, "{\"resourceMetrics\":[{\"resource\":{\"attributes\":[{"
	    "\"key\":\"service.name\",\"value\":{\"stringValue\":\"web\"}}]},"
	    "\"scopeMetrics\":[{\"scope\":{\"name\":\"test\"},\"metrics\":[");
	for (p = metric; *p != '\0'; p++)
		if (strncmp(p, "NOW", 3) == 0) {
			buf_printf(&json, "\"timeUnixNano\":\"%lld000000\"",
			    (long long)world->now_ms);
			p += 2;
		} else if (strncmp(p, "START", 5) == 0) {
			buf_printf(&json, "\"startTimeUnixNano\":%lld000000",
			    (long long)(T0 - since_s * 1000));
			p += 4;
		} else {
			buf_add_byte(&json, *p == '\'' ? '"' : *p);
		}
	buf_add_c(&json, "]}]}]}");
	world->in_json = !world->in_json;
	if (!world->in_json) {
		assert_int_equal(otlp_from_json(buf_str(&json), &message,
		    &diag), OK);
		body.is_json = false;
	}
	body.bytes = buf_str(body.is_json ? &json : &message);
	if (otlp_take(world->otlp, &body, world->now_ms, &diag) != OK)
		fail_msg("%s: %s", diag.text, buf_cstr(&json));
	buf_fini(&json);
	buf_fini(&message);
}

/* A counter of service `web`, split by status. */
static void
count(struct world *world, int since_s, int temporality, int status, int n)
{
	say(world, since_s, arena_printf(world->arena, "{'name':'calls','sum':{"
	    "'aggregationTemporality':%d,'isMonotonic':true,'dataPoints':[{"
	    "START,NOW,'asInt':'%d','attributes':[{'key':'status','value':{"
	    "'intValue':%d}}]}]}}", temporality, n, status));
}

static const char *const counting =
    "- {match: calls, target: '${service.name}', signal: requests}\n"
    "- {match: calls, tags: {status: '5*'}, target: web, signal: errors}\n";

static const struct signal_sums *
sums(const struct world *world)
{
	return &gather_get(&world->gather, "web")->sums;
}

static void
a_sum_counts_since_its_process_began(void **state)
{
	struct world *world = world_new(counting);

	UNUSED(state);
	/* One is older than we are, the other one began a moment ago. */
	count(world, 100, 2, 200, 1000);
	pass(world, 10);
	count(world, -5, 2, 500, 7);
	pass(world, 50);
	assert_int_equal(sums(world)->requests, 7);
	count(world, 100, 2, 200, 1030);
	count(world, -5, 2, 500, 8);
	count(world, -5, 2, 500, 8);
	pass(world, 60);
	assert_int_equal(sums(world)->requests, 38);
	assert_int_equal(sums(world)->errors, 8);
	world_free(world);
}

static void
deltas_count_as_they_are(void **state)
{
	struct world *world = world_new(counting);

	UNUSED(state);
	pass(world, 20);
	count(world, 0, 1, 500, 20);
	count(world, 0, 1, 500, 20); /* sent again */
	pass(world, 10);
	assert_int_equal(sums(world)->requests, 10);
	count(world, -20, 1, 500, 5);
	pass(world, 30);
	assert_int_equal(sums(world)->requests, 25);
	assert_int_equal(sums(world)->errors, 25);
	world_free(world);
}

/* Two deltas of one series, as who had to wait sends them. */
static void
say_two(struct world *world, const char *name, const char *kind,
    const char *value)
{
	say(world, 0, arena_printf(world->arena, "{'name':'%s','%s':{"
	    "'aggregationTemporality':1,'isMonotonic':true,'dataPoints':["
	    "{START,'timeUnixNano':'%lld000000',%s},{START,NOW,%s}]}}", name,
	    kind, (long long)world->now_ms - 1000, value, value));
}

static void
deltas_of_a_request_that_comes_again_count_once(void **state)
{
	struct world *world = world_new(
	    "- {match: calls, target: web, signal: requests}\n"
	    "- {match: took, target: web, signal: latency}\n");
	size_t i;

	UNUSED(state);
	pass(world, 20);
	for (i = 0; i < 3; i++) {
		say_two(world, "calls", "sum", "'asInt':5");
		say_two(world, "took", "histogram", "'bucketCounts':[4]");
	}
	pass(world, 30);
	assert_int_equal(sums(world)->requests, 10);
	assert_int_equal(gather_get(&world->gather, "web")->latency.total, 8);
	world_free(world);
}

static void
gauges_and_what_goes_up_and_down_are_levels(void **state)
{
	struct world *world = world_new(
	    "- {match: queue.*, target: web, signal: gauge, name: depth}\n");
	const struct gather_name *web;

	UNUSED(state);
	say(world, 9, "{'name':'queue.a','gauge':{'dataPoints':[{NOW,"
	    "'asDouble':2.5}]}}");
	say(world, 9, "{'name':'queue.b','sum':{'aggregationTemporality':2,"
	    "'dataPoints':[{START,NOW,'asInt':1}]}}");
	pass(world, 3);
	web = gather_get(&world->gather, "web");
	assert_true(web->gauge == 3.5);
	say(world, 9, "{'name':'queue.b','sum':{'aggregationTemporality':2,"
	    "'dataPoints':[{START,NOW,'flags':1}]}}");
	pass(world, 3);
	assert_true(web->gauge == 2.5);
	world_free(world);
}

static void
a_histogram_has_times_and_a_count(void **state)
{
	struct world *world = world_new(
	    "- {match: took, target: web, signal: calls, slow_ms: 100}\n"
	    "- {match: took_count, target: web, signal: health}\n");

	UNUSED(state);
	say(world, -1, "{'name':'took','histogram':{'aggregationTemporality':2,"
	    "'dataPoints':[{START,NOW,'count':9,'bucketCounts':['6',0,3],"
	    "'explicitBounds':[0.1,1]}]}}");
	pass(world, 10);
	say(world, 0, "{'name':'took','histogram':{'aggregationTemporality':2,"
	    "'dataPoints':[{START,NOW,'count':9,'bucketCounts':['6',0,3],"
	    "'explicitBounds':[0.1,1]}]}}");
	pass(world, 10);
	say(world, 0, "{'name':'took','histogram':{'aggregationTemporality':2,"
	    "'dataPoints':[{START,NOW,'count':20,'bucketCounts':['12',0,8],"
	    "'explicitBounds':[0.1,1]}]}}");
	pass(world, 20);
	assert_int_equal(sums(world)->requests, 20);
	assert_int_equal(sums(world)->slow, 8);
	assert_int_equal(sums(world)->health, 20);
	assert_int_equal(gather_get(&world->gather, "web")->latency.total, 20);
	world_free(world);
}

/* Deltas have no beginning in their key. */
static void
a_sum_called_as_a_histogram_is_refused(void **state)
{
	struct world *world = world_new(
	    "- {match: took, target: web, signal: latency}\n"
	    "- {match: took, target: web, signal: requests}\n");
	struct buf answer = { 0 };

	UNUSED(state);
	pass(world, 10);
	say(world, 0, "{'name':'took','histogram':{'aggregationTemporality':1,"
	    "'dataPoints':[{START,NOW,'count':9,'bucketCounts':[9],"
	    "'explicitBounds':[1]}]}}");
	pass(world, 10);
	say(world, 0, "{'name':'took','sum':{'aggregationTemporality':1,"
	    "'isMonotonic':true,'dataPoints':[{START,NOW,'asInt':5}]}}");
	pass(world, 10);
	assert_int_equal(gather_get(&world->gather, "web")->latency.total, 9);
	assert_int_equal(sums(world)->requests, 0);
	assert_int_equal(world->gather.fates[SOURCE_BAD], 1);
	otlp_answer(world->otlp, true, &answer);
	assert_non_null(strstr(buf_cstr(&answer),
	    "{\"partialSuccess\":{\"rejectedDataPoints\":\"1\","));
	buf_fini(&answer);
	world_free(world);
}

/* In microseconds the bounds are those that we have, too. */
static void
exponential_histograms_merge_exactly(void **state)
{
	struct world *world = world_new(
	    "- {match: took, target: web, signal: latency, unit: us}\n");
	const struct hist *latency;

	UNUSED(state);
	pass(world, 10);
	say(world, 0, "{'name':'took','exponentialHistogram':{"
	    "'aggregationTemporality':2,'dataPoints':[{START,NOW,'count':10,"
	    "'scale':5,'zeroCount':1,'positive':{'offset':320,"
	    "'bucketCounts':[4,0,0,3,2]}}]}}");
	latency = &gather_get(&world->gather, "web")->latency;
	assert_int_equal(latency->total, 10);
	assert_int_equal(latency->counts[0], 1);
	assert_int_equal(latency->counts[320], 4);
	assert_int_equal(latency->counts[323], 3);
	assert_int_equal(latency->counts[324], 2);
	/* Two buckets are one now; three more are in the first one, and one is far
	 * behind. */
	pass(world, 10);
	say(world, 0, "{'name':'took','exponentialHistogram':{"
	    "'aggregationTemporality':2,'dataPoints':[{START,NOW,'count':14,"
	    "'scale':4,'zeroCount':'1','positive':{'offset':160,"
	    "'bucketCounts':['7',3,2,0,0,0,0,0,1]}}]}}");
	assert_int_equal(latency->total, 14);
	assert_int_equal(latency->counts[320] + latency->counts[321], 7);
	assert_int_equal(latency->counts[323], 3);
	assert_int_equal(latency->counts[324], 2);
	assert_int_equal(latency->counts[336] + latency->counts[337], 1);
	assert_int_equal(world->gather.fates[SOURCE_BAD], 0);
	world_free(world);
}

static void
names_and_attributes_have_a_limit(void **state)
{
	static const char *const points[] = {
		"'sum':{'isMonotonic':true,'aggregationTemporality':1,"
		"'dataPoints':[{START,NOW,'asInt':5}]}",
		"'histogram':{'aggregationTemporality':1,'dataPoints':[{"
		"START,NOW,'count':5,'bucketCounts':[5]}]}",
	};
	static char name[PUSH_KEY_MAX + 1];
	struct world *world = world_new(
	    "- {match: 'x*', target: web, signal: requests}\n"
	    "- {match: 'x*', target: web, signal: latency}\n");
	size_t i;

	UNUSED(state);
	memset(name, 'x', sizeof(name) - 1);
	pass(world, 10);
	for (i = 0; i < ARRAY_LEN(points); i++)
		say(world, 0, arena_printf(world->arena, "{'name':'%s',%s}",
		    name, points[i]));
	pass(world, 10);
	assert_int_equal(world->gather.n_names, 0);
	assert_int_equal(world->gather.fates[SOURCE_BAD], ARRAY_LEN(points));
	world_free(world);
}

/* As those that tell a Java process' command line. */
static void
an_attribute_may_be_longer_than_that(void **state)
{
	static char text[2 * PUSH_KEY_MAX];
	struct world *world =
	    world_new("- {match: calls, target: web, signal: requests}\n");

	UNUSED(state);
	for (int i = 0; i < 3; i++) { /* another process each time */
		memset(text, 'a' + i, sizeof(text) - 1);
		pass(world, 10);
		say(world, 0, arena_printf(world->arena, "{'name':'calls',"
		    "'sum':{'isMonotonic':true,'aggregationTemporality':1,"
		    "'dataPoints':[{START,NOW,'asInt':5,'attributes':[{'key':"
		    "'args','value':{'stringValue':'%s'}}]}]}}", text));
	}
	assert_int_equal(world->gather.fates[SOURCE_BAD], 0);
	assert_int_equal(world->gather.n_names, 1);
	world_free(world);
}

/* They are read on the loop, which has more to do. */
static void
buckets_of_one_request_have_a_limit(void **state)
{
	static const unsigned fields[] = { 2, 10, 1, 8, 2 }; /* as in otlp.c */
	enum { EACH = 500, N = PUSH_BUCKETS_READ_MAX / EACH + 2 };
	struct world *world = world_new(
	    "- {match: other, target: web, signal: latency}\n");
	struct source_body body = { .encoding = "" };
	struct buf message = { 0 };
	struct diag diag = { 0 };
	size_t resource = proto_begin(&message, 1);
	size_t scope = proto_begin(&message, 2), open[ARRAY_LEN(fields)];

	UNUSED(state);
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
	assert_int_equal(otlp_take(world->otlp, &body, world->now_ms, &diag),
	    OK);
	body.bytes = buf_str(&message);
	assert_int_equal(otlp_take(world->otlp, &body, world->now_ms, &diag),
	    ERR_LIMIT);
	assert_non_null(strstr(diag.text, "fewer at once"));
	buf_fini(&message);
	world_free(world);
}

static enum err
post(struct world *world, struct str bytes, const char *encoding, bool is_json)
{
	const struct source_body body = { bytes, encoding, is_json };
	struct diag diag = { 0 };
	enum err e = otlp_take(world->otlp, &body, world->now_ms, &diag);

	assert_true(e == OK || diag.text[0] != '\0');
	return e;
}

static void
bodies_may_be_compressed_and_must_be_whole(void **state)
{
	struct world *world = world_new(counting);
	z_stream stream = { 0 };
	unsigned char *plain = mem_zalloc(9 << 20), *packed =
	    mem_alloc(1 << 20);
	size_t len;

	UNUSED(state);
	assert_int_equal(post(world, STR(""), "", false), OK);
	assert_int_equal(post(world, STR("{}"), "identity", true), OK);
	assert_int_equal(post(world, STR("{"), "", true), ERR_SYNTAX);
	assert_int_equal(post(world, STR("[]"), "", true), ERR_SYNTAX);
	assert_int_equal(post(world, STR("\x0a\x09x"), "", false), ERR_SYNTAX);
	assert_int_equal(post(world, STR("{}"), "br", true), ERR_INVAL);
	assert_int_equal(post(world, STR("{}"), "gzip", true), ERR_SYNTAX);
	assert_int_equal(deflateInit2(&stream, 1, Z_DEFLATED, 15 + 16, 8,
	    Z_DEFAULT_STRATEGY), Z_OK);
	stream.next_in = memcpy(plain, "{}", 2);
	stream.avail_in = 2;
	stream.next_out = packed;
	stream.avail_out = 1 << 20;
	assert_int_equal(deflate(&stream, Z_FINISH), Z_STREAM_END);
	len = stream.total_out;
	assert_int_equal(post(world, str_from((char *)packed, len), "gzip",
	    true), OK);
	assert_int_equal(post(world, str_from((char *)packed, len - 1), "gzip",
	    true), ERR_SYNTAX);
	/* What grows beyond measure is not unpacked to its end. */
	assert_int_equal(deflateReset(&stream), Z_OK);
	stream.next_in = plain;
	stream.avail_in = 9 << 20;
	stream.next_out = packed;
	stream.avail_out = 1 << 20;
	assert_int_equal(deflate(&stream, Z_FINISH), Z_STREAM_END);
	assert_int_equal(post(world, str_from((char *)packed,
	    stream.total_out), "gzip", true), ERR_LIMIT);
	assert_int_equal(deflateEnd(&stream), Z_OK);
	mem_free(plain);
	mem_free(packed);
	world_free(world);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_sum_counts_since_its_process_began),
		cmocka_unit_test(deltas_count_as_they_are),
		cmocka_unit_test(
		    deltas_of_a_request_that_comes_again_count_once),
		cmocka_unit_test(gauges_and_what_goes_up_and_down_are_levels),
		cmocka_unit_test(a_histogram_has_times_and_a_count),
		cmocka_unit_test(a_sum_called_as_a_histogram_is_refused),
		cmocka_unit_test(exponential_histograms_merge_exactly),
		cmocka_unit_test(names_and_attributes_have_a_limit),
		cmocka_unit_test(an_attribute_may_be_longer_than_that),
		cmocka_unit_test(buckets_of_one_request_have_a_limit),
		cmocka_unit_test(bodies_may_be_compressed_and_must_be_whole),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
