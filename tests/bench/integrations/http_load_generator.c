/* HTTP load generator that measures throughput and latency.
 *
 *   http_load_generator PORT[,PORT...] PATH CONNECTIONS RATE SECONDS [BODY]
 *
 * It requests PATH from a loopback port over keep-alive connections, with POST
 * if BODY is given. Each connection has one request outstanding. RATE is in
 * requests per second, and 0 means unlimited. Latency counts from a request's
 * scheduled time, which avoids coordinated omission. The output is requests N,
 * rate PER_SECOND, p50 MS, p95 MS and p99 MS. Any status other than 200 ends the run.
 *
 * Several ports are loaded for SECONDS each, in short alternating turns, so
 * that machine noise affects them equally. Their output lines start with their
 * index, as in 0.requests. */
#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include "bench/common/admin_client.h"

enum {
	CONNS_MAX = 64,
	PORTS_MAX = 8,
	TURNS = 4, /* turns per second */
	RESPONSE_MAX = 64 << 10, /* bytes, including the headers */
	RESPONSE_TIMEOUT_MS = 10000, /* response timeout */
};

struct conn {
	int64_t scheduled_ns; /* scheduled time of the request; 0 if idle */
	size_t len;
	char response[RESPONSE_MAX + 1];
};

struct bench {
	struct conn conns[CONNS_MAX];
	struct pollfd fds[CONNS_MAX];
	size_t n, waiting; /* all connections; those awaiting a response */
	struct buf request;
	int64_t interval_ns, next_ns, end_ns; /* request interval; next request; end of turn */
	VEC(int64_t) latencies;
};

static bool
connect_all(struct bench *b, const char *port)
{
	struct sockaddr_in address = {
		.sin_family = AF_INET,
		.sin_port = htons((uint16_t)strtoul(port, NULL, 10)),
		.sin_addr = { htonl(INADDR_LOOPBACK) },
	};
	int on = 1;

	for (size_t i = 0; i < b->n; i++) {
		int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

		b->fds[i] = (struct pollfd){ .fd = fd, .events = POLLIN };
		if (fd < 0 || connect(fd, (struct sockaddr *)&address, sizeof(address)) != 0)
			return bench_fail("cannot connect", strerror(errno));
		setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
	}
	return true;
}

/* Returns true if the response is complete. It must have a Content-Length header. */
static bool
response_is_complete(const struct conn *conn)
{
	static const char name[] = "\r\ncontent-length:";
	const char *body = strstr(conn->response, "\r\n\r\n");
	const char *length = body == NULL ? NULL : strcasestr(conn->response, name);

	return length != NULL && length < body &&
	    conn->len >=
	    (size_t)(body + 4 - conn->response) + strtoul(length + strlen(name), NULL, 10);
}

static bool
read_response(struct bench *b, size_t i)
{
	struct conn *conn = &b->conns[i];
	ssize_t n = read(b->fds[i].fd, conn->response + conn->len, RESPONSE_MAX - conn->len);

	if (n <= 0)
		return bench_fail("server", "connection closed");
	conn->len += (size_t)n;
	conn->response[conn->len] = '\0';
	if (!response_is_complete(conn))
		return conn->len < RESPONSE_MAX || bench_fail("response", "too large");
	if (strncmp(conn->response, "HTTP/1.1 200", 12) != 0)
		return bench_fail("unexpected response", conn->response);
	vec_push(&b->latencies, clock_mono_ns() - conn->scheduled_ns);
	conn->scheduled_ns = 0;
	b->waiting--;
	conn->len = 0;
	return true;
}

/* Sends the requests whose time has come on idle connections. */
static bool
send_requests(struct bench *b)
{
	int64_t now = clock_mono_ns();

	if (now >= b->end_ns)
		return true;
	for (size_t i = 0; i < b->n && b->next_ns <= now; i++) {
		if (b->conns[i].scheduled_ns != 0)
			continue;
		b->conns[i].scheduled_ns = b->interval_ns == 0 ? now : b->next_ns;
		b->next_ns += b->interval_ns;
		b->waiting++;
		if (file_write_all(b->fds[i].fd, b->request.data, b->request.len, NULL) != OK)
			return bench_fail("server", "connection closed");
	}
	return true;
}

