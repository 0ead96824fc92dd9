/* Chapters: some megabytes of records in one file.
 *
 * As it is written it has batches (record.c), in their order. A packed one has them by
 * object, for those of one are like each other, and who asks for one need not read all:
 *
 *	"RGHP" | bytes of the index (4) | the first of their SHA-256 (8) | index | frames
 *	index	records (8) | kinds (4) | marks of the first and the last record | names | frames
 *	mark	number, timeline, revision, time (8 each) | place (4)
 *	names	how many (4) | texts
 *	frames	how many (4) | of each: packed bytes (4), bytes (4), its first key */
#include <stdlib.h>

#include "storage/history/internal.h"

enum {
	SUM = 8,
	INDEX_MAX = 4 << 20,
	FRAMES_MAX = 4096,
	/* One begins as long as the last one has less than FRAME_BYTES. */
	FRAME_MAX = FRAME_BYTES + HISTORY_BODY_MAX + 2 * HISTORY_KEY_MAX,
};
static const char pack_magic[4] = { 'R', 'G', 'H', 'P' };

void
loaded_fini(struct loaded *loaded)
{
	buf_fini(&loaded->bytes);
	vec_fini(&loaded->records);
}

/* -- what a chapter counts ------------------------------------------------------ */

static struct history_record
mark_of(const struct history_record *record)
{
	return (struct history_record){ .number = record->number,
		.timeline = record->timeline,
		.revision = record->revision,
		.place = record->place,
		.time_ns = record->time_ns };
}

static void
name_add(struct chapter *chapter, struct str name)
{
	if (name.len == 0 || chapter->names.n >= CHAPTER_NAMES_MAX ||
	    map_has(&chapter->names, name))
		return;
	name = str_from(mem_memdup0(name.p, name.len), name.len);
	IGNORE_RESULT(map_put(&chapter->names, name, chapter));
}

void
chapter_note(struct chapter *chapter, const struct history_record *record)
{
	if (chapter->records++ == 0)
		chapter->first = mark_of(record);
	chapter->last = mark_of(record);
	chapter->kinds |= 1u << record->kind;
	for (size_t i = 0; i < HISTORY_NAMES; i++)
		name_add(chapter, record->names[i]);
}

void
chapter_join(struct chapter *chapter, struct chapter *more)
{
	struct map_entry *e;

	if (more->records == 0)
		return;
	if (chapter->records == 0)
		chapter->first = more->first;
	chapter->last = more->last;
	chapter->records += more->records;
	chapter->kinds |= more->kinds;
	for (size_t i = 0; (e = map_next(&more->names, &i)) != NULL;)
		name_add(chapter, e->key);
	chapter_fini(more);
}

void
chapter_fini(struct chapter *chapter)
{
	struct map_entry *e;

	for (size_t i = 0; (e = map_next(&chapter->names, &i)) != NULL;)
		mem_free((char *)(uintptr_t)e->key.p);
	map_fini(&chapter->names);
	*chapter = (struct chapter){ .bytes = 0 };
}

/* -- as it is written ------------------------------------------------------------ */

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

/* -- packed ------------------------------------------------------------------------ */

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
put_mark(const struct history_record *mark, struct buf *out)
{
	buf_add_u64(out, mark->number);
	buf_add_u64(out, mark->timeline);
	buf_add_u64(out, mark->revision);
	buf_add_u64(out, (uint64_t)mark->time_ns);
	buf_add_u32(out, mark->place);
}

static struct history_record
take_mark(struct piece *piece)
{
	struct history_record mark = { .number = piece_u64(piece) };

	mark.timeline = piece_u64(piece);
	mark.revision = piece_u64(piece);
	mark.time_ns = (int64_t)piece_u64(piece);
	mark.place = piece_u32(piece);
	return mark;
}

