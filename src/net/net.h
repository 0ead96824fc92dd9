/* Public header of the networking subsystem. Its folders, from the bottom up:
 *
 *   pki/   X.509 certificates, SPIFFE identities, TLS sessions, enrollment
 *   io/    framed streams, listeners, timers and the worker pool
 *   sp/    nng sockets between agents and controllers, and nng's TLS engine
 *   http/  HTTP server and client, authentication, per-client quotas
 *   grpc/  gRPC server
 *
 * This header includes io/ and sp/. Include the other headers directly.
 * Invariants:
 *
 * 1. Everything runs on one libuv loop and must be called from its thread,
 *    except net_mailbox_post() and wakeup_signal(). Blocking work goes to the
 *    worker pool. nng's threads stay inside sp/.
 * 2. Peers are untrusted. Connections, buffers, waiting time and handshake CPU
 *    time are bounded by the LIMIT_* constants of base.
 * 3. Listening on a non-loopback address requires certificates or an explicit
 *    `insecure` option.
 * 4. Objects with libuv handles are freed asynchronously, so run the loop once
 *    more after closing them. */
#pragma once

#include <uv.h>

#include "net/io/address.h"
#include "net/sp/client.h"
#include "net/sp/server.h"
#include "net/io/framed_stream.h"
#include "net/io/resolver.h"
#include "net/io/worker_pool.h"
