/* Peer connection management: dialing with exponential backoff, handshake,
 * pings and clock offset estimation.
 *
 * A frame is { version, kind, flags, 0 } and a payload. Longer messages are
 * fragmented, with FLAG_MORE on all frames but the last. Each kind is
 * reassembled separately, so heartbeats overtake a snapshot, which is sent
 * under flow control.
 *
 * A later version may add kinds and flags, and append bytes to a status, or to a hello after its
 * member list. This version ignores all of those.
 *
 * A connection carries no traffic until each side has accepted the other's
 * hello (member_check()). A refused peer receives the reason and redials
 * slowly.
 *
 * With mutual TLS, the certificate identifies the peer and the hello only
 * describes its disk. In plaintext, which is limited to one host, the hello is
 * trusted. */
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

/* Records an alternative address, which is dialed when the current one fails. */
static void
set_alt_address(struct peer *peer, const char *address)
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

/* Handshake */

static uint64_t
conf_index(const struct peers *peers)
{
	struct peer_status status;

	peers->events.get_status(&status, peers->data);
	return status.conf_index;
}

static void
hello_send(struct conn *conn, enum frame_kind kind, uint64_t to)
{
	const char *address = conn->peers->member->address;
	unsigned char hello[PEER_HELLO_SIZE];
	struct buf rest = { 0 };

	peer_hello_encode(conn->peers, to, hello);
	buf_add(&rest, address, strlen(address) + 1);
	member_list_encode(conn->peers, &rest);
	if (conn_send(conn, kind, 0, str_from((char *)hello, sizeof(hello)), buf_str(&rest)) != OK)
		net_stream_close(conn->stream);
	buf_fini(&rest);
}

/* Records a refusal and logs it once per distinct reason. */
static void
record_refusal(struct peers *peers, struct peer *peer, const char *text)
{
	if (peer != NULL) {
		if (strcmp(peer->refused, text) == 0)
			return;
		snprintf(peer->refused, sizeof(peer->refused), "%s", text);
	}
	peers_log(peers, LOG_WARN, "peer connection refused: member=%" PRIu64 " error=%s",
	    peer != NULL ? peer->address.id : 0, text);
}

/* Refuses the peer. The reason is preceded by the cluster id and member list
 * for FLAG_LOST, and by the configuration index for FLAG_REMOVED. */
static void
refuse(struct conn *conn, struct peer *peer, unsigned flags, const char *text)
{
	struct buf prefix = { 0 };
	unsigned char index[8];

	if (flags & FLAG_LOST) {
		buf_add(&prefix, conn->peers->member->cluster_id, CLUSTER_ID_SIZE);
		member_list_encode(conn->peers, &prefix);
	} else if (flags == FLAG_REMOVED) {
		bytes_put_u64(index, conf_index(conn->peers));
		buf_add(&prefix, index, sizeof(index));
	}
	record_refusal(conn->peers, peer, text);
	(void)conn_send(conn, KIND_REFUSED, flags, buf_str(&prefix), str_from_c(text));
	buf_fini(&prefix);
	net_stream_finish(conn->stream);
}

/* Checks that the peer's certificate, if TLS is used, identifies member `id`. */
static enum err
check_identity(const struct conn *conn, uint64_t id, struct diag *diag)
{
	const struct pki_identity *identity = net_stream_identity(conn->stream);
	char uri[PKI_URI_MAX];

	if (identity == NULL || (identity->kind == PKI_MEMBER && identity->member == id))
		return OK;
	pki_identity_write(identity, uri);
	return err_set(diag, ERR_REFUSED, "at %s is %s, not member %" PRIu64,
	    net_stream_peer(conn->stream), uri, id);
}

