/* Tests that each error hint appears for its mistake and not for similar errors. */
#include "rego/error_hints.h"
#include "rego/rego.h"
#include "unit/harness.h"

/* Compiles and strictly evaluates a module, and appends the hints of its errors. */
static void
collect_hints(const char *text, enum rego_version version, struct buf *out)
{
	const struct rego_source source = { "p.rego", str_from_c(text), version };
	struct arena *arena = arena_new();
	struct rego_errors errors = { .arena = arena };
	struct rego_eval eval = { .strict_errors = true };
	struct rego_policy *policy = NULL;
	struct rego_query *query = NULL;
	struct value_pair pair = { value_string_c("a"), value_string_c("5") };
	struct value value;
	enum err e;

	eval.input = value_object_from(&pair, 1);
	e = rego_compile(&source, 1, NULL, &policy, &errors);
	if (e == OK)
		e = rego_prepare(policy, STR("data.p"), NULL, &query, &errors);
	if (e == OK)
		e = rego_eval_value(query, &eval, arena, &value, &errors);
	assert_true((e == OK) == (errors.list.n == 0));
	for (size_t i = 0; i < errors.list.n; i++)
		if (errors.list.items[i].hint != NULL)
			buf_printf(out, "%s\n", errors.list.items[i].hint);
	rego_query_free(query);
	rego_policy_unref(policy);
	arena_free(arena);
}

static const struct {
	const char *hint; /* A substring of the hint. */
	const char *shows, *silent; /* Modules, without `package p`. */
	enum rego_version version;
} cases[] = {
	{ "write `if` before the body", "allow { input.a }", "allow if { inpt.a }", REGO_V1 },
	{ "write `NAME contains x`", "deny[x] { x := 1 }", "deny[x] := 2 if x := 1", REGO_V1 },
	{ "group conditions in `NAME if { ... }`", "allow if input.a\n\tinput.b",
	    "deny[x] { x := 1 }", REGO_V1 },
	{ "write `NAME if ...`", "allow input.a == 1", "allow if input.a == ", REGO_V1 },
	{ "a default must be a constant", "default x := input.a", "default x := {\"a\": 1}",
	    REGO_V1 },
	{ "`import rego.v1`", "allow if input.a", "allow { input.a } }", REGO_V0 },
	{ "`import rego.v1`", "s contains 1", "contains = 1 { x }", REGO_V0 },
	{ "this literal starts as a set", "x := {\"a\", \"b\": 1}", "x := [\"a\", \"b\": 1]",
	    REGO_V1 },
	{ "this literal starts as an object", "x := {\"a\": 1, \"b\"}", "x := {\"a\": 1, \"b\": }",
	    REGO_V1 },
	{ "to compare, write `x == ...`", "allow if { x := 1; x := input.a }",
	    "allow if { x := 1; x == input.a; y }", REGO_V1 },
	{ "to compare, write `==`", "allow if input.a := 1", "allow if input.a = y", REGO_V1 },
	{ "did you mean `input`?", "allow if inptu.a == 1", "allow if output.a == 1", REGO_V1 },
	{ "`_` is a wildcard", "allow if _ == 1", "allow if { input[_] == 1; x }", REGO_V1 },
	{ "who is never bound", "allow if who == 1", "allow if { some who; who = 1; w }", REGO_V1 },
	{ "the empty set is `set()`", "x := {} | {input.a}", "x := 1 | {input.a}", REGO_V1 },
	{ "a rule can have only one value", "x := 1\nx := input.a",
	    "x contains 1\nx contains input.a", REGO_V1 },
	{ "one value for the same arguments", "f(x) := 1\nf(x) := 2\ny := f(input.a)",
	    "f(x) := {x: 1, x: 2}\ny := f(input.a)", REGO_V1 },
	{ "to_number()", "x := input.a + 1", "x := [input.a] + 1", REGO_V1 },
	{ "a string never equals a number", "x if \"3\" == 3", "x if \"3\" == true", REGO_V1 },
};

TEST(each_hint_shows_for_its_mistake_only)
{
	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		for (int silent = 0; silent < 2; silent++) {
			struct buf text = { 0 }, hints = { 0 };

			buf_printf(&text, "package p\n%s\n",
			    silent ? cases[i].silent : cases[i].shows);
			collect_hints(buf_cstr(&text), cases[i].version, &hints);
			if ((strstr(buf_cstr(&hints), cases[i].hint) == NULL) != silent)
				fail_msg("%s\nhints: %s", buf_cstr(&text), buf_cstr(&hints));
			buf_fini(&text);
			buf_fini(&hints);
		}
	}
}

TEST(hyphen_in_a_package_has_a_hint)
{
	struct buf hints = { 0 };

	collect_hints("package rules.data-eng\n", REGO_V1, &hints);
	assert_non_null(strstr(buf_cstr(&hints), "rules[\"data-eng\"]"));
	buf_fini(&hints);
}

/* The error texts are OPA's. */
TEST(type_errors_have_hints)
{
	static const char *const texts[][3] = {
		{ "plus: invalid argument(s)",
		    "have: (string, number, _)\n"
		    "want: (x: number, y: number, z: number)",
		    "to_number" },
		{ "or: invalid argument(s)",
		    "have: (object, set[string], _)\n"
		    "want: (x: set[any], y: set[any], z: set[any])",
		    "set()" },
		{ "match error", "left  : string\nright : number", "to_number" },
		{ "match error", "left  : number\nright : string", "to_number" },
		{ "match error", "left  : number\nright : boolean", NULL },
		{ "plus: invalid argument(s)",
		    "have: (array, number, _)\n"
		    "want: (x: number, y: number, z: number)",
		    NULL },
		{ "match error", NULL, NULL },
	};
	struct arena *arena = arena_new();
	struct rego_errors errors = { .arena = arena };

	for (size_t i = 0; i < ARRAY_LEN(texts); i++) {
		rego_error_add(&errors, REGO_TYPE, NULL, "%s", texts[i][0]);
		if (texts[i][1] != NULL)
			rego_error_details(&errors, texts[i][1], NULL);
	}
	hints_add(&errors, 1);
	assert_null(errors.list.items[0].hint);
	hints_add(&errors, 0);
	for (size_t i = 0; i < ARRAY_LEN(texts); i++) {
		const char *hint = errors.list.items[i].hint;

		if (texts[i][2] == NULL)
			assert_null(hint);
		else
			assert_true(hint != NULL && strstr(hint, texts[i][2]) != NULL);
	}
	arena_free(arena);
}

TEST(glob_star_matches_any_text)
{
	static const struct {
		const char *pattern, *text, *first; /* NULL if it does not match. */
	} matches[] = {
		{ "var * is unsafe", "var x is unsafe", "x" },
		{ "var * is unsafe", "var x is unsafe (hint)", NULL },
		{ "var * is unsafe", "var is unsafe", NULL },
		{ "*a*b", "xaybab", "x" },
		{ "*", "", "" },
		{ "a*a", "a", NULL },
		{ "a**c", "abc", "" },
		{ "abc", "abc", "" },
		{ "abc", "abcd", NULL },
		{ "abc", "ab", NULL },
	};

	for (size_t i = 0; i < ARRAY_LEN(matches); i++) {
		struct str first = STR("");
		bool yes = hint_matches(matches[i].pattern, str_from_c(matches[i].text), &first);

		assert_int_equal(yes, matches[i].first != NULL);
		if (yes)
			assert_true(str_eq_c(first, matches[i].first));
	}
}
