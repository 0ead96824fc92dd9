/* File format of history segments.
 *
 * A log segment is a sequence of batches (record.c). A compressed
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
loaded_fini(struct loaded_segment *loaded)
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
		.position = record->position,
		.time_ns = record->time_ns };
}

static void
add_reference(struct history_segment *segment, struct str name, bool is_unread_list)
{
	if (name.len == 0 || segment->blobs.n >= SEGMENT_BLOBS_MAX ||
	    map_has(&segment->blobs, name))
		return;
	name = str_from(mem_memdup0(name.p, name.len), name.len);
	(void)map_put(&segment->blobs, name, segment);
	if (is_unread_list)
		(void)map_put(&segment->unread_lists, name, segment);
}

static void
add_references(struct history_segment *segment, struct str digests, bool are_lists)
{
	for (size_t at = 0; at + DIGEST_BYTES <= digests.len; at += DIGEST_BYTES)
		add_reference(segment, str_from(digests.p + at, DIGEST_BYTES), are_lists);
}

void
segment_add_blob(struct history_segment *segment, struct str digest)
{
	add_reference(segment, digest, false);
}

void
segment_add_record(struct history_segment *segment, const struct history_record *record)
{
	if (segment->records++ == 0)
		segment->first = record_id(record);
	segment->last = record_id(record);
	segment->kinds |= 1u << record->kind;
	add_references(segment, record->bundles, false);
	add_references(segment, record->document_lists, true);
}

void
segment_merge(struct history_segment *segment, struct history_segment *more)
{
	struct map_entry *e;

	if (more->records == 0)
		return;
	if (segment->records == 0)
		segment->first = more->first;
	segment->last = more->last;
	segment->records += more->records;
	segment->kinds |= more->kinds;
	for (size_t i = 0; (e = map_next(&more->blobs, &i)) != NULL;)
		add_reference(segment, e->key, map_has(&more->unread_lists, e->key));
	segment_fini(more);
}

void
segment_fini(struct history_segment *segment)
{
	struct map_entry *e;

	for (size_t i = 0; (e = map_next(&segment->blobs, &i)) != NULL;)
		mem_free((char *)(uintptr_t)e->key.p);
	map_fini(&segment->blobs);
	map_fini(&segment->unread_lists);
	*segment = (struct history_segment){ .bytes = 0 };
}

/* Log segments */

size_t
segment_scan(struct str file, struct loaded_segment *ret)
{
	struct str rest = file, records;
	struct history_record record;

	while (history_batch_decode(&rest, &ret->bytes))
		continue;
	records = buf_str(&ret->bytes);
	while (history_record_decode(&records, &record))
		vec_push(&ret->records, record);
	return file.len - rest.len;
}

/* Compression */

static int
by_key(const void *a, const void *b)
{
	const struct history_record *x = a, *y = b;
	int order = str_cmp(x->key, y->key);

	return order != 0 ? order : (x->number > y->number) - (x->number < y->number);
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
	buf_add_u32(out, id->position);
}

static struct history_record
read_record_id(struct history_decoder *reader)
{
	struct history_record id = { .number = decoder_u64(reader) };

	id.timeline = decoder_u64(reader);
	id.revision = decoder_u64(reader);
	id.time_ns = (int64_t)decoder_u64(reader);
	id.position = decoder_u32(reader);
	return id;
}

/* Compresses one frame of records starting at `i`, and returns the index of the
 * next record. */
static size_t
put_frame(const struct loaded_segment *loaded, size_t i, struct buf *index, struct buf *frames)
{
	struct str first = loaded->records.items[i].key;
	size_t begin = frames->len;
	struct buf raw = { 0 };

	for (; i < loaded->records.n && raw.len < FRAME_BYTES; i++)
		record_put(&loaded->records.items[i], &raw);
	history_compress(buf_str(&raw), frames);
	buf_add_u32(index, (uint32_t)(frames->len - begin));
	buf_add_u32(index, (uint32_t)raw.len);
	text_put(first, index);
	buf_fini(&raw);
	return i;
}

void
segment_compress(const struct history_segment *segment, struct loaded_segment *loaded,
    struct buf *ret_file)
{
	struct buf index = { 0 }, list = { 0 }, frames = { 0 };
	unsigned char digest[SHA256_SIZE];
	struct map_entry *e;
	uint32_t n = 0;

