/* Tests the Rego parser: accepted modules, syntax error messages and resource
 * limits. */
#include "rego/syntax/parse.h"
#include "rego/syntax/print.h"
#include "unit/harness.h"

/* Parses a module and returns its printed form or its errors, allocated in `arena`. */
static const char *
parse_and_print(struct arena *arena, const char *text, enum rego_version version)
{
	struct rego_errors errors = { .arena = arena };
	struct ast_module *module;
	struct buf out = { 0 };
	const char *copy;

	if (parse_module(arena, "t.rego", str_from_c(text), version, &module, &errors) == OK)
		print_module(module, &out);
	else
		rego_errors_format(&errors, &out);
	copy = arena_strndup(arena, out.data, out.len);
	buf_fini(&out);
	return copy;
}

#define KEYWORDS "package t\nimport future.keywords\n"

static const struct {
	enum rego_version version;
	const char *text, *printed;
} modules[] = {
	{ REGO_V1, "package a.b\nimport data.x as y\np := 1",
	    "package a.b\nimport data.x as y\np := 1 if { true }\n" },
	{ REGO_V1, "package t\np if { input.x > 1; not q }",
	    "package t\np = true if { input.x > 1; not q }\n" },
	{ REGO_V1, "package t\np contains x if some x in [1,2]",
	    "package t\np contains x if { some x in [1, 2] }\n" },
	{ REGO_V1, "package t\np := 1 if q else := 2 if r else := 3",
	    "package t\np := 1 if { q } else = 2 if { r } else = 3 if { "
	    "true }\n" },
	{ REGO_V1, "package t\nf(x) := y if y := x + 2 * 3 - 1",
	    "package t\nf(x) := y if { y := minus(plus(x, mul(2, 3)), 1) }\n" },
	{ REGO_V1, "package t\np := {a | a := 1} | {2}",
	    "package t\np := or({a | a := 1}, {2}) if { true }\n" },
	{ REGO_V1, "package t\np := {1 | 2, 3}", "package t\np := {or(1, 2), 3} if { true }\n" },
	{ REGO_V1, "package t\np if every k, v in {1: 2} { k < v }",
	    "package t\np = true if { every k, v in {1: 2} { k < v } }\n" },
	{ REGO_V1, "package t\na.b[x].c := -input.n if x := 1",
	    "package t\na.b[x].c := minus(0, input.n) if { x := 1 }\n" },
	{ REGO_V0, "package t\np[x] { x = 1 }\nq[x] = 2 { x = 3 }",
	    "package t\np contains x if { x = 1 }\n"
	    "q[x] = 2 if { x = 3 }\n" },
	{ REGO_V0, "package t\np = 1 { true } { false }",
	    "package t\np = 1 if { true }\np = 1 if { false }\n" },
	{ REGO_V1, "package t\np := $\"a {x + 1}\\{b\\n{$\"{y}\"}\"",
	    "package t\np := $\"a {x + 1}\\{b\\n{$\"{y}\"}\" if { "
	    "true }\n" },
	{ REGO_V1, "package t\np := $`\\n\\{\n{{1} with input as 2}` + $\"\"",
	    "package t\np := plus($\"\\\\n\\{\\n{{1} with input as 2}\", "
	    "$\"\") if { true }\n" },
	{ REGO_V1, "package t\np if {_} == {x | x := _}",
	    "package t\np = true if { {_} == {x | x := _} }\n" },
	{ REGO_V2, "package t\np if { x := 1; x } and b",
	    "package t\np = true if { { x := 1; x } and b }\n" },
	/* Identifier scanning stops at the ASCII neighbors of its character
	 * ranges, at any offset in an eight-byte word. */
	{ REGO_V1, "package t\np := [AZ_az09[a], azAZ_09z/b, {azAZ_09zz:c}]\nq := 12345678",
	    "package t\np := [AZ_az09[a], div(azAZ_09z, b), {azAZ_09zz: c}] if { true }\n"
	    "q := 12345678 if { true }\n" },
	{ REGO_V2, "package t\np if a or not {b; c}",
	    "package t\np = true if { a or not {b; c} }\n" },
	{ REGO_V1, KEYWORDS "p if a or b and not c or d",
	    KEYWORDS "p = true if { a or b and not c or d }\n" },
	{ REGO_V1, KEYWORDS "p if (a or b) and {x := c; x} and (d with e as f)",
	    KEYWORDS "p = true if { (a or b) and { x := c; x } and (d with e as f) }\n" },
	{ REGO_V1, KEYWORDS "p if not (a and b) or (((c or d))) with e as f",
	    KEYWORDS "p = true if { not (a and b) or (c or d) with e as f }\n" },
	{ REGO_V1, KEYWORDS "p if and({1}, {2}) or not {a; b}",
	    KEYWORDS "p = true if { {1} & {2} or not {a; b} }\n" },
	{ REGO_V0, "package t\nimport future.keywords.in\np { 1 in [1] }",
	    "package t\nimport future.keywords[\"in\"]\n"
	    "p = true if { 1 in [1] }\n" },
};

