/* Tests value ordering, sets, objects and cached extents against simple models. */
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

static struct value
read_json(struct arena *arena, const char *text)
{
	struct value v = VALUE_UNDEF;

	assert_int_equal(value_from_json(arena, str_from_c(text), NULL, &v, NULL), OK);
	return v;
}

static void
expect(struct value v, const char *text)
{
	struct buf out = { 0 };

	value_to_rego(v, &out);
	assert_string_equal(buf_cstr(&out), text);
	buf_fini(&out);
}

TEST(types_are_ordered_as_in_opa)
{
	struct value one[] = { value_int(1) };
	/* clang-format off */
	struct value ascending[] = {
		VALUE_NIL, value_bool(false), value_bool(true), value_int(-1),
		read_json(*state, "0.5"), value_int(7), value_string_c(""),
		value_string_c("a"), value_string(STR("a\0")),
		value_string_c("aa"), value_string_c("b"),
		read_json(*state, "[]"), read_json(*state, "[1]"),
		read_json(*state, "[1,1]"), read_json(*state, "[2]"),
		read_json(*state, "{}"), read_json(*state, "{\"a\":1}"),
		read_json(*state, "{\"a\":1,\"b\":1}"),
		read_json(*state, "{\"a\":2}"), read_json(*state, "{\"b\":0}"),
		value_set_from(NULL, 0), value_set_from(one, 1),
	};
	/* clang-format on */

	for (size_t i = 0; i < ARRAY_LEN(ascending); i++)
		for (size_t j = 0; j < ARRAY_LEN(ascending); j++) {
			int c = value_cmp(ascending[i], ascending[j]);

			assert_int_equal((c > 0) - (c < 0), (i > j) - (i < j));
		}
}

TEST(sets_are_sorted_and_keep_first_duplicate)
{
	struct value items[] = {
		value_int(3),
		read_json(*state, "1.0"),
		value_int(1),
		read_json(*state, "3e0"),
		VALUE_NIL,
	};
	struct value set = value_set_from(items, ARRAY_LEN(items));

	expect(set, "{null, 1.0, 3}");
	assert_true(value_set_has(set, value_int(1)));
	assert_false(value_set_has(set, value_int(2)));
	expect(value_get(set, value_int(1)), "1.0");
}

/* Covers inputs with many duplicates and with few. */
TEST(large_sets_have_each_member_once)
{
	static const unsigned sizes[] = { 50, 4901 };
	enum { N = 5000 };
	struct value *items = arena_array(*state, N, sizeof(*items));

	for (size_t s = 0; s < ARRAY_LEN(sizes); s++) {
		unsigned size = sizes[s];
		struct value set;

		for (unsigned i = 0; i < N; i++)
			items[i] = i < size && i % 3 == 0 ?
			    read_json(*state, arena_printf(*state, "%u.0", i * 7 % size)) :
			    value_int(i * 7 % size);
		set = value_set_from(items, N);
		assert_int_equal(set.len, size);
		for (unsigned i = 0; i < size; i++) {
			struct value v = set.items[i * 7 % size];

			assert_true(value_eq(v, value_int(i * 7 % size)));
			assert_int_equal(v.tag, /* the first representation wins */
			    i % 3 == 0 ? VALUE_NUM : VALUE_INT);
		}
	}
}

TEST(large_objects_sort_stably_and_the_last_value_wins)
{
	enum { N = 2000, KEYS = 300 };
	struct value_pair *pairs = arena_array(*state, N, sizeof(*pairs));
	int64_t last[KEYS];
	struct value object;
	struct rng rng;
	size_t n = 0;

	rng_seed(&rng, 1);
	for (size_t i = 0; i < KEYS; i++)
		last[i] = -1;
	for (size_t i = 0; i < N; i++) {
		size_t key = rng_below(&rng, KEYS);

		pairs[i].key = value_int((int64_t)key);
		pairs[i].val = value_int((int64_t)i);
		last[key] = (int64_t)i;
	}
	object = value_object_from(pairs, N);
	for (size_t i = 0; i < KEYS; i++) {
		const struct value *v = value_object_get(object, value_int((int64_t)i));

		if (last[i] < 0) {
			assert_null(v);
			continue;
		}
		n++;
		assert_int_equal(v->i, last[i]);
	}
	assert_int_equal(object.len, n);
	for (uint32_t i = 1; i < object.len; i++)
		assert_true(value_cmp(object.pairs[i - 1].key, object.pairs[i].key) < 0);
}

/* Returns a string with a `common`-byte prefix, or an integer if `common` is
 * negative. One in `odd` keys is a decimal instead. */
