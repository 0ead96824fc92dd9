/* Graceful shutdown on SIGTERM and SIGINT, and systemd readiness notification.
 * The sd_notify(3) protocol is one datagram to NOTIFY_SOCKET, so libsystemd is
 * not needed. */
#include <signal.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/log_output.h"
#include "daemon/daemon.h"

/* Longer than the daemons' own shutdown timers, which need a running event loop. */
enum { SHUTDOWN_TIMEOUT_S = 20 };

void
daemon_exit(int status)
{
	log_output_flush();
	_exit(status);
}

void
daemon_configure_log(const char *format_name, bool verbose)
{
	enum log_format format = LOG_TEXT;

	IGNORE_RESULT(log_format_parse(format_name, &format));
	log_reconfigure(format, verbose ? LOG_DEBUG : LOG_INFO);
}

void
daemon_notify(const char *text)
{
	const char *path = getenv("NOTIFY_SOCKET");
	struct sockaddr_un address = { .sun_family = AF_UNIX };
	size_t len;
	int fd;

	if (path == NULL || (path[0] != '/' && path[0] != '@'))
		return;
	len = strlen(path);
	if (len >= sizeof(address.sun_path))
		return;
	memcpy(address.sun_path, path, len);
	if (path[0] == '@')
		address.sun_path[0] = '\0'; /* Abstract socket namespace. */
	fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
	if (fd < 0)
		return;
	IGNORE_RESULT(sendto(fd, text, strlen(text), MSG_NOSIGNAL,
	    (struct sockaddr *)&address,
	    (socklen_t)(offsetof(struct sockaddr_un, sun_path) + len)));
	close(fd);
}

struct daemon_signals {
	uv_signal_t term, interrupt;
	void (*fn)(void *data);
	void *data;
	unsigned n_open_handles;
	bool stopping;
};

/* Ends a shutdown that is stuck in I/O, such as a decision log on a stopped terminal. */
static void
on_shutdown_timeout(int number)
{
	UNUSED(number);
	daemon_exit(EXIT_FAILURE);
}

static void
on_signal(uv_signal_t *handle, int number)
{
	struct daemon_signals *signals = handle->data;

	if (signals->stopping)
		daemon_exit(128 + number);
	signals->stopping = true;
	MUST(signal(SIGALRM, on_shutdown_timeout) != SIG_ERR);
	IGNORE_RESULT(alarm(SHUTDOWN_TIMEOUT_S));
	daemon_notify("STOPPING=1");
	signals->fn(signals->data);
}

struct daemon_signals *
daemon_signals_new(uv_loop_t *loop, void (*fn)(void *data), void *data)
{
	struct daemon_signals *signals = mem_zalloc(sizeof(*signals));

	signals->fn = fn;
	signals->data = data;
	signals->n_open_handles = 2;
	signals->term.data = signals->interrupt.data = signals;
	MUST(signal(SIGPIPE, SIG_IGN) != SIG_ERR);
	MUST(uv_signal_init(loop, &signals->term) == 0);
	MUST(uv_signal_init(loop, &signals->interrupt) == 0);
	MUST(uv_signal_start(&signals->term, on_signal, SIGTERM) == 0);
	MUST(uv_signal_start(&signals->interrupt, on_signal, SIGINT) == 0);
	return signals;
}

static void
on_handle_closed(uv_handle_t *handle)
{
	struct daemon_signals *signals = handle->data;

	if (--signals->n_open_handles == 0)
		mem_free(signals);
}

void
daemon_signals_free(struct daemon_signals *signals)
{
	if (signals == NULL)
		return;
	uv_close((uv_handle_t *)&signals->term, on_handle_closed);
	uv_close((uv_handle_t *)&signals->interrupt, on_handle_closed);
}
