/* External data documents, which policies read as data.external: slowly
 * changing data such as calendars or lists of degraded services.
 *
 * A document is a JSON blob at a path in a scope. No path may be a prefix of
 * another in the same scope. api/catalog.h tells which documents a bundle reads.
 *
 * A document may have a source that the leader polls. Each fetched update
 * carries the source's revision, so that results from a replaced source are
 * rejected. */
#include "storage/state/args.h"
#include "storage/state/data_history.h"
#include "storage/state/internal.h"

/* The document that a command operates on. */
struct document {
	struct scope scope;
	struct str path;
	struct store_key key;
	struct value row; /* undefined if it does not exist */
	struct row_document current; /* `row`, decoded */
};

static enum err
document_get(struct apply *a, struct scope scope, struct str path, struct document *ret)
{
	enum err e;

	*ret = (struct document){
		.scope = scope, .path = path, .key = key_in_scope(scope, path), .row = VALUE_UNDEF
	};
	e = row_get(a->txn, STORE_DATA, &ret->key, a->arena, &ret->row, a->diag);
	row_document_read(ret->row, &ret->current);
	ret->current.region = scope.region;
	ret->current.namespace = scope.namespace;
	ret->current.path = path;
	return e == ERR_NOTFOUND ? OK : e;
}

enum err
data_not_found(struct apply *a, struct scope scope, struct str path)
{
	return err_set(a->diag, ERR_NOTFOUND, "there is no document " STR_FMT " of %s",
	    STR_ARG(path), scope_describe(a->arena, scope));
}

enum err
data_check_new(struct apply *a, struct scope scope, struct str path)
{
	struct scope_cursor cursor;
	struct str key, bytes;
	enum err e;

	scope_cursor_init(&cursor, a->txn, STORE_DATA, scope, SCAN_OWN);
	while ((e = scope_cursor_next(&cursor, &key, &bytes, a->diag)) == OK) {
		struct str other = key_name(key);

		if (str_is_below(other, path) || str_is_below(path, other)) {
			e = err_set(a->diag, ERR_CONFLICT,
			    STR_FMT " conflicts with " STR_FMT
				    " of %s: one path contains the other",
			    STR_ARG(path), STR_ARG(other), scope_describe(a->arena, scope));
			break;
		}
	}
	scope_cursor_close(&cursor);
	if (e != ERR_NOTFOUND)
		return e;
	return scope_check_insert(a, STORE_DATA, scope, scope_limits(scope)->documents,
	    "documents");
}

static enum err
document_put(struct apply *a, const struct document *d, struct value row, struct value *ret)
{
	struct row_document after;
	enum err e;

	/* Agents must learn that the same content has become stale, or current again. */
	row_document_read(row, &after);
	if (after.error.known != d->current.error.known && after.sha256.len != 0 &&
	    str_eq(after.sha256, d->current.sha256))
		feed_record_document(a, d->scope, d->path);
	row = ROW_REWRITE(a->arena, row, document, SCOPE_FIELDS(d->scope),
	    .path = value_string(d->path), .revision = wire_u64(a->arena, a->revision));
	e = row_put(a->txn, STORE_DATA, &d->key, row, a->diag);
	if (e == OK) {
		a->changed = true;
		*ret = ROW_WRITE(a->arena, result, SCOPE_FIELDS(d->scope),
		    .path = value_string(d->path), .revision = wire_u64(a->arena, a->revision));
	}
	return e;
}

enum err
data_replace(struct apply *a, const struct row_document *before, const struct row_document *after)
{
	const struct document d = { .scope = SCOPE_OF(*before),
		.path = before->path,
		.key = key_in_scope(SCOPE_OF(*before), before->path),
		.current = *before };
	struct value result;
	enum err e = OK;

	if (after->sha256.len != 0 || after->source.known || value_defined(after->held))
		e = document_put(a, &d, after->raw, &result);
	else if (before->known)
		e = store_delete(a->txn, STORE_DATA, &d.key, a->diag);
	a->changed |= e == OK;
	if (e != OK || str_eq(before->sha256, after->sha256))
		return e;
	if (after->sha256.len != 0)
		e = blob_ref(a, after->sha256, after->size);
	if (e == OK && before->sha256.len != 0)
		e = blob_unref(a, before->sha256);
	feed_record_document(a, d.scope, d.path);
	return e;
}

