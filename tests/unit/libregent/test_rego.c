/* Tests of libregent's Rego API, using only the public headers. */
#include <math.h>
#include <pthread.h>
#include <regent/rego.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "unit/harness.h"

static struct regent_policy *
compile_with(const char *text, const struct regent_policy_options *options)
{
	const struct regent_module module = { "p.rego", text, strlen(text) };
	struct regent_policy *policy;
	struct regent_errors *errors;

	if (regent_policy_new(&module, 1, options, &policy, &errors) != REGENT_OK)
		fail_msg("%s", regent_errors_text(errors));
	return policy;
}

/* Prepares a query that holds the only reference to its policy. */
static struct regent_query *
prepare_with(const char *text, const char *query, const struct regent_policy_options *options)
{
	struct regent_policy *policy = compile_with(text, options);
	struct regent_query *prepared;
	struct regent_errors *errors;

	if (regent_query_new(policy, query, &prepared, &errors) != REGENT_OK)
		fail_msg("%s", regent_errors_text(errors));
	regent_policy_free(policy);
	return prepared;
}

static struct regent_query *
prepare(const char *text, const char *query)
{
	return prepare_with(text, query, NULL);
}

static void
assert_json(struct regent_value value, const char *want)
{
	struct regent_memory *memory = regent_memory_new();
	const char *json = regent_value_to_json(memory, value, NULL);

	if (want == NULL)
		assert_null(json);
	else
		assert_string_equal(json != NULL ? json : "undefined", want);
	regent_memory_free(memory);
}

/* -- Policies -- */

TEST(one_eval_handles_many_inputs)
{
	static const char *const inputs[][2] = {
		{ "{\"x\": 1}", "{\"y\":2}" },
		{ "{\"x\": 20.5}", "{\"y\":21.5}" },
		{ "{}", "{}" },
	};
	struct regent_query *query = prepare("package p\ny := input.x + 1", "data.p");
	struct regent_eval *eval = regent_eval_new();

	for (size_t i = 0; i < 3; i++) {
		assert_int_equal(regent_eval_set_input_json(eval, inputs[i][0],
				     strlen(inputs[i][0])),
		    REGENT_OK);
		assert_int_equal(regent_eval_run(eval, query), REGENT_OK);
		assert_json(regent_eval_result(eval), inputs[i][1]);
		assert_null(regent_eval_errors(eval));
		assert_true(regent_eval_fuel(eval) > 0);
	}
	regent_eval_free(eval);
	regent_query_free(query);
}

TEST(results_have_values_and_bindings)
{
	struct regent_query *query = prepare("package p\nxs := [1, 2]", "x := data.p.xs[_]; x > 0");
	struct regent_eval *eval = regent_eval_new();

	assert_int_equal(regent_eval_run(eval, query), REGENT_OK);
	assert_int_equal(regent_eval_count(eval), 2);
	assert_json(regent_eval_bindings(eval, 1), "{\"x\":2}");
	assert_json(regent_eval_value(eval, 1, 1), "true");
	assert_json(regent_eval_value(eval, 1, 2), NULL);
	assert_json(regent_eval_value(eval, 2, 0), NULL);
	assert_json(regent_eval_bindings(eval, 2), NULL);
	regent_eval_free(eval);
	regent_query_free(query);
}

TEST(errors_have_location_code_and_hint)
{
	static const char text[] = "package p\n\nallow {\n\tinput.x\n}\n";
	const struct regent_module module = { "old.rego", text, sizeof(text) - 1 };
	const struct regent_error *error;
	struct regent_policy *policy = NULL;
	struct regent_errors *errors;

	assert_int_equal(regent_policy_new(&module, 1, NULL, &policy, &errors), REGENT_SYNTAX);
	assert_null(policy);
	assert_true(regent_errors_count(errors) >= 1);
	error = regent_errors_get(errors, 0);
	assert_string_equal(error->code, "rego_parse_error");
	assert_string_equal(error->file, "old.rego");
	assert_int_equal(error->row, 3);
	assert_int_equal(error->col, 1);
	assert_non_null(strstr(error->text, "`if` keyword is required"));
	assert_non_null(error->hint);
	assert_null(regent_errors_get(errors, regent_errors_count(errors)));
	assert_non_null(strstr(regent_errors_text(errors), "old.rego:3: "));
	regent_errors_free(errors);
	/* The errors argument is optional. */
	assert_int_equal(regent_policy_new(&module, 1, NULL, &policy, NULL), REGENT_SYNTAX);
}

