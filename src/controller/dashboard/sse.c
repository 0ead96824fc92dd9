/* Server-sent events (SSE) for open dashboards. While any client is connected,
 * the overview is polled every second and changes are pushed.
 *
 * Clients with the same permissions form one audience and share one poll
 * (fan-out). */
#include "controller/dashboard/routes.h"

enum {
	POLL_MS = 1000,
	KEEPALIVE_S = 10, /* keepalive interval */
	STREAM_LIFETIME_S = 3600, /* then the browser reconnects and is authenticated again */
	DECISIONS_MAX = 100, /* per poll; the object list shows the rest */
};

struct subscriber {
	struct http_stream *stream;
	struct audience *audience;
	bool initialized; /* has received the overview */
	int64_t since_ns, last_sent_ns;
	struct subscriber *next;
};

struct audience {
	struct dashboard *dashboard;
	struct viewer viewer;
	bool pending;
	struct buf overview; /* the last overview, without its time and revision */
	uint64_t revision, next_audit_row; /* positions in the decisions and the audit log */
	struct audience *next;
};

struct sse_hub {
	struct subscriber *subscribers;
	struct audience *audiences;
	struct net_timer *timer; /* NULL while no client is connected */
};

/* Sending */

static void
subscriber_drop(struct subscriber **link)
{
	struct subscriber *subscriber = *link;

	*link = subscriber->next;
	http_stream_end(subscriber->stream);
	mem_free(subscriber);
}

static bool
has_new(const struct audience *audience)
{
	for (const struct subscriber *subscriber = audience->dashboard->sse->subscribers;
	    subscriber != NULL; subscriber = subscriber->next)
		if (subscriber->audience == audience && !subscriber->initialized)
			return true;
	return false;
}

enum recipients { TO_NEW = 1, TO_EXISTING = 2 }; /* by whether a client has the overview */

static void
broadcast(struct audience *audience, unsigned recipients, const struct buf *event)
{
	struct subscriber **link = &audience->dashboard->sse->subscribers;

	while (*link != NULL) {
		struct subscriber *subscriber = *link;

		if (subscriber->audience == audience &&
		    (recipients & (subscriber->initialized ? TO_EXISTING : TO_NEW)) != 0) {
			subscriber->initialized = true;
			subscriber->last_sent_ns = clock_mono_ns();
			if (!http_stream_send(subscriber->stream, buf_str(event))) {
				subscriber_drop(link);
				continue;
			}
		}
		link = &subscriber->next;
	}
}

static void
event_begin(struct buf *event, const char *name, uint64_t revision)
{
	buf_clear(event);
	buf_printf(event, "event: %s\nid: %llu\ndata: ", name, (unsigned long long)revision);
}

static void
send_event(struct audience *audience, const char *name, uint64_t revision, struct value data)
{
	struct buf event = { 0 };

	event_begin(&event, name, revision);
	value_to_json(data, JSON_COMPACT, &event);
	buf_add_c(&event, "\n\n");
	broadcast(audience, TO_EXISTING, &event);
	buf_fini(&event);
}

/* Decisions and annotations */

static struct value
decision_value(struct arena *arena, const struct row_decision *row)
{
	struct row_breaker_state breaker;

	row_breaker_state_read(row->circuit, &breaker);
	return OBJECT(arena, { "key", value_string(row->key) },
	    { "time", value_int(row->time / NS_PER_S) }, { "before", row->before },
	    { "after",
		row->desired != UINT64_MAX ? wire_u64(arena, row->desired) :
		    !breaker.known || breaker.raw.len == 0 ?
					     VALUE_UNDEF :
					     row_enum_value(ROW_ENUM_state, (int)breaker.state) },
	    { "reason", row_text(row->reason) });
}

