/* Versions that go out in steps: first a version is asked what it would have decided of
 * late (replay), then beside the one that decides, and acts on nothing (shadow), then it
 * decides for a few (canary), and at last for all, which is an activation like any other.
 *
 * It stands in the row of what is active, whose place it is to take: another activation
 * ends it, as does a rollback. The leader compares the two at each tick, and writes here
 * what it found and what follows from it, so that whoever leads next goes on from there.
 * It names the rollout and the step that it speaks of: what people said meanwhile counts.
 * A step that failed is followed by none, unless a person says why it is to be. */
#include "storage/state/args.h"
#include "storage/state/internal.h"

/* -- for whom ------------------------------------------------------------- */

uint64_t
state_rollout_place(struct str key)
{
	unsigned char digest[SHA256_SIZE];

	sha256_bytes(key.p, key.len, digest);
	return (uint64_t)digest[0] << 8 | digest[1];
}

bool
state_rollout_is_on(const struct row_rollout *rollout)
{
	return rollout->known &&
	    (rollout->course == ROW_GOING || rollout->course == ROW_WAITING);
}

/* Is the object in the list? That has names within the region, and whole folders. */
static bool
is_named(struct value names, struct str key)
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

/* Has the object these labels, or is it set by agents with them? No labels are nobody's. */
static bool
has_labels(struct value labels, struct value object)
{
	struct row_target row; /* circuits have theirs at the same place */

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
state_rollout_has(const struct row_rollout *rollout, struct str key,
    struct value row)
{
	const struct row_rollout_rules *release = &rollout->release;
	uint64_t place;

	if (!state_rollout_is_on(rollout) || rollout->step != ROW_STEP_CANARY)
		return false;
	if (release->canary.tag == VALUE_ARRAY &&
	    is_named(release->canary, key))
		return true;
	if (release->canary_labels.tag == VALUE_OBJECT)
		return has_labels(release->canary_labels, row);
	if (release->canary.tag == VALUE_ARRAY)
		return false;
	place = state_rollout_place(key);
	return place * 100 < release->canary_percent * STATE_PLACES ||
	    place + 1 == rollout->compared.first;
}

/* -- its steps ------------------------------------------------------------ */

static enum err
rollout_put(struct apply *a, const struct row_active *active,
    struct value rollout)
{
	struct store_key key = key_of_text(active->region);

	return row_put(a->txn, STORE_ACTIVE, &key,
	    ROW_REWRITE(a->arena, active->raw, active, .rollout = rollout),
	    a->diag);
}

/* The first from this one on that the region's rules have. */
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

/* It decides for all, and the row that is active now remembers how it came to that. */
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
		e = make_active(a, &version, old, false, row.note, ret);
	if (e == OK)
		e = own_active(a, old->region, &active);
	return e != OK ?
	    e :
	    rollout_put(a, &active,
		ROW_REWRITE(a->arena, rollout, rollout,
		    .course = row_word_value(ROW_WORDS_course, ROW_DONE)));
}

/* The steps behind it, and the one that ends now. */
static struct value
passed(struct apply *a, const struct row_rollout *was, struct str note)
{
	VEC(struct value) steps = { 0 };

	for (uint32_t i = 0;
	     was->passed.tag == VALUE_ARRAY && i < was->passed.len; i++)
		avec_push(a->arena, &steps, was->passed.items[i]);
	avec_push(a->arena, &steps,
	    ROW_WRITE(a->arena, rollout_step,
		.step = row_word_value(ROW_WORDS_step, (int)was->step),
		.since = value_int(was->since), .until = value_int(a->time),
		.compared = was->compared.raw, .reason = row_text(was->reason),
		.by = note.len == 0 ? VALUE_UNDEF : value_string(a->by),
		.note = row_text(note)));
	return value_array(steps.items, steps.n);
}

/* A step begins; it has found nothing yet. */
static enum err
enter(struct apply *a, const struct row_active *active, struct value rollout,
    enum row_step step, struct value *ret)
{
	struct row_rollout was;
	enum err e;

	row_rollout_read(rollout, &was);
	step = step_from(&was.release, step);
	rollout = ROW_REWRITE(a->arena, rollout, rollout,
	    .step = row_word_value(ROW_WORDS_step, (int)step),
	    .course = row_word_value(ROW_WORDS_course, ROW_GOING),
	    .reason = VALUE_NIL, .taken_back = VALUE_NIL,
	    .since = value_int(a->time),
	    .compared = ROW_WRITE(a->arena, rollout_comparison,
		.first = wire_u64(a->arena, was.compared.first)));
	if (step == ROW_STEP_ALL)
		return finish(a, active, rollout, ret);
	e = rollout_put(a, active, rollout);
	a->changed |= e == OK;
	*ret = ROW_WRITE(a->arena, result,
	    .region = value_string(active->region),
	    .version = wire_u64(a->arena, was.version),
	    .step = row_word_value(ROW_WORDS_step, (int)step));
	return e;
}

enum err
make_rollout(struct apply *a, const struct row_version *version,
    const struct row_active *old, struct value release, struct str note,
    struct value *ret)
{
	struct value revision = wire_u64(a->arena, a->revision);

	return enter(a, old,
	    ROW_WRITE(a->arena, rollout,
		.version = wire_u64(a->arena, version->version),
		.sha256 = value_string(version->sha256),
		.size = wire_u64(a->arena, version->size), .release = release,
		.activation = revision, .revision = revision,
		.by = value_string(a->by), .time = value_int(a->time),
		.note = wire_text(note)),
	    ROW_STEP_REPLAY, ret);
}

