/* Reports made in one line, for the tests of signal. */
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
	int64_t sent_s; /* the agent's clock */
	bool bye;
	struct signal_bucket bucket; /* no key = the report has none */
};

static inline enum signal_taken
world_send(struct fleet *fleet, const struct sent *sent, int64_t now_s)
{
	struct signal_report report = { .agent = str_from_c(sent->agent),
		.region = STR("eu"), .epoch = sent->epoch, .seq = sent->seq,
		.sent_s = sent->sent_s, .bye = sent->bye,
		.buckets = &sent->bucket,
		.n_buckets = sent->bucket.key.len != 0 };

	return fleet_add(fleet, &report, now_s);
}

/* `requests` calls in that second, as the second's own report. */
static inline void
world_calls(struct fleet *fleet, const char *agent, struct str key,
    int64_t at_s, uint64_t requests, uint64_t errors)
{
	struct sent sent = { .agent = agent, .epoch = 1,
		.seq = (uint64_t)at_s, .bucket = { .key = key, .start_s = at_s,
		.sums = { .requests = requests, .errors = errors } } };

	assert_int_equal(world_send(fleet, &sent, at_s + 1), SIGNAL_TAKEN);
}

static inline struct signal_stats *
world_read(struct fleet *fleet, struct str key, unsigned window_s, int64_t at_s)
{
	static struct signal_stats stats;

	fleet_read(fleet, key, window_s, at_s, &stats);
	return &stats;
}
