/* The change feed: each region's stream is a chain of revisions, each naming
 * the one before and what it changed. A change of bundle in "*" is a change in
 * every region that has no bundle of its own, one of a document in every region.
 *
 * Whoever has revision r of a stream is brought up to date by walking the
 * chain back to r and taking the newest state of what it names; when the chain
 * no longer reaches r, by the whole state. Values come from the rows as they
 * are now, never from the past: a change twice is sent once. */
#include <assert.h>
#include <stdlib.h>

#include "storage/state/internal.h"

enum {
	FEED_DROP_MAX = 256, /* old rows dropped per entry: more than made */
	FEED_NAMES_MAX = 40000, /* of a difference; else everything is sent */
};
static_assert((int)FEED_DROP_MAX > (int)STATE_REGIONS_MAX, "of one revision");

void
apply_change(struct apply *a, struct str region, const char *kind,
    struct str key)
{
	struct change change = { .kind = kind };

	change.region = str_from(arena_strndup(a->arena, region.p, region.len),
	    region.len);
	change.key = str_from(arena_strndup(a->arena, key.p, key.len), key.len);
	avec_push(a->arena, &a->changes, change);
	a->changed = true;
}

/* -- streams -------------------------------------------------------------- */

/* Its newest revision; and the newest number that a version of a bundle had which
 * was removed since, so that none is given twice. */
struct stream {
	uint64_t revision, version;
};

static enum err
stream_read(struct store_txn *txn, struct str region, struct stream *ret,
    struct diag *diag)
{
	struct store_key key = key_of_text(region);
	struct str bytes;
	enum err e = store_get(txn, STORE_STREAM, &key, &bytes, diag);

	if (e != OK)
		return e;
	if ((bytes.len != 9 && bytes.len != 17) ||
	    bytes.p[0] != STATE_ROW_FORMAT)
		return err_set(diag, ERR_CORRUPT,
		    "the row of a stream is not of this format");
	bytes = str_from(bytes.p + 1, bytes.len - 1);
	*ret = (struct stream){ 0 };
	(void)store_key_take_u64(&bytes, &ret->revision);
	(void)store_key_take_u64(&bytes, &ret->version);
	return OK;
}

static enum err
stream_write(struct store_txn *txn, struct str region,
    const struct stream *stream, struct diag *diag)
{
	struct store_key key = key_of_text(region), bytes = { 0 };
	unsigned char format = STATE_ROW_FORMAT;

	store_key_add_bytes(&bytes, &format, 1);
	store_key_add_u64(&bytes, stream->revision);
	if (stream->version != 0)
		store_key_add_u64(&bytes, stream->version);
	return store_put(txn, STORE_STREAM, &key,
	    str_from((const char *)bytes.bytes, bytes.len), diag);
}

enum err
stream_get(struct store_txn *txn, struct str region, uint64_t *ret,
    struct diag *diag)
{
	struct stream stream = { 0 };
	enum err e = stream_read(txn, region, &stream, diag);

	if (e == ERR_NOTFOUND)
		e = stream_read(txn, STR("*"), &stream, diag);
	if (e != OK && e != ERR_NOTFOUND)
		return e;
	*ret = stream.revision;
	return OK;
}

enum err
apply_stream(struct apply *a, struct str region)
{
	struct stream stream;
	uint64_t n;
	enum err e = stream_read(a->txn, region, &stream, a->diag);

	if (e != ERR_NOTFOUND)
		return e;
	e = store_count(a->txn, STORE_STREAM, &n, a->diag);
	if (e != OK)
		return e;
	if (n >= STATE_REGIONS_MAX)
		return err_set(a->diag, ERR_LIMIT, "there are %d regions "
		    "already: `regent region list` names them, `regent region "
		    "delete` removes one", STATE_REGIONS_MAX);
	stream = (struct stream){ 0 };
	e = stream_get(a->txn, region, &stream.revision, a->diag);
	return e == OK ? stream_write(a->txn, region, &stream, a->diag) : e;
}

enum err
stream_version(struct apply *a, struct str region, uint64_t *ret)
{
	struct stream stream = { 0 };
	enum err e = stream_read(a->txn, region, &stream, a->diag);

	*ret = stream.version;
	return e == ERR_NOTFOUND ? OK : e;
}

