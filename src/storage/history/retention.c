/* Compaction and retention of the decision history: compresses finished
 * segments, deletes old ones and garbage-collects blobs. */
#include <stdio.h>
#include <unistd.h>

#include "storage/history/internal.h"

/* Compression */

/* Returns the number of the oldest finished log segment, or 0. */
static uint64_t
find_log_segment(struct history *history)
{
	uint64_t number = 0;

	MUST(pthread_mutex_lock(&history->lock) == 0);
	for (size_t i = 0; number == 0 && i + 1 < history->segments.n; i++)
		if (!history->segments.items[i]->compressed)
			number = history->segments.items[i]->first.number;
	MUST(pthread_mutex_unlock(&history->lock) == 0);
	return number;
}

/* Copies a segment's references, because its records do not name the documents. */
static void
copy_references(struct history *history, uint64_t number, struct history_segment *ret)
{
	struct map_entry *e;

	history_read_lists(history);
	MUST(pthread_mutex_lock(&history->lock) == 0);
	for (size_t i = 0; i < history->segments.n; i++) {
		const struct history_segment *segment = history->segments.items[i];

		if (segment->first.number != number)
			continue;
		for (size_t k = 0; (e = map_next(&segment->blobs, &k)) != NULL;)
			segment_add_blob(ret, e->key);
	}
	MUST(pthread_mutex_unlock(&history->lock) == 0);
}

static enum err
compress_segment(struct history *history, uint64_t number, struct diag *diag)
{
	struct loaded_segment loaded = { 0 };
	struct history_segment all = { 0 };
	char path[HISTORY_PATH_MAX], compressed_path[HISTORY_PATH_MAX];
	struct buf file = { 0 };
	enum err e;

	history_path(history, number, false, path);
	history_path(history, number, true, compressed_path);
	e = file_read(path, SEGMENT_BYTES_MAX, &file, diag);
	if (e == OK) {
		(void)segment_scan(buf_str(&file), &loaded);
		buf_clear(&file);
		for (size_t i = 0; i < loaded.records.n; i++)
			segment_add_record(&all, &loaded.records.items[i]);
		copy_references(history, number, &all);
		segment_compress(&all, &loaded, &file);
		e = file_write_atomic(compressed_path, file.data, file.len, diag);
	}
	MUST(pthread_mutex_lock(&history->lock) == 0);
	for (size_t i = 0; e == OK && i < history->segments.n; i++) {
		struct history_segment *segment = history->segments.items[i];

		if (segment->first.number != number)
			continue;
		segment->compressed = true;
		segment->bytes = file.len;
	}
	MUST(pthread_mutex_unlock(&history->lock) == 0);
	if (e == OK)
		(void)unlink(path);
	segment_fini(&all);
	loaded_fini(&loaded);
	buf_fini(&file);
	return e;
}

static enum err
compress_segments(struct history *history, struct diag *diag)
{
	uint64_t number;
	enum err e = OK;

	while (e == OK && (number = find_log_segment(history)) != 0)
		e = compress_segment(history, number, diag);
	return e;
}

/* Retention */

static void
drop_oldest(struct history *history)
{
	struct history_segment *segment = history->segments.items[0];
	char path[HISTORY_PATH_MAX];

	history_path(history, segment->first.number, segment->compressed, path);
	(void)unlink(path);
	segment_fini(segment);
	mem_free(segment);
	history->segments.n--;
	memmove(history->segments.items, history->segments.items + 1,
	    history->segments.n * sizeof(*history->segments.items));
}

/* Returns the position, from 1, of the newest segment that references the blob,
 * or 0. */
static size_t
last_reference(const struct history *history, struct str digest)
{
	size_t i = history->segments.n;

	while (i > 0 && !map_has(&history->segments.items[i - 1]->blobs, digest))
		i--;
	return i;
}

static void
delete_blob(struct history *history, struct history_blob *blob)
{
	char path[HISTORY_PATH_MAX];

	history_blob_path(history, blob->digest, path);
	if (blob->bytes != 0)
		(void)unlink(path);
	blob->bytes = 0;
}

