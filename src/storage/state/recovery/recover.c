/* The recover command, which the survivor of a forced recovery proposes first.
 *
 * Agents and hooks may have seen entries that the survivor never had, so:
 *
 * 1. A new timeline makes agents fetch a snapshot.
 * 2. The revision skips ahead, like etcd's --bump-revision. No revision, and thus no
 *    lease token, is issued twice.
 * 3. Targets are fenced like those that a restore recreates. They continue from their
 *    observed size, because the stored count may be out of date.
 * 4. Receivers are told that incidents may have been lost. */
#include "storage/state/internal.h"

/* Rewrites the row with this key. */
typedef enum err rewrite_fn(struct apply *a, const struct store_key *key, struct str bytes,
    struct arena *arena);

static enum err
fence_target(struct apply *a, const struct store_key *key, struct str bytes, struct arena *arena)
{
	struct value revision = wire_u64(arena, a->revision), row;
	struct row_target target;
	enum err e = row_decode(arena, bytes, &row, a->diag);

	if (e != OK)
		return e;
	row_target_read(row, &target);
	return row_put(a->txn, STORE_TARGET, key,
	    ROW_REWRITE(arena, row, target, .revision = revision, .fence = revision,
		.last_actuation = VALUE_NIL, .restore = VALUE_NIL,
		.lease = !target.lease.known ? VALUE_UNDEF :
					       ROW_REWRITE(arena, target.lease.raw, lease,
						   .token = revision, .since = value_int(a->time))),
	    a->diag);
}

static enum err
restart_stream(struct apply *a, const struct store_key *key, struct str bytes, struct arena *arena)
{
	struct str rest = str_from((const char *)key->bytes, key->len), region = STR("");

	UNUSED(arena);
	(void)store_key_read_str(&rest, &region);
	return stream_restore(a, region, stream_deleted_version(bytes));
}

static enum err
notify_receiver(struct apply *a, const struct store_key *key, struct str bytes, struct arena *arena)
{
	UNUSED(bytes);
	UNUSED(arena);
	return incidents_end_lost(a, key);
}

/* Opens a cursor for each row, because none may be open during a write. */
static enum err
rewrite_rows(struct apply *a, enum store_table table, rewrite_fn *rewrite)
{
	struct store_key position = { 0 };
	struct arena *arena = arena_new();
	enum err e;

	do {
		struct store_cursor *cursor = NULL;
		struct str key, bytes;

		e = store_cursor_open(a->txn, table, NULL, position.len == 0 ? NULL : &position,
		    false, &cursor, a->diag);
		if (e == OK)
			e = store_cursor_next(cursor, &key, &bytes, a->diag);
		store_cursor_close(cursor);
		if (e != OK)
			break;
		position = (struct store_key){ 0 };
		store_key_add_bytes(&position, key.p, key.len);
		e = rewrite(a, &position, bytes, arena);
		store_key_add_bytes(&position, "", 1); /* smallest greater key */
		arena_reset(arena);
	} while (e == OK);
	arena_free(arena);
	return e == ERR_NOTFOUND ? OK : e;
}

enum err
apply_recover_cluster(struct apply *a, const struct state_command *c, struct value *ret)
{
	uint64_t *timeline = &a->counters.n[COUNTER_TIMELINE];
	enum err e;

	UNUSED(c);
	/* Restores that the survivor missed have each added one, so the clock is needed. */
	*timeline = MAX(*timeline + 1, (uint64_t)(a->time / NS_PER_MS));
	a->revision += STATE_RECOVERY_REVISIONS;
	memset(&a->changes, 0, sizeof(a->changes)); /* The snapshot supersedes them. */
	e = rewrite_rows(a, STORE_TARGET, fence_target);
	if (e == OK)
		e = rewrite_rows(a, STORE_STREAM, restart_stream);
	if (e == OK)
		e = rewrite_rows(a, STORE_RECEIVER, notify_receiver);
	if (e != OK) /* A partial recovery cannot be undone. */
		return a->diag->code = err_is_fatal(e) ? e : ERR_CORRUPT;
	*ret = ROW_WRITE(a->arena, result, .timeline = wire_u64(a->arena, *timeline));
	a->revision++; /* Later commands of this entry are newer than the fence. */
	a->changed = true;
	return OK;
}
