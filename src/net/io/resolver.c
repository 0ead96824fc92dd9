/* Runs getaddrinfo() on a thread. The request and the result travel over a socket pair,
 * so the thread shares no memory with its caller and can outlive it. */
#include "net/io/resolver.h"

#include <errno.h>
#include <limits.h>
#include <netdb.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

struct lookup_request {
	char host[NI_MAXHOST], port[NI_MAXSERV];
};

struct lookup_result {
	int status; /* of getaddrinfo() */
	struct net_addresses found;
};

struct lookup_thread {
	pthread_t id;
	int fd; /* becomes readable with the result */
	bool joined;
};

struct net_lookup {
	struct lookup_thread thread;
	uv_poll_t poll;
	net_lookup_fn *fn;
	void *data;
};

static atomic_uint n_threads;

static void
resolve(const struct lookup_request *request, struct lookup_result *result)
{
	const struct addrinfo hints = { .ai_socktype = SOCK_STREAM };
	struct net_addresses *found = &result->found;
	struct addrinfo *list, *at;

	result->status = getaddrinfo(request->host, request->port, &hints, &list);
	if (result->status != 0)
		return;
	for (at = list; at != NULL && found->n < NET_ADDRESSES_MAX; at = at->ai_next)
		memcpy(&found->items[found->n++], at->ai_addr, at->ai_addrlen);
	freeaddrinfo(list);
}

static void *
thread_run(void *data)
{
	int fd = (int)(intptr_t)data;
	struct lookup_result result = { .status = EAI_FAIL };
	struct lookup_request request;

	if (recv(fd, &request, sizeof(request), 0) == sizeof(request))
		resolve(&request, &result);
	(void)send(fd, &result, sizeof(result), MSG_NOSIGNAL);
	close(fd);
	atomic_fetch_sub(&n_threads, 1);
	return NULL;
}

static enum err
thread_start(struct lookup_thread *thread, struct str host, const char *port, struct diag *diag)
{
	struct lookup_request request = { "", "" };
	int fds[2];

	(void)snprintf(request.host, sizeof(request.host), STR_FMT, STR_ARG(host));
	(void)snprintf(request.port, sizeof(request.port), "%.16s", port);
	if (atomic_load(&n_threads) >= NET_LOOKUPS_MAX)
		return err_set(diag, ERR_LIMIT, "%d DNS lookups are still unanswered",
		    NET_LOOKUPS_MAX);
	if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, fds) != 0)
		return err_errno(diag, "socketpair");
	thread->fd = fds[0];
	atomic_fetch_add(&n_threads, 1);
	if (send(fds[0], &request, sizeof(request), 0) > 0 &&
	    pthread_create(&thread->id, NULL, thread_run, (void *)(intptr_t)fds[1]) == 0)
		return OK;
	atomic_fetch_sub(&n_threads, 1);
	close(fds[0]);
	close(fds[1]);
	return err_set(diag, ERR_IO, "cannot start a thread for a DNS lookup");
}

/* Reads the result, once the descriptor is readable. Returns NULL or an error text. */
static const char *
thread_finish(struct lookup_thread *thread, struct net_addresses *ret)
{
	struct lookup_result result = { .status = EAI_FAIL };

	MUST(pthread_join(thread->id, NULL) == 0);
	thread->joined = true;
	(void)recv(thread->fd, &result, sizeof(result), 0);
	*ret = result.found;
	return result.status == 0 ? NULL : gai_strerror(result.status);
}

static void
thread_release(struct lookup_thread *thread)
{
	if (!thread->joined)
		MUST(pthread_detach(thread->id) == 0);
	close(thread->fd);
}

enum err
net_resolve(const char *host, const char *port, int64_t deadline_ns, struct net_addresses *ret,
    struct diag *diag)
{
	struct lookup_thread thread = { .fd = -1 };
	enum err e = thread_start(&thread, str_from_c(host), port, diag);
	const char *error;
	int n_ready;

	if (e != OK)
		return e;
	do {
		int64_t left_ms = (deadline_ns - clock_mono_ns()) / NS_PER_MS;

		left_ms = MAX(left_ms, 0);
		n_ready = poll(&(struct pollfd){ .fd = thread.fd, .events = POLLIN }, 1,
		    (int)MIN(left_ms, INT_MAX));
	} while (n_ready < 0 && errno == EINTR);
	error = n_ready > 0 ? thread_finish(&thread, ret) : "name resolution timed out";
	thread_release(&thread);
	return error == NULL ? OK : err_set(diag, ERR_NOTFOUND, "%s", error);
}

static void
on_result(uv_poll_t *handle, int status, int events)
{
	struct net_lookup *lookup = handle->data;
	struct net_addresses found;
	const char *error = thread_finish(&lookup->thread, &found);

	UNUSED(status);
	UNUSED(events);
	lookup->fn(error != NULL ? NULL : (struct sockaddr *)&found.items[rng_os_u64() % found.n],
	    error, lookup->data);
	net_lookup_cancel(lookup);
}

enum err
net_lookup_start(uv_loop_t *loop, const struct net_address *address, net_lookup_fn *fn, void *data,
    struct net_lookup **ret_lookup, struct diag *diag)
{
	struct str host = str_from(address->text, strcspn(address->text, ":"));
	struct lookup_thread thread = { .fd = -1 };
	enum err e = thread_start(&thread, host, host.p + host.len + 1, diag);
	struct net_lookup *lookup;

	if (e != OK)
		return e;
	lookup = mem_alloc(sizeof(*lookup));
	*lookup = (struct net_lookup){ .thread = thread, .fn = fn, .data = data };
	MUST(uv_poll_init(loop, &lookup->poll, thread.fd) == 0);
	lookup->poll.data = lookup;
	MUST(uv_poll_start(&lookup->poll, UV_READABLE, on_result) == 0);
	*ret_lookup = lookup;
	return OK;
}

static void
on_closed(uv_handle_t *handle)
{
	struct net_lookup *lookup = handle->data;

	thread_release(&lookup->thread);
	mem_free(lookup);
}

void
net_lookup_cancel(struct net_lookup *lookup)
{
	if (lookup != NULL)
		uv_close((uv_handle_t *)&lookup->poll, on_closed);
}
