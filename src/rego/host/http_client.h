/* The HTTP client behind http.send. Internal to this folder. */
#pragma once

#include "base/libcurl_init.h"
#include "rego/host/http_request.h"

/* A pool of keep-alive connections, which one thread borrows at a time. */
struct curl_pool;

/* Creates an empty pool. */
struct curl_pool *curl_pool_new(void);

/* Closes the idle connections and frees the pool. */
void curl_pool_free(struct curl_pool *pool);

struct send_context {
	struct curl_pool *pool;
	const struct rego_host_call *call;
	struct value hosts; /* the allowlist; see fetch_new() */
	const struct request *request;
	const char *if_none_match, *if_modified_since; /* NULL = omit the header */
};

/* Sends a request, follows redirects if enabled, and retries after network
 * errors and timeouts. Blocks. The response is allocated in the call's arena.
 * Returns ERR_EVAL, ERR_IO, ERR_TIMEOUT, ERR_LIMIT or ERR_CANCELLED on failure. */
[[nodiscard]] enum err send_request(const struct send_context *send_ctx, struct rego_reply *ret,
    struct diag *diag);
/* Returns ERR_EVAL if `hosts` is an array that does not contain `host`. */
[[nodiscard]] enum err send_check_host(struct value hosts, struct str host, struct diag *diag);
/* Returns the value of the first header with this name, ignoring case, or "". */
struct str reply_header(const struct rego_reply *reply, const char *name);
