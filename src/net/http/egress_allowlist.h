/* The egress policy for every address that a tenant can choose, against server-side
 * request forgery (SSRF). It checks the IP address of each connection, because a host
 * name's owner can point it anywhere at any time. Behind a proxy that address is unknown, so a
 * tenant reaches only the hosts that the operator has listed. */
#pragma once

#include "base/base.h"

enum { EGRESS_ENTRIES_MAX = 64 };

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
	/* If there are any networks or hosts, only they are allowed. */
	struct ip_network networks[EGRESS_ENTRIES_MAX];
	const char *hosts[EGRESS_ENTRIES_MAX];
	size_t n, n_hosts;
	enum egress_fallback fallback;
	const char *key; /* the configuration key that errors name; static, or NULL */
};

/* Adds a network such as "10.0.0.0/8", "192.0.2.7" or "fd00::/8", or a host such as
 * "git.example" or "*.git.example", which it borrows. Returns
 * ERR_INVAL for bad syntax, or ERR_LIMIT if the list is full. */
[[nodiscard]] enum err egress_allowlist_add(struct egress_allowlist *allowlist, const char *entry,
    struct diag *diag);

/* Returns OK if connecting to `address`, an IP address as text, is allowed, ERR_DENIED if it is
 * not, and ERR_INVAL for other text. A wide network such as 0.0.0.0/0 does not allow this host or
 * the special networks inside it: only an entry within such a network does. Thread-safe. */
[[nodiscard]] enum err egress_allowlist_check(const struct egress_allowlist *allowlist,
    const char *address, struct diag *diag);

/* Checks an address to which the name `host` has resolved. A listed host may also have the
 * addresses that an empty allowlist permits. Thread-safe. */
[[nodiscard]] enum err egress_allowlist_check_resolved(const struct egress_allowlist *allowlist,
    const char *host, const char *address, struct diag *diag);

/* Returns OK if a proxy may be asked for `host`, a name or an IP address, and ERR_DENIED if not.
 * Thread-safe. */
[[nodiscard]] enum err egress_allowlist_check_proxied(const struct egress_allowlist *allowlist,
    const char *host, struct diag *diag);

/* Returns true if `text` is an IPv4 or IPv6 address. */
bool ip_is_address(const char *text);

/* Returns true if both texts are valid, and the network contains the address. */
bool ip_is_in_network(const char *address, const char *network);
