/* How calls went one after the other, and how many there were before: read of several
 * windows that end at the same second. */
#include "metrics/window/internal.h"

uint64_t
window_run(const struct fleet *fleet, struct str key, unsigned max_s,
    int64_t at_s)
{
	struct signal_stats *stats = mem_alloc(sizeof(*stats));
	uint64_t run = 0;

	for (unsigned w = 1; w <= max_s; w++) {
		window_read(fleet, key, w, at_s, stats);
		if (stats->sums.errors != stats->sums.requests)
			break;
		run = stats->sums.requests;
	}
	mem_free(stats);
	return run;
}

/* All agents at once, from the newest second backwards. Both lists are by name. */
size_t
window_runs(const struct fleet *fleet, struct str key, unsigned max_s,
    int64_t at_s, struct signal_run *runs, size_t max)
{
	struct signal_share *shares = mem_calloc(max, sizeof(*shares));
	bool *over = mem_calloc(max, sizeof(*over));
	size_t n_runs = window_shares(fleet, key, max_s, at_s, shares, max);

	for (size_t i = 0; i < n_runs; i++)
		runs[i] = (struct signal_run){ shares[i].agent, 0 };
	for (unsigned w = 1; w <= max_s; w++) {
		size_t n = window_shares(fleet, key, w, at_s, shares, max);

		for (size_t i = 0, k = 0; i < n; i++) {
			while (k < n_runs &&
			    str_cmp(runs[k].agent, shares[i].agent) < 0)
				k++;
			if (k == n_runs || over[k] ||
			    !str_eq(runs[k].agent, shares[i].agent))
				continue;
			over[k] = shares[i].errors != shares[i].requests;
			if (!over[k])
				runs[k].n = shares[i].requests;
		}
	}
	mem_free(shares);
	mem_free(over);
	return n_runs;
}

/* Calls in the last `window_s`, SIGNAL_SECONDS at most; false where too little of
 * them is known. */
static bool
calls_in(const struct fleet *fleet, const struct series *series,
    unsigned window_s, int64_t at_s, uint64_t *ret)
{
	const struct sums *last = prefix_sums(&series->seconds, at_s - 1);
	const struct sums *before = prefix_sums(&series->seconds,
	    MAX(at_s - (int64_t)window_s, 1) - 1);

	*ret = last->v[SUM_REQUESTS] - before->v[SUM_REQUESTS];
	return window_whole(fleet, window_s, at_s);
}

bool
window_rates(const struct fleet *fleet, struct str key, int64_t at_s,
    struct signal_rates *ret)
{
	enum { NOW_S = 10, MINUTE_S = SIGNAL_SECONDS };
	const struct series *series = map_get(&fleet->keys, key);
	struct signal_rates rates = { 0, 0 };
	uint64_t now, before, more;

	if (series == NULL || !calls_in(fleet, series, NOW_S, at_s, &now) ||
	    (calls_in(fleet, series, MINUTE_S, at_s, &more) && more == now))
		return false;
	rates.now = (double)now / NOW_S;
	before = now;
	for (unsigned s = 2 * NOW_S; s <= MINUTE_S; s += NOW_S) {
		if (!calls_in(fleet, series, s, at_s, &more))
			break;
		rates.before = MAX(rates.before,
		    (double)(more - before) / NOW_S);
		before = more;
	}
	*ret = rates;
	return true;
}
