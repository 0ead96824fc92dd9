/* Compares the bytecode interpreter with the IR interpreter, and tests the
 * disassembler. The differential tests in tests/conformance/rego cover many more policies. */
#include "rego/rego.h"
#include "unit/harness.h"

/* Prepares a query. Returns NULL if the module does not compile. */
static struct rego_query *
prepare(const char *module, const char *query)
{
	struct rego_errors errors = { .arena = arena_new() };
	struct rego_source source = { "test.rego", str_from_c(module), REGO_V1 };
	struct rego_policy *policy = NULL;
	struct rego_query *prepared = NULL;

	if (rego_compile(&source, 1, NULL, &policy, &errors) == OK)
		assert_int_equal(rego_prepare(policy, str_from_c(query), NULL, &prepared, &errors),
		    OK);
	rego_policy_unref(policy);
	arena_free(errors.arena);
	return prepared;
}

/* Appends the value or the errors as text. */
static void
evaluate(const struct rego_query *query, struct rego_eval eval, struct buf *out)
{
	struct arena *arena = arena_new();
	struct rego_errors errors = { .arena = arena };
	struct value v;

	if (rego_eval_value(query, &eval, arena, &v, &errors) != OK)
		rego_errors_format(&errors, out);
	else if (value_defined(v))
		value_to_rego(v, out);
	else
		buf_add_c(out, "undefined");
	arena_free(arena);
}

static const struct {
	const char *rules, *value;
} values[] = {
	/* A break leaves both a `with` and the `not` around it. */
	{ "p if not q with input as 1\nq if input == 1\n", "undefined" },
	{ "p if not q with input as 2\nq if input == 1\n", "true" },
	{ "p := [x | some x in [1, 2, 3]; not q(x) with input as 2]\n"
	  "q(x) if x == input\n",
	    "[1, 3]" },
	/* A callee's return from a `with` or a rule scan must not become the
	 * value of an undefined caller. */
	{ "p if { q; input.admin }\nq if input == 1 with input as 1\n", "undefined" },
	{ "p if not q\nq if data.t.r[_]\nr.a := true\n", "undefined" },
	{ "p if { f(1); input.admin }\nf(x) if input == x with input as 1\n", "undefined" },
	/* Nested loops with empty inner loops. */
	{ "p := [[x, y] | some x in [[], [1], [2, 3]]; some y in x]\n",
	    "[[[1], 1], [[2, 3], 2], [[2, 3], 3]]" },
	{ "p if every x in [[1], [2, 3]] { some y in x; y > 1 }\n", "undefined" },
	/* A mocked builtin inside a called function. */
	{ "p := [f(1), x] if x := f(1) with ceil as 7\nf(n) := ceil(n)\n", "[1, 7]" },
	/* An undefined result is memoized too. */
	{ "p := [q, q]\nq := object.get({}, \"a\", 0) if not input.a.b\n"
	  "q := 1 if input.a.b\n",
	    "[0, 0]" },
	/* Keys that are equal but not identical. */
	{ "p := {1: x, 1.0: y} if { x := count([1]); y := count([]) }\n", "{1: 0}" },
	{ "p := x if { x := 2 > 1; x }\n", "true" },
	{ "p := [object.get(x, \"a\", 0), object.get(x, \"b\", 7),\n"
	  "\tobject.get(x, [\"c\", \"d\"], 0), object.get(x, 1, x.a)] if {\n"
	  "\tx := {\"a\": 5, \"c\": {\"d\": count([1])}}\n}\n",
	    "[5, 7, 1, 5]" },
	{ "p := [f(x) | some x in [null, true, false, 1, 2.5, \"a\", [], {}, set()]]\n"
	  "f(x) := [is_null(x), is_boolean(x), is_number(x), is_string(x), is_array(x), "
	  "is_object(x), is_set(x)]\n",
	    NULL },
	/* Valid and invalid precompiled patterns. */
	{ "p := [regex.match(\"^a+$\", x) | some x in [\"aa\", \"b\"]]\n", "[true, false]" },
	{ "p := regex.replace(\"aXbX\", \"X\", \"-\")\n", "\"a-b-\"" },
	{ "p if regex.match(\"(\", \"a\")\n", "undefined" },
	/* min and max, with and without the fast path. */
	{ "p if { x := 0 > 1; min([x, true]) }\n", "undefined" },
	{ "p := [min([x, 3]), max([x, [4]]), max([x, y[0]])] if {\n"
	  "\tx := count([1, 2])\n\ty := [[5], x]\n}\n",
	    "[2, [4], [5]]" },
};

