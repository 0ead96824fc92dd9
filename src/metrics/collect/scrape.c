/* Scrapes of HTTP endpoints that expose metrics.
 *
 * A counter's first value is only where it starts. One that is smaller than
 * before was reset, and all of it is new; so is a histogram of which one
 * bucket is smaller. What was not seen for a while starts anew. */
#include <assert.h>
#include <math.h>
#include <stdlib.h>

#include "net/http/http.h"
#include "net/net.h"
#include "metrics/collect/internal.h"
#include "metrics/collect/mapping_match.h"
#include "api/wire/wire.h"

enum {
	SCRAPE_INTERVAL_S = 5, /* default */
	SCRAPE_INTERVAL_MAX_S = 60,
	SCRAPE_TIMEOUT_MS = 2000, /* default */
	SCRAPE_BYTES = 1 << 20, /* default */
	SCRAPE_BYTES_MAX = 16 << 20,
	SCRAPE_SAMPLES_MAX = 50000, /* of one answer */
	SCRAPE_SERIES_MAX = 5000, /* that rules want, of one endpoint */
	SCRAPE_BUCKETS_MAX = 256, /* of one histogram */
	SCRAPE_FORGET_ROUNDS = 10, /* without the series */
	SCRAPE_STALE_S = 60, /* without an answer: everything starts anew */
};

struct counter { /* one series */
	char *key;
	double last;
	uint64_t round; /* in which it was seen last */
};

struct histogram { /* one series of buckets */
	char *key;
	uint64_t round;
	struct bucket *buckets; /* of SCRAPE_BUCKETS_MAX */
	size_t n, n_last; /* n_last 0 = it starts here */
	struct wish wishes[WISHES_MAX];
	size_t n_wishes;
};

struct scrape {
	struct scrapes *scrapes;
	struct source_place place;
	unsigned interval_s, timeout_ms, wait_s; /* until the next one */
	size_t bytes_max;
	double told_started; /* the process that the tally knows of */
	struct tally *tally;
	struct http_call *call; /* in flight, or NULL */
	struct map counters, histograms;
	uint64_t round;
	int64_t heard_ns; /* the last good one */
	double elapsed_s; /* since the one before it */
	unsigned spread_s; /* over which counts are given out */
	int up; /* 1, 0, or -1 = not known yet */
	struct buf key, to;
	struct source_draft draft;
};

struct scrapes {
	const struct source_owner *owner;
	struct http_client *client;
	struct scrape *items;
	size_t n;
};

/* -- what was seen before ------------------------------------------------- */

static void
counter_free(struct counter *counter)
{
	mem_free(counter->key);
	mem_free(counter);
}

static void
histogram_free(struct histogram *h)
{
	wishes_fini(h->wishes, h->n_wishes);
	mem_free(h->key);
	mem_free(h->buckets);
	mem_free(h);
}

/* Forgets series that were not seen since `round`. */
static void
scrape_forget(struct scrape *scrape, uint64_t round)
{
	struct map_entry *e;
	size_t i;

	for (i = 0; (e = map_next(&scrape->counters, &i)) != NULL;) {
		struct counter *counter = e->data;

		if (counter->round >= round)
			continue;
		IGNORE_RESULT(map_delete(&scrape->counters, e->key));
		counter_free(counter);
	}
	for (i = 0; (e = map_next(&scrape->histograms, &i)) != NULL;) {
		struct histogram *h = e->data;

		if (h->round >= round)
			continue;
		IGNORE_RESULT(map_delete(&scrape->histograms, e->key));
		histogram_free(h);
	}
}

static bool
scrape_is_full(struct scrape *scrape)
{
	if (scrape->counters.n + scrape->histograms.n < SCRAPE_SERIES_MAX)
		return false;
	source_count(scrape->scrapes->owner, scrape->place.url, SOURCE_LIMIT);
	return true;
}

static void
scrape_count(struct scrape *scrape, enum source_fate fate)
{
	source_count(scrape->scrapes->owner, scrape->place.url, fate);
}

/* How much the counter grew; false when that is not known. */
static bool
counter_grew(struct scrape *scrape, const struct expose_sample *s, double *ret)
{
	struct counter *counter = map_get(&scrape->counters, s->series);
	bool known = counter != NULL;

	if (!(s->value >= 0) || !isfinite(s->value)) {
		scrape_count(scrape, SOURCE_BAD);
		return false;
	}
	if (!known) {
		if (scrape_is_full(scrape))
			return false;
		counter = mem_zalloc(sizeof(*counter));
		counter->key = mem_memdup0(s->series.p, s->series.len);
		IGNORE_RESULT(map_put(&scrape->counters, str_from(counter->key,
		    s->series.len), counter));
	}
	*ret = s->value < counter->last ? s->value : s->value - counter->last;
	counter->last = s->value;
	counter->round = scrape->round;
	return known;
}

