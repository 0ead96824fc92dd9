/* Connections between members.
 *
 * A frame is { version, kind, flags, 0 } and a payload. What is longer than a
 * frame travels as several of the same kind, all but the last with MORE; the
 * kinds are put together separately, so that heartbeats overtake a snapshot,
 * which is fed into the connection only as fast as the other side takes it.
 *
 * A connection carries nothing before both sides accepted the other's claim
 * (see member_check). Whoever is refused is told why, and asks again rarely.
 *
 * With credentials the certificate says which member is at the other end, and a
 * claim only what happened to its disk. In the clear, which stays within this
 * machine, a claim is believed. */
#include "storage/raft/connections.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "storage/raft/conn.h"

static struct net_stream_config
stream_config(const struct peers *peers)
{
	return (struct net_stream_config){
		.frame_max = PEER_FRAME_MAX,
		.send_max = PEER_SEND_MAX,
		.pki = peers->pki,
		.connect_timeout_ms = PEER_GREET_MS,
		.frame_timeout_ms = 10000,
		.idle_timeout_ms = 5000,
		.write_timeout_ms = 5000,
	};
}

void
peers_note(struct peers *peers, enum log_level level, const char *fmt, ...)
{
	char text[2 * DIAG_TEXT_MAX];
	va_list ap;

	va_start(ap, fmt);
	log_vformat(text, sizeof(text), fmt, ap);
	va_end(ap);
	peers->events.on_note(level, text, peers->data);
}

struct peer *
peers_get(const struct peers *peers, uint64_t id)
{
	for (size_t i = 0; i < peers->n; i++)
		if (peers->peers[i]->address.id == id)
			return peers->peers[i];
	return NULL;
}

/* Where members are. */

/* In the clear only this machine counts. */
static enum err
find_place(const struct peers *peers, uint64_t id, const char *address,
    struct net_address *ret_where, struct diag *diag)
{
	struct net_address where;
	enum err e = net_address_parse(address, &where, diag);

	if (e == OK && !net_address_is_local(&where) && peers->pki == NULL)
		e = err_set(diag, ERR_DENIED, "member %" PRIu64 " is at %s, "
		    "another machine: allowed only with credentials (--pki-dir "
		    "FOLDER, see regent pki issue)", id, address);
	if (e == OK)
		*ret_where = where;
	return e;
}

/* It moved, perhaps: dialed there once it is not found where it was. */
static void
note_address(struct peer *peer, const char *address)
{
	if (strcmp(peer->address.address, address) != 0)
		snprintf(peer->other, sizeof(peer->other), "%s", address);
}

static void
take_other_address(const struct peers *peers, struct peer *peer)
{
	char was[NET_ADDRESS_TEXT_MAX];

	if (peer->other[0] == 0 || find_place(peers, peer->address.id,
		peer->other, &peer->where, NULL) != OK)
		return;
	memcpy(was, peer->address.address, sizeof(was));
	memcpy(peer->address.address, peer->other, sizeof(was));
	memcpy(peer->other, was, sizeof(was));
}

/* Claims. */

static uint64_t
conf_index(const struct peers *peers)
{
	struct peers_vitals vitals;

	peers->events.vitals(&vitals, peers->data);
	return vitals.conf_index;
}

static void
claim_send(struct conn *conn, enum kind kind, uint64_t to)
{
	unsigned char claim[CLAIM_SIZE];

	claim_write(conn->peers, to, claim);
	if (conn_send(conn, kind, 0, str_from((char *)claim, sizeof(claim)),
		str_from_c(conn->peers->member->address)) != OK)
		net_stream_close(conn->stream);
}

/* Remembers why, and notes it once for each reason. */
static void
note_refused(struct peers *peers, struct peer *peer, const char *text)
{
	if (peer != NULL) {
		if (strcmp(peer->refused, text) == 0)
			return;
		snprintf(peer->refused, sizeof(peer->refused), "%s", text);
	}
	peers_note(peers, LOG_WARN, "%s", text);
}

/* We refuse who is at the other end. With FLAG_LOST it begins anew: the cluster's
 * id and members stand before the text. With FLAG_GONE that is the index of who
 * the members are. */
