/* Reading windows. What a window costs does not depend on its length: sums are
 * differences, and the histogram of a watched window is there, but for the few
 * tens between its end and now. */
#include "metrics/window/internal.h"

#include <assert.h>
#include <stdlib.h>

/* A window of at most SIGNAL_SECONDS is read from the seconds. A longer one
 * from whole tens and the seconds after the last of them, so that its far end
 * is exact to ten seconds and its near end to one. */
struct span {
	int64_t from, to; /* seconds: from <= s < to */
	int64_t tens_from, tens_to; /* tens: empty for short windows */
};

static struct span
span_of(unsigned window_s, int64_t at_s)
{
	struct span span = { .from = MAX(at_s - (int64_t)window_s, 1),
		.to = at_s };

	assert(at_s >= 0);
	assert(window_s >= 1 && window_s <= SIGNAL_WINDOW_MAX_S);
	if (window_s <= SIGNAL_SECONDS)
		return span;
	span.tens_from = span.from / SIGNAL_TEN_S;
	span.tens_to = at_s / SIGNAL_TEN_S;
	span.from = span.tens_to * SIGNAL_TEN_S;
	return span;
}

/* The tens that a window touches. */
static void
touched(unsigned window_s, int64_t at_s, int64_t *ret_from, int64_t *ret_to)
{
	*ret_from = MAX(at_s - (int64_t)window_s, SIGNAL_TEN_S) / SIGNAL_TEN_S;
	*ret_to = (at_s + SIGNAL_TEN_S - 1) / SIGNAL_TEN_S;
}

/* -- latencies ------------------------------------------------------------- */

static const struct hist_cells *
latency_at(const struct series *series, int64_t step)
{
	return prefix_has(&series->tens, step) ?
	    series_ten(series, step)->all : NULL;
}

static const struct rolling *
find_rolling(const struct series *series, unsigned window_s)
{
	unsigned n = (window_s + SIGNAL_TEN_S - 1) / SIGNAL_TEN_S;
	size_t i;

	for (i = 0; i < series->n_rolling; i++)
		if (series->rolling[i].n == n)
			return &series->rolling[i];
	return NULL;
}

/* The rolling histogram, less what it has outside of from <= step < to, and
 * with what it lacks. */
static void
read_rolling(const struct series *series, const struct rolling *rolling,
    int64_t from, int64_t to, struct hist *hist)
{
	int64_t end = series->tens.head, begin = end - (int64_t)rolling->n;
	int64_t step;

	hist_add_cells(hist, rolling->cells);
	for (step = begin; step < MIN(from, end); step++)
		hist_subtract_cells(hist, latency_at(series, step));
	for (step = MAX(to, begin); step < end; step++)
		hist_subtract_cells(hist, latency_at(series, step));
	for (step = from; step < MIN(begin, to); step++)
		hist_add_cells(hist, latency_at(series, step));
	for (step = MAX(from, end); step < to; step++)
		hist_add_cells(hist, latency_at(series, step));
}

static void
read_latency(const struct series *series, unsigned window_s, int64_t at_s,
    struct hist *hist)
{
	const struct rolling *rolling = find_rolling(series, window_s);
	int64_t head = series->tens.head, from, to, step;

	touched(window_s, at_s, &from, &to);
	/* A key that was silent for most of the window has few tens left. */
	if (rolling != NULL && head - from >= (int64_t)rolling->n / 2) {
		read_rolling(series, rolling, from, to, hist);
		return;
	}
	for (step = MAX(from, head - (int64_t)series->tens.cap + 1);
	    step < MIN(to, head + 1); step++)
		hist_add_cells(hist, latency_at(series, step));
}

/* -- sums ------------------------------------------------------------------ */

static struct sums
read_sums(const struct series *series, unsigned window_s, int64_t at_s)
{
	struct span span = span_of(window_s, at_s);
	struct sums sums = series_sums(&series->seconds, span.from, span.to);
	struct sums tens = series_sums(&series->tens, span.tens_from,
	    span.tens_to);

	sums_add(&sums, &tens);
	return sums;
}

static void
read_coverage(const struct series *series, int64_t at_s,
    struct signal_stats *ret)
{
	struct map_entry *e;
	size_t i = 0;

