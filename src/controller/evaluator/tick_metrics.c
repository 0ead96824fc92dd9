/* Exports per-target and per-circuit Prometheus gauges on the leader.
 *
 * Most values rarely change, so only changes are written to the registry.
 * Series are removed when their object disappears or the leadership changes, so
 * two members never export the same object. */
#include "controller/evaluator/tick_metrics.h"

#include <assert.h>
#include <math.h>
#include <stdio.h>

#include "api/rollout_state.h"

enum { GAUGES_MAX = 14 };

struct gauge_object {
	char *key;
	uint64_t last_tick; /* number of the last tick that visited it */
	double last[GAUGES_MAX]; /* NAN if not exported */
	char guard[24];
	bool settings_invalid; /* and logged */
	int state, computed_state, mode; /* -1 if not exported */
};

struct gauge_region {
	char *name;
	uint64_t last_tick[2]; /* last tick per object kind; 0 if it has no such objects */
};

struct tick_metrics {
	struct metrics *metrics;
	struct map regions;
	struct map objects[2]; /* by kind, then by key */
};

static const enum metric_id ids[2][GAUGES_MAX] = {
	{ METRIC_PROPOSED, METRIC_DESIRED, METRIC_OBSERVED, METRIC_STUCK, METRIC_FROZEN,
	    METRIC_COVERAGE, METRIC_AGREEMENT, METRIC_CAPPED, METRIC_READY, METRIC_ANOMALY,
	    METRIC_CANDIDATE_DIVERGENT, METRIC_MISSING_METRICS, METRIC_REQUESTED,
	    METRIC_POLICY_WARNINGS },
	{ METRIC_CIRCUIT_COVERAGE, METRIC_PERMITS, METRIC_PERMITS_USED, METRIC_CAPPED,
	    METRIC_SHEDDING_INEFFECTIVE, METRIC_SETTINGS_INVALID, METRIC_INCIDENT_DURATION,
	    METRIC_POLICY_WARNINGS },
};
static const size_t n_ids[2] = { 14, 8 };

static const char *const kinds[2] = { [ROW_TARGET] = "scale", [ROW_CIRCUIT] = "circuit" };
static const char *const states[] = { "closed", "open", "half_open", NULL };
static const char *const modes[] = { "auto", "forced_open", "forced_closed", "observe", NULL };
/* The name tables follow the order of their enums. */
static_assert(ROW_CLOSED == 0 && ROW_OPEN == 1 && ROW_HALF_OPEN == 2, "order of state names");
static_assert(BREAKER_AUTO == 0 && BREAKER_FORCED_OPEN == 1 && BREAKER_FORCED_CLOSED == 2 &&
	BREAKER_OBSERVE == 3,
    "order of mode names");

struct tick_metrics *
tick_metrics_new(struct metrics *metrics)
{
	struct tick_metrics *gauges = mem_zalloc(sizeof(*gauges));

	gauges->metrics = metrics;
	return gauges;
}

/* Exporting */

static struct gauge_object *
get_object(struct tick_metrics *gauges, enum row_object kind, struct str key, uint64_t tick)
{
	struct map *map = &gauges->objects[kind];
	struct gauge_object *object = map_get(map, key);

	if (object == NULL) {
		object = mem_zalloc(sizeof(*object));
		object->key = mem_memdup0(key.p, key.len);
		for (size_t i = 0; i < GAUGES_MAX; i++)
			object->last[i] = NAN;
		object->state = object->computed_state = object->mode = -1;
		(void)map_put(map, str_from(object->key, key.len), object);
	}
	object->last_tick = tick;
	return object;
}

static void
export_values(struct tick_metrics *gauges, enum row_object kind, struct gauge_object *object,
    const double *now)
{
	for (size_t i = 0; i < n_ids[kind]; i++) {
		double *last = &object->last[i];

		if (now[i] == *last || (isnan(now[i]) && isnan(*last)))
			continue;
		*last = now[i];
		if (isnan(now[i]))
			metric_remove(gauges->metrics, ids[kind][i], object->key, NULL);
		else
			metric_set(gauges->metrics, ids[kind][i], object->key, NULL, now[i]);
	}
}

