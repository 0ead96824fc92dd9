/* Estimates how long a target takes to order the replicas for a surge, for `regent doctor`.
 *
 * The time is the sum of the delays on the path of its fastest metric: the source's interval, the
 * range of an average, and the tick. The advice names the change that removes the largest one. */
#include "decision/evidence/evidence.h"
#include "decision/need/need.h"
#include "decision/target/internal.h"

enum {
	EVENT_S = 3, /* From the second sample of a surge to the order. */
	PROMPT_INTERVAL_S = 2, /* Rarer samples do not show a surge between ticks. */
	USUAL_INTERVAL_S = 15, /* Of Prometheus's scrapes, and at most of the actuator's polls. */
	RESOURCE_S = 30, /* The kubelet and metrics-server, or the average of a plugin. */
};

#define COUNT_ARRIVALS \
	"Let an agent count the calls as they arrive, from HAProxy, Envoy or a library's " \
	"middleware; on Kubernetes, state `ingressBackends`"
#define QUEUE_AT_PROXY \
	"If a replica has a fixed number of workers, let calls wait at the proxy, as " \
	"`regent integrate haproxy` does. Without that queue, round robin keeps the old replicas " \
	"swamped after a surge, and `leastconn` or LEAST_REQUEST loses fewer calls, " \
	"as `regent help proxies` shows"
#define CHART_VALUES "the chart's values nodeAgents.enabled and nodeAgents.cpuCounters"
#define STATE_CONCURRENCY "State `concurrency`, or a `per_replica` for request_rate"

struct reaction {
	struct str metric;
	int64_t seconds;
	const char *cause, *advice; /* `advice` is NULL if nothing would be faster. */
	bool omits_interval; /* `seconds` lacks the source's interval, which is unknown. */
	bool takes_steps; /* The metric saturates, so one step may not suffice. */
};

/* Returns the time from a change of the policy's input to the order. */
static int64_t
tick_delay_s(const struct target_ctx *d)
{
	return d->in.period_ns / NS_PER_S + d->settings.scale_up_stabilization_s;
}

static int
rounded_s(int64_t seconds)
{
	return (int)(seconds + 2) / 5 * 5;
}

static bool
has_surge_pause(const struct target_ctx *d)
{
	return d->in.tick_ns < d->memory->pause.until_ns;
}

/* The windows get the samples of a scrape or an export spread over each second, which hides their
 * interval. */
static bool
is_periodic(const struct metric_freshness *samples)
{
	return (samples->sources & PERIODIC_SOURCES) != 0;
}

static bool
is_prompt(const struct metric_freshness *samples)
{
	return samples->interval_s <= PROMPT_INTERVAL_S && !is_periodic(samples);
}

/* Returns the reaction at a tick, to a metric that agents report. */
static struct reaction
from_window(const struct target_ctx *d, const struct metric_freshness *samples,
    bool needs_long_window)
{
	const struct scale_settings *s = &d->settings;
	bool is_short = !needs_long_window && d->in.emulate == SCALE_EMULATE_OFF &&
	    (s->windows == SCALE_WINDOWS_BOTH || s->windows == SCALE_WINDOWS_PANIC);
	int64_t window_s = is_short ? s->short_window_s : s->window_s;
	/* The long window must agree. A doubling exceeds the tolerance after a tenth of it. */
	int64_t agreement_s = is_short && s->windows == SCALE_WINDOWS_BOTH ? s->window_s / 10 : 0;

	return (struct reaction){ .seconds = samples->interval_s + window_s + agreement_s +
		    tick_delay_s(d),
		.omits_interval = is_periodic(samples),
		.cause = arena_printf(d->object.arena, "a tick takes its average over %d s",
		    (int)window_s) };
}

