/* Message transport on peer connections: fragmentation, Raft messages, snapshot
 * streaming and request/response calls. */
#include <inttypes.h>
#include <string.h>

#include "storage/raft/codec.h"
#include "storage/raft/conn.h"

enum err
conn_send(struct conn *conn, enum frame_kind kind, unsigned flags, struct str head, struct str body)
{
	const char header[PEER_HEADER] = { PEER_VERSION, (char)kind, (char)flags, 0 };
	const struct str parts[] = { { header, sizeof(header) }, head, body };

	return net_stream_sendv(conn->stream, parts, ARRAY_LEN(parts));
}

/* Sends `bytes` in as many frames as needed, each prefixed with `head`. Checks
 * the queue's capacity first, so that all or none are sent. */
static enum err
frames_send(struct conn *conn, enum frame_kind kind, unsigned flags, struct str head,
    struct str bytes)
{
	size_t room = PEER_PAYLOAD_MAX - head.len;
	size_t n_frames = bytes.len / room + 1;
	enum err e;

	if (net_stream_queued(conn->stream) + bytes.len +
		n_frames * (NET_FRAME_HEADER + PEER_HEADER + head.len) >
	    PEER_SEND_MAX)
		return ERR_BUSY;
	while (bytes.len > room) {
		e = conn_send(conn, kind, flags | FLAG_MORE, head, str_from(bytes.p, room));
		if (e != OK)
			return e;
		bytes = str_from(bytes.p + room, bytes.len - room);
	}
	return conn_send(conn, kind, flags, head, bytes);
}

/* Raft messages */

static void
queue_completion(struct peers *peers, struct raft_io_send *req, raft_io_send_cb cb, int status)
{
	if (cb != NULL)
		vec_push(&peers->completions, ((struct send_completion){ req, cb, status }));
}

void
peers_run_callbacks(struct peers *peers)
{
	/* The callbacks may send again. */
	for (size_t i = 0; i < peers->completions.n; i++) {
		struct send_completion completion = peers->completions.items[i];

		completion.cb(completion.req, completion.status);
	}
	peers->completions.n = 0;
}

void
peer_end_snapshot(struct peer *peer, struct peers *peers, int status)
{
	if (peer->snapshot.req == NULL)
		return;
	queue_completion(peers, peer->snapshot.req, peer->snapshot.cb, status);
	peer->snapshot.req = NULL;
}

void
conn_pump(struct conn *conn)
{
	struct peer *peer = conn->peer;

	while (peer->snapshot.req != NULL && net_stream_queued(conn->stream) < PEER_AHEAD_MAX) {
		size_t left = peer->snapshot.data.len - peer->snapshot.sent;
		size_t n = MIN(left, PEER_SLICE);
		struct str slice = { (char *)peer->snapshot.data.base + peer->snapshot.sent, n };

		if (conn_send(conn, KIND_SNAPSHOT, n < left ? FLAG_MORE : 0,
			(struct str){ NULL, 0 }, slice) != OK)
			return;
		peer->snapshot.sent += n;
		if (n == left)
			peer_end_snapshot(peer, conn->peers, 0);
	}
}

static int
snapshot_start(struct conn *conn, struct raft_io_send *req, const struct raft_message *message,
    raft_io_send_cb cb)
{
	struct peer *peer = conn->peer;
	struct buf *scratch = &conn->peers->scratch;

	if (peer->snapshot.req != NULL || message->install_snapshot.data.len > CLUSTER_SNAPSHOT_MAX)
		return RAFT_NOCONNECTION;
	buf_clear(scratch);
	codec_write(message, PEER_PAYLOAD_MAX, scratch);
	if (conn_send(conn, KIND_SNAPSHOT, FLAG_FIRST | FLAG_MORE, (struct str){ NULL, 0 },
		buf_str(scratch)) != OK)
		return RAFT_NOCONNECTION;
	peer->snapshot.req = req;
	peer->snapshot.cb = cb;
	peer->snapshot.data = message->install_snapshot.data;
	peer->snapshot.sent = 0;
	conn_pump(conn);
	return 0;
}

