/* Tells the restarts of a cumulative counter from samples that come from several processes.
 *
 * If each worker process has counters of its own, or one address leads to several replicas, a
 * series alternates between their values:
 *
 *   a restart             9000  9050  9100    20    70   120
 *   several processes     9000 11000  9100  9150 11200  9250
 *
 * Taking each fall for a restart would count a process's lifetime as one burst of calls. Such a
 * series is called mixed. A restarted counter is never higher than its pace explains, however often
 * it restarts, and counter_trend.c looks for the signs of the contrary.
 *
 * The agent's collectors pass each sample as it arrives, and metrics/promql/counter_check.h passes
 * those that Prometheus has stored. The functions do no I/O. */
#pragma once

#include "base/base.h"

/* The change from one sample of a counter to the next. */
struct counter_step {
	double last, now;
	double elapsed_s;
	bool is_fall; /* A histogram has also fallen if only one of its buckets has. */
	bool is_proxy; /* It may restart between any two samples, as HAProxy does at a reload. */
};

enum { COUNTER_LEVELS = 8 };

struct counter_trend { /* Zero-initialize it. */
	double rate; /* The last plausible increase per second. */
	double peak_rate; /* The highest recent one. It fades with each step. */
	double weight; /* The mean rate of about ten steps, with the implausible increases. */
	double last_rise; /* The previous increase per second, or 0 if that step was a fall. */
	bool is_started;
	unsigned doubt_steps; /* For this many more steps, a leap is not believed at once. */
	unsigned n_similar; /* The latest steps that each rose about as much as the one before. */
	bool has_confirmed; /* There are enough of those to show the pace of one process. */
	uint64_t signs; /* A bit for each step that was a sign, with the newest in bit 0. */

	struct { /* The latest fall. */
		unsigned steps; /* Including the fall itself; 0 if there was none recently. */
		double elapsed_s; /* Of these steps. */
		double from; /* The value before it. */
		bool has_sign;
	} fall;

	struct { /* The highest recent value. */
		double value;
		bool has_fallen; /* The counter has fallen since it had that value. */
		unsigned n_returns, steps; /* The leaps back to it, and the steps since the last. */
	} record;

	struct counter_level { /* A value that a proxy's counter has left by a jump, or 0. */
		double value;
		double elapsed_s; /* Since its sample. */
	} levels[COUNTER_LEVELS];

	bool is_mixed; /* It ends when the counter has not fallen for 20 steps. */
};

/* Records a step. Returns false if its increase, which after a fall is the whole value, is
 * implausible. The sample is then only a baseline. */
bool counter_trend_accept(struct counter_trend *trend, struct counter_step step);

/* The series that make up one metric. A replica in a crash loop can look like a mixed series, and
 * must not take the metric from the healthy ones, so each series counts by its rate. */
struct counter_tally { /* Zero-initialize it. */
	double weight, suspect_weight;
	unsigned n_suspects; /* The series that are mixed, or have just shown a sign. */
	bool has_mixed;
};

/* Adds a series that still gets samples. */
void counter_tally_add(struct counter_tally *tally, const struct counter_trend *trend);

/* Returns true if so much of the metric is mixed that it measures nothing. */
bool counter_tally_is_mixed(const struct counter_tally *tally);

/* Returns true if the rate `part` can distort the rate `whole`, which includes it. */
bool counter_share_matters(double part, double whole);
