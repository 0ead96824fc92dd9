/* Polls HTTP sources of bundles and documents on the leader, with ETags and
 * exponential backoff with jitter. A download is submitted just like an
 * operator's push.
 *
 * A failure leaves the last good version in place. Its reason is written to the
 * source's row when it changes, so any member can show it.
 *
 * Validating a bundle is slow, so an unchanged one is not validated again: the
 * row identifies the last accepted bundle, and this member caches the last
 * rejection.
 *
 * Each scope submits one download at a time. Namespaces share a number of downloads of their own,
 * so their hanging servers never delay a region or "*". */
#include "controller/admission/poller.h"

#include "base/backoff.h"
#include "base/limit_events.h"
#include "base/resource_limits.h"
#include "base/str_split.h"
#include "opa/bundle/folder.h"
#include "storage/state/data_history.h"
#include "controller/config/user_url.h"

#include <assert.h>
#include <stdio.h>

enum {
	PULL_POLL_MS = 1000,
	PULL_TIMEOUT_MS = 10000, /* of one document download */
	REGION_DOWNLOADS_MIN = 2, /* allowed even above LIMIT_DOWNLOADS */
	NAMESPACE_DOWNLOADS_MAX = 2, /* of one namespace */
	ALL_NAMESPACES_DOWNLOADS_MAX = 2 * LIMIT_DOWNLOADS,
	PULL_TEXT_MAX = 400, /* bytes of an error message that are stored */
	PULL_BUNDLE_TIMEOUT_MS = 60000,
	PULL_PUSH_TIMEOUT_MS = 600000, /* includes the wait in the validation queue */
	BACKOFF_MAX_S = 600, /* maximum backoff */
	REJECTION_TTL_S = 600, /* a rejection expires, because documents and keys can change */
};

struct source;

struct source_kind {
	const char *name;
	enum state_table table;
	enum state_command_kind note;
	enum metric_id pulls, pulled_at;
	size_t reply_max, namespace_reply_max;
	unsigned timeout_ms;
	int64_t backoff_max_ns; /* maximum backoff; 0 disables it */
	void (*put)(struct source *source, const struct row_document *row);
};

/* The cached validation result of the last downloaded bundle. */
struct verdict {
	char sha256[SHA256_HEX_SIZE]; /* empty if there is none */
	struct buf etag; /* empty if the server sent none */
	struct buf error; /* reason for the rejection; empty if accepted */
	int64_t until_ns; /* wall clock */
};

/* What the sources of one scope are doing. It exists while the scope has a source. */
struct scope_load {
	char *name;
	unsigned n_sources, n_busy;
	bool submitting; /* One source at a time submits, so that pushes need not wait long. */
};

struct source {
	struct source_poller *poller;
	const struct source_kind *kind;
	/* "SCOPE:PATH", where a bundle has no path. Unlike the label, it is unique across kinds. */
	char *key;
	struct scope scope; /* the start of `key` */
	struct str path; /* its end */
	char *label; /* for metrics and the log, such as "eu", "eu/limits" or "eu/shop:sale" */
	struct scope_load *load;
	uint64_t revision; /* of the source in its row */
	int64_t next_ns; /* next download; wall clock */
	unsigned n_failed; /* consecutive failed downloads */
	bool busy; /* downloading or submitting */
	bool fetched; /* `body` waits to be submitted */
	struct buf body, etag;
	enum text_format media_format; /* from the Content-Type of `body` */
	struct verdict verdict; /* only for bundles */
	bool present; /* found by the current poll */
	struct row_polled_source row; /* valid during the current poll */
};

struct source_poller {
	const struct runtime *rt;
	struct replica *replica;
	struct bundle_service *service;
	struct net_timer *timer;
	struct map sources; /* key -> struct source */
	struct map loads; /* scope -> struct scope_load */
	unsigned n_busy, n_busy_namespaces; /* The first counts only regions and "*". */
};

/* Returns the polling interval, clamped because a restored backup may hold any
 * value. */
static int64_t
every_ns(const struct source *source)
{
	const uint64_t max = STATE_PULL_MAX_S * (uint64_t)NS_PER_S;

	return MAX((int64_t)MIN(source->row.every_ns, max), NS_PER_S);
}

