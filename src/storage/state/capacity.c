/* Restores the capacity that a bundle or document removed before it was rolled back.
 *
 * The decision log tells each target's size before the change. That size is only
 * noted in the target's row. The next tick applies it as a guard, so that it is an
 * ordinary decision: bounded, recorded and replayable. Open circuits are probed at
 * once rather than closed, because their service may really be failing. */
#include "storage/state/internal.h"

enum {
	RESTORE_AGE_S_MAX = 24 * 3600, /* An older size says little about today's load. */
	RESTORED_LISTED_MAX = 20,
};

/* Returns true if the changed bundle took part in the decision, or one that could read the
 * changed document. */
static bool
was_affected(const struct row_decision *decision, const struct undone_change *change)
{
	for (uint32_t i = 0; decision->layers.tag == VALUE_ARRAY && i < decision->layers.len; i++) {
		struct row_layer layer;
		struct scope scope;

		row_layer_read(decision->layers.items[i], &layer);
		scope = scope_parse(layer.scope);
		if (change->path.len != 0 ?
			document_is_readable(scope, change->scope, change->path) :
			scope_eq(scope, change->scope) && str_eq(layer.sha256, change->sha256))
			return true;
	}
	return false;
}

/* Gets the object's value before its first logged decision under the change.
 * Returns ERR_NOTFOUND if there is no recent one. */
static enum err
earlier_value(struct apply *a, const struct undone_change *change, struct str object,
    struct arena *arena, struct value *ret)
{
	struct store_key prefix = key_from_text(object), from = prefix;
	struct row_decision decision = { .known = false };
	struct store_cursor *cursor;
	struct str index, bytes;
	enum err e;

	store_key_add_u64(&from, change->revision);
	e = store_cursor_open(a->txn, STORE_HISTORY, &prefix, &from, false, &cursor, a->diag);
	if (e != OK)
		return e;
	while ((e = store_cursor_next(cursor, &index, &bytes, a->diag)) == OK) {
		struct store_key key = { 0 };
		struct value row = VALUE_UNDEF;

		store_key_add_bytes(&key, index.p + prefix.len, index.len - prefix.len);
		e = row_get(a->txn, STORE_DECISION, &key, arena, &row, a->diag);
		row_decision_read(row, &decision);
		if (e != OK || was_affected(&decision, change))
			break;
	}
	store_cursor_close(cursor);
	if (e != OK)
		return e;
	if (decision.time < a->time - RESTORE_AGE_S_MAX * NS_PER_S)
		return ERR_NOTFOUND;
	/* The size before a correction of drift was not Regent's. */
	*ret = value_eq(decision.before, wire_get(decision.status, "corrected_from")) ?
	    wire_u64(arena, decision.desired) :
	    decision.before;
	return OK;
}

struct restoration {
	const struct undone_change *change;
	VEC(struct value_pair) sizes;
};

/* Notes the earlier size in the row, if the target has shrunk. The new revision
 * drops decisions that were computed without it. */
static enum err
restore_target(struct apply *a, struct restoration *r, const struct store_key *key,
    struct value row, struct arena *arena)
{
	struct value revision = wire_u64(arena, a->revision), before;
	struct row_target target;
	struct state_key parts;
	uint64_t replicas;
	int64_t n;
	enum err e;

	row_target_read(row, &target);
	if (override_in_effect(&target.override, a->time) ||
	    state_object_key(target.key, ROW_TARGET, &parts, NULL) != OK)
		return OK;
	e = earlier_value(a, r->change, target.key, arena, &before);
	if (e != OK || !value_is_number(before) || !value_to_int64(before, &n))
		return e;
	replicas = MIN((uint64_t)n, target.spec.max);
	if (replicas <= target.desired)
		return OK;
	e = row_put(a->txn, STORE_TARGET, key,
	    ROW_REWRITE(arena, row, target, .revision = revision,
		.restore = OBJECT(arena, { "replicas", wire_u64(arena, replicas) },
		    { "revision", revision }, { "time", value_int(a->time) },
		    { "reason", value_string_c(r->change->reason) })),
	    a->diag);
	if (e != OK)
		return e;
	feed_record_change(a, parts.region, "target", target.key);
	if (r->sizes.n < RESTORED_LISTED_MAX)
		avec_push(a->arena, &r->sizes,
		    ((struct value_pair){ value_copy(a->arena, value_string(target.key)),
			wire_u64(a->arena, replicas) }));
	return OK;
}

