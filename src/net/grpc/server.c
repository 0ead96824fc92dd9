/* Socket layer of the gRPC server: accepts connections, runs TLS and enforces
 * connection limits.
 *
 * Idle connections have no timeout, because proxies keep them open for days. A
 * client that completed the HTTP/2 preface and reads its output is evicted only
 * when the server is full and it has no authorized call. A namespace has calls on at most its
 * share of the connections. */
#include <errno.h>
#include <netinet/tcp.h>
#include <sys/queue.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/limit_events.h"
#include "base/resource_limits.h"
#include "net/grpc/session.h"
#include "net/io/conn_limit.h"
#include "net/io/fd_budget.h"
#include "net/net.h"

enum {
	POLL_MS = 1000,
	READ_BYTES = 64 << 10, /* per connection and loop iteration */
	OUT_MAX = 256 << 10, /* unsent bytes; the session adds at most a quarter */
};

struct conn {
	struct grpc_server *server;
	struct sockaddr_storage from;
	int fd;
	uv_poll_t poll;
	int events; /* events being polled */
	struct pki_session *tls; /* NULL for plaintext */
	struct grpc_session *session;
	struct buf plain, out; /* output before and after encryption */
	size_t out_at; /* bytes of `out` already sent */
	size_t partial; /* this connection's part of server->partial */
	int64_t since_ns, last_read_ns; /* times of the accept and the last read */
	int64_t wrote_ns; /* time of the last write progress */
	bool answered; /* the server has responded to the ClientHello */
	bool closing;
	LIST_ENTRY(conn) link;
};

struct grpc_server {
	struct grpc_config config;
	struct http_listener listener;
	uv_loop_t *loop;
	int fd;
	uv_poll_t poll;
	uv_timer_t timer;
	unsigned handles; /* open libuv handles, including the connections' */
	unsigned conns_max, host_conns_max, n_conns;
	LIST_HEAD(, conn) conns; /* newest first */
	struct client_quota calls;
	struct namespace_share connections;
	struct ratelimited_warning limit_warning;
	size_t partial; /* bytes in incomplete messages */
	struct handshake_budget handshake_budget;
	bool handshakes_deferred; /* throttled handshakes are waiting for the timer */
	char bytes[READ_BYTES];
};

/* -- Teardown -------------------------------------------------------------- */

static void
server_release(struct grpc_server *server)
{
	if (--server->handles != 0)
		return;
	close(server->fd);
	http_listener_close(&server->listener);
	mem_free(server);
}

static void
server_closed(uv_handle_t *handle)
{
	server_release(handle->data);
}

static void
conn_closed(uv_handle_t *handle)
{
	struct conn *conn = handle->data;
	struct grpc_server *server = conn->server;

	grpc_session_free(conn->session);
	pki_session_free(conn->tls);
	close(conn->fd);
	buf_fini(&conn->plain);
	buf_fini(&conn->out);
	mem_free(conn);
	server_release(server);
}

/* Closes a connection. Its memory stays valid until the next loop iteration. */
static void
conn_close(struct conn *conn)
{
	if (conn->closing)
		return;
	conn->closing = true;
	conn->server->partial -= conn->partial;
	conn->server->n_conns--;
	LIST_REMOVE(conn, link);
	uv_close((uv_handle_t *)&conn->poll, conn_closed);
}

/* -- Writing --------------------------------------------------------------- */

/* Refills the output buffer if it is empty. Returns true if there is output. */
static bool
conn_fill(struct conn *conn)
{
	if (conn->out_at < conn->out.len)
		return true;
	buf_clear(&conn->out);
	conn->out_at = 0;
	if (conn->tls == NULL) {
		grpc_session_write(conn->session, &conn->out);
	} else if (pki_session_is_open(conn->tls)) {
		buf_clear(&conn->plain);
		grpc_session_write(conn->session, &conn->plain);
		if (conn->plain.len != 0)
			pki_session_write(conn->tls, conn->plain.data, conn->plain.len, &conn->out);
	}
	conn->wrote_ns = clock_mono_ns();
	return conn->out.len != 0;
}

static void conn_ready(uv_poll_t *poll, int status, int events);

