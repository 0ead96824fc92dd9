/* Per-request policy check: one HTTP exchange with a deadline over the agent's
 * Unix socket, using a connection pool. On any failure the table's decision
 * applies. */
#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/socket.h>
#include <sys/uio.h>
#include <sys/un.h>
#include <time.h>
#include <unistd.h>

#include "base/base.h"
#include "api/shm/shm.h"
#include "libregent/circuit/client.h"
#include "libregent/circuit/response_parser.h"

enum {
	HEAD_MAX = 2048, /* Bytes of the request headers. */
	RESPONSE_MAX = 16384, /* Bytes of a response. */
	STATUS_OK = 200,
};

struct policy_request {
	int64_t deadline_ns;
	char head[HEAD_MAX];
	size_t head_len;
	struct str body; /* The caller's JSON. */
};

static int64_t
now_ns(void)
{
	struct timespec ts = { 0 };

	IGNORE_RESULT(clock_gettime(CLOCK_MONOTONIC, &ts));
	return (int64_t)ts.tv_sec * NS_PER_S + ts.tv_nsec;
}

/* -- Connection pool -- */

static int
pool_acquire(struct regent_circuit *circuit)
{
	pid_t self = getpid(), owner = atomic_load(&circuit->idle_owner);
	unsigned i;

	/* Connections inherited across fork() belong to the parent. The first
	 * thread to notice closes them. */
	if (owner != self && atomic_compare_exchange_strong(&circuit->idle_owner, &owner, self))
		for (i = 0; i < CLIENT_IDLE_MAX; i++) {
			int fd = atomic_exchange(&circuit->idle[i], 0) - 1;

			if (fd >= 0)
				IGNORE_RESULT(close(fd));
		}
	for (i = 0; i < CLIENT_IDLE_MAX; i++) {
		int fd = atomic_exchange(&circuit->idle[i], 0) - 1;

		if (fd >= 0)
			return fd;
	}
	return -1;
}

static void
pool_release(struct regent_circuit *circuit, int fd)
{
	unsigned i;

	for (i = 0; i < CLIENT_IDLE_MAX; i++) {
		int none = 0;

		if (atomic_compare_exchange_strong(&circuit->idle[i], &none, fd + 1))
			return;
	}
	IGNORE_RESULT(close(fd));
}

static int
open_socket(const struct regent_circuit *circuit)
{
	struct sockaddr_un address = { .sun_family = AF_UNIX };
	const char *path = circuit->table->head.socket;
	size_t len = strnlen(path, CIRCUIT_SOCKET_SIZE);
	int fd;

	if (len == 0 || len >= sizeof(address.sun_path))
		return -1;
	memcpy(address.sun_path, path, len);
	fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	if (fd >= 0 && connect(fd, (struct sockaddr *)&address, sizeof(address)) != 0) {
		IGNORE_RESULT(close(fd));
		fd = -1;
	}
	return fd;
}

/* -- HTTP exchange -- */

/* Waits until the descriptor is ready. Returns false at the deadline. */
static bool
wait_for(int fd, short events, int64_t deadline_ns)
{
	struct pollfd ready = { .fd = fd, .events = events };

	for (;;) {
		int64_t left = deadline_ns - now_ns();
		struct timespec ts = { left / NS_PER_S, left % NS_PER_S };
		int n;

		if (left <= 0)
			return false;
		n = ppoll(&ready, 1, &ts, NULL);
		if (n > 0)
			return true;
		if (n < 0 && errno != EINTR)
			return false;
	}
}

static struct iovec
chunk(const char *p, size_t len)
{
	return (struct iovec){ (void *)(uintptr_t)p, len };
}

/* Sends all chunks, in one system call if possible, so that the agent wakes up once. */
static bool
send_all(int fd, struct iovec *chunks, size_t n, int64_t deadline_ns)
{
	while (n > 0) {
		struct msghdr message = { .msg_iov = chunks, .msg_iovlen = n };
		ssize_t sent = sendmsg(fd, &message, MSG_NOSIGNAL);

		if (sent < 0 && errno != EINTR && errno != EAGAIN)
			return false;
		if (sent < 0 && !wait_for(fd, POLLOUT, deadline_ns))
			return false;
		for (; n > 0 && sent >= (ssize_t)chunks->iov_len; n--)
			sent -= (ssize_t)(chunks++)->iov_len;
		if (n > 0 && sent > 0) {
			chunks->iov_base = (char *)chunks->iov_base + sent;
			chunks->iov_len -= (size_t)sent;
		}
	}
	return true;
}

