/* Tests the Rego engine through its public API: compile, prepare and evaluate. */
#include <pthread.h>

#include "rego/rego.h"
#include "unit/harness.h"

struct setup {
	const char *module; /* Rego v1; may be NULL. */
	const char *query;
	const char *input, *data; /* JSON; may be NULL. */
	bool strict;
};

static struct rego_policy *
compile(const char *module)
{
	struct rego_errors errors = { .arena = arena_new() };
	struct rego_source source = { "test.rego", STR(""), REGO_V1 };
	struct rego_policy *policy = NULL;
	struct buf text = { 0 };

	if (module != NULL)
		source.text = str_from_c(module);
	if (rego_compile(&source, module != NULL, NULL, &policy, &errors) != OK) {
		rego_errors_format(&errors, &text);
		fail_msg("%s", buf_cstr(&text));
	}
	arena_free(errors.arena);
	return policy;
}

static struct rego_query *
prepare(struct rego_policy *policy, const char *text)
{
	struct rego_errors errors = { .arena = arena_new() };
	struct rego_query *query = NULL;
	struct buf out = { 0 };

	if (rego_prepare(policy, str_from_c(text), NULL, &query, &errors) != OK) {
		rego_errors_format(&errors, &out);
		fail_msg("%s", buf_cstr(&out));
	}
	arena_free(errors.arena);
	return query;
}

static struct value
json(struct arena *arena, const char *text)
{
	struct value v = VALUE_UNDEF;

	if (text != NULL)
		assert_int_equal(value_from_json(arena, str_from_c(text), &json_limits_default, &v,
				     NULL),
		    OK);
	return v;
}

/* Appends the values and bindings of each result, or the error. */
static void
run(const struct setup *setup, struct buf *out)
{
	struct arena *arena = arena_new();
	struct rego_errors errors = { .arena = arena };
	struct rego_policy *policy = compile(setup->module);
	struct rego_query *query = prepare(policy, setup->query);
	struct rego_eval eval = {
		.input = json(arena, setup->input),
		.data = json(arena, setup->data),
		.strict_errors = setup->strict,
	};
	struct rego_results results;

	if (rego_eval(query, &eval, arena, &results, &errors) != OK) {
		rego_errors_format(&errors, out);
	} else {
		for (size_t i = 0; i < results.n; i++) {
			const struct rego_result *row = &results.list[i];

			if (i > 0)
				buf_add_c(out, "; ");
			for (size_t j = 0; j < row->n_exprs; j++) {
				value_to_rego(row->exprs[j], out);
				buf_add_byte(out, ' ');
			}
			value_to_rego(row->bindings, out);
		}
	}
	rego_query_free(query);
	rego_policy_unref(policy);
	arena_free(arena);
}

static void
assert_run(struct setup setup, const char *want)
{
	struct buf out = { 0 };

	run(&setup, &out);
	assert_string_equal(buf_cstr(&out), want);
	buf_fini(&out);
}

/* Results */

TEST(query_returns_values_and_bindings)
{
	assert_run((struct setup){ .query = "x := 1; y := x + 1" },
	    "true true {\"x\": 1, \"y\": 2}");
	assert_run((struct setup){ .query = "1 == 2" }, "false {}");
	assert_run((struct setup){ .query = "data.a", .data = "{\"a\":[1]}" }, "[1] {}");
	assert_run((struct setup){ .query = "input.x" }, "");
	assert_run((struct setup){ .query = "[1, 2][i]" }, "1 {\"i\": 0}; 2 {\"i\": 1}");
}

TEST(rule_hides_base_document_at_its_path)
{
	const char *module = "package a.b\np := 1\nq contains 2\nf(x) := x\n";
	const char *data = "{\"a\":{\"b\":{\"p\":7,\"z\":8},\"c\":9}}";

	assert_run((struct setup){ module, "data.a.b.p", NULL, data, false }, "1 {}");
	assert_run((struct setup){ module, "data.a.b.z", NULL, data, false }, "8 {}");
	/* The full extent is a merge in which the base document wins. */
	assert_run((struct setup){ module, "data.a", NULL, data, false },
	    "{\"b\": {\"p\": 7, \"q\": {2}, \"z\": 8}, \"c\": 9} {}");
	assert_run((struct setup){ module, "data.a[x].z", NULL, data, false }, "8 {\"x\": \"b\"}");
	assert_run((struct setup){ module, "k = \"b\"; data.a[k].p", NULL, data, false },
	    "true 1 {\"k\": \"b\"}");
}

