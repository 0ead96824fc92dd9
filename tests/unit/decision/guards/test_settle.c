/* Closed-loop tests of needs that depend on the size.
 *
 * Each test gives a platform one flaw that lets the metrics describe an earlier size, and bounds
 * the sizes that Regent then chooses. A need that compounded would exceed those bounds. */
#include <limits.h>

#include "unit/decision/pipeline/fixture.h"

#define KEY "eu/shop/deployment/web"
#define CPU_GOAL "{\"resource\": \"cpu\", \"utilization\": 50}"
#define SCALING "package scaling\n"
/* It adds two replicas above 60% CPU, and removes one below 30%. */
#define STEPS \
	SCALING "desired_replicas := input.current_replicas + 2 if input.metrics.cpu_avg > 0.6\n" \
		"else := input.current_replicas - 1 if input.metrics.cpu_avg < 0.3\n" \
		"else := input.current_replicas"
#define RATIO \
	SCALING "desired_replicas := ceil(input.current_replicas * input.metrics.cpu_avg / 0.5)"

enum { TICK_S = 10, CHANGE_S = 100, RUN_S = 1500, REPLICAS_MAX = 100 };

struct platform {
	int creation_s; /* The actuator creates one replica at a time, and each takes this long. */
	int startup_s; /* A new replica is unready for this long, and reports 100% CPU. */
	int warm_up_s; /* For so long afterward, it uses another 100% of CPU beside its load. */
	int drain_s; /* A removed replica exists for this long. */
	int query_delay_s; /* If it is not 0, CPU comes from a query that is this late. */
	uint32_t n_broken; /* So many of the new replicas never become ready. */
	uint32_t n_failing; /* So many stop being ready when the load changes. */
	int churn_s; /* At this interval, one replica is unready for a tick. */
	uint32_t n_extra; /* A rolling update runs so many more from CHANGE_S to 5 * CHANGE_S. */
};

struct loop {
	const char *policy; /* NULL = the default, with a goal of 50% CPU. */
	struct platform platform;
	uint32_t size; /* The initial replicas. */
	double load, later_load; /* In replicas' worth of CPU, before and from CHANGE_S. */
	bool has_goal; /* The goal applies beside `policy`. */
	const char *settings; /* As JSON; NULL = the defaults. */

	/* The results, of the decisions */
	uint32_t lowest, highest, last;
	unsigned n_scale_ins;
	int last_change_s; /* From CHANGE_S. */
};

struct fleet {
	uint32_t n; /* The replicas that the platform runs for the decision. */
	int ready_at_s[REPLICAS_MAX];
	uint32_t n_created, n_draining;
	int created_s, drained_at_s;
	uint32_t existing, ready, starting, warming;
};

static void
follow_decision(const struct platform *p, struct fleet *f, uint32_t desired, int now_s)
{
	if (f->n >= desired)
		f->created_s = now_s;
	while (f->n < desired && now_s - f->created_s >= p->creation_s) {
		bool is_broken = f->n_created++ < p->n_broken;

		f->ready_at_s[f->n++] = is_broken ? INT_MAX : now_s + p->startup_s;
		f->created_s = now_s;
	}
	if (f->n > desired) {
		f->n_draining += f->n - desired;
		f->drained_at_s = now_s + p->drain_s;
		f->n = desired;
	}
	if (now_s >= f->drained_at_s)
		f->n_draining = 0;
}

static void
count_replicas(const struct platform *p, struct fleet *f, int now_s)
{
	bool is_rolling = now_s >= CHANGE_S && now_s < 5 * CHANGE_S;

	for (uint32_t i = 0; now_s == CHANGE_S && i < p->n_failing; i++)
		f->ready_at_s[i] = INT_MAX;
	f->ready = is_rolling ? p->n_extra : 0;
	f->existing = f->ready + f->n + f->n_draining;
	f->starting = f->warming = 0;
	for (uint32_t i = 0; i < f->n; i++) {
		f->ready += f->ready_at_s[i] <= now_s;
		f->warming += f->ready_at_s[i] != 0 && f->ready_at_s[i] <= now_s &&
		    now_s - f->ready_at_s[i] < p->warm_up_s;
		f->starting += f->ready_at_s[i] > now_s && f->ready_at_s[i] != INT_MAX;
	}
	if (p->churn_s != 0 && now_s % p->churn_s >= p->churn_s - TICK_S)
		f->ready--;
}

