/* Registry of Regent's own Prometheus metrics, exposed in the OpenMetrics text
 * format.
 *
 * telemetry.def defines the metrics for the instrumentation, /metrics and the
 * manual. A registry is not thread-safe; use it on the event loop thread only. */
#pragma once

#include "base/base.h"

enum metric_id {
#define X(id, name, type, labels, help) METRIC_##id,
#include "base/telemetry.def"
#undef X
	METRIC__COUNT
};

enum {
	METRIC_LABELS_MAX = 2, /* labels per metric */
	METRIC_BOUNDS = 15, /* entries of metric_bounds */
};

/* Inclusive upper bounds of the histogram buckets, in seconds. An additional
 * bucket holds larger values. */
extern const double metric_bounds[METRIC_BOUNDS];

struct metrics;

/* Creates an empty registry. */
struct metrics *metrics_new(void);
void metrics_free(struct metrics *metrics); /* Accepts NULL. */

/* Adds `delta` to a series, creating it if needed. Label values are given in
 * table order and are copied; pass NULL for unused labels. */
void metric_add(struct metrics *metrics, enum metric_id id, const char *label1, const char *label2,
    double delta);
/* Records a duration in a histogram. */
void metric_time(struct metrics *metrics, enum metric_id id, const char *label1, const char *label2,
    int64_t ns);

/* Sets the value of a series, creating it if needed. */
void metric_set(struct metrics *metrics, enum metric_id id, const char *label1, const char *label2,
    double value);
/* Sets a state set: the series for `current` becomes 1 and the other `states`
 * (a NULL-terminated list) become 0. A NULL `current` removes them all. */
void metric_state(struct metrics *metrics, enum metric_id id, const char *label,
    const char *const *states, const char *current);
/* Removes all series whose first label is `label1`, for example when an object
 * is deleted. */
void metric_remove_by_label(struct metrics *metrics, enum metric_id id, const char *label1);
/* Removes one series. */
void metric_remove(struct metrics *metrics, enum metric_id id, const char *label1,
    const char *label2);

/* Removes all series of a metric. */
void metric_clear(struct metrics *metrics, enum metric_id id);
/* Returns the metric's name without a suffix. */
const char *metric_name(enum metric_id id);
/* Returns the value of a series (the sum, for a histogram), or 0 if it does not
 * exist. */
double metric_value(const struct metrics *metrics, enum metric_id id, const char *label1,
    const char *label2);

/* Iterator over all series, in table order and then creation order. Modifying
 * the registry between calls can skip or repeat a series. */
struct metric_iter {
	size_t id, i;
}; /* Start with { 0 }. */
struct metric_series {
	const char *name, *suffix, *help; /* borrowed from the table */
	bool is_counter; /* true for a counter */
	struct str labels; /* rendered as a="b",c="d" */
	int64_t since_ns; /* creation time, Unix nanoseconds */
	double value; /* the sum, for a histogram */
	const uint64_t *counts; /* METRIC_BOUNDS + 1 buckets, or NULL */
};

/* Stores the next series in `ret`, or returns false at the end. */
bool metric_next(const struct metrics *metrics, struct metric_iter *at, struct metric_series *ret);

/* Appends all series in the OpenMetrics text format, including "# EOF". */
void metrics_render(const struct metrics *metrics, struct buf *out);

/* Renders like metrics_render(), but only the series that `keep` accepts. It gets
 * the rendered labels, such as a="1",b="2", and may be NULL. */
void metrics_render_filtered(const struct metrics *metrics,
    bool (*keep)(const void *ctx, struct str labels), const void *ctx, struct buf *out);
#define METRICS_CONTENT_TYPE "application/openmetrics-text; version=1.0.0; charset=utf-8"
