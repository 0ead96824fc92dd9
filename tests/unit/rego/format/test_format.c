/* Tests the formatter's layout, limits and errors, and that it preserves
 * meaning. tests/conformance/rego/format_conformance runs OPA's own cases. */
#include "rego/format/format.h"
#include "rego/format/writer.h"
#include "rego/syntax/parse.h"
#include "unit/harness.h"

/* Returns the formatted text or the errors, allocated in the arena. */
static struct str
formatted(struct arena *arena, const char *text, enum rego_version oldest, enum rego_version newest,
    bool drop)
{
	struct format_options options = { oldest, newest, drop, false };
	struct rego_errors errors = { .arena = arena };
	struct buf out = { 0 };
	struct str result;

	if (format_source(arena, "t.rego", str_from_c(text), oldest, &options, &out, &errors) != OK)
		rego_errors_format(&errors, &out);
	result = str_from(arena_strndup(arena, buf_cstr(&out), out.len), out.len);
	buf_fini(&out);
	return result;
}

static const struct {
	enum rego_version oldest, newest;
	bool drop;
	const char *text, *want;
} cases[] = {
	/* Spacing, brackets, quotes and operators are normalized. */
	{ REGO_V1, REGO_V1, false, "package  t\np:=a[\"b\"]+( 1*2 )",
	    "package t\n\np := a.b + (1 * 2)\n" },
	{ REGO_V1, REGO_V1, false, "package t\np := {\"b\":1,\"a\":`x`, }",
	    "package t\n\np := {\"b\": 1, \"a\": `x`}\n" },
	{ REGO_V1, REGO_V1, false, "package t\np := .5\nq := -x",
	    "package t\n\np := .5\nq := 0 - x\n" },
	/* Necessary parentheses are kept, although opa fmt drops them. */
	{ REGO_V1, REGO_V1, false,
	    "package t\np if (a+b)*c\n"
	    "q if a-(b-c)\nr if (a*b)+c==d",
	    "package t\n\np if (a + b) * c\nq if a - (b - c)\n"
	    "r if (a * b) + c == d\n" },
	/* A nested comparison keeps its parentheses; an assigned value does not. */
	{ REGO_V1, REGO_V1, false,
	    "package t\np if (a==b)==(c in d)\n"
	    "q := (a==b)\nr if x = (a in b)\ns if (a in b) == false",
	    "package t\n\np if (a == b) == (c in d)\nq := a == b\n"
	    "r if x = a in b\ns if (a in b) == false\n" },
	{ REGO_V1, REGO_V1, false, "package t\np if mul(a+b, c, x)",
	    "package t\n\np if x = (a + b) * c\n" },
	/* Line breaks are preserved. */
	{ REGO_V1, REGO_V1, false, "package t\np := [1,\n2, 3]",
	    "package t\n\np := [\n\t1,\n\t2, 3,\n]\n" },
	{ REGO_V1, REGO_V1, false, "package t\np if { a }\nq if {\na; b }",
	    "package t\n\np if a\n\nq if {\n\ta\n\tb\n}\n" },
	{ REGO_V1, REGO_V1, false,
	    "package t\np if a else := 2 if b\n"
	    "else := 3",
	    "package t\n\np if a\n\nelse := 2 if b\n\n"
	    "else := 3\n" },
	/* After `else`, a leading brace would start the body. */
	{ REGO_V1, REGO_V1, false,
	    "package t\nimport rego.v2\np := 1 if a\nelse := 2 if { { b; c } or d }",
	    "package t\n\nimport rego.v2\n\np := 1 if a\n\nelse := 2 if {\n\t{ b; c } or d\n}\n" },
	/* Comments keep their position. */
	{ REGO_V1, REGO_V1, false,
	    "# one\n\npackage t # two\np if { # three\n"
	    "a\n# four\n} # five\n# six",
	    "# one\n\npackage t # two\n\np if { # three\n\ta\n\t# four\n"
	    "} # five\n\n# six\n" },
	{ REGO_V1, REGO_V1, false, "package t\np := [1, # a\n2] # b",
	    "package t\n\np := [\n\t1, # a\n\t2, # b\n]\n" },
	/* Imports are sorted within each group. */
	{ REGO_V1, REGO_V1, false,
	    "package t\nimport data.b\nimport data.a\n"
	    "\nimport data.d # d\nimport data.c",
	    "package t\n\nimport data.a\nimport data.b\n\nimport data.c\n"
	    "import data.d # d\n" },
	/* The output has the same meaning in the oldest and newest version. */
	{ REGO_V0, REGO_V1, false, "package t\np[x] { x = 1 }\nq = 2",
	    "package t\n\nimport rego.v1\n\np contains x if x = 1\n"
	    "q := 2\n" },
	{ REGO_V0, REGO_V0, false, "package t\np { internal.member_2(1, [1]) }",
	    "package t\n\nimport future.keywords.in\n\np {\n\t1 in [1]\n}\n" },
	{ REGO_V1, REGO_V1, true, "package t\nimport rego.v1\np := 1", "package t\n\np := 1\n" },
	{ REGO_V1, REGO_V2, false,
	    "package t\nimport future.keywords.or\n"
	    "p if a or b",
	    "package t\n\nimport rego.v2\n\np if a or b\n" },
	/* Errors. */
	{ REGO_V0, REGO_V1, false,
	    "package t\nimport data.a\nimport input.a\n"
	    "data = 1\np { any([input]) }",
	    "3 errors occurred:\n"
	    "t.rego:3: rego_compile_error: import must not shadow import data.a\n"
	    "t.rego:4: rego_compile_error: rules must not shadow data (use a different rule name)\n"
	    "t.rego:5: rego_type_error: deprecated built-in function calls in expression: any" },
	{ REGO_V1, REGO_V1, false, "package t\np if plus(1)",
	    "t.rego:2: rego_type_error: plus: arity mismatch\n"
	    "\thave: (number)\n\twant: (number,number)" },
	{ REGO_V1, REGO_V2, false, "package t\np := and",
	    "t.rego:2: rego_parse_error: and keyword cannot be used for variable name" },
};