static struct value
end_open_period(struct arena *arena, struct value breaker, int64_t now)
{
	struct row_breaker_state row;

	row_breaker_state_read(breaker, &row);
	return row.state != ROW_OPEN || row.open_until <= now ?
	    breaker :
	    ROW_REWRITE(arena, breaker, breaker_state, .open_until = value_int(now));
}

/* Does the same for each zone or instance. */
static struct value
end_open_periods(struct arena *arena, struct value breakers, int64_t now)
{
	struct value_pair *pairs;

	if (breakers.tag != VALUE_OBJECT || breakers.len == 0)
		return VALUE_UNDEF;
	pairs = arena_memdup(arena, breakers.pairs, breakers.len * sizeof(*pairs));
	for (uint32_t i = 0; i < breakers.len; i++)
		pairs[i].val = end_open_period(arena, pairs[i].val, now);
	return value_object_sorted(pairs, breakers.len);
}

static enum err
restore_circuit(struct apply *a, struct restoration *r, const struct store_key *key,
    struct value row, struct arena *arena)
{
	struct row_circuit circuit;
	struct state_key parts;
	struct value before;
	enum err e;

	row_circuit_read(row, &circuit);
	row = ROW_REWRITE(arena, end_open_period(arena, row, a->time), circuit,
	    .zones = end_open_periods(arena, circuit.zones, a->time),
	    .instances = end_open_periods(arena, circuit.instances, a->time));
	if (value_eq(row, circuit.raw) ||
	    state_object_key(circuit.key, ROW_CIRCUIT, &parts, NULL) != OK)
		return OK;
	e = earlier_value(a, r->change, circuit.key, arena, &before);
	if (e == OK)
		e = row_put(a->txn, STORE_CIRCUIT, key,
		    ROW_REWRITE(arena, row, circuit, .revision = wire_u64(arena, a->revision)),
		    a->diag);
	if (e == OK)
		feed_record_change(a, parts.region, "circuit", circuit.key);
	return e;
}

/* Opens a cursor for each object, because none may be open during a write. */
static enum err
restore_objects(struct apply *a, struct restoration *r, enum row_object kind)
{
	const struct scope scope = r->change->scope;
	struct store_key prefix = { 0 }, position = { 0 };
	enum err e = OK;

	if (scope_level(scope) != LEVEL_GLOBAL)
		store_key_add_str(&prefix, scope.region);
	if (scope_level(scope) == LEVEL_NAMESPACE)
		store_key_add_str(&prefix, scope.namespace);
	for (bool more = true; more && !err_is_fatal(e);) {
		struct store_cursor *cursor;
		struct value row = VALUE_UNDEF;
		struct str key, bytes;
		struct arena *arena;

		e = store_cursor_open(a->txn, object_table(kind), &prefix,
		    position.len == 0 ? NULL : &position, false, &cursor, a->diag);
		if (e != OK)
			break;
		arena = arena_new();
		e = store_cursor_next(cursor, &key, &bytes, a->diag);
		more = e == OK;
		if (more) {
			position = (struct store_key){ 0 };
			store_key_add_bytes(&position, key.p, key.len);
			e = row_decode(arena, bytes, &row, a->diag);
		}
		store_cursor_close(cursor);
		if (e == OK)
			e = (kind == ROW_TARGET ? restore_target : restore_circuit)(a, r, &position,
			    row, arena);
		store_key_add_bytes(&position, "", 1); /* smallest greater key */
		arena_free(arena);
	}
	return err_is_fatal(e) ? e : OK;
}

enum err
capacity_restore(struct apply *a, const struct undone_change *change, struct value *ret_sizes)
{
	struct restoration r = { .change = change };
	enum err e = restore_objects(a, &r, ROW_TARGET);

	if (e == OK)
		e = restore_objects(a, &r, ROW_CIRCUIT);
	if (e == OK && ret_sizes != NULL)
		*ret_sizes = r.sizes.n == 0 ? VALUE_NIL :
					      value_object_from(r.sizes.items, r.sizes.n);
	return e;
}
