/* Tests the Rego compiler: rewrites, errors, safety reordering, the rule tree
 * and queries. */
#include <sys/resource.h>
#include <time.h>

#include "rego/compile/compile.h"
#include "rego/compile/var_set.h"
#include "rego/syntax/parse.h"
#include "rego/syntax/print.h"
#include "unit/harness.h"

/* A module and its expected output: the compiled rules, or one "row:col: code:
 * text" line per error. */
struct example {
	const char *module; /* Follows "package t\n". */
	const char *want;
	const char *options; /* Letters: 0 for v0, s for strict, p for print. */
};

static void
add_errors(const struct rego_errors *errors, struct buf *out)
{
	for (size_t i = 0; i < errors->list.n; i++) {
		const struct rego_error *e = &errors->list.items[i];

		buf_printf(out, "%u:%u: %s: %s\n", e->loc.row, e->loc.col, rego_code_text(e->code),
		    e->text);
	}
}

static struct compiled *
compile_text(struct arena *arena, const char *text, const char *options, struct rego_errors *errors)
{
	bool v0 = strchr(options, '0') != NULL;
	struct rego_options o = {
		.strict = strchr(options, 's') != NULL,
		.print = strchr(options, 'p') != NULL,
	};
	struct ast_module *module;
	struct compiled *compiled;

	if (parse_module(arena, "t.rego", str_from_c(text), v0 ? REGO_V0 : REGO_V1, &module,
		errors) != OK)
		return NULL;
	if (compile_modules(arena, &module, 1, &o, &compiled, errors) != OK)
		return NULL;
	return compiled;
}

static void
check(const struct example *example)
{
	struct arena *arena = arena_new();
	struct rego_errors errors = { .arena = arena };
	const char *text = arena_printf(arena, "package t\n%s", example->module);
	struct compiled *compiled = compile_text(arena, text, example->options, &errors);
	struct buf out = { 0 };

	if (compiled == NULL)
		add_errors(&errors, &out);
	for (size_t i = 0; compiled != NULL && i < compiled->n_rules; i++) {
		print_rule(compiled->rules[i], &out);
		buf_add_byte(&out, '\n');
	}
	if (strcmp(buf_cstr(&out), example->want) != 0)
		print_message("in: %s\n", example->module);
	assert_string_equal(buf_cstr(&out), example->want);
	buf_fini(&out);
	arena_free(arena);
}

static const struct example rewrites[] = {
#define X(...) { __VA_ARGS__ },
#include "compile_rewrites.def"
#undef X
};

TEST(modules_are_rewritten_to_normal_form)
{
	for (size_t i = 0; i < ARRAY_LEN(rewrites); i++)
		check(&rewrites[i]);
}

static const struct example mistakes[] = {
#define X(...) { __VA_ARGS__ },
#include "compile_errors.def"
#undef X
};

TEST(compile_errors_match_opa)
{
	for (size_t i = 0; i < ARRAY_LEN(mistakes); i++)
		check(&mistakes[i]);
}

/* The first pass places d and then e. The second places b, and the third a. */
TEST(bodies_are_reordered_pass_by_pass)
{
	check(&(struct example){ "p if { a = b; b = d; c = b; d = 1; e = d; f = a }",
	    "p = true if { d = 1; e = d; b = d; c = b; a = b; f = a }\n", "" });
}

/* Each pass places one expression. tests/unit/rego/instruction_count.c checks that
 * the cost is not quadratic. */
TEST(reversed_long_body_is_reordered)
{
	enum { N = 9800 };
	struct arena *arena = arena_new();
	struct rego_errors errors = { .arena = arena };
	const struct compiled *compiled;
	struct buf text = { 0 };

	buf_add_c(&text, "package t\np if {\n");
	for (int k = N - 1; k > 0; k--)
		buf_printf(&text, "a%d = a%d\n", k, k - 1);
	buf_add_c(&text, "a0 = -1\n}\n");
	compiled = compile_text(arena, buf_cstr(&text), "", &errors);
	assert_non_null(compiled);
	for (unsigned i = 0; i < N; i++)
		assert_int_equal(compiled->rules[0]->body.exprs[i]->loc->row, 2 + N - i);
	buf_fini(&text);
	arena_free(arena);
}

