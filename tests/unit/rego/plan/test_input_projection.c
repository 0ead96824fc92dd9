/* Tests input projection: which parts of the input a query reads, and that
 * those parts give the same result as the whole input. */
#include "rego/rego.h"
#include "unit/harness.h"

enum { POLICIES = 1500, INPUTS = 12, RULES = 4, INPUT_DEPTH = 4 };

/* Prepares a query. Returns NULL if the rules do not compile. */
static struct rego_query *
prepare(struct arena *arena, const char *rules, bool trace)
{
	const struct rego_source source = { "p.rego",
		str_from_c(arena_printf(arena, "package p\n%s\n", rules)), REGO_V1 };
	const struct rego_options options = { .trace = trace };
	struct rego_errors errors = { .arena = arena };
	struct rego_policy *policy;
	struct rego_query *query = NULL;

	if (rego_compile(&source, 1, &options, &policy, &errors) != OK)
		return NULL;
	IGNORE_RESULT(rego_prepare(policy, STR("data.p.q"), NULL, &query, &errors));
	rego_policy_unref(policy);
	return query;
}

/* Formats a projection: nothing for a whole value, braces around parts, and `*`
 * for all other members. */
static void
show(const struct projection *parts, struct buf *out)
{
	if (parts == NULL)
		return;
	buf_add_byte(out, '{');
	for (uint32_t i = 0; i < parts->n + parts->others; i++) {
		buf_add_c(out, i > 0 ? " " : "");
		buf_add_str(out, i < parts->n ? parts->members[i].key : STR("*"));
		show(parts->members[i].parts, out);
	}
	buf_add_byte(out, '}');
}

static void
expect(const char *rules, bool trace, const char *expected)
{
	struct arena *arena = arena_new();
	struct rego_query *query = prepare(arena, rules, trace);
	const struct projection *parts;
	struct buf text = { 0 };

	if (query == NULL)
		fail_msg("%s does not compile", rules);
	parts = rego_query_input_projection(query, arena);
	rego_query_free(query);
	show(parts, &text);
	assert_string_equal(buf_cstr(&text), expected);
	buf_fini(&text);
	arena_free(arena);
}

TEST(projection_contains_exactly_the_read_paths)
{
	static const char *const cases[][2] = {
		{ "q := 1", "{}" },
		{ "q := input", "" },
		{ "q if input.a.b == input.c\nr := input.d", "{a{b} c}" },
		{ "q if input.a\nq if not input.b.c", "{a{} b{c{}}}" },
		{ "q if { x := input.a; x.b > 1; x.c < 1 }", "{a{b c}}" },
		{ "q if input.a == 1\nq if { x := input.b; x.c == 1 }", "{a b{c}}" },
		{ "q if { some x in input.a; x.b == 1 }", "{a{*{b}}}" },
		{ "q if { every x in input.a { x.b == 1 } }", "{a{*{b}}}" },
		{ "q := input.a[input.k].b", "{a{*{b}} k}" },
		{ "q := [input.a[0].b, input.a.x.c]", "{a{x{b c} *{b}}}" },
		{ "q := x if [_, {\"b\": x}] = input.a", "{a{*{b *{}}}}" },
		{ "r := input.a\nq := r.b", "{a{b}}" },
		{ "f(x) := x.b\nq := f(input.a).c", "{a{b{c}}}" },
		{ "r := input.a\nr := input.b\nq := r.c", "{a b}" },
		{ "r := input.a if input.x else := input.b\nr := input.c\nq := r.d",
		    "{a b c x{}}" },
		{ "q := object.get(input.a, \"b\", input.c).d", "{a{b{d}} c{d}}" },
		{ "q := [count(input.a), is_object(input.b)]", "{a{*{}} b{}}" },
		{ "q := json.marshal(input.a)", "{a}" },
		{ "r.a := input.a\nr.b := input.b\ns := input.c\nq := r[input.k]", "{a b k}" },
		{ "r := input.a\nq if r == 1 with input.a as input.b", "{a b}" },
		{ "f(x) := x.b\nq if f(input.a) with f as json.marshal", "" },
	};

	for (size_t i = 0; i < ARRAY_LEN(cases); i++)
		expect(cases[i][0], false, cases[i][1]);
	expect("q := input.a", true, "");
}

/* In the analysis, the function's result flows back into its argument without end. */
TEST(cyclic_flow_widens_to_whole_value)
{
	struct arena *arena = arena_new();
	struct rego_query *query = prepare(arena,
	    "f(x) := x\nq := [f(f(input.x).a).c, f(f(input.x).b).c]", false);
	const struct projection *parts = rego_query_input_projection(query, arena);

	assert_int_equal(parts->n, 1);
	assert_in_range(arena_bytes(arena), 1, 1 << 16);
	rego_query_free(query);
	arena_free(arena);
}

/* Random policies */

/* Templates: `@` is an input value, `?` a condition, `#` an earlier rule, `$` a
 * new variable and `%` the latest variable. */
static const char *const values[] = { "input.a", "input.b", "input.a.b", "input.c[0]", "%", "%.a",
	"%.b.c", "%[_]", "%[1]", "input[_]", "%[input.c]", "f(@)", "g(@).a", "#", "#.a", "#[_].b",
	"object.get(@, \"a\", @)", "object.get(@, [\"a\", \"b\"], 1)", "[% | ?][_]" };