TEST(invalid_query_returns_errors)
{
	struct regent_policy *policy = compile_with("package p", NULL);
	struct regent_query *query = NULL;
	struct regent_errors *errors;

	assert_int_equal(regent_query_new(policy, "x > 1", &query, &errors), REGENT_SYNTAX);
	assert_null(query);
	assert_string_equal(regent_errors_get(errors, 0)->code, "rego_unsafe_var_error");
	regent_errors_free(errors);
	regent_policy_free(policy);
}

/* Every failure sets `errors`, so callers need only one error path. */
static void
assert_refused(const struct regent_policy_options *options, const char *expected)
{
	const struct regent_module module = { "p.rego", "package p", 9 };
	struct regent_policy *policy;
	struct regent_errors *errors = NULL;

	assert_int_equal(regent_policy_new(&module, 1, options, &policy, &errors), REGENT_INVALID);
	assert_non_null(errors);
	assert_non_null(strstr(regent_errors_text(errors), expected));
	regent_errors_free(errors);
}

TEST(options_that_cannot_be_used_are_refused)
{
	struct regent_policy_options options = { 0 };

	assert_refused(&options, "size");
	options.size = sizeof(options);
	options.data = regent_value_int(1);
	assert_refused(&options, "data must be an object");
}

static enum regent_status
return_undefined(void *ctx, struct regent_builtin_call *call, const struct regent_value *args,
    struct regent_value *ret)
{
	(void)ctx;
	(void)call;
	(void)args;
	(void)ret;
	return REGENT_OK;
}

TEST(a_type_that_does_not_fit_a_builtin_is_refused)
{
	static const char *const types[] = { "string -> string", "", "(string", "(string)",
		"(string, string) number", "(strin) number", "(string) number ",
		"(string...) number", "(set[string) number", "(object[any: ]) any",
		"(string) any<number" };
	struct regent_builtin builtin = { .name = "acme.f", .arity = 1, .call = return_undefined };
	struct regent_policy_options options = {
		.size = sizeof(options), .builtins = &builtin, .n_builtins = 1
	};
	char deep[2000] = "(";

	for (size_t i = 0; i < sizeof(types) / sizeof(*types); i++) {
		builtin.type = types[i];
		assert_refused(&options, "acme.f");
	}
	while (strlen(deep) + 6 < sizeof(deep))
		strcat(deep, "set[");
	builtin.type = deep;
	assert_refused(&options, "acme.f");
}

TEST(data_belongs_to_the_policy_and_can_be_replaced)
{
	struct regent_memory *memory = regent_memory_new();
	struct regent_policy_options options = { .size = sizeof(options) };
	struct regent_eval *eval = regent_eval_new();
	struct regent_query *query;
	struct regent_value other;

	assert_int_equal(regent_value_from_json(memory, "{\"n\": 1}", 8, &options.data, NULL),
	    REGENT_OK);
	query = prepare_with("package p\nx := data.n", "data.p.x", &options);
	regent_memory_reset(memory);
	assert_int_equal(regent_eval_run(eval, query), REGENT_OK);
	assert_json(regent_eval_result(eval), "1");
	assert_int_equal(regent_value_from_json(memory, "{\"n\": 2}", 8, &other, NULL), REGENT_OK);
	assert_int_equal(regent_eval_set_data(eval, other), REGENT_OK);
	assert_int_equal(regent_eval_run(eval, query), REGENT_OK);
	assert_json(regent_eval_result(eval), "2");
	assert_int_equal(regent_eval_set_data(eval, regent_value_null()), REGENT_INVALID);
	regent_eval_free(eval);
	regent_query_free(query);
	regent_memory_free(memory);
}