/* Writes the reaction to a metric from a query or a sample. Returns false for any other. */
static bool
from_poll(const struct target_ctx *d, struct str name, struct reaction *ret)
{
	struct value query = value_get(d->object.queries, value_string(name));
	struct query_timing timing = query_timing(query);
	int64_t range_s = timing.range_s + timing.lookback_s;
	int64_t delay_s = -1;
	const char *cause = "Prometheus must scrape it first";

	if (value_defined(query))
		delay_s = (range_s != 0 ? range_s : USUAL_INTERVAL_S) +
		    (timing.offset_s < QUERY_COMPARISON_S ? timing.offset_s : 0);
	if (range_s != 0)
		cause = arena_printf(d->object.arena, "its Prometheus query covers %d s",
		    (int)range_s);
	for (size_t i = 0; i < d->samples.n; i++) {
		const struct target_sample *sample = &d->samples.items[i];

		if (!str_eq(sample->name, name))
			continue;
		delay_s = sample->source == METRIC_FROM_RESOURCE ?
		    RESOURCE_S :
		    USUAL_INTERVAL_S + sample->age.delay_s;
		cause = sample->source == METRIC_FROM_RESOURCE ? "the platform reports an average" :
								 "the agent polls its source";
	}
	if (delay_s >= 0)
		*ret = (struct reaction){ .cause = cause,
			.seconds = MAX(delay_s, d->settings.metric_delay_s) + tick_delay_s(d) };
	return delay_s >= 0;
}

static struct reaction
for_calls(const struct target_ctx *d, const struct window_freshness *freshness)
{
	const struct metric_freshness *samples = &freshness->measures[MEASURE_CALLS];
	const char *obstacle = target_surge_obstacle(d, false);
	unsigned interval_s = d->arrivals.interval_s;
	struct reaction r = { .seconds = 2 * interval_s + EVENT_S,
		.cause = "agents count the calls as they arrive" };

	if (d->arrivals.source != ARRIVALS_FROM_ENDED_CALLS && obstacle == NULL) {
		if (interval_s > 1)
			r.advice = arena_printf(d->object.arena,
			    "Scrape its arrivals every second instead of every %u s", interval_s);
		if (d->arrivals.source == ARRIVALS_FROM_IN_FLIGHT) {
			r.cause = "its middleware counts arrivals, but it takes 20 to 40 s "
				  "if calls wait for a worker first, as under WSGI";
			r.advice = "If calls can wait for a worker, count them at HAProxy or Envoy";
		}
		return r;
	}
	if (!from_poll(d, STR(TICK_QUERY_RATE), &r)) {
		r = from_window(d, samples,
		    d->has_sparse_latencies && object_is_self_tuning(&d->object));
		if (obstacle == NULL && is_prompt(samples))
			r.cause = "calls count when they end, so it is "
				  "faster only while workers are free";
	}
	r.takes_steps = true;
	r.advice = obstacle != NULL ? obstacle : COUNT_ARRIVALS;
	return r;
}

static struct reaction
for_gauge(const struct target_ctx *d, const struct window_freshness *freshness, struct str name)
{
	const char *obstacle = target_surge_obstacle(d, true);
	struct metric_freshness samples = { .sample_s = 0 };
	struct reaction r;

	for (size_t i = 0; i < freshness->n_gauges; i++)
		if (str_eq(name, freshness->gauge_names[i]))
			samples = freshness->measures[MEASURE_GAUGE + i];
	if (from_poll(d, name, &r)) {
		r.advice = "Let an agent get it as a gauge, every second";
		return r;
	}
	if (is_prompt(&samples) && obstacle == NULL && !has_surge_pause(d))
		return (struct reaction){ .seconds = 2 * samples.interval_s + EVENT_S,
			.cause = "it waits for a tick only if it was 0 within a minute, "
				 "or after a false alarm" };
	r = from_window(d, &samples, false);
	r.advice = obstacle;
	if (obstacle == NULL && !is_prompt(&samples))
		r.advice = "With a sample every second, it takes about 5 s";
	return r;
}

/* Returns true if the metric comes from Kubernetes or from the actuator's plugin. */
static bool
is_measured_by_platform(const struct target_ctx *d, struct str name)
{
	for (size_t i = 0; i < d->samples.n; i++)
		if (str_eq(d->samples.items[i].name, name))
			return d->samples.items[i].source == METRIC_FROM_RESOURCE;
	return false;
}

/* Returns the reaction to CPU that the platform measures, given the one at a tick. A calm target
 * reports no counters, so the controller cannot tell whether a plugin has them. */
