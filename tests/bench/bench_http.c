/* What HTTP servers do under load.
 *
 *	bench_http PORT[,PORT...] PATH CONNECTIONS RATE SECONDS [BODY]
 *
 * Asks the server at PORT of loopback for PATH, over connections that stay open; with a
 * BODY by POST. Each connection has one request outstanding. RATE is how many are sent
 * in a second, 0 as many as are answered; where one is due and no connection is free it
 * is sent late, and its time counts from when it was due. Four lines come out: requests
 * N, of all, and rate PER_SECOND, p50 MS, p99 MS. An answer other than 200 ends all.
 *
 * Several ports are asked for as long each, but in short turns, so that all have the same
 * of a machine's moods. Their lines begin with their numbers: 0.requests. */
#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include "admin.h"

enum {
	CONNS_MAX = 64,
	PORTS_MAX = 8,
	TURNS = 4, /* in a second */
	ANSWER_MAX = 64 << 10, /* bytes, with its head */
	SILENCE_MS = 10000, /* of the server, at most */
};

struct conn {
	int64_t due_ns; /* of what is asked; 0 = nothing is */
	size_t have;
	char answer[ANSWER_MAX + 1];
};

struct bench {
	struct conn conns[CONNS_MAX];
	struct pollfd fds[CONNS_MAX];
	size_t n, waiting; /* connections, and those that have asked */
	struct buf request;
	int64_t pace_ns, next_ns, end_ns; /* between two; of the next; of the turn */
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
		if (fd < 0 ||
		    connect(fd, (struct sockaddr *)&address, sizeof(address)) !=
			0)
			return bench_complain("the server", strerror(errno));
		setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
	}
	return true;
}

/* Is the answer whole? Those of interest say how long they are. */
static bool
is_whole(const struct conn *conn)
{
	static const char name[] = "\r\ncontent-length:";
	const char *body = strstr(conn->answer, "\r\n\r\n");
	const char *length = body == NULL ? NULL :
					    strcasestr(conn->answer, name);

	return length != NULL && length < body &&
	    conn->have >= (size_t)(body + 4 - conn->answer) +
		strtoul(length + strlen(name), NULL, 10);
}

static bool
read_answer(struct bench *b, size_t i)
{
	struct conn *conn = &b->conns[i];
	ssize_t n = read(b->fds[i].fd, conn->answer + conn->have,
	    ANSWER_MAX - conn->have);

	if (n <= 0)
		return bench_complain("the server", "hung up");
	conn->have += (size_t)n;
	conn->answer[conn->have] = '\0';
	if (!is_whole(conn))
		return conn->have < ANSWER_MAX ||
		    bench_complain("the answer", "has no end");
	if (strncmp(conn->answer, "HTTP/1.1 200", 12) != 0)
		return bench_complain("the server", conn->answer);
	vec_push(&b->latencies, clock_mono_ns() - conn->due_ns);
	conn->due_ns = 0;
	b->waiting--;
	conn->have = 0;
	return true;
}

/* Whoever is free asks, as long as something is due. */
static bool
ask(struct bench *b)
{
	int64_t now = clock_mono_ns();

	if (now >= b->end_ns)
		return true;
	for (size_t i = 0; i < b->n && b->next_ns <= now; i++) {
		if (b->conns[i].due_ns != 0)
			continue;
		b->conns[i].due_ns = b->pace_ns == 0 ? now : b->next_ns;
		b->next_ns += b->pace_ns;
		b->waiting++;
		if (file_write_all(b->fds[i].fd, b->request.data,
			b->request.len, NULL) != OK)
			return bench_complain("the server", "hung up");
	}
	return true;
}

/* One turn, and until all of it is answered. */
static bool
drive(struct bench *b)
{
	int64_t now, heard = clock_mono_ns();

	b->next_ns = heard + b->pace_ns;
	b->end_ns = heard + NS_PER_S / TURNS;
	for (;;) {
		struct timespec wait = { .tv_nsec = NS_PER_S / 10 };
		int ready;

		if (!ask(b))
			return false;
		now = clock_mono_ns();
		if (now >= b->end_ns && b->waiting == 0)
			return true;
		if (now < b->end_ns && b->waiting < b->n)
			wait.tv_nsec = MAX(b->next_ns - now, 0);
		ready = ppoll(b->fds, b->n, &wait, NULL);
		if (ready > 0)
			heard = now;
		else if (now - heard > SILENCE_MS * NS_PER_MS)
			return bench_complain("the server", "does not answer");
		for (size_t i = 0; ready > 0 && i < b->n; i++)
			if (b->fds[i].revents != 0 && !read_answer(b, i))
				return false;
	}
}

/* `args`: those of the program, from the path on. */
static struct bench *
bench_new(char **args, const char *body)
{
	struct bench *b = mem_zalloc(sizeof(*b));
	long rate = strtol(args[2], NULL, 10);

	b->n = strtoul(args[1], NULL, 10);
	b->pace_ns = rate <= 0 ? 0 : NS_PER_S / MAX(rate, TURNS);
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
	bench_percentiles(prefix, b->latencies.items, b->latencies.n);
	return true;
}

int
main(int argc, char **argv)
{
	struct bench *benches[PORTS_MAX];
	bool known = argc == 6 || argc == 7, ok = true;
	long conns = known ? strtol(argv[3], NULL, 10) : 0;
	long seconds = known ? strtol(argv[5], NULL, 10) : 0;
	size_t n = 0;

	if (conns < 1 || conns > CONNS_MAX || seconds < 1) {
		fprintf(stderr,
		    "usage: bench_http PORT[,PORT...] PATH CONNECTIONS RATE "
		    "SECONDS [BODY]\n");
		return 2;
	}
	for (char *port = strtok(argv[1], ","); ok && port != NULL && n < PORTS_MAX;
	     port = strtok(NULL, ",")) {
		benches[n] = bench_new(argv + 2, argv[6]);
		ok = connect_all(benches[n++], port);
	}
	for (size_t turn = 0; ok && turn < (size_t)seconds * TURNS * n; turn++)
		ok = drive(benches[turn % n]);
	for (size_t i = 0; i < n; i++) {
		const char prefix[] = { (char)('0' + i), '.', '\0' };

		ok = ok && report(benches[i], n > 1 ? prefix : "", seconds);
		bench_free(benches[i]);
	}
	return ok ? 0 : 1;
}