static void
refuse(struct conn *conn, struct peer *peer, unsigned flags, const char *text)
{
	struct buf before = { 0 };
	unsigned char index[8];

	if (flags == FLAG_LOST) {
		buf_add(&before, conn->peers->member->cluster_id,
		    CLUSTER_ID_SIZE);
		group_write(conn->peers, &before);
	} else if (flags == FLAG_GONE) {
		bytes_put_u64(index, conf_index(conn->peers));
		buf_add(&before, index, sizeof(index));
	}
	note_refused(conn->peers, peer, text);
	IGNORE_RESULT(conn_send(conn, KIND_REFUSED, flags, buf_str(&before),
	    str_from_c(text)));
	buf_fini(&before);
	net_stream_finish(conn->stream);
}

/* Does the certificate, if they have any, say that it is this member? */
static enum err
check_identity(const struct conn *conn, uint64_t id, struct diag *diag)
{
	const struct pki_identity *is = net_stream_identity(conn->stream);
	char uri[PKI_URI_MAX];

	if (is == NULL || (is->kind == PKI_MEMBER && is->member == id))
		return OK;
	pki_identity_write(is, uri);
	return err_set(diag, ERR_REFUSED, "at %s is %s, not member %" PRIu64,
	    net_stream_peer(conn->stream), uri, id);
}

static void
conn_ready(struct conn *conn)
{
	struct peers *peers = conn->peers;
	struct peer *peer = conn->peer;
	char text[256];

	conn->ready = true;
	net_stream_keep(conn->stream);
	peer->contact_ms = uv_now(peers->loop);
	if (conn->inbound)
		return;
	peer->dial_wait_ms = REDIAL_MIN_MS;
	peer->ping_at_ms = 0;
	peer->refused[0] = 0;
	snprintf(text, sizeof(text), "connected to member %" PRIu64 " at %s",
	    peer->address.id, peer->address.address);
	peers_note(peers, LOG_INFO, "%s", text);
}

/* Is there another connection to the member, on which it is heard? */
static bool
is_connected(const struct peer *peer, const struct conn *conn)
{
	return (peer->in != NULL && peer->in != conn && peer->in->ready) ||
	    (peer->out != NULL && peer->out != conn && peer->out->ready);
}

static enum err add_peer(struct peers *peers,
    const struct cluster_peer *address, struct diag *diag);

/* Somebody whom this member does not know. Who knows of newer members than we do
 * may have come since: the leader, even, whom nobody else could tell us of. Who
 * does not is none, or no more. */
static struct peer *
see_unknown(struct conn *conn, const struct member_claim *claim)
{
	const struct member *member = conn->peers->member;
	struct cluster_peer address = { .id = claim->from };
	struct diag diag = { 0 };

	memcpy(address.address, claim->address, sizeof(address.address));
	if (claim->conf_index > conf_index(conn->peers) && (member_joins(member) ||
		memcmp(member->cluster_id, claim->cluster_id,
		    CLUSTER_ID_SIZE) == 0)) {
		if (add_peer(conn->peers, &address, &diag) == OK)
			return peers_get(conn->peers, claim->from);
		refuse(conn, NULL, 0, diag.text);
		return NULL;
	}
	if (claim->conf_index != 0)
		IGNORE_RESULT(err_set(&diag, ERR_REFUSED, "member %" PRIu64
		    " is not in the cluster, or no more", claim->from));
	else
		IGNORE_RESULT(err_set(&diag, ERR_REFUSED, "member %" PRIu64
		    " is not in the cluster yet: regent cluster add %" PRIu64
		    " %s lets it in",
		    claim->from, claim->from, claim->address));
	refuse(conn, NULL, FLAG_GONE, diag.text);
	return NULL;
}

/* Who comes, by its claim; NULL where it was refused. */
static struct peer *
claimant(struct conn *conn, const struct member_claim *claim)
{
	struct peer *peer = peers_get(conn->peers, claim->from);
	struct diag diag = { 0 };

	if (check_identity(conn, claim->from, &diag) == OK) {
		if (peer == NULL && conn->peer == NULL)
			return see_unknown(conn, claim);
		if (conn->peer == NULL || conn->peer == peer)
			return peer;
		IGNORE_RESULT(err_set(&diag, ERR_REFUSED,
		    "member %" PRIu64 " is not whom we dialed", claim->from));
	}
	refuse(conn, conn->peer, 0, diag.text);
	return NULL;
}

