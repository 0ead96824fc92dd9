/* Linearizable reads on any member with the ReadIndex protocol (Ongaro's Raft
 * thesis, section 6.4).
 *
 * The leader confirms its leadership with a quorum and returns its position.
 * The member waits until it has applied that position. A read index is valid
 * only for reads that began before it was requested, so one request is in
 * flight and later reads are batched into the next.
 *
 * Without a confirmed leader the read fails, unless it has the `stale`
 * argument, which returns local data and its age. A ROUTE_LEADER_CHECK command
 * runs anyway and reports that there is no leader: a partitioned leader does
 * not know yet that it is deposed, and must not report a healthy cluster. */
#include "controller/rpc/internal.h"

enum {
	/* After this long without a leader, an election is unlikely to be the cause. */
	READ_WAIT_MS = 5000,
	READ_INDEX_TIMEOUT_MS = 2500, /* timeout of one ReadIndex request */
	LEADER_CHECK_RESERVE_MS = 2000, /* reserved for a ROUTE_LEADER_CHECK handler */
	READ_SHOW_S = 10, /* smaller ages are shown in ms */
};

/* Stale reads */

static void
read_stale(struct request *request)
{
	int64_t ms = cluster_staleness_ms(replica_cluster(request->replica));
	bool seconds = ms >= READ_SHOW_S * 1000;

	request->stale_ms = value_int(ms);
	request->note = ms < 0 ?
	    "stale data: this member has not been in sync with a leader since it started" :
	    arena_printf(request->arena, "stale data from %lld %s ago: it may have changed since",
		(long long)(seconds ? ms / 1000 : ms), seconds ? "s" : "ms");
	request_run_read(request);
}

/* Linearizable reads */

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

/* Returns until when to wait for a leader. ROUTE_LEADER_CHECK waits only about
 * as long as an election takes, because "no leader" is a valid result for it. */
static int64_t
read_until_ns(const struct request *request)
{
	int64_t deadline_ns = request->forwarding.deadline_ns;
	int64_t wait_ms = READ_WAIT_MS;

	if (request->command->route == ROUTE_LEADER_CHECK) {
		deadline_ns -= LEADER_CHECK_RESERVE_MS * NS_PER_MS;
		if (cluster_leader(replica_cluster(request->replica)) == 0)
			wait_ms = MIN(wait_ms, 2 * (int64_t)request->rpc->rt->config->election_ms);
	}
	return MIN(deadline_ns, request->since_ns + wait_ms * NS_PER_MS);
}

/* Retries after a failed ReadIndex request, or fails if the time is up. */
static void
read_retry(struct request *request)
{
	int64_t contact_ms = cluster_leader_contact_ms(replica_cluster(request->replica));
	int64_t now = clock_mono_ns();

	if (!request->rpc->rt->stopping && contact_ms < READ_WAIT_MS &&
	    now < read_until_ns(request)) {
		request_retry_later(request);
		return;
	}
	read_fail(request, ERR_NOLEADER,
	    contact_ms < 0 ?
		"this member has had no leader since it started, so its data may be outdated: use "
		"--stale to read it anyway" :
		arena_printf(request->arena,
		    "no leader has confirmed this member's data for %lld s: use --stale to read it "
		    "anyway",
		    (long long)(MAX(contact_ms, (now - request->since_ns) / NS_PER_MS) / 1000)));
}

/* Continues after the read index was applied or the deadline passed. */
static void
on_revision_applied(void *data)
{
	struct request *request = data;

	if (replica_position_reached(replica_applied(request->replica), request->read_index))
		request_run_read(request);
	else
		read_fail(request, ERR_TIMEOUT,
		    "this member did not catch up with the leader in time: use --stale to read its "
		    "data anyway");
}

/* Runs the read once this member has applied `position`. */
static void
read_at(struct request *request, struct replica_position position)
{
	request->read_index = position;
	if (request->command->route == ROUTE_LEADER_CHECK) /* A status reports the lag instead. */
		request_run_read(request);
	else
		replica_wait(request->replica, position, request_remaining_ms(request),
		    on_revision_applied, request);
}

