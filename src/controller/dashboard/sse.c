/* Events for pages that are open: once a second, while there are any, it is asked how
 * all stands, and told where that changed.
 *
 * Who sees the same is one audience, for which it is asked once, so that sixteen pages
 * cost little more than one. */
#include "api/output_keys.h"
#include "controller/dashboard/routes.h"

enum {
	NEWS_MS = 1000,
	NEWS_COMMENT_S = 10, /* so that both ends know of each other */
	NEWS_READ_S = 3600, /* then the browser comes anew, with its rights of then */
	NEWS_DECISIONS_MAX = 100, /* in a second; more are in the next `objects` */
};

struct reader {
	struct http_stream *stream;
	struct audience *audience;
	bool told; /* how all stands */
	int64_t since_ns, heard_ns;
	struct reader *next;
};

struct audience {
	struct dashboard *dashboard;
	struct viewer viewer;
	bool asking;
	struct buf now; /* the newest answer, behind its time and revision */
	uint64_t revision, marked; /* up to which decisions and marks were told */
	struct audience *next;
};

struct sse_hub {
	struct reader *readers;
	struct audience *audiences;
	struct net_timer *timer; /* NULL while nobody is there */
};

/* -- telling ------------------------------------------------------------------- */

static void
reader_drop(struct reader **link)
{
	struct reader *reader = *link;

	*link = reader->next;
	http_stream_end(reader->stream);
	mem_free(reader);
}

static bool
has_new(const struct audience *audience)
{
	for (const struct reader *reader = audience->dashboard->sse->readers;
	    reader != NULL; reader = reader->next)
		if (reader->audience == audience && !reader->told)
			return true;
	return false;
}

enum ears { THE_NEW = 1, THE_OTHERS = 2 }; /* who knows nothing yet, and who does */

static void
tell(struct audience *audience, unsigned ears, const struct buf *event)
{
	struct reader **link = &audience->dashboard->sse->readers;

	while (*link != NULL) {
		struct reader *reader = *link;

		if (reader->audience == audience &&
		    (ears & (reader->told ? THE_OTHERS : THE_NEW)) != 0) {
			reader->told = true;
			reader->heard_ns = clock_mono_ns();
			if (!http_stream_send(reader->stream,
			    buf_str(event))) {
				reader_drop(link);
				continue;
			}
		}
		link = &reader->next;
	}
}

static void
event_begin(struct buf *event, const char *name, uint64_t revision)
{
	buf_clear(event);
	buf_printf(event, "event: %s\nid: %llu\ndata: ", name,
	    (unsigned long long)revision);
}

static void
event_tell(struct audience *audience, const char *name, uint64_t revision,
    struct value data)
{
	struct buf event = { 0 };

	event_begin(&event, name, revision);
	output_to_json("", data, JSON_COMPACT, &event);
	buf_add_c(&event, "\n\n");
	tell(audience, THE_OTHERS, &event);
	buf_fini(&event);
}

/* -- decisions and marks ------------------------------------------------------- */

static struct value
decision_value(struct arena *arena, const struct row_decision *row)
{
	struct row_breaker_state machine;

	row_breaker_state_read(row->circuit, &machine);
	return wire_object(arena, (struct wire_field[]){
	    { "key", value_string(row->key) },
	    { "t", value_int(row->time / NS_PER_S) },
	    { "before", row->before },
	    { "after", row->desired != UINT64_MAX ?
		wire_u64(arena, row->desired) :
		!machine.known || machine.raw.len == 0 ? VALUE_UNDEF :
		row_word_value(ROW_WORDS_state, (int)machine.state) },
	    { "reason", row_text(row->reason) },
	    { NULL, VALUE_UNDEF } });
}

static void
tell_changes(struct audience *audience, struct region_filter *sight,
    struct arena *arena)
{
	const struct state_decision_query query = { .oldest_first = true,
		.after = audience->revision, .limit = NEWS_DECISIONS_MAX };
	struct state_status status;
	struct value rows, marks;
	uint64_t marked;