/* The other side's claim: welcome it or refuse it. */
static void
see_claim(struct conn *conn, const unsigned char *bytes, size_t len)
{
	struct peers *peers = conn->peers;
	struct member_claim claim;
	struct diag diag = { 0 };
	struct peer *peer;
	bool changed = false;
	enum err e;

	if (!claim_read(bytes, len, &claim)) {
		net_stream_close(conn->stream);
		return;
	}
	peer = claimant(conn, &claim);
	if (peer == NULL)
		return;
	claim.newer = claim.conf_index > conf_index(peers);
	e = member_check(peers->member, &claim, is_connected(peer, conn),
	    &changed, &diag);
	if (claim.rejoins)
		peer->lost[0] = 0;
	if (e == OK && peer->lost[0] != 0)
		e = err_set(&diag, ERR_STALE, "%s", peer->lost);
	if (e != OK) {
		/* It judges us first: then it hears nothing more of one that has
		 * an old disk, and need not begin anew. */
		if (e == ERR_CONFLICT && conn->inbound)
			claim_send(conn, KIND_WELCOME, claim.from);
		refuse(conn, peer, e == ERR_STALE || e == ERR_CONFLICT ?
			FLAG_LOST : 0, diag.text);
		return;
	}
	/* Remembered before it may count on being remembered. */
	if (changed && member_save(peers->member, &diag) != OK) {
		peers_note(peers, LOG_ERROR, "%s", diag.text);
		net_stream_close(conn->stream);
		return;
	}
	conn->peer = peer;
	peer->conf_index = MAX(peer->conf_index, claim.conf_index);
	note_address(peer, claim.address);
	if (conn->inbound) {
		if (peer->in != NULL && peer->in->stream != NULL)
			net_stream_close(peer->in->stream);
		peer->in = conn;
		peer->dial_at_ms = 0; /* it may have refused us before */
		claim_send(conn, KIND_WELCOME, claim.from);
	}
	conn_ready(conn);
}

/* The other side knows that we must begin anew. */
static void
see_lost(struct peers *peers, const unsigned char cluster_id[CLUSTER_ID_SIZE],
    const struct cluster_peer group[], size_t n, const char *text)
{
	struct member *member = peers->member;
	struct diag diag = { 0 };

	memcpy(member->cluster_id, cluster_id, CLUSTER_ID_SIZE);
	if (member_save_group(member->dir, group, n, &diag) != OK)
		peers_note(peers, LOG_ERROR, "%s", diag.text);
	peers->events.on_lost(text, peers->data);
}

/* Do we, or does anybody who talks to us, know the members of that entry, or newer
 * ones? Then whoever says that we are none of them is behind. */
static bool
knows_as_much(const struct peers *peers, uint64_t index)
{
	for (size_t i = 0; i < peers->n; i++)
		if (peers->peers[i]->conf_index >= index)
			return true;
	return conf_index(peers) >= index;
}

/* The other side refuses us. */
static void
see_refused(struct conn *conn, unsigned flags, const unsigned char *bytes,
    size_t len)
{
	struct cluster_peer group[CLUSTER_MEMBERS_MAX];
	struct peers *peers = conn->peers;
	uint64_t id = conn->peer == NULL ? 0 : conn->peer->address.id;
	const unsigned char *before = bytes;
	char text[DIAG_TEXT_MAX];
	size_t n, skipped = 0;

	if (flags == FLAG_LOST && len > CLUSTER_ID_SIZE)
		skipped = group_read(bytes + CLUSTER_ID_SIZE,
		    len - CLUSTER_ID_SIZE, group, &n);
	if (skipped != 0)
		skipped += CLUSTER_ID_SIZE;
	else if (flags == FLAG_GONE && len >= sizeof(uint64_t))
		skipped = sizeof(uint64_t);
	bytes += skipped;
	len -= skipped;
	/* It comes over the network: one line, and only what prints. */
	snprintf(text, sizeof(text), "member %" PRIu64 " refuses us: %.*s", id,
	    (int)MIN(len, 512), (const char *)bytes);
	for (char *p = text; *p != 0; p++)
		if ((unsigned char)*p < ' ' || (unsigned char)*p > '~')
			*p = '?';
	note_refused(peers, conn->peer, text);
	net_stream_close(conn->stream);
	if (skipped == 0 || conn->peer == NULL)
		return;
	if (flags == FLAG_LOST)
		see_lost(peers, before, group, n, text);
	else if (conf_index(peers) != 0 &&
	    !knows_as_much(peers, bytes_get_u64(before)))
		peers->events.on_removed(text, peers->data);
}

