/* Framed streams on libuv, with TLS, backpressure and timeouts.
 *
 * The input buffer grows only with received bytes, never with an announced
 * length, and frames are delivered in place. Output counts against the limit
 * until it is written. One coarse timer per stream checks all timeouts, with a
 * precision of a quarter of the shortest.
 *
 * TLS sits between the socket and these buffers. A stream is invisible to its
 * owner until the handshake completes, and TLS state is allocated only when the
 * first byte arrives. A handshake costs the server a millisecond or two but can
 * be replayed for free, so listeners have a time budget and queue the
 * handshakes that exceed it. */
#include "net/io/framed_stream.h"

#include <arpa/inet.h>
#include <assert.h>
#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/limit_events.h"
#include "base/resource_limits.h"
#include "net/io/internal.h"

enum {
	TICK_MIN_MS = 5,
	TICK_MAX_MS = 5000,
	KEEPALIVE_S = 30,
	BATCH_BYTES = 16 << 10, /* flush a batch early at this size */
};

/* A pending write of frames or TLS records. */
struct write_request {
	uv_write_t write;
	struct net_stream *stream;
	struct buf bytes;
};

static void
on_closed(uv_handle_t *handle)
{
	struct net_stream *stream = handle->data;

	if (--stream->n_open != 0)
		return;
	if (!stream->quiet)
		stream->ops->on_close(stream, stream->close_reason, &stream->diag, stream->data);
	else if (stream->close_reason == ERR_DENIED && stream->ops->on_auth_failure != NULL)
		stream->ops->on_auth_failure(&stream->diag, stream->data);
	if (stream->listener != NULL) {
		stream->listener->n_streams--;
		net_listener_release(stream->listener);
	}
	pki_session_free(stream->session);
	buf_fini(&stream->in);
	buf_fini(&stream->raw);
	buf_fini(&stream->batch);
	mem_free(stream);
}

void
net_stream_shut(struct net_stream *stream, enum err reason, const char *text)
{
	if (stream->state == CLOSING)
		return;
	if (stream->listener != NULL)
		conn_limit_remove(&stream->listener->limit, &stream->slot);
	net_lookup_cancel(stream->lookup);
	stream->lookup = NULL;
	stream->state = CLOSING;
	stream->close_reason = reason;
	if (reason != OK)
		(void)err_set(&stream->diag, reason, "%s: %s", stream->peer, text);
	uv_close(&stream->h.handle, on_closed);
	uv_close((uv_handle_t *)&stream->timer, on_closed);
}

/* -- Timeouts -------------------------------------------------------------- */

static bool
has_expired(uint64_t now, uint64_t since, unsigned timeout_ms)
{
	return timeout_ms != 0 && now - since >= timeout_ms;
}

static void
check_timeouts(struct net_stream *stream, uint64_t now)
{
	const struct net_stream_config *config = &stream->config;
	size_t left;

	/* The resolver has its own timeouts, after which it tries the next server. */
	if (stream->lookup != NULL)
		return;
	if ((stream->state <= HANDSHAKING || stream->slot.unauthenticated) &&
	    stream->throttled_at == 0 &&
	    has_expired(now, stream->connect_at, config->connect_timeout_ms)) {
		net_stream_shut(stream, ERR_TIMEOUT,
		    stream->state == CONNECTING ? "connection timed out" :
						  "authentication timed out");
		return;
	}
	if (stream->state <= HANDSHAKING)
		return;
	left = uv_stream_get_write_queue_size(&stream->h.stream);
	if (left < stream->left_before || left == 0)
		stream->write_at = now;
	stream->left_before = left;
	if (has_expired(now, stream->write_at, config->write_timeout_ms)) {
		net_stream_shut(stream, ERR_TIMEOUT, "write timed out: the peer is not reading");
		return;
	}
	if (stream->state == FINISHING)
		return;
	if (stream->in.len != 0 && has_expired(now, stream->frame_at, config->frame_timeout_ms))
		net_stream_shut(stream, ERR_TIMEOUT, "timed out in the middle of a frame");
	else if (has_expired(now, stream->idle_at, config->idle_timeout_ms))
		net_stream_shut(stream, ERR_TIMEOUT, "idle timeout");
}

