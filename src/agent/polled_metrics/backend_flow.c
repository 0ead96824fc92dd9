/* Computes the increases between two scrapes of a back end, and buffers its ended calls. */
#include "agent/polled_metrics/backend_flow.h"

#include <math.h>

enum {
	FLUSH_S = 5, /* Envoy's default stats_flush_interval. */
	UNTIMED_MAX_S = FLUSH_S + 2, /* After this time, no durations will come for a call. */
	/* The controllers have filled a longer gap, so its calls must not count again. */
	PAUSE_MAX_S = 5,
};

static double
increase(double before, double now)
{
	return MIN(MAX(now - before, 0), (double)METRIC_COUNT_MAX);
}

static double
held_calls(const struct backend_totals *totals)
{
	return totals->in_flight + totals->pending;
}

/* Canceled calls */

struct canceled_calls {
	double after_wait, at_once;
};

/* Finds the calls that have begun, are no longer in flight, and have got no response.
 *
 * In an overload, those are all calls, because the clients give up before Envoy's timeout of 15 s.
 * They must then count as failures, or the target would look idle. But a stranger can also send
 * requests and hang up at once, which is no load. Calls have waited if the previous scrape found
 * more of them in flight than the answered calls explain, by three standard deviations. */
static struct canceled_calls
find_canceled(struct backend_flow *flow, const struct backend_totals *now, double arrived,
    double responses)
{
	double explained = flow->timed_in_flight + 3 * sqrt(flow->timed_in_flight) + 1;
	double waiting = MAX(held_calls(&flow->last) - flow->open_streams - explained, 0);
	double ended = arrived - (held_calls(now) - held_calls(&flow->last));
	/* A stream or a download has its response when it begins, and ends later. */
	double unanswered = ended - responses - flow->open_streams;
	double canceled = MAX(unanswered, 0), after_wait = MIN(canceled, floor(waiting));

	flow->open_streams = MIN(canceled - unanswered, held_calls(now));
	return (struct canceled_calls){ after_wait, canceled - after_wait };
}

/* Applies Little's law to a batch whose calls took `total_s` together. The result rises only
 * slowly, because the long waits of an overload would otherwise explain its canceled calls too. */
static void
track_timed_in_flight(struct backend_flow *flow, double total_s)
{
	const double growth_max = 1.25; /* It triples within half a minute. */
	double highest = flow->is_playing ? growth_max * flow->timed_in_flight + 1 : INFINITY;

	flow->timed_in_flight = MIN(total_s / FLUSH_S, highest);
}

/* The playout */

static void
add_latency(struct backend_flow *flow, const struct metric_update *update)
{
	for (size_t i = 0; i < update->n_latency; i++) {
		const struct hist_pair *added = &update->latency[i];
		size_t k = 0;

		while (k < flow->playout.latency.n &&
		    flow->playout.latency.items[k].index != added->index)
			k++;
		if (k == flow->playout.latency.n)
			vec_push(&flow->playout.latency,
			    (struct hist_pair){ .index = added->index });
		flow->playout.latency.items[k].count = (uint32_t)MIN(METRIC_COUNT_MAX,
		    (uint64_t)flow->playout.latency.items[k].count + added->count);
	}
}

static void
release(struct backend_flow *flow, double successes, unsigned seconds, int64_t now_ns)
{
	flow->untimed = MAX(flow->untimed - successes, 0);
	flow->playout.successes += successes;
	flow->playout.left_s = seconds;
	flow->released_ns = now_ns;
	flow->is_playing = true;
}

/* Moves the successful calls to the playout once their durations have come. `latest` of them are
 * from this scrape, and may have ended after Envoy's flush. */
static void
release_timed(struct backend_flow *flow, const struct series_totals *before,
    struct series_totals *now, double latest, double slo_ms, int64_t now_ns)
{
	double timed = increase(before->value, now->value);
	double after_flush = MIN(latest, MAX(flow->untimed - timed, 0));
	struct series_totals zero = { 0 };
	struct update_builder builder;

