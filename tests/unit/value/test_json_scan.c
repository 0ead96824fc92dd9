/* Differential test of the SIMD JSON scanners against their portable variants. */
#include "base/base.h"
#include "value/json_scan.h"
#include "unit/harness.h"

enum { TEXTS = 200000, LEN_MAX = 70 };

/* Generates up to LEN_MAX bytes, mostly from `kind`, followed by zero padding. */
static char *
random_text(struct rng *rng, const char *kind, char text[LEN_MAX + JSON_PAD])
{
	static const char others[] = "\"\\ \n\r\t,:.eE+-019az\x01\x1f\x7f\x80\xff";
	size_t len = rng_below(rng, LEN_MAX);

	for (size_t i = 0; i < len; i++)
		text[i] = rng_below(rng, 16) > 0 ? kind[rng_below(rng, strlen(kind))] :
						   others[rng_below(rng, sizeof(others) - 1)];
	memset(text + len, 0, LEN_MAX + JSON_PAD - len);
	return text;
}

TEST(string_scanners_agree)
{
	char text[LEN_MAX + JSON_PAD];
	struct rng rng;

	rng_seed(&rng, 1);
	for (int i = 0; i < TEXTS; i++) {
		char *p = random_text(&rng, "abcxyz !#[]^_~09", text);

		assert_ptr_equal(json_text_end(p), json_text_end_plain(p));
		assert_true(json_special_block(p) == json_special_block_plain(p));
	}
}

TEST(white_space_scanners_agree)
{
	char text[LEN_MAX + JSON_PAD];
	struct rng rng;

	rng_seed(&rng, 2);
	for (int i = 0; i < TEXTS; i++) {
		char *p = random_text(&rng, "    \n\r\t", text);

		assert_ptr_equal(json_space_end(p), json_space_end_plain(p));
	}
}

TEST(digit_scanners_agree)
{
	char text[LEN_MAX + JSON_PAD];
	struct rng rng;

	rng_seed(&rng, 3);
	for (int i = 0; i < TEXTS; i++) {
		char *p = random_text(&rng, "0123456789", text);
		uint64_t a = rng_below(&rng, 1000), b = a;

		assert_ptr_equal(json_digits_end(p, &a), json_digits_end_plain(p, &b));
		assert_true(a == b);
	}
}

TEST(special_bytes_are_detected_at_any_offset)
{
	for (unsigned at = 0; at < 16; at++) {
		for (unsigned c = 0; c < 256; c++) {
			char text[16 + JSON_PAD] = "aaaaaaaaaaaaaaaa";
			bool special = c < ' ' || c > 127 || c == '"' || c == '\\';
			uint64_t x[2];

			text[at] = (char)c;
			memcpy(x, text, sizeof(x));
			assert_int_equal(json_has_specials(x[0], x[1]), special);
			assert_int_equal(json_has_specials_plain(x[0], x[1]), special);
			assert_ptr_equal(json_text_end(text), text + (special ? at : 16));
		}
	}
}

TEST(prefix_comparison_ignores_later_bytes)
{
	for (unsigned len = 1; len <= JSON_SAME; len++) {
		for (unsigned at = 0; at < JSON_SAME; at++) {
			uint32_t bits = UINT32_MAX >> (JSON_SAME - len);
			char a[JSON_SAME] = { 0 }, b[JSON_SAME] = { 0 };

			b[at] = 1;
			assert_int_equal(json_same(a, b, bits), at >= len);
			assert_int_equal(json_same_plain(a, b, bits), at >= len);
		}
	}
}
