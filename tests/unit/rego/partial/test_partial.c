/* Tests partial evaluation: residual queries, support modules and rule optimization. */
#include "rego/compile/var_set.h"
#include "rego/tool.h"
#include "unit/harness.h"

struct fixture {
	struct arena *arena;
	struct value data,
	    input; /* The unknown is `input` if that is undefined, or else data.late. */
	const char *roots; /* JSON. */
	const char *entry;
	unsigned level;
	struct tool_unknowns tool_options;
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

TEST_FIXTURE(set_up, tear_down);

static struct value
json(struct fixture *f, const char *text)
{
	struct value v;

	assert_int_equal(value_from_json(f->arena, str_from_c(text), &json_limits_default, &v,
			     &f->diag),
	    OK);
	return v;
}

static enum err
optimize(struct fixture *f, struct rego_source *source)
{
	static const struct rego_options options;
	const struct tool_optimize_options tool_options = { .options = &options,
		.level = f->level,
		.data = f->data,
		.roots = json(f, f->roots),
		.entries = &f->entry,
		.n_entries = f->entry != NULL };

	return tool_optimize(f->arena, source, 1, &tool_options, &f->errors, &f->diag);
}

/* Asserts that optimization rewrites the rules of package t to `want`. */
static void
assert_rules(struct fixture *f, const char *rules, const char *want)
{
	struct rego_source source = { .file = "t.rego",
		.version = REGO_V1,
		.text = str_from_c(arena_printf(f->arena, "package t\n%s", rules)) };

	assert_int_equal(optimize(f, &source), OK);
	assert_string_equal(source.text.p, arena_printf(f->arena, "package t\n%s", want));
}

TEST(data_only_expressions_are_folded)
{
	struct fixture *f = *state;

	f->data = json(f, "{\"users\": [{\"n\": \"ann\"}, {\"n\": \"bob\"}]}");
	assert_rules(f, "n := count(data.users)", "n := 2");
	assert_rules(f, "p contains lower(u.n) if some u in data.users",
	    "p contains \"ann\"\n\np contains \"bob\"");
	assert_rules(f, "p if data.users[_].n == input.n",
	    "p if \"ann\" = input.n\n\np if \"bob\" = input.n");
}

TEST(varying_expressions_are_kept)
{
	static const char *const rules[] = {
		"p := time.now_ns()",
		"p if input.x",
		"p if data.late.x", /* Missing data may be loaded later. */
		"a := data.l\np if a == 1 with data.l as 1",
		"p if count([1]) == 3 with count as 3",
		"default p := 1",
		"p := 1 if data.l == 2 else := 2",
		"p contains 1 if data.l == 7", /* Removing it would make p undefined. */
	};
	struct fixture *f = *state;

	f->data = json(f, "{\"l\": 2}");
	for (size_t i = 0; i < ARRAY_LEN(rules); i++)
		assert_rules(f, rules[i], rules[i]);
	f->roots = "[\"t\"]";
	assert_rules(f, "p := data.l", "p := data.l");
}

TEST(rule_is_kept_above_body_limit)
{
	struct fixture *f = *state;
	struct buf list = { 0 };

	for (int i = 0; i <= PARTIAL_BODIES_MAX; i++)
		buf_printf(&list, "%s%d", i == 0 ? "{\"l\": [" : ", ", i);
	buf_add_c(&list, "]}");
	f->data = json(f, buf_cstr(&list));
	buf_fini(&list);
	assert_rules(f, "p if data.l[_] == input.x", "p if data.l[_] == input.x");
	/* Intermediate branches do not count. */
	assert_rules(f, "p if { some x in data.l; x < 1; x == input.x }", "p if 0 = input.x");
}

TEST(an_edit_that_does_not_compile_is_left_out)
{
	struct fixture *f = *state;

	f->data = json(f, "{\"s\": \"text\", \"n\": 1}");
	/* With the string substituted, the rule would fail type checking. */
	assert_rules(f, "p := input.x + data.s\n\nq := input.x + data.n",
	    "p := input.x + data.s\n\nq := plus(input.x, 1)");
}

TEST(an_entry_point_is_needed)
{
	struct fixture *f = *state;
	struct rego_source source = {
		.file = "t.rego", .version = REGO_V1, .text = STR("package t\n\np := 1")
	};

	f->entry = "t/q";
	assert_int_equal(optimize(f, &source), ERR_REFUSED);
	assert_string_equal(f->diag.text, "undefined entrypoint data.t.q");
	f->entry = NULL;
	f->diag = (struct diag){ 0 };
	assert_int_equal(optimize(f, &source), ERR_REFUSED);
	source.text = STR("package t\n\n# METADATA\n# entrypoint: true\np := 1");
	assert_int_equal(optimize(f, &source), OK);
}

/* Partially evaluates a query against the rules of package t. */
static enum err
partial_eval(struct fixture *f, const char *rules, const char *query, struct tool_residual *ret)
{
	static const struct rego_options options = { .partial_query = true };
	static const char *const late = "data.late";
	const struct rego_source source = { .file = "t.rego",
		.version = REGO_V1,
		.text = str_from_c(arena_printf(f->arena, "package t\n%s", rules)) };
	const struct rego_eval eval = { .data = f->data, .input = f->input };
	struct rego_policy *policy;
	struct rego_query *prepared;
	enum err e;

	f->tool_options.refs = value_defined(f->input) ? &late : NULL;
	f->tool_options.n_refs = 1;
	assert_int_equal(rego_compile(&source, 1, &options, &policy, &f->errors), OK);
	assert_int_equal(rego_prepare(policy, str_from_c(query), &options, &prepared, &f->errors),
	    OK);
	e = tool_partial_eval(prepared, &f->tool_options, &eval, f->arena, ret, &f->errors);
	rego_query_free(prepared);
	rego_policy_unref(policy);
	return e;
}

/* Asserts the residual of a query. In `want`, generated variables are _a, _b,
 * ... in order, queries are separated by ` | `, and modules have one rule per
 * line. */
static void
assert_residual(struct fixture *f, const char *rules, const char *query, const char *want)
{
	struct tool_residual rest;
	struct buf all = { 0 }, out = { 0 };
	struct var_set generated = { 0 };

	assert_int_equal(partial_eval(f, rules, query, &rest), OK);
	for (size_t i = 0; i < rest.queries.list.n; i++)
		buf_printf(&all, "%s" STR_FMT, i > 0 ? " | " : "",
		    STR_ARG(rest.queries.list.items[i].text.len > 0 ?
			    rest.queries.list.items[i].text :
			    STR("true")));
	for (size_t i = 0; i < rest.modules.list.n; i++)
		buf_printf(&all, "\n" STR_FMT, STR_ARG(rest.modules.list.items[i].text));
	for (const char *at = buf_cstr(&all); *at != '\0'; at++) {
		if (strncmp(at, "__local", 7) == 0) {
			struct str name = str_from(at, (size_t)(strstr(at + 2, "__") - at));
			const struct var_entry *e = var_set_add(f->arena, &generated, name);

			buf_printf(&out, "_%c", (char)('a' + (e - generated.entries)));
			at += name.len + 1;
		} else if (*at != '\n' || (at[1] != '\n' && at[1] != '\0')) {
			buf_add_byte(&out, *at);
		}
	}
	assert_string_equal(buf_cstr(&out), want);
	buf_fini(&all);
	buf_fini(&out);
}

TEST(residual_is_conditions_on_unknowns)
{
	struct fixture *f = *state;
	const char *rules = "default p := false\n"
			    "p if input.u == data.l[_]\np if input.admin";

	f->data = json(f, "{\"l\": [1, 2]}");
	assert_residual(f, rules, "data.t.p == true", "input.u = 1 | input.u = 2 | input.admin");
	assert_residual(f, rules, "1 < 2", "true");
	assert_residual(f, rules, "data.l[_] > 2", "");
	assert_residual(f, "f(x) := x + 1", "y = data.t.f(input.x)", "y = input.x + 1");
	assert_residual(f, "", "input.a = \"\\u0001\\u0007\\\\x\\udb40\\udc01\"",
	    "input.a = \"\\u0001\\u0007\\\\x\xf3\xa0\x80\x81\"");
	assert_residual(f, "", "x := data.l[0]; y := input.y", "y = input.y\nx = 1");
}

TEST(with_target_is_known_outside_its_scope)
{
	struct fixture *f = *state;
	const char *rules = "p if input.u == 1\nq if p with input.u as 2\n"
			    "r if { data.late.x; p }\ns if { data.late.x; q }";

	f->input = json(f, "{\"u\": 1}");
	assert_residual(f, rules, "data.t.r", "data.late.x");
	assert_residual(f, rules, "data.t.s", "");
	/* A `with` that the query cannot reach has no effect either. */
	assert_residual(f,
	    "default p := 0\np := input.u if data.late.x\n"
	    "test_p if p with input as {}",
	    "data.t.p",
	    "data.partial.t.p\npackage partial.t\ndefault p := 0\np := 1 if data.late.x");
	f->input = VALUE_UNDEF;
	assert_residual(f, rules, "data.t.q",
	    "data.partial.t.p with input.u as 2\npackage partial.t\np if input.u = 1");
	f->data = json(f, "{\"n\": 1}");
	assert_residual(f, "p if input.a == data.n", "data.t.p with data.n as 2",
	    "data.partial.t.p with data.n as 2\npackage partial.t\np if input.a = data.n");
}

TEST(copy_propagation_preserves_meaning)
{
	struct fixture *f = *state;

	assert_residual(f,
	    "p if { a := input.a; a > 0\n"
	    "[1 | a == 2 with input.a as 2] }",
	    "data.t.p", "_a = input.a\n_a > 0\n[1 | _a = 2 with input.a as 2]");
	assert_residual(f, "p if { object = input.a; object.get(object, \"k\", 0) }", "data.t.p",
	    "object.get(input.a, \"k\", 0)");
	assert_residual(f, "p if { x := input.l[i]; x < i + 1 }", "data.t.p",
	    "_a = input.l[_b]\n_a < _b + 1");
	f->data = json(f, "{\"low\": -5}");
	assert_residual(f, "p if { low := data.low; input.n > 0; low < input.t }", "data.t.p",
	    "input.n > 0\n(-5) < input.t");
	assert_rules(f, "p if { low := data.low; input.n > 0; low < input.t }",
	    "p if {\n\tinput.n > 0;\n\t-5 < input.t\n}");
}

TEST(known_data_is_enumerated_for_unknown_key)
{
	struct fixture *f = *state;

	f->data = json(f, "{\"l\": {\"a\": 1, \"b\": 2}, \"z\": [1, 1.0, 1]}");
	assert_residual(f, "p if data.l[input.k] > 1", "data.t.p", "input.k = \"b\"");
	assert_residual(f, "p if { some x in data.z; input.a = json.marshal(x) }", "data.t.p",
	    "input.a = \"1\" | input.a = \"1.0\"");
	assert_residual(f, "", "x = [1 | data.l[input.k]; not data.none]",
	    "x = [1 | _a = input.k; {\"a\": 1, \"b\": 2}[_a]; not data.partial.__nothing__]");
}

TEST(collections_are_decomposed)
{
	struct fixture *f = *state;

	assert_residual(f, "", "[input.a, 2] = [1, x]", "input.a = 1\nx = 2");
	assert_residual(f, "", "[input.a, 2] = [1, 3]", "");
	assert_residual(f, "p if { k := \"a\"; o := {\"a\": input.a, k: 1}; o.a == 2 }", "data.t.p",
	    "");
	assert_residual(f, "p := {\"a\": input.a, \"b\": 1}", "data.t.p.a > 1", "input.a > 1");
	assert_residual(f, "p := [input.a, 2]", "data.t.p[i] = 1", "input.a = 1\ni = 0");
}

TEST(all_rule_kinds_are_inlined)
{
	struct fixture *f = *state;

	assert_residual(f, "p := 1 if input.a\np := 2 if input.b", "x = data.t.p",
	    "input.a\nx = 1 | input.b\nx = 2");
	assert_residual(f, "default p := 0\np := 1 if input.a\np := 2 if input.b", "data.t.p = 2",
	    "input.b");
	assert_residual(f, "p[k] := 1 if input[k]\np.a := 1 if input.b", "data.t.p.a",
	    "input.a | input.b");
	assert_residual(f, "p[k].s contains input.v if k := input.k", "data.t.p.a.s[3]",
	    "\"a\" = input.k\n3 = input.v");
	assert_residual(f, "a if input.a\nb if input.b\nf(_) := 1", "data.t[x]",
	    "input.a\nx = \"a\" | input.b\nx = \"b\"");
}

TEST(negation_is_distributed)
{
	struct fixture *f = *state;

	assert_residual(f, "default p := false\np if input.a = 1\np if input.b", "not data.t.p",
	    "not input.a = 1\nnot input.b");
	assert_residual(f, "p if { input.a = 1; not input.b = 2 }", "not data.t.p",
	    "not input.a = 1 | input.b = 2");
	assert_residual(f, "", "not input.a = data.none", "true");
	/* Without input.a, `not p` holds but the negated condition does not. */
	assert_residual(f, "p if startswith(input.a, \"x\")", "not data.t.p",
	    "not data.partial.t.p\npackage partial.t\np if startswith(input.a, \"x\")");
	assert_residual(f,
	    "import future.keywords.not\n"
	    "p if { a := input.a; not { input.l[_] > a } }",
	    "data.t.p",
	    "_a = input.a\nnot data.partial.__not0__(_a)\n"
	    "package partial\n__not0__(_b) if input.l[_] > _b");
	assert_residual(f,
	    "import future.keywords.or\nimport future.keywords.and\n"
	    "p if input.a > 1 or input.b and input.c",
	    "data.t.p", "input.a > 1 | input.b\ninput.c");
}

TEST(every_is_unrolled_over_known_domain)
{
	struct fixture *f = *state;

	assert_residual(f, "p if every k, v in {\"a\": 1, \"b\": 2} { input[k] > v }", "data.t.p",
	    "input.a > 1\ninput.b > 2");
	assert_residual(f, "p if every v in [] { input.a > v }", "data.t.p", "true");
	assert_residual(f, "p if every v in [1, 2] { v > 1; input.a }", "data.t.p", "");
	f->data = json(f, "{\"n\": 1}");
	assert_residual(f, "p if every v in data.n { input.a > v }", "data.t.p", "");
}

TEST(whole_rule_use_generates_support_module)
{
	struct fixture *f = *state;

	assert_residual(f, "default p := true\np if input.a = 1", "data.t.p",
	    "data.partial.t.p\npackage partial.t\ndefault p := true\np if input.a = 1");
	/* A set without members is empty, not undefined. */
	assert_residual(f, "s contains 1 if { 1 > 2; input.a }", "count(data.t.s) > input.n",
	    "count(data.partial.t.s) > input.n\npackage partial.t\n"
	    "s contains _a if _a = data.partial.__nothing__");
	f->data = json(f, "{\"n\": 5}");
	assert_residual(f, "p := 1 if input.a else := 2 if data.n < 0 else := data.n",
	    "data.t.p > 1",
	    "data.partial.t.p > 1\npackage partial.t\np := 1 if input.a\nelse := 5");
	assert_residual(f, "p[k] if some k in input.l\np.a if input.a", "not data.t.p.a",
	    "not data.partial.t.p.a\npackage partial.t\n"
	    "p[_a] if _a = input.l[_b]\np[\"a\"] if input.a");
}

TEST(inlining_can_be_disabled)
{
	static const char *const n = "data.n";
	struct fixture *f = *state;
	const char *rules = "p if input.a > data.n";

	f->data = json(f, "{\"n\": 5}");
	f->tool_options.shallow = true;
	assert_residual(f, rules, "data.t.p",
	    "data.partial.t.p\npackage partial.t\np if input.a > 5");
	f->tool_options = (struct tool_unknowns){ .no_inline = &n, .n_no_inline = 1 };
	assert_residual(f, rules, "data.t.p", "input.a > data.n");
}

TEST(known_input_is_attached_if_not_substitutable)
{
	struct fixture *f = *state;

	f->input = json(f, "{\"u\": 1}");
	assert_residual(f,
	    "default p := 0\np := 1 if { data.late.x; not input.u }\n"
	    "q if p with input.u as false",
	    "data.t.p; data.t.q",
	    "data.partial.t.p with input as {\"u\": 1}\n"
	    "data.partial.t.p with input as {\"u\": 1} with input.u as false\n"
	    "package partial.t\ndefault p := 0\n"
	    "p := 1 if {\n\tdata.late.x\n\tnot input.u\n}");
}

TEST(residual_passes_type_checking)
{
	struct fixture *f = *state;

	f->data = json(f, "{\"n\": 7}");
	assert_residual(f, "p if input.a\np if startswith(input.b, data.n)", "data.t.p", "input.a");
	assert_residual(f, "p if not startswith(input.b, data.n)", "data.t.p", "_a = input.b");
	assert_residual(f, "p if { n := data.n; [1 | startswith(input.b, n)] }", "data.t.p",
	    "[1 | _a = input.b; startswith(_a, object.get({\"\": 7}, \"\", null))]");
}

TEST(rules_do_not_shadow_inlined_builtins)
{
	static const struct rego_options options;
	struct fixture *f = *state;
	const char *own = "package t\np if data.u.q\nstartswith(_, _) := true";
	struct rego_source sources[] = { { "t.rego", str_from_c(own), REGO_V1 },
		{ "u.rego", STR("package u\nq if startswith(input.a, \"a\")"), REGO_V1 } };
	const struct tool_optimize_options tool_options = {
		.options = &options, .level = 2, .entries = &f->entry, .n_entries = 1
	};

	assert_int_equal(tool_optimize(f->arena, sources, 2, &tool_options, &f->errors, &f->diag),
	    OK);
	assert_string_equal(sources[0].text.p, own);
	assert_residual(f, "default max := 0\nmax := input.a", "data.t.max > 1",
	    "data.partial.t.max > 1\npackage partial\n"
	    "default t[\"max\"] := 0\nt[\"max\"] := input.a");
}

TEST(error_in_known_expression_is_returned)
{
	struct fixture *f = *state;
	struct tool_residual rest;

	assert_int_equal(partial_eval(f, "p := x if some x in [1, 2]", "input.a = data.t.p", &rest),
	    ERR_EVAL);
	assert_int_equal(f->errors.list.items[0].code, REGO_EVAL_CONFLICT);
}

/* Repeats `format` n times, with # as the line number and + as the next one. */
static const char *
lines(struct fixture *f, const char *before, const char *format, int n, const char *after)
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
	buf_add_c(&text, after);
	ret = arena_strdup(f->arena, buf_cstr(&text));
	buf_fini(&text);
	return ret;
}

