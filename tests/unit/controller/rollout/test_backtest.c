/* Tests the backtest step of a rollout against stored metric blocks. */
#include <unistd.h>

#include "unit/controller/bundle_helpers.h"
#include "controller/replay/process.h"
#include "controller/rollout/backtest.h"
#include "controller/rollout/driver.h"
#include "controller/windows/block_store.h"

#define WEB "eu/shop/deployment/web"
enum { PAST_S = 600, WAIT_MS = 60000 };

static struct buf stored_blocks; /* the stored blocks */
static struct backtester *backtester;
static const char *rules; /* members of the rollout rules */

/* The linker substitutes this for block_store_read() (see module.mk). */
uint64_t __wrap_block_store_read(const struct block_store *blocks, unsigned width_s,
    int64_t since_s, uint64_t position, struct buf *records);

uint64_t
__wrap_block_store_read(const struct block_store *blocks, unsigned width_s, int64_t since_s,
    uint64_t position, struct buf *records)
{
	UNUSED(blocks);
	UNUSED(since_s);
	UNUSED(position);
	assert_int_equal(width_s, WINDOW_INTERVAL_S);
	buf_add_str(records, buf_str(&stored_blocks));
	return 0;
}

static bool has_no_time; /* The process must stop evaluating at once. */
enum err __real_replay_process_start(struct replay_process *process,
    const struct replay_limits *limits, struct diag *diag);
enum err __wrap_replay_process_start(struct replay_process *process,
    const struct replay_limits *limits, struct diag *diag);

enum err
__wrap_replay_process_start(struct replay_process *process, const struct replay_limits *limits,
    struct diag *diag)
{
	struct replay_limits own = *limits;

	own.work_cpu_s = has_no_time ? 0 : own.work_cpu_s;
	return __real_replay_process_start(process, &own, diag);
}

/* Stores blocks with ten requests per second, up to now. */
static void
store_traffic(int64_t length_s)
{
	struct window_store *fleet = window_store_new();
	int64_t end_s = clock_wall_ns() / NS_PER_S;

	end_s -= end_s % WINDOW_INTERVAL_S;
	for (int64_t s = end_s - length_s; s < end_s; s++) {
		const struct metric_bucket bucket = {
			.key = STR(WEB), .start_s = s, .sums = { .requests = 10 }
		};
		const struct metric_report report = { .agent = STR("a"),
			.region = STR("eu"),
			.epoch = 1,
			.seq = (uint64_t)s,
			.buckets = &bucket,
			.n_buckets = 1 };

		assert_int_equal(window_store_add(fleet, &report, s + 1), WINDOW_ACCEPTED);
		window_store_tick(fleet, s + 1);
		if ((s + 1) % WINDOW_INTERVAL_S == 0)
			assert_int_equal(window_store_write_block(fleet,
					     &(struct block_span){ s + 1 - WINDOW_INTERVAL_S,
						 WINDOW_INTERVAL_S, WINDOW_INTERVAL_S },
					     false, &stored_blocks),
			    1);
	}
	window_store_free(fleet);
}

/* `replicas` is the value of desired_replicas, or a whole package. */
static void
push_in(const char *scope, const char *replicas, bool is_staged)
{
	struct str archive = str_starts_with(str_from_c(replicas), STR("package")) ?
	    bundle_of_file("a.rego", replicas, json(m.f, "{}")) :
	    bundle_with(replicas, json(m.f, "{}"));
	char hex[SHA256_HEX_SIZE];

	sha256_hex(archive.p, archive.len, hex);
	assert_int_equal(apply_body(m.f, STATE_PUT_CHUNK,
			     json(m.f, "{\"sha256\":\"%s\",\"chunk\":0}", hex), archive)
			     ->code,
	    OK);
	does(m.f, STATE_PUSH_BUNDLE,
	    json(m.f,
		"{\"region\":\"%s\",\"sha256\":\"%s\",\"size\":%zu,"
		"\"activate\":true%s}",
		scope, hex, archive.len,
		is_staged ? arena_printf(m.f->arena, ",\"rules\":{%s}", rules) : ""));
}

static int
begin(void **state)
{
	int rv = member_open(state);

	has_no_time = false;
	rules = "";
	start_windows();
	put_target(m.f, WEB, 1, 40);
	backtester = backtester_start(&m.rt, &m.replica, m.windows);
	return rv;
}

/* Frees the backtester, which a controller keeps until it exits. */
static int
end(void **state)
{
	backtester_stop(backtester);
	mem_free(backtester);
	buf_fini(&stored_blocks);
	return member_close(state);
}

TEST_FIXTURE(begin, end);

static struct row_rollout
rollout(void)
{
	struct row_active row;

	row_active_read(row_of(m.f, STATE_TABLE_ACTIVE, "eu"), &row);
	return row.rollout;
}

/* Pushes a version and runs until its backtest has ended. */
static struct row_rollout
run_backtest(const char *replicas)
{
	push_in("eu", replicas, true);
	m.replica.revision = status_of(m.f).revision;
	for (int ms = 0; rollout().step == ROW_STEP_REPLAY && rollout().phase == ROW_IN_PROGRESS;
	    ms++) {
		assert_true(ms < WAIT_MS);
		fire_timer();
		run_jobs();
		log_apply_all();
		m.n_log = m.n_done = 0;
		usleep(1000);
	}
	return rollout();
}

static struct row_rollout
backtest_against(const char *now, const char *replicas)
{
	push_in("eu", now, false);
	return run_backtest(replicas);
}

