/* The backtest step of a rollout: replays recent history through the candidate
 * and the active version, using this member's metric blocks and decision
 * history.
 *
 * It runs in the replay process, with a low priority and a CPU limit. "*", the regions and
 * the namespaces have one such process each, so that no inner scope delays an
 * outer one. The scopes of one level take turns. A new leader starts over.
 *
 * A small scope is replayed completely at 10-second resolution; a larger one by
 * the minute, and sampled if necessary. */
#include "controller/rollout/backtest.h"

#include "api/rollout_state.h"
#include "controller/replay/feed.h"
#include "controller/rollout/driver.h"
#include "storage/state/rollout.h"

enum {
	REPLAY_POLL_MS = 1000,
	REPLAY_BUSY_POLL_MS = 50, /* after a backtest, because others may wait */
	REPLAY_MS = 600000, /* wall-clock limit of the process */
	REPLAY_LAST_S = 120, /* the replay stops this long before that limit */
};

struct replay_budget {
	uint64_t decisions; /* per version */
	int history_s; /* CPU time for reading the history */
	int cpu_s; /* CPU time of the process; the partial result then counts */
};

/* A namespace gets less, because many may be waiting for their turn. */
static const struct replay_budget budgets[SCOPE_LEVELS] = {
	[LEVEL_NAMESPACE] = { 200000, 5, 15 },
	[LEVEL_REGION] = { 2000000, 15, 60 },
	[LEVEL_GLOBAL] = { 2000000, 15, 60 },
};

struct backtest_job {
	struct backtest_input input;
	struct row_rollout rollout;
	struct row_rollout result; /* only `comparison`, `verdict` and `reason` */
};

struct lane { /* Runs the backtests of the scopes of one level. */
	struct backtester *backtester;
	enum scope_level level;
	uint64_t revision; /* at which the last search ran */
	int64_t next_search_ns; /* monotonic */
	bool busy; /* a worker owns the following fields */
	struct backtest_job *job; /* the current backtest, or NULL */
	bool must_retry; /* the process could not be started */
	uint32_t next_scope; /* index at which the next search starts */
	size_t proposing; /* proposals in flight */
};

struct backtester {
	const struct runtime *rt;
	struct replica *replica;
	const struct windows *windows;
	struct net_timer *timer;
	struct net_pool
	    *pool; /* a thread for each lane, which feeds its process; NULL until needed */
	atomic_bool is_stopped;
	struct lane lanes[SCOPE_LEVELS];
};

static void
job_free(struct backtest_job *job)
{
	if (job == NULL)
		return;
	backtest_input_fini(&job->input);
	mem_free(job);
}

/* Preparation, on a worker */

/* Keeps `n` evenly spaced rows (systematic sampling). */
static void
sample_rows(row_list *rows, uint64_t n)
{
	for (uint64_t i = 0; rows->n > n && i < n; i++)
		rows->items[i] = rows->items[i * rows->n / n];
	rows->n = MIN(rows->n, n);
}

static void
choose_resolution(struct backtest_job *job, int64_t now_s)
{
	struct backtest_input *input = &job->input;
	uint64_t decisions = budgets[scope_level(input->scope)].decisions;
	uint64_t length_s = job->rollout.rules.replay_s;
	uint64_t tens = length_s / WINDOW_INTERVAL_S + 1;
	uint64_t minutes = length_s / BLOCK_MINUTE_S + 1;
	uint64_t n = input->targets.n + input->circuits.n;
	uint64_t max = MIN(decisions / minutes + 1, (uint64_t)BACKTEST_TARGETS_MAX);

	input->options = (struct backtest_options){ .from_s = now_s - (int64_t)length_s,
		.to_s = now_s,
		.period_s = WINDOW_INTERVAL_S,
		.divides_budgets = true };
	if (length_s <= BLOCK_FINE_RETENTION_S && n <= BACKTEST_TARGETS_MAX &&
	    n * tens <= decisions)
		return;
	input->options.period_s = BLOCK_MINUTE_S;
	input->options.sampled = n > max;
	/* Each kind gets half of the sample, and what the other does not need. */
	sample_rows(&input->circuits, max - MIN((uint64_t)input->targets.n, max / 2));
	sample_rows(&input->targets, max - input->circuits.n);
}

static void
set_result(struct backtest_job *job, enum row_verdict verdict, const char *reason)
{
	job->result.verdict = verdict;
	job->result.reason = str_from_c(reason);
}

static row_list *
select_object(void *data, struct backtest_input *input, enum state_table table, struct str key)
{
	UNUSED(data);
	UNUSED(key);
	return table == STATE_TABLE_TARGET ? &input->targets : &input->circuits;
}

