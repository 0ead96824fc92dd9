/* Framed streams.
 *
 * Input collects in one buffer that grows only with bytes that came, never
 * with a length that was promised; frames are handed out in place. Output is
 * counted until the socket took it. One coarse timer for each stream looks after
 * all its time limits: a limit is kept to a quarter of its length.
 *
 * TLS stands between the socket and these two: what comes goes through it into
 * the input's buffer, what is sent through it into the output. Until the other
 * side has proved who it is a stream is GREETING, which its owner does not see;
 * what costs memory begins with the first byte that it sends. A handshake takes
 * us a millisecond or two and a stranger nothing, who may repeat what he heard:
 * so there is a bound on the time that listeners give to all of them, and who
 * comes when it is over waits for his turn. */
#include "net/io/stream.h"

#include <arpa/inet.h>
#include <assert.h>
#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/limit.h"
#include "net/io/internal.h"
#include "net/io/frame.h"

enum {
	TICK_MIN_MS = 5,
	TICK_MAX_MS = 5000,
	KEEPALIVE_S = 30,
	GATHER_BYTES = 16 << 10, /* no more wait for the end of a turn */
};

/* Bytes on their way out: frames, or what TLS has to say. */
struct out {
	uv_write_t write;
	struct net_stream *stream;
	size_t size;
	struct buf bytes;
	size_t n; /* packets, in the place of bytes */
	struct net_packet *packets[];
};

static void
on_closed(uv_handle_t *handle)
{
	struct net_stream *stream = handle->data;

	if (--stream->n_open != 0)
		return;
	if (!stream->quiet)
		stream->ops->on_close(stream, stream->why, &stream->diag,
		    stream->data);
	else if (stream->why == ERR_DENIED && stream->ops->on_stranger != NULL)
		stream->ops->on_stranger(&stream->diag, stream->data);
	if (stream->listener != NULL) {
		stream->listener->n_streams--;
		net_listener_release(stream->listener);
	}
	pki_session_free(stream->session);
	buf_fini(&stream->in);
	buf_fini(&stream->raw);
	buf_fini(&stream->gathered);
	mem_free(stream);
}

void
net_stream_shut(struct net_stream *stream, enum err why, const char *text)
{
	if (stream->state == CLOSING)
		return;
	if (stream->listener != NULL)
		place_leave(&stream->listener->places, &stream->place);
	stream->state = CLOSING;
	stream->why = why;
	if (why != OK)
		IGNORE_RESULT(err_set(&stream->diag, why, "%s: %s", stream->peer,
		    text));
	uv_close(&stream->h.handle, on_closed);
	uv_close((uv_handle_t *)&stream->timer, on_closed);
}

/* Time. */

static bool
is_over(uint64_t now, uint64_t since, unsigned timeout_ms)
{
	return timeout_ms != 0 && now - since >= timeout_ms;
}

static void
check_times(struct net_stream *stream, uint64_t now)
{
	const struct net_stream_config *config = &stream->config;
	size_t left;

	if ((stream->state <= GREETING || stream->place.stranger) &&
	    stream->waits_at == 0 &&
	    is_over(now, stream->connect_at, config->connect_timeout_ms)) {
		net_stream_shut(stream, ERR_TIMEOUT,
		    stream->state == CONNECTING ?
			"no connection in time" :
			"did not say in time who it is");
		return;
	}
	if (stream->state <= GREETING)
		return;
	left = uv_stream_get_write_queue_size(&stream->h.stream);
	if (left < stream->left_before || left == 0)
		stream->write_at = now;
	stream->left_before = left;
	if (is_over(now, stream->write_at, config->write_timeout_ms)) {
		net_stream_shut(stream, ERR_TIMEOUT,
		    "takes nothing that we send");
		return;
	}
	if (stream->paused || stream->state == FINISHING)
		return;
	if (stream->in.len != 0 &&
	    is_over(now, stream->frame_at, config->frame_timeout_ms))
		net_stream_shut(stream, ERR_TIMEOUT,
		    "a frame did not end in time");
	else if (is_over(now, stream->idle_at, config->idle_timeout_ms))
		net_stream_shut(stream, ERR_TIMEOUT, "was silent for too long");
}

