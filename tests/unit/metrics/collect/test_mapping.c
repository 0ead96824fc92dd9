/* Rules: what they want, whom they name, and what becomes of numbers. */
#include "fixture.h"

#include <math.h>

struct scene {
	struct arena *arena;
	struct source_rules rules;
	struct buf to;
	struct source_draft draft;
};

static struct scene *
scene_new(const char *yaml)
{
	struct scene *scene = mem_zalloc(sizeof(*scene));

	scene->arena = arena_new();
	scene->rules = gather_rules(scene->arena, yaml, 1e3);
	return scene;
}

static void
scene_free(struct scene *scene)
{
	buf_fini(&scene->to);
	arena_free(scene->arena);
	mem_free(scene);
}

/* Whom the one rule names for this sample, or NULL. */
static const char *
named(struct scene *scene, const char *name, const struct source_label *labels,
    size_t n_labels)
{
	const struct source_sample sample = { str_from_c(name), labels,
		n_labels };

	return source_rule_wants(&scene->rules.items[0], &sample,
	    &scene->to) ? buf_cstr(&scene->to) : NULL;
}

static void
a_star_stands_for_what_has_no_dot(void **state)
{
	struct scene *scene = scene_new("[{match: 'shop.*.calls.*', "
	    "target: '$2-of-$1', signal: requests}]");

	UNUSED(state);
	assert_string_equal(named(scene, "shop.eu.calls.web", NULL, 0),
	    "web-of-eu");
	assert_string_equal(named(scene, "shop..calls.a", NULL, 0), "a-of-");
	assert_null(named(scene, "shop.eu.west.calls.web", NULL, 0));
	assert_null(named(scene, "shop.eu.calls.web.x", NULL, 0));
	assert_null(named(scene, "shop.eu.calls", NULL, 0));
	assert_null(named(scene, "xshop.eu.calls.web", NULL, 0));
	scene_free(scene);
}

static void
stars_find_the_place_where_the_rest_fits(void **state)
{
	struct scene *scene = scene_new("[{match: '*ab*ab', target: '$1,$2', "
	    "signal: requests}]");

	UNUSED(state);
	assert_string_equal(named(scene, "abab", NULL, 0), ",");
	assert_string_equal(named(scene, "xabyabzab", NULL, 0), "x,yabz");
	assert_null(named(scene, "xab", NULL, 0));
	assert_null(named(scene, "x.abab.ab", NULL, 0));
	scene_free(scene);
}

static void
tags_are_compared_and_named(void **state)
{
	struct scene *scene = scene_new("[{match: calls, tags: {code: '5*', "
	    "zone: '*'}, circuit: 'pay-${zone}$$', signal: errors}]");
	struct source_label labels[] = {
		{ STR("zone"), STR("a.b") }, { STR("code"), STR("503") },
		{ STR("x"), STR("") },
	};

	UNUSED(state);
	assert_string_equal(named(scene, "calls", labels, 3), "pay-a.b$");
	assert_null(named(scene, "calls", labels, 1));
	labels[1].value = STR("404");
	assert_null(named(scene, "calls", labels, 3));
	scene_free(scene);
}

static void
a_name_that_cannot_be_made_is_not_wanted(void **state)
{
	static const char *const targets[] = { "$2", "${none}", "$", "${", "$x",
		"$1$1" };
	char yaml[128], name[SOURCE_NAME_MAX + 8] = "m.";
	size_t i;

	UNUSED(state);
	memset(name + 2, 'x', SOURCE_NAME_MAX);
	for (i = 0; i < ARRAY_LEN(targets); i++) {
		struct scene *scene;

		IGNORE_RESULT(snprintf(yaml, sizeof(yaml), "[{match: 'm.*', "
		    "target: '%s', signal: requests}]", targets[i]));
		scene = scene_new(yaml);
		assert_null(named(scene, i < 5 ? "m.a" : name, NULL, 0));
		assert_null(named(scene, "m.", NULL, 0));
		scene_free(scene);
	}
}

static void
parts_of_counts_are_not_lost(void **state)
{
	struct scene *scene = scene_new("[{match: m, target: t, "
	    "signal: failures}]");
	uint64_t requests = 0, errors = 0;
	size_t i;

	UNUSED(state);
	for (i = 0; i < 10; i++) {
		assert_true(source_draft_count(&scene->rules.items[0], 0.75,
		    STR("t"), &scene->draft));
		requests += scene->draft.take.sums.requests;
		errors += scene->draft.take.sums.errors;
	}
	assert_int_equal(requests, 7);
	assert_int_equal(errors, 7);
	scene_free(scene);
}

static void
numbers_that_make_no_sense_are_refused(void **state)
{
	static const double bad[] = { NAN, INFINITY, -INFINITY, -1, 1e300 };
	struct scene *scene = scene_new("[{match: m, target: t, signal: "
	    "requests}, {match: m, target: t, signal: latency}, {match: m, "
	    "target: t, signal: cpu}]");
	size_t i;

	UNUSED(state);
	for (i = 0; i < ARRAY_LEN(bad); i++) {
		assert_false(source_draft_count(&scene->rules.items[0], bad[i],
		    STR("t"), &scene->draft));
		assert_false(source_draft_gauge(&scene->rules.items[2], bad[i],
		    STR("t"), &scene->draft));
		if (i < 4) /* ages are long, but believed */
			assert_false(source_draft_time(&scene->rules.items[1],
			    bad[i], 1, STR("t"), &scene->draft));
		assert_false(source_draft_time(&scene->rules.items[1], 1,
		    bad[i], STR("t"), &scene->draft));
	}
	scene_free(scene);
}

