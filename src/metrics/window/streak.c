/* Consecutive-failure streaks and request rate trends. Both compare several
 * windows that end at the same second. */
#include "metrics/window/internal.h"

uint64_t
window_streak(const struct window_store *store, struct str key, unsigned max_s, int64_t at_s)
{
	struct window_stats *stats = mem_alloc(sizeof(*stats));
	uint64_t streak = 0;

	for (unsigned w = 1; w <= max_s; w++) {
		window_read(store, key, w, at_s, stats);
		if (stats->sums.errors != stats->sums.requests)
			break;
		streak = stats->sums.requests;
	}
	mem_free(stats);
	return streak;
}

/* Extends the streaks of all agents together, from the newest second backward.
 * Both lists are sorted by name. */
size_t
window_streaks(const struct window_store *store, struct str key, unsigned max_s, int64_t at_s,
    struct window_streak *streaks, size_t max)
{
	struct window_share *shares = mem_calloc(max, sizeof(*shares));
	bool *ended = mem_calloc(max, sizeof(*ended));
	size_t n_streaks = window_shares(store, key, max_s, at_s, shares, max);

	for (size_t i = 0; i < n_streaks; i++)
		streaks[i] = (struct window_streak){ shares[i].agent, 0 };
	for (unsigned w = 1; w <= max_s; w++) {
		size_t n = window_shares(store, key, w, at_s, shares, max);

		for (size_t i = 0, k = 0; i < n; i++) {
			while (k < n_streaks && str_cmp(streaks[k].agent, shares[i].agent) < 0)
				k++;
			if (k == n_streaks || ended[k] ||
			    !str_eq(streaks[k].agent, shares[i].agent))
				continue;
			ended[k] = shares[i].errors != shares[i].requests;
			if (!ended[k])
				streaks[k].n = shares[i].requests;
		}
	}
	mem_free(shares);
	mem_free(ended);
	return n_streaks;
}

/* Counts the calls in the last `window_s`, at most WINDOW_EXACT_S. Returns
 * false if too little of the window is covered. */
static bool
calls_in(const struct window_store *store, const struct series *series, unsigned window_s,
    int64_t at_s, uint64_t *ret)
{
	*ret = series_sums(&series->seconds, at_s - (int64_t)window_s, at_s).v[SUM_REQUESTS];
	return window_is_covered(store, window_s, at_s);
}

bool
window_rates(const struct window_store *store, struct str key, int64_t at_s,
    struct window_rates *ret)
{
	enum { NOW_S = 10, MINUTE_S = WINDOW_EXACT_S };
	const struct series *series = map_get(&store->keys, key);
	struct window_rates rates = { 0, 0 };
	uint64_t now, before, total;

	if (series == NULL || !calls_in(store, series, NOW_S, at_s, &now) ||
	    (calls_in(store, series, MINUTE_S, at_s, &total) && total == now))
		return false;
	rates.now = (double)now / NOW_S;
	before = now;
	for (unsigned s = 2 * NOW_S; s <= MINUTE_S; s += NOW_S) {
		if (!calls_in(store, series, s, at_s, &total))
			break;
		rates.before = MAX(rates.before, (double)(total - before) / NOW_S);
		before = total;
	}
	*ret = rates;
	return true;
}
