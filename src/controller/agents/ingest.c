/* Reports of agents: into the windows, each once, and what is told of them.
 *
 * The worker that evaluates a tick holds the windows for one object at a time;
 * reports that come meanwhile wait in order. */
#include <stdio.h>

#include "base/name_validation.h"
#include "base/resource_limits.h"
#include "controller/agents/server_internal.h"

enum {
	BACKLOG_POLL_MS =
	    2, /* interval between attempts to drain the backlog */
	BACKLOG_SLICE_MS = 5, /* time budget of one attempt */
};

/* -- reports ----------------------------------------------------------------------- */

/* Two agents scrape one endpoint, as with one configuration for all. */
static void
tell_twice(struct agent_server *server, const struct signal_report *report)
{
	struct signal_twice twice;

	for (size_t i = 0; i < report->n_buckets; i++) {
		struct str key = report->buckets[i].key;

		if (report->buckets[i].endpoint.len == 0 ||
		    !fleet_twice(windows_store(server->windows), key, &twice))
			continue;
		log_warn(STR_FMT ": %s is scraped by %s and %s: %s",
		    STR_ARG(key), twice.endpoint, twice.agents[0],
		    twice.agents[1], twice.sure ? "it counts once" :
		    "if that is the same one, it counts twice; let one agent "
		    "scrape it");
	}
}

/* The windows, and a view of the state for what is heard of targets. The view first:
 * whoever waits for one may wait for a worker to let its own go, and that one for
 * the windows. False: not now. */
static bool
windows_take(struct agent_server *server)
{
	if (replica_open_view(server->replica, &server->view, NULL) != OK)
		return false;
	if (windows_trylock(server->windows))
		return true;
	state_view_close(server->view);
	return false;
}

static void
windows_leave(struct agent_server *server)
{
	windows_unlock(server->windows);
	state_view_close(server->view);
}

/* observed_holds_fn: as the state says, where this member has applied it. */
static bool
holds(void *arg, struct str key, struct str agent, uint64_t token)
{
	const struct agent_server *server = arg;
	struct arena *arena = arena_new();
	struct value row = VALUE_UNDEF;
	struct row_target target;
	bool is;

	if (state_get(server->view, STATE_TABLE_TARGET, key, arena, &row,
		NULL) != OK)
		row = VALUE_UNDEF;
	row_target_read(row, &target);
	is = value_defined(target.spec.actuator.labels) ?
	    str_eq(target.lease.agent, agent) && target.lease.token == token :
	    agent.len != 0 && str_eq(target.spec.actuator.agent, agent);
	arena_free(arena);
	return is;
}

static void
take_report(struct agent_server *server, const struct agent_peer *who,
    struct str bytes)
{
	static const char *const results[] = {
		[SIGNAL_TAKEN] = "accepted",
		[SIGNAL_REPEATED] = "duplicate",
		[SIGNAL_TOO_LATE] = "late",
		[SIGNAL_UNBOUND] = "unauthorized",
		[SIGNAL_FULL] = "full",
	};
	struct arena *arena = arena_new();
	struct signal_report report;
	struct wire_message message;
	struct wire_report said; /* what is not for the windows */
	struct diag diag = { 0 };
	enum signal_taken taken;
	enum err e;

	e = wire_decode(arena, bytes, WIRE_CHANNEL_REPORT, &message, &diag);
	if (e == OK)
		e = agent_peer_check(who, message.fields, &diag);
	if (e == OK)
		e = signal_report_parse(arena, message.fields, &report, &diag);
	if (e != OK) {
		log_debug("report: %s", diag.text);
		metric_add(server->rt->metrics, METRIC_REPORTS, "refused", NULL,
		    1);
		arena_free(arena);
		return;
	}
	wire_report_read(message.fields, &said);
	if (!liveness_admit_report(server->registry, report.agent, report.epoch,
		clock_mono_ns())) {
		metric_add(server->rt->metrics, METRIC_REPORTS, "rate_limited",
		    NULL, 1);
		arena_free(arena);
		return;
	}
	/* "Here", and no more: nothing for the windows. */
	if (report.n_buckets == 0 && !report.bye &&
	    !value_defined(said.observed) && !value_defined(said.hooks) &&
	    !value_defined(said.own)) {
		arena_free(arena);
		return;
	}
	taken = fleet_add(windows_store(server->windows), &report,
	    clock_wall_ns() / NS_PER_S);
	clock_skew_set(server->registry, report.agent,
	    fleet_skew(windows_store(server->windows), report.agent));
	tell_twice(server, &report);
	windows_update_observed(server->windows, report.agent, said.observed,
	    clock_wall_ns(), holds, server);
	actuation_status_update(server->registry, &said,
	    replica_revision(server->replica), clock_mono_ns());
	local_breakers_update(server->registry, &said, clock_mono_ns());
	metric_add(server->rt->metrics, METRIC_REPORTS, results[taken], NULL,
	    1);
	arena_free(arena);
}

