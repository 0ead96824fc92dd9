/* TCP and Unix socket listeners, which accept framed streams and enforce
 * connection limits. */
#include <string.h>
#include <sys/stat.h>

#include "net/io/internal.h"

void
net_listener_release(struct net_listener *listener)
{
	if (!listener->closed || listener->n_streams != 0)
		return;
	conn_limit_fini(&listener->limit);
	mem_free(listener);
}

static void
format_peer(struct net_stream *stream, const struct net_listener *listener)
{
	struct sockaddr_storage peer;
	int len = sizeof(peer);

	if (net_address_is_unix(&listener->address) ||
	    uv_tcp_getpeername(&stream->h.tcp, (struct sockaddr *)&peer, &len) != 0)
		memcpy(stream->peer, listener->address.text, sizeof(stream->peer));
	else
		net_address_format((struct sockaddr *)&peer, stream->peer);
}

/* Admits a new connection and evicts others as needed. The limit on
 * unauthenticated connections should exceed NET_BACKLOG, so that a connection
 * is read before later ones can evict it. */
static void
admit_connection(struct net_listener *listener, struct net_stream *stream)
{
	struct str host = str_from_c(stream->peer);
	const char *colon = strrchr(stream->peer, ':');
	struct conn_slot *victim;

	if (colon != NULL && !net_address_is_unix(&listener->address))
		host.len = (size_t)(colon - stream->peer);
	conn_limit_add(&listener->limit, &stream->slot, host);
	while (stream->state != CLOSING &&
	    (victim = conn_limit_pick_victim(&listener->limit, &stream->slot)) != NULL)
		net_stream_shut(CONTAINER_OF(victim, struct net_stream, slot), ERR_BUSY,
		    victim == &stream->slot ? "too many connections" :
					      "evicted to make room for a new connection");
}

static void
on_connection(uv_stream_t *handle, int status)
{
	struct net_listener *listener = handle->data;
	struct net_stream *stream;

	if (status != 0 || listener->closing)
		return; /* libuv retries the accept. */
	stream = net_stream_new(handle->loop, net_address_is_unix(&listener->address),
	    &listener->config.stream, listener->ops, listener->data);
	stream->listener = listener;
	stream->connect_at = uv_now(handle->loop);
	stream->quiet = true;
	listener->n_streams++;
	if (uv_accept(handle, &stream->h.stream) != 0) {
		net_stream_shut(stream, ERR_IO, "cannot accept the connection");
		return;
	}
	format_peer(stream, listener);
	admit_connection(listener, stream);
	if (stream->state != CLOSING)
		net_stream_connected(stream);
}

static enum err
bind_unix(struct net_listener *listener, struct diag *diag)
{
	const char *path = net_address_path(&listener->address);
	mode_t mode = listener->config.unix_mode;
	enum err e;
	int status;

	e = net_unix_clear(path, SOCK_STREAM, diag);
	if (e != OK)
		return e;
	status = uv_pipe_bind(&listener->h.pipe, path);
	if (status != 0)
		return err_set(diag, ERR_IO, "bind %s: %s", path, uv_strerror(status));
	/* No client can connect before listen(), so this is not racy. */
	if (chmod(path, mode == 0 ? 0600 : mode) != 0)
		return err_errno(diag, path);
	return OK;
}

static void
listener_closed(uv_handle_t *handle)
{
	struct net_listener *listener = handle->data;

	listener->closed = true;
	net_listener_release(listener);
}

enum err
net_listen_check(const struct net_address *address, const struct net_listener_config *config,
    struct diag *diag)
{
	if (!net_address_is_local(address) && config->stream.pki == NULL && !config->insecure)
		return err_set(diag, ERR_DENIED,
		    "%s is not a loopback address: listening on it requires certificates "
		    "(--pki-dir FOLDER)",
		    address->text);
	return OK;
}

enum err
net_listen(uv_loop_t *loop, const struct net_address *address,
    const struct net_listener_config *config, const struct net_stream_ops *ops, void *data,
    struct net_listener **ret_listener, struct diag *diag)
{
	struct net_listener *listener;
	enum err e = net_listen_check(address, config, diag);
	int status;

	if (e != OK)
		return e;
	listener = mem_zalloc(sizeof(*listener));
	listener->config = *config;
	listener->ops = ops;
	listener->data = data;
	listener->address = *address;
	listener->limit = (struct conn_limit){ .unauthenticated_max = config->unauthenticated_max,
		.all_max = config->streams_max,
		.host_max = config->host_max };
	if (net_address_is_unix(address)) {
		uv_pipe_init(loop, &listener->h.pipe, 0);
		listener->h.handle.data = listener;
		e = bind_unix(listener, diag);
	} else {
		uv_tcp_init(loop, &listener->h.tcp);
		listener->h.handle.data = listener;
		status = uv_tcp_bind(&listener->h.tcp, (const struct sockaddr *)&address->sockaddr,
		    0);
		if (status != 0)
			e = err_set(diag, ERR_IO, "bind %s: %s", address->text,
			    uv_strerror(status));
	}
	if (e == OK) {
		status = uv_listen(&listener->h.stream, NET_BACKLOG, on_connection);
		if (status != 0)
			e = err_set(diag, ERR_IO, "listen on %s: %s", address->text,
			    uv_strerror(status));
	}
	if (e != OK) {
		listener->closing = true;
		uv_close(&listener->h.handle, listener_closed);
		return e;
	}
	*ret_listener = listener;
	return OK;
}

unsigned
net_listener_port(const struct net_listener *listener)
{
	uv_os_fd_t fd;

	return uv_fileno(&listener->h.handle, &fd) == 0 ? net_socket_port(fd) : 0;
}

void
net_listener_close(struct net_listener *listener)
{
	if (listener == NULL || listener->closing)
		return;
	/* libuv unlinks a Unix socket when it closes it. */
	listener->closing = true;
	uv_close(&listener->h.handle, listener_closed);
}
