/* The decision logger: a bounded queue, a worker thread that writes to the
 * sink, and HTTP uploads on the event loop. */
#include <stdarg.h>
#include <stdio.h>
#include <unistd.h>

#include "base/limit_events.h"
#include "opa/decision_log/internal.h"

enum {
	UPLOAD_TIMEOUT_MS = 30000,
	WARNING_INTERVAL_MS = 60000, /* Between warnings about lost events. */
};

/* The audit log shares this code, but has its own metrics and messages. */
#define LOG_METRIC(logger, name) ((logger)->audit ? METRIC_AUDIT_##name : METRIC_DECISION_##name)
#define LOG_LINE(logger, level, fmt, ...) \
	log_line(level, (logger)->audit ? "audit log " fmt : "decision log " fmt, __VA_ARGS__)

/* -- Adding events -- */

void
decision_log_count_lost(struct decision_logger *logger, const char *fmt, ...)
{
	struct decision_log_counts *missed = &logger->missed;
	va_list ap;

	va_start(ap, fmt);
	MUST(pthread_mutex_lock(&logger->lock) == 0);
	missed->lost++;
	if (missed->reason[0] == '\0')
		(void)vsnprintf(missed->reason, sizeof(missed->reason), fmt, ap);
	MUST(pthread_mutex_unlock(&logger->lock) == 0);
	va_end(ap);
}

void
decision_log_add(struct decision_logger *logger, struct str event)
{
	bool fits = event.len <= DECISION_LOG_EVENT_MAX;

	MUST(pthread_mutex_lock(&logger->lock) == 0);
	fits = fits && logger->waiting.len + event.len < DECISION_LOG_QUEUE_MAX;
	if (fits) {
		buf_add_str(&logger->waiting, event);
		buf_add_byte(&logger->waiting, '\n');
	}
	MUST(pthread_mutex_unlock(&logger->lock) == 0);
	if (!fits)
		limit_reached(LIMIT_ID_LOG_EVENTS);
	if (!fits && event.len > DECISION_LOG_EVENT_MAX)
		decision_log_count_lost(logger, "an event has %zu bytes, more than the limit of %d",
		    event.len, DECISION_LOG_EVENT_MAX);
	else if (!fits)
		decision_log_count_lost(logger, "events arrive faster than they are written");
}

/* -- Worker thread -- */

static void
work(void *data)
{
	struct decision_logger *logger = data;
	struct buf empty = logger->batch;

	buf_clear(&empty);
	MUST(pthread_mutex_lock(&logger->lock) == 0);
	logger->batch = logger->waiting;
	logger->waiting = empty;
	logger->count = logger->missed;
	logger->missed = (struct decision_log_counts){ 0 };
	MUST(pthread_mutex_unlock(&logger->lock) == 0);
	if (logger->client == NULL)
		file_sink_write(&logger->file_sink, buf_str(&logger->batch), &logger->count);
	else
		http_sink_work(&logger->http_sink, buf_str(&logger->batch), &logger->count);
}

/* -- Event loop -- */

static void
report_counts(struct decision_logger *logger, const struct decision_log_counts *count)
{
	uint64_t now_ms = uv_now(logger->loop);

	metric_add(logger->metrics, LOG_METRIC(logger, EVENTS), "written", NULL,
	    (double)count->written);
	metric_add(logger->metrics, LOG_METRIC(logger, EVENTS), "lost", NULL, (double)count->lost);
	if (logger->client != NULL)
		metric_set(logger->metrics, LOG_METRIC(logger, BYTES), NULL, NULL,
		    (double)spool_bytes(logger->http_sink.spool));
	logger->lost_since_warning += count->lost;
	if (count->reason[0] == '\0' ||
	    (logger->last_warning_ms != 0 &&
		now_ms < logger->last_warning_ms + WARNING_INTERVAL_MS))
		return;
	LOG_LINE(logger, LOG_WARN, "events lost: error=%s count=%llu", count->reason,
	    (unsigned long long)logger->lost_since_warning);
	logger->lost_since_warning = 0;
	logger->last_warning_ms = now_ms;
}

static void poll_logger(void *data);

static void
on_upload_done(void *data, const struct http_reply *reply)
{
	struct decision_logger *logger = data;
	struct http_sink *sink = &logger->http_sink;
	bool accepted = reply->e == OK && reply->status / 100 == 2;

	metric_add(logger->metrics, LOG_METRIC(logger, UPLOADS), accepted ? "ok" : "failed", NULL,
	    1);
	if (accepted)
		metric_add(logger->metrics, LOG_METRIC(logger, EVENTS), "written", NULL,
		    (double)sink->n);
	if (accepted && sink->failures > 0)
		LOG_LINE(logger, LOG_INFO, "upload recovered: address=%s", sink->url);
	else if (!accepted && sink->failures == 0 && reply->status != 0)
		LOG_LINE(logger, LOG_WARN, "upload failed, will retry: address=%s status=%u",
		    sink->url, reply->status);
	else if (!accepted && sink->failures == 0)
		LOG_LINE(logger, LOG_WARN, "upload failed, will retry: address=%s error=%s",
		    sink->url, reply->text);
	sink->in_flight = false;
	sink->acked = accepted;
	http_sink_schedule(sink, accepted, uv_now(logger->loop));
	poll_logger(logger);
}