static void flush(struct net_stream *stream);
static void parse(struct net_stream *stream);
static void timer_start(struct net_stream *stream, uint64_t first_ms);
static void greet(struct net_stream *stream);
static void on_read(uv_stream_t *handle, ssize_t n, const uv_buf_t *buf);

static void
on_poll(uv_timer_t *timer)
{
	struct net_stream *stream = timer->data;

	flush(stream);
	if (stream->waits_at != 0)
		greet(stream);
	if (stream->rest_until != 0 &&
	    uv_now(timer->loop) >= stream->rest_until)
		net_stream_resume(stream);
	if (stream->state == OPENED && !stream->paused && stream->in.len != 0)
		parse(stream); /* what waited for net_stream_resume */
	if (stream->state == CLOSING)
		return;
	check_times(stream, uv_now(timer->loop));
	if (stream->state != CLOSING)
		timer_start(stream,
		    stream->waits_at != 0 ? NET_GREETING_MS : UINT64_MAX);
}

/* Sets the timer to a quarter of the shortest limit, or to `first_ms`. */
static void
timer_start(struct net_stream *stream, uint64_t first_ms)
{
	const struct net_stream_config *config = &stream->config;
	const unsigned limits[] = {
		stream->state <= GREETING || stream->place.stranger ?
			config->connect_timeout_ms : 0,
		config->frame_timeout_ms,
		config->idle_timeout_ms,
		config->write_timeout_ms,
	};
	unsigned shortest = 0;

	for (size_t i = 0; i < ARRAY_LEN(limits); i++)
		if (limits[i] != 0 && (shortest == 0 || limits[i] < shortest))
			shortest = limits[i];
	if (stream->rest_until != 0)
		first_ms = stream->rest_until -
		    MIN(stream->rest_until, uv_now(stream->timer.loop));
	if (shortest != 0)
		first_ms = MIN(first_ms,
		    MIN(MAX(shortest / 4, TICK_MIN_MS), TICK_MAX_MS));
	if (stream->gathered.len != 0)
		first_ms = 0;
	if (first_ms != UINT64_MAX)
		uv_timer_start(&stream->timer, on_poll, first_ms, 0);
}

/* Output. */

static void
out_free(struct out *out)
{
	for (size_t i = 0; i < out->n; i++)
		net_packet_unref(out->packets[i]);
	buf_fini(&out->bytes);
	mem_free(out);
}

static void
on_written(uv_write_t *write, int status)
{
	struct out *out = CONTAINER_OF(write, struct out, write);
	struct net_stream *stream = out->stream;

	stream->queued -= out->size;
	out_free(out);
	if (status != 0)
		net_stream_shut(stream, ERR_IO, uv_strerror(status));
	else if (stream->state == FINISHING && stream->queued == 0)
		net_stream_shut(stream, OK, "");
	else if (stream->state == OPENED && stream->ops->on_sent != NULL)
		stream->ops->on_sent(stream, stream->data);
}

/* Gives what it has to the socket. */
static enum err
put_out(struct net_stream *stream, struct out *out, const uv_buf_t bufs[],
    size_t n)
{
	int status;

	out->stream = stream;
	if (stream->queued == 0)
		stream->write_at = uv_now(stream->timer.loop);
	stream->queued += out->size;
	status = uv_write(&out->write, &stream->h.stream, bufs, (unsigned)n,
	    on_written);
	if (status == 0)
		return OK;
	stream->queued -= out->size;
	out_free(out);
	net_stream_shut(stream, ERR_IO, uv_strerror(status));
	return ERR_CLOSED;
}

/* The same with these bytes, of which there are some. */
static enum err
put(struct net_stream *stream, struct buf *bytes)
{
	struct out *out = mem_alloc(sizeof(*out));
	uv_buf_t buf = uv_buf_init(bytes->data, (unsigned)bytes->len);

	*out = (struct out){ .size = bytes->len, .bytes = *bytes };
	*bytes = (struct buf){ 0 };
	return put_out(stream, out, &buf, 1);
}

