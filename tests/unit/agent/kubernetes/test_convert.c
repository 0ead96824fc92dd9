/* Tests the conversion between a custom resource's `dependsOn` and the keys of `depends_on`. */
#include "api/wire/wire.h"
#include "kubernetes/resources/convert.h"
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