TEST(examples_format_as_expected)
{
	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		struct arena *arena = arena_new();
		struct str got = formatted(arena, cases[i].text, cases[i].oldest, cases[i].newest,
		    cases[i].drop);

		assert_string_equal(got.p, cases[i].want);
		arena_free(arena);
	}
}

TEST(formatting_is_idempotent)
{
	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		struct arena *arena = arena_new();
		struct str got = str_from_c(cases[i].want);

		if (str_starts_with(got, STR("package")))
			got = formatted(arena, cases[i].want, cases[i].oldest, cases[i].newest,
			    cases[i].drop);
		assert_string_equal(got.p, cases[i].want);
		arena_free(arena);
	}
}

/* A thousand operands, else branches and comments exhaust neither stack nor time. */
TEST(long_sources_are_formatted)
{
	struct arena *arena = arena_new();
	struct buf text = { 0 };
	struct str got;

	buf_add_c(&text, "package t\n\np := 0 if b");
	for (int i = 0; i < 1000; i++)
		buf_printf(&text, "\n\nelse := %d if a%s", i, i % 2 == 0 ? "" : " # why");
	buf_add_c(&text, "\n\nq := ");
	for (int i = 0; i < 1000; i++)
		buf_add_c(&text, "x + ");
	buf_add_c(&text, "x\n");
	got = formatted(arena, buf_cstr(&text), REGO_V1, REGO_V1, false);
	assert_true(str_starts_with(got, STR("package t\n")));
	assert_true(str_find(got, STR("else := 999 if a # why\n\nq := ("), 0) > 0);
	buf_fini(&text);
	arena_free(arena);
}

/* -- semantic equivalence -- */

static void
add_random_term(struct rng *rng, unsigned depth, struct buf *out)
{
	static const char *const plain[] = { "a", "1", "-2", "\"s\"", "input.x", "{1, a}",
		"{\"k\": a}", "[a]", "set()", "f(a)", "count(b)", "a[b]", "{x | x := a}",
		"$\"{a} {1}\"" };
	static const char *const operators[] = { "+", "-", "*", "/", "%", "&", "|", "==", "!=", "<",
		"<=", ">", ">=", "in" };

	if (depth == 0 || rng_below(rng, 4) == 0) {
		buf_add_c(out, plain[rng_below(rng, ARRAY_LEN(plain))]);
		return;
	}
	buf_add_byte(out, '(');
	add_random_term(rng, depth - 1, out);
	if (rng_below(rng, 12) == 0) {
		buf_add_c(out, ", ");
		add_random_term(rng, depth - 1, out);
		buf_add_c(out, " in ");
	} else {
		buf_printf(out, " %s ", operators[rng_below(rng, ARRAY_LEN(operators))]);
	}
	add_random_term(rng, depth - 1, out);
	buf_add_byte(out, ')');
}

/* Contexts in which parentheses or braces may matter. Each @ becomes a random term, and each ? one
 * of `expressions`. */
