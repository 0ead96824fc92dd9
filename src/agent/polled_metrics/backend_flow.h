/* Turns the totals of one back end at one pod of an ingress proxy into calls per second.
 *
 * Arrivals and failures are known after each scrape. Durations are not, because Envoy updates its
 * histograms only every five seconds. If the successful calls were counted at once, a flood of
 * cheap calls would be priced at the duration of the costly calls before it. They therefore wait
 * for their durations, and both are then played over the next five seconds.
 *
 * The functions do no I/O and read no clock. */
#pragma once

#include "agent/polled_metrics/backend_totals.h"

struct backend_flow { /* Zero-initialize it. */
	/* The result of the latest scrape. The rates are per second, and 0 unless `has_rates`. */
	bool has_rates;
	double arrival_rate, failure_rate;
	struct backend_totals last;
	bool is_playing; /* The ended calls are being counted at their full rate. */

	int64_t last_ns; /* 0 before the first scrape. */
	struct counter_trend trend;
	double open_streams; /* The calls in flight that may have had their response already. */
	double open_sockets; /* The upgraded calls whose durations may still come. */
	struct { /* Moving averages that show whether the answered calls suffer. */
		unsigned n_scrapes;
		double usual_rate, recent_rate; /* Responses per second. */
		double usual_s, recent_s; /* Their mean duration; 0 before the first batch. */
	} answered;
	double untimed; /* Successful calls that wait for their durations. */
	int64_t released_ns; /* When they were last moved to the playout. */
	struct {
		double successes, failures;
		VEC(struct hist_pair) latency;
		unsigned left_s;
	} playout;
};

/* Records a scrape at the monotonic time `now_ns`. `slo_ms` is the target's SLO, or 0. */
void backend_flow_update(struct backend_flow *flow, const struct proxy_engine *engine,
    const struct backend_totals *totals, double slo_ms, int64_t now_ns);

/* Returns the calls in flight at the latest scrape that have had no response yet. */
double backend_flow_unanswered(const struct backend_flow *flow);

/* Adds the ended calls of one second to `sums`, and their durations to `latency`. */
void backend_flow_play(struct backend_flow *flow, struct metric_sums *sums, struct hist *latency);

/* Frees the flow's memory. */
void backend_flow_fini(struct backend_flow *flow);