static enum err
source_changed_error(struct apply *a)
{
	return err_set(a->diag, ERR_CONFLICT, "the document's source was changed or removed");
}

/* A manual put removes the document's source. */
enum err
apply_put_data(struct apply *a, const struct state_command *c, struct value *ret)
{
	struct args_put_data args;
	struct document d;
	bool pulled;
	enum err e;

	args_put_data_read(c->args, &args);
	pulled = args.source_revision != UINT64_MAX;
	e = document_get(a, SCOPE_OF(args), args.path, &d);
	if (e == OK && pulled && args.source_revision != d.current.source.revision)
		return source_changed_error(a);
	if (e == OK && !value_defined(d.row))
		e = data_check_new(a, d.scope, d.path);
	if (e == OK)
		e = blob_check(a, args.sha256, args.size);
	return e == OK ? data_add_version(a, c, ret) : e;
}

/* An existing document stays until the first fetch succeeds. */
enum err
apply_set_data_source(struct apply *a, const struct state_command *c, struct value *ret)
{
	struct args_set_data_source args;
	struct document d;
	struct value pull;
	enum err e;

	args_set_data_source_read(c->args, &args);
	e = document_get(a, SCOPE_OF(args), args.path, &d);
	if (e == OK && !value_defined(d.row))
		e = data_check_new(a, d.scope, d.path);
	if (e == OK)
		e = namespace_ensure(a, d.scope);
	if (e != OK)
		return e;
	pull = ROW_WRITE(a->arena, polled_source, .url = value_string(args.url),
	    .every_ns = wire_u64(a->arena, args.every_ns),
	    .regional = args.regional ? value_bool(true) : VALUE_UNDEF,
	    .revision = wire_u64(a->arena, a->revision), .user = value_string(a->principal),
	    .time = value_int(a->time), .note = wire_text(args.note));
	/* Setting the same URL again must not end a rollback. */
	if (str_eq(d.current.source.url, args.url) && data_fetched_sha256(&d.current).len != 0)
		pull = value_object_with(a->arena, pull, value_string_c("fetched"),
		    value_string(data_fetched_sha256(&d.current)));
	return document_put(a, &d,
	    ROW_REWRITE(a->arena, d.row, document, .source = pull, .error = VALUE_NIL), ret);
}

enum err
apply_record_data_error(struct apply *a, const struct state_command *c, struct value *ret)
{
	struct args_record_data_error args;
	struct value error = VALUE_NIL;
	struct document d;
	enum err e;

	args_record_data_error_read(c->args, &args);
	e = document_get(a, SCOPE_OF(args), args.path, &d);
	if (e != OK)
		return e;
	if (!value_defined(d.row))
		return data_not_found(a, d.scope, d.path);
	if (args.source_revision != d.current.source.revision)
		return source_changed_error(a);
	if (args.error.p != NULL)
		error = ROW_WRITE(a->arena, failure, .text = value_string(args.error),
		    .time = value_int(a->time));
	return document_put(a, &d, ROW_REWRITE(a->arena, d.row, document, .error = error), ret);
}

/* View for agents */

enum err
data_public(struct store_txn *txn, struct str feed_key, struct arena *arena, struct value *ret,
    struct diag *diag)
{
	struct store_key key = key_from_feed(feed_key);
	struct value row = VALUE_UNDEF, error = VALUE_UNDEF;
	struct row_document d;
	enum err e = row_get(txn, STORE_DATA, &key, arena, &row, diag);

	if (e != OK && e != ERR_NOTFOUND)
		return e;
	row_document_read(row, &d);
	/* An agent must know that the document is stale, but the error's text can quote the URL. */
	if (d.error.known)
		error = ROW_WRITE(arena, failure, .time = value_int(d.error.time));
	*ret = VALUE_NIL;
	if (d.sha256.len != 0)
		*ret = ROW_WRITE(arena, document, .sha256 = value_string(d.sha256),
		    .size = wire_u64(arena, d.size), .error = error);
	return OK;
}

/* Queries */

enum err
state_data_read(struct state_view *view, struct value row, struct buf *out, struct diag *diag)
{
	struct row_document d;
	uint64_t size;

	row_document_read(row, &d);
	if (d.sha256.len == 0)
		return err_set(diag, ERR_NOTFOUND, "the document has not been fetched yet");
	return state_bundle_read(view, d.sha256, 0, STATE_DATA_MAX, out, &size, diag);
}