TEST(ref_head_rules_build_nested_objects)
{
	const char *module = "package t\n"
			     "p.q[x].r := y if some x, y in [3, 4]\n"
			     "p.q.k.s contains v if some v in {5, 6}\n";

	assert_run((struct setup){ .module = module, .query = "data.t.p" },
	    "{\"q\": {0: {\"r\": 3}, 1: {\"r\": 4}, \"k\": {\"s\": {5, 6}}}} {}");
	assert_run((struct setup){ .module = module, .query = "data.t.p.q[1].r" }, "4 {}");
}

TEST(else_and_default_apply_when_undefined)
{
	const char *module = "package t\n"
			     "default d := 0\n"
			     "d := 1 if input.a\n"
			     "e := 1 if input.a else := 2 if input.b\n"
			     "default f(_) := 9\n"
			     "f(1) := 10\n";

	assert_run((struct setup){ .module = module, .query = "data.t" }, "{\"d\": 0} {}");
	assert_run((struct setup){ .module = module, .query = "data.t", .input = "{\"b\":true}" },
	    "{\"d\": 0, \"e\": 2} {}");
	assert_run((struct setup){ .module = module, .query = "data.t.f(1) + data.t.f(2)" },
	    "19 {}");
}

/* Rules under one key may depend on each other if their names differ. */
TEST(keyed_lookup_skips_sibling_rules)
{
	const char *module = "package t\n"
			     "p[x].a if { some x in [1, 2]; p[x].b }\n"
			     "p[x].b if { some x in [1, 3]; not p[x].c.d }\n"
			     "p[x].c.d if { x := 3; not p[x].c.e }\n"
			     "q[x][y].a := z + 1 if {\n"
			     "	some x in [1, 2]; y := x; z := q[x][y].b }\n"
			     "q[x][y].b := x if { x := 1; y := x }\n"
			     "all := {x | p[x].a}\n";

	assert_run((struct setup){ .module = module, .query = "data.t" },
	    "{\"all\": {1}, \"p\": {1: {\"a\": true, \"b\": true}, 3: {\"c\": {\"d\": true}}}, "
	    "\"q\": {1: {1: {\"a\": 2, \"b\": 1}}}} {}");
	assert_run((struct setup){ .module = module,
		       .query = "data.t.p[x].a; not data.t.p[x].nothing" },
	    "true true {\"x\": 1}");
}

TEST(patterns_bind_on_either_side)
{
	assert_run((struct setup){ .query = "[x, y] = [y, 1]" }, "true {\"x\": 1, \"y\": 1}");
	assert_run((struct setup){ .query = "{\"a\": [x, 2]} = {\"a\": [1, y]}" },
	    "true {\"x\": 1, \"y\": 2}");
	assert_run((struct setup){ .query = "k := \"a\"; {k: [x], {1}: y} = {k: [2], {1}: 3}" },
	    "true true {\"k\": \"a\", \"x\": 2, \"y\": 3}");
	assert_run((struct setup){ .query = "[1, x] = [2, 3]" }, "");
	assert_run((struct setup){ .query = "[x] = input", .input = "[1, 2]" }, "");
}

/* The `with` keyword */

static const char mocks[] = "package t\n"
			    "f(x) := x + 1\n"
			    "g(x) := f(x) * 10\n"
			    "same(x) := x\n"
			    "one := 1\n"
			    "both := {\"one\": one, \"in\": input.a}\n"
			    "r := count([1, 2])\n";