TEST(both_interpreters_agree)
{
	for (size_t i = 0; i < ARRAY_LEN(values); i++) {
		struct buf module = { 0 }, fast = { 0 }, plain = { 0 };
		struct rego_query *query;

		buf_printf(&module, "package t\n%s", values[i].rules);
		query = prepare(buf_cstr(&module), "data.t.p");
		evaluate(query, (struct rego_eval){ 0 }, &fast);
		evaluate(query, (struct rego_eval){ .plain = true }, &plain);
		assert_string_equal(buf_cstr(&fast), buf_cstr(&plain));
		if (values[i].value != NULL)
			assert_string_equal(buf_cstr(&fast), values[i].value);
		rego_query_free(query);
		buf_fini(&module);
		buf_fini(&fast);
		buf_fini(&plain);
	}
}

TEST(both_interpreters_list_conflicting_values)
{
	static const char *const cases[] = {
		"p := 1 if input.a\n"
		"p := 2 if input.a\n",
		/* The function runs in its caller's dispatch loop. */
		"p := [f(5, 0), f(6, 7)]\n"
		"f(x, y) := 1 if { x > 5; y > 6 }\n"
		"f(x, y) := 2 if x > y - 6\n",
	};
	const struct value_pair pair = { value_string_c("a"), value_bool(true) };
	struct rego_eval eval = { .input = value_object_sorted(&pair, 1) };

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		struct buf module = { 0 }, fast = { 0 }, plain = { 0 };
		struct rego_query *query;

		buf_printf(&module, "package t\n%s", cases[i]);
		query = prepare(buf_cstr(&module), "data.t.p");
		eval.plain = false;
		evaluate(query, eval, &fast);
		eval.plain = true;
		evaluate(query, eval, &plain);
		assert_string_equal(buf_cstr(&fast), buf_cstr(&plain));
		assert_non_null(strstr(buf_cstr(&fast), "  2 at test.rego:"));
		rego_query_free(query);
		buf_fini(&module);
		buf_fini(&fast);
		buf_fini(&plain);
	}
}

/* Appends a random leading condition on one of two documents. With `integer`,
 * it is a range comparison with an integer. */
static void
add_condition(struct rng *rng, const char *const *documents, bool integer, struct buf *out)
{
	static const char *const constants[] = { "1", "1.0", "2.5", "-3", "7", "null", "true",
		"false", "\"a\"", "\"ab\"", "\"abc\"", "\"b.c\"", "[1]", "[\"ab\", 2]", "{1: 2}" };
	static const char *const patterns[] = { "a*", "a*c", "*c", "*", "?b", "ab", "{a,b}*",
		"b.*" };
	static const char *const orders[] = { "==", "==", "==", "!=", "<", "<=", ">", ">=" };
	const char *document = documents[rng_below(rng, 2)];
	const char *constant = constants[rng_below(rng, ARRAY_LEN(constants))];
	const char *text = constants[8 + rng_below(rng, 4)];

	if (integer) {
		buf_printf(out, "%s %s %d", document, orders[4 + rng_below(rng, 4)],
		    (int)rng_below(rng, 12) - 4);
		return;
	}
	switch (rng_below(rng, 8)) {
	case 0:
		buf_printf(out, "startswith(%s, %s)", document, text);
		break;
	case 1:
		buf_printf(out, "endswith(%s, %s)", document, text);
		break;
	case 2:
		buf_printf(out, "glob.match(\"%s\", [], %s)",
		    patterns[rng_below(rng, ARRAY_LEN(patterns))], document);
		break;
	case 3:
		buf_printf(out, "%s in {%s, %s, 7}", document, constant, text);
		break;
	case 4:
		buf_printf(out, "%s %s %s", constant, orders[rng_below(rng, ARRAY_LEN(orders))],
		    document);
		break;
	default:
		buf_printf(out, "%s %s %s", document, orders[rng_below(rng, ARRAY_LEN(orders))],
		    constant);
		break;
	}
}