/* -- reports that wait ------------------------------------------------------------- */

/* A policy that burns all its fuel holds the windows for long, and so may the
 * worker that writes slots where it is given no processor: the loop does not
 * wait for them, reports do. */
static bool
put_off(struct agent_server *server, const struct agent_peer *who,
    struct str bytes)
{
	struct queued_report *late;

	if (server->backlog_bytes + sizeof(*late) + bytes.len >
	    LIMIT_REPORT_BACKLOG_BYTES)
		return false;
	late = mem_alloc(sizeof(*late) + bytes.len);
	*late = (struct queued_report){ .who = *who, .len = bytes.len };
	if (bytes.len != 0)
		memcpy(late->bytes, bytes.p, bytes.len);
	if (server->backlog == NULL)
		net_timer_start(server->backlog_timer, BACKLOG_POLL_MS,
		    BACKLOG_POLL_MS);
	*server->backlog_end = late;
	server->backlog_end = &late->next;
	server->backlog_bytes += sizeof(*late) + late->len;
	return true;
}

static struct queued_report *
late_first(struct agent_server *server)
{
	struct queued_report *late = server->backlog;

	if (late == NULL)
		return NULL;
	server->backlog = late->next;
	server->backlog_bytes -= sizeof(*late) + late->len;
	if (server->backlog == NULL)
		server->backlog_end = &server->backlog;
	return late;
}

/* Takes some of them; the loop has others to serve. */
static void
take_late(void *data)
{
	struct agent_server *server = data;
	int64_t until_ns = clock_mono_ns() + BACKLOG_SLICE_MS * NS_PER_MS;
	struct queued_report *late;

	if (!windows_take(server))
		return;
	while (clock_mono_ns() < until_ns &&
	    (late = late_first(server)) != NULL) {
		take_report(server, &late->who,
		    str_from(late->bytes, late->len));
		mem_free(late);
	}
	windows_leave(server);
	if (server->backlog == NULL)
		net_timer_stop(server->backlog_timer);
}

void
ingest_open(struct agent_server *server)
{
	server->backlog_end = &server->backlog;
	server->backlog_timer = net_timer_new(server->rt->loop, take_late,
	    server);
}

void
ingest_close(struct agent_server *server)
{
	struct queued_report *late;

	while ((late = late_first(server)) != NULL)
		mem_free(late);
	net_timer_free(server->backlog_timer);
	server->backlog_timer = NULL;
}

/* Who can be answered says it again where there is no room. */
void
ingest_handle_report(void *owner, struct str bytes, uint64_t reply)
{
	struct agent_server *server = owner;
	struct agent_peer who;
	struct str said;

	if (!agent_session_receive(server, server->pull, bytes, reply, &who,
		&said))
		return;
	if (server->backlog == NULL && windows_take(server)) {
		take_report(server, &who, said);
		windows_leave(server);
	} else if (!put_off(server, &who, said)) {
		metric_add(server->rt->metrics, METRIC_REPORTS, "dropped", NULL,
		    1);
		if (reply != 0)
			agent_session_respond_busy(server->pull, &who);
		return;
	}
	if (reply != 0)
		agent_session_respond(server, server->pull, &who, STR(""));
}

void
ingest_poll(struct agent_server *server)
{
	if (windows_trylock(server->windows)) {
		clock_skew_expire(server->registry,
		    windows_store(server->windows));
		windows_unlock(server->windows);
	}
	windows_poll(server->windows);
}