/* The first expression is retried after each of the others. */
TEST(many_retries_use_little_memory)
{
	enum { N = 2000, KB_MAX = 100 << 10 };
	struct arena *arena = arena_new();
	struct rego_errors errors = { .arena = arena };
	struct rusage before, after;
	struct buf text = { 0 };

	buf_add_c(&text, "package t\np if {\ncount([");
	for (int i = 0; i < N; i++)
		buf_printf(&text, "a%d, ", i);
	buf_add_c(&text, "0]) > 0\n");
	for (int i = 0; i < N; i++)
		buf_printf(&text, "a%d = a%d\n", i, i + 1);
	buf_printf(&text, "a%d = 1\n}\n", N);
	assert_int_equal(getrusage(RUSAGE_SELF, &before), 0);
	assert_non_null(compile_text(arena, buf_cstr(&text), "", &errors));
	assert_int_equal(getrusage(RUSAGE_SELF, &after), 0);
#ifndef __SANITIZE_ADDRESS__ /* It quarantines freed memory. */
	assert_in_range(after.ru_maxrss - before.ru_maxrss, 0, KB_MAX);
#endif
	buf_fini(&text);
	arena_free(arena);
}

TEST(errors_stop_at_the_limit)
{
	struct arena *arena = arena_new();
	struct rego_errors errors = { .arena = arena, .limit = 3 };

	assert_null(compile_text(arena, "package t\np if { a; b; c; d; e }\n", "", &errors));
	assert_int_equal(errors.list.n, 4);
	assert_true(errors.limit_reached);
	assert_string_equal(errors.list.items[0].text, "var a is unsafe");
	assert_string_equal(errors.list.items[3].text, "error limit reached");
	arena_free(arena);
}

/* A module in another Rego version has an error in every rule. */
TEST(all_syntax_errors_are_reported)
{
	struct arena *arena = arena_new();
	struct rego_errors errors = { .arena = arena, .limit = 3 };
	struct rego_errors few = { .arena = arena, .parse_limit = 4 };
	struct buf text = { 0 };

	buf_add_c(&text, "package t\n");
	for (unsigned i = 0; i < 20; i++)
		buf_printf(&text, "p%u { true }\n", i);
	assert_null(compile_text(arena, buf_cstr(&text), "", &errors));
	assert_int_equal(errors.list.n, 20);
	assert_false(errors.limit_reached);
	assert_null(compile_text(arena, buf_cstr(&text), "", &few));
	assert_int_equal(few.list.n, 5);
	assert_true(few.limit_reached);
	buf_fini(&text);
	arena_free(arena);
}

static struct ast_term *
parse_ref(struct arena *arena, const char *text)
{
	struct rego_errors errors = { .arena = arena };
	struct ast_term *term;

	assert_int_equal(parse_term_text(arena, str_from_c(text), &term, &errors), OK);
	return term;
}

TEST(the_rule_tree_is_ordered_and_found_by_ref)
{
	struct arena *arena = arena_new();
	struct rego_errors errors = { .arena = arena };
	struct compiled *compiled = compile_text(arena,
	    "package t.u\nz := 1\na := 2\na := 3 if false\n"
	    "m[x].y := 1 if some x in [1]\n",
	    "", &errors);
	const struct rule_node *node;
	size_t used;

	assert_non_null(compiled);
	node = compiled_find(compiled, parse_ref(arena, "data.t.u"));
	assert_non_null(node);
	assert_int_equal(node->n_children, 3);
	assert_int_equal(node->children[0]->n_rules, 2);
	assert_true(str_eq(value_str(node->children[0]->key), STR("a")));
	assert_true(str_eq(value_str(node->children[2]->key), STR("z")));
	assert_null(compiled_find(compiled, parse_ref(arena, "data.t.q")));
	node = compiled_walk(compiled, parse_ref(arena, "data.t.u.m[1].y"), &used);
	assert_int_equal(used, 4);
	assert_int_equal(node->n_rules, 1);
	assert_int_equal(node->rules[0]->path.n, 6);
	arena_free(arena);
}

