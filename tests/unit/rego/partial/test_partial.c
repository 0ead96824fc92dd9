/* What is left of policies when a part of what they read is known. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "rego/compile/vars.h"
#include "rego/tool.h"

struct fixture {
	struct arena *arena;
	struct value data,
	    input; /* without an input that is unknown, else data.late */
	const char *roots; /* JSON */
	const char *entry;
	unsigned level;
	struct tool_unknowns how;
	struct rego_errors errors;
	struct diag diag;
};

static int
set_up(void **state)
{
	struct fixture *f = mem_zalloc(sizeof(*f));

	f->arena = arena_new();
	f->errors.arena = f->arena;
	f->roots = "[\"\"]";
	f->entry = "t";
	*state = f;
	return 0;
}

static int
tear_down(void **state)
{
	struct fixture *f = *state;

	arena_free(f->arena);
	mem_free(f);
	return 0;
}

static struct value
json(struct fixture *f, const char *text)
{
	struct value v;

	assert_int_equal(value_from_json(f->arena, str_from_c(text),
			     &json_limits_default, &v, &f->diag),
	    OK);
	return v;
}

static enum err
optimize(struct fixture *f, struct rego_source *source)
{
	static const struct rego_options options;
	const struct tool_optimize how = { .options = &options,
		.level = f->level,
		.data = f->data,
		.roots = json(f, f->roots),
		.entries = &f->entry,
		.n_entries = f->entry != NULL };

	return tool_optimize(f->arena, source, 1, &how, &f->errors, &f->diag);
}

/* The rules of a module of package t become `want`. */
static void
assert_rules(struct fixture *f, const char *rules, const char *want)
{
	struct rego_source source = { .file = "t.rego",
		.version = REGO_V1,
		.text = str_from_c(arena_printf(f->arena, "package t\n%s",
		    rules)) };

	assert_int_equal(optimize(f, &source), OK);
	assert_string_equal(source.text.p,
	    arena_printf(f->arena, "package t\n%s", want));
}

static void
what_depends_on_data_only_becomes_a_value(void **state)
{
	struct fixture *f = *state;

	f->data = json(f, "{\"users\": [{\"n\": \"ann\"}, {\"n\": \"bob\"}]}");
	assert_rules(f, "n := count(data.users)", "n := 2");
	assert_rules(f, "p contains u.n if some u in data.users",
	    "p contains \"ann\"\n\np contains \"bob\"");
	assert_rules(f, "p if data.users[_].n == input.n",
	    "p if \"ann\" = input.n\n\np if \"bob\" = input.n");
}

static void
what_may_change_stays(void **state)
{
	static const char *const rules[] = {
		"p := time.now_ns()", "p if input.x",
		"p if data.late.x", /* not in the data: it may come */
		"a := data.l\np if a == 1 with data.l as 1",
		"p if count([1]) == 3 with count as 3", "default p := 1",
		"p := 1 if data.l == 2 else := 2",
		"p contains 1 if data.l == 7", /* else it would be undefined */
	};
	struct fixture *f = *state;

	f->data = json(f, "{\"l\": 2}");
	for (size_t i = 0; i < ARRAY_LEN(rules); i++)
		assert_rules(f, rules[i], rules[i]);
	f->roots = "[\"t\"]";
	assert_rules(f, "p := data.l", "p := data.l");
}

static void
more_bodies_than_allowed_are_not_made(void **state)
{
	struct fixture *f = *state;
	struct buf list = { 0 };

	for (int i = 0; i <= PARTIAL_BODIES_MAX; i++)
		buf_printf(&list, "%s%d", i == 0 ? "{\"l\": [" : ", ", i);
	buf_add_c(&list, "]}");
	f->data = json(f, buf_cstr(&list));
	buf_fini(&list);
	assert_rules(f, "p if data.l[_] == input.x",
	    "p if data.l[_] == input.x");
	/* Those on the way do not count. */
	assert_rules(f, "p if { some x in data.l; x < 1; x == input.x }",
	    "p if 0 = input.x");
}

