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
		ssize_t n = recv(listener->fd, listener->packet, sizeof(listener->packet),
		    MSG_DONTWAIT);

		if (n < 0)
			return;
		listener->fn(listener->owner, str_from(listener->packet, (size_t)n));
	}
}

static void
listener_closed(uv_handle_t *handle)
{
	struct datagram_listener *listener = handle->data;

	close(listener->fd);
	if (listener->path != NULL)
		(void)unlink(listener->path);
	mem_free(listener->path);
	mem_free(listener);
}

enum err
datagram_parse_address(const char *text, bool insecure, struct net_address *address,
    struct diag *diag)
{
	enum err e = net_address_parse(text, address, diag);

	if (e == OK && !insecure && !net_address_is_local(address))
		return err_set(diag, ERR_DENIED,
		    "cannot listen on %s: not a loopback address; use --insecure to allow it",
		    text);
	return e;
}

enum err
datagram_open(uv_loop_t *loop, const char *text, bool insecure, datagram_fn *fn, void *owner,
    struct datagram_listener **ret, struct diag *diag)
{
	struct datagram_listener *listener;
	struct net_address address;
	enum err e = datagram_parse_address(text, insecure, &address, diag);
	int fd = -1, size = LISTEN_BUFFER;

	if (e == OK)
		e = net_socket_open(&address, SOCK_DGRAM, 0, &fd, diag);
	if (e != OK)
		return e;
	listener = mem_zalloc(sizeof(*listener));
	listener->fn = fn;
	listener->owner = owner;
	listener->fd = fd;
	if (net_address_is_unix(&address)) {
		listener->path = mem_strdup(net_address_path(&address));
		(void)chmod(listener->path, LISTEN_MODE);
	}
	/* The kernel clamps the size to its limit. */
	(void)setsockopt(fd, SOL_SOCKET, SO_RCVBUF, &size, sizeof(size));
	MUST(uv_poll_init(loop, &listener->poll, listener->fd) == 0);
	listener->poll.data = listener;
	MUST(uv_poll_start(&listener->poll, UV_READABLE, listener_readable) == 0);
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
	return net_socket_port(listener->fd);
}

void
datagram_set_owner(struct datagram_listener *listener, void *owner)
{
	listener->owner = owner;
}
