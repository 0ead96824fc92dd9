/* Tests of the statsd parser and collector. */
#include "fixture.h"

#include <stdio.h>
#include <time.h>

#include "base/limit_events.h"
#include "metrics/collect/statsd.h"

static const char rules_yaml[] =
    "- {match: '*.ok', target: '$1', signal: requests}\n"
    "- {match: '*.err', target: '$1', signal: errors}\n"
    "- {match: '*.time', target: '$1', signal: calls, slow_call_duration: 100ms}\n"
    "- {match: '*.only', target: '$1', signal: latency, unit: s}\n"
    "- {match: '*.only', target: '$1', signal: health}\n"
    "- {match: '*.cpu', target: '$1', signal: cpu, scale: 0.01}\n"
    "- {match: '*.mem', target: '$1', signal: memory}\n"
    "- {match: '*.n', target: '$1', signal: replicas}\n"
    "- {match: '*.wait', target: '$1', signal: gauge, name: depth,"
    "   scale: 0.5}\n"
    "- {match: calls, tags: {to: '*', ok: 'false'}, circuit: '${to}',"
    "   signal: failures}\n";

struct fixture {
	struct arena *arena;
	struct mapping_rules rules;
	struct recorder recorder;
	struct statsd *statsd;
};

static struct fixture *
fixture_new(void)
{
	struct fixture *f = mem_zalloc(sizeof(*f));

	f->arena = arena_new();
	f->rules = fixture_rules(f->arena, rules_yaml, 1e3);
	recorder_init(&f->recorder);
	f->statsd = statsd_new(&f->rules, &f->recorder.owner);
	return f;
}

static void
fixture_free(struct fixture *f)
{
	statsd_free(f->statsd);
	arena_free(f->arena);
	mem_free(f);
}

static void
send_packet(struct fixture *f, const char *packet)
{
	statsd_packet(f->statsd, str_from_c(packet));
}

static const struct metric_sums *
sums(const struct fixture *f, const char *name)
{
	return &recorder_get(&f->recorder, name)->sums;
}

TEST(several_lines_come_in_one_packet)
{
	struct fixture *f = fixture_new();

	send_packet(f, "a.ok:3|c\na.err:1|c\r\n\nb.ok:1|c");
	assert_int_equal(sums(f, "a")->requests, 3);
	assert_int_equal(sums(f, "a")->errors, 1);
	assert_int_equal(sums(f, "b")->requests, 1);
	assert_int_equal(f->recorder.outcomes[SAMPLE_USED], 3);
	fixture_free(f);
}

TEST(counter_is_scaled_by_its_sample_rate)
{
	struct fixture *f = fixture_new();

	send_packet(f, "a.ok:1|c|@0.1\na.ok:2|c|@0.25|#x:y\na.ok:1|c|@0.3");
	assert_int_equal(sums(f, "a")->requests, 10 + 8 + 3);
	send_packet(f, "a.ok:1|c|@0.3\na.ok:1|c|@0.3"); /* 3 * 3.33 = 10 */
	assert_int_equal(sums(f, "a")->requests, 28);
	fixture_free(f);
}

TEST(timers_histograms_and_distributions_are_times)
{
	struct fixture *f = fixture_new();
	const struct recorded_totals *a = NULL;

	send_packet(f, "a.time:20|ms\na.time:30|h\na.time:250.5|d|@0.5");
	a = recorder_get(&f->recorder, "a");
	assert_int_equal(a->sums.requests, 4);
	assert_int_equal(a->sums.slow, 2);
	assert_int_equal(a->latency.total, 4);
	assert_int_equal(a->latency.counts[hist_index(20000)], 1);
	assert_int_equal(a->latency.counts[hist_index(250500)], 2);
	send_packet(f, "b.only:0.02|ms"); /* The rule sets the unit to seconds. */
	assert_int_equal(recorder_get(&f->recorder, "b")->latency.counts[hist_index(20000)], 1);
	assert_int_equal(sums(f, "b")->requests, 0);
	assert_int_equal(sums(f, "b")->health, 1);
	fixture_free(f);
}

