/* Commands on targets, circuits and agents. */
#include <stdio.h>

#include "storage/state/args.h"
#include "storage/state/internal.h"

/* What a command on an object works with. */
struct object {
	struct str text; /* its key */
	struct state_key parts;
	struct store_key key;
	struct value row; /* undefined where there is none */
	/* The row as it was read; the other one is empty. */
	struct row_target target;
	struct row_circuit circuit;
};

static enum err
object_get(struct apply *a, struct str key, enum row_object kind,
    struct object *ret)
{
	struct object o = { .text = key, .row = VALUE_UNDEF };
	enum err e;

	e = state_object_key(o.text, kind, &o.parts, a->diag);
	if (e != OK)
		return e;
	o.key = key_of_object(&o.parts);
	e = row_get(a->txn, object_table(kind), &o.key, a->arena, &o.row,
	    a->diag);
	if (e != OK && e != ERR_NOTFOUND)
		return e;
	if (kind == ROW_CIRCUIT)
		row_circuit_read(o.row, &o.circuit);
	else
		row_target_read(o.row, &o.target);
	*ret = o;
	return OK;
}

static enum err
no_object(struct apply *a, const struct object *o, const char *what)
{
	return err_set(a->diag, ERR_NOTFOUND, "there is no %s " STR_FMT, what,
	    STR_ARG(o->text));
}

static struct value
changed_by(struct apply *a)
{
	return ROW_WRITE(a->arena, change,
	    .revision = wire_u64(a->arena, a->revision),
	    .time = value_int(a->time), .by = value_string(a->by));
}

static struct value
key_and_revision(struct apply *a, struct str key)
{
	return ROW_WRITE(a->arena, result, .key = value_string(key),
	    .revision = wire_u64(a->arena, a->revision));
}

enum err
apply_room_for_one(struct apply *a, enum store_table table, uint64_t max,
    const char *what)
{
	uint64_t n;
	enum err e = apply_room(a);

	if (e == OK)
		e = store_count(a->txn, table, &n, a->diag);
	if (e == OK && n >= max)
		return err_set(a->diag, ERR_LIMIT, "there are %llu %s already",
		    (unsigned long long)n, what);
	return e;
}

static bool
is_held(struct value row, enum row_object kind)
{
	struct row_circuit machine;
	struct row_target target;

	if (kind == ROW_TARGET) {
		row_target_read(row, &target);
		return target.hold.known;
	}
	row_circuit_read(row, &machine);
	return machine.hold.known;
}

/* Writes the object's row, with the entry's revision, and tells the feed. The
 * stream was made before: nothing but the row's own size can be refused. */
static enum err
object_put(struct apply *a, struct object *o, enum row_object kind,
    struct value row)
{
	enum err e;

	row = ROW_REWRITE(a->arena, row, object_common, .key = value_string(o->text),
	    .revision = wire_u64(a->arena, a->revision));
	e = row_put(a->txn, object_table(kind), &o->key, row, a->diag);
	if (e == OK)
		e = hold_index(a, &o->key, is_held(row, kind));
	if (e == OK)
		apply_change(a, o->parts.region,
		    row_word(ROW_WORDS_object, kind), o->text);
	return e;
}

static enum err
object_delete(struct apply *a, struct str key, enum row_object kind,
    struct value *ret)
{
	struct object o;
	enum err e = object_get(a, key, kind, &o);

	if (e != OK)
		return e;
	if (!value_defined(o.row))
		return no_object(a, &o, row_word(ROW_WORDS_object, kind));
	e = store_delete(a->txn, object_table(kind), &o.key, a->diag);
	if (e == OK)
		e = hold_index(a, &o.key, false);
	if (e != OK)
		return e;
	apply_change(a, o.parts.region, row_word(ROW_WORDS_object, kind),
	    o.text);
	*ret = key_and_revision(a, o.text);
	return OK;
}

/* -- what operators hold for a time --------------------------------------- */

/* {by, time, note} and until, which is counted from the committed time. */
static struct value
hold_value(struct apply *a, uint64_t ns, struct str note)
{
	return ROW_WRITE(a->arena, override,
	    .by = value_string(a->by), .time = value_int(a->time),
	    .until = ns == 0 ? VALUE_UNDEF :
		value_int(a->time + (int64_t)ns),
	    .note = wire_text(note));
}

bool
hold_is_on(const struct row_override *hold, int64_t tick)
{
	return hold->known && hold->until > tick;
}

struct value
hold_ended(struct apply *a, struct value object, enum row_object kind)
{
	if (kind == ROW_TARGET)
		return ROW_REWRITE(a->arena, object, target, .hold = VALUE_NIL);
	return ROW_REWRITE(a->arena, object, circuit, .hold = VALUE_NIL,
	    .mode = row_word_value(ROW_WORDS_mode, ROW_AUTO));
}

