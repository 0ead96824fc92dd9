/* Operations on the nng stream of a connection. Private to net/sp. */
#pragma once

#include <netinet/in.h>
#include <nng/nng.h>

/* Makes nng retry its pending read, which it does whenever another read is queued. */
void sp_stream_retry_read(nng_stream *stream);

/* Writes the peer's IP address. Returns false if the TCP connection has ended. */
bool sp_stream_peer_host(nng_stream *stream, char out[INET6_ADDRSTRLEN]);
