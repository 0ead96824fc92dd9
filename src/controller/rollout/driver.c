/* Drives the steps of a rollout that follow the backtest: shadow, canary and the watch. */
#include "controller/rollout/driver.h"

#include "controller/bundles/signature.h"
#include "controller/replica/eval_inputs.h"
#include "storage/state/args.h"

/* The second version */

void
rollout_fini(struct rollout *rollout)
{
	rollout_analysis_free(rollout->analysis);
	policy_free(rollout->policy);
	arena_free(rollout->arena);
	*rollout = (struct rollout){ .arena = NULL };
}

static struct row_version
get_version(struct state_view *view, struct str region, uint64_t number, struct arena *arena)
{
	struct value row = VALUE_UNDEF;
	struct row_version version;

	IGNORE_RESULT(state_get(view, STATE_TABLE_VERSION,
	    str_from_c(arena_printf(arena, STR_FMT "/%llu", STR_ARG(region),
		(unsigned long long)number)),
	    arena, &row, NULL));
	row_version_read(row, &version);
	return version;
}

static void
load_policy(struct rollout *rollout, struct state_view *view, uint64_t number)
{
	struct str region = rollout->active.region;
	struct arena *arena = arena_new();
	struct row_version version = get_version(view, region, number, arena);
	const struct row_active bundle = { .sha256 = version.sha256, .size = version.size };
	struct rego_errors errors = { .arena = arena };
	struct value external = VALUE_UNDEF;
	struct diag diag = { 0 };
	enum err e = state_external(view, region, arena, &external, rollout->external, &diag);

	policy_free(rollout->policy);
	rollout->policy = NULL;
	if (e == OK)
		e = compile_active_bundle(view, &bundle, external, &rollout->policy, &errors,
		    &diag);
	if (e != OK)
		log_error("cannot compile version for rollout: region=" STR_FMT
			  " version=%llu error=%s",
		    STR_ARG(region), (unsigned long long)number,
		    errors.list.n != 0 ? errors.list.items[0].text : diag.text);
	rollout->other = (struct policy_active){ .policy = rollout->policy,
		.version = number,
		.activation = rollout->active.rollout.activation,
		.external = rollout->external };
	arena_free(arena);
}

void
rollout_sync(struct rollout *rollout, struct state_view *view, const struct row_active *active,
    const struct policy_active *current)
{
	const struct row_rollout *row = &active->rollout;
	bool watching = state_rollout_is_watching(row);
	uint64_t number = watching ? row->baseline : row->version;

	if (!watching && (!state_rollout_in_progress(row) || row->step == ROW_STEP_REPLAY)) {
		rollout_fini(rollout);
		return;
	}
	arena_free(rollout->arena);
	rollout->arena = arena_new();
	row_active_read(value_copy(rollout->arena, active->raw), &rollout->active);
	if (rollout->other.activation != row->activation || rollout->other.version != number ||
	    strcmp(rollout->external, current->external) != 0)
		load_policy(rollout, view, number);
	if (rollout->analysis == NULL)
		rollout->analysis = rollout_analysis_new();
	rollout_analysis_sync(rollout->analysis, row, watching ? &rollout->other : current,
	    watching ? current : &rollout->other);
}

void
rollout_begin(struct rollout *rollout, enum row_object kind, struct value row, struct str key,
    struct tick *tick)
{
	const struct row_rollout *stored = &rollout->active.rollout;

	tick->shadow = NULL;
	if (rollout->analysis != NULL)
		rollout_analysis_begin(rollout->analysis,
		    &(const struct rollout_subject){ .kind = kind,
			.row = row,
			.key = key,
			.treated = state_rollout_is_watching(stored) ||
			    state_rollout_controls(stored, key, row) },
		    tick);
}

/* Advancing the rollout */

/* Returns the phase that a verdict leads to, where in progress means the next step. An
 * inconclusive replay holds the rollout only if no later step can provide evidence. */
static enum row_phase
next_phase(const struct row_rollout *row, enum row_verdict verdict)
{
	if (verdict == ROW_VERDICT_FAILED)
		return ROW_STOPPED;
	if (row->step == ROW_STEP_ALL)
		return ROW_DONE;
	if (verdict == ROW_VERDICT_PASSED ||
	    (row->step == ROW_STEP_REPLAY &&
		(row->rules.shadow_s + row->rules.canary_s != 0 || row->approved_by.len != 0)))
		return ROW_IN_PROGRESS;
	return ROW_WAITING;
}

/* Only a failure ends a pause. Late evidence also ends the wait of an inconclusive step. */
static bool
changes_phase(const struct row_rollout *row, enum row_verdict verdict)
{
	if (row->phase != ROW_WAITING)
		return verdict != ROW_VERDICT_PENDING;
	return verdict == ROW_VERDICT_FAILED ||
	    (verdict == ROW_VERDICT_PASSED && row->verdict == ROW_VERDICT_INCONCLUSIVE);
}

/* A reason that exceeded the limit of a command would prevent the rollback. */
static struct value
reason_value(struct arena *arena, const char *reason)
{
	char *text = arena_printf(arena, "%.*s", STATE_NOTE_MAX, reason != NULL ? reason : "");

	utf8_sanitize(text);
	return row_text(str_from_c(text));
}

