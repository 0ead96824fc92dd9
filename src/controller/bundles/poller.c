/* Documents and bundles that are pulled: while this member leads, it fetches each
 * from its URL on the grid of its interval, and puts or pushes what comes as an
 * operator would.
 *
 * Whatever goes wrong leaves the last good one in place. The reason is kept with the
 * row, written when it changes, so that it can be read at any member.
 *
 * To compile a bundle and to run its tests takes long. So one that was taken is known
 * by its row, and one that was refused by this member: neither is judged again while
 * the URL has the same. */
#include "controller/bundles/poller.h"

#include <assert.h>
#include <stdio.h>

#include "controller/rpc/rbac.h"

enum {
	PULL_POLL_MS = 1000,
	PULL_TIMEOUT_MS = 10000, /* of one fetch */
	PULLS_MAX = 16, /* fetches at one time */
	PULL_TEXT_MAX = 400, /* bytes of a reason that are kept */
	PULL_BUNDLE_TIMEOUT_MS = 60000,
	PULL_PUSH_TIMEOUT_MS = 600000, /* for vetting, behind others */
	PULL_LATER_S = 600, /* the longest pause after failures */
	PULL_REFUSED_S = 600, /* for so long a bundle stays refused unseen:
			       * documents and keys change */
};

struct pull;

struct pull_kind {
	const char *what;
	enum state_table table;
	enum state_command_kind note;
	enum metric_id pulls, pulled_at;
	size_t reply_max;
	unsigned timeout_ms;
	int64_t later_ns; /* the longest pause after failures; 0 = none */
	void (*put)(struct pull *pull, const struct row_document *row);
};

/* The bundle that was fetched last, once there was a word on it. */
struct judged {
	char sha256[SHA256_HEX_SIZE]; /* "" = none */
	struct buf etag; /* by which its server knows it; empty = by none */
	struct buf why; /* it was refused; empty = it was taken */
	int64_t until_ns; /* wall clock */
};

/* One document, by "region/path", or one bundle, by its region. */
struct pull {
	struct source_poller *poller;
	const struct pull_kind *kind;
	char *key;
	uint64_t revision; /* of the pull in its row */
	int64_t next_ns; /* wall clock */
	unsigned n_failed; /* fetches, one after the other */
	bool busy; /* until it ended, well or not */
	bool fetched; /* `body` waits for its turn to be put */
	struct buf body, etag;
	struct judged judged; /* of bundles */
	bool seen; /* by the poll in hand */
	struct row_pull row; /* of the poll in hand */
};

struct source_poller {
	const struct runtime *rt;
	struct replica *replica;
	struct bundle_service *service;
	struct net_timer *timer;
	struct rng rng;
	struct map pulls; /* key -> struct pull */
	unsigned n_busy;
	bool putting; /* one at a time: the others' vetting must not take all
		       * workers from ticks */
};

/* A restored backup may say anything. */
static int64_t
every_ns(const struct pull *pull)
{
	const uint64_t max = STATE_PULL_MAX_S * (uint64_t)NS_PER_S;

	return MAX((int64_t)MIN(pull->row.every_ns, max), NS_PER_S);
}

/* -- what came of it --------------------------------------------------------- */

/* The row as it is now; false where it is gone or another's. */
static bool
row_now(const struct pull *pull, struct arena *arena, struct row_document *ret)
{
	struct value row = VALUE_UNDEF;
	struct state_view *view;
	enum err e = replica_open_view(pull->poller->replica, &view, NULL);

	if (e != OK)
		return false;
	e = state_get(view, pull->kind->table, str_from_c(pull->key), arena,
	    &row, NULL);
	state_view_close(view);
	row_document_read(row, ret);
	return e == OK && ret->pull.revision == pull->revision;
}

static void
noted(enum err e, const struct state_result *result, void *data)
{
	UNUSED(data);
	if (e == OK && result->code != OK)
		log_info("a pull's end was not noted: %s", result->text);
}

