/* Gauges by name: what each agent said lately, and what that comes to. Only the
 * names that are watched are kept, so that no agent takes room for others.
 *
 * The same reports give the same number in any order: of two in one second the
 * larger counts, and what is summed is sorted first. */
#include <stdlib.h>

#include "metrics/window/internal.h"

static struct gauge_slot *
ring_of(const struct part *part, size_t gauge)
{
	return part->gauges + gauge * RING_SECONDS;
}

void
gauges_say(struct series *series, const struct signal_watch *watch)
{
	for (size_t i = 0; i < watch->n_gauges; i++) {
		struct str name = watch->gauges[i].name;
		struct named *named;
		size_t k;

		for (k = 0; k < series->n_said_gauges; k++)
			if (str_eq_c(name, series->said_gauges[k].name))
				break;
		if (k < series->n_said_gauges || k == SIGNAL_GAUGES_MAX ||
		    name.len == 0 || name.len > SIGNAL_GAUGE_NAME_MAX)
			continue; /* of two rules the first counts */
		named = &series->said_gauges[series->n_said_gauges++];
		memset(named, 0, sizeof(*named));
		memcpy(named->name, name.p, name.len);
		named->merge = watch->gauges[i].merge;
	}
}

void
gauges_keep(struct series *series)
{
	struct map_entry *e;
	size_t i = 0, k;

	for (k = 0; k < series->n_said_gauges &&
	    series->n_said_gauges == series->n_gauges; k++)
		if (strcmp(series->gauges[k].name,
		    series->said_gauges[k].name) != 0)
			break;
	if (k == series->n_said_gauges &&
	    series->n_said_gauges == series->n_gauges) {
		memcpy(series->gauges, series->said_gauges,
		    sizeof(series->gauges)); /* the rules may differ */
		return;
	}
	while ((e = map_next(&series->parts, &i)) != NULL) {
		struct part *part = e->data;

		mem_free(part->gauges);
		part->gauges = NULL;
	}
	memcpy(series->gauges, series->said_gauges, sizeof(series->gauges));
	series->n_gauges = series->n_said_gauges;
}

void
gauges_put(struct series *series, struct part *part,
    const struct signal_bucket *bucket, int64_t at)
{
	for (size_t i = 0; i < bucket->n_gauges; i++) {
		struct gauge_slot *slot;
		size_t k;

		/* Exporters say so where they do not know. */
		if (bucket->gauges[i].value < 0)
			continue;
		for (k = 0; k < series->n_gauges; k++)
			if (str_eq_c(bucket->gauges[i].name,
			    series->gauges[k].name))
				break;
		if (k == series->n_gauges)
			continue;
		if (part->gauges == NULL)
			part->gauges = mem_calloc(series->n_gauges *
			    RING_SECONDS, sizeof(*slot));
		slot = &ring_of(part, k)[at % RING_SECONDS];
		if (slot->at > at)
			continue;
		slot->value = slot->at == at ? MAX(slot->value,
		    bucket->gauges[i].value) : bucket->gauges[i].value;
		slot->at = at;
	}
}

/* -- reading -------------------------------------------------------------- */

struct said { /* by one agent */
	double mean; /* over the window, or the last before it */
	double last;
	int64_t last_s; /* 0 = nothing within SIGNAL_SECONDS */
	uint64_t n; /* in the window */
};

static struct said
said_by(const struct part *part, size_t gauge, unsigned window_s, int64_t at_s)
{
	const struct gauge_slot *ring = ring_of(part, gauge);
	struct said said = { .n = 0 };
	double sum = 0;

	for (int64_t s = at_s - 1; s >= MAX(at_s - SIGNAL_SECONDS, 0); s--) {
		const struct gauge_slot *slot = &ring[s % RING_SECONDS];

		if (slot->at != s || s == 0)
			continue;
		if (said.last_s == 0) {
			said.last_s = s;
			said.last = slot->value;
		}
		if (s < at_s - (int64_t)window_s)
			break;
		sum += slot->value;
		said.n++;
	}
	said.mean = said.n == 0 ? said.last : sum / (double)said.n;
	return said;
}