TEST(long_chains_and_bodies_in_any_order_are_evaluated)
{
	struct buf text = { 0 };

	buf_add_c(&text, "package t\np := 1");
	for (unsigned i = 0; i < 5000; i++)
		buf_add_c(&text, " + 1");
	buf_add_c(&text, "\nq := x0 if { true");
	for (unsigned i = 0; i < 1000; i++)
		buf_printf(&text, "; x%u = x%u + 1", i, i + 1);
	buf_add_c(&text, "; x1000 = 1 }\n");
	assert_run((struct setup){ buf_cstr(&text), "data.t", NULL, NULL, false },
	    "{\"p\": 5001, \"q\": 1001} {}");
	buf_fini(&text);
}

TEST(deep_rule_chains_are_evaluated)
{
	struct buf text = { 0 };

	buf_add_c(&text, "package t\nr0 := 1\nf0(x) := x\n");
	for (unsigned i = 0; i < 700; i++)
		buf_printf(&text,
		    "r%u := r%u + 1\n"
		    "f%u(x) := y if { some y in [f%u(x)] }\n",
		    i + 1, i, i + 1, i);
	assert_run((struct setup){ buf_cstr(&text), "[data.t.r700, data.t.f700(2)]", NULL, NULL,
		       false },
	    "[701, 2] {}");
	buf_fini(&text);
}

/* The compiler hoists refs out of arrays, and allows variables in sets that are
 * ref operands. */
TEST(unbindable_variable_is_undefined)
{
	const char *module = "package t\n"
			     "r contains x if { some x in [[1, 2], {1, 2}] }\n"
			     "a if { [1, x, 3] = [1, [3], x[0]] }\n"
			     "b contains x if { [2, x, 3] = [x.foo, 2, 3] }\n"
			     "c := x if { x = r[{unknown, 2}] }\n";

	assert_run((struct setup){ module, "data.t", NULL, NULL, false },
	    "{\"b\": set(), \"r\": {[1, 2], {1, 2}}} {}");
}

TEST(with_replaces_for_one_expression)
{
	assert_run((struct setup){ .module = mocks,
		       .query = "data.t.both with input.a as 3 with data.t.one as 2",
		       .input = "{\"a\":0}" },
	    "{\"in\": 3, \"one\": 2} {}");
	assert_run((struct setup){ .module = mocks,
		       .query = "x = input.a with input.a as 3; y = input.a",
		       .input = "{\"a\":0}" },
	    "true true {\"x\": 3, \"y\": 0}");
}

TEST(with_target_with_non_string_key_fails)
{
	static const char *const paths[] = { "input[1]", "input.a[{1}].b", "data.x[true]",
		"data.x[input.y]" };

	for (size_t i = 0; i < ARRAY_LEN(paths); i++) {
		struct buf query = { 0 }, out = { 0 };

		buf_printf(&query, "true with %s as 1", paths[i]);
		run(&(struct setup){ .query = buf_cstr(&query) }, &out);
		assert_non_null(strstr(buf_cstr(&out), "eval_conflict_error: bad document path"));
		buf_fini(&query);
		buf_fini(&out);
	}
}

/* This matches OPA's behavior. */
TEST(replaced_document_is_merged_in_parent)
{
	const char *data = "{\"a\":{\"b\":{\"x\":1}}}";

	assert_run((struct setup){ .data = data, .query = "data.a.b with data.a.b as {\"y\": 2}" },
	    "{\"y\": 2} {}");
	assert_run((struct setup){ .data = data, .query = "data.a with data.a.b as {\"y\": 2}" },
	    "{\"b\": {\"x\": 1, \"y\": 2}} {}");
	assert_run((struct setup){ .data = data, .query = "data.a[k] with data.a.b as {\"y\": 2}" },
	    "{\"y\": 2} {\"k\": \"b\"}");
}

TEST(mock_can_call_original_function)
{
	assert_run((struct setup){ .module = mocks,
		       .query = "data.t.f(1) with data.t.f as data.t.g" },
	    "20 {}");
	assert_run((struct setup){ .module = mocks, .query = "data.t.r with count as 7" }, "7 {}");
	assert_run((struct setup){ .module = mocks,
		       .query = "data.t.same(3) with data.t.same as count" },
	    "");
}