static struct rego_query *
prepare_many_rules(struct rng *rng)
{
	static const char *const inputs[] = { "input.x", "input.y.z" };
	static const char *const arguments[] = { "x", "y" };
	bool function = rng_below(rng, 3) == 0, integers = rng_below(rng, 4) == 0;
	struct buf module = { 0 };
	struct rego_query *query;
	uint32_t n = 8 + rng_below(rng, 30);

	buf_add_c(&module, "package t\n");
	if (function)
		buf_add_c(&module, "p := [f(input.x, input.y.z), f(input.y.z, input.x)]\n");
	for (uint32_t i = 0; i < n; i++) {
		if (function)
			buf_add_c(&module, "f(x, y) if {\n");
		else
			buf_printf(&module, "p contains %u if {\n", i);
		for (uint32_t k = rng_below(rng, 4); k > 0; k--) {
			add_condition(rng, function ? arguments : inputs, integers, &module);
			buf_add_c(&module, "; ");
		}
		buf_add_c(&module, "true\n}\n");
	}
	query = prepare(buf_cstr(&module),
	    rng_below(rng, 3) > 0 || function ? "data.t.p" : "data.t.p[3]");
	buf_fini(&module);
	return query;
}

TEST(rule_index_finds_all_matching_rules)
{
	static const char *const inputs[] = { "{\"x\":1,\"y\":{\"z\":\"ab\"}}",
		"{\"x\":\"abc\",\"y\":{\"z\":2.5}}", "{\"x\":\"b.c\"}",
		"{\"x\":[1],\"y\":{\"z\":null}}", "{\"y\":{\"z\":7.0}}",
		"{\"x\":-3,\"y\":{\"z\":\"a\"}}", "{\"x\":{\"1\":2},\"y\":[]}",
		"{\"x\":false,\"y\":{\"z\":[\"ab\",2]}}" };
	struct arena *arena = arena_new();
	struct buf fast = { 0 }, plain = { 0 };
	struct rng rng;
	int compared = 0;

	rng_seed(&rng, 5);
	for (int i = 0; i < 500; i++) {
		struct rego_query *query = prepare_many_rules(&rng);

		compared += query != NULL; /* Some policies have type errors. */
		for (size_t k = 0; query != NULL && k < ARRAY_LEN(inputs); k++) {
			struct rego_eval eval = { .strict_errors = i % 3 == 0 };

			assert_int_equal(value_from_json(arena, str_from_c(inputs[k]),
					     &json_limits_default, &eval.input, NULL),
			    OK);
			buf_clear(&fast);
			buf_clear(&plain);
			evaluate(query, eval, &fast);
			eval.plain = true;
			evaluate(query, eval, &plain);
			assert_string_equal(buf_cstr(&fast), buf_cstr(&plain));
		}
		rego_query_free(query);
	}
	assert_in_range(compared, 100, 500);
	buf_fini(&fast);
	buf_fini(&plain);
	arena_free(arena);
}

static bool
has_code(const struct rego_query *query, const char *text)
{
	struct buf out = { 0 };
	bool has;

	rego_query_print_code(query, &out);
	has = strstr(buf_cstr(&out), text) != NULL;
	buf_fini(&out);
	return has;
}