	while ((e = map_next(&series->parts, &i)) != NULL) {
		const struct part *part = e->data;

		if (!presence_seen(&part->presence, at_s) ||
		    agent_gone(part->agent, at_s))
			continue;
		ret->agents_seen++;
		if (presence_now(&part->presence, at_s))
			ret->agents_now++;
	}
	if (ret->agents_seen != 0)
		ret->coverage = (double)ret->agents_now / ret->agents_seen;
}

/* -- nobody counts for more than all others -------------------------------- */

/* Where an agent's part of a window stands: of circuits the seconds are known by
 * agent, of targets only the tens that the window touches; latencies are those
 * of tens anyway. */
struct share_span {
	bool seconds; /* else tens */
	int64_t from, to;
};

/* What the agents of a window come to, and of each share the one with most of
 * it; NULL where nobody has any. */
struct weights {
	struct share_span span;
	bool twice; /* some saw the same calls */
	uint64_t all[SHARE__COUNT];
	uint32_t most[SHARE__COUNT];
	const struct part *top[SHARE__COUNT];
};

static struct share_span
share_span_of(const struct series *series, unsigned window_s, int64_t at_s,
    bool latency)
{
	struct share_span ret = { .seconds = series->is_circuit &&
	    window_s <= SIGNAL_SECONDS && !latency };
	struct span span = span_of(window_s, at_s);

	if (ret.seconds) {
		ret.from = span.from;
		ret.to = span.to;
	} else {
		touched(window_s, at_s, &ret.from, &ret.to);
	}
	return ret;
}

static struct shares
span_shares(const struct part *part, const struct share_span *span)
{
	return part_shares(span->seconds ? &part->seconds : &part->tens,
	    span->from, span->to);
}

/* Of two with the same the first by name, so that it is the same everywhere;
 * but neither of them has more than all others, unless both may have reached
 * the limit: only there it matters. */
static void
weigh_part(struct weights *weights, const struct part *part)
{
	struct shares shares = span_shares(part, &weights->span);

	for (size_t i = 0; i < SHARE__COUNT; i++) {
		uint32_t v = shares.v[i], most = weights->most[i];

		weights->all[i] += v;
		if (v < most || v == 0 || (v == most && (v < SHARE_STEP_MAX ||
		    strcmp(part->agent->name,
		    weights->top[i]->agent->name) > 0)))
			continue;
		weights->most[i] = v;
		weights->top[i] = part;
	}
}

/* Is the first more than the second? Two that tell the same have as much as each
 * other, but not to the call. */
static bool
is_more(const struct weights *weights, uint64_t own, uint64_t others)
{
	return own > others + (weights->twice ? others / 8 : 0);
}

static struct weights
weigh(const struct series *series, struct share_span span)
{
	struct weights weights = { .span = span, .twice = series->twice_s != 0 &&
		series->twice_s >= series->last_s - SIGNAL_SEEN_S };
	struct map_entry *e;
	size_t i = 0;

	while ((e = map_next(&series->parts, &i)) != NULL)
		weigh_part(&weights, e->data);
	return weights;
}

/* What an agent with `own` of a share has of a window's sum. A window that does
 * not begin with a ten has the same part of it as its tens; a share that may
 * have reached its limit is all that the others do not have. */
static uint64_t
own_of(const struct weights *weights, enum share share, uint64_t own,
    uint64_t sum, uint64_t steps, bool whole)
{
	uint64_t all = weights->all[share];

	if (!whole)
		return all == 0 ? 0 : (uint64_t)((double)sum *
		    ((double)own / (double)all));
	if (own < SHARE_STEP_MAX)
		return MIN(own * steps, sum);
	return sum - MIN((all - own) * steps, sum);
}

