/* Ring buffer of the cached state's digests at its latest revisions. A controller's digest
 * is some seconds old when it arrives, so the cache may have changed since. */
#pragma once

#include <stdint.h>

enum { DIGEST_LOG_MAX = 1024 }; /* Two seconds at the highest rate of publications. */

struct digest_log {
	uint64_t sum; /* Of the current rows' digests. */
	uint64_t n; /* Entries ever recorded. */
	struct {
		uint64_t first, last, sum;
	} entries[DIGEST_LOG_MAX];
};

/* Records the current sum as the digest at `revision`. Unless a row has `changed`, it also
 * holds for all revisions since the previous entry. */
static inline void
digest_log_record(struct digest_log *log, uint64_t revision, bool changed)
{
	if (changed || log->n == 0) {
		log->entries[log->n % DIGEST_LOG_MAX].first = revision;
		log->entries[log->n++ % DIGEST_LOG_MAX].sum = log->sum;
	}
	log->entries[(log->n - 1) % DIGEST_LOG_MAX].last = revision;
}

/* Gets the digest that was last recorded for `revision`, or returns false. */
static inline bool
digest_log_find(const struct digest_log *log, uint64_t revision, uint64_t *ret)
{
	for (uint64_t i = log->n; i > 0 && log->n - i < DIGEST_LOG_MAX; i--) {
		if (log->entries[(i - 1) % DIGEST_LOG_MAX].first > revision ||
		    log->entries[(i - 1) % DIGEST_LOG_MAX].last < revision)
			continue;
		*ret = log->entries[(i - 1) % DIGEST_LOG_MAX].sum;
		return true;
	}
	return false;
}