static bool
is_of_namespace(const struct source *source)
{
	return scope_level(source->scope) == LEVEL_NAMESPACE;
}

static void
set_busy(struct source *source, bool busy)
{
	unsigned *total = is_of_namespace(source) ? &source->poller->n_busy_namespaces :
						    &source->poller->n_busy;

	source->busy = busy;
	*total = busy ? *total + 1 : *total - 1;
	source->load->n_busy = busy ? source->load->n_busy + 1 : source->load->n_busy - 1;
}

/* Returns true if the limits allow another download of the source's scope. */
static bool
may_download(const struct source *source)
{
	bool has_room = is_of_namespace(source) ?
	    source->poller->n_busy_namespaces < ALL_NAMESPACES_DOWNLOADS_MAX :
	    source->poller->n_busy < LIMIT_DOWNLOADS || source->load->n_busy < REGION_DOWNLOADS_MIN;

	if (!has_room)
		limit_reached(LIMIT_ID_DOWNLOADS);
	return has_room &&
	    (!is_of_namespace(source) || source->load->n_busy < NAMESPACE_DOWNLOADS_MAX);
}

/* Outcomes */

/* Reads the source's row. Returns false if the source was deleted or replaced. */
static bool
read_row(const struct source *source, struct arena *arena, struct row_document *ret)
{
	struct value row = VALUE_UNDEF;
	struct state_view *view;
	enum err e = replica_open_view(source->poller->replica, &view, NULL);

	if (e != OK)
		return false;
	e = state_get_in_scope(view, source->kind->table, source->scope, source->path, arena, &row,
	    NULL);
	state_view_close(view);
	row_document_read(row, ret);
	return e == OK && ret->source.revision == source->revision;
}

static void
on_status_recorded(enum err e, const struct state_result *result, void *data)
{
	UNUSED(data);
	if (e == OK && result->code != OK)
		log_info("cannot record source status: error=%s", result->text);
}

/* Stores the error in the row if it has changed. NULL means success. */
static void
record_status(const struct source *source, const char *error)
{
	struct arena *arena = arena_new();
	struct state_command command = { .kind = source->kind->note };
	struct diag diag = { 0 };
	struct row_document row;
	char line[PULL_TEXT_MAX + 1] = "";

	if (!read_row(source, arena, &row))
		goto out;
	if (error != NULL)
		(void)snprintf(line, sizeof(line), "%s", error);
	utf8_sanitize(line);
	if (str_eq_c(row.error.text, line))
		goto out;
	/* Bundles use the same arguments, without a path. */
	command.args = wire_object(arena,
	    ARGS_FIELDS(record_data_error, .region = value_string(row.region),
		.namespace = row_text(row.namespace), .path = row_text(row.path),
		.source_revision = wire_u64(arena, source->revision),
		.error = error == NULL ? VALUE_UNDEF : value_string_c(line)));
	if (error != NULL)
		log_warn("cannot update from source: kind=%s key=%s error=%s", source->kind->name,
		    source->label, line);
	if (replica_submit(source->poller->replica, &command, on_status_recorded, NULL, &diag) !=
	    OK)
		log_info("cannot record source status: kind=%s key=%s error=%s", source->kind->name,
		    source->label, diag.text);
out:
	arena_free(arena);
}

static void
finish(struct source *source, const char *error)
{
	set_busy(source, false);
	metric_add(source->poller->rt->metrics, source->kind->pulls, source->label,
	    error == NULL ? "ok" : "failed", 1);
	if (error == NULL)
		metric_set(source->poller->rt->metrics, source->kind->pulled_at, source->label,
		    NULL, (double)clock_wall_ns() / (double)NS_PER_S);
	if (cluster_is_leader(replica_cluster(source->poller->replica)) &&
	    !source->poller->rt->stopping)
		record_status(source, error);
}