/* Keeps the reason with the row, if that says another; NULL = it went well. */
static void
pull_note(const struct pull *pull, const char *why)
{
	struct arena *arena = arena_new();
	struct state_command command = { .kind = pull->kind->note };
	struct diag diag = { 0 };
	struct row_document row;
	char line[PULL_TEXT_MAX + 1] = "";

	if (!row_now(pull, arena, &row))
		goto out;
	if (why != NULL)
		IGNORE_RESULT(snprintf(line, sizeof(line), "%s", why));
	utf8_mend(line);
	if (str_eq_c(row.error.text, line))
		goto out;
	/* A bundle has no path, and all else is the same. */
	command.args = wire_object(arena, ARGS_FIELDS(note_pull,
	    .region = value_string(row.region),
	    .path = row_text(row.path),
	    .pull = wire_u64(arena, pull->revision),
	    .error = why == NULL ? VALUE_UNDEF : value_string_c(line)));
	if (why != NULL)
		log_warn("%s %s: %s", pull->kind->what, pull->key, line);
	if (replica_submit(pull->poller->replica, &command, noted, NULL,
		&diag) != OK)
		log_info("%s %s: not noted: %s", pull->kind->what, pull->key,
		    diag.text);
out:
	arena_free(arena);
}

static void
pull_end(struct pull *pull, const char *why)
{
	pull->busy = false;
	pull->poller->n_busy--;
	metric_add(pull->poller->rt->metrics, pull->kind->pulls, pull->key,
	    why == NULL ? "ok" : "failed", 1);
	if (why == NULL)
		metric_set(pull->poller->rt->metrics, pull->kind->pulled_at,
		    pull->key, NULL,
		    (double)clock_wall_ns() / (double)NS_PER_S);
	if (cluster_is_leader(replica_cluster(pull->poller->replica)) &&
	    !pull->poller->rt->stopping)
		pull_note(pull, why);
}

/* Nothing came. A server that has failed is asked less and less often, and not by all
 * who wait for it at the same moment. */
static void
pull_fail(struct pull *pull, const char *why)
{
	int64_t every = every_ns(pull), later = every;

	for (unsigned i = 0; i < pull->n_failed && later < pull->kind->later_ns;
	     i++)
		later = MIN(2 * later, pull->kind->later_ns);
	pull->n_failed++;
	if (later > every)
		pull->next_ns = clock_wall_ns() + later - (int64_t)rng_below(
		    &pull->poller->rng, (uint64_t)(later - every) / 2 + 1);
	pull_end(pull, why);
}

static void pulls_put(struct source_poller *poller);

static void
pull_put_done(enum err code, const char *text, struct value result,
    uint64_t revision, void *data)
{
	struct pull *pull = data;
	struct source_poller *poller = pull->poller;

	UNUSED(result);
	UNUSED(revision);
	poller->putting = false;
	pull_end(pull, code == OK ? NULL : text);
	pulls_put(poller);
}

static void
put_document(struct pull *pull, const struct row_document *row)
{
	struct arena *arena = arena_new();
	struct document document = {
		.region = row->region,
		.path = row->path,
		.principal = runtime_principal(pull->poller->rt, arena),
		.text = buf_str(&pull->body),
		.note = VALUE_UNDEF,
		.from = arena_strndup(arena, row->path.p, row->path.len),
		.sha256 = arena_strndup(arena, row->sha256.p, row->sha256.len),
		.pull = pull->revision,
	};

	if (document_submit(pull->poller->service, &document, pull_put_done,
		pull) != OK)
		pull_put_done(ERR_BUSY, "too much to do", VALUE_UNDEF, 0, pull);
	arena_free(arena);
}

/* -- bundles ------------------------------------------------------------------- */

static void
judged_forget(struct judged *judged)
{
	buf_fini(&judged->etag);
	buf_fini(&judged->why);
	*judged = (struct judged){ .until_ns = 0 };
}

/* Is there a word on it that counts? One that holds for longer than any does is of a
 * clock that was ahead. */
static bool
judged_holds(const struct judged *judged)
{
	int64_t left = judged->until_ns - clock_wall_ns();

	return judged->sha256[0] != '\0' && (judged->why.len == 0 ||
	    (left > 0 && left <= PULL_REFUSED_S * NS_PER_S));
}

/* The URL has the bundle that it had before. */
static void
bundle_same(struct pull *pull)
{
	pull_end(pull, pull->judged.why.len == 0 ? NULL :
	    buf_cstr(&pull->judged.why));
}

