/* Tests the count of a workload's terminating pods. */
#include "agent/kubernetes/stopping_pods.h"
#include "unit/harness.h"

#define DEPLOYMENT(...) (&(struct status_counts){ .omits_terminating = true, __VA_ARGS__ })
#define OTHER_KIND(...) (&(struct status_counts){ __VA_ARGS__ })
#define PODS(...) (&(struct pod_summary){ __VA_ARGS__ })

static void
check(const struct status_counts *status, const struct pod_summary *pods, uint64_t stopping,
    uint64_t lost)
{
	assert_int_equal(stopping_pods_count(status, pods), stopping);
	assert_int_equal(stopping_pods_lost(status, pods), lost);
}

TEST(terminating_pods_count_unless_the_status_includes_them)
{
	check(DEPLOYMENT(.existing = 2), PODS(.total = 2, .stopping = 2), 2, 0);
	check(OTHER_KIND(.existing = 2), PODS(.total = 2, .stopping = 2), 2, 0);
	check(OTHER_KIND(.existing = 4), PODS(.total = 2, .stopping = 2), 0, 0);
}

TEST(status_that_is_ahead_of_the_pods_frees_nothing)
{
	check(DEPLOYMENT(.existing = 2, .departed = 2), PODS(.total = 4), 2, 0);
	check(DEPLOYMENT(.existing = 2, .departed = 2), PODS(.total = 3, .stopping = 1), 2, 0);
	check(DEPLOYMENT(.existing = 2, .departed = 2), PODS(.total = 2), 0, 0);
	/* In a rolling update, the status already has the replacement. */
	check(DEPLOYMENT(.existing = 4, .departed = 1), PODS(.total = 3, .stopping = 1), 1, 0);
}

TEST(new_pods_and_those_of_another_owner_are_not_stopping)
{
	check(DEPLOYMENT(.requested = 4, .existing = 2), PODS(.total = 4), 0, 0);
	check(OTHER_KIND(.existing = 2), PODS(.total = 9, .stopping = 1), 1, 0);
}

TEST(overdue_pods_do_not_count_beyond_the_requested_size)
{
	check(DEPLOYMENT(.requested = 1, .existing = 3), PODS(.total = 2, .overdue = 2), 0, 0);
	check(OTHER_KIND(.requested = 1, .existing = 2), PODS(.total = 2, .overdue = 2), 0, 0);
	check(OTHER_KIND(.requested = 1, .existing = 4),
	    PODS(.total = 1, .stopping = 1, .overdue = 2), 0, 2);
	check(OTHER_KIND(.requested = 3, .existing = 4), PODS(.total = 2, .overdue = 2), 0, 1);
	check(OTHER_KIND(.requested = 1, .existing = 4), PODS(.total = 0), 0, 0);
}

TEST(departures_add_up_and_expire)
{
	struct departures departures = { 0 };

	departures_update(&departures, 5, 100 * NS_PER_S);
	assert_int_equal(departures.n, 0);
	departures_update(&departures, 3, 101 * NS_PER_S);
	departures_update(&departures, 2, 102 * NS_PER_S);
	departures_update(&departures, 2, (101 + DEPARTURES_S) * NS_PER_S);
	assert_int_equal(departures.n, 3);
	departures_update(&departures, 2, (102 + DEPARTURES_S) * NS_PER_S);
	assert_int_equal(departures.n, 0);
}
