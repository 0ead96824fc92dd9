/* Differential test of projected JSON decoding against full decoding. */
#include "random_json.h"
#include "reference_projection.h"
#include "unit/harness.h"

enum { TEXTS = 6000, TREES = 20, NAMES = 5, TREE_DEPTH = 3 };

struct fixture {
	struct json_generator d;
	struct arena *tree_arena, *arena;
	const struct projection *trees[TREES];
	uint8_t last_slot; /* last slot assigned in the tree being generated */
	struct value slots[VALUE_SLOTS];
};

static const struct projection *
random_projection(struct fixture *f, unsigned depth, bool slotted)
{
	static const char *const keys[] = { "k3", "k0", "k1", "", "k4", "\xc3\xa4",
		"a key of twenty-nine bytes ..." };
	struct projection_member members[ARRAY_LEN(keys)], others = { 0 };
	size_t n = 0;

	if (depth == TREE_DEPTH || (depth > 0 && rng_below(&f->d.rng, 4) == 0))
		return NULL;
	for (size_t i = 0; i < ARRAY_LEN(keys); i++) {
		uint8_t slot = slotted && i != 2 ? ++f->last_slot : VALUE_NO_SLOT;

		if (rng_below(&f->d.rng, 3) == 0)
			members[n++] = (struct projection_member){ str_from_c(keys[i]),
				random_projection(f, depth + 1, slot != VALUE_NO_SLOT), slot };
	}
	others.parts = random_projection(f, depth + 1, false);
	return projection_new(f->tree_arena, members, n,
	    rng_below(&f->d.rng, 3) == 0 ? &others : NULL);
}

static int
setup(void **state)
{
	struct fixture *f = mem_zalloc(sizeof(*f));

	f->d = (struct json_generator){ .arena = arena_new(), .names = NAMES };
	f->tree_arena = arena_new();
	f->arena = arena_new();
	rng_seed(&f->d.rng, 1);
	for (size_t i = 0; i < TREES; i++) {
		f->last_slot = VALUE_NO_SLOT;
		f->trees[i] = random_projection(f, 0, true);
	}
	*state = f;
	return 0;
}

static int
teardown(void **state)
{
	struct fixture *f = *state;

	buf_fini(&f->d.text);
	arena_free(f->d.arena);
	arena_free(f->tree_arena);
	arena_free(f->arena);
	mem_free(f);
	return 0;
}

TEST_GROUP_FIXTURE(setup, teardown);

static void
expect_same(struct value v, struct value expected)
{
	assert_true(value_eq(v, expected));
	assert_int_equal(value_total_size(v), value_total_size(expected));
	assert_int_equal(value_depth(v), value_depth(expected));
}

static void
expect_same_diag(const struct diag *a, const struct diag *b)
{
	assert_int_equal(a->code, b->code);
	assert_int_equal(a->row, b->row);
	assert_int_equal(a->col, b->col);
	assert_string_equal(a->text, b->text);
}

/* One arena is reused, so its shape cache mixes different projections. */
TEST(result_contains_exactly_the_projection)
{
	struct fixture *f = *state;

	for (int i = 0; i < TEXTS; i++) {
		struct value whole = random_text(&f->d), v;

		for (int k = 0; k < 4; k++) {
			const struct projection *parts = k == 3 ? NULL :
								  f->trees[(i + k / 2) % TREES];
			struct value wanted = apply_projection(f->d.arena, whole, parts);

			arena_reset(f->arena);
			assert_int_equal(projection_from_json(f->arena, buf_str(&f->d.text), NULL,
					     parts, &v, f->slots, NULL),
			    OK);
			expect_same(v, wanted);
			assert_true(slots_match(f->slots, v, parts, true));
		}
	}
}

/* Changes one byte or truncates the input. */
static void
corrupt(struct rng *rng, struct buf *text)
{
	static const char marks[] = "\"\\{}[],:0-.eu \n\x01tx";
	size_t at = rng_below(rng, text->len);

	if (rng_below(rng, 8) == 0)
		text->len = at;
	else
		text->data[at] = marks[rng_below(rng, sizeof(marks))];
}

TEST(errors_match_full_decoder)
{
	struct fixture *f = *state;
	int rejected = 0;

	for (int i = 0; i < 4 * TEXTS; i++) {
		const struct projection *parts = f->trees[i % TREES];
		const struct json_limits json = { 1 << 20, 2 + i % 7 };
		struct diag all = { 0 }, some = { 0 };
		struct value v = { 0 }, w = { 0 };

		random_text(&f->d);
		corrupt(&f->d.rng, &f->d.text);
		arena_reset(f->arena);
		rejected += value_from_json(f->arena, buf_str(&f->d.text), &json, &v, &all) != OK;
		IGNORE_RESULT(projection_from_json(f->arena, buf_str(&f->d.text), &json, parts, &w,
		    NULL, &some));
		expect_same_diag(&all, &some);
		assert_true(value_eq(apply_projection(f->arena, v, parts),
		    apply_projection(f->arena, w, parts)));
	}
	assert_in_range(rejected, TEXTS, 4 * TEXTS - TEXTS / 10);
}

TEST(unusual_input_falls_back_to_full_decoder)
{
	struct fixture *f = *state;
	const struct projection *none = projection_new(f->tree_arena, NULL, 0, NULL);
	struct buf deep = { 0 };
	struct value v;

	assert_int_equal(projection_from_json(f->arena, STR("[1e00001]"), NULL, none, &v, NULL,
			     NULL),
	    OK);
	assert_int_equal(projection_from_json(f->arena, STR("[1e99999]"), NULL, none, &v, NULL,
			     NULL),
	    ERR_SYNTAX);
	for (int i = 0; i < 200; i++)
		buf_add_byte(&deep, i < 100 ? '[' : ']');
	assert_int_equal(projection_from_json(f->arena, buf_str(&deep), NULL, none, &v, NULL, NULL),
	    OK);
	buf_fini(&deep);
}