/* Is it the bundle's fault, and not that of the moment? */
static bool
is_verdict(enum err e)
{
	return e == OK || e == ERR_REFUSED || e == ERR_INVAL ||
	    e == ERR_LIMIT || e == ERR_SYNTAX || e == ERR_CORRUPT ||
	    e == ERR_VERSION;
}

static void
bundle_pushed(struct request *request, enum err code, const char *text,
    struct value result, uint64_t revision, bool more)
{
	struct pull *pull = request->owner;

	assert(!more);
	if (text == NULL)
		text = err_text(code);
	if (!is_verdict(code))
		judged_forget(&pull->judged);
	else if (code != OK)
		buf_add_c(&pull->judged.why, text);
	pull_put_done(code, text, result, revision, pull);
	request_free(request);
}

/* What was taken last is known by the row: whatever an operator lets decide since
 * then decides until there is something new. */
static void
put_bundle(struct pull *pull, const struct row_document *row)
{
	struct judged *judged = &pull->judged;
	char sha256[SHA256_HEX_SIZE];
	struct request *request;
	bool same;

	sha256_hex(pull->body.data, pull->body.len, sha256);
	same = judged_holds(judged) && strcmp(sha256, judged->sha256) == 0;
	if (!same) {
		judged_forget(judged);
		memcpy(judged->sha256, sha256, sizeof(sha256));
		judged->until_ns = clock_wall_ns() + PULL_REFUSED_S * NS_PER_S;
	}
	buf_clear(&judged->etag);
	buf_add_str(&judged->etag, buf_str(&pull->etag));
	if (same || str_eq_c(row->sha256, sha256)) {
		pull->poller->putting = false;
		bundle_same(pull);
		return;
	}
	request = request_new(pull->poller->service->rpc);
	request->respond = bundle_pushed;
	request->owner = pull;
	request->principal = runtime_principal(pull->poller->rt,
	    request->arena);
	request->body = str_from(arena_memdup(request->arena, pull->body.data,
	    pull->body.len), pull->body.len);
	request->forwarding.forwarded = true; /* nobody else tries it again */
	request->forwarding.deadline_ns = clock_mono_ns() +
	    PULL_PUSH_TIMEOUT_MS * NS_PER_MS;
	request->args = value_copy(request->arena, wire_object(request->arena,
	    (struct wire_field[]){
		{ "region", value_string(row->region) },
		{ "from", value_string(row->pull.url) },
		{ NULL, VALUE_UNDEF } }));
	request_routing_read(request->args, &request->routing);
	bundle_push(pull->poller->service, request, pull->revision);
}

/* -- whose turn it is ------------------------------------------------------------ */

static void
pull_put(struct pull *pull)
{
	struct arena *arena = arena_new();
	struct row_document row;

	pull->fetched = false;
	if (row_now(pull, arena, &row)) {
		pull->poller->putting = true;
		pull->kind->put(pull, &row);
	} else {
		pull_end(pull, NULL); /* nobody wants it any more */
	}
	buf_fini(&pull->body);
	buf_fini(&pull->etag);
	arena_free(arena);
}

static void
pulls_put(struct source_poller *poller)
{
	struct map_entry *entry;

	for (size_t i = 0; !poller->putting && (entry = map_next(
	    &poller->pulls, &i)) != NULL;) {
		struct pull *pull = entry->data;

		if (pull->fetched)
			pull_put(pull);
	}
}

static void
pull_reply(void *owner, const struct http_reply *reply)
{
	struct pull *pull = owner;
	char why[64];

	if (reply->e != OK) {
		pull_fail(pull,
		    reply->text[0] != '\0' ? reply->text : err_text(reply->e));
	} else if (reply->status == 304 && pull->judged.sha256[0] != '\0') {
		pull->n_failed = 0;
		bundle_same(pull);
	} else if (reply->status != 200) {
		IGNORE_RESULT(snprintf(why, sizeof(why), "the server answered %u",
		    reply->status));
		pull_fail(pull, why);
	} else {
		buf_add_str(&pull->body, reply->body);
		buf_add_str(&pull->etag, reply->etag);
		pull->n_failed = 0;
		pull->fetched = true;
		pulls_put(pull->poller);
	}
}

