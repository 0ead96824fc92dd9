/* The breaker that each client library runs in its own process, as contrib/clients/README.md
 * specifies it. The agent runs it for callers that have none, and the simulator for its
 * processes. Neither needs Retry-After, forced states or streams. Not thread-safe. */
#pragma once

#include "base/base.h"

struct client_breaker_settings {
	uint32_t failures; /* The shortest run of failures that opens it; 0 = it never opens. */
	uint32_t wait_ms, max_wait_ms; /* The wait for a probe doubles from one to the other. */
};
extern const struct client_breaker_settings client_breaker_defaults;

struct client_breaker { /* All zeros is a closed breaker. */
	bool is_open; /* The breaker admits only probes. */
	uint64_t run; /* Consecutive failures. */
	uint32_t noise; /* Hundredths of a call by which earlier failures raise the threshold. */
	int64_t wait_ms, until_ms;
};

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

/* Records an attempt that the service has answered, even if with status 500 or 429. */
void client_breaker_success(struct client_breaker *breaker);

/* Records an attempt without an answer, such as a timeout or a status from 502 to 504. */
void client_breaker_failure(struct client_breaker *breaker,
    const struct client_breaker_settings *settings, int64_t now_ms);
