/* The backtest step of a rollout: replays recent history through the candidate
 * and the active version, using this member's metric blocks and decision
 * history.
 *
 * It runs in a low-priority sandbox process with a CPU limit. "*", the regions and
 * the namespaces have one such process each, so that no inner scope delays an
 * outer one. The scopes of one level take turns. A new leader starts over.
 *
 * A small scope is replayed completely at 10-second resolution; a larger one by
 * the minute, and sampled if necessary. */
#include "controller/rollout/backtest.h"

#include <sys/time.h>

#include "api/rollout_state.h"
#include "controller/replica/eval_inputs.h"
#include "controller/replica/history_writer.h"
#include "controller/rollout/driver.h"
#include "controller/windows/block_store.h"
#include "daemon/sandbox.h"
#include "decision/backtest/backtest.h"
#include "storage/state/rollout.h"

enum {
	REPLAY_POLL_MS = 1000,
	REPLAY_BUSY_POLL_MS = 50, /* while a backtest is under way, because others may wait */
	REPLAY_MS = 600000, /* wall-clock limit of the process */
	REPLAY_LAST_S = 120, /* the replay stops this long before that limit */
};

struct replay_budget {
	uint64_t decisions; /* per version */
	int history_s; /* CPU time for reading the history */
	int cpu_s; /* CPU time in total; the partial result then counts */
};

/* A namespace gets less, because many may be waiting for their turn. */
static const struct replay_budget budgets[SCOPE_LEVELS] = {
	[LEVEL_NAMESPACE] = { 200000, 5, 15 },
	[LEVEL_REGION] = { 2000000, 15, 60 },
	[LEVEL_GLOBAL] = { 2000000, 15, 60 },
};

/* The input of one backtest. */
struct backtest_job {
	struct arena *arena;
	struct row_rollout rollout;
	struct scope scope;
	const struct replay_budget *budget;
	struct catalog baseline, candidate;
	struct blob_set blobs; /* what both catalogs need */
	struct value targets, circuits; /* rows that take part */
	struct backtest_options options;
	struct history_reader *history; /* NULL if history is disabled */
	const struct block_store *blocks;
	struct row_rollout result; /* only `comparison`, `verdict` and `reason` */
};

struct lane { /* Runs the backtests of the scopes of one level. */
	struct backtester *backtester;
	enum scope_level level;
	uint64_t revision; /* at which the last search ran */
	int64_t next_search_ns; /* monotonic */
	bool busy; /* a worker owns the following fields */
	struct backtest_job *job; /* the current backtest, or NULL */
	struct sandbox sandbox; /* valid while `runs` is set */
	bool runs;
	uint32_t next_scope; /* index at which the next search starts */
	int tries; /* finished attempts; the maximum means done */
	size_t proposing; /* proposals in flight */
};

struct backtester {
	const struct runtime *rt;
	struct replica *replica;
	const struct windows *windows;
	struct net_timer *timer;
	struct lane lanes[SCOPE_LEVELS];
};

static void
job_free(struct backtest_job *job)
{
	if (job == NULL)
		return;
	history_reader_free(job->history);
	blob_set_fini(&job->blobs);
	arena_free(job->arena);
	mem_free(job);
}

/* In the sandbox */

static const struct replay_budget *process_budget; /* A process runs only one backtest. */

static bool
has_time(int64_t cpu_s)
{
	return clock_process_ns() < cpu_s * NS_PER_S;
}

/* Returns true while time is left. It is checked per decision, because one can
 * take a second. On a busy host the wall-clock limit can come before the CPU
 * limit. */
static bool
should_continue(void)
{
	struct itimerval life;

	return has_time(process_budget->cpu_s) &&
	    (getitimer(ITIMER_REAL, &life) != 0 || life.it_value.tv_sec >= REPLAY_LAST_S);
}

/* Loads the initial state and the later checkpoints from the history. */
static void
load_history(const struct backtest_job *job, struct backtest *candidate)
{
	int64_t from_ns = job->options.from_s * NS_PER_S;
	struct history_record record;

	while (job->history != NULL && has_time(job->budget->history_s) &&
	    history_next(job->history, &record)) {
		bool decision = record.kind == HISTORY_DECISION;
		struct value body = VALUE_UNDEF;
		struct arena *arena;
		struct row_history_entry entry;

		if (decision && !scope_contains(job->scope, scope_parse(record.key)))
			continue;
		if (decision && record.time_ns > from_ns &&
		    !backtest_lacks_decision(candidate, record.key))
			continue;
		arena = arena_new();
		(void)value_from_msgpack(arena, record.body, &msgpack_limits_default, &body, NULL);
		row_history_entry_read(body, &entry);
		(void)backtest_add_history(candidate,
		    decision ? entry.decision : ROW_WRITE(arena, history_entry, .checkpoint = body),
		    NULL);
		arena_free(arena);
	}
}

