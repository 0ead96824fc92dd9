/* Tests of mapping rules: matching, name templates and value conversion. */
#include "fixture.h"

#include <math.h>

#include "base/limit_events.h"
#include "metrics/collect/mapping_match.h"

struct fixture {
	struct arena *arena;
	struct mapping_rules rules;
	struct buf to;
	struct update_builder builder;
};

static struct fixture *
fixture_new(const char *yaml)
{
	struct fixture *f = mem_zalloc(sizeof(*f));

	f->arena = arena_new();
	f->rules = fixture_rules(f->arena, yaml, 1e3);
	return f;
}

static void
fixture_free(struct fixture *f)
{
	buf_fini(&f->to);
	arena_free(f->arena);
	mem_free(f);
}

/* Returns the name that the first rule produces for a sample, or NULL. */
static const char *
mapped_name(struct fixture *f, const char *name, const struct sample_label *labels, size_t n_labels)
{
	const struct metric_sample sample = { str_from_c(name), labels, n_labels };

	return mapping_rule_matches(&f->rules.items[0], &sample, &f->to) ? buf_cstr(&f->to) : NULL;
}

TEST(star_does_not_match_a_dot)
{
	struct fixture *f =
	    fixture_new("[{match: 'shop.*.calls.*', target: '$2-of-$1', signal: requests}]");

	assert_string_equal(mapped_name(f, "shop.eu.calls.web", NULL, 0), "web-of-eu");
	assert_string_equal(mapped_name(f, "shop..calls.a", NULL, 0), "a-of-");
	assert_null(mapped_name(f, "shop.eu.west.calls.web", NULL, 0));
	assert_null(mapped_name(f, "shop.eu.calls.web.x", NULL, 0));
	assert_null(mapped_name(f, "shop.eu.calls", NULL, 0));
	assert_null(mapped_name(f, "xshop.eu.calls.web", NULL, 0));
	fixture_free(f);
}

TEST(star_backtracks_until_the_rest_matches)
{
	struct fixture *f = fixture_new("[{match: '*ab*ab', target: '$1,$2', signal: requests}]");

	assert_string_equal(mapped_name(f, "abab", NULL, 0), ",");
	assert_string_equal(mapped_name(f, "xabyabzab", NULL, 0), "x,yabz");
	assert_null(mapped_name(f, "xab", NULL, 0));
	assert_null(mapped_name(f, "x.abab.ab", NULL, 0));
	fixture_free(f);
}

TEST(tags_are_matched_and_expanded)
{
	struct fixture *f = fixture_new(
	    "[{match: calls, tags: {code: '5*', zone: '*'}, circuit: 'pay-${zone}$$', signal: "
	    "errors}]");
	struct sample_label labels[] = {
		{ STR("zone"), STR("a.b") },
		{ STR("code"), STR("503") },
		{ STR("x"), STR("") },
	};

	assert_string_equal(mapped_name(f, "calls", labels, 3), "pay-a.b$");
	assert_null(mapped_name(f, "calls", labels, 1));
	labels[1].value = STR("404");
	assert_null(mapped_name(f, "calls", labels, 3));
	fixture_free(f);
}

TEST(invalid_template_does_not_match)
{
	static const char *const targets[] = { "$2", "${none}", "$", "${", "$x", "$1$1" };
	char yaml[128], name[COLLECTOR_NAME_MAX + 8] = "m.";
	size_t i;

	memset(name + 2, 'x', COLLECTOR_NAME_MAX);
	for (i = 0; i < ARRAY_LEN(targets); i++) {
		struct fixture *f;

		(void)snprintf(yaml, sizeof(yaml),
		    "[{match: 'm.*', target: '%s', signal: requests}]", targets[i]);
		f = fixture_new(yaml);
		assert_null(mapped_name(f, i < 5 ? "m.a" : name, NULL, 0));
		assert_null(mapped_name(f, "m.", NULL, 0));
		fixture_free(f);
	}
}

TEST(fractional_counts_carry_over)
{
	struct fixture *f = fixture_new("[{match: m, target: t, signal: failures}]");
	uint64_t requests = 0, errors = 0;
	size_t i;

	for (i = 0; i < 10; i++) {
		assert_true(update_from_count(&f->rules.items[0], 0.75, STR("t"), &f->builder));
		requests += f->builder.update.sums.requests;
		errors += f->builder.update.sums.errors;
	}
	assert_int_equal(requests, 7);
	assert_int_equal(errors, 7);
	fixture_free(f);
}

TEST(invalid_numbers_are_rejected)
{
	static const double bad[] = { NAN, INFINITY, -INFINITY, -1, 1e300 };
	struct fixture *f = fixture_new(
	    "[{match: m, target: t, signal: requests}, {match: m, target: t, signal: latency}, "
	    "{match: m, target: t, signal: cpu}]");
	size_t i;

	for (i = 0; i < ARRAY_LEN(bad); i++) {
		assert_false(update_from_count(&f->rules.items[0], bad[i], STR("t"), &f->builder));
		assert_false(update_from_gauge(&f->rules.items[2], bad[i], STR("t"), &f->builder));
		if (i < 4) /* A huge duration is clamped instead. */
			assert_false(update_from_duration(&f->rules.items[1], bad[i], 1, STR("t"),
			    &f->builder));
		assert_false(update_from_duration(&f->rules.items[1], 1, bad[i], STR("t"),
		    &f->builder));
	}
	fixture_free(f);
}

