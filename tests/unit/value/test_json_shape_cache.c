/* Tests that the JSON shape cache never affects parse results. */
#include "random_json.h"
#include "value/json_shape_cache.h"
#include "unit/harness.h"

enum { TEXTS = 4000 };

static struct shapes *
get_shapes(struct arena *arena)
{
	return (void *)arena_hints(arena, ARENA_HINTS_JSON);
}

static struct value
read_text(struct arena *arena, struct str text)
{
	struct value v;

	arena_reset(arena);
	assert_int_equal(value_from_json(arena, text, NULL, &v, NULL), OK);
	return v;
}

static void
expect_same(struct value v, struct value expected)
{
	struct buf a = { 0 }, b = { 0 };

	value_to_json(v, JSON_COMPACT, &a);
	value_to_json(expected, JSON_COMPACT, &b);
	assert_string_equal(buf_cstr(&a), buf_cstr(&b));
	assert_true(value_eq(v, expected));
	assert_int_equal(value_total_size(v), value_total_size(expected));
	assert_int_equal(value_depth(v), value_depth(expected));
	buf_fini(&a);
	buf_fini(&b);
}

/* With many distinct keys, the cache fills and is flushed in mid-document. */
TEST(result_is_independent_of_cache_state)
{
	static const unsigned names[] = { 2, 6, 1000 };
	struct json_generator d = { .arena = arena_new() };
	struct arena *used = arena_new();

	rng_seed(&d.rng, 1);
	for (size_t i = 0; i < TEXTS * ARRAY_LEN(names); i++) {
		struct arena *fresh = arena_new();
		struct value v;

		d.names = names[i / TEXTS];
		v = random_text(&d);
		expect_same(read_text(fresh, buf_str(&d.text)), v);
		for (int again = 0; again < 2; again++) {
			expect_same(read_text(used, buf_str(&d.text)), v);
			assert_int_equal(arena_bytes(used), arena_bytes(fresh));
		}
		arena_free(fresh);
	}
	arena_free(used);
	arena_free(d.arena);
	buf_fini(&d.text);
}

TEST(shape_is_cached_once)
{
	struct arena *arena = arena_new();

	read_text(arena, STR("{\"first\":0}"));
	assert_int_equal(get_shapes(arena)->n, 0);
	read_text(arena, STR("[{\"b\":1,\"a\":2},{\"b\":3,\"c\":4}]"));
	/* The cache holds three keys and two sort orders. */
	assert_int_equal(get_shapes(arena)->n, 5);
	read_text(arena, STR("[{\"b\":\"x\",\"a\":[]},{\"b\":null,\"c\":0.5}]"));
	assert_int_equal(get_shapes(arena)->n, 5);
	arena_free(arena);
}

/* After the flush, another key reuses the step of "z" and must not inherit its
 * successor. */
TEST(flush_inside_object_is_safe)
{
	struct arena *arena = arena_new();
	const struct shape_step *first = get_shapes(arena)->steps;
	struct buf text = { 0 };
	struct value v;

	buf_add_c(&text, "{\"z\":[");
	for (int i = 0; i < SHAPE_STEPS / 2 + SHAPE_MISSES + 10; i++)
		buf_printf(&text, "{\"%d\":0},", i);
	buf_add_c(&text, "0],\"y\":1}");
	read_text(arena, buf_str(&text));
	assert_int_not_equal(first->text[1], 'z');
	buf_clear(&text);
	buf_printf(&text, "{%.*s0,\"y\":1}", first->len, first->text);
	v = read_text(arena, buf_str(&text));
	assert_true(value_eq(v.pairs[1].key, value_string_c("y")));
	buf_fini(&text);
	arena_free(arena);
}