static void
on_leadership_confirmed(enum err e, uint64_t index, void *data)
{
	if (e == OK)
		read_at(data, (struct replica_position){ .index = index });
	else
		read_retry(data);
}

/* Batching on a follower */

static void batch_send(struct rpc *rpc);

/* Completes the batch in flight with the leader's result, and sends the next one. */
static void
batch_complete(struct rpc *rpc, enum err e, struct replica_position position)
{
	struct request *request = rpc->reads.in_flight, *next;

	rpc->reads.in_flight = NULL;
	for (; request != NULL; request = next) {
		next = request->next;
		if (e == OK)
			read_at(request, position);
		else
			read_retry(request);
	}
	batch_send(rpc);
}

static void
on_read_index(enum err e, const unsigned char *bytes, size_t len, void *data)
{
	struct rpc *rpc = data;
	struct arena *arena = arena_new();
	struct wire_forwarded msg = { .revision = 0 };
	struct wire_message message;
	uint64_t index = 0;

	if (e == OK)
		e = wire_decode(arena, str_from((const char *)bytes, len), WIRE_CHANNEL_PEER,
		    &message, NULL);
	if (e == OK && message.type == WIRE_FORWARDED)
		wire_forwarded_read(message.fields, &msg);
	e = str_eq_c(msg.code, "OK") ? OK : ERR_NOLEADER;
	(void)value_to_u64(msg.result, &index);
	arena_free(arena);
	batch_complete(rpc, e, (struct replica_position){ msg.revision, index });
}

/* Requests a read index for the waiting reads, unless a request is in flight. */
static void
batch_send(struct rpc *rpc)
{
	const struct wire_field *fields = WIRE_FIELDS(forward, .cmd = value_string_c("read"),
	    .principal = value_string_c("member"), .role = value_string_c("admin"));
	uint64_t leader = cluster_leader(replica_cluster(rpc->replica));
	struct buf bytes = { 0 };
	enum err e = ERR_NOLEADER;

	if (rpc->reads.in_flight != NULL || rpc->reads.waiting == NULL)
		return;
	rpc->reads.in_flight = rpc->reads.waiting;
	rpc->reads.waiting = NULL;
	if (leader != 0 && !cluster_is_leader(replica_cluster(rpc->replica)))
		e = wire_encode_fields(WIRE_FORWARD, fields, STR(""), &bytes, NULL);
	if (e == OK)
		e = cluster_request(replica_cluster(rpc->replica), leader, bytes.data, bytes.len,
		    READ_INDEX_TIMEOUT_MS, on_read_index, rpc);
	buf_fini(&bytes);
	if (e != OK)
		batch_complete(rpc, e, (struct replica_position){ 0 });
}

void
linearizable_read_start(struct request *request)
{
	if (request->routing.stale) {
		read_stale(request);
	} else if (request->routing.cursor.len != 0) {
		/* Later pages need no check, because the first page was linearizable. */
		request_run_read(request);
	} else if (cluster_is_leader(replica_cluster(request->replica))) {
		if (cluster_read(replica_cluster(request->replica), on_leadership_confirmed,
			request) != OK)
			read_retry(request);
	} else {
		request->next = request->rpc->reads.waiting;
		request->rpc->reads.waiting = request;
		batch_send(request->rpc);
	}
}

/* On the leader */

static void
on_peer_read_confirmed(enum err e, uint64_t index, void *data)
{
	struct request *request = data;
	struct replica_position applied = replica_applied(request->replica);

	if (e == OK)
		request_done(request, wire_u64(request->arena, MAX(index, applied.index)),
		    applied.revision);
	else
		request_fail(request, e, "%s", err_text(e));
}

void
read_index_serve(struct request *request)
{
	enum err e = cluster_read(replica_cluster(request->replica), on_peer_read_confirmed,
	    request);

	if (e != OK)
		request_fail(request, e, "%s", err_text(e));
}
