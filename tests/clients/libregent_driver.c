/* Conformance driver for libregent: reads one JSON command per line, and prints one
 * result per line. Its HTTP client reaches only the loopback address. */
#include <arpa/inet.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#include "api/wire/wire.h"
#include "regent/circuit.h"

struct batch {
	struct regent_circuit *circuit;
	struct regent_call_options options;
	const char *request;
	uint16_t port;
	bool is_function;
	size_t count;
	atomic_size_t next;
	struct value *results;
};

struct exchange {
	const struct batch *batch;
	int status; /* 0 without a response. */
};

static struct arena *arena;
static struct map circuits;

/* Reads until the server closes the connection. */
static enum regent_result
receive(int fd, int64_t deadline_ns, struct buf *response)
{
	for (;;) {
		int64_t left_ns = deadline_ns - clock_mono_ns();
		struct pollfd readable = { .fd = fd, .events = POLLIN };
		char chunk[4096];
		ssize_t n;

		if (left_ns <= 0)
			return REGENT_RESULT_TIMEOUT;
		if (poll(&readable, 1, (int)(MIN(left_ns, NS_PER_S) / NS_PER_MS) + 1) <= 0)
			continue;
		n = read(fd, chunk, sizeof(chunk));
		if (n <= 0)
			return response->len > strlen("HTTP/1.1 200") ? REGENT_RESULT_OK :
			    REGENT_RESULT_ERROR;
		buf_add(response, chunk, (size_t)n);
	}
}

static enum regent_result
classify(struct exchange *x, const char *response, struct regent_attempt *attempt)
{
	const char *retry_after = strcasestr(response, "\nretry-after:");
	int status = (int)strtol(response + strlen("HTTP/1.1 "), NULL, 10);

	if (x->batch->is_function && status >= 400)
		return REGENT_RESULT_ERROR;
	x->status = status;
	if (retry_after != NULL)
		attempt->retry_after_ms =
		    (uint32_t)strtol(strchr(retry_after, ':') + 1, NULL, 10) * 1000;
	if (status == 429 || (status >= 500 && retry_after != NULL))
		return REGENT_RESULT_OVERLOAD;
	if (status >= 502 && status <= 504)
		return REGENT_RESULT_GATEWAY_ERROR;
	return status >= 500 ? REGENT_RESULT_5XX : REGENT_RESULT_OK;
}

static enum regent_result
send_request(void *arg, struct regent_attempt *attempt)
{
	struct exchange *x = arg;
	const struct sockaddr_in to = { .sin_family = AF_INET, .sin_port = htons(x->batch->port),
		.sin_addr.s_addr = htonl(INADDR_LOOPBACK) };
	int fd = socket(AF_INET, SOCK_STREAM, 0);
	enum regent_result result = REGENT_RESULT_CONNECT_FAILURE;
	struct buf response = { 0 };

	x->status = 0;
	if (connect(fd, (const struct sockaddr *)&to, sizeof(to)) == 0 &&
	    send(fd, x->batch->request, strlen(x->batch->request), MSG_NOSIGNAL) > 0)
		result = receive(fd, attempt->deadline_ns, &response);
	if (result == REGENT_RESULT_OK)
		result = classify(x, buf_cstr(&response), attempt);
	buf_fini(&response);
	IGNORE_RESULT(close(fd));
	return result;
}

static void *
make_calls(void *arg)
{
	struct batch *batch = arg;

	for (size_t i; (i = atomic_fetch_add(&batch->next, 1)) < batch->count;) {
		struct exchange x = { .batch = batch };
		struct regent_circuit_decision decision;
		enum regent_result result = regent_circuit_call(batch->circuit, &batch->options,
		    send_request, &x, &decision);

		batch->results[i] = x.status != 0 ? value_int(x.status) : value_string_c(
		    result == REGENT_RESULT_OPEN ? "open" :
		    result == REGENT_RESULT_LIMIT ? "limit" :
		    result == REGENT_RESULT_TIMEOUT ? "timeout" : "error");
	}
	return NULL;
}

