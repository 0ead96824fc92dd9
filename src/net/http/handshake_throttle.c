/* Whoever reaches the port can begin handshakes, which cost him less than us. Left to
 * itself libmicrohttpd does all that are there in one run, and asks a client that has
 * fallen silent in one again and again, without a pause.
 *
 * So until its handshake has ended a connection is suspended, and its socket is watched
 * here. Who has said something is resumed for one run: one in each turn of the loop, in
 * the order in which they spoke, and while handshakes have not had their share of the
 * time (net_greeting). */
#include "net/http/handshake_throttle.h"

#include <microhttpd.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

#include "net/http/tls.h"
#include "net/net.h"

enum {
	UNREAD_MAX = 1 << 20, /* bytes that are dropped at once */
	RECORD_HANDSHAKE = 22, /* its first byte, while that is in the clear */
};

struct lobby {
	void (*run)(void *server);
	void *server;
	/* Connections that libmicrohttpd has now, and those that wait. */
	VEC(struct MHD_Connection *) greeting, waiting;
	int fd; /* an epoll of those that wait */
	uv_poll_t poll;
	uv_timer_t timer; /* while handshakes have no more time */
	unsigned handles; /* open uv handles */
	struct net_greeting share;
};

static int
socket_of(struct MHD_Connection *connection)
{
	return MHD_get_connection_info(connection,
	    MHD_CONNECTION_INFO_CONNECTION_FD)->connect_fd;
}

/* Was it there? */
static bool
list_remove(struct MHD_Connection **list, size_t *n,
    const struct MHD_Connection *connection)
{
	for (size_t i = 0; i < *n; i++)
		if (list[i] == connection) {
			list[i] = list[--*n];
			return true;
		}
	return false;
}

static void
drop_unread(int fd)
{
	IGNORE_RESULT(recv(fd, NULL, UNREAD_MAX, MSG_TRUNC | MSG_DONTWAIT));
}

/* libmicrohttpd has it again; false where it had it all the time. */
static bool
lobby_release(struct lobby *lobby, struct MHD_Connection *connection)
{
	if (!list_remove(lobby->waiting.items, &lobby->waiting.n, connection))
		return false;
	MUST(epoll_ctl(lobby->fd, EPOLL_CTL_DEL, socket_of(connection),
		 NULL) == 0);
	MHD_resume_connection(connection);
	return true;
}

void
lobby_comes(struct lobby *lobby, struct MHD_Connection *connection)
{
	if (lobby != NULL)
		vec_push(&lobby->greeting, connection);
}

void
lobby_goes(struct lobby *lobby, struct MHD_Connection *connection)
{
	if (lobby != NULL)
		IGNORE_RESULT(list_remove(lobby->greeting.items, &lobby->greeting.n,
		    connection));
}

void
lobby_dismiss(struct lobby *lobby, struct MHD_Connection *connection)
{
	if (lobby == NULL)
		return;
	if (lobby_release(lobby, connection) ||
	    list_remove(lobby->greeting.items, &lobby->greeting.n, connection))
		drop_unread(socket_of(connection));
}

void
lobby_sweep(struct lobby *lobby)
{
	while (lobby != NULL && lobby->greeting.n > 0) {
		struct MHD_Connection *connection =
		    lobby->greeting.items[--lobby->greeting.n];
		void *session = MHD_get_connection_info(connection,
		    MHD_CONNECTION_INFO_GNUTLS_SESSION)->tls_session;
		struct epoll_event event = { .data.ptr = connection,
			.events = EPOLLRDHUP |
			    (tls_writes(session) ? EPOLLOUT : EPOLLIN) };

		if (tls_is_open(session))
			continue;
		if (epoll_ctl(lobby->fd, EPOLL_CTL_ADD, socket_of(connection),
		    &event) != 0) {
			IGNORE_RESULT(shutdown(socket_of(connection), SHUT_RDWR));
			continue;
		}
		MHD_suspend_connection(connection);
		vec_push(&lobby->waiting, connection);
	}
}

static void
lobby_admit(struct lobby *lobby, const struct epoll_event *event)
{
	struct MHD_Connection *connection = event->data.ptr;
	int fd = socket_of(connection);
	unsigned char first;

	/* Who says no more can end no handshake that needs an answer. But the last word of
	 * one is encrypted, and a question may stand behind it. */
	if ((event->events & EPOLLRDHUP) != 0 &&
	    recv(fd, &first, 1, MSG_PEEK | MSG_DONTWAIT) == 1 &&
	    first == RECORD_HANDSHAKE)
		drop_unread(fd);
	MUST(lobby_release(lobby, connection));
	vec_push(&lobby->greeting, connection);
}

static void lobby_ready(uv_poll_t *poll, int status, int events);

static void
lobby_wake(uv_timer_t *timer)
{
	struct lobby *lobby = timer->data;

	MUST(uv_poll_start(&lobby->poll, UV_READABLE, lobby_ready) == 0);
}

static void
lobby_ready(uv_poll_t *poll, int status, int events)
{
	struct lobby *lobby = poll->data;
	struct epoll_event event;
	int64_t began_ns;

	UNUSED(status);
	UNUSED(events);
	if (!net_greeting_may(&lobby->share, uv_now(poll->loop))) {
		MUST(uv_poll_stop(poll) == 0);
		MUST(uv_timer_start(&lobby->timer, lobby_wake, NET_GREETING_MS,
		    0) == 0);
		return;
	}
	if (epoll_wait(lobby->fd, &event, 1, 0) != 1)
		return;
	began_ns = clock_mono_ns();
	lobby_admit(lobby, &event);
	lobby->run(lobby->server);
	lobby->share.spent_ns += clock_mono_ns() - began_ns;
}

enum err
lobby_new(uv_loop_t *loop, void (*run)(void *server), void *server,
    struct lobby **ret, struct diag *diag)
{
	int fd = epoll_create1(EPOLL_CLOEXEC);
	struct lobby *lobby;

	if (fd < 0)
		return err_errno(diag, "cannot watch handshakes");
	lobby = mem_zalloc(sizeof(*lobby));
	*lobby = (struct lobby){ .run = run, .server = server, .fd = fd,
		.handles = 2 };
	MUST(uv_poll_init(loop, &lobby->poll, fd) == 0);
	MUST(uv_timer_init(loop, &lobby->timer) == 0);
	lobby->poll.data = lobby->timer.data = lobby;
	lobby_wake(&lobby->timer);
	*ret = lobby;
	return OK;
}

static void
lobby_closed(uv_handle_t *handle)
{
	struct lobby *lobby = handle->data;

	if (--lobby->handles != 0)
		return;
	close(lobby->fd);
	vec_fini(&lobby->greeting);
	vec_fini(&lobby->waiting);
	mem_free(lobby);
}

void
lobby_free(struct lobby *lobby)
{
	if (lobby == NULL)
		return;
	for (size_t i = 0; i < lobby->waiting.n; i++) {
		IGNORE_RESULT(shutdown(socket_of(lobby->waiting.items[i]), SHUT_RDWR));
		MHD_resume_connection(lobby->waiting.items[i]);
	}
	uv_close((uv_handle_t *)&lobby->poll, lobby_closed);
	uv_close((uv_handle_t *)&lobby->timer, lobby_closed);
}