TEST(valid_modules_parse_and_print)
{
	size_t i;

	for (i = 0; i < ARRAY_LEN(modules); i++) {
		struct arena *arena = arena_new();
		const char *got = parse_and_print(arena, modules[i].text, modules[i].version);

		assert_string_equal(got, modules[i].printed);
		arena_free(arena);
	}
}

static const struct {
	enum rego_version version;
	const char *text, *error;
} invalid_modules[] = {
	{ REGO_V1, "", "rego_parse_error: empty module" },
	{ REGO_V1, "p := 1", "rego_parse_error: package expected" },
	{ REGO_V1, "package t\np { true }",
	    "t.rego:2: rego_parse_error: `if` keyword is required before rule body" },
	{ REGO_V1, "package t\nf() { true }", "keyword is required before rule body" },
	{ REGO_V1, "package t\nf(x) { true }", "keyword is required before function body" },
	{ REGO_V1, "package t\np[1]", "`contains` keyword is required for partial set rules" },
	{ REGO_V1, "package t\np := 01",
	    "t.rego:2: rego_parse_error: unexpected number token: expected number without leading "
	    "zero" },
	{ REGO_V1, "package t\np := \"a", "non-terminated string" },
	{ REGO_V1, "package t\np := \"abc\xff\"", "illegal utf-8 character" },
	{ REGO_V1, "package t\np := abc\xff", "illegal utf-8 character" },
	{ REGO_V1, "package t\n# abc\xff\np := 1", "illegal utf-8 character" },
	{ REGO_V1, "package t\np if { 1.a }", "t.rego:2: rego_parse_error: expected fraction" },
	{ REGO_V1, "package t\np if { \"a\"[0]: 1 }", "illegal ref (head cannot be string)" },
	{ REGO_V1, "package t\np := [1, 2", "expected \",\" or \"]\"" },
	{ REGO_V0, "package t\np { }", "found empty body" },
	{ REGO_V1, "package t\np := 1e999999999", "number too big" },
	{ REGO_V0, "package t\ndefault p = input.x",
	    "illegal default rule (value cannot contain ref)\n"
	    "\tdefault p = input.x\n\t^\n\thint: a default must be a "
	    "constant, such as `default p := 0`; to compute the value, drop this line, chain its "
	    "rules with `else`, and end them with `else := input.x`" },
	{ REGO_V1, "package t\nq := 1 +",
	    "t.rego:2: rego_parse_error: unexpected eof token\n\tq := 1 +\n\t       ^" },
	{ REGO_V1, "package t\np { true }\nq[1]\nr[x] { x = 1 }",
	    "4 errors occurred:\n"
	    "t.rego:2: rego_parse_error: `if` keyword is required before rule body\n" },
	{ REGO_V1, "p := 1\nq { true }\npackage t",
	    "3 errors occurred:\n"
	    "t.rego:1: rego_parse_error: package expected\n"
	    "t.rego:3: rego_parse_error: unexpected package" },
	{ REGO_V1, "package t\nevery := 1", "every keyword cannot be used for rule name" },
	{ REGO_V1, "package t\nimport data.a.if", "must not end with a keyword, got: if" },
	{ REGO_V1, "package t\nimport foo.bar",
	    "must begin with one of: {data, future, input, rego}, got: foo" },
	{ REGO_V0, "package t\np if { true }",
	    "var cannot be used for rule name (hint: `import future.keywords.if` for `p if { ... "
	    "}` rules)" },
	{ REGO_V0, "package t\np { some x in xs }",
	    "expected \\n or ; or } "
	    "(hint: `import future.keywords.in` for `some x in xs` expressions)" },
	{ REGO_V0, "package t\np { k, v in xs }",
	    "unexpected , token: expected \\n or ; or } (hint: `import future.keywords.in` for "
	    "`x in xs` expressions)" },
	{ REGO_V0, "package t\np { every x in xs { x } }",
	    "(hint: `import future.keywords.every` for `every x in xs { ... }` expressions)" },
	{ REGO_V1, "package t\np if { x or y }",
	    "(hint: `import future.keywords.or` for `x or y` expressions)" },
	{ REGO_V1, "package t\nimport rego.v3",
	    "invalid import `rego.v3`, must be one of: `rego.v1`, `rego.v2`" },
	{ REGO_V2, "package t\nor := 1", "or keyword cannot be used for rule name" },
	{ REGO_V1, "package t\np if x. y", "unexpected whitespace token: expected identifier" },
	{ REGO_V1, "package t\np := 1ex", "illegal number format" },
	{ REGO_V0, "package t\np = $\"a\"",
	    "t.rego:2: rego_parse_error: template strings are not supported by current "
	    "capabilities" },
	{ REGO_V1, "package t\np := $\"{not x}\"",
	    "unexpected negation ('not') in template-string expression" },
	{ REGO_V1, "package t\np := $\"{x = 1}\"",
	    "unexpected unification ('=') in template-string expression" },
	{ REGO_V1, "package t\np := $\"{x := 1}\"",
	    "unexpected assignment (':=') in template-string expression" },
	{ REGO_V1, "package t\np := $\"{some x in y}\"",
	    "unexpected 'some' in template-string expression" },
	{ REGO_V1, "package t\np := $\"{1 2}\"", "expected } to end template string expression" },
	{ REGO_V1, "package t\np := $\"{}\"", "empty template-string expression" },
	{ REGO_V1, "package t\np := $`{1} a", "t.rego:2: rego_parse_error: non-terminated string" },
	{ REGO_V1, "package t\np := $\"\\u12{1}\"", "illegal template-string part: \"\\u12{" },
	{ REGO_V1, "package t\ndefault p := $\"{input.x}\"",
	    "illegal default rule (value cannot contain ref)" },
	{ REGO_V1, "package t\np := $\"a\"[x]", "illegal ref (head cannot be templatestring)" },
	{ REGO_V1, KEYWORDS "p if { a with b as c or d }",
	    "`with` modifier is not allowed on operand of `or`" },
	{ REGO_V1, KEYWORDS "p if { {1, 2} and a }",
	    "wrap the operand to keep the value: `({1, 2}) and ...`" },
	{ REGO_V1, KEYWORDS "p if { a and {1, 2} | {3} }",
	    "wrap the operand to keep the value: `({1, 2} | {3}) and ...`" },
	{ REGO_V1, KEYWORDS "p if { {a | b; c} or d }",
	    "write `({a | b; c})` for the comprehension, or `{(a | b); c}` for the set union" },
	{ REGO_V1, KEYWORDS "p if { a or {} }", "found empty body" },
	{ REGO_V1, KEYWORDS "p if { a or () }", "empty parenthesized group" },
	{ REGO_V1, KEYWORDS "p if { (a or b }", "expected ) to close parenthesized group" },
	{ REGO_V1, KEYWORDS "p if { a or ({x := b; x}) }",
	    "drop the parens to keep the body: `{x := b; x}`" },
	{ REGO_V1, KEYWORDS "p if { not {1, 2} }",
	    "must contain expression(s), got: set (hint: write `not ({1, 2})` to negate the "
	    "value" },
	{ REGO_V1, KEYWORDS "p if { print(a) or b }",
	    "operand of `or` cannot consist only of calls to `print`" },
	{ REGO_V1, KEYWORDS "p if { some x in a or b }",
	    "unexpected or keyword: expected \\n or ; or }" },
	{ REGO_V1, KEYWORDS "p := a or b", "expression cannot be used for rule head" },
	{ REGO_V1, "package t\np := \"\\q\"", "illegal escape sequence" },
	{ REGO_V1, "package t\np := \"\xef\xbb\xbf\"",
	    "3 errors occurred:\n"
	    "t.rego:2: rego_parse_error: illegal byte-order mark" },
	{ REGO_V1, "package t\n# \xef\xbb\xbf\np := 1",
	    "t.rego:2: rego_parse_error: illegal byte-order mark" },
	{ REGO_V1,
	    "package t\np := \xff"
	    "1",
	    "t.rego:2: rego_parse_error: illegal utf-8 character" },
	{ REGO_V1, "package t\np if x y", "var cannot be used for rule name" },
	{ REGO_V1, "package t\np if { x y }",
	    "unexpected identifier token: expected \\n or ; or }" },
	/* Parsing continues after these errors, up to a statement that is not a
	 * rule. */
	{ REGO_V1, "package t\nimport future.foo\np := := 1\nq",
	    "3 errors occurred:\n"
	    "t.rego:2: rego_parse_error: invalid import, must be `future.keywords`\n\timport "
	    "future.foo\n\t       ^\n"
	    "t.rego:3: rego_parse_error: unexpected assign token\n"
	    "\tp := := 1\n\t     ^\n"
	    "t.rego:3: rego_parse_error: unexpected assign token: expected rule value term (e.g., "
	    "p := <VALUE> { ... })" },
	{ REGO_V1, "package t\np := if.a",
	    "3 errors occurred:\n"
	    "t.rego:2: rego_parse_error: unexpected if keyword\n"
	    "\tp := if.a\n\t     ^\n"
	    "t.rego:2: rego_parse_error: unexpected if keyword: expected rule value term (e.g., p "
	    ":= <VALUE> { ... })\n"
	    "\tp := if.a\n\t     ^\n"
	    "t.rego:2: rego_parse_error: unexpected identifier token: expected number" },
	{ REGO_V1, "package t\nimport rego.package\np contains else",
	    "4 errors occurred:\n"
	    "t.rego:2: rego_parse_error: unexpected import path, must not end with a keyword, got: "
	    "package (hint: import a different path or use an alias)\n\timport rego.package\n\t    "
	    "        ^\n"
	    "t.rego:2: rego_parse_error: invalid import `rego[\"package\"]`, must be one of: "
	    "`rego.v1`, `rego.v2`" },
	{ REGO_V1, "package t\nimport data.a as data",
	    "unexpected import alias, must not be a reserved name, got: data" },
	{ REGO_V1, "package t\nimport _.a",
	    "must begin with one of: {data, future, input, rego}, got: _" },
	{ REGO_V1, "package t\nimport future(1).a", "got: future(1)" },
	{ REGO_V1, "package f(1).t",
	    "t.rego:1: rego_parse_error: unexpected call token: expecting var" },
	{ REGO_V1, "package t\nimport f(1)\np := 1", "t.rego:3: rego_parse_error: expected path" },
	{ REGO_V1, "package t\nf(1).g(2) := 3",
	    "unexpected assign token: rule head ref f(1).g invalid" },
	{ REGO_V1, KEYWORDS "p if { a or as.b }", "unexpected as keyword" },
	{ REGO_V0, "package t\np contains := 1",
	    "t.rego:2: rego_parse_error: var cannot be used for rule name" },
	{ REGO_V1, "package t\np if { every x in y else { x } }",
	    "unexpected else keyword: missing body" },
};