/* Ends a failed download and backs off exponentially, with jitter. */
static void
fail_with_backoff(struct source *source, const char *error)
{
	uint64_t every = (uint64_t)every_ns(source);
	uint64_t backoff = backoff_delay(every, (uint64_t)source->kind->backoff_max_ns,
	    source->n_failed++);

	if (backoff > every)
		source->next_ns = clock_wall_ns() +
		    (int64_t)backoff_jitter((every + backoff) / 2, backoff);
	finish(source, error);
}

static void submit_next(struct source_poller *poller);

static void
on_submitted(enum err code, const char *text, struct value result, uint64_t revision, void *data)
{
	struct source *source = data;
	struct source_poller *poller = source->poller;

	UNUSED(result);
	UNUSED(revision);
	source->load->submitting = false;
	finish(source, code == OK ? NULL : text);
	submit_next(poller);
}

/* The name comes first, because file servers often send one media type for everything. */
static enum text_format
document_format(const struct source *source, struct str url)
{
	enum text_format format;

	url = str_take_until(&url, "#");
	format = text_format_from_name(str_take_until(&url, "?"));
	return format != TEXT_UNNAMED ? format : source->media_format;
}

static void
submit_document(struct source *source, const struct row_document *row)
{
	struct arena *arena = arena_new();
	struct str fetched = data_fetched_sha256(row);
	struct held_change held;
	struct document document = {
		.region = row->region,
		.namespace = row->namespace,
		.path = row->path,
		.principal = runtime_principal(source->poller->rt, arena),
		.text = buf_str(&source->body),
		.format = document_format(source, row->source.url),
		.note = VALUE_UNDEF,
		.from = arena_strndup(arena, row->path.p, row->path.len),
		.sha256 = arena_strndup(arena, fetched.p, fetched.len),
		.pull = source->revision,
	};

	/* Content that is held for lack of evidence is checked again at each poll. */
	held_change_read(row->held, &held);
	if (held.retry) {
		document.undecided = document.sha256;
		document.sha256 = NULL;
	}
	if (document_submit(source->poller->service, &document, on_submitted, source) != OK)
		on_submitted(ERR_BUSY, "the validation queue is full", VALUE_UNDEF, 0, source);
	arena_free(arena);
}

/* Bundles */

static void
verdict_clear(struct verdict *verdict)
{
	buf_fini(&verdict->etag);
	buf_fini(&verdict->error);
	*verdict = (struct verdict){ .until_ns = 0 };
}

/* Returns true if the cached verdict is usable. An expiry beyond the TTL comes
 * from a clock that was ahead. */
static bool
verdict_is_valid(const struct verdict *verdict)
{
	int64_t left = verdict->until_ns - clock_wall_ns();

	return verdict->sha256[0] != '\0' &&
	    (verdict->error.len == 0 || (left > 0 && left <= REJECTION_TTL_S * NS_PER_S));
}

/* Repeats the cached verdict for an unchanged bundle. */
static void
finish_unchanged(struct source *source)
{
	finish(source, source->verdict.error.len == 0 ? NULL : buf_cstr(&source->verdict.error));
}

/* Returns true if the result depends on the bundle and is not transient. */
static bool
is_verdict(enum err e)
{
	return e == OK || e == ERR_REFUSED || e == ERR_INVAL || e == ERR_LIMIT || e == ERR_SYNTAX ||
	    e == ERR_CORRUPT || e == ERR_VERSION;
}

static void
on_bundle_pushed(struct request *request, enum err code, const char *text, struct value result,
    uint64_t revision, bool more)
{
	struct source *source = request->owner;
	struct str delivered = wire_str_or(result, "sha256", STR(""));

	assert(!more);
	/* The same files were delivered in another archive, for which the new ETag now stands. */
	if (code == OK && delivered.len == SHA256_HEX_SIZE - 1)
		memcpy(source->verdict.sha256, delivered.p, delivered.len);
	if (text == NULL)
		text = err_text(code);
	if (!is_verdict(code))
		verdict_clear(&source->verdict);
	else if (code != OK)
		buf_add_c(&source->verdict.error, text);
	on_submitted(code, text, result, revision, source);
	request_free(request);
}

/* Pushes a bundle unless the row shows that it was the last one accepted. An
 * operator's rollback therefore lasts until the source changes. */
