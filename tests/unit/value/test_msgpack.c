/* Tests MessagePack round trips, canonical encoding and rejection of malicious
 * input. */
#include <stdio.h>

#include "value/value.h"
#include "unit/harness.h"

static int
setup(void **state)
{
	*state = arena_new();
	return 0;
}

static int
teardown(void **state)
{
	arena_free(*state);
	return 0;
}

TEST_FIXTURE(setup, teardown);

/* Decodes with the default limits. */
static enum err
decode(struct arena *arena, struct str bytes, struct value *ret, struct diag *diag)
{
	return value_from_msgpack(arena, bytes, NULL, ret, diag);
}

static struct value random_value(struct arena *arena, struct rng *rng, unsigned depth);

static struct value
random_scalar(struct arena *arena, struct rng *rng)
{
	uint64_t kind = rng_below(rng, 6), u = rng_u64(rng), a, b;
	char text[48];
	struct value v;

	u >>= rng_below(rng, 64);
	a = rng_below(rng, 100);
	b = rng_below(rng, 60);
	switch (kind) {
	case 0:
		return VALUE_NIL;
	case 1:
		return value_bool(a % 2 == 0);
	case 2:
		return value_int((int64_t)(a % 2 == 0 ? u : ~u));
	case 3:
		snprintf(text, sizeof(text), "%llu.%llue%d", (unsigned long long)a,
		    (unsigned long long)u, (int)b - 30);
		assert_int_equal(value_number_parse(arena, str_from_c(text), &v, NULL), OK);
		return v;
	default:
		snprintf(text, sizeof(text), "%0*d", 1 + (int)(b % 40), (int)(a % 9));
		return value_string_c(arena_strdup(arena, text));
	}
}

static struct value
random_value(struct arena *arena, struct rng *rng, unsigned depth)
{
	size_t n = rng_below(rng, 20);
	struct value *items = arena_array(arena, 2 * n + 1, sizeof(*items));
	uint64_t kind = rng_below(rng, 6);

	if (depth == 0 || kind < 3)
		return random_scalar(arena, rng);
	for (size_t i = 0; i < 2 * n; i++)
		items[i] = random_value(arena, rng, depth - 1);
	if (kind == 3)
		return value_array(items, n);
	if (kind == 4)
		return value_set_from(items, n);
	return value_object_from((struct value_pair *)(void *)items, n);
}

TEST(random_values_round_trip)
{
	struct buf first = { 0 }, second = { 0 };
	struct rng rng;

	rng_seed(&rng, 3);
	for (int i = 0; i < 300; i++) {
		struct value v = random_value(*state, &rng, 3), w;
		struct diag diag;

		buf_clear(&first);
		buf_clear(&second);
		value_to_msgpack(v, &first);
		if (decode(*state, buf_str(&first), &w, &diag) != OK)
			fail_msg("%s", diag.text);
		assert_true(value_eq(v, w));
		assert_true(value_hash(v) == value_hash(w));
		value_to_msgpack(w, &second);
		assert_true(str_eq(buf_str(&first), buf_str(&second)));
		buf_clear(&first);
		buf_clear(&second);
		value_to_rego(v, &first);
		value_to_rego(w, &second);
		assert_true(str_eq(buf_str(&first), buf_str(&second)));
	}
	buf_fini(&first);
	buf_fini(&second);
}

/* Encoded bytes are hashed, signed and logged, so they must never change. The
 * golden digest also depends on random_value(). */
TEST(encoding_matches_golden_digest)
{
	static const char golden[] =
	    "3e4733538a83802041ce2d15a9586f42d7a38c61104bd7a7819c78b78ccf90b1";
	char hex[SHA256_HEX_SIZE];
	struct buf all = { 0 };
	struct rng rng;

	rng_seed(&rng, 5);
	for (int i = 0; i < 500; i++)
		value_to_msgpack(random_value(*state, &rng, 3), &all);
	sha256_hex(all.data, all.len, hex);
	assert_string_equal(hex, golden);
	buf_fini(&all);
}

/* Returns a collection of `n` distinct integers, or a string of `n` bytes. */
static struct value
make_with_length(struct arena *arena, enum value_tag tag, size_t n)
{
	struct value *items = arena_array(arena, 2 * n + 1, sizeof(*items));
	size_t width = tag == VALUE_OBJECT ? 2 : 1;
	char *text = arena_alloc(arena, n + 1);

	memset(text, 'x', n);
	for (size_t i = 0; i < 2 * n; i++)
		items[i] = value_int((int64_t)(i / width));
	switch (tag) {
	case VALUE_ARRAY:
		return value_array(items, n);
	case VALUE_OBJECT:
		return value_object_from((struct value_pair *)(void *)items, n);
	case VALUE_SET:
		return value_set_from(items, n);
	default:
		return value_string(str_from(text, n));
	}
}

