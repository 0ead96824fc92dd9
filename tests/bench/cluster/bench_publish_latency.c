/* Measures the propagation latency from an operator's command to its
 * enforcement by an agent.
 *
 *   bench_publish_latency SOCKET PORT KEY
 *
 * The program alternately forces circuit KEY open and closed through the admin
 * socket SOCKET, and polls the agent's HTTP API on loopback port PORT until it
 * reports that state. enforced.p50 and enforced.p99 are measured from sending
 * the command. published.p50 and published.p99 are measured from the
 * controller's response, which directly follows the publication. All are in
 * milliseconds. */
#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include "bench/common/admin_client.h"

enum {
	ROUNDS = 50,
	/* Pause between commands, so that the state from two commands ago is
	 * not mistaken for the new one. */
	PAUSE_MS = 350,
	TIMEOUT_S = 10, /* time limit for enforcement */
	RESPONSE_MAX = 4096, /* size limit of the agent's response */
};

struct bench {
	struct bench_conn conn;
	struct arena *arena;
	int agent; /* socket connected to the agent */
	const char *key;
	uint64_t id;
	int64_t enforced[ROUNDS], published[ROUNDS];
	size_t n;
};

static bool
connect_agent(struct bench *b, const char *port)
{
	struct sockaddr_in address = {
		.sin_family = AF_INET,
		.sin_port = htons((uint16_t)strtoul(port, NULL, 10)),
		.sin_addr = { htonl(INADDR_LOOPBACK) },
	};
	int on = 1;

	b->agent = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
	if (b->agent < 0 || connect(b->agent, (struct sockaddr *)&address, sizeof(address)) != 0)
		return bench_fail("cannot connect to the agent", strerror(errno));
	setsockopt(b->agent, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
	return true;
}

/* Queries the agent and sets *ret if the circuit is in `state`. The response
 * body must end with a newline. */
static bool
query_agent(struct bench *b, const char *state, bool *ret)
{
	char text[RESPONSE_MAX], expected[64];
	int len = snprintf(text, sizeof(text),
	    "GET /v1/circuits/%s HTTP/1.1"
	    "\r\nHost: localhost\r\n\r\n",
	    b->key);
	size_t received = 0;
	const char *body;

	if (file_write_all(b->agent, text, (size_t)len, NULL) != OK)
		return bench_fail("agent", "connection closed");
	for (;;) {
		ssize_t n = read(b->agent, text + received, sizeof(text) - 1 - received);

		if (n <= 0)
			return bench_fail("agent", "connection closed");
		received += (size_t)n;
		text[received] = '\0';
		body = strstr(text, "\r\n\r\n");
		if (body != NULL && strlen(body) > 4 && text[received - 1] == '\n')
			break;
	}
	snprintf(expected, sizeof(expected), "\"state\":\"%s\"", state);
	*ret = strstr(body, expected) != NULL;
	return true;
}

/* Polls for the controller's response and stores its arrival time in *ret_ns.
 * Returns false on error. */
static bool
poll_response(struct bench *b, int timeout_ms, int64_t *ret_ns)
{
	struct pollfd fd = { b->conn.link.fd, POLLIN, 0 };
	struct str frame;
	uint64_t id;

	if (*ret_ns != 0 || poll(&fd, 1, timeout_ms) != 1)
		return true;
	if (!bench_conn_read(&b->conn))
		return false;
	while (bench_conn_frame(&b->conn, 0, &frame)) {
		if (!bench_parse_response(b->arena, frame, &id))
			return false;
		if (id == b->id)
			*ret_ns = clock_mono_ns();
		bench_conn_consume(&b->conn, BENCH_HEADER + frame.len);
	}
	return true;
}

static bool
force(struct bench *b, const char *state)
{
	struct value args;

	arena_reset(b->arena);
	args = OBJECT(b->arena, { "key", value_string_c(b->key) },
	    { "state", value_string_c(state) });
	return bench_conn_queue(&b->conn, WIRE_REQUEST,
		   FIELDS({ "id", value_int((int64_t)++b->id) },
		       { "cmd", value_string_c("circuit override") }, { "args", args })) &&
	    bench_conn_flush(&b->conn);
}

static bool
run_round(struct bench *b, const char *state)
{
	int64_t sent = clock_mono_ns(), responded = 0, enforced_at = 0;
	bool is_enforced = false;

	if (!force(b, state))
		return false;
	while (enforced_at == 0) {
		if (!poll_response(b, 0, &responded) || !query_agent(b, state, &is_enforced))
			return false;
		if (is_enforced)
			enforced_at = clock_mono_ns();
		else if (clock_mono_ns() > sent + TIMEOUT_S * NS_PER_S)
			return bench_fail("agent", "the command was not enforced in time");
	}
	if (!poll_response(b, TIMEOUT_S * 1000, &responded))
		return false;
	b->enforced[b->n] = enforced_at - sent;
	/* The agent may enforce the command before its response is read here. */
	b->published[b->n++] = MAX(enforced_at - responded, 0);
	return true;
}

static bool
run(struct bench *b, char **args)
{
	struct timespec pause = { .tv_nsec = PAUSE_MS * NS_PER_MS };

	b->arena = arena_new();
	b->key = args[2];
	if (!bench_conn_open(&b->conn, args[0], NULL) || !connect_agent(b, args[1]))
		return false;
	for (int i = 0; i < ROUNDS; i++) {
		if (!run_round(b, i % 2 == 0 ? "open" : "closed"))
			return false;
		nanosleep(&pause, NULL);
	}
	bench_print_percentiles("enforced.", b->enforced, b->n);
	bench_print_percentiles("published.", b->published, b->n);
	return true;
}

int
main(int argc, char **argv)
{
	static struct bench b = { .conn.link.fd = -1, .agent = -1 };
	bool ok;

	if (argc != 4) {
		fprintf(stderr, "usage: bench_publish_latency SOCKET PORT KEY\n");
		return 2;
	}
	ok = run(&b, argv + 1);
	bench_conn_fini(&b.conn);
	if (b.agent >= 0)
		close(b.agent);
	arena_free(b.arena);
	return ok ? 0 : 1;
}
