/* Tests the decision on a surge of CPU, the return after a burst, and the pause. */
#include "unit/decision/circuit/circuit_fixture.h"

#include "decision/guards/burst.h"

#define WEB "eu/shop/deployment/web"
#define TARGET(goal, spec) \
	"{\"key\": \"" WEB "\", \"revision\": 7, \"desired\": 4, \"decided\": {\"revision\": 7}, " \
	"\"spec\": {\"min\": 1, \"max\": 500, \"metrics\": [{" goal "}]" spec "}}"
#define CPU "\"resource\": \"cpu\", \"utilization\": 70"
#define SETTINGS(settings) TARGET(CPU, ", \"settings\": {" settings "}")

#define USUAL 2.8 /* The cores that four replicas use at their goal. Each requests one. */

static void
observe(struct fixture *w)
{
	uint32_t n = (uint32_t)fixture_int(w->row, "desired");

	w->observed = (struct pipeline_observed){ .known = true,
		.replicas = n,
		.ready_known = true,
		.ready = n,
		.at_ns = w->tick.tick_ns };
}

/* Runs seconds with ticks, in which the replicas use `cores` together. With `is_followed`, the
 * actuator reports that as their load. Returns the desired count. */
static int64_t
run(struct fixture *w, int seconds, double cores, bool is_followed)
{
	for (int s = 0; s < seconds; s++) {
		double each = cores / (double)fixture_int(w->row, "desired");

		w->tick.tick_ns += NS_PER_S;
		fixture_report(w, "a0",
		    &(struct metric_bucket){ .key = STR(WEB),
			.start_s = fixture_now(w) - 1,
			.sums = { .cpu_sum = each, .cpu_n = 1 } });
		if (fixture_now(w) % 5 != 0)
			continue;
		observe(w);
		w->observed.cpu.at_ns = is_followed ? w->tick.tick_ns : 0;
		w->observed.cpu.load = (struct wire_cpu_load){ .ready = w->observed.ready,
			.recent_usage = (uint64_t)(each * CPU_LOAD_PER_CORE) };
		fixture_target(w);
		w->tick.tick_ns -= w->tick.period_ns;
	}
	return fixture_int(w->row, "desired");
}

/* Decides on a report of `age_s` in which all replicas use `cores` each. With `has_lasted`, they
 * have done so for most of ten seconds. */
static int64_t
report_surge(struct fixture *w, double cores, int age_s, bool has_lasted)
{
	struct tick tick = w->tick;

	observe(w);
	w->observed.cpu.at_ns = w->tick.tick_ns - age_s * NS_PER_S;
	w->observed.cpu.load = (struct wire_cpu_load){ .ready = w->observed.ready,
		.full = w->observed.ready,
		.is_surge = true,
		.usage = (uint64_t)(cores * CPU_LOAD_PER_CORE),
		.request = 1000000,
		.traffic_percent = 290,
		.recent_usage = has_lasted ? (uint64_t)(cores * CPU_LOAD_PER_CORE) : 700000,
		.usual_usage = 700000 };
	w->tick.is_event = true;
	w->tick.tick_ns++;
	fixture_target(w);
	w->tick = tick;
	return fixture_int(w->row, "desired");
}

static int64_t
surge(struct fixture *w, double cores, int age_s)
{
	return report_surge(w, cores, age_s, false);
}

static void
calm_target(struct fixture *w, const char *row)
{
	fixture_init(w, NULL, "{}", row);
	assert_int_equal(run(w, 70, USUAL, false), 4);
}

TEST(surge_doubles_within_the_limits)
{
	static const struct {
		const char *row;
		double cores;
		int64_t desired;
	} cases[] = {
		{ TARGET(CPU, ""), 1, 8 },
		{ TARGET(CPU, ""), 1.75, 10 }, /* They have spare CPU, which shows the need. */
		{ TARGET(CPU, ""), 50, 12 }, /* A surge at most triples. */
		{ TARGET(CPU, ", \"max\": 6"), 1, 6 },
		{ TARGET("\"resource\": \"cpu\", \"average\": 0.7", ""), 1, 8 },
		{ TARGET("\"resource\": \"memory\", \"utilization\": 70", ""), 1, 4 },
		{ TARGET(CPU ", \"container\": \"app\"", ""), 1, 8 },
		{ TARGET(CPU, ", \"mode\": \"observe\""), 1, 4 },
		{ SETTINGS("\"scale_up\": {\"replicas\": 1}"), 1, 5 },
		{ SETTINGS("\"scale_up\": {\"stabilization\": \"5s\"}"), 1, 4 },
		{ SETTINGS("\"emulate\": \"hpa\""), 1, 4 },
	};

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		struct fixture w;

		calm_target(&w, cases[i].row);
		if (surge(&w, cases[i].cores, 0) != cases[i].desired)
			fail_msg("case %zu: %d", i, (int)fixture_int(w.row, "desired"));
		fixture_fini(&w);
	}
}

