/* Tests the encoding, decoding and validation of wire messages. */
#include <stdlib.h>

#include "api/wire/wire.h"
#include "unit/harness.h"

static struct arena *arena;
static struct diag diag;

static struct value
json(const char *text)
{
	struct value v;

	assert_int_equal(value_from_json(arena, str_from_c(text), NULL, &v, NULL), OK);
	return v;
}

static void
encode(enum wire_type type, const char *fields, struct str body, struct buf *out)
{
	struct wire_message message = { type, json(fields), body };

	if (wire_encode(&message, out, &diag) != OK)
		fail_msg("%s", diag.text);
}

TEST(message_round_trips)
{
	struct wire_message message;
	struct buf out = { 0 };
	uint64_t n;

	encode(WIRE_REQUEST,
	    "{\"id\":7,\"cmd\":\"status\","
	    "\"args\":{\"a\":[1,\"x\"]},\"seq\":18446744073709551615}",
	    str_from("\0\xff\1", 3), &out);
	assert_int_equal(wire_decode(arena, buf_str(&out), WIRE_CHANNEL_ADMIN, &message, &diag),
	    OK);
	assert_int_equal(message.type, WIRE_REQUEST);
	assert_int_equal(message.fields.len, 4);
	assert_true(str_eq(message.body, str_from("\0\xff\1", 3)));
	assert_int_equal(wire_get_u64(message.fields, "seq", &n, NULL), OK);
	assert_true(n == UINT64_MAX);
	assert_true(value_eq(wire_get(message.fields, "args"), json("{\"a\":[1,\"x\"]}")));
	buf_fini(&out);
}

TEST(field_keys_are_the_member_names)
{
	struct value fields = wire_object(arena,
	    WIRE_FIELDS(catch_up, .agent = value_string(STR("a1")), .timeline = value_int(4),
		.revision = value_int(0)));
	struct wire_catch_up decoded;
	struct buf out = { 0 };

	assert_true(value_eq(fields, json("{\"agent\":\"a1\",\"timeline\":4,\"revision\":0}")));
	wire_catch_up_read(fields, &decoded);
	assert_int_equal(decoded.timeline, 4);
	assert_int_equal(wire_encode_fields(WIRE_ENROLLED,
			     WIRE_FIELDS(enrolled, .code = value_string(STR("OK")),
				 .cluster = value_string(STR("c")), .member = value_int(1),
				 .timeline = value_int(4)),
			     STR(""), &out, &diag),
	    OK);
	assert_true(str_find(buf_str(&out), STR("member"), 0) >= 0);
	buf_fini(&out);
}

TEST(every_message_type_encodes)
{
	/* Build each message type with its required fields. */
	for (int type = 0; type < WIRE__COUNT; type++) {
		struct wire_message message = {
			.type = (enum wire_type)type, .fields = json("{}"), .body = STR("")
		};
		struct buf out = { 0 };
		enum err e;

		for (int i = 0; i < 200; i++) {
			static const char *const tries[] = { "\"x\"", "1", "true", "[]", "{}" };
			char *name, *end;

			e = wire_encode(&message, &out, &diag);
			if (e == OK)
				break;
			assert_int_equal(e, ERR_INVAL);
			name = strstr(diag.text, "\"") + 1;
			end = strchr(name, '"');
			message.fields = value_object_with(arena, message.fields,
			    value_string(str_from(arena_strndup(arena, name, (size_t)(end - name)),
				(size_t)(end - name))),
			    json(tries[i % (int)ARRAY_LEN(tries)]));
		}
		assert_int_equal(e, OK);
		assert_int_equal(wire_decode(arena, buf_str(&out),
				     wire_type_channel((enum wire_type)type), &message, &diag),
		    OK);
		assert_int_equal(message.type, type);
		assert_non_null(wire_type_name((enum wire_type)type));
		buf_fini(&out);
	}
}

/* Returns a map with a valid value for each of the `n` fields. */
static struct value
example(const struct wire_spec specs[], size_t n)
{
	static const char *const values[] = { [WIRE_FIELD_STR] = "\"x\"",
		[WIRE_FIELD_NAME] = "\"x\"",
		[WIRE_FIELD_U64] = "1",
		[WIRE_FIELD_I64] = "-1",
		[WIRE_FIELD_BOOL] = "true",
		[WIRE_FIELD_LIST] = "[{}]",
		[WIRE_FIELD_MAP] = "{}",
		[WIRE_FIELD_ANY] = "2" };
	struct value map = json("{}");

	for (size_t i = 0; i < n; i++)
		map = value_object_with(arena, map, value_string_c(specs[i].name),
		    json(values[specs[i].type]));
	return map;
}

