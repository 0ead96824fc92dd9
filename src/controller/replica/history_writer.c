/* Writes each applied decision, with its inputs, to this member's history,
 * which is retained for HISTORY_KEEP_DAYS.
 *
 * Records are written before the state is committed (write-ahead), so none is
 * missing after a crash, and entries replayed from the Raft log are
 * deduplicated. After a snapshot install, the decisions in the snapshot are
 * copied, and a gap record marks that others may be missing. A write failure
 * loses records and is logged; it never blocks the state machine. */
#include "controller/replica/history_writer.h"

#include <limits.h>
#include <math.h>
#include <pthread.h>
#include <stdio.h>

#include "base/jws.h"
#include "storage/state/args.h"

enum {
	DAY_S = 24 * 3600,
	POLL_MS = 1000,
	MAINTENANCE_S = 30, /* compaction interval, and retry delay after an error */
	ROLLUP_KEEP_DAYS = 31,
	CATCH_UP_PAGE_ROWS = 1000,
	CATCH_UP_PAGE_BYTES = 1 << 20,
	BLOBS_PER_RUN = 64,
	CACHE_TTL_S = 60, /* by then a tick's decisions have been applied */
	CACHE_BYTES_MAX = HISTORY_BLOB_MAX, /* bytes in the document cache */
};

/* The documents that a tick used, as JSON. */
struct cached_documents {
	char digest[SHA256_HEX_SIZE];
	struct buf json;
	int64_t until_ns; /* monotonic */
};

struct history_writer {
	const struct runtime *rt;
	struct state *state;
	struct history *history;
	/* Separate, so that decisions neither evict rollups nor slow down a report. */
	struct history *rollups;
	struct net_timer *timer;
	struct history_counts counts; /* as of the last maintenance job */
	bool busy; /* a maintenance job is running */
	/* Monotonic times of the next compaction and the next blob search. They
	 * belong to the maintenance job. */
	int64_t due_ns, blobs_due_ns;
	pthread_mutex_t lock; /* protects the next two fields */
	VEC(struct cached_documents) cache; /* oldest first */
	size_t cache_bytes;
	/* The remaining fields belong to the store thread. */
	bool added; /* records are buffered */
	bool failure_logged; /* a write failure has been logged */
	struct history_record last_before; /* the last record before a catch-up */
	struct arena *arena;
};

/* Appending, on the store thread */

static void
add_decision(struct history_writer *writer, struct arena *arena,
    const struct row_history_entry_values *values, struct history_record *record)
{
	struct row_decision decision;
	struct buf body = { 0 };

	row_decision_read(values->decision, &decision);
	value_to_msgpack(row_write(&row_history_entry_table, arena, values), &body);
	record->kind = HISTORY_DECISION;
	record->key = decision.key;
	record->blobs[0] = decision.sha256;
	record->blobs[1] = decision.external;
	record->body = buf_str(&body);
	history_add(writer->history, record);
	writer->added = true;
	buf_fini(&body);
}

static void
add_checkpoint(struct history_writer *writer, struct arena *arena, struct value row,
    struct history_record *record)
{
	struct row_checkpoint checkpoint;
	struct buf body = { 0 };

	row_checkpoint_read(row, &checkpoint);
	value_to_msgpack(row, &body);
	record->kind = HISTORY_CHECKPOINT;
	record->key = str_from_c(arena_printf(arena, STR_FMT "/*", STR_ARG(checkpoint.region)));
	record->blobs[1] = checkpoint.external;
	record->body = buf_str(&body);
	history_add(writer->history, record);
	writer->added = true;
	buf_fini(&body);
}

static void
add_rollups(struct history_writer *writer, const struct state_results *results)
{
	struct buf body = { 0 };

	for (uint32_t i = 0; i < results->rollups.len; i++) {
		struct value key = value_get(results->rollups.items[i], value_int(0));
		struct value text = value_get(results->rollups.items[i], value_int(1));

		buf_clear(&body);
		if (key.tag != VALUE_STRING || text.tag != VALUE_STRING ||
		    jws_decode(value_str(text), &body) != OK)
			continue;
		history_add(writer->rollups,
		    &(struct history_record){ .kind = HISTORY_ROLLUP,
			.timeline = results->timeline,
			.revision = results->revision,
			.position = i,
			.time_ns = results->time,
			.key = value_str(key),
			.body = buf_str(&body) });
		writer->added = true;
	}
	buf_fini(&body);
}

