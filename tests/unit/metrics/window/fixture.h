/* Helpers that send reports to a window store and read its windows. */
#pragma once

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "metrics/window/window.h"

#define CIRCUIT STR("eu/shop/circuit/pay")
#define TARGET STR("eu/shop/deployment/web")

struct sent {
	const char *agent;
	uint64_t epoch, seq;
	int64_t sent_s; /* By the agent's clock. */
	bool bye;
	struct signal_bucket bucket; /* Without a key, the report is empty. */
};

/* Ingests a report with at most one bucket. */
static inline enum signal_taken
world_send(struct fleet *store, const struct sent *spec, int64_t now_s)
{
	struct signal_report report = { .agent = str_from_c(spec->agent),
		.region = STR("eu"), .epoch = spec->epoch, .seq = spec->seq,
		.sent_s = spec->sent_s, .bye = spec->bye,
		.buckets = &spec->bucket,
		.n_buckets = spec->bucket.key.len != 0 };

	return fleet_add(store, &report, now_s);
}

/* Ingests one report with the calls of the second `at_s`. */
static inline void
world_calls(struct fleet *store, const char *agent, struct str key,
    int64_t at_s, uint64_t requests, uint64_t errors)
{
	struct sent spec = { .agent = agent, .epoch = 1,
		.seq = (uint64_t)at_s, .bucket = { .key = key, .start_s = at_s,
		.sums = { .requests = requests, .errors = errors } } };

	assert_int_equal(world_send(store, &spec, at_s + 1), SIGNAL_TAKEN);
}

/* Reads a window into static storage, which the next call overwrites. */
static inline struct signal_stats *
world_read(struct fleet *store, struct str key, unsigned window_s, int64_t at_s)
{
	static struct signal_stats stats;

	fleet_read(store, key, window_s, at_s, &stats);
	return &stats;
}
