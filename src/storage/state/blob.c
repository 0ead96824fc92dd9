/* Content-addressed, reference-counted blob storage for bundles and documents.
 *
 * A blob is named by its SHA-256 and stored in chunks. A blob without
 * references is an upload in progress; uploads are limited in number and
 * expire.
 *
 * A backup must be uploaded beside a state that may be full, without stopping decisions or
 * evicting history. STATE_RESTORE_BLOB is therefore exempt from the quota. Its `size` is
 * the space of its chunks. */
#include <stdio.h>

#include "storage/state/args.h"
#include "storage/state/internal.h"

/* Deletes a blob's chunks and metadata. */
static enum err
blob_drop(struct apply *a, struct str sha256)
{
	struct store_key key = key_from_text(sha256), prefix = { 0 };
	struct store_key chunk_key = key_from_chunk(sha256, 0);
	enum err e = store_delete(a->txn, STORE_UPLOAD, &key, a->diag);
	size_t n;

	store_key_add_bytes(&prefix, chunk_key.bytes, SHA256_SIZE);
	return e != OK && e != ERR_NOTFOUND ? e :
					      rows_delete(a, STORE_BLOB, &prefix, NULL, NULL, &n);
}

/* The table scan is bounded by regions and versions, and runs only when an upload starts
 * and in a restore. */
enum err
uploads_gc(struct apply *a, int64_t time)
{
	struct row_blob uploads[STATE_UPLOADS_MAX + 1];
	size_t n = 0, oldest = 0;
	struct store_cursor *cursor;
	struct str key, bytes;
	struct value row;
	enum err e;

	e = store_cursor_open(a->txn, STORE_UPLOAD, NULL, NULL, false, &cursor, a->diag);
	if (e != OK)
		return e;
	while (n < ARRAY_LEN(uploads) &&
	    (e = store_cursor_next(cursor, &key, &bytes, a->diag)) == OK) {
		e = row_decode(a->arena, bytes, &row, a->diag);
		if (e != OK)
			break;
		row_blob_read(row, &uploads[n]);
		if (uploads[n].refs > 0)
			continue;
		if (uploads[n].time < uploads[oldest].time)
			oldest = n;
		n++;
	}
	store_cursor_close(cursor);
	if (e != OK && e != ERR_NOTFOUND)
		return e;
	e = OK;
	for (size_t i = 0; e == OK && i < n; i++)
		if ((n >= STATE_UPLOADS_MAX && i == oldest) || uploads[i].time < time)
			e = blob_drop(a, uploads[i].sha256);
	return e;
}

static enum err
upload_put(struct apply *a, struct str sha256, uint64_t refs, uint64_t size)
{
	struct store_key key = key_from_text(sha256);
	struct value row = ROW_WRITE(a->arena, blob, .sha256 = value_string(sha256),
	    .refs = wire_u64(a->arena, refs), .size = wire_u64(a->arena, size),
	    .time = value_int(a->time));

	return row_put(a->txn, STORE_UPLOAD, &key, row, a->diag);
}

static enum err
blob_get(struct apply *a, struct str sha256, struct row_blob *ret)
{
	struct store_key key = key_from_text(sha256);
	struct value row = VALUE_UNDEF;
	enum err e = row_get(a->txn, STORE_UPLOAD, &key, a->arena, &row, a->diag);

	row_blob_read(row, ret);
	return e;
}

static int64_t
upload_expiry_time(const struct apply *a)
{
	return a->time - STATE_UPLOAD_S * NS_PER_S;
}

uint64_t
restore_blob_bytes(struct store_txn *txn)
{
	struct store_key key = key_from_text(STR(STATE_RESTORE_BLOB));
	struct value row = VALUE_UNDEF;
	struct row_blob blob;
	struct arena *arena;
	struct str bytes;

	/* A read of a damaged row ends the member (store_options.on_damage). */
	if (store_get(txn, STORE_UPLOAD, &key, &bytes, NULL) != OK)
		return 0;
	arena = arena_new();
	(void)row_decode(arena, bytes, &row, NULL);
	row_blob_read(row, &blob);
	arena_free(arena);
	return blob.size + store_row_size(key.len, bytes.len);
}

enum err
restore_blob_expire(struct apply *a)
{
	struct row_blob blob;
	enum err e = blob_get(a, STR(STATE_RESTORE_BLOB), &blob);

	if (e == OK && blob.time < upload_expiry_time(a))
		return blob_drop(a, blob.sha256);
	return e == ERR_NOTFOUND ? OK : e;
}

/* A backup's rows need more space than its file, so a larger one could not be restored. */
static enum err
check_backup_offset(struct apply *a, uint64_t chunk)
{
	if (chunk * STATE_CHUNK_SIZE < a->quota)
		return OK;
	return err_set(a->diag, ERR_LIMIT,
	    "the backup is larger than the quota of %llu KiB: raise --db-max-size on all "
	    "controllers",
	    (unsigned long long)a->quota >> 10);
}