static void
replay_metrics(const struct backtest_job *job, struct backtest *candidate)
{
	int64_t from_s = job->options.from_s - BACKTEST_WARMUP_S;
	struct buf records = { 0 };
	uint64_t position = 0;
	enum err e;

	do {
		buf_clear(&records);
		position = block_store_read(job->blocks, job->options.period_s, from_s, position,
		    &records);
		e = backtest_add_metrics(candidate, buf_str(&records), NULL);
	} while (e == OK && position != 0 && should_continue());
	backtest_end(candidate);
	buf_fini(&records);
}

/* Returns why the scope's own bundle in `catalog` cannot be loaded, or NULL. */
static const char *
load_error(struct backtest_job *job, const struct catalog *catalog)
{
	struct policy_cache *cache = policy_cache_new();
	struct policy *policy = policy_cache_get(cache, catalog, job->scope,
	    blob_set_reader(&job->blobs));
	const struct policy_layer *layer = policy_layer(policy, scope_level(job->scope));
	const char *error = layer == NULL || layer->error == NULL ?
	    NULL :
	    arena_strndup(job->arena, layer->error, strcspn(layer->error, "\n"));

	policy_free(policy);
	policy_cache_free(cache);
	return error;
}

static enum err
run_backtest(struct backtest_job *job, struct backtest_verdict *ret)
{
	const char *error = load_error(job, &job->candidate);
	struct backtest *backtest;
	enum err e;

	if (error != NULL) {
		*ret = (struct backtest_verdict){ .verdict = ROW_VERDICT_FAILED,
			.reason = arena_printf(job->arena, "it does not compile: %s", error) };
		return OK;
	}
	if (load_error(job, &job->baseline) != NULL) {
		*ret = (struct backtest_verdict){ .verdict = ROW_VERDICT_INCONCLUSIVE,
			.reason = "the active version does not compile" };
		return OK;
	}
	e = backtest_new(&job->options, job->targets, &backtest, NULL);
	if (e == OK)
		e = backtest_add_circuits(backtest, job->circuits, NULL);
	if (e != OK)
		return e;
	load_history(job, backtest);
	backtest_begin_layers(backtest,
	    &(struct backtest_layers){ .scope = job->scope,
		.baseline = &job->baseline,
		.candidate = &job->candidate,
		.reader = blob_set_reader(&job->blobs) });
	replay_metrics(job, backtest);
	backtest_judge(backtest, &job->rollout, job->arena, ret);
	return OK;
}

/* Runs the backtest and writes its result as JSON. */
static void
sandbox_main(void *data, struct buf *out)
{
	struct backtest_job *job = data;
	struct arena *arena = job->arena;
	struct backtest_verdict result;

	process_budget = job->budget;
	if (run_backtest(job, &result) != OK)
		return;
	value_to_json(ROW_WRITE(arena, rollout,
			  .comparison = policy_comparison_value(arena, &result.comparison),
			  .verdict = row_enum_value(ROW_ENUM_verdict, (int)result.verdict),
			  .reason = wire_text_c(result.reason)),
	    JSON_COMPACT, out);
}

/* Preparation, on a worker */

/* Returns `n` evenly spaced rows (systematic sampling). */
static struct value
sample_rows(struct arena *arena, struct value rows, uint64_t n)
{
	struct value *sample;

	if (rows.len <= n)
		return rows;
	sample = arena_array(arena, n, sizeof(*sample));
	for (uint64_t i = 0; i < n; i++)
		sample[i] = rows.items[i * rows.len / n];
	return value_array(sample, n);
}

static void
choose_resolution(struct backtest_job *job, int64_t now_s)
{
	uint64_t length_s = job->rollout.rules.replay_s;
	uint64_t tens = length_s / WINDOW_INTERVAL_S + 1;
	uint64_t minutes = length_s / BLOCK_MINUTE_S + 1;
	uint64_t n = job->targets.len + (uint64_t)job->circuits.len;
	uint64_t max = MIN(job->budget->decisions / minutes + 1, (uint64_t)BACKTEST_TARGETS_MAX);

	job->options = (struct backtest_options){ .from_s = now_s - (int64_t)length_s,
		.to_s = now_s,
		.period_s = WINDOW_INTERVAL_S,
		.rules = job->rollout.rules,
		.should_continue = should_continue };
	if (length_s <= BLOCK_FINE_RETENTION_S && n <= BACKTEST_TARGETS_MAX &&
	    n * tens <= job->budget->decisions)
		return;
	job->options.period_s = BLOCK_MINUTE_S;
	job->options.sampled = n > max;
	/* Each kind gets half of the sample, and what the other does not need. */
	job->circuits = sample_rows(job->arena, job->circuits,
	    max - MIN((uint64_t)job->targets.len, max / 2));
	job->targets = sample_rows(job->arena, job->targets, max - job->circuits.len);
}

