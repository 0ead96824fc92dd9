/* The ledger on the loop: hands what was added to its thread, and arrays to the
 * collector. */
#include <stdarg.h>
#include <stdio.h>
#include <unistd.h>

#include "opa/decision_log/internal.h"

enum {
	UPLOAD_TIMEOUT_MS = 30000,
	TELL_MS = 60000, /* between two lines of the log about lost events */
};

/* -- adding ----------------------------------------------------------------- */

void
ledger_lose(struct ledger *ledger, const char *fmt, ...)
{
	struct ledger_count *missed = &ledger->missed;
	va_list ap;

	va_start(ap, fmt);
	MUST(pthread_mutex_lock(&ledger->lock) == 0);
	missed->lost++;
	if (missed->why[0] == '\0')
		IGNORE_RESULT(vsnprintf(missed->why, sizeof(missed->why), fmt, ap));
	MUST(pthread_mutex_unlock(&ledger->lock) == 0);
	va_end(ap);
}

void
ledger_add(struct ledger *ledger, struct str event)
{
	bool fits = event.len <= LEDGER_EVENT_MAX;

	MUST(pthread_mutex_lock(&ledger->lock) == 0);
	fits = fits && ledger->waiting.len + event.len < LEDGER_WAITING_MAX;
	if (fits) {
		buf_add_str(&ledger->waiting, event);
		buf_add_byte(&ledger->waiting, '\n');
	}
	MUST(pthread_mutex_unlock(&ledger->lock) == 0);
	if (!fits && event.len > LEDGER_EVENT_MAX)
		ledger_lose(ledger, "one has %zu bytes, more than %d",
		    event.len, LEDGER_EVENT_MAX);
	else if (!fits)
		ledger_lose(ledger, "they come faster than they are written");
}

/* -- on its thread ---------------------------------------------------------- */

static void
work(void *data)
{
	struct ledger *ledger = data;
	struct buf empty = ledger->taken;

	buf_clear(&empty);
	MUST(pthread_mutex_lock(&ledger->lock) == 0);
	ledger->taken = ledger->waiting;
	ledger->waiting = empty;
	ledger->count = ledger->missed;
	ledger->missed = (struct ledger_count){ 0 };
	MUST(pthread_mutex_unlock(&ledger->lock) == 0);
	if (ledger->client == NULL)
		lines_write(&ledger->lines, buf_str(&ledger->taken),
		    &ledger->count);
	else
		upload_work(&ledger->upload, buf_str(&ledger->taken),
		    &ledger->count);
}

/* -- on the loop ------------------------------------------------------------ */

static void
tell(struct ledger *ledger, const struct ledger_count *count)
{
	uint64_t now_ms = uv_now(ledger->loop);

	metric_add(ledger->metrics, METRIC_DECISION_EVENTS, "written", NULL,
	    (double)count->written);
	metric_add(ledger->metrics, METRIC_DECISION_EVENTS, "lost", NULL,
	    (double)count->lost);
	if (ledger->client != NULL)
		metric_set(ledger->metrics, METRIC_DECISION_BYTES, NULL, NULL,
		    (double)spool_bytes(ledger->upload.spool));
	ledger->untold += count->lost;
	if (count->why[0] == '\0' || (ledger->told_ms != 0 &&
	    now_ms < ledger->told_ms + TELL_MS))
		return;
	log_warn("decision log: %s (events that were lost: %llu)", count->why,
	    (unsigned long long)ledger->untold);
	ledger->untold = 0;
	ledger->told_ms = now_ms;
}

static void poll_ledger(void *data);

static void
answered(void *data, const struct http_reply *reply)
{
	struct ledger *ledger = data;
	struct upload *upload = &ledger->upload;
	bool took = reply->e == OK && reply->status / 100 == 2;

	metric_add(ledger->metrics, METRIC_DECISION_UPLOADS,
	    took ? "ok" : "failed", NULL, 1);
	if (took)
		metric_add(ledger->metrics, METRIC_DECISION_EVENTS, "written",
		    NULL, (double)upload->n);
	if (took && upload->failures > 0)
		log_info("decision log: %s takes events again", upload->url);
	else if (!took && upload->failures == 0 && reply->status != 0)
		log_warn("decision log: %s answers %u: events are kept, and "
		    "sent later", upload->url, reply->status);
	else if (!took && upload->failures == 0)
		log_warn("decision log: %s: %s: events are kept, and sent "
		    "later", upload->url, reply->text);
	upload->asking = false;
	upload->took = took;
	upload_plan(upload, took, uv_now(ledger->loop));
	poll_ledger(ledger);
}