static void
submit_bundle(struct source *source, const struct row_document *row)
{
	struct verdict *verdict = &source->verdict;
	char sha256[SHA256_HEX_SIZE];
	struct request *request;
	bool same;

	sha256_hex(source->body.data, source->body.len, sha256);
	same = verdict_is_valid(verdict) && strcmp(sha256, verdict->sha256) == 0;
	if (!same) {
		verdict_clear(verdict);
		memcpy(verdict->sha256, sha256, sizeof(sha256));
		verdict->until_ns = clock_wall_ns() + REJECTION_TTL_S * NS_PER_S;
	}
	buf_clear(&verdict->etag);
	buf_add_str(&verdict->etag, buf_str(&source->etag));
	if (same || str_eq_c(row->sha256, sha256)) {
		source->load->submitting = false;
		finish_unchanged(source);
		return;
	}
	request = request_new(source->poller->service->rpc);
	request->respond = on_bundle_pushed;
	request->owner = source;
	request->principal = runtime_principal(source->poller->rt, request->arena);
	request->body = str_from(arena_memdup(request->arena, source->body.data, source->body.len),
	    source->body.len);
	request->forwarding.forwarded = true; /* disables forwarding and retries */
	request->forwarding.deadline_ns = clock_mono_ns() + PULL_PUSH_TIMEOUT_MS * NS_PER_MS;
	request->args = value_copy(request->arena,
	    OBJECT(request->arena, { "region", value_string(row->region) },
		{ "namespace", row_text(row->namespace) },
		/* The region's name was checked when the source was set. */
		{ "create_region", value_bool(true) }, { "from", value_string(row->source.url) }));
	request_routing_read(request->args, &request->routing);
	bundle_push(source->poller->service, request, &row->source);
}

/* Submission queue */

static void
submit(struct source *source)
{
	struct arena *arena = arena_new();
	struct row_document row;

	source->fetched = false;
	if (read_row(source, arena, &row)) {
		source->load->submitting = true;
		source->kind->put(source, &row);
	} else {
		finish(source, NULL); /* the source was deleted or replaced */
	}
	buf_fini(&source->body);
	buf_fini(&source->etag);
	arena_free(arena);
}

static void
submit_next(struct source_poller *poller)
{
	struct map_entry *entry;

	for (size_t i = 0; (entry = map_next(&poller->sources, &i)) != NULL;) {
		struct source *source = entry->data;

		if (source->fetched && !source->load->submitting)
			submit(source);
	}
}

static void
enqueue(struct source *source)
{
	source->fetched = true;
	submit_next(source->poller);
}

/* Folders of archives */

/* A job that replaces a download with one of its folders. It precedes the comparison of digests,
 * so a change elsewhere in the archive makes no new version, and does not end a rollback. */
struct extraction {
	struct source *source; /* stays busy, so only this job uses its body */
	char *folder;
	struct buf bundle;
	enum err e;
	struct diag diag;
};

static void
extraction_run(void *data)
{
	struct extraction *job = data;

	job->e = bundle_extract_folder(buf_str(&job->source->body), job->folder, &job->bundle,
	    &job->diag);
}

static void
extraction_done(void *data)
{
	struct extraction *job = data;
	struct source *source = job->source;
	char error[DIAG_FILE_MAX + DIAG_TEXT_MAX];

	buf_fini(&source->body);
	if (job->e == OK) {
		source->body = job->bundle;
		enqueue(source);
	} else {
		buf_fini(&job->bundle);
		buf_fini(&source->etag);
		diag_format(&job->diag, error, sizeof(error));
		finish(source, error);
	}
	mem_free(job->folder);
	mem_free(job);
}

static void
extraction_start(struct source *source, struct str folder)
{
	struct extraction *job = mem_zalloc(sizeof(*job));

	job->source = source;
	job->folder = mem_memdup0(folder.p, folder.len);
	if (bundle_service_submit(source->poller->service, NULL, source->scope, extraction_run,
		extraction_done, job) != OK) {
		job->e = err_set(&job->diag, ERR_BUSY, "the validation queue is full");
		extraction_done(job);
	}
}

