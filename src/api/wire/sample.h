/* The latest sample of a metric from Kubernetes or a plugin, in a report's `samples`.
 *
 * A sample has sums and the pods behind them rather than an average, so it is never
 * combined with a pod count from another moment. Amounts are whole thousandths, as in
 * the HPA. */
#pragma once

#include "api/wire/wire.h"

enum {
	SAMPLE_ERROR_MAX = 400, /* bytes */
	SAMPLES_BYTES_MAX = 16 << 10, /* all samples of a target, encoded */
};

/* The limits for the metrics of a target, whatever their source. The two ages count from the delay
 * that is normal for the source, or that the setting metric_delay states. */
enum {
	/* A punctual source falls below this age at least once a minute. A late metric is used. */
	METRIC_LATE_S = 20,
	/* One and a half of Prometheus's default scrape interval. A stale metric is not used. */
	METRIC_STALE_S = 90,
	/* A sum over fewer of the replicas or agents is off by more than the default tolerance. */
	SCALE_IN_COVERAGE_PERCENT = 90,
};

/* The name of a sample without a value. Its error says why calls at the ingress go uncounted. */
#define SAMPLE_INGRESS "arrival_rate"

#define SAMPLE_AMOUNTS(FIELD) \
	FIELD(sum, U64, OPTIONAL, "total of the measured pods, or the only value") \
	FIELD(pods, U64, OPTIONAL, "measured pods; for a single value, the ready pods") \
	FIELD(unready, U64, OPTIONAL, "pods that are Pending or still starting") \
	FIELD(missing, U64, OPTIONAL, "other pods that have no value") \
	FIELD(requests, U64, OPTIONAL, "resource requests of the measured pods") \
	FIELD(unready_requests, U64, OPTIONAL, "those of the unready pods") \
	FIELD(missing_requests, U64, OPTIONAL, "those of the pods without a value")

#define SAMPLE_FIELDS(FIELD) \
	SAMPLE_AMOUNTS(FIELD) \
	FIELD(source, U64, OPTIONAL, "an enum metric_from") \
	FIELD(age_s, U64, OPTIONAL, "time since it was measured, or else since the agent read it") \
	FIELD(delay_s, U64, OPTIONAL, "the part of that age which is normal for the source") \
	FIELD(error, STR, OPTIONAL, "why there is no value")
WIRE_STRUCT(wire_sample, SAMPLE_FIELDS)