enum err
hold_index(struct apply *a, const struct store_key *key, bool held)
{
	enum err e;

	if (held)
		return store_put(a->txn, STORE_HELD, key, STR(""), a->diag);
	e = store_delete(a->txn, STORE_HELD, key, a->diag);
	return e == ERR_NOTFOUND ? OK : e;
}

/* -- targets -------------------------------------------------------------- */

static uint64_t
clamp(uint64_t n, const struct row_target_spec *spec)
{
	return MAX(MIN(n, spec->max), spec->min);
}

/* Is the target no longer set by those who set it until now? Other labels leave
 * the lease: the leader sees to it that it moves in time. */
static bool
is_moved(const struct row_target *target, const struct row_target_spec *spec)
{
	const struct row_actuator *was = &target->spec.actuator;
	const struct row_actuator *is = &spec->actuator;

	if (!target->known ||
	    (value_defined(was->labels) && value_defined(is->labels)))
		return false;
	return was->known != is->known ||
	    (is->known && !value_eq(was->raw, is->raw));
}

/* What a target begins with. */
static uint64_t
first_of(const struct row_target_spec *spec)
{
	return clamp(spec->replicas != UINT64_MAX ? spec->replicas :
						    MAX(spec->min, UINT64_C(1)),
	    spec);
}

/* Without a bundle there are decisions, too, but they leave the number alone. */
bool
state_is_decided(const struct row_target *target)
{
	return target->hold.known ||
	    (target->decided.known &&
		(target->version != 0 ||
		    target->desired != first_of(&target->spec)));
}

static uint64_t
desired_of(const struct row_target *target, const struct row_target_spec *spec)
{
	bool begins = !target->known ||
	    (spec->replicas != UINT64_MAX && !state_is_decided(target));

	return begins ? first_of(spec) : clamp(target->desired, spec);
}

enum err
apply_put_target(struct apply *a, const struct state_command *c,
    struct value *ret)
{
	struct args_put_target args;
	struct row_target_spec spec;
	struct value desired;
	struct object o;
	bool moved;
	enum err e;

	args_put_target_read(c->args, &args);
	row_target_spec_read(args.spec, &spec);
	e = object_get(a, args.key, ROW_TARGET, &o);
	if (e == OK && !value_defined(o.row))
		e = apply_room_for_one(a, STORE_TARGET, STATE_TARGETS_MAX,
		    "targets");
	if (e == OK)
		e = apply_stream(a, o.parts.region);
	if (e != OK)
		return e;
	/* Whoever set it until now is out, and what it did counts no more. */
	moved = is_moved(&o.target, &spec);
	desired = wire_u64(a->arena, desired_of(&o.target, &spec));
	e = object_put(a, &o, ROW_TARGET, ROW_REWRITE(a->arena, o.row, target,
	    .spec = args.spec, .desired = desired,
	    .lease = moved ? VALUE_NIL : VALUE_UNDEF,
	    .done = moved ? VALUE_NIL : VALUE_UNDEF,
	    .fence = moved ? wire_u64(a->arena, a->revision) :
		VALUE_UNDEF,
	    .changed = changed_by(a)));
	/* What a new target begins with, unless more runs there already. */
	if (e == OK)
		*ret = ROW_REWRITE(a->arena, key_and_revision(a, o.text),
		    result, .desired = desired);
	return e;
}

enum err
apply_delete_target(struct apply *a, const struct state_command *c,
    struct value *ret)
{
	struct args_delete_target args;

	args_delete_target_read(c->args, &args);
	return object_delete(a, args.key, ROW_TARGET, ret);
}

/* What is asked for holds at once, not only from the next tick on. */
enum err
apply_pin_target(struct apply *a, const struct state_command *c,
    struct value *ret)
{
	struct args_pin_target args;
	const struct row_target_spec *spec;
	uint64_t asked;
	struct value hold;
	struct object o;
	bool set;
	enum err e;

	args_pin_target_read(c->args, &args);
	e = object_get(a, args.key, ROW_TARGET, &o);
	if (e != OK)
		return e;
	if (!value_defined(o.row))
		return no_object(a, &o, "target");
	spec = &o.target.spec;
	set = args.replicas != UINT64_MAX;
	asked = set ? args.replicas : o.target.desired;
	if (asked != clamp(asked, spec))
		return err_set(a->diag, ERR_REFUSED, "%llu is outside of the "
		    "target's bounds, %llu to %llu", (unsigned long long)asked,
		    (unsigned long long)clamp(0, spec),
		    (unsigned long long)clamp(UINT32_MAX, spec));
	hold = ROW_REWRITE(a->arena, hold_value(a, args.for_ns, args.note),
	    override, .replicas = wire_u64(a->arena, asked),
	    .kind = row_word_value(ROW_WORDS_held,
		set ? ROW_AT_SIZE : ROW_AS_IS));
	e = object_put(a, &o, ROW_TARGET, ROW_REWRITE(a->arena, o.row, target,
	    .hold = hold, .desired = wire_u64(a->arena, asked),
	    .changed = changed_by(a)));
	if (e == OK)
		*ret = key_and_revision(a, o.text);
	return e;
}

