/* One circuit for each instance of a service, beside that of the service.
 *
 * An instance is left out where more of its calls go wrong than of the others', by
 * BAD_SHARE and not by chance, in the window or in its newest seconds, of which the
 * window has seen little; and there are enough others: no more than
 * `max_open_percent` of those that are called are left out at a time, the worst
 * ones. Its machine then does as any other: open, probes, closed; but it needs no
 * trial and no ramp, for callers have others to go to.
 *
 * What is wrong with one instance is none of the service's trouble: its own circuit
 * is judged without the calls of those that are worse than the others, also of
 * those that are called on because too many are left out. Else it would deny the
 * calls to the healthy ones, too. And the other way round:
 * while that one limits calls no instance is left out, for where all are in trouble
 * fewer instances only make it worse. If that happens while some are left out, it
 * may be why: then they are not for AGAIN_S. */
#include "decision/pipeline/internal.h"

#include <math.h>

enum {
	BAD_SHARE = 10, /* percent of its calls more than of the others' */
	SIGMAS = 3,
	CALLS_MIN = 3, /* of it, to compare them */
	FIRST_S = 20, /* until it is known who is called, or that it never is */
	AGAIN_S = 600,
};

struct calls {
	double n, bad;
};

/* Of one instance, or of all. */
struct record {
	struct calls window, last;
};

static struct calls
calls_of(const struct signal_sums *sums)
{
	return (struct calls){ (double)sums->requests,
		(double)MAX(sums->errors, sums->slow) };
}

static struct record
record_of(const struct deciding *d)
{
	return (struct record){ calls_of(&d->stats.sums), calls_of(&d->last) };
}

static void
record_add(struct record *sum, struct record more, int times)
{
	sum->window.n += times * more.window.n;
	sum->window.bad += times * more.window.bad;
	sum->last.n += times * more.last.n;
	sum->last.bad += times * more.last.bad;
}

/* How much worse than the others it is; 0 = no more than by chance. */
static double
worse_by(struct calls own, struct calls all)
{
	struct calls others = { all.n - own.n, all.bad - own.bad };
	double share = all.n > 0 ? all.bad / all.n : 0, by;

	if (own.n < CALLS_MIN || others.n < CALLS_MIN)
		return 0;
	by = own.bad / own.n - others.bad / others.n;
	return by >= BAD_SHARE / 100.0 + SIGMAS * sqrt(share * (1 - share) /
	    own.n) ? by : 0;
}

static bool
is_called(const struct deciding *d)
{
	return d->stats.sums.requests + d->stats.sums.rejected != 0;
}

/* The worst one that is not left out yet; NULL = none is bad. */
static struct deciding *
worst(struct machines *all, const struct record *sum)
{
	struct deciding *found = NULL;
	double most = 0;

	for (size_t i = 1; i < all->n; i++) {
		struct deciding *d = &all->items[i];
		struct record own = record_of(d);
		double by = d->left_out || d->too_many ||
		    d->breaker.again_ns > d->in.tick_ns ? 0 :
		    MAX(worse_by(own.window, sum->window),
		    worse_by(own.last, sum->last));

		if (by <= most)
			continue;
		most = by;
		found = d;
	}
	return found;
}

/* Has it a trouble of its own? */
static bool
is_apart(const struct deciding *d)
{
	return d->left_out || d->too_many;
}

/* Calls of which nobody knows to whom they went, as of the time before anybody
 * looked, went as the others did. */
void
instances_leave_out(const struct deciding *own, unsigned window_s,
    struct signal_stats *stats)
{
	const struct machines *all = own->all;
	struct signal_sums *sums = &stats->sums, out = { 0 };
	uint64_t known = 0;
	double more;

	for (size_t i = 1; all != NULL && i < all->n; i++) {
		const struct deciding *d = &all->items[i];
		struct signal_stats part;

		fleet_read(d->object.tick->fleet, d->signal, window_s,
		    object_tick_s(&d->object), &part);
		known += part.sums.requests;
		if (!is_apart(d))
			continue;
		out.requests += part.sums.requests;
		out.errors += part.sums.errors;
		out.slow += part.sums.slow;
		out.rejected += part.sums.rejected;
	}
	more = known == 0 ? 1 : MAX((double)sums->requests / (double)known,
	    1.0);
#define LESS(name) (sums->name -= MIN(sums->name, \
	    (uint64_t)ceil((double)out.name * more)))
	LESS(requests);
	LESS(errors);
	LESS(slow);
	LESS(rejected);
