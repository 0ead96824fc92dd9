/* Conformance driver for libregent: reads one JSON command per line, and prints one
 * result per line. Its HTTP client reaches only the loopback address. */
#include <arpa/inet.h>
#include <inttypes.h>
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
	bool is_function, is_nested, has_fallback;
	int failure_status;
	int64_t deadline_ms, cancel_ms; /* 0 if there is none. */
	size_t count;
	atomic_size_t next;
	struct value *results;
};

struct exchange {
	const struct batch *batch;
	int status; /* 0 without a response. */
	int64_t cancel_ns;
};

struct watched_circuit {
	struct regent_circuit *circuit;
	struct buf events; /* The members of a JSON array. */
};

static const char *const state_names[] = { "unknown", "closed", "open", "half_open" };
static int64_t local_now_ms;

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
	const char *length = strcasestr(response, "\ncontent-length:");
	const char *body = strstr(response, "\r\n\r\n");
	const char *retry_after = strcasestr(response, "\nretry-after:");
	int status = (int)strtol(response + strlen("HTTP/1.1 "), NULL, 10);

	if (body == NULL ||
	    (length != NULL && strlen(body + 4) < strtoul(strchr(length, ':') + 1, NULL, 10)))
		return REGENT_RESULT_ERROR;
	if (x->batch->is_function && status >= 400)
		return REGENT_RESULT_ERROR;
	x->status = status;
	if (status == x->batch->failure_status)
		return REGENT_RESULT_ERROR;
	if (retry_after != NULL)
		attempt->retry_after_ms = (uint32_t)strtol(strchr(retry_after, ':') + 1, NULL, 10) *
		    1000;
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
	uint16_t port = attempt->instance == NULL ?
	    x->batch->port :
	    (uint16_t)strtol(strchr(attempt->instance, ':') + 1, NULL, 10);
	const struct sockaddr_in to = { .sin_family = AF_INET,
		.sin_port = htons(port),
		.sin_addr.s_addr = htonl(INADDR_LOOPBACK) };
	int fd = socket(AF_INET, SOCK_STREAM, 0);
	enum regent_result result = REGENT_RESULT_CONNECT_FAILURE;
	struct buf response = { 0 };

	x->status = 0;
	if (connect(fd, (const struct sockaddr *)&to, sizeof(to)) == 0 &&
	    send(fd, x->batch->request, strlen(x->batch->request), MSG_NOSIGNAL) > 0)
		result = receive(fd, MIN(attempt->deadline_ns, x->cancel_ns), &response);
	if (result == REGENT_RESULT_TIMEOUT && x->cancel_ns < attempt->deadline_ns)
		result = REGENT_RESULT_CANCELED;
	if (result == REGENT_RESULT_OK)
		result = classify(x, buf_cstr(&response), attempt);
	buf_fini(&response);
	IGNORE_RESULT(close(fd));
	return result;
}

static enum regent_result
send_nested(void *arg, struct regent_attempt *attempt)
{
	struct exchange *x = arg;
	struct regent_circuit_decision decision;
	enum regent_result result = regent_circuit_call(x->batch->circuit, &x->batch->options,
	    send_request, x, &decision);

	UNUSED(attempt);
	return x->status != 0 ? REGENT_RESULT_OK : result;
}

