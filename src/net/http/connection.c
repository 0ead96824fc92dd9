/* Each connection is a visitor, who has so long for a whole question, and so long to
 * read the answer, however it drips. Where places become few the visitor who is silent
 * longest goes, before others are turned away. */
#include "net/http/connection.h"

#include <microhttpd.h>
#include <netinet/in.h>
#include <poll.h>
#include <sys/socket.h>

#include "base/limit.h"
#include "net/http/http.h"
#include "net/http/handshake_throttle.h"
#include "net/http/tls.h"
#include "net/net.h"

enum { READ_MS = 1000 }; /* a reader of answers takes some of it in that time */

struct visitor {
	const struct visitors *among;
	struct MHD_Connection *connection;
	int fd; /* libmicrohttpd's */
	struct sockaddr_storage from;
	enum visit visit;
	bool spoke; /* it asked before */
	uint64_t round; /* the last in which it has no more turn */
	int64_t since_ns;
	struct tls *tls; /* as it was when he came */
	struct visitor *next, **link;
};

static struct visitor *
visitor_of(struct MHD_Connection *connection)
{
	return MHD_get_connection_info(connection,
	    MHD_CONNECTION_INFO_SOCKET_CONTEXT)
	    ->socket_context;
}

void
visitor_is(struct MHD_Connection *connection, enum visit visit)
{
	struct visitor *visitor = visitor_of(connection);

	visitor->visit = visit;
	visitor->spoke = true;
	visitor->since_ns = clock_mono_ns();
}

static bool
visitor_is_late(const struct visitor *visitor, int64_t now_ns)
{
	int64_t ms = visitor->visit == VISIT_WRITING ? LIMIT_WRITE_MS :
	    visitor->spoke			     ? HTTP_IDLE_S * 1000 :
						       LIMIT_FIRST_WORD_MS;

	return visitor->visit != VISIT_ANSWERING &&
	    now_ns - visitor->since_ns > ms * NS_PER_MS;
}

/* libmicrohttpd finds its end, and closes. */
static void
visitor_end(struct visitor *visitor)
{
	IGNORE_RESULT(shutdown(visitor->fd, SHUT_RDWR));
	lobby_dismiss(visitor->among->lobby, visitor->connection);
	visitor->since_ns = INT64_MAX; /* once is enough */
}

/* Does it keep its place for nothing: without a question, or an answer that it
 * does not read? */
static bool
visitor_is_idle(const struct visitor *visitor, int64_t now_ns)
{
	return visitor->since_ns != INT64_MAX &&
	    (visitor->visit == VISIT_READING ||
		(visitor->visit == VISIT_WRITING &&
		    now_ns - visitor->since_ns > READ_MS * NS_PER_MS));
}

static bool
is_crowded(unsigned n, unsigned places)
{
	return places != 0 && n > places / 4 * 3;
}

/* Where places become few, of all or of the newcomer's machine, one of those goes. Who
 * never asked anything goes before who did, and then the oldest. */
static void
visitors_make_room(const struct visitors *visitors)
{
	const struct visitor *newest = visitors->newest;
	struct visitor *oldest = NULL, *near = NULL, *v;
	int64_t now_ns = clock_mono_ns();
	unsigned n_near = 1;

	for (v = newest->next; v != NULL; v = v->next) {
		bool is_near = net_address_is_same_host(&v->from, &newest->from);

		n_near += is_near;
		if (!visitor_is_idle(v, now_ns))
			continue;
		if (oldest == NULL || !v->spoke || oldest->spoke)
			oldest = v;
		if (is_near && (near == NULL || !v->spoke || near->spoke))
			near = v;
	}
	if (is_crowded(n_near, visitors->host_places))
		oldest = near;
	else if (!is_crowded(visitors->n, visitors->places))
		return;
	if (oldest != NULL)
		visitor_end(oldest);
}

void
visitors_poll(const struct visitors *visitors)
{
	int64_t now_ns = clock_mono_ns();

	for (struct visitor *v = visitors->newest; v != NULL; v = v->next)
		if (v->since_ns != INT64_MAX && visitor_is_late(v, now_ns))
			visitor_end(v);
}

static void
name_from(struct MHD_Connection *connection, struct sockaddr_storage *ret)
{
	const struct sockaddr *from = MHD_get_connection_info(connection,
	    MHD_CONNECTION_INFO_CLIENT_ADDRESS)->client_addr;

	if (from->sa_family == AF_INET)
		memcpy(ret, from, sizeof(struct sockaddr_in));
	else if (from->sa_family == AF_INET6)
		memcpy(ret, from, sizeof(struct sockaddr_in6));
}

void *
visitor_comes(struct visitors *visitors, struct MHD_Connection *connection,
    struct tls *tls)
{
	struct visitor *visitor = mem_zalloc(sizeof(*visitor));

	visitor->among = visitors;
	visitor->connection = connection;
	visitor->fd = MHD_get_connection_info(connection,
	    MHD_CONNECTION_INFO_CONNECTION_FD)
			  ->connect_fd;
	visitor->since_ns = clock_mono_ns();
	visitor->round = visitors->round; /* or newcomers would never let it end */
	name_from(connection, &visitor->from);
	if (tls != NULL) {
		visitor->tls = tls_ref(tls);
		tls_begin(visitor->tls,
		    MHD_get_connection_info(connection,
			MHD_CONNECTION_INFO_GNUTLS_SESSION)
			->tls_session);
	}
	visitor->next = visitors->newest;
	visitor->link = &visitors->newest;
	if (visitor->next != NULL)
		visitor->next->link = &visitor->next;
	visitors->newest = visitor;
	visitors->n++;
	visitors_make_room(visitors);
	if (visitors->n == visitors->places)
		log_warn_ratelimited(&visitors->crowd,
		    "all %u connections for HTTP are "
		    "taken: others wait",
		    visitors->places);
	return visitor;
}

void
visitor_goes(struct visitors *visitors, void *context)
{
	struct visitor *visitor = context;

	*visitor->link = visitor->next;
	if (visitor->next != NULL)
		visitor->next->link = visitor->link;
	visitors->n--;
	tls_unref(visitor->tls);
	mem_free(visitor);
}

bool
visitor_takes_turn(struct visitors *visitors, struct MHD_Connection *connection,
    bool in_time)
{
	struct visitor *visitor = visitor_of(connection);

	if (visitor->round == visitors->round)
		return false;
	if (in_time)
		visitor->round = visitors->round;
	else
		visitors->overtime = true;
	return in_time;
}

void
visitors_go_on(struct visitors *visitors)
{
	if (!visitors->overtime)
		visitors->round++;
	visitors->overtime = false;
}

bool
visitor_left(struct MHD_Connection *connection)
{
	struct pollfd fd = { .fd = visitor_of(connection)->fd,
		.events = POLLRDHUP };

	return poll(&fd, 1, 0) > 0;
}

void
visitor_drop(struct MHD_Connection *connection)
{
	visitor_end(visitor_of(connection));
}

bool
visitors_crowd(const struct visitors *visitors)
{
	return visitors->n > visitors->places / 2;
}
