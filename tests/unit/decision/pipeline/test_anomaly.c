/* Targets that are marked because they are not as in the days before. */
#include "fixture.h"

#define KEY "eu/shop/deployment/web"
#define ROW "{\"key\": \"" KEY "\", \"desired\": 4, \"spec\": {\"max\": 99}}"
#define AT_ONCE \
	"{\"regent\": {\"targets\": {\"*\": {\"windows\": \"off\", " \
	"\"down_window_s\": 0, \"cool_down_s\": 0, \"down_votes\": 1, " \
	"\"flap_period_s\": 0, \"up_replicas\": 99}}}}"
/* 12 by day, 4 by night. */
#define DAILY \
	"package scaling\n" \
	"desired_replicas := 12 if time.clock(time.now_ns())[0] in " \
	"numbers.range(8, 19)\n" \
	"else := 4"

/* With a tick in each hour. */
static void
begin(struct world *w, const char *policy)
{
	world_init(w, policy, AT_ONCE, ROW);
	w->tick.period_ns = 3600 * NS_PER_S;
	w->tick.tick_ns -= w->tick.tick_ns % (24 * w->tick.period_ns);
	w->tick.keeps_usual = true;
}

static void
hours(struct world *w, int n)
{
	for (int i = 0; i < n; i++) {
		w->observed = (struct pipeline_observed){ .known = true,
			.replicas = (uint32_t)world_int(w->row, "desired"),
			.at_ns = w->tick.tick_ns };
		world_calls(w, "a", KEY, 60, 10, 0);
		world_target(w);
	}
}

static void
decides_now(struct world *w, const char *policy)
{
	struct diag diag = { 0 };

	pipeline_policy_free(w->policy);
	if (world_policy_try(w, policy, AT_ONCE, &diag) != OK)
		fail_msg("%s", diag.text);
}

static const char *
mark(struct world *w, const char *name)
{
	return world_text(w, world_get(w->row, "status"), name);
}

static void
what_a_target_does_each_day_is_usual(void **state)
{
	struct world w;

	UNUSED(state);
	begin(&w, DAILY);
	for (int i = 0; i < 9 * 24; i++) {
		hours(&w, 1);
		assert_null(w.result.unusual);
		assert_int_equal(w.result.desired,
		    i % 24 >= 8 && i % 24 < 20 ? 12 : 4);
	}
	world_fini(&w);
}

static void
another_number_is_marked_as_it_begins(void **state)
{
	struct world w;

	UNUSED(state);
	begin(&w, DAILY);
	hours(&w, 7 * 24 + 12);
	decides_now(&w, "package scaling\ndesired_replicas := 30");
	hours(&w, 1);
	assert_string_equal(mark(&w, "unusual"),
	    "about 12 at this hour of the last 7 days");
	assert_non_null(strstr(world_text(&w, w.result.row, "reason"),
	    "; unusual: it had about 12 at this hour"));
	/* From then on it stands there, and nothing more is told. */
	hours(&w, 1);
	assert_non_null(w.result.unusual);
	assert_true(w.result.quiet);
	decides_now(&w, DAILY);
	hours(&w, 1);
	assert_null(w.result.unusual);
	assert_string_equal(mark(&w, "unusual"), "");
	world_fini(&w);
}

static void
a_number_that_stays_may_be_unusual_too(void **state)
{
	struct world w;
	int told = 0;

	UNUSED(state);
	begin(&w, DAILY);
	hours(&w, 7 * 24 + 12);
	decides_now(&w, "package scaling\ndesired_replicas := 12");
	hours(&w, 1);
	for (int i = 13; i < 24; i++) {
		hours(&w, 1);
		told += value_defined(w.result.row) && !w.result.quiet;
		assert_int_equal(w.result.unusual != NULL, i > 20);
	}
	assert_int_equal(told, 1);
	/* What it had yesterday is usual. */
	hours(&w, 24);
	assert_null(w.result.unusual);
	world_fini(&w);
}

static void
a_new_target_and_one_that_is_held_are_not_marked(void **state)
{
	struct world w;

	UNUSED(state);
	begin(&w, DAILY);
	hours(&w, 5 * 24 + 12);
	decides_now(&w, "package scaling\ndesired_replicas := 30");
	hours(&w, 1);
	assert_int_equal(w.result.desired, 30);
	assert_null(w.result.unusual);
	decides_now(&w, DAILY);
	hours(&w, 3 * 24);
	w.row = value_object_with(w.arena, w.row, value_string_c("pin"),
	    world_json(&w,
		"{\"kind\": \"set\", \"replicas\": 50, \"by\": \"me\"}"));
	hours(&w, 1);
	assert_int_equal(w.result.desired, 50);
	assert_null(w.result.unusual);
	world_fini(&w);
}

static void
another_version_that_says_quite_another_number_contests_it(void **state)
{
	struct pipeline_beside beside = { .asked = false };
	struct arena *first = arena_new();
	struct diag diag = { 0 };
	struct world w;

	UNUSED(state);
	begin(&w, "package scaling\ndesired_replicas := 20");
	beside.active = w.tick.active;
	if (world_policy_try(&w, "package scaling\ndesired_replicas := 4",
		AT_ONCE, &diag) != OK)
		fail_msg("%s", diag.text);
	hours(&w, 1);
	w.tick.beside = &beside;
	hours(&w, 1);
	assert_string_equal(mark(&w, "contested"), "version 1 would have 20");
	assert_true(w.result.quiet);
	/* It stays with a result that is kept. */
	pipeline_target(&w.tick, w.row, &w.observed, first, &w.result);
	pipeline_keep(&w.result, false, w.arena);
	arena_free(first);
	assert_string_equal(w.result.contested, "version 1 would have 20");
	w.tick.beside = NULL;
	hours(&w, 1);
	assert_string_equal(mark(&w, "contested"), "");
	pipeline_policy_free((struct pipeline_policy *)(uintptr_t)
				 beside.active.policy);
	world_fini(&w);
}

static void
what_it_had_is_written_once_in_an_hour(void **state)
{
	struct world w;
	int written = 0;

	UNUSED(state);
	begin(&w, "package scaling\ndesired_replicas := 4");
	hours(&w, 1);
	w.tick.period_ns = 60 * NS_PER_S;
	for (int i = 0; i < 5 * 60; i++) {
		hours(&w, 1);
		written += value_defined(world_get(w.result.row, "usual"));
		assert_true(!value_defined(w.result.row) || w.result.quiet);
	}
	assert_int_equal(written, 6); /* the first of them began before */
	/* Not while a member is there that knows nothing of it. */
	w.tick.keeps_usual = false;
	w.tick.period_ns = 3600 * NS_PER_S;
	hours(&w, 2);
	assert_false(value_defined(world_get(w.result.row, "usual")));
	world_fini(&w);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(what_a_target_does_each_day_is_usual),
		cmocka_unit_test(another_number_is_marked_as_it_begins),
		cmocka_unit_test(a_number_that_stays_may_be_unusual_too),
		cmocka_unit_test(
		    a_new_target_and_one_that_is_held_are_not_marked),
		cmocka_unit_test(
		    another_version_that_says_quite_another_number_contests_it),
		cmocka_unit_test(what_it_had_is_written_once_in_an_hour),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
