/* Tests the actuator: which decisions run and when, leases, observations and
 * drift correction. The commands are real shell processes. */
#include "unit/agent/actuator/common.h"

#include <stdlib.h>
#include <unistd.h>

#include "agent/actuator/backend.h"
#include "base/limit_events.h"

TEST(the_hook_gets_the_decision)
{
	struct fixture fixture;
	struct value items[16];

	begin(&fixture, "true");
	decide(&fixture, 4, 7, "");
	wait_runs(&fixture, 1, items);
	assert_true(str_eq_c(wire_str_or(items[0], "target", STR("")), KEY));
	assert_true(str_eq_c(wire_str_or(items[0], "reason", STR("")), "busy"));
	assert_int_equal(wire_u64_or(items[0], "desired", 0), 7);
	assert_int_equal(wire_u64_or(items[0], "revision", 0), 4);
	assert_int_equal(wire_u64_or(items[0], "timeline", 0), 1);
	assert_false(value_defined(wire_get(items[0], "previous")));
	/* The desired count must not be presented as observed. */
	assert_false(value_defined(wire_get(items[0], "observed")));
	assert_int_equal(actuator_observations(fixture.actuator, fixture.arena).len, 0);
	decide(&fixture, 6, 9, "");
	wait_runs(&fixture, 2, items);
	assert_int_equal(wire_u64_or(items[1], "previous", 0), 7);
	fixture_stop(&fixture);
}

/* Publishes a count of 2 with the given basis. */
static void
publish_size(struct fixture *fixture, int revision, const char *size)
{
	fixture_set_state(fixture, (uint64_t)revision,
	    arena_printf(fixture->arena,
		"[{\"kind\":\"target\",\"key\":\"" KEY "\",\"value\":{"
		"\"desired\":2,\"revision\":%d,\"size\":\"%s\","
		"\"spec\":{\"actuator\":{\"agent\":\"a1\"}}}}]",
		revision, size));
	refresh_with_lease(fixture);
}

TEST(placeholder_count_never_runs)
{
	struct fixture fixture;
	struct value items[16];

	begin(&fixture, "true");
	publish_size(&fixture, 4, "unknown");
	publish_size(&fixture, 5, "outdated");
	publish_size(&fixture, 6, "provisional");
	wait_runs(&fixture, 1, items);
	assert_int_equal(wire_u64_or(items[0], "revision", 0), 6);
	fixture_stop(&fixture);
}

static bool
observation_is_stale(struct fixture *fixture)
{
	return actuator_observations(fixture->actuator, fixture->arena).len == 0;
}

TEST(provisional_count_is_not_below_the_last_observation)
{
	struct fixture fixture;
	struct value items[16];

	begin(&fixture, "true");
	fixture.config.observe_ms = 100;
	fixture.config.observe_command = shell(&fixture, observe_argv,
	    "mkdir \"$0/once\" && echo '{\"replicas\":9}'");
	publish_size(&fixture, 4, "outdated");
	fixture_run_until(&fixture, was_observed);
	fixture_run_until(&fixture, observation_is_stale);
	publish_size(&fixture, 5, "provisional");
	fixture_run_for(&fixture, 500);
	assert_int_equal(runs(&fixture, items), 0);
	fixture_stop(&fixture);
}

TEST(provisional_count_gives_way_to_an_observation)
{
	struct fixture fixture;
	struct value items[16];

	begin(&fixture, "true");
	fixture.config.observe_command = shell(&fixture, observe_argv,
	    "echo '{\"replicas\":2,\"requested\":9}'");
	publish_size(&fixture, 4, "provisional");
	fixture_run_until(&fixture, was_observed);
	assert_int_equal(wire_u64_or(actuator_observations(fixture.actuator, fixture.arena)
					 .items[0],
			     "requested", 0),
	    9);
	publish_size(&fixture, 5, "confirmed");
	wait_runs(&fixture, 1, items);
	assert_int_equal(wire_u64_or(items[0], "revision", 0), 5);
	fixture_stop(&fixture);
}

