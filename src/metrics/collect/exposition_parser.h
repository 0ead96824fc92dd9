/* Streaming parser for the Prometheus text exposition format 0.0.4 and
 * OpenMetrics 1.0. */
#pragma once

#include "metrics/collect/mapping.h"

enum {
	EXPOSE_LABELS_MAX = 64, /* Per sample. */
	EXPOSE_LINE_MAX = 64 << 10, /* Bytes. */
};

enum expose_type {
	EXPOSE_UNTYPED,
	EXPOSE_COUNTER,
	EXPOSE_GAUGE,
	EXPOSE_HISTOGRAM,
	EXPOSE_OTHER, /* A summary, a state set, etc. */
	EXPOSE_TIMES, /* A complete histogram; never returned by the parser. */
};

struct expose_sample {
	struct source_sample sample; /* Includes suffixes such as _bucket. */
	enum expose_type type;
	struct str family; /* The name without its suffix. */
	struct str series; /* Series identity: name and labels as written. */
	double value; /* May be NaN or infinite. */
};

struct expose;

/* Creates a parser. It borrows `text`, which must outlive it. */
struct expose *expose_new(struct str text);

/* Frees the parser, which may be NULL. */
void expose_free(struct expose *parser);

enum expose_step {
	EXPOSE_SAMPLE, /* The sample is valid until the next call. */
	EXPOSE_BAD, /* A malformed line was skipped. */
	EXPOSE_END,
};

/* Parses the next sample into `ret`. */
enum expose_step expose_next(struct expose *parser, struct expose_sample *ret);

/* Returns true if the rule's kind is compatible with the sample's type. */
bool expose_suits(const struct source_rule *rule,
    const struct expose_sample *s);
/* Returns true if the rule uses the sample's increase instead of its value. */
bool expose_is_growth(const struct source_rule *rule,
    const struct expose_sample *s);

/* Parses a value or bucket bound, including "+Inf" and "NaN". Returns false if
 * it is malformed. */
bool expose_number(struct str text, double *ret);
/* Returns true if the text ends with "# EOF". OpenMetrics text without it is
 * truncated. */
bool expose_is_whole(struct str text);
