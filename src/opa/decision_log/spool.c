/* Segmented on-disk queue. Events are appended to the newest segment and
 * consumed from the oldest. */
#include "opa/decision_log/spool.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/limit_events.h"

enum {
	PATH_BYTES = 4200,
	READ_BYTES = 64 << 10,
};

struct segment {
	uint64_t number;
	uint64_t offset, size;
};

struct spool {
	char *dir;
	uint64_t max, lost;
	uint64_t next; /* Number of the next segment. */
	VEC(struct segment) segments; /* Oldest first. */
	/* The end of the last peek. */
	uint64_t peek_number, peek_offset;
	uint64_t peek_corrupt; /* Corrupt lines in the last peek. */
	bool open_end; /* The newest segment may end in a torn line. */
	DIR *folder; /* Holds the lock against other processes. */
};

/* -- Lines -- */

static void
checksum(struct str event, char ret[SPOOL_SUM + 1])
{
	unsigned char digest[SHA256_SIZE];

	sha256_bytes(event.p, event.len, digest);
	hex_encode(digest, SPOOL_SUM / 2, ret);
}

bool
spool_line(struct str *text, struct str *ret_event)
{
	const char *end = text->len == 0 ? NULL : memchr(text->p, '\n', text->len);
	char sum[SPOOL_SUM + 1];
	struct str line, event = STR("");

	if (end == NULL)
		return false;
	line = str_from(text->p, (size_t)(end - text->p));
	*text = str_from(end + 1, text->len - line.len - 1);
	if (line.len > SPOOL_SUM + 1 && line.p[SPOOL_SUM] == ' ') {
		event = str_from(line.p + SPOOL_SUM + 1, line.len - SPOOL_SUM - 1);
		checksum(event, sum);
		if (memcmp(sum, line.p, SPOOL_SUM) != 0)
			event = STR("");
	}
	*ret_event = event;
	return true;
}

uint64_t
spool_count(struct str text)
{
	uint64_t n = 0;

	for (size_t i = 0; i < text.len; i++)
		n += text.p[i] == '\n';
	return n;
}

/* -- Files -- */

static void
segment_path(const struct spool *spool, const struct segment *segment, char path[PATH_BYTES])
{
	(void)snprintf(path, PATH_BYTES, "%s/%012llu-%llu", spool->dir,
	    (unsigned long long)segment->number, (unsigned long long)segment->offset);
}

/* Appends up to `max` bytes of the segment, starting at `offset`. */
[[nodiscard]] static enum err
read_at(const struct spool *spool, const struct segment *segment, uint64_t offset, size_t max,
    struct buf *ret)
{
	char path[PATH_BYTES];
	ssize_t n = 1;
	int fd;

	segment_path(spool, segment, path);
	fd = open(path, O_RDONLY | O_CLOEXEC);
	if (fd < 0)
		return errno == ENOENT ? ERR_NOTFOUND : ERR_IO;
	buf_reserve(ret, max);
	while (max > 0 && n != 0) {
		n = pread(fd, ret->data + ret->len, max, (off_t)offset);
		if (n < 0 && errno != EINTR)
			break;
		ret->len += (size_t)MAX(n, 0);
		offset += (uint64_t)MAX(n, 0);
		max -= (size_t)MAX(n, 0);
	}
	(void)close(fd);
	return n < 0 ? ERR_IO : OK;
}

static void
remove_oldest(struct spool *spool)
{
	char path[PATH_BYTES];

	segment_path(spool, &spool->segments.items[0], path);
	(void)unlink(path);
	spool->segments.n--;
	memmove(spool->segments.items, spool->segments.items + 1,
	    spool->segments.n * sizeof(*spool->segments.items));
}

/* Deletes the oldest segment and counts its unacknowledged events as lost. */
static void
evict_oldest(struct spool *spool)
{
	const struct segment *segment = &spool->segments.items[0];
	struct buf text = { 0 };

	for (uint64_t at = segment->offset; at < segment->size; at += READ_BYTES) {
		buf_clear(&text);
		(void)read_at(spool, segment, at, READ_BYTES, &text);
		spool->lost += spool_count(buf_str(&text));
	}
	buf_fini(&text);
	limit_reached(LIMIT_ID_LOG_SPOOL);
	remove_oldest(spool);
}

