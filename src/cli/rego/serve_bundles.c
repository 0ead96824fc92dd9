/* Polls bundle services with conditional requests (ETag), long polling and
 * exponential backoff.
 *
 * Each bundle cycles through a timer, a download on the event loop, and an
 * activation on the worker thread. A failure leaves the active revision and its
 * ETag in place. */
#include "cli/rego/serve_bundles.h"

#include "base/backoff.h"
#include "cli/rego/bundle_source.h"

enum { DELAY_MIN_MS = 100 }; /* also the first retry delay, which then doubles */

#define SAVED_NAME "bundle.tar.gz"
#define LONG_POLL_TYPE "application/vnd.openpolicyagent.bundles"

/* One attempt to update a bundle. The worker owns it during the activation. */
struct update {
	struct arena *arena;
	struct str archive;
	const char *etag;
	struct bundle bundle;
	const char *error; /* NULL on success */
};

struct polled_bundle {
	struct bundle_poller *poller;
	const struct bundle_source *source;
	struct net_timer *timer;
	struct update update;
	unsigned failures; /* since the last success */
	bool long_polling; /* the service supports it */
	struct buf etag, revision, error;
	bool delta;
	size_t size;
	unsigned http_error; /* the status of a failed request, or 0 */
	int64_t requested_ns, answered_ns, downloaded_ns, activated_ns;
};

struct bundle_poller {
	struct bundle_poller_config config;
	struct http_client *client;
	struct net_pool *pool;
	struct polled_bundle bundles[OPA_BUNDLES_MAX];
	size_t n_bundles;
};

/* -- Activation ----------------------------------------------------------- */

/* Prefixes the policy IDs with the bundle's name, and sets the Rego versions. */
static void
prepare_sources(struct polled_bundle *b)
{
	struct bundle *bundle = &b->update.bundle;
	struct rego_source *sources = arena_array(b->update.arena, bundle->n_sources,
	    sizeof(*sources));

	for (size_t i = 0; i < bundle->n_sources; i++) {
		sources[i] = bundle->sources[i];
		sources[i].file = arena_printf(b->update.arena, "%s/%s", b->source->name,
		    sources[i].file);
		if (!bundle->version_stated[i])
			sources[i].version =
			    compatible_version(b->poller->config.policy->compatible);
	}
	bundle->sources = sources;
}

static void
activate(struct polled_bundle *b)
{
	const struct bundle_poller_config *config = &b->poller->config;
	struct update *u = &b->update;
	struct rego_errors errors = { .arena = u->arena };
	char reason[DIAG_TEXT_MAX + DIAG_FILE_MAX + 32];
	struct diag diag = { 0 };
	struct buf text = { 0 };

	if (bundle_source_read(u->arena, b->source, &config->policy->signing, u->archive,
		&u->bundle, &diag) != OK) {
		diag_format(&diag, reason, sizeof(reason));
		u->error = arena_strdup(u->arena, reason);
		return;
	}
	prepare_sources(b);
	if (policy_check_bundle(u->arena, "", b->source->name, &u->bundle, u->bundle.sources,
		u->bundle.n_sources, NULL, &errors) == OK &&
	    opa_activate(config->opa, b->source->name, u->etag, &u->bundle, &errors) == OK)
		return;
	policy_format_errors(&errors, true, &text);
	u->error = arena_strndup(u->arena, text.data, text.len - 1);
	buf_fini(&text);
}

static const char *
saved_path(const struct polled_bundle *b)
{
	return arena_printf(b->update.arena, "%s/" SAVED_NAME, b->source->saved_in);
}

/* Runs on the worker thread. */
static void
activate_and_save(void *data)
{
	struct polled_bundle *b = data;
	const struct update *u = &b->update;
	struct diag diag = { 0 };

	activate(b);
	if (u->error != NULL || b->source->saved_in == NULL || value_defined(u->bundle.patch))
		return;
	if (file_make_dirs(b->source->saved_in, &diag) != OK ||
	    file_write_atomic(saved_path(b), u->archive.p, u->archive.len, &diag) != OK)
		log_error("cannot save bundle: name=%s error=%s", b->source->name, diag.text);
}

static void
set_text(struct buf *buf, const char *text)
{
	buf_clear(buf);
	buf_add_c(buf, text);
}

static void
record_activation(struct polled_bundle *b)
{
	const struct update *u = &b->update;

	set_text(&b->etag, u->etag);
	set_text(&b->revision, u->bundle.revision);
	b->delta = value_defined(u->bundle.patch);
	b->size = u->archive.len;
	b->activated_ns = clock_wall_ns();
	log_info("activated bundle: name=%s revision=%s", b->source->name, u->bundle.revision);
}

