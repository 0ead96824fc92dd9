/* Streaming HTTP responses, as used by server-sent events. libmicrohttpd pulls
 * data as the client reads, and an idle stream's connection is suspended.
 *
 * A stream has two owners: the handler until http_stream_end(), and
 * libmicrohttpd until the connection closes. The last one to release it frees
 * it. */
#include "net/http/response_stream.h"

#include <microhttpd.h>

#include "base/resource_limits.h"
#include "net/http/connection_tracker.h"

struct http_stream {
	struct streams *streams; /* NULL once libmicrohttpd has released it */
	struct MHD_Connection *connection;
	struct http_grant *grant; /* valid while `streams` is */
	struct quota_holder *holder; /* quota slot; NULL once released */
	struct buf bytes;
	size_t sent; /* bytes of `bytes` already sent */
	bool suspended;
	bool ended; /* no more data will be added */
	bool released; /* released by the handler */
	struct http_stream *next, **link;
};

enum { STREAM_BLOCK = 16 << 10 }; /* bytes per read callback */

static void
stream_free(struct http_stream *stream)
{
	buf_fini(&stream->bytes);
	mem_free(stream);
}

static void
stream_wake(struct http_stream *stream)
{
	if (!stream->suspended)
		return;
	stream->suspended = false;
	MHD_resume_connection(stream->connection);
}

static void
stream_release_quota(struct http_stream *stream)
{
	quota_release(&stream->streams->quota, stream->holder);
	stream->holder = NULL;
}

/* Ends streams whose client has disconnected. Suspended connections report no
 * events, so repeated page reloads would otherwise exhaust the quota. */
static void
streams_sweep(struct streams *streams)
{
	for (struct http_stream *s = streams->newest; s != NULL; s = s->next) {
		if (!s->ended && !http_conn_peer_closed(s->connection))
			continue;
		stream_release_quota(s);
		s->ended = true;
		stream_wake(s);
	}
}

struct http_stream *
stream_new(struct streams *streams, struct MHD_Connection *connection, struct http_grant *grant)
{
	struct http_stream *stream;
	struct quota_holder *holder;

	if (streams->quota.n >= streams->quota.max * LIMIT_CLIENT_SHARE / 100)
		streams_sweep(streams);
	holder = quota_acquire(&streams->quota, &grant->principal);
	if (holder == NULL)
		return NULL;
	stream = mem_zalloc(sizeof(*stream));
	stream->holder = holder;
	stream->grant = grant;
	stream->streams = streams;
	stream->connection = connection;
	stream->next = streams->newest;
	stream->link = &streams->newest;
	if (stream->next != NULL)
		stream->next->link = &stream->next;
	streams->newest = stream;
	return stream;
}

/* -- libmicrohttpd callbacks ----------------------------------------------- */

static ssize_t
stream_read(void *arg, uint64_t position, char *to, size_t max)
{
	struct http_stream *stream = arg;
	size_t n = MIN(max, stream->bytes.len - stream->sent);

	UNUSED(position);
	if (n == 0 && stream->ended)
		return MHD_CONTENT_READER_END_OF_STREAM;
	if (n == 0) {
		http_conn_set_state(stream->connection, HTTP_CONN_HANDLING);
		stream->suspended = true;
		MHD_suspend_connection(stream->connection);
		return 0;
	}
	http_conn_set_state(stream->connection, HTTP_CONN_WRITING);
	memcpy(to, stream->bytes.data + stream->sent, n);
	stream->sent += n;
	if (stream->sent == stream->bytes.len) {
		buf_clear(&stream->bytes);
		stream->sent = 0;
	}
	return (ssize_t)n;
}

static void
stream_on_close(void *arg)
{
	struct http_stream *stream = arg;

	stream_release_quota(stream);
	*stream->link = stream->next;
	if (stream->next != NULL)
		stream->next->link = stream->link;
	stream->streams = NULL;
	if (stream->released)
		stream_free(stream);
}

struct MHD_Response *
stream_response(struct http_stream *stream, struct str first)
{
	buf_add_str(&stream->bytes, first);
	return MHD_create_response_from_callback(MHD_SIZE_UNKNOWN, STREAM_BLOCK, stream_read,
	    stream, stream_on_close);
}

/* -- Handler interface ----------------------------------------------------- */

/* Appends data, compacting first so that a slightly lagging reader does not
 * grow the buffer. */
static void
stream_add(struct http_stream *stream, struct str bytes)
{
	struct buf *buf = &stream->bytes;

	if (stream->sent > buf->len / 2) {
		buf->len -= stream->sent;
		memmove(buf->data, buf->data + stream->sent, buf->len);
		stream->sent = 0;
	}
	buf_add_str(buf, bytes);
}

bool
http_stream_send(struct http_stream *stream, struct str bytes)
{
	if (stream->streams == NULL || stream->ended)
		return false;
	if (stream->bytes.len - stream->sent + bytes.len > HTTP_STREAM_BYTES) {
		stream->ended = true;
		http_conn_drop(stream->connection);
		return false;
	}
	stream_add(stream, bytes);
	stream_wake(stream);
	stream->streams->run(stream->streams->server);
	return true;
}

bool
http_stream_is_behind(const struct http_stream *stream)
{
	return stream->streams != NULL && !stream->ended && stream->bytes.len != 0;
}

void
http_stream_end(struct http_stream *stream)
{
	if (stream == NULL)
		return;
	stream->released = stream->ended = true;
	if (stream->streams == NULL) {
		stream_free(stream);
		return;
	}
	stream_wake(stream);
	stream->streams->run(stream->streams->server);
}

void
streams_recheck(struct streams *streams)
{
	int64_t now_ns = clock_mono_ns();

	for (struct http_stream *s = streams->newest; s != NULL; s = s->next) {
		if (s->ended || !http_grant_is_due(s->grant, now_ns) ||
		    streams->renew(streams->server, s->connection, s->grant))
			continue;
		s->ended = true;
		stream_wake(s);
	}
}

void
streams_abort(struct streams *streams)
{
	for (struct http_stream *s = streams->newest; s != NULL; s = s->next) {
		s->ended = true;
		stream_wake(s);
	}
}