/* -- histograms ----------------------------------------------------------- */

/* The labels without "le"; `*ret_le` is that one's number. */
static bool
without_le(const struct expose_sample *s, struct source_label labels[],
    size_t *ret_n, double *ret_le)
{
	bool found = false;
	size_t i, n = 0;

	for (i = 0; i < s->sample.n_labels; i++) {
		if (!str_eq_c(s->sample.labels[i].name, "le"))
			labels[n++] = s->sample.labels[i];
		else
			found = expose_number(s->sample.labels[i].value,
			    ret_le) && !isnan(*ret_le);
	}
	*ret_n = n;
	return found;
}

/* The histogram that a bucket belongs to; NULL where no rule wants it. */
static struct histogram *
histogram_of(struct scrape *scrape, const struct source_sample *sample)
{
	struct histogram *h;
	struct str key;
	size_t i;

	buf_clear(&scrape->key);
	buf_add_str(&scrape->key, sample->name);
	for (i = 0; i < sample->n_labels; i++) {
		buf_add_byte(&scrape->key, '\0');
		buf_add_str(&scrape->key, sample->labels[i].name);
		buf_add_byte(&scrape->key, '\0');
		buf_add_str(&scrape->key, sample->labels[i].value);
	}
	key = buf_str(&scrape->key);
	h = map_get(&scrape->histograms, key);
	if (h != NULL)
		return h;
	h = mem_zalloc(sizeof(*h));
	h->n_wishes = wishes_find(&scrape->place.rules, &(struct expose_sample){
	    .sample = *sample, .type = EXPOSE_TIMES }, &scrape->to, h->wishes);
	if (h->n_wishes == 0 || scrape_is_full(scrape)) {
		histogram_free(h);
		return NULL;
	}
	h->buckets = mem_calloc(SCRAPE_BUCKETS_MAX, sizeof(*h->buckets));
	h->key = mem_memdup0(key.p, key.len);
	IGNORE_RESULT(map_put(&scrape->histograms, str_from(h->key, key.len), h));
	return h;
}

/* Takes one bucket; false where no rule wants it. */
static bool
histogram_add(struct scrape *scrape, const struct expose_sample *s)
{
	struct source_label labels[EXPOSE_LABELS_MAX];
	struct source_sample sample = { s->sample.name, labels, 0 };
	struct histogram *h;
	double le = 0;

	if (!str_ends_with(sample.name, STR("_bucket")) ||
	    !without_le(s, labels, &sample.n_labels, &le))
		return false;
	sample.name.len -= strlen("_bucket");
	h = histogram_of(scrape, &sample);
	if (h == NULL)
		return false;
	if (h->round != scrape->round) {
		h->round = scrape->round;
		h->n = 0;
	}
	if (h->n == SCRAPE_BUCKETS_MAX || !(s->value >= 0) ||
	    !isfinite(s->value)) {
		scrape_count(scrape, SOURCE_BAD);
		return true;
	}
	if (h->n < h->n_last && h->buckets[h->n].le != le)
		h->n_last = 0; /* other buckets than before: it starts anew */
	h->buckets[h->n].le = le;
	h->buckets[h->n++].now = s->value;
	return true;
}

static void
histogram_end(struct scrape *scrape, struct histogram *h)
{
	bool known = h->n_last == h->n;
	size_t i;

	for (i = 0; known && i < h->n_wishes; i++) {
		if (buckets_draft(h->buckets, h->n, &h->wishes[i],
		    &scrape->draft))
			tally_add(scrape->tally, &scrape->draft.take,
			    scrape->spread_s);
		else
			scrape_count(scrape, SOURCE_BAD);
	}
	buckets_keep(h->buckets, h->n);
	h->n_last = h->n;
}

/* -- one answer ----------------------------------------------------------- */

static bool
draft_sample(struct scrape *scrape, struct source_rule *rule,
    const struct expose_sample *s, bool grew_known, double grew)
{
	struct str to = buf_str(&scrape->to);

	if (rule->kind == SOURCE_KIND_COUNT)
		return grew_known &&
		    source_draft_count(rule, grew, to, &scrape->draft);
	if (!expose_is_growth(rule, s))
		return source_draft_gauge(rule, s->value, to, &scrape->draft);
	return grew_known && source_draft_gauge(rule,
	    grew / scrape->elapsed_s, to, &scrape->draft);
}