TEST(a_rule_and_data_of_one_path_do_not_compile)
{
	const struct regent_module module = { "p.rego", "package p\nx := 1", 16 };
	struct regent_policy_options options = { .size = sizeof(options) };
	struct regent_memory *memory = regent_memory_new();
	struct regent_errors *errors;
	struct regent_policy *policy;

	assert_int_equal(regent_value_from_json(memory, "{\"p\":{\"x\":1}}", 13, &options.data,
			     NULL),
	    REGENT_OK);
	assert_int_equal(regent_policy_new(&module, 1, &options, &policy, &errors), REGENT_SYNTAX);
	assert_non_null(strstr(regent_errors_text(errors), "conflicting rule for data path p/x"));
	regent_errors_free(errors);
	regent_memory_free(memory);
}

TEST(missing_bundle_error_names_the_file)
{
	struct regent_policy *policy;
	struct regent_errors *errors;

	assert_int_equal(regent_policy_open("/nowhere/b.tar.gz", NULL, &policy, &errors),
	    REGENT_IO);
	assert_non_null(strstr(regent_errors_text(errors), "/nowhere/b.tar.gz"));
	regent_errors_free(errors);
	assert_int_equal(regent_policy_from_bundle("no bundle", 9, NULL, &policy, &errors),
	    REGENT_SYNTAX);
	assert_int_equal(regent_errors_count(errors), 1);
	regent_errors_free(errors);
}

static void
write_to(const char *folder, const char *name, const char *text)
{
	char path[64];
	FILE *file;

	snprintf(path, sizeof(path), "%s/%s", folder, name);
	file = fopen(path, "w");
	assert_non_null(file);
	assert_true(fputs(text, file) >= 0);
	assert_int_equal(fclose(file), 0);
}

TEST(a_policy_outside_of_its_bundle_s_roots_is_refused)
{
	char folder[] = "/tmp/regent-roots-XXXXXX", command[64];
	struct regent_policy *policy;
	struct regent_errors *errors;

	assert_non_null(mkdtemp(folder));
	write_to(folder, ".manifest", "{\"roots\": [\"a/b-c\"]}");
	write_to(folder, "x.rego", "package a[\"b-c\"]\n\np := 1\n");
	assert_int_equal(regent_policy_open(folder, NULL, &policy, &errors), REGENT_OK);
	regent_policy_free(policy);
	write_to(folder, "y.rego", "package a.b\n\np := 1\n");
	assert_int_equal(regent_policy_open(folder, NULL, &policy, &errors), REGENT_SYNTAX);
	assert_non_null(strstr(regent_errors_text(errors),
	    "y.rego:3: rego_compile_error: data.a.b is outside the bundle's roots"));
	regent_errors_free(errors);
	snprintf(command, sizeof(command), "rm -r %s", folder);
	assert_int_equal(system(command), 0);
}

TEST(rego_v0_is_an_option)
{
	const struct regent_policy_options options = { .size = sizeof(options), .v0 = true };
	struct regent_query *query = prepare_with("package p\na { true }", "data.p.a", &options);
	struct regent_eval *eval = regent_eval_new();

	assert_int_equal(regent_eval_run(eval, query), REGENT_OK);
	assert_true(regent_value_is_true(regent_eval_result(eval)));
	regent_eval_free(eval);
	regent_query_free(query);
}

TEST(print_option_captures_output)
{
	const struct regent_policy_options options = { .size = sizeof(options), .print = true };
	struct regent_query *query = prepare_with("package p\na if print(\"x is\", 1)", "data.p.a",
	    &options);
	struct regent_eval *eval = regent_eval_new();

	assert_string_equal(regent_eval_printed(eval), "");
	assert_int_equal(regent_eval_run(eval, query), REGENT_OK);
	assert_string_equal(regent_eval_printed(eval), "x is 1\n");
	regent_eval_free(eval);
	regent_query_free(query);
}