/* Through TLS, where there is any. */
static enum err
put_plain(struct net_stream *stream, struct buf *bytes)
{
	struct buf secret = { 0 };

	if (stream->session == NULL)
		return put(stream, bytes);
	pki_session_write(stream->session, bytes->data, bytes->len, &secret);
	buf_fini(bytes);
	return put(stream, &secret);
}

/* Sends what was gathered in this turn of the loop. */
static void
flush(struct net_stream *stream)
{
	struct buf bytes = stream->gathered;

	stream->gathered = (struct buf){ 0 };
	stream->queued -= bytes.len;
	if (bytes.len != 0 && stream->state != CLOSING)
		IGNORE_RESULT(put_plain(stream, &bytes));
	buf_fini(&bytes);
}

/* The timer rings as soon as the loop has done what is due now. */
static void
gather(struct net_stream *stream, struct net_packet *const packets[], size_t n,
    size_t size)
{
	bool first = stream->gathered.len == 0;

	for (size_t i = 0; i < n; i++)
		buf_add(&stream->gathered, packets[i]->bytes, packets[i]->size);
	stream->queued += size;
	if (stream->gathered.len >= GATHER_BYTES)
		flush(stream);
	else if (first)
		timer_start(stream, 0);
}

static enum err
put_packets(struct net_stream *stream, struct net_packet *const packets[],
    size_t n, size_t size)
{
	struct out *out = mem_alloc(sizeof(*out) + n * sizeof(packets[0]));
	uv_buf_t bufs[NET_PACKETS_MAX];

	*out = (struct out){ .size = size, .n = n };
	for (size_t i = 0; i < n; i++) {
		out->packets[i] = net_packet_ref(packets[i]);
		bufs[i] = uv_buf_init(packets[i]->bytes,
		    (unsigned)packets[i]->size);
	}
	return put_out(stream, out, bufs, n);
}

/* Input. */

/* The other side's greeting, in a framing that has one; false while it is not
 * there. */
static bool
take_greeting(struct net_stream *stream, size_t *at)
{
	struct str expected = stream->config.framing->expected;

	if (stream->greeted || expected.len == 0)
		return true;
	if (stream->in.len < expected.len)
		return false;
	if (memcmp(stream->in.data, expected.p, expected.len) != 0) {
		net_stream_shut(stream, ERR_INVAL, "speaks another protocol");
		return false;
	}
	stream->greeted = true;
	if (stream->config.only_hears)
		net_stream_keep(stream);
	*at = expected.len;
	return true;
}

/* The frame whose header begins at `at`, if all of it is there. */
static bool
find_frame(struct net_stream *stream, size_t at, struct str *ret)
{
	const struct net_framing *framing = stream->config.framing;
	const char *p = stream->in.data + at;
	uint64_t len;

	if (stream->in.len - at < framing->header)
		return false;
	if (!framing->read((const unsigned char *)p, &len)) {
		net_stream_shut(stream, ERR_INVAL, "speaks another protocol");
		return false;
	}
	if (len > stream->config.frame_max) {
		net_stream_shut(stream, ERR_LIMIT,
		    "sends a frame that is too long");
		return false;
	}
	*ret = str_from(p + framing->header, (size_t)len);
	return stream->in.len - at - framing->header >= len;
}

