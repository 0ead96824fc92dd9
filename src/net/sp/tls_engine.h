/* OpenSSL as nng's TLS engine. Private to net/sp.
 *
 * Every connection uses nng's wss:// transport, and so passes through this engine.
 * Without credentials the engine does not encrypt, which is ws:// on the wire. The
 * same checks and limits therefore apply with and without TLS. */
#pragma once

#include <nng/nng.h>
#include <nng/supplemental/tls/tls.h>

#include "net/sp/endpoint.h"

/* Returns a configuration for NNG_OPT_TLS_CONFIG that adds its connections to
 * `endpoint`. Free it with nng_tls_config_free(). The first call registers the
 * engine for the whole process, and must precede all dialers and listeners. */
nng_tls_config *tls_engine_config_new(struct sp_endpoint *endpoint);

/* Associates a new pipe with its connection, which may then carry messages. Call
 * this from NNG_PIPE_EV_ADD_PRE. */
void tls_engine_attach_pipe(nng_pipe pipe);
