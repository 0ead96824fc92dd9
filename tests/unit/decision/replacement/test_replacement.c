/* Tests the replacement of a broken replica, on a platform that starts replicas in 20 s. The
 * fixture replays each decision, and keeps nothing but the row, as after a leader change. */
#include <stdio.h>

#include "unit/decision/pipeline/fixture.h"

#define KEY "eu/shop/deployment/web"
#define ROW(spec) \
	"{\"key\": \"" KEY "\", \"revision\": 7, \"desired\": 4, \"changed\": {\"revision\": 2}, " \
	"\"decided\": {\"revision\": 7}, \"spec\": {\"min\": 4, " spec "}}"
#define USUAL ROW("\"max\": 20")
#define RULES "package rules.test\n"

enum { REPLICAS_MAX = 24, STARTUP_S = 20, CALLS = 50, STEP = 8 };
enum fault { WELL, FAILS, SLOW, FAILS_SOME };

struct replica {
	char name[8];
	int64_t ready_s;
	enum fault fault;
};

struct world {
	struct fixture f;
	struct replica replicas[REPLICAS_MAX];
	uint32_t n, n_created, peak;
	enum fault new_fault; /* Of the replicas that start from now on. */
	int64_t startup_s;
	bool cannot_choose, ignores_victim, is_rolling;
	bool offers_step; /* input.capacity has one while calls fail. */
};

static void
add_replica(struct world *w, int64_t ready_s)
{
	struct replica *r = &w->replicas[w->n++];

	*r = (struct replica){ .ready_s = ready_s, .fault = w->new_fault };
	(void)snprintf(r->name, sizeof(r->name), "web-%u", w->n_created++ % 100);
}

static const char *
victim(struct world *w)
{
	return fixture_text(&w->f, fixture_get(w->f.row, "status"), "victim");
}

static void
observe(struct world *w)
{
	int64_t now_s = fixture_now(&w->f);
	struct pipeline_observed *o = &w->f.observed;

	*o = (struct pipeline_observed){ .known = true,
		.replicas = w->n,
		.at_ns = w->f.tick.tick_ns,
		.ready_known = true,
		.requested_known = true,
		.requested = w->n,
		.rolling = w->is_rolling };
	for (const struct replica *r = w->replicas; r < w->replicas + w->n; r++) {
		o->ready += r->ready_s <= now_s;
		if (!w->cannot_choose && r->ready_s <= now_s && strcmp(r->name, victim(w)) == 0)
			o->victim = victim_report_new(str_from_c(r->name),
			    (uint64_t)(now_s - r->ready_s), false);
	}
}