TEST(decisions_run_one_at_a_time_and_the_newest_wins)
{
	struct fixture fixture;
	struct value items[16];
	int i;

	begin(&fixture, "sleep 0.3");
	decide(&fixture, 4, 7, "");
	wanted = 1;
	fixture_run_until(&fixture, has_wanted_runs);
	for (i = 5; i < 10; i++)
		decide(&fixture, (uint64_t)i, (uint64_t)i + 10, "");
	wait_runs(&fixture, 2, items);
	fixture_run_for(&fixture, 400);
	assert_int_equal(runs(&fixture, items), 2);
	assert_int_equal(wire_u64_or(items[0], "revision", 0), 4);
	assert_int_equal(wire_u64_or(items[1], "revision", 0), 9);
	assert_int_equal(wire_u64_or(items[1], "desired", 0), 19);
	fixture_stop(&fixture);
}

TEST(applied_decision_is_not_repeated_after_restart)
{
	struct fixture fixture;
	struct value items[16];

	begin(&fixture, "true");
	decide(&fixture, 4, 7, "");
	wait_runs(&fixture, 1, items);
	fixture_close(&fixture);
	fixture_open(&fixture);
	decide(&fixture, 4, 7, "");
	decide(&fixture, 5, 7, ""); /* A newer revision with the same count. */
	fixture_run_for(&fixture, 300);
	assert_int_equal(runs(&fixture, items), 1);
	decide(&fixture, 6, 8, "");
	wait_runs(&fixture, 2, items);
	fixture_stop(&fixture);
}

TEST(failed_run_forces_next_run)
{
	struct fixture fixture;
	struct value items[16];
	size_t n;

	begin(&fixture, "true");
	decide(&fixture, 4, 7, "");
	wait_runs(&fixture, 1, items);
	/* The next run fails halfway, and the decision then returns to the old
	 * count. */
	fixture.config.scale_command = shell(&fixture, scale_argv,
	    arena_printf(fixture.arena, "cat >>%s/runs; exit 1", fixture.config.data_dir));
	decide(&fixture, 5, 9, "");
	wanted = 2;
	fixture_run_until(&fixture, has_wanted_runs);
	fixture_close(&fixture);
	n = runs(&fixture, items); /* The run is retried each second, so the number varies. */
	fixture.config.scale_command = shell(&fixture, scale_argv,
	    arena_printf(fixture.arena, "cat >>%s/runs", fixture.config.data_dir));
	fixture_open(&fixture);
	decide(&fixture, 6, 7, ""); /* The applied count needs a run after a failed one. */
	wait_runs(&fixture, n + 1, items);
	assert_int_equal(wire_u64_or(items[n], "desired", 0), 7);
	fixture_stop(&fixture);
}

TEST(failure_backs_off_but_new_decision_runs)
{
	struct fixture fixture;
	struct value items[16];
	int i;

	begin(&fixture, "exit 3");
	decide(&fixture, 4, 7, "");
	wait_runs(&fixture, 1, items);
	for (i = 0; i < 10; i++) /* Unrelated updates do not shorten the backoff. */
		actuator_refresh(fixture.actuator);
	fixture_run_for(&fixture, 300);
	assert_int_equal(runs(&fixture, items), 1);
	wait_runs(&fixture, 2, items); /* The retry comes after one second. */
	decide(&fixture, 5, 8, "");
	wait_runs(&fixture, 3, items); /* A new decision runs at once. */
	assert_int_equal(wire_u64_or(items[2], "desired", 0), 8);
	assert_int_equal((int)metric_value(fixture.runtime->metrics, METRIC_HOOK_RUNS, KEY, "exit"),
	    3);
	fixture_stop(&fixture);
}

