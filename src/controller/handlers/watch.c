/* The list-and-watch commands for decisions and object changes. Results come in
 * pages of bounded size, and a watch streams further pages until the client
 * disconnects. */
#include "controller/handlers/internal.h"
#include "controller/rpc/admin_server.h"

#define WATCH_ARGS(FIELD) \
	FIELD(before, U64, OPTIONAL, "only revisions below this one") \
	FIELD(since, U64, NO_DEFAULT, "only changes after this revision") \
	FIELD(only_changes, BOOL, OPTIONAL, "omit the decisions that kept a target's size") \
	FIELD(follow, BOOL, OPTIONAL, "keep streaming updates")
RPC_ARGS(watch_args, WATCH_ARGS)

/* This many of the largest rows fit into one response. */
enum { CHANGES_PER_RESPONSE = 200 };

/* Decisions */

static enum err
send_new_decisions(struct request *request, struct state_view *view, uint64_t since,
    struct diag *diag)
{
	struct arena *arena = arena_new();
	struct state_decision_query query = {
		.key = request->routing.target,
		.region = request->routing.region,
		.after = since,
		.oldest_first = true,
		.only_changes = get_watch_args(request).only_changes,
		.limit = PAGE_ROWS,
		.bytes = PAGE_BYTES,
	};
	struct state_page page;
	enum err e;

	do {
		e = state_decisions_page(view, &query, arena, &page, diag);
		if (e == OK && page.rows.len != 0)
			request->respond(request, OK, NULL, page.rows, 0, true);
		query.cursor = page.next;
	} while (e == OK && page.next.len != 0);
	arena_free(arena);
	return e;
}

/* Handles "decisions": sends a page, newest first, and then watches if `follow`
 * is set. */
static void
run_decisions(struct request *request)
{
	struct state_decision_query query = {
		.key = request->routing.target,
		.region = request->routing.region,
		.before = get_watch_args(request).before,
		.only_changes = get_watch_args(request).only_changes,
		.cursor = request->routing.cursor,
		.limit = request_limit(request, PAGE_ROWS_RECENT),
		.bytes = PAGE_BYTES,
	};
	struct state_view *view = request_view(request);
	struct state_status status;
	struct state_page page;
	struct diag diag = { 0 };
	enum err e;

	if (view == NULL)
		return;
	e = state_decisions_page(view, &query, request->arena, &page, &diag);
	if (e == OK)
		e = state_status(view, &status, &diag);
	state_view_close(view);
	if (e != OK) {
		request_fail_diag(request, &diag);
		return;
	}
	request->cursor = page.next;
	if (!get_watch_args(request).follow) {
		request_done(request, page.rows, 0);
		return;
	}
	request_follow(request, send_new_decisions, status.revision);
	request->respond(request, OK, request->note, page.rows, 0, true);
	request->cursor = STR("");
}

/* Changes */

/* Sends changes in as many responses as needed. The last one has the revision
 * that they cover and the newest revision. */
static void
respond_changes(struct request *request, struct arena *arena, struct value changes,
    uint64_t revision, uint64_t newest, bool more)
{
	uint32_t at = 0, n;

	for (; changes.len - at > (uint32_t)CHANGES_PER_RESPONSE; at += n) {
		n = CHANGES_PER_RESPONSE;
		request->respond(request, OK, NULL,
		    OBJECT(arena, { "changes", value_array(changes.items + at, n) }), 0, true);
	}
	request->respond(request, OK, request->note,
	    OBJECT(arena, { "changes", value_array(changes.items + at, changes.len - at) },
		{ "revision", wire_u64(arena, revision) }, { "newest", wire_u64(arena, newest) }),
	    0, more);
}

static enum err
send_new_changes(struct request *request, struct state_view *view, uint64_t since,
    struct diag *diag)
{
	struct state_change_query query = {
		.region = request->routing.region, .after = since, .limit = PAGE_ROWS
	};
	struct state_status status;
	enum err e = state_status(view, &status, diag);

	request->note = NULL; /* the first response had the note */
	while (e == OK && query.after < status.revision) {
		struct arena *arena = arena_new();
		struct value changes;

		e = state_changes(view, &query, arena, &changes, &query.after, diag);
		if (e == OK && changes.len != 0)
			respond_changes(request, arena, changes, query.after, status.revision,
			    true);
		arena_free(arena);
	}
	return e;
}

/* Sends one page of changes, or acknowledges a watch and sends its backlog. */
static enum err
changes_start(struct request *request, struct state_view *view, struct diag *diag)
{
	struct state_change_query query = { .region = request->routing.region,
		.after = get_watch_args(request).since,
		.limit = PAGE_ROWS };
	struct value changes = value_array(NULL, 0);
	struct state_status status;
	uint64_t revision;
	enum err e = state_status(view, &status, diag);

	if (e != OK)
		return e;
	if (query.after == UINT64_MAX)
		query.after = status.revision;
	if (query.after > status.revision)
		return err_set(diag, ERR_INVAL,
		    "revision %llu does not exist yet: the newest is %llu",
		    (unsigned long long)query.after, (unsigned long long)status.revision);
	revision = query.after;
	if (get_watch_args(request).follow) {
		request_follow(request, send_new_changes, status.revision);
		respond_changes(request, request->arena, changes, revision, status.revision, true);
		return send_new_changes(request, view, revision, diag);
	}
	e = state_changes(view, &query, request->arena, &changes, &revision, diag);
	if (e == OK)
		respond_changes(request, request->arena, changes, revision, status.revision, false);
	return e;
}

/* Handles "watch". Without `since`, it starts at the current revision. */
static void
run_watch(struct request *request)
{
	struct state_view *view = request_view(request);
	struct diag diag = { 0 };
	enum err e;

	if (view == NULL)
		return;
	e = changes_start(request, view, &diag);
	state_view_close(view);
	if (e != OK)
		request_fail_diag(request, &diag);
}

const struct rpc_command watch_commands[] = {
	{ "decisions", ROW_VIEWER, SCOPE_LIST, ROUTE_READ, run_decisions, watch_args_specs },
	{ "watch", ROW_VIEWER, SCOPE_LIST, ROUTE_READ, run_watch, watch_args_specs },
	{ NULL },
};
