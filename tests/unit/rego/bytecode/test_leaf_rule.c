/* Tests which rules compile to leaf rules, and when those bail out to the
 * bytecode. The differential tests in tests/conformance/rego check their results. */
#include "rego/rego.h"
#include "unit/harness.h"

enum { SOME_MEMORY = 4 << 20, LITTLE_MEMORY = 64 << 10 };

struct fixture {
	struct arena *arena;
	struct rego_query *query;
	struct rego_eval eval;
	struct value slots[VALUE_SLOTS];
	struct buf out;
};

static struct fixture *
fixture_new(const char *rules)
{
	struct fixture *t = mem_zalloc(sizeof(*t));
	struct rego_errors errors = { .arena = t->arena = arena_new() };
	struct rego_source source = { "test.rego",
		str_from_c(arena_printf(t->arena, "package t\n%s\n", rules)), REGO_V1 };
	struct rego_policy *policy;

	assert_int_equal(rego_compile(&source, 1, NULL, &policy, &errors), OK);
	assert_int_equal(rego_prepare(policy, STR("data.t.p"), NULL, &t->query, &errors), OK);
	rego_policy_unref(policy);
	return t;
}

static void
fixture_free(struct fixture *t)
{
	rego_query_free(t->query);
	arena_free(t->arena);
	buf_fini(&t->out);
	mem_free(t);
}

static void
read_input(struct fixture *t, const char *json)
{
	t->eval.slots = t->slots;
	assert_int_equal(projection_from_json(t->arena, str_from_c(json), NULL,
			     rego_query_input_projection(t->query, t->arena), &t->eval.input,
			     t->slots, NULL),
	    OK);
}

/* Returns the value or the errors as text. */
static const char *
evaluate(struct fixture *t)
{
	struct arena *arena = arena_new();
	struct rego_errors errors = { .arena = arena };
	struct value v;

	buf_clear(&t->out);
	if (rego_eval_value(t->query, &t->eval, arena, &v, &errors) != OK)
		rego_errors_format(&errors, &t->out);
	else if (value_defined(v))
		value_to_rego(v, &t->out);
	arena_free(arena);
	return buf_cstr(&t->out);
}

/* Returns the leaf code in the disassembly, or NULL if there is none. */
static const char *
listing(struct fixture *t)
{
	const char *found;

	buf_clear(&t->out);
	rego_query_print_code(t->query, &t->out);
	found = strstr(buf_cstr(&t->out), "\nleaf\n");
	return found != NULL ? found + strlen("\nleaf\n") : NULL;
}

TEST(slots_and_constants_are_operands)
{
	struct fixture *t = fixture_new("default p := false\n"
					"p if { input.user.role in {\"a\", \"b\"}; not busy }\n"
					"busy if 0.5 <= input.load\n");
	const char *want = "   0 text         -> 4   input[\"user\"][\"role\"] {\"a\", \"b\"}\n"
			   "   1 above        -> 3   input[\"load\"] 0.5\n"
			   "   2 jump         -> 4\n"
			   "   3 return       -> 4   true\n"
			   "   4 return       -> 5   false\n"
			   "   5 end\n";

	assert_memory_equal(listing(t), want, strlen(want));
	fixture_free(t);
}

TEST(loops_calls_and_data_are_not_leaf)
{
	static const char *const rules[] = { "p if input.a[_] == 1", "p := upper(input.a)",
		"p if data.a == input.a", "p if input.a with input as {}", "p := input",
		"p contains input.a" };

	for (size_t i = 0; i < ARRAY_LEN(rules); i++) {
		struct fixture *t = fixture_new(rules[i]);

		assert_null(listing(t));
		fixture_free(t);
	}
}

TEST(errors_bail_out_to_bytecode)
{
	struct fixture *t = fixture_new("p := input.a / input.b\np := 1 if input.one");

	assert_non_null(listing(t));
	read_input(t, "{\"a\": 1, \"b\": 0}");
	assert_string_equal(evaluate(t), "");
	t->eval.strict_errors = true;
	assert_non_null(strstr(evaluate(t), "divide by zero"));
	read_input(t, "{\"a\": 2, \"b\": 2, \"one\": true}");
	assert_string_equal(evaluate(t), "1");
	read_input(t, "{\"a\": 4, \"b\": 2, \"one\": true}");
	assert_non_null(strstr(evaluate(t), "eval_conflict_error"));
	fixture_free(t);
}

/* The whole user object is projected, so the decoder leaves the slot of its
 * name unfilled. */
TEST(unfilled_slot_is_not_a_missing_member)
{
	struct fixture *t =
	    fixture_new("default p := 0\np := input.user if input.user.name == \"a\"");

	assert_non_null(listing(t));
	read_input(t, "{\"user\": {\"name\": \"a\"}}");
	assert_string_equal(evaluate(t), "{\"name\": \"a\"}");
	fixture_free(t);
}

TEST(slots_are_not_read_where_the_input_is_replaced)
{
	struct fixture *t = fixture_new("p := [q, x, q] if x := q with input.a as 2\nq := input.a");

	read_input(t, "{\"a\": 1}");
	assert_string_equal(evaluate(t), "[1, 2, 1]");
	fixture_free(t);
}

TEST(limits_hold_as_for_any_rule)
{
	struct fixture *t = fixture_new("p := [input.a, q]\nq := input.a");
	struct value *zeros = arena_alloc(t->arena, SOME_MEMORY);
	struct value_pair pair = { value_string_c("a"), value_int(1) };
	atomic_bool cancel = true;
	uint64_t fuel[2] = { 0 };

	t->eval.input = value_object_sorted(&pair, 1);
	for (int fast = 0; fast < 2; fast++) {
		t->eval.plain = !fast;
		t->eval.fuel_used = &fuel[fast];
		assert_string_equal(evaluate(t), "[1, 1]");
	}
	assert_int_equal(fuel[0], fuel[1]);
	t->eval.limits.depth = 1;
	assert_non_null(strstr(evaluate(t), "calls deep"));
	t->eval.limits.depth = 0;
	t->eval.cancel = &cancel;
	assert_non_null(strstr(evaluate(t), "cancelled"));
	t->eval.cancel = NULL;
	for (size_t i = 0; i < SOME_MEMORY / sizeof(*zeros); i++)
		zeros[i] = value_int(0);
	for (int little = 0; little < 2; little++) {
		t->eval.limits.memory = little ? LITTLE_MEMORY : SOME_MEMORY;
		pair.val = value_array(zeros, t->eval.limits.memory / sizeof(*zeros));
		t->eval.input = value_object_sorted(&pair, 1);
		assert_non_null(strstr(evaluate(t), "bytes of memory"));
	}
	fixture_free(t);
}

TEST(paths_without_a_slot_are_read)
{
	struct buf rules = { 0 };
	struct fixture *t;

	for (int i = 0; i < 2 * VALUE_SLOTS; i++)
		buf_printf(&rules, "a%d := input.k%d\n", i, i);
	buf_add_c(&rules, "p := [input.k1, input.last.one]");
	t = fixture_new(buf_cstr(&rules));
	assert_int_equal(rego_query_n_slots(t->query), VALUE_SLOTS);
	read_input(t, "{\"k1\": 1, \"last\": {\"one\": 2}}");
	assert_string_equal(evaluate(t), "[1, 2]");
	fixture_free(t);
	buf_fini(&rules);
}