enum err
stream_set_version(struct apply *a, struct str region, uint64_t version)
{
	struct stream stream;
	enum err e = stream_read(a->txn, region, &stream, a->diag);

	if (e != OK)
		return e;
	stream.version = MAX(stream.version, version);
	return stream_write(a->txn, region, &stream, a->diag);
}

uint64_t
stream_removed(struct str bytes)
{
	uint64_t revision, version = 0;

	bytes = str_from(bytes.p + 1, bytes.len - 1);
	(void)store_key_take_u64(&bytes, &revision);
	(void)store_key_take_u64(&bytes, &version);
	return version;
}

enum err
stream_restore(struct apply *a, struct str region, uint64_t version)
{
	const struct stream stream = { a->revision, version };

	return stream_write(a->txn, region, &stream, a->diag);
}

enum err
stream_delete(struct apply *a, struct str region)
{
	struct store_key key = key_of_text(region);

	return store_delete(a->txn, STORE_STREAM, &key, a->diag);
}

/* -- values --------------------------------------------------------------- */

/* What agents get of an object: nothing that a quiet row moves, because that
 * is not published. Who changed it last is not theirs to know; when that was
 * tells them that the number that stands was asked for anew. */
static struct value
public_value(struct arena *arena, struct value row)
{
	struct row_object_ref object;

	row_object_ref_read(row, &object);
	return ROW_REWRITE(arena, row, object_common, .memory = VALUE_NIL,
	    .status = VALUE_NIL, .usual = VALUE_NIL, .tick = VALUE_NIL,
	    .proposed = VALUE_NIL,
	    .changed = !object.changed.known ?
		VALUE_NIL :
		ROW_WRITE(arena, change,
		    .revision = wire_u64(arena, object.changed.revision)));
}

/* [kind, key, value]; null where the object is gone. `region` is the stream's,
 * which matters for a bundle. */
static enum err
change_value(struct store_txn *txn, struct str region,
    const struct change *change, struct arena *arena, struct value *ret,
    struct diag *diag)
{
	struct value row = VALUE_NIL, key = value_string(change->key);
	struct state_key parts;
	struct store_key k;
	enum err e;

	if (str_eq_c(str_from_c(change->kind), "bundle")) {
		/* What is on its way is not for agents, and moves quietly. */
		e = active_get(txn, region, arena, &row, diag);
		if (e == OK)
			row = ROW_REWRITE(arena, row, active,
			    .rollout = VALUE_NIL);
		key = value_string(region);
	} else if (str_eq_c(str_from_c(change->kind), "data")) {
		e = data_public(txn, region, change->key, arena, &row, diag);
	} else {
		e = state_key_parse(change->key, &parts, diag);
		if (e != OK)
			return err_set(diag, ERR_CORRUPT,
			    "the feed names no object");
		k = key_of_object(&parts);
		e = row_get(txn, str_eq_c(parts.kind, "circuit") ?
		    STORE_CIRCUIT : STORE_TARGET, &k, arena, &row, diag);
	}
	if (e != OK && e != ERR_NOTFOUND)
		return e;
	if (e == OK && row.tag != VALUE_NULL)
		row = public_value(arena, row);
	*ret = ROW_WRITE(arena, change_event,
	    .kind = value_string_c(change->kind), .key = key,
	    .value = e == OK ? row : VALUE_NIL);
	return OK;
}

/* -- write ---------------------------------------------------------------- */

struct names {
	VEC(struct str) v;
};

/* All regions that have a stream. */
static enum err
stream_names(struct store_txn *txn, struct arena *arena, struct names *names,
    struct diag *diag)
{
	struct store_cursor *cursor;
	struct str key, value, name;
	enum err e;

	e = store_cursor_open(txn, STORE_STREAM, NULL, NULL, false, &cursor,
	    diag);
	if (e != OK)
		return e;
	while ((e = store_cursor_next(cursor, &key, &value, diag)) == OK)
		if (store_key_take_str(&key, &name))
			avec_push(arena, &names->v, str_from(
			    arena_strndup(arena, name.p, name.len), name.len));
	store_cursor_close(cursor);
	return e == ERR_NOTFOUND ? OK : e;
}