TEST(lengths_use_shortest_prefix)
{
	/* clang-format off */
#define HEAD(text) { text, sizeof(text) - 1 }
	/* clang-format on */
	static const struct {
		enum value_tag tag;
		size_t n;
		struct str head;
	} cases[] = {
		{ VALUE_STRING, 0, HEAD("\xa0") },
		{ VALUE_STRING, 31, HEAD("\xbfx") },
		{ VALUE_STRING, 32, HEAD("\xd9\x20x") },
		{ VALUE_STRING, 255, HEAD("\xd9\xffx") },
		{ VALUE_STRING, 256, HEAD("\xda\1\0x") },
		{ VALUE_STRING, 65535, HEAD("\xda\xff\xffx") },
		{ VALUE_STRING, 65536, HEAD("\xdb\0\1\0\0x") },
		{ VALUE_ARRAY, 0, HEAD("\x90") },
		{ VALUE_ARRAY, 15, HEAD("\x9f\0\1") },
		{ VALUE_ARRAY, 16, HEAD("\xdc\0\x10\0\1") },
		{ VALUE_ARRAY, 65535, HEAD("\xdc\xff\xff\0\1") },
		{ VALUE_ARRAY, 65536, HEAD("\xdd\0\1\0\0\0\1") },
		{ VALUE_OBJECT, 0, HEAD("\x80") },
		{ VALUE_OBJECT, 15, HEAD("\x8f\0\0\1\1") },
		{ VALUE_OBJECT, 16, HEAD("\xde\0\x10\0\0") },
		{ VALUE_OBJECT, 65535, HEAD("\xde\xff\xff\0\0") },
		{ VALUE_OBJECT, 65536, HEAD("\xdf\0\1\0\0\0\0") },
		{ VALUE_SET, 0, HEAD("\xd4\1\x90") },
		{ VALUE_SET, 1, HEAD("\xd5\1\x91\0") },
		{ VALUE_SET, 2, HEAD("\xc7\3\1\x92\0\1") },
		{ VALUE_SET, 3, HEAD("\xd6\1\x93\0\1\2") },
		{ VALUE_SET, 7, HEAD("\xd7\1\x97\0\1") },
		{ VALUE_SET, 15, HEAD("\xd8\1\x9f\0\1") },
		{ VALUE_SET, 16, HEAD("\xc7\x13\1\xdc\0\x10\0\1") },
		{ VALUE_SET, 300, HEAD("\xc8\2\7\1\xdc\1\x2c\0\1") },
		{ VALUE_SET, 65536, HEAD("\xc9\0\2\xfe\x85\1\xdd\0\1\0\0") },
	};
#undef HEAD

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		struct buf out = { 0 };

		value_to_msgpack(make_with_length(*state, cases[i].tag, cases[i].n), &out);
		if (!str_starts_with(buf_str(&out), cases[i].head))
			fail_msg("case %zu has the wrong prefix", i);
		buf_fini(&out);
	}
}

TEST(encoding_ignores_insertion_order)
{
	enum { N = 40, ROUNDS = 20 };
	struct buf first = { 0 }, other = { 0 };
	struct rng rng;

	rng_seed(&rng, 4);
	for (int round = 0; round < ROUNDS; round++) {
		struct value_pair *pairs = arena_array(*state, N, sizeof(*pairs));

		for (size_t i = 0; i < N; i++)
			pairs[i] = (struct value_pair){ value_int((int64_t)i), VALUE_NIL };
		for (size_t i = N - 1; i > 0; i--) {
			size_t j = rng_below(&rng, i + 1);
			struct value_pair t = pairs[i];

			pairs[i] = pairs[j];
			pairs[j] = t;
		}
		buf_clear(&other);
		value_to_msgpack(value_object_from(pairs, N), &other);
		if (round == 0)
			buf_add_str(&first, buf_str(&other));
		assert_true(str_eq(buf_str(&first), buf_str(&other)));
	}
	buf_fini(&first);
	buf_fini(&other);
}

TEST(integers_take_their_shortest_form)
{
	static const struct {
		int64_t i;
		struct str bytes;
	} cases[] = {
		{ 0, { "\x00", 1 } },
		{ 127, { "\x7f", 1 } },
		{ 128, { "\xcc\x80", 2 } },
		{ 256, { "\xcd\x01\x00", 3 } },
		{ 65536, { "\xce\x00\x01\x00\x00", 5 } },
		{ INT64_C(1) << 32, { "\xcf\0\0\0\1\0\0\0\0", 9 } },
		{ -1, { "\xff", 1 } },
		{ -32, { "\xe0", 1 } },
		{ -33, { "\xd0\xdf", 2 } },
		{ -128, { "\xd0\x80", 2 } },
		{ -129, { "\xd1\xff\x7f", 3 } },
		{ -32769, { "\xd2\xff\xff\x7f\xff", 5 } },
		{ INT64_MIN, { "\xd3\x80\0\0\0\0\0\0\0", 9 } },
	};

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		struct buf out = { 0 };
		struct value v;

		value_to_msgpack(value_int(cases[i].i), &out);
		assert_true(str_eq(buf_str(&out), cases[i].bytes));
		assert_int_equal(decode(*state, cases[i].bytes, &v, NULL), OK);
		assert_true(v.i == cases[i].i);
		buf_fini(&out);
	}
}

