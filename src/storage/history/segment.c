/* File format of history segments.
 *
 * An uncompressed segment is a sequence of batches (record.c). A compressed
 * segment sorts its records by object, which compresses better and lets a query
 * skip frames:
 *
 *   file:   "RGHP" | index length (4) | SHA-256 prefix (8) | index | frames
 *   index:  record count (8) | kinds (4) | first and last record's id |
 *           blobs | frame list
 *   id:     number, timeline, revision, time (8 each) | position (4)
 *   blobs:  count (4) | digests
 *   frame list: count (4) | (compressed size (4) | size (4) | first key)... */
#include <stdlib.h>

#include "storage/history/internal.h"

enum {
	CHECKSUM_SIZE = 8,
	INDEX_MAX = 4 << 20,
	FRAMES_MAX = 4096,
	/* A record is added to a frame whenever the frame is below FRAME_BYTES. */
	FRAME_MAX = FRAME_BYTES + HISTORY_BODY_MAX + 2 * HISTORY_KEY_MAX,
};
static const char pack_magic[4] = { 'R', 'G', 'H', 'P' };

void
loaded_fini(struct loaded *loaded)
{
	buf_fini(&loaded->bytes);
	vec_fini(&loaded->records);
}

/* Summaries */

static struct history_record
record_id(const struct history_record *record)
{
	return (struct history_record){ .number = record->number,
		.timeline = record->timeline,
		.revision = record->revision,
		.place = record->place,
		.time_ns = record->time_ns };
}

static void
add_blob_ref(struct chapter *segment, struct str name)
{
	if (name.len == 0 || segment->names.n >= CHAPTER_NAMES_MAX ||
	    map_has(&segment->names, name))
		return;
	name = str_from(mem_memdup0(name.p, name.len), name.len);
	IGNORE_RESULT(map_put(&segment->names, name, segment));
}

void
chapter_note(struct chapter *segment, const struct history_record *record)
{
	if (segment->records++ == 0)
		segment->first = record_id(record);
	segment->last = record_id(record);
	segment->kinds |= 1u << record->kind;
	for (size_t i = 0; i < HISTORY_NAMES; i++)
		add_blob_ref(segment, record->names[i]);
}

void
chapter_join(struct chapter *segment, struct chapter *more)
{
	struct map_entry *e;

	if (more->records == 0)
		return;
	if (segment->records == 0)
		segment->first = more->first;
	segment->last = more->last;
	segment->records += more->records;
	segment->kinds |= more->kinds;
	for (size_t i = 0; (e = map_next(&more->names, &i)) != NULL;)
		add_blob_ref(segment, e->key);
	chapter_fini(more);
}

void
chapter_fini(struct chapter *segment)
{
	struct map_entry *e;

	for (size_t i = 0; (e = map_next(&segment->names, &i)) != NULL;)
		mem_free((char *)(uintptr_t)e->key.p);
	map_fini(&segment->names);
	*segment = (struct chapter){ .bytes = 0 };
}

/* Uncompressed segments */

size_t
chapter_scan(struct str file, struct loaded *ret)
{
	struct str rest = file, records;
	struct history_record record;

	while (batch_take(&rest, &records))
		while (record_take(&records, &record))
			vec_push(&ret->records, record);
	return file.len - rest.len;
}

/* Compression */

static int
by_key(const void *a, const void *b)
{
	const struct history_record *x = a, *y = b;
	int order = str_cmp(x->key, y->key);

	return order != 0 ? order :
			    (x->number > y->number) - (x->number < y->number);
}

static int
by_number(const void *a, const void *b)
{
	const struct history_record *x = a, *y = b;

	return (x->number > y->number) - (x->number < y->number);
}

static void
put_record_id(const struct history_record *id, struct buf *out)
{
	buf_add_u64(out, id->number);
	buf_add_u64(out, id->timeline);
	buf_add_u64(out, id->revision);
	buf_add_u64(out, (uint64_t)id->time_ns);
	buf_add_u32(out, id->place);
}

static struct history_record
read_record_id(struct piece *reader)
{
	struct history_record id = { .number = piece_u64(reader) };

	id.timeline = piece_u64(reader);
	id.revision = piece_u64(reader);
	id.time_ns = (int64_t)piece_u64(reader);
	id.place = piece_u32(reader);
	return id;
}

/* Compresses one frame of records starting at `i`, and returns the index of the
 * next record. */
static size_t
put_frame(const struct loaded *loaded, size_t i, struct buf *index,
    struct buf *frames)
{
	struct str first = loaded->records.items[i].key;
	size_t begin = frames->len;
	struct buf raw = { 0 };

	for (; i < loaded->records.n && raw.len < FRAME_BYTES; i++)
		record_put(&loaded->records.items[i], &raw);
	pack_add(buf_str(&raw), frames);
	buf_add_u32(index, (uint32_t)(frames->len - begin));
	buf_add_u32(index, (uint32_t)raw.len);
	text_put(first, index);
	buf_fini(&raw);
	return i;
}

void
chapter_pack(const struct chapter *segment, struct loaded *loaded,
    struct buf *ret_file)
{
	struct buf index = { 0 }, list = { 0 }, frames = { 0 };
	unsigned char digest[SHA256_SIZE];
	struct map_entry *e;
	uint32_t n = 0;

