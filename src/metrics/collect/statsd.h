/* statsd: lines of a datagram, and the gauges they have set so far.
 *
 *	NAME:VALUE[:VALUE...]|TYPE[|@RATE][|#TAG:VALUE,TAG...]
 *
 * as statsd and DogStatsD write it. Counters (c), gauges (g; "+1" and "-1"
 * change what was there), and timers (ms, h, d) are understood; sets, events,
 * service checks and further sections are passed over. */
#pragma once

#include "metrics/collect/mapping.h"

enum {
	STATSD_PACKET_MAX = 65536, /* bytes */
	STATSD_LINES_MAX = 5000, /* of one packet */
	STATSD_VALUES_MAX = 200, /* of one line */
	STATSD_TAGS_MAX = 32, /* of one line */
	STATSD_GAUGES_MAX = 1000, /* kept, for changes */
};

struct statsd_line {
	struct str name;
	struct str raw_tags; /* as written */
	struct source_label tags[STATSD_TAGS_MAX];
	size_t n_tags;
	enum { STATSD_COUNTER, STATSD_GAUGE, STATSD_TIMER, STATSD_OTHER } type;
	double rate; /* 0 < rate <= 1 */
	struct {
		double number;
		bool delta; /* of a gauge */
	} values[STATSD_VALUES_MAX];
	size_t n_values;
};

/* False: it is not written so, or has too much of something. What it holds is
 * borrowed from `text`. */
bool statsd_parse(struct str text, struct statsd_line *ret);

struct statsd;

/* Borrows the rules and the owner. */
struct statsd *statsd_new(const struct source_rules *rules,
    const struct source_owner *owner);
void statsd_free(struct statsd *statsd); /* NULL is fine */
void statsd_packet(struct statsd *statsd, struct str packet);
