/* Helpers that send reports to a window store and read its windows. */
#pragma once

#include <stdio.h>

#include "metrics/window/window.h"
#include "unit/harness.h"

#define CIRCUIT STR("eu/shop/circuit/pay")
#define TARGET STR("eu/shop/deployment/web")

struct report_spec {
	const char *agent;
	uint64_t epoch, seq;
	int64_t skew_s;
	bool bye;
	struct metric_bucket bucket; /* Without a key, the report is empty. */
};

/* Ingests a report with at most one bucket. */
static inline enum window_add_result
send_report(struct window_store *store, const struct report_spec *spec, int64_t now_s)
{
	struct metric_report report = { .agent = str_from_c(spec->agent),
		.region = STR("eu"),
		.epoch = spec->epoch,
		.seq = spec->seq,
		.skew_s = spec->skew_s,
		.bye = spec->bye,
		.buckets = &spec->bucket,
		.n_buckets = spec->bucket.key.len != 0 };

	return window_store_add(store, &report, now_s);
}

/* Ingests one report with the calls of the second `at_s`. */
static inline void
send_calls(struct window_store *store, const char *agent, struct str key, int64_t at_s,
    uint64_t requests, uint64_t errors)
{
	struct report_spec spec = { .agent = agent,
		.epoch = 1,
		.seq = (uint64_t)at_s,
		.bucket = { .key = key,
		    .start_s = at_s,
		    .sums = { .requests = requests, .errors = errors } } };

	assert_int_equal(send_report(store, &spec, at_s + 1), WINDOW_ACCEPTED);
}

/* Reads a window into static storage, which the next call overwrites. */
static inline struct window_stats *
read_window(struct window_store *store, struct str key, unsigned window_s, int64_t at_s)
{
	static struct window_stats stats;

	window_store_read(store, key, window_s, at_s, &stats);
	return &stats;
}