static void flush(struct net_stream *stream);
static void parse(struct net_stream *stream);
static void timer_start(struct net_stream *stream, uint64_t first_ms);
static void step_handshake(struct net_stream *stream);
static void on_read(uv_stream_t *handle, ssize_t n, const uv_buf_t *buf);

static void
on_poll(uv_timer_t *timer)
{
	struct net_stream *stream = timer->data;

	flush(stream);
	if (stream->throttled_at != 0)
		step_handshake(stream);
	if (stream->state == OPENED && stream->in.len != 0)
		parse(stream); /* A throttled handshake may have ended with frames. */
	if (stream->state == CLOSING)
		return;
	check_timeouts(stream, uv_now(timer->loop));
	if (stream->state != CLOSING)
		timer_start(stream, stream->throttled_at != 0 ? HANDSHAKE_WINDOW_MS : UINT64_MAX);
}

/* Arms the timer for a quarter of the shortest timeout, or for `first_ms` if
 * that is sooner. */
static void
timer_start(struct net_stream *stream, uint64_t first_ms)
{
	const struct net_stream_config *config = &stream->config;
	const unsigned limits[] = {
		stream->state <= HANDSHAKING || stream->slot.unauthenticated ?
		    config->connect_timeout_ms :
		    0,
		config->frame_timeout_ms,
		config->idle_timeout_ms,
		config->write_timeout_ms,
	};
	unsigned shortest = 0;

	for (size_t i = 0; i < ARRAY_LEN(limits); i++)
		if (limits[i] != 0 && (shortest == 0 || limits[i] < shortest))
			shortest = limits[i];
	if (shortest != 0)
		first_ms = MIN(first_ms, MIN(MAX(shortest / 4, TICK_MIN_MS), TICK_MAX_MS));
	if (stream->batch.len != 0)
		first_ms = 0;
	if (first_ms != UINT64_MAX)
		uv_timer_start(&stream->timer, on_poll, first_ms, 0);
}

/* -- Output ---------------------------------------------------------------- */

static void
out_free(struct write_request *out)
{
	buf_fini(&out->bytes);
	mem_free(out);
}

static void
on_written(uv_write_t *write, int status)
{
	struct write_request *out = CONTAINER_OF(write, struct write_request, write);
	struct net_stream *stream = out->stream;

	stream->queued -= out->bytes.len;
	out_free(out);
	if (status != 0)
		net_stream_shut(stream, ERR_IO, uv_strerror(status));
	else if (stream->state == FINISHING && stream->queued == 0)
		net_stream_shut(stream, OK, "");
	else if (stream->state == OPENED && stream->ops->on_sent != NULL)
		stream->ops->on_sent(stream, stream->data);
}

/* Writes `bytes`, which must not be empty, and takes its memory. */
static enum err
write_raw(struct net_stream *stream, struct buf *bytes)
{
	struct write_request *out = mem_alloc(sizeof(*out));
	uv_buf_t buf = uv_buf_init(bytes->data, (unsigned)bytes->len);
	int status;

	*out = (struct write_request){ .stream = stream, .bytes = *bytes };
	*bytes = (struct buf){ 0 };
	if (stream->queued == 0)
		stream->write_at = uv_now(stream->timer.loop);
	status = uv_write(&out->write, &stream->h.stream, &buf, 1, on_written);
	if (status == 0) {
		stream->queued += buf.len;
		return OK;
	}
	out_free(out);
	net_stream_shut(stream, ERR_IO, uv_strerror(status));
	return ERR_CLOSED;
}

