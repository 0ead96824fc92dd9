/* Tests strings, buffers, UTF-8, hexadecimal, SHA-256, timestamps, diagnostics
 * and random numbers. */
#include "base/backoff.h"
#include "base/base.h"
#include "unit/harness.h"

TEST(buffer_grows_and_transfers_ownership)
{
	struct buf buf = { 0 };
	char *text;
	int i;

	for (i = 0; i < 100; i++)
		buf_printf(&buf, "%d,", i);
	buf_add_byte(&buf, '\0');
	buf_add_c(&buf, "end");
	assert_int_equal(buf.len, 10 * 2 + 90 * 3 + 4);
	text = buf_take(&buf);
	assert_string_equal(text + 291, "end");
	assert_null(buf.data);
	mem_free(text);
}

TEST(find_starts_at_offset)
{
	struct str s = STR("banana");

	assert_int_equal(str_find(s, STR("an"), 0), 1);
	assert_int_equal(str_find(s, STR("an"), 2), 3);
	assert_int_equal(str_find(s, STR("an"), 4), -1);
	assert_int_equal(str_find(s, STR(""), 6), 6);
	assert_int_equal(str_find(s, STR("x"), 7), -1);
	assert_true(str_cmp(STR("a"), STR("ab")) < 0);
	assert_true(str_starts_with(s, STR("ban")));
	assert_true(str_ends_with(s, STR("nana")));
	assert_false(str_ends_with(STR("a"), STR("aa")));
}

TEST(u64_parsing_rejects_overflow_and_junk)
{
	uint64_t u = 7;

	assert_true(str_to_u64(STR("18446744073709551615"), &u));
	assert_true(u == UINT64_MAX);
	assert_false(str_to_u64(STR("18446744073709551616"), &u));
	assert_false(str_to_u64(STR(""), &u));
	assert_false(str_to_u64(STR("-1"), &u));
	assert_false(str_to_u64(STR("1.0"), &u));
	assert_true(u == UINT64_MAX);
	assert_true(str_to_u64(STR("007"), &u));
	assert_int_equal(u, 7);
}

TEST(distance_counts_edits)
{
	assert_int_equal(str_distance(STR(""), STR("abc")), 3);
	assert_int_equal(str_distance(STR("mni"), STR("min")), 1);
	assert_int_equal(str_distance(STR("ue"), STR("eu")), 1);
	assert_int_equal(str_distance(STR("abcd"), STR("badc")), 2);
	assert_int_equal(str_distance(STR("kitten"), STR("sitting")), 3);
	assert_int_equal(str_distance(STR("same"), STR("same")), 0);
}

TEST(every_code_point_round_trips)
{
	uint32_t rune, back;
	char bytes[UTF8_MAX];

	for (rune = 0; rune <= 0x10ffff; rune++) {
		unsigned n = utf8_encode(rune, bytes);

		assert_int_equal(utf8_decode(bytes, n, &back), n);
		if (rune >= 0xd800 && rune <= 0xdfff)
			assert_int_equal(back, UTF8_REPLACEMENT);
		else
			assert_int_equal(back, rune);
	}
}

TEST(invalid_utf8_offset_is_reported)
{
	char bytes[] = "\xc3\xbc\xff\xc0x\xe2";

	assert_true(utf8_valid(STR("gr\xc3\xbc\xc3\x9f")));
	assert_int_equal(utf8_invalid_at(STR("ab\xc0\x80")), 2);
	assert_int_equal(utf8_invalid_at(STR("\xed\xa0\x80")), 0);
	assert_int_equal(utf8_invalid_at(STR("x\xf4\x90\x80\x80")), 1);
	assert_int_equal(utf8_invalid_at(STR("x\xe2\x82")), 1);
	assert_int_equal(utf8_count(STR("a\xc3\xbc\xff")), 3);
	utf8_sanitize(bytes);
	assert_string_equal(bytes, "\xc3\xbc??x?");
}

TEST(hexadecimal_round_trips)
{
	unsigned char in[3] = { 0x00, 0xa5, 0xff }, out[3];
	char hex[7];

	hex_encode(in, 3, hex);
	assert_string_equal(hex, "00a5ff");
	assert_int_equal(hex_decode(STR("00A5ff"), out, 3), OK);
	assert_memory_equal(in, out, 3);
	assert_int_equal(hex_decode(STR("00a5f"), out, 3), ERR_SYNTAX);
	assert_int_equal(hex_decode(STR("00a5fg"), out, 3), ERR_SYNTAX);
}

TEST(incremental_digest_equals_one_shot)
{
	unsigned char whole[SHA256_SIZE], incremental[SHA256_SIZE];
	char hex[SHA256_HEX_SIZE];
	struct sha256 *sha = sha256_new();

	sha256_bytes("abc", 3, whole);
	sha256_add(sha, "a", 1);
	sha256_add(sha, "bc", 2);
	sha256_finish(sha, incremental);
	assert_memory_equal(whole, incremental, SHA256_SIZE);
	hex_encode(whole, SHA256_SIZE, hex);
	assert_string_equal(hex,
	    "ba7816bf8f01cfea414140de5dae2223"
	    "b00361a396177a9cb410ff61f20015ad");
}

TEST(integers_are_big_endian)
{
	static const char bytes[] = "\x01\x02\x03\x04\x05\x06\x07\xff"
				    "\xfe\x00\x00\x01";
	const unsigned char *p;
	struct buf out = { 0 };

	buf_add_u64(&out, UINT64_C(0x01020304050607ff));
	buf_add_u32(&out, 0xfe000001);
	assert_int_equal(out.len, sizeof(bytes) - 1);
	assert_memory_equal(out.data, bytes, out.len);
	p = (const unsigned char *)out.data;
	assert_int_equal(bytes_get_u64(p), UINT64_C(0x01020304050607ff));
	assert_int_equal(bytes_get_u32(p + 8), 0xfe000001);
	buf_fini(&out);
}