/* -- Values -- */

static struct regent_value
text(struct regent_memory *memory, const char *s)
{
	struct regent_value value;

	assert_int_equal(regent_value_string(memory, s, strlen(s), &value), REGENT_OK);
	return value;
}

TEST(values_are_made_and_read_back)
{
	struct regent_memory *memory = regent_memory_new();
	struct regent_value items[4] = { regent_value_int(2), regent_value_null(),
		regent_value_int(2), regent_value_bool(true) };
	struct regent_value keys[2], values[2], object;
	size_t len;
	int64_t i;
	double d;

	keys[0] = text(memory, "set");
	keys[1] = text(memory, "n");
	assert_int_equal(regent_value_set(memory, items, 4, &values[0]), REGENT_OK);
	assert_int_equal(regent_value_number(memory, "1.50", 4, &values[1]), REGENT_OK);
	assert_int_equal(regent_value_object(memory, keys, values, 2, &object), REGENT_OK);
	assert_json(object, "{\"n\":1.50,\"set\":[null,true,2]}");
	assert_int_equal(regent_value_type(object), REGENT_OBJECT);
	assert_int_equal(regent_value_count(object), 2);
	assert_memory_equal(regent_value_text(regent_value_key(object, 0), &len), "n", 1);
	assert_int_equal(len, 1);
	assert_true(regent_value_to_double(regent_value_item(object, 0), &d));
	assert_true(fabs(d - 1.5) < 1e-9);
	assert_false(regent_value_to_int(regent_value_item(object, 0), &i));
	assert_int_equal(regent_value_type(regent_value_get(object, "set")), REGENT_SET);
	assert_true(regent_value_to_int(regent_value_item(regent_value_get(object, "set"), 2), &i));
	assert_int_equal(i, 2);
	assert_json(regent_value_get(object, "nothing"), NULL);
	assert_json(regent_value_item(object, 2), NULL);
	assert_json(regent_value_key(values[0], 0), NULL);
	assert_true(regent_value_compare(items[0], items[1]) > 0);
	assert_int_equal(regent_value_compare(items[0], items[2]), 0);
	regent_memory_free(memory);
}

TEST(invalid_values_are_refused)
{
	struct regent_memory *memory = regent_memory_new();
	struct regent_value none = regent_value_undefined(), v = none;
	struct regent_errors *errors;

	assert_int_equal(regent_value_double(memory, NAN, &v), REGENT_INVALID);
	assert_int_equal(regent_value_number(memory, "01", 2, &v), REGENT_INVALID);
	assert_int_equal(regent_value_string(memory, "\xff", 1, &v), REGENT_INVALID);
	assert_int_equal(regent_value_array(memory, &none, 1, &v), REGENT_INVALID);
	assert_int_equal(regent_value_object(memory, &none, &none, 1, &v), REGENT_INVALID);
	assert_int_equal(regent_value_from_json(memory, "[1,\n}", 5, &v, &errors), REGENT_SYNTAX);
	assert_int_equal(regent_errors_get(errors, 0)->row, 2);
	regent_errors_free(errors);
	assert_int_equal(regent_value_from_msgpack(memory, "\xc1", 1, &v, NULL), REGENT_SYNTAX);
	assert_int_equal(regent_value_type(v), REGENT_UNDEFINED);
	regent_memory_free(memory);
}

TEST(messagepack_round_trips)
{
	struct regent_query *query = prepare("package p\n"
					     "s := {x | some x in input.xs}",
	    "data.p.s");
	struct regent_eval *eval = regent_eval_new();
	struct regent_memory *memory = regent_memory_new();
	struct regent_value back;
	const void *bytes;
	size_t len;

	/* {"xs": [2, 1, 2]} */
	assert_int_equal(regent_eval_set_input_msgpack(eval, "\x81\xa2xs\x93\x02\x01\x02", 8),
	    REGENT_OK);
	assert_int_equal(regent_eval_run(eval, query), REGENT_OK);
	bytes = regent_value_to_msgpack(memory, regent_eval_result(eval), &len);
	assert_int_equal(regent_value_from_msgpack(memory, bytes, len, &back, NULL), REGENT_OK);
	assert_int_equal(regent_value_type(back), REGENT_SET);
	assert_json(back, "[1,2]");
	regent_memory_free(memory);
	regent_eval_free(eval);
	regent_query_free(query);
}