/* Pings. */

static void
vitals_send(struct conn *conn, enum kind kind)
{
	struct peers *peers = conn->peers;
	unsigned char bytes[VITALS_SIZE];
	struct peers_vitals vitals;

	peers->events.vitals(&vitals, peers->data);
	bytes[0] = (unsigned char)vitals.role;
	bytes[1] = (unsigned char)((vitals.rejoins ? VITAL_REJOINS : 0) |
	    (vitals.alone ? VITAL_ALONE : 0) |
	    vitals.format << VITAL_FORMAT_SHIFT);
	bytes_put_u64(bytes + 2, vitals.term);
	bytes_put_u64(bytes + 10, vitals.applied_index);
	bytes_put_u64(bytes + 18, vitals.digest);
	bytes_put_u64(bytes + 26, vitals.last_index);
	bytes_put_u64(bytes + 34, (uint64_t)vitals.clock_ns);
	bytes_put_u64(bytes + 42, vitals.digest_index);
	IGNORE_RESULT(conn_send(conn, kind, 0, (struct str){ NULL, 0 },
	    str_from((char *)bytes, sizeof(bytes))));
}

/* The first word counts: what came later may rest on this member's help. */
static void
note_heard(struct peer *peer, const struct peers_vitals *vitals)
{
	struct rejoin_other *heard = &peer->heard;

	if (heard->heard && heard->whole && (heard->alone || !vitals->alone))
		return;
	*heard = (struct rejoin_other){ .id = peer->address.id, .heard = true,
		.whole = !vitals->rejoins, .alone = vitals->alone,
		.term = vitals->term, .last_index = vitals->last_index };
}

/* Only an answer that came soon tells what time it is there. */
static void
note_clock(struct peer *peer, enum kind kind, int64_t clock_ns)
{
	int64_t way_ns = clock_mono_ns() - peer->pinged_ns;

	peer->vitals.has_clock = kind == KIND_PONG &&
	    way_ns < PEER_CLOCK_MS * NS_PER_MS;
	peer->vitals.clock_ns = clock_ns + way_ns / 2 - clock_machine_ns();
}

static void
see_vitals(struct conn *conn, enum kind kind, const unsigned char *bytes,
    size_t len)
{
	struct peers_vitals *vitals = &conn->peer->vitals;
	struct peers *peers = conn->peers;

	if (len != VITALS_SIZE || bytes[0] > CLUSTER_LEADER) {
		net_stream_close(conn->stream);
		return;
	}
	vitals->role = (enum cluster_role)bytes[0];
	vitals->rejoins = (bytes[1] & VITAL_REJOINS) != 0;
	vitals->alone = (bytes[1] & VITAL_ALONE) != 0;
	vitals->format = bytes[1] >> VITAL_FORMAT_SHIFT;
	vitals->term = bytes_get_u64(bytes + 2);
	vitals->applied_index = bytes_get_u64(bytes + 10);
	vitals->digest = bytes_get_u64(bytes + 18);
	vitals->last_index = bytes_get_u64(bytes + 26);
	vitals->digest_index = bytes_get_u64(bytes + 42);
	note_clock(conn->peer, kind, (int64_t)bytes_get_u64(bytes + 34));
	note_heard(conn->peer, vitals);
	if (kind == KIND_PING)
		vitals_send(conn, KIND_PONG);
	else /* it was somebody else who was refused by its name */
		conn->peer->refused[0] = 0;
	peers->events.on_vitals(conn->peer->address.id, vitals, peers->data);
}

/* Frames. */

