/* Arrays of events for a collector: how many fit, and when the next one is due. */
#include <stdio.h>

#include "opa/decision_log/internal.h"

enum {
	RETRY_MS = 1000, /* after the first failure; then twice that, ... */
	RETRY_MAX_MS = 60000,
	RETRY_DOUBLINGS = 10,
};

/* -- its life --------------------------------------------------------------- */

enum err
upload_open(struct upload *upload, const struct ledger_config *config,
    struct diag *diag)
{
	const char *resource = config->resource;
	struct str to = str_from_c(config->to);
	struct buf url = { 0 }, spool = { 0 };
	enum err e;

	if (resource == NULL || resource[0] == '\0')
		resource = "/logs";
	if (str_ends_with(to, STR("/")))
		to.len--;
	buf_printf(&url, STR_FMT "%s%s", STR_ARG(to),
	    resource[0] == '/' ? "" : "/", resource);
	buf_cstr(&url);
	upload->url = buf_take(&url);
	upload->token = mem_strdup(config->token == NULL ? "" :
	    config->token);
	upload->pki = mem_strdup(config->pki == NULL ? "" : config->pki);
	upload->packed_max = config->upload_max;
	upload->text_max = config->upload_max;
	upload->delay_min_ms = config->delay_min_ms;
	upload->delay_max_ms = MAX(config->delay_max_ms, config->delay_min_ms);
	if (!str_starts_with(to, STR("http://")) &&
	    !str_starts_with(to, STR("https://")))
		return err_set(diag, ERR_INVAL, "decision-log: %.200s begins "
		    "with neither http:// nor https://", config->to);
	if (config->directory[0] == '\0')
		return err_set(diag, ERR_INVAL, "decision-log: events for a "
		    "collector are kept in a directory, and there is none");
	buf_printf(&spool, "%s/decisions", config->directory);
	e = spool_open(buf_cstr(&spool),
	    MAX(config->spool_mib, (uint64_t)LEDGER_SPOOL_MIN_MIB) << 20,
	    &upload->spool, diag);
	buf_fini(&spool);
	return e;
}

void
upload_close(struct upload *upload)
{
	spool_close(upload->spool);
	buf_fini(&upload->ready);
	buf_fini(&upload->authorization);
	http_trust_fini(&upload->trust);
	mem_free(upload->url);
	mem_free(upload->token);
	mem_free(upload->pki);
}

/* -- when ------------------------------------------------------------------- */

bool
upload_is_due(struct upload *upload, uint64_t now_ms)
{
	uint64_t bytes = spool_bytes(upload->spool);

	upload->taken |= upload->took;
	upload->took = false;
	/* While it fails a whole array waits as well. */
	upload->wanted = !upload->asking && bytes > 0 &&
	    (now_ms >= upload->due_ms ||
	    (upload->failures == 0 && bytes > upload->text_max));
	return upload->wanted || upload->taken;
}

static uint64_t
between(uint64_t from, uint64_t to)
{
	return from + rng_os_u64() % (to - from + 1);
}

void
upload_plan(struct upload *upload, bool good, uint64_t now_ms)
{
	if (good) {
		upload->failures = 0;
		upload->due_ms = upload->more ? now_ms : now_ms +
		    between(upload->delay_min_ms, upload->delay_max_ms);
	} else {
		uint64_t most = MAX(upload->delay_max_ms,
		    (uint64_t)RETRY_MAX_MS);
		uint64_t wait = MIN(most, (uint64_t)RETRY_MS <<
		    MIN(upload->failures, (unsigned)RETRY_DOUBLINGS));

		/* Many that failed at once do not come back at once. */
		upload->due_ms = now_ms + between(wait / 2, wait);
		upload->failures++;
	}
}

/* -- on the thread ---------------------------------------------------------- */

/* Files may have been replaced since the last time. */
static enum err
read_secrets(struct upload *upload, struct diag *diag)
{
	http_trust_find(&upload->trust, upload->pki);
	buf_clear(&upload->authorization);
	return upload->token[0] == '\0' ? OK :
	    http_bearer(upload->token, &upload->authorization, diag);
}

/* As many of the oldest events as fit. How well they pack is seen by trying, and
 * remembered. */
static void
make_array(struct upload *upload, struct ledger_count *count)
{
	struct buf text = { 0 };
	uint64_t bytes = 0;

	for (;;) {
		buf_clear(&text);
		buf_add_byte(&text, '[');
		upload->n = spool_peek(upload->spool, upload->text_max, &text);
		buf_add_byte(&text, ']');
		if (upload->n == 0)
			break;
		bytes = text.len + upload->n * (SPOOL_SUM + 1) - 1;
		gzip_pack(&text);
		if (text.len <= upload->packed_max)
			break;
		if (upload->n > 1) {
			upload->text_max = MAX(upload->text_max / 2, (size_t)1);
			continue;
		}
		count->lost++;
		IGNORE_RESULT(snprintf(count->why, sizeof(count->why), "an event of "
		    "%zu bytes, packed, is more than one upload may have",
		    text.len));
		spool_take(upload->spool);
	}
	upload->more = spool_bytes(upload->spool) > bytes;
	if (upload->n > 0 && upload->more &&
	    text.len <= upload->packed_max / 2)
		upload->text_max = MIN(upload->text_max * 2,
		    (size_t)LEDGER_BATCH_MAX);
	if (upload->n == 0)
		buf_fini(&text);
	upload->ready = text;
}

void
upload_work(struct upload *upload, struct str events,
    struct ledger_count *count)
{
	uint64_t lost = spool_lost(upload->spool);
	struct diag diag = { 0 };

	if (upload->taken)
		spool_take(upload->spool);
	upload->taken = false;
	/* Also where the disk has no room for them: what the collector takes is
	 * removed there. */
	IGNORE_RESULT(spool_add(upload->spool, events, &diag));
	if (upload->wanted && read_secrets(upload, &diag) == OK)
		make_array(upload, count);
	lost = spool_lost(upload->spool) - lost;
	count->lost += lost;
	if (diag.code != OK)
		IGNORE_RESULT(snprintf(count->why, sizeof(count->why), "%s",
		    diag.text));
	else if (lost > 0)
		IGNORE_RESULT(snprintf(count->why, sizeof(count->why), "the spool "
		    "is full, or its files are damaged"));
}