/* -- the commands --------------------------------------------------------- */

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
		e = own_active(a, args.region, &old);
	if (e != OK)
		return e;
	if (!old.known)
		return err_set(a->diag, ERR_REFUSED,
		    "no bundle of region " STR_FMT
		    " decides yet that version %llu could be compared with: "
		    "bundle activate lets it decide at once",
		    STR_ARG(args.region), (unsigned long long)args.version);
	if (old.version == args.version)
		return err_set(a->diag, ERR_REFUSED,
		    "version %llu decides in "
		    "region " STR_FMT " already",
		    (unsigned long long)args.version, STR_ARG(args.region));
	return make_rollout(a, &version, &old, args.release, args.note, ret);
}

/* What stands: a course is turned to, and `reason` says why. */
static enum err
turn(struct apply *a, const struct row_active *active, enum row_course to,
    struct str reason, struct value *ret)
{
	const struct row_rollout *was = &active->rollout;
	enum err e = rollout_put(a, active,
	    ROW_REWRITE(a->arena, was->raw, rollout,
		.course = row_word_value(ROW_WORDS_course, (int)to),
		.turned = value_int(a->time),
		.reason = reason.len == 0 ? VALUE_NIL : value_string(reason)));

	a->changed |= e == OK;
	*ret = ROW_WRITE(a->arena, result,
	    .region = value_string(active->region),
	    .version = wire_u64(a->arena, was->version),
	    .step = row_word_value(ROW_WORDS_step, (int)was->step));
	return e;
}

/* Of one that stopped by itself it stays known why. */
enum err
stop_rollout(struct apply *a, const struct row_active *active, struct str why,
    struct value *ret)
{
	const struct row_rollout *was = &active->rollout;
	const char *reason = arena_printf(a->arena,
	    STR_FMT "%s" STR_FMT " stopped it%s" STR_FMT, STR_ARG(was->reason),
	    was->reason.len == 0 ? "" : "; ", STR_ARG(a->by),
	    why.len == 0 ? "" : ": ", STR_ARG(why));
	struct row_active taken = *active;

	taken.rollout.raw = ROW_REWRITE(a->arena, was->raw, rollout,
	    .taken_back = value_bool(true));
	return turn(a, &taken, ROW_STOPPED, str_from_c(reason), ret);
}

/* May what is on its way take this turn? */
static enum err
check_turn(struct apply *a, const struct args_turn_rollout *args,
    const struct row_rollout *was, enum row_course to)
{
	bool leader = args->activation != UINT64_MAX;

	if (leader &&
	    (was->activation != args->activation ||
		!str_eq_c(args->step,
		    row_word(ROW_WORDS_step, (int)was->step)) ||
		!state_rollout_is_on(was) ||
		(args->next && was->course != ROW_GOING)))
		return err_set(a->diag, ERR_CONFLICT,
		    "the rollout went another way meanwhile");
	if (!was->known || was->course == ROW_DONE)
		return err_set(a->diag, ERR_NOTFOUND,
		    "no version is on its way "
		    "in region " STR_FMT,
		    STR_ARG(args->region));
	if (args->next && !leader && args->note.len == 0)
		return err_set(a->diag, ERR_INVAL,
		    "a note is due: why is it to "
		    "go on with the next step?");
	if (args->next || (to != was->course && was->course != ROW_STOPPED) ||
	    (to == ROW_STOPPED && !was->taken_back))
		return OK;
	if (was->course == ROW_STOPPED)
		return err_set(a->diag, ERR_REFUSED,
		    "version %llu stopped at %s: " STR_FMT
		    "; rollout resume --force goes on with the next step",
		    (unsigned long long)was->version,
		    row_word(ROW_WORDS_step, (int)was->step),
		    STR_ARG(was->reason));
	return err_set(a->diag, ERR_REFUSED, "version %llu is %s already",
	    (unsigned long long)was->version,
	    row_word(ROW_WORDS_course, (int)to));
}

enum err
apply_turn_rollout(struct apply *a, const struct state_command *c,
    struct value *ret)
{
	struct args_turn_rollout args;
	struct row_active active;
	int to = ROW_GOING;
	enum err e;

	args_turn_rollout_read(c->args, &args);
	e = own_active(a, args.region, &active);
	if (e == OK &&
	    (!row_word_read(ROW_WORDS_course, args.to, &to) || to == ROW_DONE ||
		(args.next && to != ROW_GOING)))
		e = err_set(a->diag, ERR_INVAL,
		    "a rollout is going, waiting or stopped");
	if (e == OK)
		e = check_turn(a, &args, &active.rollout, (enum row_course)to);
	if (e != OK)
		return e;
	if (args.next)
		return enter(a, &active,
		    ROW_REWRITE(a->arena, active.rollout.raw, rollout,
			.passed = passed(a, &active.rollout, args.note)),
		    (enum row_step)(active.rollout.step + 1), ret);
	if (to == ROW_STOPPED && args.text.len == 0)
		return stop_rollout(a, &active, args.note, ret);
	return turn(a, &active, (enum row_course)to, args.text, ret);
}

/* As with quiet decisions, nobody's revision moves. */
enum err
apply_note_rollout(struct apply *a, const struct state_command *c,
    struct value *ret)
{
	struct args_note_rollout args;
	struct row_active active;
	enum err e;

	UNUSED(ret);
	args_note_rollout_read(c->args, &args);
	e = own_active(a, args.region, &active);
	if (e != OK)
		return e;
	if (!state_rollout_is_on(&active.rollout) ||
	    active.rollout.activation != args.activation ||
	    !str_eq_c(args.step,
		row_word(ROW_WORDS_step, (int)active.rollout.step)))
		return err_set(a->diag, ERR_CONFLICT,
		    "the rollout went another way meanwhile");
	return rollout_put(a, &active,
	    ROW_REWRITE(a->arena, active.rollout.raw, rollout,
		.compared = args.compared));
}
