/* Parses the responses of plugins. The functions do no I/O and keep no state. */
#pragma once

#include "agent/plugin/plugin.h"

enum {
	PLUGIN_PROTOCOL = 1,
	PLUGIN_LINE_MAX = 1 << 20, /* Bytes, in either direction. */
	PLUGIN_INTERVAL_MAX_S = 15, /* A longer one would skip default scaling ticks. */
};

struct plugin_hello {
	struct value methods; /* A list. */
	uint64_t interval_ms;
};

/* Parses a line into `arena`. Returns ERR_INVAL unless it is an object with an `id`. */
MUST_CHECK enum err plugin_parse_response(struct arena *arena, struct str line, uint64_t *ret_id,
    struct plugin_response *ret, struct diag *diag);

/* Parses the response to hello, from which the result borrows. Returns ERR_VERSION for another
 * version of the protocol, and ERR_INVAL if it is malformed. */
MUST_CHECK enum err plugin_parse_hello(struct value body, struct plugin_hello *ret,
    struct diag *diag);
