/* Progressive delivery of a bundle version: the shadow and canary steps, which
 * follow the backtest. */
#include "controller/rollout/analysis.h"

#include "controller/bundles/signature.h"
#include "controller/replica/eval_inputs.h"
#include "storage/state/args.h"

/* The candidate version */

static void
drop_policy(struct rollout *rollout)
{
	pipeline_policy_free(rollout->policy);
	rollout->policy = NULL;
	rollout->active = (struct pipeline_active){ .version = 0 };
}

void
rollout_fini(struct rollout *rollout)
{
	drop_policy(rollout);
	comparison_free(rollout->comparison);
	arena_free(rollout->arena);
	*rollout = (struct rollout){ .arena = NULL };
}

static void
load_policy(struct rollout *rollout, struct state_view *view)
{
	struct str region = str_from_c(rollout->region);
	const struct row_active bundle = { .sha256 = rollout->row.sha256,
		.size = rollout->row.size };
	struct arena *arena = arena_new();
	struct rego_errors errors = { .arena = arena };
	struct value external = VALUE_UNDEF;
	struct diag diag = { 0 };
	enum err e = state_external(view, region, arena, &external,
	    rollout->external, &diag);

	if (e == OK)
		e = compile_active_bundle(view, &bundle, external, &rollout->policy,
		    &errors, &diag);
	if (e != OK)
		log_error("cannot compile rollout candidate: region=" STR_FMT
			  " version=%llu error=%s",
		    STR_ARG(region), (unsigned long long)rollout->row.version,
		    errors.list.n != 0 ? errors.list.items[0].text : diag.text);
	rollout->active = (struct pipeline_active){ .policy = rollout->policy,
		.version = rollout->row.version,
		.activation = rollout->row.activation,
		.external = rollout->external };
	arena_free(arena);
}

/* Merges the stored row with the local sums, which also cover circuit ticks
 * since the last scaling tick. The stored sums win if another leader has
 * advanced them. */
static void
merge_row(struct rollout *rollout, const struct row_rollout *row)
{
	struct row_rollout previous = rollout->row;
	struct row_rollout_comparison *sums = &rollout->row.comparison, state;

	arena_free(rollout->arena);
	rollout->arena = arena_new();
	row_rollout_read(value_copy(rollout->arena, row->raw), &rollout->row);
	state = *sums;
	if (previous.activation != row->activation || previous.step != row->step ||
	    previous.comparison.seconds < state.seconds) {
		comparison_free(rollout->comparison);
		rollout->comparison = comparison_new(&state);
		return;
	}
	sums->seconds = previous.comparison.seconds;
}

void
rollout_sync(struct rollout *rollout, struct state_view *view, const char *region,
    const struct row_rollout *row, const char *external)
{
	if (!state_rollout_in_progress(row) || row->step == ROW_STEP_REPLAY) {
		if (rollout->arena != NULL)
			rollout_fini(rollout);
		return;
	}
	merge_row(rollout, row);
	rollout->region = region;
	if (rollout->active.activation == row->activation &&
	    strcmp(rollout->external, external) == 0)
		return;
	drop_policy(rollout);
	load_policy(rollout, view);
}

/* Comparing one object */

void
rollout_begin(struct rollout *rollout, enum row_object kind, struct value row,
    struct str key, struct pipeline_tick *tick)
{
	uint64_t place;

	tick->shadow = NULL;
	if (rollout->arena == NULL)
		return;
	place = state_canary_position(key) + 1;
	rollout->first = rollout->first == 0 ? place : MIN(rollout->first, place);
	rollout->subject = (struct comparison_subject){ kind, row, key, tick->active,
		rollout->active, state_rollout_controls(&rollout->row, key, row) };
	rollout->canaries |= rollout->subject.treated;
	comparison_begin(rollout->comparison, &rollout->subject, tick);
}

void
rollout_compare(struct rollout *rollout, enum row_object kind, struct value row,
    const struct pipeline_result *result, struct pipeline_tick *tick,
    struct arena *arena)
{
	UNUSED(kind);
	UNUSED(row);
	if (rollout->arena != NULL)
		comparison_observe(rollout->comparison, &rollout->subject, result, tick, arena);
}