/* Responses */

/* Returns true if the download is an archive that was submitted before, and thus needs no
 * repacking. */
static bool
is_known_archive(const struct source *source, const struct row_document *row)
{
	char sha256[SHA256_HEX_SIZE];

	sha256_hex(source->body.data, source->body.len, sha256);
	return strcmp(sha256, source->verdict.sha256) == 0 || str_eq_c(row->sha256, sha256);
}

static void
on_downloaded(struct source *source)
{
	struct arena *arena = arena_new();
	struct row_document row;
	bool is_bundle = source->path.len == 0 && read_row(source, arena, &row);

	if (is_bundle && row.source.folder.len != 0)
		extraction_start(source, row.source.folder);
	else if (is_bundle && !is_known_archive(source, &row))
		extraction_start(source, STR("."));
	else
		enqueue(source);
	arena_free(arena);
}

static void
on_response(void *owner, const struct http_reply *reply)
{
	struct source *source = owner;
	char error[64];

	if (reply->e != OK) {
		fail_with_backoff(source,
		    reply->text[0] != '\0' ? reply->text : err_text(reply->e));
	} else if (reply->status == 304 && source->verdict.sha256[0] != '\0') {
		source->n_failed = 0;
		finish_unchanged(source);
	} else if (reply->status != 200) {
		(void)snprintf(error, sizeof(error), "the server returned HTTP status %u",
		    reply->status);
		fail_with_backoff(source, error);
	} else {
		buf_add_str(&source->body, reply->body);
		buf_add_str(&source->etag, reply->etag);
		source->media_format = text_format_from_media_type(reply->content_type);
		source->n_failed = 0;
		on_downloaded(source);
	}
}

/* Scheduling */

/* The archive of a whole repository may be larger than the bundle in one of its folders. */
static size_t
reply_max(const struct source *source)
{
	return is_of_namespace(source) && source->row.folder.len == 0 ?
	    source->kind->namespace_reply_max :
	    source->kind->reply_max;
}

static void
start_download(struct source *source, int64_t now_ns)
{
	const struct row_polled_source *row = &source->row;
	struct source_poller *poller = source->poller;
	int64_t every = every_ns(source);
	struct arena *arena = arena_new();
	const struct user_url url = { USER_URL_SOURCE, row->url, source->scope.region,
		row->regional, source->scope.namespace };
	const char *headers[2] = { NULL };
	struct http_call_options request = {
		.headers = headers,
		.reply_max = reply_max(source),
		.timeout_ms = source->kind->timeout_ms,
		.fn = on_response,
		.follow_redirects = true,
		.owner = source,
	};
	struct diag diag = { 0 };

	set_busy(source, true);
	/* Align to multiples of the interval, so that a new leader keeps the
	 * schedule. */
	source->next_ns = now_ns - now_ns % every + every;
	if (verdict_is_valid(&source->verdict) && source->verdict.etag.len != 0)
		headers[0] = arena_printf(arena, "If-None-Match: %s",
		    buf_cstr(&source->verdict.etag));
	if (user_url_prepare(poller->rt->config, &url, arena, &request, &diag) != OK ||
	    http_call(poller->rt->http, &request, NULL, &diag) != OK)
		finish(source, diag.text);
	arena_free(arena);
}

static struct scope_load *
load_acquire(struct source_poller *poller, struct str scope)
{
	struct scope_load *load = map_get(&poller->loads, scope);

	if (load == NULL) {
		load = mem_zalloc(sizeof(*load));
		load->name = mem_memdup0(scope.p, scope.len);
		(void)map_put(&poller->loads, str_from_c(load->name), load);
	}
	load->n_sources++;
	return load;
}

static void
load_release(struct source_poller *poller, struct scope_load *load)
{
	if (--load->n_sources != 0)
		return;
	(void)map_delete(&poller->loads, str_from_c(load->name));
	mem_free(load->name);
	mem_free(load);
}

static struct source *
source_new(struct source_poller *poller, const struct source_kind *kind, const char *key,
    struct arena *arena)
{
	struct source *source = mem_zalloc(sizeof(*source));
	const char *label;
	struct str scope;

