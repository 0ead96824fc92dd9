/* The decide command: each row is checked against what is committed now, and
 * dropped when a command, an activation or a later decision came between.
 *
 * A row that is not quiet leaves a decision. Decisions are kept by revision,
 * with an index by object, and the oldest go when there are too many or too
 * many bytes of them. */
#include <stdio.h>

#include "storage/state/args.h"
#include "storage/state/internal.h"

struct decided { /* one row in hand */
	struct args_row row; /* of the command, and as it came */
	struct value raw, tape;
	enum row_object kind;
	bool quiet, ended;
	struct state_key parts;
	struct store_key key;
	struct value object; /* as it is now */
	struct row_target target; /* the same as it was read; the other one */
	struct row_circuit machine; /* is empty */
	struct row_active active; /* of the region */
};

static const struct row_override *
hold_of(const struct decided *d)
{
	return d->kind == ROW_CIRCUIT ? &d->machine.hold : &d->target.hold;
}

/* -- stale or not --------------------------------------------------------- */

/* An operator's hold ends by a row that says so, and by that alone; until then
 * nothing is decided against it. */
static const char *
stale_hold(const struct decided *d, bool held)
{
	if (d->ended && held)
		return "what an operator holds has not ended yet";
	if (d->ended && !hold_of(d)->known)
		return "no operator holds it";
	return NULL;
}

static const char *
stale_target(const struct decided *d, bool held)
{
	const struct row_target *target = &d->target;
	uint64_t desired = d->row.desired == UINT64_MAX ? target->desired :
	    d->row.desired;

	if (held && desired != target->desired &&
	    desired != target->hold.replicas)
		return "an operator holds it at another size";
	if (desired < target->spec.min || desired > target->spec.max)
		return "it is outside of the target's min and max";
	if (value_defined(d->row.circuit))
		return "it decides a circuit's state for a target";
	return NULL;
}

