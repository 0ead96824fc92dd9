/* Segments, from the oldest, of which events are taken, to the newest, which grows.
 * The same one may be both. */
#include "opa/decision_log/spool.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

enum {
	PATH_BYTES = 4200,
	READ_BYTES = 64 << 10, /* at once, when events are looked for */
};

struct segment {
	uint64_t number;
	uint64_t offset, size;
};

struct spool {
	char *dir;
	uint64_t max, lost;
	uint64_t next; /* number of the next segment */
	VEC(struct segment) segments; /* the oldest first */
	/* What was given last: up to there, of the segment of that number. */
	uint64_t given_number, given_offset;
	uint64_t given_damaged; /* lines among these */
	bool open_end; /* the newest may end within a line */
	DIR *folder; /* open, and locked: another process has its own */
};

/* -- lines ------------------------------------------------------------------ */

static void
sum_of(struct str event, char ret[SPOOL_SUM + 1])
{
	unsigned char digest[SHA256_SIZE];

	sha256_bytes(event.p, event.len, digest);
	hex_encode(digest, SPOOL_SUM / 2, ret);
}

bool
spool_line(struct str *text, struct str *ret_event)
{
	const char *end = text->len == 0 ? NULL :
	    memchr(text->p, '\n', text->len);
	char sum[SPOOL_SUM + 1];
	struct str line, event = STR("");

	if (end == NULL)
		return false;
	line = str_from(text->p, (size_t)(end - text->p));
	*text = str_from(end + 1, text->len - line.len - 1);
	if (line.len > SPOOL_SUM + 1 && line.p[SPOOL_SUM] == ' ') {
		event = str_from(line.p + SPOOL_SUM + 1,
		    line.len - SPOOL_SUM - 1);
		sum_of(event, sum);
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

/* -- files ------------------------------------------------------------------ */

static void
path_of(const struct spool *spool, const struct segment *segment,
    char path[PATH_BYTES])
{
	IGNORE_RESULT(snprintf(path, PATH_BYTES, "%s/%012llu-%llu", spool->dir,
	    (unsigned long long)segment->number,
	    (unsigned long long)segment->offset));
}

/* Appends up to `max` bytes of the segment, from the offset on. */
static MUST_CHECK enum err
read_at(const struct spool *spool, const struct segment *segment,
    uint64_t offset, size_t max, struct buf *ret)
{
	char path[PATH_BYTES];
	ssize_t n = 1;
	int fd;

	path_of(spool, segment, path);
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
	IGNORE_RESULT(close(fd));
	return n < 0 ? ERR_IO : OK;
}

static void
remove_oldest(struct spool *spool)
{
	char path[PATH_BYTES];

	path_of(spool, &spool->segments.items[0], path);
	IGNORE_RESULT(unlink(path));
	spool->segments.n--;
	memmove(spool->segments.items, spool->segments.items + 1,
	    spool->segments.n * sizeof(*spool->segments.items));
}

/* The oldest segment goes, and what was not taken of it is lost. */
static void
lose_oldest(struct spool *spool)
{
	const struct segment *segment = &spool->segments.items[0];
	struct buf text = { 0 };

	for (uint64_t at = segment->offset; at < segment->size;
	    at += READ_BYTES) {
		buf_clear(&text);
		IGNORE_RESULT(read_at(spool, segment, at, READ_BYTES, &text));
		spool->lost += spool_count(buf_str(&text));
	}
	buf_fini(&text);
	remove_oldest(spool);
}

/* -- its life --------------------------------------------------------------- */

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

	if (sscanf(name, "%12llu-%12llu%n", &number, &offset, &end) != 2 ||
	    name[end] != '\0')
		return;
	segment = (struct segment){ .number = number, .offset = offset };
	path_of(spool, &segment, path);
	if (stat(path, &st) != 0 || !S_ISREG(st.st_mode))
		return;
	segment.size = (uint64_t)st.st_size;
	segment.offset = MIN(segment.offset, segment.size);
	if (segment.offset == offset)
		vec_push(&spool->segments, segment);
	else
		IGNORE_RESULT(unlink(path));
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
		return err_set(diag, ERR_BUSY, "%s: another process keeps its "
		    "events there", dir);
	}
	spool = mem_zalloc(sizeof(*spool));
	spool->folder = folder;
	spool->dir = mem_memdup0(dir, strlen(dir));
	spool->max = max;
	spool->open_end = true;
	while ((entry = readdir(folder)) != NULL)
		find_segment(spool, entry->d_name);
	if (spool->segments.n > 0) {
		qsort(spool->segments.items, spool->segments.n,
		    sizeof(*spool->segments.items), by_number);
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
		bytes += spool->segments.items[i].size -
		    spool->segments.items[i].offset;
	return bytes;
}

uint64_t
spool_lost(const struct spool *spool)
{
	return spool->lost;
}

/* -- adding ----------------------------------------------------------------- */

/* On disk also what was taken of a segment that is still there. */
static uint64_t
bytes_on_disk(const struct spool *spool)
{
	uint64_t bytes = 0;

	for (size_t i = 0; i < spool->segments.n; i++)
		bytes += spool->segments.items[i].size;
	return bytes;
}

/* The segment that grows. */
static struct segment *
newest(struct spool *spool)
{
	uint64_t max = MIN(spool->max / SPOOL_PARTS,
	    (uint64_t)SPOOL_SEGMENT_MAX);

	if (spool->segments.n == 0 ||
	    vec_last(&spool->segments).size >= max) {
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

	path_of(spool, segment, path);
	fd = open(path, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0600);
	if (fd < 0) {
		e = err_errno(diag, path);
		if (segment->size == 0) /* it may never have been there */
			spool->segments.n--;
		return e;
	}
	e = file_write_all(fd, lines.p, lines.len, diag);
	spool->open_end = e != OK;
	if (fstat(fd, &st) == 0)
		segment->size = (uint64_t)st.st_size;
	IGNORE_RESULT(close(fd));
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
	/* So that a line that was cut off is not continued. */
	if (spool->open_end && spool->segments.n > 0)
		buf_add_byte(&lines, '\n');
	while (events.len > 0) {
		const char *end = memchr(events.p, '\n', events.len);
		size_t len = end == NULL ? events.len :
					   (size_t)(end - events.p);
		char sum[SPOOL_SUM + 1];

		sum_of(str_from(events.p, len), sum);
		buf_printf(&lines, "%s ", sum);
		buf_add(&lines, events.p, len);
		buf_add_byte(&lines, '\n');
		len += end != NULL;
		events = str_from(events.p + len, events.len - len);
	}
	if (lines.len > spool->max)
		e = err_set(diag, ERR_LIMIT, "events of %zu bytes are more "
		    "than the spool may hold", lines.len);
	while (e == OK && spool->segments.n > 0 &&
	    (bytes_on_disk(spool) + lines.len > spool->max ||
	    spool->segments.n == SPOOL_SEGMENTS_MAX))
		lose_oldest(spool);
	if (e == OK)
		e = append(spool, buf_str(&lines), diag);
	if (e != OK)
		spool->lost += n;
	buf_fini(&lines);
	return e;
}

/* -- taking ----------------------------------------------------------------- */

/* Events from `text` on into the list, as far as there is room. Gives the bytes that
 * were read. */
static size_t
gather(struct spool *spool, struct str text, size_t max, struct buf *ret,
    size_t *n)
{
	const char *begin = text.p;
	struct str event, rest = text;

	while (spool_line(&rest, &event)) {
		if (*n > 0 && event.len + 1 > max - MIN(max, ret->len))
			break;
		/* An empty line is where a cut one was ended. */
		spool->given_damaged += event.len == 0 && text.p[0] != '\n';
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

/* Of one segment; what is cut off at its end counts as read. */
static MUST_CHECK enum err
peek_segment(struct spool *spool, const struct segment *segment, size_t max,
    struct buf *ret, size_t *n)
{
	struct buf text = { 0 };
	uint64_t left = segment->size - segment->offset;
	size_t want = max + READ_BYTES, done = 0;
	enum err e;

	/* Twice as much, until there is a whole event or no more. */
	do {
		want = (size_t)MIN((uint64_t)want * 2, left);
		buf_clear(&text);
		e = read_at(spool, segment, segment->offset, want, &text);
		spool->given_damaged = 0;
		if (e == OK)
			done = gather(spool, buf_str(&text), max, ret, n);
	} while (e == OK && *n == 0 && want < left);
	spool->given_number = segment->number;
	spool->given_offset = segment->offset + done;
	if (*n == 0) {
		spool->given_damaged += text.len > done;
		spool->given_offset = segment->size;
	}
	buf_fini(&text);
	return e;
}

size_t
spool_peek(struct spool *spool, size_t max, struct buf *ret)
{
	size_t n = 0;

	while (spool->segments.n > 0) {
		enum err e = peek_segment(spool, &spool->segments.items[0],
		    max, ret, &n);

		/* What cannot be read now may be so later. */
		if (n > 0 || (e != OK && e != ERR_NOTFOUND))
			break;
		spool_take(spool); /* nothing is left of it */
	}
	return n;
}

void
spool_take(struct spool *spool)
{
	struct segment *oldest = spool->segments.items;
	char before[PATH_BYTES], path[PATH_BYTES];

	/* It may have gone meanwhile, for want of room. */
	if (spool->segments.n == 0 || oldest->number != spool->given_number ||
	    oldest->offset > spool->given_offset)
		return;
	spool->lost += spool->given_damaged;
	spool->given_damaged = 0;
	if (spool->given_offset == oldest->size) {
		remove_oldest(spool);
		return;
	}
	path_of(spool, oldest, before);
	oldest->offset = spool->given_offset;
	path_of(spool, oldest, path);
	IGNORE_RESULT(rename(before, path));
}
