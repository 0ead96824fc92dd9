/* Restores the capacity that a bundle or document removed before it was rolled back.
 *
 * The decision log tells each target's size before the change. That size is only
 * noted in the target's row. The next tick applies it as a guard, so that it is an
 * ordinary decision: bounded, recorded and replayable. */
#include "storage/state/internal.h"

enum {
	RESTORE_AGE_S_MAX = 24 * 3600, /* An older size says little about today's load. */
	RESTORED_LISTED_MAX = 20,
};

/* Gets the target's count before its first logged decision under the change.
 * Returns ERR_NOTFOUND if there is no recent one. */
static enum err
earlier_size(struct apply *a, const struct undone_change *change, struct str object,
    struct arena *arena, uint64_t *ret)
{
	struct store_key prefix = key_from_text(object), from = prefix;
	struct row_decision decision = { .known = false };
	struct store_cursor *cursor;
	struct str index, bytes;
	int64_t before;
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
		if (e != OK || change->sha256.len == 0 || str_eq(decision.sha256, change->sha256))
			break;
	}
	store_cursor_close(cursor);
	if (e != OK)
		return e;
	if (decision.time < a->time - RESTORE_AGE_S_MAX * NS_PER_S ||
	    !value_is_number(decision.before) || !value_to_int64(decision.before, &before))
		return ERR_NOTFOUND;
	*ret = (uint64_t)before;
	return OK;
}

struct restoration {
	const struct undone_change *change;
	VEC(struct value_pair) sizes;
};

/* Notes the earlier size in the row, if the target has shrunk. The new revision
 * drops decisions that were computed without it. */
static enum err
restore_target(struct apply *a, struct restoration *r, struct value row, struct arena *arena)
{
	struct value revision = wire_u64(arena, a->revision);
	struct row_target target;
	struct state_key parts;
	struct store_key key;
	uint64_t replicas = 0;
	enum err e;

	row_target_read(row, &target);
	if (override_in_effect(&target.override, a->time) ||
	    state_object_key(target.key, ROW_TARGET, &parts, NULL) != OK)
		return OK;
	e = earlier_size(a, r->change, target.key, arena, &replicas);
	replicas = MIN(replicas, target.spec.max);
	if (e != OK || replicas <= target.desired)
		return e;
	key = key_from_object(&parts);
	e = row_put(a->txn, STORE_TARGET, &key, ROW_REWRITE(arena, row, target,
	    .revision = revision, .restore = wire_object(arena, (struct wire_field[]){
		{ "replicas", wire_u64(arena, replicas) }, { "revision", revision },
		{ "time", value_int(a->time) }, { "reason", value_string_c(r->change->reason) },
		{ NULL, VALUE_UNDEF } })), a->diag);
	if (e != OK)
		return e;
	feed_record_change(a, parts.region, "target", target.key);
	if (r->sizes.n < RESTORED_LISTED_MAX)
		avec_push(a->arena, &r->sizes, ((struct value_pair){
		    value_copy(a->arena, value_string(target.key)),
		    wire_u64(a->arena, replicas) }));
	return OK;
}

enum err
capacity_restore(struct apply *a, const struct undone_change *change,
    struct value *ret_sizes)
{
	struct store_key prefix = key_from_text(change->region);
	struct restoration r = { .change = change };
	struct store_cursor *cursor;
	struct str key, bytes;
	enum err e = store_cursor_open(a->txn, STORE_TARGET,
	    str_eq_c(change->region, "*") ? NULL : &prefix, NULL, false, &cursor, a->diag);

	if (e != OK)
		return e;
	while (!err_is_fatal(e) && (e = store_cursor_next(cursor, &key, &bytes, a->diag)) == OK) {
		struct arena *arena = arena_new();
		struct value row;

		e = row_decode(arena, bytes, &row, a->diag);
		if (e == OK)
			e = restore_target(a, &r, row, arena);
		arena_free(arena);
	}
	store_cursor_close(cursor);
	if (ret_sizes != NULL)
		*ret_sizes = r.sizes.n == 0 ? VALUE_NIL :
		    value_object_from(r.sizes.items, r.sizes.n);
	return err_is_fatal(e) ? e : OK;
}
