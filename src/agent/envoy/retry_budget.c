/* Sliding-window retry budget with advance grants. */
#include "agent/envoy/retry_budget.h"

#define USAGE_WEIGHT 0.25 /* Weight of the newest request in the moving average. */

/* Moves the window to `now_s` and returns its totals. */
static struct retry_budget_slot
advance(struct retry_budget *budget, int64_t now_s)
{
	struct retry_budget_slot *slots = budget->slots, total = { 0 };
	size_t shift = (size_t)MIN(now_s - budget->now_s, (int64_t)RETRY_BUDGET_WINDOW_S);

	memmove(slots + shift, slots, (RETRY_BUDGET_WINDOW_S - shift) * sizeof(*slots));
	memset(slots, 0, shift * sizeof(*slots));
	budget->now_s = now_s;
	for (size_t i = 0; i < RETRY_BUDGET_WINDOW_S; i++) {
		total.requests += slots[i].requests;
		total.retries += slots[i].retries;
		total.pending += slots[i].pending;
	}
	return total;
}

uint32_t
retry_budget_limit(struct retry_budget *budget, const struct call_settings *settings, int64_t now_s)
{
	double share = settings->retry_budget.ratio * (double)advance(budget, now_s).requests;
	double limit = MAX(share, settings->retry_budget.min_per_second * RETRY_BUDGET_WINDOW_S);

	return (uint32_t)MIN(limit, (double)UINT32_MAX);
}

uint32_t
retry_budget_grant(struct retry_budget *budget, const struct call_settings *settings,
    uint32_t wanted, int64_t now_s)
{
	struct retry_budget_slot total = advance(budget, now_s);
	uint64_t spent = total.retries + (uint64_t)(budget->usage * (double)total.pending + 0.5);
	uint32_t limit, granted;

	budget->slots[0].requests++;
	limit = retry_budget_limit(budget, settings, now_s);
	granted = spent >= limit ? 0 : MIN(wanted, limit - (uint32_t)spent);
	budget->slots[0].pending += granted;
	return granted;
}

void
retry_budget_settle(struct retry_budget *budget, uint32_t granted, uint32_t used, int64_t now_s)
{
	uint64_t left = granted;

	advance(budget, now_s);
	budget->slots[0].retries += used;
	if (granted != 0)
		budget->usage += USAGE_WEIGHT *
		    ((double)MIN(used, granted) / granted - budget->usage);
	/* Releasing the newest grants first lets those with a lost report expire. */
	for (size_t i = 0; i < RETRY_BUDGET_WINDOW_S; i++) {
		uint64_t n = MIN(left, budget->slots[i].pending);

		budget->slots[i].pending -= n;
		left -= n;
	}
}