/* Hands out the whole frames in the buffer, as long as the owner wants. */
static void
parse(struct net_stream *stream)
{
	struct str frame;
	size_t at = 0;

	if (stream->parsing)
		return;
	stream->parsing = true;
	while (stream->state == OPENED && !stream->paused &&
	    take_greeting(stream, &at) && find_frame(stream, at, &frame)) {
		if (stream->ops->on_whole != NULL)
			stream->ops->on_whole(stream, stream->data);
		if (stream->state != OPENED || stream->paused)
			break;
		stream->idle_at = uv_now(stream->timer.loop);
		stream->frame_at = stream->idle_at;
		stream->ops->on_frame(stream, (const unsigned char *)frame.p,
		    frame.len, stream->data);
		at = (size_t)(frame.p - stream->in.data) + frame.len;
	}
	stream->parsing = false;
	if (at != 0) {
		memmove(stream->in.data, stream->in.data + at,
		    stream->in.len - at);
		stream->in.len -= at;
	}
	if (stream->place.host != NULL)
		place_holds(&stream->listener->places, &stream->place,
		    stream->in.len);
	/* A long frame's memory is not kept for the short ones behind it. */
	if (stream->in.len == 0 && stream->in.cap > 4 * NET_READ_SIZE)
		buf_fini(&stream->in);
}

/* With TLS it comes into a buffer of its own, which is empty in between. */
static void
on_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *ret_buf)
{
	struct net_stream *stream = handle->data;
	struct buf *to = stream->config.pki == NULL ? &stream->in :
	    &stream->raw;

	UNUSED(suggested);
	buf_reserve(to, NET_READ_SIZE);
	*ret_buf = uv_buf_init(to->data + to->len, NET_READ_SIZE);
}

/* The owner hears of the stream. */
static void
opened(struct net_stream *stream)
{
	struct buf greeting = { 0 };
	uint64_t now = uv_now(stream->timer.loop);

	stream->state = OPENED;
	stream->quiet = false;
	stream->frame_at = stream->idle_at = stream->write_at = now;
	timer_start(stream, UINT64_MAX);
	buf_add_str(&greeting, stream->config.framing->greeting);
	IGNORE_RESULT(greeting.len != 0 && put_plain(stream, &greeting) != OK);
	if (stream->ops->on_open != NULL)
		stream->ops->on_open(stream, stream->data);
}

/* Lets TLS read what came, or begin. */
static void
decipher(struct net_stream *stream)
{
	struct diag diag = { 0 };
	struct buf out = { 0 };
	enum err e;

	if (stream->session == NULL) {
		stream->session = pki_session_new(stream->config.pki,
		    stream->listener == NULL);
		if (stream->config.tls_12)
			pki_session_allow_12(stream->session);
	}
	e = pki_session_read(stream->session, stream->raw.data, stream->raw.len,
	    &stream->in, &out, &diag);
	buf_clear(&stream->raw);
	IGNORE_RESULT(out.len != 0 && put(stream, &out) != OK);
	buf_fini(&out);
	if (e != OK)
		net_stream_shut(stream, e, diag.text);
	else if (stream->queued > stream->config.send_max + NET_READ_SIZE)
		/* TLS answers by itself: what is above is no frame of ours. */
		net_stream_shut(stream, ERR_LIMIT,
		    "asks for more than it takes");
	else if (stream->state == GREETING &&
	    pki_session_peer(stream->session) != NULL)
		opened(stream);
}

bool
net_greeting_may(struct net_greeting *greeting, uint64_t now_ms)
{
	const int64_t share_ns = NET_GREETING_MS * NS_PER_MS *
	    LIMIT_HANDSHAKE_SHARE / 100;

	if (now_ms - greeting->since_ms >= NET_GREETING_MS)
		*greeting = (struct net_greeting){ .since_ms = now_ms };
	return greeting->spent_ns < share_ns;
}

/* To greet who has gone on to another one takes as long as to greet who stays; where many
 * come at once most of the time went there. */
static bool
has_left(const struct net_stream *stream)
{
	struct pollfd at = { .events = POLLRDHUP };

	MUST(uv_fileno(&stream->h.handle, &at.fd) == 0);
	return poll(&at, 1, 0) > 0;
}

/* The same for a stranger, when it is his turn: until then his own time stands
 * still. */