static bool
cap_calls(struct sums *sums, const struct weights *weights, bool whole)
{
	static const struct {
		enum sum sum;
		enum share share;
	} capped[] = {
		{ SUM_ERRORS, SHARE_ERRORS },
		{ SUM_SLOW, SHARE_SLOW },
		{ SUM_REJECTED, SHARE_REJECTED },
	};
	uint64_t own = own_of(weights, SHARE_REQUESTS,
	    weights->most[SHARE_REQUESTS], sums->v[SUM_REQUESTS], 1, whole);
	uint64_t others = sums->v[SUM_REQUESTS] - own;
	double keep = own == 0 ? 1 : (double)others / (double)own;
	struct shares shares;
	size_t i;

	if (!is_more(weights, own, others))
		return false;
	shares = span_shares(weights->top[SHARE_REQUESTS], &weights->span);
	for (i = 0; i < ARRAY_LEN(capped); i++) {
		uint64_t *v = &sums->v[capped[i].sum];
		uint64_t o = own_of(weights, capped[i].share,
		    shares.v[capped[i].share], *v, 1, whole);

		*v = *v - o + (uint64_t)((double)o * keep);
	}
	sums->v[SUM_REQUESTS] = 2 * others;
	return true;
}

static bool
cap_gauge(struct sums *sums, const struct weights *weights, enum sum sum,
    enum share share, bool whole)
{
	uint64_t own = own_of(weights, share, weights->most[share],
	    sums->v[sum], GAUGE_STEPS / SHARE_GAUGE_STEPS, whole);
	uint64_t others = sums->v[sum] - own;
	/* Shares are coarser than the sums: a tie is none. */
	uint64_t blur = (uint64_t)GAUGE_STEPS / SHARE_GAUGE_STEPS *
	    sums->v[SUM_BUCKETS];

	if (!is_more(weights, own, others + blur))
		return false;
	sums->v[sum] = 2 * others;
	return true;
}

/* One agent's share of the calls, and of a gauge's sum, is at most that of all
 * others. */
static const struct part *
cap_sums(const struct weights *weights, bool whole, struct sums *sums)
{
	static const struct {
		enum sum sum;
		enum share share;
	} gauges[] = { { SUM_CPU, SHARE_CPU }, { SUM_MEMORY, SHARE_MEMORY } };
	const struct part *who = NULL;

	if (cap_calls(sums, weights, whole))
		who = weights->top[SHARE_REQUESTS];
	for (size_t i = 0; i < ARRAY_LEN(gauges); i++)
		if (cap_gauge(sums, weights, gauges[i].sum, gauges[i].share,
		    whole) && who == NULL)
			who = weights->top[gauges[i].share];
	return who;
}

/* What is known of an agent's own latencies in a window: those of the tens in
 * which it has most. Of the others only how many there are is known, and that
 * others have as many. */
struct own_latency {
	struct hist known; /* folded */
	uint64_t shares; /* how many the known ones are, as it was told */
	uint64_t unknown;
};

/* Adds a ten to it, or takes it away. */
static void
own_step(const struct series *series, const struct part *part, int64_t step,
    bool add, struct own_latency *own)
{
	const struct hist_cells *cells, *all;
	uint64_t shares;

	if (!prefix_has(&series->tens, step) || !top_has(series, part, step))
		return;
	cells = top_own(series, part, step);
	all = series_ten(series, step)->all;
	shares = part_shares(&part->tens, step, step + 1).v[SHARE_LATENCY];
	own->shares += add ? shares : -shares;
	if (cells == NULL)
		(add ? hist_add_folded : hist_subtract_folded)(&own->known,
		    all);
	else
		(add ? hist_add_cells : hist_subtract_cells)(&own->known,
		    cells);
}

static void
own_steps(const struct series *series, const struct part *part, int64_t from,
    int64_t to, bool add, struct own_latency *own)
{
	int64_t head = series->tens.head;

	from = MAX(from, head - (int64_t)series->tens.cap + 1);
	for (; from < MIN(to, head + 1); from++)
		own_step(series, part, from, add, own);
}

/* As read_latency() does it. */
static void
read_own_latency(const struct series *series, const struct weights *weights,
    unsigned window_s, int64_t at_s, struct own_latency *own)
{
	const struct rolling *rolling = find_rolling(series, window_s);
	const struct part *part = weights->top[SHARE_LATENCY];
	int64_t head = series->tens.head, from, to, begin, end;

	touched(window_s, at_s, &from, &to);
	if (rolling == NULL || rolling->top != part->agent ||
	    head - from < (int64_t)rolling->n / 2) {
		own_steps(series, part, from, to, true, own);
	} else {
		begin = head - (int64_t)rolling->n;
		end = head - OPEN_TENS + 1;
		hist_add_cells(&own->known, rolling->own);
		own->shares = rolling->shares;
		own_steps(series, part, begin, MIN(from, end), false, own);
		own_steps(series, part, MAX(to, begin), end, false, own);
		own_steps(series, part, from, MIN(begin, to), true, own);
		own_steps(series, part, MAX(from, end), to, true, own);
	}
	own->unknown = weights->most[SHARE_LATENCY];
	own->unknown -= MIN(own->shares, own->unknown);
}