/* Which kinds may come: from whom dialed us, and from whom we dialed. */
static bool
is_expected(const struct conn *conn, unsigned kind)
{
	if (kind == KIND_REFUSED)
		return true;
	if (!conn->ready)
		return kind == (conn->inbound ? KIND_HELLO : KIND_WELCOME);
	if (conn->inbound)
		return kind == KIND_PING || kind == KIND_RAFT ||
		    kind == KIND_SNAPSHOT || kind == KIND_REQUEST;
	return kind == KIND_PONG || kind == KIND_ANSWER;
}

static void
on_frame(struct net_stream *stream, const unsigned char *bytes, size_t len,
    void *data)
{
	struct conn *conn = data;
	unsigned kind, flags;
	char text[128];

	if (len < PEER_HEADER || bytes[0] != PEER_VERSION) {
		snprintf(text, sizeof(text), "a peer speaks version %u of the "
		    "protocol, this is version %d", len == 0 ? 0 : bytes[0],
		    PEER_VERSION);
		refuse(conn, conn->peer, 0, text);
		return;
	}
	kind = bytes[1];
	flags = bytes[2];
	bytes += PEER_HEADER;
	len -= PEER_HEADER;
	if (!is_expected(conn, kind)) {
		net_stream_close(stream);
		return;
	}
	if (conn->ready)
		conn->peer->contact_ms = uv_now(conn->peers->loop);
	switch ((enum kind)kind) {
	case KIND_HELLO:
	case KIND_WELCOME:
		see_claim(conn, bytes, len);
		break;
	case KIND_REFUSED:
		see_refused(conn, flags, bytes, len);
		break;
	case KIND_PING:
	case KIND_PONG:
		see_vitals(conn, (enum kind)kind, bytes, len);
		break;
	case KIND_SNAPSHOT:
		conn_see_snapshot(conn, flags, bytes, len);
		break;
	case KIND_RAFT:
	case KIND_REQUEST:
	case KIND_ANSWER:
		conn_see_parts(conn, (enum kind)kind, flags, bytes, len);
		break;
	case KIND__COUNT:
		break;
	}
}

/* Connections. */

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
	for (struct cluster_reply *reply = conn->replies; reply != NULL;
	     reply = reply->next)
		reply->conn = NULL;
	for (unsigned i = 0; i < KIND__COUNT; i++)
		buf_fini(&conn->parts[i]);
	buf_fini(&conn->snapshot);
	mem_free(conn);
}

/* The connection that we dialed is gone. */
static void
out_lost(struct conn *conn, enum err why, const struct diag *diag)
{
	struct peers *peers = conn->peers;
	struct peer *peer = conn->peer;
	uint64_t now = uv_now(peers->loop);
	char text[DIAG_TEXT_MAX + 64];

	peer->out = NULL;
	peer_end_snapshot(peer, peers, RAFT_NOCONNECTION);
	peer_expire(peer, UINT64_MAX);
	if (conn->ready) {
		peer->is_back = true;
		snprintf(text, sizeof(text), "lost member %" PRIu64 ": %s",
		    peer->address.id, why == OK ? "closed" : diag->text);
		peers_note(peers, LOG_INFO, "%s", text);
	} else {
		if (why == ERR_DENIED)
			note_refused(peers, peer, diag->text);
		take_other_address(peers, peer);
	}
	peer->dial_at_ms = now +
	    (peer->refused[0] != 0 ? REDIAL_REFUSED_MS : peer->dial_wait_ms);
	peer->dial_wait_ms = MIN(2 * peer->dial_wait_ms, REDIAL_MAX_MS);
}

static void
on_close(struct net_stream *stream, enum err why, const struct diag *diag,
    void *data)
{
	struct conn *conn = data;
	struct peer *peer = conn->peer;

	UNUSED(stream);
	conn->stream = NULL;
	if (!conn->inbound)
		out_lost(conn, why, diag);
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
		claim_send(conn, KIND_HELLO, conn->peer->address.id);
}

static const struct net_stream_ops dial_ops = {
	.on_open = on_dialed,
	.on_frame = on_frame,
	.on_sent = on_sent,
	.on_close = on_close,
};

