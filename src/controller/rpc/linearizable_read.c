/* Reads through any member show everything that was acknowledged before they
 * began.
 *
 * The leader confirms with a majority that it still leads, and says how far a
 * member must be to know all of that; the member waits until it is there. An
 * answer counts only for reads that began before the leader was asked: so one
 * question is on its way at a time, and all that come meanwhile share the next.
 *
 * Where no leader confirms it, that is the answer: who would rather see what
 * this member has says `stale`, and is told how old it is. Who asks how the cluster is
 * (ADMIN_LED) gets just that as the answer: a leader that lost the others does not know
 * it yet, and must not say that all is well. */
#include "controller/rpc/internal.h"

enum {
	/* So long without a leader, an election is no longer what it waits for. */
	READ_WAIT_MS = 5000,
	READ_ASK_MS = 2500, /* for one question to the leader */
	READ_LED_LEFT_MS = 2000, /* that an answer of ADMIN_LED takes itself */
	READ_SHOW_S = 10, /* an age of less is told in ms */
};

/* -- as it is ------------------------------------------------------------------- */

static void
read_stale(struct request *request)
{
	int64_t ms = cluster_age_ms(replica_cluster(request->replica));
	bool seconds = ms >= READ_SHOW_S * 1000;

	request->stale_ms = value_int(ms);
	request->note = ms < 0 ? "this is what this member had when it "
	    "started: it has not been in step with a leader since" :
	    arena_printf(request->arena, "this is what this member had %lld %s "
	    "ago: others may have changed it since",
	    (long long)(seconds ? ms / 1000 : ms), seconds ? "s" : "ms");
	request_run_read(request);
}

/* -- as it is now ----------------------------------------------------------------- */

static void
read_fail(struct request *request, enum err code, const char *text)
{
	if (request->command->route == ROUTE_LEADER_CHECK) {
		request->leader_unconfirmed = true;
		request_run_read(request);
		return;
	}
	request->respond(request, code, text, VALUE_UNDEF, 0, false);
}

/* Until when somebody may still confirm it. That there is no leader is itself an answer
 * of ADMIN_LED, though not while an election runs, as right after the start. */
static int64_t
read_until_ns(const struct request *request)
{
	int64_t deadline_ns = request->forwarding.deadline_ns;
	int64_t wait_ms = READ_WAIT_MS;

	if (request->command->route == ROUTE_LEADER_CHECK) {
		deadline_ns -= READ_LED_LEFT_MS * NS_PER_MS;
		if (cluster_leader(replica_cluster(request->replica)) == 0)
			wait_ms = MIN(wait_ms,
			    2 * (int64_t)request->rpc->rt->config->election_ms);
	}
	return MIN(deadline_ns, request->since_ns + wait_ms * NS_PER_MS);
}

/* Nobody said what was acknowledged last: asks again soon, for as long as that may
 * help. */
static void
read_again(struct request *request)
{
	int64_t away_ms =
	    cluster_leader_contact_ms(replica_cluster(request->replica));
	int64_t now = clock_mono_ns();

	if (!request->rpc->rt->stopping && away_ms < READ_WAIT_MS &&
	    now < read_until_ns(request)) {
		request_retry_later(request);
		return;
	}
	read_fail(request, ERR_NOLEADER, away_ms < 0 ? "this member has heard "
	    "no leader since it started, and may know less than others: "
	    "--stale shows what it has" : arena_printf(request->arena,
	    "no leader has confirmed for %lld s that this member knows what "
	    "others do: --stale shows what it has, and how old that is",
	    (long long)(MAX(away_ms, (now - request->since_ns) / NS_PER_MS) /
	    1000)));
}

/* This member has what the leader had, or the client waits no longer. */
static void
read_waited(void *data)
{
	struct request *request = data;

	if (replica_revision(request->replica) >= request->revision)
		request_run_read(request);
	else
		read_fail(request, ERR_TIMEOUT, "this member is behind the "
		    "others, and did not catch up in time: --stale shows what "
		    "it has, and how old that is");
}

