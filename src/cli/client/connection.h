/* Blocking transport from the CLI to a controller: the Unix admin socket, where
 * peer credentials identify the user, TCP with mutual TLS, or a child process that
 * relays to an admin socket. Deadlines are monotonic nanoseconds. */
#pragma once

#include <sys/types.h>

#include "base/base.h"
#include "net/pki/pki.h"

#define ADMIN_PORT_DEFAULT "7415" /* default port of admin-address */

struct admin_conn {
	int fd; /* -1 if closed */
	struct pki_session *session; /* NULL without TLS */
	pid_t child; /* the process at the other end, or 0 */
};

/* Connects to the Unix socket at `path`. Returns ERR_DENIED without permission,
 * ERR_INVAL if the path is too long and ERR_CLOSED for other failures. */
[[nodiscard]] enum err admin_conn_open_local(const char *path, struct admin_conn *ret,
    struct diag *diag);
/* Connects to HOST:PORT or HOST with the credentials in `pki`, which it
 * borrows, and verifies that the peer is a member of the same cluster. Returns
 * ERR_INVAL, ERR_DENIED, ERR_TIMEOUT or ERR_CLOSED. */
[[nodiscard]] enum err admin_conn_open_remote(const char *server, struct pki *pki, int64_t deadline,
    struct admin_conn *ret, struct diag *diag);
/* Starts a program from PATH, and connects to its standard input and output. With
 * `quiet`, its standard error is discarded. Closing the connection ends the program.
 * Returns ERR_CLOSED if it cannot be started. */
[[nodiscard]] enum err admin_conn_open_command(const char *const argv[], bool quiet,
    struct admin_conn *ret, struct diag *diag);
/* Waits for that program to exit. Returns true if it succeeded. */
bool admin_conn_wait(struct admin_conn *conn);
void admin_conn_close(struct admin_conn *conn); /* accepts a closed connection */

/* Sends all bytes. Returns ERR_CLOSED if the connection fails. */
[[nodiscard]] enum err admin_conn_send(struct admin_conn *conn, const void *bytes, size_t len,
    struct diag *diag);
/* Waits for data and appends it to `in`. It may append nothing, for example
 * during the TLS handshake. Returns ERR_CLOSED, ERR_DENIED, or ERR_TIMEOUT at
 * `deadline` (0 means none). */
[[nodiscard]] enum err admin_conn_read(struct admin_conn *conn, int64_t deadline, struct buf *in,
    struct diag *diag);
