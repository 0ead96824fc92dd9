/* Draws what sets production apart from identical calls on identical, healthy replicas. */
#include "generator.h"

/* Goals */

const char step_rule_source[] =
    "package scaling\n"
    "\n"
    "is_overloaded if input.metrics.cpu_avg > 0.8\n"
    "\n"
    "is_overloaded if input.metrics.error_rate > 0.05\n"
    "\n"
    "stepped := ceil(input.current_replicas * 1.25) if is_overloaded\n"
    "\n"
    "else := floor(input.current_replicas * 0.9) if input.metrics.cpu_avg < 0.6\n"
    "\n"
    "else := input.current_replicas\n"
    "\n"
    "desired_replicas := stepped if input.labels.scaling == \"steps\"\n";

#define CPU_QUERY "\"name\": \"cpu_avg\", \"query\": \"avg(aws_ec2_cpuutilization_average) / 100\""

/* Adds a source of CPU, and the fields of the spec for a goal of 70% or for the step rule. Each
 * goal takes the same random numbers, so that its population has the same services. */
static void
add_goal(struct service *s, struct buf *spec)
{
	enum goal source = (enum goal)(GOAL_CPU_PODS + rng_below(&s->rng, 3));
	bool has_rule = s->population.goal == GOAL_STEP_RULE, states_delay = chance(s, 0.5);
	double interval_s = chance(s, 0.5) ? 15 : 60, delay_s = round(uniform(s, 60, 300));
	const char *entry = "\"resource\": \"cpu\", \"utilization\": 70";

	if (!has_rule)
		source = s->population.goal;
	if (source == GOAL_CPU_PODS) {
		add_duration(s, "pod_metrics_interval", interval_s);
		entry = has_rule ? NULL : entry;
	} else if (source == GOAL_CPU_AGENTS) {
		add_key(s, "instance_agents", 1);
		entry = has_rule ? NULL : entry;
	} else {
		add_duration(s, "cpu_query_delay", delay_s);
		entry = has_rule ? CPU_QUERY : CPU_QUERY ", \"value\": 0.7";
		/* A result is served for a minute, until the next one arrives. */
		if (states_delay)
			buf_printf(spec, ", \"settings\": {\"metric_delay\": \"%.0fs\"}",
			    delay_s + 60);
	}
	if (entry != NULL)
		buf_printf(spec, ", \"metrics\": [{%s}]", entry);
	if (has_rule)
		buf_add_c(spec, ", \"labels\": {\"scaling\": \"steps\"}");
}

/* Replicas */

static void
add_replica_traits(struct service *s)
{
	if (chance(s, 0.5) || s->population.has_only_cold_updates) {
		add_duration(s, "warm_up", round(log_uniform(s, 20, 180)));
		add_key(s, "cold_capacity", log_uniform(s, 0.1, 0.8));
		add_key(s, "startup_cpu", uniform(s, 0.3, 2));
	}
	if (chance(s, 0.3))
		add_duration(s, "actuation_delay", round(log_uniform(s, 10, 120)));
	if (chance(s, 0.3))
		add_duration(s, "drain_time", round(log_uniform(s, 10, 300)));
}

static void
end_event(struct service *s, double from_s, double length_s)
{
	buf_printf(&s->json, "\"from\": \"%.0fs\", \"to\": \"%.0fs\"}, ", from_s,
	    from_s + length_s);
}

/* The event leaves time for one more batch than its surge needs. */
static void
add_rolling_update(struct service *s, double from_s)
{
	static const double surges[] = { 0.25, 0.25, 0.5, 1 };
	double surge = surges[rng_below(&s->rng, ARRAY_LEN(surges))];

	buf_add_c(&s->json, "{");
	add_key(s, "surge", surge);
	end_event(s, from_s, (1 / surge + 1) * s->startup_s);
}

static void
add_broken_replica(struct service *s, double from_s)
{
	/* The only replica of a service cannot be the odd one out. */
	buf_add_c(&s->json, "{\"instance\": 2, \"fails\": 1, ");
	end_event(s, from_s, log_uniform(s, 60, PASSING_MAX_S));
}

/* Calls */

#define CHEAP_WORK_MAX 0.05 /* Cheap calls add at most this share to the work. */

/* Adds the keys for further calls that each take `duration_s`, and add the share `work`. Returns
 * the factor for the number of calls. */
static double
add_route(struct service *s, double duration_s, double work)
{
	double factor = 1 + work * s->call_s / duration_s / s->mix;

	add_key(s, "load", factor);
	add_duration(s, "call_duration", duration_s);
	return factor;
}