static void
read_here(enum err e, void *data)
{
	if (e == OK)
		request_run_read(data);
	else
		read_again(data);
}

/* -- at a follower ------------------------------------------------------------------ */

static void reads_ask(struct rpc *rpc);

/* The question is answered; `e` says whether the leader did it. */
static void
reads_end(struct rpc *rpc, enum err e, uint64_t revision)
{
	struct request *request = rpc->reads.in_flight, *next;

	rpc->reads.in_flight = NULL;
	for (; request != NULL; request = next) {
		next = request->next;
		request->revision = revision;
		if (e == OK && request->command->route == ROUTE_LEADER_CHECK)
			request_run_read(request); /* and says how far it is */
		else if (e == OK)
			replica_wait(rpc->replica, revision,
			    request_remaining_ms(request), read_waited,
			    request);
		else
			read_again(request);
	}
	reads_ask(rpc);
}

static void
reads_answer(enum err e, const unsigned char *bytes, size_t len, void *data)
{
	struct rpc *rpc = data;
	struct arena *arena = arena_new();
	struct wire_forwarded said = { .revision = 0 };
	struct wire_message message;

	if (e == OK)
		e = wire_decode(arena, str_from((const char *)bytes, len),
		    WIRE_CHANNEL_PEER, &message, NULL);
	if (e == OK && message.type == WIRE_FORWARDED)
		wire_forwarded_read(message.fields, &said);
	e = str_eq_c(said.code, "OK") ? OK : ERR_NOLEADER;
	arena_free(arena);
	reads_end(rpc, e, said.revision);
}

/* Asks for all that wait, unless the question before is not answered yet. */
static void
reads_ask(struct rpc *rpc)
{
	const struct wire_field *fields = WIRE_FIELDS(forward,
	    .cmd = value_string_c("read"),
	    .principal = value_string_c("member"),
	    .role = value_string_c("admin"));
	uint64_t leader = cluster_leader(replica_cluster(rpc->replica));
	struct buf bytes = { 0 };
	enum err e = ERR_NOLEADER;

	if (rpc->reads.in_flight != NULL || rpc->reads.waiting == NULL)
		return;
	rpc->reads.in_flight = rpc->reads.waiting;
	rpc->reads.waiting = NULL;
	if (leader != 0 && !cluster_is_leader(replica_cluster(rpc->replica)))
		e = wire_encode_fields(WIRE_FORWARD, fields, STR(""), &bytes,
		    NULL);
	if (e == OK)
		e = cluster_request(replica_cluster(rpc->replica), leader,
		    bytes.data, bytes.len, READ_ASK_MS, reads_answer, rpc);
	buf_fini(&bytes);
	if (e != OK)
		reads_end(rpc, e, 0);
}

void
linearizable_read_start(struct request *request)
{
	if (request->routing.stale) {
		read_stale(request);
	} else if (request->routing.cursor.len != 0) {
		/* The page before was of a state that had it all. */
		request_run_read(request);
	} else if (cluster_is_leader(replica_cluster(request->replica))) {
		if (cluster_read(replica_cluster(request->replica), read_here,
			request) != OK)
			read_again(request);
	} else {
		request->next = request->rpc->reads.waiting;
		request->rpc->reads.waiting = request;
		reads_ask(request->rpc);
	}
}

/* -- for other members ---------------------------------------------------------------- */

static void
read_told(enum err e, void *data)
{
	struct request *request = data;

	if (e == OK)
		request_done(request, VALUE_UNDEF,
		    replica_revision(request->replica));
	else
		request_fail(request, e, "%s", err_text(e));
}

void
read_index_serve(struct request *request)
{
	enum err e = cluster_read(replica_cluster(request->replica), read_told,
	    request);

	if (e != OK)
		request_fail(request, e, "%s", err_text(e));
}
