/* The first step of a version that goes out in steps: it decides the last day again, beside
 * the version that decides now, by the signals and the history that this member kept.
 *
 * That is much to compute: a process of its own does it (apart.h), after all others, and has
 * a limit. The leader begins one for a region at a time; whoever leads next begins anew. Of
 * few objects all are replayed, each ten seconds; of more the targets alone, each minute, and
 * of many a share of these. What is found leads on as that of later steps does (rollout.c).
 * Where nothing is kept of the past, nothing speaks against the next step. */
#include "controller/rollout/backtest.h"

#include <sys/time.h>
#include <unistd.h>

#include "controller/replica/eval_inputs.h"
#include "controller/replica/history_writer.h"
#include "controller/rollout/analysis.h"
#include "controller/windows/persist.h"
#include "daemon/sandbox.h"
#include "decision/backtest/backtest.h"

enum {
	REPLAY_POLL_MS = 1000,
	REPLAY_DECISIONS_MAX = 2000000, /* that each of both makes */
	REPLAY_HISTORY_S = 15, /* of processor time, for what was decided, */
	REPLAY_CPU_S = 60, /* and for all: then what was found counts */
	REPLAY_MS = 600000, /* it may live so long, and decides nothing */
	REPLAY_LAST_S = 120, /* in the last seconds of that */
	REPLAY_NICE = 10,
};

/* One replay, as its process gets it. */
struct replay {
	struct arena *arena;
	struct row_rollout rollout;
	struct str region;
	struct pipeline_policy *now, *then;
	struct value targets, circuits; /* that take part */
	struct candidate_options options;
	struct history_reader *history; /* NULL = none is kept */
	const struct block_store *slots;
	struct row_rollout found; /* only `compared`, and a `reason` to stop */
};

struct backtester {
	const struct runtime *rt;
	struct replica *replica;
	const struct windows *windows;
	struct net_timer *timer;
	uint64_t revision; /* at which none was to be done */
	bool busy; /* a worker has what follows */
	struct replay *replay; /* in hand, or NULL */
	struct apart apart; /* its process, where it */
	bool runs;
	int tries; /* that ended; APART_TRIES = there is an answer */
	size_t proposing; /* commands without an answer */
};

static void
replay_free(struct replay *replay)
{
	if (replay == NULL)
		return;
	history_reader_free(replay->history);
	pipeline_policy_free(replay->now);
	pipeline_policy_free(replay->then);
	arena_free(replay->arena);
	mem_free(replay);
}

/* -- in that process --------------------------------------------------------------- */

static bool
has_time(int64_t cpu_s)
{
	return clock_process_ns() < cpu_s * NS_PER_S;
}

/* One decision may take a second, and a page of signals has thousands. A busy machine
 * gives this process so little that its life may end before. */
static bool
go_on(void)
{
	struct itimerval life;

	return has_time(REPLAY_CPU_S) &&
	    (getitimer(ITIMER_REAL, &life) != 0 ||
		life.it_value.tv_sec >= REPLAY_LAST_S);
}

/* What stood when it begins, and beside the signals since then. */
static void
take_history(const struct replay *replay, struct candidate *candidate)
{
	int64_t from_ns = replay->options.from_s * NS_PER_S;
	struct history_record record;

	while (replay->history != NULL && has_time(REPLAY_HISTORY_S) &&
	    history_next(replay->history, &record)) {
		bool decision = record.kind == HISTORY_DECISION;
		struct value body = VALUE_UNDEF;
		struct arena *arena;
		struct row_history_entry past;

		if (decision && record.time_ns > from_ns &&
		    !candidate_lacks(candidate, record.key))
			continue;
		arena = arena_new();
		IGNORE_RESULT(value_from_msgpack(arena, record.body,
			    &msgpack_limits_default, &body, NULL));
		row_history_entry_read(body, &past);
		IGNORE_RESULT(candidate_take(candidate,
			    decision ? past.decision :
				       ROW_WRITE(arena, history_entry, .minute = body),
			    NULL));
		arena_free(arena);
	}
}