/* Is the change one in this region's stream? */
static enum err
concerns(struct apply *a, const struct change *change, struct str region,
    bool *ret)
{
	struct store_key key = key_of_text(region);
	struct str bytes;
	enum err e;

	*ret = str_eq(change->region, region);
	if (*ret || !str_eq_c(change->region, "*"))
		return OK;
	if (str_eq_c(str_from_c(change->kind), "data")) {
		*ret = true;
		return OK;
	}
	e = store_get(a->txn, STORE_ACTIVE, &key, &bytes, a->diag);
	*ret = e == ERR_NOTFOUND;
	return e == ERR_NOTFOUND ? OK : e;
}

/* A row of the feed names at most what one entry changed, so its length is
 * bounded by the entry's and not by STATE_ROW_MAX. */
static enum err
feed_put(struct apply *a, struct str region, struct value row)
{
	struct store_key key = { 0 };
	struct buf bytes = { 0 };
	enum err e;

	store_key_add_u64(&key, a->revision);
	store_key_add_str(&key, region);
	row_encode(row, &bytes);
	e = store_put(a->txn, STORE_FEED, &key, buf_str(&bytes), a->diag);
	buf_fini(&bytes);
	return e;
}

/* Writes one region's row of the feed, if something concerns it. */
static enum err
feed_region(struct apply *a, struct str region, struct state_stream_change *ret,
    bool *ret_changed)
{
	struct value *rows, *values, row;
	struct stream stream;
	uint64_t previous;
	size_t n = 0;
	enum err e;

	*ret_changed = false;
	rows = arena_array(a->arena, a->changes.n, sizeof(*rows));
	values = arena_array(a->arena, a->changes.n, sizeof(*values));
	for (size_t i = 0; i < a->changes.n; i++) {
		struct change *change = &a->changes.items[i];
		bool does;

		e = concerns(a, change, region, &does);
		if (e == OK && does)
			e = change_value(a->txn, region, change, a->arena,
			    &values[n], a->diag);
		if (e != OK)
			return e;
		if (!does)
			continue;
		rows[n] = ROW_REWRITE(a->arena, values[n], change_event,
		    .value = VALUE_NIL);
		n++;
	}
	if (n == 0)
		return OK;
	e = stream_read(a->txn, region, &stream, a->diag);
	if (e != OK)
		return e;
	previous = stream.revision;
	stream.revision = a->revision;
	row = ROW_WRITE(a->arena, feed,
	    .previous = wire_u64(a->arena, previous),
	    .changes = value_array(rows, n));
	e = feed_put(a, region, row);
	if (e == OK)
		e = stream_write(a->txn, region, &stream, a->diag);
	*ret = (struct state_stream_change){ .region = region,
		.previous = previous, .changes = value_array(values, n) };
	*ret_changed = true;
	return e;
}

static int
change_cmp(const void *a, const void *b)
{
	const struct change *x = a, *y = b;
	int c = strcmp(x->kind, y->kind);

	if (c == 0)
		c = str_cmp(x->key, y->key);
	return c != 0 ? c : str_cmp(x->region, y->region);
}

/* Each object once: an entry may change one many times. Documents of two regions
 * may have one name. */
static void
changes_dedupe(struct apply *a)
{
	struct change *items = a->changes.items;
	size_t n = 0;

	qsort(items, a->changes.n, sizeof(*items), change_cmp);
	for (size_t i = 0; i < a->changes.n; i++)
		if (n == 0 || change_cmp(&items[n - 1], &items[i]) != 0)
			items[n++] = items[i];
	a->changes.n = n;
}

/* Drops rows of revisions that are older than is kept: of many at one time, as
 * audit and answers do. */
static enum err
feed_drop(struct apply *a)
{
	struct store_key keys[FEED_DROP_MAX];
	bool is_short = apply_is_short(a);
	uint64_t oldest; /* that stays, or may */
	struct store_cursor *cursor;
	struct str key, value, rest;
	uint64_t revision;
	size_t n = 0;
	enum err e;

	oldest = is_short ? STATE_HISTORY_MIN : STATE_FEED_REVISIONS_MAX;
	if (a->revision <= oldest)
		return OK;
	oldest = a->revision - oldest + 1;
	e = store_cursor_open(a->txn, STORE_FEED, NULL, NULL, false, &cursor,
	    a->diag);
	if (e != OK)
		return e;
	while (n < FEED_DROP_MAX &&
	    (e = store_cursor_next(cursor, &key, &value, a->diag)) == OK) {
		rest = key;
		if (!store_key_take_u64(&rest, &revision) ||
		    revision >= oldest + (n > 0 ? STATE_DROP_ROWS - 1 : 0))
			break;
		keys[n] = (struct store_key){ 0 };
		store_key_add_bytes(&keys[n++], key.p, key.len);
	}
	store_cursor_close(cursor);
	if (e != OK && e != ERR_NOTFOUND)
		return e;
	e = OK;
	for (size_t i = 0; e == OK && i < n; i++)
		e = store_delete(a->txn, STORE_FEED, &keys[i], a->diag);
	return e;
}