/* Writes `bytes`, encrypting them if the stream uses TLS. */
static enum err
write_plaintext(struct net_stream *stream, struct buf *bytes)
{
	struct buf ciphertext = { 0 };

	if (stream->session == NULL)
		return write_raw(stream, bytes);
	pki_session_write(stream->session, bytes->data, bytes->len, &ciphertext);
	buf_fini(bytes);
	return write_raw(stream, &ciphertext);
}

/* Writes the frames batched in this loop iteration. */
static void
flush(struct net_stream *stream)
{
	struct buf bytes = stream->batch;

	stream->batch = (struct buf){ 0 };
	stream->queued -= bytes.len;
	if (bytes.len != 0 && stream->state != CLOSING)
		(void)write_plaintext(stream, &bytes);
	buf_fini(&bytes);
}

/* -- Input ----------------------------------------------------------------- */

/* Returns true and the payload if a complete frame starts at offset `at`. */
static bool
find_frame(struct net_stream *stream, size_t at, struct str *ret)
{
	const char *p = stream->in.data + at;
	uint32_t len;

	if (stream->in.len - at < NET_FRAME_HEADER)
		return false;
	memcpy(&len, p, sizeof(len));
	len = ntohl(len);
	if (len > (stream->config.anonymous_frame_max != 0 && stream->slot.unauthenticated ?
			  stream->config.anonymous_frame_max :
			  stream->config.frame_max)) {
		net_stream_shut(stream, ERR_LIMIT, "received a frame that is too long");
		return false;
	}
	*ret = str_from(p + NET_FRAME_HEADER, len);
	return stream->in.len - at - NET_FRAME_HEADER >= len;
}

/* Delivers complete frames until the stream is closed. */
static void
parse(struct net_stream *stream)
{
	struct str frame;
	size_t at = 0;

	if (stream->parsing)
		return;
	stream->parsing = true;
	while (stream->state == OPENED && find_frame(stream, at, &frame)) {
		stream->idle_at = uv_now(stream->timer.loop);
		stream->frame_at = stream->idle_at;
		stream->ops->on_frame(stream, (const unsigned char *)frame.p, frame.len,
		    stream->data);
		at = (size_t)(frame.p - stream->in.data) + frame.len;
	}
	stream->parsing = false;
	if (at != 0) {
		memmove(stream->in.data, stream->in.data + at, stream->in.len - at);
		stream->in.len -= at;
	}
	/* Release the memory that a large frame needed. */
	if (stream->in.len == 0 && stream->in.cap > 4 * NET_READ_SIZE)
		buf_fini(&stream->in);
}

/* With TLS, reads go to the separate `raw` buffer. */
static void
on_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *ret_buf)
{
	struct net_stream *stream = handle->data;
	struct buf *to = stream->config.pki == NULL ? &stream->in : &stream->raw;

	UNUSED(suggested);
	buf_reserve(to, NET_READ_SIZE);
	*ret_buf = uv_buf_init(to->data + to->len, NET_READ_SIZE);
}

/* Opens the stream and reports it to the owner. */
static void
mark_open(struct net_stream *stream)
{
	uint64_t now = uv_now(stream->timer.loop);

	stream->state = OPENED;
	stream->quiet = false;
	stream->frame_at = stream->idle_at = stream->write_at = now;
	timer_start(stream, UINT64_MAX);
	if (stream->ops->on_open != NULL)
		stream->ops->on_open(stream, stream->data);
}

/* Passes received bytes to TLS, creating the session on first use. */
static void
process_tls(struct net_stream *stream)
{
	struct diag diag = { 0 };
	struct buf out = { 0 };
	enum err e;

	if (stream->session == NULL) {
		stream->session = pki_session_new(stream->config.pki, stream->listener == NULL);
		if (stream->config.anonymous_frame_max != 0)
			pki_session_allow_anonymous(stream->session, NULL);
	}
	e = pki_session_read(stream->session, stream->raw.data, stream->raw.len, &stream->in, &out,
	    &diag);
	buf_clear(&stream->raw);
	if (out.len != 0)
		(void)write_raw(stream, &out);
	buf_fini(&out);
	if (e != OK)
		net_stream_shut(stream, e, diag.text);
	else if (stream->queued > stream->config.send_max + NET_READ_SIZE)
		/* Any excess is TLS's own output, such as key updates. */
		net_stream_shut(stream, ERR_LIMIT,
		    "the peer requests TLS output but does not read it");
	else if (stream->state == HANDSHAKING && pki_session_is_open(stream->session))
		mark_open(stream);
}

