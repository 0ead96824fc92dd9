/* Runs small Rego evaluations whose instructions instruction_count.py counts.
 *
 *   instruction_count reference_policy.rego
 *
 * It calls run_case() once per case and prints the case's name and its number
 * of rounds. */
#include <stdio.h>
#include <stdlib.h>

#include "rego/rego.h"

enum { ROUNDS = 100, RULES = 1000, EXPRS = 2000, FILE_MAX = 1 << 20 };

static const char input[] = "{\"service\":\"checkout\",\"cluster\":\"prod-eu1\",\"tier\":\"gold\","
			    "\"cpu\":0.41,\"cpu_target\":0.62,\"queue\":17,\"err_rate\":0.03,"
			    "\"requests\":41,\"state\":\"open\",\"opened_at\":1719403550000000000,"
			    "\"now\":1719403600000000000,\"cur\":12,\"min\":3,\"max\":60,"
			    "\"labels\":{\"team\":\"pay\",\"zone\":\"b\"},"
			    "\"items\":[1,2,3,4,5,6,7,8,9,10],\"key\":\"k-517\"}";

struct test_case {
	const char *name, *rules, *query;
};

/* write_module() supplies the rules of the first two cases. */
static const struct test_case cases[] = {
	{ "proto", NULL, "data.proto.out" },
	{ "thousand_rules", NULL, "data.t.p" },
	{ "nothing", "p := 1", "data.t.p" },
	{ "loop", "p if { some x in input.items; x > 9 }", "data.t.p" },
	{ "every", "p if every x in input.items { x < 11 }", "data.t.p" },
	{ "comprehension", "p := {x: y | some x, y in input.items}", "data.t.p" },
	{ "functions",
	    "p := f(input.min) + f(input.max)\n"
	    "f(x) := x * 2 if x < 10\n"
	    "f(x) := x if x >= 10",
	    "data.t.p" },
	{ "messages",
	    "p contains msg if {\n"
	    "\tsome k, v in input.labels\n"
	    "\tmsg := sprintf(\"%s=%s\", [k, upper(v)])\n"
	    "}",
	    "data.t.p" },
	{ "data", "p if data.teams[input.labels.team].zones[_] == \"b\"", "data.t.p" },
	{ "with",
	    "p if q with input.tier as \"silver\"\n"
	    "q if input.tier == \"silver\"",
	    "data.t.p" },
};

void run_case(const struct rego_source *source, const struct rego_query *query,
    const struct rego_eval *eval, struct arena *arena);

/* Compiles `source`, or evaluates `query` if there is none. Callgrind finds this
 * function by name and dumps its counters after each call. */
__attribute__((noinline)) void
run_case(const struct rego_source *source, const struct rego_query *query,
    const struct rego_eval *eval, struct arena *arena)
{
	if (source != NULL) {
		struct rego_errors errors = { .arena = arena };
		struct rego_policy *policy;

		if (rego_compile(source, 1, NULL, &policy, &errors) != OK)
			abort();
		rego_policy_unref(policy);
		return;
	}
	for (int i = 0; i < ROUNDS; i++) {
		struct rego_errors errors = { .arena = arena };
		struct value v = VALUE_UNDEF;

		arena_reset(arena);
		if (rego_eval_value(query, eval, arena, &v, &errors) != OK || !value_defined(v))
			abort();
	}
}

/* Each expression needs the next one, so a compiler that rescans the body to
 * order it takes quadratic time. */
static void
compile_reversed_body(struct buf *module, struct arena *arena)
{
	struct rego_source source = { "smoke.rego", .version = REGO_V1 };

	buf_clear(module);
	buf_add_c(module, "package t\np if {\n");
	for (int i = 1; i < EXPRS; i++)
		buf_printf(module, "a%d = a%d\n", i, i + 1);
	buf_printf(module, "a%d = 1\n}\n", EXPRS);
	source.text = buf_str(module);
	run_case(&source, NULL, NULL, arena);
	printf("compile_reversed_body %d\n", EXPRS);
}

static void
write_module(const struct test_case *test, const char *policy_path, struct buf *out)
{
	buf_clear(out);
	if (strcmp(test->name, "proto") == 0) {
		if (file_read(policy_path, FILE_MAX, out, NULL) != OK)
			abort();
		return;
	}
	buf_add_c(out, "package t\n");
	if (test->rules != NULL)
		buf_add_c(out, test->rules);
	for (int i = 0; test->rules == NULL && i < RULES; i++)
		buf_printf(out, "p := %d if input.key == \"k-%d\"\n", i, i);
}

int
main(int argc, char **argv)
{
	struct arena *setup_arena = arena_new(), *arena = arena_new();
	struct rego_errors errors = { .arena = setup_arena };
	struct rego_eval eval = { 0 };
	struct buf module = { 0 };

	if (argc != 2 ||
	    value_from_json(setup_arena, str_from_c(input), &json_limits_default, &eval.input,
		NULL) != OK ||
	    value_from_json(setup_arena, STR("{\"teams\":{\"pay\":{\"zones\":[\"a\",\"b\"]}}}"),
		&json_limits_default, &eval.data, NULL) != OK)
		return 2;
	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		struct rego_source source = { "smoke.rego" };
		struct rego_policy *policy;
		struct rego_query *query;

		write_module(&cases[i], argv[1], &module);
		source.text = buf_str(&module);
		source.version = REGO_V1;
		if (rego_compile(&source, 1, NULL, &policy, &errors) != OK ||
		    rego_prepare(policy, str_from_c(cases[i].query), NULL, &query, &errors) != OK)
			abort();
		run_case(NULL, query, &eval, arena);
		printf("%s %d\n", cases[i].name, ROUNDS);
		rego_query_free(query);
		rego_policy_unref(policy);
	}
	compile_reversed_body(&module, arena);
	buf_fini(&module);
	arena_free(setup_arena);
	arena_free(arena);
	return 0;
}