static void
send_batch(struct decision_logger *logger)
{
	struct http_sink *sink = &logger->http_sink;
	const char *headers[] = { "Content-Type: application/json", "Content-Encoding: gzip",
		"Expect:", NULL };
	const struct http_call_options request = { .url = sink->url,
		.body = buf_str(&sink->ready),
		.headers = headers,
		.timeout_ms = UPLOAD_TIMEOUT_MS,
		.access = &sink->access,
		.fn = on_upload_done,
		.owner = logger };
	struct diag diag = { 0 };

	sink->in_flight = true;
	if (http_call(logger->client, &request, NULL, &diag) != OK)
		on_upload_done(logger, &(struct http_reply){ .e = diag.code, .text = diag.text });
	buf_fini(&sink->ready);
}

static void
on_work_done(void *data)
{
	struct decision_logger *logger = data;

	logger->working = false;
	report_counts(logger, &logger->count);
	if (atomic_load(&logger->stopping) || !logger->http_sink.needs_batch)
		return;
	if (logger->http_sink.ready.len > 0)
		send_batch(logger);
	else /* The spool is empty or unreadable. */
		http_sink_schedule(&logger->http_sink, spool_bytes(logger->http_sink.spool) == 0,
		    uv_now(logger->loop));
}

static void
poll_logger(void *data)
{
	struct decision_logger *logger = data;
	bool has_work;

	if (logger->working)
		return;
	MUST(pthread_mutex_lock(&logger->lock) == 0);
	has_work = logger->waiting.len > 0 || logger->missed.lost > 0;
	MUST(pthread_mutex_unlock(&logger->lock) == 0);
	if (logger->client != NULL)
		has_work |= http_sink_has_work(&logger->http_sink, uv_now(logger->loop));
	if (has_work)
		logger->working = net_pool_submit(logger->pool, work, on_work_done, logger) == OK;
}

/* -- Lifecycle -- */

static bool
is_url(const char *to)
{
	return strstr(to, "://") != NULL;
}

struct decision_log_config
decision_log_daemon_config(const struct decision_log_config *keys, const char *data_dir,
    struct metrics *metrics)
{
	struct decision_log_config config = *keys;

	config.directory = data_dir;
	config.metrics = metrics;
	/* A wide range keeps the uploads of a fleet from synchronizing. */
	config.delay_min_ms = config.delay_max_ms / 5;
	return config;
}

enum err
decision_log_check(const struct decision_log_config *config, struct diag *diag)
{
	return config->to == NULL || !is_url(config->to) ? OK : http_sink_check(config, 0, diag);
}

enum err
decision_log_new(uv_loop_t *loop, const struct decision_log_config *config,
    struct decision_logger **ret, struct diag *diag)
{
	struct decision_logger *logger;
	enum err e = OK;

	*ret = NULL;
	if (config->to == NULL || config->to[0] == '\0')
		return OK;
	logger = mem_zalloc(sizeof(*logger));
	if (is_url(config->to)) {
		e = http_sink_open(&logger->http_sink, config, diag);
		if (e != OK) {
			http_sink_close(&logger->http_sink);
			mem_free(logger);
			return e;
		}
		logger->client = http_client_new(loop);
	} else if (strcmp(config->to, "-") != 0) {
		logger->file_sink.path = mem_strdup(config->to);
	}
	logger->loop = loop;
	logger->audit = config->audit;
	logger->metrics = config->metrics;
	logger->file_sink.stream = config->stream != 0 ? config->stream : STDOUT_FILENO;
	logger->file_sink.stopping = &logger->stopping;
	MUST(pthread_mutex_init(&logger->lock, NULL) == 0);
	logger->pool = net_pool_new(loop, 1, 1);
	logger->timer = net_timer_new(loop, poll_logger, logger);
	net_timer_start(logger->timer, DECISION_LOG_POLL_MS, DECISION_LOG_POLL_MS);
	*ret = logger;
	return OK;
}

bool
decision_log_drain(struct decision_logger *logger)
{
	struct http_sink *sink = &logger->http_sink;

	if (sink->delay_max_ms > 0)
		sink->due_ms = sink->delay_min_ms = sink->delay_max_ms = 0;
	poll_logger(logger);
	return !logger->working && spool_bytes(sink->spool) == 0;
}

void
decision_log_stop(struct decision_logger *logger)
{
	if (logger == NULL || atomic_load(&logger->stopping))
		return;
	atomic_store(&logger->stopping, true);
	net_timer_free(logger->timer);
	http_client_free(logger->client);
	net_pool_close(logger->pool);
	logger->http_sink.ack_pending |= logger->http_sink.acked;
	logger->http_sink.needs_batch = false;
	work(logger); /* Flush the events added since the last run. */
	report_counts(logger, &logger->count);
	if (logger->client != NULL)
		http_sink_close(&logger->http_sink);
}

void
decision_log_free(struct decision_logger *logger)
{
	if (logger == NULL)
		return;
	decision_log_stop(logger);
	MUST(pthread_mutex_destroy(&logger->lock) == 0);
	buf_fini(&logger->waiting);
	buf_fini(&logger->batch);
	mem_free(logger->file_sink.path);
	mem_free(logger);
}