TEST(several_values_come_in_one_line)
{
	struct fixture *f = fixture_new();

	send_packet(f, "a.time:1:2:3|ms\na.ok:1:2|c\na.mem:0.1:0.2|g");
	assert_int_equal(sums(f, "a")->requests, 3 + 3);
	assert_int_equal(recorder_get(&f->recorder, "a")->latency.total, 3);
	assert_int_equal(sums(f, "a")->memory_n, 1);
	assert_true(sums(f, "a")->memory_sum == 0.2);
	fixture_free(f);
}

TEST(signed_gauge_value_is_a_delta)
{
	struct fixture *f = fixture_new();

	send_packet(f, "a.n:3|g\na.n:+2|g\na.n:-1|g");
	assert_int_equal(recorder_get(&f->recorder, "a")->replicas, 4);
	send_packet(f, "a.n:-1|g|#zone:b"); /* A separate gauge, which becomes negative. */
	assert_int_equal(f->recorder.outcomes[SAMPLE_BAD], 1);
	send_packet(f, "a.n:0|g\na.n:-0|g");
	assert_int_equal(recorder_get(&f->recorder, "a")->replicas, 0);
	send_packet(f, "b.cpu:40|g");
	assert_true(sums(f, "b")->cpu_sum == 0.4);
	fixture_free(f);
}

TEST(custom_gauge_is_named_by_its_rule)
{
	struct fixture *f = fixture_new();
	const struct recorded_totals *a = NULL;

	send_packet(f, "a.wait:40|g");
	a = recorder_get(&f->recorder, "a");
	assert_true(a->gauge == 20);
	assert_false(a->circuit);
	/* Deltas apply to the unscaled value. */
	send_packet(f, "a.wait:+6|g\na.wait:-2|g");
	assert_true(a->gauge == 22);
	assert_int_equal(a->n_gauges, 3);
	send_packet(f, "a.wait:-3|g|#zone:b"); /* A custom gauge may be negative. */
	assert_true(a->gauge == -1.5);
	send_packet(f, "a.wait:7|g|#zone:b");
	assert_true(a->gauge == 3.5);
	/* The last value of a line wins. */
	send_packet(f, "a.wait:1:2:12|g");
	assert_true(a->gauge == 6);
	assert_int_equal(a->sums.requests + a->sums.memory_n, 0);
	assert_int_equal(f->recorder.outcomes[SAMPLE_BAD], 0);
	/* Other metric types and out-of-range values leave the gauge unchanged. */
	send_packet(f, "a.wait:1|c\na.wait:5|ms\na.wait:1e300|g");
	assert_true(a->gauge == 6);
	fixture_free(f);
}

TEST(tags_choose_the_circuit)
{
	struct fixture *f = fixture_new();

	send_packet(f,
	    "calls:1|c|#to:payments,ok:false,x\n"
	    "calls:1|c|#ok:true,to:payments\n"
	    "calls:2|c|@0.5|#env:x,ok:false,to:users|c:0a1b|T1656581400");
	assert_int_equal(sums(f, "payments")->errors, 1);
	assert_int_equal(sums(f, "users")->requests, 4);
	assert_true(recorder_get(&f->recorder, "users")->circuit);
	assert_int_equal(f->recorder.outcomes[SAMPLE_UNUSED], 1);
	fixture_free(f);
}

TEST(unsupported_types_are_ignored)
{
	struct fixture *f = fixture_new();

	send_packet(f,
	    "a.ok:user1|s\n_e{5,4}:title|text\n_sc|db|0|#x:y\n"
	    "a.ok:1|zz\nother:1|c\na.time:1|g");
	assert_int_equal(f->recorder.outcomes[SAMPLE_UNUSED], 6);
	assert_int_equal(f->recorder.outcomes[SAMPLE_BAD], 0);
	assert_int_equal(f->recorder.n_names, 0);
	fixture_free(f);
}

TEST(malformed_lines_are_counted)
{
	static const char *const bad[] = { "a.ok", "a.ok:", "a.ok:|c", "a.ok:1", "a.ok:1|", ":1|c",
		"a.ok:x|c", "a.ok:1x|c", "a.ok:0x10|c", "a.ok:nan|c", "a.ok:inf|c", "a.ok:1e999|c",
		"a.ok:1|c|@0", "a.ok:1|c|@2", "a.ok:1|c|@x", "a.ok:-1|c", "a.ok:1e10|c",
		"a.ok:1::2|c", "a.time:-5|ms", "a.ok: 1|c", "a.ok:1|c|@" };
	struct fixture *f = fixture_new();
	size_t i;

	for (i = 0; i < ARRAY_LEN(bad); i++) {
		send_packet(f, bad[i]);
		if (f->recorder.outcomes[SAMPLE_BAD] != i + 1)
			fail_msg("%s", bad[i]);
	}
	assert_int_equal(f->recorder.outcomes[SAMPLE_USED], 0);
	fixture_free(f);
}