/* -- when ---------------------------------------------------------------------- */

/* What goes with the question: whose token the server wants, and what is here. */
static enum err
pull_headers(const struct pull *pull, const char *url, struct arena *arena,
    const char *ret[3], struct diag *diag)
{
	const struct judged *judged = &pull->judged;
	const char *token = NULL;
	size_t n = 0;
	enum err e = pull_token(pull->poller->rt->config, url, arena, &token,
	    diag);

	if (token != NULL)
		ret[n++] = arena_printf(arena, "Authorization: Bearer %s",
		    token);
	if (judged_holds(judged) && judged->etag.len != 0)
		ret[n++] = arena_printf(arena, "If-None-Match: " STR_FMT,
		    STR_ARG(buf_str(&judged->etag)));
	ret[n] = NULL;
	return e;
}

static void
pull_start(struct pull *pull, int64_t now_ns)
{
	const struct row_pull *row = &pull->row;
	struct source_poller *poller = pull->poller;
	int64_t every = every_ns(pull);
	struct arena *arena = arena_new();
	const char *headers[3];
	struct http_ask ask = {
		.url = arena_strndup(arena, row->url.p, row->url.len),
		.headers = headers,
		.reply_max = pull->kind->reply_max,
		.timeout_ms = pull->kind->timeout_ms,
		.fn = pull_reply,
		.reach = &poller->rt->config->pull_reach,
		.owner = pull,
	};
	struct diag diag = { 0 };

	pull->busy = true;
	poller->n_busy++;
	/* The same grid for whoever leads next. */
	pull->next_ns = now_ns - now_ns % every + every;
	if (pull_headers(pull, ask.url, arena, headers, &diag) != OK ||
	    http_call(poller->rt->http, &ask, NULL, &diag) != OK)
		pull_end(pull, diag.text);
	arena_free(arena);
}

static struct pull *
pull_of(struct source_poller *poller, const struct pull_kind *kind,
    const struct row_document *row)
{
	uint64_t revision = row->pull.revision;
	struct buf key = { 0 };
	struct pull *pull;

	buf_printf(&key, STR_FMT "%s" STR_FMT, STR_ARG(row->region),
	    row->path.len == 0 ? "" : "/", STR_ARG(row->path));
	pull = map_get(&poller->pulls, buf_str(&key));
	if (pull == NULL) {
		pull = mem_zalloc(sizeof(*pull));
		pull->poller = poller;
		pull->kind = kind;
		pull->key = mem_memdup0(key.data, key.len);
		IGNORE_RESULT(map_put(&poller->pulls,
		    str_from(pull->key, key.len), pull));
	}
	buf_fini(&key);
	if (pull->revision != revision && !pull->busy) {
		pull->revision = revision;
		pull->next_ns = 0;
		pull->n_failed = 0;
		judged_forget(&pull->judged);
	}
	pull->seen = true;
	return pull;
}

/* Who has waited longest: where as many servers hang as are asked at one time,
 * those behind them would never be asked. One that is further away than its
 * interval was put there by a clock that was ahead. */
static struct pull *
pull_due(struct source_poller *poller, int64_t now_ns)
{
	struct map_entry *entry;
	struct pull *due = NULL;

	for (size_t i = 0; (entry = map_next(&poller->pulls, &i)) != NULL;) {
		struct pull *pull = entry->data;

		if (pull->next_ns - now_ns >
		    MAX(every_ns(pull), pull->kind->later_ns))
			pull->next_ns = 0;
		if (pull->seen && !pull->busy && pull->next_ns <= now_ns &&
		    (due == NULL || pull->next_ns < due->next_ns))
			due = pull;
	}
	return due;
}

/* Forgets what is not pulled any more; what is on its way ends first. */
static void
pulls_sweep(struct source_poller *poller)
{
	struct map_entry *entry;

	for (size_t i = 0; (entry = map_next(&poller->pulls, &i)) != NULL;) {
		struct pull *pull = entry->data;

		if (pull->seen || pull->busy) {
			pull->seen = false;
			continue;
		}
		IGNORE_RESULT(map_delete(&poller->pulls, entry->key));
		metric_forget(poller->rt->metrics, pull->kind->pulls,
		    pull->key);
		metric_forget(poller->rt->metrics, pull->kind->pulled_at,
		    pull->key);
		judged_forget(&pull->judged);
		mem_free(pull->key);
		mem_free(pull);
	}
}