int
peers_send(struct peers *peers, struct raft_io_send *req, const struct raft_message *message,
    raft_io_send_cb cb)
{
	struct peer *peer = peers_get(peers, message->server_id);
	struct conn *conn = peer == NULL ? NULL : peer->out;

	if (conn == NULL || !conn->ready || peers->closing || !net_stream_is_open(conn->stream) ||
	    net_stream_queued(conn->stream) > PEER_RAFT_QUEUED_MAX)
		return RAFT_NOCONNECTION;
	/* A reconnected peer may have a different log. Failing one send makes
	 * libraft probe for the match index again. */
	if (peer->reconnected && message->type == RAFT_APPEND_ENTRIES) {
		peer->reconnected = false;
		queue_completion(peers, req, cb, RAFT_NOCONNECTION);
		return 0;
	}
	if (message->type == RAFT_INSTALL_SNAPSHOT)
		return snapshot_start(conn, req, message, cb);
	buf_clear(&peers->scratch);
	codec_write(message, PEER_PAYLOAD_MAX, &peers->scratch);
	if (frames_send(conn, KIND_RAFT, 0, (struct str){ NULL, 0 }, buf_str(&peers->scratch)) !=
	    OK)
		return RAFT_NOCONNECTION;
	queue_completion(peers, req, cb, 0);
	return 0;
}

static void
message_read(struct conn *conn, struct str bytes, struct buf *snapshot)
{
	struct peers *peers = conn->peers;
	struct peer_status status;
	struct raft_message message;
	struct diag diag = { 0 };
	enum err e;

	peers->events.get_status(&status, peers->data);
	e = codec_read((const unsigned char *)bytes.p, bytes.len, snapshot, &message, &diag);
	if (e == OK && !codec_is_plausible(&message, status.term)) {
		codec_free(&message);
		e = err_set(&diag, ERR_REFUSED,
		    "member %" PRIu64
		    " sent an implausible term or index: its disk is damaged, or it is malicious",
		    conn->peer->address.id);
	}
	if (e != OK) {
		peers_log(peers, LOG_WARN, "invalid Raft message: member=%" PRIu64 " error=%s",
		    conn->peer->address.id, diag.text);
		net_stream_close(conn->stream);
		return;
	}
	message.server_id = conn->peer->address.id;
	message.server_address = conn->peer->address.address;
	peers->events.on_message(&message, peers->data);
}

void
conn_handle_snapshot(struct conn *conn, unsigned flags, const unsigned char *bytes, size_t len)
{
	struct buf *head = &conn->parts[KIND_SNAPSHOT];

	if (flags & FLAG_FIRST) {
		buf_clear(head);
		buf_clear(&conn->snapshot);
		buf_add(head, bytes, len);
		return;
	}
	if (head->len == 0 || conn->snapshot.len + len > CLUSTER_SNAPSHOT_MAX) {
		net_stream_close(conn->stream);
		return;
	}
	buf_add(&conn->snapshot, bytes, len);
	if (flags & FLAG_MORE)
		return;
	message_read(conn, buf_str(head), &conn->snapshot);
	buf_clear(head);
	buf_fini(&conn->snapshot);
}

/* Requests and responses */

static void
response_send(struct conn *conn, uint64_t number, unsigned flags, struct str bytes)
{
	unsigned char head[8];

	bytes_put_u64(head, number);
	if (frames_send(conn, KIND_RESPONSE, flags, str_from((char *)head, sizeof(head)), bytes) !=
		OK &&
	    net_stream_is_open(conn->stream))
		net_stream_close(conn->stream); /* otherwise the requester would wait */
}

void
cluster_reply(struct cluster_reply *reply, const void *bytes, size_t len)
{
	struct conn *conn = reply->conn;

	if (conn != NULL) {
		struct cluster_reply **at = &conn->replies;

		while (*at != reply)
			at = &(*at)->next;
		*at = reply->next;
		conn->n_replies--;
		response_send(conn, reply->number, len > CLUSTER_REQUEST_MAX ? FLAG_FAILED : 0,
		    str_from(bytes, len > CLUSTER_REQUEST_MAX ? 0 : len));
	}
	mem_free(reply);
}

static void
handle_request(struct conn *conn, uint64_t number, struct str bytes)
{
	struct peers *peers = conn->peers;
	struct cluster_reply *reply;

	if (conn->n_replies == CLUSTER_REQUESTS_MAX) {
		response_send(conn, number, FLAG_FAILED, (struct str){ NULL, 0 });
		return;
	}
	reply = mem_alloc(sizeof(*reply));
	*reply = (struct cluster_reply){ conn->replies, conn, number };
	conn->replies = reply;
	conn->n_replies++;
	peers->events.on_request(conn->peer->address.id, (const unsigned char *)bytes.p, bytes.len,
	    reply, peers->data);
}