static void *
make_calls(void *arg)
{
	struct batch *batch = arg;

	for (size_t i; (i = atomic_fetch_add(&batch->next, 1)) < batch->count;) {
		struct exchange x = { .batch = batch,
			.cancel_ns = batch->cancel_ms == 0 ?
			    INT64_MAX :
			    clock_mono_ns() + batch->cancel_ms * NS_PER_MS };
		struct regent_call_options options = batch->options;
		struct regent_circuit_decision decision;
		enum regent_result result;

		if (batch->deadline_ms != 0)
			options.deadline_ns = clock_mono_ns() + batch->deadline_ms * NS_PER_MS;
		result = regent_circuit_call(batch->circuit, &options,
		    batch->is_nested ? send_nested : send_request, &x, &decision);
		batch->results[i] = x.status != 0 ?
		    value_int(x.status) :
		    value_string_c(result == REGENT_RESULT_CANCELED ? "canceled" :
			    batch->has_fallback			    ? "fallback" :
			    result == REGENT_RESULT_OPEN	    ? "open" :
			    result == REGENT_RESULT_LIMIT	    ? "limit" :
			    result == REGENT_RESULT_TIMEOUT	    ? "timeout" :
								      "error");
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

static int64_t
local_clock(void *arg)
{
	UNUSED(arg);
	return local_now_ms;
}

static void
on_state_change(void *arg, enum regent_circuit_state from, enum regent_circuit_state to)
{
	struct buf *events = arg;

	UNUSED(from);
	buf_printf(events, "%s\"%s\"", events->len == 0 ? "" : ", ", state_names[to]);
}

static struct watched_circuit *
get_circuit(struct value command)
{
	bool is_local = value_is_number(wire_get(command, "now_ms"));
	const char *name = get_text(command, "circuit", "");
	struct str key = str_from_c(arena_printf(arena, "%d%s", is_local, name));
	struct watched_circuit *watched = map_get(&circuits, key);

	if (is_local)
		local_now_ms = (int64_t)wire_u64_or(command, "now_ms", 0);
	if (watched != NULL)
		return watched;
	watched = mem_zalloc(sizeof(*watched));
	MUST((is_local ? regent_circuit_open_local(local_clock, NULL, &watched->circuit) :
			 regent_circuit_open(getenv("REGENT_CIRCUIT_DIR"), name,
			     &watched->circuit)) == 0);
	regent_circuit_on_state_change(watched->circuit, on_state_change, &watched->events);
	IGNORE_RESULT(map_put(&circuits, key, watched));
	return watched;
}

static struct regent_call_options
read_options(struct value command)
{
	const char *method = get_text(command, "method", "GET");
	struct value retry = wire_get(command, "retry"), defaults = wire_get(command, "defaults");
	struct value list = wire_get(command, "instances");
	const char **instances = arena_array(arena, list.len, sizeof(*instances));
	struct regent_call_options options = { .caller = get_text(command, "key", ""),
		.instances = instances,
		.n_instances = list.len,
		.defaults.timeout_ms = (uint32_t)wire_u64_or(defaults, "timeout_ms", 0),
		.defaults.max_concurrency = (uint32_t)wire_u64_or(defaults, "max_concurrency", 0),
		.defaults.retries = (uint32_t)wire_u64_or(defaults, "retries", 0) };

	options.caller_len = strlen(options.caller);
	for (size_t i = 0; i < list.len; i++)
		instances[i] = arena_printf(arena, STR_FMT, STR_ARG(value_str(list.items[i])));
	/* The driver is the HTTP integration, so it declares what each method allows. */
	if (value_eq(retry, value_bool(true)))
		options.retry = REGENT_RETRY_SAFE;
	else if (!value_eq(retry, value_bool(false)) &&
	    strcmp(get_text(command, "via", ""), "http") == 0)
		options.retry = strcmp(method, "POST") == 0 || strcmp(method, "PATCH") == 0 ?
		    REGENT_RETRY_UNSENT :
		    REGENT_RETRY_SAFE;
	return options;
}

static void
run_call(struct value command)
{
	const char *method = get_text(command, "method", "GET");
	struct value metadata = wire_get(command, "metadata");
	struct batch batch = { .circuit = get_circuit(command)->circuit,
		.count = get_count(command, "count"),
		.options = read_options(command),
		.is_function = strcmp(get_text(command, "via", ""), "function") == 0,
		.is_nested = strcmp(get_text(command, "via", ""), "nested") == 0,
		.has_fallback = value_eq(wire_get(command, "fallback"), value_bool(true)),
		.failure_status = (int)wire_u64_or(command, "failure_status", 0),
		.deadline_ms = (int64_t)wire_u64_or(command, "deadline_ms", 0),
		.cancel_ms = (int64_t)wire_u64_or(command, "cancel_ms", 0) };
	size_t n = get_count(command, "concurrency");
	pthread_t *threads = arena_array(arena, n, sizeof(*threads));
	struct buf json = { 0 };
	char *path;

	batch.port = (uint16_t)strtol(get_text(command, "url", "") + strlen("http://127.0.0.1:"),
	    &path, 10);
	batch.request = arena_printf(arena,
	    "%s %s HTTP/1.1\r\nHost: 127.0.0.1:%u\r\n"
	    "Content-Length: 0\r\nConnection: close\r\n\r\n",
	    method, path[0] == '\0' ? "/" : path, batch.port);
	batch.results = arena_array(arena, batch.count, sizeof(*batch.results));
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
	struct watched_circuit *watched = get_circuit(command);
	struct regent_circuit_status status;
	struct regent_circuit_metrics m;

	regent_circuit_get_metrics(watched->circuit, &m);
	regent_circuit_get_status(watched->circuit, &status);
	printf("{\"state\": \"%s\", \"source\": \"%s\", \"settings\": %s, \"events\": [%s], "
	       "\"metrics\": {\"in_flight\": %u, \"successes\": %" PRIu64 ", \"failures\": %" PRIu64
	       ", \"neutral\": %" PRIu64 ", \"retries\": %" PRIu64 ", \"rejected\": %" PRIu64
	       "}}\n",
	    state_names[m.state], m.from_agent ? "agent" : "local",
	    status.settings[0] == '\0' ? "null" : status.settings, buf_cstr(&watched->events),
	    m.in_flight, m.successes, m.failures, m.neutral, m.retries, m.rejected);
}

static void
run_force(struct value command)
{
	const char *state = get_text(command, "state", "");

	regent_circuit_force(get_circuit(command)->circuit,
	    strcmp(state, "open") == 0	     ? REGENT_CIRCUIT_FORCED_OPEN :
		strcmp(state, "closed") == 0 ? REGENT_CIRCUIT_FORCED_CLOSED :
					       REGENT_CIRCUIT_AUTO);
	puts("{}");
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
		else if (strcmp(op, "force") == 0)
			run_force(command);
		else if (strcmp(op, "fork") == 0)
			run_fork(command);
		else
			puts("{\"unsupported\": true}");
	}
	for (size_t i = 0; (entry = map_next(&circuits, &i)) != NULL;) {
		struct watched_circuit *watched = entry->data;

		regent_circuit_close(watched->circuit);
		buf_fini(&watched->events);
		mem_free(watched);
	}
	map_fini(&circuits);
	arena_free(arena);
	return 0;
}