static void
take_sample(struct scrape *scrape, const struct expose_sample *s)
{
	bool wanted = histogram_add(scrape, s);
	bool looked = false, known = false;
	double grew = 0;
	size_t i;

	if (str_eq_c(s->sample.name, "process_start_time_seconds") &&
	    s->sample.n_labels == 0 && isfinite(s->value))
		scrape->place.started = s->value;
	for (i = 0; i < scrape->place.rules.n; i++) {
		struct source_rule *rule = &scrape->place.rules.items[i];

		if (!expose_suits(rule, s) ||
		    !source_rule_wants(rule, &s->sample, &scrape->to))
			continue;
		wanted = true;
		if (!looked && expose_is_growth(rule, s)) {
			known = counter_grew(scrape, s, &grew);
			looked = true;
		}
		if (draft_sample(scrape, rule, s, known, grew))
			tally_add(scrape->tally, &scrape->draft.take,
			    scrape->spread_s);
	}
	if (!wanted)
		scrape_count(scrape, SOURCE_UNUSED);
}

static void
scrape_name(struct scrape *scrape)
{
	scrape->told_started = scrape->place.started;
	tally_from(scrape->tally, &scrape->place);
}

static void
take_text(struct scrape *scrape, struct str text)
{
	struct expose *expose = expose_new(text);
	struct expose_sample sample;
	enum expose_step step;
	struct map_entry *e;
	size_t i = 0, n = 0;

	while ((step = expose_next(expose, &sample)) != EXPOSE_END) {
		if (n++ == SCRAPE_SAMPLES_MAX) {
			scrape_count(scrape, SOURCE_LIMIT);
			break;
		}
		if (step == EXPOSE_SAMPLE)
			take_sample(scrape, &sample);
		else
			scrape_count(scrape, SOURCE_BAD);
	}
	expose_free(expose);
	if (scrape->place.started != scrape->told_started)
		scrape_name(scrape);
	while ((e = map_next(&scrape->histograms, &i)) != NULL) {
		struct histogram *h = e->data;

		if (h->round == scrape->round)
			histogram_end(scrape, h);
	}
	if (scrape->round > SCRAPE_FORGET_ROUNDS)
		scrape_forget(scrape, scrape->round - SCRAPE_FORGET_ROUNDS);
}

static void
scrape_up(struct scrape *scrape, bool up, const char *why)
{
	const struct source_owner *owner = scrape->scrapes->owner;

	if (scrape->up != up && !up)
		log_warn("%s: %s", scrape->place.url, why);
	else if (scrape->up != up && scrape->up != -1)
		log_info("%s: answers again", scrape->place.url);
	scrape->up = up;
	owner->fact(owner->arg, scrape->place.url, "up", up);
}

/* A good answer came. What was counted while none came is given out over as
 * long as that took, so that the rate does not jump. */
static void
scrape_time(struct scrape *scrape)
{
	int64_t now = clock_mono_ns();

	scrape->elapsed_s = (double)MAX(now - scrape->heard_ns, NS_PER_MS) /
	    (double)NS_PER_S;
	if (scrape->elapsed_s > SCRAPE_STALE_S)
		scrape_forget(scrape, UINT64_MAX);
	scrape->spread_s = MAX(scrape->interval_s,
	    (unsigned)MIN(scrape->elapsed_s + 0.5, (double)SCRAPE_STALE_S));
	scrape->heard_ns = now;
	scrape->round++;
}

void
scrapes_feed(struct scrapes *scrapes, struct str text)
{
	scrape_time(&scrapes->items[0]);
	take_text(&scrapes->items[0], text);
}

static void
scrape_done(void *owner, const struct http_reply *reply)
{
	struct scrape *scrape = owner;
	char text[64];
	bool open = str_find(reply->content_type, STR("openmetrics"), 0) >= 0;

	scrape->call = NULL;
	if (reply->e != OK) {
		scrape_up(scrape, false, reply->text);
		return;
	}
	if (reply->status != 200) {
		IGNORE_RESULT(snprintf(text, sizeof(text), "HTTP status %u",
		    reply->status));
		scrape_up(scrape, false, text);
		return;
	}
	if (open && !expose_is_whole(reply->body)) {
		scrape_up(scrape, false, "the answer is cut off");
		return;
	}
	scrape_time(scrape);
	take_text(scrape, reply->body);
	scrape_up(scrape, true, "");
}

static void
scrape_ask(struct scrape *scrape)
{
	static const char *const headers[] = {
		"Accept: application/openmetrics-text;version=1.0.0;q=0.9,"
		"text/plain;version=0.0.4;q=0.5,*/*;q=0.1",
		NULL,
	};
	const struct http_ask ask = { .url = scrape->place.url, .headers = headers,
		.reply_max = scrape->bytes_max,
		.timeout_ms = scrape->timeout_ms, .fn = scrape_done,
		.owner = scrape };
	struct diag diag = { 0 };

	if (scrape->call == NULL && http_call(scrape->scrapes->client, &ask,
	    &scrape->call, &diag) != OK)
		scrape_up(scrape, false, diag.text);
}

