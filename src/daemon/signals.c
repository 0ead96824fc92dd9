/* Signals, and readiness for systemd: one datagram to the socket that
 * NOTIFY_SOCKET names (sd_notify(3)); no library is needed for that. */
#include <signal.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "daemon/daemon.h"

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
		address.sun_path[0] = '\0'; /* an abstract one */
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
	unsigned open;
	bool told;
};

static void
signal_came(uv_signal_t *handle, int number)
{
	struct daemon_signals *signals = handle->data;

	if (signals->told)
		_exit(128 + number);
	signals->told = true;
	daemon_notify("STOPPING=1");
	signals->fn(signals->data);
}

struct daemon_signals *
daemon_signals_new(uv_loop_t *loop, void (*fn)(void *data), void *data)
{
	struct daemon_signals *signals = mem_zalloc(sizeof(*signals));

	signals->fn = fn;
	signals->data = data;
	signals->open = 2;
	signals->term.data = signals->interrupt.data = signals;
	MUST(signal(SIGPIPE, SIG_IGN) != SIG_ERR);
	MUST(uv_signal_init(loop, &signals->term) == 0);
	MUST(uv_signal_init(loop, &signals->interrupt) == 0);
	MUST(uv_signal_start(&signals->term, signal_came, SIGTERM) == 0);
	MUST(uv_signal_start(&signals->interrupt, signal_came, SIGINT) == 0);
	return signals;
}

static void
signal_closed(uv_handle_t *handle)
{
	struct daemon_signals *signals = handle->data;

	if (--signals->open == 0)
		mem_free(signals);
}

void
daemon_signals_free(struct daemon_signals *signals)
{
	if (signals == NULL)
		return;
	uv_close((uv_handle_t *)&signals->term, signal_closed);
	uv_close((uv_handle_t *)&signals->interrupt, signal_closed);
}