static void
an_edit_that_does_not_compile_is_left_out(void **state)
{
	struct fixture *f = *state;

	f->data = json(f, "{\"s\": \"text\", \"n\": 1}");
	/* A text is no number, which the checker sees now. */
	assert_rules(f, "p := input.x + data.s\n\nq := input.x + data.n",
	    "p := input.x + data.s\n\nq := plus(input.x, 1)");
}

static void
an_entry_point_is_needed(void **state)
{
	struct fixture *f = *state;
	struct rego_source source = { .file = "t.rego",
		.version = REGO_V1,
		.text = STR("package t\n\np := 1") };

	f->entry = "t/q";
	assert_int_equal(optimize(f, &source), ERR_REFUSED);
	assert_string_equal(f->diag.text, "undefined entrypoint data.t.q");
	f->entry = NULL;
	f->diag = (struct diag){ 0 };
	assert_int_equal(optimize(f, &source), ERR_REFUSED);
	source.text =
	    STR("package t\n\n# METADATA\n# entrypoint: true\np := 1");
	assert_int_equal(optimize(f, &source), OK);
}

/* What is left of a query over the module, whose package is t. */
static enum err
find_rest(struct fixture *f, const char *rules, const char *query,
    struct tool_rest *ret)
{
	static const struct rego_options options = { .partial_query = true };
	static const char *const late = "data.late";
	const struct rego_source source = { .file = "t.rego",
		.version = REGO_V1,
		.text = str_from_c(arena_printf(f->arena, "package t\n%s",
		    rules)) };
	const struct rego_eval eval = { .data = f->data, .input = f->input };
	struct rego_policy *policy;
	struct rego_query *prepared;
	enum err e;

	f->how.refs = value_defined(f->input) ? &late : NULL;
	f->how.n_refs = 1;
	assert_int_equal(rego_compile(&source, 1, &options, &policy, &f->errors), OK);
	assert_int_equal(rego_prepare(policy, str_from_c(query), &options, &prepared,
	    &f->errors), OK);
	e = tool_rest(prepared, &f->how, &eval, f->arena, ret, &f->errors);
	rego_query_free(prepared);
	rego_policy_unref(policy);
	return e;
}

/* In `want` the variables that were made are _a, _b... as they come, queries are parted by
 * ` | `, and modules have a rule a line. */
static void
assert_rest(struct fixture *f, const char *rules, const char *query,
    const char *want)
{
	struct tool_rest rest;
	struct buf all = { 0 }, out = { 0 };
	struct var_set made = { 0 };

	assert_int_equal(find_rest(f, rules, query, &rest), OK);
	for (size_t i = 0; i < rest.queries.list.n; i++)
		buf_printf(&all, "%s" STR_FMT, i > 0 ? " | " : "",
		    STR_ARG(rest.queries.list.items[i].text.len > 0 ?
			rest.queries.list.items[i].text : STR("true")));
	for (size_t i = 0; i < rest.modules.list.n; i++)
		buf_printf(&all, "\n" STR_FMT, STR_ARG(rest.modules.list.items[i].text));
	for (const char *at = buf_cstr(&all); *at != '\0'; at++) {
		if (strncmp(at, "__local", 7) == 0) {
			struct str name = str_from(at, (size_t)(strstr(at + 2, "__") - at));
			const struct var_entry *e = var_set_add(f->arena, &made, name);

			buf_printf(&out, "_%c", (char)('a' + (e - made.entries)));
			at += name.len + 1;
		} else if (*at != '\n' || (at[1] != '\n' && at[1] != '\0')) {
			buf_add_byte(&out, *at);
		}
	}
	assert_string_equal(buf_cstr(&out), want);
	buf_fini(&all);
	buf_fini(&out);
}

