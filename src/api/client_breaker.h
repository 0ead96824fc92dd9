/* The breaker that each client library runs in its own process, and the choice of an
 * instance. regent-client-protocol(7) specifies both. The agent runs the same breaker for
 * callers that have none. Not thread-safe. */
#pragma once

#include "base/base.h"
#include "regent/circuit.h"

enum { CLIENT_INSTANCES_MAX = 256 }; /* The most recently used ones are remembered. */

struct client_breaker_settings {
	uint32_t failures; /* The shortest run of failures that opens it; 0 = it never opens. */
	uint32_t wait_ms, max_wait_ms; /* The wait for a probe doubles from one to the other. */
};
extern const struct client_breaker_settings client_breaker_defaults;

struct client_breaker { /* All zeros is a closed breaker. */
	bool is_open, is_probing; /* Half-open if both are set. */
	enum regent_circuit_mode mode;
	uint64_t run; /* Consecutive failures. */
	uint32_t noise; /* Hundredths of a call by which earlier failures raise the threshold. */
	int64_t wait_ms, until_ms;
};

/* Returns the state that callers experience. */
enum regent_circuit_state client_breaker_state(const struct client_breaker *breaker);

/* Returns true if a call may be made. If the breaker is not closed, that call is a probe. */
bool client_breaker_allows(const struct client_breaker *breaker, int64_t now_ms);

/* Starts the wait for the next probe, unless the breaker is closed. */
void client_breaker_begin_probe(struct client_breaker *breaker,
    const struct client_breaker_settings *settings, int64_t now_ms);

/* Returns true if the process may call without a permit during an outage. An outage only thins
 * out the probes of breakers that have tripped, and leaves each of them one a minute. */
bool client_breaker_passes_outage(const struct client_breaker *breaker, int64_t now_ms);

/* Opens a closed breaker. */
void client_breaker_open(struct client_breaker *breaker,
    const struct client_breaker_settings *settings, int64_t now_ms);

/* Records a successful attempt. */
void client_breaker_success(struct client_breaker *breaker);

/* Records a failed attempt. `retry_after_ms` is 0 if the service asked for no pause. */
void client_breaker_failure(struct client_breaker *breaker,
    const struct client_breaker_settings *settings, int64_t now_ms, uint32_t retry_after_ms);

struct client_instances { /* All zeros is an empty set. */
	size_t n, next; /* `next` is the position of the rotation in the caller's list. */
	uint64_t uses;
	struct client_instance {
		uint64_t hash, last_use;
		struct client_breaker breaker;
	} items[CLIENT_INSTANCES_MAX];
};

/* Returns an instance's breaker, which is valid until the next call with `instances`. */
struct client_breaker *client_instance_breaker(struct client_instances *instances,
    const char *name);

/* Returns true if the instance `name` keeps failing while another of the `n` names does not. */
bool client_instance_is_isolated(struct client_instances *instances, const char *name,
    const char *const *names, size_t n);

/* Returns the next of `n` > 0 names in rotation. With `eject`, skips those that are down. */
const char *client_instance_choose(struct client_instances *instances, const char *const *names,
    size_t n, bool eject, int64_t now_ms);
