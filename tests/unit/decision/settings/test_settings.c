/* Tests of setting defaults, layers, lists and validation errors. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "decision/decision.h"

static struct value
json(struct arena *arena, const char *text)
{
	struct value v = VALUE_UNDEF;

	assert_int_equal(value_from_json(arena, str_from_c(text), NULL, &v,
	    NULL), OK);
	return v;
}

static enum err
layer_try(enum row_object kind, const char *text, struct setting_layer **ret,
    struct diag *diag)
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

static void
unset_settings_keep_their_values(void **state)
{
	struct setting_layer *one = layer(false,
	    "{\"scale_down_stabilization_s\": 60, \"up_tolerance\": 0}");
	struct setting_layer *none = layer(ROW_TARGET, "{}");
	struct scale_settings s;

	UNUSED(state);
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

static void
undefined_and_null_give_an_empty_layer(void **state)
{
	struct setting_layer *l = NULL;

	UNUSED(state);
	assert_int_equal(setting_layer_new(ROW_TARGET, VALUE_UNDEF, &l, NULL), OK);
	setting_layer_free(l);
	assert_int_equal(setting_layer_new(ROW_CIRCUIT, VALUE_NIL, &l, NULL), OK);
	setting_layer_free(l);
}

static void
every_default_is_within_its_limits(void **state)
{
	size_t n;
	const struct setting_info *table = setting_table(&n);

	UNUSED(state);
	assert_true(n > 20);
	for (size_t i = 0; i < n; i++) {
		assert_true(table[i].help[0] != '\0');
		if (table[i].choices != NULL || table[i].list)
			continue;
		assert_true(table[i].min <= table[i].initial);
		assert_true(table[i].initial <= table[i].max);
	}
}

static void
enum_settings_are_parsed_by_name(void **state)
{
	struct setting_layer *l = layer(ROW_TARGET, "{\"prefer\": \"cost\","
	    " \"windows\": \"panic\", \"down_select\": \"disabled\","
	    " \"zero\": \"allowed\", \"scale_in_check\": \"off\"}");
	struct scale_settings s;

	UNUSED(state);
	scale_settings_init(&s);
	assert_int_equal(s.prefer, SCALE_PREFER_AVAILABILITY);
	assert_int_equal(s.windows, SCALE_WINDOWS_BOTH);
	scale_settings_apply(&s, l);
	assert_int_equal(s.prefer, SCALE_PREFER_COST);
	assert_int_equal(s.windows, SCALE_WINDOWS_PANIC);
	assert_int_equal(s.up_select, SCALE_SELECT_MAX);
	assert_int_equal(s.down_select, SCALE_SELECT_DISABLED);
	assert_int_equal(s.zero, SCALE_ZERO_ALLOWED);
	assert_int_equal(s.scale_in_check, 0);
	setting_layer_free(l);
}

static void
lists_are_replaced_as_a_whole(void **state)
{
	struct setting_layer *wide = layer(ROW_TARGET, "{\"metrics\": {"
	    "\"rps\": {\"inverse\": true}},"
	    " \"expects\": [\"a\", \"b\"]}");
	struct setting_layer *narrow = layer(ROW_TARGET, "{\"expects\": [\"c\"],"
	    " \"schedule\": [{\"zone\": \"Europe/Berlin\", \"days\":"
	    " [\"mon\", \"sat\"], \"from\": \"08:30\", \"to\": \"24:00\","
	    " \"min\": 4}]}");
	struct scale_settings s;

	UNUSED(state);
	scale_settings_init(&s);
	assert_int_equal(s.metrics.n, 1);
	assert_true(str_eq(s.metrics.rows[0].name, STR("cpu_avg")));
	scale_settings_apply(&s, wide);
	scale_settings_apply(&s, narrow);
	assert_int_equal(s.metrics.n, 1);
	assert_true(str_eq(s.metrics.rows[0].name, STR("rps")));
	assert_true(s.metrics.rows[0].inverse);
	assert_int_equal(s.expects.n, 1);
	assert_true(str_eq(s.expects.rows[0], STR("c")));
	assert_int_equal(s.schedule.n, 1);
	assert_int_equal(s.schedule.rows[0].days, 1 << 1 | 1 << 6);
	assert_int_equal(s.schedule.rows[0].from_min, 8 * 60 + 30);
	assert_int_equal(s.schedule.rows[0].to_min, 24 * 60);
	assert_int_equal(s.schedule.rows[0].replicas, 4);
	/* A replay needs the version of the time zone database. */
	assert_true(s.schedule.rows[0].version == NULL ||
	    s.schedule.rows[0].version[0] == '2');
	setting_layer_free(wide);
	setting_layer_free(narrow);
}