/* Extending a set must not modify the constant that other keys share. */
TEST(members_are_added_to_the_set_of_another_rule)
{
	const char *module = "package t\n"
			     "r[u].s := {1} if some u in [\"a\", \"b\"]\n"
			     "r.a.s contains 2 if input.x\n"
			     "n[u].s := 1 if some u in [\"a\", \"b\"]\n"
			     "n.a.s contains 2\n";

	assert_run((struct setup){ .module = module,
		       .query =
			   "x := [r | some b in [true, false]; r := data.t.r with input.x as b]" },
	    "true {\"x\": [{\"a\": {\"s\": {1, 2}}, \"b\": {\"s\": {1}}}, {\"a\": {\"s\": {1}}, "
	    "\"b\": {\"s\": {1}}}]}");
	assert_run((struct setup){ .module = module,
		       .query = "data.t.r.a.s",
		       .input = "{\"x\": true}" },
	    "{1, 2} {}");
	assert_run((struct setup){ .module = module, .query = "data.t.n" },
	    "test.rego:5: eval_conflict_error: object keys must be unique");
}

/* Errors */

TEST(network_builtins_fail_to_compile_offline)
{
	static const struct {
		const char *rule, *error;
	} cases[] = {
		{ "p := 1\nq := net.lookup_ip_addr(input.t)\n",
		    "t.rego:3: rego_type_error: network is disabled: net.lookup_ip_addr" },
		{ "p := [x | x := http.send({})]\n",
		    "t.rego:2: rego_type_error: network is disabled: http.send" },
		{ "f(_) := 1\np if net.lookup_ip_addr(\"t\") with "
		  "net.lookup_ip_addr as f\n",
		    "" },
	};

	for (size_t i = 0; i < 2 * ARRAY_LEN(cases); i++) {
		const char *rule = cases[i / 2].rule;
		bool offline = i % 2 == 1;
		const struct rego_options options = { .offline = offline ? "network is disabled" :
									   NULL };
		struct rego_errors errors = { .arena = arena_new() };
		const struct rego_source source = { "t.rego",
			str_from_c(arena_printf(errors.arena, "package t\n%s", rule)), REGO_V1 };
		struct rego_policy *policy = NULL;
		struct buf text = { 0 };

		if (rego_compile(&source, 1, &options, &policy, &errors) != OK)
			rego_errors_format(&errors, &text);
		assert_string_equal(buf_cstr(&text), offline ? cases[i / 2].error : "");
		rego_policy_unref(policy);
		buf_fini(&text);
		arena_free(errors.arena);
	}
}

TEST(conflicts_report_their_locations)
{
	assert_run((struct setup){ .module = "package t\np := 1\np := 2\n", .query = "data.t.p" },
	    "test.rego:3: eval_conflict_error: rule data.t.p produced conflicting values:\n  1 at "
	    "test.rego:2\n  2 at "
	    "test.rego:3\n\thint: a rule can have only one value: make its "
	    "conditions mutually exclusive, use `else`, or collect the values with `contains`");
	assert_run((struct setup){ .module = "package t\nf(x) := 1\nf(x) := x\n",
		       .query = "data.t.f(2)" },
	    "test.rego:3: eval_conflict_error: function data.t.f produced conflicting values for "
	    "the same inputs:\n  1 at test.rego:2\n  "
	    "2 at test.rego:3\n\thint: a function can have only one value "
	    "for the same arguments: make its conditions mutually exclusive, or use `else`");
	assert_run((struct setup){ .module = "package t\n"
					     "p[x] := y if {\n"
					     "\tx := 1\n"
					     "\tsome y in [1, 2]\n"
					     "}\n",
		       .query = "data.t.p" },
	    "test.rego:2: eval_conflict_error: object keys must be unique");
}

TEST(only_requested_key_is_evaluated)
{
	const char *module = "package t\n"
			     "p[x] := y if {\n"
			     "\tsome x in [1, 2]\n"
			     "\tsome y in [1, x]\n"
			     "}\n";

	assert_run((struct setup){ .module = module, .query = "data.t.p[1]" }, "1 {}");
	assert_run((struct setup){ .module = module, .query = "data.t.p[2]" },
	    "test.rego:2: eval_conflict_error: object keys must be unique");
}

