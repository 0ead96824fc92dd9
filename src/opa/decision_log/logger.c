/* The decision logger: a bounded queue, a worker thread that writes to the
 * sink, and HTTP uploads on the event loop. */
#include <stdarg.h>
#include <stdio.h>
#include <unistd.h>

#include "opa/decision_log/internal.h"

enum {
	UPLOAD_TIMEOUT_MS = 30000,
	WARNING_INTERVAL_MS = 60000, /* Between warnings about lost events. */
};

/* -- Adding events -- */

void
ledger_lose(struct ledger *logger, const char *fmt, ...)
{
	struct ledger_count *missed = &logger->missed;
	va_list ap;

	va_start(ap, fmt);
	MUST(pthread_mutex_lock(&logger->lock) == 0);
	missed->lost++;
	if (missed->why[0] == '\0')
		IGNORE_RESULT(vsnprintf(missed->why, sizeof(missed->why), fmt, ap));
	MUST(pthread_mutex_unlock(&logger->lock) == 0);
	va_end(ap);
}

void
ledger_add(struct ledger *logger, struct str event)
{
	bool fits = event.len <= LEDGER_EVENT_MAX;

	MUST(pthread_mutex_lock(&logger->lock) == 0);
	fits = fits && logger->waiting.len + event.len < LEDGER_WAITING_MAX;
	if (fits) {
		buf_add_str(&logger->waiting, event);
		buf_add_byte(&logger->waiting, '\n');
	}
	MUST(pthread_mutex_unlock(&logger->lock) == 0);
	if (!fits && event.len > LEDGER_EVENT_MAX)
		ledger_lose(logger, "an event has %zu bytes, more than the "
		    "limit of %d",
		    event.len, LEDGER_EVENT_MAX);
	else if (!fits)
		ledger_lose(logger, "events arrive faster than they are written");
}

/* -- Worker thread -- */

static void
work(void *data)
{
	struct ledger *logger = data;
	struct buf empty = logger->taken;

	buf_clear(&empty);
	MUST(pthread_mutex_lock(&logger->lock) == 0);
	logger->taken = logger->waiting;
	logger->waiting = empty;
	logger->count = logger->missed;
	logger->missed = (struct ledger_count){ 0 };
	MUST(pthread_mutex_unlock(&logger->lock) == 0);
	if (logger->client == NULL)
		lines_write(&logger->lines, buf_str(&logger->taken),
		    &logger->count);
	else
		upload_work(&logger->upload, buf_str(&logger->taken),
		    &logger->count);
}

/* -- Event loop -- */

static void
report_counts(struct ledger *logger, const struct ledger_count *count)
{
	uint64_t now_ms = uv_now(logger->loop);

	metric_add(logger->metrics, METRIC_DECISION_EVENTS, "written", NULL,
	    (double)count->written);
	metric_add(logger->metrics, METRIC_DECISION_EVENTS, "lost", NULL,
	    (double)count->lost);
	if (logger->client != NULL)
		metric_set(logger->metrics, METRIC_DECISION_BYTES, NULL, NULL,
		    (double)spool_bytes(logger->upload.spool));
	logger->untold += count->lost;
	if (count->why[0] == '\0' || (logger->told_ms != 0 &&
	    now_ms < logger->told_ms + WARNING_INTERVAL_MS))
		return;
	log_warn("decision log events lost: error=%s count=%llu", count->why,
	    (unsigned long long)logger->untold);
	logger->untold = 0;
	logger->told_ms = now_ms;
}

static void poll_logger(void *data);

static void
on_upload_done(void *data, const struct http_reply *reply)
{
	struct ledger *logger = data;
	struct upload *sink = &logger->upload;
	bool accepted = reply->e == OK && reply->status / 100 == 2;

	metric_add(logger->metrics, METRIC_DECISION_UPLOADS,
	    accepted ? "ok" : "failed", NULL, 1);
	if (accepted)
		metric_add(logger->metrics, METRIC_DECISION_EVENTS, "written",
		    NULL, (double)sink->n);
	if (accepted && sink->failures > 0)
		log_info("decision log upload recovered: address=%s", sink->url);
	else if (!accepted && sink->failures == 0 && reply->status != 0)
		log_warn("decision log upload failed, will retry: address=%s "
		    "status=%u", sink->url, reply->status);
	else if (!accepted && sink->failures == 0)
		log_warn("decision log upload failed, will retry: address=%s "
		    "error=%s", sink->url, reply->text);
	sink->asking = false;
	sink->took = accepted;
	upload_plan(sink, accepted, uv_now(logger->loop));
	poll_logger(logger);
}

