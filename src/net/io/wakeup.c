/* An eventfd that the loop watches. It is written once between two calls. */
#include "net/io/wakeup.h"

#include <errno.h>
#include <sys/eventfd.h>
#include <unistd.h>

static void
heard(uv_poll_t *poll, int status, int events)
{
	struct net_bell *bell = poll->data;
	uint64_t times;

	UNUSED(status);
	UNUSED(events);
	if (read(bell->fd, &times, sizeof(times)) < 0 && errno == EAGAIN)
		return;
	/* Before the call: who rings during it is heard again. */
	atomic_store(&bell->rung, false);
	bell->fn(bell);
}

void
net_bell_init(struct net_bell *bell, uv_loop_t *loop,
    void (*fn)(struct net_bell *bell), void *data)
{
	bell->fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
	MUST(bell->fd >= 0);
	atomic_init(&bell->rung, false);
	bell->fn = fn;
	bell->data = data;
	MUST(uv_poll_init(loop, &bell->poll, bell->fd) == 0);
	bell->poll.data = bell;
	MUST(uv_poll_start(&bell->poll, UV_READABLE, heard) == 0);
}

void
net_bell_ring(struct net_bell *bell)
{
	static const uint64_t once = 1;

	if (!atomic_exchange(&bell->rung, true))
		MUST(write(bell->fd, &once, sizeof(once)) == sizeof(once));
}

void
net_bell_fini(struct net_bell *bell)
{
	close(bell->fd);
}
