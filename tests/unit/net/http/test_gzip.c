/* Tests gzip compression, multi-member streams and the output limit. */
#include "net/http/http.h"
#include "unit/harness.h"

TEST(decompression_bomb_hits_limit)
{
	struct buf text = { 0 }, out = { 0 };
	struct diag diag = { 0 };

	for (unsigned i = 0; i < 1000; i++)
		buf_printf(&text, "%1000s", "");
	gzip_compress(&text);
	assert_true(text.len < 10000);
	assert_int_equal(gzip_decompress(buf_str(&text), 999999, &out, &diag), ERR_LIMIT);
	buf_clear(&out);
	assert_int_equal(gzip_decompress(buf_str(&text), 1000000, &out, &diag), OK);
	assert_int_equal(out.len, 1000000);
	buf_fini(&text);
	buf_fini(&out);
}

TEST(only_one_layer_is_decompressed)
{
	struct buf text = { 0 }, once = { 0 }, out = { 0 };
	struct diag diag = { 0 };

	buf_add_c(&text, "{}");
	gzip_compress(&text);
	buf_add_str(&once, buf_str(&text));
	gzip_compress(&text);
	assert_int_equal(gzip_decompress(buf_str(&text), 1000, &out, &diag), OK);
	assert_true(str_eq(buf_str(&out), buf_str(&once)));
	buf_fini(&text);
	buf_fini(&once);
	buf_fini(&out);
}

TEST(members_concatenate_and_junk_is_rejected)
{
	struct buf text = { 0 }, more = { 0 }, out = { 0 };
	struct diag diag = { 0 };

	buf_add_c(&text, "one");
	buf_add_c(&more, "one");
	gzip_compress(&text);
	gzip_compress(&more);
	buf_add_str(&text, buf_str(&more));
	assert_int_equal(gzip_decompress(buf_str(&text), 6, &out, &diag), OK);
	assert_string_equal(buf_cstr(&out), "oneone");
	assert_int_equal(gzip_decompress(str_from(text.data, text.len - 1), 6, &out, &diag),
	    ERR_SYNTAX);
	buf_add_byte(&text, 'x');
	assert_int_equal(gzip_decompress(buf_str(&text), 6, &out, &diag), ERR_SYNTAX);
	assert_int_equal(gzip_decompress(STR(""), 6, &out, &diag), ERR_SYNTAX);
	buf_fini(&text);
	buf_fini(&more);
	buf_fini(&out);
}