static const char *const unusual_modules[] = {
	"package t\nimport future.keywords.foo.and\np if { a and b }\n",
	"package t\nimport future.keywords.and\np if { not {1: 2}[1] and a }",
	"package t\nimport data.a as b\np := b\n",
};

TEST(unusual_valid_modules_parse)
{
	for (size_t i = 0; i < ARRAY_LEN(unusual_modules); i++) {
		struct arena *arena = arena_new();

		if (strstr(parse_and_print(arena, unusual_modules[i], REGO_V1), "error") != NULL)
			fail_msg("%s", parse_and_print(arena, unusual_modules[i], REGO_V1));
		arena_free(arena);
	}
}

TEST(invalid_modules_report_error_and_location)
{
	size_t i;

	for (i = 0; i < ARRAY_LEN(invalid_modules); i++) {
		struct arena *arena = arena_new();
		const char *got = parse_and_print(arena, invalid_modules[i].text,
		    invalid_modules[i].version);

		if (strstr(got, invalid_modules[i].error) == NULL)
			fail_msg("%s: got %s", invalid_modules[i].text, got);
		arena_free(arena);
	}
}

TEST(nesting_is_limited)
{
	static const char *const open[] = { "[", "{", "(", "{1:", "[x | [", "$\"{" };
	struct arena *arena = arena_new();
	size_t i, k;

	for (i = 0; i < ARRAY_LEN(open); i++) {
		struct buf text = { 0 };

		buf_add_c(&text, "package t\np := ");
		for (k = 0; k < 100000; k++)
			buf_add_c(&text, open[i]);
		assert_non_null(strstr(parse_and_print(arena, buf_cstr(&text), REGO_V1),
		    "rego_parse_error"));
		buf_fini(&text);
	}
	arena_free(arena);
}

