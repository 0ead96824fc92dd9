/* This member's own history: what was decided is written beside the state, with all that
 * it was made of, and kept for days (src/history).
 *
 * It is written before the state is committed: after a crash nothing is missing, and what
 * the log then brings again is there already. Where the state came from another member as
 * a whole, its newest decisions are taken over, and a gap says that others may be missing.
 * What the files cannot hold is lost, and said; the state does not wait for it. */
#include "controller/replica/history_writer.h"

#include <limits.h>
#include <pthread.h>
#include <stdio.h>

#include "storage/state/args.h"

enum {
	POLL_MS = 1000,
	WORK_S = 30, /* from one packing to the next, and behind what failed */
	KEEP_DAYS = 7,
	CATCH_UP_PAGE_ROWS = 1000,
	CATCH_UP_PAGE_BYTES = 1 << 20,
	NAMED_AT_ONCE = 64,
	OFFER_S = 60, /* from a tick until what it decided is surely looked at */
	OFFERED_MAX = HISTORY_NAMED_MAX, /* bytes */
};

/* Documents that a tick saw, as JSON. */
struct cached_documents {
	char digest[SHA256_HEX_SIZE];
	struct buf json;
	int64_t until_ns; /* monotonic */
};

struct history_writer {
	const struct runtime *rt;
	struct state *state;
	struct history *history;
	struct net_timer *timer;
	bool busy; /* a worker has it */
	/* The worker's, monotonic: when it packs again, and may look again for what
	 * decisions name. */
	int64_t due_ns, named_ns;
	pthread_mutex_t lock; /* of these two; any thread */
	VEC(struct cached_documents) offers; /* the oldest first */
	size_t offered_bytes;
	/* Of the store thread: */
	bool added; /* since it wrote */
	bool told; /* that decisions are lost */
	struct history_record was; /* the last one, when it catches up */
	struct arena *arena;
};

/* -- adding: on the store thread ---------------------------------------------------- */

static void
add_decision(struct history_writer *past, struct arena *arena,
    const struct row_history_entry_values *values, struct history_record *record)
{
	struct row_decision decision;
	struct buf body = { 0 };

	row_decision_read(values->decision, &decision);
	value_to_msgpack(row_write(&row_history_entry_table, arena, values), &body);
	record->kind = HISTORY_DECISION;
	record->key = decision.key;
	record->names[0] = decision.sha256;
	record->names[1] = decision.external;
	record->body = buf_str(&body);
	history_add(past->history, record);
	past->added = true;
	buf_fini(&body);
}

static void
add_minute(struct history_writer *past, struct arena *arena, struct value row,
    struct history_record *record)
{
	struct row_checkpoint minute;
	struct buf body = { 0 };

	row_checkpoint_read(row, &minute);
	value_to_msgpack(row, &body);
	record->kind = HISTORY_MINUTE;
	record->key = str_from_c(arena_printf(arena, STR_FMT "/*",
	    STR_ARG(minute.region)));
	record->names[1] = minute.external;
	record->body = buf_str(&body);
	history_add(past->history, record);
	past->added = true;
	buf_fini(&body);
}

void
history_writer_add(struct history_writer *past,
    const struct state_results *results)
{
	if (past == NULL || results->skipped)
		return;
	for (size_t i = 0; i < results->n_decided; i++) {
		const struct state_decided *decided = &results->decided[i];

		add_decision(past, results->arena,
		    &(struct row_history_entry_values){ .decision = decided->decision,
			.was = decided->was,
			.tape = decided->tape },
		    &(struct history_record){ .timeline = results->timeline,
			.revision = results->revision,
			.place = decided->place,
			.time_ns = results->time });
	}
	/* Behind the decisions, for places only grow. */
	for (uint32_t i = 0; i < results->minutes.len; i++)
		add_minute(past, results->arena, results->minutes.items[i],
		    &(struct history_record){ .timeline = results->timeline,
			.revision = results->revision,
			.place = (uint32_t)results->n_decided + i,
			.time_ns = results->time });
}

void
history_writer_flush(struct history_writer *past)
{
	struct diag diag = { 0 };
	enum err e;

	if (past == NULL || !past->added)
		return;
	past->added = false;
	e = history_write(past->history, &diag);
	if ((e != OK) == past->told)
		return;
	past->told = e != OK;
	if (e != OK)
		log_warn("history: decisions are lost: %s", diag.text);
	else
		log_info("history: decisions are kept again");
}

/* Says that there may be others between the last one and these. */
static void
add_gap(struct history_writer *past, const struct row_decision *first,
    uint64_t timeline)
{
	struct buf body = { 0 };

	value_to_msgpack(value_object_from(NULL, 0), &body);
	history_add(past->history,
	    &(struct history_record){ .kind = HISTORY_GAP,
		.timeline = timeline,
		.revision = first->revision - 1,
		.time_ns = first->time - 1,
		.key = STR("*"),
		.body = buf_str(&body) });
	buf_fini(&body);
}

