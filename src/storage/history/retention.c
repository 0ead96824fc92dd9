/* What a worker does from time to time: chapters are packed, and make room. */
#include <stdio.h>
#include <unistd.h>

#include "storage/history/internal.h"

/* -- packing ---------------------------------------------------------------------- */

/* The oldest chapter that is written to no more, and not packed yet; 0 = none. */
static uint64_t
find_written(struct history *history)
{
	uint64_t number = 0;

	MUST(pthread_mutex_lock(&history->lock) == 0);
	for (size_t i = 0; number == 0 && i + 1 < history->chapters.n; i++)
		if (!history->chapters.items[i]->packed)
			number = history->chapters.items[i]->first.number;
	MUST(pthread_mutex_unlock(&history->lock) == 0);
	return number;
}

static enum err
pack_chapter(struct history *history, uint64_t number, struct diag *diag)
{
	struct loaded loaded = { 0 };
	struct chapter all = { 0 };
	char path[HISTORY_PATH_MAX], packed[HISTORY_PATH_MAX];
	struct buf file = { 0 };
	enum err e;

	history_path(history, number, false, path);
	history_path(history, number, true, packed);
	e = file_read(path, CHAPTER_MAX, &loaded.bytes, diag);
	if (e == OK) {
		IGNORE_RESULT(chapter_scan(buf_str(&loaded.bytes), &loaded));
		for (size_t i = 0; i < loaded.records.n; i++)
			chapter_note(&all, &loaded.records.items[i]);
		chapter_pack(&all, &loaded, &file);
		e = file_write_atomic(packed, file.data, file.len, diag);
	}
	MUST(pthread_mutex_lock(&history->lock) == 0);
	for (size_t i = 0; e == OK && i < history->chapters.n; i++) {
		struct chapter *chapter = history->chapters.items[i];

		if (chapter->first.number != number)
			continue;
		chapter->packed = true;
		chapter->bytes = file.len;
	}
	MUST(pthread_mutex_unlock(&history->lock) == 0);
	if (e == OK)
		IGNORE_RESULT(unlink(path));
	chapter_fini(&all);
	loaded_fini(&loaded);
	buf_fini(&file);
	return e;
}

/* -- room -------------------------------------------------------------------------- */

static void
drop_oldest(struct history *history)
{
	struct chapter *chapter = history->chapters.items[0];
	char path[HISTORY_PATH_MAX];

	history_path(history, chapter->first.number, chapter->packed, path);
	IGNORE_RESULT(unlink(path));
	chapter_fini(chapter);
	mem_free(chapter);
	history->chapters.n--;
	memmove(history->chapters.items, history->chapters.items + 1,
	    history->chapters.n * sizeof(*history->chapters.items));
}

/* The newest chapter that names it, from 1; 0 = none does. */
static size_t
named_by(const struct history *history, struct str digest)
{
	size_t i = history->chapters.n;

	while (i > 0 &&
	    !map_has(&history->chapters.items[i - 1]->names, digest))
		i--;
	return i;
}

static void
drop_named(struct history *history, struct named *named)
{
	char path[HISTORY_PATH_MAX];

	history_named_path(history, named->digest, path);
	if (named->bytes != 0)
		IGNORE_RESULT(unlink(path));
	named->bytes = 0;
}

/* What no record names goes, and where all of it is too much, what was named longest
 * ago. */
static uint64_t
sweep_named(struct history *history, uint64_t max_bytes)
{
	struct map_entry *e;
	uint64_t bytes = 0;

	for (size_t i = 0; (e = map_next(&history->named, &i)) != NULL;) {
		struct named *named = e->data;
		bool fresh = named->fresh;

		named->fresh = false;
		if (named_by(history, e->key) == 0) {
			if (fresh)
				continue;
			drop_named(history, named);
			IGNORE_RESULT(map_delete(&history->named, e->key));
			mem_free(named);
			continue;
		}
		bytes += named->bytes;
	}
	while (bytes > max_bytes) {
		struct named *oldest = NULL;
		size_t least = 0;

		for (size_t i = 0;
		     (e = map_next(&history->named, &i)) != NULL;) {
			struct named *named = e->data;
			size_t by = named->bytes == 0 ?
			    0 :
			    named_by(history, e->key);

			if (by == 0 || (oldest != NULL && by >= least))
				continue;
			oldest = named;
			least = by;
		}
		if (oldest == NULL)
			break;
		bytes -= oldest->bytes;
		drop_named(history, oldest);
	}
	return bytes;
}

static void
make_room(struct history *history, int64_t now_ns)
{
	uint64_t max = history->options.max_bytes, bytes;

	MUST(pthread_mutex_lock(&history->lock) == 0);
	bytes = sweep_named(history, max / 2);
	for (size_t i = 0; i < history->chapters.n; i++)
		bytes += history->chapters.items[i]->bytes;
	while (history->chapters.n > 1 &&
	    (bytes > max ||
		history->chapters.items[0]->last.time_ns <
		    now_ns - history->options.keep_ns)) {
		bytes -= history->chapters.items[0]->bytes;
		drop_oldest(history);
	}
	MUST(pthread_mutex_unlock(&history->lock) == 0);
}

enum err
history_work(struct history *history, int64_t now_ns, struct diag *diag)
{
	uint64_t number;
	enum err e = OK;

	while (e == OK && (number = find_written(history)) != 0)
		e = pack_chapter(history, number, diag);
	make_room(history, now_ns);
	return e;
}
