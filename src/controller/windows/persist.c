/* Closed slots of signals on this member's disk: what a restarted controller
 * warms its windows from, and what it gives to members that miss some.
 *
 *	DIRECTORY/slots/10-START	records of 10 s, for 24 h
 *	DIRECTORY/slots/60-START	records of 60 s, for 7 days
 *	DIRECTORY/slots/open		tens that are not closed yet
 *
 * Files are appended to and never synced: what the machine loses is a cold
 * window, and a record that was cut off ends its file. `open` is replaced as
 * often as its size allows, so that a killed process misses a second or two.
 * All files are written by one job at a time. */
#include "controller/windows/persist.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

enum {
	CLOSE_S = 3, /* after its end a ten is written */
	MINUTE_CLOSE_S = SIGNAL_LATE_MAX_S + CLOSE_S,
	TENS_LATE = 7, /* late buckets change so many closed tens */
	OPEN_BYTES_PER_S = 256 << 10, /* that `open` may cost */
	OPEN_MAX_S = 10,
	BACK_S = SIGNAL_WINDOW_MAX_S + SIGNAL_LATE_MAX_S + SIGNAL_TEN_S,
	FILES_MAX = 4096,
};

static const struct {
	unsigned width_s;
	int64_t file_s, keep_s; /* of one file; of all */
} kinds[] = {
	{ SIGNAL_TEN_S, 600, SLOT_TENS_KEPT_S },
	{ SLOT_MINUTE_S, 6 * 3600, 7 * 24 * 3600 },
};
enum { TENS, MINUTES };

/* -- files ------------------------------------------------------------------------ */

void
slots_path(const struct block_store *slots, unsigned width_s, int64_t start_s,
    char path[SLOTS_PATH_MAX])
{
	IGNORE_RESULT(snprintf(path, SLOTS_PATH_MAX, "%s/%u-%lld", slots->dir,
	    width_s, (long long)start_s));
}

static int
by_start(const void *a, const void *b)
{
	const struct slots_file *x = a, *y = b;

	return (x->start_s > y->start_s) - (x->start_s < y->start_s);
}

static bool
file_parse(const struct block_store *slots, const char *name,
    struct slots_file *ret)
{
	char path[SLOTS_PATH_MAX];
	struct stat st;
	long long start;
	int end = 0;

	if (sscanf(name, "%u-%lld%n", &ret->width_s, &start, &end) != 2 ||
	    name[end] != '\0')
		return false;
	ret->start_s = start;
	slots_path(slots, ret->width_s, ret->start_s, path);
	if (stat(path, &st) != 0)
		return false;
	ret->bytes = (uint64_t)st.st_size;
	return true;
}

size_t
slots_files(const struct block_store *slots, struct slots_file **ret)
{
	struct slots_file *files = mem_calloc(FILES_MAX, sizeof(*files));
	DIR *dir = opendir(slots->dir);
	const struct dirent *entry;
	size_t n = 0;

	while (dir != NULL && n < FILES_MAX && (entry = readdir(dir)) != NULL)
		n += file_parse(slots, entry->d_name, &files[n]);
	if (dir != NULL)
		closedir(dir);
	qsort(files, n, sizeof(*files), by_start);
	*ret = files;
	return n;
}

static int64_t
keep_s(const struct slots_file *file)
{
	size_t i;

	for (i = 0; i < ARRAY_LEN(kinds); i++)
		if (kinds[i].width_s == file->width_s)
			return kinds[i].keep_s + kinds[i].file_s;
	return 0;
}

/* Removes what is too old, and then the oldest until `more` bytes fit. */
static void
make_room(struct block_store *slots, uint64_t more)
{
	struct slots_file *files;
	size_t n = slots_files(slots, &files), i;
	uint64_t bytes = 0;

	for (i = 0; i < n; i++)
		bytes += files[i].bytes;
	for (i = 0; i < n; i++) {
		char path[SLOTS_PATH_MAX];

		if (files[i].start_s > slots->now_s - keep_s(&files[i]) &&
		    bytes + more <= slots->max_bytes)
			continue;
		slots_path(slots, files[i].width_s, files[i].start_s, path);
		if (unlink(path) == 0)
			bytes -= files[i].bytes;
	}
	slots->bytes = bytes;
	mem_free(files);
}

