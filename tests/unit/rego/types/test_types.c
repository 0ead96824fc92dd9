/* Tests the type system and the type checker's error messages. */
#include "rego/types/types.h"

#include "rego/builtin/builtin.h"
#include "rego/rego.h"
#include "unit/harness.h"

struct example {
	const char *module, *errors;
};

static const struct example type_errors[] = {
#define X(...) { __VA_ARGS__ },
#include "unit/rego/compile/type_errors.def"
#undef X
};

/* Formats errors as OPA does, without Regent's hints. */
static void
format(struct rego_errors *errors, struct buf *text)
{
	for (size_t i = 0; i < errors->list.n; i++)
		errors->list.items[i].hint = NULL;
	rego_errors_format(errors, text);
}

static void
check(const struct example *example)
{
	struct arena *arena = arena_new();
	struct rego_errors errors = { .arena = arena };
	struct rego_source source = { .file = "t.rego", .version = REGO_V1 };
	struct rego_policy *policy = NULL;
	struct buf text = { 0 };

	source.text = str_from_c(arena_printf(arena, "package t\n%s", example->module));
	if (rego_compile(&source, 1, NULL, &policy, &errors) != OK)
		format(&errors, &text);
	else
		rego_policy_unref(policy);
	if (!str_eq_c(buf_str(&text), example->errors))
		print_error("%s\n", example->module);
	assert_string_equal(buf_cstr(&text), example->errors);
	buf_fini(&text);
	arena_free(arena);
}

TEST(type_errors_match_opa)
{
	for (size_t i = 0; i < ARRAY_LEN(type_errors); i++)
		check(&type_errors[i]);
}

static void
assert_errors(struct arena *arena, const char *module, const struct rego_options *options,
    const char *want)
{
	struct rego_errors errors = { .arena = arena };
	struct rego_source source = {
		.file = "t.rego", .version = REGO_V1, .text = str_from_c(module)
	};
	struct rego_policy *policy = NULL;
	struct buf text = { 0 };

	if (rego_compile(&source, 1, options, &policy, &errors) == OK)
		rego_policy_unref(policy);
	format(&errors, &text);
	assert_string_equal(buf_cstr(&text), want);
	buf_fini(&text);
}

static struct value
json(struct arena *arena, const char *text)
{
	struct value v;
	struct diag diag;

	assert_int_equal(value_from_json(arena, str_from_c(text), &json_limits_default, &v, &diag),
	    OK);
	return v;
}

TEST(schemas_determine_document_types)
{
	struct arena *arena = arena_new();
	struct rego_schema schemas[2] = {
		{ json(arena, "[]"),
		    json(arena,
			"{\"properties\": {\"a\": {\"type\": \"string\"}, \"next\": {\"$ref\": "
			"\"#\"}}}") },
		{ json(arena, "[\"x\", \"y\"]"),
		    json(arena, "{\"type\": \"array\", \"items\": {\"type\": \"number\"}}") },
	};
	const struct rego_options options = { .schemas = schemas, .n_schemas = 2 };

	assert_errors(arena,
	    "package t\np if input.next.next.a == 1\n"
	    "q if input.next.a == \"x\"\n",
	    &options,
	    "t.rego:2: rego_type_error: match error\n"
	    "\tleft  : string\n\tright : number");
	assert_errors(arena,
	    "package t\n# METADATA\n# schemas:\n"
	    "# - input.list: schema.x.y\n"
	    "p if input.list[0] == \"a\"\n",
	    &options,
	    "t.rego:5: rego_type_error: match error\n"
	    "\tleft  : number\n\tright : string");
	assert_errors(arena,
	    "package t\n# METADATA\n# schemas:\n"
	    "# - input: schema.z\np if input.b\n",
	    &options,
	    "2 errors occurred:\n"
	    "t.rego:5: rego_type_error: undefined schema: schema.z\n"
	    "t.rego:5: rego_type_error: undefined ref: input.b\n"
	    "\tinput.b\n\t      ^\n\t      have: \"b\"\n"
	    "\t      want (one of): [\"a\" \"next\"]");
	schemas[0].schema = json(arena, "{\"type\": \"nothing\"}");
	assert_errors(arena, "package t\np if input.b\n", &options,
	    "rego_type_error: unable to compile the schema: has a primitive type that is NOT VALID "
	    "-- given: /nothing/ Expected valid values are:[array boolean integer number null "
	    "object string]");
	arena_free(arena);
}