enum err
apply_release_target(struct apply *a, const struct state_command *c,
    struct value *ret)
{
	struct args_release_target args;
	struct object o;
	enum err e;

	args_release_target_read(c->args, &args);
	e = object_get(a, args.key, ROW_TARGET, &o);
	if (e != OK)
		return e;
	if (!value_defined(o.row))
		return no_object(a, &o, "target");
	if (!o.target.hold.known)
		return err_set(a->diag, ERR_REFUSED,
		    STR_FMT " is neither paused nor set", STR_ARG(o.text));
	e = object_put(a, &o, ROW_TARGET, ROW_REWRITE(a->arena, o.row, target,
	    .hold = VALUE_NIL, .changed = changed_by(a)));
	if (e == OK)
		*ret = key_and_revision(a, o.text);
	return e;
}

/* -- circuits ------------------------------------------------------------- */

static struct value
new_circuit(struct apply *a, uint64_t generation)
{
	return ROW_WRITE(a->arena, circuit,
	    .state = value_string(STR("closed")),
	    .mode = value_string(STR("auto")), .since = value_int(a->time),
	    .opens = value_int(0), .open_until = value_int(0),
	    .generation = wire_u64(a->arena, generation));
}

enum err
apply_put_circuit(struct apply *a, const struct state_command *c,
    struct value *ret)
{
	struct args_put_circuit args;
	struct row_circuit_spec spec;
	struct object o;
	enum err e;

	args_put_circuit_read(c->args, &args);
	row_circuit_spec_read(args.spec, &spec);
	e = object_get(a, args.key, ROW_CIRCUIT, &o);
	if (e == OK && !value_defined(o.row))
		e = apply_room_for_one(a, STORE_CIRCUIT, STATE_CIRCUITS_MAX,
		    "circuits");
	if (e == OK)
		e = apply_stream(a, o.parts.region);
	if (e != OK)
		return e;
	if (!value_defined(o.row))
		o.row = new_circuit(a, 0);
	e = object_put(a, &o, ROW_CIRCUIT, ROW_REWRITE(a->arena, o.row, circuit,
	    .spec = args.spec,
	    .instances = spec.each.len != 0 ? VALUE_UNDEF : VALUE_NIL,
	    .zones = spec.scope == ROW_ZONE ? VALUE_UNDEF : VALUE_NIL,
	    .changed = changed_by(a)));
	if (e == OK)
		*ret = key_and_revision(a, o.text);
	return e;
}

enum err
apply_delete_circuit(struct apply *a, const struct state_command *c,
    struct value *ret)
{
	struct args_delete_circuit args;

	args_delete_circuit_read(c->args, &args);
	return object_delete(a, args.key, ROW_CIRCUIT, ret);
}

enum err
apply_force_circuit(struct apply *a, const struct state_command *c,
    struct value *ret)
{
	struct args_force_circuit args;
	struct value hold;
	enum row_mode mode;
	struct object o;
	enum err e;

	args_force_circuit_read(c->args, &args);
	e = object_get(a, args.key, ROW_CIRCUIT, &o);
	if (e != OK)
		return e;
	if (!value_defined(o.row))
		return no_object(a, &o, "circuit");
	mode = str_eq_c(args.state, "open") ? ROW_HELD_OPEN : ROW_HELD_CLOSED;
	hold = hold_value(a, args.for_ns, args.note);
	e = object_put(a, &o, ROW_CIRCUIT, ROW_REWRITE(a->arena, o.row, circuit,
	    .mode = value_string_c(row_word(ROW_WORDS_mode, mode)),
	    .hold = hold,
	    .changed = changed_by(a)));
	if (e == OK)
		*ret = key_and_revision(a, o.text);
	return e;
}

enum err
apply_release_circuit(struct apply *a, const struct state_command *c,
    struct value *ret)
{
	struct args_release_circuit args;
	struct object o;
	bool closed;
	enum err e;

	args_release_circuit_read(c->args, &args);
	e = object_get(a, args.key, ROW_CIRCUIT, &o);
	if (e != OK)
		return e;
	if (!value_defined(o.row))
		return no_object(a, &o, "circuit");
	if (o.circuit.mode == ROW_AUTO)
		return err_set(a->diag, ERR_REFUSED, STR_FMT " is not forced",
		    STR_ARG(o.text));
	/* Calls went on while it was forced closed, and go on until the machine
	 * has judged them: the state of before would deny them once more. */
	closed = o.circuit.mode == ROW_HELD_CLOSED;
	e = object_put(a, &o, ROW_CIRCUIT, ROW_REWRITE(a->arena, o.row, circuit,
	    .state = closed ? value_string(STR("closed")) : VALUE_UNDEF,
	    .mode = value_string(STR("auto")), .hold = VALUE_NIL,
	    .changed = changed_by(a)));
	if (e == OK)
		*ret = key_and_revision(a, o.text);
	return e;
}