/* clang-format off */
static const char *const contexts[] = {
	"p := @", "p if @", "p if not @", "p if @ == @", "p if @ in @",
	"p if @ + @", "p if @ | @", "p if { x = @; @ = x }", "p if x := @",
	"p if @ with input as @", "p if some x in @", "p if some k, v in @",
	"p if every x in @ { x > @ }", "p := [@ | @]", "p := {@ | @; @}",
	"p := {@: @ | @}", "p contains @", "p[x] := @ if x := @",
	"p if f(@, @)", "p if equal(@, @, x)", "p if minus(@, @, x)",
	"f(x) := @ if @\nelse := @ if @", "p := $\"a{@}b{@}\"",
	"p if @ and @", "p if @ or @ and @", "p if (@ or @) and not @",
	"p if not {@; @}", "p if not (@ and @)", "p if @[@]",
};
static const char *const body_contexts[] = {
	"p if ?", "p if { ? }", "p if {\n?\n}", "p if { ?; ? }", "p contains 1 if { ? }",
	"p := 1 if { ? }\nelse := 2 if { ? }", "p := 1 if a\nelse := 2 if {\n?\n}",
	"p := 1 if a\nelse if { ?; ? }", "p := 1 if a\nelse := 2 if (?)",
	"p := 1 if a\nelse := 2 if { ? with input as 1 }", "p if every x in a { ? }",
	"p := [x | ?]", "p := {x | ?}", "p := {x: 1 | ?; ?}", "p if not { ? }", "p if not (?)",
	"p if { ? } or { ? }", "p if (?) and (?)",
};
static const char *const expressions[] = {
	"@ or @", "@ and @", "not @ or @", "{ @ } or @", "{ @; @ } and @", "{ x := @; x } or { @ }",
	"{ @ } and @ or @", "({ @ } or @) and @", "{ { @ } or @ } and @", "not { @ } and @",
	"{ @ or @ } or @", "{ @ } or\n@",
};
/* clang-format on */

static void
add_random_text(struct rng *rng, const char *context, struct buf *out)
{
	for (const char *c = context; *c != '\0'; c++)
		if (*c == '@')
			add_random_term(rng, 3, out);
		else if (*c == '?')
			add_random_text(rng, expressions[rng_below(rng, ARRAY_LEN(expressions))],
			    out);
		else
			buf_add_byte(out, *c);
}

/* format_source() compares its output with its input, so formatting must
 * succeed and be idempotent. Returns the number of sources that were invalid. */
static size_t
format_random_sources(const char *const *templates, size_t n_templates, size_t n)
{
	size_t invalid = 0; /* invalid Rego, such as {"k": 1} or x */
	struct rng rng;

	rng_seed(&rng, 1);
	for (size_t i = 0; i < n; i++) {
		struct arena *arena = arena_new();
		struct buf text = { 0 };
		struct str once, twice;

		buf_add_c(&text, "package t\n\nimport rego.v2\n\n");
		add_random_text(&rng, templates[i % n_templates], &text);
		once = formatted(arena, buf_cstr(&text), REGO_V1, REGO_V1, false);
		twice = formatted(arena, once.p, REGO_V1, REGO_V1, false);
		if (!str_starts_with(once, STR("package"))) {
			assert_true(str_find(once, STR("rego_parse_error"), 0) >= 0);
			twice = once;
			invalid++;
		}
		if (str_find(once, STR("rego_format_error"), 0) >= 0 || !str_eq(once, twice))
			fail_msg("%s\n%s\n%s", buf_cstr(&text), once.p, twice.p);
		buf_fini(&text);
		arena_free(arena);
	}
	return invalid;
}

TEST(random_terms_keep_necessary_parentheses)
{
	assert_true(format_random_sources(contexts, ARRAY_LEN(contexts), 20000) < 2000);
}

TEST(random_logical_expressions_keep_their_meaning_in_every_body)
{
	assert_true(format_random_sources(body_contexts, ARRAY_LEN(body_contexts), 5000) < 500);
}

static const struct {
	const char *source, *formatted;
	bool same;
} equivalence_cases[] = {
	{ "p if (a in b) == false", "p if (a in b) == false", true },
	{ "p if (a in b) == false", "p if a in b == false", false },
	{ "p if (a == b) == c", "p if a == (b == c)", false },
	{ "p if a - (b - c)", "p if a - b - c", false },
	{ "p if plus(a, b, c)", "p if c = a + b", true },
	{ "p if a", "p if not a", false },
	{ "p := 1 if a", "p := 2 if a", false },
	{ "p := $\"{1}\"", "p := $\"1\"", true },
	{ "p := {2, 1}", "p := {1, 2}", true },
	{ "import data.a\np if a", "import data.b as a\np if a", false },
};

TEST(changed_meaning_is_detected)
{
	const struct format_options options = { REGO_V1, REGO_V1, false, false, NULL };

	for (size_t i = 0; i < ARRAY_LEN(equivalence_cases); i++) {
		struct arena *arena = arena_new();
		struct rego_errors errors = { .arena = arena };
		const char *text = arena_printf(arena, "package t\n%s\n",
		    equivalence_cases[i].source);
		struct ast_module *module;

		assert_int_equal(parse_module(arena, "t.rego", str_from_c(text), REGO_V1, &module,
				     &errors),
		    OK);
		text = arena_printf(arena, "package t\n%s\n", equivalence_cases[i].formatted);
		if (format_check_equivalence(arena, module, str_from_c(text), &options, &errors) !=
		    (equivalence_cases[i].same ? OK : ERR_INVAL))
			fail_msg("%s", equivalence_cases[i].formatted);
		arena_free(arena);
	}
}
