/* Distinguishes corruption from torn writes in the Raft write-ahead log.
 *
 * raft_uv treats a batch with a bad checksum as a torn write and discards it
 * and all that follows. A crash leaves nothing valid after a torn write, so a
 * valid batch after a bad one proves that acknowledged data is corrupt. Such a
 * member must not vote.
 *
 * A segment is an 8-byte format (1) followed by little-endian batches:
 *
 *   u32 header CRC, u32 data CRC,
 *   header: u64 n, n * { u64 term, u8 type, 3 unused, u32 size }, data
 *
 * "FIRST-LAST" is a closed segment. "open-N" is being written and is zero after
 * its last batch. */
#include "storage/raft/log_verify.h"

#include <dirent.h>
#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "storage/raft/member_file.h"

enum {
	SEGMENT_HEADER = 8,
	SEGMENT_FORMAT = 1,
	BATCH_HEADER = 16,
	ENTRY_HEADER = 16,
	BATCH_ENTRIES_MAX = 262144, /* raft_uv's limit */
	FILES_MAX = 65536,
};

/* CRC-32 with the polynomial 0x04c11db7, high bit first, starting at 0. */
static uint32_t
crc32(const unsigned char *p, size_t len)
{
	static uint32_t table[256]; /* built on first use; loop thread only */
	uint32_t crc = 0;

	for (uint32_t byte = 0; table[255] == 0 && byte < 256; byte++) {
		uint32_t c = byte << 24;

		for (int bit = 0; bit < 8; bit++)
			c = c << 1 ^ (c >> 31 ? 0x04c11db7u : 0);
		table[byte] = c;
	}
	while (len-- != 0)
		crc = crc << 8 ^ table[crc >> 24 ^ *p++];
	return crc;
}

static uint32_t
le32(const unsigned char *p)
{
	return (uint32_t)p[0] | (uint32_t)p[1] << 8 | (uint32_t)p[2] << 16 | (uint32_t)p[3] << 24;
}

static uint64_t
le64(const unsigned char *p)
{
	return le32(p) | (uint64_t)le32(p + 4) << 32;
}

/* Returns the length of the batch at `p` and stores its entry count, or returns
 * 0 if it is invalid. */
static size_t
batch_at(const unsigned char *p, size_t len, uint64_t *ret_n)
{
	size_t header_len, data_len = 0;
	uint64_t n;

	if (len < BATCH_HEADER)
		return 0;
	n = le64(p + 8);
	if (n == 0 || n > BATCH_ENTRIES_MAX || (len - BATCH_HEADER) / ENTRY_HEADER < n)
		return 0;
	header_len = 8 + (size_t)n * ENTRY_HEADER;
	if (crc32(p + 8, header_len) != le32(p))
		return 0;
	for (uint64_t i = 0; i < n; i++)
		data_len += le32(p + BATCH_HEADER + i * ENTRY_HEADER + 12);
	if (data_len > len - 8 - header_len || crc32(p + 8 + header_len, data_len) != le32(p + 4))
		return 0;
	*ret_n = n;
	return 8 + header_len + data_len;
}

static enum err
damaged(const char *dir, const char *name, size_t offset, const char *problem, struct diag *diag)
{
	return err_set(diag, ERR_CORRUPT,
	    "the log is damaged: %s/%s, byte %zu: %s. " MEMBER_REJOIN_HINT, dir, name, offset,
	    problem);
}

/* Checks that a closed segment contains the entries in its file name's range. */
static enum err
scan_closed(const char *dir, const struct scan_segment *segment, const unsigned char *p, size_t len,
    struct diag *diag)
{
	uint64_t want = segment->last - segment->first + 1, have = 0, n;
	size_t at = SEGMENT_HEADER;

	while (have < want) {
		size_t batch = batch_at(p + at, len - at, &n);

		if (batch == 0)
			return damaged(dir, segment->name, at,
			    "fewer valid entries than the file name indicates", diag);
		at += batch;
		have += n;
	}
	return OK;
}

/* Checks an open segment. Stores the number of valid batches, and the offset of
 * nonzero bytes after them (or 0) in `*ret_bad`. */
