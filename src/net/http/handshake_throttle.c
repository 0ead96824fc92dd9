/* TLS handshake throttling against denial of service (DoS). Any client can
 * start a handshake, which costs the server more than the client. libmicrohttpd
 * would process all pending handshakes in one run, and would busy-poll a client
 * that stalls in one.
 *
 * So a connection stays suspended until its handshake completes, and its socket
 * is watched here. Ready connections are resumed for one run each, one per loop
 * iteration in FIFO order, while the handshake budget lasts. */
#include "net/http/handshake_throttle.h"

#include <microhttpd.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

#include "net/http/server_tls.h"
#include "net/net.h"

enum {
	UNREAD_MAX = 1 << 20, /* most bytes discarded at once */
	RECORD_HANDSHAKE = 22, /* TLS content type of a plaintext handshake record */
};

struct handshake_throttle {
	void (*run)(void *server);
	void *server;
	/* Handshaking connections that are resumed and suspended, respectively. */
	VEC(struct MHD_Connection *) active, waiting;
	int fd; /* epoll instance for the suspended connections */
	uv_poll_t poll;
	uv_timer_t timer; /* runs while the budget is exhausted */
	unsigned handles; /* open libuv handles */
	struct handshake_budget budget;
};

static int
get_socket(struct MHD_Connection *connection)
{
	return MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CONNECTION_FD)->connect_fd;
}

/* Removes `connection` and returns true if it was in the list. */
static bool
list_remove(struct MHD_Connection **list, size_t *n, const struct MHD_Connection *connection)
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
	(void)recv(fd, NULL, UNREAD_MAX, MSG_TRUNC | MSG_DONTWAIT);
}

/* Resumes a connection. Returns false if it was not suspended. */
static bool
throttle_resume(struct handshake_throttle *throttle, struct MHD_Connection *connection)
{
	if (!list_remove(throttle->waiting.items, &throttle->waiting.n, connection))
		return false;
	MUST(epoll_ctl(throttle->fd, EPOLL_CTL_DEL, get_socket(connection), NULL) == 0);
	MHD_resume_connection(connection);
	return true;
}

void
handshake_throttle_add(struct handshake_throttle *throttle, struct MHD_Connection *connection)
{
	if (throttle != NULL)
		vec_push(&throttle->active, connection);
}

void
handshake_throttle_remove(struct handshake_throttle *throttle, struct MHD_Connection *connection)
{
	if (throttle != NULL)
		(void)list_remove(throttle->active.items, &throttle->active.n, connection);
}

void
handshake_throttle_drop(struct handshake_throttle *throttle, struct MHD_Connection *connection)
{
	if (throttle == NULL)
		return;
	if (throttle_resume(throttle, connection) ||
	    list_remove(throttle->active.items, &throttle->active.n, connection))
		drop_unread(get_socket(connection));
}

void
handshake_throttle_sweep(struct handshake_throttle *throttle)
{
	while (throttle != NULL && throttle->active.n > 0) {
		struct MHD_Connection *connection = throttle->active.items[--throttle->active.n];
		void *session = MHD_get_connection_info(connection,
		    MHD_CONNECTION_INFO_GNUTLS_SESSION)
				    ->tls_session;
		struct epoll_event event = { .data.ptr = connection,
			.events = EPOLLRDHUP | (tls_wants_write(session) ? EPOLLOUT : EPOLLIN) };

		if (tls_is_open(session))
			continue;
		if (epoll_ctl(throttle->fd, EPOLL_CTL_ADD, get_socket(connection), &event) != 0) {
			(void)shutdown(get_socket(connection), SHUT_RDWR);
			continue;
		}
		MHD_suspend_connection(connection);
		vec_push(&throttle->waiting, connection);
	}
}

static void
throttle_admit(struct handshake_throttle *throttle, const struct epoll_event *event)
{
	struct MHD_Connection *connection = event->data.ptr;
	int fd = get_socket(connection);
	unsigned char first;

	/* A client that has closed its side cannot finish a handshake that
	 * needs a reply, so its input is discarded. An encrypted final flight
	 * is kept, because a request may follow it. */
	if ((event->events & EPOLLRDHUP) != 0 &&
	    recv(fd, &first, 1, MSG_PEEK | MSG_DONTWAIT) == 1 && first == RECORD_HANDSHAKE)
		drop_unread(fd);
	MUST(throttle_resume(throttle, connection));
	vec_push(&throttle->active, connection);
}

static void throttle_on_ready(uv_poll_t *poll, int status, int events);

static void
throttle_on_timer(uv_timer_t *timer)
{
	struct handshake_throttle *throttle = timer->data;

	MUST(uv_poll_start(&throttle->poll, UV_READABLE, throttle_on_ready) == 0);
}

static void
throttle_on_ready(uv_poll_t *poll, int status, int events)
{
	struct handshake_throttle *throttle = poll->data;
	struct epoll_event event;
	int64_t start_ns;

	UNUSED(status);
	UNUSED(events);
	if (!handshake_budget_allows(&throttle->budget, uv_now(poll->loop))) {
		MUST(uv_poll_stop(poll) == 0);
		MUST(uv_timer_start(&throttle->timer, throttle_on_timer, HANDSHAKE_WINDOW_MS, 0) ==
		    0);
		return;
	}
	if (epoll_wait(throttle->fd, &event, 1, 0) != 1)
		return;
	start_ns = clock_mono_ns();
	throttle_admit(throttle, &event);
	throttle->run(throttle->server);
	throttle->budget.spent_ns += clock_mono_ns() - start_ns;
}

enum err
handshake_throttle_new(uv_loop_t *loop, void (*run)(void *server), void *server,
    struct handshake_throttle **ret, struct diag *diag)
{
	int fd = epoll_create1(EPOLL_CLOEXEC);
	struct handshake_throttle *throttle;

	if (fd < 0)
		return err_errno(diag, "cannot create epoll instance for TLS handshakes");
	throttle = mem_zalloc(sizeof(*throttle));
	*throttle = (struct handshake_throttle){
		.run = run, .server = server, .fd = fd, .handles = 2
	};
	MUST(uv_poll_init(loop, &throttle->poll, fd) == 0);
	MUST(uv_timer_init(loop, &throttle->timer) == 0);
	throttle->poll.data = throttle->timer.data = throttle;
	throttle_on_timer(&throttle->timer);
	*ret = throttle;
	return OK;
}

static void
throttle_on_closed(uv_handle_t *handle)
{
	struct handshake_throttle *throttle = handle->data;

	if (--throttle->handles != 0)
		return;
	close(throttle->fd);
	vec_fini(&throttle->active);
	vec_fini(&throttle->waiting);
	mem_free(throttle);
}

void
handshake_throttle_free(struct handshake_throttle *throttle)
{
	if (throttle == NULL)
		return;
	for (size_t i = 0; i < throttle->waiting.n; i++) {
		(void)shutdown(get_socket(throttle->waiting.items[i]), SHUT_RDWR);
		MHD_resume_connection(throttle->waiting.items[i]);
	}
	uv_close((uv_handle_t *)&throttle->poll, throttle_on_closed);
	uv_close((uv_handle_t *)&throttle->timer, throttle_on_closed);
}
