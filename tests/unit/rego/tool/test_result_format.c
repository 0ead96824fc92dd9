/* Tests JSON indentation, durations and tables in evaluation output. */
#include "rego/tool.h"
#include "unit/harness.h"

struct fixture {
	struct arena *arena;
	struct rego_errors errors;
};

static int
set_up(void **state)
{
	struct fixture *f = mem_zalloc(sizeof(*f));

	f->arena = arena_new();
	f->errors.arena = f->arena;
	*state = f;
	return 0;
}

static int
tear_down(void **state)
{
	struct fixture *f = *state;

	arena_free(f->arena);
	mem_free(f);
	return 0;
}

TEST_FIXTURE(set_up, tear_down);

TEST(json_indentation_matches_go)
{
	static const char *const cases[][2] = {
		{ "[]", "[]" },
		{ "{\"a\":{}}", "{\n  \"a\": {}\n}" },
		{ "[1,\"a,[{\\\"\"]", "[\n  1,\n  \"a,[{\\\"\"\n]" },
		{ "{\"a\":[{\"b\":1}],\"c\":\"\\\\\"}",
		    "{\n  \"a\": [\n    "
		    "{\n      \"b\": 1\n    }\n  ],\n  \"c\": \"\\\\\"\n}" },
	};

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		struct buf out = { 0 };

		report_indent(str_from_c(cases[i][0]), &out);
		assert_string_equal(buf_cstr(&out), cases[i][1]);
		buf_fini(&out);
	}
}

TEST(duration_format_matches_go)
{
	static const struct {
		uint64_t ns;
		const char *text;
	} cases[] = { { 0, "0s" }, { 999, "999ns" }, { 1500, "1.5µs" }, { 1000000, "1ms" },
		{ 363312, "363.312µs" }, { 2227088, "2.227088ms" }, { 1305469000, "1.305469s" },
		{ UINT64_C(61000000000), "1m1s" }, { UINT64_C(3600000000000), "1h0m0s" } };

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		struct buf out = { 0 };

		report_duration(cases[i].ns, &out);
		assert_string_equal(buf_cstr(&out), cases[i].text);
		buf_fini(&out);
	}
}

TEST(tables_fit_their_widest_cells)
{
	struct fixture *f = *state;
	struct table table = { .arena = f->arena };
	struct buf out = { 0 };

	table_column(&table, STR("name"));
	table_cell(&table, STR("é世"));
	table_json(&table, value_int(7));
	table_column(&table, STR("n"));
	table_cell(&table, STR("12345"));
	table_json(&table, VALUE_UNDEF);
	table_print(&table, &out);
	assert_string_equal(buf_cstr(&out),
	    "┌──────┬───────┐\n"
	    "│ name │   n   │\n"
	    "├──────┼───────┤\n"
	    "│ é世  │ 12345 │\n"
	    "│ 7    │ null  │\n"
	    "└──────┴───────┘\n");
	buf_fini(&out);
}
