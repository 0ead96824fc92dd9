/* Pipelining client of the controller's admin protocol, for benchmarks.
 * Requests are queued and sent together, and responses are read as they arrive.
 * Functions that fail print the error to stderr and return false. */
#pragma once

#include <stdio.h>

#include "cli/client/connection.h"
#include "api/wire/wire.h"

enum { BENCH_HEADER = 4 }; /* bytes of the big-endian frame length */

struct bench_conn {
	struct admin_conn link; /* fd is -1 when closed */
	struct buf in, out;
};

/* Prints "bench: CONTEXT: REASON" to stderr and returns false. */
bool bench_fail(const char *context, const char *reason);

/* Connects to the admin socket at `address`, or to HOST:PORT over mutual TLS if
 * `pki` is set, and queues the hello message. */
[[nodiscard]] bool bench_conn_open(struct bench_conn *conn, const char *address, struct pki *pki);

/* Closes the connection and frees its buffers. */
void bench_conn_fini(struct bench_conn *conn);

/* Encodes a message and queues it for sending. */
[[nodiscard]] bool bench_conn_queue(struct bench_conn *conn, enum wire_type type,
    const struct wire_field fields[]);

/* Sends all queued messages. */
[[nodiscard]] bool bench_conn_flush(struct bench_conn *conn);

/* Appends the available bytes to `in`, blocking until there is at least one. */
[[nodiscard]] bool bench_conn_read(struct bench_conn *conn);
/* Returns true and the payload if a complete frame starts at offset `at` of `in`. */
bool bench_conn_frame(const struct bench_conn *conn, size_t at, struct str *ret);
/* Removes the first `len` bytes from `in`. */
void bench_conn_consume(struct bench_conn *conn, size_t len);

/* Decodes a response and returns true if its code is OK. *ret_id is the request
 * ID, or 0 for the welcome message. */
[[nodiscard]] bool bench_parse_response(struct arena *arena, struct str frame, uint64_t *ret_id);

/* Sorts the `n` latencies and prints their p50, p95 and p99 in milliseconds, as
 * `NAME VALUE` lines. */
void bench_print_percentiles(const char *prefix, int64_t *ns, size_t n);
