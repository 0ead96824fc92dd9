/* Watch API: lists the changes since a revision for clients that follow the
 * state.
 *
 * The change feed stores only keys, so values are read from the current rows.
 * An object that changed several times is reported once, at its latest
 * revision. Documents and deletions carry no revision and are reported once per
 * response.
 *
 * Each feed row names its predecessor in the region. If that predecessor is
 * newer than the client's revision but missing, the range has been compacted. */
#include "storage/state/internal.h"

/* A decoded row of the change feed. */
struct feed_row {
	uint64_t revision;
	struct str region;
	struct row_feed feed;
};

static enum err
has_feed(struct store_txn *txn, uint64_t revision, struct str region, bool *ret, struct diag *diag)
{
	struct store_key key = { 0 };
	struct str bytes;
	enum err e;

	store_key_add_u64(&key, revision);
	store_key_add_str(&key, region);
	e = store_get(txn, STORE_FEED, &key, &bytes, diag);
	*ret = e == OK;
	return e == ERR_NOTFOUND ? OK : e;
}

/* Checks that a stream's `revision` is at most `after` or still retained. A new
 * region's stream continues that of "*". */
static enum err
check_retained(struct store_txn *txn, struct str region, uint64_t revision, uint64_t after,
    struct diag *diag)
{
	bool found = revision <= after;
	enum err e = OK;

	if (!found)
		e = has_feed(txn, revision, region, &found, diag);
	if (e == OK && !found)
		e = has_feed(txn, revision, STR("*"), &found, diag);
	if (e != OK || found)
		return e;
	return err_set(diag, ERR_NOTFOUND,
	    "the changes since revision %llu have been compacted: read the current state, then "
	    "resume from the revision that `regent status` shows",
	    (unsigned long long)after);
}

/* Checks that each region's latest change is retained, since no later row would
 * reveal its loss. */
static enum err
check_streams(struct state_view *view, const struct state_change_query *q, struct arena *arena,
    struct diag *diag)
{
	struct value names;
	uint64_t revision = 0;
	enum err e = state_regions(view, arena, &names, diag);

	for (uint32_t i = 0; e == OK && i < names.len; i++) {
		struct str name = value_str(names.items[i]);

		if (q->region.len != 0 && !str_eq(q->region, name))
			continue;
		e = stream_get(view->txn, name, &revision, diag);
		if (e == OK)
			e = check_retained(view->txn, name, revision, q->after, diag);
	}
	return e;
}

/* Gets an object's current row, or null if it was deleted. */
static enum err
current_value(struct state_view *view, const struct row_change_event *event, struct arena *arena,
    struct value *ret, struct diag *diag)
{
	struct state_key parts;
	struct store_key key;
	enum err e;

	*ret = VALUE_NIL;
	if (str_eq_c(event->kind, "data"))
		return data_public(view->txn, event->key, arena, ret, diag);
	if (str_eq_c(event->kind, "bundle")) {
		key = key_from_feed(event->key);
		e = row_get(view->txn, STORE_ACTIVE, &key, arena, ret, diag);
		if (e == OK && wire_u64_or(*ret, "version", 0) == 0)
			e = ERR_NOTFOUND; /* The row only holds the rollout of a first bundle. */
		/* A rollout of "*" names the objects of other regions. */
		if (e == OK && !state_access_can_read(view->access, event->key))
			*ret = ROW_REWRITE(arena, *ret, active, .rollout = VALUE_NIL);
	} else if (str_eq_c(event->kind, "stop")) {
		e = stop_get(view->txn, event->key, arena, ret, diag);
	} else {
		e = state_key_parse(event->key, &parts, diag);
		if (e != OK)
			return err_set(diag, ERR_CORRUPT, "change feed has an invalid object key");
		key = key_from_object(&parts);
		e = row_get(view->txn,
		    str_eq_c(event->kind, "circuit") ? STORE_CIRCUIT : STORE_TARGET, &key, arena,
		    ret, diag);
	}
	if (e == ERR_NOTFOUND)
		*ret = VALUE_NIL;
	return e == ERR_NOTFOUND ? OK : e;
}

struct changes {
	VEC(struct value) v; /* undefined if superseded */
	struct map last; /* object name to its index in `v` */
};

static void
changes_push(struct changes *changes, struct arena *arena, const struct feed_row *feed_row,
    const struct row_change_event *event, struct value current)
{
	struct str name = str_from_c(arena_printf(arena, STR_FMT " " STR_FMT " " STR_FMT,
	    STR_ARG(feed_row->region), STR_ARG(event->kind), STR_ARG(event->key)));
	size_t *index = map_get(&changes->last, name);

	if (index != NULL) {
		changes->v.items[*index] = VALUE_UNDEF;
	} else {
		index = arena_alloc(arena, sizeof(*index));
		(void)map_put(&changes->last, name, index);
	}
	*index = changes->v.n;
	avec_push(arena, &changes->v,
	    ROW_WRITE(arena, change_event, .revision = wire_u64(arena, feed_row->revision),
		.region = value_string(feed_row->region), .kind = value_string(event->kind),
		.key = value_string(event->key), .value = current));
}