TEST(builtin_errors_are_undefined_unless_strict)
{
	const char *module = "package t\np := 1 / input.x\n"
			     "q if not p\n";

	assert_run((struct setup){ module, "data.t.q", "{\"x\":0}", NULL, false }, "true {}");
	assert_run((struct setup){ module, "data.t.q", "{\"x\":0}", NULL, true },
	    "test.rego:2: eval_builtin_error: div: divide by zero");
}

/* Limits and threads */

/* The error is fatal even without strict errors, because `not` would turn an
 * undefined result into true. */
TEST(network_builtin_without_host_is_fatal)
{
	static const char *const calls[][2] = {
		{ "not http.send({\"method\": \"get\", \"url\": \"x\"})",
		    "eval_builtin_error: http.send: network access is not available in this "
		    "evaluation" },
		{ "not http.send({\"method\": \"get\", \"url\": \"x\", \"raise_error\": false})",
		    "eval_builtin_error: http.send: network access is not available in this "
		    "evaluation" },
		{ "not net.lookup_ip_addr(\"x\")",
		    "eval_builtin_error: net.lookup_ip_addr: network access is not available in "
		    "this evaluation" },
	};
	struct buf out = { 0 };

	for (size_t i = 0; i < 2 * ARRAY_LEN(calls); i++) {
		buf_clear(&out);
		run(&(struct setup){ .query = calls[i / 2][0], .strict = i % 2 != 0 }, &out);
		assert_non_null(strstr(buf_cstr(&out), calls[i / 2][1]));
	}
	buf_fini(&out);
	assert_run((struct setup){ .query = "http.send({\"a\": 1}) with http.send as {\"b\": 2}" },
	    "{\"b\": 2} {}");
}

TEST(fuel_limit_stops_long_evaluation)
{
	struct rego_policy *policy = compile("package t\n"
					     "xs := numbers.range(1, 1000)\n"
					     "p := count([1 | xs[_]; xs[_]; xs[_]; xs[_]])\n");
	struct rego_query *query = prepare(policy, "data.t.p");
	struct arena *arena = arena_new();
	struct rego_errors errors = { .arena = arena };
	struct rego_eval eval = { .limits = { .fuel = 1000000 } };
	struct value v;

	assert_int_equal(rego_eval_value(query, &eval, arena, &v, &errors), ERR_LIMIT);
	assert_int_equal(errors.list.items[0].code, REGO_EVAL_CANCEL);
	rego_query_free(query);
	rego_policy_unref(policy);
	arena_free(arena);
}

/* Wherever the fuel runs out, no further error may follow the limit error. */
TEST(fuel_may_end_at_any_step_of_a_builtin)
{
	struct rego_policy *policy = compile(NULL);
	struct rego_query *query = prepare(policy,
	    "graphql.is_valid(\"subscription { a b: a }\", \"type Query { a: Int } type "
	    "Subscription { a: Int }\"); 1 / 0");
	struct arena *arena = arena_new();
	enum err e = ERR_LIMIT;
	uint64_t fuel = 0;

	while (e == ERR_LIMIT) {
		struct rego_errors errors = { .arena = arena };
		struct rego_eval eval = { .strict_errors = true, .limits = { .fuel = ++fuel } };
		struct value v;

		e = rego_eval_value(query, &eval, arena, &v, &errors);
		assert_int_equal(errors.list.n, 1);
		arena_reset(arena);
	}
	assert_int_equal(e, ERR_EVAL);
	rego_query_free(query);
	rego_policy_unref(policy);
	arena_free(arena);
}

/* Asserts that a module of `head`, `n` copies of `part` and `tail` is rejected,
 * with and without `only_check`. */