	if (state_status(sight->view, &status, NULL) != OK ||
	    status.revision == audience->revision ||
	    state_decisions(sight->view, &query, arena, &rows, NULL) != OK ||
	    timeline_annotations_read(sight, arena, audience->marked, &marks,
		&marked, NULL) != OK)
		return;
	for (uint32_t i = 0; i < rows.len; i++) {
		struct row_decision row;

		row_decision_read(rows.items[i], &row);
		if (region_filter_allows(sight, region_from_key(row.key)))
			event_tell(audience, "decision", row.revision,
			    decision_value(arena, &row));
	}
	for (uint32_t i = marks.len; i-- > 0;)
		event_tell(audience, "audit", status.revision,
		    marks.items[i]);
	audience->revision = status.revision;
	audience->marked = marked;
}

static void
changes_poll(struct audience *audience)
{
	struct region_filter sight = { .who = audience->viewer.rbac_enforced ?
		str_from_c(audience->viewer.who) : STR("") };
	struct arena *arena = arena_new();

	if (replica_open_view(audience->dashboard->replica, &sight.view,
		NULL) == OK) {
		tell_changes(audience, &sight, arena);
		state_view_close(sight.view);
	}
	arena_free(arena);
}

/* -- how all stands ------------------------------------------------------------ */

#define TOLD_NOW(FIELD) \
	FIELD(revision, U64, REQUIRED, "of the state")
WIRE_STRUCT(told_now, TOLD_NOW)

/* Time and revision go on while nothing happens, and are no news. */
static void
now_tell(struct audience *audience, struct arena *arena, struct value result)
{
	struct value still = value_object_with(arena, result,
	    value_string_c("time"), value_int(0));
	struct buf text = { 0 }, event = { 0 };
	struct told_now now;
	bool changed;

	value_to_json(value_object_with(arena, still,
	    value_string_c("revision"), value_int(0)), JSON_COMPACT, &text);
	changed = !str_eq(buf_str(&text), buf_str(&audience->now));
	buf_fini(&audience->now);
	audience->now = text;
	if (changed || has_new(audience)) {
		told_now_read(result, &now);
		event_begin(&event, "now", now.revision);
		output_to_json("", result, JSON_COMPACT, &event);
		buf_add_c(&event, "\n\n");
		tell(audience, changed ? THE_NEW | THE_OTHERS : THE_NEW,
		    &event);
	}
	buf_fini(&event);
}

/* Whose roles ended is told nothing more. */
static void
audience_end(struct audience *audience)
{
	struct reader **link = &audience->dashboard->sse->readers;

	while (*link != NULL)
		if ((*link)->audience == audience)
			reader_drop(link);
		else
			link = &(*link)->next;
}

static void
now_answered(struct request *request, enum err code, const char *text,
    struct value result, uint64_t revision, bool more)
{
	struct audience *audience = request->owner;
	bool alone = strcmp(request->command->name, "board alone") == 0;

	UNUSED(text);
	UNUSED(revision);
	UNUSED(more);
	audience->asking = false;
	if (code == OK)
		now_tell(audience, request->arena, result);
	else if (code == ERR_DENIED)
		audience_end(audience);
	request_free(request);
	if (code == OK || code == ERR_DENIED || alone ||
	    audience->dashboard->rt->stopping)
		return;
	audience->asking = true;
	viewer_ask(viewer_request(audience->dashboard, &audience->viewer,
		       now_answered, audience),
	    "board alone", value_object_from(NULL, 0));
}

/* -- each second --------------------------------------------------------------- */

/* Is there still somebody? Says a word to those who heard none for long. */
static bool
audience_stays(struct audience *audience)
{
	struct reader **link = &audience->dashboard->sse->readers;
	int64_t now = clock_mono_ns();
	bool any = false;

	while (*link != NULL) {
		struct reader *reader = *link;

		if (reader->audience != audience) {
			link = &reader->next;
			continue;
		}
		if (now - reader->since_ns > NEWS_READ_S * NS_PER_S) {
			reader_drop(link);
			continue;
		}
		if (now - reader->heard_ns >= NEWS_COMMENT_S * NS_PER_S) {
			reader->heard_ns = now;
			if (!http_stream_send(reader->stream, STR(":\n\n"))) {
				reader_drop(link);
				continue;
			}
		}
		any = true;
		link = &reader->next;
	}
	return any;
}