static void
a_query_is_left_as_conditions_on_the_unknown(void **state)
{
	struct fixture *f = *state;
	const char *rules = "default p := false\n"
			    "p if input.u == data.l[_]\np if input.admin";

	f->data = json(f, "{\"l\": [1, 2]}");
	assert_rest(f, rules, "data.t.p == true",
	    "input.u = 1 | input.u = 2 | input.admin");
	assert_rest(f, rules, "1 < 2", "true");
	assert_rest(f, rules, "data.l[_] > 2", "");
	assert_rest(f, "f(x) := x + 1", "y = data.t.f(input.x)", "y = input.x + 1");
	assert_rest(f, "", "input.a = \"\\u0001\\u0007\\\\x\\udb40\\udc01\"",
	    "input.a = \"\\u0001\\u0007\\\\x\xf3\xa0\x80\x81\"");
	assert_rest(f, "", "x := data.l[0]; y := input.y", "y = input.y\nx = 1");
}

static void
what_a_with_replaces_is_known_outside_of_it(void **state)
{
	struct fixture *f = *state;
	const char *rules = "p if input.u == 1\nq if p with input.u as 2\n"
			    "r if { data.late.x; p }\ns if { data.late.x; q }";

	f->input = json(f, "{\"u\": 1}");
	assert_rest(f, rules, "data.t.r", "data.late.x");
	assert_rest(f, rules, "data.t.s", "");
	/* Nor does one count that the query does not come to. */
	assert_rest(f, "default p := 0\np := input.u if data.late.x\n"
	    "test_p if p with input as {}", "data.t.p",
	    "data.partial.t.p\npackage partial.t\ndefault p := 0\np := 1 if data.late.x");
	f->input = VALUE_UNDEF;
	assert_rest(f, rules, "data.t.q",
	    "data.partial.t.p with input.u as 2\npackage partial.t\np if input.u = 1");
	f->data = json(f, "{\"n\": 1}");
	assert_rest(f, "p if input.a == data.n", "data.t.p with data.n as 2",
	    "data.partial.t.p with data.n as 2\npackage partial.t\np if input.a = data.n");
}

static void
a_term_does_not_go_where_it_says_something_else(void **state)
{
	struct fixture *f = *state;

	assert_rest(f, "p if { a := input.a; a > 0\n"
	    "[1 | a == 2 with input.a as 2] }", "data.t.p",
	    "_a = input.a\n_a > 0\n[1 | _a = 2 with input.a as 2]");
	assert_rest(f, "p if { object = input.a; object.get(object, \"k\", 0) }",
	    "data.t.p", "object.get(input.a, \"k\", 0)");
	assert_rest(f, "p if { x := input.l[i]; x < i + 1 }", "data.t.p",
	    "_a = input.l[_b]\n_a < _b + 1");
	f->data = json(f, "{\"low\": -5}");
	assert_rest(f, "p if { low := data.low; input.n > 0; low < input.t }",
	    "data.t.p", "input.n > 0\n(-5) < input.t");
	assert_rules(f, "p if { low := data.low; input.n > 0; low < input.t }",
	    "p if {\n\tinput.n > 0;\n\t-5 < input.t\n}");
}

static void
known_data_is_written_out_where_an_unknown_chooses(void **state)
{
	struct fixture *f = *state;

	f->data = json(f, "{\"l\": {\"a\": 1, \"b\": 2}, \"z\": [1, 1.0, 1]}");
	assert_rest(f, "p if data.l[input.k] > 1", "data.t.p", "input.k = \"b\"");
	assert_rest(f, "p if { some x in data.z; input.a = json.marshal(x) }",
	    "data.t.p", "input.a = \"1\" | input.a = \"1.0\"");
	assert_rest(f, "", "x = [1 | data.l[input.k]; not data.none]",
	    "x = [1 | _a = input.k; {\"a\": 1, \"b\": 2}[_a]; "
	    "not data.partial.__nothing__]");
}

