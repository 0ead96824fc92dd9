/* statsd and DogStatsD collector. Not thread-safe. A line is:
 *
 *   NAME:VALUE[:VALUE...]|TYPE[|@RATE][|#TAG:VALUE,TAG...]
 *
 * Counters (c), gauges (g, with "+1" and "-1" as deltas) and timers (ms, h, d)
 * are supported. Sets, events, service checks and other sections are ignored. */
#pragma once

#include "metrics/collect/mapping.h"

enum {
	STATSD_LINES_MAX = 5000, /* Per packet. */
	STATSD_VALUES_MAX = 200, /* Per line. */
	STATSD_TAGS_MAX = 32, /* Per line. */
	STATSD_GAUGES_MAX = 1000, /* Gauge values cached for deltas. */
};

struct statsd_line {
	struct str name;
	struct str raw_tags; /* As written. */
	struct sample_label tags[STATSD_TAGS_MAX];
	size_t n_tags;
	enum { STATSD_COUNTER, STATSD_GAUGE, STATSD_TIMER, STATSD_OTHER } type;
	double rate; /* Sample rate, in (0, 1]. */
	struct {
		double number;
		bool delta; /* Applies to gauges only. */
	} values[STATSD_VALUES_MAX];
	size_t n_values;
};

/* Parses one line. The result borrows from `text`. Returns false if the line is
 * malformed or exceeds a limit. */
bool statsd_parse(struct str text, struct statsd_line *ret);

struct statsd;

/* Creates a collector. It borrows both arguments. */
struct statsd *statsd_new(const struct mapping_rules *rules, const struct collector_sink *owner);

/* Frees the collector, which may be NULL. */
void statsd_free(struct statsd *statsd);

/* Ingests all lines of a datagram and counts their outcomes. */
void statsd_packet(struct statsd *statsd, struct str packet);