TEST(long_strings_and_arrays_round_trip)
{
	static const size_t lengths[] = { 0, 15, 16, 31, 32, 255, 256, 65535, 65536 };

	for (size_t i = 0; i < ARRAY_LEN(lengths); i++) {
		size_t n = lengths[i];
		struct value *items = arena_array(*state, n + 1, sizeof(*items));
		char *text = arena_alloc(*state, n + 1);
		struct buf out = { 0 };
		struct value v;

		memset(text, 'x', n);
		for (size_t k = 0; k < n; k++)
			items[k] = value_int((int64_t)k);
		items[n] = value_string(str_from(text, n));
		value_to_msgpack(value_array(items, n + 1), &out);
		assert_int_equal(decode(*state, buf_str(&out), &v, NULL), OK);
		assert_true(value_eq(v, value_array(items, n + 1)));
		buf_clear(&out);
		value_to_msgpack(value_set_from(items, n), &out);
		assert_int_equal(decode(*state, buf_str(&out), &v, NULL), OK);
		assert_true(value_eq(v, value_set_from(items, n)));
		buf_fini(&out);
	}
}

static void
assert_text(struct value v, const char *expected)
{
	char scratch[VALUE_NUMBER_TEXT];

	assert_true(str_eq_c(value_number_text(v, scratch), expected));
}

/* The stored bytes must not depend on a number's internal representation. */
TEST(a_fraction_is_written_as_its_text)
{
	static const char *const texts[] = { "0.410", "-12.5", "1.0", "-0.0", "1e3",
		"0.33333333333333333334" };
	struct buf out = { 0 }, expected = { 0 };
	struct value v;

	for (size_t i = 0; i < ARRAY_LEN(texts); i++) {
		size_t len = strlen(texts[i]);

		buf_clear(&out);
		buf_clear(&expected);
		assert_int_equal(value_number_parse(*state, str_from_c(texts[i]), &v, NULL), OK);
		value_to_msgpack(v, &out);
		if (len == 4) {
			buf_add(&expected, "\xd6\x02", 2);
		} else {
			buf_add_byte(&expected, '\xc7');
			buf_add_byte(&expected, (char)len);
			buf_add_byte(&expected, 2);
		}
		buf_add(&expected, texts[i], len);
		assert_true(str_eq(buf_str(&out), buf_str(&expected)));
		assert_int_equal(decode(*state, buf_str(&out), &v, NULL), OK);
		assert_text(v, texts[i]);
	}
	buf_fini(&out);
	buf_fini(&expected);
}

TEST(native_floats_and_uint64_are_decoded)
{
	struct value v;

	assert_int_equal(decode(*state, STR("\xcb\x3f\xf8\0\0\0\0\0\0"), &v, NULL), OK);
	assert_text(v, "1.5");
	assert_int_equal(decode(*state, STR("\xca\x40\0\0\0"), &v, NULL), OK);
	assert_int_equal(v.i, 2);
	assert_int_equal(decode(*state, STR("\xcf\xff\xff\xff\xff\xff\xff\xff\xff"), &v, NULL), OK);
	assert_text(v, "18446744073709551615");
	assert_int_equal(decode(*state, STR("\xd1\xff\xfe"), &v, NULL), OK);
	assert_int_equal(v.i, -2);
}

