/* GET /v1/watch: streams the state of circuits to client libraries, so that they can
 * admit calls without a request. Call on the event loop thread. */
#pragma once

#include "agent/breaker/breakers.h"
#include "net/http/http.h"

enum {
	WATCH_STREAMS_MAX = 2048, /* Per listener. */
	WATCH_NAMES_MAX = 256, /* Per stream. */
	WATCH_CIRCUITS_MAX = 16384, /* Distinct names of all streams. */
};

struct circuit_watches;

/* Creates an empty set of watches. Borrows its arguments. */
struct circuit_watches *circuit_watches_new(uv_loop_t *loop, struct state_cache *cache,
    struct breakers *breakers, struct share_observer observer);

/* Ends all streams and frees the set in the next loop iteration. */
void circuit_watches_free(struct circuit_watches *watches);

/* Splits a comma-separated list into distinct names, which borrow from `list`. Returns
 * ERR_INVAL for an invalid name and ERR_LIMIT for too many. */
[[nodiscard]] enum err circuit_watch_parse(struct str list, struct str names[WATCH_NAMES_MAX],
    size_t *ret_n, struct diag *diag);

/* Starts a stream, or responds with 400 for invalid names and 503 at a limit. */
void circuit_watches_serve(struct circuit_watches *watches, const struct http_request *request,
    struct http_response *response);
