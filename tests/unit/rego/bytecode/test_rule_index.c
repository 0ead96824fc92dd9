/* Differential test of rule indexing: evaluates random rule tables with the
 * index and with the IR interpreter, which tries every rule. */
#include "rego/bytecode/rule_index.h"
#include "rego/rego.h"
#include "unit/harness.h"

enum { TABLES = 500, MULTI_KEY_POLICIES = 60, RULES_MAX = 24, INPUTS = 60 };

/* Condition templates: `@` is the document, `#` a number and `$` an unquoted string. */
static const char *const texts[] = { "@ == \"$\"", "\"$\" = @", "startswith(@, \"$\")",
	"endswith(@, \"$\")", "@ in {\"$\", \"$\"}", "glob.match(\"$*\", [\"/\"], @)",
	"glob.match(\"$*\", [], @)", "glob.match(\"$*\", null, @)",
	"glob.match(\"$*\", [\"/\", \".\"], @)", "glob.match(\"$**\", [\"/\"], @)",
	"glob.match(\"$?\", [\"/\"], @)", "glob.match(\"*$\", [\"/\"], @)",
	"glob.match(\"$\", [\"/\"], @)", "@ == \"$\"; input.other",
	"startswith(@, \"$\"); endswith(@, \"a\")", "@ != \"$\"; startswith(@, \"$\")",
	"@ >= \"$\"; @ < \"$\"" };
static const char *const numbers[] = { "@ == #", "@ >= #; @ < #", "@ > #; @ <= #",
	"# < @; # > @; @ >= #", "@ >= #; @ <= #; input.other", "@ == #; @ > #", "@ in [#, #]",
	"@ > #; @ < #; @ != #", "@ == [#]", "@ > #; @ < #; _ = input.other" };

#define PICK(rng, list) (list)[rng_below(rng, ARRAY_LEN(list))]

struct generator {
	struct rng rng;
	struct buf text;
	const char *document;
	int near; /* The next number is close to this. */
	unsigned odd; /* One in this many numbers is not a small integer; 0 disables them. */
};

static void
write_number(struct generator *w)
{
	static const char *const ends[] = { ".0", ".5", "e0", "000000", "e400",
		"0000000000000000000001" };

	w->near += (int)rng_below(&w->rng, 3);
	buf_printf(&w->text, "%d", w->near);
	if (w->near != 0 && w->odd != 0 && rng_below(&w->rng, w->odd) == 0)
		buf_add_c(&w->text, PICK(&w->rng, ends));
}

static void
write_pattern(struct generator *w, const char *pattern)
{
	static const char *const pieces[] = { "a", "b", "c", "d", "/", ".", "\\n", "eleven byte",
		"more than a row has room for" };

	for (const char *p = pattern; *p != '\0'; p++) {
		if (*p == '@')
			buf_add_c(&w->text, w->document);
		else if (*p == '#')
			write_number(w);
		else if (*p != '$')
			buf_add_byte(&w->text, *p);
		for (uint64_t n = *p == '$' ? 1 + rng_below(&w->rng, 2) : 0; n > 0; n--)
			buf_add_c(&w->text, PICK(&w->rng, pieces));
	}
}

/* Prepares a query for the generated module. */
static struct rego_query *
prepare(const struct generator *w, struct arena *arena)
{
	struct rego_errors errors = { .arena = arena };
	struct rego_source source = { "p.rego", .version = REGO_V1 };
	struct rego_policy *policy;
	struct rego_query *query;

	source.text = buf_str(&w->text);
	assert_int_equal(rego_compile(&source, 1, NULL, &policy, &errors), OK);
	assert_int_equal(rego_prepare(policy, STR("data.p.q"), NULL, &query, &errors), OK);
	rego_policy_unref(policy);
	return query;
}