/* -- Lifecycle -- */

static int
by_number(const void *a, const void *b)
{
	const struct segment *x = a, *y = b;

	return (x->number > y->number) - (x->number < y->number);
}

static void
find_segment(struct spool *spool, const char *name)
{
	unsigned long long number, offset;
	struct segment segment;
	char path[PATH_BYTES];
	struct stat st;
	int end = 0;

	if (sscanf(name, "%12llu-%12llu%n", &number, &offset, &end) != 2 || name[end] != '\0')
		return;
	segment = (struct segment){ .number = number, .offset = offset };
	segment_path(spool, &segment, path);
	if (stat(path, &st) != 0 || !S_ISREG(st.st_mode))
		return;
	segment.size = (uint64_t)st.st_size;
	segment.offset = MIN(segment.offset, segment.size);
	if (segment.offset == offset)
		vec_push(&spool->segments, segment);
	else
		(void)unlink(path);
}

enum err
spool_open(const char *dir, uint64_t max, struct spool **ret, struct diag *diag)
{
	enum err e = file_make_dirs(dir, diag);
	DIR *folder = e == OK ? opendir(dir) : NULL;
	const struct dirent *entry;
	struct spool *spool;

	if (e != OK)
		return e;
	if (folder == NULL)
		return err_errno(diag, dir);
	if (flock(dirfd(folder), LOCK_EX | LOCK_NB) != 0) {
		closedir(folder);
		return err_set(diag, ERR_BUSY, "%s: spool is locked by another process", dir);
	}
	spool = mem_zalloc(sizeof(*spool));
	spool->folder = folder;
	spool->dir = mem_memdup0(dir, strlen(dir));
	spool->max = max;
	spool->open_end = true;
	while ((entry = readdir(folder)) != NULL)
		find_segment(spool, entry->d_name);
	if (spool->segments.n > 0) {
		qsort(spool->segments.items, spool->segments.n, sizeof(*spool->segments.items),
		    by_number);
		spool->next = vec_last(&spool->segments).number;
	}
	spool->next++;
	*ret = spool;
	return OK;
}

void
spool_close(struct spool *spool)
{
	if (spool == NULL)
		return;
	closedir(spool->folder);
	vec_fini(&spool->segments);
	mem_free(spool->dir);
	mem_free(spool);
}

uint64_t
spool_bytes(const struct spool *spool)
{
	uint64_t bytes = 0;

	for (size_t i = 0; i < spool->segments.n; i++)
		bytes += spool->segments.items[i].size - spool->segments.items[i].offset;
	return bytes;
}

uint64_t
spool_lost(const struct spool *spool)
{
	return spool->lost;
}

/* -- Appending -- */

/* Includes the acknowledged parts of segments that still exist. */
static uint64_t
bytes_on_disk(const struct spool *spool)
{
	uint64_t bytes = 0;

	for (size_t i = 0; i < spool->segments.n; i++)
		bytes += spool->segments.items[i].size;
	return bytes;
}

/* Returns the segment to append to, starting a new one if necessary. */
static struct segment *
newest(struct spool *spool)
{
	uint64_t max = MIN(spool->max / SPOOL_PARTS, (uint64_t)SPOOL_SEGMENT_MAX);

	if (spool->segments.n == 0 || vec_last(&spool->segments).size >= max) {
		const struct segment next = { .number = spool->next++ };

		vec_push(&spool->segments, next);
	}
	return &vec_last(&spool->segments);
}

static enum err
append(struct spool *spool, struct str lines, struct diag *diag)
{
	struct segment *segment = newest(spool);
	char path[PATH_BYTES];
	struct stat st;
	enum err e;
	int fd;

	segment_path(spool, segment, path);
	fd = open(path, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0600);
	if (fd < 0) {
		e = err_errno(diag, path);
		if (segment->size == 0) /* The file may never have been created. */
			spool->segments.n--;
		return e;
	}
	e = file_write_all(fd, lines.p, lines.len, diag);
	spool->open_end = e != OK;
	if (fstat(fd, &st) == 0)
		segment->size = (uint64_t)st.st_size;
	(void)close(fd);
	return e;
}

