/* Tests the insertion-ordered hash map against a brute-force model. */
#include <stdio.h>

#include "base/base.h"
#include "unit/harness.h"

enum { KEYS = 200 };

static char names[KEYS][8];

static struct str
make_key(unsigned i)
{
	(void)snprintf(names[i], sizeof(names[i]), "k%u", i);
	return str_from_c(names[i]);
}

TEST(random_operations_match_model)
{
	struct map map = { 0 };
	void *model[KEYS] = { 0 };
	struct rng rng;
	unsigned step, live = 0;

	rng_seed(&rng, 7);
	for (step = 1; step < 20000; step++) {
		unsigned i = (unsigned)rng_below(&rng, KEYS);
		void *data = (void *)(uintptr_t)step;

		if (rng_below(&rng, 3) == 0) {
			assert_ptr_equal(map_delete(&map, make_key(i)), model[i]);
			live -= model[i] != NULL;
			model[i] = NULL;
		} else {
			assert_ptr_equal(map_put(&map, make_key(i), data), model[i]);
			live += model[i] == NULL;
			model[i] = data;
		}
		assert_int_equal(map.n, live);
		i = (unsigned)rng_below(&rng, KEYS);
		assert_ptr_equal(map_get(&map, make_key(i)), model[i]);
	}
	map_fini(&map);
}

TEST(iteration_follows_insertion_order)
{
	struct map map = { 0 };
	struct map_entry *e;
	unsigned i;
	size_t at = 0;

	for (i = 0; i < KEYS; i++)
		(void)map_put(&map, make_key(i), names[i]);
	(void)map_delete(&map, make_key(1));
	for (i = 0; (e = map_next(&map, &at)) != NULL; i++) {
		i += i == 1;
		assert_ptr_equal(e->data, names[i]);
	}
	assert_int_equal(i, KEYS);
	map_fini(&map);
}

TEST(empty_map_finds_nothing)
{
	struct map map = { 0 };
	size_t at = 0;

	assert_false(map_has(&map, STR("x")));
	assert_null(map_get(&map, STR("")));
	assert_null(map_delete(&map, STR("x")));
	assert_null(map_next(&map, &at));
	map_fini(&map);
}
