/* Operations on an nng stream. */
#include "net/sp/stream.h"

#include <arpa/inet.h>

#include "base/base.h"
#include "net/io/address.h"

void
sp_stream_retry_read(nng_stream *stream)
{
	nng_aio *empty_read;

	MUST(nng_aio_alloc(&empty_read, NULL, NULL) == 0);
	nng_stream_recv(stream, empty_read);
	nng_aio_stop(empty_read);
	nng_aio_free(empty_read);
}

bool
sp_stream_peer_host(nng_stream *stream, char out[INET6_ADDRSTRLEN])
{
	nng_sockaddr peer;

	if (nng_stream_get_addr(stream, NNG_OPT_REMADDR, &peer) != 0)
		return false;
	if (peer.s_family == NNG_AF_INET6)
		net_ipv6_format(peer.s_in6.sa_addr, out);
	else
		inet_ntop(AF_INET, &peer.s_in.sa_addr, out, INET6_ADDRSTRLEN);
	return true;
}