static void
conn_ready(struct conn *conn)
{
	struct peers *peers = conn->peers;
	struct peer *peer = conn->peer;

	conn->ready = true;
	net_stream_mark_authenticated(conn->stream);
	peer->contact_ms = uv_now(peers->loop);
	if (conn->inbound)
		return;
	peer->dial_wait_ms = REDIAL_MIN_MS;
	peer->ping_at_ms = 0;
	peer->refused[0] = peer->error[0] = 0;
	peers_log(peers, LOG_INFO, "connected to peer: member=%" PRIu64 " address=%s",
	    peer->address.id, peer->address.address);
}

/* Returns true if the peer has a ready connection other than `conn`. */
static bool
is_connected(const struct peer *peer, const struct conn *conn)
{
	return (peer->in != NULL && peer->in != conn && peer->in->ready) ||
	    (peer->out != NULL && peer->out != conn && peer->out->ready);
}

static enum err add_peer(struct peers *peers, const struct cluster_peer *address,
    struct diag *diag);

/* Adds a peer, or records another address of a known one. */
static void
ensure_peer(struct peers *peers, const struct cluster_peer *member)
{
	struct peer *peer = peers_get(peers, member->id);
	struct diag diag = { 0 };

	if (peer != NULL)
		set_alt_address(peer, member->address);
	else if (add_peer(peers, member, &diag) != OK)
		peers_log(peers, LOG_ERROR, "cannot add peer: member=%" PRIu64 " error=%s",
		    member->id, diag.text);
}

/* Handles a hello from an unknown id. A sender with a newer configuration may
 * have joined since, and may even be the leader, so it is accepted. Any other
 * sender is not a member. */
static struct peer *
handle_unknown_peer(struct conn *conn, const struct member_hello *hello)
{
	const struct member *member = conn->peers->member;
	struct cluster_peer address = { .id = hello->from };
	struct diag diag = { 0 };

	memcpy(address.address, hello->address, sizeof(address.address));
	if (hello->conf_index > conf_index(conn->peers) &&
	    (member_is_joining(member) ||
		memcmp(member->cluster_id, hello->cluster_id, CLUSTER_ID_SIZE) == 0)) {
		if (add_peer(conn->peers, &address, &diag) == OK)
			return peers_get(conn->peers, hello->from);
		refuse(conn, NULL, 0, diag.text);
		return NULL;
	}
	if (hello->conf_index != 0)
		(void)err_set(&diag, ERR_REFUSED,
		    "member %" PRIu64 " is not in the cluster, or was removed", hello->from);
	else
		(void)err_set(&diag, ERR_REFUSED,
		    "member %" PRIu64
		    " is not in the cluster yet: regent cluster member add %" PRIu64 " %s adds it",
		    hello->from, hello->from, hello->address);
	refuse(conn, NULL, FLAG_REMOVED, diag.text);
	return NULL;
}

/* Returns the peer that sent the hello, or NULL after refusing it. */
static struct peer *
identify_peer(struct conn *conn, const struct member_hello *hello)
{
	struct peer *peer = peers_get(conn->peers, hello->from);
	struct diag diag = { 0 };

	if (check_identity(conn, hello->from, &diag) == OK) {
		if (peer == NULL && conn->peer == NULL)
			return handle_unknown_peer(conn, hello);
		if (conn->peer == NULL || conn->peer == peer)
			return peer;
		(void)err_set(&diag, ERR_REFUSED,
		    "member %" PRIu64 " is not the member that was dialed", hello->from);
	}
	refuse(conn, conn->peer, 0, diag.text);
	return NULL;
}

/* A member that has lost its disk knows only its setting `peers`, which may be from before the
 * cluster grew. The members that it lacks may be the only ones that know the latest term. */
static void
add_listed_peers(struct peers *peers, const struct member_hello *hello)
{
	if (peers->member->phase != MEMBER_REJOINING || hello->rejoining || !hello->newer)
		return;
	for (size_t i = 0; i < hello->n_members; i++)
		if (hello->members[i].id != peers->member->id &&
		    !peers_has(peers, hello->members[i].id))
			ensure_peer(peers, &hello->members[i]);
}

