/* Answers that go on. libmicrohttpd asks for more whenever the reader took what there
 * was; while there is nothing the connection is suspended, and costs nothing.
 *
 * A stream belongs to two: to the handler's side until http_stream_end(), and to
 * libmicrohttpd until the connection is gone. Who lets go last frees it. */
#include "net/http/stream.h"

#include <microhttpd.h>

#include "net/http/connection.h"

struct http_stream {
	struct streams *streams; /* NULL: libmicrohttpd is done with it */
	struct MHD_Connection *connection;
	struct quota_holder *sitter; /* whose place it has; NULL once it is given back */
	struct buf bytes;
	size_t sent; /* of these */
	bool suspended;
	bool ended; /* nothing comes behind these bytes */
	bool released; /* by the handler's side */
	struct http_stream *next, **link;
};

enum { STREAM_BLOCK = 16 << 10 }; /* bytes that are taken at once */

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
stream_leave(struct http_stream *stream)
{
	quota_release(&stream->streams->seats, stream->sitter);
	stream->sitter = NULL;
}

/* Nobody hears of a reader that leaves while its connection is suspended: who loads a
 * page again and again would take all places. */
static void
streams_sweep(struct streams *streams)
{
	for (struct http_stream *s = streams->newest; s != NULL; s = s->next) {
		if (!s->ended && !visitor_left(s->connection))
			continue;
		stream_leave(s);
		s->ended = true;
		stream_wake(s);
	}
}

struct http_stream *
stream_new(struct streams *streams, struct MHD_Connection *connection,
    const struct http_who *who)
{
	struct http_stream *stream;
	struct quota_holder *sitter;

	streams_sweep(streams);
	sitter = quota_acquire(&streams->seats, who);
	if (sitter == NULL)
		return NULL;
	stream = mem_zalloc(sizeof(*stream));
	stream->sitter = sitter;
	stream->streams = streams;
	stream->connection = connection;
	stream->next = streams->newest;
	stream->link = &streams->newest;
	if (stream->next != NULL)
		stream->next->link = &stream->next;
	streams->newest = stream;
	return stream;
}

/* -- libmicrohttpd's side ------------------------------------------------------ */

static ssize_t
stream_read(void *arg, uint64_t position, char *to, size_t max)
{
	struct http_stream *stream = arg;
	size_t n = MIN(max, stream->bytes.len - stream->sent);

	UNUSED(position);
	if (n == 0 && stream->ended)
		return MHD_CONTENT_READER_END_OF_STREAM;
	if (n == 0) {
		visitor_is(stream->connection, VISIT_ANSWERING);
		stream->suspended = true;
		MHD_suspend_connection(stream->connection);
		return 0;
	}
	visitor_is(stream->connection, VISIT_WRITING);
	memcpy(to, stream->bytes.data + stream->sent, n);
	stream->sent += n;
	if (stream->sent == stream->bytes.len) {
		buf_clear(&stream->bytes);
		stream->sent = 0;
	}
	return (ssize_t)n;
}

static void
stream_gone(void *arg)
{
	struct http_stream *stream = arg;

	stream_leave(stream);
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
	return MHD_create_response_from_callback(MHD_SIZE_UNKNOWN, STREAM_BLOCK,
	    stream_read, stream, stream_gone);
}

/* -- the handler's side --------------------------------------------------------- */

/* Who is always a little behind does not let the buffer grow. */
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
		visitor_drop(stream->connection);
		return false;
	}
	stream_add(stream, bytes);
	stream_wake(stream);
	stream->streams->run(stream->streams->server);
	return true;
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
streams_abort(struct streams *streams)
{
	for (struct http_stream *s = streams->newest; s != NULL; s = s->next) {
		s->ended = true;
		stream_wake(s);
	}
}