static const char *const conditions[] = { "@", "not %.c", "@ == 1", "@ != @", "$ := @", "$ := @",
	"some $ in @", "some _, $ in @", "[$, _] = @", "{\"a\": $} = @", "count(@) > 1",
	"is_array(@)", "type_name(@) != \"null\"", "every e in % { e.a }", "1 in @",
	"# with input.a.b as %", "# with input as %", "not f(%)", "$ := @; %.b == input.b[_].a" };
static const char *const heads[] = { " := @ if { $ := @; ?; ? }", " := % if { $ := @ }",
	" if { $ := @; ?; ? }", " contains @ if { $ := @; ? }", "[k] := %.a if { some k, $ in @ }",
	" := %.b if { $ := @; ? } else := input.c" };

struct generator {
	struct rng rng;
	struct buf text;
	unsigned rule, var, depth;
};

#define PICK(w, list) (list)[rng_below(&(w)->rng, ARRAY_LEN(list))]

static void
write_pattern(struct generator *w, const char *pattern)
{
	unsigned declared = 0;

	w->depth++;
	for (const char *p = pattern; *p != '\0'; p++) {
		if (*p == '@')
			write_pattern(w, w->depth > 3 ? "%" : PICK(w, values));
		else if (*p == '?')
			write_pattern(w, w->depth > 2 ? "%.a" : PICK(w, conditions));
		else if (*p == '#')
			buf_printf(&w->text, "r%u", (unsigned)rng_below(&w->rng, w->rule));
		else if (*p == '$')
			buf_printf(&w->text, "v%u", declared = w->var + 1);
		else if (*p == '%' && w->var > 0)
			buf_printf(&w->text, "v%u", w->var);
		else if (*p == '%')
			buf_add_c(&w->text, "input.a");
		else
			buf_add_byte(&w->text, *p);
		if (declared != 0 && (p[1] == ';' || p[1] == '\0')) {
			w->var = declared;
			declared = 0;
		}
	}
	w->depth--;
}

static void
write_input(struct generator *w, unsigned depth)
{
	static const char *const scalars[] = { "1", "1", "0", "\"a\"", "false", "null" };
	uint64_t kind = depth == 0 ? 2 : rng_below(&w->rng, 6);
	size_t begin = w->text.len + 1;

	if (kind == 0 || depth == INPUT_DEPTH) {
		buf_add_c(&w->text, PICK(w, scalars));
		return;
	}
	buf_add_byte(&w->text, kind == 1 ? '[' : '{');
	for (char key = 'a'; key <= 'd'; key++) {
		if (rng_below(&w->rng, 4) == 0)
			continue;
		buf_add_c(&w->text, w->text.len > begin ? "," : "");
		if (kind != 1)
			buf_printf(&w->text, "\"%c\":", key);
		write_input(w, depth + 1);
	}
	buf_add_byte(&w->text, kind == 1 ? ']' : '}');
}

/* Evaluates the query on JSON text, and returns the value or the errors as text
 * in the arena. */
static const char *
evaluate(struct arena *arena, const struct rego_query *query, struct str text,
    const struct projection *parts, bool strict)
{
	struct rego_errors errors = { .arena = arena };
	struct value slots[VALUE_SLOTS] = { 0 }, v = VALUE_UNDEF;
	struct rego_eval eval = { .slots = slots, .strict_errors = strict };
	struct buf out = { 0 };
	const char *result;

	assert_int_equal(projection_from_json(arena, text, NULL, parts, &eval.input, slots, NULL),
	    OK);
	if (rego_eval_value(query, &eval, arena, &v, &errors) != OK)
		rego_errors_format(&errors, &out);
	else if (value_defined(v))
		value_to_rego(v, &out);
	result = arena_strdup(arena, buf_cstr(&out));
	buf_fini(&out);
	return result;
}

static const char *
write_policy(struct generator *w, struct arena *arena)
{
	buf_clear(&w->text);
	buf_add_c(&w->text, "f(x) := x.b\ng(x) := x if x.c\nr0 := input.b\n");
	for (w->rule = 1; w->rule < RULES; w->rule++) {
		w->var = 0;
		buf_printf(&w->text, "r%u", w->rule);
		write_pattern(w, PICK(w, heads));
		buf_add_byte(&w->text, '\n');
	}
	buf_printf(&w->text, "q := r%u", RULES - 1);
	return arena_strdup(arena, buf_cstr(&w->text));
}

TEST(projected_input_gives_same_result)
{
	struct arena *arena = arena_new();
	struct generator w = { 0 };
	int answers = 0;

	rng_seed(&w.rng, 1);
	for (int i = 0; i < POLICIES; i++, arena_reset(arena)) {
		const char *rules = write_policy(&w, arena);
		struct rego_query *query = prepare(arena, rules, false);
		const struct projection *parts = query == NULL ?
		    NULL :
		    rego_query_input_projection(query, arena);

		for (int k = 0; parts != NULL && k < INPUTS; k++) {
			const char *all, *some;

			buf_clear(&w.text);
			write_input(&w, 0);
			all = evaluate(arena, query, buf_str(&w.text), NULL, k % 2);
			some = evaluate(arena, query, buf_str(&w.text), parts, k % 2);
			if (strcmp(all, some) != 0)
				fail_msg("%s\n%s\n%s, not %s", rules, buf_cstr(&w.text), some, all);
			answers += all[0] != '\0';
		}
		rego_query_free(query);
	}
	assert_in_range(answers, POLICIES, POLICIES * INPUTS);
	buf_fini(&w.text);
	arena_free(arena);
}
