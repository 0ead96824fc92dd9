/* Outlier detection and ejection: a breaker per instance of a service, besides
 * the service's own.
 *
 * An instance is ejected if its failure ratio exceeds that of the others by
 * MIN_EXCESS_PERCENT plus three standard deviations, in the window or in the
 * last few seconds. At most `max_ejection_percent` of the called instances are
 * ejected at a time, the worst first. An instance's breaker goes through open,
 * probes and closed. It needs no trial or ramp, because callers have other
 * instances.
 *
 * The service's circuit is evaluated without the outliers' calls, including
 * outliers that the ejection limit keeps in use. Otherwise it would reject
 * calls to healthy instances too. Conversely, no instance is ejected while the
 * service's circuit limits calls, because less capacity makes an overload
 * worse. If that begins while instances are ejected, the ejection may be its
 * cause, so they return and are exempt for EJECTION_COOLDOWN_S. */
#include "decision/pipeline/internal.h"

#include <math.h>

enum {
	MIN_EXCESS_PERCENT = 10, /* Percentage points above the other instances. */
	SIGMAS = 3,
	CALLS_MIN = 3, /* Minimum calls for a comparison. */
	DISCOVERY_S = 20, /* Time for agents to report which instances they call. */
	EJECTION_COOLDOWN_S = 600,
};

struct calls {
	double n, bad;
};

/* Calls of one instance, or of all. */
struct instance_calls {
	struct calls window, last;
};

static struct calls
calls_from_sums(const struct signal_sums *sums)
{
	return (struct calls){ (double)sums->requests,
		(double)MAX(sums->errors, sums->slow) };
}

static struct instance_calls
get_instance_calls(const struct deciding *d)
{
	return (struct instance_calls){ calls_from_sums(&d->stats.sums),
		calls_from_sums(&d->last) };
}

static void
instance_calls_add(struct instance_calls *sum, struct instance_calls more,
    int times)
{
	sum->window.n += times * more.window.n;
	sum->window.bad += times * more.window.bad;
	sum->last.n += times * more.last.n;
	sum->last.bad += times * more.last.bad;
}

/* Returns how much the failure ratio exceeds that of the other instances, or 0
 * if the difference is not significant. */
static double
excess_failure_ratio(struct calls own, struct calls all)
{
	struct calls others = { all.n - own.n, all.bad - own.bad };
	double share = all.n > 0 ? all.bad / all.n : 0, excess;

	if (own.n < CALLS_MIN || others.n < CALLS_MIN)
		return 0;
	excess = own.bad / own.n - others.bad / others.n;
	return excess >= MIN_EXCESS_PERCENT / 100.0 +
		    SIGMAS * sqrt(share * (1 - share) / own.n) ?
	    excess :
	    0;
}

static bool
is_called(const struct deciding *d)
{
	return d->stats.sums.requests + d->stats.sums.rejected != 0;
}

/* Returns the worst outlier that is not marked yet, or NULL. */
static struct deciding *
find_worst_outlier(struct machines *all, const struct instance_calls *sum)
{
	struct deciding *found = NULL;
	double max_excess = 0;

	for (size_t i = 1; i < all->n; i++) {
		struct deciding *d = &all->items[i];
		struct instance_calls own = get_instance_calls(d);
		double excess = d->left_out || d->too_many ||
		    d->breaker.again_ns > d->in.tick_ns ? 0 :
		    MAX(excess_failure_ratio(own.window, sum->window),
		    excess_failure_ratio(own.last, sum->last));

		if (excess <= max_excess)
			continue;
		max_excess = excess;
		found = d;
	}
	return found;
}

static bool
is_outlier(const struct deciding *d)
{
	return d->left_out || d->too_many;
}

/* Calls without an instance label are assumed to be distributed like the
 * labeled ones. */
void
instances_leave_out(const struct deciding *service, unsigned window_s,
    struct signal_stats *stats)
{
	const struct machines *all = service->all;
	struct signal_sums *sums = &stats->sums, out = { 0 };
	uint64_t known = 0;
	double more;