static void
set_result(struct backtest_job *job, enum row_verdict verdict, const char *reason)
{
	job->result.verdict = verdict;
	job->result.reason = str_from_c(reason);
}

/* Reads both versions, with the other layers and the current documents. */
static enum err
read_catalogs(struct backtest_job *job, struct state_view *view, const struct row_active *active,
    struct diag *diag)
{
	enum err e = state_catalog(view, job->scope, job->arena, &job->baseline, diag);

	if (e != OK)
		return e;
	job->candidate = catalog_copy(job->arena, &job->baseline);
	catalog_set_bundle(job->arena, &job->candidate,
	    rollout_other_bundle(view, active, job->arena));
	e = blob_set_fill(&job->blobs, &job->baseline, job->scope, stored_blob_reader(view), diag);
	return e != OK ?
	    e :
	    blob_set_fill(&job->blobs, &job->candidate, job->scope, stored_blob_reader(view), diag);
}

struct row_list {
	struct arena *arena;
	VEC(struct value) rows;
};

static void
add_row(void *data, struct value row, struct arena *scratch)
{
	struct row_list *list = data;

	UNUSED(scratch);
	avec_push(list->arena, &list->rows, value_copy(list->arena, row));
}

/* Returns the region as queries name it, for which "" means all. */
static struct str
queried_region(struct scope scope)
{
	return scope_level(scope) == LEVEL_GLOBAL ? STR("") : scope.region;
}

static enum err
read_objects(const struct backtest_job *job, struct state_view *view, enum state_table table,
    struct value *ret, struct diag *diag)
{
	const struct state_list_query query = { .region = queried_region(job->scope),
		.space = job->scope.namespace };
	struct row_list list = { .arena = job->arena };
	enum err e = table_scan_part(view, table, query, NULL, add_row, &list, diag);

	if (e == OK)
		*ret = value_array(list.rows.items, list.rows.n);
	return e;
}