TEST(run_result_is_reported)
{
	struct fixture fixture;
	struct value items[16], hooks;

	begin(&fixture, "echo 'no such \xff pool' >&2; exit 3");
	decide(&fixture, 4, 7, "");
	wait_runs(&fixture, 1, items);
	hooks = actuator_collect_results(fixture.actuator, fixture.arena);
	assert_int_equal(hooks.len, 1);
	assert_true(str_eq_c(wire_str_or(hooks.items[0], "result", STR("")), "exit"));
	assert_int_equal(wire_i64_or(hooks.items[0], "status", 0), 3);
	assert_int_equal(wire_u64_or(hooks.items[0], "revision", 0), 4);
	assert_true(str_starts_with(wire_str_or(hooks.items[0], "errors", STR("")),
	    STR("no such ")));
	/* The result is reported only once. */
	assert_int_equal(actuator_collect_results(fixture.actuator, fixture.arena).len, 0);
	fixture_stop(&fixture);
}

static struct value
only_result(struct fixture *fixture)
{
	struct value hooks = actuator_collect_results(fixture->actuator, fixture->arena);

	assert_int_equal(hooks.len, 1);
	return hooks.items[0];
}

static bool
failed_to_start(struct fixture *fixture)
{
	return metric_value(fixture->runtime->metrics, METRIC_HOOK_RUNS, KEY, "not_started") >= 1;
}

static bool
has_ended(struct fixture *fixture)
{
	static const char *const results[] = { "ok", "killed" };
	double n = 0;

	for (size_t i = 0; i < ARRAY_LEN(results); i++)
		n += MAX(metric_value(fixture->runtime->metrics, METRIC_HOOK_RUNS, KEY, results[i]),
		    0);
	return n >= 1;
}

static bool
has_wanted_successes(struct fixture *fixture)
{
	return metric_value(fixture->runtime->metrics, METRIC_HOOK_RUNS, KEY, "ok") >=
	    (double)wanted;
}

static bool
renews_until_busy_twice(struct fixture *fixture)
{
	refresh_with_lease(fixture);
	return metric_value(fixture->runtime->metrics, METRIC_HOOK_RUNS, KEY, "busy") >= 2;
}

TEST(temporary_failure_is_busy_and_retried)
{
	struct fixture fixture;
	struct value hook;

	begin(&fixture, "exit 75");
	decide(&fixture, 4, 7, "");
	fixture_run_until(&fixture, renews_until_busy_twice);
	hook = only_result(&fixture);
	assert_true(str_eq_c(wire_str_or(hook, "result", STR("")), "busy"));
	assert_int_equal(wire_u64_or(hook, "failures", 1), 0);
	fixture_stop(&fixture);
}

static bool
has_applied(struct fixture *fixture)
{
	refresh_with_lease(fixture);
	return claimed_revision(fixture) != 0;
}

TEST(count_that_the_platform_has_needs_no_run)
{
	struct fixture fixture;
	struct value items[16];

	begin(&fixture, "true");
	fixture.config.observe_ms = 600000; /* A stall must not make the observation stale. */
	fixture.config.observe_command = shell(&fixture, observe_argv,
	    "echo '{\"replicas\":2,\"requested\":7}'");
	decide(&fixture, 4, 7, "");
	fixture_run_until(&fixture, has_applied);
	assert_int_equal(runs(&fixture, items), 0);
	decide(&fixture, 5, 2, ""); /* The platform is on its way to 7. */
	wait_runs(&fixture, 1, items);
	assert_int_equal(wire_u64_or(items[0], "desired", 0), 2);
	fixture_stop(&fixture);
}

TEST(start_failure_is_reported)
{
	static const char *const missing[] = { "/no/such/program", NULL };
	struct fixture fixture;
	struct value hook;

	fixture_start(&fixture, 0);
	fixture.config.scale_command = (struct config_list){ (const char **)(uintptr_t)missing, 1 };
	fixture_directory(&fixture);
	fixture_open(&fixture);
	decide(&fixture, 4, 7, "");
	fixture_run_until(&fixture, failed_to_start);
	hook = only_result(&fixture);
	assert_true(str_eq_c(wire_str_or(hook, "result", STR("")), "not_started"));
	assert_int_equal(wire_u64_or(hook, "failures", 0), 1);
	assert_int_equal(wire_u64_or(hook, "desired", 0), 7);
	assert_true(str_find(wire_str_or(hook, "errors", STR("")), STR("/no/such/program"), 0) >=
	    0);
	fixture_stop(&fixture);
}