/* Activates the saved copy, verified like a download. Returns true on success. */
static bool
restore(struct polled_bundle *b)
{
	struct buf archive = { 0 };
	struct diag diag = { 0 };
	enum err e;

	if (b->source->saved_in == NULL || b->activated_ns != 0)
		return false;
	b->update = (struct update){ .arena = arena_new(), .etag = "" };
	e = file_read_regular(saved_path(b), BUNDLE_ARCHIVE_BYTES_MAX, &archive, &diag);
	b->update.archive = buf_str(&archive);
	if (e == OK)
		activate(b);
	if (e == OK && b->update.error == NULL)
		record_activation(b);
	else if (e != ERR_NOTFOUND)
		log_warn("cannot load saved bundle: name=%s error=%s", b->source->name,
		    e == OK ? b->update.error : diag.text);
	buf_fini(&archive);
	arena_free(b->update.arena);
	return b->activated_ns != 0;
}

/* -- Polling -------------------------------------------------------------- */

static uint64_t
next_delay_ms(const struct polled_bundle *b)
{
	uint64_t min = b->source->delay_min_ms, max = b->source->delay_max_ms;

	if (b->failures > 0) {
		max = backoff_delay(DELAY_MIN_MS, max, b->failures);
		min = max / 2;
	} else if (b->long_polling) {
		min = max = 0;
	}
	min = backoff_jitter(min, max);
	return MAX(min, (uint64_t)DELAY_MIN_MS);
}

/* Ends a cycle. `error` is NULL on success. */
static void
finish(struct polled_bundle *b, const char *error)
{
	if (error != NULL && !str_eq_c(buf_str(&b->error), error))
		log_error("cannot load bundle, will retry: name=%s error=%s", b->source->name,
		    error);
	set_text(&b->error, error != NULL ? error : "");
	b->failures = error != NULL ? b->failures + 1 : 0;
	/* A local file is loaded once, as in OPA. */
	if (error != NULL || b->source->path == NULL)
		net_timer_start(b->timer, next_delay_ms(b), 0);
	b->poller->config.on_status(b->poller->config.owner);
}

static void
on_activated(void *data)
{
	struct polled_bundle *b = data;

	if (b->update.error == NULL)
		record_activation(b);
	finish(b, b->update.error);
	arena_free(b->update.arena);
}

static void
start_activation(struct polled_bundle *b, struct str archive, struct str etag)
{
	struct arena *arena = arena_new();

	etag = utf8_to_valid(arena, etag);
	b->answered_ns = b->downloaded_ns = clock_wall_ns();
	b->update = (struct update){ .arena = arena,
		.archive = { arena_strndup(arena, archive.p, archive.len), archive.len },
		.etag = arena_strndup(arena, etag.p, etag.len) };
	/* The queue has room for one job per bundle. */
	MUST(net_pool_submit(b->poller->pool, activate_and_save, on_activated, b) == OK);
}

static void
on_reply(void *owner, const struct http_reply *reply)
{
	struct polled_bundle *b = owner;
	struct diag diag = { 0 };

	b->http_error = 0;
	if (reply->e == OK && reply->status == 304 && b->etag.len > 0) {
		b->answered_ns = clock_wall_ns();
		finish(b, NULL);
	} else if (bundle_source_check_reply(reply, &diag) != OK) {
		b->http_error = reply->e == OK || reply->e == ERR_DENIED ? reply->status : 0;
		finish(b, diag.text);
	} else {
		b->long_polling = b->source->long_poll_s > 0 &&
		    str_starts_with(reply->content_type, STR(LONG_POLL_TYPE));
		start_activation(b, reply->body, reply->etag);
	}
}

static enum err
start_download(struct polled_bundle *b, struct diag *diag)
{
	struct http_access access = { 0 };
	unsigned wait_s = b->source->long_poll_s;
	const char *headers[] = { "Prefer: modes=snapshot,delta", NULL, NULL };
	const struct http_call_options request = { .url = b->source->url,
		.headers = headers,
		.reply_max = BUNDLE_ARCHIVE_BYTES_MAX,
		.timeout_ms = BUNDLE_DOWNLOAD_MS + wait_s * 1000,
		.access = &access,
		.follow_redirects = true,
		.fn = on_reply,
		.owner = b };
	struct arena *arena = arena_new();
	enum err e = http_service_load(b->source->service, arena, &access, diag);

	if (access.silence_s != 0)
		access.silence_s += wait_s;
	if (wait_s > 0)
		headers[0] = arena_printf(arena, "%s;wait=%u", headers[0], wait_s);
	if (b->etag.len > 0)
		headers[1] = arena_printf(arena, "If-None-Match: %s", buf_cstr(&b->etag));
	if (e == OK)
		e = http_call(b->poller->client, &request, NULL, diag);
	arena_free(arena);
	return e;
}

