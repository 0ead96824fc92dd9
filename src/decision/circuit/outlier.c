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
#include "decision/circuit/internal.h"

#include <math.h>

enum {
	MIN_EXCESS_PERCENT = 10, /* Percentage points above the other instances. */
	SIGMAS = 3,
	CALLS_MIN = 3, /* Minimum calls for a comparison. */
	/* Per round. A failed probe is a call that another instance would have served. */
	PROBES_MAX = 2,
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
calls_from_sums(const struct metric_sums *sums)
{
	return (struct calls){ (double)sums->requests, (double)MAX(sums->errors, sums->slow) };
}

static struct instance_calls
get_instance_calls(const struct circuit_ctx *d)
{
	return (struct instance_calls){ calls_from_sums(&d->stats.sums),
		calls_from_sums(&d->last) };
}

static void
instance_calls_add(struct instance_calls *sum, struct instance_calls more, int times)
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
	return excess >= MIN_EXCESS_PERCENT / 100.0 + SIGMAS * sqrt(share * (1 - share) / own.n) ?
	    excess :
	    0;
}

static bool
is_called(const struct circuit_ctx *d)
{
	return d->stats.sums.requests + d->stats.sums.rejected != 0;
}

/* Returns the worst outlier that is not marked yet, or NULL. */
static struct circuit_ctx *
find_worst_outlier(struct breaker_set *all, const struct instance_calls *sum)
{
	struct circuit_ctx *found = NULL;
	double max_excess = 0;

	for (size_t i = 1; i < all->n; i++) {
		struct circuit_ctx *d = &all->items[i];
		struct instance_calls own = get_instance_calls(d);
		double excess = d->ejected || d->ejection_limited ||
			d->breaker.next_trial_ns > d->in.tick_ns ?
		    0 :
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
is_outlier(const struct circuit_ctx *d)
{
	return d->ejected || d->ejection_limited;
}

/* Calls without an instance label are assumed to be distributed like the
 * labeled ones. */
void
outliers_subtract(const struct circuit_ctx *service, unsigned window_s, struct window_stats *stats)
{
	const struct breaker_set *all = service->set;
	struct metric_sums *sums = &stats->sums, out = { 0 };
	uint64_t known = 0;
	double more;

	for (size_t i = 1; all != NULL && i < all->n; i++) {
		const struct circuit_ctx *d = &all->items[i];
		struct window_stats part;

		window_store_read(d->object.tick->windows, d->metric_key, window_s,
		    object_tick_s(&d->object), &part);
		known += part.sums.requests;
		if (!is_outlier(d))
			continue;
		out.requests += part.sums.requests;
		out.errors += part.sums.errors;
		out.slow += part.sums.slow;
		out.rejected += part.sums.rejected;
		out.retries += part.sums.retries;
		out.overloads += part.sums.overloads;
	}
	more = known == 0 ? 1 : MAX((double)sums->requests / (double)known, 1.0);
#define LESS(name) (sums->name -= MIN(sums->name, (uint64_t)ceil((double)out.name * more)))
	LESS(requests);
	LESS(errors);
	LESS(slow);
	LESS(rejected);
	LESS(retries);
	LESS(overloads);
#undef LESS
}

void
outliers_subtract_flows(const struct circuit_ctx *service,
    struct metric_flow seconds[WINDOW_EXACT_S])
{
	const struct breaker_set *all = service->set;
	int64_t at_s = object_tick_s(&service->object);

	for (size_t i = 1; all != NULL && service->breaker.state == ROW_CLOSED && i < all->n; i++) {
		struct metric_flow out[WINDOW_EXACT_S];

		if (!is_outlier(&all->items[i]))
			continue;
		window_store_flow(service->object.tick->windows, all->items[i].metric_key, 0,
		    at_s - WINDOW_EXACT_S, at_s, out);
		for (size_t s = 0; s < WINDOW_EXACT_S; s++) {
#define LESS(name) (seconds[s].name -= MIN(seconds[s].name, out[s].name))
			LESS(admitted);
			LESS(rejected);
			LESS(good);
			LESS(failed);
			LESS(late);
			LESS(succeeded);
			LESS(ended);
			LESS(answered);
#undef LESS
		}
	}
}

/* Adapts the settings for an instance, which receives only a fraction of the
 * service's calls. */
static void
adapt_settings(struct circuit_ctx *d)
{
	struct breaker_settings *s = &d->settings;

	s->min_volume = MIN(s->min_volume, (int64_t)BREAKER_QUORUM_VOLUME);
	for (struct trip_evidence *e = s->trip_evidence; e < s->trip_evidence + SCOPE_LEVELS; e++)
		e->min_volume = MIN(e->min_volume, (int64_t)BREAKER_QUORUM_VOLUME);
	s->ramp_s = 0;
	s->permits = MIN(s->permits, (int64_t)PROBES_MAX);
	d->in.per_instance = true;
}

void
outliers_detect(struct breaker_set *all)
{
	struct circuit_ctx *service = &all->items[0], *d;
	size_t called = 0, out = 0;
	double known = 0;
	struct instance_calls sum = { { 0, 0 }, { 0, 0 } };
	bool few_labeled; /* Few calls have an instance label. */

	for (size_t i = 1; i < all->n; i++) {
		d = &all->items[i];
		adapt_settings(d);
		if (!window_store_sums(d->object.tick->windows, d->metric_key, BREAKER_SUDDEN_S,
			object_tick_s(&d->object), &d->last))
			d->last = (struct metric_sums){ 0 };
		d->ejected = d->breaker.state != ROW_CLOSED;
		called += is_called(d) || d->ejected;
		out += d->ejected;
		known += (double)d->stats.sums.requests;
		if (!d->ejected)
			instance_calls_add(&sum, get_instance_calls(d), 1);
	}
	while ((d = find_worst_outlier(all, &sum)) != NULL) {
		/* Compare the next instance with the remaining ones. */
		instance_calls_add(&sum, get_instance_calls(d), -1);
		if (100 * (out + 1) / MAX(called, (size_t)1) >
		    (size_t)service->settings.max_ejection_percent) {
			d->ejection_limited = true;
			continue;
		}
		d->ejected = true;
		out++;
	}
	few_labeled = 4 * known <= (double)service->stats.sums.requests;
	service->set = all;
	outliers_subtract(service, service->window_s, &service->stats);
	service->in.evidence.samples = service->stats.sums.requests;
	service->in.bad = service->stats.sums.errors + service->stats.sums.slow;
	if (few_labeled && service->breaker.opens == 0 &&
	    service->in.tick_ns - service->breaker.since_ns < DISCOVERY_S * NS_PER_S)
		service->in.evidence.warm = false;
}

/* Returns true if the service's circuit rejects calls. It does not after an
 * ineffective trial. */
static bool
is_limiting(const struct breaker *service)
{
	return service->state == ROW_OPEN ||
	    (service->state == ROW_HALF_OPEN && service->stage != BREAKER_INEFFECTIVE);
}

bool
outlier_should_decide(struct circuit_ctx *d, const struct breaker *service)
{
	struct breaker *b = &d->breaker;

	d->decision = (struct breaker_decision){
		.outcome = POLICY_UNDEFINED, .limited_by = "", .reason = ""
	};
	if (service->mode != BREAKER_AUTO && service->mode != BREAKER_OBSERVE)
		return false;
	if (!is_limiting(service)) {
		if (d->ejection_limited)
			d->decision.limited_by = "max_open";
		return d->ejected;
	}
	d->ejection_deferred = b->state == ROW_CLOSED;
	if (d->ejection_deferred)
		return false;
	b->state = ROW_CLOSED;
	b->source = VERDICT_DEFAULT;
	b->since_ns = d->in.tick_ns;
	b->next_trial_ns = d->in.tick_ns + EJECTION_COOLDOWN_S * NS_PER_S;
	d->decision.changed = true;
	d->decision.reason =
	    "the whole service is failing, possibly because of this ejection, so the instance is "
	    "restored for 10 min";
	return false;
}
