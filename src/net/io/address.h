/* Where to listen and where to connect: "host:port" or the path of a socket. */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <sys/socket.h>

#include "base/base.h"

enum {
	NET_ADDRESS_TEXT_MAX = 128, /* bytes of a written address, NUL included */
};

struct net_address {
	struct sockaddr_storage sockaddr;
	socklen_t len;
	char text[NET_ADDRESS_TEXT_MAX]; /* as it was given */
};

/* Reads "127.0.0.1:7000", "[::1]:7000", "localhost:7000" or "unix:/path"
 * (also "/path"). Host names other than localhost are not looked up.
 * ERR_INVAL names what is wrong. */
MUST_CHECK enum err net_address_parse(const char *text,
    struct net_address *ret_address, struct diag *diag);
bool net_address_is_unix(const struct net_address *address);
/* Makes room for a Unix socket at `path`: removes the file of one that nobody
 * listens on any more. ERR_EXISTS: somebody does, or it is no socket. */
MUST_CHECK enum err net_unix_clear(const char *path, int type,
    struct diag *diag);
/* Can only this machine reach it? */
bool net_address_is_local(const struct net_address *address);
/* Are both of one machine, whatever their ports? Not known of Unix sockets. */
bool net_address_is_same_host(const struct sockaddr_storage *a,
    const struct sockaddr_storage *b);
/* "127.0.0.1:7000" or the path, for messages. */
void net_address_format(const struct sockaddr *sockaddr,
    char out[NET_ADDRESS_TEXT_MAX]);