TEST(a_result_outlives_its_input)
{
	static const char *const inputs[] = { "{\"a\": \"one\"}", "{\"a\": \"two\"}" };
	struct regent_query *query = prepare("package p\nx := input.a", "data.p.x");
	struct regent_eval *eval = regent_eval_new();

	for (int round = 0; round < 3; round++) {
		for (int i = 0; i < 3; i++) {
			assert_int_equal(regent_eval_set_input_json(eval, inputs[i > 0],
					     strlen(inputs[i > 0])),
			    REGENT_OK);
			if (i == 0)
				assert_int_equal(regent_eval_run(eval, query), REGENT_OK);
		}
		assert_json(regent_eval_result(eval), "\"one\"");
	}
	regent_eval_free(eval);
	regent_query_free(query);
}

TEST(parse_error_clears_the_input)
{
	struct regent_query *query = prepare("package p\nx := input", "data.p.x");
	struct regent_eval *eval = regent_eval_new();

	assert_int_equal(regent_eval_set_input_json(eval, "{}", 2), REGENT_OK);
	assert_int_equal(regent_eval_set_input_json(eval, "{", 1), REGENT_SYNTAX);
	assert_int_equal(regent_errors_get(regent_eval_errors(eval), 0)->row, 1);
	assert_int_equal(regent_eval_run(eval, query), REGENT_OK);
	assert_json(regent_eval_result(eval), NULL);
	regent_eval_free(eval);
	regent_query_free(query);
}

/* -- Limits, errors and cancellation -- */

TEST(limit_error_names_the_limit)
{
	struct regent_query *query = prepare("package p\n"
					     "greedy := numbers.range(1, 10000000)\n"
					     "busy := count([1 | numbers.range(1, 2000)[_];"
					     " numbers.range(1, 2000)[_]])",
	    "data.p[input]");
	struct regent_eval *eval = regent_eval_new();
	struct regent_limits limits = { .size = sizeof(limits), .memory = 8 << 20, .fuel = 100000 };
	const struct regent_error *error;

	assert_int_equal(regent_eval_set_limits(eval, &limits), REGENT_OK);
	assert_int_equal(regent_eval_set_input_json(eval, "\"greedy\"", 8), REGENT_OK);
	assert_int_equal(regent_eval_run(eval, query), REGENT_LIMIT);
	error = regent_errors_get(regent_eval_errors(eval), 0);
	assert_string_equal(error->code, "eval_cancel_error");
	assert_non_null(strstr(error->text, "memory"));
	assert_int_equal(regent_eval_set_input_json(eval, "\"busy\"", 6), REGENT_OK);
	assert_int_equal(regent_eval_run(eval, query), REGENT_LIMIT);
	error = regent_errors_get(regent_eval_errors(eval), 0);
	assert_string_equal(error->code, "eval_cancel_error");
	assert_non_null(strstr(error->text, "steps"));
	limits.size = 1;
	assert_int_equal(regent_eval_set_limits(eval, &limits), REGENT_INVALID);
	regent_eval_free(eval);
	regent_query_free(query);
}

TEST(conflict_error_has_a_location)
{
	struct regent_query *query = prepare("package p\nx := 1\nx := 2", "data.p.x");
	struct regent_eval *eval = regent_eval_new();
	const struct regent_error *error;

	assert_int_equal(regent_eval_run(eval, query), REGENT_FAILED);
	error = regent_errors_get(regent_eval_errors(eval), 0);
	assert_string_equal(error->code, "eval_conflict_error");
	assert_string_equal(error->file, "p.rego");
	assert_json(regent_eval_result(eval), NULL);
	regent_eval_free(eval);
	regent_query_free(query);
}

