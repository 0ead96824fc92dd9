/* Tests the evidence that a `trip` needs: none if it reads no metric, that of its own scope if it
 * does, and always its documents. The fixture also replays every decision. */
#include "circuit_fixture.h"

#define ERRORS "trip contains \"errors\" if input.metrics.error_rate > 0.02\n"
#define PLANNED "trip contains \"planned\" if input.labels.off\n"
#define TEAM "eu/production"

struct cluster {
	struct fixture w;
	struct test_store store;
};

static void
set_spec(struct cluster *c, const char *json)
{
	c->w.row = value_object_with(c->w.arena, c->w.row, value_string_c("spec"),
	    fixture_json(&c->w, json));
}

static void
begin(struct cluster *c, const char *spec)
{
	circuit_fixture(&c->w, NULL, ROW);
	test_store_init(&c->store, c->w.arena);
	set_spec(c, spec);
}

static void
end(struct cluster *c)
{
	blob_set_fini(&c->store.blobs);
	fixture_fini(&c->w);
}

static void
reload(struct cluster *c)
{
	struct policy_cache *cache = policy_cache_new();

	policy_free(c->w.policy);
	c->w.tick.active.policy = c->w.policy = policy_cache_get(cache, &c->store.catalog,
	    scope_parse(STR(TEAM)), blob_set_reader(&c->store.blobs));
	policy_cache_free(cache);
}

/* `settings` are those of all circuits in the bundle's data.regent. */
static void
push_with_settings(struct cluster *c, const char *scope, const char *rules, const char *settings)
{
	const struct rego_source files[] = {
		{ "a.rego", str_from_c(arena_printf(c->w.arena, "package rules.a\n%s", rules)),
		    REGO_V1 },
		{ "data.json",
		    str_from_c(arena_printf(c->w.arena, "{\"regent\": {\"circuits\": {\"*\": %s}}}",
			settings)) },
	};

	test_store_push(&c->store, scope_parse(str_from_c(scope)), files, ARRAY_LEN(files));
	reload(c);
	assert_null(policy_layer(c->w.policy, scope_level(scope_parse(str_from_c(scope))))->error);
}

static void
push(struct cluster *c, const char *scope, const char *rules)
{
	push_with_settings(c, scope, rules, "{}");
}

static void
put(struct cluster *c, const char *path, const char *json, bool is_stale)
{
	catalog_set_document(c->w.arena, &c->store.catalog,
	    (struct catalog_document){ scope_parse(STR("eu")), str_from_c(path),
		test_store_add_blob(&c->store, str_from_c(json)), is_stale });
	reload(c);
}

/* Runs one tick without any report, and returns the state. */
static const char *
tick(struct cluster *c)
{
	fixture_circuit(&c->w);
	return state_of(&c->w);
}

static const char *
holder(struct cluster *c)
{
	return fixture_text(&c->w, fixture_get(c->w.row, "frozen"), "rule");
}

/* Reports these calls of three agents until a rule opens the circuit, for at most 40 s. */
static const char *
run_calls(struct cluster *c, uint64_t requests, uint64_t errors)
{
	for (int i = 0; i < 40 && holder(c)[0] == '\0'; i++)
		second(&c->w, 3, requests, errors);
	return holder(c);
}

static const char *
obstacle(const struct cluster *c)
{
	assert_int_equal(c->w.result.rules.matches.n, 1);
	assert_int_equal(c->w.result.rules.matches.items[0].effect, RULE_OVERRULED);
	return c->w.result.rules.matches.items[0].overruled_by;
}

/* Rules without metrics */

TEST(circuit_without_calls_is_open_exactly_while_the_rule_matches)
{
	static const char *const specs[] = { "\"scope\": \"fleet\"", "\"scope\": \"agent\"",
		"\"scope\": \"zone\"", "\"each\": \"instance\"", "\"mode\": \"observe\"",
		"\"strategy\": \"threshold\"", "\"settings\": {\"ramp_step_duration\": \"5s\"}" };
	struct cluster c;

	for (size_t i = 0; i < ARRAY_LEN(specs); i++) {
		begin(&c, "{}");
		push(&c, "*", PLANNED);
		set_spec(&c,
		    arena_printf(c.w.arena, "{%s, \"labels\": {\"off\": \"yes\"}}", specs[i]));
		for (int s = 0; s < 100; s++)
			assert_string_equal(tick(&c), "open");
		assert_int_equal(fixture_int(c.w.row, "generation"), 0);
		assert_int_equal(fixture_int(c.w.row, "opens"), 1);
		set_spec(&c, arena_printf(c.w.arena, "{%s}", specs[i]));
		assert_string_equal(tick(&c), "closed");
		end(&c);
	}
}

