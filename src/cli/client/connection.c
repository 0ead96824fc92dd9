/* Unix socket and mutual TLS connections to a controller, with connect
 * timeouts, TCP keepalive and failover between a host's addresses. */
#include "cli/client/connection.h"

#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#include "net/net.h"

extern char **environ;

enum {
	KEEPALIVE_S = 30,
	READ_SIZE = 64 << 10,
	SERVER_MAX = 256, /* bytes of HOST:PORT */
};

void
admin_conn_close(struct admin_conn *conn)
{
	pki_session_free(conn->session);
	if (conn->child != 0 && kill(conn->child, SIGKILL) == 0)
		(void)admin_conn_wait(conn);
	if (conn->fd >= 0)
		close(conn->fd);
	*conn = (struct admin_conn){ .fd = -1 };
}

/* -- Polling -------------------------------------------------------------- */

/* Polls `fd` for `events`. Returns ERR_TIMEOUT at `deadline` (0 means none). */
static enum err
wait_for(int fd, short events, int64_t deadline, struct diag *diag)
{
	struct pollfd pollfd = { .fd = fd, .events = events };

	for (;;) {
		int64_t left = deadline == 0 ? -1 :
					       MAX((deadline - clock_mono_ns()) / NS_PER_MS, 0);
		int ready = poll(&pollfd, 1, (int)MIN(left, (int64_t)INT32_MAX));

		if (ready > 0)
			return OK;
		if (ready == 0)
			return err_set(diag, ERR_TIMEOUT, "connection timed out");
		if (errno != EINTR)
			return err_errno(diag, "poll");
	}
}

/* -- Unix socket ---------------------------------------------------------- */

enum err
admin_conn_open_local(const char *path, struct admin_conn *ret, struct diag *diag)
{
	struct sockaddr_un address = { .sun_family = AF_UNIX };
	struct admin_conn conn = { .fd = -1 };
	enum err e;

	if (strlen(path) >= sizeof(address.sun_path))
		return err_set(diag, ERR_INVAL, "path too long");
	memcpy(address.sun_path, path, strlen(path) + 1);
	conn.fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
	if (conn.fd < 0 || connect(conn.fd, (struct sockaddr *)&address, sizeof(address)) != 0) {
		e = err_set(diag, errno == EACCES ? ERR_DENIED : ERR_CLOSED, "%s", strerror(errno));
		admin_conn_close(&conn);
		return e;
	}
	*ret = conn;
	return OK;
}

/* Uses MSG_NOSIGNAL, so that a closed connection is a reported error instead of
 * a fatal SIGPIPE. */
static enum err
send_all(int fd, const char *at, size_t len, struct diag *diag)
{
	while (len > 0) {
		ssize_t n = send(fd, at, len, MSG_NOSIGNAL);

		if (n < 0 && errno == EINTR)
			continue;
		if (n < 0)
			return err_set(diag, ERR_CLOSED,
			    "the controller closed the connection (%s)", strerror(errno));
		at += n;
		len -= (size_t)n;
	}
	return OK;
}

/* -- Child process -------------------------------------------------------- */

enum err
admin_conn_open_command(const char *const argv[], bool quiet, struct admin_conn *ret,
    struct diag *diag)
{
	posix_spawn_file_actions_t actions;
	int fds[2], error;
	pid_t child;

	if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, fds) != 0)
		return err_errno(diag, "socketpair");
	MUST(posix_spawn_file_actions_init(&actions) == 0);
	MUST(posix_spawn_file_actions_adddup2(&actions, fds[1], STDIN_FILENO) == 0);
	MUST(posix_spawn_file_actions_adddup2(&actions, fds[1], STDOUT_FILENO) == 0);
	if (quiet)
		MUST(posix_spawn_file_actions_addopen(&actions, STDERR_FILENO, "/dev/null",
			 O_WRONLY, 0) == 0);
	error = posix_spawnp(&child, argv[0], &actions, NULL, (char *const *)(uintptr_t)argv,
	    environ);
	MUST(posix_spawn_file_actions_destroy(&actions) == 0);
	close(fds[1]);
	if (error != 0) {
		close(fds[0]);
		return err_set(diag, ERR_CLOSED, "cannot run %s: %s", argv[0], strerror(error));
	}
	*ret = (struct admin_conn){ .fd = fds[0], .child = child };
	return OK;
}

bool
admin_conn_wait(struct admin_conn *conn)
{
	int status = -1;

	while (waitpid(conn->child, &status, 0) < 0 && errno == EINTR)
		;
	conn->child = 0;
	return status == 0;
}

/* -- TLS ------------------------------------------------------------------ */

/* Passes received bytes to the TLS session and sends any records that it produces. */
static enum err
tls_feed(struct admin_conn *conn, const void *bytes, size_t len, struct buf *in, struct diag *diag)
{
	struct buf out = { 0 };
	enum err e = pki_session_read(conn->session, bytes, len, in, &out, diag);
	enum err sent = send_all(conn->fd, out.data, out.len, e == OK ? diag : NULL);

	buf_fini(&out);
	return e == OK ? sent : e;
}

enum err
admin_conn_read(struct admin_conn *conn, int64_t deadline, struct buf *in, struct diag *diag)
{
	char bytes[READ_SIZE];
	enum err e = wait_for(conn->fd, POLLIN, deadline, diag);
	ssize_t n;

	if (e != OK)
		return e;
	n = read(conn->fd, bytes, sizeof(bytes));
	if (n < 0 && errno == EINTR)
		return OK;
	if (n <= 0)
		return err_set(diag, ERR_CLOSED, "%s closed the connection",
		    conn->child != 0 ? "kubectl" : "the controller");
	if (conn->session != NULL)
		return tls_feed(conn, bytes, (size_t)n, in, diag);
	buf_add(in, bytes, (size_t)n);
	return OK;
}