static const char *
bad_machine(struct value machine, bool zone, struct args_machine *ret)
{
	static const struct wire_spec fields[] = {
#define ARG(name, type, need, what) \
	{ #name, WIRE_FIELD_##type, WIRE_FIELD_##need, what },
#include "storage/state/machine.def"
#undef ARG
	};
	int state;

	/* Zones have no zones, and settings are of all. */
	if (wire_check(machine, fields, ARRAY_LEN(fields) - (zone ? 3 : 0),
	    "circuit", NULL) != OK)
		return "its circuit has fields that are not known";
	args_machine_read(machine, ret);
	if (ret->state.p != NULL &&
	    !row_word_read(ROW_WORDS_state, ret->state, &state))
		return "its circuit has a state that is not known";
	return NULL;
}

/* Of each zone, or each instance. */
static const char *
bad_parts(struct value parts)
{
	const char *reason = NULL;
	struct args_machine args;

	for (uint32_t i = 0; reason == NULL && parts.tag == VALUE_OBJECT &&
	    i < parts.len; i++)
		reason = parts.pairs[i].key.tag != VALUE_STRING ?
		    "a zone or an instance has no name" :
		    bad_machine(parts.pairs[i].val, true, &args);
	return reason;
}

static const char *
stale_circuit(const struct decided *d, bool held)
{
	struct args_machine args;
	const char *reason;

	if (!value_defined(d->row.circuit))
		return NULL;
	reason = bad_machine(d->row.circuit, false, &args);
	if (reason == NULL)
		reason = bad_parts(args.zones);
	if (reason == NULL)
		reason = bad_parts(args.instances);
	if (reason == NULL && held && (value_defined(args.zones) ||
	    value_defined(args.instances) || args.state.p != NULL))
		reason = "an operator holds it";
	return reason;
}

/* Is this one decided by a version that is on its way? */
static bool
is_canary(const struct decided *d)
{
	return state_rollout_has(&d->active.rollout, d->row.key, d->object);
}

/* Why the row must not be applied, or NULL. */
static const char *
stale_reason(const struct decided *d)
{
	const char *reason;
	bool held;

	if (!value_defined(d->object))
		return "the object was deleted";
	if (d->row.revision !=
	    (d->kind == ROW_CIRCUIT ? d->machine.revision : d->target.revision))
		return "the object changed in between";
	if (d->row.activation !=
	    (is_canary(d) ? d->active.rollout.activation :
			    d->active.activation))
		return "another bundle version was activated in between";
	if (d->row.tick <= (d->kind == ROW_CIRCUIT ? d->machine.tick : d->target.tick))
		return "a later tick was decided already";
	held = hold_is_on(hold_of(d), d->row.tick);
	reason = stale_hold(d, held);
	if (reason != NULL)
		return reason;
	return d->kind == ROW_CIRCUIT ? stale_circuit(d, held) : stale_target(d, held);
}

/* -- the object ----------------------------------------------------------- */

/* The object as it is after the decision. */
static struct value
object_after(struct apply *a, const struct decided *d)
{
	const struct args_row *row = &d->row;
	struct value machine = row->circuit, object;
	struct value revision = wire_u64(a->arena, a->revision);

	object = ROW_REWRITE(a->arena, d->object, object_common,
	    .tick = value_int(row->tick), .memory = row->memory,
	    .status = row->status, .usual = wire_text(row->usual));
	if (d->ended)
		object = hold_ended(a, object, d->kind);
	if (d->quiet)
		return object;
	for (uint32_t i = 0; machine.tag == VALUE_OBJECT && i < machine.len;
	    i++)
		object = value_object_with(a->arena, object,
		    machine.pairs[i].key, machine.pairs[i].val);
	return ROW_REWRITE(a->arena, object, object_common,
	    .desired = row->desired == UINT64_MAX ? VALUE_UNDEF :
		wire_u64(a->arena, row->desired),
	    .proposed = row->proposed, .reason = wire_text(row->reason),
	    .version = wire_u64(a->arena, row->version), .revision = revision,
	    .decided = ROW_WRITE(a->arena, last_decision, .revision = revision,
		.time = value_int(a->time), .tick = value_int(row->tick)));
}

/* -- the decision --------------------------------------------------------- */

/* How many there were; of a circuit what callers met, where that was said. */
static struct value
before(struct apply *a, const struct decided *d)
{
	struct row_status status;

	if (d->kind == ROW_TARGET)
		return wire_u64(a->arena, d->target.desired);
	row_status_read(d->machine.status, &status);
	return status.state.len != 0 ? value_string(status.state) :
	    value_string_c(row_word(ROW_WORDS_state, (int)d->machine.state));
}

static struct value
decision_row(struct apply *a, const struct decided *d)
{
	struct str sha256 = is_canary(d) ? d->active.rollout.sha256 :
					   d->active.sha256;

	return ROW_REWRITE(a->arena, d->raw, decision, .quiet = VALUE_NIL,
	    .memory = VALUE_NIL, .usual = VALUE_NIL,
	    .revision = wire_u64(a->arena, a->revision),
	    .from = wire_u64(a->arena, d->row.revision),
	    .time = value_int(a->time),
	    .sha256 = d->active.known ? value_string(sha256) : VALUE_UNDEF,
	    .before = before(a, d));
}

static struct store_key
history_key(struct str object, struct str decision)
{
	struct store_key key = key_of_text(object);

	store_key_add_bytes(&key, decision.p, decision.len);
	return key;
}

static enum err
decision_put(struct apply *a, const struct decided *d, struct str bytes)
{
	struct store_key key = { 0 }, index;
	enum err e;

	store_key_add_u64(&key, a->revision);
	store_key_add_u32(&key, a->n_decisions++);
	index = history_key(d->row.key,
	    str_from((const char *)key.bytes, key.len));
	e = store_put(a->txn, STORE_DECISION, &key, bytes, a->diag);
	if (e == OK)
		e = store_put(a->txn, STORE_HISTORY, &index, STR(""), a->diag);
	a->counters.n[COUNTER_DECISIONS]++;
	a->counters.n[COUNTER_DECISION_BYTES] += bytes.len;
	return e;
}

/* Drops the oldest decision. */
static enum err
decision_drop(struct apply *a)
{
	struct store_key key = { 0 }, index;
	struct store_cursor *cursor;
	struct str k, bytes;
	struct args_row args;
	struct value row;
	size_t len = 0;
	enum err e;

	e = store_cursor_open(a->txn, STORE_DECISION, NULL, NULL, false,
	    &cursor, a->diag);
	if (e != OK)
		return e;
	e = store_cursor_next(cursor, &k, &bytes, a->diag);
	if (e == OK) {
		store_key_add_bytes(&key, k.p, k.len);
		len = bytes.len;
		e = row_decode(a->arena, bytes, &row, a->diag);
	}
	store_cursor_close(cursor);
	if (e != OK)
		return err_set(a->diag, ERR_CORRUPT,
		    "decisions were counted that are not there");
	args_row_read(row, &args);
	index = history_key(args.key,
	    str_from((const char *)key.bytes, key.len));
	e = store_delete(a->txn, STORE_DECISION, &key, a->diag);
	if (e == OK)
		e = store_delete(a->txn, STORE_HISTORY, &index, a->diag);
	a->counters.n[COUNTER_DECISIONS]--;
	a->counters.n[COUNTER_DECISION_BYTES] -= len;
	return e == ERR_NOTFOUND ? ERR_CORRUPT : e;
}

static enum err
decisions_drop(struct apply *a)
{
	const uint64_t *n = a->counters.n;
	uint64_t bytes_max = MIN((uint64_t)STATE_DECISION_BYTES_MAX,
	    a->quota / 4);
	enum err e = OK;

	while (e == OK && (n[COUNTER_DECISIONS] > STATE_DECISIONS_MAX ||
	    (n[COUNTER_DECISION_BYTES] > bytes_max &&
	    n[COUNTER_DECISIONS] > 0)))
		e = decision_drop(a);
	for (int i = 0; e == OK && i < STATE_DROP_ROWS && apply_is_short(a) &&
	    n[COUNTER_DECISIONS] > STATE_HISTORY_MIN; i++)
		e = decision_drop(a);
	return e;
}

/* -- the command ---------------------------------------------------------- */

static enum err
decided_get(struct apply *a, struct value row, struct value tape,
    struct decided *ret)
{
	struct decided d = { .raw = row,
		.object = VALUE_UNDEF,
		.tape = tape.tag == VALUE_NULL ? VALUE_UNDEF : tape };
	struct value active = VALUE_UNDEF;
	enum err e;

	args_row_read(row, &d.row);
	d.kind = str_eq_c(d.row.kind, "circuit") ? ROW_CIRCUIT : ROW_TARGET;
	d.ended = d.row.ended;
	d.quiet = d.row.quiet && !d.ended;
	e = state_object_key(d.row.key, d.kind, &d.parts, a->diag);
	if (e != OK)
		return e;
	d.key = key_of_object(&d.parts);
	e = row_get(a->txn, object_table(d.kind), &d.key, a->arena, &d.object,
	    a->diag);
	if (e == OK)
		e = active_get(a->txn, d.parts.region, a->arena, &active,
		    a->diag);
	if (e != OK && e != ERR_NOTFOUND)
		return e;
	if (d.kind == ROW_CIRCUIT)
		row_circuit_read(d.object, &d.machine);
	else
		row_target_read(d.object, &d.target);
	row_active_read(active, &d.active);
	*ret = d;
	return OK;
}

/* Applies a row that is not stale, unless its rows would be too long: then it
 * writes nothing and says why. */
static enum err
decided_apply(struct apply *a, const struct decided *d, const char **ret_reason)
{
	struct buf object = { 0 }, decision = { 0 };
	struct state_decided kept = { .decision = VALUE_UNDEF,
		.was = d->object,
		.tape = d->tape,
		.key = d->row.key,
		.place = a->n_decisions };
	enum err e = OK;

	*ret_reason = NULL;
	row_encode(object_after(a, d), &object);
	if (!d->quiet) {
		kept.decision = decision_row(a, d);
		row_encode(kept.decision, &decision);
	}
	if (object.len > STATE_OBJECT_MAX || decision.len > STATE_ROW_MAX) {
		*ret_reason = "it is too long";
	} else {
		e = store_put(a->txn, object_table(d->kind), &d->key, buf_str(&object), a->diag);
		if (e == OK && d->ended)
			e = hold_index(a, &d->key, false);
		if (e == OK && !d->quiet) {
			e = decision_put(a, d, buf_str(&decision));
			avec_push(a->arena, &a->decided, kept);
			apply_change(a, d->parts.region,
			    row_word(ROW_WORDS_object, (int)d->kind), d->row.key);
		}
	}
	buf_fini(&object);
	buf_fini(&decision);
	return e;
}

enum err
apply_decide(struct apply *a, const struct state_command *c, struct value *ret)
{
	struct args_decide args;
	struct value *stale;
	size_t n = 0;
	enum err e = OK;

	args_decide_read(c->args, &args);
	stale = arena_array(a->arena, args.rows.len, sizeof(*stale));
	for (uint32_t i = 0;
	     value_defined(args.minutes) && i < args.minutes.len; i++)
		avec_push(a->arena, &a->minutes, args.minutes.items[i]);
	for (uint32_t i = 0; e == OK && i < args.rows.len; i++) {
		struct decided d;
		const char *reason = NULL;

		e = decided_get(a, args.rows.items[i],
		    value_get(args.tapes, value_int(i)), &d);
		if (e != OK)
			break;
		reason = stale_reason(&d);
		if (reason == NULL)
			e = decided_apply(a, &d, &reason);
		if (reason != NULL)
			stale[n++] = ROW_WRITE(a->arena, dropped_decision,
			    .key = value_string(d.row.key),
			    .reason = value_string_c(reason));
	}
	if (e == OK)
		e = decisions_drop(a);
	*ret = ROW_WRITE(a->arena, decisions,
	    .applied = value_int((int64_t)(args.rows.len - n)),
	    .stale = value_array(stale, n));
	return e;
}
