/* Asking the policy about one request: one HTTP exchange on the agent's socket,
 * with a deadline. Connections are kept for the next question. Whatever goes
 * wrong is no answer, and the table's stands. */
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
	HEAD_MAX = 2048, /* bytes of a request's head */
	ANSWER_MAX = 16384, /* bytes of an answer */
	STATUS_OK = 200,
};

struct question {
	int64_t deadline_ns;
	char head[HEAD_MAX];
	size_t head_len;
	struct str body; /* as the caller gave it */
};

static int64_t
now_ns(void)
{
	struct timespec ts = { 0 };

	IGNORE_RESULT(clock_gettime(CLOCK_MONOTONIC, &ts));
	return (int64_t)ts.tv_sec * NS_PER_S + ts.tv_nsec;
}

/* -- connections ---------------------------------------------------------- */

static int
idle_take(struct regent_circuit *circuit)
{
	pid_t self = getpid(), owner = atomic_load(&circuit->idle_owner);
	unsigned i;

	/* What the parent of a fork opened is the parent's. The first one to
	 * see it forgets them all. */
	if (owner != self &&
	    atomic_compare_exchange_strong(&circuit->idle_owner, &owner, self))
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
idle_give(struct regent_circuit *circuit, int fd)
{
	unsigned i;

	for (i = 0; i < CLIENT_IDLE_MAX; i++) {
		int none = 0;

		if (atomic_compare_exchange_strong(&circuit->idle[i], &none,
		    fd + 1))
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
	if (fd >= 0 &&
	    connect(fd, (struct sockaddr *)&address, sizeof(address)) != 0) {
		IGNORE_RESULT(close(fd));
		fd = -1;
	}
	return fd;
}

/* -- one exchange --------------------------------------------------------- */

/* Waits until the descriptor is ready; false at the deadline. */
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
piece(const char *p, size_t len)
{
	return (struct iovec){ (void *)(uintptr_t)p, len };
}

/* In one piece where it fits, so that the agent wakes up once. */
static bool
send_all(int fd, struct iovec *pieces, size_t n, int64_t deadline_ns)
{
	while (n > 0) {
		struct msghdr message = { .msg_iov = pieces, .msg_iovlen = n };
		ssize_t sent = sendmsg(fd, &message, MSG_NOSIGNAL);

		if (sent < 0 && errno != EINTR && errno != EAGAIN)
			return false;
		if (sent < 0 && !wait_for(fd, POLLOUT, deadline_ns))
			return false;
		for (; n > 0 && sent >= (ssize_t)pieces->iov_len; n--)
			sent -= (ssize_t)(pieces++)->iov_len;
		if (n > 0 && sent > 0) {
			pieces->iov_base = (char *)pieces->iov_base + sent;
			pieces->iov_len -= (size_t)sent;
		}
	}
	return true;
}

struct answer_bytes {
	char text[ANSWER_MAX + 1]; /* ends with a NUL */
	size_t len;
	struct str body; /* in `text`, when it is whole */
	bool keep; /* the connection may be used again */
};

/* The value of a header line, or NULL; `head` ends with a NUL. */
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

/* Is the answer whole? Negative: it is not one that can be read. */
static int
answer_whole(struct answer_bytes *answer)
{
	char *end = strstr(answer->text, "\r\n\r\n");
	const char *length, *connection;
	unsigned long len;

	if (end == NULL)
		return answer->len < ANSWER_MAX ? 0 : -1;
	end[2] = '\0'; /* the head ends here */
	length = header(answer->text, "Content-Length");
	connection = header(answer->text, "Connection");
	answer->keep = connection == NULL ||
	    strncasecmp(connection, "close", 5) != 0;
	len = length == NULL ? ANSWER_MAX : strtoul(length, NULL, 10);
	end[2] = '\r';
	answer->body = str_from(end + 4,
	    answer->len - (size_t)(end + 4 - answer->text));
	if (len >= ANSWER_MAX || answer->body.len > len ||
	    strncmp(answer->text, "HTTP/1.1 ", 9) != 0)
		return -1;
	return answer->body.len == len;
}

/* Sends and reads; false: no answer. `ret_retry`: the connection had been
 * closed before anything was answered. */
static bool
exchange(int fd, const struct question *question, struct answer_bytes *answer,
    bool *ret_retry)
{
	struct iovec pieces[] = { piece(question->head, question->head_len),
		piece(question->body.p, question->body.len), piece("}", 1) };
	int whole = 0;

	answer->len = 0;
	*ret_retry = true;
	if (!send_all(fd, pieces, ARRAY_LEN(pieces), question->deadline_ns))
		return false;
	while (whole == 0) {
		ssize_t n;

		if (!wait_for(fd, POLLIN, question->deadline_ns)) {
			*ret_retry = false;
			return false;
		}
		n = recv(fd, answer->text + answer->len,
		    ANSWER_MAX - answer->len, 0);
		if (n == 0 || (n < 0 && errno != EINTR && errno != EAGAIN))
			return false;
		if (n < 0)
			continue;
		*ret_retry = false;
		answer->len += (size_t)n;
		answer->text[answer->len] = '\0';
		whole = answer_whole(answer);
	}
	return whole > 0;
}

static bool
ask_once(struct regent_circuit *circuit, const struct question *question,
    bool fresh, struct answer_bytes *answer, bool *ret_retry)
{
	int fd = fresh ? -1 : idle_take(circuit);
	bool old = fd >= 0, ok;

	if (!old)
		fd = open_socket(circuit);
	*ret_retry = false;
	if (fd < 0)
		return false;
	ok = exchange(fd, question, answer, ret_retry);
	*ret_retry = *ret_retry && old;
	if (ok && answer->keep)
		idle_give(circuit, fd);
	else
		IGNORE_RESULT(close(fd));
	return ok;
}

/* -- question and answer -------------------------------------------------- */

/* A key as a part of a path. */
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
	len = (size_t)snprintf(head, HEAD_MAX, "GET /v1/circuits/%s?look "
	    "HTTP/1.1\r\nHost: regent\r\nConnection: close\r\n\r\n", path);
	IGNORE_RESULT(send(fd, head, len, MSG_NOSIGNAL));
	IGNORE_RESULT(close(fd));
}

static void
question_init(struct question *question, const char *key, struct str request,
    uint32_t timeout_us)
{
	/* What comes of it is told in the ring. */
	static const char start[] = "{\"counted\":true,\"request\":";
	char path[4 * CIRCUIT_NAME_SIZE];

	question->deadline_ns = now_ns() + (int64_t)timeout_us * NS_PER_US;
	question->body = request;
	IGNORE_RESULT(path_add(path, sizeof(path), key));
	question->head_len = (size_t)snprintf(question->head, HEAD_MAX,
	    "POST /v1/circuits/%s/check HTTP/1.1\r\nHost: regent\r\n"
	    "Content-Type: application/json\r\nContent-Length: %zu\r\n\r\n%s",
	    path, strlen(start) + request.len + 1, start);
}

/* {"allow": BOOL, "reason": TEXT, "retry_after_ms": N, ...} */
static void
answer_read(const struct answer_bytes *bytes,
    struct regent_circuit_answer *answer)
{
	struct scan_answer said;

	if (strtoul(bytes->text + 9, NULL, 10) != STATUS_OK ||
	    !scan_answer(bytes->body, &said))
		return;
	if (!said.allow) {
		IGNORE_RESULT(snprintf(answer->reason, sizeof(answer->reason), "%s",
		    said.reason));
		if (said.retry_after_ms > 0)
			answer->retry_after_ms = said.retry_after_ms;
		return;
	}
	answer->allow = true;
	answer->retry_after_ms = 0;
	answer->reason[0] = '\0';
	/* It is not the policy that allows: one of the agent's permits does. */
	if (strcmp(said.reason, CIRCUIT_PROBE_REASON) == 0) {
		answer->probe = true;
		answer->ticket |= TICKET_PROBE;
	}
}

CLIENT_EXPORT bool
regent_circuit_ask(struct regent_circuit *circuit, const char *request,
    size_t len, uint32_t timeout_us, struct regent_circuit_answer *answer)
{
	struct regent_circuit_status status;
	struct answer_bytes bytes;
	struct question question;
	int saved = errno;
	bool retry;

	if (client_check(circuit, str_from("", 0), answer)) {
		client_tell(circuit, answer);
		return true;
	}
	if (len <= REGENT_CIRCUIT_REQUEST_MAX) {
		regent_circuit_look(circuit, &status);
		question_init(&question, status.name, str_from(request, len),
		    timeout_us);
		if (ask_once(circuit, &question, false, &bytes, &retry) ||
		    (retry && now_ns() < question.deadline_ns &&
		    ask_once(circuit, &question, true, &bytes, &retry)))
			answer_read(&bytes, answer);
	}
	errno = saved;
	client_tell(circuit, answer);
	return answer->allow;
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
	mem_free(circuit->dir);
	mem_free(circuit->name);
	mem_free(circuit);
}
