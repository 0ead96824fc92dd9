/* Opens the decision history, appends records to its segments and stores the
 * blobs that they reference.
 *
 * A segment briefly exists in both forms while it is compressed. After a crash
 * the compressed file wins, because it was synced before the other was deleted. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/limit_events.h"
#include "storage/history/internal.h"

enum {
	SEGMENTS_MAX = 100000,
	HEAD_BYTES = 64 << 10, /* read size for a compressed segment's index */
};

/* Files */

void
history_path(const struct history *history, uint64_t number, bool compressed,
    char path[HISTORY_PATH_MAX])
{
	(void)snprintf(path, HISTORY_PATH_MAX, "%s/%llu%s", history->dir,
	    (unsigned long long)number, compressed ? ".pack" : "");
}

void
history_blob_path(const struct history *history, const char *digest, char path[HISTORY_PATH_MAX])
{
	(void)snprintf(path, HISTORY_PATH_MAX, "%s/named/%s", history->dir, digest);
}

static void
segment_free(struct history_segment *segment)
{
	segment_fini(segment);
	mem_free(segment);
}

/* Opening */

/* Loads a log segment and truncates a torn tail, which would hide
 * later records. */
static enum err
open_log(const char *path, struct history_segment *ret, struct diag *diag)
{
	struct loaded_segment loaded = { 0 };
	struct buf file = { 0 };
	size_t valid_len;
	enum err e = file_read(path, SEGMENT_BYTES_MAX, &file, diag);

	if (e != OK)
		return e;
	valid_len = segment_scan(buf_str(&file), &loaded);
	for (size_t i = 0; i < loaded.records.n; i++)
		segment_add_record(ret, &loaded.records.items[i]);
	ret->bytes = valid_len;
	ret->record_bytes = loaded.bytes.len;
	if (valid_len != file.len && truncate(path, (off_t)valid_len) != 0)
		e = err_errno(diag, path);
	loaded_fini(&loaded);
	buf_fini(&file);
	return e;
}

/* Loads only the index of a compressed segment, since the history may be a gigabyte. */
static enum err
open_compressed(const char *path, struct history_segment *ret, struct diag *diag)
{
	int fd = open(path, O_RDONLY | O_CLOEXEC);
	struct buf head = { 0 };
	struct stat st = { .st_size = 0 };
	ssize_t n = 0;
	enum err e;

	if (fd < 0 || fstat(fd, &st) != 0) {
		e = err_errno(diag, path);
		if (fd >= 0)
			close(fd);
		return e;
	}
	do {
		buf_reserve(&head, HEAD_BYTES);
		n = read(fd, head.data + head.len, HEAD_BYTES);
		head.len += (size_t)MAX(n, (ssize_t)0);
		e = segment_read_summary(buf_str(&head), ret, diag);
	} while (e != OK && n == HEAD_BYTES && head.len < SEGMENT_BYTES_MAX);
	ret->bytes = (uint64_t)st.st_size;
	buf_fini(&head);
	close(fd);
	return e;
}

static void
open_segment(struct history *history, uint64_t number, bool compressed)
{
	struct history_segment *segment = mem_zalloc(sizeof(*segment));
	char path[HISTORY_PATH_MAX];
	struct diag diag = { 0 };
	enum err e;

	history_path(history, number, compressed, path);
	e = compressed ? open_compressed(path, segment, &diag) : open_log(path, segment, &diag);
	if (e == OK && segment->first.number == number) {
		vec_push(&history->segments, segment);
		return;
	}
	history->damaged += e != OK || segment->records != 0;
	(void)unlink(path);
	segment_free(segment);
}

static int
by_first(const void *a, const void *b)
{
	const struct history_segment *x = *(struct history_segment *const *)a;
	const struct history_segment *y = *(struct history_segment *const *)b;

	return (x->first.number > y->first.number) - (x->first.number < y->first.number);
}

static bool
name_parse(const char *name, uint64_t *ret_number, bool *ret_compressed)
{
	unsigned long long number = 0;
	int end = 0;

	if (sscanf(name, "%llu%n", &number, &end) != 1)
		return false;
	*ret_number = number;
	*ret_compressed = strcmp(name + end, ".pack") == 0;
	return *ret_compressed || name[end] == '\0';
}

static void
open_segments(struct history *history)
{
	DIR *dir = opendir(history->dir);
	const struct dirent *entry;
	char path[HISTORY_PATH_MAX];
	uint64_t number;
	bool compressed;

	while (dir != NULL && history->segments.n < SEGMENTS_MAX &&
	    (entry = readdir(dir)) != NULL) {
		if (!name_parse(entry->d_name, &number, &compressed))
			continue;
		history_path(history, number, true, path);
		if (compressed || access(path, F_OK) != 0) {
			open_segment(history, number, compressed);
			continue;
		}
		history_path(history, number, false, path);
		(void)unlink(path);
	}
	if (dir != NULL)
		closedir(dir);
	if (history->segments.n != 0)
		qsort(history->segments.items, history->segments.n,
		    sizeof(*history->segments.items), by_first);
}