static void
greet(struct net_stream *stream)
{
	struct net_listener *listener = stream->listener;
	struct net_greeting *greeting = listener->config.greeting != NULL ?
	    listener->config.greeting :
	    &listener->greeting;
	uint64_t now = uv_now(stream->timer.loop);
	int64_t began = clock_mono_ns();

	if (stream->waits_at != 0 && has_left(stream)) {
		net_stream_shut(stream, ERR_CLOSED, "left before its turn");
		return;
	}
	if (!net_greeting_may(greeting, now)) {
		if (stream->waits_at == 0)
			stream->waits_at = now;
		IGNORE_RESULT(uv_read_stop(&stream->h.stream));
		timer_start(stream, NET_GREETING_MS);
		return;
	}
	decipher(stream);
	greeting->spent_ns += clock_mono_ns() - began;
	if (stream->waits_at == 0)
		return;
	stream->connect_at += now - stream->waits_at;
	stream->waits_at = 0;
	if (stream->state != CLOSING)
		IGNORE_RESULT(uv_read_start(&stream->h.stream, on_alloc, on_read));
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
		    stream->in.len == 0 ?
			"closed the connection" :
			"closed the connection within a frame");
		return;
	}
	if (n < 0) {
		net_stream_shut(stream, ERR_IO, uv_strerror((int)n));
		return;
	}
	stream->place.heard = true;
	if (stream->in.len == 0)
		stream->frame_at = uv_now(handle->loop);
	if (stream->config.pki == NULL) {
		stream->in.len += (size_t)n;
	} else {
		stream->raw.len += (size_t)n;
		if (stream->state == GREETING && stream->listener != NULL)
			greet(stream);
		else
			decipher(stream);
	}
	parse(stream);
	if (stream->place.host != NULL && stream->in.len > NET_READ_SIZE &&
	    stream->listener->config.partial_max != 0 &&
	    stream->listener->places.partial >
	    stream->listener->config.partial_max)
		net_stream_shut(stream, ERR_LIMIT,
		    "all connections together hold too "
		    "much that is not whole");
}

void
net_stream_connected(struct net_stream *stream)
{
	int status;

	if (stream->h.handle.type == UV_TCP) {
		IGNORE_RESULT(uv_tcp_nodelay(&stream->h.tcp, 1));
		IGNORE_RESULT(uv_tcp_keepalive(&stream->h.tcp, 1, KEEPALIVE_S));
	}
	status = uv_read_start(&stream->h.stream, on_alloc, on_read);
	if (status != 0) {
		net_stream_shut(stream, ERR_IO, uv_strerror(status));
		return;
	}
	if (stream->config.pki == NULL) {
		opened(stream);
		return;
	}
	stream->state = GREETING;
	timer_start(stream, UINT64_MAX);
	if (stream->listener == NULL)
		decipher(stream);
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

/* A peer that went away is an error of its stream, not the end of us: libuv
 * writes without MSG_NOSIGNAL. */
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
net_stream_new(uv_loop_t *loop, bool is_unix,
    const struct net_stream_config *config, const struct net_stream_ops *ops,
    void *data)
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
	if (config->framing == NULL)
		stream->config.framing = &net_frames;
	stream->ops = ops;
	stream->data = data;
	return stream;
}

enum err
net_connect(uv_loop_t *loop, const struct net_address *address,
    const struct net_stream_config *config, const struct net_stream_ops *ops,
    void *data, struct net_stream **ret_stream, struct diag *diag)
{
	bool is_unix = net_address_is_unix(address);
	const struct sockaddr_un *un =
	    (const struct sockaddr_un *)&address->sockaddr;
	struct net_stream *stream;
	int status;

	if (address->len == 0)
		return err_set(diag, ERR_INVAL, "no address to connect to");
	stream = net_stream_new(loop, is_unix, config, ops, data);
	memcpy(stream->peer, address->text, sizeof(stream->peer));
	stream->connect_at = uv_now(loop);
	*ret_stream = stream;
	timer_start(stream, UINT64_MAX);
	if (is_unix) {
		uv_pipe_connect(&stream->connect, &stream->h.pipe, un->sun_path,
		    on_connect);
		return OK;
	}
	status = uv_tcp_connect(&stream->connect, &stream->h.tcp,
	    (const struct sockaddr *)&address->sockaddr, on_connect);
	if (status != 0)
		net_stream_shut(stream, ERR_IO, uv_strerror(status));
	return OK;
}

