/* Tests that checkpoints are deltas every minute and full every hour. */
#include "unit/controller/json_helpers.h"

#include "controller/evaluator/checkpoint.h"
#include "api/row/row.h"

#define HOUR INT64_C(1700002800) /* Unix time of a full hour */

static struct arena *arena;
static struct checkpointer checkpointer;
static struct pipeline_observed observed[3];
static struct value queried;

static int
begin(void **state)
{
	UNUSED(state);
	arena = arena_new();
	checkpointer = (struct checkpointer){ .last_s = 0 };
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
	checkpointer_reset(&checkpointer);
	arena_free(arena);
	return 0;
}

TEST_FIXTURE(begin, end);

/* Returns a tick's rows as "REGION N_TARGETS", with "!" after full ones. */
static const char *
summarize(int64_t tick_s)
{
	const char *const regions[] = { "eu", "us" };
	const struct checkpoint_target targets[] = { { STR("eu/a/deployment/web"), &observed[0],
							 queried },
		{ STR("eu/a/deployment/www"), &observed[1], VALUE_UNDEF },
		{ STR("us/a/deployment/web"), &observed[2], VALUE_UNDEF } };
	struct value rows = checkpointer_build_rows(&checkpointer, tick_s * NS_PER_S, regions,
	    ARRAY_LEN(regions), targets, ARRAY_LEN(targets), arena);
	struct buf text = { 0 };
	const char *kept;

	for (uint32_t i = 0; i < rows.len; i++) {
		struct row_checkpoint row;

		row_checkpoint_read(rows.items[i], &row);
		buf_printf(&text, STR_FMT " %u%s ", STR_ARG(row.region), row.observed.len,
		    row.full ? "!" : "");
	}
	kept = arena_strdup(arena, buf_cstr(&text));
	buf_fini(&text);
	return kept;
}

TEST(delta_has_only_changes)
{
	assert_string_equal(summarize(HOUR), "eu 2! us 1! ");
	assert_string_equal(summarize(HOUR + 10), "");
	assert_string_equal(summarize(HOUR + 60), "");
	observed[1].replicas = 9;
	assert_string_equal(summarize(HOUR + 90), "");
	assert_string_equal(summarize(HOUR + 120), "eu 1 ");
	observed[2].known = false;
	assert_string_equal(summarize(HOUR + 180), "us 1 ");
	queried = value_object_from((struct value_pair[]){ { value_string_c("depth"),
					value_int(7) } },
	    1);
	assert_string_equal(summarize(HOUR + 240), "eu 1 ");
	assert_string_equal(summarize(HOUR + 3600), "eu 2! us 1! ");
}

TEST(new_leader_writes_a_full_checkpoint)
{
	assert_string_equal(summarize(HOUR), "eu 2! us 1! ");
	checkpointer_reset(&checkpointer);
	assert_string_equal(summarize(HOUR + 60), "eu 2! us 1! ");
}

TEST(large_region_is_split_into_rows)
{
	enum { N = 2 * CHECKPOINT_TARGETS_MAX + 1 };
	const char *const region = "eu";
	struct checkpoint_target *targets = arena_array(arena, N, sizeof(*targets));
	struct row_checkpoint row;
	struct value rows;
	uint32_t n = 0;

	for (size_t i = 0; i < N; i++)
		targets[i] = (struct checkpoint_target){
			str_from_c(arena_printf(arena, "eu/a/deployment/%zu", i)), &observed[0],
			VALUE_UNDEF
		};
	rows = checkpointer_build_rows(&checkpointer, HOUR * NS_PER_S, &region, 1, targets, N,
	    arena);
	assert_int_equal(rows.len, 3);
	for (uint32_t i = 0; i < rows.len; i++) {
		row_checkpoint_read(rows.items[i], &row);
		assert_true(row.full);
		n += row.observed.len;
	}
	assert_int_equal(n, N);
}