#undef LESS
}

void
instances_flow_out(const struct deciding *own,
    struct signal_flow seconds[SIGNAL_SECONDS])
{
	const struct machines *all = own->all;
	int64_t at_s = object_tick_s(&own->object);

	for (size_t i = 1; all != NULL && own->breaker.state == ROW_CLOSED &&
	    i < all->n; i++) {
		struct signal_flow out[SIGNAL_SECONDS];

		if (!is_apart(&all->items[i]))
			continue;
		fleet_flow(own->object.tick->fleet, all->items[i].signal, 0,
		    at_s - SIGNAL_SECONDS, at_s, out);
		for (size_t s = 0; s < SIGNAL_SECONDS; s++) {
#define LESS(name) (seconds[s].name -= MIN(seconds[s].name, out[s].name))
			LESS(let);
			LESS(denied);
			LESS(good);
			LESS(failed);
			LESS(late);
			LESS(answered);
			LESS(ended);
#undef LESS
		}
	}
}

/* What callers have to choose from is not what they are judged by: an instance has
 * as many calls as there are instances fewer. */
static void
settings_make(struct deciding *d)
{
	struct breaker_settings *s = &d->settings;

	s->min_volume = MIN(s->min_volume, s->quorum_volume);
	s->ramp_s = 0;
	d->in.apart = true;
}

void
instances_find_bad(struct machines *all)
{
	struct deciding *own = &all->items[0], *d;
	size_t called = 0, out = 0;
	double known = 0;
	struct record sum = { { 0, 0 }, { 0, 0 } };
	bool few; /* of which it is known where they went */

	for (size_t i = 1; i < all->n; i++) {
		d = &all->items[i];
		settings_make(d);
		if (!fleet_sums(d->object.tick->fleet, d->signal,
		    BREAKER_SUDDEN_S, object_tick_s(&d->object), &d->last))
			d->last = (struct signal_sums){ 0 };
		d->left_out = d->breaker.state != ROW_CLOSED;
		called += is_called(d) || d->left_out;
		out += d->left_out;
		known += (double)d->stats.sums.requests;
		if (!d->left_out)
			record_add(&sum, record_of(d), 1);
	}
	while ((d = worst(all, &sum)) != NULL) {
		/* The next one is compared with those that are left. */
		record_add(&sum, record_of(d), -1);
		if (100 * (out + 1) / MAX(called, (size_t)1) >
		    (size_t)own->settings.max_open_percent) {
			d->too_many = true;
			continue;
		}
		d->left_out = true;
		out++;
	}
	few = 4 * known <= (double)own->stats.sums.requests;
	own->all = all;
	instances_leave_out(own, own->window_s, &own->stats);
	own->in.evidence.samples = own->stats.sums.requests;
	own->in.bad = own->stats.sums.errors + own->stats.sums.slow;
	if (few && own->breaker.opens == 0 &&
	    own->in.tick_ns - own->breaker.since_ns < FIRST_S * NS_PER_S)
		own->in.evidence.warm = false;
}

/* Does the service's own circuit keep calls away? Half open in vain it does not. */
static bool
limits(const struct breaker *own)
{
	return own->state == ROW_OPEN ||
	    (own->state == ROW_HALF_OPEN && own->stage != BREAKER_VAIN);
}

bool
instance_may_decide(struct deciding *d, const struct breaker *own)
{
	struct breaker *b = &d->breaker;

	d->decision = (struct breaker_decision){ .answer = DECIDE_UNDEFINED,
		.kept = "", .reason = "" };
	if (own->mode != BREAKER_AUTO && own->mode != BREAKER_SHADOW)
		return false;
	if (!limits(own)) {
		if (d->too_many)
			d->decision.kept = "max_open";
		return d->left_out;
	}
	d->waits = b->state == ROW_CLOSED;
	if (d->waits)
		return false;
	b->state = ROW_CLOSED;
	b->since_ns = d->in.tick_ns;
	b->again_ns = d->in.tick_ns + AGAIN_S * NS_PER_S;
	d->decision.changed = true;
	d->decision.reason = "the service itself is in trouble, maybe for want "
	    "of this one: it is not left out for ten minutes";
	return false;
}