static struct value
random_key(struct arena *arena, struct rng *rng, int common, uint64_t odd)
{
	static const char bytes[] = "\0a\x7f";
	size_t len = (size_t)MAX(common, 0);
	char *text = memset(arena_alloc(arena, len + 24), 'x', len);

	if (rng_below(rng, odd) == 0)
		return value_decimal(10 * (int64_t)rng_below(rng, 9), 1);
	if (common < 0)
		return value_int(((int64_t)rng_below(rng, 64) - 32) *
		    (INT64_C(1) << 8 * rng_below(rng, 8)));
	for (uint64_t n = rng_below(rng, 12); n > 0; n--) {
		if (rng_below(rng, 4) > 0) {
			text[len++] = bytes[rng_below(rng, 3)];
			continue;
		}
		memcpy(text + len, "\xc3\xa4", 2);
		len += 2;
	}
	return value_string(str_from(text, len));
}

TEST(strings_compare_bytewise)
{
	struct rng rng;

	rng_seed(&rng, 1);
	for (int i = 0; i < 20000; i++) {
		struct value a = random_key(*state, &rng, i % 18, UINT64_MAX);
		struct value b = random_key(*state, &rng, i % 18, UINT64_MAX);
		int order = str_cmp(value_str(a), value_str(b));

		assert_int_equal(value_cmp(a, b) < 0, order < 0);
		assert_int_equal(value_cmp(a, b) > 0, order > 0);
	}
}

/* Each key must appear exactly once, with its last value. */
TEST(radix_sort_orders_and_deduplicates_keys)
{
	struct rng rng;

	rng_seed(&rng, 2);
	for (int round = 0; round < 60; round++) {
		size_t n = 20 + rng_below(&rng, 3000), last = 0;
		struct value *keys = arena_array(*state, n, sizeof(*keys));
		struct value_pair *pairs = arena_array(*state, n, sizeof(*pairs));
		struct value object, set;

		for (size_t i = 0; i < n; i++) {
			keys[i] = random_key(*state, &rng, round % 4 * 6 - 6,
			    round % 5 == 0 ? 100 : UINT64_MAX);
			pairs[i] = (struct value_pair){ keys[i], value_int((int64_t)i) };
		}
		object = value_object_from(pairs, n);
		set = value_set_from(arena_memdup(*state, keys, n * sizeof(*keys)), n);
		assert_int_equal(set.len, object.len);
		for (uint32_t i = 0; i < set.len; i++) {
			assert_true(value_eq(set.items[i], pairs[i].key));
			assert_int_equal(set.items[i].tag, pairs[i].key.tag);
			assert_true(i == 0 || value_cmp(set.items[i - 1], set.items[i]) < 0);
		}
		for (size_t i = 0; i < n; i++) {
			struct value v = value_get(object, keys[i]);

			assert_true(v.tag == VALUE_INT && v.i >= (int64_t)i);
			last += v.i == (int64_t)i;
		}
		assert_int_equal(last, object.len);
	}
}

TEST(strict_object_rejects_conflicting_keys)
{
	struct value_pair same[] = {
		{ value_int(1), value_int(2) },
		{ read_json(*state, "1.0"), read_json(*state, "2.0") },
	};
	struct value_pair other[] = {
		{ value_int(1), value_int(2) },
		{ value_int(1), value_int(3) },
	};
	struct value v = VALUE_NIL;

	assert_int_equal(value_object_from_strict(other, 2, &v), ERR_CONFLICT);
	assert_int_equal(v.tag, VALUE_NULL);
	assert_int_equal(value_object_from_strict(same, 2, &v), OK);
	expect(v, "{1: 2}");
}

TEST(get_follows_each_kind_of_collection)
{
	static const char *const path[] = { "a", "b", NULL };
	static const char *const wrong[] = { "a", "x", NULL };
	struct value v = read_json(*state, "{\"a\":{\"b\":[10,20]}}");
	struct value array = value_path_c(v, path);

	assert_int_equal(value_get(array, read_json(*state, "1.0")).i, 20);
	assert_false(value_defined(value_get(array, value_int(2))));
	assert_false(value_defined(value_get(array, value_int(-1))));
	assert_false(value_defined(value_get(array, value_string_c("0"))));
	assert_false(value_defined(value_get(value_int(1), value_int(0))));
	assert_false(value_defined(value_path_c(v, wrong)));
}

TEST(merge_is_recursive_and_the_first_wins)
{
	struct value a = read_json(*state, "{\"a\":{\"x\":1,\"y\":2},\"b\":1,\"d\":{}}");
	struct value b = read_json(*state, "{\"a\":{\"y\":3,\"z\":4},\"b\":{\"q\":1},\"c\":5}");

	expect(value_merge(*state, a, b),
	    "{\"a\": {\"x\": 1, \"y\": 2, \"z\": 4}, \"b\": 1, \"c\": 5, \"d\": {}}");
}