static void
a_time_is_counted_where_it_belongs(void **state)
{
	struct scene *scene = scene_new("[{match: m, target: t, "
	    "signal: calls, unit: s, slow_ms: 200}]");
	const struct source_take *take = &scene->draft.take;

	UNUSED(state);
	assert_true(source_draft_time(&scene->rules.items[0], 0.25, 4, STR("t"),
	    &scene->draft));
	assert_int_equal(take->n_latency, 1);
	assert_int_equal(take->latency[0].index, hist_index(250000));
	assert_int_equal(take->latency[0].count, 4);
	assert_int_equal(take->sums.requests, 4);
	assert_int_equal(take->sums.slow, 4);
	assert_true(source_draft_time(&scene->rules.items[0], 0.1, 1, STR("t"),
	    &scene->draft));
	assert_int_equal(take->sums.slow, 0);
	scene_free(scene);
}

/* The quantile that Prometheus' histogram_quantile() has, within our buckets'
 * error. */
static void
ranges_give_the_quantiles_of_prometheus(void **state)
{
	static const double ends[] = { 0.1, 0.25, 0.5, 1 };
	static const uint64_t counts[] = { 500, 300, 150, 50 };
	struct scene *scene = scene_new("[{match: m, target: t, "
	    "signal: latency, unit: s}]");
	struct hist *hist = mem_zalloc(sizeof(*hist));
	double low = 0;
	size_t i;

	UNUSED(state);
	source_draft_times(&scene->rules.items[0], STR("t"), &scene->draft);
	for (i = 0; i < ARRAY_LEN(ends); low = ends[i++])
		assert_true(source_draft_range(&scene->rules.items[0], low,
		    ends[i], counts[i], &scene->draft));
	for (i = 0; i < scene->draft.take.n_latency; i++)
		hist_add(hist, scene->draft.pairs[i].index,
		    scene->draft.pairs[i].count);
	assert_int_equal(hist->total, 1000);
	/* 0.5 -> 100 ms; 0.65 -> 100 + 150 * 15/30; 0.95 -> 500 ms; 0.99 ->
	 * 500 + 500 * 4/5. */
	assert_true(fabs(hist_quantile(hist, 0.50) / 100e3 - 1) < 0.05);
	assert_true(fabs(hist_quantile(hist, 0.65) / 175e3 - 1) < 0.05);
	assert_true(fabs(hist_quantile(hist, 0.95) / 500e3 - 1) < 0.05);
	assert_true(fabs(hist_quantile(hist, 0.99) / 900e3 - 1) < 0.05);
	mem_free(hist);
	scene_free(scene);
}

static void
wrong_rules_are_refused_with_their_field(void **state)
{
	static const struct {
		const char *yaml, *text;
	} cases[] = {
		{ "[]", "at least one rule" },
		{ "{}", "at least one rule" },
		{ "[{target: t, signal: cpu}]", "\"match\" is missing" },
		{ "[{match: m, signal: cpu}]", "\"target\" and \"circuit\"" },
		{ "[{match: m, target: t, circuit: c, signal: slow}]",
		    "\"target\" and \"circuit\"" },
		{ "[{match: m, target: t, signal: cqu}]", "cqu is none of" },
		{ "[{match: m, target: t, signal: calls, unit: h}]",
		    "h is none of s, ms" },
		{ "[{match: m, circuit: t, signal: cpu}]", "has no cpu" },
		{ "[{match: m, target: t, signal: cpu, scale: -1}]",
		    "\"scale\"" },
		{ "[{match: m, target: t, signal: slow, counter: true}]",
		    "\"counter\"" },
		{ "[{match: m, target: t, signal: slow, tags: {a: [1]}}]",
		    "\"tags\"" },
		{ "[{match: m, target: t, signal: slow, extra: 1}]",
		    "unknown field \"extra\"" },
		{ "[{match: m, target: t, signal: slow}, {match: ''}]",
		    "rules[1]" },
	};
	struct arena *arena = arena_new();
	size_t i;

	UNUSED(state);
	for (i = 0; i < ARRAY_LEN(cases); i++) {
		struct source_rules rules;
		struct diag diag = { 0 };

		assert_int_not_equal(source_rules_parse(arena,
		    gather_yaml(arena, cases[i].yaml), 1, &rules, &diag), OK);
		if (strstr(diag.text, cases[i].text) == NULL)
			fail_msg("%s: %s", cases[i].yaml, diag.text);
	}
	arena_free(arena);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_star_stands_for_what_has_no_dot),
		cmocka_unit_test(stars_find_the_place_where_the_rest_fits),
		cmocka_unit_test(tags_are_compared_and_named),
		cmocka_unit_test(a_name_that_cannot_be_made_is_not_wanted),
		cmocka_unit_test(parts_of_counts_are_not_lost),
		cmocka_unit_test(numbers_that_make_no_sense_are_refused),
		cmocka_unit_test(a_time_is_counted_where_it_belongs),
		cmocka_unit_test(ranges_give_the_quantiles_of_prometheus),
		cmocka_unit_test(wrong_rules_are_refused_with_their_field),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
