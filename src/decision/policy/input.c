/* Builds the `input` document for scaling and circuit policies. It is a public
 * interface, specified in schema/. Unknown values are omitted. Fields are added
 * in sorted order, which makes the final sort cheap. */
#include "decision/policy/internal.h"

/* Common fields */

struct value
input_labels(const struct object *object)
{
	return object->labels.tag == VALUE_OBJECT ? object->labels : value_object_from(NULL, 0);
}

/* Returns the summed gauges with the last values of missing agents imputed, or
 * undefined if no agent is missing. */
static struct value
imputed_gauges(struct arena *arena, const struct window_stats *stats)
{
	struct value_pair *pairs = arena_array(arena, stats->n_gauges, sizeof(*pairs));
	size_t n = 0;

	for (size_t i = 0; i < stats->n_gauges; i++)
		if (stats->gauges[i].filled != stats->gauges[i].value)
			pairs[n++] = (struct value_pair){ value_string_c(stats->gauges[i].name),
				metric_round(arena, stats->gauges[i].filled) };
	return n == 0 ? VALUE_UNDEF : value_object_from(pairs, n);
}

static struct value
rate_value(struct arena *arena, const struct window_stats *stats, bool imputed)
{
	double rate = window_request_rate(stats, imputed);

	return rate < 0 ? VALUE_UNDEF : metric_round(arena, rate);
}

static struct value
window_value(struct arena *arena, const struct window_stats *stats, struct value short_window)
{
	bool target = value_defined(short_window);

	return OBJECT(arena,
	    { "capped",
		stats->capped == NULL ? VALUE_UNDEF :
					value_string_c(arena_strdup(arena, stats->capped)) },
	    { "coverage", metric_round(arena, stats->coverage) },
	    { "gauges", imputed_gauges(arena, stats) },
	    { "imputed", target ? rate_value(arena, stats, true) : VALUE_UNDEF },
	    { "reported", target ? rate_value(arena, stats, false) : VALUE_UNDEF },
	    { "samples", value_number_from_u64(arena, stats->sums.requests) },
	    { "seconds", value_int(stats->window_s) }, { "short", short_window });
}

struct value
input_with_defaults(struct arena *arena, struct value input, struct value defaults)
{
	struct value_pair *pairs = arena_array(arena, (size_t)input.len + defaults.len,
	    sizeof(*pairs));
	uint32_t n = 0;

	for (uint32_t i = 0; i < defaults.len; i++)
		pairs[n++] = defaults.pairs[i];
	for (uint32_t i = 0; i < input.len; i++)
		pairs[n++] = input.pairs[i];
	return value_object_from(pairs, n); /* The last of equal keys wins. */
}

/* Targets */

/* Returns {ZONE: state} for a per-zone circuit, and otherwise undefined. */
static struct value
zone_states(struct arena *arena, const struct row_circuit *row)
{
	struct value zones = row->zones;
	struct value_pair *pairs;

	if (zones.tag != VALUE_OBJECT || row->spec.mode == ROW_OBSERVE)
		return VALUE_UNDEF;
	pairs = arena_array(arena, zones.len, sizeof(*pairs));
	for (uint32_t i = 0; i < zones.len; i++) {
		struct row_breaker_state zone;

		row_breaker_state_read(zones.pairs[i].val, &zone);
		pairs[i] = (struct value_pair){ zones.pairs[i].key,
			row_enum_value(ROW_ENUM_state, (int)zone.state) };
	}
	return value_object_from(pairs, zones.len);
}