static void
export_guard(struct tick_metrics *gauges, struct gauge_object *object, const char *guard)
{
	if (strcmp(guard, object->guard) == 0)
		return;
	if (object->guard[0] != '\0')
		metric_remove(gauges->metrics, METRIC_LIMITED, object->key, object->guard);
	if (guard[0] != '\0')
		metric_set(gauges->metrics, METRIC_LIMITED, object->key, guard, 1);
	(void)snprintf(object->guard, sizeof(object->guard), "%s", guard);
}

static void
export_state_set(struct tick_metrics *gauges, enum metric_id id, const struct gauge_object *object,
    const char *const names[], int *last, int now)
{
	if (now != *last)
		metric_state(gauges->metrics, id, object->key, names, now < 0 ? NULL : names[now]);
	*last = now;
}

static void
export_state(struct tick_metrics *gauges, struct gauge_object *object, int state,
    int computed_state, int mode)
{
	export_state_set(gauges, METRIC_CIRCUIT_STATE, object, states, &object->state, state);
	export_state_set(gauges, METRIC_CIRCUIT_COMPUTED_STATE, object, states,
	    &object->computed_state, computed_state);
	export_state_set(gauges, METRIC_CIRCUIT_MODE, object, modes, &object->mode, mode);
}

/* Returns NAN if there is no warning, so that most objects need no series. */
static double
count_warnings(const struct rule_results *results)
{
	double n = 0;

	for (size_t i = 0; i < results->matches.n; i++)
		if (results->matches.items[i].kind == RULE_WARN)
			n += 1 + results->matches.items[i].n_omitted;
	return n == 0 ? NAN : n;
}

void
tick_metrics_target(struct tick_metrics *gauges, struct str key, uint64_t tick,
    const struct tick_result *result, const struct pipeline_observed *observed)
{
	struct gauge_object *object = get_object(gauges, ROW_TARGET, key, tick);
	bool usable = row_size_is_usable(result->size);
	/* A target that is switched off lacks metrics and replicas, which must raise no alert. */
	bool is_on = !result->spec.switched_off;
	const double now[GAUGES_MAX] = { usable && is_on ? result->proposed : NAN,
		usable ? result->desired : NAN, observed->known ? observed->replicas : NAN,
		result->stuck, is_on && result->frozen, result->evidence.coverage,
		result->compared ? result->agreement : NAN, result->capped ? 1 : NAN,
		observed->known && observed->ready_known ? observed->ready : NAN,
		result->anomaly != NULL ? 1 : NAN, result->candidate_divergence != NULL ? 1 : NAN,
		is_on && result->evidence.warm && result->evidence.n_missing_metrics != 0 ?
		    (double)result->evidence.n_missing_metrics :
		    NAN,
		observed->known && observed->requested_known ? observed->requested : NAN,
		count_warnings(&result->rules) };

	export_values(gauges, ROW_TARGET, object, now);
	export_guard(gauges, object, result->guard == NULL ? "" : result->guard);
}

void
tick_metrics_circuit(struct tick_metrics *gauges, struct str key, uint64_t tick,
    const struct tick_result *result)
{
	struct gauge_object *object = get_object(gauges, ROW_CIRCUIT, key, tick);
	bool half_open = result->state == ROW_HALF_OPEN;
	const double now[GAUGES_MAX] = { result->evidence.coverage,
		half_open ? (double)result->permits : NAN,
		half_open ? (double)result->permits_used : NAN, result->capped ? 1 : NAN,
		strcmp(result->limited_by, "no_help") == 0 ? 1 : NAN,
		result->settings_error != NULL ? 1 : NAN,
		result->in_incident ? (double)(result->incident_ns / NS_PER_S) : NAN,
		count_warnings(&result->rules) };
	bool began = result->in_incident && result->incident_ns == 0;

	/* Starting at 0 lets increase() see the first incident. */
	if (began || object->state < 0)
		metric_add(gauges->metrics, METRIC_INCIDENTS, object->key, NULL, began);
	if (result->settings_error != NULL && !object->settings_invalid)
		log_warn("invalid call settings are not applied: circuit=%s error=%s", object->key,
		    result->settings_error);
	object->settings_invalid = result->settings_error != NULL;
	export_values(gauges, ROW_CIRCUIT, object, now);
	export_state(gauges, object, (int)breaker_effective(result->mode, result->state),
	    (int)result->state, (int)result->mode);
	if (result->opened)
		metric_add(gauges->metrics, METRIC_CIRCUIT_OPENS, object->key, NULL, 1);
}

