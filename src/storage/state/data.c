/* Documents that policies see as data.external: slow data from elsewhere, such
 * as calendars and lists of degraded services.
 *
 * A document stands at a path, in one region or (region "*") in all; a
 * region's own goes over one of "*" at the same path. No document stands above
 * or below another that the same policies would see, so that what a policy
 * sees does not depend on an order. Its bytes are a blob, in JSON.
 *
 * A document may be pulled: the leader fetches it again and again, and what it
 * gets is put as if an operator had. What a pull put names the pull, so that
 * nothing fetched for an older one is taken. */
#include "storage/state/args.h"
#include "storage/state/internal.h"

/* What a command on a document works with. */
struct document {
	struct str region, path;
	struct store_key key;
	struct value row; /* undefined where there is none */
	struct row_document was; /* the same, as it was read */
};

static enum err
document_get(struct apply *a, struct str region, struct str path,
    struct document *ret)
{
	enum err e;

	*ret = (struct document){ .region = region, .path = path,
		.key = key_of_data(region, path), .row = VALUE_UNDEF };
	e = row_get(a->txn, STORE_DATA, &ret->key, a->arena, &ret->row,
	    a->diag);
	row_document_read(ret->row, &ret->was);
	return e == ERR_NOTFOUND ? OK : e;
}

static enum err
no_document(struct apply *a, const struct document *d)
{
	return err_set(a->diag, ERR_NOTFOUND, "there is no document " STR_FMT
	    " of region " STR_FMT, STR_ARG(d->path), STR_ARG(d->region));
}

/* Is `a` a part of the way to `b`? */
static bool
is_above(struct str a, struct str b)
{
	return b.len > a.len && str_starts_with(b, a) && b.p[a.len] == '/';
}

static bool
meet(struct str a, struct str b)
{
	return str_eq(a, b) || str_eq_c(a, "*") || str_eq_c(b, "*");
}

/* Is there room for a document at the path? Walks the table, which is small. */
static enum err
data_room(struct apply *a, struct str region, struct str path)
{
	struct store_cursor *cursor;
	struct str key, bytes;
	size_t n = 0;
	enum err e;

	e = store_cursor_open(a->txn, STORE_DATA, NULL, NULL, false, &cursor,
	    a->diag);
	if (e != OK)
		return e;
	while ((e = store_cursor_next(cursor, &key, &bytes, a->diag)) == OK) {
		struct str other = STR(""), at = STR("");

		if (!store_key_take_str(&key, &other) ||
		    !store_key_take_str(&key, &at))
			break;
		n++;
		if (meet(region, other) && (is_above(path, at) ||
		    is_above(at, path))) {
			e = err_set(a->diag, ERR_CONFLICT, STR_FMT " cannot "
			    "stand beside " STR_FMT " of region " STR_FMT
			    ": one is a part of the other", STR_ARG(path),
			    STR_ARG(at), STR_ARG(other));
			break;
		}
	}
	store_cursor_close(cursor);
	if (e != ERR_NOTFOUND)
		return e == OK ? ERR_CORRUPT : e;
	if (n >= STATE_DATA_DOCS_MAX)
		return err_set(a->diag, ERR_LIMIT,
		    "there are %zu documents already", n);
	return apply_room(a);
}

static struct value
place_and_revision(struct apply *a, const struct document *d)
{
	return ROW_WRITE(a->arena, result, .region = value_string(d->region),
	    .path = value_string(d->path),
	    .revision = wire_u64(a->arena, a->revision));
}

static enum err
document_put(struct apply *a, const struct document *d, struct value row,
    struct value *ret)
{
	enum err e;

	row = ROW_REWRITE(a->arena, row, document,
	    .region = value_string(d->region), .path = value_string(d->path),
	    .revision = wire_u64(a->arena, a->revision));
	e = row_put(a->txn, STORE_DATA, &d->key, row, a->diag);
	if (e == OK) {
		a->changed = true;
		*ret = place_and_revision(a, d);
	}
	return e;
}

/* Agents see another document at the path, or none. */
static void
document_changed(struct apply *a, const struct document *d)
{
	apply_change(a, d->region, "data", d->path);
}

static enum err
another_pull(struct apply *a)
{
	return err_set(a->diag, ERR_CONFLICT,
	    "the document is no longer pulled, or from elsewhere");
}

/* What is absent is removed. */
static struct value
text_or_none(struct str text)
{
	return text.p == NULL ? VALUE_NIL : value_string(text);
}

