/* Datagram listener for a UDP port or a Unix socket.
 *
 * libuv has no Unix datagram sockets, so both kinds are plain descriptors that
 * the loop polls. Reads are batched so that a flooding sender cannot starve the
 * loop. */
#include <errno.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "net/io/datagram.h"

enum {
	PACKET_MAX = 65536, /* Bytes. */
	LISTEN_BATCH = 64, /* Datagrams per loop iteration. */
	LISTEN_BUFFER = 4 << 20, /* Requested receive buffer, in bytes. */
	LISTEN_MODE = 0666, /* The directory's permissions control access. */
};

struct datagram_listener {
	datagram_fn *fn;
	void *owner;
	uv_poll_t poll;
	int fd;
	unsigned port;
	char *path; /* Unlinked on close; NULL for UDP. */
	char packet[PACKET_MAX];
};

static void
listener_readable(uv_poll_t *poll, int status, int events)
{
	struct datagram_listener *listener = poll->data;
	unsigned i;

	UNUSED(status);
	UNUSED(events);
	for (i = 0; i < LISTEN_BATCH; i++) {
		ssize_t n = recv(listener->fd, listener->packet,
		    sizeof(listener->packet), MSG_DONTWAIT);

		if (n < 0)
			return;
		listener->fn(listener->owner,
		    str_from(listener->packet, (size_t)n));
	}
}

static enum err
listener_bind(struct datagram_listener *listener, const struct net_address *address,
    struct diag *diag)
{
	const struct sockaddr *sockaddr = (const void *)&address->sockaddr;
	struct sockaddr_storage bound;
	socklen_t len = sizeof(bound);
	int size = LISTEN_BUFFER;
	enum err e;

	listener->fd = socket(sockaddr->sa_family,
	    SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	if (listener->fd < 0)
		return err_errno(diag, "socket");
	if (net_address_is_unix(address)) {
		const char *path = address->text;

		path += strncmp(path, "unix:", 5) == 0 ? 5 : 0;
		e = net_unix_clear(path, SOCK_DGRAM, diag);
		if (e != OK)
			return e;
		listener->path = mem_strdup(path);
	}
	if (bind(listener->fd, sockaddr, address->len) != 0)
		return err_errno(diag, address->text);
	if (listener->path != NULL)
		IGNORE_RESULT(chmod(listener->path, LISTEN_MODE));
	/* The kernel clamps the size to its limit. */
	IGNORE_RESULT(setsockopt(listener->fd, SOL_SOCKET, SO_RCVBUF, &size,
	    sizeof(size)));
	if (getsockname(listener->fd, (struct sockaddr *)&bound, &len) == 0 &&
	    bound.ss_family != AF_UNIX)
		listener->port = ntohs(bound.ss_family == AF_INET ?
		    ((struct sockaddr_in *)&bound)->sin_port :
		    ((struct sockaddr_in6 *)&bound)->sin6_port);
	return OK;
}

static void
listener_closed(uv_handle_t *handle)
{
	struct datagram_listener *listener = handle->data;

	close(listener->fd);
	if (listener->path != NULL)
		IGNORE_RESULT(unlink(listener->path));
	mem_free(listener->path);
	mem_free(listener);
}

enum err
datagram_parse_address(const char *text, bool insecure, struct net_address *address,
    struct diag *diag)
{
	enum err e = net_address_parse(text, address, diag);

	if (e == OK && !insecure && !net_address_is_local(address))
		return err_set(diag, ERR_DENIED, "cannot listen on %s: not a "
		    "loopback address; use --insecure to allow it", text);
	return e;
}

enum err
datagram_open(uv_loop_t *loop, const char *text, bool insecure, datagram_fn *fn,
    void *owner, struct datagram_listener **ret, struct diag *diag)
{
	struct datagram_listener *listener;
	struct net_address address;
	enum err e = datagram_parse_address(text, insecure, &address, diag);

	if (e != OK)
		return e;
	listener = mem_zalloc(sizeof(*listener));
	listener->fn = fn;
	listener->owner = owner;
	e = listener_bind(listener, &address, diag);
	if (e != OK) {
		if (listener->fd >= 0)
			close(listener->fd);
		mem_free(listener->path);
		mem_free(listener);
		return e;
	}
	MUST(uv_poll_init(loop, &listener->poll, listener->fd) == 0);
	listener->poll.data = listener;
	MUST(uv_poll_start(&listener->poll, UV_READABLE, listener_readable) ==
	    0);
	*ret = listener;
	return OK;
}

void
datagram_close(struct datagram_listener *listener)
{
	if (listener != NULL)
		uv_close((uv_handle_t *)&listener->poll, listener_closed);
}

unsigned
datagram_port(const struct datagram_listener *listener)
{
	return listener->port;
}

void
datagram_set_owner(struct datagram_listener *listener, void *owner)
{
	listener->owner = owner;
}