static void
take_signals(const struct replay *replay, struct candidate *candidate)
{
	int64_t from_s = replay->options.from_s - CANDIDATE_BEFORE_S;
	struct buf records = { 0 };
	uint64_t position = 0;
	enum err e;

	do {
		buf_clear(&records);
		position = slots_give(replay->slots, replay->options.period_s,
		    from_s, position, &records);
		e = candidate_signals(candidate, buf_str(&records), NULL);
	} while (e == OK && position != 0 && go_on());
	candidate_end(candidate);
	buf_fini(&records);
}

/* Why the version is to stop; NULL = nothing speaks against it. One that is so slow that
 * there are too few figures fails for what it was asked, too: where it does not, it is
 * the version that decides which took the time. */
static const char *
judge(const struct replay *replay, const struct row_rollout *rollout)
{
	const struct row_rollout_comparison *sums = &rollout->compared;

	if (sums->ticks < RELEASE_TICKS_MIN && sums->failed != 0)
		return arena_printf(replay->arena,
		    "it fails for %llu of %llu that were asked, where the "
		    "version that decides does not",
		    (unsigned long long)sums->failed,
		    (unsigned long long)(sums->targets + sums->circuits));
	return pipeline_release_judge(replay->now, rollout,
	    replay->options.to_s * NS_PER_S, replay->arena);
}

/* Says what it found, and why the version is to stop, if it is. */
static void
replay_run(void *data, struct buf *out)
{
	const struct replay *replay = data;
	struct row_rollout rollout = replay->rollout;
	struct arena *arena = replay->arena;
	struct candidate *candidate;
	const char *reason;

	IGNORE_RESULT(nice(REPLAY_NICE));
	if (candidate_new(&replay->options, replay->targets, &candidate,
		NULL) != OK ||
	    candidate_circuits(candidate, replay->circuits, NULL) != OK)
		return;
	take_history(replay, candidate);
	candidate_begin(candidate, replay->now);
	candidate_beside(candidate, replay->then);
	take_signals(replay, candidate);
	rollout.compared = candidate_compared(candidate, arena);
	rollout.compared.first = replay->rollout.compared.first;
	reason = judge(replay, &rollout);
	value_to_json(ROW_WRITE(arena, rollout,
			  .compared = pipeline_compared(arena,
			      &rollout.compared),
			  .reason = reason == NULL ? VALUE_UNDEF :
						     value_string_c(reason)),
	    JSON_COMPACT, out);
}

/* -- on a worker: what is to be replayed ------------------------------------------------ */

/* So many of them, from all folders alike. */
static struct value
share_of(struct arena *arena, struct value rows, uint64_t n)
{
	struct value *some;

	if (rows.len <= n)
		return rows;
	some = arena_array(arena, n, sizeof(*some));
	for (uint64_t i = 0; i < n; i++)
		some[i] = rows.items[i * rows.len / n];
	return value_array(some, n);
}

static void
plan(struct replay *replay, int64_t now_s)
{
	uint64_t length_s = replay->rollout.release.replay_s;
	uint64_t tens = length_s / SIGNAL_TEN_S + 1;
	uint64_t minutes = length_s / SLOT_MINUTE_S + 1;
	uint64_t n = replay->targets.len + (uint64_t)replay->circuits.len;

	replay->options = (struct candidate_options){ .from_s = now_s -
		    (int64_t)length_s,
		.to_s = now_s,
		.period_s = SIGNAL_TEN_S,
		.go_on = go_on };
	if (length_s <= SLOT_TENS_KEPT_S && n <= CANDIDATE_TARGETS_MAX &&
	    n * tens <= REPLAY_DECISIONS_MAX)
		return;
	replay->options.period_s = SLOT_MINUTE_S;
	replay->circuits = value_array(NULL, 0);
	replay->targets = share_of(replay->arena, replay->targets,
	    MIN(REPLAY_DECISIONS_MAX / minutes + 1,
		(uint64_t)CANDIDATE_TARGETS_MAX));
}