static void
deliver_cpu(struct fixture *w, const struct loop *l, const double *cpu, int now_s)
{
	double mean = 0;

	if (l->platform.query_delay_s == 0) {
		for (int s = TICK_S; s > 0; s--)
			fixture_report(w, "a",
			    &(struct metric_bucket){ .key = STR(KEY),
				.start_s = fixture_now(w) - s,
				.sums = {
				    .requests = 10, .cpu_sum = cpu[now_s - s], .cpu_n = 1 } });
		return;
	}
	for (int s = 1; s <= 60; s++)
		mean += cpu[MAX(now_s - l->platform.query_delay_s - s, 0)] / 60;
	w->tick.queried = fixture_json(w,
	    arena_printf(w->arena, "{\"" KEY "\": {\"cpu_avg\": %f}}", mean));
}

static const char *
target_row(struct arena *arena, const struct loop *l)
{
	const char *metrics = l->policy == NULL || l->has_goal ? CPU_GOAL : "";

	if (l->platform.query_delay_s != 0)
		metrics = l->policy == NULL ? CPU_GOAL ", " QUERIED("cpu_avg", "avg(x)") :
					      QUERIED("cpu_avg", "avg(x)");
	return arena_printf(arena,
	    "{\"key\": \"" KEY "\", \"revision\": 7, \"desired\": %u, "
	    "\"spec\": {\"min\": 1, \"max\": %d" WITH_METRICS("%s") ", \"settings\": %s}}",
	    l->size, REPLICAS_MAX, metrics, l->settings == NULL ? "{}" : l->settings);
}

/* Runs the loop, and returns it with its results. */
static struct loop
run(struct loop l)
{
	struct arena *arena = arena_new();
	struct fleet f = { .n = l.size };
	double cpu[RUN_S];
	struct fixture w;

	fixture_init(&w, l.policy, "{}", target_row(arena, &l));
	l.lowest = l.highest = l.last = l.size;
	for (int s = 0; s < RUN_S; s++) {
		double load = s < CHANGE_S ? l.load : l.later_load;

		follow_decision(&l.platform, &f, l.last, s);
		count_replicas(&l.platform, &f, s);
		cpu[s] = (MIN(load, f.ready) + f.starting + f.warming) / (f.ready + f.starting);
		if (s != 0 && f.existing != w.observed.replicas)
			w.observed.since_ns = w.tick.tick_ns - (TICK_S - 1 - s % TICK_S) * NS_PER_S;
		w.observed.replicas = f.existing;
		if ((s + 1) % TICK_S != 0)
			continue;
		deliver_cpu(&w, &l, cpu, s + 1);
		w.observed.known = w.observed.ready_known = true;
		w.observed.ready = f.ready;
		w.observed.at_ns = w.tick.tick_ns;
		fixture_target(&w);
		if (w.result.desired != l.last)
			l.last_change_s = s + 1 - CHANGE_S;
		l.n_scale_ins += w.result.desired < l.last;
		l.last = w.result.desired;
		l.lowest = MIN(l.lowest, l.last);
		l.highest = MAX(l.highest, l.last);
	}
	fixture_fini(&w);
	arena_free(arena);
	return l;
}

/* Runs a rise of the load from 2 to 4 replicas' worth of CPU, which needs 7 or 8 replicas. */
static struct loop
run_rise(const char *policy, struct platform platform)
{
	return run((struct loop){ policy, platform, .size = 4, .load = 2, .later_load = 4 });
}

static const char *const needs[] = { NULL, RATIO, STEPS };

/* Asserts that no kind of need takes a rise of the load beyond `most` replicas. */
static void
assert_rise_peaks_within(struct platform platform, uint32_t most)
{
	for (size_t i = 0; i < ARRAY_LEN(needs); i++) {
		struct loop l = run_rise(needs[i], platform);

		if (l.highest > most || l.last < 7)
			fail_msg("need %zu: up to %u replicas, and %u in the end", i, l.highest,
			    l.last);
	}
}

TEST(window_from_before_a_step_causes_no_second_one)
{
	assert_rise_peaks_within((struct platform){ 0 }, 8);
}

TEST(slow_actuator_does_not_add_steps_to_steps)
{
	assert_rise_peaks_within((struct platform){ .creation_s = 45 }, 9);
}

TEST(cpu_of_starting_replicas_buys_no_more)
{
	assert_rise_peaks_within((struct platform){ .startup_s = 120 }, 9);
}

/* The CPU of a warm-up looks like load, so it buys some replicas, which then warm up too. */
TEST(cpu_of_warming_replicas_does_not_run_away)
{
	struct loop l = run_rise(NULL, (struct platform){ .startup_s = 10, .warm_up_s = 30 });

	assert_in_range(l.highest, 8, 16);
	assert_in_range(l.last, 8, 9);
}