TEST(rules_resolve_across_modules)
{
	struct arena *arena = arena_new();
	struct rego_errors errors = { .arena = arena };
	struct rego_options options = { 0 };
	struct ast_module *modules[2];
	struct compiled *compiled;
	struct buf out = { 0 };

	assert_int_equal(parse_module(arena, "b.rego", STR("package b\np := q\n"), REGO_V1,
			     &modules[0], &errors),
	    OK);
	assert_int_equal(parse_module(arena, "a.rego", STR("package b\nq := 1\n"), REGO_V1,
			     &modules[1], &errors),
	    OK);
	assert_int_equal(compile_modules(arena, modules, 2, &options, &compiled, &errors), OK);
	assert_string_equal(compiled->modules[0]->file, "a.rego");
	print_body(&compiled->rules[1]->body, &out);
	assert_string_equal(buf_cstr(&out), "__local0__ = data.b.q");
	buf_fini(&out);
	arena_free(arena);
}

/* Queries */

static void
assert_query(const char *text, const char *want)
{
	struct arena *arena = arena_new();
	struct rego_errors errors = { .arena = arena };
	struct rego_options options = { 0 };
	struct compiled *compiled = compile_text(arena, "package t\nf(x) := x + 1\np := 1\n", "",
	    &errors);
	struct compiled_query query = { 0 };
	struct ast_body body;
	struct buf out = { 0 };

	assert_non_null(compiled);
	assert_int_equal(parse_query(arena, "", str_from_c(text), REGO_V1, false, &body, &errors),
	    OK);
	if (compile_query(arena, compiled, NULL, body, &options, &query, &errors) == OK)
		print_body(&query.body, &out);
	add_errors(&errors, &out);
	for (size_t i = 0; i < query.n_vars; i++)
		buf_printf(&out, " %.*s=%.*s", STR_ARG(query.vars[i].name),
		    STR_ARG(query.vars[i].var));
	for (size_t i = 0; i < query.n_exprs; i++)
		buf_printf(&out, " [%.*s]", STR_ARG(query.exprs[i]));
	assert_string_equal(buf_cstr(&out), want);
	buf_fini(&out);
	arena_free(arena);
}

TEST(queries_capture_expression_values)
{
	assert_query("data.t.p", "data.t.p = _ [$term1]");
	assert_query("1 + 2", "plus(1, 2, _) [$term1]");
	assert_query("x := data.t.f(1); y = x",
	    "data.t.f(1, __localq1__); __localq0__ = __localq1__; y = __localq0__ x=__localq0__ "
	    "y=y [] []");
}

TEST(invalid_queries_report_errors)
{
	assert_query("x > 1",
	    "1:1: rego_unsafe_var_error: var x is unsafe\n"
	    "1:1: rego_unsafe_var_error: var _ is unsafe\n");
	assert_query("data.t.g(1)", "1:1: rego_type_error: undefined function data.t.g\n");
}

/* Checks every size, since small and large sets use different lookups. */
TEST(var_sets_keep_order_and_copy_independently)
{
	struct arena *arena = arena_new();
	struct var_set set = { 0 };

	for (unsigned n = 0; n < 300; n++) {
		struct str name = ast_numbered_name(arena, STR("v"), n, STR("_same_end"));
		struct var_set copy = var_set_copy(arena, &set);

		(void)var_set_add(arena, &copy, name);
		assert_false(var_set_has(&set, name));
		(void)var_set_add(arena, &set, name);
		var_set_remove(&set, name);
		assert_false(var_set_has(&set, name));
		assert_true(var_set_has(&copy, name));
		(void)var_set_add(arena, &set, name);
		assert_int_equal(set.n_live, n + 1);
		for (unsigned i = 0; i <= n; i++)
			assert_ptr_equal(var_set_get(&set, copy.entries[i].var), &set.entries[i]);
	}
	arena_free(arena);
}
