/* Persists metric blocks in append-only files, with retention by age and size.
 * A restarted controller warms its windows from them, and peers backfill from
 * them.
 *
 *   DATA_DIR/slots/10-START   10-second blocks, kept for 24 hours
 *   DATA_DIR/slots/60-START   60-second blocks, kept for 7 days
 *   DATA_DIR/slots/open       10-second blocks that are still open
 *
 * A minute record that zstd makes smaller is stored as "RGSZ", the big-endian length of the
 * rest, its first BLOCK_PEEK_SIZE bytes, and a frame with the others. The 10-second blocks are
 * not worth the CPU time, because they are deleted first.
 *
 * The files are never synced, because losing them only makes the windows cold.
 * A torn record ends its file. `open` is rewritten as often as its size allows,
 * so a killed process loses only a second or two. One job at a time writes all
 * files. */
#include "controller/windows/block_store.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/big_endian.h"
#include "base/limit_events.h"
#include "storage/history/compress.h"

enum {
	CLOSE_S = 3, /* delay after its end until a block is written */
	MINUTE_CLOSE_S = WINDOW_LATE_MAX_S + CLOSE_S,
	LATE_BLOCKS = 7, /* closed blocks that late buckets can still change */
	OPEN_BYTES_PER_S = 256 << 10, /* write budget for the `open` file */
	OPEN_MAX_S = 10,
	LOAD_SPAN_S = WINDOW_MAX_S + WINDOW_LATE_MAX_S + WINDOW_INTERVAL_S,
	FILES_MAX = 4096,
	COMPRESSED_HEADER_SIZE = 8,
};

static const char compressed_magic[4] = { 'R', 'G', 'S', 'Z' };

static const struct {
	unsigned width_s;
	int64_t file_s, keep_s; /* time span of one file, and retention */
} kinds[] = {
	{ WINDOW_INTERVAL_S, 600, BLOCK_FINE_RETENTION_S },
	{ BLOCK_MINUTE_S, 6 * 3600, 7 * 24 * 3600 },
};
enum { TENS, MINUTES, OPEN };

/* Files */

void
block_file_path(const struct block_store *blocks, unsigned width_s, int64_t start_s,
    char path[BLOCK_PATH_MAX])
{
	(void)snprintf(path, BLOCK_PATH_MAX, "%s/%u-%lld", blocks->dir, width_s,
	    (long long)start_s);
}

static int
by_start(const void *a, const void *b)
{
	const struct block_file *x = a, *y = b;

	return (x->start_s > y->start_s) - (x->start_s < y->start_s);
}

static bool
file_parse(const struct block_store *blocks, const char *name, struct block_file *ret)
{
	char path[BLOCK_PATH_MAX];
	struct stat st;
	long long start;
	int end = 0;

	if (sscanf(name, "%u-%lld%n", &ret->width_s, &start, &end) != 2 || name[end] != '\0')
		return false;
	ret->start_s = start;
	block_file_path(blocks, ret->width_s, ret->start_s, path);
	if (stat(path, &st) != 0)
		return false;
	ret->bytes = (uint64_t)st.st_size;
	return true;
}

size_t
block_store_list_files(const struct block_store *blocks, struct block_file **ret)
{
	struct block_file *files = mem_calloc(FILES_MAX, sizeof(*files));
	DIR *dir = opendir(blocks->dir);
	const struct dirent *entry;
	size_t n = 0;

	while (dir != NULL && n < FILES_MAX && (entry = readdir(dir)) != NULL)
		n += file_parse(blocks, entry->d_name, &files[n]);
	if (dir != NULL)
		closedir(dir);
	qsort(files, n, sizeof(*files), by_start);
	*ret = files;
	return n;
}

static int64_t
keep_s(const struct block_file *file)
{
	size_t i;

	for (i = 0; i < ARRAY_LEN(kinds); i++)
		if (kinds[i].width_s == file->width_s)
			return kinds[i].keep_s + kinds[i].file_s;
	return 0;
}

/* The order in which files are deleted. Minute blocks repeat the 10-second blocks in a sixth of
 * the space, but only the latter can warm the windows after a restart. */
enum file_rank { RANK_EXPIRED, RANK_OLD_TENS, RANK_MINUTES, RANK_RECENT_TENS, RANK__COUNT };

