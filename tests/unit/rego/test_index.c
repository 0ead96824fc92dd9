/* Tables of rules by chance: what the index chooses, and what it answers by itself,
 * against the plain evaluator, which tries each rule. */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include "rego/rego.h"

enum { TABLES = 500, RULES_MAX = 24, INPUTS = 60 };

/* `@` is the document, `#` a number, `$` a text without its quotes. */
static const char *const texts[] = { "@ == \"$\"", "\"$\" = @",
	"startswith(@, \"$\")", "endswith(@, \"$\")", "@ in {\"$\", \"$\"}",
	"glob.match(\"$*\", [\"/\"], @)", "glob.match(\"$*\", [], @)",
	"glob.match(\"$*\", null, @)", "glob.match(\"$*\", [\"/\", \".\"], @)",
	"glob.match(\"$**\", [\"/\"], @)", "glob.match(\"$?\", [\"/\"], @)",
	"glob.match(\"*$\", [\"/\"], @)", "glob.match(\"$\", [\"/\"], @)",
	"@ == \"$\"; input.other", "startswith(@, \"$\"); endswith(@, \"a\")",
	"@ != \"$\"; startswith(@, \"$\")", "@ >= \"$\"; @ < \"$\"" };
static const char *const numbers[] = { "@ == #", "@ >= #; @ < #",
	"@ > #; @ <= #", "# < @; # > @; @ >= #", "@ >= #; @ <= #; input.other",
	"@ == #; @ > #", "@ in [#, #]", "@ > #; @ < #; @ != #", "@ == [#]",
	"@ > #; @ < #; _ = input.other" };

#define PICK(rng, list) (list)[rng_below(rng, ARRAY_LEN(list))]

struct writing {
	struct rng rng;
	struct buf text;
	const char *document;
	int near; /* numbers are not far from it */
	unsigned odd; /* one in so many is no small integer; 0 = none */
};

static void
write_number(struct writing *w)
{
	static const char *const ends[] = { ".0", ".5", "e0", "000000",
		"e400", "0000000000000000000001" };

	w->near += (int)rng_below(&w->rng, 3);
	buf_printf(&w->text, "%d", w->near);
	if (w->near != 0 && w->odd != 0 && rng_below(&w->rng, w->odd) == 0)
		buf_add_c(&w->text, PICK(&w->rng, ends));
}

static void
write_pattern(struct writing *w, const char *pattern)
{
	static const char *const pieces[] = { "a", "b", "c", "d", "/", ".", "\\n",
		"eleven byte", "more than a row has room for" };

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

static struct rego_query *
draw_table(struct writing *w, struct arena *arena, bool of_texts)
{
	bool function = rng_below(&w->rng, 3) == 0;
	bool constant = rng_below(&w->rng, 3) == 0;
	uint64_t n = 8 + rng_below(&w->rng, RULES_MAX);
	struct rego_errors errors = { .arena = arena };
	struct rego_source source = { "p.rego", .version = REGO_V1 };
	struct rego_policy *policy;
	struct rego_query *query;

	buf_clear(&w->text);
	buf_add_c(&w->text, function ? "package p\nq := f(input.x)\n" :
				       "package p\ndefault q := -1\n");
	w->document = function ? "x" : "input.x";
	w->odd = (unsigned)rng_below(&w->rng, 3) * 6;
	for (int i = 0; i < (int)n; i++) {
		w->near = 4 * i - 20;
		buf_printf(&w->text, "%s := %d if { ", function ? "f(x)" : "q",
		    constant ? 1 : i);
		write_pattern(w,
		    of_texts ? PICK(&w->rng, texts) : PICK(&w->rng, numbers));
		buf_add_c(&w->text, " }\n");
	}
	source.text = buf_str(&w->text);
	assert_int_equal(rego_compile(&source, 1, NULL, &policy, &errors), OK);
	assert_int_equal(rego_prepare(policy, STR("data.p.q"), NULL, &query,
	    &errors), OK);
	rego_policy_unref(policy);
	return query;
}

static const char *
answer(struct arena *arena, const struct rego_query *query,
    const struct rego_eval *eval)
{
	struct rego_errors errors = { .arena = arena };
	struct value v = VALUE_UNDEF;

	if (rego_eval_value(query, eval, arena, &v, &errors) != OK)
		return errors.list.items[0].text;
	return value_defined(v) && v.i >= 0 ?
	    arena_printf(arena, "%d", (int)v.i) :
	    "";
}

static void
tables_answer_as_their_rules_do(void **state)
{
	static const char *const inputs[] = { "{\"x\": #, \"other\": true}",
		"{\"x\": #}", "{\"x\": [#]}", "{}", "{\"x\": \"$\"}",
		"{\"x\": \"$\", \"other\": true}", "{\"x\": \"$$\"}",
		"{\"x\": null}" };
	struct arena *arena = arena_new();
	struct writing w = { 0 };
	int answers = 0;

	UNUSED(state);
	rng_seed(&w.rng, 1);
	for (int i = 0; i < TABLES; i++, arena_reset(arena)) {
		struct rego_query *query = draw_table(&w, arena, i % 2);
		const char *rules = arena_strdup(arena, buf_cstr(&w.text));

		for (int k = 0; k < INPUTS; k++) {
			struct rego_eval eval = { .strict_errors = k % 2 };
			const char *chosen, *tried;

			buf_clear(&w.text);
			w.near = (int)rng_below(&w.rng, 4 * RULES_MAX) - 24;
			write_pattern(&w, inputs[k % 5 == 0 ?
			    rng_below(&w.rng, ARRAY_LEN(inputs)) :
			    (unsigned)i % 2 * 4 + rng_below(&w.rng, 2 + i % 2)]);
			assert_int_equal(value_from_json(arena, buf_str(&w.text),
			    NULL, &eval.input, NULL), OK);
			chosen = answer(arena, query, &eval);
			eval.plain = true;
			tried = answer(arena, query, &eval);
			if (strcmp(chosen, tried) != 0)
				fail_msg("%s%s: %s, not %s", rules,
				    buf_cstr(&w.text), chosen, tried);
			answers += tried[0] != '\0';
		}
		rego_query_free(query);
	}
	assert_in_range(answers, TABLES * INPUTS / 10, TABLES * INPUTS);
	buf_fini(&w.text);
	arena_free(arena);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(tables_answer_as_their_rules_do),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
