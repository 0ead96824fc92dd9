/* Finds services with their request duration histograms, and job queues, in Prometheus. */
#pragma once

#include "cli/setup/queue_exporters.h"

enum { DISCOVERY_SERVICES_MAX = 100 };

struct discovery_source {
	const char *url;
	const char *headers, *pki; /* As in the controller's configuration; "" if unset. */
};

struct service {
	const char *name, *space; /* Label values; `space` is NULL without that label. */
	const char *histogram; /* A selector for the target's spec. */
	const char *rate_query, *error_query; /* NULL unless a counter is the better source. */
	const char *proxy; /* The kind of proxy that measures the calls, or NULL. */
	bool has_errors; /* The error rate can be measured. */
	double instances, rate, p99_ms; /* 0 if unknown. The latency is an hour's median. */
};

struct services {
	struct service items[DISCOVERY_SERVICES_MAX];
	struct job_queue queues[DISCOVERY_SERVICES_MAX];
	size_t n, n_queues, omitted;
};

/* Queries the server, and blocks until it has responded. The strings are allocated in
 * `arena`. Returns ERR_IO with the server's error. */
MUST_CHECK enum err discover_services(struct arena *arena, const struct discovery_source *source,
    struct services *ret, struct diag *diag);
