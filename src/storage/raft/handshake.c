/* The peer handshake. A connection carries no traffic until each side has accepted the other's
 * hello (member_check()). A refused peer receives the reason and redials slowly.
 *
 * With mutual TLS, the certificate identifies the peer and the hello only describes its disk. In
 * plaintext, which is limited to one host, the hello is trusted. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "storage/raft/conn.h"

/* Encoding */

/* Encodes the fixed part of this member's hello to member `to`. */
static void
peer_hello_encode(const struct peers *peers, uint64_t to, unsigned char out[PEER_HELLO_SIZE])
{
	const struct member *member = peers->member;
	struct peer_status status;
	unsigned char *p = out;

	peers->events.get_status(&status, peers->data);
	memcpy(p, member->cluster_id, CLUSTER_ID_SIZE);
	p += CLUSTER_ID_SIZE;
	bytes_put_u64(p, member->id);
	bytes_put_u64(p + 8, to);
	p += 16;
	memcpy(p, member->incarnation, MEMBER_RANDOM_SIZE);
	memcpy(p + MEMBER_RANDOM_SIZE, member->run, MEMBER_RANDOM_SIZE);
	p += 2 * MEMBER_RANDOM_SIZE;
	bytes_put_u64(p, member->starts);
	bytes_put_u64(p + 8, status.last_index);
	p[16] = status.rejoining;
	memcpy(p + 17, member->recent_runs, sizeof(member->recent_runs));
	bytes_put_u64(p + 17 + sizeof(member->recent_runs), status.conf_index);
}

/* Accepts only printable text without spaces, because addresses are displayed
 * and stored in a space-separated file. */
static bool
is_address(const char *text)
{
	const char *at = text;

	while (*at > ' ' && *at <= '~')
		at++;
	return at != text && *at == 0;
}

/* Appends the member list: a count, then each member's id and NUL-terminated address. */
static void
member_list_encode(const struct peers *peers, struct buf *out)
{
	unsigned char id[8];

	buf_add_byte(out, (char)(peers->n + 1));
	bytes_put_u64(id, peers->member->id);
	buf_add(out, id, sizeof(id));
	buf_add(out, peers->member->address, strlen(peers->member->address) + 1);
	for (size_t i = 0; i < peers->n; i++) {
		const struct cluster_peer *peer = &peers->peers[i]->address;

		bytes_put_u64(id, peer->id);
		buf_add(out, id, sizeof(id));
		buf_add(out, peer->address, strlen(peer->address) + 1);
	}
}

/* Decodes a member list. Returns the bytes consumed, or 0 if it is malformed. */
static size_t
member_list_decode(const unsigned char *bytes, size_t len,
    struct cluster_peer out[CLUSTER_MEMBERS_MAX], size_t *ret_n)
{
	size_t at = 1, n = len == 0 ? 0 : bytes[0];

	if (n == 0 || n > CLUSTER_MEMBERS_MAX)
		return 0;
	for (size_t i = 0; i < n; i++) {
		const unsigned char *end = len - at <= 8 ? NULL :
							   memchr(bytes + at + 8, 0, len - at - 8);
		size_t size = end == NULL ? 0 : (size_t)(end - (bytes + at + 8)) + 1;

		if (size == 0 || size > sizeof(out[i].address))
			return 0;
		out[i].id = bytes_get_u64(bytes + at);
		memcpy(out[i].address, bytes + at + 8, size);
		if (!is_address(out[i].address))
			return 0;
		at += 8 + size;
	}
	*ret_n = n;
	return at;
}

bool
peer_hello_decode(const unsigned char *in, size_t len, struct member_hello *hello)
{
	const unsigned char *p = in;
	size_t address_len, list_at;

	if (len < PEER_HELLO_SIZE)
		return false;
	address_len = strnlen((const char *)in + PEER_HELLO_SIZE, len - PEER_HELLO_SIZE);
	if (address_len >= sizeof(hello->address))
		return false;
	memcpy(hello->address, in + PEER_HELLO_SIZE, address_len);
	hello->address[address_len] = 0;
	if (!is_address(hello->address))
		return false;
	/* An earlier version sends no member list. */
	list_at = MIN(PEER_HELLO_SIZE + address_len + 1, len);
	hello->n_members = 0;
	(void)member_list_decode(in + list_at, len - list_at, hello->members, &hello->n_members);

	memcpy(hello->cluster_id, p, CLUSTER_ID_SIZE);
	p += CLUSTER_ID_SIZE;
	hello->from = bytes_get_u64(p);
	hello->to = bytes_get_u64(p + 8);
	p += 16;
	memcpy(hello->incarnation, p, MEMBER_RANDOM_SIZE);
	memcpy(hello->run, p + MEMBER_RANDOM_SIZE, MEMBER_RANDOM_SIZE);
	p += 2 * MEMBER_RANDOM_SIZE;
	hello->starts = bytes_get_u64(p);
	hello->last_index = bytes_get_u64(p + 8);
	hello->rejoining = p[16] != 0;
	memcpy(hello->recent_runs, p + 17, sizeof(hello->recent_runs));
	hello->conf_index = bytes_get_u64(p + 17 + sizeof(hello->recent_runs));
	return true;
}