TEST(nul_byte_does_not_end_the_packet)
{
	struct fixture *f = fixture_new();

	statsd_packet(f->statsd, STR("a.ok:1\0|c\na.ok:2|c"));
	assert_int_equal(f->recorder.outcomes[SAMPLE_BAD], 1);
	assert_int_equal(sums(f, "a")->requests, 2);
	fixture_free(f);
}

/* Exceeds the gauge cache, whose eviction looks entries up by their C string key. */
TEST(gauges_whose_tags_hold_a_nul_are_bad)
{
	enum { MORE = STATSD_GAUGES_MAX + 100 };
	struct fixture *f = fixture_new();
	struct buf packet = { 0 };
	size_t i;

	for (i = 0; i < MORE; i++) {
		buf_add_c(&packet, "a.wait:1|g|#a");
		buf_add_byte(&packet, '\0');
		buf_printf(&packet, "%zu\na.wait:2|g|#a%zu\n", i, i);
	}
	statsd_packet(f->statsd, buf_str(&packet));
	statsd_packet(f->statsd, STR("a\0b.wait:1|g"));
	assert_int_equal(f->recorder.outcomes[SAMPLE_BAD], MORE + 1);
	assert_int_equal(recorder_get(&f->recorder, "a")->n_gauges, MORE);
	buf_fini(&packet);
	fixture_free(f);
}

TEST(lines_values_tags_and_gauges_are_limited)
{
	struct fixture *f = fixture_new();
	struct buf packet = { 0 };
	size_t i;

	for (i = 0; i <= STATSD_LINES_MAX; i++)
		buf_add_c(&packet, "a.ok:1|c\n");
	statsd_packet(f->statsd, buf_str(&packet));
	assert_int_equal(sums(f, "a")->requests, STATSD_LINES_MAX);
	assert_int_equal(f->recorder.outcomes[SAMPLE_LIMIT], 1);
	buf_clear(&packet);
	buf_add_c(&packet, "a.ok");
	for (i = 0; i <= STATSD_VALUES_MAX; i++)
		buf_add_c(&packet, ":1");
	buf_add_c(&packet, "|c\na.ok:1|c|#");
	for (i = 0; i <= STATSD_TAGS_MAX; i++)
		buf_add_c(&packet, "t:1,");
	statsd_packet(f->statsd, buf_str(&packet));
	assert_int_equal(f->recorder.outcomes[SAMPLE_BAD], 2);
	/* An evicted gauge restarts from 0. */
	send_packet(f, "a.n:5|g|#i:first");
	for (i = 0; i < STATSD_GAUGES_MAX; i++) {
		buf_clear(&packet);
		buf_printf(&packet, "a.n:1|g|#i:%zu", i);
		statsd_packet(f->statsd, buf_str(&packet));
	}
	assert_false(limit_was_reached(LIMIT_ID_STATSD_GAUGES));
	send_packet(f, "a.n:+1|g|#i:first");
	assert_true(limit_was_reached(LIMIT_ID_STATSD_GAUGES));
	assert_int_equal(recorder_get(&f->recorder, "a")->replicas, 1);
	buf_fini(&packet);
	fixture_free(f);
}

/* Returns the least CPU time of several rounds of gauges that cycle through `n_tags` tags. */
static clock_t
gauge_cpu_time(struct fixture *f, int n_tags)
{
	clock_t least = 0;

	for (int round = 0; round < 5; round++) {
		clock_t start = clock(), took;
		char line[32];

		for (int i = 0; i < 10 * STATSD_GAUGES_MAX; i++) {
			snprintf(line, sizeof(line), "a.n:1|g|#i:%d", i % n_tags);
			send_packet(f, line);
		}
		took = clock() - start;
		least = round == 0 ? took : MIN(least, took);
	}
	return least;
}

