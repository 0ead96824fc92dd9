/* A conversation with a controller as operators have it, for programs that
 * measure: requests are queued, sent together, and answers taken as they come.
 * Complaints go to standard error. */
#pragma once

#include <stdio.h>

#include "cli/client/connection.h"
#include "api/wire/wire.h"

enum { BENCH_HEADER = 4 }; /* length of a frame, big-endian */

struct bench_conn {
	struct link link; /* fd -1 = closed */
	struct buf in, out;
};

bool bench_complain(const char *what, const char *why); /* false */

/* Connects to the admin socket at `where`, or with a `pki` to HOST:PORT over mutual
 * TLS, and queues the hello. */
MUST_CHECK bool bench_conn_open(struct bench_conn *conn, const char *where,
    struct pki *pki);
void bench_conn_fini(struct bench_conn *conn);
MUST_CHECK bool bench_conn_add(struct bench_conn *conn, enum wire_type type,
    const struct wire_field fields[]);
MUST_CHECK bool bench_conn_flush(struct bench_conn *conn);

/* Reads what there is, waiting for the first byte. */
MUST_CHECK bool bench_conn_read(struct bench_conn *conn);
/* The frame that begins at `at` of what was read, if all of it is there. */
bool bench_conn_frame(const struct bench_conn *conn, size_t at,
    struct str *ret);
/* Forgets the first `len` bytes of what was read. */
void bench_conn_drop(struct bench_conn *conn, size_t len);

/* Is the frame an answer that is OK? Its id is 0 for the welcome. */
MUST_CHECK bool bench_answer(struct arena *arena, struct str frame,
    uint64_t *ret_id);

/* Prints `NAME VALUE` in milliseconds for each percentile; sorts. */
void bench_percentiles(const char *prefix, int64_t *ns, size_t n);