/* Advancing the rollout */

size_t
rollout_build_commands(struct str region, const struct row_rollout *row,
    const char *reason, bool over, struct arena *arena,
    struct state_command ret[ROLLOUT_COMMANDS_MAX])
{
	struct value region_value = value_copy(arena, value_string(region));
	struct value activation = wire_u64(arena, row->activation);
	struct value step = row_enum_value(ROW_ENUM_step, (int)row->step);

	if (reason != NULL)
		log_warn("stopping rollout: region=" STR_FMT
			 " version=%llu reason=%s",
		    STR_ARG(region), (unsigned long long)row->version, reason);
	ret[0] = (struct state_command){ .kind = STATE_NOTE_ROLLOUT,
		.args = wire_object(arena,
		    ARGS_FIELDS(note_rollout, .region = region_value,
			.activation = activation, .step = step,
			.comparison = value_copy(arena,
			    pipeline_comparison_value(arena, &row->comparison)))) };
	ret[1] = (struct state_command){ .kind = STATE_TURN_ROLLOUT,
		.args = wire_object(arena,
		    ARGS_FIELDS(turn_rollout, .region = region_value,
			.activation = activation, .step = step,
			.to = row_enum_value(ROW_ENUM_phase,
			    reason != NULL ? ROW_STOPPED : ROW_IN_PROGRESS),
			.next = value_bool(reason == NULL),
			.text = reason == NULL ? VALUE_UNDEF :
						 value_string_c(reason))) };
	return reason != NULL || over ? 2 : 1;
}

/* Returns a reason to stop if the canary selects no object, because the step
 * would then prove nothing. */
static const char *
check_canary(struct rollout *rollout)
{
	rollout->n_ticks_without_canary = rollout->row.step != ROW_STEP_CANARY ||
		rollout->canaries ?
	    0 :
	    rollout->n_ticks_without_canary + 1;
	rollout->canaries = false;
	return rollout->n_ticks_without_canary < ROLLOUT_TICKS_MIN ?
	    NULL :
	    "no target or circuit matches the canary in data.regent.release";
}

const char *
rollout_check_signature(struct state_view *view, struct str region,
    const struct row_rollout *row, struct arena *arena)
{
	struct diag diag = { 0 };

	if (signature_check_stored(view, region, region, row->sha256, NULL, &diag) == OK)
		return NULL;
	utf8_sanitize(diag.text);
	return arena_strdup(arena, diag.text);
}

size_t
rollout_evaluate(struct rollout *rollout, struct state_view *view,
    const struct pipeline_policy *policy, const struct pipeline_tick *tick,
    struct arena *arena, struct state_command ret[ROLLOUT_COMMANDS_MAX])
{
	struct row_rollout_comparison *sums = &rollout->row.comparison;
	const char *reason;
	bool over;

	if (rollout->arena == NULL)
		return 0;
	sums->first = rollout->first;
	rollout->first = 0;
	sums->seconds += (uint64_t)(tick->period_ns / NS_PER_S);
	if (comparison_judge(rollout->comparison, &rollout->row.rules, tick, arena, sums,
		&reason) != ROW_VERDICT_FAILED)
		reason = check_canary(rollout);
	over = rollout->row.phase == ROW_IN_PROGRESS &&
	    sums->ticks >= ROLLOUT_TICKS_MIN &&
	    sums->seconds >= (rollout->row.step == ROW_STEP_SHADOW ?
				     rollout->row.rules.shadow_s :
				     rollout->row.rules.canary_s);
	if (reason == NULL)
		reason = pipeline_check_rollout(policy, &rollout->row,
		    tick->tick_ns, arena);
	if (reason == NULL && over)
		reason = rollout_check_signature(view, str_from_c(rollout->region),
		    &rollout->row, arena);
	return rollout_build_commands(str_from_c(rollout->region),
	    &rollout->row, reason, over, arena, ret);
}
