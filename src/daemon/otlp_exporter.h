/* OpenTelemetry metrics exporter: periodically pushes the daemon's own metrics
 * to a collector, as OTLP over HTTP with protobuf.
 *
 * Counters use cumulative temporality, so a lost request loses no counts and
 * nothing is buffered while the collector is down. Call these functions on the
 * event loop thread. */
#pragma once

#include <uv.h>

#include "base/telemetry.h"

enum {
	/* Points per request, which bounds the time that encoding blocks the loop. */
	OTLP_EXPORT_POINTS_MAX = 2000,
};

struct otlp_exporter_config { /* The strings are borrowed. */
	const char *url; /* With options (net/http/service.h). NULL or "" disables the exporter. */
	uint64_t interval_ms;
};

struct otlp_resource { /* OTLP resource attributes. The exporter copies them. */
	const char *service; /* service.name, such as "regentd" */
	const char *instance; /* service.instance.id */
};

struct otlp_exporter;

/* Returns the error that otlp_exporter_new() would. */
[[nodiscard]] enum err otlp_exporter_check(const struct otlp_exporter_config *config,
    struct diag *diag);

/* Starts the exporter, or stores NULL in `*ret` if no URL is configured.
 * Borrows `metrics`. Returns ERR_INVAL for an invalid URL or credential file. */
[[nodiscard]] enum err otlp_exporter_new(uv_loop_t *loop, const struct otlp_exporter_config *config,
    const struct otlp_resource *resource, const struct metrics *metrics, struct otlp_exporter **ret,
    struct diag *diag);

/* Stops and frees the exporter. Accepts NULL. */
void otlp_exporter_free(struct otlp_exporter *export);

/* Appends an ExportMetricsServiceRequest with the series from `*at` on, and
 * advances `*at`. Returns the number of points, at most OTLP_EXPORT_POINTS_MAX. */
size_t otlp_encode_metrics(const struct metrics *metrics, const struct otlp_resource *resource,
    int64_t now_ns, struct metric_iter *at, struct buf *out);

/* Man page text for both daemons. */
#define OTLP_EXPORT_MANUAL \
	"With otlp-url, the metrics of /metrics are also pushed to an " \
	"OpenTelemetry collector, as gzip-compressed protobuf over HTTP. " \
	"They have the same names, without the _total suffix that Prometheus " \
	"adds. Counters are cumulative, so nothing is buffered while the " \
	"collector is down. The resource attributes are service.name (the " \
	"program) and service.instance.id. The option headers= names a file with " \
	"extra request headers, such as Authorization: Bearer TOKEN. An " \
	"https collector is verified against the system's CAs, or against " \
	"the file in ca=. These files are read for every " \
	"request."
#define OTLP_EXPORT_EXAMPLE "otlp-url: http://127.0.0.1:4318/v1/metrics\notlp-interval: 15s\n"
