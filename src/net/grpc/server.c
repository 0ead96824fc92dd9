/* The sockets of a gRPC server: who connects, TLS, and how much of it all there may be.
 *
 * Connections stay for as long as clients like, idle ones too: a proxy keeps its own for
 * days. So nobody has to go who speaks HTTP/2 and reads what he is told, until places
 * become few; then who has no call under way makes room. */
#include <arpa/inet.h>
#include <errno.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/limit.h"
#include "net/grpc/session.h"
#include "net/net.h"

enum {
	POLL_MS = 1000,
	PLACES_PERCENT = 20, /* of the files that the process may open */
	READ_BYTES = 64 << 10, /* from one connection in a turn of the loop */
	OUT_MAX = 256 << 10, /* bytes that wait; a quarter of it is of ours */
	CHECK_MS = 60000, /* certificates are checked so often */
};

struct conn {
	struct grpc_server *server;
	struct sockaddr_storage from;
	int fd;
	uv_poll_t poll;
	int events; /* that it waits for */
	struct pki_session *tls; /* NULL = in the clear */
	struct grpc_session *session;
	struct buf plain, out; /* to be sent: before TLS, and behind it */
	size_t out_at; /* bytes of it that have gone */
	size_t partial; /* as it is counted in the server */
	int64_t since_ns, heard_ns; /* when it came, and last said anything */
	int64_t wrote_ns; /* when the socket last took something */
	int64_t checked_ns; /* when its certificate was */
	bool closing;
	struct conn *next, **link;
};

struct grpc_server {
	struct grpc_config config;
	struct http_door door;
	uv_loop_t *loop;
	int fd;
	uv_poll_t poll;
	uv_timer_t timer;
	unsigned handles; /* open uv handles: its own, and each connection's */
	unsigned places, host_places, n_conns;
	struct conn *conns; /* the newest first */
	struct client_quota calls;
	struct ratelimited_warning crowd;
	size_t partial; /* bytes of messages that are not whole */
	struct net_greeting greeting;
	bool greets_later; /* some strangers wait for the timer */
	char bytes[READ_BYTES];
};

/* -- the end of things ---------------------------------------------------- */

static void
server_release(struct grpc_server *server)
{
	if (--server->handles != 0)
		return;
	close(server->fd);
	http_door_close(&server->door);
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

/* It is freed when the loop is next: until then whoever holds it may go on. */
static void
conn_close(struct conn *conn)
{
	if (conn->closing)
		return;
	conn->closing = true;
	conn->server->partial -= conn->partial;
	conn->server->n_conns--;
	*conn->link = conn->next;
	if (conn->next != NULL)
		conn->next->link = conn->link;
	uv_close((uv_handle_t *)&conn->poll, conn_closed);
}

/* -- writing -------------------------------------------------------------- */

/* Is there anything to send? */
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
			pki_session_write(conn->tls, conn->plain.data,
			    conn->plain.len, &conn->out);
	}
	conn->wrote_ns = clock_mono_ns();
	return conn->out.len != 0;
}

static void conn_ready(uv_poll_t *poll, int status, int events);

/* The kernel is told only what it does not know: that is a call each time. */
static void
conn_wait(struct conn *conn, int events)
{
	if (conn->events == events)
		return;
	conn->events = events;
	MUST(uv_poll_start(&conn->poll, events, conn_ready) == 0);
}

/* Sends all that the socket takes, and waits where it takes no more. */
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
	if (events == UV_READABLE && grpc_session_is_over(conn->session))
		conn_close(conn);
	else
		conn_wait(conn, events);
}

/* Not at once: calls can end as bytes leave, also that of whoever sends just now. */
static void
conn_wake(void *data)
{
	struct conn *conn = data;

	if (!conn->closing)
		conn_wait(conn, UV_READABLE | UV_WRITABLE);
}

/* -- reading -------------------------------------------------------------- */

/* What a connection has of messages that are not whole. Where that is too much of all of
 * them together, who has most of it goes. */
static void
conn_count(struct conn *conn)
{
	struct grpc_server *server = conn->server;
	size_t partial = grpc_session_partial(conn->session);
	struct conn *most = conn;

	server->partial += partial - conn->partial;
	conn->partial = partial;
	if (server->partial <= LIMIT_PARTIAL_BYTES)
		return;
	for (struct conn *c = server->conns; c != NULL; c = c->next)
		if (c->partial > most->partial)
			most = c;
	conn_close(most);
}

