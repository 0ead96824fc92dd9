/* Calls builtins directly and compares their results with those of OPA 1.23.3.
 * Also tests fuel and memory accounting. */
#include <stdio.h>

#include "rego/builtin/builtin.h"
#include "unit/harness.h"

static uint64_t fuel_left;

static bool
spend(struct builtin_ctx *ctx, uint64_t n)
{
	UNUSED(ctx);
	if (n > fuel_left)
		return false;
	fuel_left -= n;
	return true;
}

/* Replaces each {"$set": [...]} in a JSON value with a set. */
static struct value
with_sets(struct arena *arena, struct value v)
{
	const struct value *set;
	struct value_pair *pairs;
	struct value *items;
	size_t i;

	if (v.tag == VALUE_OBJECT) {
		set = value_object_get_c(v, "$set");
		if (set != NULL) {
			v = with_sets(arena, *set);
			items = arena_memdup(arena, v.items, v.len * sizeof(*items));
			return value_set_from(items, v.len);
		}
		pairs = arena_array(arena, v.len, sizeof(*pairs));
		for (i = 0; i < v.len; i++) {
			pairs[i].key = v.pairs[i].key;
			pairs[i].val = with_sets(arena, v.pairs[i].val);
		}
		return value_object_from(pairs, v.len);
	}
	if (v.tag != VALUE_ARRAY)
		return v;
	items = arena_array(arena, v.len, sizeof(*items));
	for (i = 0; i < v.len; i++)
		items[i] = with_sets(arena, v.items[i]);
	return value_array(items, v.len);
}

/* Calls `name` and writes the result as Rego text, or the error. */
static void
call(struct arena *arena, const char *name, const char *args, struct buf *out)
{
	struct builtin_ctx ctx = { .arena = arena, .spend = spend };
	const struct builtin *b = builtin_find(str_from_c(name));
	struct value list, ret = VALUE_UNDEF;
	struct diag diag = { 0 };

	assert_non_null(b);
	assert_non_null(b->fn);
	if (value_from_json(arena, str_from_c(args), &json_limits_default, &list, &diag) != OK)
		fail_msg("%s: %s", args, diag.text);
	list = with_sets(arena, list);
	assert_int_equal(list.len, b->arity);
	switch (b->fn(&ctx, list.items, &ret)) {
	case BUILTIN_OK:
		value_to_rego(ret, out);
		break;
	case BUILTIN_UNDEFINED:
		buf_add_c(out, "undefined");
		break;
	case BUILTIN_TYPE_ERROR:
		buf_printf(out, "eval_type_error: %s", ctx.diag.text);
		break;
	case BUILTIN_ERROR:
		buf_printf(out, "eval_builtin_error: %s", ctx.diag.text);
		break;
	case BUILTIN_HALT:
		buf_printf(out, "halt: %s", ctx.diag.text);
		break;
	case BUILTIN_UNIMPLEMENTED:
		buf_add_c(out, "absent");
		break;
	}
	builtin_cache_free(ctx.cache);
}

struct builtin_case {
	const char *name, *args, *want;
};

static const struct builtin_case cases[] = {
#define C(name, args, want) { name, args, want },
#include "builtin_cases.def"
#include "document_cases.def"
#include "net_cases.def"
#include "pattern_cases.def"
#include "schema_cases.def"
#include "template_cases.def"
#undef C
};

TEST(table_is_sorted_and_complete)
{
	const struct builtin *all;
	size_t i, n;

	all = builtin_all(&n);
	assert_int_equal(n, 208);
	for (i = 0; i < n; i++) {
		assert_ptr_equal(builtin_find(str_from_c(all[i].name)), &all[i]);
		assert_true(all[i].arity <= BUILTIN_ARGS_MAX);
		assert_int_equal(all[i].type[0], '(');
		if (i > 0)
			assert_true(strcmp(all[i - 1].name, all[i].name) < 0);
	}
	assert_null(builtin_find(STR("no.such")));
}

TEST(builtin_results_match_opa)
{
	struct arena *arena = arena_new();
	struct buf got = { 0 };
	size_t i, failed = 0;

	for (i = 0; i < ARRAY_LEN(cases); i++) {
		fuel_left = 1000000;
		buf_clear(&got);
		call(arena, cases[i].name, cases[i].args, &got);
		if (strcmp(buf_cstr(&got), cases[i].want) != 0) {
			print_error("%s(%s)\n  want %s\n  got  %s\n", cases[i].name, cases[i].args,
			    cases[i].want, buf_cstr(&got));
			failed++;
		}
		arena_reset(arena);
	}
	buf_fini(&got);
	arena_free(arena);
	assert_int_equal(failed, 0);
}