static void
poll_bundle(void *data)
{
	struct polled_bundle *b = data;
	struct diag diag = { 0 };

	b->requested_ns = clock_wall_ns();
	if (b->source->path != NULL)
		start_activation(b, STR(""), STR(""));
	else if (start_download(b, &diag) != OK)
		finish(b, diag.text);
}

/* -- Status --------------------------------------------------------------- */

static struct value
time_value(struct arena *arena, int64_t ns)
{
	char text[RFC3339_MAX] = "0001-01-01T00:00:00Z"; /* Go's zero time */

	if (ns != 0)
		clock_format_rfc3339(ns, text);
	return value_string_c(arena_strdup(arena, text));
}

static struct value
bundle_status(const struct polled_bundle *b, struct arena *arena)
{
	const struct {
		const char *name;
		bool present;
		struct value value;
	} fields[] = {
		{ "name", true, value_string_c(b->source->name) },
		{ "active_revision", b->revision.len > 0, value_string(buf_str(&b->revision)) },
		{ "type", b->activated_ns != 0, value_string_c(b->delta ? "delta" : "snapshot") },
		{ "size", b->size > 0, value_int((int64_t)b->size) },
		{ "last_request", true, time_value(arena, b->requested_ns) },
		{ "last_successful_request", true, time_value(arena, b->answered_ns) },
		{ "last_successful_download", true, time_value(arena, b->downloaded_ns) },
		{ "last_successful_activation", true, time_value(arena, b->activated_ns) },
		{ "code", b->failures > 0, value_string_c("bundle_error") },
		{ "message", b->failures > 0,
		    value_string(utf8_to_valid(arena, buf_str(&b->error))) },
		{ "http_code", b->http_error != 0, value_int(b->http_error) },
	};
	struct value status = VALUE_UNDEF;

	for (size_t i = 0; i < ARRAY_LEN(fields); i++)
		if (fields[i].present)
			opa_set_member(arena, &status, fields[i].name, fields[i].value);
	return value_copy(arena, status);
}

struct value
bundle_poller_status(const struct bundle_poller *poller, struct arena *arena)
{
	struct value all = VALUE_UNDEF;

	for (size_t i = 0; i < poller->n_bundles; i++)
		opa_set_member(arena, &all, poller->bundles[i].source->name,
		    bundle_status(&poller->bundles[i], arena));
	return all;
}

const char *
bundle_poller_missing(const struct bundle_poller *poller, struct arena *arena)
{
	const char *names = NULL;

	for (size_t i = 0; i < poller->n_bundles; i++) {
		const char *name = poller->bundles[i].source->name;

		if (poller->bundles[i].activated_ns == 0)
			names = names == NULL ? name : arena_printf(arena, "%s, %s", names, name);
	}
	return names;
}

/* -- Lifecycle ------------------------------------------------------------ */

struct bundle_poller *
bundle_poller_new(uv_loop_t *loop, const struct bundle_poller_config *config)
{
	struct bundle_poller *poller = mem_zalloc(sizeof(*poller));

	poller->config = *config;
	poller->n_bundles = config->settings->bundles.n;
	if (poller->n_bundles == 0)
		return poller;
	poller->client = http_client_new(loop);
	poller->pool = net_pool_new(loop, 1, OPA_BUNDLES_MAX);
	for (size_t i = 0; i < poller->n_bundles; i++) {
		struct polled_bundle *b = &poller->bundles[i];

		b->poller = poller;
		b->source = &config->settings->bundles.items[i];
		b->timer = net_timer_new(loop, poll_bundle, b);
		net_timer_start(b->timer, 0, 0);
	}
	/* A bundle may call the functions of one that is restored after it. */
	for (bool progress = true; progress;) {
		progress = false;
		for (size_t i = 0; i < poller->n_bundles; i++)
			progress |= restore(&poller->bundles[i]);
	}
	return poller;
}

void
bundle_poller_free(struct bundle_poller *poller)
{
	if (poller == NULL)
		return;
	http_client_free(poller->client);
	net_pool_close(poller->pool);
	for (size_t i = 0; i < poller->n_bundles; i++) {
		net_timer_free(poller->bundles[i].timer);
		buf_fini(&poller->bundles[i].etag);
		buf_fini(&poller->bundles[i].revision);
		buf_fini(&poller->bundles[i].error);
	}
	mem_free(poller);
}
