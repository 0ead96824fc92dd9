/* Commands that create, update, override and delete targets and circuits, and
 * that register agents. */
#include <stdio.h>

#include "api/row/scaling_spec.h"
#include "api/row/stop.h"
#include "base/sha256.h"
#include "storage/state/applied.h"
#include "storage/state/args.h"
#include "storage/state/internal.h"
#include "storage/state/object.h"

/* The target or circuit that a command operates on. */
struct object {
	struct str text; /* key as text */
	struct state_key parts;
	struct store_key key;
	struct value row; /* undefined if it does not exist */
	bool qualified; /* a new object yields its short name */
	/* `row`, decoded into the member that matches its kind. */
	struct row_target target;
	struct row_circuit circuit;
};

static enum err
object_get(struct apply *a, struct str key, enum row_object kind, struct object *ret)
{
	struct object o = { .text = key, .row = VALUE_UNDEF };
	enum err e;

	e = state_object_key(o.text, kind, &o.parts, a->diag);
	if (e != OK)
		return e;
	o.key = key_from_object(&o.parts);
	e = row_get(a->txn, object_table(kind), &o.key, a->arena, &o.row, a->diag);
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
no_object(struct apply *a, const struct object *o, const char *label)
{
	return err_set(a->diag, ERR_NOTFOUND, "there is no %s " STR_FMT, label, STR_ARG(o->text));
}

static struct value
changed_by(struct apply *a)
{
	return ROW_WRITE(a->arena, change, .revision = wire_u64(a->arena, a->revision),
	    .time = value_int(a->time), .user = value_string(a->principal));
}

static struct value
key_and_revision(struct apply *a, struct str key)
{
	return ROW_WRITE(a->arena, result, .key = value_string(key),
	    .revision = wire_u64(a->arena, a->revision));
}

enum err
quota_check_insert(struct apply *a, enum store_table table, uint64_t max, const char *label)
{
	uint64_t n;
	enum err e = quota_check(a);

	if (e == OK)
		e = store_count(a->txn, table, &n, a->diag);
	if (e == OK && n >= max)
		return err_set(a->diag, ERR_LIMIT, "limit reached: there are %llu %s already",
		    (unsigned long long)n, label);
	return e;
}

static bool
has_override(struct value row, enum row_object kind)
{
	struct row_circuit breaker;
	struct row_target target;

	if (kind == ROW_TARGET) {
		row_target_read(row, &target);
		return target.override.known;
	}
	row_circuit_read(row, &breaker);
	return breaker.override.known;
}

static struct value
object_at_revision(struct apply *a, const struct object *o, struct value row)
{
	/* The reason explained another count. An empty one makes the next tick log the change. */
	bool is_reason_outdated = o->target.reason.len != 0 &&
	    wire_u64_or(row, "desired", 0) != o->target.desired;

	return ROW_REWRITE(a->arena, row, object_common, .key = value_string(o->text),
	    .qualified = o->qualified ? value_bool(true) : VALUE_UNDEF,
	    .revision = wire_u64(a->arena, a->revision),
	    .reason = is_reason_outdated ? value_string_c("") : VALUE_UNDEF);
}

/* Writes the object at the entry's revision and publishes it. The stream must
 * exist, so that only the row's size can cause an error. */
static enum err
object_put(struct apply *a, struct object *o, enum row_object kind, struct value row)
{
	enum err e;

	row = object_at_revision(a, o, row);
	e = row_put(a->txn, object_table(kind), &o->key, row, a->diag);
	if (e == OK)
		e = override_index_update(a, &o->key, has_override(row, kind));
	if (e == OK)
		feed_record_change(a, o->parts.region, row_enum_name(ROW_ENUM_object, kind),
		    o->text);
	return e;
}

enum err
state_refuse_managed(struct str key, const struct row_manager *owner, struct diag *diag)
{
	return err_set(diag, ERR_REFUSED,
	    STR_FMT
	    " is managed by " STR_FMT " through agent " STR_FMT
	    ": change that resource, or use put or delete with --force if it is no longer synced",
	    STR_ARG(key), STR_ARG(owner->resource), STR_ARG(owner->agent));
}

/* Gets the object of a put or delete command. Only its own agent may change an object
 * that a custom resource owns. An agent may adopt any other object, but not delete it. */
static enum err
object_get_owned(struct apply *a, const struct state_command *c, enum row_object kind,
    struct object *ret)
{
	struct args_put_target args; /* The other commands have a subset of these. */
	const struct row_manager *owner = kind == ROW_TARGET ? &ret->target.managed_by :
							       &ret->circuit.managed_by;
	struct row_manager caller;
	enum err e;

	args_put_target_read(c->args, &args);
	row_manager_read(args.managed_by, &caller);
	e = object_get(a, args.key, kind, ret);
	if (e != OK || !value_defined(ret->row) || (args.force && !caller.known))
		return e;
	if (owner->known && !str_eq(owner->agent, caller.agent))
		return state_refuse_managed(args.key, owner, a->diag);
	if (caller.known && !owner->known && !value_defined(args.spec))
		return err_set(a->diag, ERR_REFUSED, STR_FMT " is not managed by a custom resource",
		    STR_ARG(args.key));
	return OK;
}

/* Returns the value with which ROW_REWRITE() sets or removes the owner. */
static struct value
manager_or_none(struct value managed_by)
{
	return value_defined(managed_by) ? managed_by : VALUE_NIL;
}

static enum err
object_delete(struct apply *a, const struct state_command *c, enum row_object kind,
    struct value *ret)
{
	struct object o;
	enum err e = object_get_owned(a, c, kind, &o);

	if (e != OK)
		return e;
	if (!value_defined(o.row))
		return no_object(a, &o, row_enum_name(ROW_ENUM_object, kind));
	e = store_delete(a->txn, object_table(kind), &o.key, a->diag);
	if (e == OK)
		e = override_index_update(a, &o.key, false);
	if (e == OK)
		e = store_delete(a->txn, STORE_FORECAST, &o.key, a->diag);
	if (e != OK && e != ERR_NOTFOUND)
		return e;
	feed_record_change(a, o.parts.region, row_enum_name(ROW_ENUM_object, kind), o.text);
	*ret = key_and_revision(a, o.text);
	return OK;
}

/* Returns true if a put only tells that a repository now has the object's spec. That is no edit,
 * so the object keeps its author, and what that author has approved. */
static bool
only_records(const struct object *o, struct value spec, struct value applied)
{
	return value_defined(applied) && value_defined(o->row) &&
	    value_eq(wire_get(o->row, "spec"), spec);
}

static enum err
record_applied(struct apply *a, struct object *o, enum row_object kind, struct value applied,
    struct value *ret)
{
	*ret = key_and_revision(a, o->text);
	return object_put(a, o, kind, applied_update(a->arena, o->row, applied, 0));
}

/* Rollbacks of specs */

/* Later, the earlier spec says little about what is safe. */
#define ROLLBACK_NS (24 * 3600 * NS_PER_S)

/* 64 bits suffice, because whoever could use a collision may also approve the edit. */
enum { SPEC_DIGEST_DIGITS = 16 };

static struct str
spec_digest(struct value spec, char hex[SHA256_HEX_SIZE])
{
	struct buf bytes = { 0 };

	value_to_msgpack(spec, &bytes);
	sha256_hex(bytes.data, bytes.len, hex);
	buf_fini(&bytes);
	return str_from(hex, SPEC_DIGEST_DIGITS);
}

bool
state_spec_is_rollback(struct value row, struct value spec, int64_t now_ns)
{
	struct row_object_common object;
	char hex[SHA256_HEX_SIZE];

	row_object_common_read(row, &object);
	return now_ns - object.replaced_at <= ROLLBACK_NS &&
	    str_eq(object.replaced, spec_digest(spec, hex));
}

/* Returns `row` with a record of its spec, which `spec` replaces. A rollback leaves none, or
 * a repeated harmful edit would count as a rollback too. */
static struct value
with_replaced_spec(struct apply *a, struct value row, struct value spec)
{
	struct value old = value_get(row, value_string_c("spec"));

	if (!value_defined(old) || value_eq(old, spec))
		return row;
	if (state_spec_is_rollback(row, spec, a->time))
		return ROW_REWRITE(a->arena, row, object_common, .replaced = VALUE_NIL,
		    .replaced_at = VALUE_NIL);
	return ROW_REWRITE(a->arena, row, object_common, .replaced_at = value_int(a->time),
	    .replaced = value_string(spec_digest(old, arena_alloc(a->arena, SHA256_HEX_SIZE))));
}

/* Overrides */

/* Builds an override that expires `ns` after the commit time, or never if `ns` is 0. */
static struct value
new_override(struct apply *a, uint64_t ns, struct str note)
{
	/* An override is never refused, so it must stay small. The audit log has the note. */
	if (a->txn != NULL && quota_is_critical(a))
		note = STR("");
	return ROW_WRITE(a->arena, override, .user = value_string(a->principal),
	    .time = value_int(a->time),
	    .until = ns == 0 ? VALUE_UNDEF : value_int(a->time + (int64_t)ns),
	    .note = wire_text(note));
}

bool
override_in_effect(const struct row_override *hold, int64_t tick)
{
	return hold->known && hold->until > tick;
}

struct value
override_clear(struct apply *a, struct value object, enum row_object kind)
{
	if (kind == ROW_TARGET)
		return ROW_REWRITE(a->arena, object, target, .override = VALUE_NIL);
	return ROW_REWRITE(a->arena, object, circuit, .override = VALUE_NIL,
	    .mode = row_enum_value(ROW_ENUM_mode, ROW_AUTO));
}

enum err
override_index_update(struct apply *a, const struct store_key *key, bool overridden)
{
	enum err e;

	if (overridden)
		return store_put(a->txn, STORE_OVERRIDE, key, STR(""), a->diag);
	e = store_delete(a->txn, STORE_OVERRIDE, key, a->diag);
	return e == ERR_NOTFOUND ? OK : e;
}

/* Targets */

static uint64_t
clamp(uint64_t n, const struct row_target_spec *spec)
{
	return MAX(MIN(n, spec->max), spec->min);
}

/* Returns `n` within the bounds of `spec`, which replaces that of `target`. Replicas that someone
 * else has added above `max` remain, unless this edit or a pending one lowers it. So do those
 * within the maximum of a scheduled period, because only a tick can tell when that ends. */
static uint64_t
clamp_for_edit(uint64_t n, const struct row_target *target, const struct row_target_spec *spec)
{
	struct row_status status;
	uint64_t kept = MIN(n, target->desired);

	/* While others set the size, the stored count does not describe the workload. */
	if (!target->known || !scaling_spec_is_enforced(&target->spec))
		return clamp(n, spec);
	row_status_read(target->status, &status);
	if (spec->max < target->spec.max || target->desired <= status.lowered_from)
		kept = MIN(kept, status.scheduled_max);
	return MAX(clamp(n, spec), kept);
}

/* Returns the target's status after an edit, or undefined to keep it. The platform may not have the
 * stored count, so decisions that start from the live size must apply a lowered `max` too. An
 * approval that puts `max` in force for the first time applies it to a workload of any size. */
static struct value
status_for_spec(struct apply *a, const struct row_target *target,
    const struct row_target_spec *spec, bool approved)
{
	bool was_in_force = target->known && scaling_spec_is_enforced(&target->spec) &&
	    !row_size_is_placeholder(row_target_size(target));
	/* Such an override has added the replicas, and no approval has covered their removal. */
	bool is_overridden_above = target->override.unbounded && !target->override.from_spec &&
	    target->override.replicas > target->spec.max;
	uint64_t from;

	if (approved && !was_in_force)
		from = SCALE_REPLICAS_MAX;
	else if (target->known && spec->max < target->spec.max && !is_overridden_above)
		from = MAX(target->desired, wire_u64_or(target->status, "lowered_from", 0));
	else
		return VALUE_UNDEF;
	return ROW_REWRITE(a->arena, target->status, status,
	    .lowered_from = wire_u64(a->arena, from));
}

/* Returns true if the new spec selects a different actuator. A change of labels
 * does not count: the lease stays until the leader moves it safely. */
static bool
actuator_changed(const struct row_target *target, const struct row_target_spec *spec)
{
	const struct row_actuator *previous = &target->spec.actuator;
	const struct row_actuator *next = &spec->actuator;

	if (!target->known || (value_defined(previous->labels) && value_defined(next->labels)))
		return false;
	return previous->known != next->known ||
	    (next->known && !value_eq(previous->raw, next->raw));
}

/* Returns the new value of `namespace_assigned`. Only a change of the actuator sets or
 * clears it, so that no other edit approves a team's choice or withdraws an operator's. */
static struct value
assigned_by(const struct row_target *target, const struct row_target_spec *spec, bool by_namespace)
{
	const struct row_actuator *previous = &target->spec.actuator;

	if (previous->known && spec->actuator.known && value_eq(previous->raw, spec->actuator.raw))
		return VALUE_UNDEF;
	return by_namespace && spec->actuator.known ? value_bool(true) : VALUE_NIL;
}

/* An agent lets a target use its plugins because an operator chose the actuator. The target's
 * namespace must not turn that approval to other metrics. */
static enum err
check_plugin_metrics(const struct row_target *target, const struct row_target_spec *spec,
    struct diag *diag)
{
	if (target->namespace_assigned || value_defined(assigned_by(target, spec, true)))
		return OK;
	for (uint32_t i = 0; spec->metrics.tag == VALUE_ARRAY && i < spec->metrics.len; i++) {
		struct metric_entry entry, approved;

		metric_entry_read(spec->metrics.items[i], &entry);
		approved = scaling_spec_entry(&target->spec, entry.name);
		if (metric_traits[entry.from].reader == METRIC_READER_ACTUATOR &&
		    (approved.from != entry.from || !value_eq(approved.source, entry.source)))
			return err_set(diag, ERR_REFUSED,
			    "metrics[%u]: an author of the whole region chose the actuator, so ask "
			    "one to add or change this source",
			    (unsigned)i);
	}
	return OK;
}

/* Returns the initial replica count of a target. */
static uint64_t
initial_replicas(const struct row_target_spec *spec)
{
	return clamp(spec->replicas != UINT64_MAX ? spec->replicas : MAX(spec->min, UINT64_C(1)),
	    spec);
}

/* Decisions are also made without a bundle, but those keep the initial count. An observed size
 * takes precedence even if it equals that count. */
bool
state_is_decided(const struct row_target *target)
{
	return target->override.known || value_defined(wire_get(target->status, "observed")) ||
	    (target->decided.known &&
		(target->version != 0 || target->desired != initial_replicas(&target->spec)));
}

uint64_t
state_desired_for_spec(const struct row_target *target, const struct row_target_spec *spec)
{
	bool is_initial = !target->known ||
	    (spec->replicas != UINT64_MAX && !state_is_decided(target));
	uint64_t held = scaling_spec_paused_replicas(spec);

	if (held != UINT64_MAX)
		return held;
	if (target->known && scaling_spec_is_suspended(spec))
		return target->desired;
	/* The override's count returns as soon as the bounds allow it. */
	if (target->override.known && !target->override.from_spec)
		return target->override.unbounded ?
		    target->override.replicas :
		    clamp_for_edit(target->override.replicas, target, spec);
	return is_initial ? initial_replicas(spec) : clamp_for_edit(target->desired, target, spec);
}

/* A paused spec is an override that lasts as long as the spec says so. Returns the
 * new override, null to remove it, or undefined to keep the current one. */
static struct value
override_for_spec(struct apply *a, const struct row_target *target,
    const struct row_target_spec *spec, struct value desired)
{
	bool was_paused = scaling_spec_is_paused(&target->spec);

	/* A pause keeps the size that new bounds have set, even after they are relaxed. */
	if (!was_paused && !scaling_spec_is_paused(spec) && target->override.known &&
	    target->override.kind == ROW_OVERRIDE_PAUSE)
		return ROW_REWRITE(a->arena, target->override.raw, override, .replicas = desired);
	if (!scaling_spec_is_paused(spec))
		return was_paused ? VALUE_NIL : VALUE_UNDEF;
	if (was_paused && value_eq(spec->paused, target->spec.paused))
		return VALUE_UNDEF;
	return ROW_REWRITE(a->arena, new_override(a, 0, STR("paused in the spec")), override,
	    .replicas = desired, .unbounded = value_bool(true), .from_spec = value_bool(true),
	    .kind = row_enum_value(ROW_ENUM_override_kind,
		scaling_spec_is_suspended(spec) ? ROW_OVERRIDE_PAUSE : ROW_OVERRIDE_SET));
}

static enum err
paused_by_spec(struct apply *a, const struct object *o)
{
	return err_set(a->diag, ERR_REFUSED,
	    STR_FMT " is paused in its spec: change or remove paused there", STR_ARG(o->text));
}

static struct value
author_level(uint64_t level)
{
	return level == 0 ? VALUE_NIL : value_int((int64_t)MIN(level, (uint64_t)LEVEL_GLOBAL));
}

/* Returns `row`, with the flag `parked` if the command asks for it and ends a count of zero. */
static struct value
with_parking(struct apply *a, const struct object *o, struct value row, bool parked)
{
	struct value status = wire_get(row, "status");

	if (!parked || o->target.desired != 0 || wire_u64_or(row, "desired", 0) == 0)
		return row;
	return ROW_REWRITE(a->arena, row, target,
	    .status = ROW_REWRITE(a->arena, status, status, .parked = value_bool(true)));
}

/* Returns the row of the target `o` with the spec in `args`. */
static struct value
target_with_spec(struct apply *a, const struct object *o, const struct args_put_target *args,
    const struct row_target_spec *spec)
{
	const struct value desired = wire_u64(a->arena, state_desired_for_spec(&o->target, spec));
	/* A new actuator fences off the old one and discards its lease and last action. */
	const bool reassigned = actuator_changed(&o->target, spec);

	return ROW_REWRITE(a->arena,
	    applied_update(a->arena, with_replaced_spec(a, o->row, args->spec), args->applied, 0),
	    target, .managed_by = manager_or_none(args->managed_by), .spec = args->spec,
	    .desired = desired, .status = status_for_spec(a, &o->target, spec, args->approved),
	    .namespace_assigned = assigned_by(&o->target, spec, args->yield_name.tag == VALUE_TRUE),
	    .author_level = author_level(args->author_level),
	    .override = override_for_spec(a, &o->target, spec, desired),
	    .lease = reassigned ? VALUE_NIL : VALUE_UNDEF,
	    .last_actuation = reassigned ? VALUE_NIL : VALUE_UNDEF,
	    .fence = reassigned ? wire_u64(a->arena, a->revision) : VALUE_UNDEF,
	    .changed = changed_by(a));
}

enum err
apply_put_target(struct apply *a, const struct state_command *c, struct value *ret)
{
	struct args_put_target args;
	struct row_target_spec spec;
	struct value desired;
	struct object o;
	enum err e;

	args_put_target_read(c->args, &args);
	row_target_spec_read(args.spec, &spec);
	e = object_get_owned(a, c, ROW_TARGET, &o);
	if (e == OK && only_records(&o, args.spec, args.applied))
		return record_applied(a, &o, ROW_TARGET, args.applied, ret);
	if (e == OK && args.yield_name.tag == VALUE_TRUE)
		e = check_plugin_metrics(&o.target, &spec, a->diag);
	if (e == OK && !value_defined(o.row))
		e = quota_check_insert(a, STORE_TARGET, STATE_TARGETS_MAX, "targets");
	if (e == OK && !value_defined(o.row) && args.yield_name.tag == VALUE_TRUE)
		e = short_name_is_taken(a, ROW_TARGET, &o.parts, &o.qualified);
	if (e == OK)
		e = stream_ensure(a, o.parts.region);
	if (e != OK)
		return e;
	desired = wire_u64(a->arena, state_desired_for_spec(&o.target, &spec));
	e = object_put(a, &o, ROW_TARGET,
	    with_parking(a, &o, target_with_spec(a, &o, &args, &spec), args.parked));
	/* Return the initial count, so that the caller can compare it with the
	 * running replicas. */
	if (e == OK)
		*ret = ROW_REWRITE(a->arena, key_and_revision(a, o.text), result,
		    .desired = desired);
	return e;
}

enum err
apply_delete_target(struct apply *a, const struct state_command *c, struct value *ret)
{
	return object_delete(a, c, ROW_TARGET, ret);
}

/* The override takes effect immediately rather than at the next tick. */
enum err
apply_override_target(struct apply *a, const struct state_command *c, struct value *ret)
{
	struct args_override_target args;
	const struct row_target_spec *spec;
	uint64_t replicas;
	struct value hold;
	struct object o;
	bool set, unbounded;
	enum err e;

	args_override_target_read(c->args, &args);
	if (stop_is_key(args.key))
		return stop_put(a, args.key, new_override(a, args.for_ns, args.note), args.force,
		    ret);
	e = object_get(a, args.key, ROW_TARGET, &o);
	if (e != OK)
		return e;
	if (!value_defined(o.row))
		return no_object(a, &o, "target");
	spec = &o.target.spec;
	if (scaling_spec_is_paused(spec))
		return paused_by_spec(a, &o);
	if (scaling_spec_is_unscaled(spec))
		return err_set(a->diag, ERR_REFUSED,
		    "the target has no min and max, so Regent does not scale it");
	set = args.replicas != UINT64_MAX;
	replicas = set ? args.replicas : o.target.desired;
	unbounded = set ? replicas == 0 || replicas > spec->max : o.target.override.unbounded;
	if (set && !unbounded && replicas < spec->min)
		return err_set(a->diag, ERR_REFUSED,
		    "%llu is below the target's min of %llu: lower min, or set 0",
		    (unsigned long long)replicas, (unsigned long long)spec->min);
	hold = ROW_REWRITE(a->arena, new_override(a, args.for_ns, args.note), override,
	    .replicas = wire_u64(a->arena, replicas),
	    .author_level = set ? author_level(args.author_level) : VALUE_UNDEF,
	    .unbounded = unbounded ? value_bool(true) : VALUE_UNDEF,
	    .kind = row_enum_value(ROW_ENUM_override_kind,
		set ? ROW_OVERRIDE_SET : ROW_OVERRIDE_PAUSE));
	e = object_put(a, &o, ROW_TARGET,
	    with_parking(a, &o,
		ROW_REWRITE(a->arena, o.row, target, .override = hold,
		    .desired = wire_u64(a->arena, replicas), .changed = changed_by(a)),
		args.parked));
	if (e == OK)
		e = override_result(a, o.text, ret);
	if (e == OK && set && spec->mode == ROW_OBSERVE)
		*ret = result_with_warning(a, *ret,
		    "the target only observes, so the size changes only if you set mode: enforce");
	if (e == OK && set && replicas > spec->max)
		*ret = result_with_warning(a, *ret,
		    arena_printf(a->arena, "%llu exceeds the target's max of %llu",
			(unsigned long long)replicas, (unsigned long long)spec->max));
	return e;
}

enum err
apply_release_target(struct apply *a, const struct state_command *c, struct value *ret)
{
	struct args_release_target args;
	struct object o;
	enum err e;

	args_release_target_read(c->args, &args);
	if (stop_is_key(args.key))
		return stop_end(a, args.key, ret);
	e = object_get(a, args.key, ROW_TARGET, &o);
	if (e != OK)
		return e;
	if (!value_defined(o.row))
		return no_object(a, &o, "target");
	if (scaling_spec_is_paused(&o.target.spec))
		return paused_by_spec(a, &o);
	if (!o.target.override.known)
		return override_refuse(a, o.text,
		    arena_printf(a->arena, STR_FMT " is neither paused nor set", STR_ARG(o.text)));
	e = object_put(a, &o, ROW_TARGET,
	    with_parking(a, &o,
		ROW_REWRITE(a->arena, o.row, target,
		    .desired = wire_u64(a->arena, MAX(o.target.desired, o.target.spec.min)),
		    .override = VALUE_NIL, .changed = changed_by(a)),
		args.parked));
	return e == OK ? override_result(a, o.text, ret) : e;
}

/* Circuits */

static struct value
new_circuit(struct apply *a, uint64_t generation)
{
	return ROW_WRITE(a->arena, circuit, .state = value_string(STR("closed")),
	    .mode = value_string(STR("auto")), .since = value_int(a->time), .opens = value_int(0),
	    .open_until = value_int(0), .generation = wire_u64(a->arena, generation));
}

enum err
apply_put_circuit(struct apply *a, const struct state_command *c, struct value *ret)
{
	struct args_put_circuit args;
	struct row_circuit_spec spec;
	struct object o;
	enum err e;

	args_put_circuit_read(c->args, &args);
	row_circuit_spec_read(args.spec, &spec);
	e = object_get_owned(a, c, ROW_CIRCUIT, &o);
	if (e == OK && only_records(&o, args.spec, args.applied))
		return record_applied(a, &o, ROW_CIRCUIT, args.applied, ret);
	if (e == OK && !value_defined(o.row))
		e = quota_check_insert(a, STORE_CIRCUIT, STATE_CIRCUITS_MAX, "circuits");
	if (e == OK && !value_defined(o.row) && args.yield_name.tag == VALUE_TRUE)
		e = short_name_is_taken(a, ROW_CIRCUIT, &o.parts, &o.qualified);
	if (e == OK)
		e = stream_ensure(a, o.parts.region);
	if (e != OK)
		return e;
	o.row = value_defined(o.row) ? with_replaced_spec(a, o.row, args.spec) : new_circuit(a, 0);
	o.row = applied_update(a->arena, o.row, args.applied, 0);
	e = object_put(a, &o, ROW_CIRCUIT,
	    ROW_REWRITE(a->arena, o.row, circuit, .managed_by = manager_or_none(args.managed_by),
		.spec = args.spec, .instances = spec.each.len != 0 ? VALUE_UNDEF : VALUE_NIL,
		.zones = spec.scope == ROW_ZONE ? VALUE_UNDEF : VALUE_NIL,
		.changed = changed_by(a)));
	if (e == OK)
		*ret = key_and_revision(a, o.text);
	return e;
}

enum err
state_preview_put(const struct state_edit *edit, struct arena *arena, struct value *ret,
    struct diag *diag)
{
	struct apply a = { .arena = arena,
		.revision = wire_u64_or(edit->row, "revision", 0) + 1,
		.time = edit->time_ns,
		.principal = edit->principal };
	const struct args_put_target args = { .spec = edit->spec,
		.author_level = edit->author_level,
		.yield_name = value_bool(edit->author_level == LEVEL_NAMESPACE) };
	struct object o = { .text = edit->key, .row = edit->row };
	struct row_target_spec spec;

	if (edit->kind == ROW_CIRCUIT) {
		*ret = ROW_REWRITE(arena, value_defined(o.row) ? o.row : new_circuit(&a, 0),
		    circuit, .key = value_string(edit->key), .spec = edit->spec,
		    .changed = changed_by(&a));
		return OK;
	}
	row_target_read(o.row, &o.target);
	row_target_spec_read(edit->spec, &spec);
	*ret = object_at_revision(&a, &o, target_with_spec(&a, &o, &args, &spec));
	return edit->author_level == LEVEL_NAMESPACE ?
	    check_plugin_metrics(&o.target, &spec, diag) :
	    OK;
}

enum err
apply_delete_circuit(struct apply *a, const struct state_command *c, struct value *ret)
{
	return object_delete(a, c, ROW_CIRCUIT, ret);
}

enum err
apply_override_circuit(struct apply *a, const struct state_command *c, struct value *ret)
{
	struct args_override_circuit args;
	struct value hold;
	enum row_mode mode;
	struct object o;
	enum err e;

	args_override_circuit_read(c->args, &args);
	if (stop_is_key(args.key))
		return stop_put(a, args.key, new_override(a, args.for_ns, args.note), args.force,
		    ret);
	e = object_get(a, args.key, ROW_CIRCUIT, &o);
	if (e != OK)
		return e;
	if (!value_defined(o.row))
		return no_object(a, &o, "circuit");
	mode = str_eq_c(args.state, "open") ? ROW_FORCED_OPEN : ROW_FORCED_CLOSED;
	hold = new_override(a, args.for_ns, args.note);
	e = object_put(a, &o, ROW_CIRCUIT,
	    ROW_REWRITE(a->arena, o.row, circuit,
		.mode = value_string_c(row_enum_name(ROW_ENUM_mode, mode)), .override = hold,
		.changed = changed_by(a)));
	return e == OK ? override_result(a, o.text, ret) : e;
}

/* Returns the circuit's row for the end of its override. One that was forced closed stays
 * closed, and counts only later calls: its state and its failures may be outdated. */
static struct value
end_forced_closed(struct apply *a, const struct object *o)
{
	return o->circuit.mode != ROW_FORCED_CLOSED ?
	    o->row :
	    ROW_REWRITE(a->arena, o->row, circuit, .state = value_string(STR("closed")),
		.since = value_int(a->time));
}

enum err
apply_release_circuit(struct apply *a, const struct state_command *c, struct value *ret)
{
	struct args_release_circuit args;
	struct object o;
	enum err e;

	args_release_circuit_read(c->args, &args);
	if (stop_is_key(args.key))
		return stop_end(a, args.key, ret);
	e = object_get(a, args.key, ROW_CIRCUIT, &o);
	if (e != OK)
		return e;
	if (!value_defined(o.row))
		return no_object(a, &o, "circuit");
	if (o.circuit.mode == ROW_AUTO)
		return override_refuse(a, o.text,
		    arena_printf(a->arena, STR_FMT " is not forced", STR_ARG(o.text)));
	e = object_put(a, &o, ROW_CIRCUIT,
	    ROW_REWRITE(a->arena, end_forced_closed(a, &o), circuit,
		.mode = value_string(STR("auto")), .override = VALUE_NIL,
		.changed = changed_by(a)));
	return e == OK ? override_result(a, o.text, ret) : e;
}

/* Restore from a backup */

/* Returns the count of a restored target. That of the backup replaces the current one only if
 * an operator's `set` is still in effect. */
static uint64_t
restored_count(const struct row_target *current, const struct row_target *saved, bool overridden)
{
	bool is_set = overridden && saved->override.kind == ROW_OVERRIDE_SET;
	uint64_t n = is_set || !current->known ? saved->desired : current->desired;

	return overridden && saved->override.unbounded ? n :
							 clamp_for_edit(n, current, &saved->spec);
}

/* An existing target keeps its lease if its actuator is unchanged. A recreated target gets the
 * backup's holder with a new token, which exceeds those of all later holders. */
static enum err
target_restore(struct apply *a, struct object *o, struct value previous)
{
	struct value revision = wire_u64(a->arena, a->revision), desired;
	const struct row_target *current = &o->target;
	struct row_target saved;
	bool reassigned, overridden;

	row_target_read(previous, &saved);
	reassigned = actuator_changed(current, &saved.spec);
	overridden = override_in_effect(&saved.override, a->time);
	desired = wire_u64(a->arena, restored_count(current, &saved, overridden));
	if (!current->known) {
		o->row = ROW_REWRITE(a->arena, previous, target,
		    .lease = saved.lease.known ?
			ROW_REWRITE(a->arena, saved.lease.raw, lease, .token = revision,
			    .since = value_int(a->time)) :
			VALUE_UNDEF,
		    .fence = revision);
	}
	return object_put(a, o, ROW_TARGET,
	    ROW_REWRITE(a->arena, o->row, target,
		.managed_by = manager_or_none(saved.managed_by.raw), .spec = saved.spec.raw,
		.qualified = saved.qualified ? value_bool(true) : VALUE_NIL,
		.author_level = author_level(saved.author_level),
		.namespace_assigned = saved.namespace_assigned ? value_bool(true) : VALUE_NIL,
		.desired = desired, .lease = reassigned ? VALUE_NIL : VALUE_UNDEF,
		.last_actuation = reassigned ? VALUE_NIL : VALUE_UNDEF,
		.fence = reassigned ? revision : VALUE_UNDEF,
		.override = !overridden ?
		    VALUE_NIL :
		    ROW_REWRITE(a->arena, saved.override.raw, override, .replicas = desired),
		/* A new leader derives from this time how long the former actuator may act. */
		.changed = !reassigned || !saved.changed.known ?
		    saved.changed.raw :
		    ROW_REWRITE(a->arena, saved.changed.raw, change, .time = value_int(a->time))));
}

static enum err
circuit_restore(struct apply *a, struct object *o, struct value previous)
{
	struct row_circuit saved;

	row_circuit_read(previous, &saved);
	/* A recreated circuit starts closed. Using the revision as its permit
	 * generation keeps generations increasing. */
	if (!value_defined(o->row))
		o->row = new_circuit(a, a->revision);
	return object_put(a, o, ROW_CIRCUIT,
	    ROW_REWRITE(a->arena, end_forced_closed(a, o), circuit,
		.managed_by = manager_or_none(saved.managed_by.raw), .spec = saved.spec.raw,
		.qualified = saved.qualified ? value_bool(true) : VALUE_NIL,
		.instances = saved.spec.each.len != 0 ? VALUE_UNDEF : VALUE_NIL,
		.zones = saved.spec.scope == ROW_ZONE ? VALUE_UNDEF : VALUE_NIL,
		.mode = row_enum_value(ROW_ENUM_mode, (int)saved.mode),
		.override = saved.override.known ? saved.override.raw : VALUE_NIL,
		.changed = saved.changed.raw));
}

enum err
object_restore(struct apply *a, enum row_object kind, struct value previous, bool recreates)
{
	struct row_object_ref ref;
	struct object o;
	enum err e;

	row_object_ref_read(previous, &ref);
	e = object_get(a, ref.key, kind, &o);
	if (e != OK)
		return e;
	if (recreates)
		row_target_read(VALUE_UNDEF, &o.target);
	return kind == ROW_TARGET ? target_restore(a, &o, previous) :
				    circuit_restore(a, &o, previous);
}

/* Agents */

/* An unchanged registration updates only `last`. No stream is created, because
 * only operators create regions. */
enum err
apply_register_agent(struct apply *a, const struct state_command *c, struct value *ret)
{
	struct args_register_agent args;
	struct value previous = VALUE_UNDEF, revision, row;
	struct store_key key;
	struct row_agent old;
	bool same;
	enum err e;

	UNUSED(ret);
	args_register_agent_read(c->args, &args);
	key = key_from_pair(args.agent, args.region);
	e = row_get(a->txn, STORE_AGENT, &key, a->arena, &previous, a->diag);
	if (e == ERR_NOTFOUND)
		e = quota_check_insert(a, STORE_AGENT, STATE_AGENTS_MAX, "agents");
	if (e != OK)
		return e;
	row_agent_read(previous, &old);
	revision = old.known ? wire_u64(a->arena, old.revision) : VALUE_UNDEF;
	row = ROW_REWRITE(a->arena, c->args, agent,
	    .first = value_int(old.known ? old.first : a->time),
	    .last = old.known ? value_int(old.last) : VALUE_UNDEF, .revision = revision);
	same = old.known && value_eq(row, previous);
	row = ROW_REWRITE(a->arena, row, agent, .last = value_int(a->time),
	    .revision = same ? revision : wire_u64(a->arena, a->revision));
	e = row_put(a->txn, STORE_AGENT, &key, row, a->diag);
	if (e == OK && !same)
		a->changed = true;
	return e;
}
