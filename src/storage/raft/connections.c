/* Peer connection management: dialing with exponential backoff, pings and clock offset
 * estimation. handshake.c decides whether a connection is accepted.
 *
 * A frame is { version, kind, flags, 0 } and a payload. Longer messages are
 * fragmented, with FLAG_MORE on all frames but the last. Each kind is
 * reassembled separately, so heartbeats overtake a snapshot, which is sent
 * under flow control.
 *
 * A later version may add kinds and flags, and append bytes to a status, or to a hello after its
 * member list. This version ignores all of those. */
#include "storage/raft/connections.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "net/io/fd_budget.h"
#include "storage/raft/conn.h"

static struct net_stream_config
stream_config(const struct peers *peers)
{
	return (struct net_stream_config){
		.frame_max = PEER_FRAME_MAX,
		.send_max = PEER_SEND_MAX,
		.pki = peers->pki,
		.connect_timeout_ms = PEER_HANDSHAKE_MS,
		.frame_timeout_ms = 10000,
		.idle_timeout_ms = 5000,
		.write_timeout_ms = 5000,
	};
}

void
peers_log(struct peers *peers, enum log_level level, const char *fmt, ...)
{
	char text[2 * DIAG_TEXT_MAX];
	va_list ap;

	va_start(ap, fmt);
	log_vformat(text, sizeof(text), fmt, ap);
	va_end(ap);
	peers->events.on_log(level, text, peers->data);
}

struct peer *
peers_get(const struct peers *peers, uint64_t id)
{
	for (size_t i = 0; i < peers->n; i++)
		if (peers->peers[i]->address.id == id)
			return peers->peers[i];
	return NULL;
}

/* Addresses */

enum err
peers_parse_address(const struct pki *pki, uint64_t id, const char *address,
    struct net_address *ret_where, struct diag *diag)
{
	struct net_address where;
	enum err e = net_address_parse_remote(address, &where, diag);

	if (e == OK && !net_address_is_local(&where) && pki == NULL)
		e = err_set(diag, ERR_DENIED,
		    "member %" PRIu64
		    " is at %s, another machine: allowed only with credentials (--pki-dir FOLDER, "
		    "see regent cluster bootstrap)",
		    id, address);
	if (e == OK)
		*ret_where = where;
	return e;
}

void
peer_set_alt_address(struct peer *peer, const char *address)
{
	if (strcmp(peer->address.address, address) != 0)
		snprintf(peer->alt_address, sizeof(peer->alt_address), "%s", address);
}

static void
swap_address(const struct peers *peers, struct peer *peer)
{
	char previous[NET_ADDRESS_TEXT_MAX];

	if (peer->alt_address[0] == 0 ||
	    peers_parse_address(peers->pki, peer->address.id, peer->alt_address, &peer->parsed,
		NULL) != OK)
		return;
	memcpy(previous, peer->address.address, sizeof(previous));
	memcpy(peer->address.address, peer->alt_address, sizeof(previous));
	memcpy(peer->alt_address, previous, sizeof(previous));
}

/* Pings */

void
conn_send_status(struct conn *conn, enum frame_kind kind)
{
	struct peers *peers = conn->peers;
	unsigned char bytes[PEER_STATUS_SIZE];
	bool is_non_voter = peers->events.leads_non_voter(conn->peer->address.id, peers->data);
	struct peer_status status;

	peers->events.get_status(&status, peers->data);
	bytes[0] = (unsigned char)status.role;
	bytes[1] = (unsigned char)((status.rejoining ? PEER_STATUS_REJOINING : 0) |
	    (status.sole_survivor ? PEER_STATUS_SOLE_SURVIVOR : 0) |
	    (status.is_log_stuck ? PEER_STATUS_LOG_STUCK : 0) |
	    status.format << PEER_STATUS_FORMAT_SHIFT);
	bytes_put_u64(bytes + 2, status.term);
	bytes_put_u64(bytes + 10, status.applied_index);
	bytes_put_u64(bytes + 18, status.digest);
	bytes_put_u64(bytes + 26, status.last_index);
	bytes_put_u64(bytes + 34, (uint64_t)status.clock_ns);
	bytes_put_u64(bytes + 42, status.digest_index);
	(void)conn_send(conn, kind, is_non_voter ? FLAG_NON_VOTER : 0, (struct str){ NULL, 0 },
	    str_from((char *)bytes, sizeof(bytes)));
}