/* Both policies, with the documents of now. One that decides and is broken has no say. */
static enum err
read_policies(struct replay *replay, struct state_view *view,
    const struct row_active *active, struct diag *diag)
{
	const struct row_active then = { .sha256 = replay->rollout.sha256,
		.size = replay->rollout.size };
	struct arena *arena = arena_new();
	struct rego_errors errors = { .arena = arena };
	struct value external = VALUE_UNDEF;
	char digest[SHA256_HEX_SIZE];
	enum err e = state_external(view, replay->region, arena, &external,
	    digest, diag);

	if (e == OK)
		IGNORE_RESULT(compile_active_bundle(view, active, external,
		    &replay->now, &errors, diag));
	errors.list.n = 0;
	if (e == OK &&
	    compile_active_bundle(view, &then, external, &replay->then, &errors,
		diag) != OK)
		replay->found.reason = str_from_c(arena_printf(replay->arena,
		    "it cannot be asked: %s",
		    errors.list.n != 0 ? errors.list.items[0].text :
					 diag->text));
	arena_free(arena);
	return e;
}

static enum err
read_region(struct replay *replay, struct backtester *backtester,
    struct state_view *view, const struct row_active *active, struct diag *diag)
{
	struct arena *arena = replay->arena;
	int64_t now_s = clock_wall_ns() / NS_PER_S;
	enum err e;

	replay->region = active->region;
	replay->rollout = active->rollout;
	e = read_policies(replay, view, active, diag);
	if (e == OK)
		e = table_read_all(view, STATE_TABLE_TARGET, replay->region,
		    arena, &replay->targets, diag);
	if (e == OK)
		e = table_read_all(view, STATE_TABLE_CIRCUIT, replay->region,
		    arena, &replay->circuits, diag);
	if (e != OK)
		return e;
	plan(replay, now_s);
	replay->slots = windows_blocks(backtester->windows);
	if (replica_history(backtester->replica) != NULL)
		replay->history = history_read(
		    history_writer_store(replica_history(backtester->replica)),
		    &(struct history_query){ .region = replay->region,
			.kinds = 1u << HISTORY_DECISION | 1u << HISTORY_MINUTE,
			.from_ns = (replay->options.from_s -
				       CANDIDATE_BEFORE_S) *
			    NS_PER_S });
	return OK;
}

static void
replays_find(struct backtester *backtester)
{
	const struct state_list_query all = { .limit = 0 };
	struct replay *replay = mem_zalloc(sizeof(*replay));
	struct value rows = VALUE_UNDEF;
	struct state_view *view;
	struct diag diag = { 0 };
	bool found = false;
	enum err e = replica_open_view(backtester->replica, &view, &diag);

	replay->arena = arena_new();
	if (e == OK) {
		e = state_list(view, STATE_TABLE_ACTIVE, &all, replay->arena,
		    &rows, &diag);
		for (uint32_t i = 0; e == OK && !found && i < rows.len; i++) {
			struct row_active active;

			row_active_read(rows.items[i], &active);
			found = active.rollout.known &&
			    active.rollout.course == ROW_GOING &&
			    active.rollout.step == ROW_STEP_REPLAY;
			if (found)
				e = read_region(replay, backtester, view,
				    &active, &diag);
		}
		state_view_close(view);
	}
	if (e != OK)
		log_warn("a version on its way is not replayed yet: %s",
		    diag.text);
	if (e == OK && found)
		backtester->replay = replay;
	else
		replay_free(replay);
}

static void
replays_begin(void *data)
{
	struct backtester *backtester = data;
	const struct replay *replay;
	struct diag diag = { 0 };

	if (backtester->replay == NULL)
		replays_find(backtester);
	replay = backtester->replay;
	if (replay == NULL)
		return;
	if (replay->found.reason.len != 0) {
		backtester->tries = APART_TRIES;
		return;
	}
	log_info("region " STR_FMT
		 ": version %llu decides the last %llu s again",
	    STR_ARG(replay->region),
	    (unsigned long long)replay->rollout.version,
	    (unsigned long long)replay->rollout.release.replay_s);
	backtester->runs = apart_begin(&backtester->apart, replay_run,
			    backtester->replay, REPLAY_MS,
			    REPLAY_CPU_S + REPLAY_HISTORY_S, &diag) == OK;
	if (!backtester->runs)
		log_warn("a version on its way is not replayed yet: %s",
		    diag.text);
}