enum err
admin_conn_send(struct admin_conn *conn, const void *bytes, size_t len, struct diag *diag)
{
	struct buf out = { 0 };
	enum err e;

	if (conn->session == NULL)
		return send_all(conn->fd, bytes, len, diag);
	pki_session_write(conn->session, bytes, len, &out);
	e = send_all(conn->fd, out.data, out.len, diag);
	buf_fini(&out);
	return e;
}

/* Performs the mutual TLS handshake and checks that the peer is a cluster member. */
static enum err
tls_handshake(struct admin_conn *conn, int64_t deadline, struct diag *diag)
{
	const struct pki_identity *identity;
	char uri[PKI_URI_MAX];
	struct buf in = { 0 };
	enum err e = tls_feed(conn, "", 0, &in, diag);

	while (e == OK && pki_session_peer(conn->session) == NULL)
		e = admin_conn_read(conn, deadline, &in, diag);
	buf_fini(&in); /* a controller never sends data first */
	if (e != OK)
		return e;
	identity = pki_peer_identity(pki_session_peer(conn->session));
	if (identity->kind == PKI_MEMBER)
		return OK;
	pki_identity_write(identity, uri);
	return err_set(diag, ERR_DENIED,
	    "the peer is not a controller: its certificate identifies %s", uri);
}

/* -- Connecting ----------------------------------------------------------- */

/* Splits "host:port", "[::1]:port" or "host". */
static enum err
split_server(const char *server, char host[SERVER_MAX], const char **ret_port, struct diag *diag)
{
	bool bracket = server[0] == '[';
	const char *from = server + bracket;
	const char *end = bracket ? strchr(from, ']') : from + strcspn(from, ":");
	const char *rest = end == NULL ? "?" : end + bracket;

	if (end == NULL || end == from || end - from >= SERVER_MAX ||
	    (rest[0] != '\0' &&
		(rest[0] != ':' || rest[1] == '\0' ||
		    rest[1 + strspn(rest + 1, "0123456789")] != '\0')))
		return err_set(diag, ERR_INVAL, "invalid server address %s: expected HOST:PORT",
		    server);
	memcpy(host, from, (size_t)(end - from));
	host[end - from] = '\0';
	*ret_port = rest[0] == '\0' ? ADMIN_PORT_DEFAULT : rest + 1;
	return OK;
}

static enum err
tcp_connect(const struct sockaddr_storage *at, int64_t deadline, int *ret, struct diag *diag)
{
	int fd = socket(at->ss_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	socklen_t len = sizeof(int);
	int error = 0, one = 1, idle = KEEPALIVE_S;
	enum err e = OK;

	if (fd < 0)
		return err_errno(diag, "socket");
	if (connect(fd, (const struct sockaddr *)at, sizeof(*at)) != 0)
		error = errno;
	if (error == EINPROGRESS) {
		e = wait_for(fd, POLLOUT, deadline, diag);
		if (e == OK && getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &len) != 0)
			error = errno;
	}
	if (e == OK && error != 0)
		e = err_set(diag, ERR_CLOSED, "%s", strerror(error));
	if (e == OK && fcntl(fd, F_SETFL, 0) != 0)
		e = err_errno(diag, "fcntl");
	if (e != OK) {
		close(fd);
		return e;
	}
	/* Keepalive lets a streaming command detect that the remote host is gone. */
	(void)setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &one, sizeof(one));
	(void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &idle, sizeof(idle));
	(void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &one, sizeof(one));
	*ret = fd;
	return OK;
}

/* Connects to one address and performs the TLS handshake. */
static enum err
connect_tls(const struct sockaddr_storage *at, struct pki *pki, int64_t deadline,
    struct admin_conn *ret, struct diag *diag)
{
	struct admin_conn conn = { .fd = -1 };
	enum err e = tcp_connect(at, deadline, &conn.fd, diag);

	if (e != OK)
		return e;
	conn.session = pki_session_new(pki, true);
	e = tls_handshake(&conn, deadline, diag);
	if (e == OK)
		*ret = conn;
	else
		admin_conn_close(&conn);
	return e;
}

/* The remaining time is divided equally among the host's addresses, so that one
 * that drops packets cannot block the next. An authentication failure ends the
 * attempts. */
enum err
admin_conn_open_remote(const char *server, struct pki *pki, int64_t deadline,
    struct admin_conn *ret, struct diag *diag)
{
	struct net_addresses addresses;
	struct diag cause = { 0 };
	char host[SERVER_MAX];
	const char *port;
	enum err e = split_server(server, host, &port, diag);

	if (e != OK)
		return e;
	if (net_resolve(host, port, deadline, &addresses, &cause) != OK)
		return err_set(diag, ERR_CLOSED, "%s", cause.text);
	e = ERR_CLOSED;
	for (size_t i = 0; e != OK && e != ERR_DENIED && i < addresses.n; i++) {
		int64_t now = clock_mono_ns(), n_left = (int64_t)(addresses.n - i);

		e = connect_tls(&addresses.items[i], pki, now + MAX(deadline - now, 0) / n_left,
		    ret, diag);
	}
	return e;
}