bool
handshake_budget_allows(struct handshake_budget *budget, uint64_t now_ms)
{
	const int64_t share_ns = HANDSHAKE_WINDOW_MS * NS_PER_MS * LIMIT_HANDSHAKE_SHARE / 100;

	if (now_ms - budget->since_ms >= HANDSHAKE_WINDOW_MS)
		*budget = (struct handshake_budget){ .since_ms = now_ms };
	if (budget->spent_ns >= share_ns)
		limit_reached(LIMIT_ID_HANDSHAKE_SHARE);
	return budget->spent_ns < share_ns;
}

/* Returns true if the peer has closed. After a reconnect storm, most handshake
 * time would otherwise go to clients that have given up. */
static bool
peer_has_closed(const struct net_stream *stream)
{
	struct pollfd at = { .events = POLLRDHUP };

	MUST(uv_fileno(&stream->h.handle, &at.fd) == 0);
	return poll(&at, 1, 0) > 0;
}

/* Advances an incoming handshake if the budget allows. Time spent throttled
 * does not count toward the connect timeout. */
static void
step_handshake(struct net_stream *stream)
{
	struct net_listener *listener = stream->listener;
	struct handshake_budget *budget = listener->config.handshake_budget != NULL ?
	    listener->config.handshake_budget :
	    &listener->handshake_budget;
	uint64_t now = uv_now(stream->timer.loop);
	int64_t start_ns = clock_mono_ns();

	if (stream->throttled_at != 0 && peer_has_closed(stream)) {
		net_stream_shut(stream, ERR_CLOSED,
		    "closed the connection while its handshake was queued");
		return;
	}
	if (!handshake_budget_allows(budget, now)) {
		if (stream->throttled_at == 0)
			stream->throttled_at = now;
		(void)uv_read_stop(&stream->h.stream);
		timer_start(stream, HANDSHAKE_WINDOW_MS);
		return;
	}
	process_tls(stream);
	budget->spent_ns += clock_mono_ns() - start_ns;
	if (stream->throttled_at == 0)
		return;
	stream->connect_at += now - stream->throttled_at;
	stream->throttled_at = 0;
	if (stream->state != CLOSING)
		(void)uv_read_start(&stream->h.stream, on_alloc, on_read);
}

static void
on_read(uv_stream_t *handle, ssize_t n, const uv_buf_t *buf)
{
	struct net_stream *stream = handle->data;

	UNUSED(buf);
	if (n == 0 || stream->state == CLOSING)
		return;
	if (n == UV_EOF) {
		net_stream_shut(stream, ERR_CLOSED,
		    stream->in.len == 0 ? "closed the connection" :
					  "closed the connection in the middle of a frame");
		return;
	}
	if (n < 0) {
		net_stream_shut(stream, ERR_IO, uv_strerror((int)n));
		return;
	}
	stream->slot.received = true;
	if (stream->in.len == 0)
		stream->frame_at = uv_now(handle->loop);
	if (stream->config.pki == NULL) {
		stream->in.len += (size_t)n;
	} else {
		stream->raw.len += (size_t)n;
		if (stream->state == HANDSHAKING && stream->listener != NULL)
			step_handshake(stream);
		else
			process_tls(stream);
	}
	parse(stream);
}