static void
add_rows(struct history_writer *past, struct arena *arena, struct value rows,
    uint64_t timeline, struct history_record *last)
{
	for (uint32_t i = 0; i < rows.len; i++) {
		struct row_decision row;

		row_decision_read(rows.items[i], &row);
		if (last->number == 0 && past->was.number != 0)
			add_gap(past, &row, timeline);
		last->number = 1;
		last->place = row.revision == last->revision ? last->place + 1 :
							       0;
		last->revision = row.revision;
		add_decision(past, arena,
		    &(struct row_history_entry_values){ .decision = rows.items[i] },
		    &(struct history_record){ .timeline = timeline,
			.revision = row.revision,
			.place = last->place,
			.time_ns = row.time });
	}
}

void
history_writer_catch_up(struct history_writer *past)
{
	struct state_decision_query query = { .oldest_first = true,
		.limit = CATCH_UP_PAGE_ROWS,
		.bytes = CATCH_UP_PAGE_BYTES };
	struct history_record last = { .number = 0 };
	struct state_page page = { .next = STR("") };
	struct state_view *view;
	struct state_status status;
	struct diag diag = { 0 };
	enum err e;

	if (past == NULL)
		return;
	past->was = history_last(past->history);
	e = state_view_open(past->state, &view, &diag);
	if (e != OK)
		return;
	e = state_status(view, &status, &diag);
	if (e == OK && past->was.timeline == status.timeline)
		query.after = past->was.revision;
	do {
		struct arena *arena = arena_new();

		if (e == OK)
			e = state_decisions_page(view, &query, arena, &page,
			    &diag);
		if (e == OK)
			add_rows(past, arena, page.rows, status.timeline,
			    &last);
		query.cursor = str_from(arena_strndup(past->arena, page.next.p,
					    page.next.len),
		    page.next.len);
		arena_free(arena);
	} while (e == OK && query.cursor.len != 0);
	state_view_close(view);
	arena_reset(past->arena);
	history_writer_flush(past);
}

/* -- what decisions name: on a worker ------------------------------------------------ */

/* With the lock. */
static void
offers_expire(struct history_writer *past)
{
	struct cached_documents *offers = past->offers.items;
	size_t n = 0;

	for (; n < past->offers.n && (past->offered_bytes > OFFERED_MAX ||
	    offers[n].until_ns < clock_mono_ns()); n++) {
		past->offered_bytes -= offers[n].json.len;
		buf_fini(&offers[n].json);
	}
	past->offers.n -= n;
	if (n != 0)
		memmove(offers, offers + n, past->offers.n * sizeof(*offers));
}

void
history_writer_cache_documents(struct history_writer *past, const char *digest,
    struct value documents)
{
	struct cached_documents offer = { .until_ns = clock_mono_ns() +
		OFFER_S * NS_PER_S };

	IGNORE_RESULT(snprintf(offer.digest, sizeof(offer.digest), "%s", digest));
	value_to_json(documents, JSON_COMPACT, &offer.json);
	MUST(pthread_mutex_lock(&past->lock) == 0);
	vec_push(&past->offers, offer);
	past->offered_bytes += offer.json.len;
	offers_expire(past);
	MUST(pthread_mutex_unlock(&past->lock) == 0);
}

static bool
find_offer(struct history_writer *past, const char *digest, struct buf *ret)
{
	bool found = false;

	MUST(pthread_mutex_lock(&past->lock) == 0);
	for (size_t i = 0; !found && i < past->offers.n; i++) {
		found = strcmp(past->offers.items[i].digest, digest) == 0;
		if (found)
			buf_add_str(ret, buf_str(&past->offers.items[i].json));
	}
	MUST(pthread_mutex_unlock(&past->lock) == 0);
	return found;
}

void
history_writer_store_documents(struct history_writer *past, const char *digest)
{
	struct buf json = { 0 };
	struct diag diag = { 0 };

	/* What fails here is tried again, and said, once a record names it. */
	if (!history_has(past->history, digest) && find_offer(past, digest, &json))
		IGNORE_RESULT(history_keep(past->history, digest, buf_str(&json), &diag));
	buf_fini(&json);
}

/* The documents that some region sees, if they are these. */
static enum err
find_documents(struct state_view *view, const char *digest, struct buf *ret,
    struct diag *diag)
{
	struct arena *arena = arena_new();
	struct value regions;
	enum err e = state_regions(view, arena, &regions, diag);

