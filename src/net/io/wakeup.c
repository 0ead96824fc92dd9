/* Event loop wakeup through an eventfd, which is written at most once per callback. */
#include "net/io/wakeup.h"

#include <errno.h>
#include <sys/eventfd.h>
#include <unistd.h>

static void
on_readable(uv_poll_t *poll, int status, int events)
{
	struct wakeup *wakeup = poll->data;
	uint64_t count;

	UNUSED(status);
	UNUSED(events);
	if (read(wakeup->fd, &count, sizeof(count)) < 0 && errno == EAGAIN)
		return;
	/* Clear the flag first, so that a signal during the callback is not lost. */
	atomic_store(&wakeup->pending, false);
	wakeup->fn(wakeup);
}

void
wakeup_init(struct wakeup *wakeup, uv_loop_t *loop, void (*fn)(struct wakeup *wakeup), void *data)
{
	wakeup->fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
	MUST(wakeup->fd >= 0);
	atomic_init(&wakeup->pending, false);
	wakeup->fn = fn;
	wakeup->data = data;
	MUST(uv_poll_init(loop, &wakeup->poll, wakeup->fd) == 0);
	wakeup->poll.data = wakeup;
	MUST(uv_poll_start(&wakeup->poll, UV_READABLE, on_readable) == 0);
}

void
wakeup_signal(struct wakeup *wakeup)
{
	static const uint64_t one = 1;

	if (!atomic_exchange(&wakeup->pending, true))
		MUST(write(wakeup->fd, &one, sizeof(one)) == sizeof(one));
}

void
wakeup_fini(struct wakeup *wakeup)
{
	close(wakeup->fd);
}