enum err
feed_write(struct apply *a, const struct state_stream_change **ret_streams,
    size_t *ret_n)
{
	struct names names = { 0 };
	struct state_stream_change *streams;
	size_t n = 0;
	enum err e;

	*ret_n = 0;
	if (a->changes.n == 0)
		return OK;
	changes_dedupe(a);
	e = stream_names(a->txn, a->arena, &names, a->diag);
	if (e != OK)
		return e;
	streams = arena_array(a->arena, names.v.n, sizeof(*streams));
	for (size_t i = 0; e == OK && i < names.v.n; i++) {
		bool changed;

		e = feed_region(a, names.v.items[i], &streams[n], &changed);
		n += changed;
	}
	if (e == OK)
		e = feed_drop(a);
	*ret_streams = streams;
	*ret_n = n;
	return e;
}

/* -- read ----------------------------------------------------------------- */

enum err
state_stream_revision(struct state_view *view, struct str region,
    uint64_t *ret_revision, struct diag *diag)
{
	return stream_get(view->txn, region, ret_revision, diag);
}

enum err
state_regions(struct state_view *view, struct arena *arena, struct value *ret,
    struct diag *diag)
{
	struct names names = { 0 };
	struct value *items;
	size_t n = 0;
	enum err e = stream_names(view->txn, arena, &names, diag);

	if (e != OK)
		return e;
	items = arena_array(arena, names.v.n, sizeof(*items));
	for (size_t i = 0; i < names.v.n; i++)
		if (!str_eq_c(names.v.items[i], "*"))
			items[n++] = value_string(names.v.items[i]);
	*ret = value_array(items, n);
	return OK;
}

/* -- catching up ---------------------------------------------------------- */

/* One part of an answer. Each is of a view of its own, so a part may have what
 * the parts before it do not: when a *round* is over, another one brings what
 * changed since it began, until one is of a single moment. */
struct part {
	struct state_view *view;
	struct str region;
	uint64_t revision; /* of the stream, in this view */
	struct arena *arena;
	size_t room; /* bytes that may come yet; 0 = it is full */
	struct wire_place place; /* behind what is in it */
	struct buf bytes; /* of one change */
	VEC(struct value) changes;
	struct diag *diag;
};

static void
part_add(struct part *part, struct value change)
{
	struct row_change_event news;

	buf_clear(&part->bytes);
	value_to_msgpack(change, &part->bytes);
	part->room -= MIN(part->room, part->bytes.len);
	row_change_event_read(change, &news);
	part->place.kind = news.kind;
	part->place.key = news.key;
	avec_push(part->arena, &part->changes, change);
}

/* Walks the chain from the newest revision back to `since` and collects what
 * changed, each object once. ERR_NOTFOUND where the chain is no longer whole. */
static enum err
walk(struct part *part, uint64_t since, struct value *ret)
{
	VEC(struct value) seen = { 0 }; /* the changes' rows, as a set */
	uint64_t from = part->revision;
	struct value set;

	for (unsigned i = 0; from > since; i++) {
		struct store_key key = { 0 };
		struct row_feed feed;
		struct value row;
		enum err e;

		if (i >= STATE_FEED_REVISIONS_MAX || seen.n > FEED_NAMES_MAX)
			return ERR_NOTFOUND;
		store_key_add_u64(&key, from);
		store_key_add_str(&key, part->region);
		e = row_get(part->view->txn, STORE_FEED, &key, part->arena,
		    &row, part->diag);
		if (e != OK)
			return e;
		row_feed_read(row, &feed);
		if (feed.previous >= from || feed.changes.tag != VALUE_ARRAY)
			return err_set(part->diag, ERR_CORRUPT,
			    "the feed of a region is damaged");
		for (uint32_t k = 0; k < feed.changes.len; k++)
			avec_push(part->arena, &seen, feed.changes.items[k]);
		from = feed.previous;
	}
	set = value_set_from(seen.items, seen.n);
	*ret = value_array(set.items, set.len);
	return OK;
}