/* Accepts or refuses the peer's hello. */
static void
handle_hello(struct conn *conn, const unsigned char *bytes, size_t len)
{
	struct peers *peers = conn->peers;
	struct member_hello hello;
	struct diag diag = { 0 };
	struct peer *peer;
	bool changed = false;
	enum err e;

	if (!peer_hello_decode(bytes, len, &hello)) {
		net_stream_close(conn->stream);
		return;
	}
	peer = identify_peer(conn, &hello);
	if (peer == NULL)
		return;
	hello.newer = hello.conf_index > conf_index(peers);
	e = member_check(peers->member, &hello, is_connected(peer, conn), &changed, &diag);
	if (hello.rejoining) {
		peer->resync_reason[0] = 0;
		/* Raft messages may be sent to it before its first status arrives. */
		peer->status.rejoining = true;
		peer->status.last_index = hello.last_index;
	}
	if (e == OK && peer->resync_reason[0] != 0) {
		refuse(conn, peer, FLAG_LOST | FLAG_DIVERGED, peer->resync_reason);
		return;
	}
	if (e != OK) {
		/* Let the peer check this member first. If the outdated disk is ours, the
		 * peer disconnects and does not resynchronize needlessly. */
		if (e == ERR_CONFLICT && conn->inbound)
			hello_send(conn, KIND_WELCOME, hello.from);
		if (e == ERR_CONFLICT)
			refuse(conn, peer, FLAG_LOST | FLAG_OTHER_DISK, diag.text);
		else
			refuse(conn, peer, e == ERR_STALE ? FLAG_LOST : 0, diag.text);
		return;
	}
	/* The peer is accepted only once its identity is durable. */
	if (changed)
		member_writer_save(peers->writer);
	peer->is_unsaved |= changed;
	if (peer->is_unsaved) {
		buf_clear(&conn->hello);
		buf_add(&conn->hello, bytes, len);
		return;
	}
	conn->peer = peer;
	/* The peer may have restarted with another version, which only its next status shows. */
	peer->status.format = 0;
	peer->conf_index = MAX(peer->conf_index, hello.conf_index);
	set_alt_address(peer, hello.address);
	add_listed_peers(peers, &hello);
	if (conn->inbound) {
		if (peer->in != NULL && peer->in->stream != NULL)
			net_stream_close(peer->in->stream);
		peer->in = conn;
		peer->dial_at_ms = 0; /* redial now, even after a refusal */
		hello_send(conn, KIND_WELCOME, hello.from);
	}
	conn_ready(conn);
}

/* Each hello is checked again, because another process may have claimed the id meanwhile. */
void
peers_resume_handshakes(struct peers *peers)
{
	if (peers->closing || !member_writer_is_durable(peers->writer))
		return;
	for (size_t i = 0; i < peers->n; i++)
		peers->peers[i]->is_unsaved = false;
	for (struct conn *conn = peers->conns; conn != NULL; conn = conn->next) {
		struct buf hello = conn->hello;

		conn->hello = (struct buf){ 0 };
		if (hello.len != 0)
			handle_hello(conn, (const unsigned char *)hello.data, hello.len);
		buf_fini(&hello);
	}
}

static void status_send(struct conn *conn, enum frame_kind kind);

/* Handles an order to resynchronize. */
static void
handle_resync_order(struct peers *peers, unsigned flags,
    const unsigned char cluster_id[CLUSTER_ID_SIZE], const struct cluster_peer group[], size_t n,
    const char *text)
{
	memcpy(peers->member->cluster_id, cluster_id, CLUSTER_ID_SIZE);
	member_writer_save_group(peers->writer, group, n);
	if (!(flags & FLAG_DIVERGED)) {
		peers->events.on_lost(text, peers->data);
		return;
	}
	/* A last status lets every peer see the mismatch, and report why this member is gone. */
	for (size_t i = 0; i < peers->n; i++)
		if (peers->peers[i]->out != NULL && peers->peers[i]->out->ready)
			status_send(peers->peers[i]->out, KIND_PING);
	peers->events.on_diverged(text, peers->data);
}

