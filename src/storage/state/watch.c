/* What changed since a revision, for people and programs that follow the state.
 *
 * The feed keeps the newest revisions, and of each only what it changed: values
 * come from the rows as they are now. So an object that changed several times is
 * told once, with its newest revision; what has no row that tells that revision, a
 * document or what was removed, once in each answer.
 *
 * Each row of the feed names the one before it in its region. Where that one is
 * neither here nor as old as what the caller has, something is missing: old
 * revisions are dropped. */
#include "storage/state/internal.h"

/* One row of the feed. */
struct told {
	uint64_t revision;
	struct str region;
	struct row_feed feed;
};

static enum err
has_feed(struct store_txn *txn, uint64_t revision, struct str region, bool *ret,
    struct diag *diag)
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

/* A region's stream was at `revision`: is that behind `after`, or still kept? A
 * region that is new begins where that of all was. */
static enum err
check_kept(struct store_txn *txn, struct str region, uint64_t revision,
    uint64_t after, struct diag *diag)
{
	bool has = revision <= after;
	enum err e = OK;

	if (!has)
		e = has_feed(txn, revision, region, &has, diag);
	if (e == OK && !has)
		e = has_feed(txn, revision, STR("*"), &has, diag);
	if (e != OK || has)
		return e;
	return err_set(diag, ERR_NOTFOUND, "what changed since revision %llu is "
	    "no longer kept: read what there is now, and go on from the "
	    "revision that `regent status` tells",
	    (unsigned long long)after);
}

/* The newest change of each region must be there, or nothing tells of it. */
static enum err
check_streams(struct state_view *view, const struct state_change_query *q,
    struct arena *arena, struct diag *diag)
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
			e = check_kept(view->txn, name, revision, q->after,
			    diag);
	}
	return e;
}

/* The object's row as it is now; null where it is gone. */
static enum err
value_now(struct state_view *view, const struct told *told,
    const struct row_change_event *news, struct arena *arena, struct value *ret,
    struct diag *diag)
{
	struct state_key parts;
	struct store_key key;
	enum err e;

	*ret = VALUE_NIL;
	if (str_eq_c(news->kind, "data"))
		return data_public(view->txn, told->region, news->key, arena,
		    ret, diag);
	if (str_eq_c(news->kind, "bundle")) {
		e = active_get(view->txn, told->region, arena, ret, diag);
	} else {
		e = state_key_parse(news->key, &parts, diag);
		if (e != OK)
			return err_set(diag, ERR_CORRUPT,
			    "the feed names no object");
		key = key_of_object(&parts);
		e = row_get(view->txn, str_eq_c(news->kind, "circuit") ?
		    STORE_CIRCUIT : STORE_TARGET, &key, arena, ret, diag);
	}
	if (e == ERR_NOTFOUND)
		*ret = VALUE_NIL;
	return e == ERR_NOTFOUND ? OK : e;
}

struct changes {
	VEC(struct value) v; /* undefined where a later one tells it */
	struct map last; /* what changed -> its place there */
};

static void
changes_push(struct changes *changes, struct arena *arena,
    const struct told *told, const struct row_change_event *news, struct value now)
{
	struct str name = str_from_c(arena_printf(arena,
	    STR_FMT " " STR_FMT " " STR_FMT, STR_ARG(told->region),
	    STR_ARG(news->kind), STR_ARG(news->key)));
	size_t *place = map_get(&changes->last, name);

	if (place != NULL) {
		changes->v.items[*place] = VALUE_UNDEF;
	} else {
		place = arena_alloc(arena, sizeof(*place));
		IGNORE_RESULT(map_put(&changes->last, name, place));
	}
	*place = changes->v.n;
	avec_push(arena, &changes->v, ROW_WRITE(arena, change_event,
	    .revision = wire_u64(arena, told->revision),
	    .region = value_string(told->region),
	    .kind = value_string(news->kind),
	    .key = value_string(news->key),
	    .value = now));
}

/* All that are told, and ends. */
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

static enum err
changes_add(struct state_view *view, const struct told *told,
    struct arena *arena, struct changes *changes, struct diag *diag)
{
	struct value list = told->feed.changes;

	for (uint32_t i = 0; list.tag == VALUE_ARRAY && i < list.len; i++) {
		struct row_object_ref row;
		struct row_change_event news;
		struct value now;
		enum err e;

		row_change_event_read(list.items[i], &news);
		e = value_now(view, told, &news, arena, &now, diag);
		if (e != OK)
			return e;
		row_object_ref_read(now, &row);
		if (row.revision > told->revision)
			continue; /* a later row of the feed tells it */
		changes_push(changes, arena, told, &news, now);
	}
	return OK;
}

static enum err
told_read(struct arena *arena, struct str key, struct str bytes,
    struct told *ret, struct diag *diag)
{
	struct str region = STR("");
	struct value row;
	enum err e = row_decode(arena, bytes, &row, diag);

	if (e != OK)
		return e;
	if (!store_key_take_u64(&key, &ret->revision) ||
	    !store_key_take_str(&key, &region))
		return err_set(diag, ERR_CORRUPT, "the feed is damaged");
	ret->region = str_from(arena_strndup(arena, region.p, region.len),
	    region.len);
	row_feed_read(row, &ret->feed);
	return OK;
}

/* Rows of the feed from `after` on, until there are enough changes: a revision is
 * told as a whole. */
static enum err
changes_read(struct state_view *view, const struct state_change_query *q,
    struct store_cursor *cursor, struct arena *arena, struct changes *changes,
    uint64_t *ret_revision, struct diag *diag)
{
	struct str key, bytes;
	uint64_t last = q->after;
	enum err e;

	while ((e = store_cursor_next(cursor, &key, &bytes, diag)) == OK) {
		struct told told;

		e = told_read(arena, key, bytes, &told, diag);
		if (e != OK)
			return e;
		if (told.revision != last && changes->v.n >= q->limit) {
			*ret_revision = last;
			return OK;
		}
		last = told.revision;
		if (q->region.len != 0 && !str_eq(q->region, told.region))
			continue;
		e = check_kept(view->txn, told.region, told.feed.previous,
		    q->after, diag);
		if (e == OK)
			e = changes_add(view, &told, arena, changes, diag);
		if (e != OK)
			return e;
	}
	*ret_revision = view->counters.n[COUNTER_REVISION];
	return e == ERR_NOTFOUND ? OK : e;
}

enum err
state_changes(struct state_view *view, const struct state_change_query *q,
    struct arena *arena, struct value *ret, uint64_t *ret_revision,
    struct diag *diag)
{
	struct changes changes = { 0 };
	struct value all;
	struct store_cursor *cursor;
	struct store_key from = { 0 };
	enum err e = check_streams(view, q, arena, diag);

	store_key_add_u64(&from, q->after + 1);
	if (e == OK)
		e = store_cursor_open(view->txn, STORE_FEED, NULL, &from, false,
		    &cursor, diag);
	if (e != OK)
		return e;
	e = changes_read(view, q, cursor, arena, &changes, ret_revision, diag);
	store_cursor_close(cursor);
	all = changes_end(&changes);
	if (e == OK)
		*ret = all;
	return e;
}
