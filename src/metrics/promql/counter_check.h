/* Checks that the counters behind a target's rates fall only when their process restarts. Otherwise
 * rate() measures nothing; see metrics/collect/counter_trend.h.
 *
 * The query of call_query.h names the busiest series. If many have fallen, or all are new, further
 * queries fetch their samples. Healthy counters thus cost no request. The caller sends the queries.
 *
 * A restart can make a small series look false, such as that of the calls which warm up a process.
 * The result therefore depends on the share of the rate that is false. If the fetched series are
 * too small a part of the rate to prove that, all series of one suspect replica decide.
 *
 * The functions do no I/O. */
#pragma once

#include "metrics/promql/call_rates.h"

struct counter_check {
	struct arena *arena;
	const struct call_source *source;
	struct counter_sampling {
		const char *query; /* NULL if not needed, or answered. */
		double rate; /* Of all series. */
		double fallen_share; /* Of that rate. */
		bool is_of_replica; /* The query selects all series of one replica. */
	} kinds[CALL_COUNTER__COUNT];
	bool has_just_begun; /* Counters can then have leapt before any has fallen. */
	bool is_mixed; /* The result, once there is no further query. */
};

/* Starts a check in `arena` for the vector of a CALL_QUERY_ALL, which it does not borrow. */
struct counter_check *counter_check_new(struct arena *arena, const struct call_source *source,
    struct value series);

/* Returns the next query, or NULL at the end. Evaluate it at the same time as the first one. */
const char *counter_check_query(const struct counter_check *check);

/* Takes the series in the response to that query. */
void counter_check_read(struct counter_check *check, struct value series);