struct raw_response {
	char text[RESPONSE_MAX + 1]; /* NUL-terminated. */
	size_t len;
	struct str body; /* Points into `text`. */
	bool keep; /* The connection can be reused. */
};

/* Returns a header's value, or NULL. `head` is NUL-terminated. */
static const char *
header(const char *head, const char *name)
{
	size_t len = strlen(name);
	const char *line = head;

	while ((line = strstr(line, "\r\n")) != NULL) {
		line += 2;
		if (strncasecmp(line, name, len) == 0 && line[len] == ':')
			return line + len + 1 + strspn(line + len + 1, " \t");
	}
	return NULL;
}

/* Returns 1 if the response is complete, 0 if more is needed, and -1 if it is
 * invalid. */
static int
response_is_complete(struct raw_response *response)
{
	char *end = strstr(response->text, "\r\n\r\n");
	const char *length, *connection;
	unsigned long len;

	if (end == NULL)
		return response->len < RESPONSE_MAX ? 0 : -1;
	end[2] = '\0'; /* Terminate the headers temporarily. */
	length = header(response->text, "Content-Length");
	connection = header(response->text, "Connection");
	response->keep = connection == NULL || strncasecmp(connection, "close", 5) != 0;
	len = length == NULL ? RESPONSE_MAX : strtoul(length, NULL, 10);
	end[2] = '\r';
	response->body = str_from(end + 4, response->len - (size_t)(end + 4 - response->text));
	if (len >= RESPONSE_MAX || response->body.len > len ||
	    strncmp(response->text, "HTTP/1.1 ", 9) != 0)
		return -1;
	return response->body.len == len;
}

/* Sends the request and reads the response. On failure, `*ret_retry` is true if
 * the connection failed before any response bytes arrived. */
static bool
exchange(int fd, const struct policy_request *query, struct raw_response *response, bool *ret_retry)
{
	struct iovec chunks[] = { chunk(query->head, query->head_len),
		chunk(query->body.p, query->body.len), chunk("}", 1) };
	int complete = 0;

	response->len = 0;
	*ret_retry = true;
	if (!send_all(fd, chunks, ARRAY_LEN(chunks), query->deadline_ns))
		return false;
	while (complete == 0) {
		ssize_t n;

		if (!wait_for(fd, POLLIN, query->deadline_ns)) {
			*ret_retry = false;
			return false;
		}
		n = recv(fd, response->text + response->len, RESPONSE_MAX - response->len, 0);
		if (n == 0 || (n < 0 && errno != EINTR && errno != EAGAIN))
			return false;
		if (n < 0)
			continue;
		*ret_retry = false;
		response->len += (size_t)n;
		response->text[response->len] = '\0';
		complete = response_is_complete(response);
	}
	return complete > 0;
}

static bool
send_once(struct regent_circuit *circuit, const struct policy_request *query, bool fresh,
    struct raw_response *response, bool *ret_retry)
{
	int fd = fresh ? -1 : pool_acquire(circuit);
	bool old = fd >= 0, ok;

	if (!old)
		fd = open_socket(circuit);
	*ret_retry = false;
	if (fd < 0)
		return false;
	ok = exchange(fd, query, response, ret_retry);
	*ret_retry = *ret_retry && old;
	if (ok && response->keep)
		pool_release(circuit, fd);
	else
		IGNORE_RESULT(close(fd));
	return ok;
}

/* -- Requests and responses -- */