/* As many as all others have, as for the calls. What is known of its own alone
 * is made less; it is enough (top.c). */
static bool
thin_latency(const struct series *series, const struct weights *weights,
    unsigned window_s, int64_t at_s, struct hist *hist)
{
	struct own_latency own = { 0 };
	uint64_t all, others;

	read_own_latency(series, weights, window_s, at_s, &own);
	all = MIN(own.known.total + own.unknown, hist->total);
	others = hist->total - all;
	if (all <= others)
		return false;
	hist_thin(hist, &own.known,
	    MIN(own.known.total, others - MIN(others, own.unknown)));
	return true;
}

static const struct part *
cap_latency(const struct series *series, const struct weights *weights,
    unsigned window_s, int64_t at_s, struct hist *hist)
{
	uint64_t top = weights->most[SHARE_LATENCY];

	/* A share stops at its limit: then it may well be more. */
	if (hist->total == 0 || top == 0 || (top < SHARE_STEP_MAX &&
	    !is_more(weights, top, weights->all[SHARE_LATENCY] - top)) ||
	    !thin_latency(series, weights, window_s, at_s, hist))
		return NULL;
	return weights->top[SHARE_LATENCY];
}

/* Where several report, nobody counts for more than all others: who would have,
 * or NULL. */
static const char *
cap(const struct series *series, unsigned window_s, int64_t at_s,
    struct sums *sums, struct hist *hist)
{
	bool whole = (series->is_circuit && window_s <= SIGNAL_SECONDS) ||
	    (at_s % SIGNAL_TEN_S == 0 && window_s % SIGNAL_TEN_S == 0);
	struct weights weights = weigh(series,
	    share_span_of(series, window_s, at_s, false));
	const struct part *who = cap_sums(&weights, whole && !weights.twice,
	    sums), *slow;

	if (weights.span.seconds && hist->total != 0)
		weights = weigh(series,
		    share_span_of(series, window_s, at_s, true));
	slow = cap_latency(series, &weights, window_s, at_s, hist);
	if (who == NULL)
		who = slow;
	return who == NULL ? NULL : who->agent->name;
}

/* -- a window -------------------------------------------------------------- */

void
window_read(const struct fleet *fleet, struct str key, unsigned window_s,
    int64_t at_s, struct signal_stats *ret)
{
	const struct series *series = map_get(&fleet->keys, key);
	struct sums sums;

	/* Clearing all buckets is much of what an idle target costs. */
	memset(ret, 0, offsetof(struct signal_stats, latency));
	ret->latency.total = 0;
	ret->coverage = 1;
	ret->window_s = window_s;
	ret->known_s = fleet_known_s(fleet, window_s, at_s);
	if (series == NULL || series->last_s == 0)
		return;
	ret->known = true;
	ret->latency = (struct hist){ 0 };
	read_latency(series, window_s, at_s, &ret->latency);
	read_coverage(series, at_s, ret);
	sums = read_sums(series, window_s, at_s);
	if (ret->agents_now >= SIGNAL_CAP_AGENTS)
		ret->capped = cap(series, window_s, at_s, &sums, &ret->latency);
	ret->sums = sums_public(&sums);
	ret->unheard = fill_read(fleet, series, ret, at_s);
	gauges_read(series, window_s, at_s, ret);
}

static bool
is_whole(unsigned known_s, unsigned window_s)
{
	return (uint64_t)known_s * 100 >=
	    (uint64_t)window_s * SIGNAL_WHOLE_PERCENT;
}

bool
window_whole(const struct fleet *fleet, unsigned window_s, int64_t at_s)
{
	return is_whole(fleet_known_s(fleet, window_s, at_s), window_s);
}