/* Acceptance and refusal */

static uint64_t
conf_index(const struct peers *peers)
{
	struct peer_status status;

	peers->events.get_status(&status, peers->data);
	return status.conf_index;
}

void
conn_send_hello(struct conn *conn, enum frame_kind kind, uint64_t to)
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

void
peers_record_refusal(struct peers *peers, struct peer *peer, const char *text)
{
	if (peer != NULL) {
		if (strcmp(peer->refused, text) == 0)
			return;
		snprintf(peer->refused, sizeof(peer->refused), "%s", text);
	}
	peers_log(peers, LOG_WARN, "peer connection refused: member=%" PRIu64 " error=%s",
	    peer != NULL ? peer->address.id : 0, text);
}

void
conn_refuse(struct conn *conn, struct peer *peer, unsigned flags, const char *text)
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
	peers_record_refusal(conn->peers, peer, text);
	(void)conn_send(conn, KIND_REFUSED, flags, buf_str(&prefix), str_from_c(text));
	buf_fini(&prefix);
	net_stream_finish(conn->stream);
}

enum err
conn_check_identity(const struct conn *conn, uint64_t id, struct diag *diag)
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
		if (peers_add(conn->peers, &address, &diag) == OK)
			return peers_get(conn->peers, hello->from);
		conn_refuse(conn, NULL, 0, diag.text);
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
	conn_refuse(conn, NULL, FLAG_REMOVED, diag.text);
	return NULL;
}

/* Returns the peer that sent the hello, or NULL after refusing it. */
static struct peer *
identify_peer(struct conn *conn, const struct member_hello *hello)
{
	struct peer *peer = peers_get(conn->peers, hello->from);
	struct diag diag = { 0 };

	if (conn_check_identity(conn, hello->from, &diag) == OK) {
		if (peer == NULL && conn->peer == NULL)
			return handle_unknown_peer(conn, hello);
		if (conn->peer == NULL || conn->peer == peer)
			return peer;
		(void)err_set(&diag, ERR_REFUSED,
		    "member %" PRIu64 " is not the member that was dialed", hello->from);
	}
	conn_refuse(conn, conn->peer, 0, diag.text);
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
			peers_ensure(peers, &hello->members[i]);
}

void
conn_handle_hello(struct conn *conn, const unsigned char *bytes, size_t len)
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
		conn_refuse(conn, peer, FLAG_LOST | FLAG_DIVERGED, peer->resync_reason);
		return;
	}
	if (e != OK) {
		/* Let the peer check this member first. If the outdated disk is ours, the
		 * peer disconnects and does not resynchronize needlessly. */
		if (e == ERR_CONFLICT && conn->inbound)
			conn_send_hello(conn, KIND_WELCOME, hello.from);
		if (e == ERR_CONFLICT)
			conn_refuse(conn, peer, FLAG_LOST | FLAG_OTHER_DISK, diag.text);
		else
			conn_refuse(conn, peer, e == ERR_STALE ? FLAG_LOST : 0, diag.text);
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
	peer_set_alt_address(peer, hello.address);
	add_listed_peers(peers, &hello);
	if (conn->inbound) {
		if (peer->in != NULL && peer->in->stream != NULL)
			net_stream_close(peer->in->stream);
		peer->in = conn;
		peer->dial_at_ms = 0; /* redial now, even after a refusal */
		conn_send_hello(conn, KIND_WELCOME, hello.from);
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
			conn_handle_hello(conn, (const unsigned char *)hello.data, hello.len);
		buf_fini(&hello);
	}
}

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
			conn_send_status(peers->peers[i]->out, KIND_PING);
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

void
conn_handle_refusal(struct conn *conn, unsigned flags, const unsigned char *bytes, size_t len)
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
	peers_record_refusal(peers, conn->peer, text);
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
