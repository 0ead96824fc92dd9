/* Tests validation of names: character sets, lengths and error messages. */
#include "base/base.h"
#include "base/name_validation.h"
#include "unit/harness.h"

TEST(each_kind_has_its_character_set)
{
	assert_true(name_is_valid(NAME_ID, STR("node-1.b_C")));
	assert_false(name_is_valid(NAME_ID, STR("node:1")));
	assert_false(name_is_valid(NAME_ID, STR("a/b")));
	assert_true(name_is_valid(NAME_INSTANCE, STR("[::1]:80")));
	assert_false(name_is_valid(NAME_INSTANCE, STR("a@b")));
	assert_true(name_is_valid(NAME_TEXT, STR("zone:caf\xc3\xa9, #1")));
}

TEST(control_characters_are_rejected)
{
	static const char control[] = { '\0', '\n', '\x1b', '\x7f' };

	for (int kind = NAME_ID; kind <= NAME_TEXT; kind++)
		for (size_t i = 0; i < sizeof(control); i++) {
			const char name[] = { 'a', control[i], 'b' };

			assert_false(name_is_valid((enum name_kind)kind, str_from(name, 3)));
			assert_false(name_is_valid((enum name_kind)kind, str_from(name, 2)));
		}
}

TEST(empty_and_overlong_names_are_rejected)
{
	char long_name[NAME_ID_BYTES + 1];

	memset(long_name, 'a', sizeof(long_name));
	assert_false(name_is_valid(NAME_ID, str_from(NULL, 0)));
	assert_true(name_is_valid(NAME_ID, str_from(long_name, NAME_ID_BYTES)));
	assert_false(name_is_valid(NAME_ID, str_from(long_name, NAME_ID_BYTES + 1)));
}

TEST(error_names_the_violation)
{
	struct diag diag = { 0 };

	assert_int_equal(name_check(NAME_ID, STR("a"), "id", &diag), OK);
	assert_int_equal(name_check(NAME_ID, STR(""), "id", &diag), ERR_INVAL);
	assert_string_equal(diag.text, "the id is empty");
	assert_int_equal(name_check(NAME_ID, STR("a b"), "id", &diag), ERR_INVAL);
	assert_string_equal(diag.text,
	    "the id \"a b\" must contain only letters, digits, '-', '_' and '.'");
	/* The name is not quoted, because the NUL would truncate the message. */
	assert_int_equal(name_check(NAME_TEXT, STR("a\0b"), "tag", &diag), ERR_INVAL);
	assert_string_equal(diag.text,
	    "the tag contains the byte 0x00: it must contain no control characters");
}
