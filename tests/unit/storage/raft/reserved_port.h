/* Picks loopback ports for tests that must know an address before they listen on it. */
#pragma once

#include <arpa/inet.h>
#include <sys/socket.h>

#include "base/base.h"

/* Returns a port that stays bound until the process exits, so that the kernel assigns it
 * to no other socket. A listener with SO_REUSEADDR, as in libuv, can still use it. */
static inline unsigned
reserve_port(void)
{
	struct sockaddr_in in = { .sin_family = AF_INET, .sin_addr = { htonl(INADDR_LOOPBACK) } };
	socklen_t len = sizeof(in);
	int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0), on = 1;

	MUST(setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on)) == 0);
	MUST(bind(fd, (struct sockaddr *)&in, sizeof(in)) == 0);
	MUST(getsockname(fd, (struct sockaddr *)&in, &len) == 0);
	return ntohs(in.sin_port);
}