/* Percent-encodes a key for a URL path and returns its length. */
static size_t
path_add(char *out, size_t size, const char *key)
{
	static const char plain[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
				    "abcdefghijklmnopqrstuvwxyz0123456789-_.~/";
	size_t len = 0;

	for (; *key != '\0' && len + 4 < size; key++) {
		if (strchr(plain, *key) != NULL)
			out[len++] = *key;
		else
			len += (size_t)snprintf(out + len, size - len, "%%%02X",
			    (unsigned char)*key);
	}
	out[len] = '\0';
	return len;
}

void
client_announce(struct regent_circuit *circuit)
{
	char path[4 * CIRCUIT_NAME_SIZE], head[HEAD_MAX];
	int fd = open_socket(circuit);
	size_t len;

	if (fd < 0)
		return;
	IGNORE_RESULT(path_add(path, sizeof(path), circuit->name));
	len = (size_t)snprintf(head, HEAD_MAX,
	    "GET /v1/circuits/%s?peek HTTP/1.1\r\nHost: regent\r\nConnection: close\r\n\r\n", path);
	IGNORE_RESULT(send(fd, head, len, MSG_NOSIGNAL));
	IGNORE_RESULT(close(fd));
}

static void
request_init(struct policy_request *query, const char *key, struct str request, bool is_tripped,
    uint32_t timeout_us)
{
	/* "counted" indicates that the outcome is reported through the ring. */
	const char *start = is_tripped ? "{\"counted\":true,\"tripped\":true,\"request\":" :
					 "{\"counted\":true,\"request\":";
	char path[4 * CIRCUIT_NAME_SIZE];

	query->deadline_ns = now_ns() + (int64_t)timeout_us * NS_PER_US;
	query->body = request;
	IGNORE_RESULT(path_add(path, sizeof(path), key));
	query->head_len = (size_t)snprintf(query->head, HEAD_MAX,
	    "POST /v1/circuits/%s/check HTTP/1.1\r\nHost: regent\r\n"
	    "Content-Type: application/json\r\nContent-Length: %zu\r\n\r\n%s",
	    path, strlen(start) + request.len + 1, start);
}

/* Applies a response of the form {"allow": BOOL, "reason": TEXT,
 * "retry_after_ms": N}. */
static void
apply_response(const struct raw_response *bytes, struct regent_circuit_decision *decision)
{
	struct check_response parsed;

	if (strtoul(bytes->text + 9, NULL, 10) != STATUS_OK ||
	    !check_response_parse(bytes->body, &parsed))
		return;
	if (!parsed.allow) {
		IGNORE_RESULT(snprintf(decision->reason, sizeof(decision->reason), "%s",
		    parsed.reason));
		if (parsed.retry_after_ms > 0)
			decision->retry_after_ms = parsed.retry_after_ms;
		return;
	}
	decision->allow = true;
	decision->retry_after_ms = 0;
	decision->reason[0] = '\0';
	/* The call was allowed by one of the agent's probe permits, not by the
	 * policy. */
	if (strcmp(parsed.reason, CIRCUIT_PROBE_REASON) == 0) {
		decision->probe = true;
		decision->ticket |= TICKET_PROBE;
	}
}

void
client_ask_policy(struct regent_circuit *circuit, struct str request, bool is_tripped,
    uint32_t timeout_us, struct regent_circuit_decision *decision)
{
	struct regent_circuit_status status;
	struct raw_response bytes;
	struct policy_request query;
	int saved = errno;
	bool retry;

	if (request.len > REGENT_CIRCUIT_REQUEST_MAX)
		return;
	regent_circuit_get_status(circuit, &status);
	request_init(&query, status.name, request, is_tripped, timeout_us);
	if (send_once(circuit, &query, false, &bytes, &retry) ||
	    (retry && now_ns() < query.deadline_ns &&
		send_once(circuit, &query, true, &bytes, &retry)))
		apply_response(&bytes, decision);
	errno = saved;
}

CLIENT_EXPORT bool
regent_circuit_check_request(struct regent_circuit *circuit, const char *request, size_t len,
    uint32_t timeout_us, struct regent_circuit_decision *decision)
{
	if (!client_check(circuit, str_from("", 0), decision))
		client_ask_policy(circuit, str_from(request, len), false, timeout_us, decision);
	client_count_decision(circuit, decision);
	return decision->allow;
}

CLIENT_EXPORT void
regent_circuit_close(struct regent_circuit *circuit)
{
	unsigned i;

	if (circuit == NULL)
		return;
	for (i = 0; i < CLIENT_IDLE_MAX; i++) {
		int fd = atomic_load(&circuit->idle[i]) - 1;

		if (fd >= 0)
			IGNORE_RESULT(close(fd));
	}
	client_unmap(circuit);
	mem_free(circuit->calls.instances);
	mem_free(circuit->dir);
	mem_free(circuit->name);
	mem_free(circuit);
}