	qsort(loaded->records.items, loaded->records.n, sizeof(*loaded->records.items), by_key);
	for (size_t i = 0; i < loaded->records.n; n++)
		i = put_frame(loaded, i, &list, &frames);
	buf_add_u64(&index, segment->records);
	buf_add_u32(&index, segment->kinds);
	put_record_id(&segment->first, &index);
	put_record_id(&segment->last, &index);
	buf_add_u32(&index, (uint32_t)segment->blobs.n);
	for (size_t i = 0; (e = map_next(&segment->blobs, &i)) != NULL;)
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
read_index(struct str file, struct history_decoder *ret_index, struct history_decoder *ret_frames,
    struct diag *diag)
{
	struct history_decoder all = decoder_from_bytes(file);
	struct str magic = decoder_bytes(&all, sizeof(pack_magic)), sum, index;
	size_t size = decoder_u32(&all);
	unsigned char digest[SHA256_SIZE];

	sum = decoder_bytes(&all, CHECKSUM_SIZE);
	index = decoder_bytes(&all, MIN(size, (size_t)INDEX_MAX));
	if (all.bad || memcmp(magic.p, pack_magic, sizeof(pack_magic)) != 0)
		return damaged(diag);
	sha256_bytes(index.p, index.len, digest);
	if (memcmp(sum.p, digest, CHECKSUM_SIZE) != 0)
		return damaged(diag);
	*ret_index = decoder_from_bytes(index);
	*ret_frames = all;
	return OK;
}

/* Reads the summary at the start of the index. */
static enum err
read_summary(struct history_decoder *index, struct history_segment *ret, struct diag *diag)
{
	struct history_segment segment = { .compressed = true, .records = decoder_u64(index) };
	uint32_t n;

	segment.kinds = decoder_u32(index);
	segment.first = read_record_id(index);
	segment.last = read_record_id(index);
	n = decoder_u32(index);
	for (uint32_t i = 0; i < n && !index->bad; i++)
		segment_add_blob(&segment, decoder_string(index, DIGEST_BYTES));
	*ret = segment;
	if (!index->bad && segment.records != 0)
		return OK;
	segment_fini(ret);
	return damaged(diag);
}

enum err
segment_read_summary(struct str file, struct history_segment *ret, struct diag *diag)
{
	struct history_decoder index, frames;
	enum err e = read_index(file, &index, &frames, diag);

	return e == OK ? read_summary(&index, ret, diag) : e;
}

struct frame {
	struct str packed, first; /* data, and first key */
	size_t size;
};

static bool
read_frame(struct history_decoder *index, struct history_decoder *frames, struct frame *ret)
{
	size_t packed = decoder_u32(index);

	ret->size = decoder_u32(index);
	ret->first = decoder_string(index, HISTORY_KEY_MAX);
	ret->packed = decoder_bytes(frames, packed);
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
decompress_frames(struct history_decoder *index, struct history_decoder *frames,
    const struct history_query *query, struct buf *ret, struct diag *diag)
{
	uint32_t n = decoder_u32(index);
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
		if (ret->len + frame.size > SEGMENT_BYTES_MAX)
			return damaged(diag);
		e = history_decompress(frame.packed, frame.size, ret, diag);
	}
	return e;
}

enum err
segment_decompress(struct str file, const struct history_query *query, struct loaded_segment *ret,
    struct diag *diag)
{
	struct history_decoder index, frames;
	struct history_segment segment;
	struct history_record record;
	struct str rest;
	enum err e = read_index(file, &index, &frames, diag);

	if (e == OK)
		e = read_summary(&index, &segment, diag);
	if (e != OK)
		return e;
	segment_fini(&segment);
	e = decompress_frames(&index, &frames, query, &ret->bytes, diag);
	rest = buf_str(&ret->bytes);
	while (e == OK && rest.len != 0) {
		if (!history_record_decode(&rest, &record))
			return damaged(diag);
		vec_push(&ret->records, record);
	}
	if (e == OK && ret->records.n != 0)
		qsort(ret->records.items, ret->records.n, sizeof(*ret->records.items), by_number);
	return e;
}
