/* Tests the validation of object keys and specs. */
#include "common.h"

static void
key_needs_four_parts(void **state)
{
	struct fixture *f = *state;
	struct state_key key;

	assert_int_equal(state_key_parse(STR(CHECKOUT), &key, NULL), OK);
	assert_true(str_eq_c(key.region, "eu"));
	assert_true(str_eq_c(key.space, "production"));
	assert_true(str_eq_c(key.kind, "deployment"));
	assert_true(str_eq_c(key.name, "checkout"));
	assert_int_equal(state_key_parse(STR("eu/a/b"), &key, &f->diag),
	    ERR_INVAL);
	assert_string_equal(f->diag.text, "\"eu/a/b\": a key has four parts, "
	    "REGION/NAMESPACE/KIND/NAME");
	assert_int_equal(state_key_parse(STR("eu/a/b/c/d"), &key, &f->diag),
	    ERR_INVAL);
	assert_int_equal(state_key_parse(STR("eu//b/c"), &key, &f->diag),
	    ERR_INVAL);
	assert_string_equal(f->diag.text, "the namespace is empty");
	assert_int_equal(state_key_parse(STR("eu/a/b/c d"), &key, &f->diag),
	    ERR_INVAL);
	assert_string_equal(f->diag.text, "the name \"c d\" must contain "
	    "only letters, "
	    "digits, '-', '_' and '.'");
	assert_int_equal(state_key_parse(str_from("e\0/a/b/c", 8), &key,
	    &f->diag), ERR_INVAL);
	assert_int_equal(state_name_check(STR("*"), "region", true, NULL), OK);
	assert_int_equal(state_name_check(STR("*"), "region", false, NULL),
	    ERR_INVAL);
}

static void
expect_target_error(struct fixture *f, const char *spec, const char *text)
{
	enum err e = state_check_target(json(f, "%s", spec), &f->diag);

	assert_int_equal(e, text == NULL ? OK : ERR_INVAL);
	if (text != NULL)
		assert_string_equal(f->diag.text, text);
}

static void
invalid_target_error_names_field(void **state)
{
	struct fixture *f = *state;

	expect_target_error(f, "{\"min\":1,\"max\":10,\"replicas\":2,\"mode\":"
	    "\"observe\",\"actuator\":{\"agent\":\"a1\"},\"labels\":"
	    "{\"a\":\"b\"},\"depends_on\":[\"" PAYMENTS "\"],"
	    "\"settings\":{\"x\":1}}", NULL);
	expect_target_error(f, "[]", "expected a map of fields, got array");
	expect_target_error(f, "{\"min\":1}", "field \"max\" is missing");
	expect_target_error(f, "{\"min\":5,\"max\":3}", "min (5) is above max (3)");
	expect_target_error(f, "{\"min\":1,\"mx\":3}",
	    "unknown field \"mx\": did you mean \"max\"?");
	expect_target_error(f, "{\"min\":1,\"max\":3,\"replica\":2}",
	    "unknown field \"replica\": did you mean \"replicas\"?");
	expect_target_error(f, "{\"min\":1,\"max\":3,\"maxReplicas\":2}",
	    "unknown field \"maxReplicas\": did you mean \"max\"?");
	expect_target_error(f, "{\"min\":1,\"max\":3,\"window_s\":30}",
	    "unknown field \"window_s\"; guard and breaker settings "
	    "belong under \"settings\"");
	expect_target_error(f, "{\"min\":-1,\"max\":3}",
	    "min: -1 is not between 0 and 100000");
	expect_target_error(f, "{\"min\":1.5,\"max\":3}",
	    "min: expected an integer, got number");
	expect_target_error(f, "{\"min\":1,\"max\":3,\"replicas\":9}",
	    "replicas: 9 is not between min (1) and max (3)");
	expect_target_error(f, "{\"min\":1,\"max\":3,\"mode\":\"on\"}",
	    "mode: expected \"enforce\" or \"observe\"");
	expect_target_error(f,
	    "{\"min\":1,\"max\":3,\"actuator\":{\"agnt\":\"a\"}}",
	    "actuator: unknown field \"agnt\"");
	expect_target_error(f, "{\"min\":1,\"max\":3,\"actuator\":{}}",
	    "actuator: specify either agent or labels");
	expect_target_error(f, "{\"min\":1,\"max\":3,\"actuator\":{\"agent\":"
	    "\"a\",\"labels\":{\"a\":\"b\"}}}",
	    "actuator: specify either agent or labels");
	expect_target_error(f, "{\"min\":1,\"max\":3,\"actuator\":{\"labels\":{}}}",
	    "actuator: at least one label is required");
	expect_target_error(f, "{\"min\":1,\"max\":3,\"actuator\":{\"labels\":"
	    "{\"a\":1}}}", "actuator: names and values must be text");
	expect_target_error(f, "{\"min\":1,\"max\":3,\"depends_on\":[1]}",
	    "depends_on: item 1 is number, expected a string");
	expect_target_error(f, "{\"min\":1,\"max\":3,\"depends_on\":[\"" CHECKOUT
	    "\"]}", "depends_on: \"" CHECKOUT "\": the key of a circuit is "
	    "REGION/NAMESPACE/circuit/NAME");
	expect_target_error(f, "{\"min\":1,\"max\":3,\"labels\":{\"a\":1}}",
	    "labels: names and values must be text");
}

static void
invalid_circuit_error_names_field(void **state)
{
	struct fixture *f = *state;

	assert_int_equal(state_check_circuit(json(f, "{\"service\":\"p\","
	    "\"window_s\":30,\"min_volume\":20,\"open_ms\":5000,"
	    "\"max_open_ms\":60000,\"permits\":5}"), &f->diag), OK);
	assert_int_equal(state_check_circuit(json(f, "{}"), &f->diag),
	    ERR_INVAL);
	assert_string_equal(f->diag.text, "field \"service\" is missing");
	assert_int_equal(state_check_circuit(json(f, "{\"service\":\"p\","
	    "\"window_s\":9}"), &f->diag), ERR_INVAL);
	assert_string_equal(f->diag.text,
	    "window_s: 9 is not between 10 and 3600");
	assert_int_equal(state_check_circuit(json(f, "{\"service\":\"p\","
	    "\"mode\":\"observe\"}"), &f->diag), ERR_INVAL);
	assert_string_equal(f->diag.text,
	    "mode: expected \"enforce\" or \"shadow\"");
	assert_int_equal(state_check_circuit(json(f, "{\"service\":\"p\","
	    "\"open_ms\":9000,\"max_open_ms\":1000}"), &f->diag), ERR_INVAL);
	assert_string_equal(f->diag.text, "max_open_ms is below open_ms");
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(key_needs_four_parts, setup,
		    teardown),
		cmocka_unit_test_setup_teardown(
		    invalid_target_error_names_field, setup, teardown),
		cmocka_unit_test_setup_teardown(
		    invalid_circuit_error_names_field, setup, teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