/* Asserts that both interpreters agree, with and without strict errors. */
static void
assert_same(const struct rego_query *query, struct rego_eval eval)
{
	struct buf fast = { 0 }, plain = { 0 };

	for (int strict = 0; strict < 2; strict++) {
		eval.strict_errors = strict;
		eval.plain = false;
		evaluate(query, eval, &fast);
		eval.plain = true;
		evaluate(query, eval, &plain);
	}
	assert_string_equal(buf_cstr(&fast), buf_cstr(&plain));
	buf_fini(&fast);
	buf_fini(&plain);
}

TEST(key_index_selects_rules_by_present_keys)
{
	static const char *const inputs[] = { "{\"user\":1,\"f\":{\"k7\":true}}",
		"{\"f\":{\"k7\":true}}", "{\"user\":1,\"f\":[1]}", "3",
		"{\"user\":1,\"f\":{\"k0\":false,\"k1\":0,\"x\":1,\"k19999\":{}}}",
		("{\"user\":1,\"f\":{\"k1\":1,\"k2\":1,\"k3\":1,\"k4\":1,\"k5\":1,"
		 "\"k6\":1,\"k7\":1,\"k8\":1,\"k9\":1,\"k10\":1}}") };
	struct arena *arena = arena_new();
	struct buf module = { 0 }, out = { 0 };
	struct rego_query *query;

	buf_add_c(&module,
	    "package t\nq := x if x := p with input.f as {\"k3\"}\n"
	    "p contains 5000 if not input.user\n");
	for (int i = 0; i < 5000; i++)
		buf_printf(&module,
		    i % 2 == 0 ? "p contains %d if { input.user; input.f.k%d }\n" :
				 "p contains %d if { input.f.k%d; input.user }\n",
		    i, i);
	query = prepare(buf_cstr(&module), "[data.t.p, data.t.q]");
	assert_true(has_code(query, " choose "));
	for (size_t i = 0; i < ARRAY_LEN(inputs); i++) {
		struct rego_eval eval = { 0 };

		assert_int_equal(value_from_json(arena, str_from_c(inputs[i]), &json_limits_default,
				     &eval.input, NULL),
		    OK);
		assert_same(query, eval);
		if (i == 0)
			evaluate(query, eval, &out);
	}
	assert_string_equal(buf_cstr(&out), "[{7}, {3}]");
	rego_query_free(query);
	buf_fini(&module);
	buf_fini(&out);
	arena_free(arena);
}

/* Each loop iteration is charged for all of its statements. */
TEST(loop_iterations_consume_fuel)
{
	struct rego_query *query = prepare("package t\n"
					   "p := [1 | some x in numbers.range(1, 200)\n"
					   "\tsome y in numbers.range(1, 200); x + y > 500]\n",
	    "data.t.p");
	uint64_t used = 0;
	struct buf out = { 0 };

	evaluate(query, (struct rego_eval){ .fuel_used = &used }, &out);
	assert_string_equal(buf_cstr(&out), "[]");
	assert_in_range(used, 200 * 200, 200 * 200 * 10);
	buf_clear(&out);
	evaluate(query, (struct rego_eval){ .limits = { .fuel = 20000 } }, &out);
	assert_non_null(strstr(buf_cstr(&out), "more than 20000 steps"));
	rego_query_free(query);
	buf_fini(&out);
}