/* Returns true if this member or a peer knows the configuration at `index` or a
 * later one, which makes a removal notice for that index outdated. */
static bool
knows_config(const struct peers *peers, uint64_t index)
{
	for (size_t i = 0; i < peers->n; i++)
		if (peers->peers[i]->conf_index >= index)
			return true;
	return conf_index(peers) >= index;
}

/* Returns false if this member has no data yet, so that a refusal may precede its addition. */
static bool
has_been_member(const struct peers *peers)
{
	return conf_index(peers) > (peers->member->phase == MEMBER_REJOINING ? 1 : 0);
}

/* Handles a refusal by the peer. */
static void
handle_refusal(struct conn *conn, unsigned flags, const unsigned char *bytes, size_t len)
{
	struct cluster_peer group[CLUSTER_MEMBERS_MAX];
	struct peers *peers = conn->peers;
	uint64_t id = conn->peer == NULL ? 0 : conn->peer->address.id;
	const unsigned char *prefix = bytes;
	char text[DIAG_TEXT_MAX];
	size_t n, skipped = 0;

	if ((flags & FLAG_LOST) && len > CLUSTER_ID_SIZE)
		skipped = member_list_decode(bytes + CLUSTER_ID_SIZE, len - CLUSTER_ID_SIZE, group,
		    &n);
	if (skipped != 0)
		skipped += CLUSTER_ID_SIZE;
	else if (flags == FLAG_REMOVED && len >= sizeof(uint64_t))
		skipped = sizeof(uint64_t);
	bytes += skipped;
	len -= skipped;
	/* The text is untrusted, so restrict it to printable characters. */
	snprintf(text, sizeof(text), "member %" PRIu64 " refused the connection: %.*s", id,
	    (int)MIN(len, 512), (const char *)bytes);
	for (char *p = text; *p != 0; p++)
		if ((unsigned char)*p < ' ' || (unsigned char)*p > '~')
			*p = '?';
	record_refusal(peers, conn->peer, text);
	net_stream_close(conn->stream);
	if (skipped == 0 || conn->peer == NULL)
		return;
	if ((flags & FLAG_OTHER_DISK) && peers->events.outranks(id, peers->data))
		return;
	if (flags & FLAG_LOST)
		handle_resync_order(peers, flags, prefix, group, n, text);
	else if (has_been_member(peers) && !knows_config(peers, bytes_get_u64(prefix)))
		peers->events.on_removed(text, peers->data);
}

/* Pings */

static void
status_send(struct conn *conn, enum frame_kind kind)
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
		status_send(conn, KIND_PONG);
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
		refuse(conn, conn->peer, 0, text);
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
		handle_hello(conn, bytes, len);
		break;
	case KIND_REFUSED:
		handle_refusal(conn, flags, bytes, len);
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
			record_refusal(peers, peer, diag->text);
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
	if (check_identity(conn, conn->peer->address.id, &diag) != OK)
		refuse(conn, conn->peer, 0, diag.text);
	else
		hello_send(conn, KIND_HELLO, conn->peer->address.id);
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
			status_send(peer->out, KIND_PING);
		}
		peer_expire(peer, now);
	}
}

static enum err
add_peer(struct peers *peers, const struct cluster_peer *address, struct diag *diag)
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
			refuse(conn, peer, FLAG_REMOVED, text);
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
		ensure_peer(peers, &members[i]);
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
		e = add_peer(peers, &addresses[i], diag);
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
		refuse(peer->in, peer, FLAG_LOST | FLAG_DIVERGED, reason);
	if (peer->out != NULL && peer->out->ready)
		refuse(peer->out, peer, FLAG_LOST | FLAG_DIVERGED, reason);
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
