/* What a request may reach: networks, by the address that it really goes to. Names
 * prove nothing: whoever owns one lets it point where he likes, and changes that
 * between two questions. */
#pragma once

#include <stdbool.h>
#include <sys/socket.h>

#include "base/base.h"

enum { REACH_NETWORKS_MAX = 64 };

struct reach_network {
	unsigned char bytes[16]; /* IPv4 as ::ffff:a.b.c.d */
	unsigned bits; /* of them that count */
};

/* Zeroed it allows all but what no server of documents has: this machine itself,
 * link-local addresses, and those where clouds tell a machine its secrets. */
struct reach {
	struct reach_network networks[REACH_NETWORKS_MAX]; /* only these */
	size_t n;
};

/* Adds "10.0.0.0/8", "192.0.2.7" or "fd00::/8". ERR_INVAL, ERR_LIMIT. */
MUST_CHECK enum err reach_add(struct reach *reach, const char *network,
    struct diag *diag);
bool reach_allows(const struct reach *reach, const struct sockaddr *to);