void
history_writer_add(struct history_writer *writer, const struct state_results *results)
{
	if (writer == NULL || results->skipped)
		return;
	add_rollups(writer, results);
	for (size_t i = 0; i < results->n_decided; i++) {
		const struct state_decision *decided = &results->decided[i];

		add_decision(writer, results->arena,
		    &(struct row_history_entry_values){ .decision = decided->decision,
			.object_before = decided->object_before,
			.recorded_inputs = decided->recorded_inputs },
		    &(struct history_record){ .timeline = results->timeline,
			.revision = results->revision,
			.position = decided->position,
			.time_ns = results->time });
	}
	/* Checkpoints follow the decisions, because positions must increase. */
	for (uint32_t i = 0; i < results->checkpoints.len; i++)
		add_checkpoint(writer, results->arena, results->checkpoints.items[i],
		    &(struct history_record){ .timeline = results->timeline,
			.revision = results->revision,
			.position = (uint32_t)results->n_decided + i,
			.time_ns = results->time });
}

void
history_writer_flush(struct history_writer *writer)
{
	struct diag diag = { 0 };
	enum err e;

	if (writer == NULL || !writer->added)
		return;
	writer->added = false;
	e = history_write(writer->history, &diag);
	if (history_write(writer->rollups, &diag) != OK)
		e = ERR_IO;
	if ((e != OK) == writer->failure_logged)
		return;
	writer->failure_logged = e != OK;
	if (e != OK)
		log_warn("cannot write history, decisions are lost: error=%s", diag.text);
	else
		log_info("history writes have recovered");
}

/* Marks that decisions may be missing before `first`. */
static void
add_gap(struct history_writer *writer, const struct row_decision *first, uint64_t timeline)
{
	struct buf body = { 0 };

	value_to_msgpack(value_object_from(NULL, 0), &body);
	history_add(writer->history,
	    &(struct history_record){ .kind = HISTORY_GAP,
		.timeline = timeline,
		.revision = first->revision - 1,
		.time_ns = first->time - 1,
		.key = STR("*"),
		.body = buf_str(&body) });
	buf_fini(&body);
}

static void
add_rows(struct history_writer *writer, struct arena *arena, struct value rows, uint64_t timeline,
    struct history_record *last)
{
	for (uint32_t i = 0; i < rows.len; i++) {
		struct row_decision row;

		row_decision_read(rows.items[i], &row);
		if (last->number == 0 && writer->last_before.number != 0)
			add_gap(writer, &row, timeline);
		last->number = 1;
		last->position = row.revision == last->revision ? last->position + 1 : 0;
		last->revision = row.revision;
		add_decision(writer, arena,
		    &(struct row_history_entry_values){ .decision = rows.items[i] },
		    &(struct history_record){ .timeline = timeline,
			.revision = row.revision,
			.position = last->position,
			.time_ns = row.time });
	}
}

void
history_writer_catch_up(struct history_writer *writer)
{
	struct state_decision_query query = {
		.oldest_first = true, .limit = CATCH_UP_PAGE_ROWS, .bytes = CATCH_UP_PAGE_BYTES
	};
	struct history_record last = { .number = 0 };
	struct state_page page = { .next = STR("") };
	struct state_view *view;
	struct state_status status;
	struct diag diag = { 0 };
	enum err e;

	if (writer == NULL)
		return;
	writer->last_before = history_last(writer->history);
	e = state_view_open(writer->state, &view, &diag);
	if (e != OK)
		return;
	e = state_status(view, &status, &diag);
	if (e == OK && writer->last_before.timeline == status.timeline)
		query.after = writer->last_before.revision;
	do {
		struct arena *arena = arena_new();

		if (e == OK)
			e = state_decisions_page(view, &query, arena, &page, &diag);
		if (e == OK)
			add_rows(writer, arena, page.rows, status.timeline, &last);
		query.cursor = str_from(arena_strndup(writer->arena, page.next.p, page.next.len),
		    page.next.len);
		arena_free(arena);
	} while (e == OK && query.cursor.len != 0);
	state_view_close(view);
	arena_reset(writer->arena);
	history_writer_flush(writer);
}

void
history_writer_skip_rollups(struct history_writer *writer)
{
	struct state_status status;
	struct state_view *view;
	struct diag diag = { 0 };

	if (writer == NULL || history_last(writer->rollups).number == 0 ||
	    state_view_open(writer->state, &view, &diag) != OK)
		return;
	if (state_status(view, &status, &diag) == OK)
		history_add(writer->rollups,
		    &(struct history_record){ .kind = HISTORY_GAP,
			.timeline = status.timeline,
			.revision = status.revision,
			.time_ns = status.time,
			.key = STR("*"),
			.body = STR("") });
	state_view_close(view);
	writer->added = true;
	history_writer_flush(writer);
}

/* Referenced blobs, on a worker */