/* The output of scale-command is discarded, so its size is not limited. */
TEST(scale_command_output_is_unlimited)
{
	struct fixture fixture;

	begin(&fixture, "head -c 300000 /dev/zero");
	decide(&fixture, 4, 7, "");
	fixture_run_until(&fixture, has_ended);
	assert_true(str_eq_c(wire_str_or(only_result(&fixture), "result", STR("")), "ok"));
	fixture_stop(&fixture);
}

TEST(decision_in_observe_mode_is_not_the_previous_count)
{
	struct fixture fixture;
	struct value items[16];

	begin(&fixture, "true");
	decide(&fixture, 4, 7, "");
	wanted = 1;
	fixture_run_until(&fixture, has_wanted_successes);
	decide(&fixture, 5, 9, ",\"mode\":\"observe\"");
	decide(&fixture, 6, 8, "");
	wait_runs(&fixture, 2, items);
	assert_int_equal(wire_u64_or(items[1], "desired", 0), 8);
	assert_int_equal(wire_u64_or(items[1], "previous", 0), 7);
	assert_int_equal(wire_u64_or(items[1], "revision", 0), 6);
	fixture_stop(&fixture);
}

TEST(only_targets_that_name_this_agent_and_enforce_are_set)
{
	struct fixture fixture;
	struct value items[16];

	begin(&fixture, "true");
	decide(&fixture, 4, 7, ",\"mode\":\"observe\"");
	fixture_set_state(&fixture, 5,
	    "[{\"kind\":\"target\",\"key\":\"" KEY "\","
	    "\"value\":{\"desired\":3,\"revision\":5,\"spec\":{"
	    "\"actuator\":{\"agent\":\"a2\"}}}}]");
	actuator_refresh(fixture.actuator);
	fixture_run_for(&fixture, 300);
	assert_int_equal(runs(&fixture, items), 0);
	fixture_stop(&fixture);
}

/* -- Leases ----------------------------------------------------------------- */

static void
lease(struct fixture *fixture, uint64_t revision, uint64_t desired, const char *agent,
    uint64_t token, const char *more)
{
	fixture_set_state(fixture, revision + token,
	    arena_printf(fixture->arena,
		"[{\"kind\":\"target\",\"key\":\"" KEY "\",\"value\":{"
		"\"desired\":%d,\"revision\":%d,\"spec\":{\"actuator\":{"
		"\"labels\":{\"role\":\"x\"}}},\"lease\":{\"agent\":\"%s\","
		"\"token\":%d,\"since\":1,\"hold_ms\":10000}%s}}]",
		(int)desired, (int)revision, agent, (int)token, more));
	actuator_refresh(fixture->actuator);
}

TEST(no_run_starts_without_valid_lease)
{
	struct fixture fixture;
	struct value items[16];

	begin(&fixture, "true");
	lease(&fixture, 4, 7, "a1", 20, "");
	confirm(&fixture, 19, 0); /* A different token. */
	confirm(&fixture, 20, WIRE_LEASE_GIVE_UP_MS + 1);
	fixture_run_for(&fixture, 300);
	assert_int_equal(runs(&fixture, items), 0);
	assert_int_equal(claimed_revision(&fixture), 0);
	confirm(&fixture, 20, 0);
	wait_runs(&fixture, 1, items);
	assert_int_equal(wire_u64_or(items[0], "token", 0), 20 + FENCE);
	assert_int_equal(claimed_revision(&fixture), 4);
	/* A confirmation after the lease has moved has no effect. */
	lease(&fixture, 5, 8, "a2", 21, "");
	confirm(&fixture, 20, 0);
	fixture_run_for(&fixture, 300);
	assert_int_equal(runs(&fixture, items), 1);
	assert_int_equal(actuator_lease_claims(fixture.actuator, false, fixture.arena).len, 0);
	/* Confirmations of older tokens do not validate a new lease. */
	lease(&fixture, 5, 8, "a1", 22, "");
	confirm(&fixture, 20, 0);
	confirm(&fixture, 21, 0);
	fixture_run_for(&fixture, 300);
	assert_int_equal(runs(&fixture, items), 1);
	confirm(&fixture, 22, 0);
	wait_runs(&fixture, 2, items);
	fixture_stop(&fixture);
}