static enum file_rank
rank_file(const struct block_store *blocks, const struct block_file *file)
{
	if (file->start_s <= blocks->now_s - keep_s(file))
		return RANK_EXPIRED;
	if (file->width_s == BLOCK_MINUTE_S)
		return RANK_MINUTES;
	return file->start_s + kinds[TENS].file_s > blocks->now_s - LOAD_SPAN_S ? RANK_RECENT_TENS :
										  RANK_OLD_TENS;
}

/* Notes that data which should be kept until `until_s` is lost. */
static void
note_loss(struct block_store *blocks, enum file_rank rank, int64_t until_s)
{
	int64_t *lost_until_s = &blocks->lost_until_s[rank == RANK_OLD_TENS ? TENS : MINUTES];

	if (rank != RANK_EXPIRED)
		*lost_until_s = MAX(*lost_until_s, until_s);
}

/* Deletes expired files, then others by rank and age until `more` bytes fit. */
static void
apply_retention(struct block_store *blocks, uint64_t more)
{
	struct block_file *files;
	size_t n = block_store_list_files(blocks, &files), i;
	uint64_t bytes = 0;

	for (i = 0; i < n; i++)
		bytes += files[i].bytes;
	for (enum file_rank rank = RANK_EXPIRED; rank < RANK__COUNT; rank++) {
		for (i = 0; i < n; i++) {
			char path[BLOCK_PATH_MAX];

			if (rank_file(blocks, &files[i]) != rank ||
			    (rank != RANK_EXPIRED && bytes + more <= blocks->max_bytes))
				continue;
			block_file_path(blocks, files[i].width_s, files[i].start_s, path);
			if (unlink(path) == 0)
				bytes -= files[i].bytes;
			note_loss(blocks, rank, files[i].start_s + keep_s(&files[i]));
		}
	}
	blocks->bytes = bytes;
	mem_free(files);
}

static void
set_dir(struct block_store *blocks, const char *data_dir)
{
	(void)snprintf(blocks->dir, sizeof(blocks->dir), "%s/slots", data_dir);
}

uint64_t
block_store_reclaim(const char *data_dir, unsigned width_s, uint64_t bytes, uint64_t keep_bytes)
{
	struct block_store blocks = { .rt = NULL };
	struct block_file *files;
	uint64_t freed = 0, left = 0;
	size_t n;

	set_dir(&blocks, data_dir);
	n = block_store_list_files(&blocks, &files);
	for (size_t i = 0; i < n; i++)
		left += files[i].width_s == width_s ? files[i].bytes : 0;
	for (size_t i = 0; i < n && freed < bytes; i++) {
		char path[BLOCK_PATH_MAX];

		if (files[i].width_s != width_s)
			continue;
		left -= files[i].bytes;
		block_file_path(&blocks, width_s, files[i].start_s, path);
		if (left >= keep_bytes && unlink(path) == 0)
			freed += files[i].bytes;
	}
	mem_free(files);
	return freed;
}

/* Appends to a file, or overwrites the start of `open`. Logs when failures begin and end. */
static bool
write_file(struct block_store *blocks, size_t kind, const char *path, struct str bytes)
{
	int fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
	off_t start = fd < 0 || kind == OPEN ? 0 : lseek(fd, 0, SEEK_END);
	struct diag diag = { 0 };
	enum err e = fd < 0 ? err_errno(&diag, "open") :
			      file_write_all(fd, bytes.p, bytes.len, &diag);

	/* A partial record would hide later ones. */
	if (fd >= 0 && e != OK)
		IGNORE_RESULT(ftruncate(fd, start));
	if (fd >= 0)
		close(fd);
	if (e != OK && !blocks->failing[kind])
		log_error("cannot write metric blocks: path=%s error=%s", path, diag.text);
	if (e == OK && blocks->failing[kind])
		log_info("metric block writes have recovered: path=%s", path);
	blocks->failing[kind] = e != OK;
	return e == OK;
}

