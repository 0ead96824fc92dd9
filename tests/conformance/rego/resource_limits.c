/* Tests the engine's resource limits with adversarial policies and inputs
 * (denial of service). Each case must be rejected as OPA rejects it, produce a
 * result, or stop at a limit. The limits are the defaults, except for a lower
 * fuel limit in cases that only fuel can stop.
 *
 * Prints `NAME ok|wrong GOT` per case and then `N passed, M failed`. The exit
 * status is 1 if a case failed. */
#include <stdio.h>
#include <stdlib.h>

#include "rego/rego.h"

enum {
	NESTED = 100 * 1000,
	LONG = 10 << 20, /* bytes in a long string */
	FUEL_LOW = 20 * 1000 * 1000,
	FUEL_BRIEF = 200 * 1000, /* about 10 ms */
};

struct hostile_case {
	const char *name;
	const char *module; /* follows "package t"; %s expands to `repeat`, `times` times */
	const char *repeat;
	const char *input; /* JSON, expanded like `module` */
	unsigned times;
	uint64_t fuel; /* 0 for the default */
	const char *want; /* the value of data.t.p, or an error code */
};

static const struct hostile_case cases[] = {
	{ "nested_module", "p := %s", "[", NULL, NESTED, 0, "rego_parse_error" },
	{ "nested_parentheses", "p := %s", "(", NULL, NESTED, 0, "rego_parse_error" },
	{ "nested_not", "p if %s true", "not ", NULL, NESTED, 0, "rego_parse_error" },
	{ "nested_input", "p := 1", "[", "%s", NESTED, 0, "bad input" },
	{ "nested_json_text", "p := json.is_valid(input)", "[", "\"%s\"", NESTED, 0,
	    "eval_cancel_error" },
	{ "nested_json_value", "p := json.unmarshal(input)", "[", "\"%s\"", NESTED, 0,
	    "eval_cancel_error" },
	{ "nested_yaml_text", "p := yaml.is_valid(input)", "[", "\"%s\"", NESTED, 0,
	    "eval_cancel_error" },
	{ "nested_yaml_value", "p := yaml.unmarshal(input)", "- ", "\"%s\"", NESTED, 0,
	    "eval_cancel_error" },
	{ "yaml_of_aliases",
	    "p := yaml.is_valid(concat(\"\\n\", array.concat("
	    "[\"a0: &a0 [x]\"], [s | some i in numbers.range(1, 40); r := sprintf(\"*a%%d\", [i - "
	    "1]); s := sprintf(\"a%%d: &a%%d [%%s, %%s, %%s]\", [i, i, r, r, r])])))",
	    "", NULL, 0, 0, "false" },
	{ "patches_that_double",
	    "p := count(json.marshal(json.patch({\"a\": [\"xxxxxxxx\"]}, [o | some i in "
	    "numbers.range(1, 60); o := {\"op\": \"copy\", \"from\": \"/a\", \"path\": "
	    "\"/a/-\"}])))",
	    "", NULL, 0, 0, "eval_cancel_error" },
	{ "rules_that_double",
	    "a0000 := [\"x\"]\n\n%sp := count(json.marshal("
	    "a0060))",
	    "a# := [a@, a@]\n\n", NULL, 60, 0, "eval_cancel_error" },
	{ "text_of_what_doubles",
	    "a0000 := [\"x\"]\n\n%sp := count(sprintf("
	    "\"%%v\", [a0027]))",
	    "a# := [a@, a@]\n\n", NULL, 27, 0, "eval_cancel_error" },
	{ "text_of_many_types", "p := count(sprintf(input, [numbers.range(1, 200000)]))", "%[1]T",
	    "\"%s\"", NESTED, 0, "600000" },
	{ "digits_that_no_number_has", "p := count(sprintf(input, [0.1]))", "%.999999[1]g",
	    "\"%s\"", NESTED, 0, "5700000" },
	{ "result_that_doubles", "a0000 := [\"x\"]\n\n%sp := a0027", "a# := [a@, a@]\n\n", NULL, 27,
	    0, "eval_cancel_error" },
	{ "equals_that_double",
	    "a0000 := [\"x\"]\n\nb0000 := [\"x\"]\n\n%s"
	    "p := a0020 == b0020",
	    "a# := [a@, a@]\n\nb# := [b@, b@]\n\n", NULL, 20, 0, "true" },
	{ "equals_too_many",
	    "a0000 := [\"x\"]\n\nb0000 := [\"x\"]\n\n%s"
	    "p := count([1 | some i in numbers.range(1, 1000000)\n"
	    "\t[i, a0022] != [i, b0022]])",
	    "a# := [a@, a@]\n\nb# := [b@, b@]\n\n", NULL, 22, 20000, "eval_cancel_error" },
	{ "rules_that_nest",
	    "a0000 := [\"x\"]\n\n%sp := [count(a0400), "
	    "count(a0800), count(a1200), count(a1600), count(a2000), count(a2400)]",
	    "a# := [a@]\n\n", NULL, 2400, 0, "eval_cancel_error" },
	{ "schema_of_itself", "p := json.match_schema({}, {\"allOf\": [{\"$ref\": \"#\"}]})", "",
	    NULL, 0, 0, "eval_cancel_error" },
	{ "schema_with_a_costly_pattern",
	    "p := json.match_schema("
	    "{\"x\": input}, {\"properties\": {\"x\": {\"pattern\": \"^(a|aa)+$\"}}})[0]",
	    "a", "\"%sb\"", NESTED, 0, "false" },
	{ "walk_of_a_deep_value",
	    "p := count([1 | walk(json.unmarshal(concat("
	    "\"\", [x | some i in numbers.range(1, 1980); x := [\"[\", \"]\"][floor((i - 1) / "
	    "990)]])))])",
	    "", NULL, 0, 0, "990" },
	{ "replaced_by_itself", "p := count(replace(input, \"a\", input))", "a", "\"%s\"", NESTED,
	    0, "eval_cancel_error" },
	{ "union_of_many",
	    "p := count(object.union_n([{k: 1} | some k in numbers.range(1, 20000)]))", "", NULL, 0,
	    0, "20000" },
	{ "graph_of_everything",
	    "p := count(graph.reachable_paths({x: n | n := numbers.range(1, 12); some x in n}, "
	    "{1}))",
	    "", NULL, 0, FUEL_LOW, "eval_cancel_error" },
	{ "template_that_loops",
	    "p := strings.render_template(concat(\"\", ["
	    "\"{{range .a}}{{range $.a}}{{range $.a}}{{range $.a}}x\", "
	    "\"{{end}}{{end}}{{end}}{{end}}\"]), {\"a\": numbers.range(1, 1000)})",
	    "", NULL, 0, FUEL_LOW, "eval_cancel_error" },
	{ "huge_unit", "p := [x | x := units.parse_bytes(\"1e999999999Gi\")]", "", NULL, 0, 0,
	    "[]" },
	{ "huge_date", "p := [x | x := time.add_date(0, 1e15, 1e15, 1e15)]", "", NULL, 0, 0, "[]" },
	{ "huge_product",
	    "p := count([y | some i in numbers.range(1, 30)\n"
	    "\ty := f(i)])\n\nf(i) := y if y := product([x | "
	    "some j in numbers.range(1, 100000); x := (j + i) * 1000003])",
	    "", NULL, 0, FUEL_LOW, "eval_cancel_error" },
	{ "long_string",
	    "p := [count(input), count(upper(input)), count(split(input, \"b\")), "
	    "count(sprintf(\"%%v\", [input]))]",
	    "ab", "\"%s\"", LONG / 2, 0, "[10485760, 10485760, 5242881, 10485760]" },
	{ "long_string_in_a_policy", "p := count(\"%s\")", "ab", NULL, LONG / 2, 0, "10485760" },
	{ "catastrophic_regex", "p := regex.match(`^(a+)+$`, concat(\"\", [input, \"b\"]))", "a",
	    "\"%s\"", NESTED, 0, "false" },
	{ "nested_regex", "p := regex.is_valid(input)", "(", "\"%s\"", NESTED, 0, "false" },
	{ "counted_regex",
	    "p := regex.is_valid(`((((a{100}){100}){100}){100})`"
	    ")",
	    "", NULL, 0, 0, "false" },
	{ "catastrophic_glob",
	    "p := glob.match(concat(\"\", [input, \"c\"]), [], concat(\"\", [\"%s\", \"b\"]))",
	    "a*", "\"%s\"", 1000, 0, "false" },
	{ "regex_of_unicode_classes", "p := regex.match(`a\\pL{20}!`, input)", "ab", "\"%s\"",
	    10000, FUEL_BRIEF, "eval_cancel_error" },
	{ "ordinary_regex_in_a_long_text", "p := regex.match(`(?i)(password|token)\\s*=`, input)",
	    "ab", "\"%s\"", 25000, FUEL_BRIEF, "false" },
	{ "references_to_many_groups",
	    "p := count(regex.replace(\"aaaa\", \"%s\", replace(input, \"(?P<a>)\", \"$zz$zz$zz$zz\")))",
	    "(?P<a>)", "\"%s\"", 450, FUEL_BRIEF, "eval_cancel_error" },
	{ "short_glob_of_many_stars",
	    "p := count([1 | some i in numbers.range(1, 500)\n"
	    "\tglob.match(\"*a*a*a*a*a*a*a*a*a*a*a*a*a*a*a*a\", [], substring(input, i %% 2, -1))])",
	    "a", "\"%s\"", 999, FUEL_BRIEF, "eval_cancel_error" },
	{ "overlapping_matches", "p := count(indexof_n(input, substring(input, 0, 2000)))", "a",
	    "\"%s\"", 20000, FUEL_BRIEF, "eval_cancel_error" },
	{ "long_yaml", "p := yaml.is_valid(input)", "1,", "\"[%s1]\"", 100000, FUEL_BRIEF,
	    "eval_cancel_error" },
	{ "long_time_layout", "p := count(time.format([1, \"UTC\", input]))", "1 ", "\"%s\"",
	    200000, FUEL_BRIEF, "eval_cancel_error" },
	{ "product_of_long_numbers",
	    "p := count([x | some i in numbers.range(1, 20); x := input * i])", "9", "%s", 20000,
	    FUEL_BRIEF, "eval_cancel_error" },
	{ "shifts_of_a_long_number",
	    "p := count([x | some i in numbers.range(1, 20); x := bits.rsh(input, 99999 + i)])",
	    "9", "%s", 20000, FUEL_BRIEF, "eval_cancel_error" },
	{ "range_of_1e12", "p := count(numbers.range(1, 1e12))", "", NULL, 0, 0,
	    "eval_cancel_error" },
	{ "range_of_1e7", "p := count(numbers.range(1, 1e7))", "", NULL, 0, 0, "10000000" },
	{ "exponential_comprehension",
	    "l := numbers.range(1, 100)\n\n"
	    "p := count([1 | l[_]; l[_]; l[_]; l[_]; l[_]; l[_]])",
	    "", NULL, 0, FUEL_LOW, "eval_cancel_error" },
	{ "long_text_of_long_texts",
	    "p := count(q)\n\n"
	    "q := concat(\"\", [b, b, b, b, b, b, b, b]) if b := concat(\"\", [input, input, "
	    "input, input, input, input, input, input, input, input, input, input, input, input])",
	    "ab", "\"%s\"", LONG / 2, 0, "eval_cancel_error" },
	{ "huge_exponent", "p := 1e999999999", "", NULL, 0, 0, "rego_parse_error" },
	{ "huge_exponent_in_input", "p := 1", "", "1e999999999", 0, 0, "bad input" },
	{ "huge_exponent_in_a_text", "p := [x | x := to_number(\"1e999999999\")]", "", NULL, 0, 0,
	    "[]" },
	{ "huge_width", "p := [x | x := count(sprintf(\"%%999999999d\", [1]))]", "", NULL, 0, 0,
	    "[27]" },
	{ "huge_shift", "p := bits.lsh(1, 1e15)", "", NULL, 0, 0, "eval_cancel_error" },
	{ "long_set_to_trim",
	    "p := count(trim_left(input, concat(\"\", [replace(input, \"a\", \"b\"), \"a\"])))",
	    "a", "\"%s\"", NESTED, FUEL_LOW, "eval_cancel_error" },
	{ "long_number_in_a_text", "p := [x | x := json.unmarshal(input)]", "99", "\"%s\"", NESTED,
	    0, "eval_cancel_error" },
	{ "long_quantity", "p := [x | x := units.parse(input)]", "99", "\"%s\"", NESTED, 0, "[]" },
	{ "recursion", "p := f(1)\n\nf(x) := f(x + 1)", "", NULL, 0, 0, "rego_recursion_error" },
	{ "cidr_of_everything", "p := count(net.cidr_expand(\"::/0\"))", "", NULL, 0, 0,
	    "eval_cancel_error" },
};

