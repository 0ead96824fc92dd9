/* What was packed comes back, once, and not for ever. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "net/http/http.h"

static void
a_bomb_is_not_unpacked(void **state)
{
	struct buf text = { 0 }, out = { 0 };
	struct diag diag = { 0 };

	UNUSED(state);
	for (unsigned i = 0; i < 1000; i++)
		buf_printf(&text, "%1000s", "");
	gzip_pack(&text);
	assert_true(text.len < 10000);
	assert_int_equal(gzip_unpack(buf_str(&text), 999999, &out, &diag),
	    ERR_LIMIT);
	buf_clear(&out);
	assert_int_equal(gzip_unpack(buf_str(&text), 1000000, &out, &diag), OK);
	assert_int_equal(out.len, 1000000);
	buf_fini(&text);
	buf_fini(&out);
}

static void
what_is_packed_within_stays_packed(void **state)
{
	struct buf text = { 0 }, once = { 0 }, out = { 0 };
	struct diag diag = { 0 };

	UNUSED(state);
	buf_add_c(&text, "{}");
	gzip_pack(&text);
	buf_add_str(&once, buf_str(&text));
	gzip_pack(&text);
	assert_int_equal(gzip_unpack(buf_str(&text), 1000, &out, &diag), OK);
	assert_true(str_eq(buf_str(&out), buf_str(&once)));
	buf_fini(&text);
	buf_fini(&once);
	buf_fini(&out);
}

static void
a_stream_has_members_and_nothing_else(void **state)
{
	struct buf text = { 0 }, more = { 0 }, out = { 0 };
	struct diag diag = { 0 };

	UNUSED(state);
	buf_add_c(&text, "one");
	buf_add_c(&more, "one");
	gzip_pack(&text);
	gzip_pack(&more);
	buf_add_str(&text, buf_str(&more));
	assert_int_equal(gzip_unpack(buf_str(&text), 6, &out, &diag), OK);
	assert_string_equal(buf_cstr(&out), "oneone");
	assert_int_equal(gzip_unpack(str_from(text.data, text.len - 1), 6,
	    &out, &diag), ERR_SYNTAX);
	buf_add_byte(&text, 'x');
	assert_int_equal(gzip_unpack(buf_str(&text), 6, &out, &diag),
	    ERR_SYNTAX);
	assert_int_equal(gzip_unpack(STR(""), 6, &out, &diag), ERR_SYNTAX);
	buf_fini(&text);
	buf_fini(&more);
	buf_fini(&out);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_bomb_is_not_unpacked),
		cmocka_unit_test(what_is_packed_within_stays_packed),
		cmocka_unit_test(a_stream_has_members_and_nothing_else),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