static void
send_changes(struct audience *audience, struct region_filter *filter, struct arena *arena)
{
	const struct state_decision_query query = {
		.oldest_first = true, .after = audience->revision, .limit = DECISIONS_MAX
	};
	struct state_status status;
	struct value rows, annotations;
	uint64_t next_audit_row;

	if (state_status(filter->view, &status, NULL) != OK ||
	    status.revision == audience->revision ||
	    state_decisions(filter->view, &query, arena, &rows, NULL) != OK ||
	    timeline_annotations_read(filter, arena, audience->next_audit_row, &annotations,
		&next_audit_row, NULL) != OK)
		return;
	for (uint32_t i = 0; i < rows.len; i++) {
		struct row_decision row;

		row_decision_read(rows.items[i], &row);
		if (region_filter_allows(filter, row.key))
			send_event(audience, "decision", row.revision, decision_value(arena, &row));
	}
	for (uint32_t i = annotations.len; i-- > 0;)
		send_event(audience, "audit", status.revision, annotations.items[i]);
	audience->revision = status.revision;
	audience->next_audit_row = next_audit_row;
}

static void
changes_poll(struct audience *audience)
{
	struct arena *arena = arena_new();
	struct region_filter filter = { .access = viewer_access(audience->dashboard,
					    &audience->viewer, arena) };

	if (replica_open_view(audience->dashboard->replica, &filter.view, NULL) == OK) {
		send_changes(audience, &filter, arena);
		state_view_close(filter.view);
	}
	arena_free(arena);
}

/* The overview */

#define OVERVIEW(FIELD) FIELD(revision, U64, REQUIRED, "revision of the state")
WIRE_STRUCT(overview, OVERVIEW)

/* Sends the overview if it has changed, ignoring its time and revision, and to
 * new clients. */
static void
send_overview(struct audience *audience, struct arena *arena, struct value result)
{
	struct value normalized = value_object_with(arena, result, value_string_c("time"),
	    value_int(0));
	struct buf text = { 0 }, event = { 0 };
	struct overview now;
	bool changed;

	value_to_json(value_object_with(arena, normalized, value_string_c("revision"),
			  value_int(0)),
	    JSON_COMPACT, &text);
	changed = !str_eq(buf_str(&text), buf_str(&audience->overview));
	buf_fini(&audience->overview);
	audience->overview = text;
	if (changed || has_new(audience)) {
		overview_read(result, &now);
		event_begin(&event, "overview", now.revision);
		value_to_json(result, JSON_COMPACT, &event);
		buf_add_c(&event, "\n\n");
		broadcast(audience, changed ? TO_NEW | TO_EXISTING : TO_NEW, &event);
	}
	buf_fini(&event);
}

/* Disconnects an audience whose roles were revoked. */
static void
audience_end(struct audience *audience)
{
	struct subscriber **link = &audience->dashboard->sse->subscribers;

	while (*link != NULL)
		if ((*link)->audience == audience)
			subscriber_drop(link);
		else
			link = &(*link)->next;
}

static void
on_overview(struct request *request, enum err code, const char *text, struct value result,
    uint64_t revision, bool more)
{
	struct audience *audience = request->owner;
	bool is_fallback = strcmp(request->command->name, "dashboard overview local") == 0;

	UNUSED(text);
	UNUSED(revision);
	UNUSED(more);
	audience->pending = false;
	if (code == OK)
		send_overview(audience, request->arena, result);
	else if (code == ERR_DENIED)
		audience_end(audience);
	request_free(request);
	if (code == OK || code == ERR_DENIED || is_fallback || audience->dashboard->rt->stopping)
		return;
	audience->pending = true;
	viewer_start_request(viewer_new_request(audience->dashboard, &audience->viewer, on_overview,
				 audience),
	    "dashboard overview local", value_object_from(NULL, 0));
}

/* Polling */

/* Sends keepalives and drops expired clients. Returns true if any client remains. */
static bool
audience_keepalive(struct audience *audience)
{
	struct subscriber **link = &audience->dashboard->sse->subscribers;
	int64_t now = clock_mono_ns();
	bool any = false;

	while (*link != NULL) {
		struct subscriber *subscriber = *link;

		if (subscriber->audience != audience) {
			link = &subscriber->next;
			continue;
		}
		if (now - subscriber->since_ns > STREAM_LIFETIME_S * NS_PER_S ||
		    principal_has_expired(&audience->viewer.principal)) {
			subscriber_drop(link);
			continue;
		}
		if (now - subscriber->last_sent_ns >= KEEPALIVE_S * NS_PER_S) {
			subscriber->last_sent_ns = now;
			if (!http_stream_send(subscriber->stream, STR(":\n\n"))) {
				subscriber_drop(link);
				continue;
			}
		}
		any = true;
		link = &subscriber->next;
	}
	return any;
}