/* Deletes unreferenced blobs, then the least recently referenced ones until
 * `max_bytes` is met. Returns the remaining size. */
static uint64_t
gc_blobs(struct history *history, uint64_t max_bytes)
{
	struct map_entry *e;
	uint64_t bytes = 0;

	for (size_t i = 0; (e = map_next(&history->blobs, &i)) != NULL;) {
		struct history_blob *blob = e->data;
		bool fresh = blob->fresh;

		blob->fresh = false;
		if (last_reference(history, e->key) == 0) {
			if (fresh)
				continue;
			delete_blob(history, blob);
			(void)map_delete(&history->blobs, e->key);
			mem_free(blob);
			continue;
		}
		bytes += blob->bytes;
	}
	while (bytes > max_bytes) {
		struct history_blob *oldest = NULL;
		size_t least = 0;

		for (size_t i = 0; (e = map_next(&history->blobs, &i)) != NULL;) {
			struct history_blob *blob = e->data;
			size_t by = blob->bytes == 0 ? 0 : last_reference(history, e->key);

			if (by == 0 || (oldest != NULL && by >= least))
				continue;
			oldest = blob;
			least = by;
		}
		if (oldest == NULL)
			break;
		bytes -= oldest->bytes;
		delete_blob(history, oldest);
	}
	return bytes;
}

static void
enforce_retention(struct history *history, int64_t now_ns)
{
	uint64_t max = history->options.max_bytes, bytes;

	MUST(pthread_mutex_lock(&history->lock) == 0);
	bytes = gc_blobs(history, max / 2);
	for (size_t i = 0; i < history->segments.n; i++)
		bytes += history->segments.items[i]->bytes;
	while (history->segments.n > 1 &&
	    (bytes > max ||
		history->segments.items[0]->last.time_ns <
		    now_ns - history->options.retention_ns)) {
		if (bytes > max)
			history->evicted_ns = history->segments.items[0]->last.time_ns;
		bytes -= history->segments.items[0]->bytes;
		drop_oldest(history);
	}
	MUST(pthread_mutex_unlock(&history->lock) == 0);
}

enum err
history_compact(struct history *history, int64_t now_ns, struct diag *diag)
{
	enum err e;

	MUST(pthread_mutex_lock(&history->compact_lock) == 0);
	e = compress_segments(history, diag);
	history_read_lists(history);
	enforce_retention(history, now_ns);
	MUST(pthread_mutex_unlock(&history->compact_lock) == 0);
	return e;
}

/* Deletes the blobs that only the oldest segment references. Returns their size. */
static uint64_t
drop_oldest_blobs(struct history *history)
{
	struct map_entry *e;
	uint64_t freed = 0;

	for (size_t i = 0; (e = map_next(&history->segments.items[0]->blobs, &i)) != NULL;) {
		struct history_blob *blob = map_get(&history->blobs, e->key);

		if (blob == NULL || blob->fresh || last_reference(history, e->key) != 1)
			continue;
		freed += blob->bytes;
		delete_blob(history, blob);
		(void)map_delete(&history->blobs, e->key);
		mem_free(blob);
	}
	return freed;
}

uint64_t
history_reclaim(struct history *history, uint64_t bytes, uint64_t keep_bytes)
{
	uint64_t freed = 0, left = 0;

	MUST(pthread_mutex_lock(&history->compact_lock) == 0);
	MUST(pthread_mutex_lock(&history->lock) == 0);
	for (size_t i = 0; i < history->segments.n; i++)
		left += history->segments.items[i]->bytes;
	while (freed < bytes && history->segments.n > 1 &&
	    left - history->segments.items[0]->bytes >= keep_bytes) {
		left -= history->segments.items[0]->bytes;
		freed += history->segments.items[0]->bytes + drop_oldest_blobs(history);
		drop_oldest(history);
	}
	MUST(pthread_mutex_unlock(&history->lock) == 0);
	MUST(pthread_mutex_unlock(&history->compact_lock) == 0);
	return freed;
}
