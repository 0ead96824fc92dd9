/* Tests hash joins: grouping and joining take linear fuel, and give the same
 * results as a traced policy, which tries all rows. */
#include "rego/rego.h"
#include "unit/harness.h"

/* Returns `n` rows with two tags each. Each key occurs eight times. */
static struct value
rows_new(struct arena *arena, uint32_t n)
{
	struct value *rows = arena_array(arena, n, sizeof(*rows));

	for (uint32_t i = 0; i < n; i++) {
		struct value_pair *row = arena_array(arena, 3, sizeof(*row));
		struct value *tags = arena_array(arena, 2, sizeof(*tags));
		struct value key = value_string_c(arena_printf(arena, "k%u", i / 8));

		tags[0] = key;
		tags[1] = value_int(i / 8);
		row[0] = (struct value_pair){ value_string_c("k"), key };
		row[1] = (struct value_pair){ value_string_c("v"), value_int(i) };
		row[2] = (struct value_pair){ value_string_c("t"), value_array(tags, 2) };
		rows[i] = value_object_from(row, 3);
	}
	return value_array(rows, n);
}

enum eval_mode { DEFAULT_MODE, TRACED, PRECOMPUTED };

/* Appends the value of `data.t.p` or the first error, and returns the fuel used. */
static uint64_t
measure_fuel(const char *rules, uint32_t n, enum eval_mode mode, bool strict, struct buf *out)
{
	struct arena *arena = arena_new();
	const struct rego_source source = { "t.rego",
		str_from_c(arena_printf(arena, "package t\n%s\n", rules)), REGO_V1 };
	const struct rego_options options = { .trace = mode == TRACED };
	struct rego_errors errors = { .arena = arena };
	struct rego_policy *policy = NULL;
	struct rego_query *query = NULL;
	struct value_pair pair = { value_string_c("rows"), rows_new(arena, n) };
	uint64_t steps = 0;
	struct rego_eval eval = { .data = value_object_from(&pair, 1),
		.strict_errors = strict,
		.plain = mode == TRACED, /* The traced form has no joins. */
		.fuel_used = &steps };
	struct rego_precomputed *steady = NULL;
	struct value v;

	if (rego_compile(&source, 1, &options, &policy, &errors) != OK)
		fail_msg("%s: %s", errors.list.items[0].text, rules);
	assert_int_equal(rego_prepare(policy, STR("data.t.p"), &options, &query, &errors), OK);
	if (mode == PRECOMPUTED)
		eval.precomputed = steady = rego_precomputed_new(policy, eval.data);
	if (rego_eval_value(query, &eval, arena, &v, &errors) == OK)
		value_to_rego(v, out);
	else
		buf_add_c(out, errors.list.items[0].text);
	rego_precomputed_free(steady);
	rego_query_free(query);
	rego_policy_unref(policy);
	arena_free(arena);
	return steps;
}

static const char *const linear[] = {
	/* Grouping, in each position where it can occur. */
	"p := {k: vs | k := data.rows[_].k; vs := [v | some j; "
	"data.rows[j].k == k; v := data.rows[j].v]}",
	"p[k] := vs if { k := data.rows[_].k; vs := {v | some row in rows; "
	"row.k == k; v := row.v} }\nrows := data.rows",
	"f(rows, k) := [row.v | row := rows[_]; k == row.k]\n"
	"p := [f(data.rows, k) | k := data.rows[_].k]",
	"p contains [k, count(vs)] if { some i; k := data.rows[i].k; "
	"vs := {j: row | some j, row in data.rows; row.k == k} }",
	/* Joins. */
	"p := [[a.v, b.v] | a := data.rows[_]; b := others[_]; a.k == b.k]\n"
	"others := {i: row | some i, row in data.rows}",
	"p := [a.v | a := data.rows[_]; not missing(a.k)]\n"
	"missing(k) if { some row in data.rows; row.k == k; row.v == 4 }",
	/* Nested, multiple, computed and array keys. */
	"p := [v | k := data.rows[_].k; data.rows[v].t[_] == k]",
	"p := [b.v | a := data.rows[_]; b := data.rows[_]; b.t[1] == a.t[1]; "
	"b.t[0] == a.t[0]]",
	"p := [b.v | a := data.rows[_]; b := data.rows[_]; upper(b.k) == "
	"upper(a.k)]",
	"p := [b.v | a := data.rows[_]; b := data.rows[_]; [b.k, b.v] == "
	"[a.k, a.v]]",
	/* Wide joins: statements other than reads precede or compute the key. */
	"p := [b.v | a := data.rows[_]; b := data.rows[_]; not b.gone; b.k == a.k]",
	"p := [b.v | k := data.rows[_].k; b := data.rows[_]; live(b); b.k == k]\n"
	"live(row) if row.v % 2 == 0",
	"p := [b.v | k := data.rows[_].k; b := data.rows[_]; owner(b) == k]\n"
	"owner(row) := [b.k | b := data.rows[_]; b.v == row.v][0]",
	"p := [n | k := data.rows[_].k; b := data.rows[_]; n := {t | t := b.t[_]}; "
	"every t in b.t { t != 3 }; not gone[b.v]; b.k == k]\ngone contains 4",
	/* A builtin produces the rows. */
	"p := [path | k := data.rows[_].k; walk(data.rows, [path, b]); b.k == k]",
	"p := [b.v | k := data.rows[_].k; b := array.reverse(data.rows)[_]; b.k == k]",
};

