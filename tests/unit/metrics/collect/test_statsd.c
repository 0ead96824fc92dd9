/* statsd: lines as clients write them, and what they come to. */
#include "fixture.h"

#include "metrics/collect/statsd.h"

static const char rules_yaml[] =
    "- {match: '*.ok', target: '$1', signal: requests}\n"
    "- {match: '*.err', target: '$1', signal: errors}\n"
    "- {match: '*.time', target: '$1', signal: calls, slow_ms: 100}\n"
    "- {match: '*.only', target: '$1', signal: latency, unit: s}\n"
    "- {match: '*.only', target: '$1', signal: health}\n"
    "- {match: '*.cpu', target: '$1', signal: cpu, scale: 0.01}\n"
    "- {match: '*.mem', target: '$1', signal: memory}\n"
    "- {match: '*.n', target: '$1', signal: replicas}\n"
    "- {match: '*.wait', target: '$1', signal: gauge, name: depth,"
    "   scale: 0.5}\n"
    "- {match: calls, tags: {to: '*', ok: 'false'}, circuit: '${to}',"
    "   signal: failures}\n";

struct scene {
	struct arena *arena;
	struct source_rules rules;
	struct gather gather;
	struct statsd *statsd;
};

static struct scene *
scene_new(void)
{
	struct scene *scene = mem_zalloc(sizeof(*scene));

	scene->arena = arena_new();
	scene->rules = gather_rules(scene->arena, rules_yaml, 1e3);
	gather_init(&scene->gather);
	scene->statsd = statsd_new(&scene->rules, &scene->gather.owner);
	return scene;
}

static void
scene_free(struct scene *scene)
{
	statsd_free(scene->statsd);
	arena_free(scene->arena);
	mem_free(scene);
}

static void
say(struct scene *scene, const char *packet)
{
	statsd_packet(scene->statsd, str_from_c(packet));
}

static const struct signal_sums *
sums(const struct scene *scene, const char *name)
{
	return &gather_get(&scene->gather, name)->sums;
}

static void
several_lines_come_in_one_packet(void **state)
{
	struct scene *scene = scene_new();

	UNUSED(state);
	say(scene, "a.ok:3|c\na.err:1|c\r\n\nb.ok:1|c");
	assert_int_equal(sums(scene, "a")->requests, 3);
	assert_int_equal(sums(scene, "a")->errors, 1);
	assert_int_equal(sums(scene, "b")->requests, 1);
	assert_int_equal(scene->gather.fates[SOURCE_USED], 3);
	scene_free(scene);
}

static void
a_sampled_counter_stands_for_more(void **state)
{
	struct scene *scene = scene_new();

	UNUSED(state);
	say(scene, "a.ok:1|c|@0.1\na.ok:2|c|@0.25|#x:y\na.ok:1|c|@0.3");
	assert_int_equal(sums(scene, "a")->requests, 10 + 8 + 3);
	say(scene, "a.ok:1|c|@0.3\na.ok:1|c|@0.3"); /* 3 * 3.33 = 10 */
	assert_int_equal(sums(scene, "a")->requests, 28);
	scene_free(scene);
}

static void
timers_histograms_and_distributions_are_times(void **state)
{
	struct scene *scene = scene_new();
	const struct gather_name *a = NULL;

	UNUSED(state);
	say(scene, "a.time:20|ms\na.time:30|h\na.time:250.5|d|@0.5");
	a = gather_get(&scene->gather, "a");
	assert_int_equal(a->sums.requests, 4);
	assert_int_equal(a->sums.slow, 2);
	assert_int_equal(a->latency.total, 4);
	assert_int_equal(a->latency.counts[hist_index(20000)], 1);
	assert_int_equal(a->latency.counts[hist_index(250500)], 2);
	say(scene, "b.only:0.02|ms"); /* in seconds, by the rule */
	assert_int_equal(gather_get(&scene->gather, "b")->latency.counts[
	    hist_index(20000)], 1);
	assert_int_equal(sums(scene, "b")->requests, 0);
	assert_int_equal(sums(scene, "b")->health, 1);
	scene_free(scene);
}

static void
several_values_come_in_one_line(void **state)
{
	struct scene *scene = scene_new();

	UNUSED(state);
	say(scene, "a.time:1:2:3|ms\na.ok:1:2|c\na.mem:0.1:0.2|g");
	assert_int_equal(sums(scene, "a")->requests, 3 + 3);
	assert_int_equal(gather_get(&scene->gather, "a")->latency.total, 3);
	assert_int_equal(sums(scene, "a")->memory_n, 1);
	assert_true(sums(scene, "a")->memory_sum == 0.2);
	scene_free(scene);
}