static void
append(struct block_store *slots, size_t kind, struct str bytes)
{
	char path[SLOTS_PATH_MAX];
	struct diag diag = { 0 };
	int fd;

	if (bytes.len == 0)
		return;
	if (slots->bytes + bytes.len > slots->max_bytes)
		make_room(slots, bytes.len);
	if (slots->bytes + bytes.len > slots->max_bytes)
		return; /* one slot alone is too much */
	slots_path(slots, kinds[kind].width_s,
	    slots->now_s - slots->now_s % kinds[kind].file_s, path);
	fd = open(path, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0600);
	if (fd < 0 || file_write_all(fd, bytes.p, bytes.len, &diag) != OK)
		log_error("%s: closed slots are not written", path);
	if (fd >= 0)
		close(fd);
	slots->bytes += bytes.len;
}

/* Beside, and then over the old one; not synced. */
static void
replace_open(const struct block_store *slots, struct str bytes)
{
	char path[SLOTS_PATH_MAX], new[SLOTS_PATH_MAX];
	struct diag diag = { 0 };
	int fd;

	IGNORE_RESULT(snprintf(path, sizeof(path), "%s/open", slots->dir));
	IGNORE_RESULT(snprintf(new, sizeof(new), "%s/open.new", slots->dir));
	fd = open(new, O_WRONLY | O_TRUNC | O_CREAT | O_CLOEXEC, 0600);
	if (fd < 0 || file_write_all(fd, bytes.p, bytes.len, &diag) != OK ||
	    rename(new, path) != 0)
		log_error("%s: open slots are not written", path);
	if (fd >= 0)
		close(fd);
}

/* -- writing ---------------------------------------------------------------------- */

static void
write_span(struct block_store *slots, int64_t start_s, unsigned width_s,
    bool fresh, bool always, struct buf *buf)
{
	struct fleet *fleet = windows_store(slots->windows);
	struct slot_span span = { start_s, width_s, 0 };
	int64_t s;

	windows_lock(slots->windows); /* reports may come between two spans */
	for (s = start_s; s < start_s + (int64_t)width_s; s += SIGNAL_TEN_S)
		span.known_s += fleet_heard_ten(fleet, s);
	if (span.known_s != 0 &&
	    (!fresh || fleet_slot_write(fleet, &span, true, buf) == 0) &&
	    always)
		IGNORE_RESULT(fleet_slot_write(fleet, &span, false, buf));
	windows_unlock(slots->windows);
}

/* The newest closed slot is written whatever it has: that nothing was reported
 * is known as well. */
static void
write_tens(struct block_store *slots, struct buf *buf)
{
	int64_t end = slots->now_s - CLOSE_S, s;

	end -= end % SIGNAL_TEN_S;
	for (s = end - TENS_LATE * SIGNAL_TEN_S; s < end; s += SIGNAL_TEN_S)
		write_span(slots, s, SIGNAL_TEN_S, true, s >= slots->next_ten_s,
		    buf);
	slots->next_ten_s = MAX(slots->next_ten_s, end);
}

static void
write_minutes(struct block_store *slots, struct buf *buf)
{
	int64_t end = slots->now_s - MINUTE_CLOSE_S;

	end -= end % SLOT_MINUTE_S;
	if (end <= slots->next_minute_s)
		return;
	slots->next_minute_s = end;
	write_span(slots, end - SLOT_MINUTE_S, SLOT_MINUTE_S, false, true, buf);
}

static void
write_open(struct block_store *slots, struct buf *buf)
{
	int64_t s;

	for (s = slots->next_ten_s; s <= slots->now_s; s += SIGNAL_TEN_S)
		write_span(slots, s, SIGNAL_TEN_S, false, true, buf);
	slots->open_due_s = slots->now_s + 1 +
	    (int64_t)MIN(buf->len / OPEN_BYTES_PER_S, (size_t)OPEN_MAX_S - 1);
}

static void
slots_write(void *data)
{
	struct block_store *slots = data;
	struct buf tens = { 0 }, minutes = { 0 }, open = { 0 };
	bool due = slots->now_s >= slots->open_due_s;

	write_tens(slots, &tens);
	write_minutes(slots, &minutes);
	if (due)
		write_open(slots, &open);
	append(slots, TENS, buf_str(&tens));
	append(slots, MINUTES, buf_str(&minutes));
	if (due)
		replace_open(slots, buf_str(&open));
	if (slots->now_s >= slots->room_due_s) {
		make_room(slots, 0);
		slots->room_due_s = slots->now_s + 600;
	}
	buf_fini(&tens);
	buf_fini(&minutes);
	buf_fini(&open);
}

static void
slots_written(void *data)
{
	struct block_store *slots = data;

	slots->busy = false;
	metric_set(slots->rt->metrics, METRIC_METRICS_STORAGE_BYTES, NULL, NULL,
	    (double)slots->bytes);
}