/* Adds more unknown fields than a message of this version may have. */
static struct value
with_unknown_fields(struct value map)
{
	for (int i = 0; i <= WIRE_FIELDS_MAX; i++)
		map = value_object_with(arena, map,
		    value_string_c(arena_printf(arena, "%c_later", 'a' + i)), json("{\"a\":[1]}"));
	return map;
}

static void
check_unknown_fields(enum wire_type type, struct value known)
{
	enum wire_channel channel = wire_type_channel(type);
	struct wire_message message = { type, with_unknown_fields(known), STR("") };
	struct buf map = { 0 }, bytes = { 0 };
	enum err e;

	assert_int_equal(wire_encode(&message, &bytes, &diag), ERR_INVAL);
	value_to_msgpack(value_object_with(arena, message.fields, value_string_c("t"),
			     value_string_c(wire_type_name(type))),
	    &map);
	if (channel != WIRE_CHANNEL_FEED) {
		buf_add_byte(&bytes, WIRE_FORMAT);
		buf_add_u32(&bytes, (uint32_t)map.len);
	}
	buf_add_str(&bytes, buf_str(&map));
	e = wire_decode(arena, buf_str(&bytes), channel, &message, &diag);
	if (type == WIRE_REQUEST)
		assert_int_equal(e, ERR_INVAL);
	else if (e != OK || message.type != type || !value_eq(message.fields, known))
		fail_msg("%s: %s", wire_type_name(type), e == OK ? "fields differ" : diag.text);
	buf_fini(&map);
	buf_fini(&bytes);
}

TEST(every_message_but_an_admin_request_ignores_unknown_fields)
{
#define MESSAGE(ident, name, channel, help) \
	{ \
		const enum wire_type type = WIRE_##ident; \
		static const struct wire_spec specs[] = {
#define FIELD WIRE_SPEC
#define END \
	} \
	; \
	check_unknown_fields(type, example(specs, ARRAY_LEN(specs))); \
	}
#include "api/wire/message.def"
#undef MESSAGE
#undef FIELD
#undef END
}

#define SAME_STR(a, b) str_eq(a, b)
#define SAME_NAME SAME_STR
#define SAME_U64(a, b) ((a) == (b))
#define SAME_I64 SAME_U64
#define SAME_BOOL SAME_U64
#define SAME_ANY(a, b) value_eq(a, b)
#define SAME_LIST SAME_ANY
#define SAME_MAP SAME_ANY

/* Defines a function for each nested map that returns an example of it. */
#define ITEM(name, help) \
	static struct value example_##name(void) \
	{ \
		static const struct wire_spec specs[] = {
#define FIELD WIRE_SPEC
#define END \
	} \
	; \
	return example(specs, ARRAY_LEN(specs)); \
	}
#include "api/wire/nested_map.def"
#undef ITEM
#undef FIELD
#undef END

