/* Interposes getaddrinfo(), so that nng accepts every IP address.
 *
 * nng passes even literal addresses to getaddrinfo() with AI_ADDRCONFIG: to listen, to dial, and to
 * match a Host header. That flag ignores loopback, so 127.0.0.1 fails on a host whose network has
 * only IPv6, and ::1 and :: fail on one that has only IPv4. nng has no option for the flag, and
 * takes no socket address in place of a URL. */
#include "net/sp/lookup.h"

#include <arpa/inet.h>
#include <dlfcn.h>
#include <netdb.h>
#include <nng/nng.h>

#include "base/base.h"

enum { LOOKUP_ERRORS_MAX = 255 }; /* glibc's EAI_ codes are -1 to -105. */

static bool
is_ip_address(const char *host)
{
	struct in6_addr bytes;

	return host != NULL &&
	    (inet_pton(AF_INET, host, &bytes) == 1 || inet_pton(AF_INET6, host, &bytes) == 1);
}

/* Lookups of names keep the flag, which selects the addresses that this host can reach. */
__attribute__((visibility("default"))) int
getaddrinfo(const char *host, const char *service, const struct addrinfo *hints,
    struct addrinfo **ret)
{
	int (*next)(const char *, const char *, const struct addrinfo *, struct addrinfo **);
	void *symbol = dlsym(RTLD_NEXT, "getaddrinfo");
	struct addrinfo corrected;

	MUST(symbol != NULL);
	memcpy(&next, &symbol, sizeof(next));
	if (hints == NULL || !is_ip_address(host))
		return next(host, service, hints, ret);
	corrected = *hints;
	corrected.ai_flags &= ~AI_ADDRCONFIG;
	return next(host, service, &corrected, ret);
}

const char *
sp_lookup_error_text(int error)
{
	/* nng adds the negative code to NNG_ESYSERR, which clears that bit. */
	if (error < NNG_ESYSERR && error >= NNG_ESYSERR - LOOKUP_ERRORS_MAX)
		return gai_strerror(error - NNG_ESYSERR);
	return NULL;
}
