/* Rejects requests that would exhaust libmicrohttpd's memory pool for a connection.
 *
 * The pool holds the request head and the response head. When it runs out, the library
 * hangs or closes the connection without a response, and a proxy that fails open then
 * forwards the request. These functions therefore write a 431 to the socket themselves. */
#pragma once

#include "net/http/http.h"

enum { HEADER_BUDGET_BYTES = 32 << 10 }; /* Size of the pool. */

struct MHD_Connection;

/* Checks the target before the library parses its query. If the target is rejected,
 * header_budget_check() also fails for the request. */
void header_budget_check_target(struct MHD_Connection *connection, const char *target);

/* Returns true if the request leaves room for a response with `fields`, which may be
 * NULL. Otherwise rejects the request, and the caller must close the connection. */
bool header_budget_check(struct MHD_Connection *connection, const char *target,
    const struct http_field *fields);