enum err
apply_put_chunk(struct apply *a, const struct state_command *c, struct value *ret)
{
	struct args_put_chunk args;
	struct store_key chunk_key;
	struct row_blob blob;
	struct str old;
	uint64_t size;
	bool is_backup;
	enum err e;

	UNUSED(ret);
	args_put_chunk_read(c->args, &args);
	is_backup = str_eq_c(args.sha256, STATE_RESTORE_BLOB);
	e = blob_get(a, args.sha256, &blob);
	if (e != OK && e != ERR_NOTFOUND)
		return e;
	if (blob.refs > 0)
		return OK; /* already complete and referenced */
	chunk_key = key_from_chunk(args.sha256, (uint32_t)args.chunk);
	e = store_get(a->txn, STORE_BLOB, &chunk_key, &old, a->diag);
	if (e == OK && str_eq(old, c->body))
		return OK;
	if (e != OK && e != ERR_NOTFOUND)
		return e;
	size = blob.size + store_row_size(chunk_key.len, c->body.len) -
	    (e == OK ? store_row_size(chunk_key.len, old.len) : 0);
	e = is_backup ? check_backup_offset(a, args.chunk) : quota_check(a);
	if (e == OK && !blob.known)
		e = uploads_gc(a, upload_expiry_time(a));
	if (e == OK)
		e = upload_put(a, args.sha256, 0, is_backup ? size : 0);
	if (e == OK)
		e = store_put(a->txn, STORE_BLOB, &chunk_key, c->body, a->diag);
	if (e == OK)
		a->changed = true;
	return e;
}

enum err
blob_check(struct apply *a, struct str sha256, uint64_t size)
{
	uint32_t n = (uint32_t)((size + STATE_CHUNK_SIZE - 1) / STATE_CHUNK_SIZE);
	unsigned char digest[SHA256_SIZE];
	char hex[SHA256_HEX_SIZE];
	struct sha256 *sha = sha256_new();
	enum err e = OK;

	for (uint32_t i = 0; e == OK && i < n; i++) {
		struct store_key key = key_from_chunk(sha256, i);
		uint64_t expected = MIN(size - (uint64_t)i * STATE_CHUNK_SIZE,
		    (uint64_t)STATE_CHUNK_SIZE);
		struct str data;

		e = store_get(a->txn, STORE_BLOB, &key, &data, a->diag);
		if (e == ERR_NOTFOUND)
			e = err_set(a->diag, ERR_NOTFOUND, "chunk %u of %u is missing", (unsigned)i,
			    (unsigned)n);
		else if (e == OK && data.len != expected)
			e = err_set(a->diag, ERR_INVAL, "chunk %u has %zu bytes, not %llu",
			    (unsigned)i, data.len, (unsigned long long)expected);
		else if (e == OK)
			sha256_add(sha, data.p, data.len);
	}
	sha256_finish(sha, digest);
	hex_encode(digest, sizeof(digest), hex);
	if (e == OK && !str_eq_c(sha256, hex))
		e = err_set(a->diag, ERR_INVAL,
		    "checksum mismatch: the uploaded chunks have SHA-256 %s", hex);
	return e;
}

enum err
blob_ref(struct apply *a, struct str sha256, uint64_t size)
{
	struct row_blob blob;

	if (blob_get(a, sha256, &blob) != OK)
		return err_set(a->diag, ERR_CORRUPT, "cannot reference a blob that does not exist");
	return upload_put(a, sha256, blob.refs + 1, size);
}

enum err
blob_unref(struct apply *a, struct str sha256)
{
	struct row_blob blob;

	if (blob_get(a, sha256, &blob) != OK)
		return err_set(a->diag, ERR_CORRUPT, "a row references a missing blob");
	if (blob.refs <= 1)
		return blob_drop(a, sha256);
	return upload_put(a, sha256, blob.refs - 1, blob.size);
}

enum err
blob_restore(struct apply *a, struct str key, struct str data)
{
	char *hex = arena_alloc(a->arena, SHA256_HEX_SIZE);
	struct str number = str_from(key.p + SHA256_SIZE, 4);
	struct store_key row = { 0 };
	struct row_blob blob;
	uint32_t chunk;
	enum err e;

	store_key_add_bytes(&row, key.p, key.len);
	(void)store_key_read_u32(&number, &chunk);
	hex_encode(key.p, SHA256_SIZE, hex);
	e = blob_get(a, str_from_c(hex), &blob);
	if (e != OK && e != ERR_NOTFOUND)
		return e;
	if (blob.refs > 0)
		return OK; /* already present with identical content */
	/* Discard the remains of an unfinished upload. */
	e = chunk == 0 ? blob_drop(a, str_from_c(hex)) : OK;
	if (e == OK && chunk == 0)
		e = upload_put(a, str_from_c(hex), 0, 0);
	return e == OK ? store_put(a->txn, STORE_BLOB, &row, data, a->diag) : e;
}