static struct rego_query *
draw_table(struct generator *w, struct arena *arena, bool of_texts)
{
	bool function = rng_below(&w->rng, 3) == 0;
	bool constant = rng_below(&w->rng, 3) == 0;
	uint64_t n = 8 + rng_below(&w->rng, RULES_MAX);

	buf_clear(&w->text);
	buf_add_c(&w->text,
	    function ? "package p\nq := f(input.x)\n" : "package p\ndefault q := -1\n");
	w->document = function ? "x" : "input.x";
	w->odd = (unsigned)rng_below(&w->rng, 3) * 6;
	for (int i = 0; i < (int)n; i++) {
		w->near = 4 * i - 20;
		buf_printf(&w->text, "%s := %d if { ", function ? "f(x)" : "q", constant ? 1 : i);
		write_pattern(w, of_texts ? PICK(&w->rng, texts) : PICK(&w->rng, numbers));
		buf_add_c(&w->text, " }\n");
	}
	return prepare(w, arena);
}

static const char *
evaluate(struct arena *arena, const struct rego_query *query, const struct rego_eval *eval)
{
	struct rego_errors errors = { .arena = arena };
	struct value v = VALUE_UNDEF;

	if (rego_eval_value(query, eval, arena, &v, &errors) != OK)
		return errors.list.items[0].text;
	return value_defined(v) && v.i >= 0 ? arena_printf(arena, "%d", (int)v.i) : "";
}

TEST(indexed_rules_match_ir_interpreter)
{
	static const char *const inputs[] = { "{\"x\": #, \"other\": true}", "{\"x\": #}",
		"{\"x\": [#]}", "{}", "{\"x\": \"$\"}", "{\"x\": \"$\", \"other\": true}",
		"{\"x\": \"$$\"}", "{\"x\": null}" };
	struct arena *arena = arena_new();
	struct generator w = { 0 };
	int answers = 0;

	rng_seed(&w.rng, 1);
	for (int i = 0; i < TABLES; i++, arena_reset(arena)) {
		struct rego_query *query = draw_table(&w, arena, i % 2);
		const char *rules = arena_strdup(arena, buf_cstr(&w.text));

		for (int k = 0; k < INPUTS; k++) {
			struct rego_eval eval = { .strict_errors = k % 2 };
			const char *chosen, *tried;

			buf_clear(&w.text);
			w.near = (int)rng_below(&w.rng, 4 * RULES_MAX) - 24;
			write_pattern(&w,
			    inputs[k % 5 == 0 ?
				    rng_below(&w.rng, ARRAY_LEN(inputs)) :
				    (unsigned)i % 2 * 4 + rng_below(&w.rng, 2 + i % 2)]);
			assert_int_equal(value_from_json(arena, buf_str(&w.text), NULL, &eval.input,
					     NULL),
			    OK);
			chosen = evaluate(arena, query, &eval);
			eval.plain = true;
			tried = evaluate(arena, query, &eval);
			if (strcmp(chosen, tried) != 0)
				fail_msg("%s%s: %s, not %s", rules, buf_cstr(&w.text), chosen,
				    tried);
			answers += tried[0] != '\0';
		}
		rego_query_free(query);
	}
	assert_in_range(answers, TABLES * INPUTS / 10, TABLES * INPUTS);
	buf_fini(&w.text);
	arena_free(arena);
}

/* Documents that the rules of a multi-key policy compare with a few values. */
static const char *const documents[] = { "input.a", "input.b.c", "input.d", "data.e", "input.f" };
static const char *const first_tests[] = { "@ == #", "@ in {#, #}", "@ > #; @ <= #", "@ < #" };
static const char *const last_tests[] = { "startswith(@, \"$\")", "endswith(@, \"$\")",
	"@ == \"$\"" };

static void
write_multi_key_policy(struct generator *w)
{
	uint64_t n = MULTI_INDEX_BLOCKS_MIN + rng_below(&w->rng, 400);
	uint64_t values = 2 + rng_below(&w->rng, 12), often = 1 + rng_below(&w->rng, 8);

	buf_clear(&w->text);
	buf_add_c(&w->text, "package p\nq := sum(r) + count(r)\n");
	for (uint64_t i = 0; i < n; i++) {
		buf_printf(&w->text, "r contains %d if { ", (int)(i * i));
		for (size_t k = 0; k < ARRAY_LEN(documents); k++) {
			w->document = documents[k];
			w->near = (int)rng_below(&w->rng, values);
			if (rng_below(&w->rng, often + 1) == 0)
				continue;
			write_pattern(w,
			    k + 1 < ARRAY_LEN(documents) ? first_tests[rng_below(&w->rng, 1 + k)] :
							   PICK(&w->rng, last_tests));
			buf_add_c(&w->text, "; ");
		}
		buf_add_c(&w->text, "true }\n");
	}
}

