/* Limits the CPU time that the HTTP server spends on TLS handshakes. Event loop
 * thread only. A NULL throttle is valid and does nothing. */
#pragma once

#include <microhttpd.h>
#include <uv.h>

#include "base/base.h"

struct handshake_throttle;

/* Creates a throttle, or returns ERR_IO. `run` must run libmicrohttpd once and
 * then call handshake_throttle_sweep(). */
[[nodiscard]] enum err handshake_throttle_new(uv_loop_t *loop, void (*run)(void *server),
    void *server, struct handshake_throttle **ret, struct diag *diag);
/* Resumes all suspended connections, which libmicrohttpd requires before it
 * stops. Memory is freed in the next loop iteration. */
void handshake_throttle_free(struct handshake_throttle *throttle);

/* Registers a new connection. */
void handshake_throttle_add(struct handshake_throttle *throttle, struct MHD_Connection *connection);

/* Unregisters a closed connection. */
void handshake_throttle_remove(struct handshake_throttle *throttle,
    struct MHD_Connection *connection);
/* Releases a connection whose socket was shut down, without waiting for its
 * turn. Otherwise evicted connections would fill all slots. */
void handshake_throttle_drop(struct handshake_throttle *throttle,
    struct MHD_Connection *connection);
/* Suspends each connection whose handshake is incomplete. Call this after every run. */
void handshake_throttle_sweep(struct handshake_throttle *throttle);
