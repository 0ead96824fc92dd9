/* The guard that stops a scale-out that does not help. A slow dependency or a
 * bad release raises latency and errors at any size, so a policy that adds
 * replicas for them would grow to its maximum.
 *
 * The guard treats the policy as a black box. It applies only to the part of a
 * proposal that depends on the current size and on a signal, which is any
 * metric other than CPU and the request rate. Such growth is a trial: when the
 * target has doubled, beyond any growth of its load, the signal must have
 * improved or the replicas must be busy. */
#include "decision/internal.h"

enum {
	CONTENT_S = 180, /* A trial ends when the policy asks for nothing this long. */
	SETTLE_S = 180, /* Time for a backlog to drain and the window to show it. */
	RETRY_S = 600, /* Interval of further steps if CPU is not reported. */
	SIGNALS_MAX = 64, /* Metrics that are tried as the signal. */
};
#define BUSY_CPU 0.5
#define NOISE 0.2 /* Smaller relative changes of a metric are not significant. */

/* Returns a metric of the long window, or `absent`. */
static double
metric_or(const struct scale_input *in, struct str name, double absent)
{
	double value;

	return in->metric(in->ctx, name, &value) && value >= 0 ? value : absent;
}

static double
admitted_share(const struct scale_input *in)
{
	return MAX(1 - metric_or(in, STR("rejected_rate"), 0), 0.01);
}

static double
offered_rate(const struct scale_input *in)
{
	return metric_or(in, STR("request_rate"), 0) / admitted_share(in);
}

static double
goodput(const struct scale_input *in)
{
	return metric_or(in, STR("request_rate"), 0) *
	    MAX(1 - metric_or(in, STR("error_rate"), 0), 0);
}

/* The state holds thousandths, so that it survives encoding unchanged. */
static uint64_t
to_milli(double value)
{
	return (uint64_t)MIN(value * 1000, 1e15);
}

/* What the policy asks for */

static uint32_t
count_or_zero(const struct scale_input *in, const struct scale_variant *variant)
{
	struct scale_proposal p = in->propose(in->ctx, variant);

	return p.outcome == POLICY_DEFINED ? p.replicas : 0;
}

/* Returns how many of the `n` replicas the policy also asks for at a size of
 * one, or with all signals at zero. That covers offered load, CPU, forecasts,
 * and anything else that does not compound. */
static uint32_t
justified_count(const struct scale_input *in, uint32_t n)
{
	uint32_t most = 0;

	for (int i = 0; i < 4 && most < n; i++) {
		struct scale_variant variant = {
			.observed = current_replicas(in), .load = 1, .short_window = i >= 2
		};
		uint32_t count;

		if (i % 2 == 0) {
			variant.observed = 1;
			variant.fewer_ready = in->ready - MIN(in->ready, 1);
		} else {
			variant.n_zeroed = SIZE_MAX;
		}
		count = count_or_zero(in, &variant);
		most = MAX(most, count);
	}
	return MIN(most, n);
}

/* Sets the signals to zero one after another, and returns the name of the one
 * with which the proposal falls to `justified`. */
static struct str
find_signal(const struct scale_input *in, uint32_t justified)
{
	struct str name;

	for (size_t i = 0; i < SIGNALS_MAX && in->signal(in->ctx, i, &name); i++)
		if (count_or_zero(in,
			&(struct scale_variant){
			    .observed = current_replicas(in), .load = 1, .n_zeroed = i + 1 }) <=
		    MAX(justified, current_replicas(in)))
			return name;
	return STR("");
}

/* The trial */

static void
trial_begin(const struct scale_input *in, struct scale_trial *t, uint32_t justified)
{
	struct str name = find_signal(in, justified);

	memset(t, 0, sizeof(*t));
	if (name.len == 0 || name.len >= sizeof(t->signal))
		return;
	memcpy(t->signal, name.p, name.len);
	t->replicas = MAX(serving_replicas(in), 1);
	t->worst = to_milli(metric_or(in, name, 0));
	t->offered = to_milli(offered_rate(in));
	t->goodput = MAX(to_milli(goodput(in)), t->offered / 10);
}