/* Shortens the lists of objects, and last drops the checkpoint, until the evidence fits into
 * a command. With long keys, the progress and the canary would otherwise never be stored. */
static struct value
fit_comparison(struct arena *arena, const struct rollout_judgment *judgment)
{
	enum { OTHER_ARGS_BYTES = 256 };
	struct row_rollout_comparison row;
	struct value *lists[] = { &row.outcomes, &row.divergences, &row.checkpoint };
	struct value comparison = judgment->comparison;
	struct buf bytes = { 0 };

	row_rollout_comparison_read(comparison, &row);
	for (size_t i = 0; value_defined(comparison) && i < ARRAY_LEN(lists);) {
		buf_clear(&bytes);
		value_to_msgpack(comparison, &bytes);
		if (value_defined(judgment->canary))
			value_to_msgpack(judgment->canary, &bytes);
		if (bytes.len + OTHER_ARGS_BYTES <= STATE_ARGS_MAX)
			break;
		if (lists[i]->tag != VALUE_ARRAY)
			*lists[i++] = VALUE_UNDEF;
		else if (lists[i]->len > 1)
			*lists[i] = value_array(lists[i]->items, lists[i]->len / 2);
		else
			i++;
		comparison = policy_comparison_value(arena, &row);
	}
	buf_fini(&bytes);
	return comparison;
}

size_t
rollout_build_commands(struct str region, const struct row_rollout *row,
    const struct rollout_judgment *judgment, struct arena *arena,
    struct state_command ret[ROLLOUT_COMMANDS_MAX])
{
	struct value region_value = value_copy(arena, value_string(region));
	struct value activation = wire_u64(arena, row->activation);
	struct value step = row_enum_value(ROW_ENUM_step, (int)row->step);
	struct value verdict = row_enum_value(ROW_ENUM_verdict, (int)judgment->verdict);
	enum row_phase phase = next_phase(row, judgment->verdict);

	ret[0] = (struct state_command){ .kind = STATE_RECORD_COMPARISON,
		.args = wire_object(arena,
		    ARGS_FIELDS(record_comparison, .region = region_value, .activation = activation,
			.step = step, .comparison = fit_comparison(arena, judgment),
			.canary = judgment->canary)) };
	if (!changes_phase(row, judgment->verdict))
		return 1;
	if (phase != ROW_IN_PROGRESS && judgment->reason != NULL)
		log_warn("rollout step did not pass: region=" STR_FMT " version=%llu step=" STR_FMT
			 " verdict=" STR_FMT " reason=%s",
		    STR_ARG(region), (unsigned long long)row->version, STR_ARG(value_str(step)),
		    STR_ARG(value_str(verdict)), judgment->reason);
	ret[1] = (struct state_command){ .kind = STATE_RECORD_VERDICT,
		.args = wire_object(arena,
		    ARGS_FIELDS(record_verdict, .region = region_value, .activation = activation,
			.step = step, .to = row_enum_value(ROW_ENUM_phase, (int)phase),
			.verdict = verdict, .text = reason_value(arena, judgment->reason))) };
	return 2;
}

const char *
rollout_check_signature(struct state_view *view, struct str region, struct str sha256,
    struct arena *arena)
{
	struct diag diag = { 0 };

	if (signature_check_stored(view, REGION_SCOPE(region), sha256, NULL, &diag) == OK)
		return NULL;
	utf8_sanitize(diag.text);
	return arena_strdup(arena, diag.text);
}

/* Keeps a version whose signature is no longer valid from gaining control. */
static void
check_signatures(const struct row_active *active, struct state_view *view, struct arena *arena,
    struct rollout_judgment *judgment)
{
	const struct row_rollout *row = &active->rollout;
	bool watching = state_rollout_is_watching(row);
	const char *problem;

	if (!changes_phase(row, judgment->verdict) ||
	    (judgment->verdict == ROW_VERDICT_FAILED) != watching)
		return;
	problem = rollout_check_signature(view, active->region,
	    !watching ? row->sha256 :
			get_version(view, active->region, row->baseline, arena).sha256,
	    arena);
	if (problem == NULL)
		return;
	judgment->verdict = watching ? ROW_VERDICT_INCONCLUSIVE : ROW_VERDICT_FAILED;
	judgment->reason = !watching ?
	    problem :
	    arena_printf(arena, "%s; cannot roll back: %s", judgment->reason, problem);
}

size_t
rollout_evaluate(struct rollout *rollout, struct state_view *view, const struct tick *tick,
    struct arena *arena, struct state_command ret[ROLLOUT_COMMANDS_MAX])
{
	struct rollout_judgment judgment;

	if (rollout->analysis == NULL || rollout_analysis_has_counted(rollout->analysis, tick))
		return 0;
	rollout_analysis_judge(rollout->analysis, tick, arena, &judgment);
	check_signatures(&rollout->active, view, arena, &judgment);
	return rollout_build_commands(rollout->active.region, &rollout->active.rollout, &judgment,
	    arena, ret);
}
