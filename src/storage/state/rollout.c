/* State machine of progressive bundle rollouts: backtest (replay), shadow
 * evaluation, canary, and finally a normal activation.
 *
 * A rollout is stored in the region's active row, so another activation or a
 * rollback ends it. The leader compares the two versions at each tick and
 * commits its results and phase changes, so that a new leader can continue. Its
 * commands name the rollout and step, so a concurrent user action wins. After a
 * failed step, only a user who gives a note can advance the rollout. */
#include "storage/state/args.h"
#include "storage/state/internal.h"

/* Canary selection */

uint64_t
state_canary_position(struct str key)
{
	unsigned char digest[SHA256_SIZE];

	sha256_bytes(key.p, key.len, digest);
	return (uint64_t)digest[0] << 8 | digest[1];
}

bool
state_rollout_in_progress(const struct row_rollout *rollout)
{
	return rollout->known &&
	    (rollout->phase == ROW_IN_PROGRESS || rollout->phase == ROW_WAITING);
}

/* Returns true if `names` lists the object, by its key without the region or by
 * a prefix that ends in a slash. */
static bool
is_listed(struct value names, struct str key)
{
	ptrdiff_t slash = str_find(key, STR("/"), 0);
	struct str rest = str_from(key.p + slash + 1,
	    key.len - (size_t)(slash + 1));

	for (uint32_t i = 0; i < names.len; i++) {
		struct value item = names.items[i];
		struct str name = item.tag == VALUE_STRING ? value_str(item) :
							     STR("");

		if (str_eq(rest, name) ||
		    (str_ends_with(name, STR("/")) &&
			str_starts_with(rest, name)))
			return true;
	}
	return false;
}

/* Returns true if the object or its actuator selector has all of `labels`. An
 * empty set matches nothing. */
static bool
has_labels(struct value labels, struct value object)
{
	struct row_target row; /* also reads a circuit's labels */

	row_target_read(object, &row);
	for (uint32_t i = 0; i < labels.len; i++) {
		const struct value_pair *label = &labels.pairs[i];

		if (!value_eq(value_get(row.spec.labels, label->key),
			label->val) &&
		    !value_eq(value_get(row.spec.actuator.labels, label->key),
			label->val))
			return false;
	}
	return labels.len != 0;
}

bool
state_rollout_controls(const struct row_rollout *rollout, struct str key,
    struct value row)
{
	const struct row_rollout_rules *release = &rollout->rules;
	uint64_t position;

	if (!state_rollout_in_progress(rollout) || rollout->step != ROW_STEP_CANARY)
		return false;
	if (release->canary.tag == VALUE_ARRAY &&
	    is_listed(release->canary, key))
		return true;
	if (release->canary_labels.tag == VALUE_OBJECT)
		return has_labels(release->canary_labels, row);
	if (release->canary.tag == VALUE_ARRAY)
		return false;
	position = state_canary_position(key);
	return position * 100 < release->canary_percent * STATE_CANARY_POSITIONS ||
	    position + 1 == rollout->comparison.first;
}

/* Steps */

static enum err
rollout_put(struct apply *a, const struct row_active *active,
    struct value rollout)
{
	struct store_key key = key_from_text(active->region);

	return row_put(a->txn, STORE_ACTIVE, &key,
	    ROW_REWRITE(a->arena, active->raw, active, .rollout = rollout),
	    a->diag);
}

/* Returns the first step at or after `step` that the rules enable. */
static enum row_step
step_from(const struct row_rollout_rules *release, enum row_step step)
{
	if (step == ROW_STEP_REPLAY && release->replay_s == 0)
		step = ROW_STEP_SHADOW;
	if (step == ROW_STEP_SHADOW && release->shadow_s == 0)
		step = ROW_STEP_CANARY;
	return step == ROW_STEP_CANARY && release->canary_s == 0 ?
	    ROW_STEP_ALL :
	    step;
}

/* Activates the candidate and keeps the finished rollout in the new active row. */
static enum err
finish(struct apply *a, const struct row_active *old, struct value rollout,
    struct value *ret)
{
	struct row_version version;
	struct row_rollout row;
	struct row_active active;
	enum err e;

	row_rollout_read(rollout, &row);
	e = version_get(a, old->region, row.version, &version);
	if (e == OK)
		e = activate_version(a, &version, old, false, row.note, ret);
	if (e == OK)
		e = active_get_own(a, old->region, &active);
	return e != OK ?
	    e :
	    rollout_put(a, &active,
		ROW_REWRITE(a->arena, rollout, rollout,
		    .phase = row_enum_value(ROW_ENUM_phase, ROW_DONE)));
}

