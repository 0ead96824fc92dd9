/* The streams that pass through the proxies of one circuit. streams.c explains when they count.
 * `key` is the key of a known circuit. Call on the event loop thread. */
#pragma once

#include "agent/envoy/access_log.h"
#include "agent/ingest/push_api.h"

enum {
	PROXY_STREAMS_MAX = 65536, /* Running responses of all Envoys of an agent. */
	SILENT_PROBES_MAX = 64, /* As many as a circuit can have permits. */
	/* A stream is confirmed only after it has run from one poll to the next. */
	STREAM_CONFIRM_MS = 1000,
	/* Envoy reads 1 MiB ahead of its client. A body that stops before half of that has
	 * stalled in the service, while a longer one may wait for a client that does not read. */
	ENVOY_READ_AHEAD_BYTES = 512 << 10,
};

/* A probe that nginx has not logged yet. */
struct silent_probe {
	uint64_t generation;
	int64_t due_ns; /* The monotonic time at which it is confirmed. */
};

struct proxy_streams { /* All zeros means no streams. */
	/* Envoy: */
	struct map responses; /* ID to struct running_response; owns them. */
	uint32_t n_confirmed;

	/* HAProxy: */
	int64_t unconfirmed; /* Streams that have begun, and have not been counted. */
	int64_t lasting; /* The minimum of `unconfirmed` since the last poll. */
	bool has_short_end; /* An unconfirmed stream has ended since the last poll. */
	uint64_t generation; /* Of the latest stream. */

	/* nginx: */
	struct silent_probe probes[SILENT_PROBES_MAX]; /* The oldest comes first. */
	size_t n_probes;
};

/* Takes an intermediate or final entry of Envoy's log, and adjusts its `report`. Returns true if
 * the caller must count that report. */
bool streams_add_envoy_entry(struct envoy *envoy, struct str key,
    const struct access_log_entry *entry, struct reported_outcome *report);

/* Returns the number of confirmed streams that are running in this agent's Envoys. */
uint32_t streams_count_envoy(const struct envoy *envoy, struct str key);

/* Takes `n` streams that have begun since HAProxy's previous health check. */
void streams_add_haproxy_begun(struct proxy_streams *streams, uint64_t generation, uint32_t n);

/* Adjusts the report of such a stream's end. Returns true if the caller must count it. */
bool streams_add_haproxy_end(struct proxy_streams *streams, struct reported_outcome *report);

/* Takes a request of nginx that has passed a circuit that is not closed. */
void streams_add_nginx_probe(struct proxy_streams *streams, uint64_t generation,
    bool asks_for_stream);

/* Takes the report of any request of nginx, and adjusts it. */
void streams_add_nginx_end(struct proxy_streams *streams, bool is_stream,
    struct reported_outcome *report);

/* Counts the streams that have lasted, and forgets lost ones. Call once per second. */
void streams_poll(struct envoy *envoy, struct str key, struct proxy_streams *streams);

/* Frees what `streams` owns. */
void streams_fini(struct envoy *envoy, struct str key, struct proxy_streams *streams);