enum err
spool_add(struct spool *spool, struct str events, struct diag *diag)
{
	struct buf lines = { 0 };
	uint64_t n = spool_count(events);
	enum err e = OK;

	if (events.len == 0)
		return OK;
	/* Terminate a possibly torn line. */
	if (spool->open_end && spool->segments.n > 0)
		buf_add_byte(&lines, '\n');
	while (events.len > 0) {
		const char *end = memchr(events.p, '\n', events.len);
		size_t len = end == NULL ? events.len : (size_t)(end - events.p);
		char sum[SPOOL_SUM + 1];

		checksum(str_from(events.p, len), sum);
		buf_printf(&lines, "%s ", sum);
		buf_add(&lines, events.p, len);
		buf_add_byte(&lines, '\n');
		len += end != NULL;
		events = str_from(events.p + len, events.len - len);
	}
	if (lines.len > spool->max)
		e = err_set(diag, ERR_LIMIT, "%zu bytes of events exceed the spool size",
		    lines.len);
	while (e == OK && spool->segments.n > 0 &&
	    (bytes_on_disk(spool) + lines.len > spool->max ||
		spool->segments.n == SPOOL_SEGMENTS_MAX))
		evict_oldest(spool);
	if (e == OK)
		e = append(spool, buf_str(&lines), diag);
	if (e != OK)
		spool->lost += n;
	buf_fini(&lines);
	return e;
}

/* -- Consuming -- */

/* Appends events from `text` while they fit. Returns the bytes consumed. */
static size_t
collect_events(struct spool *spool, struct str text, size_t max, struct buf *ret, size_t *n)
{
	const char *begin = text.p;
	struct str event, rest = text;

	while (spool_line(&rest, &event)) {
		if (*n > 0 && event.len + 1 > max - MIN(max, ret->len))
			break;
		/* An empty line only terminates a possibly torn one and is not a loss. */
		spool->peek_corrupt += event.len == 0 && text.p[0] != '\n';
		text = rest;
		if (event.len == 0)
			continue;
		if (*n > 0)
			buf_add_byte(ret, ',');
		buf_add_str(ret, event);
		(*n)++;
	}
	return (size_t)(text.p - begin);
}

/* Peeks into one segment. A torn last line counts as consumed. */
[[nodiscard]] static enum err
peek_segment(struct spool *spool, const struct segment *segment, size_t max, struct buf *ret,
    size_t *n)
{
	struct buf text = { 0 };
	uint64_t left = segment->size - segment->offset;
	size_t want = max + READ_BYTES, done = 0;
	enum err e;

	/* Double the read size until it holds an event or the rest of the segment. */
	do {
		want = (size_t)MIN((uint64_t)want * 2, left);
		buf_clear(&text);
		e = read_at(spool, segment, segment->offset, want, &text);
		spool->peek_corrupt = 0;
		if (e == OK)
			done = collect_events(spool, buf_str(&text), max, ret, n);
	} while (e == OK && *n == 0 && want < left);
	spool->peek_number = segment->number;
	spool->peek_offset = segment->offset + done;
	if (*n == 0) {
		spool->peek_corrupt += text.len > done;
		spool->peek_offset = segment->size;
	}
	buf_fini(&text);
	return e;
}

size_t
spool_peek(struct spool *spool, size_t max, struct buf *ret)
{
	size_t n = 0;

	while (spool->segments.n > 0) {
		enum err e = peek_segment(spool, &spool->segments.items[0], max, ret, &n);

		/* A read error may be transient. */
		if (n > 0 || (e != OK && e != ERR_NOTFOUND))
			break;
		spool_ack(spool); /* The segment has no valid events left. */
	}
	return n;
}

void
spool_ack(struct spool *spool)
{
	struct segment *oldest = spool->segments.items;
	char before[PATH_BYTES], path[PATH_BYTES];

	/* The segment may have been evicted since the peek. */
	if (spool->segments.n == 0 || oldest->number != spool->peek_number ||
	    oldest->offset > spool->peek_offset)
		return;
	spool->lost += spool->peek_corrupt;
	spool->peek_corrupt = 0;
	if (spool->peek_offset == oldest->size) {
		remove_oldest(spool);
		return;
	}
	segment_path(spool, oldest, before);
	oldest->offset = spool->peek_offset;
	segment_path(spool, oldest, path);
	(void)rename(before, path);
}