static struct row_rollout
backtest(const char *replicas)
{
	return backtest_against("input.metrics.request_rate", replicas);
}

TEST(halving_version_is_stopped)
{
	struct row_rollout stopped;

	store_traffic(PAST_S);
	stopped = backtest("input.metrics.request_rate / 2");
	assert_int_equal(stopped.phase, ROW_STOPPED);
	assert_true(str_find(stopped.reason, STR(" replicas for "), 0) > 0);
	assert_in_range(stopped.comparison.seconds, PAST_S - 60, PAST_S);
	assert_int_equal(stopped.comparison.divergences.len, 1);
	assert_int_equal(active(), 1);
}

#define BUDGET(max) "package rules.a\nneeds[\"n\"] := 10\nbudget[\"b\"] := {\"max\": " max "}\n"

/* Each target alone fits into either budget. */
TEST(version_that_starves_a_member_of_a_budget_is_stopped)
{
	struct row_rollout stopped;

	put_target(m.f, WEB "-2", 1, 40);
	store_traffic(PAST_S);
	assert_int_equal(backtest_against(BUDGET("30"), BUDGET("20")).step, ROW_STEP_SHADOW);
	stopped = backtest_against(BUDGET("30"), BUDGET("10"));
	assert_int_equal(stopped.phase, ROW_STOPPED);
	assert_true(str_find(stopped.reason, STR(": 10 -> 5 replicas"), 0) > 0);
}

TEST(equivalent_version_advances_to_shadow)
{
	struct row_rollout going;
	struct row_rollout_step passed;

	store_traffic(PAST_S);
	going = backtest("input.metrics.request_rate + 0");
	assert_int_equal(going.phase, ROW_IN_PROGRESS);
	assert_int_equal(going.step, ROW_STEP_SHADOW);
	row_rollout_step_read(going.completed_steps.items[0], &passed);
	assert_true(passed.comparison.targets > 50);
	assert_int_equal(passed.comparison.differing, 0);
	assert_int_equal(passed.verdict, ROW_VERDICT_PASSED);
}

/* This happens when both versions are so slow that few ticks fit. */
TEST(failure_with_few_ticks_stops_the_rollout)
{
	struct row_rollout stopped;

	store_traffic(2 * WINDOW_INTERVAL_S);
	stopped = backtest("input.metrics.request_rate / 0");
	assert_int_equal(stopped.phase, ROW_STOPPED);
	assert_in_range(stopped.comparison.ticks, 1, ROLLOUT_TICKS_MIN - 1);
	assert_true(str_starts_with(stopped.reason, STR("it fails for ")));
}

TEST(success_with_few_ticks_advances)
{
	store_traffic(2 * WINDOW_INTERVAL_S);
	assert_int_equal(backtest("20").step, ROW_STEP_SHADOW);
}

TEST(running_out_of_time_advances)
{
	store_traffic(PAST_S);
	has_no_time = true;
	assert_int_equal(backtest("input.metrics.request_rate / 2").step, ROW_STEP_SHADOW);
}

TEST(broken_active_version_does_not_block)
{
	store_traffic(PAST_S);
	assert_int_equal(backtest_against("1 +", "1").step, ROW_STEP_SHADOW);
}

TEST(backtest_without_history_advances)
{
	assert_int_equal(backtest("1").step, ROW_STEP_SHADOW);
}

TEST(backtest_without_history_waits_if_it_is_the_only_step)
{
	rules = "\"shadow\":0,\"canary\":0";
	assert_int_equal(backtest("1").phase, ROW_WAITING);
	assert_int_equal(rollout().verdict, ROW_VERDICT_INCONCLUSIVE);
}

TEST(first_bundle_is_compared_with_the_outer_one)
{
	store_traffic(PAST_S);
	push_in("*", "input.metrics.request_rate", false);
	assert_int_equal(run_backtest("input.metrics.request_rate / 2").phase, ROW_STOPPED);
}

TEST(follower_runs_no_backtest)
{
	push_in("eu", "2", false);
	push_in("eu", "1", true);
	m.is_leader = false;
	fire_timer();
	assert_int_equal(m.n_jobs, 0);
}

TEST(large_evidence_is_shortened_to_fit_a_command)
{
	struct state_command commands[ROLLOUT_COMMANDS_MAX];
	struct rollout_judgment judgment = { .verdict = ROW_VERDICT_PENDING };
	struct arena *arena = arena_new();
	struct row_rollout_comparison stored;
	struct args_record_comparison args;
	struct value rows[10];

	for (size_t i = 0; i < ARRAY_LEN(rows); i++)
		rows[i] = value_string_c(arena_printf(arena, "%*s", STATE_ARGS_MAX / 10, ""));
	judgment.comparison = ROW_WRITE(arena, rollout_comparison, .seconds = value_int(7),
	    .outcomes = value_array(rows, ARRAY_LEN(rows)), .checkpoint = rows[0]);
	assert_int_equal(rollout_build_commands(REGION_SCOPE(STR("eu")),
			     &(struct row_rollout){ .known = true }, &judgment, arena, commands),
	    1);
	args_record_comparison_read(commands[0].args, &args);
	row_rollout_comparison_read(args.comparison, &stored);
	assert_int_equal(stored.seconds, 7);
	assert_int_equal(stored.outcomes.len, 5);
	assert_true(value_defined(stored.checkpoint));
	arena_free(arena);
}