/* Sets the polled events, avoiding a system call if they are unchanged. */
static void
conn_wait(struct conn *conn, int events)
{
	if (conn->events == events)
		return;
	conn->events = events;
	MUST(uv_poll_start(&conn->poll, events, conn_ready) == 0);
}

/* Writes until the socket would block. */
static void
conn_write(struct conn *conn)
{
	int events = UV_READABLE;

	while (!conn->closing && conn_fill(conn)) {
		ssize_t n = send(conn->fd, conn->out.data + conn->out_at,
		    conn->out.len - conn->out_at, MSG_NOSIGNAL);

		if (n < 0 && errno == EAGAIN) {
			events |= UV_WRITABLE;
			break;
		}
		if (n < 0 && errno != EINTR)
			conn_close(conn);
		if (n > 0) {
			conn->out_at += (size_t)n;
			conn->wrote_ns = clock_mono_ns();
		}
	}
	if (conn->closing)
		return;
	if (events == UV_READABLE && grpc_session_is_finished(conn->session))
		conn_close(conn);
	else
		conn_wait(conn, events);
}

/* Schedules a write. Writing immediately could free the call that is currently
 * sending. */
static void
conn_wake(void *data)
{
	struct conn *conn = data;

	if (!conn->closing)
		conn_wait(conn, UV_READABLE | UV_WRITABLE);
}

/* -- Reading --------------------------------------------------------------- */

/* Accounts for incomplete messages. Above the server's limit, closes the
 * connection that buffers the most. */
static void
conn_count(struct conn *conn)
{
	struct grpc_server *server = conn->server;
	size_t partial = grpc_session_partial(conn->session);
	struct conn *largest = conn, *c;

	server->partial += partial - conn->partial;
	conn->partial = partial;
	if (server->partial <= LIMIT_PARTIAL_BYTES)
		return;
	LIST_FOREACH (c, &server->conns, link)
		if (c->partial > largest->partial)
			largest = c;
	limit_reached(LIMIT_ID_PARTIAL_BYTES);
	conn_close(largest);
}

/* Passes received bytes to TLS and the session. Returns false if the connection
 * must close. */
static bool
conn_process(struct conn *conn, const char *bytes, size_t len)
{
	struct buf plain = { 0 };
	struct diag diag = { 0 };
	bool ok;

	if (conn->tls == NULL)
		return grpc_session_read(conn->session, bytes, len);
	ok = pki_session_read(conn->tls, bytes, len, &plain, &conn->out, &diag) == OK;
	if (plain.len != 0)
		ok = grpc_session_read(conn->session, plain.data, plain.len) && ok;
	buf_fini(&plain);
	/* TLS generates output without flow control, so it needs its own limit. */
	return ok && conn->out.len - conn->out_at <= OUT_MAX;
}

static void server_poll(uv_timer_t *timer);

static void
conn_read(struct conn *conn)
{
	struct grpc_server *server = conn->server;
	bool in_handshake = conn->tls != NULL && !pki_session_is_open(conn->tls);
	int64_t now_ns = clock_mono_ns();
	ssize_t n;
	bool ok;

	if (in_handshake &&
	    !handshake_budget_allows(&server->handshake_budget, uv_now(server->loop))) {
		/* server_poll() resumes all throttled connections. */
		conn_wait(conn, 0);
		if (!server->handshakes_deferred)
			MUST(uv_timer_start(&server->timer, server_poll, HANDSHAKE_WINDOW_MS,
				 POLL_MS) == 0);
		server->handshakes_deferred = true;
		return;
	}
	n = read(conn->fd, server->bytes, sizeof(server->bytes));
	if (n < 0 && (errno == EAGAIN || errno == EINTR))
		return;
	if (n <= 0) {
		conn_close(conn);
		return;
	}
	conn->last_read_ns = now_ns;
	ok = conn_process(conn, server->bytes, (size_t)n);
	if (in_handshake) {
		server->handshake_budget.spent_ns += clock_mono_ns() - now_ns;
		conn->answered |= conn->out.len != 0;
	}
	conn_write(conn); /* Also flushes a final alert or GOAWAY. */
	if (!ok)
		conn_close(conn);
	else if (!conn->closing)
		conn_count(conn);
}