void
net_stream_connected(struct net_stream *stream)
{
	int status;

	if (stream->h.handle.type == UV_TCP) {
		(void)uv_tcp_nodelay(&stream->h.tcp, 1);
		(void)uv_tcp_keepalive(&stream->h.tcp, 1, KEEPALIVE_S);
	}
	status = uv_read_start(&stream->h.stream, on_alloc, on_read);
	if (status != 0) {
		net_stream_shut(stream, ERR_IO, uv_strerror(status));
		return;
	}
	if (stream->config.pki == NULL) {
		mark_open(stream);
		return;
	}
	stream->state = HANDSHAKING;
	timer_start(stream, UINT64_MAX);
	if (stream->listener == NULL)
		process_tls(stream);
}

static void
on_connect(uv_connect_t *connect, int status)
{
	struct net_stream *stream = connect->data;

	if (stream->state == CLOSING)
		return;
	if (status != 0)
		net_stream_shut(stream, ERR_IO, uv_strerror(status));
	else
		net_stream_connected(stream);
}

/* libuv writes without MSG_NOSIGNAL, so a closed peer would otherwise kill the
 * process. */
static void
ignore_sigpipe(void)
{
	static bool done;

	if (done)
		return;
	done = true;
	signal(SIGPIPE, SIG_IGN);
}

struct net_stream *
net_stream_new(uv_loop_t *loop, bool is_unix, const struct net_stream_config *config,
    const struct net_stream_ops *ops, void *data)
{
	struct net_stream *stream = mem_zalloc(sizeof(*stream));

	assert(config->frame_max > 0 && config->frame_max <= NET_FRAME_LIMIT);
	assert(config->send_max >= NET_FRAME_HEADER);
	ignore_sigpipe();
	if (is_unix)
		uv_pipe_init(loop, &stream->h.pipe, 0);
	else
		uv_tcp_init(loop, &stream->h.tcp);
	uv_timer_init(loop, &stream->timer);
	stream->h.handle.data = stream;
	stream->timer.data = stream;
	stream->connect.data = stream;
	stream->n_open = 2;
	stream->config = *config;
	stream->ops = ops;
	stream->data = data;
	return stream;
}

static void
connect_tcp(struct net_stream *stream, const struct sockaddr *address)
{
	int status = uv_tcp_connect(&stream->connect, &stream->h.tcp, address, on_connect);

	if (status != 0)
		net_stream_shut(stream, ERR_IO, uv_strerror(status));
}

static void
on_resolved(const struct sockaddr *address, const char *error, void *data)
{
	struct net_stream *stream = data;

	stream->lookup = NULL;
	stream->connect_at = uv_now(stream->timer.loop);
	if (address != NULL)
		connect_tcp(stream, address);
	else
		net_stream_shut(stream, ERR_NOTFOUND, error);
}

enum err
net_connect(uv_loop_t *loop, const struct net_address *address,
    const struct net_stream_config *config, const struct net_stream_ops *ops, void *data,
    struct net_stream **ret_stream, struct diag *diag)
{
	bool is_unix = net_address_is_unix(address);
	struct net_stream *stream;
	struct diag cause = { 0 };

	if (address->len == 0 && !address->is_name)
		return err_set(diag, ERR_INVAL, "no address to connect to");
	stream = net_stream_new(loop, is_unix, config, ops, data);
	memcpy(stream->peer, address->text, sizeof(stream->peer));
	stream->connect_at = uv_now(loop);
	*ret_stream = stream;
	timer_start(stream, UINT64_MAX);
	if (is_unix) {
		uv_pipe_connect(&stream->connect, &stream->h.pipe, net_address_path(address),
		    on_connect);
		return OK;
	}
	if (!address->is_name)
		connect_tcp(stream, (const struct sockaddr *)&address->sockaddr);
	else if (net_lookup_start(loop, address, on_resolved, stream, &stream->lookup, &cause) !=
	    OK)
		net_stream_shut(stream, ERR_NOTFOUND, cause.text);
	return OK;
}

/* -- Public interface ------------------------------------------------------ */