/* Runs one turn and waits for all its responses. */
static bool
run_turn(struct bench *b)
{
	int64_t now, last_activity = clock_mono_ns();

	b->next_ns = last_activity + b->interval_ns;
	b->end_ns = last_activity + NS_PER_S / TURNS;
	for (;;) {
		struct timespec wait = { .tv_nsec = NS_PER_S / 10 };
		int ready;

		if (!send_requests(b))
			return false;
		now = clock_mono_ns();
		if (now >= b->end_ns && b->waiting == 0)
			return true;
		if (now < b->end_ns && b->waiting < b->n)
			wait.tv_nsec = MAX(b->next_ns - now, 0);
		ready = ppoll(b->fds, b->n, &wait, NULL);
		if (ready > 0)
			last_activity = now;
		else if (now - last_activity > RESPONSE_TIMEOUT_MS * NS_PER_MS)
			return bench_fail("server", "response timed out");
		for (size_t i = 0; ready > 0 && i < b->n; i++)
			if (b->fds[i].revents != 0 && !read_response(b, i))
				return false;
	}
}

/* `args` holds the command-line arguments from PATH on. */
static struct bench *
bench_new(char **args, const char *body)
{
	struct bench *b = mem_zalloc(sizeof(*b));
	long rate = strtol(args[2], NULL, 10);

	b->n = strtoul(args[1], NULL, 10);
	b->interval_ns = rate <= 0 ? 0 : NS_PER_S / MAX(rate, TURNS);
	buf_printf(&b->request,
	    "%s %s HTTP/1.1\r\nHost: localhost\r\n"
	    "Content-Type: application/json\r\nContent-Length: %zu\r\n\r\n%s",
	    body != NULL ? "POST" : "GET", args[0], body != NULL ? strlen(body) : 0,
	    body != NULL ? body : "");
	return b;
}

static void
bench_free(struct bench *b)
{
	for (size_t i = 0; i < b->n; i++)
		if (b->fds[i].fd > 0)
			close(b->fds[i].fd);
	vec_fini(&b->latencies);
	buf_fini(&b->request);
	mem_free(b);
}

static bool
report(struct bench *b, const char *prefix, long seconds)
{
	if (b->latencies.n == 0)
		return false;
	printf("%srequests %zu\n%srate %.0f\n", prefix, b->latencies.n, prefix,
	    (double)b->latencies.n / (double)seconds);
	bench_print_percentiles(prefix, b->latencies.items, b->latencies.n);
	return true;
}

int
main(int argc, char **argv)
{
	struct bench *benches[PORTS_MAX];
	bool argc_ok = argc == 6 || argc == 7, ok = true;
	long conns = argc_ok ? strtol(argv[3], NULL, 10) : 0;
	long seconds = argc_ok ? strtol(argv[5], NULL, 10) : 0;
	size_t n = 0;

	if (conns < 1 || conns > CONNS_MAX || seconds < 1) {
		fprintf(stderr,
		    "usage: http_load_generator PORT[,PORT...] PATH CONNECTIONS RATE SECONDS "
		    "[BODY]\n");
		return 2;
	}
	for (char *port = strtok(argv[1], ","); ok && port != NULL && n < PORTS_MAX;
	    port = strtok(NULL, ",")) {
		benches[n] = bench_new(argv + 2, argv[6]);
		ok = connect_all(benches[n++], port);
	}
	for (size_t turn = 0; ok && turn < (size_t)seconds * TURNS * n; turn++)
		ok = run_turn(benches[turn % n]);
	for (size_t i = 0; i < n; i++) {
		const char prefix[] = { (char)('0' + i), '.', '\0' };

		ok = ok && report(benches[i], n > 1 ? prefix : "", seconds);
		bench_free(benches[i]);
	}
	return ok ? 0 : 1;
}