TEST(late_average_buys_replicas_once)
{
	assert_rise_peaks_within((struct platform){ .query_delay_s = 180 }, 9);
	assert_rise_peaks_within((struct platform){ .query_delay_s = 180, .startup_s = 120 }, 8);
}

/* It delays at most one step, by ready_timeout, which is five minutes. */
TEST(replica_that_never_gets_ready_is_given_up)
{
	struct loop l = run((struct loop){
	    STEPS, { .n_broken = 1 }, .size = 4, .load = 2, .later_load = 5 });

	assert_int_equal(l.highest, 10);
	assert_in_range(l.last_change_s, 0, 480);
}

/* An overload can make ready replicas fail, and more are then needed at once. */
TEST(replicas_that_fail_are_not_waited_for)
{
	struct loop l = run((struct loop){
	    STEPS, { .n_failing = 2 }, .size = 6, .load = 3, .later_load = 3 });

	assert_int_equal(l.highest, 8);
	assert_in_range(l.last_change_s, 0, 60);
}

TEST(steady_churn_does_not_keep_steps_waiting)
{
	struct loop l = run((struct loop){ "package rules.a\n"
					   "needs.a := input.current_replicas + 1 if "
					   "input.metrics.cpu_avg > 0.6",
	    { .churn_s = 30 }, .size = 6, .load = 2, .later_load = 6 });

	assert_in_range(l.highest, 10, 12);
}

/* Until the new replicas have reported, the total of the saturated ones is only a lower bound. */
TEST(saturated_total_removes_no_new_replica)
{
	struct loop l = run((struct loop){ "package rules.a\n"
					   "needs.a := 20 if count(input.history) == 0",
	    { .startup_s = 30 }, .size = 4, .load = 20, .later_load = 20,
	    .settings = "{\"scale_down\": {\"stabilization\": 0}}", .has_goal = true });

	assert_int_equal(l.n_scale_ins, 0);
}

/* "One fewer than exist" is more than are desired while replicas drain. */
TEST(draining_replicas_turn_no_scale_in_into_a_scale_out)
{
	for (size_t i = 0; i < ARRAY_LEN(needs); i++) {
		struct loop l = run((struct loop){
		    needs[i], { .drain_s = 200 }, .size = 12, .load = 6, .later_load = 3 });

		assert_int_equal(l.highest, 12);
		assert_in_range(l.last, 6, 10);
		assert_int_equal(l.lowest, l.last);
	}
}

TEST(late_average_removes_replicas_once)
{
	for (size_t i = 0; i < ARRAY_LEN(needs); i++) {
		struct loop l = run((struct loop){
		    needs[i], { .query_delay_s = 300 }, .size = 12, .load = 6, .later_load = 3 });

		assert_in_range(l.lowest, 6, 11);
	}
}

TEST(extra_replicas_of_a_rolling_update_change_nothing)
{
	for (size_t i = 0; i < ARRAY_LEN(needs); i++) {
		struct loop l = run((struct loop){
		    needs[i], { .n_extra = 5 }, .size = 20, .load = 9.8, .later_load = 9.8 });

		assert_int_equal(l.lowest, 20);
		assert_int_equal(l.highest, 20);
	}
}

/* Saturated replicas show only that the load is at least their number, so it takes three
 * doublings to find a load of 16. None of them waits for a whole window. */
TEST(goal_for_cpu_does_not_wait_for_the_window)
{
	struct loop l = run((struct loop){ NULL, .size = 4, .load = 2, .later_load = 16 });

	assert_in_range(l.highest, 30, 33);
	assert_in_range(l.last_change_s, 0, 120);
}

/* The old size stays in a window of an hour for that long, but the short window shows the new one. */
TEST(long_window_does_not_delay_the_next_step)
{
	for (size_t i = 0; i < ARRAY_LEN(needs); i++) {
		struct loop l = run((struct loop){ needs[i], .size = 4, .load = 2, .later_load = 7,
		    .settings = "{\"window\": \"1h\"}" });

		assert_in_range(l.highest, 12, 15);
		assert_in_range(l.last_change_s, 0, 400);
	}
}

/* The policy reads the size, but only to keep it. What it adds cannot compound. */
TEST(need_that_only_keeps_the_size_does_not_wait)
{
	struct loop l = run((struct loop){ SCALING
	    "desired_replicas := max([input.current_replicas, count(input.history) * 2 + 6])",
	    { .startup_s = 120 }, .size = 4, .load = 2, .later_load = 2 });

	assert_int_equal(l.last, 16);
	assert_true(l.last_change_s <= 0);
}
