/* What silent agents would have reported: each that is expected its own mean, for
 * the seconds of the window in which it was not heard. A silence is no calm; its
 * callers go on, and are only not counted. */
#include "metrics/window/internal.h"

enum {
	BITS = 64, /* seconds of which it is known whether it was heard */
	MINUTE_TENS = 6,
	LATE_S = 2, /* that a report may be late, and its agent not silent */
};

/* The first `n` bits. */
static uint64_t
low_bits(int64_t n)
{
	return n >= BITS ? UINT64_MAX : (UINT64_C(1) << MAX(n, 0)) - 1;
}

static unsigned
count_bits(uint64_t bits)
{
	unsigned n = 0;

	for (; bits != 0; bits &= bits - 1)
		n++;
	return n;
}

/* Bit i: heard at `at_s` - 1 - i. */
static uint64_t
heard_before(const struct presence *p, int64_t at_s)
{
	int64_t later = p->last_s - (at_s - 1);

	if (later >= BITS || later <= -BITS)
		return 0;
	return later >= 0 ? p->bits >> later : p->bits << -later;
}

/* Was it heard in each second until now? Nearly all are, and silent_s() says
 * LATE_S at most of them. */
static bool
is_steady(const struct presence *p, int64_t at_s)
{
	return p->last_s >= at_s - 1 - LATE_S &&
	    p->last_s <= at_s - 1 + LATE_S &&
	    (~p->bits & low_bits(p->last_s + 1 - p->first_s)) == 0;
}

/* In how many seconds of the window it was not heard. `listened` has the bits
 * of those that are no holes. */
static int64_t
silent_s(const struct presence *p, unsigned window_s, int64_t at_s,
    uint64_t listened)
{
	int64_t from = MAX(at_s - (int64_t)window_s, p->first_s);
	int64_t old = at_s - BITS - MAX(from, p->last_s + 1);

	return count_bits(~heard_before(p, at_s) & listened &
	    low_bits(at_s - from)) + MAX(old, 0);
}

/* Calls in a second, of the seconds in which it was heard in the last full
 * minute of its own. */
static double
own_rate(const struct part *part)
{
	const struct presence *p = &part->presence;
	int64_t end = p->last_s / SIGNAL_TEN_S, from = end - MINUTE_TENS;
	int64_t begin_s = MAX(from * SIGNAL_TEN_S, p->first_s), heard;
	int64_t end_s = end * SIGNAL_TEN_S;

	/* It was not there for ten seconds yet. */
	if (begin_s >= end_s) {
		from = end++;
		begin_s = MAX(from * SIGNAL_TEN_S, p->first_s);
		end_s = p->last_s + 1;
	}
	/* What lies behind the bits was heard, as far as anybody knows. */
	heard = count_bits(heard_before(p, end_s) & low_bits(end_s - begin_s)) +
	    MAX(p->last_s - BITS + 1 - begin_s, 0);
	return (double)part_shares(&part->tens, from, end).v[SHARE_REQUESTS] /
	    (double)MAX(heard, 1);
}

static uint64_t
listened_before(const struct fleet *fleet, int64_t at_s)
{
	uint64_t bits = 0;

	for (int64_t i = 0; i < BITS && i < at_s - 1; i++)
		if (fleet->listened_s == 0 || fleet_heard(fleet, at_s - 1 - i))
			bits |= UINT64_C(1) << i;
	return bits;
}

bool
part_is_silent(const struct part *part, int64_t at_s)
{
	return presence_seen(&part->presence, at_s) &&
	    !presence_now(&part->presence, at_s) &&
	    !agent_gone(part->agent, at_s);
}

/* Of agents that scraped the same endpoint, does one go on? Then it tells what
 * the others would have. */
static bool
is_told_twice(const struct series *series, int64_t at_s)
{
	struct map_entry *e;
	size_t i = 0;

	while (series->twice_s != 0 &&
	    (e = map_next(&series->parts, &i)) != NULL) {
		const struct part *part = e->data;

		if (part->twice_s != 0 && presence_now(&part->presence, at_s))
			return true;
	}
	return false;
}

double
fill_read(const struct fleet *fleet, const struct series *series,
    const struct signal_stats *stats, int64_t at_s)
{
	double all = 0, top = 0, others;
	bool twice = is_told_twice(series, at_s);
	uint64_t listened = 0;
	struct map_entry *e;
	size_t i = 0;

	while ((e = map_next(&series->parts, &i)) != NULL) {
		const struct part *part = e->data;
		double calls;

		if (is_steady(&part->presence, at_s) ||
		    !presence_seen(&part->presence, at_s) ||
		    silent_s(&part->presence, stats->window_s, at_s,
			UINT64_MAX) <= LATE_S ||
		    agent_gone(part->agent, at_s) ||
		    (twice && part->twice_s != 0 &&
			part->presence.last_s < at_s - SIGNAL_SECONDS))
			continue;
		if (listened == 0)
			listened = listened_before(fleet, at_s);
		calls = own_rate(part) * (double)silent_s(&part->presence,
		    stats->window_s, at_s, listened);
		all += calls;
		top = MAX(top, calls);
	}
	others = (double)stats->sums.requests + all - top;
	return stats->agents_seen >= SIGNAL_CAP_AGENTS && top > others ?
	    all - top + others : all;
}
