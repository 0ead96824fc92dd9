/* Metric collectors: the agent's inputs other than its own HTTP API.
 *
 *   statsd datagrams          --\
 *   Prometheus scrapes        --+--> samples --> rules --> updates --> sink
 *   remote write, OTLP        --/                            ^
 *   cgroup v2, /proc          -------------------------------+
 *
 * A sample is a metric name, labels and a value. A mapping rule selects samples
 * and assigns them to a signal of a target or circuit. Every matching rule gets
 * the sample. All inputs are bounded, and the excess is dropped and counted.
 *
 * A counter's increase between two scrapes is spread evenly over the seconds
 * until the next one, so that windows of any length see the right rate. Call
 * all functions on the event loop thread. */
#pragma once

#include <uv.h>

#include "api/row/row.h"
#include "metrics/window/window.h"

enum {
	SOURCE_SCRAPES_MAX = 32,
	SOURCE_GROUPS_MAX = 32, /* Each of cgroups and processes. */
	SOURCE_RULES_MAX = 64, /* Per collector. */
	SOURCE_TAGS_MAX = 16, /* Per rule. */
	SOURCE_NAME_MAX = 256, /* Bytes of a pattern or a target name. */
};

/* New measurements for one target or circuit. */
struct source_take {
	enum row_object object;
	struct str name; /* The key, or a suffix of it. */
	struct signal_sums sums; /* Counter increments and gauges. */
	uint64_t neutral; /* Admitted calls without an outcome. */
	const struct hist_pair *latency; /* By ascending index. */
	size_t n_latency;
	bool has_replicas, has_ready;
	uint64_t replicas, ready; /* Ready is a subset of replicas. */
	const struct signal_gauge *gauges; /* Custom gauges. */
	size_t n_gauges;
	struct str endpoint; /* The scraped endpoint (see window.h), or "". */
};

/* The result of processing a sample. */
enum source_fate {
#define X(name, text) SOURCE_##name,
#include "metrics/collect/sample_outcomes.def"
#undef X
	SOURCE_FATE__COUNT
};

/* Returns the outcome's metric label, a static string. */
const char *source_fate_text(enum source_fate outcome);

struct source_owner {
	/* Consumes an update. Returns false if the target or circuit is unknown. */
	bool (*take)(void *arg, const struct source_take *update);
	/* Counts `n` samples of a collector with this outcome. */
	void (*count)(void *arg, const char *source, enum source_fate outcome,
	    uint64_t n);
	/* Sets a metric about the collector itself, such as "up". */
	void (*fact)(void *arg, const char *source, const char *name,
	    double value);
	void *arg;
};

struct source_body { /* The body of a push request. */
	struct str bytes;
	const char *encoding; /* "gzip", "identity" or "". */
	bool is_json; /* False for Protocol Buffers. */
};

struct sources;

/* Starts the collectors described by `config`, the value of the agent's
 * `sources` key. It may be null or undefined, and must outlive the collectors.
 * Returns ERR_INVAL for an invalid field, ERR_DENIED for a non-loopback address
 * without `insecure`, and ERR_IO if a socket cannot be bound. */
MUST_CHECK enum err sources_open(uv_loop_t *loop, struct value config,
    bool insecure, const struct source_owner *owner, struct sources **ret,
    struct diag *diag);
/* Stops the collectors. Their handles are released in the next loop iteration.
 * Accepts NULL. */
void sources_close(struct sources *sources);
/* Ingests a Prometheus remote write 1.0 request. Returns ERR_NOTFOUND if the
 * collector is not configured, and ERR_BUSY if the client should retry later.
 * After ERR_INVAL, ERR_SYNTAX or ERR_LIMIT, the samples before the error have
 * been ingested. */
MUST_CHECK enum err sources_write(struct sources *sources, struct str body,
    struct diag *diag);

/* Ingests an OTLP metrics request, with the errors of
 * collector_set_remote_write(). Appends the response, which reports rejected
 * points, in the body's encoding. */
MUST_CHECK enum err sources_metrics(struct sources *sources,
    const struct source_body *body, struct buf *response, struct diag *diag);
/* Returns the statsd UDP port, or 0 if there is none. */
unsigned sources_statsd_port(const struct sources *sources);
/* A commented example of the `sources` key, for the sample configuration. */
extern const char sources_example[];
