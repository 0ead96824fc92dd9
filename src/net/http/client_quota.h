/* Per-client quota for long-lived requests (server-sent events, gRPC streams).
 *
 * One certificate, token, user or remote host may use at most
 * LIMIT_CLIENT_SHARE percent of the slots, so that it cannot starve other
 * clients. Anonymous local clients cannot be distinguished from each other, so
 * only the total limit applies to them. */
#pragma once

#include "net/http/auth.h"

/* A warning that is logged at most once per minute. */
struct ratelimited_warning { /* Zero-initialize, then set `log`. */
	void (*log)(const char *text); /* NULL discards the warning. */
	int64_t last_logged_ns;
};

/* Formats a warning and passes it to the callback, unless one was logged in the
 * last minute. Not thread-safe. */
void log_warn_ratelimited(struct ratelimited_warning *warning, const char *fmt, ...)
    PRINTF_LIKE(2, 3);

struct client_quota { /* Zero-initialize, then set `resource` and `max`. */
	const char *resource; /* For log lines: "event streams". */
	unsigned max;
	struct ratelimited_warning warning;
	unsigned n;
	struct map holders; /* Maps client names to their holders. */
};

struct quota_holder; /* A client that holds at least one slot. */

/* Acquires a slot for the client. Returns NULL and logs a warning if the total
 * or the client's share is used up. Not thread-safe. */
struct quota_holder *quota_acquire(struct client_quota *quota,
    const struct http_principal *principal);
/* Releases a slot; `holder` may be NULL. A quota with no slots in use owns no
 * memory. */
void quota_release(struct client_quota *quota, struct quota_holder *holder);