TEST(new_tags_cost_about_as_much_as_known_ones)
{
	struct fixture *f = fixture_new();
	clock_t known = gauge_cpu_time(f, STATSD_GAUGES_MAX);

	/* Each of these gauges evicts another. The factor leaves room for sanitizers' allocators. */
	assert_in_range(gauge_cpu_time(f, 2 * STATSD_GAUGES_MAX), 0, 4 * known);
	fixture_free(f);
}

TEST(unknown_targets_are_counted)
{
	struct fixture *f = fixture_new();

	f->recorder.unknown = "ghost";
	send_packet(f, "ghost.ok:1|c");
	assert_int_equal(f->recorder.outcomes[SAMPLE_UNKNOWN], 1);
	fixture_free(f);
}

TEST(tags_classify_a_call)
{
	static const struct {
		const char *rule, *line;
		unsigned requests, errors, answered, durations;
	} cases[] = {
		{ "target: a", "m:9|ms|#status:500", 1, 1, 0, 1 },
		{ "target: a", "m:9|ms|#status:404", 1, 0, 0, 1 },
		{ "target: a", "m:9000|ms|#status:101", 1, 0, 0, 0 },
		{ "target: a", "m:9|ms|#status:101", 1, 0, 0, 0 },
		{ "target: a", "traefik_m:9|ms|#protocol:sse,code:200", 1, 0, 0, 1 },
		{ "target: a, dialect: {streams: {k: s}}", "m:9|ms|#k:s", 1, 0, 0, 0 },
		{ "target: a", "traefik_m:9000|ms|#protocol:sse,code:503", 1, 1, 0, 0 },
		{ "target: a", "m:9|ms|#status:503,path:/healthz", 0, 0, 0, 0 },
		{ "target: a, tags: {path: /healthz}", "m:9|ms|#path:/healthz", 1, 0, 0, 1 },
		{ "target: a, tags: {path: /*}", "m:9|ms|#path:/healthz", 0, 0, 0, 0 },
		{ "target: a, dialect: {failures: {r: bad}}", "m:9|ms|#r:bad", 1, 1, 0, 1 },
		{ "target: a, dialect: {failures: {}}", "m:9|ms|#status:500", 1, 0, 0, 1 },
		{ "target: a", "istio_m:9|ms|#reporter:source", 0, 0, 0, 0 },
		{ "circuit: a", "istio_m:9|ms|#reporter:source", 1, 0, 0, 1 },
		{ "circuit: a", "m:9|ms|#status:500", 1, 1, 1, 1 },
		{ "circuit: a", "m:9|ms|#status:503", 1, 1, 0, 1 },
		{ "circuit: a", "m:9|ms|#status:5xx", 1, 1, 0, 1 },
		{ "circuit: a", "m:9|ms|#grpc_code:Internal", 1, 1, 1, 1 },
		{ "circuit: a", "m:9|ms|#grpc_code:Unavailable", 1, 1, 0, 1 },
		{ "circuit: a", "istio_m:9|ms|#response_code:0,grpc_response_status:2", 1, 1, 0,
		    1 },
		{ "circuit: a}, {match: e, signal: errors, circuit: a",
		    "m:9|ms|#status:500\ne:1|c|#status:500", 1, 1, 1, 1 },
		{ "target: a}, {match: e, signal: errors, target: b", "m:9|ms|#status:500", 1, 1, 0,
		    1 },
	};
	struct arena *arena = arena_new();
	struct recorder *recorder = arena_alloc(arena, sizeof(*recorder));

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		struct mapping_rules rules = fixture_rules(arena,
		    arena_printf(arena, "[{match: '*', signal: calls, %s}]", cases[i].rule), 1e3);
		struct statsd *statsd = statsd_new(&rules, &recorder->owner);
		const struct recorded_totals *a;

		recorder_init(recorder);
		statsd_packet(statsd, str_from_c(cases[i].line));
		a = recorder_get(recorder, "a");
		if (a->sums.requests != cases[i].requests || a->sums.errors != cases[i].errors ||
		    a->sums.answered != cases[i].answered || a->latency.total != cases[i].durations)
			fail_msg("%s: %s", cases[i].rule, cases[i].line);
		statsd_free(statsd);
	}
	arena_free(arena);
}