/* Keeps the peer's first status, because later ones may already depend on this
 * member's acknowledgments. */
static void
record_first_status(struct peer *peer, const struct peer_status *status, bool leads_non_voter)
{
	struct rejoin_peer *first = &peer->first_status;
	bool has_news = (status->sole_survivor && !first->sole_survivor) ||
	    (leads_non_voter && !first->leads_non_voter);

	if (first->received && first->healthy && !has_news)
		return;
	*first = (struct rejoin_peer){ .id = peer->address.id,
		.received = true,
		.healthy = !status->rejoining,
		.sole_survivor = status->sole_survivor,
		.leads_non_voter = leads_non_voter,
		.term = status->term,
		.last_index = status->last_index };
}

/* Estimates the peer's clock offset from a pong with a short round trip
 * (Cristian's algorithm). */
static void
estimate_clock_offset(struct peer *peer, enum frame_kind kind, int64_t clock_ns)
{
	int64_t rtt_ns = clock_mono_ns() - peer->pinged_ns;

	peer->status.has_clock = kind == KIND_PONG && rtt_ns < PEER_CLOCK_MS * NS_PER_MS;
	peer->status.clock_ns = clock_ns + rtt_ns / 2 - clock_system_ns();
}

static void
handle_status(struct conn *conn, enum frame_kind kind, unsigned flags, const unsigned char *bytes,
    size_t len)
{
	struct peer_status *status = &conn->peer->status;
	struct peers *peers = conn->peers;

	if (len < PEER_STATUS_SIZE || bytes[0] > CLUSTER_LEADER) {
		net_stream_close(conn->stream);
		return;
	}
	status->role = (enum cluster_role)bytes[0];
	status->rejoining = (bytes[1] & PEER_STATUS_REJOINING) != 0;
	status->sole_survivor = (bytes[1] & PEER_STATUS_SOLE_SURVIVOR) != 0;
	status->is_log_stuck = (bytes[1] & PEER_STATUS_LOG_STUCK) != 0;
	status->format = bytes[1] >> PEER_STATUS_FORMAT_SHIFT;
	status->term = bytes_get_u64(bytes + 2);
	status->applied_index = bytes_get_u64(bytes + 10);
	status->digest = bytes_get_u64(bytes + 18);
	status->last_index = bytes_get_u64(bytes + 26);
	status->digest_index = bytes_get_u64(bytes + 42);
	estimate_clock_offset(conn->peer, kind, (int64_t)bytes_get_u64(bytes + 34));
	record_first_status(conn->peer, status, (flags & FLAG_NON_VOTER) != 0);
	if (kind == KIND_PING)
		conn_send_status(conn, KIND_PONG);
	else /* the refusal concerned another process with this id */
		conn->peer->refused[0] = 0;
	peers->events.on_status(conn->peer->address.id, status, peers->data);
}

/* Frames */

/* Returns true if the frame kind is valid for the connection's direction and state. */
static bool
is_expected(const struct conn *conn, unsigned kind)
{
	if (kind == KIND_REFUSED)
		return true;
	if (!conn->ready)
		return kind == (conn->inbound ? KIND_HELLO : KIND_WELCOME);
	if (conn->inbound)
		return kind == KIND_PING || kind == KIND_RAFT || kind == KIND_SNAPSHOT ||
		    kind == KIND_REQUEST;
	return kind == KIND_PONG || kind == KIND_RESPONSE;
}