	for (uint32_t i = 0; e == OK && ret->len == 0 && i <= regions.len;
	     i++) {
		struct str region = i == regions.len ?
		    STR("*") :
		    value_str(regions.items[i]);
		char seen[SHA256_HEX_SIZE] = "";
		struct value documents;

		e = state_external(view, region, arena, &documents, seen, diag);
		if (e == OK && strcmp(seen, digest) == 0)
			value_to_json(documents, JSON_COMPACT, ret);
	}
	arena_free(arena);
	return e;
}

enum err
history_writer_find_blob(struct history_writer *past, const char *digest,
    struct buf *ret, struct diag *diag)
{
	struct state_view *view;
	uint64_t size;
	enum err e;

	if (find_offer(past, digest, ret))
		return OK;
	e = state_view_open(past->state, &view, diag);
	if (e != OK)
		return e;
	e = state_bundle_read(view, str_from_c(digest), 0, STATE_BUNDLE_MAX,
	    ret, &size, diag);
	if (e == ERR_NOTFOUND)
		e = find_documents(view, digest, ret, diag);
	state_view_close(view);
	return e;
}

static void
keep_named(struct history_writer *past, int64_t now_ns)
{
	char digest[SHA256_HEX_SIZE];

	for (int i = 0;
	     i < NAMED_AT_ONCE && history_lacks(past->history, digest); i++) {
		struct buf bytes = { 0 };
		struct diag diag = { 0 };
		enum err e = history_writer_find_blob(past, digest, &bytes,
		    &diag);

		if (e == OK)
			e = history_keep(past->history, digest, buf_str(&bytes),
			    &diag);
		buf_fini(&bytes);
		if (e != OK) {
			past->named_ns = now_ns + WORK_S * NS_PER_S;
			log_warn("history: %s", diag.text);
			return;
		}
	}
}

static void
past_work(void *data)
{
	struct history_writer *past = data;
	int64_t now_ns = clock_mono_ns();
	struct diag diag = { 0 };

	if (now_ns >= past->named_ns)
		keep_named(past, now_ns);
	MUST(pthread_mutex_lock(&past->lock) == 0);
	offers_expire(past);
	MUST(pthread_mutex_unlock(&past->lock) == 0);
	if (now_ns < past->due_ns)
		return;
	past->due_ns = now_ns + WORK_S * NS_PER_S;
	if (history_work(past->history, clock_wall_ns(), &diag) != OK)
		log_warn("history: %s", diag.text);
}

static void
past_worked(void *data)
{
	struct history_writer *past = data;
	struct history_counts counts = history_counts(past->history);

	past->busy = false;
	metric_set(past->rt->metrics, METRIC_HISTORY_BYTES, NULL, NULL,
	    (double)counts.bytes);
	metric_set(past->rt->metrics, METRIC_HISTORY_START, NULL, NULL,
	    (double)counts.from_ns / (double)NS_PER_S);
}

static void
past_poll(void *data)
{
	struct history_writer *past = data;

	if (past->busy || past->rt->stopping)
		return;
	past->busy = net_pool_submit(past->rt->background_pool, past_work,
			 past_worked, past) == OK;
}

/* -- opening ---------------------------------------------------------------------------- */

struct history_writer *
history_writer_open(const struct runtime *rt, struct state *state)
{
	const struct history_options options = {
		.max_bytes = rt->config->history_mib << 20,
		.keep_ns = KEEP_DAYS * INT64_C(24) * 3600 * NS_PER_S
	};
	struct history_writer *past;
	char dir[PATH_MAX];
	struct diag diag = { 0 };
	struct history_counts counts;

	if (rt->config->history_mib == 0)
		return NULL;
	past = mem_zalloc(sizeof(*past));
	past->rt = rt;
	past->state = state;
	past->arena = arena_new();
	IGNORE_RESULT(snprintf(dir, sizeof(dir), "%s/history",
	    rt->config->directory));
	if (history_open(dir, &options, &past->history, &diag) != OK) {
		log_error("history is not kept: %s", diag.text);
		arena_free(past->arena);
		mem_free(past);
		return NULL;
	}
	counts = history_counts(past->history);
	if (counts.damaged != 0)
		log_warn("history: %llu damaged files of %s were removed",
		    (unsigned long long)counts.damaged, dir);
	MUST(pthread_mutex_init(&past->lock, NULL) == 0);
	history_writer_catch_up(past);
	past->timer = net_timer_new(rt->loop, past_poll, past);
	net_timer_start(past->timer, POLL_MS, POLL_MS);
	return past;
}

void
history_writer_close(struct history_writer *past)
{
	if (past == NULL)
		return;
	net_timer_free(past->timer);
	history_close(past->history);
	for (size_t i = 0; i < past->offers.n; i++)
		buf_fini(&past->offers.items[i].json);
	vec_fini(&past->offers);
	MUST(pthread_mutex_destroy(&past->lock) == 0);
	arena_free(past->arena);
	mem_free(past);
}

struct history *
history_writer_store(const struct history_writer *past)
{
	return past->history;
}
