/* The front door of net: the event loop, framed streams, work on threads.
 *
 * The loop is libuv's own `uv_loop_t`: wrapping it would add words, not
 * safety. `bus.h` puts nng's sockets on it. Everything here belongs to the
 * loop's thread, except net_mailbox_post(), which any thread may call. */
#pragma once

#include <uv.h>

#include "net/io/address.h"
#include "net/sp/client.h"
#include "net/sp/secure_session.h"
#include "net/io/stream.h"
#include "net/io/worker_pool.h"