TEST(exponential_growth_is_bounded)
{
	struct fixture *f = *state;
	struct tool_residual rest;

	assert_int_equal(partial_eval(f,
			     lines(f, "p if {\nx0 := input.a\n", "x+ := input.b[x#][x#]\n", 40,
				 "x40 }"),
			     "data.t.p", &rest),
	    OK);
	assert_in_range(rest.queries.list.items[0].text.len, 1000, 10000);
	assert_int_equal(partial_eval(f, lines(f, "", "p# if { p+; p+ }\n", 40, "p40 if input.a"),
			     "data.t.p0", &rest),
	    OK);
	assert_int_equal(rest.modules.list.n, 1);
	assert_int_equal(partial_eval(f,
			     "p if { some n in numbers.range(0, 10000)\n"
			     "input.a = n }",
			     "data.t.p", &rest),
	    OK);
	assert_in_range(rest.queries.list.n, 1, PARTIAL_QUERIES_MAX);
	assert_int_equal(partial_eval(f,
			     lines(f, "p if {\nx0 := input.a\n", "x+ := [x#, x#]\n", 40,
				 "x40 = input.b }"),
			     "data.t.p", &rest),
	    OK);
	assert_int_equal(partial_eval(f, lines(f, "x0 := [1]\n", "x+ := [x#, x#]\n", 30, ""),
			     "input.a = data.t.x30", &rest),
	    ERR_LIMIT);
}

TEST(level_2_inlines_conflict_free_rules)
{
	struct fixture *f = *state;

	f->level = 2;
	f->data = json(f, "{\"l\": {\"a\": 1, \"b\": 2}}");
	assert_rules(f, "p if data.l[input.k] > 1", "p if input.k = \"b\"");
	assert_rules(f, "p if q\nq if input.a", "p if input.a\nq if input.a");
	assert_rules(f, "p if q\nq := 1 if input.a\nq := 2 if input.b",
	    "p if q\nq := 1 if input.a\nq := 2 if input.b");
}
