/* Series that others send: samples with the time at which they were taken, a part
 * of a scrape at a time, in any number of requests.
 *
 * What a rule counts is what the series grew by since its last sample, given out
 * evenly over as long as that took. A gauge stands until its next sample is long
 * due. Whatever was sent twice counts once, and what is old counts as little as
 * what is not there: who was cut off for an hour sends that hour in a moment. */
#pragma once

#include "metrics/collect/mapping_match.h"

enum {
	PUSH_SERIES_MAX = 20000, /* that rules want, of one source */
	PUSH_BUCKETS_MAX = 512, /* of one histogram */
	PUSH_BUCKETS_ALL = 1 << 20, /* of all of one source */
	PUSH_LATE_MS = 60000, /* older samples are only where the next one starts */
	PUSH_GAP_MS = 150000, /* without a sample: the series starts anew */
	PUSH_INTERVAL_MS = 60000, /* between samples, where it is not known yet */
	PUSH_INTERVAL_MIN_MS = 10000,
	PUSH_SAMPLES_MAX = 20000, /* of one request */
	PUSH_KEY_MAX = 16 << 10, /* bytes of a series' name and labels */
	/* Of one request, each time that a series is looked for. */
	PUSH_KEYS_MAX = 64 << 20,
	/* Of one request, each time that one is read, and again for each rule that
	 * wants it: a tenth of a second of the loop. */
	PUSH_BUCKETS_READ_MAX = 2 << 20,
};

struct push;

/* `config` has the rules, and is borrowed like the rest. `source` is its name there
 * and in metrics. */
MUST_CHECK enum err push_open(struct arena *arena, struct value config,
    const struct source_owner *owner, const char *source, struct push **ret,
    struct diag *diag);
void push_close(struct push *push); /* NULL is fine */

/* A request begins, at this time. */
void push_begin(struct push *push, int64_t now_ms);
/* ERR_LIMIT: the request has no room for one more sample. */
MUST_CHECK enum err push_more(struct push *push, struct diag *diag);
/* So many buckets were read, whatever becomes of them. */
void push_read(struct push *push, size_t n_buckets);
/* What came cannot be read. */
void push_bad(struct push *push);
/* How many samples of the request could not be read, or found no room. */
size_t push_refused(const struct push *push);

struct push_time { /* of a sample */
	int64_t ms; /* when it was taken */
	int64_t since_ms; /* since when is counted; 0 = not known */
	bool is_delta; /* it has only what is new */
};

/* One sample; `s->series` is any bytes that are the series' own. The reader of the
 * request has refused what is longer than PUSH_KEY_MAX. Of a series that began after
 * us all is counted, else the first sample is where it starts. */
void push_number(struct push *push, const struct expose_sample *s,
    struct push_time at);
/* A whole histogram: buckets with `le` and `now`, ascending. They need not be those
 * of last time: between two bounds that were not told apart was nothing. */
void push_times(struct push *push, const struct expose_sample *s,
    const struct bucket *buckets, size_t n, struct push_time at);
/* One bucket of a histogram: how many were not above `le`. The sample is called
 * as the histogram, and has no label for the bucket. */
void push_bucket(struct push *push, const struct expose_sample *s, double le,
    int64_t time_ms);
/* The series has ended, or was not to be had. */
void push_end(struct push *push, struct str series);
/* Each second. */
void push_poll(struct push *push, int64_t now_ms);