TEST(large_results_halt_at_memory_limit)
{
	static const struct builtin_case big[] = {
		{ "numbers.range", "[1, 1000000000000]", NULL },
		{ "numbers.range", "[1, 1e300]", NULL },
		{ "bits.lsh", "[1, 4000000000]", NULL },
		{ "sprintf", "[\"%900000d%900000d\", [1, 2]]", NULL },
	};
	struct arena *arena = arena_new();
	struct buf got = { 0 };
	size_t i;

	for (i = 0; i < ARRAY_LEN(big); i++) {
		arena_reset(arena);
		arena_set_budget(arena, 1 << 20);
		fuel_left = UINT64_MAX;
		buf_clear(&got);
		call(arena, big[i].name, big[i].args, &got);
		assert_string_equal(buf_cstr(&got),
		    "halt: the result exceeds the memory limit of the evaluation");
	}
	buf_fini(&got);
	arena_free(arena);
}

TEST(long_loops_halt_when_fuel_is_exhausted)
{
	struct arena *arena = arena_new();
	struct buf got = { 0 };

	fuel_left = 100;
	call(arena, "numbers.range", "[1, 100000]", &got);
	assert_string_equal(buf_cstr(&got), "halt: ");
	buf_fini(&got);
	arena_free(arena);
}

/* Returns the fuel that a call spends when its arguments repeat `part` `n` times. */
static uint64_t
cost(const char *name, const char *head, const char *part, unsigned n, const char *tail)
{
	struct arena *arena = arena_new();
	struct buf args = { 0 }, got = { 0 };

	buf_add_c(&args, head);
	while (n-- > 0)
		buf_add_c(&args, part);
	buf_add_c(&args, tail);
	fuel_left = UINT64_MAX;
	call(arena, name, buf_cstr(&args), &got);
	buf_fini(&args);
	buf_fini(&got);
	arena_free(arena);
	return UINT64_MAX - fuel_left;
}

/* Uses certificate serial numbers of 1,000 and 10,000 bytes. */
TEST(big_serial_numbers_cost_quadratic_fuel)
{
	const char *name = "crypto.x509.parse_certificates";

	assert_in_range(cost(name, "[\"MIID+DCCA/ICggPsAQAA", "AAAA", 333, "AAAwADAA\"]"), 0,
	    10000);
	assert_in_range(cost(name, "[\"MIInIDCCJxoCgicUAQAA", "AAAA", 3333, "AAAwADAA\"]"), 300000,
	    1000000);
}

/* The CA excludes 40 domains and the leaf certificate has 2,000 names. */
TEST(name_constraints_cost_fuel_per_pair)
{
	static const char head[] =
	    "[\"MIIBuDCCAWqgAwIBAgIBBTAFBgMrZXAwDDEKMAgGA1UEAwwBcjAeFw02MDAxMDEwMD"
	    "AwMDBaFw00MDAxMDEwMDAwMDBaMAwxCjAIBgNVBAMMAXIwKjAFBgMrZXADIQCKiOPd"
	    "dAnxlf1S2y08ul1yymcJvx2UEhvzdIgBtA9vXKOB8DCB7TAPBgNVHRMBAf8EBTADAQ"
	    "H/MIHZBgNVHR4BAf8Egc4wgcuhgcgwA4IBYjADggFiMAOCAWIwA4IBYjADggFiMAOC"
	    "AWIwA4IBYjADggFiMAOCAWIwA4IBYjADggFiMAOCAWIwA4IBYjADggFiMAOCAWIwA4"
	    "IBYjADggFiMAOCAWIwA4IBYjADggFiMAOCAWIwA4IBYjADggFiMAOCAWIwA4IBYjAD"
	    "ggFiMAOCAWIwA4IBYjADggFiMAOCAWIwA4IBYjADggFiMAOCAWIwA4IBYjADggFiMA"
	    "OCAWIwA4IBYjADggFiMAOCAWIwA4IBYjAFBgMrZXADQQC/YLoPXd87Qu9r7wnq61jo"
	    "rpGzoAR9pP/++7YNwtP3D6z2jg9Eld4o+LZ9ntj/rYQ2p5sTtgYDeHioSAJEAp0JMI"
	    "IYTzCCGAGgAwIBAgIBBTAFBgMrZXAwDDEKMAgGA1UEAwwBcjAeFw02MDAxMDEwMDAw"
	    "MDBaFw00MDAxMDEwMDAwMDBaMA0xCzAJBgNVBAMMAmxsMCowBQYDK2VwAyEAgTl3Dq"
	    "h9F19Wo1Rmw0x+zMuNipG07jeiXfYPW4/Js5SjgheFMIIXgTCCF30GA1UdEQSCF3Qw"
	    "ghdw";
	static const char tail[] =
	    "MAUGAytlcANBAHQf9jdGzVpZBJmvsWz8Rvl6a9yzmEcNsEhBnQuiLA9rfJ7dp5bOvS"
	    "p4DztgZEnQ1liPg+aeXO7fDhgbAMMaQQo=\"]";

	assert_in_range(cost("crypto.x509.parse_and_verify_certificates", head, "ggFh", 2000, tail),
	    2000 * 40, 1000000);
}

