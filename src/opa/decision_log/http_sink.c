/* Decision log sink that uploads gzipped batches to an HTTP collector. It sizes
 * batches adaptively and retries with exponential backoff and jitter. */
#include <stdio.h>

#include "base/backoff.h"
#include "opa/decision_log/internal.h"

enum {
	RETRY_MS = 1000, /* The first retry delay, which then doubles. */
	RETRY_MAX_MS = 60000,
	UPLOAD_BYTES = 32 << 10, /* OPA's default upload_size_limit_bytes. */
};

/* -- Lifecycle -- */

enum err
http_sink_check(const struct decision_log_config *config, unsigned flags, struct diag *diag)
{
	if (config->service == NULL &&
	    http_service_check(config->audit ? "audit-log" : "decision-log", str_from_c(config->to),
		flags, diag) != OK)
		return ERR_INVAL;
	if (config->directory[0] == '\0')
		return err_set(diag, ERR_INVAL,
		    "decision-log: uploading to a collector requires a data directory for the "
		    "spool");
	return OK;
}

static char *
upload_url(const struct decision_log_config *config, const char *base)
{
	const char *resource = config->resource, *host = strstr(base, "://");
	struct str to = str_from_c(base);
	struct buf url = { 0 };

	if (resource == NULL || resource[0] == '\0') {
		const char *path = host == NULL ? NULL : strchr(host + 3, '/');

		if (path != NULL && path[1] != '\0')
			return mem_strdup(base);
		resource = config->audit ? "/audit" : "/logs";
	}
	if (str_ends_with(to, STR("/")))
		to.len--;
	buf_printf(&url, STR_FMT "%s%s", STR_ARG(to), resource[0] == '/' ? "" : "/", resource);
	buf_cstr(&url);
	return buf_take(&url);
}

enum err
http_sink_open(struct http_sink *sink, const struct decision_log_config *config, struct diag *diag)
{
	struct buf spool = { 0 };
	enum err e;

	sink->packed_max = config->upload_max != 0 ? config->upload_max : UPLOAD_BYTES;
	sink->text_max = sink->packed_max;
	sink->delay_min_ms = config->delay_min_ms;
	sink->delay_max_ms = MAX(config->delay_max_ms, config->delay_min_ms);
	/* While a credential file is missing, the events wait in the spool. */
	e = http_sink_check(config, HTTP_SERVICE_SYNTAX_ONLY, diag);
	sink->service_arena = arena_new();
	if (config->service != NULL)
		sink->service = *config->service;
	else if (e == OK)
		e = http_service_parse(str_from_c(config->to), 0, sink->service_arena,
		    &sink->service, diag);
	if (e != OK)
		return e;
	sink->url = upload_url(config, sink->service.url);
	buf_printf(&spool, "%s/%s", config->directory, config->audit ? "audit" : "decisions");
	e = spool_open(buf_cstr(&spool),
	    MAX(config->spool_mib, (uint64_t)DECISION_LOG_SPOOL_MIN_MIB) << 20, &sink->spool, diag);
	buf_fini(&spool);
	return e;
}

void
http_sink_close(struct http_sink *sink)
{
	spool_close(sink->spool);
	buf_fini(&sink->ready);
	arena_free(sink->access_arena);
	arena_free(sink->service_arena);
	mem_free(sink->url);
}

/* -- Scheduling -- */

bool
http_sink_has_work(struct http_sink *sink, uint64_t now_ms)
{
	uint64_t bytes = spool_bytes(sink->spool);

	sink->ack_pending |= sink->acked;
	sink->acked = false;
	/* A full batch is sent early, except during backoff. */
	sink->needs_batch = !sink->in_flight && bytes > 0 &&
	    (now_ms >= sink->due_ms || (sink->failures == 0 && bytes > sink->text_max));
	return sink->needs_batch || sink->ack_pending;
}

void
http_sink_schedule(struct http_sink *sink, bool succeeded, uint64_t now_ms)
{
	if (succeeded) {
		sink->failures = 0;
		sink->due_ms = sink->more ?
		    now_ms :
		    now_ms + backoff_jitter(sink->delay_min_ms, sink->delay_max_ms);
	} else {
		uint64_t wait = backoff_delay(RETRY_MS,
		    MAX(sink->delay_max_ms, (uint64_t)RETRY_MAX_MS), sink->failures++);

		sink->due_ms = now_ms + backoff_jitter(wait / 2, wait);
	}
}

/* -- Worker thread -- */

/* Rereads the credentials, which may have been rotated. */
static enum err
read_secrets(struct http_sink *sink, struct diag *diag)
{
	arena_free(sink->access_arena);
	sink->access_arena = arena_new();
	return http_service_load(&sink->service, sink->access_arena, &sink->access, diag);
}

/* Builds a batch from as many of the oldest events as fit. The compression
 * ratio is found by trial and remembered in `text_max`. */
static void
build_batch(struct http_sink *sink, struct decision_log_counts *count)
{
	struct buf text = { 0 };
	uint64_t bytes = 0;

	for (;;) {
		buf_clear(&text);
		buf_add_byte(&text, '[');
		sink->n = spool_peek(sink->spool, sink->text_max, &text);
		buf_add_byte(&text, ']');
		if (sink->n == 0)
			break;
		bytes = text.len + sink->n * (SPOOL_SUM + 1) - 1;
		gzip_compress(&text);
		if (text.len <= sink->packed_max)
			break;
		if (sink->n > 1) {
			sink->text_max = MAX(sink->text_max / 2, (size_t)1);
			continue;
		}
		count->lost++;
		(void)snprintf(count->reason, sizeof(count->reason),
		    "an event of %zu compressed bytes exceeds the upload limit", text.len);
		spool_ack(sink->spool);
	}
	sink->more = spool_bytes(sink->spool) > bytes;
	if (sink->n > 0 && sink->more && text.len <= sink->packed_max / 2)
		sink->text_max = MIN(sink->text_max * 2, (size_t)DECISION_LOG_BATCH_MAX);
	if (sink->n == 0)
		buf_fini(&text);
	sink->ready = text;
}

void
http_sink_work(struct http_sink *sink, struct str events, struct decision_log_counts *count)
{
	uint64_t lost = spool_lost(sink->spool);
	struct diag diag = { 0 };

	if (sink->ack_pending)
		spool_ack(sink->spool);
	sink->ack_pending = false;
	/* Continue even if the disk is full, since uploading frees space. */
	(void)spool_add(sink->spool, events, &diag);
	if (sink->needs_batch && read_secrets(sink, &diag) == OK)
		build_batch(sink, count);
	lost = spool_lost(sink->spool) - lost;
	count->lost += lost;
	if (diag.code != OK)
		(void)snprintf(count->reason, sizeof(count->reason), "%s", diag.text);
	else if (lost > 0)
		(void)snprintf(count->reason, sizeof(count->reason),
		    "the spool is full, or its files are damaged");
}
