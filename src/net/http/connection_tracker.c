/* Enforces read and write deadlines per HTTP connection. A deadline covers a
 * whole request or response, so a slow client (Slowloris) cannot extend it.
 * When slots run low, the longest-idle connection is evicted before new ones
 * are refused. */
#include "net/http/connection_tracker.h"

#include <microhttpd.h>
#include <netinet/in.h>
#include <poll.h>
#include <sys/socket.h>

#include "base/resource_limits.h"
#include "net/http/http.h"
#include "net/http/handshake_throttle.h"
#include "net/http/server_tls.h"
#include "net/io/conn_limit.h"
#include "net/net.h"

enum { READ_MS = 1000 }; /* a response unread for this long counts as idle */

struct http_conn {
	const struct http_conn_set *set;
	struct MHD_Connection *connection;
	int fd; /* owned by libmicrohttpd */
	struct sockaddr_storage from;
	enum http_conn_state state;
	bool had_request; /* has sent a request before */
	uint64_t round; /* last round in which its turn was used */
	int64_t since_ns;
	struct tls *tls; /* credentials at accept time */
	struct pki_peer *peer; /* NULL until a certificate has been accepted */
	struct http_conn *next, **link;
};

static struct http_conn *
get_conn(struct MHD_Connection *connection)
{
	return MHD_get_connection_info(connection, MHD_CONNECTION_INFO_SOCKET_CONTEXT)
	    ->socket_context;
}

void
http_conn_set_state(struct MHD_Connection *connection, enum http_conn_state state)
{
	struct http_conn *conn = get_conn(connection);

	conn->state = state;
	conn->had_request = true;
	conn->since_ns = clock_mono_ns();
}

static bool
conn_is_expired(const struct http_conn *conn, int64_t now_ns)
{
	int64_t ms = conn->state == HTTP_CONN_WRITING ? LIMIT_WRITE_MS :
	    conn->had_request			      ? HTTP_IDLE_S * 1000 :
							LIMIT_FIRST_REQUEST_MS;

	return conn->state != HTTP_CONN_HANDLING && now_ns - conn->since_ns > ms * NS_PER_MS;
}

/* Shuts down the socket, so that libmicrohttpd sees EOF and closes it. */
static void
conn_shutdown(struct http_conn *conn)
{
	(void)shutdown(conn->fd, SHUT_RDWR);
	handshake_throttle_drop(conn->set->throttle, conn->connection);
	conn->since_ns = INT64_MAX; /* marks the connection as dropped */
}

/* Returns true if the connection is waiting for a request or not reading its
 * response. */
static bool
conn_is_idle(const struct http_conn *conn, int64_t now_ns)
{
	return conn->since_ns != INT64_MAX &&
	    (conn->state == HTTP_CONN_READING ||
		(conn->state == HTTP_CONN_WRITING &&
		    now_ns - conn->since_ns > READ_MS * NS_PER_MS));
}

/* Returns true if the connection has no request yet, but has cost a step of a TLS handshake. */
static bool
conn_is_answered(const struct http_conn *conn)
{
	return conn->tls != NULL && !conn->had_request &&
	    tls_has_answered(MHD_get_connection_info(conn->connection,
		MHD_CONNECTION_INFO_GNUTLS_SESSION)
		    ->tls_session);
}

static bool
is_near_limit(unsigned n, unsigned max)
{
	return max != 0 && n > max / 4 * 3;
}

/* Evicts an idle connection if the server or the new client's host is near its limit. A
 * connection is established once it has sent a request, and ranks by the order of accepts. */
static void
evict_if_needed(const struct http_conn_set *set)
{
	const struct http_conn *newest = set->newest;
	struct eviction eviction = { 0 };
	int64_t now_ns = clock_mono_ns(), rank = 0;
	unsigned n_from_host = 1;
	struct http_conn *victim;
	bool host_full;

	for (struct http_conn *v = newest->next; v != NULL; v = v->next) {
		bool same_host = set->host_max != 0 &&
		    net_address_is_same_host(&v->from, &newest->from);

		n_from_host += same_host;
		if (conn_is_idle(v, now_ns))
			eviction_add(&eviction,
			    (struct idle_conn){ v, v->had_request, rank--, conn_is_answered(v) },
			    same_host);
	}
	host_full = is_near_limit(n_from_host, set->host_max);
	if (!host_full && !is_near_limit(set->n, set->max))
		return;
	victim = eviction_choose(&eviction, host_full, set->host_max == 0 ? 0 : set->max);
	if (victim != NULL)
		conn_shutdown(victim);
}