bool
window_sums(const struct fleet *fleet, struct str key, unsigned window_s,
    int64_t at_s, struct signal_sums *ret)
{
	const struct series *series = map_get(&fleet->keys, key);
	struct sums sums;

	if (series == NULL || !window_whole(fleet, window_s, at_s))
		return false;
	sums = read_sums(series, window_s, at_s);
	*ret = sums_public(&sums);
	return true;
}

bool
signal_whole(const struct signal_stats *stats)
{
	return is_whole(stats->known_s, stats->window_s);
}

/* -- agents ---------------------------------------------------------------- */

static int
share_by_name(const void *a, const void *b)
{
	return str_cmp(((const struct signal_share *)a)->agent,
	    ((const struct signal_share *)b)->agent);
}

static struct signal_share
share_read(const struct part *part, struct str name, const struct span *span)
{
	struct shares tens = part_shares(&part->tens, span->tens_from,
	    span->tens_to);
	struct shares seconds = part_shares(&part->seconds, span->from,
	    span->to);
#define BOTH(i) ((uint64_t)tens.v[i] + seconds.v[i])
	return (struct signal_share){ .agent = name,
		.requests = BOTH(SHARE_REQUESTS), .errors = BOTH(SHARE_ERRORS),
		.slow = BOTH(SHARE_SLOW), .rejected = BOTH(SHARE_REJECTED) };
#undef BOTH
}

size_t
window_shares(const struct fleet *fleet, struct str key, unsigned window_s,
    int64_t at_s, struct signal_share *shares, size_t max)
{
	const struct series *series = map_get(&fleet->keys, key);
	struct span span = span_of(window_s, at_s);
	struct map_entry *e;
	size_t i = 0, n = 0;

	if (series == NULL || !series->is_circuit)
		return 0;
	while (n < max && (e = map_next(&series->parts, &i)) != NULL) {
		shares[n] = share_read(e->data, e->key, &span);
		if (shares[n].requests + shares[n].rejected != 0)
			n++;
	}
	qsort(shares, n, sizeof(*shares), share_by_name);
	return n;
}

static int
name_by_name(const void *a, const void *b)
{
	return str_cmp(*(const struct str *)a, *(const struct str *)b);
}

size_t
window_agents(const struct fleet *fleet, struct str key, int64_t at_s,
    struct str *names, size_t max)
{
	const struct series *series = map_get(&fleet->keys, key);
	struct map_entry *e;
	size_t i = 0, n = 0;

	if (series == NULL)
		return 0;
	while (n < max && (e = map_next(&series->parts, &i)) != NULL) {
		const struct part *part = e->data;

		if (presence_now(&part->presence, at_s) &&
		    !agent_gone(part->agent, at_s))
			names[n++] = e->key;
	}
	qsort(names, n, sizeof(*names), name_by_name);
	return n;
}

static int
probes_by_name(const void *a, const void *b)
{
	return str_cmp(((const struct signal_probes *)a)->agent,
	    ((const struct signal_probes *)b)->agent);
}

size_t
window_probes(const struct fleet *fleet, struct str key, uint64_t generation,
    int64_t from_s, int64_t at_s, struct signal_probes *probes, size_t max)
{
	const struct series *series = map_get(&fleet->keys, key);
	struct map_entry *e;
	size_t i = 0, n = 0;
	int64_t s;

	if (series == NULL)
		return 0;
	from_s = MAX(MAX(from_s, at_s - SIGNAL_SECONDS), 0);
	while (n < max && (e = map_next(&series->parts, &i)) != NULL) {
		const struct probe_slot *slots =
		    ((const struct part *)e->data)->probes;
		struct signal_probes *p = &probes[n];

		*p = (struct signal_probes){ .agent = e->key };
		for (s = from_s; slots != NULL && s < at_s; s++) {
			const struct probe_slot *slot =
			    &slots[s % RING_SECONDS];

			if (slot->at != s || slot->generation != generation)
				continue;
			p->ok += slot->ok;
			p->failed += slot->failed;
		}
		if (p->ok + p->failed != 0)
			n++;
	}
	qsort(probes, n, sizeof(*probes), probes_by_name);
	return n;
}
