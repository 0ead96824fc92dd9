/* Answers that go on, at the server's side; http.h has what handlers do. */
#pragma once

#include <microhttpd.h>

#include "net/http/http.h"
#include "net/http/client_quota.h"

struct streams { /* of a server */
	struct http_stream *newest;
	struct client_quota seats;
	void (*run)(void *server); /* has libmicrohttpd go on, soon */
	void *server;
};

/* NULL where there are as many as may be, of all or of this one. */
struct http_stream *stream_new(struct streams *streams,
    struct MHD_Connection *connection, const struct http_who *who);
/* What the answer is made of, which begins with `first`. */
struct MHD_Response *stream_response(struct http_stream *stream,
    struct str first);
/* The server stops: ends them all, for their readers. */
void streams_abort(struct streams *streams);