/* -- from a backup -------------------------------------------------------- */

/* Who holds the lease now goes on, if the target is there and set by the same. Else
 * who held it then has as long to come as any holder. */
static enum err
target_restore(struct apply *a, struct object *o, struct value was)
{
	struct value revision = wire_u64(a->arena, a->revision);
	struct row_target then;
	const struct row_target *now = &o->target;
	bool moved, sized;

	row_target_read(was, &then);
	moved = is_moved(now, &then.spec);
	/* Where an operator held it, its size was none that the system found. */
	sized = now->known && !now->hold.known && !then.hold.known;
	if (!now->known) {
		o->row = ROW_REWRITE(a->arena, was, target,
		    .lease = then.lease.known ? ROW_REWRITE(a->arena, then.lease.raw, lease,
			.since = value_int(a->time)) :
			VALUE_UNDEF, .fence = revision);
	}
	return object_put(a, o, ROW_TARGET, ROW_REWRITE(a->arena, o->row, target,
	    .spec = then.spec.raw,
	    .desired = wire_u64(a->arena, clamp(sized ? now->desired :
		then.desired, &then.spec)),
	    .lease = moved ? VALUE_NIL : VALUE_UNDEF,
	    .done = moved ? VALUE_NIL : VALUE_UNDEF,
	    .fence = moved ? revision : VALUE_UNDEF,
	    .hold = then.hold.known ? then.hold.raw : VALUE_NIL,
	    .changed = then.changed.raw));
}

static enum err
circuit_restore(struct apply *a, struct object *o, struct value was)
{
	struct row_circuit then;
	bool closed = o->circuit.mode == ROW_HELD_CLOSED;

	row_circuit_read(was, &then);
	/* It is judged anew. No generation of permits is below the revision. */
	if (!value_defined(o->row))
		o->row = new_circuit(a, a->revision);
	return object_put(a, o, ROW_CIRCUIT, ROW_REWRITE(a->arena, o->row, circuit,
	    .spec = then.spec.raw,
	    .instances = then.spec.each.len != 0 ? VALUE_UNDEF : VALUE_NIL,
	    .zones = then.spec.scope == ROW_ZONE ? VALUE_UNDEF : VALUE_NIL,
	    .state = closed ? value_string(STR("closed")) : VALUE_UNDEF,
	    .mode = row_word_value(ROW_WORDS_mode, (int)then.mode),
	    .hold = then.hold.known ? then.hold.raw : VALUE_NIL,
	    .changed = then.changed.raw));
}

enum err
object_restore(struct apply *a, enum row_object kind, struct value was)
{
	struct row_object_ref named;
	struct object o;
	enum err e;

	row_object_ref_read(was, &named);
	e = object_get(a, named.key, kind, &o);
	if (e != OK)
		return e;
	return kind == ROW_TARGET ? target_restore(a, &o, was) :
	    circuit_restore(a, &o, was);
}

/* -- agents --------------------------------------------------------------- */

/* An agent that enrols as it did before only moves its `last`. Its region needs no
 * stream: regions are made by operators, who put something there. */
enum err
apply_register_agent(struct apply *a, const struct state_command *c,
    struct value *ret)
{
	struct args_register_agent args;
	struct value was = VALUE_UNDEF, revision, row;
	struct store_key key;
	struct row_agent old;
	bool same;
	enum err e;

	UNUSED(ret);
	args_register_agent_read(c->args, &args);
	key = key_of_text(args.agent);
	e = row_get(a->txn, STORE_AGENT, &key, a->arena, &was, a->diag);
	if (e == ERR_NOTFOUND)
		e = apply_room_for_one(a, STORE_AGENT, STATE_AGENTS_MAX, "agents");
	if (e != OK)
		return e;
	row_agent_read(was, &old);
	revision = old.known ? wire_u64(a->arena, old.revision) : VALUE_UNDEF;
	row = ROW_REWRITE(a->arena, c->args, agent,
	    .first = value_int(old.known ? old.first : a->time),
	    .last = old.known ? value_int(old.last) : VALUE_UNDEF,
	    .revision = revision);
	same = old.known && value_eq(row, was);
	row = ROW_REWRITE(a->arena, row, agent, .last = value_int(a->time),
	    .revision = same ? revision : wire_u64(a->arena, a->revision));
	e = row_put(a->txn, STORE_AGENT, &key, row, a->diag);
	if (e == OK && !same)
		a->changed = true;
	return e;
}