/* Returns the target's dependencies, keyed by circuit name. */
static struct value
circuits_value(const struct object *object)
{
	struct value keys = object->target->spec.depends_on;
	struct value all = object->tick->circuits;
	struct value_pair *pairs;
	uint32_t i, n = 0;

	if (keys.tag != VALUE_ARRAY || all.tag != VALUE_OBJECT)
		return value_object_from(NULL, 0);
	pairs = arena_array(object->arena, keys.len, sizeof(*pairs));
	for (i = 0; i < keys.len; i++) {
		const struct value *found = value_object_get(all, keys.items[i]);
		struct row_circuit row;
		struct str name;
		ptrdiff_t slash;

		if (found == NULL || keys.items[i].tag != VALUE_STRING)
			continue;
		row_circuit_read(*found, &row);
		name = value_str(keys.items[i]);
		while ((slash = str_find(name, STR("/"), 0)) >= 0) {
			name.p += slash + 1;
			name.len -= (size_t)slash + 1;
		}
		pairs[n++] = (struct value_pair){ value_string(name),
			OBJECT(object->arena,
			    { "state",
				row_enum_value(ROW_ENUM_state,
				    (int)circuit_effective_state(&row)) },
			    { "zones", zone_states(object->arena, &row) }) };
	}
	return value_object_from(pairs, n);
}

/* Returns the settings that policies can read, or undefined if they have their defaults: the
 * input is stored with every decision. */
static struct value
settings_value(struct arena *arena, const struct scale_settings *settings)
{
	struct scale_settings initial;

	scale_settings_init(&initial);
	if (settings->up_tolerance == initial.up_tolerance &&
	    settings->down_tolerance == initial.down_tolerance)
		return VALUE_UNDEF;
	return OBJECT(arena,
	    { "scale_down", OBJECT(arena, { "tolerance", value_int(settings->down_tolerance) }) },
	    { "scale_up", OBJECT(arena, { "tolerance", value_int(settings->up_tolerance) }) });
}

struct value
spec_value(struct arena *arena, const struct row_target_spec *spec, const struct scale_input *in)
{
	double latency_ms, budget;

	return OBJECT(arena,
	    { "concurrency",
		spec->concurrency == 0 ? VALUE_UNDEF : value_int((int64_t)spec->concurrency) },
	    { "max", value_int(in->scheduled.max) },
	    { "metrics", scaling_spec_tracked(arena, spec) },
	    { "min", value_int(clamp_replicas(spec->min)) }, { "parameters", spec->parameters },
	    { "settings", settings_value(arena, in->settings) },
	    { "slo",
		!scaling_spec_slo(spec, &latency_ms, &budget) ?
		    VALUE_UNDEF :
		    OBJECT(arena, { "budget", metric_round(arena, budget) },
			{ "p99_latency_ms", metric_round(arena, latency_ms) }) });
}

struct value
history_value(struct arena *arena, const struct scale_memory *memory)
{
	struct value *items = arena_array(arena, memory->n_history, sizeof(*items));
	unsigned i;

	for (i = 0; i < memory->n_history; i++) {
		const struct scale_history_entry *entry = &memory->history[i];

		items[i] = OBJECT(arena, { "desired_replicas", value_int(entry->desired) },
		    { "proposed", value_int(entry->proposed) },
		    { "time", time_value(arena, entry->tick_ns) });
	}
	return value_array(items, memory->n_history);
}

struct value
metrics_with(struct arena *arena, struct value metrics, struct value queried)
{
	struct value_pair *pairs;
	uint32_t i, n = 0;

	if (queried.tag != VALUE_OBJECT)
		return metrics;
	pairs = arena_array(arena, (size_t)metrics.len + queried.len, sizeof(*pairs));
	for (i = 0; i < metrics.len; i++)
		if (value_object_get(queried, metrics.pairs[i].key) == NULL)
			pairs[n++] = metrics.pairs[i];
	for (i = 0; i < queried.len; i++)
		if (value_is_number(queried.pairs[i].val))
			pairs[n++] = queried.pairs[i];
	return value_object_from(pairs, n);
}

/* Returns a target's metrics. Rejected calls are known only to agents, so their share
 * is computed from the queried request rate if there is one. */