/* What is written next, from now on. */
static void
slots_begin(struct block_store *slots, int64_t now_s)
{
	slots->next_ten_s = now_s - now_s % SIGNAL_TEN_S;
	slots->next_minute_s = now_s - now_s % SLOT_MINUTE_S;
	slots->open_due_s = slots->room_due_s = 0;
}

void
block_store_poll(struct block_store *slots, int64_t now_s)
{
	if (slots == NULL || slots->rt->stopping)
		return;
	slots_fetch_poll(slots, now_s);
	if (slots->busy)
		return;
	/* A clock that went back a little closes no slot again. */
	if (now_s < slots->now_s && now_s + SIGNAL_PAST_MAX_S >= slots->now_s)
		return;
	if (now_s < slots->now_s)
		slots_begin(slots, now_s);
	slots->now_s = now_s;
	slots->busy = net_pool_submit(slots->rt->pool, slots_write,
			  slots_written, slots) == OK;
}

void
block_store_flush(struct block_store *slots)
{
	if (slots == NULL || slots->busy)
		return; /* a job writes already */
	slots->now_s = MAX(slots->now_s, clock_wall_ns() / NS_PER_S);
	slots->open_due_s = 0;
	slots_write(slots);
}

/* -- reading back ----------------------------------------------------------------- */

enum err
slots_read_at(int fd, uint64_t offset, size_t n, struct buf *buf)
{
	size_t begin = buf->len;

	buf_reserve(buf, n);
	while (buf->len - begin < n) {
		ssize_t got = pread(fd, buf->data + buf->len, n - (buf->len -
		    begin), (off_t)(offset + (buf->len - begin)));

		if (got <= 0)
			break;
		buf->len += (size_t)got;
	}
	return buf->len - begin == n ? OK : ERR_IO;
}

bool
slots_peek_at(int fd, uint64_t offset, size_t *ret_size, struct slot_span *ret)
{
	char head[SLOT_PEEK];
	struct diag diag = { 0 };
	ssize_t got = pread(fd, head, sizeof(head), (off_t)offset);

	return got >= SLOT_HEADER &&
	    slot_peek(str_from(head, (size_t)got), ret_size, ret, &diag) == OK;
}

/* Records of one file that are not older than `since_s`. Returns how many
 * bytes of it are whole. */
static uint64_t
read_file(struct block_store *slots, int fd, const char *path, int64_t since_s)
{
	struct buf record = { 0 };
	struct slot_span span;
	struct diag diag = { 0 };
	uint64_t offset = 0;
	size_t size;

	for (; slots_peek_at(fd, offset, &size, &span); offset += size) {
		buf_clear(&record);
		if (span.start_s < since_s ||
		    span.start_s > slots->now_s + SIGNAL_TEN_S)
			continue;
		if (slots_read_at(fd, offset, size, &record) != OK)
			break;
		if (fleet_slot_read(windows_store(slots->windows),
			buf_str(&record), &diag) != OK)
			log_warn("%s: at %llu: %s", path,
			    (unsigned long long)offset, diag.text);
	}
	buf_fini(&record);
	return offset;
}

static void
read_path(struct block_store *slots, const char *path, int64_t since_s)
{
	int fd = open(path, O_RDWR | O_CLOEXEC);
	struct stat st;
	uint64_t whole;

	if (fd < 0)
		return;
	whole = read_file(slots, fd, path, since_s);
	/* What follows is a record that was cut off: the next one must not
	 * stand behind it. */
	if (fstat(fd, &st) == 0 && (uint64_t)st.st_size > whole &&
	    ftruncate(fd, (off_t)whole) == 0)
		log_info("%s: cut to the %llu bytes that are whole", path,
		    (unsigned long long)whole);
	close(fd);
}

/* What is open first: a closed slot of the same time is newer. The newest files
 * tell how far back the windows go. */
static void
read_back(struct block_store *slots)
{
	struct fleet *fleet = windows_store(slots->windows);
	struct slots_file *files;
	size_t n = slots_files(slots, &files), i, read = 0;
	char path[SLOTS_PATH_MAX];

	IGNORE_RESULT(snprintf(path, sizeof(path), "%s/open", slots->dir));
	read_path(slots, path, slots->now_s - BACK_S);
	for (i = n; i-- > 0;) {
		int64_t back = read < 2 ?
		    BACK_S :
		    (int64_t)fleet_keeps(fleet) + BACK_S - SIGNAL_WINDOW_MAX_S;
		int64_t since_s = slots->now_s - back;

		if (files[i].width_s != SIGNAL_TEN_S ||
		    files[i].start_s + kinds[TENS].file_s +
		    SIGNAL_LATE_MAX_S < since_s)
			continue;
		slots_path(slots, files[i].width_s, files[i].start_s, path);
		read_path(slots, path, since_s);
		read++;
	}
	mem_free(files);
	fleet_slots_done(fleet);
}