/* Returns the completed steps, with the current one appended. */
static struct value
completed_steps(struct apply *a, const struct row_rollout *current, struct str note)
{
	VEC(struct value) steps = { 0 };

	for (uint32_t i = 0; current->completed_steps.tag == VALUE_ARRAY &&
	     i < current->completed_steps.len;
	     i++)
		avec_push(a->arena, &steps, current->completed_steps.items[i]);
	avec_push(a->arena, &steps,
	    ROW_WRITE(a->arena, rollout_step,
		.step = row_enum_value(ROW_ENUM_step, (int)current->step),
		.since = value_int(current->since), .until = value_int(a->time),
		.comparison = current->comparison.raw,
		.reason = row_text(current->reason),
		.user = note.len == 0 ? VALUE_UNDEF : value_string(a->principal),
		.note = row_text(note)));
	return value_array(steps.items, steps.n);
}

/* Starts a step with empty comparison results. */
static enum err
enter_step(struct apply *a, const struct row_active *active, struct value rollout,
    enum row_step step, struct value *ret)
{
	struct row_rollout current;
	enum err e;

	row_rollout_read(rollout, &current);
	step = step_from(&current.rules, step);
	rollout = ROW_REWRITE(a->arena, rollout, rollout,
	    .step = row_enum_value(ROW_ENUM_step, (int)step),
	    .phase = row_enum_value(ROW_ENUM_phase, ROW_IN_PROGRESS),
	    .reason = VALUE_NIL, .aborted = VALUE_NIL,
	    .since = value_int(a->time),
	    .comparison = ROW_WRITE(a->arena, rollout_comparison,
		.first = wire_u64(a->arena, current.comparison.first)));
	if (step == ROW_STEP_ALL)
		return finish(a, active, rollout, ret);
	e = rollout_put(a, active, rollout);
	a->changed |= e == OK;
	*ret = ROW_WRITE(a->arena, result,
	    .region = value_string(active->region),
	    .version = wire_u64(a->arena, current.version),
	    .step = row_enum_value(ROW_ENUM_step, (int)step));
	return e;
}

enum err
begin_rollout(struct apply *a, const struct row_version *version,
    const struct row_active *old, struct value release, struct str note,
    struct value *ret)
{
	struct value revision = wire_u64(a->arena, a->revision);

	return enter_step(a, old,
	    ROW_WRITE(a->arena, rollout,
		.version = wire_u64(a->arena, version->version),
		.sha256 = value_string(version->sha256),
		.size = wire_u64(a->arena, version->size), .rules = release,
		.activation = revision, .revision = revision,
		.user = value_string(a->principal), .time = value_int(a->time),
		.note = wire_text(note)),
	    ROW_STEP_REPLAY, ret);
}

/* Command handlers */

enum err
apply_start_rollout(struct apply *a, const struct state_command *c,
    struct value *ret)
{
	struct args_start_rollout args;
	struct row_version version;
	struct row_active old;
	enum err e;

	args_start_rollout_read(c->args, &args);
	e = version_get(a, args.region, args.version, &version);
	if (e == OK)
		e = active_get_own(a, args.region, &old);
	if (e != OK)
		return e;
	if (!old.known)
		return err_set(a->diag, ERR_REFUSED,
		    "region " STR_FMT
		    " has no active bundle to compare version %llu with: use "
		    "`regent bundle activate` instead",
		    STR_ARG(args.region), (unsigned long long)args.version);
	if (old.version == args.version)
		return err_set(a->diag, ERR_REFUSED,
		    "version %llu is active in region " STR_FMT " already",
		    (unsigned long long)args.version, STR_ARG(args.region));
	return begin_rollout(a, &version, &old, args.rules, args.note, ret);
}

/* Sets the rollout's phase and its reason. */
static enum err
set_phase(struct apply *a, const struct row_active *active, enum row_phase to,
    struct str reason, struct value *ret)
{
	const struct row_rollout *current = &active->rollout;
	enum err e = rollout_put(a, active,
	    ROW_REWRITE(a->arena, current->raw, rollout,
		.phase = row_enum_value(ROW_ENUM_phase, (int)to),
		.phase_changed = value_int(a->time),
		.reason = reason.len == 0 ? VALUE_NIL : value_string(reason)));

	a->changed |= e == OK;
	*ret = ROW_WRITE(a->arena, result,
	    .region = value_string(active->region),
	    .version = wire_u64(a->arena, current->version),
	    .step = row_enum_value(ROW_ENUM_step, (int)current->step));
	return e;
}

/* Keeps the reason of an earlier automatic stop. The text is stored in the
 * replicated state. */
