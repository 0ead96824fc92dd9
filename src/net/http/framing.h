/* Detects HTTP/1 requests whose end a proxy might see elsewhere than this server does, which would
 * allow request smuggling (RFC 9112, sections 5, 6 and 11.2). */
#pragma once

struct MHD_Connection;

/* Returns why the request's head is ambiguous, as a static text, or NULL if it is not. `method` and
 * `version` must be libmicrohttpd's own pointers. `target` is not yet decoded. */
const char *framing_check_head(struct MHD_Connection *connection, const char *method,
    const char *target, const char *version);

/* Returns why the trailers of a complete request are ambiguous, as a static text, or NULL. */
const char *framing_check_trailers(struct MHD_Connection *connection);