static void
blob_register(struct history *history, const char *digest, uint64_t bytes)
{
	struct history_blob *blob = map_get(&history->blobs, str_from_c(digest));

	if (blob == NULL) {
		blob = mem_zalloc(sizeof(*blob));
		(void)snprintf(blob->digest, sizeof(blob->digest), "%s", digest);
		(void)map_put(&history->blobs, str_from_c(blob->digest), blob);
	}
	blob->bytes = bytes;
	blob->fresh = true;
}

static void
open_blobs(struct history *history)
{
	char path[HISTORY_PATH_MAX];
	const struct dirent *entry;
	struct stat st;
	DIR *dir;

	history_blob_path(history, "", path);
	dir = opendir(path);
	while (dir != NULL && (entry = readdir(dir)) != NULL) {
		unsigned char digest[SHA256_SIZE];

		history_blob_path(history, entry->d_name, path);
		if (hex_decode(str_from_c(entry->d_name), digest, sizeof(digest)) == OK &&
		    stat(path, &st) == 0)
			blob_register(history, entry->d_name, (uint64_t)st.st_size);
	}
	if (dir != NULL)
		closedir(dir);
}

enum err
history_open(const char *dir, const struct history_options *options, struct history **ret,
    struct diag *diag)
{
	struct history *history = mem_zalloc(sizeof(*history));
	char path[HISTORY_PATH_MAX];
	enum err e;

	history->dir = mem_strdup(dir);
	history->options = *options;
	history->options.max_bytes = MAX(options->max_bytes, UINT64_C(1) << 20);
	history->fd = -1;
	MUST(pthread_mutex_init(&history->lock, NULL) == 0);
	MUST(pthread_mutex_init(&history->compact_lock, NULL) == 0);
	MUST(pthread_mutex_init(&history->blob_lock, NULL) == 0);
	history_blob_path(history, "", path);
	e = file_make_dirs(path, diag);
	if (e != OK) {
		history_close(history);
		return e;
	}
	open_segments(history);
	open_blobs(history);
	if (history->segments.n != 0)
		history->last = vec_last(&history->segments)->last;
	*ret = history;
	return OK;
}

void
history_close(struct history *history)
{
	struct map_entry *e;

	if (history == NULL)
		return;
	(void)history_write(history, NULL);
	if (history->fd >= 0)
		close(history->fd);
	for (size_t i = 0; i < history->segments.n; i++)
		segment_free(history->segments.items[i]);
	vec_fini(&history->segments);
	for (size_t i = 0; (e = map_next(&history->blobs, &i)) != NULL;)
		mem_free(e->data);
	map_fini(&history->blobs);
	segment_fini(&history->buffered);
	buf_fini(&history->buffer);
	buf_fini(&history->previous);
	MUST(pthread_mutex_destroy(&history->compact_lock) == 0);
	MUST(pthread_mutex_destroy(&history->lock) == 0);
	MUST(pthread_mutex_destroy(&history->blob_lock) == 0);
	mem_free(history->dir);
	mem_free(history);
}

/* Appending */

/* Returns true for a record of a replayed entry. A state that was rolled back
 * reuses revisions, but with later times. */
static bool
is_duplicate(const struct history_record *last, const struct history_record *record)
{
	if (last->number == 0 || record->timeline != last->timeline ||
	    record->revision > last->revision || record->time_ns > last->time_ns)
		return false;
	return record->time_ns < last->time_ns || record->revision < last->revision ||
	    record->position <= last->position;
}

static void
buffer_record(struct history *history, struct history_record record)
{
	record.number = history->last.number + 1;
	record_put(&record, &history->buffer);
	segment_add_record(&history->buffered, &record);
	history->last = history->buffered.last;
}

void
history_add(struct history *history, const struct history_record *record)
{
	if (is_duplicate(&history->last, record))
		return;
	if (record->key.len > HISTORY_KEY_MAX || record->body.len > HISTORY_BODY_MAX) {
		limit_reached(LIMIT_ID_HISTORY_RECORD);
		return;
	}
	if (history->needs_gap) {
		struct history_record gap = history->last; /* the last lost record */

		gap.kind = HISTORY_GAP;
		gap.key = STR("*");
		gap.body = STR("\x80"); /* an empty MessagePack map */
		buffer_record(history, gap);
		history->needs_gap = false;
	}
	buffer_record(history, *record);
	if (history->buffer.len >= BATCH_BYTES)
		(void)history_write(history, NULL);
}

