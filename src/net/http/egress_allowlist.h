/* The egress policy for every address that a tenant can choose, against server-side
 * request forgery (SSRF). It checks the IP address of each connection, because a host
 * name's owner can point it anywhere at any time. */
#pragma once

#include <stdbool.h>

#include "base/base.h"

enum { EGRESS_NETWORKS_MAX = 64 };

struct ip_network {
	unsigned char bytes[16]; /* IPv4 is stored as ::ffff:a.b.c.d */
	unsigned bits; /* prefix length */
};

/* The addresses that an empty allowlist permits. Link-local, multicast and cloud
 * metadata addresses are never among them. */
enum egress_fallback {
	EGRESS_REMOTE, /* public and private networks */
	EGRESS_WITH_HOST, /* also this host */
	EGRESS_PUBLIC, /* for a tenant */
};

struct egress_allowlist {
	struct ip_network networks[EGRESS_NETWORKS_MAX]; /* if any, only these are allowed */
	size_t n;
	enum egress_fallback fallback;
	const char *key; /* the configuration key that errors name; static, or NULL */
};

/* Adds a network such as "10.0.0.0/8", "192.0.2.7" or "fd00::/8". Returns
 * ERR_INVAL for bad syntax, or ERR_LIMIT if the list is full. */
MUST_CHECK enum err egress_allowlist_add(struct egress_allowlist *allowlist, const char *network,
    struct diag *diag);

/* Returns OK if connecting to `address`, an IP address as text, is allowed, ERR_DENIED if it is
 * not, and ERR_INVAL for other text. A wide network such as 0.0.0.0/0 does not allow this host or
 * the special networks inside it: only an entry within such a network does. Thread-safe. */
MUST_CHECK enum err egress_allowlist_check(const struct egress_allowlist *allowlist,
    const char *address, struct diag *diag);