static void
report_calls(struct world *w)
{
	struct fixture *f = &w->f;
	struct replica_summary summary = { .window_s = 20, .end_s = fixture_now(f) };
	struct replica_calls all[REPLICAS_MAX];
	uint64_t n = 0, n_failing = 0;

	for (const struct replica *r = w->replicas; r < w->replicas + w->n; r++) {
		uint64_t good = r->fault == FAILS ? 0 :
		    r->fault == FAILS_SOME	  ? CALLS * 2 / 3 :
						    CALLS;

		if (r->ready_s > fixture_now(f))
			continue;
		n_failing += good < CALLS;
		all[n++] = (struct replica_calls){ .name = str_from_c(r->name),
			.counts = { CALLS, CALLS - good, good,
			    good * (r->fault == SLOW ? 2'000'000 : 100'000) } };
	}
	replica_summary_build(all, n, &summary);
	fixture_calls(f, "a", KEY, f->seq == 0 ? 60 : 10, n, n_failing);
	f->tick.queried = OBJECT(f->arena,
	    { KEY,
		OBJECT(f->arena,
		    { TICK_QUERY_REPLICAS, replica_summary_to_value(f->arena, &summary) }) });
	f->tick.recorded_capacity = w->offers_step && n_failing != 0 ?
	    OBJECT(f->arena, { "symptom", value_string_c("failed_calls") },
		{ "goodput", value_int(3) }, { "delay_s", value_int(60) },
		{ "min_replicas", value_int(4) }, { "step_replicas", value_int(STEP) }) :
	    VALUE_UNDEF;
}

static void
resize(struct world *w, uint32_t desired)
{
	for (uint32_t i = 0; i < w->n && desired < w->n && !w->ignores_victim; i++)
		if (strcmp(w->replicas[i].name, victim(w)) == 0)
			memmove(&w->replicas[i], &w->replicas[i + 1],
			    (--w->n - i) * sizeof(*w->replicas));
	w->n = MIN(w->n, desired);
	while (w->n < desired)
		add_replica(w, fixture_now(&w->f) - 10 + w->startup_s);
	w->peak = MAX(w->peak, w->n);
}

static void
run(struct world *w, int seconds)
{
	for (int i = 0; i < seconds / 10; i++) {
		const char *before = victim(w);

		observe(w);
		report_calls(w);
		fixture_target(&w->f);
		/* Agents get only the rows of recorded decisions. */
		assert_true(strcmp(before, victim(w)) == 0 || !w->f.result.memory_only);
		resize(w, w->f.result.desired);
	}
}

/* Starts with four old replicas, of which web-1 then gets the `fault`. */
static void
begin(struct world *w, const char *rules, const char *row, enum fault fault)
{
	*w = (struct world){ .startup_s = STARTUP_S };
	fixture_init(&w->f, rules, "{}", row);
	while (w->n < 4)
		add_replica(w, T0 - 3600);
	run(w, 20);
	w->replicas[1].fault = fault;
}

static bool
runs(const struct world *w, const char *name)
{
	for (uint32_t i = 0; i < w->n; i++)
		if (strcmp(w->replicas[i].name, name) == 0)
			return true;
	return false;
}

static void
assert_contains(const char *text, const char *part)
{
	if (text == NULL || strstr(text, part) == NULL)
		fail_msg("\"%s\" lacks \"%s\"", text == NULL ? "" : text, part);
}

/* Asserts that a replica is named, and that a person is needed for the `reason`. */
static void
assert_only_named(struct world *w, const char *name, const char *reason)
{
	assert_true(runs(w, name));
	assert_contains(w->f.result.replacement.replica, name);
	assert_contains(w->f.result.replacement.action, reason);
	assert_false(w->f.result.replacement.is_replacing);
	assert_contains(fixture_text(&w->f, w->f.row, "reason"), name);
}

TEST(failing_replica_goes_after_its_replacement_is_ready)
{
	struct world w;

	begin(&w, NULL, USUAL, FAILS);
	run(&w, 10);
	assert_int_equal(w.n, 4);
	assert_null(w.f.result.replacement.replica);
	run(&w, 10);
	assert_int_equal(w.n, 5);
	assert_string_equal(w.f.result.replacement.replica,
	    "One replica, web-1, fails all of its calls, and the other three none.");
	assert_string_equal(w.f.result.replacement.action, "Regent has started a replacement.");
	assert_true(w.f.result.replacement.is_replacing);
	assert_contains(fixture_text(&w.f, w.f.row, "reason"), "web-1");
	run(&w, STARTUP_S - 10);
	assert_true(runs(&w, "web-1"));
	run(&w, 10);
	assert_false(runs(&w, "web-1"));
	run(&w, 20);
	assert_true(w.f.result.replacement.is_replacing);
	assert_string_equal(victim(&w), "");
	run(&w, 720);
	assert_int_equal(w.n, 4);
	assert_int_equal(w.n_created, 5);
	assert_null(w.f.result.replacement.replica);
	assert_false(value_defined(fixture_get(fixture_get(w.f.row, "memory"), "replacement")));
	fixture_fini(&w.f);
}

TEST(slowness_must_outlast_the_window)
{
	struct world w;

	begin(&w, NULL, USUAL, SLOW);
	run(&w, 30);
	w.replicas[1].fault = WELL;
	run(&w, 10);
	assert_int_equal(w.n_created, 4);
	w.replicas[1].fault = SLOW;
	run(&w, 40);
	assert_string_equal(w.f.result.replacement.replica,
	    "One replica, web-1, takes 2000 ms for a call, and the other three 100 ms.");
	run(&w, STARTUP_S);
	assert_false(runs(&w, "web-1"));
	fixture_fini(&w.f);
}

TEST(failures_get_no_step_during_a_replacement)
{
	struct world w;

	begin(&w, NULL, USUAL, FAILS);
	w.offers_step = true;
	w.startup_s = 120;
	run(&w, 150);
	assert_false(runs(&w, "web-1"));
	assert_int_equal(w.peak, 5);
	fixture_fini(&w.f);
}

TEST(late_report_of_the_removal_adds_no_replica)
{
	struct world w;

	begin(&w, NULL, USUAL, FAILS);
	w.offers_step = true;
	run(&w, 10 + STARTUP_S);
	observe(&w);
	for (int i = 0; i < 3; i++) {
		w.f.observed.ready = 5;
		report_calls(&w);
		fixture_target(&w.f);
		assert_int_equal(w.f.result.desired, 4);
	}
	fixture_fini(&w.f);
}

TEST(replica_that_fails_some_calls_delays_the_step_for_one_window)
{
	struct world w;

	begin(&w, NULL, USUAL, FAILS_SOME);
	w.offers_step = true;
	run(&w, 20);
	assert_int_equal(w.n, 4);
	run(&w, 10);
	assert_int_equal(w.n, STEP);
	run(&w, 60);
	assert_int_equal(w.n_created, STEP);
	assert_null(w.f.result.replacement.replica);
	fixture_fini(&w.f);
}

TEST(steps_return_if_the_peers_begin_to_fail)
{
	struct world w;

	begin(&w, NULL, USUAL, FAILS);
	w.offers_step = true;
	w.startup_s = 120;
	run(&w, 30);
	w.replicas[0].fault = FAILS;
	run(&w, 10);
	assert_int_equal(w.n, STEP);
	assert_false(w.f.result.replacement.is_replacing);
	fixture_fini(&w.f);
}

TEST(steps_stay_whenever_no_replacement_can_start)
{
	static const struct {
		const char *rules, *row, *reason;
		bool cannot_choose, is_rolling;
		unsigned format;
	} cases[] = {
		{ NULL, ROW("\"max\": 20, \"settings\": {\"replace_broken_replicas\": false}"),
		    "replace_broken_replicas is false" },
		{ NULL, USUAL, "cannot make a scale-in remove", .cannot_choose = true },
		{ NULL, USUAL, "a deployment", .is_rolling = true },
		{ NULL, USUAL, "format", .format = 1 },
		{ RULES "no_scale_in contains \"long jobs\"", USUAL, "the rule \"long jobs\"" },
	};

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		struct world w;

		begin(&w, cases[i].rules, cases[i].row, FAILS);
		w.cannot_choose = cases[i].cannot_choose;
		w.is_rolling = cases[i].is_rolling;
		w.f.tick.cluster_format = cases[i].format;
		w.offers_step = true;
		run(&w, 60);
		assert_int_equal(w.n_created, STEP);
		assert_only_named(&w, "web-1", cases[i].reason);
		fixture_fini(&w.f);
	}
}

TEST(limits_leave_only_the_name)
{
	static const struct {
		const char *rules, *row, *reason;
	} cases[] = {
		{ NULL, ROW("\"max\": 4"), "the target is at its max of 4." },
		{ NULL, ROW("\"max\": 20, \"mode\": \"observe\""), "only observes" },
		{ RULES "at_most[\"the database\"] := 4", USUAL, "the rule \"the database\"" },
		{ RULES "no_scale_out contains \"a freeze\"", USUAL, "the rule \"a freeze\"" },
		{ RULES "budget[\"cores\"] := {\"max\": 4}", USUAL, "the rule \"cores\"" },
		{ NULL, ROW("\"max\": 20}, \"stop\": {\"kind\": \"pause\", \"time\": 1"),
		    "emergency stop" },
	};

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		struct world w;

		begin(&w, cases[i].rules, cases[i].row, FAILS);
		run(&w, 60);
		assert_int_equal(w.n_created, 4);
		assert_only_named(&w, "web-1", cases[i].reason);
		fixture_fini(&w.f);
	}
}

TEST(emergency_stop_interrupts_a_replacement)
{
	struct world w;

	begin(&w, NULL, USUAL, FAILS);
	run(&w, 20);
	w.f.row = value_object_with(w.f.arena, w.f.row, value_string_c("stop"),
	    fixture_json(&w.f, "{\"kind\": \"pause\", \"time\": 1}"));
	run(&w, 60);
	assert_int_equal(w.n, 5);
	assert_string_equal(victim(&w), "");
	assert_only_named(&w, "web-1", "emergency stop");
	fixture_fini(&w.f);
}

TEST(end_of_a_stop_or_of_a_ceiling_brings_the_replacement_and_no_step)
{
	for (int is_stopped = 0; is_stopped < 2; is_stopped++) {
		struct value key = value_string_c(is_stopped ? "stop" : "spec"), usual;
		struct world w;

		begin(&w, NULL, USUAL, FAILS);
		w.offers_step = true;
		usual = value_get(w.f.row, key);
		w.f.row = value_object_with(w.f.arena, w.f.row, key,
		    fixture_json(&w.f,
			is_stopped ? "{\"kind\": \"pause\", \"time\": 1}" :
				     "{\"min\": 4, \"max\": 4}"));
		run(&w, 300);
		w.f.row = is_stopped ? value_object_without(w.f.arena, w.f.row, key) :
				       value_object_with(w.f.arena, w.f.row, key, usual);
		run(&w, 70);
		assert_false(runs(&w, "web-1"));
		assert_int_equal(w.peak, 5);
		fixture_fini(&w.f);
	}
}

TEST(broken_replacement_is_named_at_once)
{
	struct world w;

	begin(&w, NULL, USUAL, FAILS);
	w.new_fault = FAILS;
	run(&w, 90);
	assert_only_named(&w, "web-4", "broken too");
	w.replicas[0].fault = FAILS;
	run(&w, 30);
	assert_non_null(strstr(w.f.result.replacement.action, "broken too"));
	fixture_fini(&w.f);
}

TEST(two_broken_replicas_are_replaced_in_turn_and_a_third_waits)
{
	struct world w;

	begin(&w, NULL, USUAL, FAILS);
	w.replicas[2].fault = FAILS;
	w.offers_step = true;
	run(&w, 20);
	assert_string_equal(w.f.result.replacement.replica,
	    "The replicas web-1, web-2 fail most of their calls, and the other two none.");
	assert_true(w.f.result.replacement.is_replacing);
	run(&w, 70);
	assert_false(runs(&w, "web-1"));
	assert_false(runs(&w, "web-2"));
	assert_int_equal(w.peak, 5);
	w.offers_step = false;
	w.replicas[0].fault = FAILS;
	run(&w, 120);
	assert_only_named(&w, "web-0", "ten minutes");
	fixture_fini(&w.f);
}

TEST(broken_replacement_of_one_of_two_stops_further_ones)
{
	struct world w;

	begin(&w, NULL, USUAL, FAILS);
	w.replicas[2].fault = w.new_fault = FAILS;
	run(&w, 1500);
	assert_int_equal(w.n_created, 5);
	assert_only_named(&w, "web-2", "broken too");
	fixture_fini(&w.f);
}

TEST(several_broken_replicas_are_named_if_the_others_are_well)
{
	struct world w;

	begin(&w, NULL, USUAL, FAILS);
	w.replicas[2].fault = w.replicas[3].fault = FAILS;
	run(&w, 60);
	assert_string_equal(w.f.result.replacement.replica,
	    "The replicas web-1, web-2, web-3 fail most of their calls, and the other one none.");
	assert_false(w.f.result.replacement.is_replacing);
	assert_int_equal(w.peak, 4);
	w.replicas[0].fault = FAILS;
	run(&w, 20);
	assert_null(w.f.result.replacement.replica);
	fixture_fini(&w.f);
}

TEST(young_replica_is_not_replaced_while_it_may_warm_up)
{
	for (enum fault fault = FAILS; fault <= SLOW; fault++) {
		struct world w;

		begin(&w, NULL, USUAL, fault);
		w.replicas[1].ready_s = fixture_now(&w.f);
		run(&w, 290);
		assert_int_equal(w.n_created, 4);
		assert_only_named(&w, "web-1", "warming up");
		run(&w, 50);
		assert_false(runs(&w, "web-1"));
		fixture_fini(&w.f);
	}
}

TEST(young_replica_that_has_served_well_is_replaced_if_it_fails)
{
	struct world w;

	begin(&w, NULL, USUAL, FAILS);
	w.replicas[1].ready_s = fixture_now(&w.f) - 60;
	run(&w, 40);
	assert_false(runs(&w, "web-1"));
	fixture_fini(&w.f);
}

TEST(second_replica_waits_for_ten_minutes)
{
	struct world w;

	begin(&w, NULL, USUAL, FAILS);
	run(&w, 50);
	w.replicas[0].fault = FAILS;
	run(&w, 560);
	assert_int_equal(w.n_created, 5);
	assert_only_named(&w, "web-0", "ten minutes");
	run(&w, 40);
	assert_false(runs(&w, "web-0"));
	fixture_fini(&w.f);
}

TEST(broken_replacement_stops_further_ones)
{
	struct world w;

	begin(&w, NULL, USUAL, FAILS);
	w.new_fault = FAILS;
	run(&w, 1500);
	assert_int_equal(w.n_created, 5);
	assert_only_named(&w, "web-4", "broken too");
	/* Ten calm minutes after a person's repair end that. */
	w.replicas[3].fault = w.new_fault = WELL;
	run(&w, 620);
	w.replicas[0].fault = FAILS;
	run(&w, 40);
	assert_false(runs(&w, "web-0"));
	fixture_fini(&w.f);
}

TEST(replacement_that_never_starts_is_reported_and_removes_nothing)
{
	struct world w;

	begin(&w, NULL, USUAL, FAILS);
	w.startup_s = 86400;
	run(&w, 340);
	assert_int_equal(w.n_created, 5);
	assert_only_named(&w, "web-1", "did not become ready");
	fixture_fini(&w.f);
}

TEST(platform_that_removes_another_replica_gets_no_second_attempt)
{
	struct world w;

	begin(&w, NULL, USUAL, FAILS);
	w.ignores_victim = true;
	run(&w, 900);
	assert_int_equal(w.n_created, 5);
	assert_only_named(&w, "web-1", "did not remove");
	fixture_fini(&w.f);
}

TEST(restarted_replica_is_not_removed_for_its_predecessor)
{
	struct world w;

	begin(&w, NULL, USUAL, FAILS);
	run(&w, 20);
	w.replicas[1] = (struct replica){ "web-1", fixture_now(&w.f), WELL };
	run(&w, 60);
	assert_true(runs(&w, "web-1"));
	assert_string_equal(victim(&w), "");
	fixture_fini(&w.f);
}