	source->poller = poller;
	source->kind = kind;
	source->key = mem_memdup0(key, strlen(key));
	source->path = str_from_c(source->key);
	scope = str_take_until(&source->path, ":");
	source->scope = scope_parse(scope);
	source->load = load_acquire(poller, scope);
	label = source->path.len == 0 ?
	    source->load->name :
	    arena_printf(arena, "%s%s" STR_FMT, source->load->name,
		is_of_namespace(source) ? ":" : "/", STR_ARG(source->path));
	source->label = mem_memdup0(label, strlen(label));
	(void)map_put(&poller->sources, str_from_c(source->key), source);
	return source;
}

static struct source *
get_or_add_source(struct source_poller *poller, const struct source_kind *kind,
    const struct row_document *row, struct arena *arena)
{
	const char *key = arena_printf(arena, SCOPE_FMT ":" STR_FMT, SCOPE_ARG(SCOPE_OF(*row)),
	    STR_ARG(row->path));
	struct source *source = map_get(&poller->sources, str_from_c(key));
	uint64_t revision = row->source.revision;

	if (source == NULL)
		source = source_new(poller, kind, key, arena);
	if (source->revision != revision && !source->busy) {
		source->revision = revision;
		source->next_ns = 0;
		source->n_failed = 0;
		verdict_clear(&source->verdict);
	}
	/* Only the row says what was delivered. Another leader or a restore may have changed it. */
	if (!source->busy && source->verdict.error.len == 0 &&
	    !str_eq_c(row->sha256, source->verdict.sha256))
		verdict_clear(&source->verdict);
	source->present = true;
	return source;
}

/* Returns the most overdue source, so that hanging servers cannot starve the
 * others. Resets due times left by a clock that was ahead. */
static struct source *
next_due(struct source_poller *poller, int64_t now_ns)
{
	struct map_entry *entry;
	struct source *due = NULL;

	for (size_t i = 0; (entry = map_next(&poller->sources, &i)) != NULL;) {
		struct source *source = entry->data;

		if (source->next_ns - now_ns > MAX(every_ns(source), source->kind->backoff_max_ns))
			source->next_ns = 0;
		if (!source->present || source->busy || source->next_ns > now_ns ||
		    (due != NULL && source->next_ns >= due->next_ns))
			continue;
		if (may_download(source))
			due = source;
	}
	return due;
}

/* Removes deleted sources once they are idle. */
static void
remove_deleted(struct source_poller *poller)
{
	struct map_entry *entry;

	for (size_t i = 0; (entry = map_next(&poller->sources, &i)) != NULL;) {
		struct source *source = entry->data;

		if (source->present || source->busy) {
			source->present = false;
			continue;
		}
		(void)map_delete(&poller->sources, entry->key);
		metric_remove_by_label(poller->rt->metrics, source->kind->pulls, source->label);
		metric_remove_by_label(poller->rt->metrics, source->kind->pulled_at, source->label);
		verdict_clear(&source->verdict);
		load_release(poller, source->load);
		mem_free(source->label);
		mem_free(source->key);
		mem_free(source);
	}
}

static const struct source_kind kinds[] = {
	{ "document", STATE_TABLE_DATA, STATE_RECORD_DATA_ERROR, METRIC_PULLS, METRIC_PULLED_AT,
	    STATE_DATA_MAX, STATE_NAMESPACE_DATA_MAX, PULL_TIMEOUT_MS, 0, submit_document },
	{ "bundle", STATE_TABLE_PULL, STATE_RECORD_BUNDLE_ERROR, METRIC_BUNDLE_PULLS,
	    METRIC_BUNDLE_PULLED_AT, STATE_BUNDLE_MAX, STATE_NAMESPACE_BUNDLE_MAX,
	    PULL_BUNDLE_TIMEOUT_MS, BACKOFF_MAX_S * NS_PER_S, submit_bundle },
};