static const char *
get_text(struct value command, const char *name, const char *fallback)
{
	struct str text = wire_str_or(command, name, str_from_c(fallback));

	return arena_strndup(arena, text.p, text.len);
}

static size_t
get_count(struct value command, const char *name)
{
	return (size_t)MAX(value_to_double(wire_get(command, name)), 1.0);
}

static struct regent_circuit *
get_circuit(struct value command)
{
	const char *name = get_text(command, "circuit", "");
	struct regent_circuit *circuit = map_get(&circuits, str_from_c(name));

	if (circuit == NULL) {
		MUST(regent_circuit_open(getenv("REGENT_CIRCUIT_DIR"), name, &circuit) == 0);
		IGNORE_RESULT(map_put(&circuits, str_from_c(name), circuit));
	}
	return circuit;
}

static void
run_call(struct value command)
{
	const char *method = get_text(command, "method", "GET");
	struct value metadata = wire_get(command, "metadata");
	struct batch batch = { .circuit = get_circuit(command),
		.count = get_count(command, "count"),
		.is_function = strcmp(get_text(command, "via", ""), "function") == 0,
		.options.caller = get_text(command, "key", "") };
	size_t n = get_count(command, "concurrency");
	pthread_t *threads = arena_array(arena, n, sizeof(*threads));
	struct buf json = { 0 };
	char *path;

	batch.port = (uint16_t)strtol(get_text(command, "url", "") + strlen("http://127.0.0.1:"),
	    &path, 10);
	batch.request = arena_printf(arena, "%s %s HTTP/1.1\r\nHost: 127.0.0.1:%u\r\n"
	    "Content-Length: 0\r\nConnection: close\r\n\r\n", method,
	    path[0] == '\0' ? "/" : path, batch.port);
	batch.results = arena_array(arena, batch.count, sizeof(*batch.results));
	batch.options.caller_len = strlen(batch.options.caller);
	batch.options.non_idempotent = strcmp(method, "POST") == 0 || strcmp(method, "PATCH") == 0;
	if (metadata.len != 0) {
		value_to_json(value_nest(arena, STR("metadata"), metadata), JSON_COMPACT, &json);
		batch.options.request = buf_cstr(&json);
	}
	for (size_t i = 1; i < n; i++)
		MUST(pthread_create(&threads[i], NULL, make_calls, &batch) == 0);
	make_calls(&batch);
	for (size_t i = 1; i < n; i++)
		MUST(pthread_join(threads[i], NULL) == 0);
	buf_clear(&json);
	value_to_json(value_array(batch.results, batch.count), JSON_COMPACT, &json);
	printf("{\"results\": %s}\n", buf_cstr(&json));
	buf_fini(&json);
}

static void
run_fork(struct value command)
{
	pid_t pid = fork();
	int status;

	if (pid == 0) {
		run_call(command);
		_exit(0);
	}
	MUST(pid > 0 && waitpid(pid, &status, 0) == pid && status == 0);
}

static void
run_state(struct value command)
{
	static const char *const states[] = { "unknown", "closed", "open", "half_open" };
	struct regent_circuit_status status;

	regent_circuit_get_status(get_circuit(command), &status);
	printf("{\"state\": \"%s\", \"settings\": %s}\n", states[status.state],
	    status.settings[0] == '\0' ? "null" : status.settings);
}

int
main(void)
{
	struct map_entry *entry;
	char line[8192];

	arena = arena_new();
	setlinebuf(stdout);
	while (fgets(line, sizeof(line), stdin) != NULL) {
		struct value command;
		const char *op;

		MUST(value_from_json(arena, str_from_c(line), NULL, &command, NULL) == OK);
		op = get_text(command, "op", "");
		if (strcmp(op, "state") == 0)
			run_state(command);
		else if (strcmp(op, "call") == 0)
			run_call(command);
		else if (strcmp(op, "fork") == 0)
			run_fork(command);
		else
			puts("{\"unsupported\": true}");
	}
	for (size_t i = 0; (entry = map_next(&circuits, &i)) != NULL;)
		regent_circuit_close(entry->data);
	map_fini(&circuits);
	arena_free(arena);
	return 0;
}
