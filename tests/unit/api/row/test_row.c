/* Tests the table-driven decoding and encoding of rows. */
#include "api/row/row.h"
#include "unit/harness.h"

static struct arena *arena;

static int
begin(void **state)
{
	UNUSED(state);
	arena = arena_new();
	return 0;
}

static int
end(void **state)
{
	UNUSED(state);
	arena_free(arena);
	return 0;
}

TEST_GROUP_FIXTURE(begin, end);

static struct value
json(const char *text)
{
	struct value v;

	assert_int_equal(value_from_json(arena, str_from_c(text), &json_limits_default, &v, NULL),
	    OK);
	return v;
}

TEST(fields_and_nested_rows_are_decoded)
{
	struct row_circuit c;

	row_circuit_read(json("{\"key\": \"eu/shop/circuit/db\","
			      "\"mode\": \"forced_open\", \"state\": \"half_open\","
			      "\"since\": 12, \"generation\": 3, \"permits\": {\"total\": 10,"
			      "\"agents\": {\"n1\": 10}}, \"spec\": {\"scope\": \"zone\"}}"),
	    &c);
	assert_true(c.known && str_eq_c(c.key, "eu/shop/circuit/db"));
	assert_int_equal(c.mode, ROW_FORCED_OPEN);
	assert_int_equal(c.state, ROW_HALF_OPEN);
	assert_int_equal(c.since, 12);
	assert_int_equal(c.generation, 3);
	assert_int_equal(c.permits.total, 10);
	assert_int_equal(c.permits.agents.tag, VALUE_OBJECT);
	assert_int_equal(c.spec.scope, ROW_ZONE);
	assert_false(c.override.known);
}

TEST(absent_or_mistyped_field_reads_as_fallback)
{
	static const char odd[] = "{\"tick\": \"x\", \"desired\": -1,"
				  "\"override\": 3, \"spec\": null, \"version\": null, \"key\": 5,"
				  "\"memory\": null}";
	static const char *const texts[] = { "{}", "null", "7", odd };

	for (size_t i = 0; i < ARRAY_LEN(texts); i++) {
		struct row_target t;

		row_target_read(json(texts[i]), &t);
		assert_int_equal(t.known, texts[i][0] == '{');
		assert_true(t.tick == INT64_MIN);
		assert_int_equal(t.desired, 0);
		assert_true(t.version == UINT64_MAX);
		assert_int_equal(t.key.len, 0);
		assert_false(t.override.known);
		assert_true(t.override.until == INT64_MAX);
		assert_int_equal(t.spec.max, UINT32_MAX);
		assert_false(value_defined(t.memory));
	}
}

static void
assert_json(struct value v, const char *text)
{
	struct buf out = { 0 };

	value_to_json(v, JSON_COMPACT, &out);
	buf_add_byte(&out, '\0');
	assert_string_equal(out.data, text);
	buf_fini(&out);
}

TEST(encoded_row_uses_decoder_keys)
{
	struct value row = ROW_WRITE(arena, circuit,
	    .state = row_enum_value(ROW_ENUM_state, ROW_OPEN), .opens = value_int(0),
	    .reason = VALUE_UNDEF,
	    .override = ROW_WRITE(arena, override, .user = value_string(STR("ann"))));
	struct row_circuit c;

	assert_json(row,
	    "{\"opens\":0,\"override\":{\"user\":\"ann\"},"
	    "\"state\":\"open\"}");
	row_circuit_read(row, &c);
	assert_int_equal(c.state, ROW_OPEN);
	assert_true(str_eq_c(c.override.user, "ann"));
}

TEST(rewrite_preserves_unknown_fields)
{
	struct value was = json("{\"desired\": 3, \"later\": [1],"
				"\"override\": {}, \"reason\": \"x\"}");

	assert_json(ROW_REWRITE(arena, was, target, .override = VALUE_NIL, .desired = value_int(4),
			.tick = value_int(7)),
	    "{\"desired\":4,\"later\":[1],\"reason\":\"x\",\"tick\":7}");
	assert_json(ROW_REWRITE(arena, VALUE_UNDEF, target, .desired = value_int(4),
			.override = VALUE_NIL),
	    "{\"desired\":4}");
}

TEST(enum_names_round_trip)
{
	int word = -1;

#define X(ident, text) \
	assert_true(row_enum_parse(LIST, STR(text), &word)); \
	assert_int_equal(word, ROW_##ident); \
	assert_string_equal(row_enum_name(LIST, word), text);
#define LIST ROW_ENUM_state
	ROW_STATES(X)
#undef LIST
#define LIST ROW_ENUM_mode
	ROW_MODES(X)
#undef LIST
#undef X
	assert_false(row_enum_parse(ROW_ENUM_state, STR("opened"), &word));
}
