/* What stood in regions is told once a minute, and all of it once an hour. */
#include "unit/controller/common.h"

#include "controller/evaluator/checkpoint.h"
#include "api/row/row.h"

#define HOUR INT64_C(1700002800) /* seconds; a whole hour */

static struct arena *arena;
static struct minutes minutes;
static struct pipeline_observed observed[3];
static struct value queried;

static int
begin(void **state)
{
	UNUSED(state);
	arena = arena_new();
	minutes = (struct minutes){ .last_s = 0 };
	queried = VALUE_UNDEF;
	for (size_t i = 0; i < ARRAY_LEN(observed); i++)
		observed[i] = (struct pipeline_observed){ .known = true,
			.replicas = (uint32_t)i + 1 };
	return 0;
}

static int
end(void **state)
{
	UNUSED(state);
	minutes_clear(&minutes);
	arena_free(arena);
	return 0;
}

/* The rows of a tick, as "region number-of-targets", and "!" for whole ones. */
static const char *
told(int64_t tick_s, const char *external)
{
	const struct minutes_region regions[] = { { "eu", 1, external },
		{ "us", 2, "" } };
	const struct minutes_target targets[] = { { STR("eu/a/deployment/web"),
						      &observed[0], queried },
		{ STR("eu/a/deployment/www"), &observed[1], VALUE_UNDEF },
		{ STR("us/a/deployment/web"), &observed[2], VALUE_UNDEF } };
	struct value rows = minutes_rows(&minutes, tick_s * NS_PER_S, regions,
	    ARRAY_LEN(regions), targets, ARRAY_LEN(targets), arena);
	struct buf text = { 0 };
	const char *kept;

	for (uint32_t i = 0; i < rows.len; i++) {
		struct row_checkpoint row;

		row_checkpoint_read(rows.items[i], &row);
		buf_printf(&text, STR_FMT " %u%s ", STR_ARG(row.region),
		    row.observed.len, row.whole ? "!" : "");
	}
	kept = arena_strdup(arena, buf_cstr(&text));
	buf_fini(&text);
	return kept;
}

static void
only_what_changed_is_told_again(void **state)
{
	UNUSED(state);
	assert_string_equal(told(HOUR, ""), "eu 2! us 1! ");
	assert_string_equal(told(HOUR + 10, ""), "");
	assert_string_equal(told(HOUR + 60, ""), "");
	observed[1].replicas = 9;
	assert_string_equal(told(HOUR + 90, ""), "");
	assert_string_equal(told(HOUR + 120, ""), "eu 1 ");
	observed[2].known = false;
	assert_string_equal(told(HOUR + 180, ""), "us 1 ");
	queried =
	    value_object_from((struct value_pair[]){ { value_string_c("depth"),
				  value_int(7) } },
		1);
	assert_string_equal(told(HOUR + 240, ""), "eu 1 ");
	assert_string_equal(told(HOUR + 300, "other documents"), "eu 0 ");
	assert_string_equal(told(HOUR + 360, "other documents"), "");
	assert_string_equal(told(HOUR + 3600, ""), "eu 2! us 1! ");
}

static void
a_new_leader_tells_all(void **state)
{
	UNUSED(state);
	assert_string_equal(told(HOUR, ""), "eu 2! us 1! ");
	minutes_clear(&minutes);
	assert_string_equal(told(HOUR + 60, ""), "eu 2! us 1! ");
}

static void
many_targets_are_several_rows(void **state)
{
	enum { N = 2 * MINUTES_TARGETS_MAX + 1 };
	const struct minutes_region region = { "eu", 1, "" };
	struct minutes_target *targets = arena_array(arena, N,
	    sizeof(*targets));
	struct row_checkpoint row;
	struct value rows;
	uint32_t n = 0;

	UNUSED(state);
	for (size_t i = 0; i < N; i++)
		targets[i] = (struct minutes_target){
			str_from_c(arena_printf(arena, "eu/a/deployment/%zu",
			    i)),
			&observed[0], VALUE_UNDEF
		};
	rows = minutes_rows(&minutes, HOUR * NS_PER_S, &region, 1, targets, N,
	    arena);
	assert_int_equal(rows.len, 3);
	for (uint32_t i = 0; i < rows.len; i++) {
		row_checkpoint_read(rows.items[i], &row);
		assert_true(row.whole);
		n += row.observed.len;
	}
	assert_int_equal(n, N);
}

int
main(void)
{
#define T(name) cmocka_unit_test_setup_teardown(name, begin, end)
	const struct CMUnitTest tests[] = {
		T(only_what_changed_is_told_again),
		T(a_new_leader_tells_all),
		T(many_targets_are_several_rows),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