static void
compress_records(struct str records, struct buf *out)
{
	struct buf frame = { 0 };
	struct block_span span;
	size_t size;

	for (; records.len != 0; records = str_from(records.p + size, records.len - size)) {
		size_t head;

		MUST(metric_block_peek(records, &size, &span, NULL) == OK);
		head = MIN(size, (size_t)BLOCK_PEEK_SIZE);
		buf_clear(&frame);
		buf_add(&frame, records.p, head);
		history_compress(str_from(records.p + head, size - head), &frame);
		if (COMPRESSED_HEADER_SIZE + frame.len >= size) {
			buf_add(out, records.p, size);
			continue;
		}
		buf_add(out, compressed_magic, sizeof(compressed_magic));
		buf_add_u32(out, (uint32_t)frame.len);
		buf_add_str(out, buf_str(&frame));
	}
	buf_fini(&frame);
}

static void
append(struct block_store *blocks, size_t kind, struct str bytes)
{
	char path[BLOCK_PATH_MAX];

	if (bytes.len == 0)
		return;
	if (blocks->bytes + bytes.len > blocks->max_bytes)
		apply_retention(blocks, bytes.len);
	if (blocks->bytes + bytes.len > blocks->max_bytes) { /* This block alone is too large. */
		note_loss(blocks, RANK_RECENT_TENS, blocks->now_s + kinds[kind].keep_s);
		return;
	}
	block_file_path(blocks, kinds[kind].width_s,
	    blocks->now_s - blocks->now_s % kinds[kind].file_s, path);
	if (write_file(blocks, kind, path, bytes))
		blocks->bytes += bytes.len;
}

/* Overwrites `open` in place, so that the page cache absorbs all but one version per
 * writeback. Renaming or truncating it would make ext4 write each version to disk.
 * A header of zeros hides the rest of a longer, earlier version. */
static void
replace_open(struct block_store *blocks, struct buf *records)
{
	static const char end[BLOCK_HEADER_SIZE];
	char path[BLOCK_PATH_MAX];

	(void)snprintf(path, sizeof(path), "%s/open", blocks->dir);
	buf_add(records, end, sizeof(end));
	(void)write_file(blocks, OPEN, path, buf_str(records));
}

/* Writing */

static void
write_span(struct block_store *blocks, int64_t start_s, unsigned width_s, bool fresh, bool always,
    struct buf *buf)
{
	struct window_store *store = windows_store(blocks->windows);
	struct block_span span = { start_s, width_s, 0 };
	int64_t s;

	windows_lock(blocks->windows); /* per block, so that reports are ingested in between */
	for (s = start_s; s < start_s + (int64_t)width_s; s += WINDOW_INTERVAL_S)
		span.known_s += window_store_interval_coverage(store, s);
	if (span.known_s != 0 &&
	    (!fresh || window_store_write_block(store, &span, true, buf) == 0) && always)
		(void)window_store_write_block(store, &span, false, buf);
	windows_unlock(blocks->windows);
}

/* Writes the closed blocks that changed. The newest is written even if it is
 * empty, to record that there was no traffic. */
static void
write_ten_second_blocks(struct block_store *blocks, struct buf *buf)
{
	int64_t end = blocks->now_s - CLOSE_S, s;

	end -= end % WINDOW_INTERVAL_S;
	for (s = end - LATE_BLOCKS * WINDOW_INTERVAL_S; s < end; s += WINDOW_INTERVAL_S)
		write_span(blocks, s, WINDOW_INTERVAL_S, true, s >= blocks->next_ten_s, buf);
	blocks->next_ten_s = MAX(blocks->next_ten_s, end);
}

static void
write_minute_blocks(struct block_store *blocks, struct buf *buf)
{
	int64_t end = blocks->now_s - MINUTE_CLOSE_S;

	end -= end % BLOCK_MINUTE_S;
	if (end <= blocks->next_minute_s)
		return;
	blocks->next_minute_s = end;
	write_span(blocks, end - BLOCK_MINUTE_S, BLOCK_MINUTE_S, false, true, buf);
}

static void
write_open(struct block_store *blocks, struct buf *buf)
{
	int64_t s;

	for (s = blocks->next_ten_s; s <= blocks->now_s; s += WINDOW_INTERVAL_S)
		write_span(blocks, s, WINDOW_INTERVAL_S, false, true, buf);
	blocks->open_due_s = blocks->now_s + 1 +
	    (int64_t)MIN(buf->len / OPEN_BYTES_PER_S, (size_t)OPEN_MAX_S - 1);
}