/* Each of 1,000 names is searched for among all of them. */
TEST(graphql_name_lookups_cost_quadratic_fuel)
{
	const uint64_t min_cost = 1000 * 1000, max_cost = 10 * min_cost;

	assert_in_range(cost("graphql.is_valid", "[\"{ a(", "x: 1 ", 1000,
			    ") }\", \"type Query { a(x: Int): Int }\"]"),
	    min_cost, max_cost);
	assert_in_range(cost("graphql.is_valid", "[\"", "query q { a } ", 1000,
			    "\", \"type Query { a: Int }\"]"),
	    min_cost, max_cost);
	assert_in_range(cost("graphql.schema_is_valid",
			    "[\"directive @d(x: Int)"
			    " on FIELD_DEFINITION type Query { a: Int @d(",
			    "x: 1 ", 1000, ") }\"]"),
	    min_cost, max_cost);
}

/* Braces around a glob keep its meaning but bypass the bit-parallel fast path. */
TEST(glob_fast_path_agrees_with_regex)
{
	static const char glob_runes[] = "ab/.**?a", text_runes[] = "aabb./";
	struct arena *arena = arena_new();
	struct buf plain = { 0 }, braced = { 0 };
	unsigned matched = 0;
	struct rng rng;

	rng_seed(&rng, 11);
	for (int i = 0; i < 20000; i++) {
		static const char *const delimiters[] = { "null", "[]", "[\"/\"]",
			"[\".\",\"/\"]" };
		const char *delimiter = delimiters[rng_below(&rng, 4)];
		char glob[8], text[8], args[64];
		size_t n = rng_below(&rng, 7), m = rng_below(&rng, 7);

		for (size_t k = 0; k < n; k++)
			glob[k] = glob_runes[rng_below(&rng, 8)];
		for (size_t k = 0; k < m; k++)
			text[k] = text_runes[rng_below(&rng, 6)];
		glob[n] = text[m] = '\0';
		arena_reset(arena);
		buf_clear(&plain);
		buf_clear(&braced);
		fuel_left = 100000;
		snprintf(args, sizeof(args), "[\"%s\",%s,\"%s\"]", glob, delimiter, text);
		call(arena, "glob.match", args, &plain);
		snprintf(args, sizeof(args), "[\"{%s}\",%s,\"%s\"]", glob, delimiter, text);
		call(arena, "glob.match", args, &braced);
		if (!str_eq(buf_str(&plain), buf_str(&braced)))
			fail_msg("%s: %s", args, buf_cstr(&plain));
		matched += str_eq_c(buf_str(&plain), "true");
	}
	assert_in_range(matched, 1000, 19000);
	buf_fini(&plain);
	buf_fini(&braced);
	arena_free(arena);
}

TEST(rand_intn_depends_only_on_seed_and_key)
{
	struct arena *arena = arena_new();
	struct buf a = { 0 }, b = { 0 }, c = { 0 };

	fuel_left = 1000000;
	call(arena, "rand.intn", "[\"x\", 1000000000]", &a);
	call(arena, "rand.intn", "[\"x\", 1000000000]", &b);
	call(arena, "rand.intn", "[\"y\", 1000000000]", &c);
	assert_string_equal(buf_cstr(&a), buf_cstr(&b));
	assert_string_not_equal(buf_cstr(&a), buf_cstr(&c));
	buf_fini(&a);
	buf_fini(&b);
	buf_fini(&c);
	arena_free(arena);
}
