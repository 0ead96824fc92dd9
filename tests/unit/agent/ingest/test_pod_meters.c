/* Tests when a node agent reports its pods, and which. The readings and the clock are scripted. */
#include "agent/ingest/pod_meters.h"
#include "metrics/collect/host_pods.h"
#include "unit/agent/fixture.h"

static enum err read_script(struct host_pods *host, pod_reading_fn *fn, void *arg,
    struct diag *diag);
static int64_t now_ns;
#define host_pods_poll read_script
#define clock_mono_ns() now_ns
#include "agent/ingest/pod_meters.c"
#undef clock_mono_ns
#undef host_pods_poll

enum { PODS = LIMIT_POD_CPU_PODS + 2 };

static struct {
	struct fixture fixture;
	struct pod_meters *meters;
	struct pod_reading pods[PODS];
	unsigned surge_from, surge_to; /* The pods in this range have three times their load. */
	struct value report; /* The last one. */
} t;

static enum err
read_script(struct host_pods *host, pod_reading_fn *fn, void *arg, struct diag *diag)
{
	UNUSED(host);
	UNUSED(diag);
	for (unsigned i = 0; i < PODS; i++) {
		bool surges = i >= t.surge_from && i < t.surge_to;

		t.pods[i].used_s += surges ? 1 : 0.5;
		t.pods[i].received_bytes += surges ? 9000 : 3000;
		fn(arg, &t.pods[i]);
	}
	return OK;
}

/* Returns the number of reports within `seconds`, in which the pods of a range have a surge. */
static unsigned
run(unsigned seconds, unsigned surge_from, unsigned surge_to)
{
	unsigned n = 0;

	t.surge_from = surge_from;
	t.surge_to = surge_to;
	while (seconds-- > 0) {
		struct value report;

		now_ns += NS_PER_S;
		report = pod_meters_poll(t.meters, t.fixture.arena);
		n += value_defined(report);
		t.report = value_defined(report) ? report : t.report;
	}
	return n;
}

static int
set_up(void **state)
{
	UNUSED(state);
	memset(&t, 0, sizeof(t));
	fixture_start(&t.fixture, 0);
	fixture_open(&t.fixture);
	t.fixture.config.host_root = "/host";
	t.meters = pod_meters_new(t.fixture.runtime, t.fixture.state);
	for (unsigned i = 0; i < PODS; i++)
		t.pods[i] = (struct pod_reading){ .uid = arena_printf(t.fixture.arena, "%u", i),
			.request = 1 };
	return 0;
}

static int
tear_down(void **state)
{
	UNUSED(state);
	pod_meters_free(t.meters);
	fixture_stop(&t.fixture);
	return 0;
}

TEST_FIXTURE(set_up, tear_down);

TEST(reports_come_each_second_of_a_surge_then_each_third_and_then_end)
{
	assert_int_equal(run(60, 0, 0), 0);
	assert_int_equal(run(11, 0, 1), 10); /* A surge takes two readings. */
	assert_int_equal(t.report.len, 1);
	assert_int_equal(run(30, 0, 0), 10);
	run(CPU_FOLLOW_S, 0, 0);
	assert_int_equal(run(60, 0, 0), 0);
}

TEST(full_pods_come_first_at_the_limit)
{
	run(60, 0, 0);
	run(5, 0, PODS);
	run(5, PODS - 1, PODS);
	assert_int_equal(t.report.len, LIMIT_POD_CPU_PODS);
	assert_true(value_defined(wire_get(t.report, t.pods[PODS - 1].uid)));
}
