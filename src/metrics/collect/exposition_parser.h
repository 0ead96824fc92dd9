/* The text that metrics are exposed in: Prometheus' 0.0.4 and OpenMetrics 1.0,
 * a sample at a time. */
#pragma once

#include "metrics/collect/mapping.h"

enum {
	EXPOSE_LABELS_MAX = 64, /* of one sample */
	EXPOSE_LINE_MAX = 64 << 10, /* bytes */
};

enum expose_type {
	EXPOSE_UNTYPED,
	EXPOSE_COUNTER,
	EXPOSE_GAUGE,
	EXPOSE_HISTOGRAM,
	EXPOSE_OTHER, /* a summary, a state set, ... */
	EXPOSE_TIMES, /* a whole histogram: none that a text has */
};

struct expose_sample {
	struct source_sample sample; /* a histogram's parts with their suffix */
	enum expose_type type;
	struct str family; /* the name without the suffix */
	struct str series; /* name and labels as written: who it is */
	double value; /* may be NaN or infinite */
};

struct expose; /* a reader over one text */

/* Borrows `text`, which must outlive the reader. */
struct expose *expose_new(struct str text);
void expose_free(struct expose *expose); /* NULL is fine */

enum expose_step {
	EXPOSE_SAMPLE, /* lives until the next step */
	EXPOSE_BAD, /* a line that is not written so: passed over */
	EXPOSE_END,
};
enum expose_step expose_next(struct expose *expose, struct expose_sample *ret);

/* May the rule be about such a sample? */
bool expose_suits(const struct source_rule *rule,
    const struct expose_sample *s);
/* Does the rule want what it grows by, and not what it is? */
bool expose_is_growth(const struct source_rule *rule,
    const struct expose_sample *s);

/* A value or a bound: as Go reads them, "+Inf" and "NaN" too. */
bool expose_number(struct str text, double *ret);
/* OpenMetrics ends with "# EOF", or it was cut off. */
bool expose_is_whole(struct str text);
