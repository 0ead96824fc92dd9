/* A version on its way, from tick to tick, once it was replayed. */
#include "controller/rollout/analysis.h"

#include "controller/replica/eval_inputs.h"
#include "storage/state/args.h"

struct onlooker { /* of a target */
	struct pipeline_beside beside;
	char key[]; /* without an end */
};

/* -- which version ----------------------------------------------------------------- */

static void
drop_policy(struct rollout *r)
{
	struct map_entry *entry;

	for (size_t i = 0; (entry = map_next(&r->onlookers, &i)) != NULL;)
		mem_free(entry->data);
	map_fini(&r->onlookers);
	pipeline_policy_free(r->policy);
	r->policy = NULL;
	r->active = (struct pipeline_active){ .version = 0 };
}

void
rollout_fini(struct rollout *r)
{
	drop_policy(r);
	diary_fini(&r->diary);
	arena_free(r->arena);
	*r = (struct rollout){ .arena = NULL };
}

static void
load_policy(struct rollout *r, struct state_view *view)
{
	struct str region = str_from_c(r->region);
	const struct row_active bundle = { .sha256 = r->row.sha256,
		.size = r->row.size };
	struct arena *arena = arena_new();
	struct rego_errors errors = { .arena = arena };
	struct value external = VALUE_UNDEF;
	struct diag diag = { 0 };
	enum err e = state_external(view, region, arena, &external, r->external,
	    &diag);

	if (e == OK)
		e = compile_active_bundle(view, &bundle, external, &r->policy,
		    &errors, &diag);
	if (e != OK)
		log_error("region " STR_FMT
			  ": version %llu, which is on its way, "
			  "cannot be asked: %s",
		    STR_ARG(region), (unsigned long long)r->row.version,
		    errors.list.n != 0 ? errors.list.items[0].text : diag.text);
	r->active = (struct pipeline_active){ .policy = r->policy,
		.version = r->row.version,
		.activation = r->row.activation,
		.external = r->external };
	arena_free(arena);
}

/* The state has the sums of the last tick of targets, and we what came since. Another
 * member may have led meanwhile: then it knows more. */
static void
take_row(struct rollout *r, const struct row_rollout *row)
{
	struct row_rollout was = r->row;
	struct row_rollout_comparison *sums = &r->row.compared, state;

	arena_free(r->arena);
	r->arena = arena_new();
	r->examples.items = NULL;
	r->examples.n = r->examples.cap = 0;
	row_rollout_read(value_copy(r->arena, row->raw), &r->row);
	state = *sums;
	if (was.activation != row->activation || was.step != row->step ||
	    was.compared.seconds < state.seconds) {
		diary_read(&r->diary, &state);
		return;
	}
	*sums = was.compared;
	sums->first = state.first;
	sums->examples = state.examples;
	sums->periods = state.periods;
	sums->most = state.most;
}

void
rollout_renew(struct rollout *r, struct state_view *view, const char *region,
    const struct row_rollout *row, const char *external)
{
	if (!state_rollout_is_on(row) || row->step == ROW_STEP_REPLAY) {
		if (r->arena != NULL)
			rollout_fini(r);
		return;
	}
	take_row(r, row);
	r->region = region;
	if (r->active.activation == row->activation &&
	    strcmp(r->external, external) == 0)
		return;
	drop_policy(r);
	load_policy(r, view);
}

/* -- one object -------------------------------------------------------------------- */

static struct pipeline_beside *
onlooker_of(struct rollout *r, struct str key)
{
	struct onlooker *onlooker = map_get(&r->onlookers, key);

	if (onlooker == NULL) {
		onlooker = mem_zalloc(sizeof(*onlooker) + key.len);
		memcpy(onlooker->key, key.p, key.len);
		IGNORE_RESULT(map_put(&r->onlookers, str_from(onlooker->key, key.len),
			    onlooker));
	}
	return &onlooker->beside;
}

void
rollout_begin(struct rollout *r, enum row_object kind, struct value row,
    struct str key, struct pipeline_tick *tick)
{
	uint64_t place;

	tick->beside = NULL;
	if (r->arena == NULL)
		return;
	place = state_rollout_place(key) + 1;
	r->first = r->first == 0 ? place : MIN(r->first, place);
	r->canary = state_rollout_has(&r->row, key, row);
	r->canaries |= r->canary;
	r->other = r->canary ? tick->active : r->active;
	if (r->canary)
		tick->active = r->active;
	if (kind == ROW_CIRCUIT)
		return;
	tick->beside = onlooker_of(r, key);
	tick->beside->active = r->other;
	tick->beside->asked = false;
}

static void
take_target(struct rollout *r, struct value row,
    const struct pipeline_beside *beside, uint64_t tick_s)
{
	const struct pipeline_said *now = r->canary ? &beside->aside :
						      &beside->acts;
	const struct pipeline_said *then = r->canary ? &beside->acts :
						       &beside->aside;
	struct row_object_ref named;

	pipeline_compare(&r->row.compared, now, then);
	row_object_ref_read(row, &named);
	if (now->failure == PIPELINE_GOOD && then->failure == PIPELINE_GOOD)
		diary_take(&r->diary, ROW_TARGET, named.key, tick_s,
		    now->wants, then->wants);
	if (r->examples.n == RELEASE_EXAMPLES_MAX ||
	    (now->failure == then->failure && now->wants == then->wants &&
		now->desired == then->desired))
		return;
	avec_push(r->arena, &r->examples,
	    pipeline_example(r->arena, named.key, value_int(now->wants),
		then->failure == PIPELINE_GOOD ?
		    value_int(then->wants) :
		    value_string_c(pipeline_failure_name(then->failure))));
}