/* Tracks the worst value of the signal, and ends a trial whose cause is gone.
 * A short pause does not end it, because policies wait between steps. */
static void
trial_update(const struct scale_input *in, struct scale_trial *t)
{
	double value = metric_or(in, str_from_c(t->signal), 0);

	if (t->stopped_ns == 0)
		t->worst = MAX(t->worst, to_milli(value));
	if (in->proposal.replicas > current_replicas(in))
		t->content_ns = 0;
	else if (t->content_ns == 0)
		t->content_ns = in->tick_ns;
	else if (in->tick_ns - t->content_ns >= S_TO_NS((int64_t)CONTENT_S))
		memset(t, 0, sizeof(*t));
}

/* Returns true if the size has doubled relative to the load. Goodput counts
 * too, because it grows with the replicas of a saturated service. */
static bool
is_trial_complete(const struct scale_input *in, const struct scale_trial *t)
{
	double growth = MAX(offered_rate(in) * 1000 / (double)MAX(t->offered, 1),
	    goodput(in) * 1000 / (double)MAX(t->goodput, 1));

	return serving_replicas(in) >=
	    MAX(2 * t->replicas, t->replicas + 2) * (growth < 1 + NOISE ? 1 : growth);
}

/* Returns true if the signal improved. Long after the last step, only a large
 * change counts. Without a request rate, a signal that gets much worse is the
 * only sign of more load. */
static bool
has_signal_changed(const struct scale_input *in, const struct scale_trial *t)
{
	double value = metric_or(in, str_from_c(t->signal), 0) * 1000;
	bool settled = t->stopped_ns != 0 &&
	    in->tick_ns - t->stopped_ns >= S_TO_NS((int64_t)SETTLE_S);

	return value < (double)t->worst * (settled ? 0.5 : 1 - NOISE) ||
	    (t->offered == 0 && value > (double)t->worst * (1 + NOISE));
}

/* Returns the evidence that the replicas are not busy, or NULL. The request
 * rate is weak evidence, so it permits a step now and then. */
static const char *
find_idle_evidence(const struct guard_ctx *g, struct scale_trial *t)
{
	const struct scale_input *in = g->input;
	double cpu = metric_or(in, STR("cpu_avg"), -1);

	if (cpu >= 0)
		return cpu >= BUSY_CPU ? NULL :
					 arena_printf(g->arena, "CPU is at %.0f%%", cpu * 100);
	if (t->offered == 0)
		return NULL;
	if (t->stopped_ns != 0 && in->tick_ns - t->stopped_ns >= S_TO_NS((int64_t)RETRY_S)) {
		t->stopped_ns = 0;
		return NULL;
	}
	return "the load per replica has halved";
}

void
guard_scale_out_check(struct guard_ctx *g)
{
	const struct scale_input *in = g->input;
	struct scale_trial *t = &g->memory->trial;
	const char *idle;
	uint32_t justified;

	if (in->settings->no_help == 0 || in->signal == NULL ||
	    in->proposal.outcome != POLICY_DEFINED)
		return;
	if (t->replicas != 0)
		trial_update(in, t);
	if (g->n <= in->desired)
		return;
	justified = justified_count(in, g->n);
	if (justified == g->n) {
		memset(t, 0, sizeof(*t));
		return;
	}
	if (t->replicas != 0 && !is_trial_complete(in, t)) {
		t->stopped_ns = 0;
		return;
	}
	if (t->replicas == 0 || has_signal_changed(in, t)) {
		trial_begin(in, t, justified);
		return;
	}
	idle = find_idle_evidence(g, t);
	if (idle == NULL)
		return;
	if (t->stopped_ns == 0)
		t->stopped_ns = in->tick_ns;
	g->n = MAX(justified, in->desired);
	g->reason = arena_printf(g->arena,
	    "growing from %u to %u replicas did not improve %s, and %s", t->replicas,
	    serving_replicas(in), t->signal, idle);
}
