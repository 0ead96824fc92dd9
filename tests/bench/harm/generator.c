/* Draws a service, its monitoring, its target and its events at random. */
#include <math.h>

#include "decision/forecast/forecast.h"
#include "generator.h"

enum {
	FIRST_EVENT_S = 900,
	EVENTS_MAX = 3,
	EVENT_SPACING_S = 3000, /* Longer than any recovery time, so clocks do not overlap. */
	REPLICAS_MAX = 10000,
};

struct ranges { /* The upper ends. */
	double call_s, workers, instances, startup_s;
};

static const struct ranges any_service = { 300, 200, 500, 420 };
static const struct ranges interactive = { 5, 64, 40, 180 };

/* Half of the services state their concurrency, as the manual recommends. */
static enum goal
draw_goal(struct service *s)
{
	return chance(s, 0.5) ?
	    GOAL_CONCURRENCY :
	    (enum goal)(GOAL_CPU_PODS + rng_below(&s->rng, GOAL_ANY - GOAL_CPU_PODS));
}

static double
draw_cpu(struct service *s)
{
	if (s->population.dimensions & VARIED_CPU)
		return add_cpu_traits(s);
	/* A goal for CPU suits a service whose CPU is about full when its workers are. */
	if (s->population.goal != GOAL_CONCURRENCY)
		return uniform(s, 0.9, 1.3);
	switch (rng_below(&s->rng, 6)) {
	case 0:
	case 1:
		return 0;
	case 2:
		return log_uniform(s, 0.03, 0.3);
	case 3:
		return uniform(s, 0.3, 0.9); /* The workers saturate before the CPU. */
	case 4:
		return 1;
	default:
		return uniform(s, 1.1, 2); /* The CPU saturates before the workers. */
	}
}

/* Returns the initial utilization: too small a size, far too large a one, or the right one. */
static double
draw_utilization(struct service *s)
{
	if (s->population.has_faulty_scrapes)
		return FORECAST_UTILIZATION;
	if (s->population.oversized_noise != 0)
		return log_uniform(s, 0.08, 0.35);
	if (chance(s, 0.25))
		return log_uniform(s, 1.1, 3);
	return chance(s, 1.0 / 3) ? log_uniform(s, 0.08, 0.35) : uniform(s, 0.5, 0.8);
}

/* Adds the monitoring, and returns the field of the target's spec that it needs. */
static const char *
add_monitoring(struct service *s, struct arena *arena)
{
	static const int intervals_s[] = { 5, 15, 15, 30, 60 };
	bool is_scraped = chance(s, 0.5), at_server = chance(s, is_scraped ? 0.7 : 0.3);
	int interval_s = intervals_s[rng_below(&s->rng, ARRAY_LEN(intervals_s))];

	if (s->population.has_faulty_scrapes)
		is_scraped = at_server = true;
	if (s->population.oversized_noise != 0)
		at_server = true;
	if (at_server) {
		bool is_hidden = chance(s, 0.5) || s->population.oversized_noise != 0;

		add_key(s, "server_metrics", 1);
		add_key(s, "hidden_queue", is_hidden && !s->population.has_inner_pool);
		add_key(s, "hidden_drops", chance(s, is_hidden ? 0.9 : 0.4));
		if (is_scraped && is_hidden && s->call_s < 5)
			add_key(s, "queued_scrapes", chance(s, 0.5));
	}
	if (!is_scraped)
		return "";
	add_duration(s, "scrape_interval", interval_s);
	if (s->population.runs_in_containers) {
		add_duration(s, "discovery_delay", 30);
		add_key(s, "bucket_factor", 4); /* Traefik has 0.1, 0.3, 1.2 and 5 s. */
	}
	return arena_printf(arena, ", \"histogram\": \"%s_request_duration_seconds[%ds]\"",
	    at_server ? "http" : "traefik_service", MAX(4 * interval_s, 60));
}