static void
audience_free(struct audience **link)
{
	struct audience *audience = *link;

	*link = audience->next;
	buf_fini(&audience->overview);
	mem_free(audience);
}

static void
on_timer(void *data)
{
	struct dashboard *dashboard = data;
	struct audience **link = &dashboard->sse->audiences;

	while (*link != NULL) {
		struct audience *audience = *link;

		if (audience->pending) {
			link = &audience->next;
		} else if (audience_keepalive(audience)) {
			changes_poll(audience);
			audience->pending = true;
			viewer_start_request(viewer_new_request(dashboard, &audience->viewer,
						 on_overview, audience),
			    cluster_leader(replica_cluster(dashboard->replica)) == 0 ?
				"dashboard overview local" :
				"dashboard overview",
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

/* Connecting and closing */

static struct audience *
get_audience(struct dashboard *dashboard, const struct viewer *viewer)
{
	struct audience *audience = dashboard->sse->audiences;
	struct region_filter filter = { .access = NULL };
	struct state_status status = { 0 };
	struct arena *arena;
	struct value annotations;

	while (audience != NULL &&
	    (audience->viewer.rbac_enforced != viewer->rbac_enforced ||
		(viewer->rbac_enforced &&
		    memcmp(&audience->viewer.principal, &viewer->principal,
			sizeof(viewer->principal)) != 0)))
		audience = audience->next;
	if (audience != NULL)
		return audience;
	audience = mem_zalloc(sizeof(*audience));
	audience->dashboard = dashboard;
	audience->viewer = *viewer;
	audience->next = dashboard->sse->audiences;
	dashboard->sse->audiences = audience;
	if (replica_open_view(dashboard->replica, &filter.view, NULL) != OK)
		return audience;
	arena = arena_new();
	if (state_status(filter.view, &status, NULL) == OK &&
	    timeline_annotations_read(&filter, arena, 0, &annotations, &audience->next_audit_row,
		NULL) == OK)
		audience->revision = status.revision;
	arena_free(arena);
	state_view_close(filter.view);
	return audience;
}

void
sse_serve(struct dashboard *dashboard, const struct http_request *request,
    struct http_response *response)
{
	struct http_stream *stream = http_stream(request, response);
	struct subscriber *subscriber;
	struct viewer viewer;

	if (stream == NULL)
		return;
	viewer_from_http(dashboard, request, &viewer);
	if (dashboard->sse == NULL)
		dashboard->sse = mem_zalloc(sizeof(*dashboard->sse));
	if (dashboard->sse->timer == NULL)
		dashboard->sse->timer = net_timer_new(dashboard->rt->loop, on_timer, dashboard);
	/* Poll at once, so that the new client gets the overview immediately. */
	net_timer_start(dashboard->sse->timer, 0, POLL_MS);
	subscriber = mem_zalloc(sizeof(*subscriber));
	subscriber->stream = stream;
	subscriber->audience = get_audience(dashboard, &viewer);
	subscriber->since_ns = subscriber->last_sent_ns = clock_mono_ns();
	subscriber->next = dashboard->sse->subscribers;
	dashboard->sse->subscribers = subscriber;
	response->content_type = "text/event-stream";
	buf_add_c(&response->body, "retry: 2000\n\n");
}

void
dashboard_close(struct dashboard *dashboard)
{
	struct audience **link;

	if (dashboard->sse == NULL)
		return;
	net_timer_free(dashboard->sse->timer);
	dashboard->sse->timer = NULL;
	while (dashboard->sse->subscribers != NULL)
		subscriber_drop(&dashboard->sse->subscribers);
	/* An audience with a pending request lives until the process exits. */
	for (link = &dashboard->sse->audiences; *link != NULL;)
		if ((*link)->pending)
			link = &(*link)->next;
		else
			audience_free(link);
	if (dashboard->sse->audiences == NULL) {
		mem_free(dashboard->sse);
		dashboard->sse = NULL;
	}
}
