/* Metrics on their way out: what /metrics says, sent to a collector of OpenTelemetry
 * (OTLP over HTTP, in protocol buffers) again and again.
 *
 * What a counter says is all since its series began, so that nothing is lost where a
 * request is: nothing is kept for a collector that is down. */
#pragma once

#include <uv.h>

#include "base/telemetry.h"

enum {
	EXPORT_POINTS_MAX = 2000, /* of one request: it takes some ms of the loop */
	EXPORT_HEADERS_MAX = 8 << 10, /* bytes of their file */
};

struct export_config { /* borrowed, as the configuration has it */
	const char *url; /* NULL, "" = there is no export: *ret is NULL */
	const char *headers; /* a file with Name: value in each line; "" = none */
	/* A folder as http_trust_find() has them; "" = none, and the system's
	 * authorities. */
	const char *pki;
	uint64_t interval_ms;
};

struct export_who { /* the attributes of its resource; copied */
	const char *service; /* "regentd" */
	const char *instance; /* among those of that name */
};

struct export;

/* ERR_INVAL: no such URL, or no such headers; ERR_IO, ERR_NOTFOUND: they cannot be
 * read. */
MUST_CHECK enum err export_new(uv_loop_t *loop,
    const struct export_config *config, const struct export_who *who,
    const struct metrics *metrics, struct export **ret, struct diag *diag);
void export_free(struct export *export); /* NULL is fine */

/* Appends an ExportMetricsServiceRequest with the series from `*at` on; how many there
 * are, at most EXPORT_POINTS_MAX. */
size_t export_write(const struct metrics *metrics, const struct export_who *who,
    int64_t now_ns, struct metric_at *at, struct buf *out);

/* For the manuals of the programs that have these keys. */
#define EXPORT_MANUAL \
	"What /metrics says goes to a collector of OpenTelemetry as well, with otlp-url. It " \
	"is sent by HTTP, in protocol buffers that gzip has packed, under the same names, but " \
	"for the end _total, which Prometheus adds itself. Counters are cumulative. The " \
	"resource has service.name, which is the program, and service.instance.id. While the " \
	"collector is down nothing is kept for it: the next request says all. otlp-headers " \
	"names a file for what it wants to be told, such as Authorization: Bearer TOKEN. A " \
	"collector at https:// is trusted by the system's authorities, or by ca.pem in the " \
	"folder of otlp-pki. These files are read each time."
#define EXPORT_EXAMPLE \
	"otlp-url: http://127.0.0.1:4318/v1/metrics\n" \
	"otlp-interval: 15000\n"