static void
assert_refused(const char *head, const char *part, int n, const char *tail, const char *want)
{
	struct rego_errors errors = { .arena = arena_new() };
	struct rego_source source = { "test.rego", STR(""), REGO_V1 };
	struct rego_policy *policy;
	struct buf text = { 0 };

	buf_add_c(&text, head);
	for (int i = 0; i < n; i++)
		buf_add_c(&text, part);
	buf_add_c(&text, tail);
	source.text = buf_str(&text);
	for (int only_check = 0; only_check <= 1; only_check++) {
		const struct rego_options options = { .only_check = only_check };

		errors = (struct rego_errors){ .arena = errors.arena };
		assert_int_equal(rego_compile(&source, 1, &options, &policy, &errors), ERR_SYNTAX);
		assert_string_equal(errors.list.items[0].text, want);
	}
	buf_fini(&text);
	arena_free(errors.arena);
}

TEST(oversized_modules_are_rejected)
{
	assert_refused("package a", ".a", 100000, "\np := 1\n", "path has more than 500 parts");
	assert_refused("package a\np if {", "input.x;", 100000, "true}\n",
	    "body has more than 10000 expressions");
	assert_refused("package a\np := 1", "+1", 20001, "\n",
	    "max parsing recursion depth exceeded");
	assert_refused("package a\np if {", "input[_];", 500, "true}\n",
	    "more than 400 nested iterations");
	assert_refused("package a\np := [1", ",input", 65536, "]\n",
	    "rule is too large: more than 65536 locals");
}

struct shared {
	const struct rego_query *query;
	int64_t sum;
};

static void *
evaluate_often(void *arg)
{
	struct shared *shared = arg;
	struct arena *arena = arena_new();

	for (int64_t i = 0; i < 2000; i++) {
		struct rego_errors errors = { .arena = arena };
		struct rego_eval eval = { .input = value_int(i) };
		struct value v;
		int64_t n = 0;

		if (rego_eval_value(shared->query, &eval, arena, &v, &errors) == OK &&
		    value_to_int64(v, &n))
			shared->sum += n;
		arena_reset(arena);
	}
	arena_free(arena);
	return NULL;
}

TEST(threads_share_a_policy)
{
	struct rego_policy *policy = compile("package t\n"
					     "double(x) := 2 * x\n"
					     "p := sum([double(y) | some y in [input, 1]])\n");
	struct rego_query *query = prepare(policy, "data.t.p");
	struct shared shared[4];
	pthread_t threads[4];

	rego_policy_unref(policy); /* The query keeps a reference. */
	for (size_t i = 0; i < ARRAY_LEN(threads); i++) {
		shared[i] = (struct shared){ query, 0 };
		assert_int_equal(pthread_create(&threads[i], NULL, evaluate_often, &shared[i]), 0);
	}
	for (size_t i = 0; i < ARRAY_LEN(threads); i++) {
		assert_int_equal(pthread_join(threads[i], NULL), 0);
		assert_int_equal(shared[i].sum, 2 * (1999 * 1000) + 2 * 2000);
	}
	rego_query_free(query);
}

/* Other API functions */

TEST(rules_are_listed_with_locations)
{
	struct rego_policy *policy = compile("package a.b\n"
					     "test_x if true\nq[1] := 2\np[x] := 3 if x := 4\n");
	struct rego_rule_info info;

	assert_int_equal(rego_policy_n_rules(policy), 3);
	info = rego_policy_rule(policy, 0);
	assert_string_equal(info.path, "data.a.b.test_x");
	assert_string_equal(info.package, "data.a.b");
	assert_string_equal(info.name, "test_x");
	assert_string_equal(info.file, "test.rego");
	assert_int_equal(info.row, 2);
	assert_string_equal(rego_policy_rule(policy, 1).name, "q[1]");
	assert_string_equal(rego_policy_rule(policy, 2).name, "p");
	assert_true(rego_policy_has_path(policy, "data.a.b.p"));
	assert_true(rego_policy_has_path(policy, "data.a"));
	assert_false(rego_policy_has_path(policy, "data.a.c"));
	rego_policy_unref(policy);
}

