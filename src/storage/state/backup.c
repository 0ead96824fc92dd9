/* Writes a logical backup of the state, which restore.c loads. Rows are ordered
 * by backup_tables and then by key:
 *
 *   table (1) | key length (2) | value length (4) | key | value
 *
 * Decisions, the audit log and the change feed are omitted, because they
 * describe this cluster's own history. The state contains no secrets. */
#include "storage/state/internal.h"

enum { FLUSH_BYTES = 1 << 20 }; /* bytes buffered before the sink is called */

/* Streams precede the rows of their regions, and blobs precede the rows that
 * reference them. */
const enum store_table backup_tables[BACKUP_TABLES] = {
	STORE_STREAM, STORE_BLOB, STORE_VERSION, STORE_ACTIVE, STORE_DATA,
	STORE_GRANT, STORE_KEY, STORE_AGENT, STORE_TARGET, STORE_CIRCUIT,
	STORE_PULL, STORE_REVOCATION,
};

struct writer {
	struct store_txn *txn;
	state_sink_fn *sink;
	void *data;
	struct sha256 *sha;
	struct buf bytes; /* not yet passed to the sink */
	struct state_backup summary;
	struct diag *diag;
};

static enum err
flush(struct writer *w)
{
	enum err e;

	sha256_add(w->sha, w->bytes.data, w->bytes.len);
	w->summary.bytes += w->bytes.len;
	e = w->sink(w->bytes.data, w->bytes.len, w->data, w->diag);
	buf_clear(&w->bytes);
	return e;
}

static enum err
write_row(struct writer *w, enum store_table table, struct str key,
    struct str value)
{
	struct store_key head = { 0 };
	const unsigned char lengths[] = { (unsigned char)table,
		(unsigned char)(key.len >> 8), (unsigned char)key.len };

	store_key_add_bytes(&head, lengths, sizeof(lengths));
	store_key_add_u32(&head, (uint32_t)value.len);
	buf_add(&w->bytes, head.bytes, head.len);
	buf_add_str(&w->bytes, key);
	buf_add_str(&w->bytes, value);
	w->summary.rows++;
	return w->bytes.len >= FLUSH_BYTES ? flush(w) : OK;
}

/* Writes the rows whose keys start with `prefix`, or all rows if it is NULL. */
static enum err
write_rows(struct writer *w, enum store_table table,
    const struct store_key *prefix)
{
	struct store_cursor *cursor;
	struct str key, value;
	enum err e = store_cursor_open(w->txn, table, prefix, NULL, false,
	    &cursor, w->diag);

	if (e != OK)
		return e;
	while ((e = store_cursor_next(cursor, &key, &value, w->diag)) == OK) {
		e = write_row(w, table, key, value);
		if (e != OK)
			break;
	}
	store_cursor_close(cursor);
	return e == ERR_NOTFOUND ? OK : e;
}

/* Writes the chunks of referenced blobs. Uploads in progress are skipped. */
static enum err
write_blobs(struct writer *w, struct arena *arena)
{
	struct store_cursor *cursor;
	struct str key, bytes;
	enum err e = store_cursor_open(w->txn, STORE_UPLOAD, NULL, NULL, false,
	    &cursor, w->diag);

	if (e != OK)
		return e;
	while ((e = store_cursor_next(cursor, &key, &bytes, w->diag)) == OK) {
		struct store_key prefix = { 0 }, first;
		struct row_blob blob;
		struct value row;

		arena_reset(arena);
		e = row_decode(arena, bytes, &row, w->diag);
		if (e != OK)
			break;
		row_blob_read(row, &blob);
		if (blob.refs == 0)
			continue;
		first = key_from_chunk(blob.sha256, 0);
		store_key_add_bytes(&prefix, first.bytes, SHA256_SIZE);
		e = write_rows(w, STORE_BLOB, &prefix);
		if (e != OK)
			break;
	}
	store_cursor_close(cursor);
	return e == ERR_NOTFOUND ? OK : e;
}

static enum err
write_header(struct writer *w, struct state_view *view, struct str cluster,
    struct arena *arena)
{
	const uint64_t *n = view->counters.n;
	struct wire_backup header = { .cluster = cluster,
		.program = STR("regentd " REGENT_VERSION),
		.timeline = n[COUNTER_TIMELINE],
		.revision = n[COUNTER_REVISION],
		.time = (int64_t)n[COUNTER_TIME] };
	enum err e = state_ancestor_clusters(view, arena, &header.ancestors, w->diag);

	if (e != OK)
		return e;
	w->summary.revision = header.revision;
	w->summary.time = header.time;
	wire_backup_begin(&header, &w->bytes);
	return OK;
}

enum err
state_backup(struct state_view *view, struct str cluster, state_sink_fn *sink,
    void *data, struct state_backup *ret, struct diag *diag)
{
	struct writer w = { .txn = view->txn, .sink = sink, .data = data,
		.sha = sha256_new(), .diag = diag };
	struct arena *arena = arena_new();
	unsigned char digest[SHA256_SIZE];
	enum err e = write_header(&w, view, cluster, arena);

	for (size_t i = 0; e == OK && i < BACKUP_TABLES; i++)
		e = backup_tables[i] == STORE_BLOB ? write_blobs(&w, arena) :
		    write_rows(&w, backup_tables[i], NULL);
	if (e == OK)
		e = flush(&w);
	sha256_finish(w.sha, digest);
	if (e == OK)
		e = sink(digest, sizeof(digest), data, diag);
	w.summary.bytes += sizeof(digest);
	if (e == OK)
		*ret = w.summary;
	buf_fini(&w.bytes);
	arena_free(arena);
	return e;
}
