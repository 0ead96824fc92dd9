/* Reading in order, a chapter at a time. */
#include "storage/history/internal.h"

struct history_reader {
	struct history *history;
	struct history_query query; /* its texts are its own */
	VEC(uint64_t)
	chapters; /* that may have something, in the order of reading */
	size_t next_chapter;
	struct loaded loaded;
	size_t n_read; /* of the records in memory */
};

/* -- which chapters ---------------------------------------------------------------- */

static bool
is_wanted(const struct chapter *chapter, const struct history_query *query)
{
	if (chapter->last.time_ns < query->from_ns ||
	    chapter->first.time_ns >= query->to_ns ||
	    (query->kinds != 0 && (chapter->kinds & query->kinds) == 0) ||
	    (query->named.len != 0 && !map_has(&chapter->names, query->named)))
		return false;
	return query->newest_first ?
	    query->after == 0 || chapter->first.number < query->after :
	    chapter->last.number > query->after;
}

static struct str
own_copy(struct str text)
{
	return str_from(mem_memdup0(text.p, text.len), text.len);
}

struct history_reader *
history_read(struct history *history, const struct history_query *query)
{
	struct history_reader *reader = mem_zalloc(sizeof(*reader));
	size_t n;

	reader->history = history;
	reader->query = *query;
	reader->query.key = own_copy(query->key);
	reader->query.region = own_copy(query->region);
	reader->query.named = own_copy(query->named);
	if (query->to_ns == 0)
		reader->query.to_ns = INT64_MAX;
	MUST(pthread_mutex_lock(&history->lock) == 0);
	n = history->chapters.n;
	for (size_t i = 0; i < n; i++) {
		const struct chapter *chapter =
		    history->chapters
			.items[query->newest_first ? n - 1 - i : i];

		if (is_wanted(chapter, &reader->query))
			vec_push(&reader->chapters, chapter->first.number);
	}
	MUST(pthread_mutex_unlock(&history->lock) == 0);
	return reader;
}

void
history_reader_free(struct history_reader *reader)
{
	if (reader == NULL)
		return;
	mem_free((char *)(uintptr_t)reader->query.key.p);
	mem_free((char *)(uintptr_t)reader->query.region.p);
	mem_free((char *)(uintptr_t)reader->query.named.p);
	vec_fini(&reader->chapters);
	loaded_fini(&reader->loaded);
	mem_free(reader);
}

/* -- records ------------------------------------------------------------------------- */

/* It may be packed while we look for it: then the packed one is there. */
static void
load(struct history_reader *reader, uint64_t number)
{
	struct buf file = { 0 };
	struct diag diag = { 0 };

	loaded_fini(&reader->loaded);
	reader->n_read = 0;
	for (int i = 0; i < 3; i++) {
		char path[HISTORY_PATH_MAX];
		bool packed = i != 1;

		history_path(reader->history, number, packed, path);
		if (file_read(path, CHAPTER_MAX, &file, &diag) != OK)
			continue;
		if (!packed) {
			reader->loaded.bytes = file;
			IGNORE_RESULT(chapter_scan(buf_str(&file), &reader->loaded));
			return;
		}
		if (chapter_unpack(buf_str(&file), &reader->query,
			&reader->loaded, &diag) != OK)
			loaded_fini(&reader->loaded);
		break;
	}
	buf_fini(&file);
}

static bool
matches(const struct history_query *query, const struct history_record *record)
{
	struct str region = query->region;

	if (record->time_ns < query->from_ns || record->time_ns >= query->to_ns ||
	    (query->kinds != 0 && (query->kinds >> record->kind & 1) == 0))
		return false;
	if (query->newest_first ?
		query->after != 0 && record->number >= query->after :
		record->number <= query->after)
		return false;
	if (query->named.len != 0 && !str_eq(record->names[0], query->named) &&
	    !str_eq(record->names[1], query->named))
		return false;
	if (query->key.len != 0)
		return str_eq(record->key, query->key);
	return region.len == 0 || str_is_below(record->key, region);
}

bool
history_next(struct history_reader *reader, struct history_record *ret)
{
	for (;;) {
		size_t n = reader->loaded.records.n;

		while (reader->n_read < n) {
			size_t i = reader->n_read++;

			*ret = reader->loaded.records.items
				   [reader->query.newest_first ? n - 1 - i : i];
			if (matches(&reader->query, ret))
				return true;
		}
		if (reader->next_chapter == reader->chapters.n)
			return false;
		load(reader, reader->chapters.items[reader->next_chapter++]);
	}
}