void
scrapes_poll(struct scrapes *scrapes)
{
	size_t i;

	for (i = 0; i < scrapes->n; i++) {
		struct scrape *scrape = &scrapes->items[i];

		tally_poll(scrape->tally);
		if (scrape->wait_s != 0 && --scrape->wait_s != 0)
			continue;
		scrape->wait_s = scrape->interval_s;
		scrape_ask(scrape);
	}
}

/* -- their configuration -------------------------------------------------- */

WIRE_STRUCT(scrape_said, SOURCE_KEYS_SCRAPE)
static const struct wire_spec scrape_fields[] = { SOURCE_KEYS_SCRAPE(WIRE_SPEC) };

static enum err
scrape_parse(struct arena *arena, struct value v, bool insecure,
    struct scrape *scrape, struct diag *diag)
{
	uint64_t interval = 0, timeout = 0, bytes = 0;
	struct scrape_said said;
	enum err e = wire_check(v, scrape_fields, ARRAY_LEN(scrape_fields),
	    "scrape", diag);

	scrape_said_read(v, &said);
	if (e == OK)
		e = source_get_number(said.interval_s, "interval_s", SCRAPE_INTERVAL_S, 1,
		    SCRAPE_INTERVAL_MAX_S, &interval, diag);
	if (e == OK)
		e = source_get_number(said.timeout_ms, "timeout_ms", SCRAPE_TIMEOUT_MS, 10,
		    SCRAPE_INTERVAL_MAX_S * 1000, &timeout, diag);
	if (e == OK)
		e = source_get_number(said.bytes_max, "bytes_max", SCRAPE_BYTES,
		    1, SCRAPE_BYTES_MAX, &bytes, diag);
	if (e == OK)
		e = source_rules_parse(arena, said.rules, 1e6,
		    &scrape->place.rules, diag);
	if (e != OK)
		return e;
	scrape->place.list = said.rules;
	scrape->place.url = arena_strndup(arena, said.url.p, said.url.len);
	scrape->interval_s = (unsigned)interval;
	scrape->timeout_ms = (unsigned)timeout;
	scrape->bytes_max = (size_t)bytes;
	scrape->up = -1;
	if (!insecure && !http_url_is_local(scrape->place.url))
		return err_set(diag, ERR_DENIED, "%s: not http(s) on this "
		    "machine: --insecure allows others", scrape->place.url);
	return OK;
}

enum err
scrapes_open(uv_loop_t *loop, struct arena *arena, struct value list,
    bool insecure, const struct source_owner *owner, struct scrapes **ret,
    struct diag *diag)
{
	struct scrapes *scrapes;
	struct diag inner = { 0 };
	uint32_t i;
	enum err e = OK;

	if (list.len > SOURCE_SCRAPES_MAX)
		return err_set(diag, ERR_LIMIT, "scrape: more than %d",
		    SOURCE_SCRAPES_MAX);
	scrapes = mem_zalloc(sizeof(*scrapes));
	scrapes->owner = owner;
	scrapes->items = mem_calloc(list.len, sizeof(*scrapes->items));
	for (i = 0; e == OK && i < list.len; i++) {
		struct scrape *scrape = &scrapes->items[i];

		e = scrape_parse(arena, list.items[i], insecure, scrape,
		    &inner);
		scrape->scrapes = scrapes;
		scrape->tally = tally_new(owner, scrape->place.url);
		if (e == OK)
			scrape_name(scrape);
		scrapes->n++;
	}
	if (e != OK) {
		scrapes_close(scrapes);
		return err_set(diag, e, "scrape[%u]: %.900s", i - 1,
		    inner.text);
	}
	scrapes->client = http_client_new(loop);
	*ret = scrapes;
	return OK;
}

void
scrapes_close(struct scrapes *scrapes)
{
	size_t i;

	if (scrapes == NULL)
		return;
	http_client_free(scrapes->client);
	for (i = 0; i < scrapes->n; i++) {
		struct scrape *scrape = &scrapes->items[i];

		scrape_forget(scrape, UINT64_MAX);
		map_fini(&scrape->counters);
		map_fini(&scrape->histograms);
		tally_free(scrape->tally);
		buf_fini(&scrape->key);
		buf_fini(&scrape->to);
	}
	mem_free(scrapes->items);
	mem_free(scrapes);
}