static int
by_size(const void *a, const void *b)
{
	double x = *(const double *)a, y = *(const double *)b;

	return x < y ? -1 : x > y;
}

/* The sum of the `n` means, which are sorted here; where several agents say it,
 * one of them counts at most as much as all others. */
static double
sum_of(double *means, size_t n, bool *ret_capped)
{
	double others = 0, top;

	qsort(means, n, sizeof(*means), by_size);
	for (size_t i = 0; i + 1 < n; i++)
		others += means[i];
	top = means[n - 1];
	*ret_capped = n >= SIGNAL_CAP_AGENTS && means[0] >= 0 && top > others;
	return others + (*ret_capped ? others : top);
}

/* Of two that spoke last in the same second the first by name. */
static bool
is_later(const struct said *said, const struct part *part,
    const struct said *than, const struct part *than_part)
{
	return than_part == NULL || said->last_s > than->last_s ||
	    (said->last_s == than->last_s && strcmp(part->agent->name,
	    than_part->agent->name) < 0);
}

/* What one agent that is silent said of it in the last minute of its own; false
 * where it is not silent, or said nothing. */
static bool
said_before(const struct part *part, size_t gauge, int64_t at_s, double *ret)
{
	struct said said;

	if (!part_is_silent(part, at_s))
		return false;
	said = said_by(part, gauge, SIGNAL_SECONDS, part->presence.last_s + 1);
	*ret = said.mean;
	return said.last_s != 0;
}

/* Of `means` the first half is for what is known, the second for all. */
static void
gauge_read(const struct series *series, size_t gauge, unsigned window_s,
    int64_t at_s, double *means, struct signal_stats *ret)
{
	const struct part *last_part = NULL, *top_part = NULL;
	struct said last = { .n = 0 };
	struct map_entry *e;
	size_t i = 0, n = 0, n_filled = 0;
	double *filled = means + series->parts.n, top = 0, value;
	bool capped = false, ignored;

	while ((e = map_next(&series->parts, &i)) != NULL) {
		const struct part *part = e->data;
		struct said said;

		if (part->gauges == NULL || agent_gone(part->agent, at_s))
			continue;
		said = said_by(part, gauge, window_s, at_s);
		if (said.last_s == 0) {
			n_filled += said_before(part, gauge, at_s,
			    &filled[n_filled]);
			continue;
		}
		filled[n_filled++] = said.mean;
		if (is_later(&said, part, &last, last_part)) {
			last = said;
			last_part = part;
		}
		if (top_part == NULL || said.mean > top) {
			top = said.mean;
			top_part = part;
		}
		means[n++] = said.mean;
		ret->gauge_samples += MAX(said.n, 1);
	}
	if (n == 0)
		return;
	value = series->gauges[gauge].merge == SIGNAL_MAX ? top :
	    series->gauges[gauge].merge == SIGNAL_LAST ? last.last :
	    sum_of(means, n, &capped);
	if (capped && ret->capped == NULL)
		ret->capped = top_part->agent->name;
	ret->gauges[ret->n_gauges].filled = n_filled == n ||
	    series->gauges[gauge].merge != SIGNAL_SUM ? value :
	    sum_of(filled, n_filled, &ignored);
	ret->gauges[ret->n_gauges].name = series->gauges[gauge].name;
	ret->gauges[ret->n_gauges++].value = value;
}

void
gauges_read(const struct series *series, unsigned window_s, int64_t at_s,
    struct signal_stats *ret)
{
	double *means;

	if (series->n_gauges == 0 || series->parts.n == 0)
		return;
	means = mem_calloc(2 * series->parts.n, sizeof(*means));
	for (size_t i = 0; i < series->n_gauges; i++)
		gauge_read(series, i, window_s, at_s, means, ret);
	mem_free(means);
}