static void
add_numbered(struct buf *out, const char *text, unsigned number)
{
	for (const char *p = text; *p != '\0'; p++)
		if (*p == '#' || *p == '@')
			buf_printf(out, "%04u", number - (*p == '@'));
		else
			buf_add_byte(out, *p);
}

/* Expands a template: %s becomes `times` copies of `repeat`, and %% a percent
 * sign. In `repeat`, # is the number of the copy and @ the previous number. */
static void
expand(const char *template, const char *repeat, unsigned times, struct buf *out)
{
	for (const char *p = template; *p != '\0'; p++) {
		if (*p != '%') {
			buf_add_byte(out, *p);
			continue;
		}
		if (*++p == '%')
			buf_add_byte(out, '%');
		else
			for (unsigned i = 1; i <= times; i++)
				add_numbered(out, repeat, i);
	}
}

static void
evaluate(const struct hostile_case *h, struct value input, struct str module, struct arena *arena,
    struct buf *out)
{
	struct rego_errors errors = { .arena = arena };
	struct rego_source source = { "t.rego", module, REGO_V1 };
	struct rego_eval eval = { .input = input, .limits.fuel = h->fuel };
	struct rego_policy *policy = NULL;
	struct rego_query *query = NULL;
	struct value v;

	if (rego_compile(&source, 1, NULL, &policy, &errors) != OK ||
	    rego_prepare(policy, STR("data.t.p"), NULL, &query, &errors) != OK ||
	    rego_eval_value(query, &eval, arena, &v, &errors) != OK)
		buf_add_c(out,
		    errors.list.n == 0 ? "no error" : rego_code_text(errors.list.items[0].code));
	else if (value_defined(v))
		value_to_rego(v, out);
	else
		buf_add_c(out, "undefined");
	rego_query_free(query);
	rego_policy_unref(policy);
}