static void
conn_ready(uv_poll_t *poll, int status, int events)
{
	struct conn *conn = poll->data;

	if (status != 0)
		conn_close(conn);
	else if ((events & UV_READABLE) != 0)
		conn_read(conn);
	else
		conn_write(conn);
}

/* -- Accepting ------------------------------------------------------------- */

/* conn_poll() closes the connection if its certificate becomes invalid. */
static void
conn_get_peer(void *data, struct http_principal *ret)
{
	const struct conn *conn = data;
	const struct pki_peer *peer = conn->tls == NULL ? NULL : pki_session_peer(conn->tls);

	http_listener_get_peer(&conn->server->listener, conn->fd, ret);
	ret->certified = peer != NULL;
	if (peer != NULL)
		ret->identity = *pki_peer_identity(peer);
}

/* Returns true if a new connection fits, evicting one without calls if necessary. */
static bool
reserve_slot(struct grpc_server *server, const struct sockaddr_storage *from)
{
	struct eviction eviction = { 0 };
	unsigned n_from_host = 0;
	struct conn *victim, *c;
	bool host_full;

	LIST_FOREACH (c, &server->conns, link) {
		bool same_host = net_address_is_same_host(&c->from, from);

		n_from_host += same_host;
		if (!grpc_session_is_in_use(c->session))
			eviction_add(&eviction,
			    (struct idle_conn){ .conn = c,
				.established = grpc_session_is_established(c->session),
				.rank = c->last_read_ns,
				.answered = c->answered },
			    same_host);
	}
	host_full = server->host_conns_max != 0 && n_from_host >= server->host_conns_max;
	if (!host_full && server->n_conns < server->conns_max)
		return true;
	victim = eviction_choose(&eviction, host_full,
	    server->host_conns_max == 0 ? 0 : server->conns_max);
	if (victim != NULL)
		conn_close(victim);
	else
		log_warn_ratelimited(&server->limit_warning,
		    "gRPC connection limit reached: connections=%u max=%u host_connections=%u",
		    server->n_conns, server->conns_max, n_from_host);
	return victim != NULL;
}