/* A command that creates the file "two" if it overlaps another run. */
#define OVERLAP_DETECTOR "cd \"$0\"; mkdir one || touch two; sleep 1; rmdir one"

static bool
no_runs_overlapped(struct fixture *fixture)
{
	return access(arena_printf(fixture->arena, "%s/two", fixture->config.data_dir), F_OK) != 0;
}

TEST(regained_lease_waits_for_running_command)
{
	struct fixture fixture;
	struct value items[16];

	begin(&fixture, OVERLAP_DETECTOR);
	lease(&fixture, 4, 7, "a1", 20, "");
	confirm(&fixture, 20, 0);
	wanted = 1;
	fixture_run_until(&fixture, has_wanted_runs);
	lease(&fixture, 4, 7, "a2", 21, "");
	lease(&fixture, 5, 7, "a1", 22,
	    ",\"last_actuation\":{\"revision\":4,"
	    "\"desired\":7,\"agent\":\"a2\",\"token\":21}");
	confirm(&fixture, 22, 0);
	/* The count is unchanged, but another holder may have scaled the target
	 * since. */
	wait_runs(&fixture, 2, items);
	assert_true(no_runs_overlapped(&fixture));
	assert_int_equal(wire_u64_or(items[1], "revision", 0), 5);
	fixture_stop(&fixture);
}

TEST(unrenewed_lease_stops_runs)
{
	struct fixture fixture;
	struct value items[16];

	begin(&fixture, "sleep 3; exit 1"); /* The lease ends during this run. */
	lease(&fixture, 4, 7, "a1", 20, "");
	confirm(&fixture, 20, WIRE_LEASE_GIVE_UP_MS - 3000);
	wait_runs(&fixture, 1, items);
	fixture_run_for(&fixture, 1500); /* The retry would come after one second. */
	assert_int_equal(runs(&fixture, items), 1);
	lease(&fixture, 5, 8, "a1", 20, ""); /* A newer decision does not run either. */
	fixture_run_for(&fixture, 300);
	assert_int_equal(runs(&fixture, items), 1);
	confirm(&fixture, 20, 0);
	wait_runs(&fixture, 2, items);
	assert_int_equal(wire_u64_or(items[1], "revision", 0), 5);
	fixture_stop(&fixture);
}

TEST(previous_holders_run_is_not_repeated)
{
	struct fixture fixture;
	struct value items[16];

	begin(&fixture, "true");
	lease(&fixture, 4, 7, "a1", 20,
	    ",\"last_actuation\":{\"revision\":4,"
	    "\"desired\":7,\"agent\":\"a2\",\"token\":9}");
	confirm(&fixture, 20, 0);
	fixture_run_for(&fixture, 300);
	assert_int_equal(runs(&fixture, items), 0);
	assert_int_equal(claimed_revision(&fixture), 4);
	lease(&fixture, 6, 9, "a1", 20, "");
	wait_runs(&fixture, 1, items);
	assert_int_equal(wire_u64_or(items[0], "previous", 0), 7);
	fixture_stop(&fixture);
}

TEST(journal_is_ignored_under_new_token)
{
	struct fixture fixture;
	struct value items[16];

	begin(&fixture, "true");
	lease(&fixture, 4, 7, "a1", 20, "");
	confirm(&fixture, 20, 0);
	wait_runs(&fixture, 1, items);
	fixture_close(&fixture);
	fixture_open(&fixture);
	/* Under the same lease, the same count needs no run. */
	lease(&fixture, 5, 7, "a1", 20, "");
	confirm(&fixture, 20, 0);
	fixture_run_for(&fixture, 300);
	assert_int_equal(runs(&fixture, items), 1);
	/* Another holder may have scaled the target in between. */
	lease(&fixture, 6, 7, "a1", 30, "");
	confirm(&fixture, 30, 0);
	wait_runs(&fixture, 2, items);
	assert_int_equal(wire_u64_or(items[1], "revision", 0), 6);
	fixture_stop(&fixture);
}