TEST(rule_without_metrics_ends_the_probes_of_the_default)
{
	struct cluster c;

	begin(&c, "{}");
	push(&c, "eu", PLANNED);
	half_open_it(&c.w, 1);
	set_spec(&c, "{\"labels\": {\"off\": \"yes\"}}");
	assert_string_equal(tick(&c), "open");
	assert_string_equal(holder(&c), "planned");
	assert_int_equal(permits_of(&c.w, "a0"), 0);
	end(&c);
}

TEST(few_failures_before_a_maintenance_do_not_prolong_it)
{
	struct cluster c;

	begin(&c, "{}");
	push(&c, "eu", PLANNED ERRORS);
	assert_string_equal(run_calls(&c, 1, 1), "");
	set_spec(&c, "{\"labels\": {\"off\": \"yes\"}}");
	assert_string_equal(tick(&c), "open");
	set_spec(&c, "{}");
	assert_string_equal(tick(&c), "closed");
	end(&c);
}

TEST(quiet_circuit_is_not_skipped_when_a_time_window_begins)
{
	struct cluster c;

	for (int64_t start_s = T0 + 100; start_s < T0 + 110; start_s++) {
		int64_t quiet_until_s = 0;
		unsigned n_skipped = 0;

		begin(&c, "{}");
		push(&c, "eu",
		    arena_printf(c.w.arena, "trip contains \"a\" if time.now_ns() >= %lld000000000",
			(long long)start_s));
		while (fixture_now(&c.w) <= start_s) {
			assert_string_equal(state_of(&c.w), "closed");
			if (pipeline_circuit_is_quiet(&c.w.tick, STR(KEY), quiet_until_s)) {
				c.w.tick.tick_ns += NS_PER_S;
				n_skipped++;
				continue;
			}
			fixture_circuit(&c.w);
			quiet_until_s = c.w.result.quiet_until_s;
		}
		assert_string_equal(state_of(&c.w), "open");
		assert_true(n_skipped > 50);
		end(&c);
	}
}

TEST(rule_that_reads_metrics_indirectly_needs_evidence)
{
	static const char *const rules[] = {
		"trip contains \"a\" if bad\nbad if input.metrics.error_rate > 0",
		"trip contains \"a\" if { x := input; x.metrics.error_rate > 0 }",
		"trip contains \"a\" if input.window.samples > 0",
		"trip contains \"a\" if object.get(input, \"zones\", {}) != {\"a\": 1}",
		"default trip := set()\ntrip := {\"a\"} if input.metrics.error_rate > 0",
	};
	struct cluster c;

	for (size_t i = 0; i < ARRAY_LEN(rules); i++) {
		begin(&c, "{}");
		push(&c, "eu", rules[i]);
		assert_string_equal(run_calls(&c, 1, 1), "");
		assert_string_equal(obstacle(&c), "a lack of calls or reports");
		end(&c);
	}
}

TEST(opening_covers_all_zones_unless_the_rule_reads_the_zone)
{
	static const char *const rules[] = { "trip contains \"a\"",
		"trip contains \"a\" if not input.zone" };
	struct cluster c;

	for (size_t i = 0; i < ARRAY_LEN(rules); i++) {
		begin(&c, "{\"scope\": \"zone\"}");
		push(&c, "eu", rules[i]);
		assert_string_equal(tick(&c), "open");
		assert_int_equal(value_defined(fixture_get(fixture_get(c.w.row, "frozen"),
				     "all_zones")),
		    i == 0);
		end(&c);
	}
}

/* Documents */

TEST(missing_document_opens_nothing)
{
	static const char *const conditions[] = {
		"not data.external.status.pay.ok",
		"not data.external.status[input.labels.short].ok",
		"not is_ok\nis_ok if data.external.status.pay.ok",
		"is_ok == false\ndefault is_ok := false\nis_ok if data.external.status.pay.ok",
		"count([1 | data.external.status.pay.ok]) == 0",
		"object.get(data.external.status, [\"pay\", \"ok\"], false) == false",
		"{ not data.external.status.pay.ok; input.metrics.error_rate > 0.02 }",
	};
	struct cluster c;

	for (size_t i = 0; i < ARRAY_LEN(conditions); i++) {
		begin(&c, "{\"labels\": {\"short\": \"pay\"}}");
		push(&c, "eu", arena_printf(c.w.arena, "trip contains \"a\" if %s", conditions[i]));
		put(&c, "status/other", "{}", false);
		assert_string_equal(run_calls(&c, 100, 5), "");
		assert_string_equal(obstacle(&c), "a missing document");
		put(&c, "status/pay", "{}", false);
		assert_string_equal(run_calls(&c, 100, 5), "a");
		end(&c);
	}
}