void
tick_metrics_region(struct tick_metrics *gauges, enum row_object kind, const char *region,
    uint64_t tick, int64_t spent_ns)
{
	struct gauge_region *it = map_get(&gauges->regions, str_from_c(region));

	if (it == NULL) {
		it = mem_zalloc(sizeof(*it));
		it->name = mem_strdup(region);
		(void)map_put(&gauges->regions, str_from_c(it->name), it);
	}
	it->last_tick[kind] = tick;
	metric_add(gauges->metrics, METRIC_EVAL_TIME, region, kinds[kind],
	    (double)spent_ns / (double)NS_PER_S);
}

void
tick_metrics_bundles(struct tick_metrics *gauges, struct arena *arena, struct value rows)
{
	metric_clear(gauges->metrics, METRIC_BUNDLE_VERSION);
	metric_clear(gauges->metrics, METRIC_ROLLOUT_ATTENTION);
	for (uint32_t i = 0; i < rows.len; i++) {
		struct row_active active;
		const char *scope;

		row_active_read(rows.items[i], &active);
		scope = scope_text(arena, SCOPE_OF(active));
		if (active.version != 0)
			metric_set(gauges->metrics, METRIC_BUNDLE_VERSION, scope, NULL,
			    (double)active.version);
		if (rollout_needs_attention(&active.rollout))
			metric_set(gauges->metrics, METRIC_ROLLOUT_ATTENTION, scope,
			    rollout_state_name(rollout_state_get(&active.rollout)), 1);
	}
}

/* Removing series */

static void
object_drop(struct tick_metrics *gauges, enum row_object kind, struct gauge_object *object)
{
	double nothing[GAUGES_MAX];

	for (size_t i = 0; i < GAUGES_MAX; i++)
		nothing[i] = NAN;
	export_values(gauges, kind, object, nothing);
	export_guard(gauges, object, "");
	if (kind == ROW_CIRCUIT) {
		export_state(gauges, object, -1, -1, -1);
		metric_remove(gauges->metrics, METRIC_INCIDENTS, object->key, NULL);
		metric_remove(gauges->metrics, METRIC_CIRCUIT_OPENS, object->key, NULL);
	}
	(void)map_delete(&gauges->objects[kind], str_from_c(object->key));
	mem_free(object->key);
	mem_free(object);
}

void
tick_metrics_keep(struct tick_metrics *gauges, enum row_object kind, struct str key, uint64_t tick)
{
	struct gauge_object *object = map_get(&gauges->objects[kind], key);

	if (object != NULL)
		object->last_tick = tick;
}

static void
regions_sweep(struct tick_metrics *gauges, enum row_object kind, uint64_t tick)
{
	struct map_entry *entry;

	for (size_t i = 0; (entry = map_next(&gauges->regions, &i)) != NULL;) {
		struct gauge_region *it = entry->data;

		if (it->last_tick[kind] != tick)
			it->last_tick[kind] = 0;
		if (it->last_tick[0] != 0 || it->last_tick[1] != 0)
			continue;
		metric_remove_by_label(gauges->metrics, METRIC_EVAL_TIME, it->name);
		(void)map_delete(&gauges->regions, entry->key);
		mem_free(it->name);
		mem_free(it);
	}
}

void
tick_metrics_sweep(struct tick_metrics *gauges, enum row_object kind, uint64_t tick)
{
	struct map_entry *entry;

	regions_sweep(gauges, kind, tick);
	for (size_t i = 0; (entry = map_next(&gauges->objects[kind], &i)) != NULL;) {
		struct gauge_object *object = entry->data;

		if (object->last_tick != tick)
			object_drop(gauges, kind, object);
	}
}

void
tick_metrics_clear(struct tick_metrics *gauges)
{
	tick_metrics_sweep(gauges, ROW_TARGET, 0);
	tick_metrics_sweep(gauges, ROW_CIRCUIT, 0);
	metric_clear(gauges->metrics, METRIC_BUNDLE_VERSION);
	metric_clear(gauges->metrics, METRIC_ROLLOUT_ATTENTION);
}