static struct value
draw_value(struct generator *w, const char *pattern, struct arena *arena)
{
	struct value v;

	buf_clear(&w->text);
	w->near = (int)rng_below(&w->rng, 6);
	write_pattern(w, pattern);
	assert_int_equal(value_from_json(arena, buf_str(&w->text), NULL, &v, NULL), OK);
	return v;
}

TEST(multi_key_index_keeps_all_matching_rules)
{
	static const char *const inputs[] = {
		"{\"d\": #, \"a\": #, \"b\": {\"c\": #}, \"f\": \"$$\"}",
		"{\"a\": #, \"b\": {\"c\": #}, \"d\": #, \"f\": \"$\"}", "{\"a\": #, \"d\": #}",
		"{\"b\": {\"c\": #}, \"a\": [#], \"d\": #, \"f\": #}"
	};
	struct arena *arena = arena_new();
	struct generator w = { 0 };
	int answers = 0;

	rng_seed(&w.rng, 1);
	for (int i = 0; i < MULTI_KEY_POLICIES; i++, arena_reset(arena)) {
		struct rego_query *query;

		write_multi_key_policy(&w);
		query = prepare(&w, arena);
		for (int k = 0; k < INPUTS; k++) {
			struct rego_eval eval = { .strict_errors = k % 2,
				.input = draw_value(&w, PICK(&w.rng, inputs), arena),
				.data = draw_value(&w, "{\"e\": #}", arena) };
			const char *chosen = evaluate(arena, query, &eval);

			eval.plain = true;
			assert_string_equal(chosen, evaluate(arena, query, &eval));
			answers += strcmp(chosen, "0") != 0;
		}
		rego_query_free(query);
	}
	assert_in_range(answers, MULTI_KEY_POLICIES * INPUTS / 4, MULTI_KEY_POLICIES * INPUTS);
	buf_fini(&w.text);
	arena_free(arena);
}

/* Each single document leaves 400 candidates, which would exceed the fuel. */
TEST(multi_key_index_runs_few_rules)
{
	struct arena *arena = arena_new();
	struct generator w = { 0 };
	struct rego_eval eval = { .limits = { .fuel = 40 } };
	struct rego_query *query;

	buf_add_c(&w.text, "package p\n");
	for (int i = 0; i < 20 * 20 * 20; i++)
		buf_printf(&w.text, "q := %d if { input.a == %d; input.b == %d; input.c == %d }\n",
		    i, i / 400, i / 20 % 20, i % 20);
	query = prepare(&w, arena);
	eval.input = draw_value(&w, "{\"a\": 19, \"b\": 19, \"c\": 17}", arena);
	assert_string_equal(evaluate(arena, query, &eval), "7997");
	rego_query_free(query);
	buf_fini(&w.text);
	arena_free(arena);
}

TEST(glob_index_runs_few_rules)
{
	struct arena *arena = arena_new();
	struct generator w = { 0 };
	struct rego_eval eval = { .limits = { .fuel = 100 } };
	struct rego_query *query;

	buf_add_c(&w.text, "package p\n");
	for (int i = 0; i < 500; i++)
		buf_printf(&w.text, "q := %d if glob.match(\"/t%d/*/x\", [\"/\"], input.a)\n", i,
		    i);
	query = prepare(&w, arena);
	eval.input = draw_value(&w, "{\"a\": \"/t499/y/x\"}", arena);
	assert_string_equal(evaluate(arena, query, &eval), "499");
	rego_query_free(query);
	buf_fini(&w.text);
	arena_free(arena);
}