TEST(duration_goes_to_its_bucket)
{
	struct fixture *f = fixture_new(
	    "[{match: m, target: t, signal: calls, unit: s, slow_call_duration: 200ms}]");
	const struct metric_update *update = &f->builder.update;

	assert_true(update_from_duration(&f->rules.items[0], 0.25, 4, STR("t"), &f->builder));
	assert_int_equal(update->n_latency, 1);
	assert_int_equal(update->latency[0].index, hist_index(250000));
	assert_int_equal(update->latency[0].count, 4);
	assert_int_equal(update->sums.requests, 4);
	assert_int_equal(update->sums.slow, 4);
	assert_true(update_from_duration(&f->rules.items[0], 0.1, 1, STR("t"), &f->builder));
	assert_int_equal(update->sums.slow, 0);
	fixture_free(f);
}

TEST(ignored_rules_are_reported)
{
	const struct exposition_sample sample = { .sample.name = STR("n"), .type = EXPOSE_GAUGE };
	struct mapping_match matches[MAPPING_MATCHES_MAX];
	struct buf yaml = { 0 };

	for (size_t n = 1; n <= MAPPING_MATCHES_MAX + 1; n++) {
		struct fixture *f;

		buf_printf(&yaml, "- {match: 'n', target: t%zu, signal: replicas}\n", n);
		f = fixture_new(buf_cstr(&yaml));
		mapping_matches_fini(matches,
		    rule_matches_find(&f->rules, &sample, &f->to, matches));
		assert_int_equal(limit_was_reached(LIMIT_ID_RULE_MATCHES), n > MAPPING_MATCHES_MAX);
		fixture_free(f);
	}
	buf_fini(&yaml);
}

/* Quantiles match Prometheus' histogram_quantile() within the bucket error. */
TEST(ranges_give_the_quantiles_of_prometheus)
{
	static const double ends[] = { 0.1, 0.25, 0.5, 1 };
	static const uint64_t counts[] = { 500, 300, 150, 50 };
	struct fixture *f = fixture_new("[{match: m, target: t, signal: latency, unit: s}]");
	struct hist *hist = mem_zalloc(sizeof(*hist));
	double low = 0;
	size_t i;

	update_begin_histogram(&f->rules.items[0], STR("t"), &f->builder);
	for (i = 0; i < ARRAY_LEN(ends); low = ends[i++])
		assert_true(update_add_range(&f->rules.items[0], low, ends[i], counts[i],
		    &f->builder));
	for (i = 0; i < f->builder.update.n_latency; i++)
		hist_add(hist, f->builder.pairs[i].index, f->builder.pairs[i].count);
	assert_int_equal(hist->total, 1000);
	/* 0.5 -> 100 ms; 0.65 -> 100 + 150 * 15/30; 0.95 -> 500 ms; 0.99 ->
	 * 500 + 500 * 4/5. */
	assert_true(fabs(hist_quantile(hist, 0.50) / 100e3 - 1) < 0.05);
	assert_true(fabs(hist_quantile(hist, 0.65) / 175e3 - 1) < 0.05);
	assert_true(fabs(hist_quantile(hist, 0.95) / 500e3 - 1) < 0.05);
	assert_true(fabs(hist_quantile(hist, 0.99) / 900e3 - 1) < 0.05);
	mem_free(hist);
	fixture_free(f);
}

TEST(invalid_rule_error_names_the_field)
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
		{ "[{match: m, target: t, signal: cqu}]", "cqu is not one of" },
		{ "[{match: m, target: t, signal: calls, unit: h}]", "h is not one of s, ms" },
		{ "[{match: m, circuit: t, signal: cpu}]", "has no cpu" },
		{ "[{match: m, target: t, signal: cpu, scale: -1}]", "\"scale\"" },
		{ "[{match: m, target: t, signal: slow, counter: true}]", "\"counter\"" },
		{ "[{match: m, target: t, signal: slow, tags: {a: [1]}}]", "\"tags\"" },
		{ "[{match: m, target: t, signal: cpu, dialect: {}}]", "no effect" },
		{ "[{match: m, circuit: t, signal: calls, dialect: {proxy: true}}]", "proxy" },
		{ "[{match: m, target: t, signal: calls, dialect: {failures: {a: 5..}}}]",
		    "regular expression" },
		{ "[{match: m, target: t, signal: calls, dialect: {counter: 'c{a=\"b\"}'}}]",
		    "only its name" },
		{ "[{match: m, target: t, signal: requests, dialect: {counter: c}}]",
		    "counter: needs" },
		{ "[{match: m, target: t, signal: requests, dialect: {unit: s}}]", "unit: needs" },
		{ "[{match: m, target: t, signal: slow, extra: 1}]", "unknown field \"extra\"" },
		{ "[{match: m, target: t, signal: slow}, {match: ''}]", "rules[1]" },
	};
	struct arena *arena = arena_new();
	size_t i;

	for (i = 0; i < ARRAY_LEN(cases); i++) {
		struct mapping_rules rules;
		struct diag diag = { 0 };

		assert_int_not_equal(mapping_rules_parse(arena, fixture_yaml(arena, cases[i].yaml),
					 1, &rules, &diag),
		    OK);
		if (strstr(diag.text, cases[i].text) == NULL)
			fail_msg("%s: %s", cases[i].yaml, diag.text);
	}
	arena_free(arena);
}