/* An accepted stream gets a connection of its own as data. */
static void
on_accepted(struct net_stream *stream, void *data)
{
	struct conn *conn = conn_new(data, NULL, true);

	conn->stream = stream;
	net_stream_set_data(stream, conn);
}

/* A member whose certificate is no good, or somebody who has none. One line now
 * and then says so. */
static void
on_stranger(const struct diag *diag, void *data)
{
	struct peers *peers = data;
	uint64_t now = uv_now(peers->loop);
	char text[DIAG_TEXT_MAX + 64];

	peers->n_strangers++;
	if (now < peers->stranger_at_ms)
		return;
	snprintf(text, sizeof(text), "somebody was not let in, the %" PRIu64
	    ". since this start: %s", peers->n_strangers, diag->text);
	peers_note(peers, LOG_WARN, "%s", text);
	peers->stranger_at_ms = now + STRANGER_NOTE_MS;
}

static const struct net_stream_ops accept_ops = {
	.on_open = on_accepted,
	.on_frame = on_frame,
	.on_close = on_close,
	.on_stranger = on_stranger,
};

static void
dial(struct peers *peers, struct peer *peer)
{
	const struct net_stream_config config = stream_config(peers);
	struct conn *conn = conn_new(peers, peer, false);
	struct diag diag = { 0 };

	peer->out = conn;
	if (net_connect(peers->loop, &peer->where, &config, &dial_ops, conn,
		&conn->stream, &diag) != OK) {
		out_lost(conn, ERR_IO, &diag);
		conn_free(conn);
	}
}

/* Connections last for months, certificates for less: the next connection is made
 * with the ones that both sides have by then. */
static void
recheck(struct peers *peers)
{
	for (struct conn *conn = peers->conns; conn != NULL; conn = conn->next) {
		struct diag diag = { 0 };
		char text[DIAG_TEXT_MAX + 64];

		if (!conn->ready || net_stream_recheck(conn->stream, &diag) == OK)
			continue;
		snprintf(text, sizeof(text), "member %" PRIu64 " has to come "
		    "again: %s", conn->peer->address.id, diag.text);
		peers_note(peers, LOG_WARN, "%s", text);
		net_stream_close(conn->stream);
	}
}

/* Forgets who is no member, and whose connections are closed. */
static void
free_gone(struct peers *peers)
{
	struct peer **at = &peers->gone;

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

	free_gone(peers);

	if (peers->pki != NULL && now >= peers->recheck_at_ms) {
		peers->recheck_at_ms = now + RECHECK_MS;
		recheck(peers);
	}

	for (size_t i = 0; i < peers->n; i++) {
		struct peer *peer = peers->peers[i];

		if (peer->out == NULL && now >= peer->dial_at_ms)
			dial(peers, peer);
		if (peer->out != NULL && peer->out->ready &&
		    now >= peer->ping_at_ms) {
			peer->ping_at_ms = now + PING_MS;
			peer->pinged_ns = clock_mono_ns();
			vitals_send(peer->out, KIND_PING);
		}
		peer_expire(peer, now);
	}
}

static enum err
add_peer(struct peers *peers, const struct cluster_peer *address,
    struct diag *diag)
{
	struct net_address where;
	struct peer *peer;
	enum err e = find_place(peers, address->id, address->address, &where,
	    diag);

	if (e != OK)
		return e;
	if (peers->n == CLUSTER_MEMBERS_MAX - 1)
		return err_set(diag, ERR_LIMIT, "more than %d members",
		    CLUSTER_MEMBERS_MAX);
	peer = mem_zalloc(sizeof(*peer));
	peer->address = *address;
	peer->where = where;
	peer->dial_wait_ms = REDIAL_MIN_MS;
	peers->peers[peers->n++] = peer;
	return OK;
}

/* It is no member any more: hears so, and is forgotten. */
static void
drop_peer(struct peers *peers, size_t i)
{
	struct peer *peer = peers->peers[i];
	char text[DIAG_TEXT_MAX];

	peers->peers[i] = peers->peers[--peers->n];
	peer->next = peers->gone;
	peers->gone = peer;
	snprintf(text, sizeof(text), "member %" PRIu64 " was removed from the "
	    "cluster", peer->address.id);
	for (struct conn *conn = peers->conns; conn != NULL; conn = conn->next) {
		if (conn->peer != peer)
			continue;
		if (conn->ready)
			refuse(conn, peer, FLAG_GONE, text);
		else
			net_stream_close(conn->stream);
	}
}

