/* Graceful shutdown on SIGTERM and SIGINT, and systemd readiness notification.
 *
 * A watchdog thread receives the signals and enforces the shutdown's deadline. A timer
 * on the event loop could not, because any step may block the loop, and the loop may
 * already be blocked when the signal arrives.
 *
 * The sd_notify(3) protocol is one datagram to NOTIFY_SOCKET, so libsystemd is
 * not needed. */
#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/log_output.h"
#include "daemon/daemon.h"

/* A leadership transfer may take 3 s, which leaves 1 s for the other steps. With the
 * final flush of the log (2 s), this is well below the units' TimeoutStopSec of 10 s. */
enum { SHUTDOWN_TIMEOUT_MS = 4000 };

static struct {
	int pipe[2]; /* Carries signal numbers from the handler to the thread. */
	uv_async_t wakeup;
	void (*stop)(void *data);
	void *data;
	_Atomic(const char *) step;
} watchdog = { .step = "wait for the event loop" };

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
	IGNORE_RESULT(sendto(fd, text, strlen(text), MSG_NOSIGNAL, (struct sockaddr *)&address,
	    (socklen_t)(offsetof(struct sockaddr_un, sun_path) + len)));
	close(fd);
}

static void
on_signal(int number)
{
	unsigned char byte = (unsigned char)number;
	int saved_errno = errno;

	IGNORE_RESULT(write(watchdog.pipe[1], &byte, 1));
	errno = saved_errno;
}

/* Returns the next signal's number, or 0 after `timeout_ms`, which may be -1 for none. */
static int
wait_for_signal(int timeout_ms)
{
	struct pollfd readable = { .fd = watchdog.pipe[0], .events = POLLIN };
	unsigned char byte = 0;
	int n;

	do
		n = poll(&readable, 1, timeout_ms);
	while (n < 0 && errno == EINTR);
	return n == 1 && read(readable.fd, &byte, 1) == 1 ? byte : 0;
}

static void *
run_watchdog(void *unused)
{
	int number;

	UNUSED(unused);
	MUST(wait_for_signal(-1) != 0);
	MUST(uv_async_send(&watchdog.wakeup) == 0);
	number = wait_for_signal(SHUTDOWN_TIMEOUT_MS);
	if (number != 0) {
		log_error("forced exit on a second signal: step=%s", watchdog.step);
		daemon_exit(128 + number);
	}
	/* Both daemons recover from an exit at any point, so the stop has not failed. */
	log_error("forced exit after the shutdown timeout: timeout_ms=%d step=%s",
	    SHUTDOWN_TIMEOUT_MS, watchdog.step);
	daemon_exit(EXIT_SUCCESS);
}

static void
on_wakeup(uv_async_t *handle)
{
	UNUSED(handle);
	daemon_notify("STOPPING=1");
	log_info("stopping");
	watchdog.stop(watchdog.data);
}

void
daemon_handle_stop_signals(uv_loop_t *loop, void (*stop)(void *data), void *data)
{
	const struct sigaction action = { .sa_handler = on_signal, .sa_flags = SA_RESTART };
	pthread_t thread;

	assert(watchdog.stop == NULL);
	watchdog.stop = stop;
	watchdog.data = data;
	MUST(pipe2(watchdog.pipe, O_CLOEXEC | O_NONBLOCK) == 0);
	MUST(uv_async_init(loop, &watchdog.wakeup, on_wakeup) == 0);
	MUST(pthread_create(&thread, NULL, run_watchdog, NULL) == 0);
	IGNORE_RESULT(pthread_setname_np(thread, "stop-watchdog"));
	MUST(pthread_detach(thread) == 0);
	MUST(signal(SIGPIPE, SIG_IGN) != SIG_ERR);
	MUST(sigaction(SIGTERM, &action, NULL) == 0 && sigaction(SIGINT, &action, NULL) == 0);
}

void
daemon_set_shutdown_step(const char *step)
{
	watchdog.step = step;
}