static struct reaction
for_platform_cpu(const struct target_ctx *d, const struct metric_entry *entry,
    struct reaction at_tick, bool has_node_counters)
{
	struct arena *arena = d->object.arena;
	const char *obstacle = target_surge_obstacle(d, false);
	bool has_plugin = d->object.target->spec.actuator.plugin.len != 0;
	struct reaction r = at_tick;

	if (!metric_entry_is_cpu_goal(entry) || (has_plugin && entry->container.len != 0))
		obstacle = "Add a goal for the CPU of whole replicas, without `container`";
	r.advice = obstacle;
	if (!has_plugin && !has_node_counters) {
		r.advice = obstacle == NULL ?
		    "Set " CHART_VALUES :
		    arena_printf(arena, "%s, and set " CHART_VALUES, obstacle);
		if (obstacle == NULL)
			r.cause = "the platform reports an average, unless node agents read the "
				  "pods' CPU counters";
	} else if (obstacle == NULL && !has_surge_pause(d)) {
		r.seconds = 2 + EVENT_S;
		r.cause = arena_printf(arena,
		    "replicas double if their traffic exhausts their CPU. It takes %d s %s",
		    rounded_s(at_tick.seconds),
		    has_plugin ? "with a plugin that has no CPU counters; Docker's has them" :
			entry->container.len != 0 ?
				 "with hostNetwork, or if another container is busier" :
				 "for pods with hostNetwork");
	} else if (obstacle != NULL && has_plugin) {
		r.advice = arena_printf(arena,
		    "%s, if the plugin reads CPU counters as Docker's does", obstacle);
	}
	return r;
}

static struct reaction
for_goal(const struct target_ctx *d, const struct window_freshness *freshness,
    const struct metric_entry *entry, struct str name, bool has_node_counters)
{
	bool is_cpu = str_eq_c(entry->resource, "cpu") || str_eq_c(name, "cpu_avg");
	size_t measure = str_eq_c(name, "memory_avg") ? MEASURE_MEMORY : MEASURE_CALLS;
	struct reaction r;

	if (entry->from != METRIC_FROM_RESOURCE && !metric_name_is_builtin(name))
		return for_gauge(d, freshness, name);
	if (!from_poll(d, name, &r))
		r = from_window(d, &freshness->measures[is_cpu ? MEASURE_CPU : measure], false);
	r.advice = "If it serves calls, add a `per_replica` for request_rate, "
		   "with calls that an agent counts as they arrive";
	r.takes_steps = is_cpu;
	if (str_eq_c(entry->resource, "cpu") && is_measured_by_platform(d, name))
		return for_platform_cpu(d, entry, r, has_node_counters);
	return r;
}

/* Keeps the faster reaction in `best`. A metric without a value causes none. */
static void
consider(const struct target_ctx *d, struct str name, struct reaction r, struct reaction *best)
{
	r.metric = name;
	if (value_defined(value_get(wire_get(d->input, "metrics"), value_string(name))) &&
	    (best->cause == NULL || r.seconds < best->seconds))
		*best = r;
}

static struct reaction
find_fastest(const struct target_ctx *d, bool has_node_counters)
{
	const struct object *object = &d->object;
	const struct row_target_spec *spec = &object->target->spec;
	const struct str rate = STR(TICK_QUERY_RATE);
	struct window_freshness freshness = { .n_gauges = 0 };
	struct reaction best = { .cause = NULL }, calls;
	struct metric_entry entry;
	bool is_sized_by_calls = spec->concurrency != 0 ||
	    value_defined(scaling_spec_entry(spec, rate).per_replica);

	window_store_freshness(object->tick->windows,
	    tick_metric_key(object->arena, object->key, object->service), object_tick_s(object),
	    &freshness);
	calls = for_calls(d, &freshness);
	if (is_sized_by_calls)
		consider(d, rate, calls, &best);
	for (uint32_t i = 0; metric_entry_at(object->tracked, i, &entry); i++) {
		struct str name = metric_entry_name(object->arena, &entry);

		if (metric_entry_has_target(&entry) && !entry.running &&
		    !(is_sized_by_calls && str_eq(name, rate)))
			consider(d, name, for_goal(d, &freshness, &entry, name, has_node_counters),
			    &best);
	}
	if (is_sized_by_calls && best.takes_steps)
		best.advice = calls.advice;
	if (2 * d->settings.scale_up_stabilization_s >= best.seconds)
		best.advice = target_surge_obstacle(d, false);
	return best;
}