/* Frames out. */

enum err
net_stream_send_packets(struct net_stream *stream,
    struct net_packet *const packets[], size_t n)
{
	struct buf bytes = { 0 };
	size_t size = 0;

	assert(n > 0 && n <= NET_PACKETS_MAX);
	if (stream->state != OPENED)
		return ERR_CLOSED;
	for (size_t i = 0; i < n; i++) {
		if (packets[i]->size >
		    stream->config.frame_max + stream->config.framing->header)
			return ERR_LIMIT;
		size += packets[i]->size;
	}
	if (stream->queued + size > stream->config.send_max)
		return ERR_BUSY;
	if (stream->config.gathers) {
		gather(stream, packets, n, size);
		return OK;
	}
	if (stream->session == NULL)
		return put_packets(stream, packets, n, size);
	buf_reserve(&bytes, size);
	for (size_t i = 0; i < n; i++)
		buf_add(&bytes, packets[i]->bytes, packets[i]->size);
	return put_plain(stream, &bytes);
}

enum err
net_stream_sendv(struct net_stream *stream, const struct str parts[],
    size_t n_parts)
{
	struct net_packet *packet;
	size_t len = 0;
	enum err e;

	for (size_t i = 0; i < n_parts; i++)
		len += parts[i].len;
	if (stream->state != OPENED)
		return ERR_CLOSED;
	if (len > stream->config.frame_max)
		return ERR_LIMIT;
	packet = net_packet_new(stream->config.framing, parts, n_parts);
	e = net_stream_send_packets(stream, &packet, 1);
	net_packet_unref(packet);
	return e;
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
	IGNORE_RESULT(uv_read_stop(&stream->h.stream));
}

void
net_stream_pause(struct net_stream *stream)
{
	if (stream->state != OPENED || stream->paused)
		return;
	stream->paused = true;
	IGNORE_RESULT(uv_read_stop(&stream->h.stream));
}

void
net_stream_resume(struct net_stream *stream)
{
	if (stream->state != OPENED || !stream->paused)
		return;
	stream->paused = false;
	stream->rest_until = 0;
	stream->frame_at = stream->idle_at = uv_now(stream->timer.loop);
	IGNORE_RESULT(uv_read_start(&stream->h.stream, on_alloc, on_read));
	timer_start(stream, 0); /* frames that are in the buffer already */
}

void
net_stream_take(struct net_stream *stream)
{
	net_stream_resume(stream);
	parse(stream);
}

void
net_stream_rest(struct net_stream *stream, unsigned ms)
{
	if (stream->state != OPENED || ms == 0)
		return;
	net_stream_pause(stream);
	stream->rest_until = uv_now(stream->timer.loop) + ms;
	timer_start(stream, UINT64_MAX);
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
net_stream_keep(struct net_stream *stream)
{
	if (stream->listener != NULL)
		place_keep(&stream->listener->places, &stream->place);
	if (stream->state == OPENED)
		timer_start(stream, UINT64_MAX);
}

const struct pki_identity *
net_stream_identity(const struct net_stream *stream)
{
	return stream->session == NULL ? NULL :
	    pki_peer_identity(pki_session_peer(stream->session));
}

enum err
net_stream_recheck(const struct net_stream *stream, struct diag *diag)
{
	return stream->session == NULL ? OK :
	    pki_session_check(stream->session, diag);
}

void
net_stream_set_idle_timeout(struct net_stream *stream, unsigned ms)
{
	stream->config.idle_timeout_ms = ms;
	if (stream->state == OPENED)
		timer_start(stream, UINT64_MAX);
}

enum err
net_stream_credentials(const struct net_stream *stream, uid_t *ret_uid,
    gid_t *ret_gid, pid_t *ret_pid)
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