enum err
http_conn_get_identity(struct MHD_Connection *connection, const struct pki *pki,
    struct pki_identity *ret, struct diag *diag)
{
	struct http_conn *conn = get_conn(connection);
	enum err e = conn->peer != NULL ?
	    pki_peer_check(pki, conn->peer, diag) :
	    tls_peer(MHD_get_connection_info(connection, MHD_CONNECTION_INFO_GNUTLS_SESSION)
			 ->tls_session,
		pki, &conn->peer, diag);

	if (e == OK)
		*ret = *pki_peer_identity(conn->peer);
	return e;
}

void
http_conns_expire(const struct http_conn_set *set, const struct pki *pki)
{
	int64_t now_ns = clock_mono_ns();

	for (struct http_conn *v = set->newest; v != NULL; v = v->next)
		if (v->since_ns != INT64_MAX &&
		    (conn_is_expired(v, now_ns) ||
			(v->peer != NULL && pki_peer_check(pki, v->peer, NULL) != OK)))
			conn_shutdown(v);
}

static void
get_peer_address(struct MHD_Connection *connection, struct sockaddr_storage *ret)
{
	const struct sockaddr *from =
	    MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CLIENT_ADDRESS)->client_addr;

	if (from->sa_family == AF_INET)
		memcpy(ret, from, sizeof(struct sockaddr_in));
	else if (from->sa_family == AF_INET6)
		memcpy(ret, from, sizeof(struct sockaddr_in6));
}

void *
http_conn_on_accept(struct http_conn_set *set, struct MHD_Connection *connection, struct tls *tls)
{
	struct http_conn *conn = mem_zalloc(sizeof(*conn));

	conn->set = set;
	conn->connection = connection;
	conn->fd =
	    MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CONNECTION_FD)->connect_fd;
	conn->since_ns = clock_mono_ns();
	/* Otherwise new connections could keep a round open forever. */
	conn->round = set->round;
	get_peer_address(connection, &conn->from);
	if (tls != NULL) {
		conn->tls = tls_ref(tls);
		tls_begin(conn->tls,
		    MHD_get_connection_info(connection, MHD_CONNECTION_INFO_GNUTLS_SESSION)
			->tls_session);
	}
	conn->next = set->newest;
	conn->link = &set->newest;
	if (conn->next != NULL)
		conn->next->link = &conn->next;
	set->newest = conn;
	set->n++;
	evict_if_needed(set);
	if (set->n == set->max)
		log_warn_ratelimited(&set->limit_warning,
		    "HTTP connection limit reached, new clients must wait: max=%u", set->max);
	return conn;
}

void
http_conn_on_close(struct http_conn_set *set, void *context)
{
	struct http_conn *conn = context;

	*conn->link = conn->next;
	if (conn->next != NULL)
		conn->next->link = conn->link;
	set->n--;
	pki_peer_free(conn->peer);
	tls_unref(conn->tls);
	mem_free(conn);
}

bool
http_conn_try_schedule(struct http_conn_set *set, struct MHD_Connection *connection, bool in_time)
{
	struct http_conn *conn = get_conn(connection);

	if (conn->round == set->round)
		return false;
	if (in_time)
		conn->round = set->round;
	else
		set->overtime = true;
	return in_time;
}

void
http_conns_start_run(struct http_conn_set *set)
{
	if (!set->overtime)
		set->round++;
	set->overtime = false;
}

bool
http_conn_peer_closed(struct MHD_Connection *connection)
{
	struct pollfd fd = { .fd = get_conn(connection)->fd, .events = POLLRDHUP };

	return poll(&fd, 1, 0) > 0;
}

void
http_conn_drop(struct MHD_Connection *connection)
{
	conn_shutdown(get_conn(connection));
}

bool
http_conns_are_busy(const struct http_conn_set *set)
{
	return set->n > set->max / 2;
}
