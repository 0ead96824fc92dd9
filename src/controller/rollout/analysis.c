/* Progressive delivery of a bundle version: the shadow and canary steps, which
 * follow the backtest. */
#include "controller/rollout/analysis.h"

#include "controller/bundles/signature.h"
#include "controller/replica/eval_inputs.h"
#include "storage/state/args.h"

struct shadow_entry { /* of one target */
	struct pipeline_shadow shadow;
	char key[]; /* not NUL-terminated */
};

/* The candidate version */

static void
drop_policy(struct rollout *rollout)
{
	struct map_entry *entry;

	for (size_t i = 0; (entry = map_next(&rollout->shadows, &i)) != NULL;)
		mem_free(entry->data);
	map_fini(&rollout->shadows);
	pipeline_policy_free(rollout->policy);
	rollout->policy = NULL;
	rollout->active = (struct pipeline_active){ .version = 0 };
}

void
rollout_fini(struct rollout *rollout)
{
	drop_policy(rollout);
	divergence_log_fini(&rollout->divergence);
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
	rollout->examples.items = NULL;
	rollout->examples.n = rollout->examples.cap = 0;
	row_rollout_read(value_copy(rollout->arena, row->raw), &rollout->row);
	state = *sums;
	if (previous.activation != row->activation || previous.step != row->step ||
	    previous.comparison.seconds < state.seconds) {
		divergence_log_load(&rollout->divergence, &state);
		return;
	}
	*sums = previous.comparison;
	sums->first = state.first;
	sums->examples = state.examples;
	sums->periods = state.periods;
	sums->divergences = state.divergences;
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

static struct pipeline_shadow *
get_shadow(struct rollout *rollout, struct str key)
{
	struct shadow_entry *entry = map_get(&rollout->shadows, key);

	if (entry == NULL) {
		entry = mem_zalloc(sizeof(*entry) + key.len);
		memcpy(entry->key, key.p, key.len);
		IGNORE_RESULT(map_put(&rollout->shadows,
		    str_from(entry->key, key.len), entry));
	}
	return &entry->shadow;
}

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
	rollout->canary = state_rollout_controls(&rollout->row, key, row);
	rollout->canaries |= rollout->canary;
	rollout->other = rollout->canary ? tick->active : rollout->active;
	if (rollout->canary)
		tick->active = rollout->active;
	if (kind == ROW_CIRCUIT)
		return;
	tick->shadow = get_shadow(rollout, key);
	tick->shadow->active = rollout->other;
	tick->shadow->evaluated = false;
}

static void
compare_target(struct rollout *rollout, struct value row,
    const struct pipeline_shadow *shadow, uint64_t tick_s)
{
	const struct pipeline_version_result *current = rollout->canary ?
	    &shadow->candidate_result :
	    &shadow->active_result;
	const struct pipeline_version_result *candidate = rollout->canary ?
	    &shadow->active_result :
	    &shadow->candidate_result;
	struct row_object_ref ref;

	pipeline_compare(&rollout->row.comparison, current, candidate);
	row_object_ref_read(row, &ref);
	if (current->failure == PIPELINE_OK &&
	    candidate->failure == PIPELINE_OK)
		divergence_log_record(&rollout->divergence, ROW_TARGET, ref.key,
		    tick_s, current->proposed, candidate->proposed);
	if (rollout->examples.n == ROLLOUT_EXAMPLES_MAX ||
	    (current->failure == candidate->failure &&
		current->proposed == candidate->proposed &&
		current->desired == candidate->desired))
		return;
	avec_push(rollout->arena, &rollout->examples,
	    pipeline_example(rollout->arena, ref.key, value_int(current->proposed),
		candidate->failure == PIPELINE_OK ?
		    value_int(candidate->proposed) :
		    value_string_c(pipeline_failure_name(candidate->failure))));
}

/* Compares whether each version would open a closed circuit. The sums are
 * sampled every ROLLOUT_CIRCUITS_S. The divergence log also gets every tick at
 * which the circuit opens, which would bias the sums. */
static void
compare_circuit(struct rollout *rollout, struct value row,
    const struct pipeline_result *deciding, const struct pipeline_tick *tick,
    struct arena *arena)
{
	struct pipeline_tick other = *tick;
	uint64_t tick_s = (uint64_t)(tick->tick_ns / NS_PER_S);
	bool sampled = tick_s % ROLLOUT_CIRCUITS_S == 0;
	struct pipeline_result shadow_result;
	const struct pipeline_result *current = rollout->canary ?
	    &shadow_result :
	    deciding;
	const struct pipeline_result *candidate = rollout->canary ?
	    deciding :
	    &shadow_result;
	struct row_circuit circuit;

	if (!sampled && deciding->state == ROW_CLOSED)
		return;
	row_circuit_read(row, &circuit);
	if (circuit.state != ROW_CLOSED)
		return;
	other.active = rollout->other;
	pipeline_circuit(&other, row, arena, &shadow_result);
	if (sampled)
		pipeline_compare_circuit(&rollout->row.comparison, current,
		    candidate);
	divergence_log_record(&rollout->divergence, ROW_CIRCUIT, circuit.key,
	    tick_s, current->state != ROW_CLOSED,
	    candidate->state != ROW_CLOSED);
}

void
rollout_compare(struct rollout *rollout, enum row_object kind, struct value row,
    const struct pipeline_result *result, struct pipeline_tick *tick,
    struct arena *arena)
{
	const struct pipeline_shadow *shadow = tick->shadow;

	tick->shadow = NULL; /* a repeated evaluation uses only the deciding version */
	if (rollout->arena == NULL)
		return;
	if (shadow != NULL && shadow->evaluated)
		compare_target(rollout, row, shadow,
		    (uint64_t)(tick->tick_ns / NS_PER_S));
	else if (kind == ROW_CIRCUIT)
		compare_circuit(rollout, row, result, tick, arena);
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
	if (rollout->examples.n != 0)
		sums->examples = value_array(rollout->examples.items,
		    rollout->examples.n);
	sums->first = rollout->first;
	rollout->first = 0;
	pipeline_compare_end(sums, tick->period_ns);
	divergence_log_store(&rollout->divergence,
	    (uint64_t)(tick->tick_ns / NS_PER_S), rollout->arena, sums);
	over = rollout->row.phase == ROW_IN_PROGRESS &&
	    sums->ticks >= ROLLOUT_TICKS_MIN &&
	    sums->seconds >= (rollout->row.step == ROW_STEP_SHADOW ?
				     rollout->row.rules.shadow_s :
				     rollout->row.rules.canary_s);
	reason = check_canary(rollout);
	if (reason == NULL)
		reason = pipeline_check_rollout(policy, &rollout->row,
		    tick->tick_ns, arena);
	if (reason == NULL && over)
		reason = rollout_check_signature(view, str_from_c(rollout->region),
		    &rollout->row, arena);
	return rollout_build_commands(str_from_c(rollout->region),
	    &rollout->row, reason, over, arena, ret);
}