/* The newest values of the objects that changed since the round's revision, in
 * the order of their names. */
static enum err
difference(struct part *part, bool *ret_over)
{
	const struct value last = part->place.kind.len == 0 ? VALUE_UNDEF :
	    ROW_WRITE(part->arena, change_event,
	    .kind = value_string(part->place.kind),
	    .key = value_string(part->place.key));
	struct value named;
	enum err e = walk(part, part->place.since, &named);

	for (uint32_t i = 0; e == OK && i < named.len; i++) {
		struct row_change_event news;
		struct change change;
		struct value value;

		if (value_defined(last) && value_cmp(named.items[i], last) <= 0)
			continue;
		if (part->room == 0)
			return OK;
		row_change_event_read(named.items[i], &news);
		change = (struct change){ .key = news.key,
			.kind = arena_strndup(part->arena, news.kind.p,
			    news.kind.len) };
		e = change_value(part->view->txn, part->region, &change,
		    part->arena, &value, part->diag);
		if (e == OK)
			part_add(part, value);
	}
	*ret_over = e == OK;
	return e;
}

/* The rest of a table, of its objects in the region. */
static enum err
whole_table(struct part *part, enum store_table table, const char *kind,
    bool *ret_over)
{
	struct store_key prefix = key_of_text(part->region), from = { 0 };
	struct store_cursor *cursor;
	struct str key, bytes;
	struct state_key last;
	enum err e = OK;

	if (part->place.key.len > 0) {
		e = state_key_parse(part->place.key, &last, part->diag);
		if (e != OK)
			return e;
		from = key_of_object(&last);
		store_key_add_bytes(&from, "", 1); /* behind it */
	}
	e = store_cursor_open(part->view->txn, table, &prefix,
	    from.len > 0 ? &from : NULL, false, &cursor, part->diag);
	if (e != OK)
		return e;
	while (part->room > 0 &&
	    (e = store_cursor_next(cursor, &key, &bytes, part->diag)) == OK) {
		struct row_object_ref named;
		struct value row;

		e = row_decode(part->arena, bytes, &row, part->diag);
		if (e != OK)
			break;
		row_object_ref_read(row, &named);
		part_add(part, ROW_WRITE(part->arena, change_event,
		    .kind = value_string_c(kind),
		    .key = value_string(named.key),
		    .value = public_value(part->arena, row)));
	}
	store_cursor_close(cursor);
	*ret_over = e == ERR_NOTFOUND;
	return *ret_over ? OK : e;
}

static bool
is_gone(struct value change)
{
	struct row_change_event news;

	row_change_event_read(change, &news);
	return !value_defined(news.value);
}

static enum err
whole_one(struct part *part, const struct change *change)
{
	struct value value;
	enum err e = change_value(part->view->txn, part->region, change,
	    part->arena, &value, part->diag);

	if (e == OK && !is_gone(value))
		part_add(part, value);
	return e;
}

/* The documents at the paths of `from`, as the region sees them. */
static enum err
whole_data(struct part *part, struct str from)
{
	struct store_key prefix = key_of_text(from);
	struct store_cursor *cursor;
	struct str key, bytes, at, path;
	enum err e;

	e = store_cursor_open(part->view->txn, STORE_DATA, &prefix, NULL, false,
	    &cursor, part->diag);
	if (e != OK)
		return e;
	while ((e = store_cursor_next(cursor, &key, &bytes, part->diag)) ==
	    OK) {
		struct change change = { .kind = "data" };

		if (!store_key_take_str(&key, &at) ||
		    !store_key_take_str(&key, &path))
			continue;
		change.key = str_from(arena_strndup(part->arena, path.p,
		    path.len), path.len);
		e = whole_one(part, &change);
		if (e != OK)
			break;
	}
	store_cursor_close(cursor);
	return e == ERR_NOTFOUND ? OK : e;
}

/* Bundle and documents, which are few and small: always in one part. A document
 * twice does no harm. */
static enum err
whole_policy(struct part *part)
{
	const struct change bundle = { .kind = "bundle", .key = part->region };
	enum err e = whole_one(part, &bundle);

	if (e == OK)
		e = whole_data(part, STR("*"));
	if (e == OK && !str_eq_c(part->region, "*"))
		e = whole_data(part, part->region);
	return e;
}