static void
write_job(void *data)
{
	struct block_store *blocks = data;
	struct buf tens = { 0 }, minutes = { 0 }, compressed = { 0 }, open = { 0 };
	bool due = blocks->now_s >= blocks->open_due_s;

	write_ten_second_blocks(blocks, &tens);
	write_minute_blocks(blocks, &minutes);
	if (due)
		write_open(blocks, &open);
	append(blocks, TENS, buf_str(&tens));
	compress_records(buf_str(&minutes), &compressed);
	append(blocks, MINUTES, buf_str(&compressed));
	if (due)
		replace_open(blocks, &open);
	if (blocks->now_s >= blocks->retention_due_s) {
		apply_retention(blocks, 0);
		blocks->retention_due_s = blocks->now_s + 600;
	}
	buf_fini(&tens);
	buf_fini(&minutes);
	buf_fini(&compressed);
	buf_fini(&open);
}

static void
on_written(void *data)
{
	struct block_store *blocks = data;

	blocks->busy = false;
	metric_set(blocks->rt->metrics, METRIC_METRICS_STORAGE_BYTES, NULL, NULL,
	    (double)blocks->bytes);
	if (blocks->now_s < blocks->lost_until_s[MINUTES])
		limit_reached(LIMIT_ID_METRICS);
	else if (blocks->now_s < blocks->lost_until_s[TENS])
		limit_reached(LIMIT_ID_FINE_METRICS);
}

/* Resets the write positions to `now_s`. */
static void
reset_positions(struct block_store *blocks, int64_t now_s)
{
	blocks->next_ten_s = now_s - now_s % WINDOW_INTERVAL_S;
	blocks->next_minute_s = now_s - now_s % BLOCK_MINUTE_S;
	blocks->open_due_s = blocks->retention_due_s = 0;
}

void
block_store_poll(struct block_store *blocks, int64_t now_s)
{
	if (blocks == NULL || blocks->rt->stopping)
		return;
	backfill_poll(blocks, now_s);
	if (blocks->busy)
		return;
	/* After a small backward clock step, wait instead of closing blocks again. */
	if (now_s < blocks->now_s && now_s + WINDOW_PAST_MAX_S >= blocks->now_s)
		return;
	if (now_s < blocks->now_s)
		reset_positions(blocks, now_s);
	blocks->now_s = now_s;
	blocks->busy = net_pool_submit(blocks->rt->pool, write_job, on_written, blocks) == OK;
}

void
block_store_flush(struct block_store *blocks)
{
	if (blocks == NULL || blocks->busy)
		return; /* a job is already writing */
	blocks->now_s = MAX(blocks->now_s, clock_wall_ns() / NS_PER_S);
	blocks->open_due_s = 0;
	write_job(blocks);
}

/* Loading */

static enum err
read_exactly(int fd, uint64_t offset, size_t n, struct buf *buf)
{
	size_t begin = buf->len;

	buf_reserve(buf, n);
	while (buf->len - begin < n) {
		ssize_t got = pread(fd, buf->data + buf->len, n - (buf->len - begin),
		    (off_t)(offset + (buf->len - begin)));

		if (got <= 0)
			break;
		buf->len += (size_t)got;
	}
	return buf->len - begin == n ? OK : ERR_IO;
}

static bool
is_compressed(struct str stored)
{
	return stored.len >= COMPRESSED_HEADER_SIZE + BLOCK_PEEK_SIZE &&
	    memcmp(stored.p, compressed_magic, sizeof(compressed_magic)) == 0;
}

/* Reads the header of the record at `offset`, and its size in the file. Returns false if there
 * is no valid one. */
static bool
block_file_peek(int fd, uint64_t offset, size_t *ret_size, struct block_span *ret)
{
	char head[COMPRESSED_HEADER_SIZE + BLOCK_PEEK_SIZE];
	ssize_t got = pread(fd, head, sizeof(head), (off_t)offset);
	size_t size, stored;

	if (got < BLOCK_HEADER_SIZE)
		return false;
	if (!is_compressed(str_from(head, (size_t)got)))
		return metric_block_peek(str_from(head, (size_t)got), ret_size, ret, NULL) == OK;
	stored = bytes_get_u32((const unsigned char *)head + sizeof(compressed_magic));
	if (metric_block_peek(str_from(head + COMPRESSED_HEADER_SIZE, BLOCK_PEEK_SIZE), &size, ret,
		NULL) != OK ||
	    stored < BLOCK_PEEK_SIZE || stored >= size)
		return false;
	*ret_size = COMPRESSED_HEADER_SIZE + stored;
	return true;
}