struct history_record
history_last(const struct history *history)
{
	return history->last;
}

/* Returns the segment to append to, or NULL if a new one must start. */
static struct history_segment *
active_segment(const struct history *history)
{
	struct history_segment *last = history->segments.n == 0 ? NULL :
								  vec_last(&history->segments);

	return last != NULL && !last->compressed && last->record_bytes < SEGMENT_ROTATE_BYTES &&
		last->blobs.n < SEGMENT_ROTATE_BLOBS &&
		history->last.time_ns - last->first.time_ns < SEGMENT_ROTATE_S * NS_PER_S ?
	    last :
	    NULL;
}

static enum err
write_batch(struct history *history, struct history_segment *segment, struct str batch,
    struct diag *diag)
{
	char path[HISTORY_PATH_MAX];
	enum err e = OK;

	history_path(history, segment->first.number, false, path);
	if (history->fd < 0)
		history->fd = open(path, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0600);
	if (history->fd < 0)
		return err_errno(diag, path);
	e = file_write_all(history->fd, batch.p, batch.len, diag);
	/* Remove a partial batch, which would hide later ones. */
	if (e != OK)
		IGNORE_RESULT(ftruncate(history->fd, (off_t)segment->bytes));
	if (e != OK && segment->records == 0) {
		(void)unlink(path);
		close(history->fd);
		history->fd = -1;
	}
	return e;
}

/* Adds the written records to the dictionary of the next batch. */
static void
update_previous(struct buf *previous, struct str records)
{
	size_t added = MIN(records.len, (size_t)BATCH_PREFIX_BYTES);
	size_t kept = MIN(previous->len, BATCH_PREFIX_BYTES - added);

	if (kept != 0)
		memmove(previous->data, previous->data + previous->len - kept, kept);
	previous->len = kept;
	buf_add(previous, records.p + records.len - added, added);
}

enum err
history_write(struct history *history, struct diag *diag)
{
	struct history_segment *segment;
	struct buf batch = { 0 };
	enum err e;

	if (history->buffer.len == 0)
		return OK;
	MUST(pthread_mutex_lock(&history->lock) == 0);
	segment = active_segment(history);
	if (segment == NULL) {
		if (history->fd >= 0)
			close(history->fd);
		history->fd = -1;
		buf_clear(&history->previous);
		segment = mem_zalloc(sizeof(*segment));
		segment->first = history->buffered.first;
		vec_push(&history->segments, segment);
	}
	batch_put(buf_str(&history->buffer), buf_str(&history->previous), &batch);
	e = write_batch(history, segment, buf_str(&batch), diag);
	if (e == OK) {
		segment_merge(segment, &history->buffered);
		segment->bytes += batch.len;
		segment->record_bytes += history->buffer.len;
		update_previous(&history->previous, buf_str(&history->buffer));
	} else if (segment->records == 0) {
		segment_free(vec_pop(&history->segments));
	}
	history->failing = history->needs_gap = e != OK;
	buf_clear(&history->buffer);
	segment_fini(&history->buffered);
	MUST(pthread_mutex_unlock(&history->lock) == 0);
	buf_fini(&batch);
	return e;
}

/* Blobs */

/* Finds a stored document list that a segment has not read yet. */
static bool
find_unread_list(struct history *history, char ret[SHA256_HEX_SIZE])
{
	struct map_entry *e;
	bool found = false;

	MUST(pthread_mutex_lock(&history->lock) == 0);
	for (size_t i = 0; !found && i < history->segments.n; i++) {
		const struct map *lists = &history->segments.items[i]->unread_lists;

		for (size_t k = 0; !found && (e = map_next(lists, &k)) != NULL;) {
			const struct history_blob *blob = map_get(&history->blobs, e->key);

			found = blob != NULL && blob->bytes != 0;
			if (found)
				memcpy(ret, blob->digest, SHA256_HEX_SIZE);
		}
	}
	MUST(pthread_mutex_unlock(&history->lock) == 0);
	return found;
}

static void
add_listed_blobs(struct history_segment *segment, struct str list)
{
	ptrdiff_t end;

	while ((end = str_find(list, STR("\n"), 0)) >= DIGEST_BYTES) {
		segment_add_blob(segment, str_from(list.p, DIGEST_BYTES));
		list = str_from(list.p + end + 1, list.len - (size_t)end - 1);
	}
}

