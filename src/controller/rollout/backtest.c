/* The backtest step of a rollout: replays recent history through the candidate
 * and the active version, using this member's metric blocks and decision
 * history.
 *
 * It runs in a low-priority sandbox process with a CPU limit, for one region at
 * a time, in turns. A new leader starts over.
 *
 * A small region is replayed completely at 10-second resolution; a larger one by
 * the minute, and sampled if necessary. */
#include "controller/rollout/backtest.h"

#include <sys/time.h>

#include "controller/replica/eval_inputs.h"
#include "controller/replica/history_writer.h"
#include "controller/rollout/driver.h"
#include "controller/windows/block_store.h"
#include "daemon/sandbox.h"
#include "decision/backtest/backtest.h"

enum {
	REPLAY_POLL_MS = 1000,
	REPLAY_DECISIONS_MAX = 2000000, /* per version */
	REPLAY_HISTORY_S = 15, /* CPU time for reading the history */
	REPLAY_CPU_S = 60, /* CPU time in total; the partial result then counts */
	REPLAY_MS = 600000, /* wall-clock limit of the process */
	REPLAY_LAST_S = 120, /* the replay stops this long before that limit */
};

/* The input of one backtest. */
struct backtest_job {
	struct arena *arena;
	struct row_rollout rollout;
	struct str region;
	struct policy *current, *candidate;
	struct value targets, circuits; /* rows that take part */
	struct backtest_options options;
	struct history_reader *history; /* NULL if history is disabled */
	const struct block_store *blocks;
	struct row_rollout result; /* only `comparison`, `verdict` and `reason` */
};

struct backtester {
	const struct runtime *rt;
	struct replica *replica;
	const struct windows *windows;
	struct net_timer *timer;
	uint64_t revision; /* at which the last search ran */
	bool busy; /* a worker owns the following fields */
	struct backtest_job *job; /* the current backtest, or NULL */
	struct sandbox sandbox; /* valid while `runs` is set */
	bool runs;
	uint32_t next_region; /* index at which the next search starts */
	int tries; /* finished attempts; the maximum means done */
	size_t proposing; /* proposals in flight */
};

static void
job_free(struct backtest_job *job)
{
	if (job == NULL)
		return;
	history_reader_free(job->history);
	policy_free(job->current);
	policy_free(job->candidate);
	arena_free(job->arena);
	mem_free(job);
}

/* In the sandbox */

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

	return has_time(REPLAY_CPU_S) &&
	    (getitimer(ITIMER_REAL, &life) != 0 || life.it_value.tv_sec >= REPLAY_LAST_S);
}