/* Evicts old and excess cache entries. The caller holds the lock. */
static void
cache_expire(struct history_writer *writer)
{
	struct cached_documents *entries = writer->cache.items;
	size_t n = 0;

	for (; n < writer->cache.n &&
	     (writer->cache_bytes > CACHE_BYTES_MAX || entries[n].until_ns < clock_mono_ns());
	     n++) {
		writer->cache_bytes -= entries[n].json.len;
		buf_fini(&entries[n].json);
	}
	writer->cache.n -= n;
	if (n != 0)
		memmove(entries, entries + n, writer->cache.n * sizeof(*entries));
}

void
history_writer_cache_documents(struct history_writer *writer, const char *digest,
    struct value documents)
{
	struct cached_documents entry = { .until_ns = clock_mono_ns() + CACHE_TTL_S * NS_PER_S };

	IGNORE_RESULT(snprintf(entry.digest, sizeof(entry.digest), "%s", digest));
	value_to_json(documents, JSON_COMPACT, &entry.json);
	MUST(pthread_mutex_lock(&writer->lock) == 0);
	vec_push(&writer->cache, entry);
	writer->cache_bytes += entry.json.len;
	cache_expire(writer);
	MUST(pthread_mutex_unlock(&writer->lock) == 0);
}

static bool
cache_find(struct history_writer *writer, const char *digest, struct buf *ret)
{
	bool found = false;

	MUST(pthread_mutex_lock(&writer->lock) == 0);
	for (size_t i = 0; !found && i < writer->cache.n; i++) {
		found = strcmp(writer->cache.items[i].digest, digest) == 0;
		if (found)
			buf_add_str(ret, buf_str(&writer->cache.items[i].json));
	}
	MUST(pthread_mutex_unlock(&writer->lock) == 0);
	return found;
}

void
history_writer_store_documents(struct history_writer *writer, const char *digest)
{
	struct buf json = { 0 };
	struct diag diag = { 0 };

	/* A failure is retried and logged once a record refers to the documents. */
	if (!history_has_blob(writer->history, digest) && cache_find(writer, digest, &json))
		IGNORE_RESULT(history_put_blob(writer->history, digest, buf_str(&json), &diag));
	buf_fini(&json);
}

/* Appends the documents of any region that has this digest. */
static enum err
find_documents(struct state_view *view, const char *digest, struct buf *ret, struct diag *diag)
{
	struct arena *arena = arena_new();
	struct value regions;
	enum err e = state_regions(view, arena, &regions, diag);

	for (uint32_t i = 0; e == OK && ret->len == 0 && i <= regions.len; i++) {
		struct str region = i == regions.len ? STR("*") : value_str(regions.items[i]);
		char found_digest[SHA256_HEX_SIZE] = "";
		struct value documents;

		e = state_external(view, region, arena, &documents, found_digest, diag);
		if (e == OK && strcmp(found_digest, digest) == 0)
			value_to_json(documents, JSON_COMPACT, ret);
	}
	arena_free(arena);
	return e;
}

enum err
history_writer_find_blob(struct history_writer *writer, const char *digest, struct buf *ret,
    struct diag *diag)
{
	struct state_view *view;
	uint64_t size;
	enum err e;

	if (cache_find(writer, digest, ret))
		return OK;
	e = state_view_open(writer->state, &view, diag);
	if (e != OK)
		return e;
	e = state_bundle_read(view, str_from_c(digest), 0, STATE_BUNDLE_MAX, ret, &size, diag);
	if (e == ERR_NOTFOUND)
		e = find_documents(view, digest, ret, diag);
	state_view_close(view);
	return e;
}

/* Returns false after an error, which is logged. */
static bool
store_missing_blobs(struct history_writer *writer)
{
	char digest[SHA256_HEX_SIZE];

	for (int i = 0; i < BLOBS_PER_RUN && history_find_missing_blob(writer->history, digest);
	     i++) {
		struct buf bytes = { 0 };
		struct diag diag = { 0 };
		enum err e = history_writer_find_blob(writer, digest, &bytes, &diag);

		if (e == OK)
			e = history_put_blob(writer->history, digest, buf_str(&bytes), &diag);
		buf_fini(&bytes);
		if (e != OK) {
			log_warn("cannot store blob in history: error=%s", diag.text);
			return false;
		}
	}
	return true;
}

static void
run_maintenance(void *data)
{
	struct history_writer *writer = data;
	int64_t now_ns = clock_mono_ns();
	struct diag diag = { 0 };

	if (now_ns >= writer->blobs_due_ns && !store_missing_blobs(writer))
		writer->blobs_due_ns = now_ns + MAINTENANCE_S * NS_PER_S;
	MUST(pthread_mutex_lock(&writer->lock) == 0);
	cache_expire(writer);
	MUST(pthread_mutex_unlock(&writer->lock) == 0);
	if (now_ns < writer->due_ns)
		return;
	writer->due_ns = now_ns + MAINTENANCE_S * NS_PER_S;
	if (history_compact(writer->history, clock_wall_ns(), &diag) != OK)
		log_warn("cannot compact history: error=%s", diag.text);
	if (history_compact(writer->rollups, clock_wall_ns(), &diag) != OK)
		log_warn("cannot compact rollups: error=%s", diag.text);
}

