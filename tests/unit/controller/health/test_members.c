/* Tests the problems of the cluster's members and the stall watchdogs, on an injected clock. */
#include "unit/controller/fixture.h"

static int64_t now_s;
static int64_t log_wait_ms, apply_wait_ms;
static bool ticking;

int64_t __wrap_clock_mono_ns(void);

int64_t
__wrap_clock_mono_ns(void)
{
	return now_s * NS_PER_S;
}

static void
get_status(struct cluster_status *ret)
{
	*ret = (struct cluster_status){ .id = 1,
		.leader_id = m.leader,
		.n_members = 1,
		.commit_index = 100,
		.is_elected = m.is_leader,
		.log_wait_ms = log_wait_ms,
		.apply_wait_ms = apply_wait_ms,
		.members = { { .id = 1, .connected = true } } };
}

static int
open_all(void **state)
{
	now_s += 1000;
	member_open_with_commands(state);
	m.get_status = get_status;
	log_wait_ms = apply_wait_ms = 0;
	ticking = true;
	return 0;
}

TEST_FIXTURE(open_all, member_close);

/* Scans once per second, and returns the types of the problems at the end. */
static const char *
after(int seconds)
{
	struct problem_list list = { 0 };
	const char *types = "";

	while (seconds-- > 0) {
		now_s++;
		if (ticking) {
			status_cache_sweep(m.seen, ROW_TARGET, now_s);
			status_cache_sweep(m.seen, ROW_CIRCUIT, now_s);
		}
		list = health_problems(m.health);
	}
	for (size_t i = 0; i < list.n; i++) {
		assert_true(list.items[i].cause[0] != '\0' && list.items[i].remedy[0] != '\0');
		types = arena_printf(m.f->arena, "%s%s%s", types, types[0] ? " " : "",
		    problem_types[list.items[i].type].name);
	}
	return types;
}

static struct cluster_member peer;

static void
get_status_with_peer(struct cluster_status *ret)
{
	get_status(ret);
	ret->members[ret->n_members++] = peer;
}

TEST(member_that_lags_or_diverges_is_listed)
{
	m.get_status = get_status_with_peer;
	peer = (struct cluster_member){ .id = 2, .connected = true, .rejoining = true };
	assert_string_equal(after(5), "");
	assert_string_equal(after(10), "member_behind");
	peer = (struct cluster_member){ .id = 2, .connected = true, .differs_at = 7 };
	assert_string_equal(after(1), "member_diverged");
	peer.connected = false; /* It has stopped, and the divergence says why. */
	assert_string_equal(after(1), "member_diverged");
	peer = (struct cluster_member){ .id = 2, .connected = true };
	assert_string_equal(after(1), "");
}

TEST(member_clock_is_listed_beyond_two_seconds)
{
	m.get_status = get_status_with_peer;
	peer = (struct cluster_member){ .id = 2, .connected = true, .clock_ms = 1900 };
	assert_string_equal(after(60), "");
	peer.clock_ms = 2100;
	(void)after(1);
	assert_string_equal(after(60), "clock_skew");
}

TEST(ticks_stall_only_on_the_leader)
{
	assert_string_equal(after(60), "");
	ticking = false;
	now_s += 600; /* The process was suspended. */
	assert_string_equal(after(1), "");
	assert_string_equal(after(30), "decisions_stalled");
	assert_non_null(health_unready_reason(m.health));
	m.is_leader = false;
	m.leader = 2;
	m.contact_ms = 10;
	assert_null(strstr(after(60), "decisions_stalled"));
}

TEST(stalled_disk_is_a_warning_and_then_stalls_the_leader)
{
	log_wait_ms = 4000; /* A commit takes this long if each sync takes 2 s. */
	assert_string_equal(after(1), "");
	log_wait_ms = 7000;
	assert_string_equal(after(1), "member_behind");
	assert_true(report_has("has been waiting for 7 s"));
	assert_null(health_unready_reason(m.health));
	log_wait_ms = 15000;
	ticking = false;
	assert_string_equal(after(60), "decisions_stalled");
	assert_non_null(health_unready_reason(m.health));
	log_wait_ms = 0;
	ticking = true;
	assert_string_equal(after(1), "");
}

TEST(restore_shows_its_progress)
{
	apply_wait_ms = 6000;
	m.progress = (struct store_progress){ STORE_JOB_BACKUP, 10 << 20, 40 << 20 };
	assert_string_equal(after(1), "member_behind");
	assert_true(report_has("restoring a backup") && report_has("loaded 25 %"));
	m.progress = (struct store_progress){ STORE_JOB_SNAPSHOT, 40 << 20, 40 << 20 };
	assert_string_equal(after(1), "member_behind");
	assert_true(report_has("from a snapshot") && report_has("writing it to its disk"));
}

TEST(member_that_is_behind_is_not_ready)
{
	m.is_behind = true;
	assert_non_null(health_unready_reason(m.health));
}