/* Removes a request from the peer's list. Returns NULL if it has timed out. */
static struct request *
request_remove(struct peer *peer, uint64_t number)
{
	struct request **at = &peer->requests;
	struct request *request;

	while (*at != NULL && (*at)->number != number)
		at = &(*at)->next;
	request = *at;
	if (request != NULL) {
		*at = request->next;
		peer->n_requests--;
	}
	return request;
}

static void
handle_response(struct conn *conn, uint64_t number, unsigned flags, struct str bytes)
{
	struct request *request = request_remove(conn->peer, number);

	if (request == NULL)
		return;
	request->done(flags & FLAG_FAILED ? ERR_BUSY : OK, (const unsigned char *)bytes.p,
	    bytes.len, request->data);
	mem_free(request);
}

enum err
peers_request(struct peers *peers, uint64_t to, const void *bytes, size_t len, unsigned timeout_ms,
    cluster_response_fn *done, void *data)
{
	struct peer *peer = peers_get(peers, to);
	struct request *request;
	unsigned char head[8];
	enum err e;

	if (peer == NULL)
		return ERR_NOTFOUND;
	if (len > CLUSTER_REQUEST_MAX)
		return ERR_LIMIT;
	if (peer->out == NULL || !peer->out->ready || peers->closing)
		return ERR_CLOSED;
	if (peer->n_requests == CLUSTER_REQUESTS_MAX)
		return ERR_BUSY;
	bytes_put_u64(head, ++peers->next_request);
	e = frames_send(peer->out, KIND_REQUEST, 0, str_from((char *)head, sizeof(head)),
	    str_from(bytes, len));
	if (e != OK)
		return e;
	request = mem_alloc(sizeof(*request));
	*request = (struct request){ peer->requests, peers->next_request,
		uv_now(peers->loop) + timeout_ms, done, data };
	peer->requests = request;
	peer->n_requests++;
	return OK;
}

void
peer_expire(struct peer *peer, uint64_t now_ms)
{
	struct request *expired = NULL, **at = &peer->requests;

	while (*at != NULL) {
		struct request *request = *at;

		if (request->deadline_ms > now_ms) {
			at = &request->next;
			continue;
		}
		*at = request->next;
		peer->n_requests--;
		request->next = expired;
		expired = request;
	}
	while (expired != NULL) {
		struct request *next = expired->next;

		expired->done(ERR_TIMEOUT, NULL, 0, expired->data);
		mem_free(expired);
		expired = next;
	}
}

void
peers_expire_if_silent(struct peers *peers, uint64_t id, unsigned silence_ms)
{
	struct peer *peer = peers_get(peers, id);

	if (peer != NULL && uv_now(peers->loop) - peer->contact_ms >= silence_ms)
		peer_expire(peer, UINT64_MAX);
}

void
conn_handle_fragment(struct conn *conn, enum frame_kind kind, unsigned flags,
    const unsigned char *bytes, size_t len)
{
	size_t max = kind == KIND_RAFT ? PEER_MESSAGE_MAX : CLUSTER_REQUEST_MAX;
	struct buf *parts = &conn->parts[kind];
	struct str payload = str_from((const char *)bytes, len);
	struct buf none = { 0 };
	uint64_t number = 0;

	if (kind != KIND_RAFT) {
		if (len < 8) {
			net_stream_close(conn->stream);
			return;
		}
		number = bytes_get_u64(bytes);
		payload = str_from(payload.p + 8, payload.len - 8);
	}
	if (parts->len + payload.len > max) {
		net_stream_close(conn->stream);
		return;
	}
	if (flags & FLAG_MORE || parts->len != 0)
		buf_add_str(parts, payload);
	if (flags & FLAG_MORE)
		return;
	if (parts->len != 0)
		payload = buf_str(parts);
	if (kind == KIND_RAFT)
		message_read(conn, payload, &none);
	else if (kind == KIND_REQUEST)
		handle_request(conn, number, payload);
	else
		handle_response(conn, number, flags, payload);
	if (parts->len != 0)
		buf_fini(parts);
}