/* A closed circuit: would it open now? What is open already says nothing more. The diary
 * also has the tick at which one begins to deny, which the sums would count too often. */
static void
take_circuit(struct rollout *r, struct value row,
    const struct pipeline_result *acts, const struct pipeline_tick *tick,
    struct arena *arena)
{
	struct pipeline_tick other = *tick;
	uint64_t tick_s = (uint64_t)(tick->tick_ns / NS_PER_S);
	bool due = tick_s % ROLLOUT_CIRCUITS_S == 0;
	struct pipeline_result aside;
	const struct pipeline_result *now = r->canary ? &aside : acts;
	const struct pipeline_result *then = r->canary ? acts : &aside;
	struct row_circuit circuit;

	if (!due && acts->state == ROW_CLOSED)
		return;
	row_circuit_read(row, &circuit);
	if (circuit.state != ROW_CLOSED)
		return;
	other.active = r->other;
	pipeline_circuit(&other, row, arena, &aside);
	if (due)
		pipeline_compare_circuit(&r->row.compared, now, then);
	diary_take(&r->diary, ROW_CIRCUIT, circuit.key, tick_s,
	    now->state != ROW_CLOSED, then->state != ROW_CLOSED);
}

void
rollout_take(struct rollout *r, enum row_object kind, struct value row,
    const struct pipeline_result *result, struct pipeline_tick *tick,
    struct arena *arena)
{
	const struct pipeline_beside *beside = tick->beside;

	tick->beside = NULL; /* who asks again asks who decided */
	if (r->arena == NULL)
		return;
	if (beside != NULL && beside->asked)
		take_target(r, row, beside,
		    (uint64_t)(tick->tick_ns / NS_PER_S));
	else if (kind == ROW_CIRCUIT)
		take_circuit(r, row, result, tick, arena);
}

/* -- all of them ------------------------------------------------------------------- */

size_t
rollout_say(struct str region, const struct row_rollout *row,
    const char *reason, bool over, struct arena *arena,
    struct state_command ret[ROLLOUT_SAYS_MAX])
{
	struct value where = value_copy(arena, value_string(region));
	struct value activation = wire_u64(arena, row->activation);
	struct value step = row_word_value(ROW_WORDS_step, (int)row->step);

	if (reason != NULL)
		log_warn("region " STR_FMT
			 ": version %llu, which was on its way, stops: %s",
		    STR_ARG(region), (unsigned long long)row->version, reason);
	ret[0] = (struct state_command){ .kind = STATE_NOTE_ROLLOUT,
		.args = wire_object(arena,
		    ARGS_FIELDS(note_rollout, .region = where,
			.activation = activation, .step = step,
			.compared = value_copy(arena,
			    pipeline_compared(arena, &row->compared)))) };
	ret[1] = (struct state_command){ .kind = STATE_TURN_ROLLOUT,
		.args = wire_object(arena,
		    ARGS_FIELDS(turn_rollout, .region = where,
			.activation = activation, .step = step,
			.to = row_word_value(ROW_WORDS_course,
			    reason != NULL ? ROW_STOPPED : ROW_GOING),
			.next = value_bool(reason == NULL),
			.text = reason == NULL ? VALUE_UNDEF :
						 value_string_c(reason))) };
	return reason != NULL || over ? 2 : 1;
}

/* Where names and labels are nobody's, nothing would be found. */
static const char *
judge_canary(struct rollout *r)
{
	r->n_none = r->row.step != ROW_STEP_CANARY || r->canaries ?
	    0 :
	    r->n_none + 1;
	r->canaries = false;
	return r->n_none < RELEASE_TICKS_MIN ?
	    NULL :
	    "no target or circuit is what data.regent.release says of the canary";
}

size_t
rollout_judge(struct rollout *r, const struct pipeline_policy *policy,
    const struct pipeline_tick *tick, struct arena *arena,
    struct state_command ret[ROLLOUT_SAYS_MAX])
{
	struct row_rollout_comparison *sums = &r->row.compared;
	const char *reason;
	bool over;

	if (r->arena == NULL)
		return 0;
	if (r->examples.n != 0)
		sums->examples = value_array(r->examples.items, r->examples.n);
	sums->first = r->first;
	r->first = 0;
	pipeline_compare_end(sums, tick->period_ns);
	diary_write(&r->diary, (uint64_t)(tick->tick_ns / NS_PER_S), r->arena,
	    sums);
	over = r->row.course == ROW_GOING && sums->ticks >= RELEASE_TICKS_MIN &&
	    sums->seconds >= (r->row.step == ROW_STEP_SHADOW ?
				     r->row.release.shadow_s :
				     r->row.release.canary_s);
	reason = judge_canary(r);
	if (reason == NULL)
		reason = pipeline_release_judge(policy, &r->row, tick->tick_ns,
		    arena);
	return rollout_say(str_from_c(r->region), &r->row, reason, over, arena,
	    ret);
}
