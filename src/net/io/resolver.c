/* Runs getaddrinfo() on a detached thread. The request and the result travel over a
 * socket pair, so the thread shares no memory with the loop and can outlive it. */
#include "net/io/resolver.h"

#include <netdb.h>
#include <pthread.h>
#include <stdatomic.h>
#include <string.h>
#include <unistd.h>

struct net_lookup {
	uv_poll_t poll;
	int fd;
	net_lookup_fn *fn;
	void *data;
};

struct lookup_result {
	int status; /* of getaddrinfo() */
	struct sockaddr_storage address;
};

static atomic_uint n_threads;

static void
resolve(char *text, struct lookup_result *result)
{
	const struct addrinfo hints = { .ai_socktype = SOCK_STREAM,
		.ai_flags = AI_NUMERICSERV };
	char *colon = strrchr(text, ':');
	struct addrinfo *found;
	uint64_t n = 0;

	*colon = '\0';
	result->status = getaddrinfo(text, colon + 1, &hints, &found);
	if (result->status != 0)
		return;
	/* This is reservoir sampling. */
	for (const struct addrinfo *at = found; at != NULL; at = at->ai_next)
		if (rng_os_u64() % ++n == 0)
			memcpy(&result->address, at->ai_addr, at->ai_addrlen);
	freeaddrinfo(found);
}

static void *
run_lookup(void *data)
{
	int fd = (int)(intptr_t)data;
	struct lookup_result result = { .status = EAI_FAIL };
	char text[NET_ADDRESS_TEXT_MAX];

	if (recv(fd, text, sizeof(text), 0) == sizeof(text))
		resolve(text, &result);
	IGNORE_RESULT(send(fd, &result, sizeof(result), MSG_NOSIGNAL));
	close(fd);
	atomic_fetch_sub(&n_threads, 1);
	return NULL;
}

static void
on_result(uv_poll_t *poll, int status, int events)
{
	struct net_lookup *lookup = poll->data;
	struct lookup_result result;

	UNUSED(status);
	UNUSED(events);
	if (recv(lookup->fd, &result, sizeof(result), 0) != sizeof(result))
		result.status = EAI_FAIL;
	if (result.status == 0)
		lookup->fn((struct sockaddr *)&result.address, NULL, lookup->data);
	else
		lookup->fn(NULL, gai_strerror(result.status), lookup->data);
	net_lookup_cancel(lookup);
}

enum err
net_lookup_start(uv_loop_t *loop, const struct net_address *address, net_lookup_fn *fn,
    void *data, struct net_lookup **ret_lookup, struct diag *diag)
{
	struct net_lookup *lookup;
	pthread_t thread;
	int fds[2];

	if (atomic_load(&n_threads) >= NET_LOOKUPS_MAX)
		return err_set(diag, ERR_LIMIT, "%d DNS lookups are still unanswered",
		    NET_LOOKUPS_MAX);
	if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, fds) != 0)
		return err_errno(diag, "socketpair");
	atomic_fetch_add(&n_threads, 1);
	if (send(fds[0], address->text, sizeof(address->text), 0) < 0 ||
	    pthread_create(&thread, NULL, run_lookup, (void *)(intptr_t)fds[1]) != 0) {
		atomic_fetch_sub(&n_threads, 1);
		close(fds[0]);
		close(fds[1]);
		return err_set(diag, ERR_IO, "cannot start a thread");
	}
	MUST(pthread_detach(thread) == 0);
	lookup = mem_alloc(sizeof(*lookup));
	*lookup = (struct net_lookup){ .fd = fds[0], .fn = fn, .data = data };
	MUST(uv_poll_init(loop, &lookup->poll, lookup->fd) == 0);
	lookup->poll.data = lookup;
	MUST(uv_poll_start(&lookup->poll, UV_READABLE, on_result) == 0);
	*ret_lookup = lookup;
	return OK;
}

static void
on_closed(uv_handle_t *handle)
{
	struct net_lookup *lookup = handle->data;

	close(lookup->fd);
	mem_free(lookup);
}

void
net_lookup_cancel(struct net_lookup *lookup)
{
	if (lookup != NULL)
		uv_close((uv_handle_t *)&lookup->poll, on_closed);
}
