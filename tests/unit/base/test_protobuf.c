/* Tests the Protocol Buffers wire format reader and writer. */
#include "base/base.h"
#include "base/protobuf.h"
#include "unit/harness.h"

TEST(fields_are_read_with_wire_type)
{
	struct proto in = proto_from(STR("\x08\x96\x01\x12\x02hi"
					 "\x19\0\0\0\0\0\0\xf8\x3f\x25\x07\0\0\0"));
	struct proto_field f;

	assert_true(proto_next(&in, &f));
	assert_int_equal(f.tag, PROTO_NUMBER(1));
	assert_int_equal(f.n, 150);
	assert_true(proto_next(&in, &f));
	assert_int_equal(f.tag, PROTO_BYTES(2));
	assert_true(str_eq_c(f.bytes, "hi"));
	assert_true(proto_next(&in, &f));
	assert_int_equal(f.tag, PROTO_DOUBLE(3));
	assert_true(proto_double(&f) == 1.5);
	assert_true(proto_next(&in, &f));
	assert_int_equal(f.n, 7);
	assert_false(proto_next(&in, &f));
	assert_false(in.malformed);
}

TEST(empty_message_is_valid)
{
	struct proto in = proto_from(str_from(NULL, 0));
	struct proto_field f;

	assert_false(proto_next(&in, &f));
	assert_false(in.malformed);
}

TEST(truncated_or_invalid_input_is_malformed)
{
	static const struct str texts[] = { STR("\x08"), STR("\x08\x80"), STR("\x12\x03hi"),
		STR("\x19\0\0\0"), STR("\x25\0"), STR("\x0b"), STR("\x00\x00"),
		STR("\x12\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01"),
		STR("\x08\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01") };
	struct proto_field f;
	size_t i;

	for (i = 0; i < ARRAY_LEN(texts); i++) {
		struct proto in = proto_from(texts[i]);

		assert_false(proto_next(&in, &f));
		assert_true(in.malformed);
		assert_false(proto_next(&in, &f));
	}
}

TEST(zigzag_decodes_signed_integers)
{
	assert_int_equal(proto_zigzag(0), 0);
	assert_int_equal(proto_zigzag(1), -1);
	assert_int_equal(proto_zigzag(2), 1);
	assert_true(proto_zigzag(UINT64_MAX) == INT64_MIN);
}

TEST(nested_messages_round_trip)
{
	static const size_t sizes[] = { 0, 1, 124, 125, 126, 20000 };
	struct proto_field f;

	for (size_t i = 0; i < ARRAY_LEN(sizes); i++) {
		char *text = mem_zalloc(sizes[i] + 1);
		struct buf out = { 0 };
		struct proto in;
		size_t outer = proto_begin(&out, 1);
		size_t inner = proto_begin(&out, 20);

		proto_add_bytes(&out, 2, str_from(text, sizes[i]));
		proto_end(&out, inner);
		proto_put_number(&out, 3, 300);
		proto_end(&out, outer);
		in = proto_from(buf_str(&out));
		assert_true(proto_next(&in, &f));
		assert_int_equal(f.tag, PROTO_BYTES(1));
		assert_true(in.p == in.end);
		in = proto_from(f.bytes);
		assert_true(proto_next(&in, &f));
		assert_int_equal(f.tag, PROTO_BYTES(20));
		assert_true(str_ends_with(f.bytes, str_from(text, sizes[i])));
		assert_true(proto_next(&in, &f));
		assert_int_equal(f.n, 300);
		assert_false(proto_next(&in, &f) || in.malformed);
		buf_fini(&out);
		mem_free(text);
	}
}