static enum err
scan_open(const char *dir, const struct scan_segment *segment, const unsigned char *p, size_t len,
    size_t *ret_bad, size_t *ret_n, struct diag *diag)
{
	size_t at = SEGMENT_HEADER, batch, tail;
	uint64_t n;

	*ret_n = 0;
	*ret_bad = 0;
	while ((batch = batch_at(p + at, len - at, &n)) != 0) {
		at += batch;
		++*ret_n;
	}
	for (tail = at; tail < len && p[tail] == 0; tail++)
		;
	if (tail == len)
		return OK;
	*ret_bad = at;
	/* All batches are multiples of 8 bytes long. */
	for (tail = at + 8; tail + BATCH_HEADER <= len; tail += 8)
		if (batch_at(p + tail, len - tail, &n) != 0)
			return damaged(dir, segment->name, at,
			    "a damaged batch is followed by valid batches", diag);
	return OK;
}

static bool
parse_name(const char *name, struct scan_segment *segment)
{
	int end = 0;

	memset(segment, 0, sizeof(*segment));
	snprintf(segment->name, sizeof(segment->name), "%s", name);
	if (sscanf(name, "open-%" SCNu64 "%n", &segment->first, &end) == 1 && name[end] == 0) {
		segment->is_open = true;
		return true;
	}
	end = 0;
	return sscanf(name, "%" SCNu64 "-%" SCNu64 "%n", &segment->first, &segment->last, &end) ==
	    2 &&
	    name[end] == 0 && segment->first != 0 && segment->last >= segment->first;
}

static int
segment_cmp(const void *a, const void *b)
{
	const struct scan_segment *x = a, *y = b;

	if (x->is_open != y->is_open)
		return x->is_open ? 1 : -1;
	if (x->first != y->first)
		return x->first < y->first ? -1 : 1;
	return x->last < y->last ? -1 : x->last > y->last;
}

enum err
scan_list(const char *dir, struct scan_segments *segments, struct diag *diag)
{
	struct scan_segment segment;
	struct dirent *entry;
	enum err e = OK;
	DIR *handle = opendir(dir);

	if (handle == NULL)
		return err_errno(diag, dir);
	while (e == OK && (entry = readdir(handle)) != NULL) {
		if (!parse_name(entry->d_name, &segment))
			continue;
		if (segments->n == FILES_MAX)
			e = err_set(diag, ERR_LIMIT, "%s: more than %d segment files", dir,
			    FILES_MAX);
		else
			vec_push(segments, segment);
	}
	closedir(handle);
	if (e == OK && segments->n > 1)
		qsort(segments->items, segments->n, sizeof(segment), segment_cmp);
	return e;
}

/* Checks one segment. `*bad` tracks the open segment that ended in a bad batch,
 * if any. */
static enum err
scan_segment(const char *dir, const struct scan_segment *segment, const struct scan_segment **bad,
    size_t *bad_at, struct diag *diag)
{
	struct buf buf = { 0 };
	char path[PATH_MAX];
	const unsigned char *p;
	size_t at = 0, n = 0;
	enum err e;

	snprintf(path, sizeof(path), "%s/%s", dir, segment->name);
	e = file_read(path, SCAN_FILE_MAX, &buf, diag);
	if (e != OK)
		goto out;
	p = (const unsigned char *)buf.data;
	if (buf.len < SEGMENT_HEADER || le64(p) != SEGMENT_FORMAT) {
		/* An open segment gets its header with its first batch. */
		for (; at < buf.len && p[at] == 0; at++)
			;
		if (!segment->is_open || at != buf.len)
			e = damaged(dir, segment->name, 0, "not a segment of a known format", diag);
		goto out;
	}
	if (!segment->is_open) {
		e = scan_closed(dir, segment, p, buf.len, diag);
		goto out;
	}
	e = scan_open(dir, segment, p, buf.len, &at, &n, diag);
	if (e == OK && n != 0 && *bad != NULL)
		e = damaged(dir, (*bad)->name, *bad_at,
		    "a damaged batch is followed by valid batches in the next file", diag);
	if (at != 0) {
		*bad = segment;
		*bad_at = at;
	}
out:
	buf_fini(&buf);
	return e;
}

