/* What follows from a tick: commands for the state, and lines for those who keep a log of
 * decisions. */
#include "controller/evaluator/internal.h"
#include "opa/server/opa.h"

enum { TICK_ROWS_BYTES = 128 << 10 /* of one decide command */ };

/* -- on the logger's thread ------------------------------------------------------------ */

/* What came of it, as it is kept: without what nobody reads. */
static struct value
result_of(struct job *job, const struct outcome *outcome)
{
	const struct pipeline_result *result = &outcome->result;
	struct arena *arena = job->arena;
	struct value *trace;

	if (value_defined(result->row))
		return ROW_REWRITE(arena, result->row, proposed_decision, .input = VALUE_NIL,
		    .memory = VALUE_NIL, .quiet = VALUE_NIL);
	if (job->kind == TICK_CIRCUITS)
		return ROW_WRITE(arena, proposed_decision, .key = value_string(outcome->key),
		    .circuit = ROW_WRITE(arena, circuit, .state =
			row_word_value(ROW_WORDS_state, result->state)));
	trace = arena_array(arena, result->n_trace, sizeof(*trace));
	for (size_t i = 0; i < result->n_trace; i++)
		trace[i] = value_string_c(result->trace[i]);
	return ROW_WRITE(arena, proposed_decision, .key = value_string(outcome->key),
	    .proposed = value_int(result->proposed),
	    .desired = value_int(result->desired),
	    .trace = value_array(trace, result->n_trace));
}

bool
job_logs(const struct job *job, const struct outcome *outcome)
{
	const struct pipeline_result *result = &outcome->result;

	if (value_defined(result->row) && !result->quiet)
		return outcome->package.len > 0;
	return outcome->package.len > 0 &&
	    job->evaluator->rt->config->log_ticks &&
	    result->failure != PIPELINE_ASKED_NOTHING;
}

static void
log_all(void *data)
{
	struct job *job = data;

	for (size_t i = 0; i < job->outcomes.n; i++) {
		const struct outcome *outcome = &job->outcomes.items[i];
		const struct pipeline_result *result = &outcome->result;
		struct opa_decision decision = { .path = outcome->package,
			.input = result->input, .at_ns = job->tick_ns };
		struct row_proposed_decision made;
		struct state_key parts;
		struct diag diag = { 0 };

		if (map_has(&job->stale, outcome->key) ||
		    !job_logs(job, outcome))
			continue;
		row_proposed_decision_read(result->row, &made);
		if (!value_defined(decision.input))
			decision.input = made.input;
		decision.result = result_of(job, outcome);
		if (state_key_parse(outcome->key, &parts, &diag) == OK)
			job->evaluator->logger
			    .write(job->evaluator->logger.data, parts.region,
				&decision);
	}
}

/* -- on the loop: proposing ----------------------------------------------------------- */

static void
noted(enum err e, const struct state_result *result, void *data)
{
	UNUSED(data);
	if (e != OK || result->code != OK)
		log_warn("a circuit that does not help is not in the audit: %s",
		    err_text(e != OK ? e : result->code));
}

/* People look in the audit for what was done to their calls, and in vain. */
static void
note_in_vain(struct job *job, const struct outcome *outcome)
{
	struct state_command command = { .kind = STATE_AUDIT };
	struct diag diag = { 0 };

	command.principal = runtime_principal(job->evaluator->rt, job->arena);
	command.args = wire_object(job->arena, ARGS_FIELDS(audit,
	    .event = value_string_c("no_help"),
	    .key = value_string(outcome->key),
	    .text = value_string_c(outcome->result.in_vain)));
	if (replica_submit(job->evaluator->replica, &command, noted, NULL,
		&diag) != OK)
		log_warn("a circuit that does not help is not in the audit: %s",
		    diag.text);
}

static void
job_free(void *data)
{
	struct job *job = data;

	map_fini(&job->stale);
	arena_free(job->arena);
	mem_free(job);
}

/* Gives the job to the thread that logs, where there is something to log; else it is
 * done. */
static void
job_log(struct job *job)
{
	struct net_pool *logger = job->made &&
		job->evaluator->logger.log != NULL ?
	    job->evaluator->logger.get_pool(job->evaluator->logger.data) :
	    NULL;
	size_t i = 0;

	while (logger != NULL && i < job->outcomes.n &&
	    !job_logs(job, &job->outcomes.items[i]))
		i++;
	if (logger == NULL || i == job->outcomes.n) {
		job_free(job);
	} else if (net_pool_submit(logger, log_all, job_free, job) != OK) {
		ledger_lose(job->evaluator->logger.log, "all of a tick: those before are not "
		    "done yet");
		job_free(job);
	}
}

void
job_end(struct job *job)
{
	if (job->proposing != 0)
		return;
	for (size_t i = 0; job->made && i < job->outcomes.n; i++)
		if (job->outcomes.items[i].result.in_vain != NULL &&
		    !map_has(&job->stale, job->outcomes.items[i].key))
			note_in_vain(job, &job->outcomes.items[i]);
	plan_end(&job->evaluator->plan);
	job_log(job);
}

