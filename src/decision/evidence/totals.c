/* Turns the CPU of a target's replicas into a total, which does not depend on its size.
 *
 * Four replicas at 90% are a load of 3.6, and that stays true when eight are ready. The policy
 * multiplies cpu_avg by the ready replicas, so it then gets 45%. The same overload can therefore
 * not justify one step after another.
 *
 *   source                       the replicas that its average describes
 *   Kubernetes                   the pods of the sample
 *   agents                       those that were ready during the window (size_history.h)
 *   a query, or a late source    unknown, so the guard `settle` waits for it (metric_delay.c) */
#include "decision/ablation.h"
#include "decision/evidence/evidence.h"
#include "decision/evidence/size_history.h"

/* The time within which metrics-server reports a new pod, at its default resolution. */
enum { POD_REPORTED_S = 120 };

/* Returns `cpu`, which is the average of `described` replicas, for those that are ready now. */
static double
spread_over_ready(const struct target_ctx *d, double cpu, double described)
{
	return cpu * described / serving_replicas(&d->in);
}

double
target_spread_pod_cpu(struct target_ctx *d, double cpu, uint64_t pods)
{
	const struct scale_input *in = &d->in;
	/* Any later difference means that the source never measures some pods. */
	bool has_just_changed = in->observed_since_ns != 0 &&
	    in->tick_ns - in->observed_since_ns <= S_TO_NS(POD_REPORTED_S);

	if (in->ready == 0 || in->ready == pods || !has_just_changed)
		return cpu;
	d->measured_cpu = metric_round(d->object.arena, cpu);
	d->in.evidence.has_unmeasured_replicas = in->ready > pods &&
	    in->emulate == SCALE_EMULATE_OFF;
	return spread_over_ready(d, cpu, (double)pods);
}

static void
spread_window(struct target_ctx *d, struct window_stats *window)
{
	struct metric_sums *sums = &window->sums;
	double described = size_history_mean(&d->memory->sizes, &d->in, window->window_s);
	bool has_other_size = sums->cpu_n != 0 && described != serving_replicas(&d->in);

	if (!rule_acts(CONTROL_RULE_CPU_TOTAL, has_other_size))
		return;
	if (window == &d->windows->long_window)
		d->measured_cpu = metric_round(d->object.arena,
		    sums->cpu_sum / (double)sums->cpu_n);
	/* Saturated replicas show only a lower bound of the total. No replica may therefore go
	 * until the short window has shown how busy the new ones are. */
	if (window == &d->windows->short_window && described < serving_replicas(&d->in))
		d->in.evidence.has_unmeasured_replicas = true;
	sums->cpu_sum = spread_over_ready(d, sums->cpu_sum, described);
}

void
target_spread_reported_cpu(struct target_ctx *d)
{
	const struct scale_input *in = &d->in;
	bool has_replicas = in->observed_known && serving_replicas(in) != 0;

	if (!has_replicas || !target_has_cpu_total(d))
		return;
	spread_window(d, &d->windows->long_window);
	spread_window(d, &d->windows->short_window);
}

bool
target_has_cpu_total(const struct target_ctx *d)
{
	bool is_queried = value_defined(wire_get(d->object.queries, "cpu_avg"));
	struct metric_entry entry = scaling_spec_entry(&d->object.target->spec, STR("cpu_avg"));
	bool is_late = d->settings.metric_delay_s > 0 ||
	    metric_traits[entry.from].reader == METRIC_READER_ACTUATOR;

	/* An HPA takes each average as it is. */
	if (d->in.emulate != SCALE_EMULATE_OFF)
		return false;
	return !is_queried && !is_late && target_is_inverse(d, STR("cpu_avg"));
}