/* Reads both versions, with the other layers, the current documents and the objects. */
static enum err
read_scope(struct backtest_job *job, const struct backtester *backtester, struct state_view *view,
    const struct row_active *active, struct diag *diag)
{
	struct backtest_input *input = &job->input;
	enum err e;

	job->rollout = active->rollout;
	input->scope = SCOPE_OF(*active);
	input->rollout = active->rollout.raw;
	input->has_circuits = true;
	input->history = replica_history(backtester->replica);
	input->history_cpu_s = budgets[scope_level(input->scope)].history_s;
	input->blocks = windows_blocks(backtester->windows);
	e = state_catalog(view, input->scope, input->arena, &input->baseline, diag);
	if (e != OK)
		return e;
	input->candidate = catalog_copy(input->arena, &input->baseline);
	catalog_set_bundle(input->arena, &input->candidate,
	    rollout_other_bundle(view, active, input->arena));
	e = backtest_input_read_blobs(input, view, input->scope, diag);
	if (e == OK)
		e = backtest_input_read_objects(input, view, input->scope, select_object, NULL,
		    diag);
	if (e == OK)
		choose_resolution(job, clock_wall_ns() / NS_PER_S);
	return e;
}

static bool
needs_backtest(struct state_view *view, const struct row_active *active, struct arena *arena)
{
	struct row_rollout rollout;

	if (!active->rollout.known || active->rollout.step != ROW_STEP_REPLAY)
		return false;
	rollout = state_rollout_for_reader(view, active, arena);
	return rollout_state_get(&rollout) == ROLLOUT_STATE_RUNNING;
}

static void
find_rollout(void *data)
{
	struct lane *lane = data;
	const struct state_list_query query = { .with_namespaces = lane->level == LEVEL_NAMESPACE };
	struct backtest_job *job = mem_zalloc(sizeof(*job));
	struct value rows = VALUE_UNDEF;
	struct state_view *view;
	struct diag diag = { 0 };
	uint32_t first = lane->next_scope;
	bool found = false;
	enum err e = replica_open_view(lane->backtester->replica, &view, &diag);

	backtest_input_init(&job->input);
	if (e == OK) {
		e = state_list(view, STATE_TABLE_ACTIVE, &query, job->input.arena, &rows, &diag);
		for (uint32_t i = 0; e == OK && !found && i < rows.len; i++) {
			struct row_active active;

			row_active_read(rows.items[(first + i) % rows.len], &active);
			lane->next_scope = (first + i + 1) % rows.len;
			found = scope_level(SCOPE_OF(active)) == lane->level &&
			    needs_backtest(view, &active, job->input.arena);
			if (found)
				e = read_scope(job, lane->backtester, view, &active, &diag);
		}
		state_view_close(view);
	}
	if (e != OK)
		log_warn("cannot start backtest, will retry: error=%s", diag.text);
	if (e == OK && found)
		lane->job = job;
	else
		job_free(job);
}

static void
check_signature(const struct replica *replica, struct backtest_job *job)
{
	const char *reason = "cannot read the signing keys";
	struct state_view *view;

	if (replica_open_view(replica, &view, NULL) == OK) {
		reason = rollout_check_signature(view, job->input.scope, job->rollout.sha256,
		    job->input.arena);
		state_view_close(view);
	}
	if (reason != NULL)
		set_result(job, ROW_VERDICT_FAILED, reason);
}

/* Runs the lane's backtest to its end, on the lane's own thread. */
static void
run_backtest(void *data)
{
	struct lane *lane = data;
	struct backtest_job *job = lane->job;
	const struct replay_budget *budget = &budgets[lane->level];
	/* On a busy host, the wall-clock limit can come before the CPU limit. */
	const struct replay_limits limits = { .work_ms = REPLAY_MS - REPLAY_LAST_S * 1000,
		.work_cpu_s = (unsigned)budget->cpu_s,
		.sandbox = { .wall_ms = REPLAY_MS,
		    .cpu_s = (unsigned)(budget->cpu_s + budget->history_s),
		    .nice = SANDBOX_NICE_BACKGROUND,
		    .cancel = &lane->backtester->is_stopped } };
	struct value value = VALUE_UNDEF;
	struct diag diag = { 0 };
	struct str output;
	enum err e;

	log_info("starting backtest: scope=" SCOPE_FMT " version=%llu span_s=%llu",
	    SCOPE_ARG(job->input.scope), (unsigned long long)job->rollout.version,
	    (unsigned long long)job->rollout.rules.replay_s);
	e = backtest_run(&job->input, &limits, job->input.arena, &output, &diag);
	lane->must_retry = e != OK && e != ERR_LIMIT && e != ERR_INVAL;
	if (lane->must_retry) {
		log_warn("cannot start backtest, will retry: error=%s", diag.text);
		return;
	}
	if (e == OK)
		(void)value_from_msgpack(job->input.arena, output, &msgpack_limits_default, &value,
		    NULL);
	row_rollout_read(value, &job->result);
	if (!job->result.known)
		set_result(job, ROW_VERDICT_FAILED,
		    "the backtest exceeded its time or memory limit");
	if (!atomic_load(&lane->backtester->is_stopped))
		check_signature(lane->backtester->replica, job);
}

