/* Measures the throughput and latency of replicated writes.
 *
 *   bench_commits SOCKET CLIENTS SECONDS
 *   bench_commits HOST:PORT CLIENTS SECONDS PKI
 *
 * SOCKET is the leader's admin socket, HOST:PORT its TLS admin address, and PKI
 * a directory with an operator's certificate. Each client repeatedly puts its
 * own target with a 256-byte label and has one request outstanding. Eight
 * clients share a connection. Requests are not deduplicated, because etcd's are
 * not either.
 *
 * A put counts when its response arrives, which is after the LMDB commit. The
 * output is rate PER_SECOND, p50 MS, p95 MS and p99 MS. Any error response
 * ends the run. */
#include <poll.h>
#include <stdlib.h>

#include "bench/common/admin_client.h"

enum {
	VALUE_BYTES = 256,
	PER_CONN = 8, /* clients per connection */
	CLIENTS_MAX = 512,
	CONNS_MAX = CLIENTS_MAX / PER_CONN,
	SECONDS_MAX = 600,
	WARM_UP_MS = 500,
	RESPONSE_TIMEOUT_MS = 10000, /* response timeout */
};

struct client {
	int64_t sent_ns; /* send time of the outstanding put */
};

struct conn {
	struct bench_conn admin;
	size_t first, n_clients; /* range of clients on this connection */
};

struct bench {
	struct conn conns[CONNS_MAX];
	size_t n_conns;
	struct client clients[CLIENTS_MAX]; /* the request ID is the index + 1 */
	size_t n_clients;
	struct rng rng;
	struct arena *arena; /* reset for each frame */
	int64_t begin_ns, end_ns; /* measurement interval */
	VEC(int64_t) latencies;
};

/* Requests */

static bool
put(struct bench *b, struct conn *conn, struct client *client)
{
	unsigned char random[VALUE_BYTES / 2];
	char text[2 * sizeof(random) + 1], key[64];
	struct value labels, spec, args;
	size_t i = (size_t)(client - b->clients);

	for (size_t k = 0; k < sizeof(random); k++)
		random[k] = (unsigned char)rng_below(&b->rng, 256);
	hex_encode(random, sizeof(random), text);
	snprintf(key, sizeof(key), "bench/load/pool/client-%zu", i);
	arena_reset(b->arena);
	labels = OBJECT(b->arena, { "value", value_string_c(text) });
	spec = OBJECT(b->arena, { "min", value_int(1) }, { "max", value_int(10) },
	    { "labels", labels });
	args = OBJECT(b->arena, { "key", value_string_c(key) }, { "spec", spec });
	client->sent_ns = clock_mono_ns();
	return bench_conn_queue(&conn->admin, WIRE_REQUEST,
	    FIELDS({ "id", value_int((int64_t)i + 1) }, { "cmd", value_string_c("target put") },
		{ "args", args }));
}

/* Records the latency of a response and queues that client's next put. */
static bool
handle_response(struct bench *b, struct conn *conn, struct str frame, int64_t now)
{
	struct client *client;
	uint64_t id;

	arena_reset(b->arena);
	if (!bench_parse_response(b->arena, frame, &id))
		return false;
	if (id == 0)
		return true;
	if (id <= conn->first || id > conn->first + conn->n_clients)
		return bench_fail("bad response", "unknown request ID");
	client = &b->clients[id - 1];
	if (client->sent_ns >= b->begin_ns && now < b->end_ns)
		vec_push(&b->latencies, now - client->sent_ns);
	return now >= b->end_ns || put(b, conn, client);
}

static bool
read_responses(struct bench *b, struct conn *conn)
{
	int64_t now;
	struct str frame;
	size_t at = 0;

	if (!bench_conn_read(&conn->admin))
		return false;
	now = clock_mono_ns();
	while (bench_conn_frame(&conn->admin, at, &frame)) {
		if (!handle_response(b, conn, frame, now))
			return false;
		at += BENCH_HEADER + frame.len;
	}
	bench_conn_consume(&conn->admin, at);
	return bench_conn_flush(&conn->admin);
}

/* Benchmark run */

static bool
start_clients(struct bench *b, const char *address, struct pki *pki)
{
	for (size_t i = 0; i < b->n_clients; i++) {
		struct conn *conn = &b->conns[i / PER_CONN];

		if (i % PER_CONN == 0) {
			b->n_conns++;
			if (!bench_conn_open(&conn->admin, address, pki))
				return false;
			conn->first = i;
		}
		conn->n_clients++;
		if (!put(b, conn, &b->clients[i]))
			return false;
	}
	for (size_t i = 0; i < b->n_conns; i++)
		if (!bench_conn_flush(&b->conns[i].admin))
			return false;
	return true;
}

static bool
run_loop(struct bench *b)
{
	struct pollfd fds[CONNS_MAX];

	for (size_t i = 0; i < b->n_conns; i++)
		fds[i] = (struct pollfd){ b->conns[i].admin.link.fd, POLLIN, 0 };
	while (clock_mono_ns() < b->end_ns) {
		int ready = poll(fds, b->n_conns, RESPONSE_TIMEOUT_MS);

		if (ready == 0)
			return bench_fail("controller", "response timed out");
		for (size_t i = 0; ready > 0 && i < b->n_conns; i++)
			if (fds[i].revents != 0 && !read_responses(b, &b->conns[i]))
				return false;
	}
	return true;
}

static bool
print_results(struct bench *b, long seconds)
{
	size_t n = b->latencies.n;

	if (n == 0)
		return bench_fail("no results", "no write was committed");
	printf("rate %.0f\n", (double)n / (double)seconds);
	bench_print_percentiles("", b->latencies.items, n);
	return true;
}

int
main(int argc, char **argv)
{
	static struct bench b;
	bool argc_ok = argc == 4 || argc == 5, ok;
	long clients = argc_ok ? strtol(argv[2], NULL, 10) : 0;
	long seconds = argc_ok ? strtol(argv[3], NULL, 10) : 0;
	struct pki *pki = NULL;
	struct diag diag = { 0 };

	if (clients < 1 || clients > CLIENTS_MAX || seconds < 1 || seconds > SECONDS_MAX) {
		fprintf(stderr, "usage: bench_commits SOCKET|HOST:PORT CLIENTS SECONDS [PKI]\n");
		return 2;
	}
	if (argc == 5 && pki_open(argv[4], &pki, &diag) != OK) {
		bench_fail(argv[4], diag.text);
		return 1;
	}
	b.n_clients = (size_t)clients;
	b.arena = arena_new();
	rng_seed(&b.rng, rng_os_u64());
	b.begin_ns = clock_mono_ns() + WARM_UP_MS * NS_PER_MS;
	b.end_ns = b.begin_ns + seconds * NS_PER_S;
	ok = start_clients(&b, argv[1], pki) && run_loop(&b) && print_results(&b, seconds);
	for (size_t i = 0; i < b.n_conns; i++)
		bench_conn_fini(&b.conns[i].admin);
	pki_close(pki);
	vec_fini(&b.latencies);
	arena_free(b.arena);
	return ok ? 0 : 1;
}
