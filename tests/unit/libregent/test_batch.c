/* Tests that batch mode gives the results of single runs with less work. */
#include <regent/rego.h>
#include <stdio.h>
#include <string.h>

#include "unit/harness.h"

/* Rules that read the input directly, indirectly or not at all. */
static const char policy_text[] =
    "package p\n"
    "teams := {name: t.id | some t in data.teams; some name in t.people}\n"
    "ids contains t.id if some t in data.teams\n"
    "sizes[t.id] := count(t.people) if some t in data.teams\n"
    "most := max([n | some n in sizes])\n"
    "none if count(data.teams) > 100\n"
    "default named := false\n"
    "named if input.user in ids\n"
    "through := named\n"
    "twice(x) := x * most\n"
    "of_input := twice(input.n)\n"
    "of_data := twice(2)\n"
    "broken := to_number(\"no\")\n"
    "elsewhere if named with input as {\"user\": \"a\"}\n"
    "mocked if most == 0 with data.teams as [{\"id\": input.n, \"people\": []}]\n"
    "everything := count(data.p.ids) + count(data.teams)\n"
    "stamp := time.now_ns()\n"
    "dice := rand.intn(\"dice\", 1000000)\n"
    "asked := acme.next()\n"
    "team := teams[input.user]\n"
    "clash := 1 if input.n >= 3\n"
    "clash := 2 if input.n == 3\n";

static const char data_text[] = "{\"teams\": ["
				"{\"id\": \"a\", \"people\": [\"ada\", \"alan\"]},"
				"{\"id\": \"b\", \"people\": [\"bob\"]}]}";

static const char *const inputs[] = { "{\"user\": \"ada\", \"n\": 1}",
	"{\"user\": \"b\", \"n\": 2}", "{\"user\": \"bob\", \"n\": 3}", "{}", "{",
	"{\"user\": \"eve\", \"n\": 4}", "{\"user\": \"ada\", \"n\": 1}" };
enum { INPUTS = sizeof(inputs) / sizeof(*inputs), CLASH = 2, BROKEN = 4 };

/* A nondeterministic builtin, which every custom builtin is assumed to be. */
static enum regent_status
next_number(void *ctx, struct regent_builtin_call *call, const struct regent_value *args,
    struct regent_value *ret)
{
	(void)call;
	(void)args;
	*ret = regent_value_int(++*(int *)ctx);
	return REGENT_OK;
}

static struct regent_value
read_json(struct regent_memory *memory, const char *text)
{
	struct regent_value v;

	assert_int_equal(regent_value_from_json(memory, text, strlen(text), &v, NULL), REGENT_OK);
	return v;
}

static struct regent_query *
prepare(const char *text, const char *query, int *calls)
{
	const struct regent_module module = { "p.rego", text, strlen(text) };
	const struct regent_builtin next = { "acme.next", 0, NULL, next_number, calls };
	struct regent_memory *memory = regent_memory_new();
	const struct regent_policy_options options = { .size = sizeof(options),
		.data = read_json(memory, data_text),
		.builtins = &next,
		.n_builtins = 1 };
	struct regent_policy *policy;
	struct regent_query *prepared;
	struct regent_errors *errors;

	if (regent_policy_new(&module, 1, &options, &policy, &errors) != REGENT_OK)
		fail_msg("%s", regent_errors_text(errors));
	assert_int_equal(regent_query_new(policy, query, &prepared, NULL), REGENT_OK);
	regent_policy_free(policy);
	regent_memory_free(memory);
	return prepared;
}

enum { RESULT_MAX = 4096 };

/* Formats the result or error for the i-th input. */
static void
run_input(struct regent_eval *eval, const struct regent_query *query, int i, char *ret)
{
	enum regent_status status;

	regent_eval_set_time(eval, 1000 + i);
	regent_eval_set_seed(eval, (uint64_t)i);
	status = regent_eval_set_input_json(eval, inputs[i], strlen(inputs[i]));
	if (status == REGENT_OK)
		status = regent_eval_run(eval, query);
	assert_int_equal(status,
	    i == BROKEN	   ? REGENT_SYNTAX :
		i == CLASH ? REGENT_FAILED :
			     REGENT_OK);
	snprintf(ret, RESULT_MAX, "%s",
	    status != REGENT_OK ?
		regent_errors_text(regent_eval_errors(eval)) :
		regent_value_to_json(regent_eval_memory(eval), regent_eval_result(eval), NULL));
}

TEST(batch_results_equal_single_runs)
{
	int one_calls = 0, batch_calls = 0;
	struct regent_query *one = prepare(policy_text, "data.p", &one_calls);
	struct regent_query *many = prepare(policy_text, "data.p", &batch_calls);
	struct regent_eval *batch = regent_eval_new();

	regent_eval_set_batch(batch, true);
	for (int i = 0; i < INPUTS; i++) {
		struct regent_eval *single = regent_eval_new();
		char want[RESULT_MAX], got[RESULT_MAX];

		run_input(single, one, i, want);
		run_input(batch, many, i, got);
		assert_string_equal(got, want);
		regent_eval_free(single);
	}
	assert_int_equal(batch_calls, one_calls);
	regent_eval_free(batch);
	regent_query_free(one);
	regent_query_free(many);
}

