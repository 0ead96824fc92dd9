/* Tests the arena allocator, huge page cache and dynamic arrays. */
#include "base/base.h"
#include "unit/harness.h"

TEST(allocations_are_aligned_and_disjoint)
{
	struct arena *arena = arena_new();
	unsigned char *ptrs[200];
	size_t i, k;

	for (i = 0; i < ARRAY_LEN(ptrs); i++) {
		ptrs[i] = arena_alloc(arena, i);
		assert_non_null(ptrs[i]);
		assert_int_equal((uintptr_t)ptrs[i] % ARENA_ALIGN, 0);
		memset(ptrs[i], (int)i, i);
	}
	for (i = 0; i < ARRAY_LEN(ptrs); i++)
		for (k = 0; k < i; k++)
			assert_int_equal(ptrs[i][k], i);
	arena_free(arena);
}

TEST(large_size_hint_allocates_one_block)
{
	struct arena *arena = arena_new();
	uint64_t n_before = mem_count();

	arena_expect(arena, MEM_HUGE);
	for (int i = 0; i < 1000; i++)
		memset(arena_alloc(arena, 1000), 1, 1000);
	assert_int_equal(mem_count() - n_before, 1);
	arena_free(arena);
}

TEST(large_allocation_gets_dedicated_block)
{
	struct arena *arena = arena_new();
	unsigned char *p = arena_zalloc(arena, 1 << 20);
	unsigned char *q = arena_zalloc(arena, 16);

	assert_int_equal(p[(1 << 20) - 1], 0);
	assert_int_equal(q[15], 0);
	assert_true(arena_bytes(arena) >= (1 << 20) + 16);
	arena_free(arena);
}

/* Repeated allocation cycles exercise the huge page cache. */
TEST(reused_huge_blocks_are_aligned_and_disjoint)
{
	void *blocks[MEM_HUGE_KEPT + 2];

	for (int round = 0; round < 3; round++) {
		for (size_t i = 0; i < ARRAY_LEN(blocks); i++) {
			blocks[i] = mem_alloc_huge();
			assert_int_equal((uintptr_t)blocks[i] % MEM_HUGE, 0);
			memset(blocks[i], round, MEM_HUGE);
		}
		for (size_t i = 0; i < ARRAY_LEN(blocks); i++) {
			assert_int_equal(((char *)blocks[i])[MEM_HUGE - 1], round);
			mem_free_huge(blocks[i]);
		}
	}
}

TEST(only_latest_allocation_extends_in_place)
{
	struct arena *arena = arena_new();
	char *first = arena_strdup(arena, "first");
	char *last = arena_strdup(arena, "last");

	assert_false(arena_extend(arena, first, 6, 60));
	assert_true(arena_extend(arena, last, 5, 60));
	memset(last, 'x', 60);
	assert_string_equal(first, "first");
	assert_true(arena_alloc(arena, 1) >= (void *)(last + 60));
	assert_false(arena_extend(arena, last, 60, 61));
	last = arena_alloc(arena, 16);
	assert_false(arena_extend(arena, last, 16, 1 << 20)); /* no room */
	arena_free(arena);
}

TEST(back_allocations_keep_front_contiguous)
{
	struct arena *arena = arena_new();
	char *first = arena_alloc(arena, 16);
	size_t bytes = arena_bytes_from(arena, first);

	memset(arena_alloc_back(arena, 40), 1, 40);
	assert_int_equal(arena_bytes_from(arena, first), bytes);
	assert_ptr_equal(arena_alloc(arena, 16), first + bytes);
	for (size_t i = 1; i < 1000; i++) {
		assert_int_equal((uintptr_t)memset(arena_alloc_back(arena, i), 1, i) %
			sizeof(void *),
		    0);
		assert_int_equal((uintptr_t)arena_alloc(arena, 1) % ARENA_ALIGN, 0);
	}
	assert_int_equal(arena_bytes_from(arena, first), 0);
	arena_free(arena);
}

TEST(reset_frees_all_allocations)
{
	struct arena *arena = arena_new();
	int round;

	for (round = 0; round < 50; round++) {
		(void)arena_zalloc(arena, 100000);
		(void)arena_zalloc(arena, 100);
		arena_reset(arena);
		assert_int_equal(arena_bytes(arena), 0);
	}
	arena_free(arena);
}

TEST(hints_outlive_resets)
{
	struct arena *arena = arena_new();
	uint8_t *json, *eval;

	json = arena_hints(arena, ARENA_HINTS_JSON);
	eval = arena_hints(arena, ARENA_HINTS_EVAL);
	assert_ptr_not_equal(json, eval);
	for (size_t i = 0; i < ARENA_HINT_BYTES; i++)
		assert_int_equal(json[i] | eval[i], 0);
	memset(json, 7, ARENA_HINT_BYTES);
	arena_reset(arena);
	assert_ptr_equal(arena_hints(arena, ARENA_HINTS_JSON), json);
	assert_int_equal(json[ARENA_HINT_BYTES - 1], 7);
	arena_free(arena);
}

TEST(exceeding_budget_is_reported_without_failing)
{
	struct arena *arena = arena_new();

	assert_true(arena_room(arena, SIZE_MAX / 2));
	arena_set_budget(arena, 1000);
	assert_true(arena_room(arena, 1000));
	assert_false(arena_room(arena, 1001));
	assert_non_null(arena_alloc(arena, 2000));
	assert_true(arena_over(arena));
	assert_false(arena_room(arena, 0));
	arena_free(arena);
}

TEST(vectors_grow_and_keep_their_items)
{
	struct arena *arena = arena_new();
	VEC(int) on_heap = { 0 };
	VEC(int) in_arena = { 0 };
	int i;

	for (i = 0; i < 1000; i++) {
		vec_push(&on_heap, i);
		avec_push(arena, &in_arena, -i);
	}
	for (i = 0; i < 1000; i++) {
		assert_int_equal(on_heap.items[i], i);
		assert_int_equal(in_arena.items[i], -i);
	}
	assert_int_equal(vec_pop(&on_heap), 999);
	assert_int_equal(vec_last(&on_heap), 998);
	vec_fini(&on_heap);
	arena_free(arena);
}