static void *
cancel(void *eval)
{
	regent_eval_cancel(eval);
	return NULL;
}

TEST(another_thread_can_cancel)
{
	struct regent_query *forever =
	    prepare("package p\nx := count([1 |"
		    " numbers.range(1, 10000)[_]; numbers.range(1, 10000)[_];"
		    " numbers.range(1, 10000)[_]])",
		"data.p.x");
	struct regent_query *quick = prepare("package p\nx := 1", "data.p.x");
	struct regent_eval *eval = regent_eval_new();
	pthread_t thread;

	assert_int_equal(pthread_create(&thread, NULL, cancel, eval), 0);
	assert_int_equal(regent_eval_run(eval, forever), REGENT_CANCELLED);
	assert_int_equal(pthread_join(thread, NULL), 0);
	/* Cancellation is sticky, so it cannot be lost between runs. */
	assert_int_equal(regent_eval_run(eval, quick), REGENT_CANCELLED);
	regent_eval_reset(eval);
	assert_int_equal(regent_eval_run(eval, quick), REGENT_OK);
	assert_json(regent_eval_result(eval), "1");
	regent_eval_free(eval);
	regent_query_free(forever);
	regent_query_free(quick);
}

TEST(time_and_seed_make_evaluations_repeat)
{
	struct regent_query *query = prepare("package p\n"
					     "x := [time.now_ns(), rand.intn(\"a\", 1000000)]",
	    "data.p.x");
	struct regent_eval *eval = regent_eval_new();
	struct regent_memory *memory = regent_memory_new();
	struct regent_value first;

	regent_eval_set_time(eval, 1234567890);
	regent_eval_set_seed(eval, 7);
	assert_int_equal(regent_eval_run(eval, query), REGENT_OK);
	first = regent_value_copy(memory, regent_eval_result(eval));
	assert_json(regent_value_item(first, 0), "1234567890");
	assert_int_equal(regent_eval_run(eval, query), REGENT_OK);
	assert_int_equal(regent_value_compare(first, regent_eval_result(eval)), 0);
	regent_memory_free(memory);
	regent_eval_free(eval);
	regent_query_free(query);
}

/* -- Custom builtins -- */

/* acme.double(n) doubles an integer. null yields undefined, "stop" aborts the
 * evaluation, and "spend" exhausts the fuel. */
static enum regent_status
acme_double(void *ctx, struct regent_builtin_call *call, const struct regent_value *args,
    struct regent_value *ret)
{
	int64_t n;
	size_t len;
	const char *word = regent_value_text(args[0], &len);

	*(int *)ctx += 1;
	if (regent_value_type(args[0]) == REGENT_NULL)
		return REGENT_OK;
	if (word != NULL && len == 4)
		return REGENT_IO;
	if (word != NULL)
		return regent_builtin_spend(call, UINT64_MAX) ? REGENT_OK : REGENT_LIMIT;
	if (!regent_value_to_int(args[0], &n))
		return regent_builtin_fail(call, "no whole number");
	*ret = regent_value_int(2 * n);
	return REGENT_OK;
}

TEST(builtins_of_the_application_are_called)
{
	static const struct {
		const char *input;
		bool strict;
		enum regent_status status;
		const char *want; /* The result, or part of the error. */
	} cases[] = {
		{ "21", false, REGENT_OK, "{\"d\":42}" },
		{ "null", false, REGENT_OK, "{}" },
		{ "1.5", false, REGENT_OK, "{}" },
		{ "1.5", true, REGENT_FAILED, "acme.double: no whole number" },
		{ "\"stop\"", false, REGENT_FAILED, "acme.double: a file" },
		{ "\"spend\"", false, REGENT_LIMIT, "steps" },
	};
	int calls = 0;
	const struct regent_builtin builtin = { "acme.double", 1, NULL, acme_double, &calls };
	const struct regent_policy_options options = {
		.size = sizeof(options), .builtins = &builtin, .n_builtins = 1
	};
	struct regent_query *query = prepare_with("package p\nd := acme.double(input)", "data.p",
	    &options);
	struct regent_eval *eval = regent_eval_new();

	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		assert_int_equal(regent_eval_set_input_json(eval, cases[i].input,
				     strlen(cases[i].input)),
		    REGENT_OK);
		regent_eval_set_strict(eval, cases[i].strict);
		assert_int_equal(regent_eval_run(eval, query), cases[i].status);
		if (cases[i].status == REGENT_OK)
			assert_json(regent_eval_result(eval), cases[i].want);
		else
			assert_non_null(strstr(regent_errors_text(regent_eval_errors(eval)),
			    cases[i].want));
	}
	assert_int_equal(calls, 6);
	regent_eval_free(eval);
	regent_query_free(query);
}