static void
on_maintenance_done(void *data)
{
	struct history_writer *writer = data;
	struct history_counts counts = history_counts(writer->history);

	writer->busy = false;
	writer->counts = counts;
	metric_set(writer->rt->metrics, METRIC_HISTORY_BYTES, NULL, NULL, (double)counts.bytes);
	metric_set(writer->rt->metrics, METRIC_HISTORY_START, NULL, NULL,
	    (double)counts.from_ns / (double)NS_PER_S);
}

static void
on_timer(void *data)
{
	struct history_writer *writer = data;

	if (writer->busy || writer->rt->stopping)
		return;
	writer->busy = net_pool_submit(writer->rt->background_pool, run_maintenance,
			   on_maintenance_done, writer) == OK;
}

/* Lifecycle */

static bool
open_store(const struct runtime *rt, const char *name, uint64_t max_bytes, int64_t days,
    struct history **ret)
{
	const struct history_options options = { .max_bytes = max_bytes,
		.retention_ns = days * DAY_S * NS_PER_S };
	char dir[PATH_MAX];
	struct diag diag = { 0 };
	struct history_counts counts;

	IGNORE_RESULT(snprintf(dir, sizeof(dir), "%s/%s", rt->config->data_dir, name));
	if (history_open(dir, &options, ret, &diag) != OK) {
		log_error("cannot open history, it is disabled: error=%s", diag.text);
		return false;
	}
	counts = history_counts(*ret);
	if (counts.damaged != 0)
		log_warn("removed corrupt history files: count=%llu path=%s",
		    (unsigned long long)counts.damaged, dir);
	return true;
}

struct history_writer *
history_writer_open(const struct runtime *rt, struct state *state)
{
	uint64_t max_bytes = rt->config->history_retention_mib << 20;
	struct history_writer *writer;

	if (max_bytes == 0)
		return NULL;
	writer = mem_zalloc(sizeof(*writer));
	if (!open_store(rt, "history", max_bytes, HISTORY_KEEP_DAYS, &writer->history) ||
	    !open_store(rt, "history/rollups", max_bytes / 2, ROLLUP_KEEP_DAYS, &writer->rollups)) {
		history_close(writer->history);
		mem_free(writer);
		return NULL;
	}
	writer->rt = rt;
	writer->state = state;
	writer->arena = arena_new();
	MUST(pthread_mutex_init(&writer->lock, NULL) == 0);
	history_writer_catch_up(writer);
	/* The last run may have ended before it stored its blobs. The state still has them,
	 * but the entries that this member has missed may replace them. */
	IGNORE_RESULT(store_missing_blobs(writer));
	writer->counts = history_counts(writer->history);
	writer->timer = net_timer_new(rt->loop, on_timer, writer);
	net_timer_start(writer->timer, POLL_MS, POLL_MS);
	return writer;
}

void
history_writer_close(struct history_writer *writer)
{
	if (writer == NULL)
		return;
	net_timer_free(writer->timer);
	history_close(writer->history);
	history_close(writer->rollups);
	for (size_t i = 0; i < writer->cache.n; i++)
		buf_fini(&writer->cache.items[i].json);
	vec_fini(&writer->cache);
	MUST(pthread_mutex_destroy(&writer->lock) == 0);
	arena_free(writer->arena);
	mem_free(writer);
}

struct history_extent
history_writer_extent(const struct history_writer *writer)
{
	struct history_counts counts = { .records = 0 };
	int64_t now_ns = clock_wall_ns(), age_s;

	if (writer != NULL)
		counts = writer->counts;
	age_s = counts.from_ns == 0 ? 0 : MAX(now_ns - counts.from_ns, (int64_t)0) / NS_PER_S;
	return (struct history_extent){ .days = round((double)age_s * 100 / DAY_S) / 100,
		.bytes = counts.bytes,
		.failing = counts.failing,
		.size_limited = counts.evicted_ns != 0 &&
		    counts.evicted_ns > now_ns - NS_PER_S * DAY_S * HISTORY_KEEP_DAYS };
}

struct history *
history_writer_store(const struct history_writer *writer)
{
	return writer->history;
}

struct history *
history_writer_rollups(const struct history_writer *writer)
{
	return writer == NULL ? NULL : writer->rollups;
}