TEST(observation_is_reported_instead_of_desired)
{
	struct fixture fixture;
	struct value items[16], observation;

	begin(&fixture, "true");
	fixture.config.observe_command = shell(&fixture, observe_argv, "echo '{\"replicas\":5}'");
	decide(&fixture, 4, 7, "");
	wait_runs(&fixture, 1, items);
	fixture_run_until(&fixture, was_observed);
	observation = actuator_observations(fixture.actuator, fixture.arena).items[0];
	assert_true(str_eq_c(wire_str_or(observation, "key", STR("")), KEY));
	assert_int_equal(wire_u64_or(observation, "replicas", 0), 5);
	assert_int_equal(wire_u64_or(observation, "revision", 0), 4);
	fixture_stop(&fixture);
}

/* The first two observations are out of range. */
TEST(out_of_range_observation_is_ignored)
{
	struct fixture fixture;
	struct value observation;

	fixture_start(&fixture, 0);
	fixture_directory(&fixture);
	fixture.config.observe_command = shell(&fixture, observe_argv,
	    "cd \"$0\"; echo >>looks; case $(($(wc -l <looks))) in 1) echo "
	    "'{\"replicas\":1000000000}';; 2) echo '{\"replicas\":4,\"ready\":1000000000}';; *) "
	    "echo '{\"replicas\":3}';; esac");
	fixture.config.observe_ms = 300;
	fixture_open(&fixture);
	decide(&fixture, 4, 7, "");
	fixture_run_until(&fixture, was_observed);
	observation = actuator_observations(fixture.actuator, fixture.arena).items[0];
	assert_int_equal(wire_u64_or(observation, "replicas", 0), 3);
	fixture_stop(&fixture);
}

/* The target's hook_timeout applies only to scale runs. */
TEST(target_timeout_does_not_limit_observer)
{
	struct fixture fixture;

	fixture_start(&fixture, 0);
	fixture_directory(&fixture);
	fixture.config.observe_command = shell(&fixture, observe_argv,
	    "sleep 0.3; echo '{\"replicas\":4}'");
	fixture_open(&fixture);
	decide(&fixture, 4, 7, ",\"hook_timeout\":\"100ms\"");
	fixture_run_until(&fixture, was_observed);
	fixture_stop(&fixture);
}

/* -- Drift correction ------------------------------------------------------- */

/* Starts an agent whose observer reads the replica count from a file. */
static void
begin_pool(struct fixture *fixture, unsigned n)
{
	begin(fixture, "true");
	fixture->config.observe_command = shell(fixture, observe_argv,
	    "printf '{\"replicas\":%s}' $(cat $0/pool)");
	fixture->config.observe_ms = 100;
	fixture_close(fixture);
	(void)file_write_atomic(arena_printf(fixture->arena, "%s/pool", fixture->config.data_dir),
	    n == 7 ? "7" : "2", 1, NULL);
	fixture_open(fixture);
}

static void
set_pool_size(struct fixture *fixture, const char *n)
{
	assert_int_equal(file_write_atomic(arena_printf(fixture->arena, "%s/pool",
					       fixture->config.data_dir),
			     n, 1, NULL),
	    OK);
}

#define QUICK ",\"settings\":{\"progress_deadline\":\"1s\"}"

TEST(drift_is_corrected_until_the_target_only_observes)
{
	struct fixture fixture;
	struct value items[16];

	begin_pool(&fixture, 7);
	decide(&fixture, 4, 7, QUICK);
	wait_runs(&fixture, 1, items);
	fixture_run_for(&fixture, 1300);
	assert_int_equal(runs(&fixture, items), 1);
	set_pool_size(&fixture, "2");
	wait_runs(&fixture, 2, items);
	assert_int_equal(wire_u64_or(items[1], "revision", 0), 4);
	assert_int_equal(wire_u64_or(items[1], "observed", 0), 2);
	wait_runs(&fixture, 3, items); /* The correction did not help. */
	/* A target in observe mode is not corrected. */
	decide(&fixture, 5, 7, QUICK ",\"mode\":\"observe\"");
	fixture_run_for(&fixture, 3500);
	assert_int_equal(runs(&fixture, items), 3);
	fixture_stop(&fixture);
}