static struct value
target_metrics(struct arena *arena, const struct window_stats *stats, struct value queried)
{
	struct value metrics = window_stats_to_value(arena, stats);
	struct value rate = value_get(queried, value_string_c(TICK_QUERY_RATE));
	double rejected = (double)stats->sums.rejected / window_rate_seconds(stats);

	if (rejected > 0 && value_is_number(rate))
		metrics = value_object_with(arena, metrics, value_string_c("rejected_rate"),
		    metric_round(arena, rejected / (rejected + MAX(value_to_double(rate), 0.0))));
	return metrics_with(arena, metrics, queried);
}

struct value
input_target(struct object *object, const struct target_windows *windows, struct value queried,
    const struct scale_memory *memory, const struct scale_input *in)
{
	struct arena *arena = object->arena;
	struct value short_window = OBJECT(arena,
	    { "metrics", target_metrics(arena, &windows->short_window, queried) },
	    { "seconds", value_int(windows->short_window.window_s) });

	return OBJECT(arena, { "circuits", circuits_value(object) },
	    { "current_replicas", in->observed_known ? value_int(in->observed) : VALUE_UNDEF },
	    { "deployment", value_string(object->name) },
	    { "existing_replicas", in->requested_known ? value_int(in->existing) : VALUE_UNDEF },
	    { "history", history_value(arena, memory) }, { "kind", value_string(object->kind) },
	    { "labels", input_labels(object) },
	    { "metrics", target_metrics(arena, &windows->long_window, queried) },
	    { "namespace", value_string(object->namespace) },
	    { "ready_replicas", in->ready_known ? value_int(in->ready) : VALUE_UNDEF },
	    { "region", value_string(object->region) },
	    { "requested_replicas", in->requested_known ? value_int(in->requested) : VALUE_UNDEF },
	    { "service", row_text(object->service) },
	    { "spec", spec_value(arena, &object->target->spec, in) },
	    { "time", time_value(arena, object->tick->tick_ns) },
	    { "window", window_value(arena, &windows->long_window, short_window) });
}

/* Circuits */

struct value
input_circuit_metrics(struct arena *arena, const struct window_stats *stats)
{
	struct value metrics = window_stats_to_value(arena, stats);
	double calls = (double)stats->sums.requests;
	double retries = MIN((double)stats->sums.retries, calls);
	double overloads = MIN((double)stats->sums.overloads, calls);

	if (stats->sums.requests == 0)
		return metrics;
	return value_merge(arena, metrics,
	    OBJECT(arena,
		{ "attempts_per_request", metric_round(arena, calls / MAX(calls - retries, 1.0)) },
		{ "overload_rate", metric_round(arena, overloads / calls) },
		{ "retry_rate", metric_round(arena, retries / calls) }));
}

struct value
input_circuit(struct object *object, const struct window_stats *stats,
    uint64_t consecutive_failures, const struct breaker *breaker)
{
	struct arena *arena = object->arena;
	struct str service = object->service;
	struct value metrics = input_circuit_metrics(arena, stats);
	struct value circuit = OBJECT(arena,
	    { "state", row_enum_value(ROW_ENUM_state, (int)breaker->state) },
	    { "since", time_value(arena, breaker->since_ns) },
	    { "opens", value_number_from_u64(arena, breaker->opens) });

	if (stats->sums.requests != 0)
		metrics = value_object_with(arena, metrics, value_string_c("consecutive_failures"),
		    value_number_from_u64(arena, consecutive_failures));
	return OBJECT(arena, { "region", value_string(object->region) },
	    { "namespace", value_string(object->namespace) },
	    { "name", value_string(object->name) },
	    { "service", value_string(service.len != 0 ? service : object->name) },
	    { "zone", row_text(object->zone.len != 0 ? object->zone : object->circuit->spec.zone) },
	    { "zones", object->zones }, { "instance", row_text(object->instance) },
	    { "labels", input_labels(object) }, { "circuit", circuit }, { "metrics", metrics },
	    { "window", window_value(arena, stats, VALUE_UNDEF) },
	    { "time", time_value(arena, object->tick->tick_ns) });
}