void
history_read_lists(struct history *history)
{
	char digest[SHA256_HEX_SIZE];
	struct buf list = { 0 };

	while (find_unread_list(history, digest)) {
		buf_clear(&list);
		if (history_get_blob(history, str_from_c(digest), &list, NULL) != OK)
			buf_clear(&list);
		MUST(pthread_mutex_lock(&history->lock) == 0);
		for (size_t i = 0; i < history->segments.n; i++) {
			struct history_segment *segment = history->segments.items[i];

			if (map_delete(&segment->unread_lists, str_from_c(digest)) != NULL)
				add_listed_blobs(segment, buf_str(&list));
		}
		MUST(pthread_mutex_unlock(&history->lock) == 0);
	}
	buf_fini(&list);
}

bool
history_find_missing_blob(struct history *history, char ret[SHA256_HEX_SIZE])
{
	struct map_entry *e;
	bool found = false;

	history_read_lists(history);
	MUST(pthread_mutex_lock(&history->lock) == 0);
	for (size_t i = history->segments.n;
	    !found && i-- > 0 && !history->segments.items[i]->compressed;) {
		const struct map *names = &history->segments.items[i]->blobs;

		for (size_t k = 0; !found && (e = map_next(names, &k)) != NULL;) {
			found = !map_has(&history->blobs, e->key);
			if (found)
				(void)snprintf(ret, SHA256_HEX_SIZE, STR_FMT, STR_ARG(e->key));
		}
	}
	MUST(pthread_mutex_unlock(&history->lock) == 0);
	return found;
}

bool
history_has_blob(struct history *history, const char *digest)
{
	struct history_blob *blob;
	bool has;

	MUST(pthread_mutex_lock(&history->lock) == 0);
	blob = map_get(&history->blobs, str_from_c(digest));
	has = blob != NULL && blob->bytes != 0;
	if (has)
		blob->fresh = true;
	MUST(pthread_mutex_unlock(&history->lock) == 0);
	return has;
}

enum err
history_put_blob(struct history *history, const char *digest, struct str bytes, struct diag *diag)
{
	char path[HISTORY_PATH_MAX];
	struct buf file = { 0 };
	enum err e = OK;

	MUST(pthread_mutex_lock(&history->blob_lock) == 0);
	if (bytes.len != 0 && bytes.len <= HISTORY_BLOB_MAX) {
		buf_add_u32(&file, (uint32_t)bytes.len);
		history_compress(bytes, &file);
		history_blob_path(history, digest, path);
		e = file_write_atomic(path, file.data, file.len, diag);
	}
	if (e == OK) {
		MUST(pthread_mutex_lock(&history->lock) == 0);
		blob_register(history, digest, file.len);
		MUST(pthread_mutex_unlock(&history->lock) == 0);
	}
	MUST(pthread_mutex_unlock(&history->blob_lock) == 0);
	buf_fini(&file);
	return e;
}

enum err
history_get_blob(struct history *history, struct str digest, struct buf *ret, struct diag *diag)
{
	unsigned char bytes[SHA256_SIZE];
	char name[SHA256_HEX_SIZE], path[HISTORY_PATH_MAX];
	struct buf file = { 0 };
	struct history_decoder reader;
	size_t size;
	enum err e;

	if (hex_decode(digest, bytes, sizeof(bytes)) != OK)
		return err_set(diag, ERR_INVAL, "invalid digest: " STR_FMT,
		    (int)MIN(digest.len, (size_t)SHA256_HEX_SIZE), digest.p);
	(void)snprintf(name, sizeof(name), STR_FMT, STR_ARG(digest));
	history_blob_path(history, name, path);
	e = file_read(path, HISTORY_BLOB_MAX, &file, diag);
	reader = decoder_from_bytes(buf_str(&file));
	size = decoder_u32(&reader);
	if (e == OK && (reader.bad || size > HISTORY_BLOB_MAX))
		e = err_set(diag, ERR_CORRUPT, "%s is damaged", path);
	if (e == OK)
		e = history_decompress(str_from(reader.p, (size_t)(reader.end - reader.p)), size,
		    ret, diag);
	buf_fini(&file);
	return e;
}

struct history_counts
history_counts(struct history *history)
{
	struct history_counts counts = { .records = 0 };
	struct map_entry *e;

	MUST(pthread_mutex_lock(&history->lock) == 0);
	counts.damaged = history->damaged;
	counts.evicted_ns = history->evicted_ns;
	counts.failing = history->failing;
	for (size_t i = 0; i < history->segments.n; i++) {
		const struct history_segment *segment = history->segments.items[i];

		if (i == 0)
			counts.from_ns = segment->first.time_ns;
		counts.records += segment->records;
		counts.bytes += segment->bytes;
	}
	for (size_t i = 0; (e = map_next(&history->blobs, &i)) != NULL;)
		counts.blob_bytes += ((const struct history_blob *)e->data)->bytes;
	counts.bytes += counts.blob_bytes;
	MUST(pthread_mutex_unlock(&history->lock) == 0);
	return counts;
}