/* Returns the changes that were not superseded and frees the index. */
static struct value
changes_end(struct changes *changes)
{
	size_t n = 0;

	for (size_t i = 0; i < changes->v.n; i++)
		if (value_defined(changes->v.items[i]))
			changes->v.items[n++] = changes->v.items[i];
	map_fini(&changes->last);
	return value_array(changes->v.items, n);
}

static bool
is_visible(const struct state_view *view, const struct row_change_event *event, struct str region)
{
	if (str_eq_c(event->kind, "stop"))
		return state_access_overlaps(view->access, event->key);
	if (str_eq_c(event->kind, "target") || str_eq_c(event->kind, "circuit"))
		return state_access_can_read(view->access, event->key);
	/* The bundle and the documents of "*" are visible with a role for the stream's region. */
	return state_access_role(view->access, region, feed_key_scope(event->key).namespace) !=
	    STATE_NO_ROLE;
}

static enum err
changes_add(struct state_view *view, const struct feed_row *feed_row, struct arena *arena,
    struct changes *changes, struct diag *diag)
{
	struct value list = feed_row->feed.changes;

	for (uint32_t i = 0; list.tag == VALUE_ARRAY && i < list.len; i++) {
		struct row_object_ref row;
		struct row_change_event event;
		struct value current;
		enum err e;

		row_change_event_read(list.items[i], &event);
		if (!is_visible(view, &event, feed_row->region))
			continue;
		e = current_value(view, &event, arena, &current, diag);
		if (e != OK)
			return e;
		row_object_ref_read(current, &row);
		if (row.revision > feed_row->revision)
			continue; /* a later feed row reports it */
		changes_push(changes, arena, feed_row, &event, current);
	}
	return OK;
}

static enum err
feed_row_read(struct arena *arena, struct str key, struct str bytes, struct feed_row *ret,
    struct diag *diag)
{
	struct str region = STR("");
	struct value row;
	enum err e = row_decode(arena, bytes, &row, diag);

	if (e != OK)
		return e;
	if (!store_key_read_u64(&key, &ret->revision) || !store_key_read_str(&key, &region))
		return err_set(diag, ERR_CORRUPT, "change feed is corrupt");
	ret->region = str_from(arena_strndup(arena, region.p, region.len), region.len);
	row_feed_read(row, &ret->feed);
	return OK;
}

/* Reads feed rows until the limit is reached, never splitting a revision. */
static enum err
changes_read(struct state_view *view, const struct state_change_query *q,
    struct store_cursor *cursor, struct arena *arena, struct changes *changes,
    uint64_t *ret_revision, struct diag *diag)
{
	struct str key, bytes;
	uint64_t last = q->after;
	enum err e;

	while ((e = store_cursor_next(cursor, &key, &bytes, diag)) == OK) {
		struct feed_row feed_row;

		e = feed_row_read(arena, key, bytes, &feed_row, diag);
		if (e != OK)
			return e;
		if (feed_row.revision != last && changes->v.n >= q->limit) {
			*ret_revision = last;
			return OK;
		}
		last = feed_row.revision;
		if (q->region.len != 0 && !str_eq(q->region, feed_row.region))
			continue;
		e = check_retained(view->txn, feed_row.region, feed_row.feed.previous, q->after,
		    diag);
		if (e == OK)
			e = changes_add(view, &feed_row, arena, changes, diag);
		if (e != OK)
			return e;
	}
	*ret_revision = view->counters.n[COUNTER_REVISION];
	return e == ERR_NOTFOUND ? OK : e;
}

enum err
state_changes(struct state_view *view, const struct state_change_query *q, struct arena *arena,
    struct value *ret, uint64_t *ret_revision, struct diag *diag)
{
	struct changes changes = { 0 };
	struct value all;
	struct store_cursor *cursor;
	struct store_key from = { 0 };
	enum err e = check_streams(view, q, arena, diag);

	store_key_add_u64(&from, q->after + 1);
	if (e == OK)
		e = store_cursor_open(view->txn, STORE_FEED, NULL, &from, false, &cursor, diag);
	if (e != OK)
		return e;
	e = changes_read(view, q, cursor, arena, &changes, ret_revision, diag);
	store_cursor_close(cursor);
	all = changes_end(&changes);
	if (e == OK)
		*ret = all;
	return e;
}
