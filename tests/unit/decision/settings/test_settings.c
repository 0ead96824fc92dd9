/* Tests of setting defaults, layers, lists and validation errors. */
#include "decision/settings/settings.h"
#include "unit/harness.h"

static struct value
json(struct arena *arena, const char *text)
{
	struct value v = VALUE_UNDEF;

	assert_int_equal(value_from_json(arena, str_from_c(text), NULL, &v, NULL), OK);
	return v;
}

static enum err
layer_try(enum row_object kind, const char *text, struct setting_layer **ret, struct diag *diag)
{
	struct arena *arena = arena_new();
	enum err e = setting_layer_new(kind, json(arena, text), ret, diag);

	/* A layer must not borrow from its source. */
	arena_free(arena);
	return e;
}

static struct setting_layer *
layer(enum row_object kind, const char *text)
{
	struct setting_layer *ret = NULL;
	struct diag diag = { 0 };

	if (layer_try(kind, text, &ret, &diag) != OK)
		fail_msg("%s: %s", text, diag.text);
	return ret;
}

TEST(unset_settings_keep_their_values)
{
	struct setting_layer *one = layer(false,
	    "{\"scale_down\": {\"stabilization\": \"1m\"}, \"scale_up\": {\"tolerance\": 0}}");
	struct setting_layer *none = layer(ROW_TARGET, "{}");
	struct scale_settings s;

	scale_settings_init(&s);
	assert_int_equal(s.scale_down_stabilization_s, 300);
	assert_int_equal(s.window_s, 60);
	scale_settings_apply(&s, one);
	scale_settings_apply(&s, none);
	scale_settings_apply(&s, NULL);
	assert_int_equal(s.scale_down_stabilization_s, 60);
	assert_int_equal(s.up_tolerance, 0);
	assert_int_equal(s.window_s, 60);
	setting_layer_free(one);
	setting_layer_free(none);
	setting_layer_free(NULL);
}

TEST(undefined_and_null_give_an_empty_layer)
{
	struct setting_layer *l = NULL;

	assert_int_equal(setting_layer_new(ROW_TARGET, VALUE_UNDEF, &l, NULL), OK);
	setting_layer_free(l);
	assert_int_equal(setting_layer_new(ROW_CIRCUIT, VALUE_NIL, &l, NULL), OK);
	setting_layer_free(l);
}

/* Each default is valid as it is shown to users. */
TEST(every_default_parses_to_itself)
{
	struct arena *arena = arena_new();
	struct scale_settings s, initial;
	struct breaker_settings b, breaker_initial;

	scale_settings_init(&initial);
	breaker_settings_init(&breaker_initial);
	s = initial;
	b = breaker_initial;
	for (enum row_object kind = ROW_TARGET; kind <= ROW_CIRCUIT; kind++)
		for (size_t i = 0; i < setting_table(kind)->n; i++) {
			const struct setting_info *info = &setting_table(kind)->rows[i];
			char *path = arena_strdup(arena, info->name), *dot = strchr(path, '.');
			struct setting_layer *l;

			if (info->type == SETTING_LIST)
				continue;
			if (dot != NULL)
				*dot = '/';
			if (setting_layer_new(kind,
				value_nest(arena, str_from_c(path),
				    setting_value(arena, info, info->initial)),
				&l, NULL) != OK)
				fail_msg("%s", info->name);
			if (kind == ROW_TARGET)
				scale_settings_apply(&s, l);
			else
				breaker_settings_apply(&b, l);
			setting_layer_free(l);
		}
	assert_memory_equal(&s, &initial, sizeof(s));
	assert_memory_equal(&b, &breaker_initial, sizeof(b));
	arena_free(arena);
}

TEST(choices_booleans_and_auto_are_parsed)
{
	struct setting_layer *l = layer(ROW_TARGET,
	    "{\"metric_delay\": \"auto\","
	    " \"short_window_mode\": \"panic\", \"scale_down\": {\"select\": \"disabled\"},"
	    " \"scale_to_zero\": true, \"scale_in_check\": false}");
	struct scale_settings s;

	scale_settings_init(&s);
	assert_int_equal(s.windows, SCALE_WINDOWS_BOTH);
	s.metric_delay_s = 5;
	scale_settings_apply(&s, l);
	assert_int_equal(s.metric_delay_s, -1);
	assert_int_equal(s.windows, SCALE_WINDOWS_PANIC);
	assert_int_equal(s.up_select, SCALE_SELECT_MAX);
	assert_int_equal(s.down_select, SCALE_SELECT_DISABLED);
	assert_int_equal(s.scale_to_zero, 1);
	assert_int_equal(s.scale_in_check, 0);
	setting_layer_free(l);
}