TEST(object_with_replaces_or_inserts)
{
	struct value v = read_json(*state, "{\"b\":1,\"d\":2}");

	expect(value_object_with(*state, v, value_string_c("a"), VALUE_NIL),
	    "{\"a\": null, \"b\": 1, \"d\": 2}");
	expect(value_object_with(*state, v, value_string_c("b"), VALUE_NIL),
	    "{\"b\": null, \"d\": 2}");
	expect(value_object_with(*state, v, value_string_c("c"), VALUE_NIL),
	    "{\"b\": 1, \"c\": null, \"d\": 2}");
	expect(value_object_with(*state, v, value_string_c("e"), VALUE_NIL),
	    "{\"b\": 1, \"d\": 2, \"e\": null}");
	expect(value_object_with(*state, VALUE_UNDEF, value_int(1), VALUE_NIL), "{1: null}");
}

TEST(copy_outlives_source_arena)
{
	struct arena *other = arena_new();
	struct value v = value_copy(*state,
	    read_json(other, "{\"a\":[1.50,\"text\",{}],\"b\":{\"c\":\"\"}}"));

	arena_free(other);
	expect(v, "{\"a\": [1.50, \"text\", {}], \"b\": {\"c\": \"\"}}");
}

/* Without sharing, the size is the sum over all levels. */
TEST(size_and_depth_cover_all_children)
{
	struct value v = read_json(*state, "[1, \"sixteen bytes...\", [[]], {\"a\": null}]");

	assert_int_equal(value_depth(v), 3);
	assert_int_equal(value_total_size(v), 1 + 1 + 2 + 2 + 3);
	assert_int_equal(value_depth(value_int(7)), 0);
	assert_int_equal(value_total_size(value_int(7)), 1);
	assert_int_equal(value_depth(value_array(NULL, 0)), 1);
}

TEST(size_is_upper_bound_and_saturates)
{
	struct value *pair, v = value_array(NULL, 0);
	uint64_t exact = 1;

	for (unsigned level = 2; level <= 3000; level++) {
		pair = arena_array(*state, 2, sizeof(*pair));
		pair[0] = pair[1] = v;
		v = value_array(pair, 2);
		exact = MIN(2 * exact + 1, VALUE_SIZE_MAX);
		assert_true(value_total_size(v) >= exact);
		assert_true(value_total_size(v) <= exact + exact / 100 * level ||
		    value_total_size(v) == VALUE_SIZE_MAX);
		assert_in_range(value_depth(v), level, level <= 1500 ? level : VALUE_NESTED_MAX);
	}
	assert_true(value_total_size(v) == VALUE_SIZE_MAX);
}

/* Rounding must not inflate the size of a deep chain beyond usable limits. */
TEST(size_of_deep_chain_stays_small)
{
	struct value *item, v = value_int(1);

	for (unsigned level = 1; level <= 2000; level++) {
		item = arena_array(*state, 1, sizeof(*item));
		*item = v;
		v = value_array(item, 1);
	}
	assert_in_range(value_depth(v), 2000, VALUE_NESTED_MAX - 1);
	assert_in_range(value_total_size(v), 2001, 1 << 20);
}

TEST(extended_array_has_extent_of_new_array)
{
	struct value items[700], array = value_array(NULL, 0);

	for (size_t n = 1; n <= ARRAY_LEN(items); n++) {
		items[n - 1] = n == 600 ? read_json(*state, "[[[[[[[[[1]]]]]]]]]") :
		    n % 50 == 0		? read_json(*state, "[[1], 2]") :
					  value_int(1);
		array = value_array_extend(array, items);
		assert_int_equal(array.len, n);
		assert_int_equal(value_total_size(array), value_total_size(value_array(items, n)));
		assert_int_equal(value_depth(array), value_depth(value_array(items, n)));
	}
}

TEST(deep_json_has_tight_extent)
{
	struct buf text = { 0 };
	struct value v;

	for (int i = 0; i < JSON_DEPTH_MAX; i++)
		buf_add_c(&text, "[1,");
	buf_add_c(&text, "0");
	for (int i = 0; i < JSON_DEPTH_MAX; i++)
		buf_add_byte(&text, ']');
	v = read_json(*state, buf_cstr(&text));
	assert_in_range(value_depth(v), JSON_DEPTH_MAX, JSON_DEPTH_MAX + 20);
	assert_in_range(value_total_size(v), 2 * JSON_DEPTH_MAX, 6 * JSON_DEPTH_MAX);
	assert_true(value_eq(v, value_copy(*state, v)));
	buf_fini(&text);
}
