/* Metrics: one table, read by the code that counts, by /metrics and by the
 * documentation. Used from the loop's thread only. */
#pragma once

#include <stdbool.h>

#include "base/base.h"

enum metric_id {
#define X(id, name, type, labels, help) METRIC_##id,
#include "base/telemetry.def"
#undef X
	METRIC__COUNT
};

enum {
	METRIC_LABELS_MAX = 2, /* labels of one metric */
	/* Label sets in all, which is some of 20,000 targets and circuits;
	 * more are dropped, and counted. */
	METRIC_SERIES_MAX = 200000,
	METRIC_BOUNDS = 15,
};

/* Of the buckets of histograms, in seconds: each has what is no longer than its bound, and
 * the one behind the last has the rest. */
extern const double metric_bounds[METRIC_BOUNDS];

struct metrics;

struct metrics *metrics_new(void);
void metrics_free(struct metrics *metrics); /* NULL is fine */

/* Label values in the order of the table; NULL where there is no such label.
 * They are copied. */
void metric_add(struct metrics *metrics, enum metric_id id, const char *label1,
    const char *label2, double delta);
/* For a HISTOGRAM: something took so long. */
void metric_time(struct metrics *metrics, enum metric_id id, const char *label1,
    const char *label2, int64_t ns);
void metric_set(struct metrics *metrics, enum metric_id id, const char *label1,
    const char *label2, double value);
/* A STATESET: which of `states` (NULL behind the last) holds now; `now` NULL
 * forgets all of them. */
void metric_state(struct metrics *metrics, enum metric_id id, const char *label,
    const char *const *states, const char *now);
/* Forgets all series of one label value: the object is gone. */
void metric_forget(struct metrics *metrics, enum metric_id id,
    const char *label1);
/* Forgets one series, and all series. */
void metric_remove(struct metrics *metrics, enum metric_id id,
    const char *label1, const char *label2);
void metric_clear(struct metrics *metrics, enum metric_id id);
/* The name and the labels of the table, for tests and documents. */
const char *metric_name(enum metric_id id);
/* 0 where there is no such series; of a histogram the sum. */
double metric_value(const struct metrics *metrics, enum metric_id id,
    const char *label1, const char *label2);

/* One series after another, in order of the table, then of their first use. Those that
 * come or go between two calls may have one missed, or told twice. */
struct metric_at { size_t id, i; }; /* begins as { 0 } */
struct metric_series {
	const char *name, *suffix, *help; /* borrowed from the table */
	bool grows; /* a counter */
	struct str labels; /* a="b",c="d", as in the text */
	int64_t since_ns; /* it is there, by the wall's clock */
	double value; /* of a histogram the sum */
	const uint64_t *counts; /* METRIC_BOUNDS + 1; NULL = no histogram */
};
bool metric_next(const struct metrics *metrics, struct metric_at *at,
    struct metric_series *ret);

/* Appends OpenMetrics text, "# EOF" included; series in order of the table,
 * then of their first use. */
void metrics_render(const struct metrics *metrics, struct buf *out);
#define METRICS_CONTENT_TYPE \
	"application/openmetrics-text; version=1.0.0; charset=utf-8"