static void
collections_are_taken_apart(void **state)
{
	struct fixture *f = *state;

	assert_rest(f, "", "[input.a, 2] = [1, x]", "input.a = 1\nx = 2");
	assert_rest(f, "", "[input.a, 2] = [1, 3]", "");
	assert_rest(f, "p if { k := \"a\"; o := {\"a\": input.a, k: 1}; o.a == 2 }",
	    "data.t.p", "");
	assert_rest(f, "p := {\"a\": input.a, \"b\": 1}", "data.t.p.a > 1", "input.a > 1");
	assert_rest(f, "p := [input.a, 2]", "data.t.p[i] = 1", "input.a = 1\ni = 0");
}

static void
rules_of_all_kinds_are_taken_in(void **state)
{
	struct fixture *f = *state;

	assert_rest(f, "p := 1 if input.a\np := 2 if input.b", "x = data.t.p",
	    "input.a\nx = 1 | input.b\nx = 2");
	assert_rest(f, "default p := 0\np := 1 if input.a\np := 2 if input.b",
	    "data.t.p = 2", "input.b");
	assert_rest(f, "p[k] := 1 if input[k]\np.a := 1 if input.b", "data.t.p.a",
	    "input.a | input.b");
	assert_rest(f, "p[k].s contains input.v if k := input.k", "data.t.p.a.s[3]",
	    "\"a\" = input.k\n3 = input.v");
	assert_rest(f, "a if input.a\nb if input.b\nf(_) := 1", "data.t[x]",
	    "input.a\nx = \"a\" | input.b\nx = \"b\"");
}

static void
what_is_denied_is_left_as_its_opposite(void **state)
{
	struct fixture *f = *state;

	assert_rest(f, "default p := false\np if input.a = 1\np if input.b",
	    "not data.t.p", "not input.a = 1\nnot input.b");
	assert_rest(f, "p if { input.a = 1; not input.b = 2 }", "not data.t.p",
	    "not input.a = 1 | input.b = 2");
	assert_rest(f, "", "not input.a = data.none", "true");
	/* This one is true without an a, and its condition denied is not. */
	assert_rest(f, "p if startswith(input.a, \"x\")", "not data.t.p",
	    "not data.partial.t.p\npackage partial.t\np if startswith(input.a, \"x\")");
	assert_rest(f, "import future.keywords.not\n"
	    "p if { a := input.a; not { input.l[_] > a } }", "data.t.p",
	    "_a = input.a\nnot data.partial.__not0__(_a)\n"
	    "package partial\n__not0__(_b) if input.l[_] > _b");
	assert_rest(f, "import future.keywords.or\nimport future.keywords.and\n"
	    "p if input.a > 1 or input.b and input.c", "data.t.p",
	    "input.a > 1 | input.b\ninput.c");
}

static void
every_has_a_body_for_each_that_is_known(void **state)
{
	struct fixture *f = *state;

	assert_rest(f, "p if every k, v in {\"a\": 1, \"b\": 2} { input[k] > v }",
	    "data.t.p", "input.a > 1\ninput.b > 2");
	assert_rest(f, "p if every v in [] { input.a > v }", "data.t.p", "true");
	assert_rest(f, "p if every v in [1, 2] { v > 1; input.a }", "data.t.p", "");
	f->data = json(f, "{\"n\": 1}");
	assert_rest(f, "p if every v in data.n { input.a > v }", "data.t.p", "");
}

