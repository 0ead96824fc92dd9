/* Writes each applied decision, with its inputs, to this member's history,
 * which is retained for HISTORY_KEEP_DAYS.
 *
 * Records are written before the state is committed (write-ahead), so none is
 * missing after a crash, and entries replayed from the Raft log are
 * deduplicated. After a snapshot install, the decisions in the snapshot are
 * copied, and a gap record marks that others may be missing. A write failure
 * loses records and is logged; it never blocks the state machine.
 *
 * A decision names the archive and the document list of each layer. These and the
 * listed documents are separate blobs, so layers share a document on disk. The state
 * keeps only a document's current value. Every member therefore copies the active
 * bundles and documents within a second, and the leader also before it proposes. */
#include "controller/replica/history_writer.h"

#include <limits.h>
#include <math.h>
#include <pthread.h>
#include <stdio.h>

#include "base/jws.h"
#include "controller/replica/eval_inputs.h"
#include "storage/state/args.h"

enum {
	DAY_S = 24 * 3600,
	POLL_MS = 1000,
	MAINTENANCE_S = 30, /* compaction interval, and retry delay after an error */
	ROLLUP_KEEP_DAYS = 31,
	CATCH_UP_PAGE_ROWS = 1000,
	CATCH_UP_PAGE_BYTES = 1 << 20,
	BLOBS_PER_RUN = 256,
	CACHE_TTL_S = 60, /* by then a tick's decisions have been applied */
	CACHE_BYTES_MAX = HISTORY_BLOB_MAX, /* bytes in the blob cache */
	RELIST_S = CACHE_TTL_S / 4, /* interval for renewing the current document lists there */
};

struct cached_blob {
	char digest[SHA256_HEX_SIZE];
	struct buf bytes;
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
	pthread_mutex_t lock; /* protects the next four fields */
	struct map cache; /* from a digest to a struct cached_blob */
	size_t cache_bytes;
	char listed[SHA256_HEX_SIZE]; /* digest of the catalog whose lists were cached last */
	int64_t relist_ns; /* monotonic */
	/* The remaining fields belong to the store thread. */
	bool added; /* records are buffered */
	bool failure_logged; /* a write failure has been logged */
	struct history_record last_before; /* the last record before a catch-up */
	struct arena *arena;
};

/* Appending, on the store thread */

static bool
is_digest(struct str text)
{
	unsigned char bytes[SHA256_SIZE];

	return text.len == SHA256_HEX_SIZE - 1 && hex_decode(text, bytes, sizeof(bytes)) == OK;
}

static void
collect_digests(struct value layers, struct buf *bundles, struct buf *lists)
{
	for (uint32_t i = 0;
	    layers.tag == VALUE_ARRAY && i < MIN(layers.len, (uint32_t)SCOPE_LEVELS); i++) {
		struct row_layer layer;

		row_layer_read(layers.items[i], &layer);
		if (is_digest(layer.sha256))
			buf_add_str(bundles, layer.sha256);
		if (is_digest(layer.documents))
			buf_add_str(lists, layer.documents);
	}
}

