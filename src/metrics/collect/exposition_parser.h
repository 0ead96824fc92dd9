/* Streaming parser for the Prometheus text exposition format 0.0.4 and
 * OpenMetrics 1.0, with the quoted names of Prometheus 3: {"a.b","c.d"="e"} 1. */
#pragma once

#include "metrics/collect/mapping.h"

enum {
	EXPOSE_LABELS_MAX = 64, /* Per sample. */
	EXPOSE_LINE_MAX = 64 << 10, /* Bytes. */
};

enum exposition_type {
	EXPOSE_UNTYPED,
	EXPOSE_COUNTER,
	EXPOSE_GAUGE,
	EXPOSE_HISTOGRAM,
	EXPOSE_OTHER, /* A summary, a state set, etc. */
	EXPOSE_FULL_HISTOGRAM, /* A complete histogram; never returned by the parser. */
};

struct exposition_sample {
	struct metric_sample sample; /* Includes suffixes such as _bucket. */
	enum exposition_type type;
	struct str family; /* The name without its suffix. */
	struct str series; /* Series identity: name and labels as written. */
	double value; /* May be NaN or infinite. */
	int64_t time_ms; /* The timestamp in the text; 0 if there is none. */
};

struct exposition_parser;

/* Creates a parser. It borrows `text`, which must outlive it. */
struct exposition_parser *exposition_new(struct str text);

/* Frees the parser, which may be NULL. */
void exposition_free(struct exposition_parser *parser);

enum exposition_step {
	EXPOSE_SAMPLE, /* The sample is valid until the next call. */
	EXPOSE_BAD, /* A malformed line was skipped. */
	EXPOSE_END,
};

/* Parses the next sample into `ret`. */
enum exposition_step exposition_next(struct exposition_parser *parser,
    struct exposition_sample *ret);

/* Returns a sample's labels as an object, which borrows from both arguments. */
struct value exposition_labels(const struct metric_sample *sample,
    struct value_pair pairs[EXPOSE_LABELS_MAX]);

/* Returns true if the rule's kind is compatible with the sample's type. */
bool rule_accepts_type(const struct mapping_rule *rule, const struct exposition_sample *s);
/* Returns true if the rule uses the sample's increase instead of its value. */
bool rule_uses_increase(const struct mapping_rule *rule, const struct exposition_sample *s);

/* Parses a value or bucket bound, including "+Inf" and "NaN". Returns false if
 * it is malformed. */
bool exposition_parse_number(struct str text, double *ret);
/* Returns true if the text ends with "# EOF". OpenMetrics text without it is
 * truncated. */
bool exposition_is_complete(struct str text);
