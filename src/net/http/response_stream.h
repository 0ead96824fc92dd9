/* Server-side bookkeeping for streaming responses. The handlers' interface is
 * in http.h. */
#pragma once

#include <microhttpd.h>

#include "net/http/http.h"
#include "net/http/client_quota.h"

struct streams { /* All streaming responses of a server. */
	struct http_stream *newest;
	struct client_quota quota;
	void (*run)(void *server); /* schedules a libmicrohttpd run */
	/* Returns false if the stream's client has lost its permission. */
	bool (*renew)(void *server, struct MHD_Connection *connection, struct http_grant *grant);
	void *server;
};

/* Creates a stream, or returns NULL if the total or the client's quota is used up.
 * Borrows `grant` until the response ends. */
struct http_stream *stream_new(struct streams *streams, struct MHD_Connection *connection,
    struct http_grant *grant);
/* Creates the libmicrohttpd response, whose body starts with `first`. */
struct MHD_Response *stream_response(struct http_stream *stream, struct str first);
/* Ends the streams whose clients have lost their permission. Call this about once a second. */
void streams_recheck(struct streams *streams);
/* Ends all streams when the server stops. */
void streams_abort(struct streams *streams);