static void
add_decision(struct history_writer *writer, struct arena *arena,
    const struct row_history_entry_values *values, struct history_record *record)
{
	struct buf body = { 0 }, bundles = { 0 }, lists = { 0 };
	struct row_decision decision;

	row_decision_read(values->decision, &decision);
	value_to_msgpack(row_write(&row_history_entry_table, arena, values), &body);
	record->kind = HISTORY_DECISION;
	record->key = decision.key;
	collect_digests(decision.layers, &bundles, &lists);
	record->bundles = buf_str(&bundles);
	record->document_lists = buf_str(&lists);
	record->body = buf_str(&body);
	history_add(writer->history, record);
	writer->added = true;
	buf_fini(&bundles);
	buf_fini(&lists);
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

/* The cache of blobs, on any thread */

/* Removes the entries that expire before `now_ns`. */
static void
cache_expire(struct history_writer *writer, int64_t now_ns)
{
	struct map_entry *entry;

	MUST(pthread_mutex_lock(&writer->lock) == 0);
	for (size_t i = 0; (entry = map_next(&writer->cache, &i)) != NULL;) {
		struct cached_blob *blob = entry->data;

		if (blob->until_ns >= now_ns)
			continue;
		(void)map_delete(&writer->cache, entry->key);
		writer->cache_bytes -= blob->bytes.len;
		buf_fini(&blob->bytes);
		mem_free(blob);
	}
	MUST(pthread_mutex_unlock(&writer->lock) == 0);
}

/* Adds or renews an entry. Without room, a blob can be found only while the state has it. */
static void
cache_put(struct history_writer *writer, struct str bytes)
{
	char digest[SHA256_HEX_SIZE];
	struct cached_blob *blob;

	sha256_hex(bytes.p, bytes.len, digest);
	MUST(pthread_mutex_lock(&writer->lock) == 0);
	blob = map_get(&writer->cache, str_from_c(digest));
	if (blob == NULL && writer->cache_bytes + bytes.len <= CACHE_BYTES_MAX) {
		blob = mem_zalloc(sizeof(*blob));
		memcpy(blob->digest, digest, sizeof(digest));
		buf_add_str(&blob->bytes, bytes);
		writer->cache_bytes += bytes.len;
		(void)map_put(&writer->cache, str_from_c(blob->digest), blob);
	}
	if (blob != NULL)
		blob->until_ns = clock_mono_ns() + CACHE_TTL_S * NS_PER_S;
	MUST(pthread_mutex_unlock(&writer->lock) == 0);
}

/* Returns true if the blob is cached, and appends it to `out` unless that is NULL. */
static bool
cache_find(struct history_writer *writer, struct str digest, struct buf *out)
{
	const struct cached_blob *blob;

	MUST(pthread_mutex_lock(&writer->lock) == 0);
	blob = map_get(&writer->cache, digest);
	if (blob != NULL && out != NULL)
		buf_add_str(out, buf_str(&blob->bytes));
	MUST(pthread_mutex_unlock(&writer->lock) == 0);
	return blob != NULL;
}

static void
cache_list(struct history_writer *writer, const struct catalog *catalog, struct scope reader,
    struct map *done, struct arena *arena)
{
	struct str name = str_from_c(scope_text(arena, reader)), list;

	if (map_has(done, name))
		return;
	(void)map_put(done, name, writer);
	list = catalog_document_list(arena, catalog, reader);
	if (list.len != 0)
		cache_put(writer, list);
}

/* Caches the document list of every scope. The candidate of a rollout may be its scope's first
 * bundle, and reads the same list as any scope that has the same documents. */
static void
cache_lists(struct history_writer *writer, const struct catalog *catalog)
{
	struct arena *arena = arena_new();
	struct map done = { 0 };

	for (size_t i = 0; i < catalog->documents.n; i++) {
		struct scope owner = catalog->documents.items[i].scope;
		/* No real scope has these names. */
		struct scope without_own = { str_eq_c(owner.region, "*") ? STR("?") : owner.region,
			STR("?") };

		cache_list(writer, catalog, owner, &done, arena);
		cache_list(writer, catalog, without_own, &done, arena);
	}
	map_fini(&done);
	arena_free(arena);
}

/* Calls cache_lists(), unless that has just been done for the same catalog. */
static void
renew_lists(struct history_writer *writer, const struct catalog *catalog)
{
	char digest[SHA256_HEX_SIZE];
	bool is_current;

	catalog_digest(catalog, digest);
	MUST(pthread_mutex_lock(&writer->lock) == 0);
	is_current = strcmp(digest, writer->listed) == 0 && clock_mono_ns() < writer->relist_ns;
	MUST(pthread_mutex_unlock(&writer->lock) == 0);
	if (is_current)
		return;
	cache_lists(writer, catalog);
	MUST(pthread_mutex_lock(&writer->lock) == 0);
	memcpy(writer->listed, digest, sizeof(digest));
	writer->relist_ns = clock_mono_ns() + RELIST_S * NS_PER_S;
	MUST(pthread_mutex_unlock(&writer->lock) == 0);
}

/* Returns the digest of the catalog's bundle or document with the index `i`. */
static struct str
catalog_blob(const struct catalog *catalog, size_t i)
{
	return i < catalog->bundles.n ? catalog->bundles.items[i].sha256 :
					catalog->documents.items[i - catalog->bundles.n].sha256;
}

/* Also protects the blob from the next garbage collection. */
static bool
is_stored(struct history_writer *writer, struct str digest)
{
	char name[SHA256_HEX_SIZE];

	(void)snprintf(name, sizeof(name), STR_FMT, STR_ARG(digest));
	return history_has_blob(writer->history, name);
}

void
history_writer_cache_catalog(struct history_writer *writer, const struct catalog *catalog,
    struct blob_reader reader)
{
	struct buf bytes = { 0 };

	if (writer == NULL)
		return;
	renew_lists(writer, catalog);
	for (size_t i = 0; i < catalog->bundles.n + catalog->documents.n; i++) {
		struct str digest = catalog_blob(catalog, i);

		buf_clear(&bytes);
		if (!is_stored(writer, digest) && !cache_find(writer, digest, NULL) &&
		    reader.read(reader.data, digest, &bytes, NULL) == OK)
			cache_put(writer, buf_str(&bytes));
	}
	buf_fini(&bytes);
}

/* Blobs on disk, on a worker */

/* Reads the current catalog into `arena`, and caches its lists. */
static enum err
read_catalog(struct history_writer *writer, struct arena *arena, struct catalog *ret,
    struct diag *diag)
{
	struct state_view *view;
	enum err e = state_view_open(writer->state, &view, diag);

	if (e != OK)
		return e;
	e = state_catalog(view, GLOBAL_SCOPE, arena, ret, diag);
	state_view_close(view);
	if (e == OK)
		renew_lists(writer, ret);
	return e;
}

/* Appends a blob from the cache or the state. Returns ERR_NOTFOUND if neither has it. */
static enum err
find_blob(struct history_writer *writer, struct str digest, struct buf *out, struct diag *diag)
{
	struct state_view *view;
	struct catalog catalog;
	struct arena *arena;
	uint64_t size;
	enum err e;

	if (cache_find(writer, digest, out))
		return OK;
	e = state_view_open(writer->state, &view, diag);
	if (e != OK)
		return e;
	e = state_bundle_read(view, digest, 0, STATE_BUNDLE_MAX, out, &size, diag);
	state_view_close(view);
	if (e != ERR_NOTFOUND)
		return e;
	/* It may be a list that has changed since the last maintenance job. */
	arena = arena_new();
	e = read_catalog(writer, arena, &catalog, diag);
	arena_free(arena);
	if (e != OK || cache_find(writer, digest, out))
		return e;
	return err_set(diag, ERR_NOTFOUND, "the bundle or document is no longer retained");
}

enum err
history_writer_read_blob(struct history_writer *writer, struct str digest, struct buf *out,
    struct diag *diag)
{
	size_t begin = out->len;

	if (history_get_blob(writer->history, digest, out, NULL) == OK)
		return OK;
	out->len = begin;
	return find_blob(writer, digest, out, diag);
}

/* Stores a blob, or records that it is unavailable. */
static enum err
store_blob(struct history_writer *writer, struct str digest, struct diag *diag)
{
	char name[SHA256_HEX_SIZE];
	struct buf bytes = { 0 };
	enum err e;

	if (is_stored(writer, digest))
		return OK;
	(void)snprintf(name, sizeof(name), STR_FMT, STR_ARG(digest));
	e = find_blob(writer, digest, &bytes, diag);
	if (e == OK || e == ERR_NOTFOUND) {
		*diag = (struct diag){ 0 };
		e = history_put_blob(writer->history, name, buf_str(&bytes), diag);
	}
	buf_fini(&bytes);
	return e;
}

/* Stores the list last, so that a stored list has its documents. */
static enum err
store_list(struct history_writer *writer, struct str digest, struct diag *diag)
{
	struct catalog_document document;
	struct buf bytes = { 0 };
	struct str list;
	enum err e;

	if (is_stored(writer, digest))
		return OK;
	e = find_blob(writer, digest, &bytes, diag);
	list = buf_str(&bytes);
	while (e == OK && document_list_next(&list, &document))
		e = store_blob(writer, document.sha256, diag);
	buf_fini(&bytes);
	return e != OK ? e : store_blob(writer, digest, diag);
}

void
history_writer_store_layers(struct history_writer *writer, struct value layers)
{
	for (uint32_t i = 0; writer != NULL && layers.tag == VALUE_ARRAY && i < layers.len; i++) {
		struct diag diag = { 0 };
		struct row_layer layer;

		/* A failure is retried and logged once a record refers to the blob. */
		row_layer_read(layers.items[i], &layer);
		if (is_digest(layer.sha256))
			(void)store_blob(writer, layer.sha256, &diag);
		if (is_digest(layer.documents))
			(void)store_list(writer, layer.documents, &diag);
	}
}

/* Stores the active bundles and the documents, and keeps them from being collected. */
static enum err
store_catalog(struct history_writer *writer, struct diag *diag)
{
	struct arena *arena = arena_new();
	struct catalog catalog = { 0 };
	enum err e = read_catalog(writer, arena, &catalog, diag);
	size_t n_written = 0;

	for (size_t i = 0; e == OK && i < catalog.bundles.n + catalog.documents.n; i++)
		if (!is_stored(writer, catalog_blob(&catalog, i)) && n_written++ < BLOBS_PER_RUN)
			e = store_blob(writer, catalog_blob(&catalog, i), diag);
	arena_free(arena);
	return e;
}

static enum err
store_referenced(struct history_writer *writer, struct diag *diag)
{
	char digest[SHA256_HEX_SIZE];
	enum err e = OK;

	for (int i = 0;
	    e == OK && i < BLOBS_PER_RUN && history_find_missing_blob(writer->history, digest); i++)
		e = store_blob(writer, str_from_c(digest), diag);
	return e;
}

/* Returns false after an error, which is logged. */
static bool
store_missing_blobs(struct history_writer *writer)
{
	struct diag diag = { 0 };

	if (store_referenced(writer, &diag) == OK && store_catalog(writer, &diag) == OK)
		return true;
	log_warn("cannot store blob in history: error=%s", diag.text);
	return false;
}

static void
run_maintenance(void *data)
{
	struct history_writer *writer = data;
	int64_t now_ns = clock_mono_ns();
	struct diag diag = { 0 };

	if (now_ns >= writer->blobs_due_ns && !store_missing_blobs(writer))
		writer->blobs_due_ns = now_ns + MAINTENANCE_S * NS_PER_S;
	cache_expire(writer, now_ns);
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

	(void)snprintf(dir, sizeof(dir), "%s/%s", rt->config->data_dir, name);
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
	(void)store_missing_blobs(writer);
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
	cache_expire(writer, INT64_MAX);
	map_fini(&writer->cache);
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