TEST(times_are_formatted_in_utc)
{
	char out[RFC3339_MAX];

	clock_format_rfc3339(0, out);
	assert_string_equal(out, "1970-01-01T00:00:00Z");
	clock_format_rfc3339(INT64_C(1742049000500000000), out);
	assert_string_equal(out, "2025-03-15T14:30:00.5Z");
	clock_format_rfc3339(-1, out);
	assert_string_equal(out, "1969-12-31T23:59:59.999999999Z");
}

TEST(duration_sums_its_components)
{
	static const struct {
		const char *text;
		int64_t ns;
	} good[] = {
		{ "90s", 90 * NS_PER_S },
		{ "30m", 1800 * NS_PER_S },
		{ "2h", 7200 * NS_PER_S },
		{ "1d", 86400 * NS_PER_S },
		{ "1d12h", 36 * 3600 * NS_PER_S },
		{ "1.5s", 1500000000 },
		{ "250ms", 250000000 },
		{ "7us", 7000 },
		{ "0s", 0 },
	};
	static const char *const bad[] = { "", "s", "5", "-1s", "1 s", "1w", "2h30", "1d x", ".",
		".s", "9999999999h", "1e400d", "nans", "1e3s", "0x10s" };
	int64_t ns = 7;

	for (size_t i = 0; i < ARRAY_LEN(good); i++) {
		assert_true(clock_parse_duration(good[i].text, &ns));
		assert_int_equal(ns, good[i].ns);
	}
	ns = 7;
	for (size_t i = 0; i < ARRAY_LEN(bad); i++) {
		assert_false(clock_parse_duration(bad[i], &ns));
		assert_int_equal(ns, 7);
	}
}

TEST(rfc3339_round_trips)
{
	static const struct {
		const char *text;
		int64_t ns; /* INT64_MIN if invalid */
	} cases[] = {
		{ "1970-01-01T00:00:00Z", 0 },
		{ "2025-03-15T14:30:00Z", INT64_C(1742049000000000000) },
		{ "2025-03-15T15:30:00+01:00", INT64_C(1742049000000000000) },
		{ "2025-03-15T14:30:00.25Z", INT64_C(1742049000250000000) },
		{ "1969-12-31T23:59:59.5Z", -500000000 },
		{ "2025-03-15", INT64_MIN },
		{ "", INT64_MIN },
		{ "2025-03-15T14:30:00", INT64_MIN },
		{ "2025-13-15T14:30:00Z", INT64_MIN },
		{ "2025-03-15T24:30:00Z", INT64_MIN },
		{ "2025-03-15T14:30:00.Z", INT64_MIN },
		{ "2025-03-15T14:30:00Zx", INT64_MIN },
		{ "9999-01-01T00:00:00Z", INT64_MIN },
	};
	struct rng rng;

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		int64_t ns = INT64_MIN;

		if (clock_parse_rfc3339(str_from_c(cases[i].text), &ns) !=
			(cases[i].ns != INT64_MIN) ||
		    ns != cases[i].ns)
			fail_msg("%s", cases[i].text);
	}
	rng_seed(&rng, 3);
	for (int i = 0; i < 1000; i++) {
		int64_t ns = (int64_t)(rng_u64(&rng) >> 2), back;
		char text[RFC3339_MAX];

		clock_format_rfc3339(ns, text);
		assert_true(clock_parse_rfc3339(str_from_c(text), &back));
		assert_true(back == ns);
	}
}

TEST(diagnostic_includes_location)
{
	struct diag diag = { 0 };
	char out[200];

	assert_int_equal(err_at(&diag, ERR_SYNTAX, "a.rego", 3, 7, "no %s", "way"), ERR_SYNTAX);
	diag_format(&diag, out, sizeof(out));
	assert_string_equal(out, "a.rego:3:7: no way");
	(void)err_at(&diag, ERR_SYNTAX, "a.rego", 3, 0, "no way");
	diag_format(&diag, out, sizeof(out));
	assert_string_equal(out, "a.rego:3: no way");
	assert_string_equal(err_name(ERR_NOTLEADER), "NOTLEADER");
	assert_int_equal(err_from_name("BUSY"), ERR_BUSY);
	assert_int_equal(err_from_name("nonsense"), ERR_INVAL);
	assert_int_equal(err_set(NULL, ERR_LIMIT, "x"), ERR_LIMIT);
}

TEST(the_same_seed_gives_the_same_numbers)
{
	struct rng a, b;
	int i;

	rng_seed(&a, 1);
	rng_seed(&b, 1);
	for (i = 0; i < 100; i++) {
		double d;

		assert_int_equal(rng_u64(&a), rng_u64(&b));
		assert_true(rng_below(&a, 10) < 10);
		assert_true(rng_below(&b, 10) < 10);
		d = rng_double(&a);
		assert_true(d >= 0 && d < 1);
		assert_true(d == rng_double(&b));
	}
}

TEST(backoff_doubles_up_to_its_limit)
{
	assert_int_equal(backoff_delay(100, 1000, 0), 100);
	assert_int_equal(backoff_delay(100, 1000, 3), 800);
	assert_int_equal(backoff_delay(100, 1000, 4), 1000);
	assert_int_equal(backoff_delay(100, UINT64_MAX, 64), UINT64_MAX);
	assert_int_equal(backoff_delay(0, 1000, 1000), 0);
	assert_int_equal(backoff_jitter(5, 5), 5);
}