/* Invalid settings, and the text that the error must contain. */
static const struct {
	enum row_object kind;
	const char *text, *expected_error, *near;
} mistakes[] = {
	{ ROW_TARGET, "{\"cooldown_s\": 1, \"up_tolerence\": 3}",
	    "\"up_tolerence\"", "\"up_tolerance\"" },
	{ ROW_CIRCUIT, "{\"up_tolerance\": 3}", "circuit", "did you mean" },
	{ ROW_TARGET, "{\"prefer\": \"availibility\"}", "prefer",
	    "\"availability\"" },
	{ ROW_TARGET, "{\"prefer\": 1}", "prefer", "did you mean" },
	{ ROW_TARGET, "{\"metrics\": []}", "metrics", "object" },
	{ ROW_TARGET, "{\"metrics\": {\"cpu\": {\"invers\": true}}}",
	    "metrics[\"cpu\"]", "\"inverse\"" },
	{ ROW_TARGET, "{\"metrics\": {\"cpu\": {\"inverse\": 1}}}",
	    "metrics[\"cpu\"].inverse", "true or false" },
	{ ROW_TARGET, "{\"metrics\": {\"\": {}}}", "metrics", "name" },
	{ ROW_TARGET, "{\"expects\": \"cpu\"}", "expects", "list" },
	{ ROW_TARGET, "{\"expects\": [1]}", "expects[0]", "name" },
	{ ROW_TARGET, "{\"schedule\": [{\"min\": 1, \"fom\": \"08:00\"}]}",
	    "schedule[0]", "\"from\"" },
	{ ROW_TARGET, "{\"schedule\": [{}]}", "schedule[0].min", "integer" },
	{ ROW_TARGET, "{\"min\": 5, \"max\": 2}", "min must not exceed max", "" },
	{ ROW_CIRCUIT, "{\"open_ms\": 2000, \"max_open_ms\": 1000}",
	    "open_ms must not exceed max_open_ms", "" },
	{ ROW_TARGET, "{\"schedule\": [{\"min\": -1}]}", "schedule[0].min", "0" },
	{ ROW_TARGET, "{\"schedule\": [{\"min\": 1, \"from\": \"8:00\"}]}",
	    "schedule[0].from", "08:30" },
	{ ROW_TARGET, "{\"schedule\": [{\"min\": 1, \"to\": \"24:01\"}]}",
	    "schedule[0].to", "time of day" },
	{ ROW_TARGET, "{\"schedule\": [{\"min\": 1, \"from\": \"08:00\","
	    " \"to\": \"08:00\"}]}", "schedule[0]", "must differ" },
	{ ROW_TARGET, "{\"schedule\": [{\"min\": 1, \"days\": [\"monday\"]}]}",
	    "schedule[0].days", "mon" },
	{ ROW_TARGET, "{\"schedule\": [{\"min\": 1, \"zone\": \"Mars/Base\"}]}",
	    "schedule[0].zone", "Mars/Base" },
	{ ROW_TARGET, "{\"schedule\": [{\"min\": 1, \"zone\": \"../passwd\"}]}",
	    "schedule[0].zone", "invalid" },
};

static void
errors_give_position_and_suggestion(void **state)
{
	UNUSED(state);
	for (size_t i = 0; i < ARRAY_LEN(mistakes); i++) {
		struct setting_layer *l = NULL;
		struct diag diag = { 0 };

		if (layer_try(mistakes[i].kind, mistakes[i].text, &l, &diag) !=
		    ERR_INVAL)
			fail_msg("%s was accepted", mistakes[i].text);
		if (strstr(diag.text, mistakes[i].expected_error) == NULL ||
		    strstr(diag.text, mistakes[i].near) == NULL)
			fail_msg("%s: %s", mistakes[i].text, diag.text);
		assert_null(l);
	}
}

static void
inconsistent_values_are_rejected(void **state)
{
	static const char *const wrong[] = { "{\"up_tolerance\": -1}",
		"{\"up_tolerance\": 1001}", "{\"up_tolerance\": \"1\"}",
		"{\"up_tolerance\": 1.5}", "{\"up_tolerance\": 1e300}",
		"{\"max\": 9223372036854775808}", "{\"up_tolerance\": null}",
		"[]", "7", "\"x\"" };

	UNUSED(state);
	for (size_t i = 0; i < ARRAY_LEN(wrong); i++) {
		struct setting_layer *l = NULL;
		struct diag diag = { 0 };

		assert_int_equal(layer_try(ROW_TARGET, wrong[i], &l, &diag),
		    ERR_INVAL);
		assert_int_not_equal(diag.text[0], '\0');
	}
}

static void
a_list_has_a_limit(void **state)
{
	struct buf text = { 0 };
	struct setting_layer *l = NULL;
	struct diag diag = { 0 };

	UNUSED(state);
	buf_add_c(&text, "{\"expects\": [");
	for (unsigned i = 0; i < SETTING_LIST_MAX + 1; i++)
		buf_printf(&text, "%s\"p%u\"", i == 0 ? "" : ",", i);
	buf_add_c(&text, "]}");
	assert_int_equal(layer_try(ROW_TARGET, buf_cstr(&text), &l, &diag),
	    ERR_INVAL);
	assert_non_null(strstr(diag.text, "33 entries"));
	buf_fini(&text);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(unset_settings_keep_their_values),
		cmocka_unit_test(undefined_and_null_give_an_empty_layer),
		cmocka_unit_test(every_default_is_within_its_limits),
		cmocka_unit_test(enum_settings_are_parsed_by_name),
		cmocka_unit_test(lists_are_replaced_as_a_whole),
		cmocka_unit_test(errors_give_position_and_suggestion),
		cmocka_unit_test(inconsistent_values_are_rejected),
		cmocka_unit_test(a_list_has_a_limit),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