/* Returns a loose, tight, impossible or absent SLO as a field of the target's spec. */
static const char *
draw_slo(struct service *s, struct arena *arena, double latency_s)
{
	static const double factors[][2] = { { 4, 20 }, { 4, 20 }, { 2, 3 }, { 0.5, 1.2 } };
	size_t kind = rng_below(&s->rng, ARRAY_LEN(factors) + 1);

	if (kind == ARRAY_LEN(factors))
		return "";
	return arena_printf(arena, ", \"slo\": {\"p99_latency\": \"%.0fms\"}",
	    ceil(1000 *
		fmin(latency_s * log_uniform(s, factors[kind][0], factors[kind][1]), 3600)));
}

static void
add_dependency_fault(struct service *s)
{
	switch (rng_below(&s->rng, 5)) {
	case 0:
		add_duration(s, "added_latency", fmin(s->call_s * log_uniform(s, 1, 10), 3600));
		break;
	case 1:
		add_duration(s, "blocked_time", fmin(s->call_s * log_uniform(s, 0.5, 5), 3600));
		break;
	case 2:
		add_key(s, "bottleneck", s->load * s->level * s->mix * uniform(s, 0.3, 0.9));
		break;
	case 3:
		add_key(s, "fails", chance(s, 0.5) ? 1 : log_uniform(s, 0.02, 0.5));
		break;
	default:
		add_key(s, "hangs", 1);
	}
}

static void
add_scrape_fault(struct service *s)
{
	switch (rng_below(&s->rng, 3)) {
	case 0:
		add_key(s, "no_metrics", 1);
		break;
	case 1:
		add_key(s, "no_metrics", uniform(s, 0.1, 0.5));
		break;
	default:
		add_duration(s, "scrape_delay", round(log_uniform(s, 20, 300)));
	}
}

static void
add_event(struct service *s, double from_s)
{
	unsigned kind = (unsigned)rng_below(&s->rng, 10);
	double length_s = 0;

	buf_add_c(&s->json, "{");
	if (s->population.has_faulty_scrapes) {
		add_scrape_fault(s);
		length_s = uniform(s, 60, 1200);
	} else if (kind < 5) {
		double level = log_uniform(s, 0.2, 5);

		add_key(s, "load", level / s->level);
		s->level = level;
		if (kind >= 3)
			add_duration(s, "ramp", round(log_uniform(s, 60, 1500)));
	} else if (kind < 7) {
		add_key(s, "capacity", 1 / log_uniform(s, 0.3, 5));
	} else if (kind == 7) {
		add_dependency_fault(s);
		length_s = log_uniform(s, 60, 1500);
	} else {
		add_key(s, kind == 8 ? "no_metrics" : "leaderless", 1);
		length_s = kind == 8 ? log_uniform(s, 30, 1500) : log_uniform(s, 10, 120);
	}
	if (s->population.dimensions != 0)
		length_s = fmin(length_s, PASSING_MAX_S);
	if (length_s != 0)
		add_duration(s, "to", round(from_s + length_s));
	buf_printf(&s->json, "\"from\": \"%.0fs\"}, ", from_s);
}

/* A leader change may also fall into the response to another event. */
static void
add_events(struct service *s)
{
	buf_add_c(&s->json, "\"events\": [");
	add_routes(s);
	for (int i = 0; i < EVENTS_MAX && s->population.oversized_noise == 0; i++) {
		double from_s = round(FIRST_EVENT_S + i * EVENT_SPACING_S + uniform(s, 0, 900));

		if (!add_dimension_events(s, from_s) && chance(s, 0.7))
			add_event(s, from_s);
		if (chance(s, 0.05)) {
			from_s += round(uniform(s, 0, 300));
			buf_printf(&s->json,
			    "{\"leaderless\": 1, \"from\": \"%.0fs\", \"to\": \"%.0fs\"}, ", from_s,
			    from_s + BIN_S);
		}
	}
	if (s->json.data[s->json.len - 1] == ' ')
		s->json.len -= 2;
	buf_add_c(&s->json, "], ");
}

