/* Tests the parsing of METADATA annotations: their fields, their scopes and
 * their errors. */
#include "rego/syntax/annotations.h"
#include "rego/syntax/ast_compare.h"
#include "rego/syntax/parse.h"
#include "rego/syntax/ast_dump.h"
#include "unit/harness.h"

static struct ast_module *
parsed(struct arena *arena, const char *text, struct rego_errors *errors)
{
	struct ast_module *module = NULL;

	*errors = (struct rego_errors){ .arena = arena };
	(void)parse_annotated(arena, "t.rego", str_from_c(text), REGO_V1, &module, errors);
	return module;
}

/* Returns the annotations of the module's last rule as JSON, one per line. */
static const char *
last_rule(struct arena *arena, const char *text)
{
	struct rego_errors errors;
	struct ast_module *module = parsed(arena, text, &errors);
	const struct ast_annotations *list;
	struct buf out = { 0 };
	const char *copy;

	assert_non_null(module);
	list = &module->rules[module->n_rules - 1]->annotations;
	for (size_t i = 0; i < list->n; i++) {
		ast_dump_json_annotation(list->items[i], &out);
		buf_add_byte(&out, '\n');
	}
	copy = arena_strndup(arena, out.data, out.len);
	buf_fini(&out);
	return copy;
}

TEST(rule_has_rule_and_document_annotations)
{
	struct arena *arena = arena_new();

	assert_string_equal(last_rule(arena,
				"package t\n"
				"# METADATA\n# scope: document\n# title: all\n"
				"p := 1 if false\n"
				"# METADATA\n# custom: {a: 1.50, d: 2024-01-02}\n"
				"p := 2"),
	    "{\"scope\":\"document\",\"title\":\"all\"}\n"
	    "{\"custom\":{\"a\":1.5,\"d\":\"2024-01-02T00:00:00Z\"},"
	    "\"scope\":\"rule\"}\n");
	assert_string_equal(last_rule(arena, "package t\n# METADATA\n# title: q\nq := 1\np := 2"),
	    "");
	arena_free(arena);
}

TEST(every_field_is_read)
{
	struct arena *arena = arena_new();

	assert_string_equal(
	    last_rule(arena,
		"package t\n"
		"# METADATA\n"
		"# entrypoint: yes\n"
		"# description: |\n#  two\n#  lines\n"
		"# organizations: [A, 5]\n"
		"# authors: [Joe Doe <j@x>, {name: B}]\n"
		"# related_resources: [\"https://x/a b\", {ref: y, description: d}]\n"
		"# schemas: [{input: schema.x}, {data.y: {type: string}}]\n"
		"# labels: {k: v}\n"
		"p := 1"),
	    "{\"authors\":[{\"name\":\"Joe Doe\",\"email\":\"j@x\"},"
	    "{\"name\":\"B\"}],\"description\":\"two\\nlines\\n\","
	    "\"entrypoint\":true,\"labels\":{\"k\":\"v\"},"
	    "\"organizations\":[\"A\",\"5\"],"
	    "\"related_resources\":[{\"ref\":\"https://x/a%20b\"},"
	    "{\"description\":\"d\",\"ref\":\"y\"}],"
	    "\"schemas\":[{\"path\":[{\"type\":\"var\",\"value\":\"input\"}],"
	    "\"schema\":[{\"type\":\"var\",\"value\":\"schema\"},"
	    "{\"type\":\"string\",\"value\":\"x\"}]},"
	    "{\"path\":[{\"type\":\"var\",\"value\":\"data\"},"
	    "{\"type\":\"string\",\"value\":\"y\"}],"
	    "\"definition\":{\"type\":\"string\"}}],"
	    "\"scope\":\"document\"}\n");
	arena_free(arena);
}

/* As in YAML data, explicit keys override merged ones, and earlier merges
 * override later ones. */
TEST(mappings_are_merged)
{
	struct arena *arena = arena_new();

	assert_string_equal(last_rule(arena,
				"package t\n"
				"# METADATA\n"
				"# custom:\n"
				"#   x: &x {a: 1, b: 1}\n"
				"#   y: {b: 2, <<: *x}\n"
				"#   z: {<<: [{a: 3}, *x], '<<': 4}\n"
				"p := 1"),
	    "{\"custom\":{\"x\":{\"a\":1,\"b\":1},\"y\":{\"a\":1,\"b\":2},"
	    "\"z\":{\"\\u003c\\u003c\":4,\"a\":3,\"b\":1}},"
	    "\"scope\":\"rule\"}\n");
	arena_free(arena);
}