static void
audience_free(struct audience **link)
{
	struct audience *audience = *link;

	*link = audience->next;
	buf_fini(&audience->now);
	mem_free(audience);
}

static void
news_poll(void *data)
{
	struct dashboard *dashboard = data;
	struct audience **link = &dashboard->sse->audiences;

	while (*link != NULL) {
		struct audience *audience = *link;

		if (audience->asking) {
			link = &audience->next;
		} else if (audience_stays(audience)) {
			changes_poll(audience);
			audience->asking = true;
			viewer_ask(viewer_request(dashboard, &audience->viewer,
				       now_answered, audience),
			    cluster_leader(replica_cluster(dashboard
							       ->replica)) ==
				    0 ?
				"board alone" :
				"board now",
			    value_object_from(NULL, 0));
			link = &audience->next;
		} else {
			audience_free(link);
		}
	}
	if (dashboard->sse->audiences == NULL) {
		net_timer_free(dashboard->sse->timer);
		dashboard->sse->timer = NULL;
	}
}

/* -- coming and going ---------------------------------------------------------- */

static struct audience *
audience_of(struct dashboard *dashboard, const struct viewer *viewer)
{
	struct audience *audience = dashboard->sse->audiences;
	struct region_filter sight = { .who = STR("") };
	struct state_status status = { 0 };
	struct arena *arena;
	struct value marks;

	while (audience != NULL &&
	    (audience->viewer.rbac_enforced != viewer->rbac_enforced ||
		(viewer->rbac_enforced &&
		    strcmp(audience->viewer.who, viewer->who) != 0)))
		audience = audience->next;
	if (audience != NULL)
		return audience;
	audience = mem_zalloc(sizeof(*audience));
	audience->dashboard = dashboard;
	audience->viewer = *viewer;
	audience->next = dashboard->sse->audiences;
	dashboard->sse->audiences = audience;
	if (replica_open_view(dashboard->replica, &sight.view, NULL) != OK)
		return audience;
	arena = arena_new();
	if (state_status(sight.view, &status, NULL) == OK &&
	    timeline_annotations_read(&sight, arena, 0, &marks,
		&audience->marked, NULL) == OK)
		audience->revision = status.revision;
	arena_free(arena);
	state_view_close(sight.view);
	return audience;
}

void
news_serve(struct dashboard *dashboard, const struct http_request *request,
    struct http_answer *answer)
{
	struct http_stream *stream = http_stream(request, answer);
	struct reader *reader;
	struct viewer viewer;

	if (stream == NULL)
		return;
	viewer_of(dashboard, request, &viewer);
	if (dashboard->sse == NULL)
		dashboard->sse = mem_zalloc(sizeof(*dashboard->sse));
	if (dashboard->sse->timer == NULL)
		dashboard->sse->timer = net_timer_new(dashboard->rt->loop,
		    news_poll, dashboard);
	/* Who comes hears at once how all stands. */
	net_timer_start(dashboard->sse->timer, 0, NEWS_MS);
	reader = mem_zalloc(sizeof(*reader));
	reader->stream = stream;
	reader->audience = audience_of(dashboard, &viewer);
	reader->since_ns = reader->heard_ns = clock_mono_ns();
	reader->next = dashboard->sse->readers;
	dashboard->sse->readers = reader;
	answer->content_type = "text/event-stream";
	buf_add_c(&answer->body, "retry: 2000\n\n");
}

void
dashboard_close(struct dashboard *dashboard)
{
	struct audience **link;

	if (dashboard->sse == NULL)
		return;
	net_timer_free(dashboard->sse->timer);
	dashboard->sse->timer = NULL;
	while (dashboard->sse->readers != NULL)
		reader_drop(&dashboard->sse->readers);
	/* Those for whom an answer is still due live until the process ends. */
	for (link = &dashboard->sse->audiences; *link != NULL;)
		if ((*link)->asking)
			link = &(*link)->next;
		else
			audience_free(link);
	if (dashboard->sse->audiences == NULL) {
		mem_free(dashboard->sse);
		dashboard->sse = NULL;
	}
}
