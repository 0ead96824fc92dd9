/* Iterator over the decision history, which loads one segment at a time. */
#include "storage/history/internal.h"

struct history_reader {
	struct history *history;
	struct history_query query; /* owns its strings */
	VEC(uint64_t)
	segments; /* candidate segments, in reading order */
	size_t next_segment;
	struct loaded_segment loaded;
	size_t n_read; /* records consumed from `loaded` */
};

/* Segment selection */

static bool
may_match(const struct history_segment *segment, const struct history_query *query)
{
	if (segment->last.time_ns < query->from_ns || segment->first.time_ns >= query->to_ns ||
	    (query->kinds != 0 && (segment->kinds & query->kinds) == 0))
		return false;
	return query->newest_first ? query->after == 0 || segment->first.number < query->after :
				     segment->last.number > query->after;
}

static struct str
copy_str(struct str text)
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
	reader->query.key = copy_str(query->key);
	reader->query.region = copy_str(query->region);
	if (query->to_ns == 0)
		reader->query.to_ns = INT64_MAX;
	MUST(pthread_mutex_lock(&history->lock) == 0);
	n = history->segments.n;
	for (size_t i = 0; i < n; i++) {
		const struct history_segment *segment =
		    history->segments.items[query->newest_first ? n - 1 - i : i];

		if (may_match(segment, &reader->query))
			vec_push(&reader->segments, segment->first.number);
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
	vec_fini(&reader->segments);
	loaded_fini(&reader->loaded);
	mem_free(reader);
}

/* Records */

/* Loads a segment. It may be compressed concurrently, so the compressed file is
 * tried again last. */
static void
load(struct history_reader *reader, uint64_t number)
{
	struct buf file = { 0 };
	struct diag diag = { 0 };

	loaded_fini(&reader->loaded);
	reader->n_read = 0;
	for (int i = 0; i < 3; i++) {
		char path[HISTORY_PATH_MAX];
		bool compressed = i != 1;

		history_path(reader->history, number, compressed, path);
		if (file_read(path, SEGMENT_BYTES_MAX, &file, &diag) != OK)
			continue;
		if (!compressed) {
			(void)segment_scan(buf_str(&file), &reader->loaded);
			break;
		}
		if (segment_decompress(buf_str(&file), &reader->query, &reader->loaded, &diag) !=
		    OK)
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
	if (query->newest_first ? query->after != 0 && record->number >= query->after :
				  record->number <= query->after)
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

			*ret = reader->loaded.records
				   .items[reader->query.newest_first ? n - 1 - i : i];
			if (matches(&reader->query, ret))
				return true;
		}
		if (reader->next_segment == reader->segments.n)
			return false;
		load(reader, reader->segments.items[reader->next_segment++]);
	}
}