TEST(lists_are_replaced_as_a_whole)
{
	struct setting_layer *wide = layer(ROW_TARGET,
	    "{\"schedule\": [{\"min\": 2}, {\"min\": 3}]}");
	struct setting_layer *narrow = layer(ROW_TARGET,
	    "{\"schedule\": [{\"time_zone\": \"Europe/Berlin\", \"days\":"
	    " [\"mon\", \"sat\"], \"from\": \"08:30\", \"to\": \"24:00\","
	    " \"min\": 4}]}");
	struct scale_settings s;

	scale_settings_init(&s);
	scale_settings_apply(&s, wide);
	scale_settings_apply(&s, narrow);
	assert_int_equal(s.schedule.n, 1);
	assert_int_equal(s.schedule.rows[0].days, 1 << 1 | 1 << 6);
	assert_int_equal(s.schedule.rows[0].from.minute, 8 * 60 + 30);
	assert_int_equal(s.schedule.rows[0].to.minute, 24 * 60);
	assert_int_equal(s.schedule.rows[0].min, 4);
	/* A replay needs the version of the time zone database. */
	assert_true(s.schedule.rows[0].version == NULL || s.schedule.rows[0].version[0] == '2');
	setting_layer_free(wide);
	setting_layer_free(narrow);
}

/* Invalid settings, and the text that the error must contain. */
#define BETWEEN(from, to) \
	"{\"schedule\": [{\"min\": 1, \"from\": \"" from "\", \"to\": \"" to "\"}]}"

static const struct {
	enum row_object kind;
	const char *text, *expected_error, *near;
} mistakes[] = {
	{ ROW_TARGET, "{\"cooldown_s\": 1}", "\"cooldown_s\"", "mean \"cooldown\"" },
	{ ROW_TARGET, "{\"down_tolerence\": 3}", "target", "mean \"scale_down.tolerance\"" },
	{ ROW_TARGET, "{\"scale_down\": {\"percnt\": 3}}", "\"scale_down.percnt\"",
	    "mean \"scale_down.percent\"" },
	{ ROW_TARGET, "{\"scale_up\": {\"cooldown\": 0}}", "unknown", "mean \"cooldown\"" },
	{ ROW_TARGET, "{\"scale_up\": {\"prcent\": 3}}", "unknown", "mean \"scale_up.percent\"" },
	{ ROW_TARGET, "{\"tolerence\": 3}", "unknown", "mean \"scale_up.tolerance\"" },
	{ ROW_TARGET, "{\"scale_dwon\": {}}", "unknown", "mean \"scale_down\"" },
	{ ROW_TARGET, "{\"scale_up.period\": \"1m\"}", "scale_up.period", "as a map" },
	{ ROW_TARGET, "{\"scale_up\": 1}", "scale_up", "object" },
	{ ROW_CIRCUIT, "{\"open_ms\": 3}", "circuit", "mean \"open_duration\"" },
	{ ROW_TARGET, "{\"cooldown\": 300}", "cooldown", "needs a unit" },
	{ ROW_TARGET, "{\"metric_delay\": -1}", "metric_delay", "auto" },
	{ ROW_TARGET, "{\"scale_to_zero\": \"yes\"}", "scale_to_zero", "true or false" },
	{ ROW_TARGET, "{\"emulate\": \"hpx\"}", "emulate", "\"hpa\"" },
	{ ROW_TARGET, "{\"emulate\": 1}", "emulate", "did you mean" },
	{ ROW_TARGET, "{\"schedule\": [{\"min\": 1, \"fom\": \"08:00\"}]}", "schedule[0]",
	    "\"from\"" },
	{ ROW_TARGET, "{\"schedule\": [{}]}", "schedule[0]", "\"max\"" },
	{ ROW_TARGET, "{\"schedule\": [{\"max\": 1.5}]}", "schedule[0].max", "integer" },
	{ ROW_TARGET, "{\"schedule\": [{\"min\": 3, \"max\": 2}]}", "schedule[0]", "exceed" },
	{ ROW_TARGET, BETWEEN("2025-02-29", "2025-03-01"), "schedule[0].from", "not a date" },
	{ ROW_TARGET, BETWEEN("2025-11-28", "2025-30-11"), "schedule[0].to", "month comes" },
	{ ROW_TARGET, BETWEEN("0000-11-28", "11-29"), "schedule[0].from", "not a date" },
	{ ROW_TARGET, BETWEEN("11-00", "11-29"), "schedule[0].from", "not a date" },
	{ ROW_TARGET, BETWEEN("02-01", "02-29"), "schedule[0].to", "every year" },
	{ ROW_TARGET, BETWEEN("2025-11-28T08:00Z", "2025-11-29"), "schedule[0].from", "such as" },
	{ ROW_TARGET, BETWEEN("2025-11-28 ", "2025-11-29"), "schedule[0].from", "such as" },
	{ ROW_TARGET, BETWEEN("11-2808:00", "11-29"), "schedule[0].from", "such as" },
	{ ROW_TARGET, BETWEEN("", "08:00"), "schedule[0].from", "such as" },
	{ ROW_TARGET, BETWEEN("2025-11-28", "18:00"), "schedule[0]", "the other" },
	{ ROW_TARGET, BETWEEN("2025-12-24", "01-02"), "schedule[0]", "the other" },
	{ ROW_TARGET, BETWEEN("2025-12-24", "2025-01-02"), "schedule[0]", "must be after" },
	{ ROW_TARGET,
	    "{\"schedule\": [{\"min\": 1, \"from\": \"12-24\", \"to\": \"12-26\", \"days\": []}]}",
	    "schedule[0].days", "dates" },
	{ ROW_TARGET, "{\"short_window\": \"1m\", \"window\": \"20s\"}",
	    "short_window must not exceed window", "" },
	{ ROW_CIRCUIT, "{\"open_duration\": \"2s\", \"max_open_duration\": \"1s\"}",
	    "open_duration must not exceed max_open_duration", "" },
	{ ROW_TARGET, "{\"schedule\": [{\"min\": -1}]}", "schedule[0].min", "0" },
	{ ROW_TARGET, "{\"schedule\": [{\"min\": 1, \"from\": \"8:00\"}]}", "schedule[0].from",
	    "08:30" },
	{ ROW_TARGET, "{\"schedule\": [{\"min\": 1, \"to\": \"24:01\"}]}", "schedule[0].to",
	    "time of day" },
	{ ROW_TARGET,
	    "{\"schedule\": [{\"min\": 1, \"from\": \"08:00\","
	    " \"to\": \"08:00\"}]}",
	    "schedule[0]", "must differ" },
	{ ROW_TARGET, "{\"schedule\": [{\"min\": 1, \"days\": [\"monday\"]}]}", "schedule[0].days",
	    "mon" },
	{ ROW_TARGET, "{\"schedule\": [{\"min\": 1, \"time_zone\": \"Mars/Base\"}]}",
	    "schedule[0].time_zone", "Mars/Base" },
	{ ROW_TARGET, "{\"schedule\": [{\"min\": 1, \"time_zone\": \"../passwd\"}]}",
	    "schedule[0].time_zone", "invalid" },
};