TEST(base_document_at_rule_path_is_a_conflict)
{
	const struct rego_source source = { "test.rego", STR("package a.b\nq := 1\np := 2\n"),
		REGO_V1 };
	static const char *const good[] = { "{}", "{\"a\":{\"c\":1}}",
		"{\"a\":{\"b\":{\"r\":1}}}" };
	static const char *const bad[] = { "{\"a\":1}", "{\"a\":{\"b\":{\"q\":1,\"p\":2}}}" };
	struct buf out = { 0 };

	for (size_t i = 0; i < ARRAY_LEN(good) + ARRAY_LEN(bad); i++) {
		bool clashes = i >= ARRAY_LEN(good);
		struct rego_errors errors = { .arena = arena_new() };
		const struct rego_options options = {
			.data = json(errors.arena, clashes ? bad[i - ARRAY_LEN(good)] : good[i])
		};
		struct rego_policy *policy = NULL;

		assert_int_equal(rego_compile(&source, 1, &options, &policy, &errors),
		    clashes ? ERR_SYNTAX : OK);
		buf_clear(&out);
		rego_errors_format(&errors, &out);
		assert_string_equal(buf_cstr(&out),
		    !clashes ?
			"" :
			"2 errors occurred:\n"
			"test.rego:2: rego_compile_error: conflicting rule for data path a/b/q "
			"found\n"
			"test.rego:3: rego_compile_error: conflicting rule for data path a/b/p "
			"found");
		rego_policy_unref(policy);
		arena_free(errors.arena);
	}
	buf_fini(&out);
}

static void
print_and_evaluate(struct rego_query *query, struct buf *out)
{
	struct arena *arena = arena_new();
	struct rego_errors errors = { .arena = arena };
	struct value v;

	rego_query_print(query, out);
	if (rego_eval_value(query, &(struct rego_eval){ 0 }, arena, &v, &errors) != OK)
		rego_errors_format(&errors, out);
	else if (value_defined(v))
		value_to_rego(v, out);
	rego_query_free(query);
	arena_free(arena);
}

TEST(prepare_rule_matches_prepare_by_path)
{
	struct rego_policy *policy =
	    compile("package t[\"a-b\"]\n"
		    "a := 1\nb if false\nc := 1\nc := 2\nd contains 1\ne[x] := 1 if x := 2\n"
		    "f.g.h := 3\ni[1] := 2\ndefault j := 4\nk[x] := 1 if x := \"y\"\nk.z := 2");
	struct rego_errors errors = { .arena = arena_new() };

	for (size_t i = 0; i < rego_policy_n_rules(policy); i++) {
		struct buf got = { 0 }, want = { 0 };
		struct rego_query *query;

		assert_int_equal(rego_prepare_rule(policy, i, &query, &errors), OK);
		print_and_evaluate(query, &got);
		print_and_evaluate(prepare(policy, rego_policy_rule(policy, i).path), &want);
		assert_string_equal(buf_cstr(&got), buf_cstr(&want));
		buf_fini(&got);
		buf_fini(&want);
	}
	arena_free(errors.arena);
	rego_policy_unref(policy);
}

/* The names differ only in bytes that the search hint hash skips. */
TEST(rules_with_colliding_hashes_are_found)
{
	struct buf module = { 0 };

	buf_add_c(&module, "package t\n");
	for (int i = 10; i < 60; i++)
		buf_printf(&module, "same%d_in_the_middle_and_end := %d\n", i, i);
	assert_run(
	    (struct setup){ .module = buf_cstr(&module),
		.query =
		    "[data.t.same10_in_the_middle_and_end, data.t.same59_in_the_middle_and_end, "
		    "sum([data.t[sprintf(`same%d_in_the_middle_and_end`, [i])] | i := "
		    "numbers.range(0, 99)[_]])]" },
	    "[10, 59, 1725] {}");
	buf_fini(&module);
}