/* -- Caching -- */

static const char squares[] = "package p\n"
			      "squares := {x: y | some x in numbers.range(1, 20000); y := x * x}\n"
			      "y := squares[input.x] + count(data.teams)";

static uint64_t
run(struct regent_eval *eval, const struct regent_query *query, int want)
{
	int64_t y;

	assert_int_equal(regent_eval_set_input_json(eval, "{\"x\": 3}", 8), REGENT_OK);
	assert_int_equal(regent_eval_run(eval, query), REGENT_OK);
	assert_true(regent_value_to_int(regent_eval_result(eval), &y));
	assert_int_equal(y, want);
	return regent_eval_fuel(eval);
}

TEST(input_independent_rule_is_evaluated_once)
{
	int calls = 0;
	struct regent_query *query = prepare(squares, "data.p.y", &calls);
	struct regent_query *other = prepare(squares, "data.p.y", &calls);
	struct regent_eval *eval = regent_eval_new();
	uint64_t all = run(eval, query, 11);

	assert_true(all > 20000);
	assert_int_equal(run(eval, query, 11), all);
	regent_eval_set_batch(eval, true);
	assert_int_equal(run(eval, query, 11), all);
	assert_true(run(eval, query, 11) < 2000);
	/* Another policy or other settings start a new batch. */
	assert_int_equal(run(eval, other, 11), all);
	assert_true(run(eval, other, 11) < 2000);
	regent_eval_set_strict(eval, true);
	assert_int_equal(run(eval, other, 11), all);
	regent_eval_set_batch(eval, false);
	assert_int_equal(run(eval, other, 11), all);
	assert_int_equal(run(eval, other, 11), all);
	regent_eval_free(eval);
	regent_query_free(query);
	regent_query_free(other);
}

TEST(new_data_invalidates_the_cache)
{
	int calls = 0;
	struct regent_query *query = prepare("package p\nn := count(data.teams)\n"
					     "names := [t.id | some t in data.teams]\n"
					     "y := [names, input.x, n]",
	    "data.p.y", &calls);
	struct regent_memory *memory = regent_memory_new();
	struct regent_eval *eval = regent_eval_new();
	struct regent_value before;

	regent_eval_set_batch(eval, true);
	regent_eval_set_input(eval, read_json(memory, "{\"x\": 0}"));
	assert_int_equal(regent_eval_run(eval, query), REGENT_OK);
	assert_int_equal(regent_eval_run(eval, query), REGENT_OK);
	before = regent_eval_result(eval);
	assert_int_equal(regent_eval_set_data(eval,
			     read_json(memory, "{\"teams\": [{\"id\": \"c\"}]}")),
	    REGENT_OK);
	/* Results stay valid until the next run, even if settings change. */
	assert_string_equal(regent_value_to_json(memory, before, NULL), "[[\"a\",\"b\"],0,2]");
	assert_int_equal(regent_eval_run(eval, query), REGENT_OK);
	assert_string_equal(regent_value_to_json(memory, regent_eval_result(eval), NULL),
	    "[[\"c\"],0,1]");
	regent_eval_free(eval);
	regent_memory_free(memory);
	regent_query_free(query);
}

TEST(data_is_indexed_once)
{
	enum { NUMBERS = 5000, RUNS = 5 };
	static const char text[] = "package p\n"
				   "place(x) := i if { some i, n in data.numbers; n == x }\n"
				   "near := numbers.range(input.x - 50, input.x + 50)\n"
				   "y := [place(input.x), z] if {\n"
				   "	z := place(input.x) with data.numbers as near\n"
				   "}";
	int calls = 0;
	struct regent_query *query = prepare(text, "data.p.y", &calls);
	struct regent_memory *memory = regent_memory_new();
	struct regent_value numbers[NUMBERS], data = read_json(memory, "{}");
	struct regent_value key = read_json(memory, "\"numbers\""), list;
	struct regent_eval *eval = regent_eval_new();

	for (int i = 0; i < NUMBERS; i++)
		numbers[i] = regent_value_int(i);
	assert_int_equal(regent_value_array(memory, numbers, NUMBERS, &list), REGENT_OK);
	assert_int_equal(regent_value_object(memory, &key, &list, 1, &data), REGENT_OK);
	assert_int_equal(regent_eval_set_data(eval, data), REGENT_OK);
	regent_eval_set_batch(eval, true);
	for (int i = 0; i < RUNS; i++) {
		char input[32], want[32];

		snprintf(input, sizeof(input), "{\"x\": %d}", 900 * i + 70);
		snprintf(want, sizeof(want), "[%d,50]", 900 * i + 70);
		assert_int_equal(regent_eval_set_input_json(eval, input, strlen(input)), REGENT_OK);
		assert_int_equal(regent_eval_run(eval, query), REGENT_OK);
		assert_string_equal(regent_value_to_json(memory, regent_eval_result(eval), NULL),
		    want);
		/* The second run builds an index. */
		assert_true(i == 1 || (regent_eval_fuel(eval) > NUMBERS) == (i == 0));
	}
	regent_eval_free(eval);
	regent_memory_free(memory);
	regent_query_free(query);
}

