/* Converts the outcomes of a half-open circuit's calls on one agent into probe
 * results. The conversion is proportional, so the order of the outcomes does
 * not matter. */
#include "decision/breaker/breaker.h"

bool
probe_tally_take(struct probe_tally *tally, uint64_t max, uint64_t *ret_ok, uint64_t *ret_failed)
{
	uint64_t ended = (uint64_t)MAX(tally->ended, 0);
	uint64_t failed = MIN((uint64_t)MAX(tally->failed, 0), ended);
	uint64_t all = MIN(ended, max), ok, bad;
	uint64_t reported = tally->reported_ok + tally->reported_failed;

	if (all == 0)
		return false;
	bad = (failed * all + ended - 1) / ended;
	ok = all - bad;
	/* Results that were already reported cannot be retracted. */
	bad -= MIN(bad, tally->reported_failed);
	ok -= MIN(ok, tally->reported_ok);
	ok = MIN(ok, all - MIN(all, reported + bad));
	if (ok + bad == 0)
		return false;
	tally->reported_ok += ok;
	tally->reported_failed += bad;
	*ret_ok = ok;
	*ret_failed = bad;
	return true;
}