/* Such a call takes up to 1.5 times its mean, and must still end well before the timeout. */
static double
draw_expensive_s(struct service *s)
{
	return fmin(s->call_s * log_uniform(s, 3, 20), s->timeout_s / 3);
}

/* Draws the duration of a cached answer, and the work that up to 30 times as many of them add. */
static double
draw_cheap_s(struct service *s, double *ret_work)
{
	double duration_s = log_uniform(s, 0.0003, 0.003);

	*ret_work = fmin(log_uniform(s, 2, 30) * s->mix * duration_s / s->call_s, CHEAP_WORK_MAX);
	return duration_s;
}

void
add_routes(struct service *s)
{
	double expensive_s, light_s, light_calls;

	if ((s->population.dimensions & VARIED_CALLS) == 0 || chance(s, 0.5))
		return;
	expensive_s = draw_expensive_s(s);
	buf_add_c(&s->json, "{");
	s->mix *= add_route(s, expensive_s, uniform(s, 0.05, 0.2));
	buf_add_c(&s->json, "\"from\": 0}, {");
	light_s = s->call_s * log_uniform(s, 0.01, 0.1);
	light_calls = uniform(s, 0.3, 2);
	s->mix *= add_route(s, light_s, light_calls * light_s / s->call_s);
	buf_add_c(&s->json, "\"from\": 0}, ");
}

/* The mix changes at once, or within a part of the event. */
static void
add_mix_change(struct service *s, double from_s, double duration_s, double work)
{
	double length_s = uniform(s, 120, PASSING_MAX_S);

	buf_add_c(&s->json, "{");
	add_route(s, duration_s, work);
	if (chance(s, 0.5))
		add_duration(s, "ramp", round(length_s * uniform(s, 0.1, 0.5)));
	end_event(s, from_s, length_s);
}

static void
add_cheap_calls(struct service *s, double from_s)
{
	double work, duration_s = draw_cheap_s(s, &work);

	add_mix_change(s, from_s, duration_s, work);
}

static void
add_expensive_calls(struct service *s, double from_s)
{
	double duration_s = draw_expensive_s(s);

	add_mix_change(s, from_s, duration_s, log_uniform(s, 0.3, 2));
}

static void
add_flood(struct service *s, double from_s)
{
	double rate = s->load * s->level, work, duration_s;

	buf_add_c(&s->json, "{");
	switch (rng_below(&s->rng, 3)) {
	case 0:
		duration_s = draw_cheap_s(s, &work);
		add_key(s, "cheap_requests", rate * work * s->call_s / duration_s);
		add_duration(s, "call_duration", duration_s);
		break;
	case 1:
		add_key(s, "refused_requests", rate * s->mix * log_uniform(s, 2, 30));
		break;
	default:
		add_key(s, "abandoned_requests", rate * s->mix * log_uniform(s, 2, 30));
	}
	end_event(s, from_s, log_uniform(s, 30, PASSING_MAX_S));
}

/* Load. Whether clients retry is drawn for every service. */

static void
add_bursts(struct service *s, double from_s)
{
	for (uint64_t n = 1 + rng_below(&s->rng, 4); n > 0; n--) {
		double length_s = round(log_uniform(s, 2, 30));

		buf_add_c(&s->json, "{");
		add_key(s, "load", log_uniform(s, 1.5, 6));
		end_event(s, from_s, length_s);
		from_s += length_s + round(uniform(s, 20, 200));
	}
}

static void
add_steep_ramp(struct service *s, double from_s)
{
	buf_add_c(&s->json, "{");
	add_key(s, "load", log_uniform(s, 2, 5));
	add_duration(s, "ramp", round(log_uniform(s, 10, 60)));
	end_event(s, from_s, uniform(s, 300, PASSING_MAX_S));
}

/* CPU. The model has only shares of the request, so a pod of several cores is one with several
 * workers, in which other work takes only a part of the CPU. */

double
add_cpu_traits(struct service *s)
{
	/* Some nodes have no agent. */
	add_key(s, "cpu_counters", chance(s, 0.8) ? 1 : uniform(s, 0.6, 1));
	/* A database's replies, or HTTP/2, make the bytes rise less than the load. */
	if (chance(s, 0.5))
		add_key(s, "reply_bytes", log_uniform(s, 1, 100));
	switch (rng_below(&s->rng, 6)) {
	case 0: /* The limit is twice the request. */
		add_key(s, "cpu_limit", 2);
		return 2;
	case 1: /* Without a limit, the threads fill their cores, and are never throttled. */
		add_key(s, "cpu_limit", 10);
		return uniform(s, 1, 3);
	case 2: /* A sidecar leaves a part of the pod's request unused. */
		return uniform(s, 0.8, 1);
	default:
		return 1;
	}
}