static void
repeat(struct buf *text, const char *prefix, const char *part, size_t n, const char *suffix)
{
	buf_clear(text);
	buf_add_c(text, prefix);
	while (n-- > 0)
		buf_add_c(text, part);
	buf_add_c(text, suffix);
}

/* The limit applies to the height of the operator tree, not to the number of
 * operators. */
TEST(operator_limit_applies_to_tree_height)
{
	struct arena *arena = arena_new();
	struct buf text = { 0 };

	repeat(&text, "package t\np := 1", " + 1", PARSE_CHAINED_MAX - 1, "");
	assert_null(strstr(parse_and_print(arena, buf_cstr(&text), REGO_V1), "error"));
	repeat(&text, "package t\np := 1", " + 1", PARSE_CHAINED_MAX + 1, "");
	assert_non_null(strstr(parse_and_print(arena, buf_cstr(&text), REGO_V1),
	    "max parsing recursion depth exceeded"));
	repeat(&text, "package t\np if { true", "; 1 + 1 == 2", PARSE_CHAINED_MAX, "}");
	assert_null(strstr(parse_and_print(arena, buf_cstr(&text), REGO_V1), "error"));
	repeat(&text, "package t\np := [1", " - 1, 1", PARSE_CHAINED_MAX + 1, "]");
	assert_null(strstr(parse_and_print(arena, buf_cstr(&text), REGO_V1), "error"));
	buf_fini(&text);
	arena_free(arena);
}

TEST(ground_terms_convert_to_values)
{
	struct arena *arena = arena_new();
	struct rego_errors errors = { .arena = arena };
	struct ast_term *term;
	struct value value;
	struct buf out = { 0 };

	assert_int_equal(parse_term_text(arena, STR("{\"a\": {3, 1, 1}, 2: [null, `x`]}"), &term,
			     &errors),
	    OK);
	assert_int_equal(term_to_value(arena, term, &value), OK);
	value_to_rego(value, &out);
	assert_string_equal(buf_cstr(&out), "{2: [null, \"x\"], \"a\": {1, 3}}");
	assert_int_equal(parse_term_text(arena, STR("[x]"), &term, &errors), OK);
	assert_int_equal(term_to_value(arena, term, &value), ERR_SYNTAX);
	buf_fini(&out);
	arena_free(arena);
}