TEST(stale_document_neither_opens_nor_closes)
{
	struct cluster c;

	begin(&c, "{}");
	push(&c, "eu", "trip contains \"a\" if input.service in data.external.planned");
	put(&c, "unread", "{}", true);
	put(&c, "planned", "[\"payments\"]", true);
	assert_string_equal(tick(&c), "closed");
	assert_string_equal(obstacle(&c), "a stale document");
	put(&c, "planned", "[\"payments\"]", false);
	assert_string_equal(tick(&c), "open");
	put(&c, "planned", "[\"payments\"]", true);
	for (int i = 0; i < 20; i++)
		assert_string_equal(tick(&c), "open");
	put(&c, "planned", "[]", true);
	assert_string_equal(tick(&c), "closed");
	end(&c);
}

/* The evidence for a rule on metrics */

/* Gives the settings to the team's spec, to its bundle, or to the bundle of its region. */
enum { INNER_PLACES = 3 };
static void
begin_with_inner_settings(struct cluster *c, int place, const char *settings)
{
	begin(c, "{}");
	push(c, "*", ERRORS);
	if (place == 0)
		set_spec(c, arena_printf(c->w.arena, "{\"settings\": %s}", settings));
	else
		push_with_settings(c, place == 1 ? TEAM : "eu", "", settings);
}

TEST(inner_settings_do_not_starve_an_outer_rule)
{
	struct cluster c;

	for (int place = 0; place < INNER_PLACES; place++) {
		begin_with_inner_settings(&c, place,
		    "{\"min_volume\": 1000000000, \"quorum_percent\": 100}");
		for (int i = 0; i < 40 && holder(&c)[0] == '\0'; i++) {
			fixture_calls(&c.w, "healthy", KEY, 1, 100, 0);
			second(&c.w, 3, 100, 5);
		}
		assert_string_equal(holder(&c), "errors");
		end(&c);
	}
}

TEST(inner_settings_do_not_hasten_an_outer_rule)
{
	struct cluster c;

	for (int place = 0; place < INNER_PLACES; place++) {
		begin_with_inner_settings(&c, place,
		    "{\"min_volume\": 1, \"consecutive_failures\": 1}");
		assert_string_equal(run_calls(&c, 1, 1), "");
		end(&c);
	}
}

TEST(settings_of_the_own_or_an_outer_scope_apply)
{
	static const char *const cases[][2] = { /* The scopes of the settings and of the rule. */
		{ "*", "*" }, { "*", "eu" }, { "eu", "eu" }, { "eu", TEAM }, { TEAM, TEAM }
	};
	struct cluster c;

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		begin(&c, "{\"error_percent\": 100}");
		push(&c, cases[i][1], ERRORS);
		push_with_settings(&c, cases[i][0],
		    strcmp(cases[i][0], cases[i][1]) == 0 ? ERRORS : "", "{\"min_volume\": 5}");
		assert_string_equal(run_calls(&c, 1, 1), "errors");
		end(&c);
	}
}

/* The level decides whose `exempt` counts. */
TEST(outer_rule_takes_over_from_a_team_only_with_its_own_evidence)
{
	static const char *const own[] = { "trip contains \"own\"",
		"trip contains \"own\" if input.metrics.error_rate > 0" };
	struct cluster c;

	for (size_t i = 0; i < ARRAY_LEN(own); i++) {
		begin(&c, "{\"settings\": {\"min_volume\": 1, \"open_duration\": \"1h\"}}");
		push(&c, "*", ERRORS);
		push(&c, TEAM, own[i]);
		assert_string_equal(run_calls(&c, 1, 1), "own");
		for (int s = 0; s < 40; s++)
			second(&c.w, 3, 1, 1);
		assert_int_equal(fixture_int(fixture_get(c.w.row, "frozen"), "level"),
		    LEVEL_NAMESPACE);
		for (int s = 0; s < 5; s++) /* The team exempts these calls. */
			second(&c.w, 3, 100, 5);
		assert_int_equal(fixture_int(fixture_get(c.w.row, "frozen"), "level"),
		    LEVEL_GLOBAL);
		end(&c);
	}
}