/* Hands on what came; false where the connection is to end. */
static bool
conn_take(struct conn *conn, const char *bytes, size_t len)
{
	struct buf plain = { 0 };
	struct diag diag = { 0 };
	bool good;

	if (conn->tls == NULL)
		return grpc_session_read(conn->session, bytes, len);
	good = pki_session_read(conn->tls, bytes, len, &plain, &conn->out,
	    &diag) == OK;
	if (plain.len != 0)
		good = grpc_session_read(conn->session, plain.data, plain.len) &&
		    good;
	buf_fini(&plain);
	/* TLS answers by itself, and asks nobody whether that is read. */
	return good && conn->out.len - conn->out_at <= OUT_MAX;
}

static void server_poll(uv_timer_t *timer);

static void
conn_read(struct conn *conn)
{
	struct grpc_server *server = conn->server;
	bool greets = conn->tls != NULL && !pki_session_is_open(conn->tls);
	int64_t now_ns = clock_mono_ns();
	ssize_t n;
	bool good;

	if (greets &&
	    !net_greeting_may(&server->greeting, uv_now(server->loop))) {
		/* server_poll() goes on with all of them. */
		conn_wait(conn, 0);
		if (!server->greets_later)
			MUST(uv_timer_start(&server->timer, server_poll,
			    NET_GREETING_MS, POLL_MS) == 0);
		server->greets_later = true;
		return;
	}
	n = read(conn->fd, server->bytes, sizeof(server->bytes));
	if (n < 0 && (errno == EAGAIN || errno == EINTR))
		return;
	if (n <= 0) {
		conn_close(conn);
		return;
	}
	conn->heard_ns = now_ns;
	good = conn_take(conn, server->bytes, (size_t)n);
	if (greets)
		server->greeting.spent_ns += clock_mono_ns() - now_ns;
	conn_write(conn); /* a last word, too */
	if (!good)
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

/* -- who comes ------------------------------------------------------------ */

/* A certificate that does not hold any more ends the connection (conn_poll). */
static void
conn_who(void *data, struct str authorization, struct http_who *ret)
{
	const struct conn *conn = data;
	const struct pki_peer *peer = conn->tls == NULL ? NULL :
	    pki_session_peer(conn->tls);

	http_door_who(&conn->server->door, conn->fd, authorization, ret);
	ret->certified = peer != NULL;
	if (peer != NULL)
		ret->identity = *pki_peer_identity(peer);
}

/* Would this one rather go than the other? Who never spoke HTTP/2 goes first, and then
 * who was silent longest. */
static bool
is_idler(const struct conn *conn, const struct conn *other)
{
	bool begun = grpc_session_has_begun(conn->session);

	if (begun != grpc_session_has_begun(other->session))
		return !begun;
	return conn->heard_ns < other->heard_ns;
}

/* Has the newcomer a place? Who has no call may make room: of the same machine, where
 * that has its share. */
static bool
find_place(struct grpc_server *server, const struct sockaddr_storage *from)
{
	struct conn *idle = NULL, *near = NULL;
	unsigned same = 0;
	bool has_share;

	for (struct conn *c = server->conns; c != NULL; c = c->next) {
		bool is_near = net_address_is_same_host(&c->from, from);

		same += is_near;
		if (grpc_session_n_calls(c->session) != 0)
			continue;
		if (idle == NULL || is_idler(c, idle))
			idle = c;
		if (is_near && (near == NULL || is_idler(c, near)))
			near = c;
	}
	has_share = server->host_places != 0 && same >= server->host_places;
	if (!has_share && server->n_conns < server->places)
		return true;
	if (has_share)
		idle = near;
	if (idle != NULL)
		conn_close(idle);
	else
		log_warn_ratelimited(&server->crowd,
		    "%u of %u connections for gRPC are taken, "
		    "%u of them by one machine that wants another one",
		    server->n_conns, server->places, same);
	return idle != NULL;
}

static void
conn_new(struct grpc_server *server, int fd, const struct sockaddr_storage *from)
{
	struct conn *conn = mem_zalloc(sizeof(*conn));
	const struct grpc_session_owner owner = { .config = &server->config,
		.door = &server->door, .calls = &server->calls,
		.wake = conn_wake, .who = conn_who, .data = conn };
	const int on = 1;

	if (from->ss_family != AF_UNIX)
		IGNORE_RESULT(setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on,
		    sizeof(on)));
	conn->server = server;
	conn->fd = fd;
	conn->from = *from;
	conn->since_ns = conn->heard_ns = conn->wrote_ns = conn->checked_ns =
	    clock_mono_ns();
	conn->session = grpc_session_new(&owner);
	if (server->door.secure) {
		conn->tls = pki_session_new(server->door.config.pki, false);
		pki_session_allow_12(conn->tls);
		pki_session_welcome(conn->tls, "h2");
	}
	conn->next = server->conns;
	conn->link = &server->conns;
	if (conn->next != NULL)
		conn->next->link = &conn->next;
	server->conns = conn;
	server->n_conns++;
	server->handles++;
	MUST(uv_poll_init(server->loop, &conn->poll, fd) == 0);
	conn->poll.data = conn;
	conn_write(conn);
}