/* tests/system/test_version_skew.py shows that the daemons use no stricter reader. */
TEST(every_nested_map_ignores_unknown_fields)
{
#define ITEM(name, help) \
	{ \
		struct wire_##name plain, extended; \
		struct value map = example_##name(); \
		wire_##name##_read(map, &plain); \
		wire_##name##_read(with_unknown_fields(map), &extended);
#define FIELD(name, type, need, help) assert_true(SAME_##type(plain.name, extended.name));
#define END }
#include "api/wire/nested_map.def"
#undef ITEM
#undef FIELD
#undef END
}

static void
expect_refused(enum wire_type type, const char *fields, const char *text)
{
	struct wire_message message = { type, json(fields), STR("") };
	struct buf out = { 0 };

	assert_int_equal(wire_encode(&message, &out, &diag), ERR_INVAL);
	assert_string_equal(diag.text, text);
	assert_int_equal(out.len, 0);
	buf_fini(&out);
}

TEST(invalid_field_is_named_in_error)
{
	expect_refused(WIRE_HELLO, "{\"protocol\":1}",
	    "message hello: field \"program\" is missing");
	expect_refused(WIRE_HELLO, "{\"protocol\":-1,\"program\":\"x\"}",
	    "message hello: field \"protocol\" is not a non-negative integer");
	expect_refused(WIRE_HELLO, "{\"protocol\":1.0,\"program\":\"x\"}",
	    "message hello: field \"protocol\" is not a non-negative integer");
	expect_refused(WIRE_HELLO, "{\"protocol\":1,\"program\":null}",
	    "message hello: field \"program\" is missing");
	expect_refused(WIRE_HELLO, "{\"protocol\":1,\"program\":\"x\",\"programme\":1}",
	    "message hello: unknown field \"programme\"; did you mean \"program\"?");
	expect_refused(WIRE_HELLO, "[]", "message hello: expected a map, got array");
	expect_refused(WIRE_BYE, "{\"agent\":\"a\",\"epoch\":18446744073709551616}",
	    "message bye: field \"epoch\" is not a non-negative integer");
	expect_refused(WIRE_BYE, "{\"agent\":\"a\\u0000b\",\"epoch\":1}",
	    "message bye: field \"agent\" is not a valid name (letters, digits, '-', '_' and '.')");
}

static void
decode_fails(struct str bytes, enum wire_channel channel, enum err want, const char *text)
{
	struct wire_message message;

	diag.text[0] = '\0';
	assert_int_equal(wire_decode(arena, bytes, channel, &message, &diag), want);
	if (strstr(diag.text, text) == NULL)
		fail_msg("got: %s", diag.text);
}

TEST(malformed_bytes_are_refused)
{
	struct buf out = { 0 }, map = { 0 };
	char *big;

	decode_fails(STR(""), WIRE_CHANNEL_ADMIN, ERR_INVAL, "empty");
	decode_fails(STR("\2\0\0\0\0"), WIRE_CHANNEL_ADMIN, ERR_VERSION, "format 2");
	decode_fails(STR("\1\0\0"), WIRE_CHANNEL_ADMIN, ERR_INVAL, "truncated");
	decode_fails(STR("\1\x40\0\0\0\x80"), WIRE_CHANNEL_ADMIN, ERR_INVAL, "1073741824");
	encode(WIRE_BYE, "{\"agent\":\"a\",\"epoch\":1}", STR(""), &out);
	decode_fails(buf_str(&out), WIRE_CHANNEL_ADMIN, ERR_INVAL, "bye is not allowed");
	for (size_t len = 0; len < out.len; len++) {
		struct wire_message message;

		assert_int_not_equal(wire_decode(arena, str_from(out.data, len), WIRE_CHANNEL_AGENT,
					 &message, &diag),
		    OK);
	}
	value_to_msgpack(json("{\"t\":\"fly\"}"), &map);
	buf_clear(&out);
	buf_add(&out, "\1\0\0\0", 4);
	buf_add_byte(&out, (char)map.len);
	buf_add_str(&out, buf_str(&map));
	decode_fails(buf_str(&out), WIRE_CHANNEL_AGENT, ERR_VERSION, "unknown message \"fly\"");
	big = mem_zalloc(WIRE_AGENT_MAX + 1);
	big[0] = 1;
	decode_fails(str_from(big, WIRE_AGENT_MAX + 1), WIRE_CHANNEL_AGENT, ERR_LIMIT, "too large");
	decode_fails(str_from(big, WIRE_AGENT_MAX), WIRE_CHANNEL_AGENT, ERR_SYNTAX, "");
	mem_free(big);
	buf_fini(&out);
	buf_fini(&map);
}

TEST(oversized_message_is_not_encoded)
{
	char *big = mem_zalloc(WIRE_AGENT_MAX);
	struct wire_message message = { WIRE_BYE, json("{\"agent\":\"a\",\"epoch\":1}"),
		str_from(big, WIRE_AGENT_MAX) };
	struct buf out = { 0 };

	buf_add_c(&out, "before");
	assert_int_equal(wire_encode(&message, &out, &diag), ERR_LIMIT);
	assert_string_equal(buf_cstr(&out), "before");
	message.body.len -= 100;
	assert_int_equal(wire_encode(&message, &out, &diag), OK);
	buf_fini(&out);
	mem_free(big);
}

TEST(accessors_check_name_and_type)
{
	struct value v = json("{\"s\":\"x\",\"n\":-3,\"b\":true,\"z\":null}");
	struct str text;
	uint64_t u;

	assert_int_equal(wire_get_str(v, "s", &text, NULL), OK);
	assert_int_equal(wire_get_u64(v, "n", &u, &diag), ERR_INVAL);
	assert_string_equal(diag.text, "field \"n\" is not a non-negative integer");
	assert_int_equal(wire_get_str(v, "z", &text, &diag), ERR_INVAL);
	assert_string_equal(diag.text, "field \"z\" is missing");
	assert_int_equal(wire_u64_or(v, "q", 9), 9);
	assert_int_equal(wire_i64_or(v, "n", 9), -3);
	assert_true(str_eq_c(wire_str_or(v, "n", STR("none")), "none"));
	assert_false(value_defined(wire_get(value_int(1), "x")));
}

static int
setup(void **state)
{
	UNUSED(state);
	arena = arena_new();
	return 0;
}

static int
teardown(void **state)
{
	UNUSED(state);
	arena_free(arena);
	return 0;
}

TEST_GROUP_FIXTURE(setup, teardown);