/* On the event loop */

static void
on_proposal_done(enum err e, const struct state_result *result, void *data)
{
	struct lane *lane = data;

	if (e != OK || result->code != OK)
		log_info("cannot record backtest result: error=%s",
		    e != OK ? err_text(e) : result->text);
	lane->proposing--;
}

static void
propose(struct lane *lane)
{
	struct backtest_job *job = lane->job;
	const struct rollout_judgment judgment = { .verdict = job->result.verdict,
		.reason = arena_printf(job->input.arena, STR_FMT, STR_ARG(job->result.reason)),
		.comparison = policy_comparison_value(job->input.arena, &job->result.comparison) };
	struct state_command commands[ROLLOUT_COMMANDS_MAX];
	size_t n = rollout_build_commands(job->input.scope, &job->rollout, &judgment,
	    job->input.arena, commands);

	for (size_t i = 0; i < n; i++) {
		commands[i].principal = runtime_principal(lane->backtester->rt, job->input.arena);
		lane->proposing += replica_submit(lane->backtester->replica, &commands[i],
				       on_proposal_done, lane, NULL) == OK;
	}
}

static void
end_job(struct lane *lane)
{
	job_free(lane->job);
	lane->job = NULL;
	lane->revision = 0;
}

static void
on_backtest_done(void *data)
{
	struct lane *lane = data;
	struct backtester *backtester = lane->backtester;
	bool has_result = !lane->must_retry && !atomic_load(&backtester->is_stopped);

	lane->busy = false;
	if (has_result && cluster_is_leader(replica_cluster(backtester->replica)))
		propose(lane);
	end_job(lane);
	if (!has_result)
		return;
	lane->next_search_ns = 0;
	net_timer_start(backtester->timer, REPLAY_BUSY_POLL_MS, REPLAY_POLL_MS);
}

static void
on_search_done(void *data)
{
	struct lane *lane = data;
	struct backtester *backtester = lane->backtester;

	lane->busy = false;
	if (lane->job == NULL)
		return;
	if (backtester->pool == NULL)
		backtester->pool = net_pool_new(backtester->rt->loop, SCOPE_LEVELS, SCOPE_LEVELS);
	lane->busy = !atomic_load(&backtester->is_stopped) &&
	    net_pool_submit(backtester->pool, run_backtest, on_backtest_done, lane) == OK;
	if (!lane->busy)
		end_job(lane);
}

/* Starts a search for a rollout that needs a backtest, if one is due. Returns true if the lane
 * waits for the commit of a result. */
static bool
poll_lane(struct lane *lane)
{
	const struct backtester *backtester = lane->backtester;
	const struct replica *replica = backtester->replica;

	if (lane->busy || lane->proposing != 0)
		return lane->proposing != 0;
	if (!cluster_is_leader(replica_cluster(replica)) ||
	    clock_mono_ns() < lane->next_search_ns || lane->revision == replica_revision(replica))
		return false;
	lane->revision = replica_revision(replica);
	lane->next_search_ns = clock_mono_ns() + REPLAY_POLL_MS / 2 * NS_PER_MS;
	lane->busy = net_pool_submit(backtester->rt->background_pool, find_rollout, on_search_done,
			 lane) == OK;
	return false;
}

static void
on_timer(void *data)
{
	struct backtester *backtester = data;
	bool is_committing = false;

	if (backtester->rt->stopping)
		return;
	for (int level = LEVEL_GLOBAL; level >= LEVEL_NAMESPACE; level--)
		is_committing |= poll_lane(&backtester->lanes[level]);
	if (is_committing)
		net_timer_start(backtester->timer, REPLAY_BUSY_POLL_MS, REPLAY_POLL_MS);
}

struct backtester *
backtester_start(const struct runtime *rt, struct replica *replica, const struct windows *windows)
{
	struct backtester *backtester = mem_zalloc(sizeof(*backtester));

	backtester->rt = rt;
	backtester->replica = replica;
	backtester->windows = windows;
	for (enum scope_level level = 0; (int)level < SCOPE_LEVELS; level++)
		backtester->lanes[level] = (struct lane){ .backtester = backtester,
			.level = level };
	backtester->timer = net_timer_new(rt->loop, on_timer, backtester);
	net_timer_start(backtester->timer, REPLAY_POLL_MS, REPLAY_POLL_MS);
	return backtester;
}

void
backtester_stop(struct backtester *backtester)
{
	atomic_store(&backtester->is_stopped, true);
	net_timer_free(backtester->timer);
	backtester->timer = NULL;
}