static void
add_pulses(struct service *s, double period_s, double pulse_s)
{
	buf_add_c(&s->json, "{");
	add_duration(s, "period", round(period_s));
	add_duration(s, "pulse", round(pulse_s));
}

/* Half of the jobs also download, so that their traffic seems to explain their CPU. */
static void
add_job(struct service *s, double from_s)
{
	double period_s = log_uniform(s, 30, 300);

	add_pulses(s, period_s, log_uniform(s, 2, 10));
	add_key(s, "background_cpu", log_uniform(s, 0.25, 2));
	if (chance(s, 0.5))
		add_key(s, "background_traffic", s->replica_rate * log_uniform(s, 1, 100));
	end_event(s, from_s, PASSING_MAX_S);
}

static void
add_garbage_collection(struct service *s, double from_s)
{
	double period_s = uniform(s, 15, 60);

	add_pulses(s, period_s, uniform(s, 1, 3));
	add_key(s, "background_cpu", 2);
	end_event(s, from_s, PASSING_MAX_S);
}

static void
add_busy_loop(struct service *s, double from_s)
{
	buf_add_c(&s->json, "{\"background_cpu\": 1, ");
	end_event(s, from_s, log_uniform(s, 10, PASSING_MAX_S));
}

/* It pollutes the caches, so each call takes more CPU. */
static void
add_noisy_neighbor(struct service *s, double from_s)
{
	buf_add_c(&s->json, "{");
	add_key(s, "capacity", uniform(s, 0.5, 0.9));
	end_event(s, from_s, log_uniform(s, 30, PASSING_MAX_S));
}

static void
add_step(struct service *s, double from_s)
{
	buf_add_c(&s->json, "{");
	add_key(s, "load", log_uniform(s, 1.3, 5));
	end_event(s, from_s, uniform(s, 300, PASSING_MAX_S));
}

/* Choosing */

static const struct {
	enum dimension dimension;
	void (*add)(struct service *s, double from_s);
} events[] = {
	{ VARIED_REPLICAS, add_rolling_update },
	{ VARIED_REPLICAS, add_broken_replica },
	{ VARIED_CALLS, add_cheap_calls },
	{ VARIED_CALLS, add_expensive_calls },
	{ VARIED_CALLS, add_flood },
	{ VARIED_CALLS, add_flood }, /* It has three forms, so it is drawn twice as often. */
	{ VARIED_LOAD, add_bursts },
	{ VARIED_LOAD, add_steep_ramp },
	{ VARIED_CPU, add_job },
	{ VARIED_CPU, add_job }, /* It has two forms. */
	{ VARIED_CPU, add_garbage_collection },
	{ VARIED_CPU, add_busy_loop },
	{ VARIED_CPU, add_noisy_neighbor },
	{ VARIED_CPU, add_step },
};

static void
add_one_kind(struct service *s, double from_s)
{
	size_t eligible[ARRAY_LEN(events)], n = 0;

	for (size_t i = 0; i < ARRAY_LEN(events); i++)
		if (events[i].dimension & s->population.dimensions)
			eligible[n++] = i;
	events[eligible[rng_below(&s->rng, n)]].add(s, from_s);
}

/* Dimensions with many kinds of events get more of a service's events, and a second one may begin
 * during the first. */
bool
add_dimension_events(struct service *s, double from_s)
{
	bool has_many_kinds = (s->population.dimensions & ~(unsigned)VARIED_REPLICAS) != 0;

	if (s->population.has_only_cold_updates) {
		add_rolling_update(s, from_s);
		return true;
	}
	if (s->population.dimensions == 0 || !chance(s, has_many_kinds ? 0.75 : 0.5))
		return false;
	add_one_kind(s, from_s);
	if (has_many_kinds && chance(s, 0.25))
		add_one_kind(s, from_s + round(uniform(s, 0, 120)));
	return true;
}

const char *
add_dimensions(struct service *s, struct arena *arena)
{
	struct buf spec = { 0 };
	const char *fields;

	if (s->population.goal != GOAL_CONCURRENCY)
		add_goal(s, &spec);
	else if (s->population.dimensions != 0 && chance(s, 0.5))
		add_key(s, "arrivals", 1);
	if (s->population.dimensions & VARIED_REPLICAS)
		add_replica_traits(s);
	fields = arena_strdup(arena, buf_cstr(&spec));
	buf_fini(&spec);
	return fields;
}