static void
on_frame(struct net_stream *stream, const unsigned char *bytes, size_t len, void *data)
{
	struct conn *conn = data;
	unsigned kind, flags;
	char text[128];

	if (len < PEER_HEADER || bytes[0] != PEER_VERSION) {
		snprintf(text, sizeof(text),
		    "a peer uses version %u of the protocol, this is version %d",
		    len == 0 ? 0 : bytes[0], PEER_VERSION);
		conn_refuse(conn, conn->peer, 0, text);
		return;
	}
	kind = bytes[1];
	flags = bytes[2];
	bytes += PEER_HEADER;
	len -= PEER_HEADER;
	if (conn->ready && kind >= KIND__COUNT)
		return;
	if (!is_expected(conn, kind)) {
		net_stream_close(stream);
		return;
	}
	if (conn->ready)
		conn->peer->contact_ms = uv_now(conn->peers->loop);
	switch ((enum frame_kind)kind) {
	case KIND_HELLO:
	case KIND_WELCOME:
		conn_handle_hello(conn, bytes, len);
		break;
	case KIND_REFUSED:
		conn_handle_refusal(conn, flags, bytes, len);
		break;
	case KIND_PING:
	case KIND_PONG:
		handle_status(conn, (enum frame_kind)kind, flags, bytes, len);
		break;
	case KIND_SNAPSHOT:
		conn_handle_snapshot(conn, flags, bytes, len);
		break;
	case KIND_RAFT:
	case KIND_REQUEST:
	case KIND_RESPONSE:
		conn_handle_fragment(conn, (enum frame_kind)kind, flags, bytes, len);
		break;
	case KIND__COUNT:
		break;
	}
}

/* Connections */

static struct conn *
conn_new(struct peers *peers, struct peer *peer, bool inbound)
{
	struct conn *conn = mem_zalloc(sizeof(*conn));

	conn->peers = peers;
	conn->peer = peer;
	conn->inbound = inbound;
	conn->next = peers->conns;
	peers->conns = conn;
	return conn;
}

static void
conn_free(struct conn *conn)
{
	struct conn **at = &conn->peers->conns;

	while (*at != conn)
		at = &(*at)->next;
	*at = conn->next;
	for (struct cluster_reply *reply = conn->replies; reply != NULL; reply = reply->next)
		reply->conn = NULL;
	for (unsigned i = 0; i < KIND__COUNT; i++)
		buf_fini(&conn->parts[i]);
	buf_fini(&conn->hello);
	buf_fini(&conn->snapshot);
	mem_free(conn);
}

/* Cleans up after an outbound connection closes and schedules the next dial. */
static void
on_outbound_closed(struct conn *conn, enum err reason, const struct diag *diag)
{
	struct peers *peers = conn->peers;
	struct peer *peer = conn->peer;
	uint64_t now = uv_now(peers->loop);

	peer->out = NULL;
	if (reason != OK || peer->refused[0] == 0)
		snprintf(peer->error, sizeof(peer->error), "%.*s", CLUSTER_ERROR_MAX - 1,
		    reason == OK ? "the connection was closed" : diag->text);
	else
		peer->error[0] = 0; /* `refused` has the reason */
	peer_end_snapshot(peer, peers, RAFT_NOCONNECTION);
	peer_expire(peer, UINT64_MAX);
	if (conn->ready) {
		peer->reconnected = true;
		peers_log(peers, LOG_INFO, "lost connection to peer: member=%" PRIu64 " error=%s",
		    peer->address.id, reason == OK ? "closed" : diag->text);
	} else {
		if (reason == ERR_DENIED)
			peers_record_refusal(peers, peer, diag->text);
		if (reason == ERR_NOTFOUND && now >= peer->dns_log_at_ms) {
			peers_log(peers, LOG_WARN,
			    "cannot resolve peer: member=%" PRIu64 " error=%s", peer->address.id,
			    diag->text);
			peer->dns_log_at_ms = now + REJECT_LOG_INTERVAL_MS;
		}
		swap_address(peers, peer);
	}
	peer->dial_at_ms = now + (peer->refused[0] != 0 ? REDIAL_REFUSED_MS : peer->dial_wait_ms);
	peer->dial_wait_ms = MIN(2 * peer->dial_wait_ms, REDIAL_MAX_MS);
}