/* Appends the record that block_file_peek() has found. Returns ERR_IO if it is torn, or
 * ERR_CORRUPT, and then appends nothing. */
static enum err
block_file_read(int fd, uint64_t offset, size_t stored_size, struct buf *out)
{
	const size_t frame_at = COMPRESSED_HEADER_SIZE + BLOCK_PEEK_SIZE;
	struct buf stored = { 0 };
	struct block_span span;
	size_t begin = out->len, size = 0;
	enum err e = read_exactly(fd, offset, stored_size, &stored);

	if (e == OK && is_compressed(buf_str(&stored))) {
		struct str head = str_from(stored.data + COMPRESSED_HEADER_SIZE, BLOCK_PEEK_SIZE);

		buf_add_str(out, head);
		e = metric_block_peek(head, &size, &span, NULL) != OK || size < head.len ?
		    ERR_CORRUPT :
		    history_decompress(str_from(stored.data + frame_at, stored.len - frame_at),
			size - head.len, out, NULL);
	} else if (e == OK) {
		buf_add_str(out, buf_str(&stored));
	}
	if (e != OK)
		out->len = begin;
	buf_fini(&stored);
	return e;
}

/* Loads the records that start at `since_s` or later. Returns the length of the
 * file's valid prefix. */
static uint64_t
read_file(struct block_store *blocks, int fd, const char *path, int64_t since_s)
{
	struct buf record = { 0 };
	struct block_span span;
	struct diag diag = { 0 };
	uint64_t offset = 0;
	size_t size;

	for (; block_file_peek(fd, offset, &size, &span); offset += size) {
		buf_clear(&record);
		if (span.start_s < since_s || span.start_s > blocks->now_s + WINDOW_INTERVAL_S)
			continue;
		if (block_file_read(fd, offset, size, &record) != OK)
			break;
		if (window_store_restore_block(windows_store(blocks->windows), buf_str(&record),
			&diag) != OK)
			log_warn("invalid metric block: path=%s offset=%llu error=%s", path,
			    (unsigned long long)offset, diag.text);
	}
	buf_fini(&record);
	return offset;
}

static void
read_path(struct block_store *blocks, size_t kind, const char *path, int64_t since_s)
{
	int fd = open(path, O_RDWR | O_CLOEXEC);
	struct stat st;
	uint64_t valid_bytes;

	if (fd < 0)
		return;
	valid_bytes = read_file(blocks, fd, path, since_s);
	/* Truncate a torn record, or it would hide the records appended after it. */
	if (kind != OPEN && fstat(fd, &st) == 0 && (uint64_t)st.st_size > valid_bytes &&
	    ftruncate(fd, (off_t)valid_bytes) == 0)
		log_info("truncated torn metric block: path=%s size=%llu", path,
		    (unsigned long long)valid_bytes);
	close(fd);
}

/* Loads the open blocks first, so that closed blocks of the same time replace
 * them. The newest files determine how far back the windows reach. */
static void
load_recent(struct block_store *blocks)
{
	struct window_store *store = windows_store(blocks->windows);
	struct block_file *files;
	size_t n = block_store_list_files(blocks, &files), i, read = 0;
	char path[BLOCK_PATH_MAX];

	(void)snprintf(path, sizeof(path), "%s/open", blocks->dir);
	read_path(blocks, OPEN, path, blocks->now_s - LOAD_SPAN_S);
	for (i = n; i-- > 0;) {
		int64_t back = read < 2 ?
		    LOAD_SPAN_S :
		    (int64_t)window_store_retention_s(store) + LOAD_SPAN_S - WINDOW_MAX_S;
		int64_t since_s = blocks->now_s - back;

		if (files[i].width_s != WINDOW_INTERVAL_S ||
		    files[i].start_s + kinds[TENS].file_s + WINDOW_LATE_MAX_S < since_s)
			continue;
		block_file_path(blocks, files[i].width_s, files[i].start_s, path);
		read_path(blocks, TENS, path, since_s);
		read++;
	}
	mem_free(files);
	window_store_restore_end(store);
}