/* Snapshots */

void
scan_snapshot(const char *dir, char out[PATH_MAX])
{
	uint64_t newest[3] = { 0 }, at[3]; /* term, index, time */
	struct dirent *entry;
	DIR *handle = opendir(dir);

	out[0] = 0;
	while (handle != NULL && (entry = readdir(handle)) != NULL) {
		int end = 0;

		if (sscanf(entry->d_name, "snapshot-%" SCNu64 "-%" SCNu64 "-%" SCNu64 "%n", &at[0],
			&at[1], &at[2], &end) != 3 ||
		    (entry->d_name[end] != 0 && strcmp(entry->d_name + end, ".meta") != 0) ||
		    at[0] < newest[0] || (at[0] == newest[0] && at[1] < newest[1]) ||
		    (at[0] == newest[0] && at[1] == newest[1] && at[2] < newest[2]))
			continue;
		memcpy(newest, at, sizeof(newest));
		snprintf(out, PATH_MAX, "%s/%.*s", dir, end, entry->d_name);
	}
	if (handle != NULL)
		closedir(handle);
}

/* Constants of the LZ4 frame format, version 1.6.4. */
enum {
	FRAME_MAGIC = 0x184d2204,
	FRAME_HEADER = 7, /* magic, flags, block size, header's checksum */
	FRAME_DICTIONARY = 1 << 0, /* flags: 4 bytes more in the header */
	FRAME_SUM = 1 << 2, /* 4 bytes after the last block */
	FRAME_LENGTH = 1 << 3, /* 8 bytes more in the header */
	FRAME_BLOCK_SUMS = 1 << 4, /* 4 bytes after each block */
};

/* Returns false if the file's LZ4 frame is truncated. Other formats are left to
 * libraft. */
static bool
frame_is_complete(FILE *file, off_t size)
{
	unsigned char bytes[FRAME_HEADER];
	uint32_t block;
	off_t at;

	if (fread(bytes, sizeof(bytes), 1, file) != 1 || le32(bytes) != FRAME_MAGIC)
		return true;
	at = FRAME_HEADER + ((bytes[4] & FRAME_LENGTH) != 0 ? 8 : 0) +
	    ((bytes[4] & FRAME_DICTIONARY) != 0 ? 4 : 0);
	do {
		unsigned char word[4];

		if (fseeko(file, at, SEEK_SET) != 0 || fread(word, sizeof(word), 1, file) != 1)
			return false;
		block = le32(word) & 0x7fffffff; /* the top bit marks an uncompressed block */
		at += (off_t)sizeof(word) + (off_t)block;
		if (block != 0 && (bytes[4] & FRAME_BLOCK_SUMS) != 0)
			at += 4;
	} while (block != 0);
	return at + ((bytes[4] & FRAME_SUM) != 0 ? 4 : 0) <= size;
}

/* Checks the newest snapshot, because libraft loops forever on a truncated one. */
static enum err
scan_newest(const char *dir, struct diag *diag)
{
	char path[PATH_MAX];
	struct stat st;
	bool complete = true;
	FILE *file;

	scan_snapshot(dir, path);
	file = path[0] == 0 ? NULL : fopen(path, "re");
	if (file == NULL)
		return OK;
	if (fstat(fileno(file), &st) == 0 && st.st_size != 0)
		complete = frame_is_complete(file, st.st_size);
	fclose(file);
	return complete ?
	    OK :
	    err_set(diag, ERR_CORRUPT,
		"the log is damaged: the end of %s is missing. " MEMBER_REJOIN_HINT, path);
}

enum err
scan_log(const char *dir, struct diag *diag)
{
	const struct scan_segment *bad = NULL;
	struct scan_segments segments = { 0 };
	size_t bad_at = 0;
	enum err e;

	e = scan_list(dir, &segments, diag);
	for (size_t i = 0; e == OK && i < segments.n; i++)
		e = scan_segment(dir, &segments.items[i], &bad, &bad_at, diag);
	vec_fini(&segments);
	return e != OK ? e : scan_newest(dir, diag);
}
