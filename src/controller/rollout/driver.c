/* Reads what a rollout compares, and builds the commands that advance it. */
#include "controller/rollout/driver.h"

#include "controller/admission/signature.h"
#include "storage/state/args.h"
#include "storage/state/rollout.h"

/* The second version */

struct catalog_bundle
rollout_other_bundle(struct state_view *view, const struct row_active *active, struct arena *arena)
{
	const struct row_rollout *row = &active->rollout;
	struct catalog_bundle bundle = { .scope = SCOPE_OF(*active),
		.version = row->version,
		.activation = row->activation,
		.sha256 = row->sha256 };
	struct row_version baseline = { .sha256 = STR("") };

	if (!state_rollout_is_watching(row))
		return bundle;
	if (row->baseline != 0)
		(void)state_get_version(view, bundle.scope, row->baseline, arena, &baseline, NULL);
	bundle.version = row->baseline;
	bundle.sha256 = baseline.sha256;
	return bundle;
}

bool
rollout_apply_canary(struct state_view *view, struct str key, struct value row, struct arena *arena,
    struct catalog *catalog)
{
	struct row_active active = state_rollout_of_object(view, key, arena);

	if (!state_rollout_controls(&active.rollout, key, row))
		return false;
	catalog_set_bundle(arena, catalog, rollout_other_bundle(view, &active, arena));
	return true;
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
rollout_build_commands(struct scope scope, const struct row_rollout *row,
    const struct rollout_judgment *judgment, struct arena *arena,
    struct state_command ret[ROLLOUT_COMMANDS_MAX])
{
	struct value region = value_copy(arena, value_string(scope.region));
	struct value namespace = value_copy(arena, row_text(scope.namespace));
	struct value activation = wire_u64(arena, row->activation);
	struct value step = row_enum_value(ROW_ENUM_step, (int)row->step);
	struct value verdict = row_enum_value(ROW_ENUM_verdict, (int)judgment->verdict);
	enum row_phase phase = next_phase(row, judgment->verdict);

	ret[0] = (struct state_command){ .kind = STATE_RECORD_COMPARISON,
		.args = wire_object(arena,
		    ARGS_FIELDS(record_comparison, .region = region, .namespace = namespace,
			.activation = activation, .step = step,
			.comparison = fit_comparison(arena, judgment),
			.canary = judgment->canary)) };
	if (!changes_phase(row, judgment->verdict))
		return 1;
	if (phase != ROW_IN_PROGRESS && judgment->reason != NULL)
		log_warn("rollout step did not pass: scope=" SCOPE_FMT " version=%llu step=" STR_FMT
			 " verdict=" STR_FMT " reason=%s",
		    SCOPE_ARG(scope), (unsigned long long)row->version, STR_ARG(value_str(step)),
		    STR_ARG(value_str(verdict)), judgment->reason);
	ret[1] = (struct state_command){ .kind = STATE_RECORD_VERDICT,
		.args = wire_object(arena,
		    ARGS_FIELDS(record_verdict, .region = region, .namespace = namespace,
			.activation = activation, .step = step,
			.to = row_enum_value(ROW_ENUM_phase, (int)phase), .verdict = verdict,
			.text = reason_value(arena, judgment->reason))) };
	return 2;
}

const char *
rollout_check_signature(struct state_view *view, struct scope scope, struct str sha256,
    struct arena *arena)
{
	struct diag diag = { 0 };

	if (signature_check_stored(view, scope, sha256, NULL, &diag) == OK)
		return NULL;
	utf8_sanitize(diag.text);
	return arena_strdup(arena, diag.text);
}

void
rollout_check_judgment(struct state_view *view, const struct row_active *active,
    struct arena *arena, struct rollout_judgment *judgment)
{
	const struct row_rollout *row = &active->rollout;
	bool watching = state_rollout_is_watching(row);
	const char *problem = NULL;
	struct catalog_bundle other;

	if (!changes_phase(row, judgment->verdict) ||
	    (judgment->verdict == ROW_VERDICT_FAILED) != watching)
		return;
	other = rollout_other_bundle(view, active, arena);
	if (other.version != 0)
		problem = rollout_check_signature(view, other.scope, other.sha256, arena);
	if (problem == NULL)
		return;
	judgment->verdict = watching ? ROW_VERDICT_INCONCLUSIVE : ROW_VERDICT_FAILED;
	judgment->reason = !watching ?
	    problem :
	    arena_printf(arena, "%s; cannot roll back: %s", judgment->reason, problem);
}