static void
what_needs_all_of_a_rule_names_it(void **state)
{
	struct fixture *f = *state;

	assert_rest(f, "default p := true\np if input.a = 1", "data.t.p",
	    "data.partial.t.p\npackage partial.t\ndefault p := true\np if input.a = 1");
	/* A set that nothing can be in is empty. */
	assert_rest(f, "s contains 1 if { 1 > 2; input.a }", "count(data.t.s) > input.n",
	    "count(data.partial.t.s) > input.n\npackage partial.t\n"
	    "s contains _a if _a = data.partial.__nothing__");
	f->data = json(f, "{\"n\": 5}");
	assert_rest(f, "p := 1 if input.a else := 2 if data.n < 0 else := data.n",
	    "data.t.p > 1",
	    "data.partial.t.p > 1\npackage partial.t\np := 1 if input.a\nelse := 5");
	assert_rest(f, "p[k] if some k in input.l\np.a if input.a", "not data.t.p.a",
	    "not data.partial.t.p.a\npackage partial.t\n"
	    "p[_a] if _a = input.l[_b]\np[\"a\"] if input.a");
}

static void
documents_stay_named_where_that_is_asked_for(void **state)
{
	static const char *const n = "data.n";
	struct fixture *f = *state;
	const char *rules = "p if input.a > data.n";

	f->data = json(f, "{\"n\": 5}");
	f->how.shallow = true;
	assert_rest(f, rules, "data.t.p",
	    "data.partial.t.p\npackage partial.t\np if input.a > 5");
	f->how = (struct tool_unknowns){ .whole = &n, .n_whole = 1 };
	assert_rest(f, rules, "data.t.p", "input.a > data.n");
}

static void
known_input_comes_along_where_it_cannot_be_put_in(void **state)
{
	struct fixture *f = *state;

	f->input = json(f, "{\"u\": 1}");
	assert_rest(f, "default p := 0\np := 1 if { data.late.x; not input.u }\n"
	    "q if p with input.u as false", "data.t.p; data.t.q",
	    "data.partial.t.p with input as {\"u\": 1}\n"
	    "data.partial.t.p with input as {\"u\": 1} with input.u as false\n"
	    "package partial.t\ndefault p := 0\n"
	    "p := 1 if {\n\tdata.late.x\n\tnot input.u\n}");
}

static void
what_the_type_checker_would_refuse_is_not_left(void **state)
{
	struct fixture *f = *state;

	f->data = json(f, "{\"n\": 7}");
	assert_rest(f, "p if input.a\np if startswith(input.b, data.n)", "data.t.p",
	    "input.a");
	assert_rest(f, "p if not startswith(input.b, data.n)", "data.t.p", "_a = input.b");
	assert_rest(f, "p if { n := data.n; [1 | startswith(input.b, n)] }", "data.t.p",
	    "[1 | _a = input.b; startswith(_a, object.get({\"\": 7}, \"\", null))]");
}

static void
no_rule_hides_a_builtin_of_a_body_that_is_taken_in(void **state)
{
	static const struct rego_options options;
	struct fixture *f = *state;
	const char *own = "package t\np if data.u.q\nstartswith(_, _) := true";
	struct rego_source sources[] = { { "t.rego", str_from_c(own), REGO_V1 },
		{ "u.rego", STR("package u\nq if startswith(input.a, \"a\")"), REGO_V1 } };
	const struct tool_optimize how = { .options = &options, .level = 2,
		.entries = &f->entry, .n_entries = 1 };

	assert_int_equal(tool_optimize(f->arena, sources, 2, &how, &f->errors, &f->diag),
	    OK);
	assert_string_equal(sources[0].text.p, own);
	assert_rest(f, "default max := 0\nmax := input.a", "data.t.max > 1",
	    "data.partial.t.max > 1\npackage partial\n"
	    "default t[\"max\"] := 0\nt[\"max\"] := input.a");
}

static void
an_error_of_what_is_known_is_the_answer(void **state)
{
	struct fixture *f = *state;
	struct tool_rest rest;

	assert_int_equal(find_rest(f, "p := x if some x in [1, 2]",
	    "input.a = data.t.p", &rest), ERR_EVAL);
	assert_int_equal(f->errors.list.items[0].code, REGO_EVAL_CONFLICT);
}