TEST(a_plan_prints_as_text)
{
	struct rego_policy *policy = compile("package t\n"
					     "p contains x if {\n"
					     "\tsome x in input.xs\n"
					     "\tnot q(x)\n"
					     "}\n"
					     "q(1) := true\n");
	struct buf out = { 0 };

	rego_policy_print(policy, &out);
	assert_string_equal(buf_cstr(&out),
	    "partial data.t.p args=0 locals=5\n"
	    "  begin_set -> L0\n"
	    "  block\n"
	    "    input (\"xs\") -> L1\n"
	    "    scan L1 -> L2 -> L3\n"
	    "      not\n"
	    "        call data.t.q (L3) -> L4\n"
	    "        not_false L4\n"
	    "        break 1\n"
	    "      append L3 -> L0\n"
	    "  finish L0 -> L1\n"
	    "  return L1\n"
	    "keyed data.t.p args=1 locals=6\n"
	    "  begin_set -> L1\n"
	    "  block\n"
	    "    input (\"xs\") -> L2\n"
	    "    scan L2 -> L3 -> L4\n"
	    "      equal L4 L0\n"
	    "      not\n"
	    "        call data.t.q (L0) -> L5\n"
	    "        not_false L5\n"
	    "        break 1\n"
	    "      append L0 -> L1\n"
	    "  finish L1 -> L2\n"
	    "  return L2\n"
	    "function data.t.q args=1 locals=2\n"
	    "  block\n"
	    "    equal L0 1\n"
	    "    return true\n"
	    "  return L1\n");
	buf_fini(&out);
	rego_policy_unref(policy);
}

TEST(terms_are_parsed_as_values)
{
	struct arena *arena = arena_new();
	struct rego_errors errors = { .arena = arena };
	struct value v;
	struct buf out = { 0 };

	assert_int_equal(rego_parse_value(arena, STR("{{1, 2}: [true, null], 3: set()}"), &v,
			     &errors),
	    OK);
	value_to_rego(v, &out);
	assert_string_equal(buf_cstr(&out), "{3: set(), {1, 2}: [true, null]}");
	assert_int_equal(rego_parse_value(arena, STR("[x]"), &v, &errors), ERR_SYNTAX);
	buf_fini(&out);
	arena_free(arena);
}

/* Evaluates with a time, a seed and a non-deterministic builtin cache. */
static struct value
eval_with_nondet(struct arena *arena, const struct rego_query *query, int64_t now,
    struct value nondet, struct value *ret_used)
{
	struct rego_errors errors = { .arena = arena };
	struct rego_eval eval = {
		.now_ns = now, .seed = (uint64_t)now, .nondet = nondet, .nondet_used = ret_used
	};
	struct value v;

	assert_int_equal(rego_eval_value(query, &eval, arena, &v, &errors), OK);
	return v;
}

TEST(nondet_cache_replays_results)
{
	struct arena *arena = arena_new();
	struct rego_policy *policy =
	    compile("package t\n"
		    "p := [time.now_ns(), rand.intn(\"a\", 1000000),\n"
		    "	rand.intn(\"b\", 1000000), uuid.rfc4122(\"k\")]\n");
	struct rego_query *query = prepare(policy, "data.t.p");
	struct value used = VALUE_UNDEF, again = VALUE_UNDEF, first, second;
	const struct value *rand;
	struct buf out = { 0 };

	first = eval_with_nondet(arena, query, 1, VALUE_UNDEF, &used);
	second = eval_with_nondet(arena, query, 2, VALUE_UNDEF, NULL);
	assert_false(value_eq(first, second));
	second = eval_with_nondet(arena, query, 2, used, &again);
	assert_true(value_eq(first, second));
	assert_true(value_eq(used, again));
	value_to_rego(*value_object_get_c(used, "time.now_ns"), &out);
	assert_string_equal(buf_cstr(&out), "{[]: 1}");
	rand = value_object_get_c(used, "rand.intn");
	assert_non_null(rand);
	assert_int_equal(rand->len, 2);
	buf_fini(&out);
	rego_query_free(query);
	rego_policy_unref(policy);
	arena_free(arena);
}

TEST(deterministic_query_leaves_nondet_cache_empty)
{
	struct arena *arena = arena_new();
	struct rego_policy *policy = compile(NULL);
	struct rego_query *query = prepare(policy, "1 + 1");
	struct value used = VALUE_UNDEF;

	(void)eval_with_nondet(arena, query, 1, VALUE_UNDEF, &used);
	assert_int_equal(used.tag, VALUE_OBJECT);
	assert_int_equal(used.len, 0);
	rego_query_free(query);
	rego_policy_unref(policy);
	arena_free(arena);
}
