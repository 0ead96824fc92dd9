/* Measures the latency of a per-request policy check on the agent's Unix socket.
 *
 *   bench_request_policy SOCKET CIRCUIT REQUEST RATE SECONDS
 *
 * The program first reports failed calls until the circuit opens. Its threads
 * then check REQUEST at a total of RATE per second, with a timeout of 1.5 ms
 * after which the call counts as denied. As a baseline, each check is
 * followed by a round trip to a thread that runs one calibration loop.
 *
 * Output: rate N, p50 MS, p99 MS, allowed PERCENT, baseline.p50 MS and
 * baseline.p99 MS. */
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <time.h>
#include <unistd.h>

#include "base/base.h"
#include "bench/common/calibration_loop.h"

enum {
	THREADS = 4,
	RATE_MAX = 100000,
	SECONDS_MAX = 60,
	TIMEOUT_US = 1500, /* timeout of one check */
	OPEN_S = 60, /* time limit for opening the circuit */
	OPEN_STEP_MS = 1,
	MESSAGE_MAX = 4096, /* bytes of a request or a response */
};

struct client {
	const char *socket, *circuit;
	int fd; /* -1 if there is no connection */
	char response[MESSAGE_MAX];
};

struct worker {
	struct client client;
	const char *request;
	int64_t begin_ns, step_ns, end_ns;
	int64_t *latency_ns, *baseline_ns;
	size_t n, max, allowed;
	pthread_t thread;
};

static void
sleep_until(int64_t at_ns)
{
	struct timespec at = { at_ns / NS_PER_S, at_ns % NS_PER_S };

	(void)clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &at, NULL);
}

static void
client_disconnect(struct client *client)
{
	if (client->fd >= 0)
		(void)close(client->fd);
	client->fd = -1;
}

static bool
client_connect(struct client *client)
{
	struct sockaddr_un address = { .sun_family = AF_UNIX };

	(void)snprintf(address.sun_path, sizeof(address.sun_path), "%s", client->socket);
	client->fd = socket(AF_UNIX, SOCK_STREAM, 0);
	return connect(client->fd, (const struct sockaddr *)&address, sizeof(address)) == 0;
}

/* Reads one response, and returns false if it is not complete at `deadline_ns`. */
static bool
client_receive(struct client *client, int64_t deadline_ns)
{
	static const char length_header[] = "Content-Length:";
	char *text = client->response;
	size_t len = 0;

	while (len < MESSAGE_MAX - 1) {
		int64_t left_ns = MAX(deadline_ns - clock_mono_ns(), 0);
		struct timespec left = { left_ns / NS_PER_S, left_ns % NS_PER_S };
		struct pollfd readable = { .fd = client->fd, .events = POLLIN };
		const char *length, *body;
		ssize_t n;

		if (ppoll(&readable, 1, &left, NULL) != 1)
			return false;
		n = read(client->fd, text + len, MESSAGE_MAX - 1 - len);
		if (n <= 0)
			return false;
		len += (size_t)n;
		text[len] = '\0';
		length = strstr(text, length_header);
		body = strstr(text, "\r\n\r\n");
		if (length != NULL && body != NULL &&
		    strlen(body + 4) >= strtoul(length + strlen(length_header), NULL, 10))
			return true;
	}
	return false;
}

/* Sends a POST request, and returns true if the response arrives in time. Otherwise closes the
 * connection, so that a late response cannot pass for the next one. */
static bool
client_post(struct client *client, const char *path, const char *body, int64_t timeout_ns)
{
	int64_t deadline_ns = clock_mono_ns() + timeout_ns;
	char request[MESSAGE_MAX];
	int len = snprintf(request, sizeof(request),
	    "POST %s HTTP/1.1\r\nHost: localhost\r\nContent-Length: %zu\r\n\r\n%s", path,
	    strlen(body), body);

	if (len < MESSAGE_MAX && (client->fd >= 0 || client_connect(client)) &&
	    send(client->fd, request, (size_t)len, MSG_NOSIGNAL) == len &&
	    client_receive(client, deadline_ns))
		return true;
	client_disconnect(client);
	return false;
}

/* Returns true if the agent admits `request`, which is JSON, in time. */
static bool
client_check(struct client *client, const char *request, int64_t timeout_ns)
{
	char path[MESSAGE_MAX / 4], body[MESSAGE_MAX / 4];

	(void)snprintf(path, sizeof(path), "/v1/circuits/%s/check", client->circuit);
	(void)snprintf(body, sizeof(body), "{\"request\": %s}", request);
	return client_post(client, path, body, timeout_ns) &&
	    strstr(client->response, "\"allow\":true") != NULL;
}