static void
on_close(struct net_stream *stream, enum err reason, const struct diag *diag, void *data)
{
	struct conn *conn = data;
	struct peer *peer = conn->peer;

	UNUSED(stream);
	conn->stream = NULL;
	if (!conn->inbound)
		on_outbound_closed(conn, reason, diag);
	else if (peer != NULL && peer->in == conn)
		peer->in = NULL;
	conn_free(conn);
}

static void
on_sent(struct net_stream *stream, void *data)
{
	struct conn *conn = data;

	UNUSED(stream);
	if (!conn->inbound && conn->ready)
		conn_pump(conn);
}

static void
on_dialed(struct net_stream *stream, void *data)
{
	struct conn *conn = data;
	struct diag diag = { 0 };

	UNUSED(stream);
	if (conn_check_identity(conn, conn->peer->address.id, &diag) != OK)
		conn_refuse(conn, conn->peer, 0, diag.text);
	else
		conn_send_hello(conn, KIND_HELLO, conn->peer->address.id);
}

static const struct net_stream_ops dial_ops = {
	.on_open = on_dialed,
	.on_frame = on_frame,
	.on_sent = on_sent,
	.on_close = on_close,
};

/* Creates the connection for an accepted stream. */
static void
on_accepted(struct net_stream *stream, void *data)
{
	struct conn *conn = conn_new(data, NULL, true);

	conn->stream = stream;
	net_stream_set_data(stream, conn);
}

/* Logs, with rate limiting, a client that failed TLS authentication. */
static void
on_rejected(const struct diag *diag, void *data)
{
	struct peers *peers = data;
	uint64_t now = uv_now(peers->loop);

	peers->n_rejected++;
	if (now < peers->reject_log_at_ms)
		return;
	peers_log(peers, LOG_WARN, "rejected a peer connection: total=%" PRIu64 " error=%s",
	    peers->n_rejected, diag->text);
	peers->reject_log_at_ms = now + REJECT_LOG_INTERVAL_MS;
}

static const struct net_stream_ops accept_ops = {
	.on_open = on_accepted,
	.on_frame = on_frame,
	.on_close = on_close,
	.on_auth_failure = on_rejected,
};

static void
dial(struct peers *peers, struct peer *peer)
{
	const struct net_stream_config config = stream_config(peers);
	struct conn *conn = conn_new(peers, peer, false);
	struct diag diag = { 0 };

	peer->out = conn;
	if (net_connect(peers->loop, &peer->parsed, &config, &dial_ops, conn, &conn->stream,
		&diag) != OK) {
		on_outbound_closed(conn, ERR_IO, &diag);
		conn_free(conn);
	}
}

/* Closes connections whose certificates are no longer valid. Connections
 * outlive certificates, and the reconnect uses the renewed ones. */
static void
recheck(struct peers *peers)
{
	for (struct conn *conn = peers->conns; conn != NULL; conn = conn->next) {
		struct diag diag = { 0 };

		if (!conn->ready || net_stream_recheck(conn->stream, &diag) == OK)
			continue;
		peers_log(peers, LOG_WARN, "peer must reconnect: member=%" PRIu64 " error=%s",
		    conn->peer->address.id, diag.text);
		net_stream_close(conn->stream);
	}
}

/* Frees removed peers whose connections have closed. */
static void
free_removed(struct peers *peers)
{
	struct peer **at = &peers->removed;

	while (*at != NULL) {
		struct peer *peer = *at;
		const struct conn *conn = peers->conns;

		while (conn != NULL && conn->peer != peer)
			conn = conn->next;
		if (conn != NULL) {
			at = &peer->next;
			continue;
		}
		*at = peer->next;
		mem_free(peer);
	}
}