static const struct pull_kind kinds[] = {
	{ "document", STATE_TABLE_DATA, STATE_NOTE_PULL, METRIC_PULLS,
	    METRIC_PULLED_AT, STATE_DATA_MAX, PULL_TIMEOUT_MS, 0,
	    put_document },
	{ "bundle of region", STATE_TABLE_PULL, STATE_NOTE_BUNDLE,
	    METRIC_BUNDLE_PULLS, METRIC_BUNDLE_PULLED_AT, STATE_BUNDLE_MAX,
	    PULL_BUNDLE_TIMEOUT_MS, PULL_LATER_S * NS_PER_S, put_bundle },
};

/* What is pulled, as the state has it now. */
static enum err
pulls_read(struct source_poller *poller, struct state_view *view,
    struct arena *arena)
{
	struct row_document row;
	struct value rows;

	for (size_t k = 0; k < ARRAY_LEN(kinds); k++) {
		enum err e = state_list(view, kinds[k].table, NULL, arena,
		    &rows, NULL);

		if (e != OK)
			return e;
		for (uint32_t i = 0; i < rows.len; i++) {
			row_document_read(rows.items[i], &row);
			if (row.pull.known)
				pull_of(poller, &kinds[k], &row)->row =
				    row.pull;
		}
	}
	return OK;
}

static void
pulls_start(struct source_poller *poller, struct arena *arena)
{
	int64_t now_ns = clock_wall_ns();
	struct state_view *view;
	struct pull *pull;
	enum err e = replica_open_view(poller->replica, &view, NULL);

	if (e != OK)
		return;
	e = pulls_read(poller, view, arena);
	state_view_close(view);
	if (e != OK)
		return;
	while (poller->n_busy < PULLS_MAX &&
	    (pull = pull_due(poller, now_ns)) != NULL)
		pull_start(pull, now_ns);
	pulls_sweep(poller);
}

/* Another member leads, and takes what this one does not hear of. */
static void
pulls_forget(struct source_poller *poller)
{
	struct map_entry *entry;

	for (size_t i = 0; (entry = map_next(&poller->pulls, &i)) != NULL;) {
		struct pull *pull = entry->data;

		if (!pull->busy)
			judged_forget(&pull->judged);
	}
}

static void
pulls_poll(void *data)
{
	struct source_poller *poller = data;
	struct arena *arena;

	if (!cluster_is_leader(replica_cluster(poller->replica)))
		pulls_forget(poller);
	if (poller->rt->stopping ||
	    !cluster_is_leader(replica_cluster(poller->replica)))
		return;
	arena = arena_new();
	pulls_start(poller, arena);
	arena_free(arena);
}

enum err
source_list_failures(struct request *request, struct state_view *view,
    struct value *ret, struct diag *diag)
{
	struct arena *arena = request->arena;
	struct value rows, *items;
	enum err e = state_list(view, STATE_TABLE_PULL, NULL, arena, &rows,
	    diag);
	size_t n = 0;

	if (e != OK)
		return e;
	rows = rbac_filter_rows(request, rows);
	items = arena_array(arena, rows.len, sizeof(*items));
	for (uint32_t i = 0; i < rows.len; i++) {
		struct row_document row;

		row_document_read(rows.items[i], &row);
		if (row.error.known)
			items[n++] = wire_object(arena, (struct wire_field[]){
			    { "region", value_string(row.region) },
			    { "url", value_string(row.pull.url) },
			    { "why", value_string(row.error.text) },
			    { NULL, VALUE_UNDEF } });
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
	rng_seed(&poller->rng, rng_os_u64());
	poller->timer = net_timer_new(poller->rt->loop, pulls_poll, poller);
	net_timer_start(poller->timer, PULL_POLL_MS, PULL_POLL_MS);
	return poller;
}

void
source_poller_stop(struct source_poller *poller)
{
	net_timer_free(poller->timer);
	poller->timer = NULL;
}