TEST(drift_is_corrected_after_restart)
{
	struct fixture fixture;
	struct value items[16];

	begin_pool(&fixture, 7);
	decide(&fixture, 4, 7, QUICK);
	wait_runs(&fixture, 1, items);
	fixture_close(&fixture);
	set_pool_size(&fixture, "2");
	fixture_open(&fixture);
	decide(&fixture, 4, 7, QUICK);
	wait_runs(&fixture, 2, items);
	assert_int_equal(wire_u64_or(items[1], "revision", 0), 4);
	fixture_stop(&fixture);
}

static bool
claim_reports_drift(struct fixture *fixture)
{
	struct value list = actuator_lease_claims(fixture->actuator, false, fixture->arena);

	return list.len == 1 && wire_bool_or(list.items[0], "lost", false);
}

TEST(new_holder_corrects_drift_under_new_revision)
{
	struct fixture fixture;
	struct value items[16];

	begin_pool(&fixture, 2);
	lease(&fixture, 4, 7, "a1", 20,
	    ",\"last_actuation\":{\"revision\":4,"
	    "\"desired\":7,\"agent\":\"a2\",\"token\":9}");
	confirm(&fixture, 20, 0);
	fixture_run_until(&fixture, claim_reports_drift);
	assert_int_equal(runs(&fixture, items), 0);
	lease(&fixture, 30, 7, "a1", 20,
	    ",\"last_actuation\":{\"revision\":4,"
	    "\"desired\":7,\"agent\":\"a2\",\"token\":9}");
	confirm(&fixture, 20, 0);
	wait_runs(&fixture, 1, items);
	assert_int_equal(wire_u64_or(items[0], "revision", 0), 30);
	assert_false(claim_reports_drift(&fixture));
	fixture_stop(&fixture);
}

TEST(override_with_applied_count_runs_once)
{
	static const char override_row[] =
	    "[{\"kind\":\"target\",\"key\":\"" KEY
	    "\",\"value\":{\"desired\":7,\"revision\":%d,\"override\":{"
	    "\"kind\":\"set\",\"replicas\":7},\"changed\":{\"revision\":5},"
	    "\"spec\":{\"actuator\":{\"agent\":\"a1\"}}}}]";
	struct fixture fixture;
	struct value items[16];

	begin(&fixture, "true");
	decide(&fixture, 4, 7, "");
	wait_runs(&fixture, 1, items);
	for (int revision = 5; revision < 8; revision++) {
		fixture_set_state(&fixture, (uint64_t)revision,
		    arena_printf(fixture.arena, override_row, revision));
		refresh_with_lease(&fixture);
		wait_runs(&fixture, 2, items);
	}
	assert_int_equal(wire_u64_or(items[1], "revision", 0), 5);
	fixture_stop(&fixture);
}

TEST(an_old_observation_is_not_reported_as_new)
{
	struct fixture fixture;

	begin(&fixture, "true");
	decide(&fixture, 4, 7, ",\"mode\":\"observe\"");
	assert_true(actuator_record_replicas(fixture.actuator, STR(KEY), ACTUATOR_READY_UNKNOWN, 6,
	    ACTUATOR_READY_UNKNOWN));
	assert_true(was_observed(&fixture));
	fixture.config.observe_command = shell(&fixture, observe_argv, "echo nonsense");
	fixture_run_for(&fixture, 2600);
	/* The command is the only source, even while it fails. */
	assert_false(actuator_record_replicas(fixture.actuator, STR(KEY), ACTUATOR_READY_UNKNOWN, 6,
	    ACTUATOR_READY_UNKNOWN));
	assert_false(was_observed(&fixture));
	assert_false(actuator_record_replicas(fixture.actuator, STR("eu/x/y/z"),
	    ACTUATOR_READY_UNKNOWN, 6, ACTUATOR_READY_UNKNOWN));
	fixture_stop(&fixture);
}

