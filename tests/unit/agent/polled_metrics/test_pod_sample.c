/* Tests how the containers of a pod are told apart in the counters of its CPU. */
#include "unit/harness.h"

#include <math.h>

#include "agent/polled_metrics/pod_sample.h"

enum { NOW_MS = 1000000 };

static const struct pod_container containers[] = { { "proxy", { 1000 } }, { "app", { 500 } } };
static const struct pod pod = { .name = "web-1",
	.phase = POD_RUNNING,
	.readiness = POD_READY_TRUE,
	.start_ms = 1,
	.requests = { 1500 },
	.containers = containers,
	.n_containers = ARRAY_LEN(containers) };

/* Returns the busiest container if the platform has measured the first `n_measured` ones. */
static struct busiest_container
find_busiest(size_t n_measured)
{
	struct container_usage usage[] = { { "proxy", { 125 } }, { "app", { 350 } } };
	struct pod_reading reading = { .containers = { .items = usage, .n = n_measured } };
	const struct pod *items[] = { &pod };
	struct busiest_container busiest;
	struct map readings = { 0 };

	(void)map_put(&readings, STR("web-1"), &reading);
	busiest = pod_sample_busiest(&(struct pod_list){ .items = items, .n = 1 }, &readings,
	    NOW_MS);
	map_fini(&readings);
	return busiest;
}

TEST(goal_for_the_pod_leaves_out_what_a_sidecar_does_not_use)
{
	struct busiest_container busiest = find_busiest(2);
	struct replica_cpu cpu = { .cores = 0.625 };

	assert_true(pod_sample_describe_cpu(&pod, &busiest, STR(""), &cpu));
	assert_true(cpu.cores == 0.625 && cpu.request == 1.5);
	assert_true(fabs(cpu.unused - 0.875) < 1e-9);
}

TEST(goal_for_a_container_gets_its_cpu_only_if_it_is_the_busiest)
{
	struct busiest_container busiest = find_busiest(2);
	struct replica_cpu cpu = { .cores = 0.625 };

	assert_true(pod_sample_describe_cpu(&pod, &busiest, STR("app"), &cpu));
	assert_true(fabs(cpu.cores - 0.5) < 1e-9 && cpu.request == 0.5 && cpu.unused == 0);
	assert_false(pod_sample_describe_cpu(&pod, &busiest, STR("proxy"), &cpu));
}

TEST(pod_with_an_unmeasured_container_counts_only_as_a_whole)
{
	struct busiest_container busiest = find_busiest(1);
	struct replica_cpu cpu = { .cores = 0.625 };

	assert_true(pod_sample_describe_cpu(&pod, &busiest, STR(""), &cpu));
	assert_true(cpu.request == 1.5 && cpu.unused == 0);
	assert_false(pod_sample_describe_cpu(&pod, &busiest, STR("app"), &cpu));
}