TEST(grouping_and_joining_use_linear_fuel)
{
	enum { FEW = 200, MANY = 8 * FEW };

	for (size_t i = 0; i < ARRAY_LEN(linear); i++) {
		struct buf out = { 0 }, all = { 0 };
		uint64_t few = measure_fuel(linear[i], FEW, DEFAULT_MODE, true, &out);
		uint64_t many;

		(void)measure_fuel(linear[i], FEW, TRACED, true, &all);
		assert_string_equal(buf_cstr(&out), buf_cstr(&all));
		many = measure_fuel(linear[i], MANY, DEFAULT_MODE, true, &out);
		if (many > 10 * few)
			fail_msg("%llu steps, then %llu: %s", (unsigned long long)few,
			    (unsigned long long)many, linear[i]);
		buf_fini(&out);
		buf_fini(&all);
	}
}

/* Modules whose result a faulty index would change. */
static const char *const edge_cases[] = {
	/* Numbers are equal regardless of notation, and keep their notation. */
	"xs := [{\"k\": 1, \"v\": 1.0}, {\"k\": 1.0, \"v\": 1}]\n"
	"p := [[k, x.k] | k := all[_].v; x := all[_]; x.k == k]\n"
	"all := array.concat(xs, [{\"k\": i, \"v\": 2} | "
	"some i in numbers.range(1, 20)])",
	/* An element is visited once, even if it has the key repeatedly. */
	"all := [[i % 3, i % 3, 1] | some i in numbers.range(1, 20)]\n"
	"p := [[k, i] | some k in [0, 1, 2, 1]; some i; 1 == count([1 | "
	"all[i][_] == k]); all[i][_] == k]",
	/* An early exit for one element does not affect the next. */
	"p := [k | some k in [\"k0\", \"k1\", \"k7\"]; every row in data.rows "
	"{ not same(row, k) }]\nsame(row, k) if { row.k == k; row.v > 9 }",
	/* Only matching rows raise errors. */
	"p := [v | some k in [\"k1\", \"k2\"]; row := data.rows[_]; "
	"row.k == k; v := to_number(row.k)]",
	"p := [v | some k in [1, 2]; row := data.rows[_]; "
	"to_number(row.k) == k; v := row.v]",
	"p := [v | some k in [\"x\", \"y\"]; row := data.rows[_]; "
	"row.k == k; v := to_number(row.k)]",
	"p := [v | some k in [1, 2]; row := data.rows[_]; row.x == "
	"to_number(row.k); row.v == k; v := row.v]",
	/* Rules before the key raise the same errors as in the first scan. */
	"f(row) := x if { some x in [1, 2]; row.v == 30 }\n"
	"p := [b.v | some k in [\"k0\", \"k1\"]; b := data.rows[_]; not f(b); b.k == k]",
	"f(row) := x if { some x in [1, 2]; row.v == 30 }\n"
	"has(k) if { b := data.rows[_]; not f(b); b.k == k }\n"
	"p := [has(\"k0\"), has(\"k1\"), has(\"k2\")]",
	"f(row) := x if { some x in [1, 2]; row.v == 30 }\n"
	"p := [b.v | a := data.rows[_]; b := data.rows[_]; not f(b); b.k == a.none]",
	"p := [b.v | a := data.rows[_]; b := data.rows[_]; not b.gone; "
	"b.t[a.v % 2] == a.k]",
	"f(k) := [b.v | b := data.rows[_]; not b.v == input; b.k == k]\n"
	"p := [x | some n in [1, 2, 9]; some k in [\"k0\", \"k1\"]; "
	"x := [f(k), f(\"k1\"), f(\"k0\")] with input as n]",
	/* `with` replaces documents and builtins. */
	"f(k) := [v | some v; data.rows[v].k == k]\n"
	"p := [f(\"k1\"), f(\"k1\"), [x | x := f(\"k1\") with data.rows as "
	"array.concat(data.rows, data.rows)]]",
	"f(k) := [v | some v; upper(data.rows[v].k) == k]\n"
	"p := [f(\"K1\"), f(\"K1\"), x, f(\"k1\")] if {\n"
	"x := f(\"k1\") with upper as lower }",
	/* The input differs each time. */
	"p := [vs | some k in [\"k1\", \"k2\", \"k1\"]; vs := found with "
	"input.k as k]\nfound := [v | some v; data.rows[v].k == input.k]",
};