enum err
net_stream_sendv(struct net_stream *stream, const struct str parts[], size_t n_parts)
{
	bool starts_batch = stream->batch.len == 0;
	size_t len = 0;
	uint32_t header;

	for (size_t i = 0; i < n_parts; i++)
		len += parts[i].len;
	if (stream->state != OPENED)
		return ERR_CLOSED;
	if (len > stream->config.frame_max)
		return ERR_LIMIT;
	if (stream->queued + NET_FRAME_HEADER + len > stream->config.send_max)
		return ERR_BUSY;
	header = htonl((uint32_t)len);
	buf_reserve(&stream->batch, NET_FRAME_HEADER + len);
	buf_add(&stream->batch, &header, NET_FRAME_HEADER);
	for (size_t i = 0; i < n_parts; i++)
		buf_add_str(&stream->batch, parts[i]);
	stream->queued += NET_FRAME_HEADER + len;
	if (!stream->config.batch_writes || stream->batch.len >= BATCH_BYTES)
		flush(stream);
	else if (starts_batch)
		timer_start(stream, 0); /* Flush after this loop iteration. */
	return stream->state == CLOSING ? ERR_CLOSED : OK;
}

enum err
net_stream_send(struct net_stream *stream, const void *bytes, size_t len)
{
	struct str part = { bytes, len };

	return net_stream_sendv(stream, &part, 1);
}

size_t
net_stream_queued(const struct net_stream *stream)
{
	return stream->queued;
}

bool
net_stream_is_open(const struct net_stream *stream)
{
	return stream->state == OPENED;
}

void
net_stream_close(struct net_stream *stream)
{
	net_stream_shut(stream, OK, "");
}

void
net_stream_finish(struct net_stream *stream)
{
	flush(stream);
	if (stream->state != OPENED || stream->queued == 0) {
		net_stream_shut(stream, OK, "");
		return;
	}
	stream->state = FINISHING;
	(void)uv_read_stop(&stream->h.stream);
}

void
net_stream_set_data(struct net_stream *stream, void *data)
{
	stream->data = data;
}

void *
net_stream_data(const struct net_stream *stream)
{
	return stream->data;
}

void
net_stream_mark_authenticated(struct net_stream *stream)
{
	if (stream->listener != NULL)
		conn_limit_mark_authenticated(&stream->listener->limit, &stream->slot);
	if (stream->state == OPENED)
		timer_start(stream, UINT64_MAX);
}

bool
net_stream_is_tls(const struct net_stream *stream)
{
	return stream->config.pki != NULL;
}

const struct pki_identity *
net_stream_identity(const struct net_stream *stream)
{
	return stream->session == NULL || pki_session_peer(stream->session) == NULL ?
	    NULL :
	    pki_peer_identity(pki_session_peer(stream->session));
}

enum err
net_stream_recheck(const struct net_stream *stream, struct diag *diag)
{
	return net_stream_identity(stream) == NULL ? OK : pki_session_check(stream->session, diag);
}

void
net_stream_set_idle_timeout(struct net_stream *stream, unsigned ms)
{
	stream->config.idle_timeout_ms = ms;
	if (stream->state == OPENED)
		timer_start(stream, UINT64_MAX);
}

enum err
net_stream_credentials(const struct net_stream *stream, uid_t *ret_uid, gid_t *ret_gid,
    pid_t *ret_pid)
{
	struct ucred cred;
	socklen_t len = sizeof(cred);
	uv_os_fd_t fd;

	if (stream->h.handle.type != UV_NAMED_PIPE)
		return ERR_UNSUPPORTED;
	if (uv_fileno(&stream->h.handle, &fd) != 0 ||
	    getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &cred, &len) != 0)
		return ERR_IO;
	*ret_uid = cred.uid;
	*ret_gid = cred.gid;
	*ret_pid = cred.pid;
	return OK;
}

const char *
net_stream_peer(const struct net_stream *stream)
{
	return stream->peer;
}
