/* Retry budget over a sliding window, for a proxy that is granted its retries before the
 * first attempt and reports their use afterward.
 *
 * An unreported grant is charged at the rate at which recent grants were used. Requests
 * to a healthy service therefore all get their retries, while during an outage a grant
 * counts in full. `now_s` is monotonic. Not thread-safe. */
#pragma once

#include "api/row/call_settings.h"

enum { RETRY_BUDGET_WINDOW_S = 10 };

struct retry_budget { /* A zeroed struct is empty. */
	struct retry_budget_slot {
		uint64_t requests, retries;
		uint64_t pending; /* Retries that were granted and not yet reported. */
	} slots[RETRY_BUDGET_WINDOW_S]; /* One per second, newest first. */
	int64_t now_s;
	double usage; /* Moving average of the used fraction of a grant. */
};

/* Returns the number of retries that the whole window allows. */
uint32_t retry_budget_limit(struct retry_budget *budget, const struct call_settings *settings,
    int64_t now_s);

/* Counts one request, and returns how many of the `wanted` retries it may make. */
uint32_t retry_budget_grant(struct retry_budget *budget, const struct call_settings *settings,
    uint32_t wanted, int64_t now_s);

/* Records that a request has ended after `used` of its `granted` retries. */
void retry_budget_settle(struct retry_budget *budget, uint32_t granted, uint32_t used,
    int64_t now_s);