void
peers_set(struct peers *peers, const struct cluster_peer members[], size_t n,
    uint64_t conf_index, bool settled)
{
	struct diag diag = { 0 };
	size_t k;

	for (size_t i = peers->n; settled && i-- > 0;) {
		const struct peer *peer = peers->peers[i];

		for (k = 0; k < n && members[k].id != peer->address.id; k++)
			;
		if (k == n && peer->conf_index <= conf_index)
			drop_peer(peers, i);
	}
	for (size_t i = 0; i < n; i++) {
		struct peer *peer = peers_get(peers, members[i].id);

		if (peer != NULL)
			note_address(peer, members[i].address);
		else if (add_peer(peers, &members[i], &diag) != OK)
			peers_note(peers, LOG_ERROR, "%s", diag.text);
	}
}

bool
peers_has(const struct peers *peers, uint64_t id)
{
	return peers_get(peers, id) != NULL;
}

static void
free_all(struct peers *peers)
{
	free_gone(peers);
	for (size_t i = 0; i < peers->n; i++)
		mem_free(peers->peers[i]);
	mem_free(peers);
}

enum err
peers_new(uv_loop_t *loop, struct member *member,
    const struct net_address *listen, struct pki *pki,
    const struct cluster_peer addresses[], size_t n_addresses,
    const struct peers_events *events, void *data, struct peers **ret_peers,
    struct diag *diag)
{
	struct net_listener_config config = {
		.strangers_max = PEER_STRANGERS_MAX,
	};
	struct peers *peers = mem_zalloc(sizeof(*peers));
	enum err e = OK;

	assert(n_addresses <= CLUSTER_MEMBERS_MAX);
	peers->loop = loop;
	peers->member = member;
	peers->events = *events;
	peers->data = data;
	peers->pki = pki;
	config.stream = stream_config(peers);
	for (size_t i = 0; e == OK && i < n_addresses; i++)
		e = add_peer(peers, &addresses[i], diag);
	if (e == OK)
		e = net_listen(loop, listen, &config, &accept_ops, peers,
		    &peers->listener, diag);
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
	vec_fini(&peers->ended);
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
peers_heard(const struct peers *peers,
    struct rejoin_other others[CLUSTER_MEMBERS_MAX])
{
	for (size_t i = 0; i < peers->n; i++)
		others[i] = peers->peers[i]->heard;
	return peers->n;
}

void
peers_lost(struct peers *peers, uint64_t id, const char *why)
{
	struct peer *peer = peers_get(peers, id);

	if (peer == NULL || peer->lost[0] != 0)
		return;
	snprintf(peer->lost, sizeof(peer->lost), "%s", why);
	if (peer->in != NULL && peer->in->ready)
		refuse(peer->in, peer, FLAG_LOST, why);
	if (peer->out != NULL && peer->out->ready)
		refuse(peer->out, peer, FLAG_LOST, why);
}

void
peers_status(const struct peers *peers, struct cluster_member members[],
    size_t *ret_n)
{
	uint64_t now = uv_now(peers->loop);

	for (size_t i = 0; i < peers->n; i++) {
		const struct peer *peer = peers->peers[i];
		struct cluster_member *member = &members[i];

		*member = (struct cluster_member){
			.id = peer->address.id,
			.connected = peer->out != NULL && peer->out->ready &&
			    peer->in != NULL,
			.role = peer->vitals.role,
			.term = peer->vitals.term,
			.applied_index = peer->vitals.applied_index,
			.last_index = peer->vitals.last_index,
			.rejoins = peer->vitals.rejoins,
			.format = peer->vitals.format,
			.heard = peer->heard.heard,
			.contact_ms = peer->contact_ms == 0 ?
			    -1 :
			    (int64_t)(now - peer->contact_ms),
		};
		memcpy(member->address, peer->address.address,
		    sizeof(member->address));
		memcpy(member->refused, peer->refused, sizeof(member->refused));
	}
	*ret_n = peers->n;
}