static void
a_signed_gauge_changes_what_was_there(void **state)
{
	struct scene *scene = scene_new();

	UNUSED(state);
	say(scene, "a.n:3|g\na.n:+2|g\na.n:-1|g");
	assert_int_equal(gather_get(&scene->gather, "a")->replicas, 4);
	say(scene, "a.n:-1|g|#zone:b"); /* another gauge: below zero */
	assert_int_equal(scene->gather.fates[SOURCE_BAD], 1);
	say(scene, "a.n:0|g\na.n:-0|g");
	assert_int_equal(gather_get(&scene->gather, "a")->replicas, 0);
	say(scene, "b.cpu:40|g");
	assert_true(sums(scene, "b")->cpu_sum == 0.4);
	scene_free(scene);
}

static void
tags_choose_the_circuit(void **state)
{
	struct scene *scene = scene_new();

	UNUSED(state);
	say(scene, "calls:1|c|#to:payments,ok:false,x\n"
	    "calls:1|c|#ok:true,to:payments\n"
	    "calls:2|c|@0.5|#env:x,ok:false,to:users|c:0a1b|T1656581400");
	assert_int_equal(sums(scene, "payments")->errors, 1);
	assert_int_equal(sums(scene, "users")->requests, 4);
	assert_true(gather_get(&scene->gather, "users")->circuit);
	assert_int_equal(scene->gather.fates[SOURCE_UNUSED], 1);
	scene_free(scene);
}

static void
what_is_not_understood_is_passed_over(void **state)
{
	struct scene *scene = scene_new();

	UNUSED(state);
	say(scene, "a.ok:user1|s\n_e{5,4}:title|text\n_sc|db|0|#x:y\n"
	    "a.ok:1|zz\nother:1|c\na.time:1|g");
	assert_int_equal(scene->gather.fates[SOURCE_UNUSED], 6);
	assert_int_equal(scene->gather.fates[SOURCE_BAD], 0);
	assert_int_equal(scene->gather.n_names, 0);
	scene_free(scene);
}

static void
what_is_not_a_line_is_bad(void **state)
{
	static const char *const bad[] = { "a.ok", "a.ok:", "a.ok:|c", "a.ok:1",
		"a.ok:1|", ":1|c", "a.ok:x|c", "a.ok:1x|c", "a.ok:0x10|c",
		"a.ok:nan|c", "a.ok:inf|c", "a.ok:1e999|c", "a.ok:1|c|@0",
		"a.ok:1|c|@2", "a.ok:1|c|@x", "a.ok:-1|c", "a.ok:1e10|c",
		"a.ok:1::2|c", "a.time:-5|ms", "a.ok: 1|c", "a.ok:1|c|@" };
	struct scene *scene = scene_new();
	size_t i;

	UNUSED(state);
	for (i = 0; i < ARRAY_LEN(bad); i++) {
		say(scene, bad[i]);
		if (scene->gather.fates[SOURCE_BAD] != i + 1)
			fail_msg("%s", bad[i]);
	}
	assert_int_equal(scene->gather.fates[SOURCE_USED], 0);
	scene_free(scene);
}

static void
a_nul_is_a_byte_like_any_other(void **state)
{
	struct scene *scene = scene_new();

	UNUSED(state);
	statsd_packet(scene->statsd, STR("a.ok:1\0|c\na.ok:2|c"));
	assert_int_equal(scene->gather.fates[SOURCE_BAD], 1);
	assert_int_equal(sums(scene, "a")->requests, 2);
	scene_free(scene);
}

/* More gauges than are kept: the older ones are forgotten by their names. */
static void
gauges_whose_tags_hold_a_nul_are_bad(void **state)
{
	enum { MORE = STATSD_GAUGES_MAX + 100 };
	struct scene *scene = scene_new();
	struct buf packet = { 0 };
	size_t i;

	UNUSED(state);
	for (i = 0; i < MORE; i++) {
		buf_add_c(&packet, "a.wait:1|g|#a");
		buf_add_byte(&packet, '\0');
		buf_printf(&packet, "%zu\na.wait:2|g|#a%zu\n", i, i);
	}
	statsd_packet(scene->statsd, buf_str(&packet));
	statsd_packet(scene->statsd, STR("a\0b.wait:1|g"));
	assert_int_equal(scene->gather.fates[SOURCE_BAD], MORE + 1);
	assert_int_equal(gather_get(&scene->gather, "a")->n_gauges, MORE);
	buf_fini(&packet);
	scene_free(scene);
}