static const struct {
	const char *text;
	unsigned row;
	const char *error;
} mistakes[] = {
	{ "# METADATA\n# custom: {<<: 1}\npackage t", 2,
	    "yaml: map merge requires map or sequence of maps as the value" },
	{ "# METADATA\n#\npackage t", 1, "expected METADATA block, found whitespace" },
	{ "# METADATA\n# title: [a]\n# entrypoint: 5\npackage t", 3,
	    "yaml: unmarshal errors:\n"
	    "  line 1: cannot unmarshal !!seq into string\n"
	    "  line 2: cannot unmarshal !!int `5` into bool" },
	{ "# METADATA\n# title: x\n# title: y\npackage t", 3,
	    "yaml: unmarshal errors:\n"
	    "  line 2: mapping key \"title\" already defined at line 1" },
	{ "# METADATA\n# title: *b\npackage t", 2, "yaml: unknown anchor 'b' referenced" },
	{ "# METADATA\n# scope: rule\npackage t", 1,
	    "annotation scope 'rule' must be applied to rule (have package)" },
	{ "# METADATA\n# scope: all\npackage t", 1,
	    "invalid annotation scope 'all'. Use one of 'rule', 'document', 'package', or "
	    "'subpackages'" },
	{ "# METADATA\n# authors: [{}]\npackage t", 1,
	    "invalid author definition map[]: 'name' and/or 'email' values required in object" },
	{ "# METADATA\n# custom: {a: {1: x}}\npackage t", 1, "invalid map key type(s): " },
	{ "# METADATA\n# title:x\npackage t", 2,
	    "yaml: unmarshal errors:\n  line 1: cannot unmarshal !!str "
	    "`title:x` into ast.rawAnnotation\n  Hint: on line 2, symbol(s) "
	    "['x'] immediately following a key/value separator ':' is not a legal yaml space "
	    "character" },
	{ "package t\n# METADATA\n# entrypoint: true\n# scope: rule\np := 1", 2,
	    "annotation entrypoint applied to non-document or package scope 'rule'" },
};

TEST(errors_have_location_and_message)
{
	for (size_t i = 0; i < ARRAY_LEN(mistakes); i++) {
		struct arena *arena = arena_new();
		struct rego_errors errors;

		assert_null(parsed(arena, mistakes[i].text, &errors));
		assert_int_equal(errors.list.n, 1);
		assert_string_equal(errors.list.items[0].text, mistakes[i].error);
		assert_int_equal(errors.list.items[0].loc.row, mistakes[i].row);
		arena_free(arena);
	}
}

TEST(nul_byte_is_not_reported_as_yaml_error)
{
	const struct str text = STR("# METADATA\n# title: a\0b\npackage t\n");
	struct rego_errors errors = { .arena = arena_new() };
	struct ast_module *module;

	assert_int_equal(parse_annotated(errors.arena, "t.rego", text, REGO_V1, &module, &errors),
	    ERR_SYNTAX);
	for (size_t i = 0; i < errors.list.n; i++)
		assert_null(strstr(errors.list.items[i].text, "yaml"));
	arena_free(errors.arena);
}

/* The aliases would expand to about 4^20 strings (a billion laughs attack). */
TEST(excessive_aliasing_is_rejected)
{
	struct arena *arena = arena_new();
	struct rego_errors errors;
	struct buf text = { 0 };

	buf_add_c(&text, "# METADATA\n# custom:\n#  a0: &a0 [x]\n");
	for (int i = 1; i < 20; i++)
		buf_printf(&text, "#  a%d: &a%d [*a%d, *a%d, *a%d, *a%d]\n", i, i, i - 1, i - 1,
		    i - 1, i - 1);
	buf_add_c(&text, "package t\n");
	assert_null(parsed(arena, buf_cstr(&text), &errors));
	assert_int_equal(errors.list.n, 1);
	assert_string_equal(errors.list.items[0].text,
	    "yaml: document contains excessive aliasing");
	buf_fini(&text);
	arena_free(arena);
}

TEST(ast_sets_are_sorted)
{
	struct arena *arena = arena_new();
	const struct ast_dump_options options = { .no_comments = true };
	struct rego_errors errors;
	struct ast_module *module = parsed(arena, "package t\np := {\"b\", [1], 1.0, x, 1}",
	    &errors);
	struct buf out = { 0 };

	ast_sort_module(arena, module);
	assert_true(ast_dump_json(module, &options, &out));
	assert_non_null(strstr(buf_cstr(&out),
	    "\"value\":{\"type\":\"set\",\"value\":["
	    "{\"type\":\"number\",\"value\":1.0},"
	    "{\"type\":\"string\",\"value\":\"b\"},"
	    "{\"type\":\"var\",\"value\":\"x\"},"
	    "{\"type\":\"array\",\"value\":"
	    "[{\"type\":\"number\",\"value\":1}]}]}"));
	buf_fini(&out);
	arena_free(arena);
}