struct block_store *
block_store_open(const struct runtime *rt, struct replica *replica, struct windows *windows,
    struct window_counters *ret_counts)
{
	struct block_store *blocks;
	struct window_counters counts;
	int64_t now_s = clock_wall_ns() / NS_PER_S;
	struct diag diag = { 0 };

	if (rt->config->metrics_retention_mib == 0)
		return NULL;
	blocks = mem_zalloc(sizeof(*blocks));
	blocks->rt = rt;
	blocks->replica = replica;
	blocks->windows = windows;
	blocks->max_bytes = rt->config->metrics_retention_mib << 20;
	blocks->now_s = now_s;
	reset_positions(blocks, now_s);
	set_dir(blocks, rt->config->data_dir);
	if (file_make_dirs(blocks->dir, &diag) != OK) {
		log_error("metric persistence is disabled: error=%s", diag.text);
		mem_free(blocks);
		return NULL;
	}
	apply_retention(blocks, 0);
	load_recent(blocks);
	window_store_tick(windows_store(windows), now_s);
	counts = window_store_counters(windows_store(windows), now_s);
	*ret_counts = counts;
	log_info("loaded metric windows: coverage_s=%u keys=%zu", counts.known_s, counts.keys);
	blocks->fetch_s = counts.known_s < WINDOW_MAX_S ? now_s : 0;
	return blocks;
}

/* Reading for peers and backtests */

enum { READ_BYTES = 1 << 20 /* per call, or one larger record */ };

static void
read_records(const char *path, int64_t since_s, uint64_t *offset, struct buf *records)
{
	int fd = open(path, O_RDONLY | O_CLOEXEC);
	struct block_span span;
	size_t size;

	while (fd >= 0 && records->len < READ_BYTES && block_file_peek(fd, *offset, &size, &span)) {
		if (span.start_s >= since_s &&
		    block_file_read(fd, *offset, size, records) == ERR_IO)
			break;
		*offset += size;
	}
	if (fd >= 0)
		close(fd);
}

uint64_t
block_store_read(const struct block_store *blocks, unsigned width_s, int64_t since_s,
    uint64_t position, struct buf *records)
{
	int64_t from_s = (int64_t)(position >> 32);
	struct block_file *files;
	size_t n, i;

	if (blocks == NULL)
		return 0;
	n = block_store_list_files(blocks, &files);
	for (i = 0; i < n; i++) {
		uint64_t offset = files[i].start_s == from_s ? position & UINT32_MAX : 0;
		char path[BLOCK_PATH_MAX];

		/* A block is written after its start, so older files cannot have it. */
		if (files[i].width_s != width_s || files[i].start_s < from_s ||
		    files[i].start_s + kinds[width_s == BLOCK_MINUTE_S ? MINUTES : TENS].file_s <
			since_s)
			continue;
		block_file_path(blocks, width_s, files[i].start_s, path);
		read_records(path, since_s, &offset, records);
		position = (uint64_t)files[i].start_s << 32 | offset;
		if (records->len >= READ_BYTES)
			break;
	}
	mem_free(files);
	return i == n ? 0 : position;
}

int64_t
block_store_missing_s(const struct block_store *blocks, unsigned width_s, int64_t since_s,
    int64_t now_s)
{
	int64_t known_s = 0, last_s;
	struct block_file *files;
	size_t n = blocks == NULL ? 0 : block_store_list_files(blocks, &files);

	since_s = MAX(since_s, (int64_t)0); /* the time comes from a client */
	last_s = since_s - 1;
	for (size_t i = 0; i < n; i++) {
		char path[BLOCK_PATH_MAX];
		struct block_span span;
		uint64_t offset = 0;
		size_t size;
		int fd;

		if (files[i].width_s != width_s)
			continue;
		block_file_path(blocks, width_s, files[i].start_s, path);
		fd = open(path, O_RDONLY | O_CLOEXEC);
		for (; fd >= 0 && block_file_peek(fd, offset, &size, &span); offset += size) {
			if (span.start_s <= last_s)
				continue; /* late buckets cause duplicate records */
			last_s = span.start_s;
			known_s += width_s;
		}
		if (fd >= 0)
			close(fd);
	}
	if (blocks != NULL)
		mem_free(files);
	return MAX(now_s - since_s - known_s, (int64_t)0);
}