static struct value
describe(const struct target_ctx *d, const char *summary, const char *advice)
{
	return OBJECT(d->object.arena, { "summary", value_string_c(summary) },
	    { "advice", wire_text_c(advice) });
}

/* Returns the clause that ends a summary while the pause lasts, or "". */
static const char *
describe_pause(const struct target_ctx *d)
{
	char until[RFC3339_MAX];

	if (!has_surge_pause(d))
		return "";
	clock_format_rfc3339(d->memory->pause.until_ns / NS_PER_S * NS_PER_S, until);
	return arena_printf(d->object.arena,
	    "; after a false alarm, surges of CPU and of gauges may wait for a tick until %s",
	    until);
}

/* Returns true if a proxy counts the calls of limited replicas, and nothing shows a queue. Any
 * HAProxy has the gauge, but only Regent's configuration logs the time without the wait. */
static bool
may_lack_queue(const struct target_ctx *d)
{
	const struct window_arrivals *a = &d->arrivals;
	bool has_queue = a->has_queued || (a->has_queue && a->service_s > 0);

	return d->object.target->spec.concurrency != 0 && a->source == ARRIVALS_FROM_COUNTER &&
	    !has_queue;
}

static struct value
describe_fastest(const struct target_ctx *d, bool has_node_counters)
{
	const struct scale_settings *s = &d->settings;
	struct reaction r = find_fastest(d, has_node_counters);

	if (r.cause == NULL)
		return describe(d, "has no metric now that would show a surge", NULL);
	if (r.advice == NULL && (s->up_replicas != 0 || s->up_percent != 0)) {
		r.takes_steps = true;
		r.advice = "Remove the rate limit in the setting scale_up";
	}
	if (r.advice == NULL && str_eq_c(r.metric, TICK_QUERY_RATE) && may_lack_queue(d))
		r.advice = QUEUE_AT_PROXY;
	return describe(d,
	    arena_printf(d->object.arena, "%s to a surge of " STR_FMT " in about %d s%s%s: %s%s",
		d->in.observe ? "would, in enforce mode, react" : "reacts", STR_ARG(r.metric),
		rounded_s(r.seconds), r.omits_interval ? " plus its source's interval" : "",
		r.takes_steps ? ", and may need several steps" : "", r.cause, describe_pause(d)),
	    r.advice);
}

struct value
target_reaction(const struct target_ctx *d)
{
	const struct row_target_spec *spec = &d->object.target->spec;
	const struct scale_settings *s = &d->settings;
	struct value plain, with_counters;

	if (spec->min == spec->max && s->schedule.n == 0)
		return describe(d, "does not react to a surge, because its size is fixed", NULL);
	if (d->in.override != NULL || scaling_spec_is_paused(spec))
		return describe(d,
		    "does not react to a surge while it is paused, stopped or overridden", NULL);
	if (s->up_select == SCALE_SELECT_DISABLED)
		return describe(d, "does not react to a surge",
		    "Remove the setting scale_up.select");
	if (d->object.has_own_need ||
	    (!scaling_spec_states_capacity(spec) && d->need.rule != NULL &&
		d->need.rule->kind == RULE_NEEDS))
		return describe(d, "reacts to a surge as its own policy decides", NULL);
	if (!scaling_spec_states_capacity(spec))
		return describe(d, "may not react to a surge until calls suffer",
		    STATE_CONCURRENCY);
	/* The caller chooses between the two, because it knows the status of the node agents. */
	plain = describe_fastest(d, false);
	with_counters = describe_fastest(d, true);
	if (value_eq(plain, with_counters))
		return plain;
	return value_object_with(d->object.arena, plain, value_string_c("with_node_counters"),
	    with_counters);
}
