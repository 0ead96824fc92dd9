/* The scaling guards that check the evidence for a proposal, in the order of
 * guard.def. timing_guards.c has those that apply regardless of evidence.
 *
 * "Desired" is the current decision and "observed" the actual size. A proposal
 * below the desired count is a scale-in, and one above it a scale-out. */
#include "decision/guards/guards.h"

void
guard_keep(struct guard_ctx *g, const char *reason)
{
	g->n = g->input->desired;
	g->reason = reason;
}

/* Returns true if the actuator has not yet asked the platform for the decided scale-in, as while
 * it waits for busy pods. A larger proposal then replaces that step, and is not added to it. */
static bool
is_scale_in_deferred(const struct scale_input *in)
{
	return !in->delegated && in->requested_known && in->requested > in->desired &&
	    in->observed == in->requested;
}

/* Returns true if `n` exceeds the desired count but not the observed one. Such
 * a proposal does not ask for more capacity. */
static bool
is_already_running(const struct scale_input *in, uint32_t n)
{
	return in->observed_known && !in->observe && n > in->desired && n <= in->observed &&
	    !is_scale_in_deferred(in);
}

/* Significance */

/* Returns true if there are so few calls that a handful of bad ones determines
 * percentiles and error rates. */
static bool
has_few_calls(const struct scale_input *in)
{
	enum { SIGNIFICANCE_FACTOR = 100 };

	return in->evidence.samples < SCALE_IGNORED_BAD_CALLS * SIGNIFICANCE_FACTOR;
}

/* Blocks a scale-out that the policy would not propose without its few worst calls. */
void
guard_significance(struct guard_ctx *g)
{
	const struct scale_input *in = g->input;
	uint64_t n_ignored = SCALE_IGNORED_BAD_CALLS;
	struct scale_proposal retry;
	uint32_t before = g->n;

	if (in->proposal.outcome != POLICY_DEFINED || in->propose == NULL || g->n <= in->desired ||
	    !has_few_calls(in))
		return;
	retry = in->propose(in->ctx,
	    &(struct scale_variant){
		.observed = current_replicas(in), .load = 1, .ignored_bad_calls = n_ignored });
	if (retry.outcome == POLICY_FAILED)
		return;
	g->n = retry.outcome == POLICY_UNDEFINED ? in->desired :
						   MAX(MIN(g->n, retry.replicas), in->desired);
	if (g->n != before)
		g->reason = arena_printf(g->arena,
		    "without the %llu worst calls the policy does not propose %u",
		    (unsigned long long)n_ignored, before);
}

/* Scaling in progress */

/* Evaluates the policy with a different size and checks whether the result
 * changes. */
bool
is_relative_step(const struct scale_input *in, bool short_window, uint32_t proposed)
{
	struct scale_variant variant = {
		.observed = in->desired, .load = 1, .short_window = short_window
	};
	struct scale_proposal retry;

	if (in->propose == NULL)
		return false;
	if (in->desired == current_replicas(in))
		variant.observed = in->desired > 1 ? in->desired - 1 : in->desired + 1;
	retry = in->propose(in->ctx, &variant);
	return retry.outcome != POLICY_DEFINED || retry.replicas != proposed;
}

static bool
is_stuck(const struct guard_ctx *g)
{
	return g->memory->progress_ns != 0 &&
	    g->input->tick_ns - g->memory->progress_ns >= S_TO_NS(g->input->settings->progress_s);
}

/* Returns true if most of the short window predates the last size change. Those
 * samples do not justify another step. */
static bool
is_unmeasured(const struct scale_input *in)
{
	return in->observed_known && !in->observe && in->observed_since_ns != 0 &&
	    in->tick_ns - in->observed_since_ns < S_TO_NS(in->settings->short_window_s) * 3 / 5;
}

/* Returns true if the HPA that applies the decisions ignores the remaining
 * difference. Waiting for it would block the next step. */
static bool
is_within_hpa_tolerance(const struct scale_input *in)
{
	enum { TOLERANCE_PERCENT = 10 };
	uint64_t distance = MAX(in->observed, in->desired) - MIN(in->observed, in->desired);

	return in->delegated && in->observed == in->requested &&
	    distance * 100 <= (uint64_t)in->observed * TOLERANCE_PERCENT;
}

void
guard_in_progress(struct guard_ctx *g)
{
	const struct scale_input *in = g->input;
	struct scale_memory *m = g->memory;

	if (!in->observed_known)
		return;
	if (in->observe || in->observed == in->desired || is_within_hpa_tolerance(in)) {
		m->progress_ns = 0;
		m->progress = 0;
		if (in->proposal.outcome == POLICY_DEFINED && g->n > in->desired &&
		    is_unmeasured(in) && is_relative_step(in, false, in->proposal.replicas))
			guard_keep(g,
			    arena_printf(g->arena,
				"%u are running; their effect is not measured yet", in->observed));
		return;
	}
	if (m->progress_ns == 0 || m->progress != in->observed) {
		m->progress_ns = in->tick_ns;
		m->progress = in->observed;
	}
	if (in->proposal.outcome != POLICY_DEFINED || g->n == in->desired)
		return;
	if ((g->n > in->desired && is_scale_in_deferred(in)) ||
	    !is_relative_step(in, false, in->proposal.replicas))
		return;
	if (!is_stuck(g) || g->n == in->observed || is_already_running(in, g->n))
		guard_keep(g,
		    arena_printf(g->arena, "%u are running, %u are desired", in->observed,
			in->desired));
	else if (g->n > in->observed && g->n < in->desired)
		guard_keep(g, "the previous scale-out is stuck");
}