TEST(errors_give_position_and_suggestion)
{
	for (size_t i = 0; i < ARRAY_LEN(mistakes); i++) {
		struct setting_layer *l = NULL;
		struct diag diag = { 0 };

		if (layer_try(mistakes[i].kind, mistakes[i].text, &l, &diag) != ERR_INVAL)
			fail_msg("%s was accepted", mistakes[i].text);
		if (strstr(diag.text, mistakes[i].expected_error) == NULL ||
		    strstr(diag.text, mistakes[i].near) == NULL)
			fail_msg("%s: %s", mistakes[i].text, diag.text);
		assert_null(l);
	}
}

TEST(inconsistent_values_are_rejected)
{
	static const char *const wrong[] = { "{\"scale_up\": {\"tolerance\": -1}}",
		"{\"scale_up\": {\"tolerance\": 1001}}", "{\"scale_up\": {\"tolerance\": \"1\"}}",
		"{\"fallback_replicas\": 1.5}", "{\"fallback_replicas\": 1e300}",
		"{\"fallback_replicas\": 9223372036854775808}",
		"{\"scale_up\": {\"tolerance\": null}}", "[]", "7", "\"x\"" };

	for (size_t i = 0; i < ARRAY_LEN(wrong); i++) {
		struct setting_layer *l = NULL;
		struct diag diag = { 0 };

		assert_int_equal(layer_try(ROW_TARGET, wrong[i], &l, &diag), ERR_INVAL);
		assert_int_not_equal(diag.text[0], '\0');
	}
}

TEST(a_list_has_a_limit)
{
	struct buf text = { 0 };
	struct setting_layer *l = NULL;
	struct diag diag = { 0 };

	buf_add_c(&text, "{\"schedule\": [");
	for (unsigned i = 0; i < SETTING_LIST_MAX + 1; i++)
		buf_printf(&text, "%s{\"min\": %u}", i == 0 ? "" : ",", i);
	buf_add_c(&text, "]}");
	assert_int_equal(layer_try(ROW_TARGET, buf_cstr(&text), &l, &diag), ERR_INVAL);
	assert_non_null(strstr(diag.text, "33 entries"));
	buf_fini(&text);
}
