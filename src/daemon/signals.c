/* Graceful shutdown on SIGTERM and SIGINT, and systemd readiness notification.
 *
 * A watchdog thread receives the signals and enforces the shutdown's deadline. A timer
 * on the event loop could not, because any step may block the loop, and the loop may
 * already be blocked when the signal arrives.
 *
 * All threads block the signals, and the watchdog reads them from a signalfd. An unread signal
 * therefore stays pending across exec, whereas a handler could consume it just before.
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
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/log_output.h"
#include "daemon/daemon.h"

/* A leadership transfer may take 3 s, which leaves 1 s for the other steps. With the
 * final flush of the log (2 s), this is well below the units' TimeoutStopSec of 10 s. */
enum { SHUTDOWN_TIMEOUT_MS = 4000 };

static struct {
	int signal_fd;
	pthread_mutex_t lock; /* Held to read the first signal, to set `stop`, and across exec. */
	bool stopping;
	uv_async_t wakeup;
	void (*stop)(void *data);
	void *data;
	_Atomic(const char *) step;
} watchdog = { .lock = PTHREAD_MUTEX_INITIALIZER, .step = "wait for the event loop" };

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

	(void)log_format_parse(format_name, &format);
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
	(void)sendto(fd, text, strlen(text), MSG_NOSIGNAL, (struct sockaddr *)&address,
	    (socklen_t)(offsetof(struct sockaddr_un, sun_path) + len));
	close(fd);
}

/* Returns true once a signal is pending, or false after `timeout_ms`, which may be -1 for none. */
static bool
wait_for_signal(int timeout_ms)
{
	struct pollfd readable = { .fd = watchdog.signal_fd, .events = POLLIN };
	int n;

	do
		n = poll(&readable, 1, timeout_ms);
	while (n < 0 && errno == EINTR);
	return n == 1;
}

static int
read_signal(void)
{
	struct signalfd_siginfo info;

	MUST(read(watchdog.signal_fd, &info, sizeof(info)) == sizeof(info));
	return (int)info.ssi_signo;
}

/* Both daemons recover from an exit at any point, so a stop need not wait for a start. */
[[noreturn]] static void
exit_without_shutdown(void)
{
	log_info("stopped");
	daemon_exit(EXIT_SUCCESS);
}

static void *
run_watchdog(void *unused)
{
	UNUSED(unused);
	MUST(wait_for_signal(-1));
	pthread_mutex_lock(&watchdog.lock);
	(void)read_signal();
	watchdog.stopping = true;
	if (watchdog.stop == NULL)
		exit_without_shutdown();
	pthread_mutex_unlock(&watchdog.lock);
	MUST(uv_async_send(&watchdog.wakeup) == 0);
	if (wait_for_signal(SHUTDOWN_TIMEOUT_MS)) {
		log_error("forced exit on a second signal: step=%s", watchdog.step);
		daemon_exit(128 + read_signal());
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
daemon_watch_stop_signals(void)
{
	sigset_t signals;
	pthread_t thread;

	MUST(sigemptyset(&signals) == 0 && sigaddset(&signals, SIGTERM) == 0 &&
	    sigaddset(&signals, SIGINT) == 0 && pthread_sigmask(SIG_BLOCK, &signals, NULL) == 0);
	watchdog.signal_fd = signalfd(-1, &signals, SFD_CLOEXEC);
	MUST(watchdog.signal_fd >= 0);
	MUST(pthread_create(&thread, NULL, run_watchdog, NULL) == 0);
	(void)pthread_setname_np(thread, "stop-watchdog");
	MUST(pthread_detach(thread) == 0);
}

void
daemon_handle_stop_signals(uv_loop_t *loop, void (*stop)(void *data), void *data)
{
	assert(watchdog.stop == NULL);
	MUST(uv_async_init(loop, &watchdog.wakeup, on_wakeup) == 0);
	MUST(signal(SIGPIPE, SIG_IGN) != SIG_ERR);
	pthread_mutex_lock(&watchdog.lock);
	watchdog.stop = stop;
	watchdog.data = data;
	pthread_mutex_unlock(&watchdog.lock);
}

void
daemon_reexec(char **argv)
{
	enum { FILES_MAX = 65536 };

	for (int fd = STDERR_FILENO + 1; fd < FILES_MAX; fd++)
		(void)fcntl(fd, F_SETFD, FD_CLOEXEC);
	log_output_flush();
	(void)signal(SIGHUP, SIG_IGN); /* A handler does not survive the exec. */
	pthread_mutex_lock(&watchdog.lock);
	if (watchdog.stopping)
		exit_without_shutdown();
	(void)execv("/proc/self/exe", argv);
	pthread_mutex_unlock(&watchdog.lock);
}

void
daemon_set_shutdown_step(const char *step)
{
	watchdog.step = step;
}