/* Synchronizes the sources with the state. */
static enum err
read_sources(struct source_poller *poller, struct state_view *view, struct arena *arena)
{
	struct row_document row;
	struct value rows;

	for (size_t k = 0; k < ARRAY_LEN(kinds); k++) {
		enum err e = state_list(view, kinds[k].table, NULL, arena, &rows, NULL);

		if (e != OK)
			return e;
		for (uint32_t i = 0; i < rows.len; i++) {
			row_document_read(rows.items[i], &row);
			if (row.source.known)
				get_or_add_source(poller, &kinds[k], &row, arena)->row = row.source;
		}
	}
	return OK;
}

static void
start_due(struct source_poller *poller, struct arena *arena)
{
	int64_t now_ns = clock_wall_ns();
	struct state_view *view;
	struct source *source;
	enum err e = replica_open_view(poller->replica, &view, NULL);

	if (e != OK)
		return;
	e = read_sources(poller, view, arena);
	state_view_close(view);
	if (e != OK)
		return;
	while ((source = next_due(poller, now_ns)) != NULL)
		start_download(source, now_ns);
	remove_deleted(poller);
}

/* Clears the cached verdicts on a follower, because the leader may accept other
 * bundles meanwhile. */
static void
clear_verdicts(struct source_poller *poller)
{
	struct map_entry *entry;

	for (size_t i = 0; (entry = map_next(&poller->sources, &i)) != NULL;) {
		struct source *source = entry->data;

		if (!source->busy)
			verdict_clear(&source->verdict);
	}
}

/* Only the leader reports held changes, so that each raises one alert. */
static void
count_held_changes(const struct source_poller *poller, struct arena *arena)
{
	struct metrics *metrics = poller->rt->metrics;
	struct value rows = value_array(NULL, 0);
	struct state_view *view;

	if (replica_open_view(poller->replica, &view, NULL) != OK)
		return;
	(void)state_held_changes(view, arena, &rows, NULL);
	state_view_close(view);
	for (uint32_t i = 0; i < rows.len; i++) {
		struct row_document row;
		const char *scope;

		row_document_read(rows.items[i], &row);
		scope = scope_text(arena, SCOPE_OF(row));
		metric_set(metrics, METRIC_CHANGES_HELD, scope, NULL,
		    metric_value(metrics, METRIC_CHANGES_HELD, scope, NULL) + 1);
	}
}

static void
on_timer(void *data)
{
	struct source_poller *poller = data;
	struct arena *arena;

	metric_clear(poller->rt->metrics, METRIC_CHANGES_HELD);
	if (!cluster_is_leader(replica_cluster(poller->replica)))
		clear_verdicts(poller);
	if (poller->rt->stopping || !cluster_is_leader(replica_cluster(poller->replica)))
		return;
	arena = arena_new();
	start_due(poller, arena);
	count_held_changes(poller, arena);
	arena_free(arena);
}

enum err
source_list_failures(struct request *request, struct state_view *view, struct value *ret,
    struct diag *diag)
{
	struct arena *arena = request->arena;
	struct value rows, *items;
	enum err e = state_list(view, STATE_TABLE_PULL, NULL, arena, &rows, diag);
	size_t n = 0;

	if (e != OK)
		return e;
	items = arena_array(arena, rows.len, sizeof(*items));
	for (uint32_t i = 0; i < rows.len; i++) {
		struct row_document row;

		row_document_read(rows.items[i], &row);
		if (row.error.known)
			items[n++] = OBJECT(arena, { "region", value_string(row.region) },
			    { "namespace", row_text(row.namespace) },
			    { "url", value_string(row.source.url) },
			    { "reason", value_string(row.error.text) });
	}
	*ret = value_array(items, n);
	return OK;
}

struct source_poller *
source_poller_start(struct bundle_service *service)
{
	struct source_poller *poller = mem_zalloc(sizeof(*poller));

	poller->rt = service->rt;
	poller->replica = service->replica;
	poller->service = service;
	poller->timer = net_timer_new(poller->rt->loop, on_timer, poller);
	net_timer_start(poller->timer, PULL_POLL_MS, PULL_POLL_MS);
	return poller;
}

void
source_poller_stop(struct source_poller *poller)
{
	net_timer_free(poller->timer);
	poller->timer = NULL;
}