/* Loads the initial state and the later checkpoints from the history. */
static void
load_history(const struct backtest_job *job, struct backtest *candidate)
{
	int64_t from_ns = job->options.from_s * NS_PER_S;
	struct history_record record;

	while (job->history != NULL && has_time(REPLAY_HISTORY_S) &&
	    history_next(job->history, &record)) {
		bool decision = record.kind == HISTORY_DECISION;
		struct value body = VALUE_UNDEF;
		struct arena *arena;
		struct row_history_entry entry;

		if (decision && record.time_ns > from_ns &&
		    !backtest_lacks_decision(candidate, record.key))
			continue;
		arena = arena_new();
		IGNORE_RESULT(value_from_msgpack(arena, record.body, &msgpack_limits_default, &body,
		    NULL));
		row_history_entry_read(body, &entry);
		IGNORE_RESULT(backtest_add_history(candidate,
		    decision ? entry.decision : ROW_WRITE(arena, history_entry, .checkpoint = body),
		    NULL));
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

/* Runs the backtest and writes its result as JSON. */
static void
sandbox_main(void *data, struct buf *out)
{
	const struct backtest_job *job = data;
	struct arena *arena = job->arena;
	struct backtest *candidate;
	struct backtest_verdict result;

	if (backtest_new(&job->options, job->targets, &candidate, NULL) != OK ||
	    backtest_add_circuits(candidate, job->circuits, NULL) != OK)
		return;
	load_history(job, candidate);
	backtest_begin(candidate, job->current, job->candidate);
	replay_metrics(job, candidate);
	backtest_judge(candidate, &job->rollout, arena, &result);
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
	uint64_t max = MIN(REPLAY_DECISIONS_MAX / minutes + 1, (uint64_t)BACKTEST_TARGETS_MAX);

	job->options = (struct backtest_options){ .from_s = now_s - (int64_t)length_s,
		.to_s = now_s,
		.period_s = WINDOW_INTERVAL_S,
		.rules = job->rollout.rules,
		.should_continue = should_continue };
	if (length_s <= BLOCK_FINE_RETENTION_S && n <= BACKTEST_TARGETS_MAX &&
	    n * tens <= REPLAY_DECISIONS_MAX)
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

/* Compiles both versions with the current documents. */
static enum err
read_policies(struct backtest_job *job, struct state_view *view, const struct row_active *active,
    struct diag *diag)
{
	const struct row_active candidate_row = { .sha256 = job->rollout.sha256,
		.size = job->rollout.size };
	struct arena *arena = arena_new();
	struct rego_errors errors = { .arena = arena };
	struct value external = VALUE_UNDEF;
	char digest[SHA256_HEX_SIZE];
	enum err e = state_external(view, job->region, arena, &external, digest, diag);

	if (e == OK &&
	    compile_active_bundle(view, active, external, &job->current, &errors, diag) != OK)
		set_result(job, ROW_VERDICT_INCONCLUSIVE, "the active version does not compile");
	errors.list.n = 0;
	if (e == OK &&
	    compile_active_bundle(view, &candidate_row, external, &job->candidate, &errors, diag) !=
		OK)
		set_result(job, ROW_VERDICT_FAILED,
		    arena_printf(job->arena, "it does not compile: %s",
			errors.list.n != 0 ? errors.list.items[0].text : diag->text));
	arena_free(arena);
	return e;
}

static enum err
read_region(struct backtest_job *job, struct backtester *backtester, struct state_view *view,
    const struct row_active *active, struct diag *diag)
{
	struct arena *arena = job->arena;
	int64_t now_s = clock_wall_ns() / NS_PER_S;
	enum err e;

	job->region = active->region;
	job->rollout = active->rollout;
	state_view_ignore_stops(view);
	e = read_policies(job, view, active, diag);
	if (e == OK)
		e = table_read_all(view, STATE_TABLE_TARGET, job->region, arena, &job->targets,
		    diag);
	if (e == OK)
		e = table_read_all(view, STATE_TABLE_CIRCUIT, job->region, arena, &job->circuits,
		    diag);
	if (e != OK)
		return e;
	choose_resolution(job, now_s);
	job->blocks = windows_blocks(backtester->windows);
	if (replica_history(backtester->replica) != NULL)
		job->history =
		    history_read(history_writer_store(replica_history(backtester->replica)),
			&(struct history_query){ .region = job->region,
			    .kinds = 1u << HISTORY_DECISION | 1u << HISTORY_CHECKPOINT,
			    .from_ns = (job->options.from_s - BACKTEST_WARMUP_S) * NS_PER_S });
	return OK;
}

static void
find_rollout(struct backtester *backtester)
{
	const struct state_list_query all = { .limit = 0 };
	struct backtest_job *job = mem_zalloc(sizeof(*job));
	struct value rows = VALUE_UNDEF;
	struct state_view *view;
	struct diag diag = { 0 };
	uint32_t first = backtester->next_region;
	bool found = false;
	enum err e = replica_open_view(backtester->replica, &view, &diag);

	job->arena = arena_new();
	if (e == OK) {
		e = state_list(view, STATE_TABLE_ACTIVE, &all, job->arena, &rows, &diag);
		for (uint32_t i = 0; e == OK && !found && i < rows.len; i++) {
			struct row_active active;

			row_active_read(rows.items[(first + i) % rows.len], &active);
			backtester->next_region = (first + i + 1) % rows.len;
			found = active.rollout.known && active.rollout.phase == ROW_IN_PROGRESS &&
			    active.rollout.step == ROW_STEP_REPLAY;
			if (found)
				e = read_region(job, backtester, view, &active, &diag);
		}
		state_view_close(view);
	}
	if (e != OK)
		log_warn("cannot start backtest, will retry: error=%s", diag.text);
	if (e == OK && found)
		backtester->job = job;
	else
		job_free(job);
}

static void
check_signature(const struct replica *replica, struct backtest_job *job)
{
	const char *reason = "cannot read the signing keys";
	struct state_view *view;

	if (replica_open_view(replica, &view, NULL) == OK) {
		reason = rollout_check_signature(view, job->region, job->rollout.sha256,
		    job->arena);
		state_view_close(view);
	}
	if (reason != NULL)
		set_result(job, ROW_VERDICT_FAILED, reason);
}

static void
start_sandbox(void *data)
{
	static const struct sandbox_limits limits = { .wall_ms = REPLAY_MS,
		.cpu_s = REPLAY_CPU_S + REPLAY_HISTORY_S,
		.nice = SANDBOX_NICE_BACKGROUND };
	struct backtester *backtester = data;
	const struct backtest_job *job;
	struct diag diag = { 0 };

	if (backtester->job == NULL)
		find_rollout(backtester);
	job = backtester->job;
	if (job == NULL)
		return;
	if (job->result.reason.len != 0) {
		check_signature(backtester->replica, backtester->job);
		backtester->tries = SANDBOX_ATTEMPTS;
		return;
	}
	log_info("starting backtest: region=" STR_FMT " version=%llu span_s=%llu",
	    STR_ARG(job->region), (unsigned long long)job->rollout.version,
	    (unsigned long long)job->rollout.rules.replay_s);
	backtester->runs = sandbox_fork(&backtester->sandbox, sandbox_main, backtester->job,
			       &limits, &diag) == OK;
	if (!backtester->runs)
		log_warn("cannot start backtest, will retry: error=%s", diag.text);
}

/* Collects the result of a process that has output or has exited. */
static void
collect_result(void *data)
{
	struct backtester *backtester = data;
	struct backtest_job *job = backtester->job;
	struct value value = VALUE_UNDEF;
	struct buf output = { 0 };
	enum sandbox_result end = sandbox_wait(&backtester->sandbox, &output);

	backtester->runs = false;
	backtester->tries = end == SANDBOX_DEADLOCKED ? backtester->tries + 1 : SANDBOX_ATTEMPTS;
	if (end == SANDBOX_DONE)
		IGNORE_RESULT(value_from_json(job->arena, buf_str(&output), &json_limits_default,
		    &value, NULL));
	row_rollout_read(value, &job->result);
	if (!job->result.known)
		set_result(job, ROW_VERDICT_FAILED,
		    "the backtest exceeded its time or memory limit");
	check_signature(backtester->replica, job);
	buf_fini(&output);
}

/* On the event loop */

static void
on_proposal_done(enum err e, const struct state_result *result, void *data)
{
	struct backtester *backtester = data;

	if (e != OK || result->code != OK)
		log_info("cannot record backtest result: error=%s",
		    e != OK ? err_text(e) : result->text);
	backtester->proposing--;
}

static void
propose(struct backtester *backtester)
{
	struct backtest_job *job = backtester->job;
	const struct rollout_judgment judgment = { .verdict = job->result.verdict,
		.reason = arena_printf(job->arena, STR_FMT, STR_ARG(job->result.reason)),
		.comparison = policy_comparison_value(job->arena, &job->result.comparison) };
	struct state_command commands[ROLLOUT_COMMANDS_MAX];
	size_t n = rollout_build_commands(job->region, &job->rollout, &judgment, job->arena,
	    commands);

	for (size_t i = 0; i < n; i++) {
		commands[i].principal = runtime_principal(backtester->rt, job->arena);
		backtester->proposing += replica_submit(backtester->replica, &commands[i],
					     on_proposal_done, backtester, NULL) == OK;
	}
}

static void
on_job_done(void *data)
{
	struct backtester *backtester = data;

	backtester->busy = false;
	if (backtester->tries < SANDBOX_ATTEMPTS)
		return; /* still running, or to be retried */
	if (cluster_is_leader(replica_cluster(backtester->replica)))
		propose(backtester);
	job_free(backtester->job);
	backtester->job = NULL;
	backtester->revision = 0;
	backtester->tries = 0;
}

static void
on_timer(void *data)
{
	struct backtester *backtester = data;
	net_fn *work = NULL;

	if (backtester->busy || backtester->proposing != 0 || backtester->rt->stopping)
		return;
	if (backtester->runs) {
		if (!sandbox_is_running(&backtester->sandbox))
			work = collect_result;
	} else if (cluster_is_leader(replica_cluster(backtester->replica)) &&
	    (backtester->job != NULL ||
		backtester->revision != replica_revision(backtester->replica))) {
		backtester->revision = replica_revision(backtester->replica);
		work = start_sandbox;
	}
	backtester->busy = work != NULL &&
	    net_pool_submit(backtester->rt->background_pool, work, on_job_done, backtester) == OK;
}

struct backtester *
backtester_start(const struct runtime *rt, struct replica *replica, const struct windows *windows)
{
	struct backtester *backtester = mem_zalloc(sizeof(*backtester));

	backtester->rt = rt;
	backtester->replica = replica;
	backtester->windows = windows;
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
