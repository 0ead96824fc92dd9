/* The plotted metrics of one object, in ring buffers of two resolutions: one point
 * per 10 seconds for an hour, and the maximum of each minute for three hours.
 *
 * Intervals start at multiples of their length in Unix time. One without a
 * measurement has no value. No function is thread-safe. */
#pragma once

#include "value/value.h"

enum {
	CHART_FINE_S = 10,
	CHART_FINE_SPAN_S = 3600,
	CHART_COARSE_S = 60,
	CHART_SPAN_S = 3 * 3600,
	CHART_METRICS_MAX = 64, /* per set; more than one spec can define */
};

struct chart_series { /* a set of series by metric name; zero-initialize it */
	VEC(struct chart_metric *) metrics;
};

struct chart_span { /* the period [from_s, to_s), with a point every `step_s` */
	int64_t from_s, to_s, step_s;
};

/* Returns the finest span that covers the period, with the start rounded down to a
 * whole step. It has at most `points` points plus one for that rounding. */
struct chart_span chart_span_fit(int64_t from_s, int64_t to_s, unsigned points, int64_t now_s);

/* Frees all series and leaves the set empty. */
void chart_series_clear(struct chart_series *set);

/* Sets the metric in the 10-second intervals that end in (from_s, to_s]. In a full
 * set, a new metric replaces the one that was measured longest ago. */
void chart_series_put(struct chart_series *set, struct str name, int64_t from_s, int64_t to_s,
    double number);

/* Calls chart_series_put() for each number in `metrics`, if that is an object. */
void chart_series_put_all(struct chart_series *set, struct value metrics, int64_t from_s,
    int64_t to_s);

/* Fills the gaps of `set` from `older`. */
void chart_series_merge(struct chart_series *set, const struct chart_series *older);

/* Returns {metric: [maximum per step, or null]} in `arena`, for the metric `only`
 * or, if that is NULL, for all. */
struct value chart_series_read(const struct chart_series *set, const struct chart_span *span,
    const char *only, struct arena *arena);

/* Returns a metric's value in the last interval that ends by `at_s`, or NaN. */
double chart_series_get(const struct chart_series *set, const char *name, int64_t at_s);

/* Returns {metric: value} in `arena` for that interval. */
struct value chart_series_at(const struct chart_series *set, int64_t at_s, struct arena *arena);