/* What an operator puts is no longer pulled. */
enum err
apply_put_data(struct apply *a, const struct state_command *c,
    struct value *ret)
{
	struct args_put_data args;
	struct document d;
	struct str old;
	bool pulled;
	enum err e;

	args_put_data_read(c->args, &args);
	pulled = args.pull != UINT64_MAX;
	e = document_get(a, args.region, args.path, &d);
	if (e == OK && pulled && args.pull != d.was.pull.revision)
		return another_pull(a);
	if (e == OK && !value_defined(d.row))
		e = data_room(a, d.region, d.path);
	if (e == OK)
		e = blob_check(a, args.sha256, args.size);
	if (e == OK)
		e = apply_stream(a, d.region);
	if (e != OK)
		return e;
	e = document_put(a, &d, ROW_REWRITE(a->arena, d.row, document,
	    .sha256 = value_string(args.sha256),
	    .size = wire_u64(a->arena, args.size),
	    .by = value_string(a->by), .time = value_int(a->time),
	    .note = text_or_none(args.note),
	    .from = text_or_none(args.from),
	    .pull = pulled ? VALUE_UNDEF : VALUE_NIL,
	    .error = VALUE_NIL), ret);
	old = d.was.sha256;
	if (e != OK || str_eq(old, args.sha256))
		return e;
	e = blob_ref(a, args.sha256, args.size);
	if (e == OK && old.len != 0)
		e = blob_unref(a, old);
	if (e == OK)
		document_changed(a, &d);
	return e;
}

enum err
apply_delete_data(struct apply *a, const struct state_command *c,
    struct value *ret)
{
	struct args_delete_data args;
	struct document d;
	enum err e;

	args_delete_data_read(c->args, &args);
	e = document_get(a, args.region, args.path, &d);
	if (e != OK)
		return e;
	if (!value_defined(d.row))
		return no_document(a, &d);
	e = store_delete(a->txn, STORE_DATA, &d.key, a->diag);
	if (e == OK && d.was.sha256.len != 0)
		e = blob_unref(a, d.was.sha256);
	if (e != OK)
		return e;
	if (d.was.sha256.len != 0)
		document_changed(a, &d);
	a->changed = true;
	*ret = place_and_revision(a, &d);
	return OK;
}

/* The document that there is stays until the first one comes. */
enum err
apply_pull_data(struct apply *a, const struct state_command *c,
    struct value *ret)
{
	struct args_pull_data args;
	struct document d;
	struct value pull;
	enum err e;

	args_pull_data_read(c->args, &args);
	e = document_get(a, args.region, args.path, &d);
	if (e == OK && !value_defined(d.row))
		e = data_room(a, d.region, d.path);
	if (e != OK)
		return e;
	pull = ROW_WRITE(a->arena, pull, .url = value_string(args.url),
	    .every_ns = wire_u64(a->arena, args.every_ns),
	    .revision = wire_u64(a->arena, a->revision),
	    .by = value_string(a->by), .time = value_int(a->time),
	    .note = wire_text(args.note));
	return document_put(a, &d, ROW_REWRITE(a->arena, d.row, document,
	    .pull = pull, .error = VALUE_NIL), ret);
}

enum err
apply_note_pull(struct apply *a, const struct state_command *c,
    struct value *ret)
{
	struct args_note_pull args;
	struct value error = VALUE_NIL;
	struct document d;
	enum err e;

	args_note_pull_read(c->args, &args);
	e = document_get(a, args.region, args.path, &d);
	if (e != OK)
		return e;
	if (!value_defined(d.row))
		return no_document(a, &d);
	if (args.pull != d.was.pull.revision)
		return another_pull(a);
	if (args.error.p != NULL)
		error = ROW_WRITE(a->arena, failure,
		    .text = value_string(args.error),
		    .time = value_int(a->time));
	return document_put(a, &d,
	    ROW_REWRITE(a->arena, d.row, document, .error = error), ret);
}

/* -- what agents get ------------------------------------------------------- */

enum err
data_public(struct store_txn *txn, struct str region, struct str path,
    struct arena *arena, struct value *ret, struct diag *diag)
{
	struct value row = VALUE_UNDEF;
	struct store_key key = key_of_data(region, path);
	struct row_document d;
	enum err e = row_get(txn, STORE_DATA, &key, arena, &row, diag);