	if (timed == 0) {
		if (now_ns - flow->released_ns < UNTIMED_MAX_S * NS_PER_S)
			return;
		flow->timed_in_flight = 0;
		release(flow, flow->untimed, FLUSH_S, now_ns);
		return;
	}
	track_timed_in_flight(flow, increase(before->sum, now->sum) * now->unit_factor);
	/* The histogram of a back end appears with its first call. */
	for (size_t i = 0; before->buckets.n == 0 && i < now->buckets.n; i++)
		vec_push(&zero.buckets, (struct bucket){ .le = now->buckets.items[i].le });
	if (series_totals_latency(before->buckets.n == 0 ? &zero : before, now, slo_ms, &builder))
		add_latency(flow, &builder.update);
	series_totals_fini(&zero);
	/* The first batch also has calls from before the first scrape. */
	release(flow, flow->is_playing ? flow->untimed - after_flush : timed, FLUSH_S, now_ns);
}

void
backend_flow_play(struct backend_flow *flow, struct metric_sums *sums, struct hist *latency)
{
	double left_s = MAX(flow->playout.left_s, 1), due = 0.5;
	double successes = round(flow->playout.successes / left_s);

	sums->requests += (uint64_t)(successes + flow->playout.failures);
	sums->errors += (uint64_t)flow->playout.failures;
	flow->playout.successes = MAX(flow->playout.successes - successes, 0);
	flow->playout.failures = 0;
	/* Each second takes calls from all parts of the distribution. */
	for (size_t i = 0; i < flow->playout.latency.n; i++) {
		struct hist_pair *pair = &flow->playout.latency.items[i];
		uint32_t n;

		due += pair->count / left_s;
		n = (uint32_t)MIN(due, (double)pair->count);
		due -= n;
		pair->count -= n;
		if (n != 0)
			hist_add(latency, pair->index, n);
	}
	flow->playout.left_s = (unsigned)left_s - 1;
	if (flow->playout.left_s == 0)
		flow->playout.latency.n = 0;
}

/* Scrapes */

static void
add_increases(struct backend_flow *flow, const struct proxy_engine *engine,
    struct backend_totals *now, double elapsed_s, double slo_ms, int64_t now_ns)
{
	const struct backend_totals *last = &flow->last;
	double arrived = increase(last->begun + last->pending, now->begun + now->pending);
	double successes = increase(last->successes, now->successes);
	double failures = increase(last->failures, now->failures);
	struct canceled_calls canceled = { .at_once = increase(last->abandoned, now->abandoned) };

	if (engine->omits_canceled_calls)
		canceled = find_canceled(flow, now, arrived, successes + failures);
	failures += canceled.after_wait;
	flow->arrival_rate = MAX(arrived - canceled.at_once, 0) / elapsed_s;
	flow->failure_rate = failures / elapsed_s;
	flow->playout.failures += failures;
	flow->untimed += successes;
	if (engine->has_durations)
		release_timed(flow, &last->durations, &now->durations, successes, slo_ms, now_ns);
	else
		release(flow, successes, (unsigned)round(elapsed_s), now_ns);
}

void
backend_flow_update(struct backend_flow *flow, const struct proxy_engine *engine,
    const struct backend_totals *totals, double slo_ms, int64_t now_ns)
{
	double elapsed_s = (double)MAX(now_ns - flow->last_ns, NS_PER_MS) / NS_PER_S;
	bool has_restarted = totals->begun < flow->last.begun;
	struct backend_totals now = *totals;

	memset(&now.durations.buckets, 0, sizeof(now.durations.buckets));
	for (size_t i = 0; i < totals->durations.buckets.n; i++)
		vec_push(&now.durations.buckets, totals->durations.buckets.items[i]);
	flow->has_rates = flow->last_ns != 0 && elapsed_s <= PAUSE_MAX_S &&
	    counter_trend_accept(&flow->trend,
		(struct counter_step){
		    flow->last.begun, now.begun, elapsed_s, has_restarted, .is_proxy = true });
	if (has_restarted) { /* All that the new process has counted is new. */
		series_totals_fini(&flow->last.durations);
		flow->last = (struct backend_totals){ 0 };
		flow->open_streams = 0;
	}
	if (flow->has_rates) {
		add_increases(flow, engine, &now, elapsed_s, slo_ms, now_ns);
	} else {
		flow->arrival_rate = flow->failure_rate = flow->untimed = 0;
		flow->open_streams = held_calls(&now);
		flow->released_ns = now_ns;
		flow->is_playing = false;
	}
	series_totals_fini(&flow->last.durations);
	flow->last = now;
	flow->last_ns = now_ns;
}

void
backend_flow_fini(struct backend_flow *flow)
{
	series_totals_fini(&flow->last.durations);
	vec_fini(&flow->playout.latency);
}