static void
assert_text(const struct type *type, const char *want)
{
	struct buf text = { 0 };

	type_print(type, &text);
	assert_string_equal(buf_cstr(&text), want);
	buf_fini(&text);
}

static const struct type *
read_type(struct arena *arena, const char *text)
{
	return type_from_decl(arena, arena_printf(arena, "() %s", text))->function.result.type;
}

TEST(all_builtin_signatures_parse)
{
	struct arena *arena = arena_new();
	const struct builtin *all;
	size_t n;

	all = builtin_all(&n);
	for (size_t i = 0; i < n; i++) {
		const struct type *type = type_from_decl(arena, all[i].type);
		bool is_void = (all[i].flags & BUILTIN_VOID) != 0;

		assert_int_equal(type->kind, TYPE_FUNCTION);
		assert_int_equal(type->function.n, all[i].arity);
		assert_int_equal(type->function.result.type == NULL, is_void);
		for (size_t k = 0; k < type->function.n; k++)
			assert_non_null(type->function.args[k].type);
	}
	arena_free(arena);
}

TEST(type_text_round_trips)
{
	static const char *const texts[] = { "any", "null", "set[any]", "set",
		"any<boolean, number>", "array<string, number>[any]",
		"object<a: number, b: array[string]>[string: any]", "object[any: any]" };
	struct arena *arena = arena_new();

	for (size_t i = 0; i < ARRAY_LEN(texts); i++)
		assert_text(read_type(arena, texts[i]), texts[i]);
	arena_free(arena);
}

TEST(union_is_sorted_and_deduplicated)
{
	struct arena *arena = arena_new();
	const struct type *t = NULL;

	t = type_or(arena, t, &type_string);
	assert_ptr_equal(t, &type_string);
	t = type_or(arena, t, &type_null);
	t = type_or(arena, t, &type_string);
	t = type_or(arena, &type_number, t);
	assert_text(t, "any<null, number, string>");
	assert_ptr_equal(type_or(arena, t, &type_any), &type_any);
	arena_free(arena);
}

TEST(select_keys_and_values_return_element_types)
{
	struct arena *arena = arena_new();
	const struct type *object = read_type(arena,
	    "object<a: number, b: string>[string: any<null, boolean>]");
	const struct type *array = read_type(arena, "array<null, string>");

	assert_text(type_select(arena, object, value_string_c("b")), "string");
	assert_text(type_select(arena, object, value_string_c("x")), "any<null, boolean>");
	assert_null(type_select(arena, object, value_int(1)));
	assert_text(type_keys(arena, object), "string");
	assert_text(type_values(arena, object), "any<null, boolean, number, string>");
	assert_text(type_select(arena, array, value_int(1)), "string");
	assert_null(type_select(arena, array, value_int(2)));
	assert_null(type_keys(arena, &type_string));
	arena_free(arena);
}

TEST(types_unify_if_they_share_a_value)
{
	static const struct {
		const char *a, *b;
		bool want;
	} pairs[] = {
		{ "any", "set[number]", true },
		{ "any<null, number>", "any<string, number>", true },
		{ "any<null, number>", "any<string, boolean>", false },
		{ "array<number>[string]", "array<number, string>", true },
		{ "array<number>", "array<number, string>", false },
		{ "object<a: number>", "object[string: number]", true },
		{ "object<a: number>", "object[string: string]", false },
		{ "object<a: number>", "object<b: number>", false },
		{ "set", "set[number]", true },
		{ "set[string]", "set[number]", false },
	};
	struct arena *arena = arena_new();

	for (size_t i = 0; i < ARRAY_LEN(pairs); i++) {
		const struct type *a = read_type(arena, pairs[i].a);
		const struct type *b = read_type(arena, pairs[i].b);

		assert_int_equal(type_unifies(a, b), pairs[i].want);
		assert_int_equal(type_unifies(b, a), pairs[i].want);
	}
	arena_free(arena);
}

TEST(type_depth_and_size_are_bounded)
{
	struct arena *arena = arena_new();
	const struct type *wide = &type_number, *deep = &type_number;

	for (size_t i = 0; i < 2 * TYPE_DEPTH_MAX; i++) {
		const struct type *twice[2] = { wide, wide };

		deep = type_set(arena, deep);
		wide = type_array(arena, arena_memdup(arena, twice, sizeof(twice)), 2, NULL);
		assert_true(deep->depth <= TYPE_DEPTH_MAX);
		assert_true(wide->size <= TYPE_SIZE_MAX);
	}
	assert_true(type_unifies(wide, wide));
	arena_free(arena);
}
