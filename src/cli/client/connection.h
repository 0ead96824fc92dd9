/* The bytes between `regent` and a controller: in the clear over its admin socket,
 * which tells who asks, or over mutual TLS from another machine. Blocking, with a
 * time to be done by. */
#pragma once

#include "base/base.h"
#include "net/pki/pki.h"

#define LINK_PORT_DEFAULT "7415" /* where controllers hear operators */

struct link {
	int fd; /* -1 = none */
	struct pki_session *session; /* NULL = in the clear */
};

/* Connects to the socket at `path`: ERR_DENIED, ERR_CLOSED (nobody listens). */
MUST_CHECK enum err link_local(const char *path, struct link *ret,
    struct diag *diag);
/* Connects to HOST:PORT, or HOST, as whom `pki` says, and makes sure that a member
 * of the same cluster is there: ERR_DENIED, ERR_TIMEOUT, ERR_CLOSED. `deadline` is
 * monotonic. The link borrows `pki`. */
MUST_CHECK enum err link_remote(const char *server, struct pki *pki,
    int64_t deadline, struct link *ret, struct diag *diag);
void link_close(struct link *link); /* fine with fd -1 */

/* Sends all bytes: ERR_CLOSED. */
MUST_CHECK enum err link_send(struct link *link, const void *bytes, size_t len,
    struct diag *diag);
/* Appends what came, maybe nothing yet: ERR_CLOSED, ERR_DENIED, or ERR_TIMEOUT at
 * the deadline (0 = none). */
MUST_CHECK enum err link_read(struct link *link, int64_t deadline,
    struct buf *in, struct diag *diag);