/* It has ended, or hangs. */
static void
replays_take(void *data)
{
	struct backtester *backtester = data;
	struct replay *replay = backtester->replay;
	struct value value = VALUE_UNDEF;
	struct buf said = { 0 };
	enum apart_end end = apart_end(&backtester->apart, &said);

	backtester->runs = false;
	backtester->tries = end == APART_HANGS ? backtester->tries + 1 :
						 APART_TRIES;
	if (end == APART_DONE)
		IGNORE_RESULT(value_from_json(replay->arena, buf_str(&said),
			    &json_limits_default, &value, NULL));
	row_rollout_read(value, &replay->found);
	if (!replay->found.known)
		replay->found.reason = STR("its replay came to no end: it took "
					   "too long, or too much memory");
	buf_fini(&said);
}

/* -- on the loop ------------------------------------------------------------------------ */

static void
replays_said(enum err e, const struct state_result *result, void *data)
{
	struct backtester *backtester = data;

	if (e != OK || result->code != OK)
		log_info("a replay comes to nothing: %s",
		    e != OK ? err_text(e) : result->text);
	backtester->proposing--;
}

static void
propose(struct backtester *backtester)
{
	struct replay *replay = backtester->replay;
	struct row_rollout rollout = replay->rollout;
	struct str reason = replay->found.reason;
	struct state_command said[ROLLOUT_SAYS_MAX];
	size_t n;

	rollout.compared = replay->found.compared;
	n = rollout_say(replay->region, &rollout,
	    reason.len == 0 ?
		NULL :
		arena_strndup(replay->arena, reason.p, reason.len),
	    true, replay->arena, said);
	for (size_t i = 0; i < n; i++) {
		said[i].principal = runtime_principal(backtester->rt,
		    replay->arena);
		backtester->proposing += replica_submit(backtester->replica,
					     &said[i], replays_said, backtester,
					     NULL) == OK;
	}
}

static void
replays_worked(void *data)
{
	struct backtester *backtester = data;

	backtester->busy = false;
	if (backtester->tries < APART_TRIES)
		return; /* it runs, or begins again */
	if (cluster_is_leader(replica_cluster(backtester->replica)))
		propose(backtester);
	replay_free(backtester->replay);
	backtester->replay = NULL;
	backtester->revision = 0;
	backtester->tries = 0;
}

static void
replays_poll(void *data)
{
	struct backtester *backtester = data;
	net_fn *work = NULL;

	if (backtester->busy || backtester->proposing != 0 ||
	    backtester->rt->stopping)
		return;
	if (backtester->runs) {
		if (!apart_works(&backtester->apart, 0))
			work = replays_take;
	} else if (cluster_is_leader(replica_cluster(backtester->replica)) &&
	    (backtester->replay != NULL ||
		backtester->revision !=
		    replica_revision(backtester->replica))) {
		backtester->revision = replica_revision(backtester->replica);
		work = replays_begin;
	}
	backtester->busy = work != NULL &&
	    net_pool_submit(backtester->rt->background_pool, work,
		replays_worked, backtester) == OK;
}

struct backtester *
backtester_start(const struct runtime *rt, struct replica *replica,
    const struct windows *windows)
{
	struct backtester *backtester = mem_zalloc(sizeof(*backtester));

	backtester->rt = rt;
	backtester->replica = replica;
	backtester->windows = windows;
	backtester->timer = net_timer_new(rt->loop, replays_poll, backtester);
	net_timer_start(backtester->timer, REPLAY_POLL_MS, REPLAY_POLL_MS);
	return backtester;
}

void
backtester_stop(struct backtester *backtester)
{
	net_timer_free(backtester->timer);
	backtester->timer = NULL;
}