TEST(float_fast_path_matches_exact_arithmetic)
{
	static const char *const numbers[] = { "0", "1", "3", "-2", "7", "0.1", "0.3", "0.5", "2.5",
		"-0.7", "1.0", "0.333333333333333333", "0.99999999999999999", "1e15",
		"12345678.875", "274877906944.5", "9007199254740993", "1e400", "\"a\"", NULL };
	static const char *const rules[] = {
		"p := ceil((input.a * input.b) / input.c)",
		"p := floor(input.a / (input.b / input.c))",
		"p := round((input.a * input.b) * input.c)",
		"p if input.a * input.b > input.c",
		"p := input.a / input.b <= (input.c * 3) / 10",
		"p if input.c * 0.1 != input.a / input.b",
		"p := [input.a * 2 != 1, input.a < input.b, min([input.c, input.a])]",
	};
	const size_t n = ARRAY_LEN(numbers);
	struct arena *arena = arena_new();
	struct buf text = { 0 };

	for (size_t r = 0; r < ARRAY_LEN(rules); r++) {
		struct rego_query *query = prepare(arena_printf(arena, "package t\n%s\n", rules[r]),
		    "data.t.p");

		assert_true(has_code(query, " near_"));
		for (size_t i = 0; i < n * n * n; i++) {
			struct rego_eval eval = { 0 };

			buf_clear(&text);
			buf_add_c(&text, "{\"z\":0");
			for (size_t k = 0, rest = i; k < 3; k++, rest /= n)
				if (numbers[rest % n] != NULL)
					buf_printf(&text, ",\"%c\":%s", "abc"[k],
					    numbers[rest % n]);
			buf_add_byte(&text, '}');
			assert_int_equal(value_from_json(arena, buf_str(&text),
					     &json_limits_default, &eval.input, NULL),
			    OK);
			assert_same(query, eval);
		}
		rego_query_free(query);
	}
	buf_fini(&text);
	arena_free(arena);
}

#define SHORT_RULES \
	"package t\n" \
	"p := [a, d] if not b\n" \
	"a := c + 1\n" \
	"b if input.x\n" \
	"c := input.y\n" \
	"default d := false\n" \
	"d := 1 / input.y\n"

TEST(inlined_rules_honor_with_and_depth_limit)
{
	static const char *const queries[] = { "data.t.p", "data.t", "data.t.p with data.t.c as 7",
		"data.t.p with input.x as true", "data.t.p with div as 5" };
	struct value_pair pair = { value_string_c("y") };
	struct rego_eval eval = { .input = value_object_sorted(&pair, 1) };

	for (size_t i = 0; i < ARRAY_LEN(queries); i++) {
		struct rego_query *query = prepare(SHORT_RULES, queries[i]);

		assert_true(has_code(query, " give "));
		for (unsigned k = 0; k < 3 * 8; k++) {
			pair.val = k % 3 == 2 ? VALUE_NIL : value_int(k % 3);
			/* Bytecode does not count a direct rule query as a call. */
			eval.limits.depth = i == 0 ? 0 : k / 3;
			assert_same(query, eval);
		}
		rego_query_free(query);
	}
}

TEST(error_in_inlinable_rule_is_reported_once)
{
	struct rego_query *query = prepare("package t\n"
					   "p if q\np if q > 1\nq := 1 / count(input)\n",
	    "data.t.p");
	struct arena *arena = arena_new();
	struct rego_errors errors = { .arena = arena }, reported = { .arena = arena };
	struct value v;

	assert_true(has_code(query, " give "));
	assert_int_equal(rego_eval_value(query,
			     &(struct rego_eval){
				 .input = value_array(NULL, 0), .builtin_errors = &reported },
			     arena, &v, &errors),
	    OK);
	assert_int_equal(reported.list.n, 1);
	rego_query_free(query);
	arena_free(arena);
}

TEST(code_prints_as_text)
{
	struct rego_query *query = prepare("package t\n"
					   "p if input.x > 1\n",
	    "data.t.p");
	struct buf out = { 0 };

	rego_query_print_code(query, &out);
	assert_non_null(strstr(buf_cstr(&out),
	    "   1 bound        -> 3   call_builtin gt (L1, 1) -> L2, not false\n"));
	rego_query_free(query);
	buf_fini(&out);
}
