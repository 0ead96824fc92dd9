/* Socket addresses: parsing, formatting and binding of HOST:PORT and Unix socket paths. */
#pragma once

#include <netinet/in.h>
#include <stdint.h>
#include <sys/socket.h>

#include "base/base.h"

enum {
	NET_ADDRESS_TEXT_MAX = 128, /* buffer size, including the NUL */
	NET_BACKLOG = 128,
};

struct net_address {
	struct sockaddr_storage sockaddr;
	socklen_t len;
	bool is_name; /* a DNS name, for which `sockaddr` is unset */
	char text[NET_ADDRESS_TEXT_MAX]; /* original text */
};

/* Parses "127.0.0.1:7000", "[::1]:7000", "localhost:7000", "unix:/path" or
 * "/path". localhost is 127.0.0.1 if the host has it, and otherwise ::1. ":7000" means all
 * addresses of both IP versions. Other host names are not resolved. Returns ERR_INVAL. */
[[nodiscard]] enum err net_address_parse(const char *text, struct net_address *ret_address,
    struct diag *diag);

/* Parses an address to connect to. It works like net_address_parse(), but needs a host, which
 * may be a DNS name, such as "ctl1.example:7000", which net_connect() resolves. */
[[nodiscard]] enum err net_address_parse_remote(const char *text, struct net_address *ret_address,
    struct diag *diag);

/* Returns true if `host` has only the characters of a DNS name or IPv4 address. */
bool net_is_host_name(const char *host);

/* Returns true for a Unix socket address. */
bool net_address_is_unix(const struct net_address *address);
/* Returns the path of a Unix socket address, or NULL for any other. */
const char *net_address_path(const struct net_address *address);
/* Removes a stale Unix socket at `path`. Returns ERR_EXISTS if a process
 * listens on it or the file is not a socket. */
[[nodiscard]] enum err net_unix_clear(const char *path, int type, struct diag *diag);
/* Opens a nonblocking socket of `type`, bound to `address`. A stream socket also listens. A Unix
 * socket gets `mode` unless that is 0, and the caller must unlink it. Fails like
 * net_unix_clear(), or with ERR_IO. */
[[nodiscard]] enum err net_socket_open(const struct net_address *address, int type, unsigned mode,
    int *ret_fd, struct diag *diag);
/* Returns the local port of a socket, or 0 if it has none. */
unsigned net_socket_port(int fd);
/* Returns true for a loopback or Unix socket address. */
bool net_address_is_local(const struct net_address *address);
/* Returns true if both have one IP address, ignoring ports. Always false for
 * Unix sockets. */
bool net_address_is_same_host(const struct sockaddr_storage *a, const struct sockaddr_storage *b);
/* Formats an IPv6 address. An IPv4 client of a dual-stack socket gets its IPv4 form. */
void net_ipv6_format(const uint8_t bytes[16], char out[INET6_ADDRSTRLEN]);
/* Formats an address as "127.0.0.1:7000" or a path. */
void net_address_format(const struct sockaddr *sockaddr, char out[NET_ADDRESS_TEXT_MAX]);