/* Long and short window */

/* Returns the proposal for the short window's metrics. An undefined result (no
 * calls) permits scale-in but not scale-out. A relative step is ignored while
 * another is in progress. */
static uint32_t
short_window_count(const struct guard_ctx *g, bool *ret_undefined)
{
	const struct scale_input *in = g->input;
	struct scale_proposal short_window = in->propose(in->ctx,
	    &(struct scale_variant){
		.observed = current_replicas(in), .load = 1, .short_window = true });

	*ret_undefined = short_window.outcome == POLICY_UNDEFINED;
	if (*ret_undefined)
		return MIN(g->n, in->desired);
	if (short_window.outcome == POLICY_FAILED)
		return MAX(g->n, in->desired);
	if (is_already_running(in, short_window.replicas))
		return in->desired;
	if (short_window.replicas > in->desired && !in->observe && !is_scale_in_deferred(in) &&
	    (current_replicas(in) != in->desired || is_unmeasured(in)) &&
	    is_relative_step(in, true, short_window.replicas))
		return MAX(MIN(g->n, short_window.replicas), in->desired);
	return short_window.replicas;
}

/* Returns true while the long window still has samples from before a scale-out,
 * and there are enough calls to rely on the short window. */
static bool
is_growing(const struct guard_ctx *g)
{
	const struct scale_memory *m = g->memory;

	return !has_few_calls(g->input) && m->direction > 0 &&
	    g->input->tick_ns - m->scaled_ns < S_TO_NS(g->input->settings->window_s);
}

/* Two seconds may be a burst, so the tick decides about anything above this multiple. It covers
 * a doubling from the upper end of the tolerance. One surge can cause several decisions. */
static void
limit_surge(struct guard_ctx *g)
{
	enum { SURGE_FACTOR_MAX = 3, SURGE_S = 5 };
	uint64_t desired = g->input->desired;
	uint64_t added = events_sum(g->memory->ups, g->memory->n_ups, g->input->tick_ns,
	    S_TO_NS(SURGE_S));
	uint64_t limit = MAX((desired - MIN(added, desired)) * SURGE_FACTOR_MAX, desired);

	if (g->n <= limit)
		return;
	g->n = (uint32_t)limit;
	g->reason = "a surge at most triples the count";
}

/* The short window can enlarge an absolute scale-out, but never reduces it. */
void
guard_windows(struct guard_ctx *g)
{
	const struct scale_input *in = g->input;
	int64_t mode = in->settings->windows;
	uint32_t before = g->n, short_window;
	bool undefined;

	if (in->is_surge)
		limit_surge(g);
	if (in->is_surge || in->proposal.outcome != POLICY_DEFINED || in->propose == NULL ||
	    mode == SCALE_WINDOWS_OFF || (mode == SCALE_WINDOWS_IN && g->n >= in->desired) ||
	    (mode == SCALE_WINDOWS_BOTH && g->n == in->desired && !is_growing(g)))
		return;
	short_window = short_window_count(g, &undefined);
	if (mode == SCALE_WINDOWS_PANIC && !undefined)
		g->n = MAX(g->n, short_window);
	else if (mode == SCALE_WINDOWS_BOTH && short_window > in->desired &&
	    (g->n > in->desired || is_growing(g)))
		g->n = short_window;
	else if (g->n < in->desired)
		g->n = MIN(MAX(g->n, short_window), in->desired);
	else
		g->n = in->desired;
	if (g->n < before && before > in->desired &&
	    !is_relative_step(in, false, in->proposal.replicas))
		g->n = before;
	if (g->n != before)
		g->reason = arena_printf(g->arena, "the short window proposes %u", short_window);
}

/* Scale-in check */

/* Returns true if, with `n` replicas and the same load, the policy would scale
 * out again. */
static bool
would_bounce(const struct guard_ctx *g, uint32_t n, uint32_t *ret_proposed)
{
	const struct scale_input *in = g->input;
	struct scale_proposal retry = in->propose(in->ctx,
	    &(struct scale_variant){ .observed = n,
		.fewer_ready = in->ready - MIN(in->ready, n),
		.load = MAX((double)serving_replicas(in) / n, 1) });

	*ret_proposed = retry.outcome == POLICY_DEFINED ? retry.replicas : n + 1;
	if (retry.outcome == POLICY_UNDEFINED)
		return false;
	return *ret_proposed > n;
}

/* Finds the lowest count that would not scale out again, by binary search. The
 * result was either evaluated or is the current count. */
void
guard_scale_in_check(struct guard_ctx *g)
{
	const struct scale_input *in = g->input;
	uint32_t low = g->n, high = in->desired, proposed, first;

	if (in->proposal.outcome != POLICY_DEFINED || in->propose == NULL ||
	    in->settings->scale_in_check == 0 || low >= high || low == 0 ||
	    low >= current_replicas(in) || in->lacks_inverse_metric ||
	    g->memory->trial.phase == TRIAL_UNDOING || !would_bounce(g, low, &first))
		return;
	g->reason = arena_printf(g->arena, "with %u the policy would propose %u", low, first);
	for (unsigned i = 1; i < SCALE_WHAT_IF_MAX && high - low > 1; i++) {
		uint32_t middle = low + (high - low) / 2;

		if (would_bounce(g, middle, &proposed))
			low = middle;
		else
			high = middle;
	}
	g->n = high;
}
