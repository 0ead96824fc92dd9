/* The calls of the worker model by replica, as a proxy's log or Prometheus's `instance` shows them.
 *
 * The model knows only the calls of all replicas together. This file deals them out at random, so
 * that a healthy replica can have a run of failures by chance. A broken one gets its own failures.
 * Cold replicas are slower, and get more than their share of the other failures. Those that keep a
 * backlog fail all of their calls. */
#include <math.h>

#include "decision/sim/internal.h"

#define DURATION_SPREAD 0.29 /* The standard deviation of a call's time, over its mean. */
#define NOTABLE_FAILURES 0.01 /* With fewer, and no cold replica, no query is sent. */

struct dealt_calls {
	int64_t end_s;
	uint64_t serial;
	struct replica_counts counts;
};

struct worker_replicas {
	const struct sim_scenario *scenario;
	struct rng rng;
	double good, failed, broken_failed, good_s; /* Since the last step. */
	int64_t notable_s; /* The end of the last step with failures or cold replicas. */
	VEC(struct dealt_calls) scraped; /* Oldest first. */
};

struct weights { /* A replica's shares of a step, or their sums over all replicas. */
	double good, failed, time, broken;
};

struct worker_replicas *
worker_replicas_new(const struct sim_scenario *scenario, uint64_t seed)
{
	struct worker_replicas *r = mem_zalloc(sizeof(*r));

	r->scenario = scenario;
	r->notable_s = INT64_MIN;
	rng_seed(&r->rng, seed);
	return r;
}

void
worker_replicas_free(struct worker_replicas *r)
{
	vec_fini(&r->scraped);
	mem_free(r);
}

static double
broken_share(const struct worker_second *second, uint64_t serial)
{
	for (size_t i = 0; i < second->broken.n; i++)
		if (second->broken.replicas[i].serial == serial)
			return second->broken.replicas[i].share;
	return 0;
}

/* `position` counts the ready replicas, from the oldest. */
static struct weights
get_weights(const struct worker_second *second, const struct replica_group *g, uint64_t serial,
    unsigned position)
{
	double speed = worker_fleet_speed(second->fleet, g);
	bool takes_turns = second->fleet->scenario->round_robin != 0;
	double broken = broken_share(second, serial);
	double calls = (takes_turns ? 1 : speed) * (1 - broken);

	if (position < second->swamped)
		return (struct weights){ .failed = 1, .broken = broken };
	return (struct weights){ calls, second->swamped > 0 ? 0 : calls / (speed * speed),
		calls / speed, broken };
}

static struct replica_counts
draw_counts(struct worker_replicas *r, struct weights own, struct weights all)
{
	double good = own.good == 0 ? 0 : sim_draw_poisson(&r->rng, r->good * own.good / all.good);
	double failed = own.failed == 0 || r->failed == 0 ?
	    0 :
	    sim_draw_poisson(&r->rng, r->failed * own.failed / all.failed);
	double time_s = 0;

	failed += own.broken > 0 ? round(r->broken_failed * (own.broken / all.broken)) : 0;
	if (good > 0)
		time_s = r->good_s / r->good * (own.time / own.good) / (all.time / all.good) *
		    (good + DURATION_SPREAD * sqrt(good) * sim_draw_normal(&r->rng));
	return (struct replica_counts){ .calls = (uint64_t)(good + failed),
		.failures = (uint64_t)failed,
		.timed = (uint64_t)good,
		.time_us = (uint64_t)MIN(MAX(time_s * 1e6, 0), 1e18) };
}

static void
record(struct worker_replicas *r, struct dealt_calls calls, struct reporter *reporter)
{
	char name[SIM_NAME_SIZE];
	struct report_series to = reporter_series(reporter, 0, 0);

	if (r->scenario->scrape_s != 0)
		vec_push(&r->scraped, calls);
	else
		buckets_add_replica_calls(to.buckets, to.key, reporter_object_key(reporter),
		    str_from_c(instance_name(name, calls.serial)), &calls.counts, to.now_s);
}

/* The first pass sums the weights, and the second deals the calls. */
static void
deal(struct worker_replicas *r, int64_t end_s, const struct worker_second *second,
    struct reporter *reporter)
{
	const struct worker_fleet *f = second->fleet;
	struct weights all = { 0 };

	for (int pass = 0; pass < 2; pass++) {
		struct replica_cursor at = { 0 };

		for (unsigned i = 0; worker_fleet_next_ready(f, &at); i++) {
			struct weights own = get_weights(second, at.group, at.serial, i);

			if (pass == 0)
				all = (struct weights){ all.good + own.good,
					all.failed + own.failed, all.time + own.time,
					all.broken + own.broken };
			else
				record(r,
				    (struct dealt_calls){
					end_s, at.serial, draw_counts(r, own, all) },
				    reporter);
		}
	}
	if (all.time > all.good || r->failed + r->broken_failed > NOTABLE_FAILURES * r->good)
		r->notable_s = end_s;
}

void
worker_replicas_add(struct worker_replicas *r, int64_t at_s, const struct worker_second *second,
    struct reporter *reporter)
{
	for (const struct measured_calls *c = second->measured;
	    c < second->measured + second->n_measured; c++) {
		*(c->failed ? &r->failed : &r->good) += c->n;
		r->good_s += c->failed ? 0 : c->n * c->latency_s;
	}
	r->failed = MAX(r->failed - second->broken.failed, 0);
	r->broken_failed += second->broken.failed;
	if ((at_s + 1) % REPLICA_CALLS_STEP_S != 0)
		return;
	if (second->no_metrics != 1)
		deal(r, at_s + 1, second, reporter);
	r->good = r->failed = r->broken_failed = r->good_s = 0;
}

struct value
worker_replicas_query(struct worker_replicas *r, int64_t end_s, int64_t range_s,
    struct arena *arena)
{
	struct replica_summary summary = { .window_s = (unsigned)range_s,
		.end_s = SIM_BEGIN_S + end_s };
	struct replica_calls *all;
	size_t n = 0;

	while (n < r->scraped.n && r->scraped.items[n].end_s <= end_s - range_s)
		n++;
	r->scraped.n -= n;
	if (n != 0)
		memmove(r->scraped.items, r->scraped.items + n,
		    r->scraped.n * sizeof(*r->scraped.items));
	if (r->notable_s <= end_s - range_s)
		return VALUE_UNDEF;
	all = arena_array(arena, r->scraped.n, sizeof(*all));
	for (n = 0; n < r->scraped.n && r->scraped.items[n].end_s <= end_s; n++) {
		const struct dealt_calls *calls = &r->scraped.items[n];

		all[n] = (struct replica_calls){ .counts = calls->counts,
			.name = str_from_c(instance_name(arena_alloc(arena, SIM_NAME_SIZE),
			    calls->serial)) };
	}
	replica_summary_build(all, n, &summary);
	return replica_summary_to_value(arena, &summary);
}