	qsort(loaded->records.items, loaded->records.n,
	    sizeof(*loaded->records.items), by_key);
	for (size_t i = 0; i < loaded->records.n; n++)
		i = put_frame(loaded, i, &list, &frames);
	buf_add_u64(&index, segment->records);
	buf_add_u32(&index, segment->kinds);
	put_record_id(&segment->first, &index);
	put_record_id(&segment->last, &index);
	buf_add_u32(&index, (uint32_t)segment->names.n);
	for (size_t i = 0; (e = map_next(&segment->names, &i)) != NULL;)
		text_put(e->key, &index);
	buf_add_u32(&index, n);
	buf_add_str(&index, buf_str(&list));
	sha256_bytes(index.data, index.len, digest);
	buf_add(ret_file, pack_magic, sizeof(pack_magic));
	buf_add_u32(ret_file, (uint32_t)index.len);
	buf_add(ret_file, digest, CHECKSUM_SIZE);
	buf_add_str(ret_file, buf_str(&index));
	buf_add_str(ret_file, buf_str(&frames));
	buf_fini(&index);
	buf_fini(&list);
	buf_fini(&frames);
}

/* Decompression */

static enum err
damaged(struct diag *diag)
{
	return err_set(diag, ERR_CORRUPT, "a history segment is damaged");
}

/* Verifies the file's header, and returns readers for its index and frames. */
static enum err
read_index(struct str file, struct piece *ret_index, struct piece *ret_frames,
    struct diag *diag)
{
	struct piece all = piece_of(file);
	struct str magic = piece_bytes(&all, sizeof(pack_magic)), sum, index;
	size_t size = piece_u32(&all);
	unsigned char digest[SHA256_SIZE];

	sum = piece_bytes(&all, CHECKSUM_SIZE);
	index = piece_bytes(&all, MIN(size, (size_t)INDEX_MAX));
	if (all.bad || memcmp(magic.p, pack_magic, sizeof(pack_magic)) != 0)
		return damaged(diag);
	sha256_bytes(index.p, index.len, digest);
	if (memcmp(sum.p, digest, CHECKSUM_SIZE) != 0)
		return damaged(diag);
	*ret_index = piece_of(index);
	*ret_frames = all;
	return OK;
}

/* Reads the summary at the start of the index. */
static enum err
read_summary(struct piece *index, struct chapter *ret, struct diag *diag)
{
	struct chapter segment = { .packed = true,
		.records = piece_u64(index) };
	uint32_t n;

	segment.kinds = piece_u32(index);
	segment.first = read_record_id(index);
	segment.last = read_record_id(index);
	n = piece_u32(index);
	for (uint32_t i = 0; i < n && !index->bad; i++)
		add_blob_ref(&segment, piece_text(index, SHA256_HEX_SIZE - 1));
	*ret = segment;
	if (!index->bad && segment.records != 0)
		return OK;
	chapter_fini(ret);
	return damaged(diag);
}

enum err
chapter_peek(struct str file, struct chapter *ret, struct diag *diag)
{
	struct piece index, frames;
	enum err e = read_index(file, &index, &frames, diag);

	return e == OK ? read_summary(&index, ret, diag) : e;
}

struct frame {
	struct str packed, first; /* data, and first key */
	size_t size;
};

static bool
read_frame(struct piece *index, struct piece *frames, struct frame *ret)
{
	size_t packed = piece_u32(index);

	ret->size = piece_u32(index);
	ret->first = piece_text(index, HISTORY_KEY_MAX);
	ret->packed = piece_bytes(frames, packed);
	return !index->bad && !frames->bad && ret->size <= FRAME_MAX;
}

/* Compares a key with the query's key range: negative if before, 0 if inside,
 * positive if after. */
static int
compare_to_range(struct str key, const struct history_query *query)
{
	struct str region = query->region;
	int order;

	if (query->key.len != 0)
		return str_cmp(key, query->key);
	if (region.len == 0)
		return 0;
	order = str_cmp(str_from(key.p, MIN(key.len, region.len)), region);
	if (order != 0 || key.len == region.len)
		return order != 0 ? order : -1;
	return (unsigned char)key.p[region.len] - '/';
}

/* Decompresses the frames that may match. A frame's key range ends at the next
 * frame's first key. */
static enum err
decompress_frames(struct piece *index, struct piece *frames,
    const struct history_query *query, struct buf *ret, struct diag *diag)
{
	uint32_t n = piece_u32(index);
	struct frame frame = { .size = 0 }, next = { .size = 0 };
	enum err e = OK;

	if (n > FRAMES_MAX || (n != 0 && !read_frame(index, frames, &frame)))
		return damaged(diag);
	for (uint32_t i = 0; e == OK && i < n; i++, frame = next) {
		bool last = i + 1 == n;

		if (!last && !read_frame(index, frames, &next))
			return damaged(diag);
		if (compare_to_range(frame.first, query) > 0 ||
		    (!last && compare_to_range(next.first, query) < 0))
			continue;
		if (ret->len + frame.size > CHAPTER_MAX)
			return damaged(diag);
		e = pack_undo(frame.packed, frame.size, ret, diag);
	}
	return e;
}

enum err
chapter_unpack(struct str file, const struct history_query *query,
    struct loaded *ret, struct diag *diag)
{
	struct piece index, frames;
	struct chapter segment;
	struct history_record record;
	struct str rest;
	enum err e = read_index(file, &index, &frames, diag);

	if (e == OK)
		e = read_summary(&index, &segment, diag);
	if (e != OK)
		return e;
	chapter_fini(&segment);
	e = decompress_frames(&index, &frames, query, &ret->bytes, diag);
	rest = buf_str(&ret->bytes);
	while (e == OK && rest.len != 0) {
		if (!record_take(&rest, &record))
			return damaged(diag);
		vec_push(&ret->records, record);
	}
	if (e == OK && ret->records.n != 0)
		qsort(ret->records.items, ret->records.n,
		    sizeof(*ret->records.items), by_number);
	return e;
}
