/* Samples a target in observe mode for the report: both sizes, and the replicas
 * that the load needs to meet the target's goal. */
#include <math.h>

#include "decision/target/internal.h"

/* A metric this far above its target still meets the goal. It is the HPA's default
 * tolerance, and not a setting, so that tuning Regent cannot improve its score. */
#define GOAL_TOLERANCE 1.1
#define GOAL_CPU 0.8 /* For a target that states no goal. */

/* Returns a member of `object`, or -1 if it is not a number. */
static double
get_number(struct value object, struct str name)
{
	struct value v = value_get(object, value_string(name));

	return value_is_number(v) ? value_to_double(v) : -1;
}

/* Returns the most recent value of a metric, or a negative number. */
static double
read_metric(struct target_ctx *d, struct str name, struct observe_sample *s)
{
	const struct row_input *input = target_parsed_input(d);
	struct row_input recent;
	double value;

	row_input_read(input->window.recent, &recent);
	value = get_number(recent.metrics, name);
	/* A query may be late, but CPU from Kubernetes is converted to the current size. */
	if (value >= 0 &&
	    (get_number(d->queried, name) < 0 ||
		(str_eq_c(name, "cpu_avg") && get_number(d->sampled, name) >= 0)))
		return value;
	s->window_s = d->settings.window_s;
	return get_number(input->metrics, name);
}

/* Adds an entry of `metrics` to the sample. Returns the replicas that would put its
 * long window exactly on target. */
static double
add_entry(struct target_ctx *d, struct value item, struct observe_sample *s)
{
	struct metric_entry entry;
	double value, goal, *need;
	struct str name;
	bool is_total;

	metric_entry_read(item, &entry);
	name = metric_entry_name(d->object.arena, &entry);
	value = read_metric(d, name, s);
	goal = metric_entry_goal(&entry);
	if (value < 0 || goal <= 0)
		return 0;
	s->goal = OBSERVE_GOAL_METRICS;
	is_total = value_defined(entry.per_replica);
	need = is_total ? &s->need : &s->need_per_ready;
	if (value > value_to_double(entry.activation))
		*need = MAX(*need, value / (goal * GOAL_TOLERANCE));
	return get_number(target_parsed_input(d)->metrics, name) / goal * (is_total ? 1 : s->ready);
}

/* Calls wait once they exceed the replicas' limit. Their load is the current one, without any
 * prediction or headroom. */
static void
add_implicit_goal(struct target_ctx *d, struct observe_sample *s)
{
	struct value capacity = value_get(d->input, value_string_c("capacity"));
	double call_s = get_number(capacity, STR("call_time_s"));
	double limit = get_number(capacity, STR("measured_limit"));
	double cpu = read_metric(d, STR("cpu_avg"), s);

	if (limit <= 0)
		limit = (double)d->object.target->spec.concurrency;
	if (limit > 0 && call_s > 0) {
		s->goal = OBSERVE_GOAL_LATENCY;
		s->need = MAX(s->need, get_number(capacity, STR("rate")) * call_s / limit);
	} else if (cpu >= 0 && s->goal == OBSERVE_GOAL_NONE) {
		s->goal = OBSERVE_GOAL_CPU;
		s->need_per_ready = MAX(s->need_per_ready, cpu / (GOAL_CPU * GOAL_TOLERANCE));
	}
}

/* Returns why the sizes cannot be compared, or NULL. In each of these cases Regent
 * keeps an old count while the other autoscaler may follow the load. */
static const char *
find_gap(const struct target_ctx *d)
{
	const struct scale_input *in = &d->in;
	const struct decision_evidence *evidence = &in->evidence;

	if (!in->observed_known || d->size != ROW_SIZE_CONFIRMED)
		return "no agent reports the replica count";
	if (in->override != NULL)
		return "the target is paused or overridden";
	if (in->proposal.outcome == POLICY_FAILED)
		return "the policy failed";
	if (evidence->missing_metrics != NULL)
		return evidence->missing_metrics;
	if (evidence->partial_metric != NULL)
		return evidence->partial_metric;
	if (in->proposal.outcome == POLICY_UNDEFINED)
		return d->settings.schedule.n != 0 && !in->has_metric_source &&
			!d->memory->measured ?
		    NULL :
		    "the policy made no recommendation; check the target's metrics";
	if (d->windows->long_window.known && evidence->coverage * 100 < COVERAGE_MIN_PERCENT)
		return "too few agents report metrics";
	return NULL;
}

/* The HPA's formula tolerates a deviation from the size that runs. Far from that size,
 * the desired count therefore follows every peak of the load, which it would not if it
 * were applied. This runs the guards again with the tolerance around Regent's own size.
 * The sample gets that size, as it was before the tick. */
static void
advance_own_size(struct target_ctx *d, double exact, uint32_t desired, struct own_size *own,
    struct observe_sample *s)
{
	struct scale_input in = d->in;
	struct scale_decision decision;
	double percent = (exact / MAX(own->desired, 1) - 1) * 100;
	bool is_within_tolerance = percent <= (double)d->settings.up_tolerance &&
	    -percent <= (double)d->settings.down_tolerance;
	/* At the size that runs, the policy has already applied the tolerance. */
	bool is_at_other_size = in.proposal.replicas != in.observed && own->desired != in.observed;
	/* No tolerance keeps the last replica, or delays the first. */
	bool involves_zero = in.proposal.replicas == 0 || own->desired == 0;

	if (own->tick_ns != in.tick_ns - in.period_ns) {
		*own = (struct own_size){ in.tick_ns, desired, *d->memory };
		return;
	}
	in.desired = own->desired;
	if (is_within_tolerance && is_at_other_size && !involves_zero) {
		in.proposal.replicas = in.desired;
		/* Variants of the input would describe the size that runs. */
		in.propose = NULL;
		in.signal = NULL;
	}
	scale_decide(d->object.arena, &in, &own->memory, &decision);
	own->tick_ns = in.tick_ns;
	own->desired = decision.desired;
	s->regent = in.desired;
	s->is_limited = decision.desired < decision.raw;
}

struct observe_sample
target_observe_sample(struct target_ctx *d, const struct scale_decision *decision,
    struct own_size *own)
{
	const struct row_target *target = d->object.target;
	const struct scale_input *in = &d->in;
	struct value entries = d->object.tracked;
	uint32_t n_entries = entries.tag == VALUE_ARRAY ? entries.len : 0;
	struct observe_sample s = { .known = true,
		.reason = find_gap(d),
		.actual = in->requested_known ? in->requested : in->observed,
		.ready_known = in->ready_known,
		.ready = in->ready_known ? in->ready : in->observed,
		.regent = in->desired,
		.is_limited = decision->desired < decision->raw,
		.window_s = d->settings.short_window_s };
	double exact = 0;

	s.is_gap = s.reason != NULL;
	if (s.is_gap)
		return s;
	s.reason = one_line(d->object.arena, target->reason.len == 0 ? STR("") : target->reason);
	for (uint32_t i = 0; i < n_entries; i++)
		exact = fmax(exact, add_entry(d, entries.items[i], &s));
	if (s.goal == OBSERVE_GOAL_NONE || value_defined(target->spec.slo) ||
	    target->spec.concurrency != 0)
		add_implicit_goal(d, &s);
	else if (own != NULL && own->tick_ns != in->tick_ns && !d->object.has_own_need &&
	    d->need.rule == NULL)
		advance_own_size(d, exact, decision->desired, own, &s);
	return s;
}