static void
on_poll(void *data)
{
	struct peers *peers = data;
	uint64_t now = uv_now(peers->loop);

	free_removed(peers);

	if (peers->pki != NULL && now >= peers->recheck_at_ms) {
		peers->recheck_at_ms = now + RECHECK_MS;
		recheck(peers);
	}

	for (size_t i = 0; i < peers->n; i++) {
		struct peer *peer = peers->peers[i];

		if (peer->out == NULL && now >= peer->dial_at_ms)
			dial(peers, peer);
		if (peer->out != NULL && peer->out->ready && now >= peer->ping_at_ms) {
			peer->ping_at_ms = now + PING_MS;
			peer->pinged_ns = clock_mono_ns();
			conn_send_status(peer->out, KIND_PING);
		}
		peer_expire(peer, now);
	}
}

enum err
peers_add(struct peers *peers, const struct cluster_peer *address, struct diag *diag)
{
	struct net_address where;
	struct peer *peer;
	enum err e = peers_parse_address(peers->pki, address->id, address->address, &where, diag);

	if (e != OK)
		return e;
	if (peers->n == CLUSTER_MEMBERS_MAX - 1)
		return err_set(diag, ERR_LIMIT, "more than %d members", CLUSTER_MEMBERS_MAX);
	peer = mem_zalloc(sizeof(*peer));
	peer->address = *address;
	peer->parsed = where;
	peer->dial_wait_ms = REDIAL_MIN_MS;
	peers->peers[peers->n++] = peer;
	return OK;
}

void
peers_ensure(struct peers *peers, const struct cluster_peer *member)
{
	struct peer *peer = peers_get(peers, member->id);
	struct diag diag = { 0 };

	if (peer != NULL)
		peer_set_alt_address(peer, member->address);
	else if (peers_add(peers, member, &diag) != OK)
		peers_log(peers, LOG_ERROR, "cannot add peer: member=%" PRIu64 " error=%s",
		    member->id, diag.text);
}

/* Notifies a peer of its removal and disconnects it. */
static void
drop_peer(struct peers *peers, size_t i)
{
	struct peer *peer = peers->peers[i];
	char text[DIAG_TEXT_MAX];

	peers->peers[i] = peers->peers[--peers->n];
	peer->next = peers->removed;
	peers->removed = peer;
	snprintf(text, sizeof(text), "member %" PRIu64 " was removed from the cluster",
	    peer->address.id);
	for (struct conn *conn = peers->conns; conn != NULL; conn = conn->next) {
		if (conn->peer != peer)
			continue;
		if (conn->ready)
			conn_refuse(conn, peer, FLAG_REMOVED, text);
		else
			net_stream_close(conn->stream);
	}
}

void
peers_set(struct peers *peers, const struct cluster_peer members[], size_t n, uint64_t conf_index,
    bool settled)
{
	size_t k;

	for (size_t i = peers->n; settled && i-- > 0;) {
		const struct peer *peer = peers->peers[i];

		for (k = 0; k < n && members[k].id != peer->address.id; k++)
			;
		if (k == n && peer->conf_index <= conf_index)
			drop_peer(peers, i);
	}
	for (size_t i = 0; i < n; i++)
		peers_ensure(peers, &members[i]);
}

bool
peers_has(const struct peers *peers, uint64_t id)
{
	return peers_get(peers, id) != NULL;
}

const struct peer_status *
peers_last_status(const struct peers *peers, uint64_t id)
{
	const struct peer *peer = peers_get(peers, id);

	return peer == NULL ? NULL : &peer->status;
}

static void
free_all(struct peers *peers)
{
	free_removed(peers);
	for (size_t i = 0; i < peers->n; i++)
		mem_free(peers->peers[i]);
	mem_free(peers);
}