TEST(old_report_is_no_surge)
{
	struct fixture w;

	calm_target(&w, TARGET(CPU, ""));
	assert_int_equal(surge(&w, 1, 20), 4);
	fixture_fini(&w);
}

TEST(false_alarm_returns_the_replicas_and_pauses_for_ten_minutes)
{
	struct fixture w;

	calm_target(&w, TARGET(CPU, ""));
	assert_int_equal(surge(&w, 1, 0), 8);
	assert_in_range(run(&w, 75, USUAL, true), 4, 5);
	assert_int_equal(run(&w, 480, USUAL, false), 4);
	assert_int_equal(surge(&w, 1, 0), 4);
	run(&w, 240, USUAL, false);
	assert_int_equal(surge(&w, 1, 0), 8);
	fixture_fini(&w);
}

TEST(lasting_surge_passes_the_first_pause_but_not_the_second)
{
	struct fixture w;

	calm_target(&w, TARGET(CPU, ""));
	assert_int_equal(surge(&w, 1, 0), 8);
	assert_int_equal(run(&w, 240, USUAL, true), 4);
	assert_int_equal(surge(&w, 1, 0), 4);
	assert_int_equal(report_surge(&w, 1, 0, true), 8);
	assert_int_equal(run(&w, 200, USUAL, true), 6);
	assert_int_equal(run(&w, 900, USUAL, false), 4);
	assert_int_equal(report_surge(&w, 1, 0, true), 4);
	run(&w, 300, USUAL, false);
	assert_int_equal(surge(&w, 1, 0), 8);
	fixture_fini(&w);
}

/* A stabilization that the user has stated keeps the replicas. */
TEST(longer_false_alarm_pauses_for_longer)
{
	struct fixture w;

	calm_target(&w, SETTINGS("\"scale_down\": {\"stabilization\": \"5m\"}"));
	assert_int_equal(surge(&w, 1, 0), 8);
	assert_int_equal(run(&w, 280, USUAL, false), 8);
	assert_int_equal(run(&w, 1700, USUAL, false), 4);
	assert_int_equal(surge(&w, 1, 0), 4);
	run(&w, 300, USUAL, false);
	assert_int_equal(surge(&w, 1, 0), 8);
	fixture_fini(&w);
}

TEST(lasting_surge_keeps_its_excess_for_a_minute_and_causes_no_pause)
{
	struct fixture w;

	calm_target(&w, TARGET(CPU, ""));
	assert_int_equal(surge(&w, 1, 0), 8);
	assert_int_equal(run(&w, 55, 1.49 * USUAL, true), 8);
	assert_in_range(run(&w, 20, 1.49 * USUAL, true), 6, 7);
	assert_int_equal(run(&w, 400, 1.49 * USUAL, false), 6);
	assert_int_equal(surge(&w, 1, 0), 12);
	fixture_fini(&w);
}

/* Returns the replicas that the stabilization may keep at `at_s`, or 0 for all. */
static uint32_t
advance(struct burst *burst, int at_s, struct burst_rates cpu)
{
	return burst_advance(burst, &(struct burst_rates){ .recent = -1 }, &cpu, 4,
	    at_s * NS_PER_S);
}

TEST(brief_rise_after_a_burst_does_not_keep_its_replicas)
{
	struct burst burst = { .phase = BURST_NONE };

	assert_int_equal(advance(&burst, 1, (struct burst_rates){ 4000, 2800, 4000 }), 0);
	assert_int_equal(advance(&burst, 20, (struct burst_rates){ .recent = 2800 }), 4);
	assert_int_equal(advance(&burst, 30, (struct burst_rates){ .recent = 5000 }), 0);
	assert_int_equal(advance(&burst, 40, (struct burst_rates){ .recent = 2800 }), 4);
}

TEST(peak_of_over_a_minute_is_no_false_alarm)
{
	struct fixture w;

	calm_target(&w, TARGET(CPU, ""));
	assert_int_equal(surge(&w, 1, 0), 8);
	assert_int_equal(run(&w, 75, 2 * USUAL, true), 8);
	assert_int_equal(run(&w, 400, USUAL, false), 4);
	assert_int_equal(surge(&w, 1, 0), 8);
	fixture_fini(&w);
}

TEST(ordinary_scale_in_is_followed_by_no_pause)
{
	struct fixture w;

	calm_target(&w, TARGET(CPU, ""));
	assert_int_equal(run(&w, 420, 0.49 * USUAL, false), 2);
	assert_int_equal(surge(&w, 1, 0), 4);
	fixture_fini(&w);
}
