/* Computes input.need: the size that the goals call for, whatever size the target has.
 *
 *   needs["two spare"] := input.need + 2
 *
 * A load that needs 20 replicas must give 22 at every tick. The default policy's result cannot
 * serve, because within its tolerance that is the current size, so the rule would ask for 24 next.
 * The default policy therefore has a second result, `size_for_goals`.
 *
 * A bundle's own desired_replicas has no such result. It is evaluated at two other sizes with the
 * same total load, and counts only if both give the same replicas. */
#include "decision/evidence/evidence.h"
#include "decision/evidence/size_history.h"
#include "decision/need/need.h"

/* Averages */

/* Returns true if the goal is for an average that falls as replicas are added. The default policy
 * has the same test in `states_load`. */
static bool
is_average_of_load(const struct metric_entry *entry)
{
	if (value_defined(entry->per_replica))
		return false;
	if (value_defined(entry->inverse))
		return entry->inverse.tag == VALUE_TRUE;
	return (value_defined(entry->utilization) || value_defined(entry->average)) &&
	    !str_eq_c(entry->resource, "memory");
}

static bool
has_average_goal(const struct target_ctx *d, struct str name)
{
	struct metric_entry entry;

	for (uint32_t i = 0; metric_entry_at(d->object.tracked, i, &entry); i++)
		if (is_average_of_load(&entry) &&
		    str_eq(metric_entry_name(d->object.arena, &entry), name))
			return true;
	return false;
}

/* Returns true if evidence/totals.c has already spread the metric over the ready replicas. */
static bool
is_from_total(const struct target_ctx *d, struct str name)
{
	return d->goals.has_cpu_total && str_eq_c(name, "cpu_avg");
}

static struct size_range
described_sizes(const struct target_ctx *d)
{
	return size_history_range(&d->memory->sizes, &d->in, d->settings.window_s);
}

/* Returns the replicas by which a policy multiplies an average of `input`, or 1 for none. */
static double
serving_in(struct value input)
{
	struct value ready = wire_get(input, "ready_replicas");

	return MAX(value_to_double(value_defined(ready) ? ready :
							  wire_get(input, "current_replicas")),
	    1);
}

/* Returns `input` with the averages that its load would give on `factor` times the replicas.
 *
 * Just after 20 replicas have become 22, a late average still describes the 20. Its product with 22
 * would grow with each replica that a rule adds, so it counts for the fewest replicas that it may
 * describe. That can understate the load, so evidence/gaps.c treats it as partial. */
static struct value
with_averages_spread(const struct target_ctx *d, struct value input, double factor)
{
	struct arena *arena = d->object.arena;
	struct value metrics = wire_get(input, "metrics"), spread = metrics;
	uint32_t fewest = described_sizes(d).low;
	double late_share = fewest == 0 ? 1 : MIN(fewest / serving_in(input), 1);

	if (metrics.tag != VALUE_OBJECT || (factor == 1 && late_share == 1))
		return input;
	for (uint32_t i = 0; i < metrics.len; i++) {
		struct value name = metrics.pairs[i].key;
		double value = value_to_double(metrics.pairs[i].val);

		if (name.tag != VALUE_STRING || !(value > 0 && value <= METRIC_NUMBER_MAX))
			continue;
		if (!target_is_inverse(d, value_str(name)) && !has_average_goal(d, value_str(name)))
			continue;
		value *= is_from_total(d, value_str(name)) ? 1 : late_share;
		spread = value_object_with(arena, spread, name,
		    value_number_from_double(arena, value / factor));
	}
	return value_object_with(arena, input, value_string_c("metrics"), spread);
}

/* Returns true if the need may rest on an average whose replicas are unknown. */
static bool
has_late_average(const struct target_ctx *d)
{
	struct value metrics = wire_get(d->input, "metrics");
	bool has_formula = policy_for_scaling(&d->object.tick->active) != policy_default();

	for (uint32_t i = 0; metrics.tag == VALUE_OBJECT && i < metrics.len; i++) {
		struct value key = metrics.pairs[i].key;

		if (key.tag != VALUE_STRING || is_from_total(d, value_str(key)))
			continue;
		if (has_average_goal(d, value_str(key)) ||
		    (has_formula && target_is_inverse(d, value_str(key))))
			return true;
	}
	return false;
}

void
target_begin_goals(struct target_ctx *d)
{
	int64_t resized_ns = MAX(d->memory->scaled_ns, d->memory->arrived_ns);
	struct size_range sizes;

	/* A policy test and a shadow version have not recorded the size of this tick yet. */
	size_history_record(&d->memory->sizes, &d->in);
	sizes = described_sizes(d);
	d->goals.has_cpu_total = target_has_cpu_total(d);
	d->goals.is_unsettled = sizes.low != sizes.high && has_late_average(d);
	/* The replicas of a decision exist one tick after it. */
	d->goals.follows_resize = d->goals.is_unsettled &&
	    resized_ns + d->in.period_ns > size_history_oldest_ns(&d->in, d->settings.window_s);
}

/* The spec's goals */

static struct value
size_value(struct scale_proposal size)
{
	return size.outcome == POLICY_DEFINED ? value_int(size.replicas) : VALUE_UNDEF;
}

struct value
target_size_for_goals(const struct target_ctx *d, struct value input)
{
	return size_value(try_replicas(&d->object, policy_default(), QUERY_GOALS,
	    with_averages_spread(d, input, 1)));
}

/* A bundle's own formula */

/* Returns `input` without the fields that give a policy a tolerance, a hold or a step. */
static struct value
with_load_only(struct arena *arena, struct value input)
{
	static const char *const steps[] = { "resting_replicas", "step_replicas", "symptom",
		"undo_replicas" };
	struct value capacity = wire_get(input, "capacity");
	struct value exact = OBJECT(arena, { "tolerance", value_int(0) });
	struct value spec = value_object_with(arena, wire_get(input, "spec"),
	    value_string_c("settings"),
	    OBJECT(arena, { "scale_down", exact }, { "scale_up", exact }));

	for (size_t i = 0; capacity.tag == VALUE_OBJECT && i < ARRAY_LEN(steps); i++)
		capacity = value_object_without(arena, capacity, value_string_c(steps[i]));
	input = value_object_without(arena, input, value_string_c("cpu_surge"));
	input = value_object_without(arena, input, value_string_c("hpa_replicas"));
	return input_with_defaults(arena,
	    OBJECT(arena, { "capacity", capacity }, { "history", value_array(NULL, 0) },
		{ "spec", spec }),
	    input);
}

/* Returns the policy's size if `factor` times the ready replicas carried the load, or undefined. */
static struct value
size_when_spread(const struct target_ctx *d, const struct policy *policy, struct value input,
    double factor)
{
	struct value size = value_int((int64_t)(factor * serving_in(input)));

	input = with_averages_spread(d, input, factor);
	return size_value(try_replicas(&d->object, policy, QUERY_DESIRED,
	    ROW_REWRITE(d->object.arena, input, input, .current_replicas = size,
		.requested_replicas = size, .existing_replicas = size, .ready_replicas = size)));
}

/* Both sizes are far from the current one, so that a tolerance in the policy does not apply. */
struct value
target_size_for_formula(const struct target_ctx *d, const struct policy *policy, struct value input)
{
	struct value load = with_load_only(d->object.arena, input);
	struct value size = size_when_spread(d, policy, load, 2);

	return value_defined(size) && value_eq(size, size_when_spread(d, policy, load, 4)) ?
	    size :
	    VALUE_UNDEF;
}