/* A new query may reuse the address of a freed one, so the cache must not be
 * keyed on it. */
TEST(queries_can_be_freed_during_a_batch)
{
	static const char *const queries[][2] = {
		{ "some r in data.rows; r.a = input.x; n := r.a", "5" },
		{ "some r in data.rows; r.b = input.x; n := r.a", "4" },
	};
	const struct regent_module module = { "p.rego", "package p", 9 };
	struct regent_memory *memory = regent_memory_new();
	struct regent_eval *eval = regent_eval_new();
	struct regent_policy *policy;
	char rows[2000] = "{\"rows\": [{}";

	for (int i = 0; i < 40; i++)
		snprintf(rows + strlen(rows), sizeof(rows) - strlen(rows),
		    ", {\"a\": %d, \"b\": %d}", i, i + 1);
	strcat(rows, "]}");
	assert_int_equal(regent_policy_new(&module, 1, NULL, &policy, NULL), REGENT_OK);
	assert_int_equal(regent_eval_set_data(eval, read_json(memory, rows)), REGENT_OK);
	regent_eval_set_input(eval, read_json(memory, "{\"x\": 5}"));
	regent_eval_set_batch(eval, true);
	for (int i = 0; i < 12; i++) {
		const char *const *one = queries[i / 3 % 2];
		struct regent_query *query;

		assert_int_equal(regent_query_new(policy, one[0], &query, NULL), REGENT_OK);
		assert_int_equal(regent_eval_run(eval, query), REGENT_OK);
		assert_int_equal(regent_eval_count(eval), 1);
		assert_string_equal(regent_value_to_json(memory,
					regent_value_get(regent_eval_bindings(eval, 0), "n"), NULL),
		    one[1]);
		regent_query_free(query);
	}
	regent_policy_free(policy);
	regent_eval_free(eval);
	regent_memory_free(memory);
}

static void
expect_int(struct regent_eval *eval, const struct regent_query *query, int64_t expected)
{
	int64_t i = 0;

	assert_int_equal(regent_eval_run(eval, query), REGENT_OK);
	assert_true(regent_value_to_int(regent_eval_result(eval), &i));
	assert_int_equal(i, expected);
}

/* After several inputs, only the parts that the first query reads are decoded. */
TEST(another_query_sees_all_of_the_input)
{
	static const char json[] = "{\"a\": 1, \"\\u0062\": [2, 3]}";
	static const char packed[] = "\x82\xa1\x61\x01\xa1\x62\x92\x02\x03";
	struct regent_eval *eval = regent_eval_new();
	struct regent_query *b = prepare("package p", "input.b[1]", NULL);

	for (int turn = 0; turn < 4; turn++) {
		struct regent_query *a = prepare("package p", "input.a", NULL);

		for (int i = 0; i < 100; i++) {
			char text[1024]; /* Short JSON is always decoded in full. */
			enum regent_status status;

			memset(text, ' ', sizeof(text));
			if (turn % 2 == 0)
				status = regent_eval_set_input_json(eval,
				    memcpy(text, json, strlen(json)), sizeof(text));
			else
				status = regent_eval_set_input_msgpack(eval,
				    memcpy(text, packed, strlen(packed)), strlen(packed));
			assert_int_equal(status, REGENT_OK);
			memset(text, 0, sizeof(text));
			expect_int(eval, a, 1);
		}
		regent_query_free(a);
		if (turn < 2) {
			expect_int(eval, b, 3);
			continue;
		}
		/* A value set afterward is not overwritten by the saved bytes. */
		regent_eval_set_input(eval, regent_value_null());
		assert_int_equal(regent_eval_run(eval, b), REGENT_OK);
		assert_int_equal(regent_eval_count(eval), 0);
	}
	regent_query_free(b);
	regent_eval_free(eval);
}

TEST(limits_are_per_run_and_cancel_is_sticky)
{
	int calls = 0;
	struct regent_query *query = prepare(squares, "data.p.y", &calls);
	struct regent_limits limits = { .size = sizeof(limits), .fuel = 5000 };
	struct regent_eval *eval = regent_eval_new();

	regent_eval_set_batch(eval, true);
	assert_int_equal(regent_eval_set_input_json(eval, "{\"x\": 3}", 8), REGENT_OK);
	assert_int_equal(regent_eval_set_limits(eval, &limits), REGENT_OK);
	assert_int_equal(regent_eval_run(eval, query), REGENT_LIMIT);
	assert_int_equal(regent_eval_run(eval, query), REGENT_LIMIT);
	limits.fuel = 0;
	assert_int_equal(regent_eval_set_limits(eval, &limits), REGENT_OK);
	run(eval, query, 11);
	regent_eval_cancel(eval);
	assert_int_equal(regent_eval_run(eval, query), REGENT_CANCELLED);
	assert_int_equal(regent_eval_run(eval, query), REGENT_CANCELLED);
	regent_eval_free(eval);
	regent_query_free(query);
}