static enum err
read_scope(struct backtest_job *job, const struct backtester *backtester, struct state_view *view,
    const struct row_active *active, struct diag *diag)
{
	int64_t now_s = clock_wall_ns() / NS_PER_S;
	enum err e;

	job->scope = SCOPE_OF(*active);
	job->budget = &budgets[scope_level(job->scope)];
	job->rollout = active->rollout;
	state_view_ignore_stops(view);
	e = read_catalogs(job, view, active, diag);
	if (e == OK)
		e = read_objects(job, view, STATE_TABLE_TARGET, &job->targets, diag);
	if (e == OK)
		e = read_objects(job, view, STATE_TABLE_CIRCUIT, &job->circuits, diag);
	if (e != OK)
		return e;
	choose_resolution(job, now_s);
	job->blocks = windows_blocks(backtester->windows);
	if (replica_history(backtester->replica) != NULL)
		job->history =
		    history_read(history_writer_store(replica_history(backtester->replica)),
			&(struct history_query){ .region = queried_region(job->scope),
			    .kinds = 1u << HISTORY_DECISION | 1u << HISTORY_CHECKPOINT,
			    .from_ns = (job->options.from_s - BACKTEST_WARMUP_S) * NS_PER_S });
	return OK;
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
find_rollout(struct lane *lane)
{
	const struct state_list_query query = { .with_namespaces = lane->level == LEVEL_NAMESPACE };
	struct backtest_job *job = mem_zalloc(sizeof(*job));
	struct value rows = VALUE_UNDEF;
	struct state_view *view;
	struct diag diag = { 0 };
	uint32_t first = lane->next_scope;
	bool found = false;
	enum err e = replica_open_view(lane->backtester->replica, &view, &diag);

	job->blobs.arena = job->arena = arena_new();
	if (e == OK) {
		e = state_list(view, STATE_TABLE_ACTIVE, &query, job->arena, &rows, &diag);
		for (uint32_t i = 0; e == OK && !found && i < rows.len; i++) {
			struct row_active active;

			row_active_read(rows.items[(first + i) % rows.len], &active);
			lane->next_scope = (first + i + 1) % rows.len;
			found = scope_level(SCOPE_OF(active)) == lane->level &&
			    needs_backtest(view, &active, job->arena);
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
		reason = rollout_check_signature(view, job->scope, job->rollout.sha256, job->arena);
		state_view_close(view);
	}
	if (reason != NULL)
		set_result(job, ROW_VERDICT_FAILED, reason);
}

static void
start_sandbox(void *data)
{
	struct lane *lane = data;
	const struct replay_budget *budget = &budgets[lane->level];
	const struct sandbox_limits limits = { .wall_ms = REPLAY_MS,
		.cpu_s = (unsigned)(budget->cpu_s + budget->history_s),
		.nice = SANDBOX_NICE_BACKGROUND };
	const struct backtest_job *job;
	struct diag diag = { 0 };

	if (lane->job == NULL)
		find_rollout(lane);
	job = lane->job;
	if (job == NULL)
		return;
	log_info("starting backtest: scope=" SCOPE_FMT " version=%llu span_s=%llu",
	    SCOPE_ARG(job->scope), (unsigned long long)job->rollout.version,
	    (unsigned long long)job->rollout.rules.replay_s);
	lane->runs = sandbox_fork(&lane->sandbox, sandbox_main, lane->job, &limits, &diag) == OK;
	if (!lane->runs)
		log_warn("cannot start backtest, will retry: error=%s", diag.text);
}

/* Collects the result of a process that has output or has exited. */
static void
collect_result(void *data)
{
	struct lane *lane = data;
	struct backtest_job *job = lane->job;
	struct value value = VALUE_UNDEF;
	struct buf output = { 0 };
	enum sandbox_result end = sandbox_wait(&lane->sandbox, &output);

	lane->runs = false;
	lane->tries = end == SANDBOX_DEADLOCKED ? lane->tries + 1 : SANDBOX_ATTEMPTS;
	if (end == SANDBOX_DONE)
		(void)value_from_json(job->arena, buf_str(&output), &json_limits_default, &value,
		    NULL);
	row_rollout_read(value, &job->result);
	if (!job->result.known)
		set_result(job, ROW_VERDICT_FAILED,
		    "the backtest exceeded its time or memory limit");
	check_signature(lane->backtester->replica, job);
	buf_fini(&output);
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
		.reason = arena_printf(job->arena, STR_FMT, STR_ARG(job->result.reason)),
		.comparison = policy_comparison_value(job->arena, &job->result.comparison) };
	struct state_command commands[ROLLOUT_COMMANDS_MAX];
	size_t n = rollout_build_commands(job->scope, &job->rollout, &judgment, job->arena,
	    commands);

	for (size_t i = 0; i < n; i++) {
		commands[i].principal = runtime_principal(lane->backtester->rt, job->arena);
		lane->proposing += replica_submit(lane->backtester->replica, &commands[i],
				       on_proposal_done, lane, NULL) == OK;
	}
}

static void
on_job_done(void *data)
{
	struct lane *lane = data;

	lane->busy = false;
	if (lane->tries < SANDBOX_ATTEMPTS)
		return; /* still running, or to be retried */
	if (cluster_is_leader(replica_cluster(lane->backtester->replica)))
		propose(lane);
	job_free(lane->job);
	lane->job = NULL;
	lane->revision = 0;
	lane->next_search_ns = 0;
	lane->tries = 0;
}

/* Returns true if the lane should start a process, or look for a rollout that needs one. */
static bool
is_start_due(const struct lane *lane)
{
	const struct replica *replica = lane->backtester->replica;

	return cluster_is_leader(replica_cluster(replica)) &&
	    clock_mono_ns() >= lane->next_search_ns &&
	    (lane->job != NULL || lane->revision != replica_revision(replica));
}

/* Starts the lane's next work. Returns true if it has a backtest under way. */
static bool
poll_lane(struct lane *lane)
{
	const struct backtester *backtester = lane->backtester;
	bool follows_backtest = lane->next_search_ns == 0;
	net_fn *work = NULL;

	if (lane->busy || lane->proposing != 0)
		return true;
	if (lane->runs) {
		if (sandbox_is_running(&lane->sandbox))
			return true;
		work = collect_result;
	} else if (is_start_due(lane)) {
		lane->revision = replica_revision(backtester->replica);
		lane->next_search_ns = clock_mono_ns() + REPLAY_POLL_MS / 2 * NS_PER_MS;
		work = start_sandbox;
	}
	lane->busy = work != NULL &&
	    net_pool_submit(backtester->rt->background_pool, work, on_job_done, lane) == OK;
	return lane->busy && (follows_backtest || work == collect_result);
}

static void
on_timer(void *data)
{
	struct backtester *backtester = data;
	bool is_under_way = false;

	if (backtester->rt->stopping)
		return;
	for (int level = LEVEL_GLOBAL; level >= LEVEL_NAMESPACE; level--)
		is_under_way |= poll_lane(&backtester->lanes[level]);
	if (is_under_way)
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
	net_timer_free(backtester->timer);
	backtester->timer = NULL;
}
