/* Tests of what each source of CPU shows of the worker model, and when. */
#include "api/wire/sample.h"
#include "fixture.h"
#include "metrics/window/internal.h"

/* Four replicas use 51% of their CPU. After 10 minutes, they use 90%. */
#define SERVICE \
	"workers: 10, instances: 4, call_duration: 1ms, load: 20000, noise: 0, cpu: 1, " \
	"startup: 20s, events: [{from: 601s, load: 1.8}], "

static struct sim_scenario scenario;
static struct sim_run_options options;
static struct sim_ctx sim;
static struct sim_object target;
static struct worker_model *model;
static struct cpu_source *source;
static int64_t now_s;

static void
start(const char *keys)
{
	sim = (struct sim_ctx){ .scenario = &scenario, .options = &options, .arena = arena_new() };
	scenario = scenario_of(sim.arena, keys);
	scenario.agents = 3;
	options = (struct sim_run_options){
		.policy = policy_default(), .circuit = VALUE_UNDEF, .target = VALUE_UNDEF
	};
	sim_object_init(&target, &sim, ROW_TARGET, 0);
	model = worker_model_new(&scenario, 1);
	source = cpu_source_new(&sim);
	now_s = 0;
}

static int
stop(void **state)
{
	UNUSED(state);
	cpu_source_free(source);
	worker_model_free(model);
	sim_object_fini(&target);
	arena_free(sim.arena);
	return 0;
}
TEST_FIXTURE(NULL, stop);

static void
run_until(int64_t end_s, unsigned desired)
{
	for (; now_s < end_s; now_s++) {
		struct worker_second second = worker_model_step(model, desired);

		sim.now_ms = now_s * 1000;
		cpu_source_add(source, now_s, &second, target.reporter);
		reporter_send(target.reporter, SIM_BEGIN_S + now_s);
	}
}

static struct wire_sample
read_pods(void)
{
	struct wire_sample sample;
	struct value all;

	assert_int_equal(value_from_msgpack(sim.arena, sim.samples, NULL, &all, NULL), OK);
	wire_sample_read(wire_get(all, "cpu_avg"), &sample);
	return sample;
}

/* metrics-server measures at 601 s, 661 s and so on. */
TEST(pods_show_the_mean_of_an_earlier_interval)
{
	start(SERVICE "pod_metrics_interval: 60s");
	run_until(665, 4);
	assert_in_range(read_pods().sum, 2020, 2060);
	assert_int_equal(read_pods().requests, 4000);
	assert_int_equal(read_pods().age_s, 64);
	run_until(670, 4);
	assert_in_range(read_pods().sum, 3580, 3630);
	assert_true(sim.cpu < 0);
}

TEST(new_pod_counts_only_after_a_whole_interval_in_which_it_was_ready)
{
	start(SERVICE "pod_metrics_interval: 60s");
	run_until(110, 4);
	run_until(120, 6);
	assert_int_equal(read_pods().unready, 2);
	run_until(185, 6);
	assert_int_equal(read_pods().missing, 2);
	assert_int_equal(read_pods().missing_requests, 2000);
	run_until(245, 6);
	assert_int_equal(read_pods().unready, 2);
	assert_int_equal(read_pods().pods, 4);
	run_until(250, 6);
	assert_int_equal(read_pods().pods, 6);
}

static double
query_cpu(void)
{
	return value_to_double(cpu_source_query(source, sim.arena));
}

TEST(late_average_describes_the_fleet_of_minutes_ago)
{
	start(SERVICE "cpu_query_delay: 2m");
	run_until(179, 4);
	assert_false(value_is_number(cpu_source_query(source, sim.arena)));
	run_until(300, 4);
	run_until(479, 8);
	assert_float_equal(query_cpu(), 0.51, 0.01);
	run_until(480, 8);
	assert_float_equal(query_cpu(), 0.265, 0.01);
}

static struct metric_sums
read_window(void)
{
	static struct window_stats stats;
	struct report_series series = reporter_series(target.reporter, 0, 0);

	window_read(reporter_windows(target.reporter), series.key, 10, SIM_BEGIN_S + now_s, &stats);
	assert_true(stats.coverage == 1);
	return stats.sums;
}

TEST(each_replica_reports_from_its_start_to_the_end_of_its_drain)
{
	start(SERVICE "instance_agents: 1, startup_cpu: 1, drain_time: 30s, "
		      "target: {min: 1, max: 10, metrics: [{resource: cpu, utilization: 70}]}");
	run_until(100, 4);
	run_until(110, 6);
	assert_int_equal(read_window().cpu_n, 60);
	assert_float_equal(read_window().cpu_sum, 10 * (4 * 0.51 + 2), 0.3);
	run_until(200, 6);
	run_until(230, 4);
	assert_int_equal(read_window().cpu_n, 60);
	run_until(250, 4);
	assert_int_equal(read_window().cpu_n, 40);
}