static bool
run(const struct hostile_case *h)
{
	struct arena *arena = arena_new(), *inputs = arena_new();
	struct buf module = { 0 }, text = { 0 }, got = { 0 };
	struct value input = VALUE_UNDEF;
	bool ok;

	buf_add_c(&module, "package t\n\n");
	expand(h->module, h->repeat, h->times, &module);
	if (h->input != NULL)
		expand(h->input, h->repeat, h->times, &text);
	if (h->input != NULL &&
	    value_from_json(inputs, buf_str(&text), &json_limits_default, &input, NULL) != OK)
		buf_add_c(&got, "bad input");
	else
		evaluate(h, input, buf_str(&module), arena, &got);
	ok = str_eq_c(buf_str(&got), h->want);
	printf("%s %s " STR_FMT "\n", h->name, ok ? "ok" : "wrong", STR_ARG(buf_str(&got)));
	buf_fini(&module);
	buf_fini(&text);
	buf_fini(&got);
	arena_free(arena);
	arena_free(inputs);
	return ok;
}

int
main(void)
{
	size_t passed = 0;

	for (size_t i = 0; i < ARRAY_LEN(cases); i++)
		passed += run(&cases[i]);
	printf("%zu passed, %zu failed\n", passed, ARRAY_LEN(cases) - passed);
	return passed == ARRAY_LEN(cases) ? EXIT_SUCCESS : EXIT_FAILURE;
}