static void
send_batch(struct ledger *logger)
{
	struct upload *sink = &logger->upload;
	const char *headers[] = { "Content-Type: application/json",
		"Content-Encoding: gzip", "Expect:", NULL, NULL };
	const struct http_ask request = { .url = sink->url,
		.body = buf_str(&sink->ready),
		.headers = headers,
		.timeout_ms = UPLOAD_TIMEOUT_MS,
		.ca_file = sink->trust.ca,
		.certificate = sink->trust.certificate,
		.key = sink->trust.key,
		.fn = on_upload_done,
		.owner = logger };
	struct diag diag = { 0 };

	if (sink->authorization.len > 0)
		headers[3] = buf_cstr(&sink->authorization);
	sink->asking = true;
	if (http_call(logger->client, &request, NULL, &diag) != OK)
		on_upload_done(logger, &(struct http_reply){ .e = diag.code,
		    .text = diag.text });
	buf_fini(&sink->ready);
}

static void
on_work_done(void *data)
{
	struct ledger *logger = data;

	logger->working = false;
	report_counts(logger, &logger->count);
	if (atomic_load(&logger->stopping) || !logger->upload.wanted)
		return;
	if (logger->upload.ready.len > 0)
		send_batch(logger);
	else /* The spool is empty or unreadable. */
		upload_plan(&logger->upload,
		    spool_bytes(logger->upload.spool) == 0,
		    uv_now(logger->loop));
}

static void
poll_logger(void *data)
{
	struct ledger *logger = data;
	bool has_work;

	if (logger->working)
		return;
	MUST(pthread_mutex_lock(&logger->lock) == 0);
	has_work = logger->waiting.len > 0 || logger->missed.lost > 0;
	MUST(pthread_mutex_unlock(&logger->lock) == 0);
	if (logger->client != NULL)
		has_work |= upload_is_due(&logger->upload, uv_now(logger->loop));
	if (has_work)
		logger->working = net_pool_submit(logger->pool, work, on_work_done,
		    logger) == OK;
}

/* -- Lifecycle -- */

static bool
is_url(const char *to)
{
	return strstr(to, "://") != NULL;
}

enum err
ledger_new(uv_loop_t *loop, const struct ledger_config *config,
    struct ledger **ret, struct diag *diag)
{
	struct ledger *logger;
	enum err e = OK;

	*ret = NULL;
	if (config->to == NULL || config->to[0] == '\0')
		return OK;
	logger = mem_zalloc(sizeof(*logger));
	if (is_url(config->to)) {
		e = upload_open(&logger->upload, config, diag);
		if (e != OK) {
			upload_close(&logger->upload);
			mem_free(logger);
			return e;
		}
		logger->client = http_client_new(loop);
	} else if (strcmp(config->to, "-") != 0) {
		logger->lines.path = mem_strdup(config->to);
	}
	logger->loop = loop;
	logger->metrics = config->metrics;
	logger->lines.stream = config->stream != 0 ? config->stream :
						     STDOUT_FILENO;
	logger->lines.stopping = &logger->stopping;
	MUST(pthread_mutex_init(&logger->lock, NULL) == 0);
	logger->pool = net_pool_new(loop, 1, 1);
	logger->timer = net_timer_new(loop, poll_logger, logger);
	net_timer_start(logger->timer, LEDGER_POLL_MS, LEDGER_POLL_MS);
	*ret = logger;
	return OK;
}

void
ledger_write(struct ledger *logger)
{
	work(logger);
	report_counts(logger, &logger->count);
}

void
ledger_stop(struct ledger *logger)
{
	if (logger == NULL || atomic_load(&logger->stopping))
		return;
	atomic_store(&logger->stopping, true);
	net_timer_free(logger->timer);
	http_client_free(logger->client);
	net_pool_close(logger->pool);
	logger->upload.taken |= logger->upload.took;
	logger->upload.wanted = false;
	work(logger); /* Flush the events added since the last run. */
	report_counts(logger, &logger->count);
	if (logger->client != NULL)
		upload_close(&logger->upload);
}

void
ledger_free(struct ledger *logger)
{
	if (logger == NULL)
		return;
	ledger_stop(logger);
	MUST(pthread_mutex_destroy(&logger->lock) == 0);
	buf_fini(&logger->waiting);
	buf_fini(&logger->taken);
	mem_free(logger->lines.path);
	mem_free(logger);
}