/* Everything there is in a region: its policy, then table by table. */
static enum err
whole(struct part *part, bool *ret_over)
{
	static const struct {
		enum store_table table;
		const char *kind;
	} tables[] = { { STORE_CIRCUIT, "circuit" },
		{ STORE_TARGET, "target" } };
	bool over = true;
	enum err e = OK;
	size_t i = 0;

	if (part->place.kind.len == 0) {
		e = whole_policy(part);
		part->place.kind = str_from_c(tables[0].kind);
		part->place.key = STR("");
	}
	while (i < ARRAY_LEN(tables) &&
	    !str_eq_c(part->place.kind, tables[i].kind))
		i++;
	for (; e == OK && over && i < ARRAY_LEN(tables); i++) {
		if (!str_eq_c(part->place.kind, tables[i].kind))
			part->place.key = STR("");
		part->place.kind = str_from_c(tables[i].kind);
		e = whole_table(part, tables[i].table, tables[i].kind, &over);
	}
	*ret_over = e == OK && over;
	return e;
}

/* Goes on where the part before ended. What another member gave may be newer than
 * what there is here. */
static enum err
part_resume(struct part *part, const struct state_feed_query *query,
    uint64_t timeline)
{
	wire_place_read(query->place, &part->place);
	if (part->place.timeline == timeline &&
	    part->place.at <= part->revision)
		return OK;
	return err_set(part->diag, ERR_CONFLICT, "the first parts of the "
	    "answer are of another state: begin again");
}

/* A difference, unless one has nothing that is known here. */
static void
part_begin(struct part *part, const struct state_feed_query *query,
    uint64_t timeline)
{
	bool whole = timeline != query->timeline || query->revision == 0 ||
	    query->revision > part->revision;

	part->place = (struct wire_place){ .timeline = timeline,
		.at = part->revision, .whole = whole,
		.since = whole ? 0 : query->revision };
}

/* Adds rounds until the part is full, or the last one is of its own view. */
static enum err
part_fill(struct part *part, bool first, bool *ret_last)
{
	struct wire_place *place = &part->place;
	enum err e = OK;

	while (e == OK && part->room > 0) {
		bool over = false;

		e = place->since == 0 ? whole(part, &over) :
		    difference(part, &over);
		if (e == ERR_NOTFOUND && first) {
			place->whole = true;
			place->since = 0;
			e = OK;
			continue;
		}
		*ret_last = over && place->at == part->revision;
		if (e != OK || !over || *ret_last)
			break;
		place->since = place->at;
		place->at = part->revision;
		place->kind = place->key = STR("");
	}
	return e != ERR_NOTFOUND ? e : err_set(part->diag, ERR_CONFLICT,
	    "too much changed since the first part: begin again");
}

static struct value
place_value(struct arena *arena, const struct wire_place *place)
{
	return wire_object(arena, WIRE_FIELDS(place,
	    .timeline = wire_u64(arena, place->timeline),
	    .at = wire_u64(arena, place->at),
	    .since = wire_u64(arena, place->since),
	    .whole = value_bool(place->whole),
	    .kind = value_string(place->kind),
	    .key = value_string(place->key)));
}

enum err
state_feed(struct state_view *view, const struct state_feed_query *query,
    struct arena *arena, struct state_feed *ret, struct diag *diag)
{
	uint64_t timeline = view->counters.n[COUNTER_TIMELINE];
	struct part part = { .view = view, .region = query->region,
		.arena = arena, .room = query->bytes, .diag = diag };
	bool first = !value_defined(query->place), last = false;
	enum err e;

	assert(query->bytes > 0);
	e = stream_get(view->txn, query->region, &part.revision, diag);
	if (e == OK && first)
		part_begin(&part, query, timeline);
	else if (e == OK)
		e = part_resume(&part, query, timeline);
	if (e == OK)
		e = part_fill(&part, first, &last);
	if (e == OK)
		*ret = (struct state_feed){ .timeline = timeline,
			.revision = part.revision, .whole = part.place.whole,
			.place = last ? VALUE_UNDEF :
			    place_value(arena, &part.place),
			.changes = value_array(part.changes.items,
			    part.changes.n) };
	buf_fini(&part.bytes);
	return e;
}