static void
conn_new(struct grpc_server *server, int fd, const struct sockaddr_storage *from)
{
	struct conn *conn = mem_zalloc(sizeof(*conn));
	const struct grpc_session_owner owner = { .config = &server->config,
		.listener = &server->listener,
		.calls = &server->calls,
		.wake = conn_wake,
		.get_peer = conn_get_peer,
		.data = conn,
		.connections = &server->connections };
	const int on = 1;

	if (from->ss_family != AF_UNIX)
		(void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
	conn->server = server;
	conn->fd = fd;
	conn->from = *from;
	conn->since_ns = conn->last_read_ns = conn->wrote_ns = clock_mono_ns();
	conn->session = grpc_session_new(&owner);
	if (server->listener.secure) {
		conn->tls = pki_session_new(server->listener.config.pki, false);
		pki_session_allow_12(conn->tls);
		pki_session_allow_anonymous(conn->tls, "h2");
	}
	LIST_INSERT_HEAD(&server->conns, conn, link);
	server->n_conns++;
	server->handles++;
	MUST(uv_poll_init(server->loop, &conn->poll, fd) == 0);
	conn->poll.data = conn;
	conn_write(conn);
}

/* Accepts one connection per loop iteration. */
static void
server_ready(uv_poll_t *poll, int status, int events)
{
	struct grpc_server *server = poll->data;
	struct sockaddr_storage from = { 0 };
	socklen_t len = sizeof(from);
	int fd = accept4(server->fd, (struct sockaddr *)&from, &len, SOCK_CLOEXEC | SOCK_NONBLOCK);

	UNUSED(status);
	UNUSED(events);
	if (fd < 0) {
		/* Descriptors may be exhausted. server_poll() resumes accepting. */
		if (errno != EAGAIN && errno != EINTR && errno != ECONNABORTED)
			(void)uv_poll_stop(poll);
		return;
	}
	if (reserve_slot(server, &from))
		conn_new(server, fd, &from);
	else
		close(fd);
}

/* -- Timeouts -------------------------------------------------------------- */

/* Checks deadlines and the certificate. Returns false if the connection must close. */
static bool
conn_poll(struct conn *conn, int64_t now_ns)
{
	const struct pki_peer *peer = conn->tls == NULL ? NULL : pki_session_peer(conn->tls);

	if (!grpc_session_is_established(conn->session) &&
	    now_ns - conn->since_ns > LIMIT_FIRST_REQUEST_MS * NS_PER_MS) {
		limit_reached(LIMIT_ID_FIRST_REQUEST_MS);
		return false;
	}
	if (conn->out_at < conn->out.len && now_ns - conn->wrote_ns > LIMIT_WRITE_MS * NS_PER_MS) {
		limit_reached(LIMIT_ID_WRITE_MS);
		return false;
	}
	if (peer != NULL && pki_session_check(conn->tls, NULL) != OK)
		return false;
	return grpc_session_poll(conn->session, now_ns);
}

static void
server_poll(uv_timer_t *timer)
{
	struct grpc_server *server = timer->data;
	int64_t now_ns = clock_mono_ns();
	struct conn *conn, *next;

	server->handshakes_deferred = false;
	http_listener_poll(&server->listener);
	MUST(uv_poll_start(&server->poll, UV_READABLE, server_ready) == 0);
	for (conn = LIST_FIRST(&server->conns); conn != NULL; conn = next) {
		bool keep = conn_poll(conn, now_ns);

		next = LIST_NEXT(conn, link);
		if (keep)
			conn_write(conn);
		else
			conn_close(conn);
	}
}

/* -- Server lifecycle ------------------------------------------------------ */

enum err
grpc_server_new(uv_loop_t *loop, const struct grpc_config *config, struct grpc_server **ret,
    struct diag *diag)
{
	struct grpc_server *server = mem_zalloc(sizeof(*server));
	enum err e = OK;

	for (size_t i = 0; e == OK && i < config->n_methods; i++)
		e = http_permission_check(config->methods[i].permission, config->methods[i].path,
		    diag);
	if (e == OK)
		e = http_listener_open(&server->listener, loop, &config->listener, &server->fd,
		    diag);
	if (e != OK) {
		http_listener_close(&server->listener);
		mem_free(server);
		return e;
	}
	server->config = *config;
	server->loop = loop;
	server->limit_warning.log = config->listener.on_overload;
	server->calls = (struct client_quota){ .resource = "gRPC calls",
		.max = GRPC_CALLS_ALL_MAX,
		.warning = server->limit_warning };
	server->conns_max = fd_budget_share(FD_GRPC_SERVER, GRPC_CONNECTIONS_MAX);
	server->connections = (struct namespace_share){ "gRPC connections", server->conns_max,
		config->shares };
	if (server->listener.remote)
		server->host_conns_max = MAX(server->conns_max * LIMIT_HOST_SHARE / 100, 1u);
	MUST(uv_poll_init(loop, &server->poll, server->fd) == 0 &&
	    uv_timer_init(loop, &server->timer) == 0);
	server->poll.data = server->timer.data = server;
	server->handles = 2;
	MUST(uv_poll_start(&server->poll, UV_READABLE, server_ready) == 0 &&
	    uv_timer_start(&server->timer, server_poll, POLL_MS, POLL_MS) == 0);
	*ret = server;
	return OK;
}

void
grpc_server_resume(struct grpc_server *server)
{
	struct conn *conn;

	if (server != NULL)
		LIST_FOREACH (conn, &server->conns, link)
			grpc_session_resume(conn->session);
}

void
grpc_server_free(struct grpc_server *server)
{
	if (server == NULL)
		return;
	while (!LIST_EMPTY(&server->conns)) {
		struct conn *conn = LIST_FIRST(&server->conns);

		grpc_session_stop(conn->session);
		conn_write(conn);
		conn_close(conn);
	}
	uv_close((uv_handle_t *)&server->timer, server_closed);
	uv_close((uv_handle_t *)&server->poll, server_closed);
}

unsigned
grpc_server_port(const struct grpc_server *server)
{
	return net_socket_port(server->fd);
}