	for (size_t i = 1; all != NULL && i < all->n; i++) {
		const struct deciding *d = &all->items[i];
		struct signal_stats part;

		fleet_read(d->object.tick->fleet, d->signal, window_s,
		    object_tick_s(&d->object), &part);
		known += part.sums.requests;
		if (!is_outlier(d))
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
instances_flow_out(const struct deciding *service,
    struct signal_flow seconds[SIGNAL_SECONDS])
{
	const struct machines *all = service->all;
	int64_t at_s = object_tick_s(&service->object);

	for (size_t i = 1; all != NULL && service->breaker.state == ROW_CLOSED &&
	    i < all->n; i++) {
		struct signal_flow out[SIGNAL_SECONDS];

		if (!is_outlier(&all->items[i]))
			continue;
		fleet_flow(service->object.tick->fleet, all->items[i].signal, 0,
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

/* Adapts the settings for an instance, which receives only a fraction of the
 * service's calls. */
static void
adapt_settings(struct deciding *d)
{
	struct breaker_settings *s = &d->settings;

	s->min_volume = MIN(s->min_volume, s->quorum_volume);
	s->ramp_s = 0;
	d->in.apart = true;
}

void
instances_find_bad(struct machines *all)
{
	struct deciding *service = &all->items[0], *d;
	size_t called = 0, out = 0;
	double known = 0;
	struct instance_calls sum = { { 0, 0 }, { 0, 0 } };
	bool few_labeled; /* Few calls have an instance label. */

	for (size_t i = 1; i < all->n; i++) {
		d = &all->items[i];
		adapt_settings(d);
		if (!fleet_sums(d->object.tick->fleet, d->signal,
		    BREAKER_SUDDEN_S, object_tick_s(&d->object), &d->last))
			d->last = (struct signal_sums){ 0 };
		d->left_out = d->breaker.state != ROW_CLOSED;
		called += is_called(d) || d->left_out;
		out += d->left_out;
		known += (double)d->stats.sums.requests;
		if (!d->left_out)
			instance_calls_add(&sum, get_instance_calls(d), 1);
	}
	while ((d = find_worst_outlier(all, &sum)) != NULL) {
		/* Compare the next instance with the remaining ones. */
		instance_calls_add(&sum, get_instance_calls(d), -1);
		if (100 * (out + 1) / MAX(called, (size_t)1) >
		    (size_t)service->settings.max_ejection_percent) {
			d->too_many = true;
			continue;
		}
		d->left_out = true;
		out++;
	}
	few_labeled = 4 * known <= (double)service->stats.sums.requests;
	service->all = all;
	instances_leave_out(service, service->window_s, &service->stats);
	service->in.evidence.samples = service->stats.sums.requests;
	service->in.bad = service->stats.sums.errors + service->stats.sums.slow;
	if (few_labeled && service->breaker.opens == 0 &&
	    service->in.tick_ns - service->breaker.since_ns <
		DISCOVERY_S * NS_PER_S)
		service->in.evidence.warm = false;
}

/* Returns true if the service's circuit rejects calls. It does not after an
 * ineffective trial. */
static bool
is_limiting(const struct breaker *service)
{
	return service->state == ROW_OPEN ||
	    (service->state == ROW_HALF_OPEN && service->stage != BREAKER_VAIN);
}

bool
instance_may_decide(struct deciding *d, const struct breaker *service)
{
	struct breaker *b = &d->breaker;

	d->decision = (struct breaker_decision){ .answer = DECIDE_UNDEFINED,
		.kept = "", .reason = "" };
	if (service->mode != BREAKER_AUTO && service->mode != BREAKER_SHADOW)
		return false;
	if (!is_limiting(service)) {
		if (d->too_many)
			d->decision.kept = "max_open";
		return d->left_out;
	}
	d->waits = b->state == ROW_CLOSED;
	if (d->waits)
		return false;
	b->state = ROW_CLOSED;
	b->since_ns = d->in.tick_ns;
	b->again_ns = d->in.tick_ns + EJECTION_COOLDOWN_S * NS_PER_S;
	d->decision.changed = true;
	d->decision.reason = "the whole service is failing, possibly because "
	    "of this ejection; the instance is restored for 10 min";
	return false;
}