static void
everything_has_a_limit(void **state)
{
	struct scene *scene = scene_new();
	struct buf packet = { 0 };
	size_t i;

	UNUSED(state);
	for (i = 0; i <= STATSD_LINES_MAX; i++)
		buf_add_c(&packet, "a.ok:1|c\n");
	statsd_packet(scene->statsd, buf_str(&packet));
	assert_int_equal(sums(scene, "a")->requests, STATSD_LINES_MAX);
	assert_int_equal(scene->gather.fates[SOURCE_LIMIT], 1);
	buf_clear(&packet);
	buf_add_c(&packet, "a.ok");
	for (i = 0; i <= STATSD_VALUES_MAX; i++)
		buf_add_c(&packet, ":1");
	buf_add_c(&packet, "|c\na.ok:1|c|#");
	for (i = 0; i <= STATSD_TAGS_MAX; i++)
		buf_add_c(&packet, "t:1,");
	statsd_packet(scene->statsd, buf_str(&packet));
	assert_int_equal(scene->gather.fates[SOURCE_BAD], 2);
	/* Of gauges the oldest are forgotten: a change starts at 0 again. */
	say(scene, "a.n:5|g|#i:first");
	for (i = 0; i < STATSD_GAUGES_MAX; i++) {
		buf_clear(&packet);
		buf_printf(&packet, "a.n:1|g|#i:%zu", i);
		statsd_packet(scene->statsd, buf_str(&packet));
	}
	say(scene, "a.n:+1|g|#i:first");
	assert_int_equal(gather_get(&scene->gather, "a")->replicas, 1);
	buf_fini(&packet);
	scene_free(scene);
}

static void
a_gauge_has_the_name_that_its_rule_gives_it(void **state)
{
	struct scene *scene = scene_new();
	const struct gather_name *a = NULL;

	UNUSED(state);
	say(scene, "a.wait:40|g");
	a = gather_get(&scene->gather, "a");
	assert_true(a->gauge == 20);
	assert_false(a->circuit);
	/* What changes it is of what the client said, not of the scaled. */
	say(scene, "a.wait:+6|g\na.wait:-2|g");
	assert_true(a->gauge == 22);
	assert_int_equal(a->n_gauges, 3);
	say(scene, "a.wait:-3|g|#zone:b"); /* below zero is fine here */
	assert_true(a->gauge == -1.5);
	say(scene, "a.wait:7|g|#zone:b");
	assert_true(a->gauge == 3.5);
	/* Of one line the last counts. */
	say(scene, "a.wait:1:2:12|g");
	assert_true(a->gauge == 6);
	assert_int_equal(a->sums.requests + a->sums.memory_n, 0);
	assert_int_equal(scene->gather.fates[SOURCE_BAD], 0);
	/* Only a gauge is one, and only a number that can be believed. */
	say(scene, "a.wait:1|c\na.wait:5|ms\na.wait:1e300|g");
	assert_true(a->gauge == 6);
	scene_free(scene);
}

static void
names_that_nobody_knows_are_counted(void **state)
{
	struct scene *scene = scene_new();

	UNUSED(state);
	scene->gather.unknown = "ghost";
	say(scene, "ghost.ok:1|c");
	assert_int_equal(scene->gather.fates[SOURCE_UNKNOWN], 1);
	scene_free(scene);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(several_lines_come_in_one_packet),
		cmocka_unit_test(a_sampled_counter_stands_for_more),
		cmocka_unit_test(timers_histograms_and_distributions_are_times),
		cmocka_unit_test(several_values_come_in_one_line),
		cmocka_unit_test(a_signed_gauge_changes_what_was_there),
		cmocka_unit_test(a_gauge_has_the_name_that_its_rule_gives_it),
		cmocka_unit_test(tags_choose_the_circuit),
		cmocka_unit_test(what_is_not_understood_is_passed_over),
		cmocka_unit_test(what_is_not_a_line_is_bad),
		cmocka_unit_test(a_nul_is_a_byte_like_any_other),
		cmocka_unit_test(gauges_whose_tags_hold_a_nul_are_bad),
		cmocka_unit_test(everything_has_a_limit),
		cmocka_unit_test(names_that_nobody_knows_are_counted),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