enum err
peers_new(uv_loop_t *loop, struct member *member, struct member_writer *writer,
    const struct net_address *listen, struct pki *pki, const struct cluster_peer addresses[],
    size_t n_addresses, const struct peers_events *events, void *data, struct peers **ret_peers,
    struct diag *diag)
{
	struct net_listener_config config = {
		.unauthenticated_max = fd_budget_share(FD_PEER_LISTENER, PEER_UNAUTHENTICATED_MAX),
	};
	struct peers *peers = mem_zalloc(sizeof(*peers));
	enum err e = OK;

	assert(n_addresses <= CLUSTER_MEMBERS_MAX);
	peers->loop = loop;
	peers->member = member;
	peers->writer = writer;
	peers->events = *events;
	peers->data = data;
	peers->pki = pki;
	config.stream = stream_config(peers);
	for (size_t i = 0; e == OK && i < n_addresses; i++)
		e = peers_add(peers, &addresses[i], diag);
	if (e == OK)
		e = net_listen(loop, listen, &config, &accept_ops, peers, &peers->listener, diag);
	if (e != OK) {
		free_all(peers);
		return e;
	}
	peers->timer = net_timer_new(loop, on_poll, peers);
	net_timer_start(peers->timer, 0, TICK_MS);
	*ret_peers = peers;
	return OK;
}

void
peers_free(struct peers *peers)
{
	if (peers == NULL)
		return;
	assert(peers->closing && peers->conns == NULL);
	buf_fini(&peers->scratch);
	vec_fini(&peers->completions);
	free_all(peers);
}

void
peers_close(struct peers *peers)
{
	if (peers->closing)
		return;
	net_listener_close(peers->listener);
	net_timer_free(peers->timer);
	peers->closing = true;
	for (struct conn *conn = peers->conns; conn != NULL; conn = conn->next)
		net_stream_close(conn->stream);
}

size_t
peers_first_statuses(const struct peers *peers, struct rejoin_peer others[CLUSTER_MEMBERS_MAX])
{
	for (size_t i = 0; i < peers->n; i++)
		others[i] = peers->peers[i]->first_status;
	return peers->n;
}

void
peers_require_resync(struct peers *peers, uint64_t id, const char *reason)
{
	struct peer *peer = peers_get(peers, id);

	if (peer == NULL || peer->resync_reason[0] != 0)
		return;
	snprintf(peer->resync_reason, sizeof(peer->resync_reason), "%s", reason);
	if (peer->in != NULL && peer->in->ready)
		conn_refuse(peer->in, peer, FLAG_LOST | FLAG_DIVERGED, reason);
	if (peer->out != NULL && peer->out->ready)
		conn_refuse(peer->out, peer, FLAG_LOST | FLAG_DIVERGED, reason);
}

void
peers_status(const struct peers *peers, struct cluster_member members[], size_t *ret_n)
{
	uint64_t now = uv_now(peers->loop);

	for (size_t i = 0; i < peers->n; i++) {
		const struct peer *peer = peers->peers[i];
		struct cluster_member *member = &members[i];

		*member = (struct cluster_member){
			.id = peer->address.id,
			.connected = peer->out != NULL && peer->out->ready && peer->in != NULL,
			.role = peer->status.role,
			.term = peer->status.term,
			.applied_index = peer->status.applied_index,
			.last_index = peer->status.last_index,
			.rejoining = peer->status.rejoining,
			.is_log_stuck = peer->status.is_log_stuck,
			.format = peer->status.format,
			.contact_ms = peer->contact_ms == 0 ? -1 :
							      (int64_t)(now - peer->contact_ms),
		};
		memcpy(member->address, peer->address.address, sizeof(member->address));
		memcpy(member->refused, peer->refused, sizeof(member->refused));
		memcpy(member->error, peer->error, sizeof(member->error));
	}
	*ret_n = peers->n;
}