static void *
run_worker(void *data)
{
	struct worker *w = data;
	struct calibrate_echo *partner = calibrate_echo_new();
	int64_t at = w->begin_ns;

	for (; at < w->end_ns && w->n < w->max; at += w->step_ns) {
		int64_t begin;

		sleep_until(at);
		begin = clock_mono_ns();
		w->allowed += client_check(&w->client, w->request, TIMEOUT_US * INT64_C(1000));
		w->latency_ns[w->n] = clock_mono_ns() - begin;
		begin = clock_mono_ns();
		calibrate_round_trip(partner);
		w->baseline_ns[w->n++] = clock_mono_ns() - begin;
	}
	calibrate_echo_free(partner);
	client_disconnect(&w->client);
	return NULL;
}

static bool
fail_until_open(struct client *client)
{
	int64_t at = clock_mono_ns(), end = at + OPEN_S * NS_PER_S;
	char failure[MESSAGE_MAX / 4];

	(void)snprintf(failure, sizeof(failure),
	    "{\"outcomes\": [{\"circuit\": \"%s\", \"ok\": false, \"duration_ms\": 1}]}",
	    client->circuit);
	for (; at < end; at += OPEN_STEP_MS * NS_PER_MS) {
		sleep_until(at);
		if (!client_check(client, "{}", OPEN_S * NS_PER_S))
			return strstr(client->response, "\"allow\":false") != NULL;
		if (!client_post(client, "/v1/outcomes", failure, OPEN_S * NS_PER_S))
			return false;
	}
	return false;
}

static int
compare(const void *a, const void *b)
{
	int64_t x = *(const int64_t *)a, y = *(const int64_t *)b;

	return x < y ? -1 : x > y;
}

static void
measure(struct client client, const char *request, unsigned rate, unsigned seconds)
{
	size_t max = (size_t)rate * seconds / THREADS + 1, n = 0, allowed = 0;
	int64_t *latencies = mem_calloc(THREADS * max, sizeof(*latencies));
	int64_t *baseline = mem_calloc(THREADS * max, sizeof(*baseline));
	int64_t begin = clock_mono_ns() + 10 * NS_PER_MS;
	int64_t step = THREADS * NS_PER_S / rate;
	struct worker workers[THREADS];
	unsigned i;

	for (i = 0; i < THREADS; i++) {
		workers[i] = (struct worker){ .client = client,
			.request = request,
			.max = max,
			.step_ns = step,
			.begin_ns = begin + i * step / THREADS,
			.end_ns = begin + seconds * NS_PER_S,
			.latency_ns = latencies + i * max,
			.baseline_ns = baseline + i * max };
		if (pthread_create(&workers[i].thread, NULL, run_worker, &workers[i]) != 0)
			abort();
	}
	for (i = 0; i < THREADS; i++) {
		if (pthread_join(workers[i].thread, NULL) != 0)
			abort();
		memmove(latencies + n, workers[i].latency_ns, workers[i].n * sizeof(*latencies));
		memmove(baseline + n, workers[i].baseline_ns, workers[i].n * sizeof(*baseline));
		n += workers[i].n;
		allowed += workers[i].allowed;
	}
	qsort(latencies, n, sizeof(*latencies), compare);
	printf("rate %.0f\np50 %.3f\np99 %.3f\nallowed %.1f\n",
	    (double)n * 1e9 / (double)(clock_mono_ns() - begin), (double)latencies[n / 2] / 1e6,
	    (double)latencies[n * 99 / 100] / 1e6, (double)allowed * 100 / (double)n);
	qsort(baseline, n, sizeof(*baseline), compare);
	printf("baseline.p50 %.3f\nbaseline.p99 %.3f\n", (double)baseline[n / 2] / 1e6,
	    (double)baseline[n * 99 / 100] / 1e6);
	mem_free(latencies);
	mem_free(baseline);
}

int
main(int argc, char **argv)
{
	struct client client = { .fd = -1 };
	unsigned long rate = argc == 6 ? strtoul(argv[4], NULL, 10) : 0;
	unsigned long seconds = argc == 6 ? strtoul(argv[5], NULL, 10) : 0;

	if (rate < THREADS || rate > RATE_MAX || seconds < 1 || seconds > SECONDS_MAX) {
		fputs("usage: bench_request_policy SOCKET CIRCUIT REQUEST RATE SECONDS\n", stderr);
		return 2;
	}
	client.socket = argv[1];
	client.circuit = argv[2];
	if (!fail_until_open(&client)) {
		fprintf(stderr, "bench_request_policy: circuit %s did not open\n", argv[2]);
		return 1;
	}
	client_disconnect(&client); /* Each worker opens its own connection. */
	measure(client, argv[3], (unsigned)rate, (unsigned)seconds);
	return 0;
}