/* One at a time: the loop comes back as long as there are more. */
static void
server_ready(uv_poll_t *poll, int status, int events)
{
	struct grpc_server *server = poll->data;
	struct sockaddr_storage from = { 0 };
	socklen_t len = sizeof(from);
	int fd = accept4(server->fd, (struct sockaddr *)&from, &len,
	    SOCK_CLOEXEC | SOCK_NONBLOCK);

	UNUSED(status);
	UNUSED(events);
	if (fd < 0) {
		/* There may be no file left: server_poll() tries again. */
		if (errno != EAGAIN && errno != EINTR && errno != ECONNABORTED)
			IGNORE_RESULT(uv_poll_stop(poll));
		return;
	}
	if (find_place(server, &from))
		conn_new(server, fd, &from);
	else
		close(fd);
}

/* -- time ----------------------------------------------------------------- */

/* May it stay? */
static bool
conn_poll(struct conn *conn, int64_t now_ns)
{
	const struct pki_peer *peer = conn->tls == NULL ? NULL :
	    pki_session_peer(conn->tls);

	if (!grpc_session_has_begun(conn->session) &&
	    now_ns - conn->since_ns > LIMIT_FIRST_WORD_MS * NS_PER_MS)
		return false;
	if (conn->out_at < conn->out.len &&
	    now_ns - conn->wrote_ns > LIMIT_WRITE_MS * NS_PER_MS)
		return false;
	if (peer != NULL && now_ns - conn->checked_ns > CHECK_MS * NS_PER_MS) {
		conn->checked_ns = now_ns;
		if (pki_peer_check(conn->server->door.config.pki, peer, NULL) !=
		    OK)
			return false;
	}
	return grpc_session_poll(conn->session, now_ns);
}

static void
server_poll(uv_timer_t *timer)
{
	struct grpc_server *server = timer->data;
	int64_t now_ns = clock_mono_ns();
	struct conn *conn, *next;

	server->greets_later = false;
	http_door_poll(&server->door);
	MUST(uv_poll_start(&server->poll, UV_READABLE, server_ready) == 0);
	for (conn = server->conns; conn != NULL; conn = next) {
		bool stays = conn_poll(conn, now_ns);

		next = conn->next;
		if (stays)
			conn_write(conn);
		else
			conn_close(conn);
	}
}

/* -- the server ----------------------------------------------------------- */

enum err
grpc_server_new(uv_loop_t *loop, const struct grpc_config *config,
    struct grpc_server **ret, struct diag *diag)
{
	struct grpc_server *server = mem_zalloc(sizeof(*server));
	enum err e = http_door_open(&server->door, &config->door, &server->fd,
	    diag);

	if (e != OK) {
		http_door_close(&server->door);
		mem_free(server);
		return e;
	}
	server->config = *config;
	server->loop = loop;
	server->crowd.log = config->door.crowded;
	server->calls = (struct client_quota){ .resource = "calls by gRPC",
		.max = GRPC_CALLS_ALL_MAX, .warning = server->crowd };
	server->places = net_places(GRPC_CONNECTIONS_MAX, PLACES_PERCENT);
	if (server->door.remote)
		server->host_places = MAX(server->places *
		    LIMIT_HOST_SHARE / 100, 1u);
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
grpc_server_free(struct grpc_server *server)
{
	if (server == NULL)
		return;
	while (server->conns != NULL) {
		struct conn *conn = server->conns;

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
	struct sockaddr_storage address;
	socklen_t len = sizeof(address);

	if (getsockname(server->fd, (struct sockaddr *)&address, &len) != 0)
		return 0;
	if (address.ss_family == AF_INET6)
		return ntohs(((struct sockaddr_in6 *)&address)->sin6_port);
	if (address.ss_family == AF_INET)
		return ntohs(((struct sockaddr_in *)&address)->sin_port);
	return 0;
}