	row_document_read(row, &d);
	if (e == ERR_NOTFOUND || (e == OK && d.sha256.len == 0)) {
		key = key_of_data(STR("*"), path);
		e = row_get(txn, STORE_DATA, &key, arena, &row, diag);
		row_document_read(row, &d);
	}
	if (e != OK && e != ERR_NOTFOUND)
		return e;
	*ret = VALUE_NIL;
	if (e == OK && d.sha256.len != 0)
		*ret = ROW_WRITE(arena, document,
		    .sha256 = value_string(d.sha256),
		    .size = wire_u64(arena, d.size));
	return OK;
}

/* -- reading -------------------------------------------------------------- */

enum err
state_data_read(struct state_view *view, struct value row, struct buf *out,
    struct diag *diag)
{
	struct row_document d;
	uint64_t size;

	row_document_read(row, &d);
	if (d.sha256.len == 0)
		return err_set(diag, ERR_NOTFOUND,
		    "the document was not pulled yet");
	return state_bundle_read(view, d.sha256, 0, STATE_DATA_MAX, out, &size,
	    diag);
}

static enum err
external_add(struct state_view *view, const struct row_document *d,
    struct arena *arena, struct value *all, struct diag *diag)
{
	struct buf text = { 0 };
	struct value value;
	enum err e;

	e = state_data_read(view, d->raw, &text, diag);
	if (e == OK)
		e = value_from_json(arena, buf_str(&text), NULL, &value, diag);
	if (e == OK)
		*all = value_merge(arena, *all,
		    value_nest(arena, d->path, value));
	buf_fini(&text);
	return e;
}

struct documents {
	struct row_document *items;
	uint32_t n;
};

/* Those that there is something of; but for those whose path is in `own`. */
static void
documents_add(struct documents *all, struct value rows,
    const struct documents *own)
{
	for (uint32_t i = 0; i < rows.len; i++) {
		struct row_document *d = &all->items[all->n];
		bool seen;

		row_document_read(rows.items[i], d);
		seen = d->sha256.len != 0;
		for (uint32_t k = 0; seen && k < own->n; k++)
			seen = !str_eq(own->items[k].path, d->path);
		all->n += seen;
	}
}

/* The documents that the region's policies see: those of "*" that it has none
 * of its own of, and its own. */
static enum err
external_rows(struct state_view *view, struct str region, struct arena *arena,
    struct documents *ret, struct diag *diag)
{
	static const struct documents nothing = { NULL, 0 };
	struct state_list_query of_region = { .region = region };
	struct state_list_query of_all = { .region = STR("*") };
	struct value own = value_array(NULL, 0), all;
	struct documents ours = { NULL, 0 }, rows = { NULL, 0 };
	enum err e;

	e = state_list(view, STATE_TABLE_DATA, &of_all, arena, &all, diag);
	if (e == OK && !str_eq_c(region, "*"))
		e = state_list(view, STATE_TABLE_DATA, &of_region, arena, &own,
		    diag);
	if (e != OK)
		return e;
	ours.items = arena_array(arena, own.len, sizeof(*ours.items));
	rows.items = arena_array(arena, (size_t)all.len + own.len,
	    sizeof(*rows.items));
	documents_add(&ours, own, &nothing);
	documents_add(&rows, all, &ours);
	documents_add(&rows, own, &nothing);
	*ret = rows;
	return OK;
}

static void
external_digest(const struct documents *rows, char ret[SHA256_HEX_SIZE])
{
	unsigned char digest[SHA256_SIZE];
	struct sha256 *sha = sha256_new();

	for (uint32_t i = 0; i < rows->n; i++) {
		const struct row_document *d = &rows->items[i];

		sha256_add(sha, d->path.p, d->path.len);
		sha256_add(sha, " ", 1);
		sha256_add(sha, d->sha256.p, d->sha256.len);
	}
	sha256_finish(sha, digest);
	hex_encode(digest, sizeof(digest), ret);
	if (rows->n == 0)
		ret[0] = '\0';
}

enum err
state_external(struct state_view *view, struct str region, struct arena *arena,
    struct value *ret_value, char ret_digest[SHA256_HEX_SIZE],
    struct diag *diag)
{
	struct value all = value_object_from(NULL, 0);
	struct documents rows;
	enum err e = external_rows(view, region, arena, &rows, diag);

	for (uint32_t i = 0; e == OK && ret_value != NULL && i < rows.n; i++)
		e = external_add(view, &rows.items[i], arena, &all, diag);
	if (e != OK)
		return e;
	external_digest(&rows, ret_digest);
	if (ret_value != NULL)
		*ret_value = all;
	return OK;
}