/* In `format`, # is the number of a line, and + that of the next. */
static const char *
lines(struct fixture *f, const char *before, const char *format, int n,
    const char *behind)
{
	struct buf text = { 0 };
	const char *ret;

	buf_add_c(&text, before);
	for (int i = 0; i < n; i++)
		for (const char *at = format; *at != '\0'; at++)
			if (*at == '#' || *at == '+')
				buf_printf(&text, "%d", i + (*at == '+'));
			else
				buf_add_byte(&text, *at);
	buf_add_c(&text, behind);
	ret = arena_strdup(f->arena, buf_cstr(&text));
	buf_fini(&text);
	return ret;
}

static void
what_doubles_with_each_line_has_bounds(void **state)
{
	struct fixture *f = *state;
	struct tool_rest rest;

	assert_int_equal(find_rest(f, lines(f, "p if {\nx0 := input.a\n",
	    "x+ := input.b[x#][x#]\n", 40, "x40 }"), "data.t.p", &rest), OK);
	assert_in_range(rest.queries.list.items[0].text.len, 1000, 10000);
	assert_int_equal(find_rest(f, lines(f, "", "p# if { p+; p+ }\n", 40,
	    "p40 if input.a"), "data.t.p0", &rest), OK);
	assert_int_equal(rest.modules.list.n, 1);
	assert_int_equal(find_rest(f, "p if { some n in numbers.range(0, 10000)\n"
	    "input.a = n }", "data.t.p", &rest), OK);
	assert_true(rest.crowded);
	assert_int_equal(find_rest(f, lines(f, "p if {\nx0 := input.a\n",
	    "x+ := [x#, x#]\n", 40, "x40 = input.b }"), "data.t.p", &rest), OK);
	assert_int_equal(find_rest(f, lines(f, "x0 := [1]\n", "x+ := [x#, x#]\n", 30, ""),
	    "input.a = data.t.x30", &rest), ERR_LIMIT);
}

static void
at_the_second_level_rules_take_in_what_cannot_conflict(void **state)
{
	struct fixture *f = *state;

	f->level = 2;
	f->data = json(f, "{\"l\": {\"a\": 1, \"b\": 2}}");
	assert_rules(f, "p if data.l[input.k] > 1", "p if input.k = \"b\"");
	assert_rules(f, "p if q\nq if input.a", "p if input.a\nq if input.a");
	assert_rules(f, "p if q\nq := 1 if input.a\nq := 2 if input.b",
	    "p if q\nq := 1 if input.a\nq := 2 if input.b");
}

int
main(void)
{
#define T(test) cmocka_unit_test_setup_teardown(test, set_up, tear_down)
	const struct CMUnitTest tests[] = {
		T(what_depends_on_data_only_becomes_a_value),
		T(what_may_change_stays),
		T(more_bodies_than_allowed_are_not_made),
		T(an_edit_that_does_not_compile_is_left_out),
		T(an_entry_point_is_needed),
		T(a_query_is_left_as_conditions_on_the_unknown),
		T(what_a_with_replaces_is_known_outside_of_it),
		T(a_term_does_not_go_where_it_says_something_else),
		T(known_data_is_written_out_where_an_unknown_chooses),
		T(collections_are_taken_apart),
		T(rules_of_all_kinds_are_taken_in),
		T(what_is_denied_is_left_as_its_opposite),
		T(every_has_a_body_for_each_that_is_known),
		T(what_needs_all_of_a_rule_names_it),
		T(documents_stay_named_where_that_is_asked_for),
		T(known_input_comes_along_where_it_cannot_be_put_in),
		T(what_the_type_checker_would_refuse_is_not_left),
		T(no_rule_hides_a_builtin_of_a_body_that_is_taken_in),
		T(an_error_of_what_is_known_is_the_answer),
		T(what_doubles_with_each_line_has_bounds),
		T(at_the_second_level_rules_take_in_what_cannot_conflict),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