/* The index selects the inner pools, so that the random numbers stay those of other populations. */
static void
add_container_faults(struct service *s, uint64_t index)
{
	add_duration(s, "removal_delay", 2);
	if (index % 3 != 0)
		return;
	s->population.has_inner_pool = true;
	s->population.statement = (double)(2 + index / 3 % 9);
}

const char *
generate_service(struct arena *arena, struct population population, uint64_t seed, uint64_t index)
{
	struct service s = { .population = population, .level = 1, .mix = 1 };
	const struct ranges *most = population.dimensions != 0 ? &interactive : &any_service;
	double workers, instances, latency_s;
	const char *histogram, *goal, *slo = "", *json;

	rng_seed(&s.rng, rng_mix(rng_mix(seed) + index));
	if (population.goal == GOAL_ANY)
		s.population.goal = draw_goal(&s);
	s.call_s = log_uniform(&s, 0.005, most->call_s);
	workers = floor(log_uniform(&s, 1, most->workers + 1));
	instances = floor(log_uniform(&s, 1, most->instances + 1));
	s.load = draw_utilization(&s) * instances * workers / s.call_s;
	s.replica_rate = workers / s.call_s;
	s.timeout_s = fmin(fmax(s.call_s * log_uniform(&s, 4, 40), log_uniform(&s, 1, 10)), 3600);
	latency_s = chance(&s, 0.5) ? 0 : fmin(s.call_s * uniform(&s, 0, 0.5), 0.1);
	buf_printf(&s.json, "{\"duration\": \"%ds\", \"from\": 0, \"to\": \"%ds\", ", RUN_S, RUN_S);
	add_key(&s, "workers", workers);
	add_key(&s, "instances", instances);
	add_duration(&s, "call_duration", s.call_s);
	add_key(&s, "load", s.load);
	add_duration(&s, "network_latency", latency_s);
	add_key(&s, "noise", fmax(uniform(&s, 0, 0.05), population.oversized_noise));
	add_key(&s, "cpu", draw_cpu(&s));
	add_key(&s, "round_robin", chance(&s, 0.5));
	add_duration(&s, "timeout", s.timeout_s);
	add_duration(&s, "max_queue_time", s.timeout_s * log_uniform(&s, 0.1, 10));
	add_key(&s, "cancels", chance(&s, 0.5));
	add_key(&s, "tries", chance(&s, 0.6) ? 1 : chance(&s, 0.5) ? 2 : 3);
	s.startup_s = round(log_uniform(&s, 5, most->startup_s));
	add_duration(&s, "startup", s.startup_s);
	if (population.has_arrivals)
		add_key(&s, "arrivals", 1);
	if (population.runs_in_containers)
		add_container_faults(&s, index);
	histogram = add_monitoring(&s, arena);
	goal = add_dimensions(&s, arena);
	/* A tight SLO changes the size at a constant load too, and any SLO adds steps to a goal. */
	if (!population.has_faulty_scrapes && population.oversized_noise == 0 &&
	    s.population.goal == GOAL_CONCURRENCY)
		slo = draw_slo(&s, arena, s.call_s + latency_s);
	add_events(&s);
	buf_printf(&s.json, "\"target\": {\"min\": 1, \"max\": %.0f%s%s%s",
	    fmin(ceil(instances * log_uniform(&s, 4, 40)), REPLICAS_MAX), histogram, slo, goal);
	if (population.has_faulty_scrapes && index % 2 == 0)
		buf_printf(&s.json,
		    ", \"metrics\": [{\"name\": \"request_rate\", \"per_replica\": %.4g}]",
		    s.load / instances);
	else if (s.population.statement != 0 && s.population.goal == GOAL_CONCURRENCY)
		buf_printf(&s.json, ", \"concurrency\": %.0f", s.population.statement * workers);
	buf_add_c(&s.json, "}}");
	json = arena_strdup(arena, buf_cstr(&s.json));
	buf_fini(&s.json);
	return json;
}