TEST(malformed_input_is_rejected)
{
	static const struct str cases[] = {
		{ "", 0 },
		{ "\x92\x01", 2 }, /* truncated */
		{ "\x01\x01", 2 }, /* trailing value */
		{ "\xdd\xff\xff\xff\xff", 5 }, /* counts beyond the input */
		{ "\xdf\x7f\xff\xff\xff\x01\x01", 7 },
		{ "\xdb\xff\xff\xff\xff", 5 },
		{ "\xc9\xff\xff\xff\xff\x01", 6 },
		{ "\xc9\xff\xff\xff\xfe\x01", 6 },
		{ "\xc7\x00\x01", 3 },
		{ "\xc7\x00\x02", 3 }, /* empty extensions */
		{ "\xa2\xff\xfe", 3 }, /* not UTF-8 */
		{ "\xc1", 1 },
		{ "\xc4\x00", 2 }, /* reserved byte, bin */
		{ "\xcb\x7f\xf0\0\0\0\0\0\0", 9 }, /* infinity */
		{ "\xca\x7f\xc0\0\0", 5 }, /* NaN */
		{ "\x82\x01\x01\x01\x02", 5 }, /* duplicate key */
		{ "\xd5\x01\x91", 3 }, /* set length too short */
		{ "\xd6\x01\x91\x01\x01\x01", 6 }, /* set length too long */
		{ "\xd4\x01\x80", 3 }, /* set payload is not an array */
		{ "\xc7\x03\x01\x92\x01\x01", 6 }, /* duplicate set element */
		{ "\xd5\x02"
		  "01",
		    4 }, /* invalid number text */
		{ "\xd4\x03"
		  "1",
		    3 }, /* an unknown extension */
	};

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		struct diag diag = { 0 };
		struct value v = value_int(42);

		if (decode(*state, cases[i], &v, &diag) != ERR_SYNTAX)
			fail_msg("case %zu was accepted", i);
		assert_int_equal(v.i, 42);
		assert_true(diag.text[0] != '\0');
	}
}

TEST(limits_are_enforced)
{
	struct msgpack_limits limits = { 10, 2, 4 };
	struct buf deep = { 0 };
	struct value v;

	assert_int_equal(value_from_msgpack(*state, STR("\x92\x91\x01\x02"), &limits, &v, NULL),
	    OK);
	assert_int_equal(value_from_msgpack(*state, STR("\x91\x91\x91\x01"), &limits, &v, NULL),
	    ERR_LIMIT);
	assert_int_equal(value_from_msgpack(*state, STR("\x95\1\1\1\1\1"), &limits, &v, NULL),
	    ERR_LIMIT);
	assert_int_equal(value_from_msgpack(*state, STR("\xabxxxxxxxxxxx"), &limits, &v, NULL),
	    ERR_LIMIT);
	for (int i = 0; i < 200000; i++)
		buf_add_byte(&deep, (char)0x91);
	assert_int_equal(decode(*state, buf_str(&deep), &v, NULL), ERR_LIMIT);
	buf_fini(&deep);
}

TEST(directly_nested_set_payloads_are_rejected)
{
	enum { LEVELS = 300000, HEAD = 6 };
	struct buf deep = { 0 };
	struct value v;

	for (uint32_t i = LEVELS; i-- > 0;) {
		buf_add_byte(&deep, (char)0xc9);
		for (int shift = 24; shift >= 0; shift -= 8)
			buf_add_byte(&deep, (char)((HEAD * i + 1) >> shift));
		buf_add_byte(&deep, 1);
	}
	buf_add_byte(&deep, (char)0x90);
	assert_int_equal(decode(*state, buf_str(&deep), &v, NULL), ERR_SYNTAX);
	buf_fini(&deep);
}

/* msgpack-c's prebuilt library would support only 32 levels. */
TEST(values_nest_as_deep_as_the_limit)
{
	static const enum value_tag tags[] = { VALUE_ARRAY, VALUE_SET };

	for (size_t i = 0; i < ARRAY_LEN(tags); i++) {
		struct value v = VALUE_NIL, w;
		struct buf out = { 0 };

		for (unsigned depth = 1; depth <= VALUE_DEPTH_MAX + 1; depth++) {
			struct value *item = arena_memdup(*state, &v, sizeof(v));

			v = tags[i] == VALUE_SET ? value_set_from(item, 1) : value_array(item, 1);
			if (depth < VALUE_DEPTH_MAX)
				continue;
			buf_clear(&out);
			value_to_msgpack(v, &out);
			assert_int_equal(decode(*state, buf_str(&out), &w, NULL),
			    depth == VALUE_DEPTH_MAX ? OK : ERR_LIMIT);
			assert_true(depth > VALUE_DEPTH_MAX || value_eq(v, w));
		}
		buf_fini(&out);
	}
}

/* Each of the nested arrays alone claims fewer elements than there are bytes. */
TEST(nested_counts_cannot_multiply_memory)
{
	struct buf bytes = { 0 };
	struct value v;

	for (int i = 0; i < 900; i++)
		buf_add(&bytes, "\xdc\x10\x00", 3);
	for (int i = 0; i < 0x1000; i++)
		buf_add_byte(&bytes, 0);
	assert_int_equal(decode(*state, buf_str(&bytes), &v, NULL), ERR_SYNTAX);
	assert_true(arena_bytes(*state) < 2 * bytes.len * sizeof(v));
	buf_fini(&bytes);
}

TEST(error_inside_a_set_gives_its_offset)
{
	struct diag diag = { 0 };
	struct value v;

	assert_int_equal(decode(*state, STR("\x91\xd6\x01\x93\x01\xc1\x02"), &v, &diag),
	    ERR_SYNTAX);
	assert_non_null(strstr(diag.text, "byte 5:"));
}