static struct managed_target *resumed[2];
static size_t n_resumed;

static void
record_resumed(struct managed_target *target)
{
	if (n_resumed < ARRAY_LEN(resumed))
		resumed[n_resumed++] = target;
}

static bool
has_resumed_two(struct fixture *fixture)
{
	UNUSED(fixture);
	return n_resumed == ARRAY_LEN(resumed);
}

TEST(waiting_namespaces_take_turns)
{
	enum { N = 100 };
	struct managed_target *targets;
	struct fixture fixture;
	struct run_queue queue;

	begin(&fixture, "true");
	targets = arena_zalloc(fixture.arena, N * sizeof(*targets));
	run_queue_init(&queue, fixture.runtime->loop, record_resumed);
	for (int i = 0; i < N; i++) {
		targets[i].key = arena_printf(fixture.arena, "eu/%s/unit/t%d",
		    i == N - 1 ? "shop" : "blog", i);
		(void)run_queue_enter(&queue, &targets[i]);
	}
	fixture_run_until(&fixture, has_resumed_two);
	assert_ptr_equal(resumed[1], &targets[N - 1]);
	for (int i = 0; i < N; i++)
		run_queue_leave(&queue, &targets[i]);
	run_queue_fini(&queue);
	fixture_stop(&fixture);
}

TEST(full_journal_is_reported)
{
	struct managed_target target = { .backend = &hook_backend };
	struct fixture fixture;

	begin(&fixture, "true");
	target.actuator = fixture.actuator;
	for (int i = 0; i < 2 * STATE_CACHE_ROWS_MAX - 1; i++) {
		char *line = mem_strdup(arena_printf(fixture.arena, "%d", i));

		(void)map_put(&fixture.actuator->journal_lines, str_from_c(line), line);
	}
	for (int i = 0; i < 2; i++) {
		target.journal_path = arena_printf(fixture.arena, "%s/%d", fixture.config.data_dir,
		    i);
		journal_save(&target);
		journal_detach(&target);
		assert_int_equal(limit_was_reached(LIMIT_ID_JOURNAL), i);
	}
	fixture_stop(&fixture);
}

TEST(only_unchanged_confirmed_sizes_are_reported_less_often)
{
	enum { TARGETS = 1100, PERIOD = 5 };
	unsigned reports[TARGETS] = { 0 };
	struct buf rows = { 0 };
	struct fixture fixture;

	fixture_start(&fixture, 0);
	fixture.config.observe_ms = 600000;
	fixture_open(&fixture);
	for (int i = 0; i < TARGETS; i++)
		buf_printf(&rows,
		    "%c{\"kind\":\"target\",\"key\":\"" KEY "%d\",\"value\":{"
		    "\"desired\":%d,\"revision\":1,\"decided\":{},%s"
		    "\"spec\":{\"actuator\":{\"agent\":\"a1\"}}}}",
		    i == 0 ? '[' : ',', i, i, i == 0 ? "\"size\":\"unknown\"," : "");
	buf_add_byte(&rows, ']');
	fixture_set_state(&fixture, 1, buf_cstr(&rows));
	actuator_refresh(fixture.actuator);
	for (unsigned i = 0; i < TARGETS; i++)
		assert_true(actuator_record_replicas(fixture.actuator,
		    str_from_c(arena_printf(fixture.arena, KEY "%u", i)), i, i, i));
	assert_int_equal(actuator_collect_observations(fixture.actuator, fixture.arena).len,
	    TARGETS);
	for (unsigned round = 0; round < PERIOD; round++) {
		struct value list;

		actuator_record_replicas(fixture.actuator, STR(KEY "1"), 2 + round, 1, 1);
		list = actuator_collect_observations(fixture.actuator, fixture.arena);
		for (uint32_t i = 0; i < list.len; i++)
			reports[wire_u64_or(list.items[i], "replicas", 0)]++;
	}
	for (size_t i = 0; i < TARGETS; i++)
		assert_int_equal(reports[i], i < 2 ? PERIOD : 1);
	buf_fini(&rows);
	fixture_stop(&fixture);
}