enum err
stop_rollout(struct apply *a, const struct row_active *active, struct str note,
    struct value *ret)
{
	const struct row_rollout *current = &active->rollout;
	const char *reason = arena_printf(a->arena,
	    STR_FMT "%s" STR_FMT " stopped it%s" STR_FMT, STR_ARG(current->reason),
	    current->reason.len == 0 ? "" : "; ", STR_ARG(a->principal),
	    note.len == 0 ? "" : ": ", STR_ARG(note));
	struct row_active aborted = *active;

	aborted.rollout.raw = ROW_REWRITE(a->arena, current->raw, rollout,
	    .aborted = value_bool(true));
	return set_phase(a, &aborted, ROW_STOPPED, str_from_c(reason), ret);
}

/* Checks that the phase transition is allowed. */
static enum err
check_transition(struct apply *a, const struct args_turn_rollout *args,
    const struct row_rollout *current, enum row_phase to)
{
	bool leader = args->activation != UINT64_MAX;

	if (leader &&
	    (current->activation != args->activation ||
		!str_eq_c(args->step,
		    row_enum_name(ROW_ENUM_step, (int)current->step)) ||
		!state_rollout_in_progress(current) ||
		(args->next && current->phase != ROW_IN_PROGRESS)))
		return err_set(a->diag, ERR_CONFLICT,
		    "the rollout has changed in the meantime");
	if (!current->known || current->phase == ROW_DONE)
		return err_set(a->diag, ERR_NOTFOUND,
		    "no rollout is in progress in region " STR_FMT,
		    STR_ARG(args->region));
	if (args->next && !leader && args->note.len == 0)
		return err_set(a->diag, ERR_INVAL,
		    "a note is required to advance to the next step");
	if (args->next ||
	    (to != current->phase && current->phase != ROW_STOPPED) ||
	    (to == ROW_STOPPED && !current->aborted))
		return OK;
	if (current->phase == ROW_STOPPED)
		return err_set(a->diag, ERR_REFUSED,
		    "version %llu stopped at %s: " STR_FMT
		    "; use `regent rollout resume --force` to continue with "
		    "the next step",
		    (unsigned long long)current->version,
		    row_enum_name(ROW_ENUM_step, (int)current->step),
		    STR_ARG(current->reason));
	return err_set(a->diag, ERR_REFUSED, "version %llu is already %s",
	    (unsigned long long)current->version,
	    row_enum_name(ROW_ENUM_phase, (int)to));
}

enum err
apply_turn_rollout(struct apply *a, const struct state_command *c,
    struct value *ret)
{
	struct args_turn_rollout args;
	struct row_active active;
	int to = ROW_IN_PROGRESS;
	enum err e;

	args_turn_rollout_read(c->args, &args);
	e = active_get_own(a, args.region, &active);
	if (e == OK &&
	    (!row_enum_parse(ROW_ENUM_phase, args.to, &to) || to == ROW_DONE ||
		(args.next && to != ROW_IN_PROGRESS)))
		e = err_set(a->diag, ERR_INVAL,
		    "the phase must be going, waiting or stopped");
	if (e == OK)
		e = check_transition(a, &args, &active.rollout,
		    (enum row_phase)to);
	if (e != OK)
		return e;
	if (args.next)
		return enter_step(a, &active,
		    ROW_REWRITE(a->arena, active.rollout.raw, rollout,
			.completed_steps = completed_steps(a, &active.rollout,
			    args.note)),
		    (enum row_step)(active.rollout.step + 1), ret);
	if (to == ROW_STOPPED && args.text.len == 0)
		return stop_rollout(a, &active, args.note, ret);
	return set_phase(a, &active, (enum row_phase)to, args.text, ret);
}

/* Like a quiet decision, this changes no revision. */
enum err
apply_note_rollout(struct apply *a, const struct state_command *c,
    struct value *ret)
{
	struct args_note_rollout args;
	struct row_active active;
	enum err e;

	UNUSED(ret);
	args_note_rollout_read(c->args, &args);
	e = active_get_own(a, args.region, &active);
	if (e != OK)
		return e;
	if (!state_rollout_in_progress(&active.rollout) ||
	    active.rollout.activation != args.activation ||
	    !str_eq_c(args.step,
		row_enum_name(ROW_ENUM_step, (int)active.rollout.step)))
		return err_set(a->diag, ERR_CONFLICT,
		    "the rollout has changed in the meantime");
	return rollout_put(a, &active,
	    ROW_REWRITE(a->arena, active.rollout.raw, rollout,
		.comparison = args.comparison));
}