/* Packs the records from `i` on that go into one frame, and returns where the next one
 * begins. */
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
chapter_pack(const struct chapter *chapter, struct loaded *loaded,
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
	buf_add_u64(&index, chapter->records);
	buf_add_u32(&index, chapter->kinds);
	put_mark(&chapter->first, &index);
	put_mark(&chapter->last, &index);
	buf_add_u32(&index, (uint32_t)chapter->names.n);
	for (size_t i = 0; (e = map_next(&chapter->names, &i)) != NULL;)
		text_put(e->key, &index);
	buf_add_u32(&index, n);
	buf_add_str(&index, buf_str(&list));
	sha256_bytes(index.data, index.len, digest);
	buf_add(ret_file, pack_magic, sizeof(pack_magic));
	buf_add_u32(ret_file, (uint32_t)index.len);
	buf_add(ret_file, digest, SUM);
	buf_add_str(ret_file, buf_str(&index));
	buf_add_str(ret_file, buf_str(&frames));
	buf_fini(&index);
	buf_fini(&list);
	buf_fini(&frames);
}

/* -- and back ------------------------------------------------------------------------ */

static enum err
damaged(struct diag *diag)
{
	return err_set(diag, ERR_CORRUPT, "a chapter of history is damaged");
}

/* The index, and where the frames begin. */
static enum err
take_index(struct str file, struct piece *ret_index, struct piece *ret_frames,
    struct diag *diag)
{
	struct piece all = piece_of(file);
	struct str magic = piece_bytes(&all, sizeof(pack_magic)), sum, index;
	size_t size = piece_u32(&all);
	unsigned char digest[SHA256_SIZE];

	sum = piece_bytes(&all, SUM);
	index = piece_bytes(&all, MIN(size, (size_t)INDEX_MAX));
	if (all.bad || memcmp(magic.p, pack_magic, sizeof(pack_magic)) != 0)
		return damaged(diag);
	sha256_bytes(index.p, index.len, digest);
	if (memcmp(sum.p, digest, SUM) != 0)
		return damaged(diag);
	*ret_index = piece_of(index);
	*ret_frames = all;
	return OK;
}

/* What the index begins with. */
static enum err
take_chapter(struct piece *index, struct chapter *ret, struct diag *diag)
{
	struct chapter chapter = { .packed = true,
		.records = piece_u64(index) };
	uint32_t n;

	chapter.kinds = piece_u32(index);
	chapter.first = take_mark(index);
	chapter.last = take_mark(index);
	n = piece_u32(index);
	for (uint32_t i = 0; i < n && !index->bad; i++)
		name_add(&chapter, piece_text(index, SHA256_HEX_SIZE - 1));
	*ret = chapter;
	if (!index->bad && chapter.records != 0)
		return OK;
	chapter_fini(ret);
	return damaged(diag);
}

enum err
chapter_peek(struct str file, struct chapter *ret, struct diag *diag)
{
	struct piece index, frames;
	enum err e = take_index(file, &index, &frames, diag);

	return e == OK ? take_chapter(&index, ret, diag) : e;
}

struct frame {
	struct str packed, first; /* key */
	size_t size;
};

static bool
take_frame(struct piece *index, struct piece *frames, struct frame *ret)
{
	size_t packed = piece_u32(index);

	ret->size = piece_u32(index);
	ret->first = piece_text(index, HISTORY_KEY_MAX);
	ret->packed = piece_bytes(frames, packed);
	return !index->bad && !frames->bad && ret->size <= FRAME_MAX;
}

/* Where the key is: before those that are asked for (< 0), among them, or behind. */
static int
where_is(struct str key, const struct history_query *query)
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

/* Unpacks the frames that may have what is asked for: each ends where the next one
 * begins. */
static enum err
unpack_frames(struct piece *index, struct piece *frames,
    const struct history_query *query, struct buf *ret, struct diag *diag)
{
	uint32_t n = piece_u32(index);
	struct frame frame = { .size = 0 }, next = { .size = 0 };
	enum err e = OK;

	if (n > FRAMES_MAX || (n != 0 && !take_frame(index, frames, &frame)))
		return damaged(diag);
	for (uint32_t i = 0; e == OK && i < n; i++, frame = next) {
		bool last = i + 1 == n;

		if (!last && !take_frame(index, frames, &next))
			return damaged(diag);
		if (where_is(frame.first, query) > 0 ||
		    (!last && where_is(next.first, query) < 0))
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
	struct chapter chapter;
	struct history_record record;
	struct str rest;
	enum err e = take_index(file, &index, &frames, diag);

	if (e == OK)
		e = take_chapter(&index, &chapter, diag);
	if (e != OK)
		return e;
	chapter_fini(&chapter);
	e = unpack_frames(&index, &frames, query, &ret->bytes, diag);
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