TEST(join_results_match_full_scan)
{
	for (size_t i = 0; i < 2 * ARRAY_LEN(edge_cases); i++) {
		struct buf out = { 0 }, all = { 0 };

		(void)measure_fuel(edge_cases[i / 2], 40, DEFAULT_MODE, i % 2 != 0, &out);
		(void)measure_fuel(edge_cases[i / 2], 40, TRACED, i % 2 != 0, &all);
		assert_string_equal(buf_cstr(&out), buf_cstr(&all));
		buf_clear(&out);
		(void)measure_fuel(edge_cases[i / 2], 40, PRECOMPUTED, i % 2 != 0, &out);
		assert_string_equal(buf_cstr(&out), buf_cstr(&all));
		buf_fini(&out);
		buf_fini(&all);
	}
}

/* `key` simulates a value that depends on the input. */
#define KEY "key := \"k7\" if not input\n"

TEST(precomputed_rules_use_no_fuel)
{
	static const struct {
		const char *rules;
		bool steady;
	} cases[] = {
		{ "p := sum([r.v | some r in data.rows])", true },
		{ KEY "p := [r.v | k := key; some r in data.rows; r.k == k]", true },
		{ KEY "last[r.k] := r.v if { some r in data.rows; r.v % 8 == 7 }\n"
		      "p := [last[key], count(last)]",
		    true },
		{ KEY "total := sum([r.v | some r in data.rows])\n"
		      "p := [total, x, key] if x := total with input as 1",
		    true },
		/* One rule exceeds the limits and another has a conflict. */
		{ KEY "b := count([1 | x := data.rows[_]; y := data.rows[_]; y.v < 0])\n"
		      "c := r.v if some r in data.rows\n"
		      "d := count([1 | data.rows[_]])\np := [d, key]",
		    true },
		{ KEY "c := r.v if some r in data.rows\n"
		      "p := [count([key | data.rows[_]]), c]",
		    false },
		{ KEY "n := count([1 | data.rows[_]; time.now_ns() == 0])\n"
		      "p := [n, key]",
		    false },
		{ KEY "n := count([1 | data.rows[_]]) + data.more\n"
		      "p := [x, key] if x := n with data.more as 1",
		    false },
		{ KEY "n := sum([abs(r.v) | some r in data.rows])\n"
		      "p := [x, key] if x := n with abs as 1",
		    false },
	};
	enum { ROWS = 8000 };

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		struct buf out = { 0 }, all = { 0 };
		uint64_t steps = measure_fuel(cases[i].rules, ROWS, PRECOMPUTED, false, &out);

		assert_true(measure_fuel(cases[i].rules, ROWS, DEFAULT_MODE, false, &all) > ROWS);
		assert_string_equal(buf_cstr(&out), buf_cstr(&all));
		if ((steps < ROWS / 2) != cases[i].steady)
			fail_msg("%llu steps: %s", (unsigned long long)steps, cases[i].rules);
		buf_fini(&out);
		buf_fini(&all);
	}
}
