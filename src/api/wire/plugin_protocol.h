/* Parses the responses of plugins, for the agent and `regent init`. The functions do no I/O and
 * keep no state. */
#pragma once

#include "value/value.h"

enum {
	PLUGIN_PROTOCOL = 1,
	PLUGIN_LINE_MAX = 1 << 20, /* Bytes, in either direction. */
	PLUGIN_INTERVAL_MAX_S = 15, /* A longer one would skip default scaling ticks. */
	PLUGIN_BATCH_MAX = 500, /* Resources or queries in one request. */
	PLUGIN_TEXT_MAX = 1000, /* Bytes kept of a reason, an error or a log line. */
	/* These bound a result of `cpu_counters`. A Linux bridge has no more ports. */
	PLUGIN_REPLICAS_MAX = 1024,
	PLUGIN_REPLICA_ID_MAX = 128, /* Bytes. */
};

/* A response, or an item of its `results`. */
struct plugin_response {
	/* OK, or one of:
	 * - ERR_BUSY: the request was not completed, and a later one may succeed;
	 * - ERR_REFUSED: the plugin answered with an error, or lacks the method;
	 * - ERR_TIMEOUT: it did not answer in time;
	 * - ERR_IO: it is not running, has exited, or broke the protocol;
	 * - ERR_CANCELLED: `until_ns` had passed, so the request was not sent. */
	enum err e;
	const char *text; /* Why, as bounded and valid UTF-8; "" for OK. */
	struct value body; /* The object; undefined unless `e` is OK. */
};

struct plugin_hello {
	struct value methods; /* A list. */
	uint64_t interval_ms;
};

/* The counters of one replica. The amounts are finite and not negative, and `limit` is positive. */
struct plugin_reading {
	struct str id;
	double time_s, used_s, received_bytes, limit;
};

/* A result of `cpu_counters`. */
struct plugin_cpu_counters {
	struct plugin_reading *readings; /* Their IDs differ. */
	size_t n, ready; /* `n` is at most `ready`. */
};

/* A line that a plugin has printed. Only later versions define requests and notifications. */
struct plugin_message {
	bool is_response;
	uint64_t id; /* Of a response. */
	struct plugin_response response;
	struct str refusal; /* For a request, the line with which to answer it; otherwise empty. */
};

/* Parses a line into `arena`. Returns ERR_INVAL if it is not an object, or a response whose `id`
 * is not an integer. */
[[nodiscard]] enum err plugin_parse_message(struct arena *arena, struct str line,
    struct plugin_message *ret, struct diag *diag);

/* Parses the response to hello, from which the result borrows. Returns ERR_VERSION for another
 * version of the protocol, and ERR_INVAL if it is malformed. */
[[nodiscard]] enum err plugin_parse_hello(struct value body, struct plugin_hello *ret,
    struct diag *diag);

/* Returns true if the plugin has named `method`. */
bool plugin_hello_has_method(const struct plugin_hello *hello, const char *method);

/* Returns item `index` of the `results` of a batch with `n` items. An error of the whole
 * response, such as a wrong number of results, becomes that of each item. The result borrows
 * from `arena` and `response`. */
struct plugin_response plugin_result(struct arena *arena, const struct plugin_response *response,
    size_t index, size_t n);

/* Parses a result of `cpu_counters` into `arena`, and borrows the IDs from `result`. Returns
 * ERR_INVAL if any part of it is malformed, or if it has too many replicas. */
[[nodiscard]] enum err plugin_parse_cpu_counters(struct arena *arena, struct value result,
    struct plugin_cpu_counters *ret, struct diag *diag);

/* Returns a copy of a text member of a result, as bounded and valid UTF-8. A member that is
 * absent, null or false yields "", and one of another type its JSON. */
const char *plugin_text(struct arena *arena, struct value object, const char *name);