static void
decide_done(enum err e, const struct state_result *result, void *data)
{
	struct job *job = data;
	struct row_decisions made;

	if (e != OK)
		log_info("tick: decisions not made: %s", err_text(e));
	else if (result->code != OK)
		log_warn("tick: decisions refused: %s", result->text);
	job->made = job->made && e == OK && result->code == OK;
	row_decisions_read(e == OK ? result->value : VALUE_UNDEF, &made);
	for (uint32_t i = 0; made.stale.tag == VALUE_ARRAY &&
	    i < made.stale.len; i++) {
		struct row_dropped_decision stale;

		row_dropped_decision_read(made.stale.items[i], &stale);
		/* Of what was not decided there is nothing to say. */
		IGNORE_RESULT(map_put(&job->stale, str_from(arena_strndup(job->arena,
		    stale.key.p, stale.key.len), stale.key.len), job));
		log_debug("tick: " STR_FMT " dropped: " STR_FMT,
		    STR_ARG(stale.key), STR_ARG(stale.reason));
	}
	job->proposing--;
	job_end(job);
}

static void
propose_rows(struct job *job, const struct value *rows,
    const struct value *tapes, size_t n)
{
	struct state_command command = { .kind = STATE_DECIDE };
	struct value tape = VALUE_UNDEF;
	struct diag diag = { 0 };

	for (size_t i = 0; i < n; i++)
		if (tapes[i].tag != VALUE_NULL)
			tape = value_array(tapes, n);
	command.args = wire_object(job->arena,
	    ARGS_FIELDS(decide, .rows = value_array(rows, n), .tapes = tape));
	if (replica_submit(job->evaluator->replica, &command, decide_done, job,
		&diag) == OK) {
		job->proposing++;
	} else {
		job->made = false;
		log_info("tick: not proposed: %s", diag.text);
	}
}

/* Many rows go as several commands; the log puts them into few entries. */
static void
propose_all(struct job *job)
{
	struct value *rows = arena_array(job->arena, job->outcomes.n,
	    sizeof(*rows));
	struct value *tapes = arena_array(job->arena, job->outcomes.n,
	    sizeof(*tapes));
	struct buf bytes = { 0 };
	size_t i, n = 0;

	for (i = 0; i < job->outcomes.n; i++) {
		struct value row = job->outcomes.items[i].result.row;
		struct value tape = job->outcomes.items[i].tape;

		if (!value_defined(row))
			continue;
		if (!value_defined(tape))
			tape = VALUE_NIL;
		value_to_msgpack(row, &bytes);
		value_to_msgpack(tape, &bytes);
		if (n > 0 &&
		    (bytes.len > TICK_ROWS_BYTES || n == STATE_ROWS_MAX)) {
			propose_rows(job, rows, tapes, n);
			rows += n;
			tapes += n;
			n = 0;
			buf_clear(&bytes);
		}
		tapes[n] = tape;
		rows[n++] = row;
	}
	if (n > 0)
		propose_rows(job, rows, tapes, n);
	buf_fini(&bytes);
}

static void
rollout_said(enum err e, const struct state_result *result, void *data)
{
	struct job *job = data;

	if (e != OK || result->code != OK)
		log_info("a rollout does not go on yet: %s", e != OK ?
		    err_text(e) : result->text);
	job->proposing--;
	job_end(job);
}

static void
propose_rollouts(struct job *job)
{
	struct str principal = runtime_principal(job->evaluator->rt,
	    job->arena);
	enum err e;

	for (size_t i = 0; i < job->rollouts.n; i++) {
		job->rollouts.items[i].principal = principal;
		job->proposing++;
		e = replica_submit(job->evaluator->replica,
		    &job->rollouts.items[i], rollout_said, job, NULL);
		if (e != OK)
			rollout_said(e, NULL, job);
	}
}

static void
minute_noted(enum err e, const struct state_result *result, void *data)
{
	UNUSED(data);
	if (e != OK || result->code != OK)
		log_debug("what stood in regions was not kept: %s",
		    err_text(e != OK ? e : result->code));
}

/* What stood beside the signals, for the history of all members. */
static void
note_minute(struct job *job)
{
	struct arena *arena = job->arena;
	struct minutes_region *regions = arena_array(arena, job->spent.n,
	    sizeof(*regions));
	struct minutes_target *targets = arena_array(arena, job->outcomes.n,
	    sizeof(*targets));
	struct state_command command = { .kind = STATE_DECIDE };
	struct diag diag = { 0 };
	struct value rows;

	for (size_t i = 0; i < job->spent.n; i++)
		regions[i] = (struct minutes_region){
			job->spent.items[i].region, job->spent.items[i].version,
			job->spent.items[i].external
		};
	for (size_t i = 0; i < job->outcomes.n; i++) {
		const struct outcome *outcome = &job->outcomes.items[i];

		targets[i] = (struct minutes_target){ outcome->key,
			&outcome->observed,
			value_get(job->queried, value_string(outcome->key)) };
	}
	rows = minutes_rows(&job->evaluator->minutes, job->tick_ns, regions,
	    job->spent.n, targets, job->outcomes.n, arena);
	for (uint32_t i = 0; i < rows.len; i++) {
		command.args = wire_object(arena,
		    ARGS_FIELDS(decide, .rows = value_array(NULL, 0),
			.minutes = value_array(&rows.items[i], 1)));
		if (replica_submit(job->evaluator->replica, &command,
			minute_noted, NULL, &diag) != OK)
			log_debug("what stood in regions was not kept: %s",
			    diag.text);
	}
}

void
job_propose(struct job *job)
{
	/* Each command may be answered at once: hold the job. */
	job->proposing = 1;
	job->made = cluster_is_leader(replica_cluster(job->evaluator->replica));
	if (job->made)
		propose_all(job);
	if (job->made)
		propose_rollouts(job);
	if (job->made && job->tapes && job->kind == TICK_TARGETS)
		note_minute(job);
	job->proposing--;
}