static void
send_array(struct ledger *ledger)
{
	struct upload *upload = &ledger->upload;
	const char *headers[] = { "Content-Type: application/json",
		"Content-Encoding: gzip", "Expect:", NULL, NULL };
	const struct http_ask ask = { .url = upload->url,
		.body = buf_str(&upload->ready),
		.headers = headers,
		.timeout_ms = UPLOAD_TIMEOUT_MS,
		.ca_file = upload->trust.ca,
		.certificate = upload->trust.certificate,
		.key = upload->trust.key,
		.fn = answered,
		.owner = ledger };
	struct diag diag = { 0 };

	if (upload->authorization.len > 0)
		headers[3] = buf_cstr(&upload->authorization);
	upload->asking = true;
	if (http_call(ledger->client, &ask, NULL, &diag) != OK)
		answered(ledger, &(struct http_reply){ .e = diag.code,
		    .text = diag.text });
	buf_fini(&upload->ready);
}

static void
worked(void *data)
{
	struct ledger *ledger = data;

	ledger->working = false;
	tell(ledger, &ledger->count);
	if (atomic_load(&ledger->stopping) || !ledger->upload.wanted)
		return;
	if (ledger->upload.ready.len > 0)
		send_array(ledger);
	else /* there was nothing left, or it cannot be read */
		upload_plan(&ledger->upload,
		    spool_bytes(ledger->upload.spool) == 0,
		    uv_now(ledger->loop));
}

static void
poll_ledger(void *data)
{
	struct ledger *ledger = data;
	bool due;

	if (ledger->working)
		return;
	MUST(pthread_mutex_lock(&ledger->lock) == 0);
	due = ledger->waiting.len > 0 || ledger->missed.lost > 0;
	MUST(pthread_mutex_unlock(&ledger->lock) == 0);
	if (ledger->client != NULL)
		due |= upload_is_due(&ledger->upload, uv_now(ledger->loop));
	if (due)
		ledger->working = net_pool_submit(ledger->pool, work, worked,
		    ledger) == OK;
}

/* -- its life --------------------------------------------------------------- */

static bool
is_url(const char *to)
{
	return strstr(to, "://") != NULL;
}

enum err
ledger_new(uv_loop_t *loop, const struct ledger_config *config,
    struct ledger **ret, struct diag *diag)
{
	struct ledger *ledger;
	enum err e = OK;

	*ret = NULL;
	if (config->to == NULL || config->to[0] == '\0')
		return OK;
	ledger = mem_zalloc(sizeof(*ledger));
	if (is_url(config->to)) {
		e = upload_open(&ledger->upload, config, diag);
		if (e != OK) {
			upload_close(&ledger->upload);
			mem_free(ledger);
			return e;
		}
		ledger->client = http_client_new(loop);
	} else if (strcmp(config->to, "-") != 0) {
		ledger->lines.path = mem_strdup(config->to);
	}
	ledger->loop = loop;
	ledger->metrics = config->metrics;
	ledger->lines.stream = config->stream != 0 ? config->stream :
						     STDOUT_FILENO;
	ledger->lines.stopping = &ledger->stopping;
	MUST(pthread_mutex_init(&ledger->lock, NULL) == 0);
	ledger->pool = net_pool_new(loop, 1, 1);
	ledger->timer = net_timer_new(loop, poll_ledger, ledger);
	net_timer_start(ledger->timer, LEDGER_POLL_MS, LEDGER_POLL_MS);
	*ret = ledger;
	return OK;
}

void
ledger_write(struct ledger *ledger)
{
	work(ledger);
	tell(ledger, &ledger->count);
}

void
ledger_stop(struct ledger *ledger)
{
	if (ledger == NULL || atomic_load(&ledger->stopping))
		return;
	atomic_store(&ledger->stopping, true);
	net_timer_free(ledger->timer);
	http_client_free(ledger->client);
	net_pool_close(ledger->pool);
	ledger->upload.taken |= ledger->upload.took;
	ledger->upload.wanted = false;
	work(ledger); /* what was added since */
	tell(ledger, &ledger->count);
	if (ledger->client != NULL)
		upload_close(&ledger->upload);
}

void
ledger_free(struct ledger *ledger)
{
	if (ledger == NULL)
		return;
	ledger_stop(ledger);
	MUST(pthread_mutex_destroy(&ledger->lock) == 0);
	buf_fini(&ledger->waiting);
	buf_fini(&ledger->taken);
	mem_free(ledger->lines.path);
	mem_free(ledger);
}