struct block_store *
block_store_open(const struct runtime *rt, struct replica *replica,
    struct windows *windows, struct signal_counts *ret_counts)
{
	struct block_store *slots;
	struct signal_counts counts;
	int64_t now_s = clock_wall_ns() / NS_PER_S;
	struct diag diag = { 0 };

	if (rt->config->slots_mib == 0)
		return NULL;
	slots = mem_zalloc(sizeof(*slots));
	slots->rt = rt;
	slots->replica = replica;
	slots->windows = windows;
	slots->max_bytes = rt->config->slots_mib << 20;
	slots->now_s = now_s;
	slots_begin(slots, now_s);
	IGNORE_RESULT(snprintf(slots->dir, sizeof(slots->dir), "%s/slots",
	    rt->config->directory));
	if (file_make_dirs(slots->dir, &diag) != OK) {
		log_error("closed slots are not kept: %s", diag.text);
		mem_free(slots);
		return NULL;
	}
	make_room(slots, 0);
	read_back(slots);
	fleet_listen(windows_store(windows), now_s);
	counts = fleet_counts(windows_store(windows), now_s);
	*ret_counts = counts;
	log_info("signals: %u s of the last hour are known, of %zu keys",
	    counts.known_s, counts.keys);
	slots->fetch_s = counts.known_s < SIGNAL_WINDOW_MAX_S ? now_s : 0;
	return slots;
}

/* -- for others ----------------------------------------------------------------- */

enum { GIVE_BYTES = 1 << 20 /* of records at a time, or one */ };

static void
give_file(const char *path, int64_t since_s, uint64_t *offset, struct buf *records)
{
	int fd = open(path, O_RDONLY | O_CLOEXEC);
	struct slot_span span;
	size_t size;

	while (fd >= 0 && records->len < GIVE_BYTES &&
	    slots_peek_at(fd, *offset, &size, &span)) {
		size_t begin = records->len;

		if (span.start_s >= since_s &&
		    slots_read_at(fd, *offset, size, records) != OK) {
			records->len = begin;
			break;
		}
		*offset += size;
	}
	if (fd >= 0)
		close(fd);
}

uint64_t
slots_give(const struct block_store *slots, unsigned width_s, int64_t since_s,
    uint64_t position, struct buf *records)
{
	int64_t from_s = (int64_t)(position >> 32);
	struct slots_file *files;
	size_t n, i;

	if (slots == NULL)
		return 0;
	n = slots_files(slots, &files);
	for (i = 0; i < n; i++) {
		uint64_t offset = files[i].start_s == from_s ?
		    position & UINT32_MAX : 0;
		char path[SLOTS_PATH_MAX];

		if (files[i].width_s != width_s || files[i].start_s < from_s)
			continue;
		slots_path(slots, width_s, files[i].start_s, path);
		give_file(path, since_s, &offset, records);
		position = (uint64_t)files[i].start_s << 32 | offset;
		if (records->len >= GIVE_BYTES)
			break;
	}
	mem_free(files);
	return i == n ? 0 : position;
}

int64_t
slots_lack_s(const struct block_store *slots, unsigned width_s, int64_t since_s,
    int64_t now_s)
{
	int64_t known_s = 0, last_s;
	struct slots_file *files;
	size_t n = slots == NULL ? 0 : slots_files(slots, &files);

	since_s = MAX(since_s, (int64_t)0); /* who asks may say any number */
	last_s = since_s - 1;
	for (size_t i = 0; i < n; i++) {
		char path[SLOTS_PATH_MAX];
		struct slot_span span;
		uint64_t offset = 0;
		size_t size;
		int fd;

		if (files[i].width_s != width_s)
			continue;
		slots_path(slots, width_s, files[i].start_s, path);
		fd = open(path, O_RDONLY | O_CLOEXEC);
		for (; fd >= 0 && slots_peek_at(fd, offset, &size, &span);
		     offset += size) {
			if (span.start_s <= last_s)
				continue; /* late ones are written again */
			last_s = span.start_s;
			known_s += width_s;
		}
		if (fd >= 0)
			close(fd);
	}
	if (slots != NULL)
		mem_free(files);
	return MAX(now_s - since_s - known_s, (int64_t)0);
}