TEST(builtins_of_the_application_can_be_mocked_and_are_checked)
{
	int calls = 0;
	const struct regent_builtin builtin = { "acme.double", 1, NULL, acme_double, &calls };
	const struct regent_policy_options options = {
		.size = sizeof(options), .builtins = &builtin, .n_builtins = 1
	};
	const struct regent_module module = { "p.rego", "package p\nx := acme.double(1, 2, 3)",
		34 };
	struct regent_query *query =
	    prepare_with("package p\n"
			 "x := y if y := acme.double(1) with acme.double as 5",
		"data.p.x", &options);
	struct regent_eval *eval = regent_eval_new();
	struct regent_policy *policy;

	assert_int_equal(regent_eval_run(eval, query), REGENT_OK);
	assert_json(regent_eval_result(eval), "5");
	assert_int_equal(calls, 0);
	assert_int_equal(regent_policy_new(&module, 1, &options, &policy, NULL), REGENT_SYNTAX);
	regent_eval_free(eval);
	regent_query_free(query);
}

TEST(invalid_builtins_are_refused)
{
	static const struct regent_builtin refused[] = {
		{ "count", 1, NULL, acme_double, NULL },
		{ "acme..x", 1, NULL, acme_double, NULL },
		{ "", 1, NULL, acme_double, NULL },
		{ NULL, 1, NULL, acme_double, NULL },
		{ "data.x", 1, NULL, acme_double, NULL },
		{ "acme.x", 9, NULL, acme_double, NULL },
		{ "acme.x", 1, NULL, NULL, NULL },
	};
	const struct regent_module module = { "p.rego", "package p", 9 };
	struct regent_policy *policy;

	for (size_t i = 0; i < sizeof(refused) / sizeof(refused[0]); i++) {
		const struct regent_policy_options options = {
			.size = sizeof(options), .builtins = &refused[i], .n_builtins = 1
		};

		assert_int_equal(regent_policy_new(&module, 1, &options, &policy, NULL),
		    REGENT_INVALID);
	}
}

/* -- Threads -- */

enum { THREADS = 4, TURNS = 300 };

static void *
eval_loop(void *data)
{
	const struct regent_query *query = data;
	struct regent_eval *eval = regent_eval_new();
	intptr_t wrong = 0;

	for (int64_t i = 0; i < TURNS; i++) {
		int64_t got = -1;

		regent_eval_set_input(eval, regent_value_int(i));
		if (regent_eval_run(eval, query) != REGENT_OK ||
		    !regent_value_to_int(regent_eval_result(eval), &got) || got != i * i + 45)
			wrong++;
	}
	regent_eval_free(eval);
	return (void *)wrong;
}

TEST(one_policy_serves_many_threads)
{
	struct regent_query *query =
	    prepare("package p\n"
		    "f(x) := x * x\n"
		    "y := f(input) + sum([x | some x in numbers.range(1, 9)])",
		"data.p.y");
	pthread_t threads[THREADS];

	for (size_t i = 0; i < THREADS; i++)
		assert_int_equal(pthread_create(&threads[i], NULL, eval_loop, query), 0);
	for (size_t i = 0; i < THREADS; i++) {
		void *wrong;

		assert_int_equal(pthread_join(threads[i], &wrong), 0);
		assert_null(wrong);
	}
	regent_query_free(query);
}
