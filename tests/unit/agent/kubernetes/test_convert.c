/* Tests the conversion of a custom resource's `dependsOn` and labels. */
#include "api/row/spec.h"
#include "api/wire/wire.h"
#include "kubernetes/resources/convert.h"
#include "kubernetes/resources/labels.h"
#include "unit/harness.h"

/* Converts a ScalingTarget of eu/shop whose only dependency is `entry`. */
static enum err
convert(struct arena *arena, const char *entry, struct value *ret)
{
	struct value item = value_string_c(entry);
	struct value resource = OBJECT(arena,
	    { "metadata", OBJECT(arena, { "namespace", value_string_c("shop") }) },
	    { "spec",
		OBJECT(arena, { "dependsOn", value_array(&item, 1) },
		    { "scaleTargetRef", OBJECT(arena, { "name", value_string_c("web") }) }) });
	struct str key;

	return custom_resource_to_spec(arena, CUSTOM_RESOURCE_TARGET, resource, STR("eu"),
	    VALUE_UNDEF, &key, ret, NULL);
}

TEST(dependencies_convert_in_both_directions)
{
	static const char *const rows[][2] = {
		{ "pay", "eu/shop/circuit/pay" },
		{ "deployment/cart", "eu/shop/deployment/cart" },
		{ "depot/statefulset/stock", "eu/depot/statefulset/stock" },
	};
	struct arena *arena = arena_new();
	struct value spec;

	for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
		assert_int_equal(convert(arena, rows[i][0], &spec), OK);
		assert_true(str_eq_c(value_str(wire_get(spec, "depends_on").items[0]), rows[i][1]));
		spec = custom_resource_from_spec(arena, STR("shop"), spec);
		assert_true(str_eq_c(value_str(wire_get(spec, "dependsOn").items[0]), rows[i][0]));
	}
	arena_free(arena);
}

TEST(foreign_circuit_and_malformed_entries_are_rejected)
{
	static const char *const entries[] = { "bank/circuit/pay", "circuit/pay",
		"eu/bank/deployment/vault", "", "/cart", "deployment/", "bank//vault" };
	struct arena *arena = arena_new();
	struct value spec;

	for (size_t i = 0; i < ARRAY_LEN(entries); i++)
		assert_int_equal(convert(arena, entries[i], &spec), ERR_INVAL);
	arena_free(arena);
}

/* Returns a Circuit with these labels. */
static struct value
circuit_with(struct arena *arena, const char *own, const char *in_spec)
{
	const char *text = arena_printf(arena,
	    "{\"metadata\":{\"namespace\":\"shop\",\"name\":\"pay\",\"labels\":{%s}},"
	    "\"spec\":{\"labels\":{%s}}}",
	    own, in_spec);
	struct value resource;

	assert_int_equal(value_from_json(arena, str_from_c(text), NULL, &resource, NULL), OK);
	return resource;
}

static struct value
converted_labels(struct arena *arena, struct value resource)
{
	struct value spec;
	struct str key;

	assert_int_equal(custom_resource_to_spec(arena, CUSTOM_RESOURCE_CIRCUIT, resource,
			     STR("eu"), VALUE_UNDEF, &key, &spec, NULL),
	    OK);
	return wire_get(spec, "labels");
}

TEST(own_labels_keep_their_spelling_and_override_those_of_the_spec)
{
	struct arena *arena = arena_new();
	struct value resource = circuit_with(arena,
	    "\"app.kubernetes.io/partOf\":\"\",\"tier\":\"critical\",\"same\":\"a\"",
	    "\"tier\":\"batch\",\"same\":\"a\",\"team\":\"shop\"");
	struct value labels = converted_labels(arena, resource);
	struct resource_labels merged = resource_labels_merge(arena, resource);

	assert_int_equal(labels.len, 4);
	assert_true(value_eq(wire_get(labels, "app.kubernetes.io/partOf"), value_string_c("")));
	assert_true(value_eq(wire_get(labels, "tier"), value_string_c("critical")));
	assert_int_equal(merged.overridden.n, 1);
	assert_int_equal(merged.omitted.n, 0);
	arena_free(arena);
}

TEST(longest_labels_are_omitted_at_either_limit)
{
	static const struct {
		int n, width;
	} rows[] = { { 300, 10 }, { 100, 300 } };
	struct arena *arena = arena_new();

	for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
		const char *own = "\"tier\":\"a\"";
		struct value resource, labels;

		for (int k = 0; k < rows[i].n; k++)
			own = arena_printf(arena, "%s,\"%0*d\":\"\"", own, rows[i].width, k);
		resource = circuit_with(arena, own, "\"a-long-label-of-the-spec\":\"stays\"");
		labels = converted_labels(arena, resource);
		assert_in_range(labels.len, 50, SPEC_LABELS_MAX);
		assert_true(labels.len < (uint32_t)rows[i].n);
		assert_true(value_defined(wire_get(labels, "tier")));
		assert_true(value_defined(wire_get(labels, "a-long-label-of-the-spec")));
		assert_int_equal(labels.len + resource_labels_merge(arena, resource).omitted.n,
		    rows[i].n + 2);
	}
	arena_free(arena);
}
