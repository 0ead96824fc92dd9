/* When failed answers, such as status 500 or 429, show that a service is down.
 *
 * Their ratio does not: one caller that repeats a bad request can outnumber all others by any
 * factor. The adaptive strategy therefore opens for them only after a period without any success.
 * The controllers and an agent that decides alone share this rule. */
#pragma once

#include "metrics/window/window.h"

/* That period. It is twice the time for which a process counts as succeeding after its last
 * call, and still fits into the default window. */
enum { ANSWERS_ONLY_S = 2 * WINDOW_ACTIVE_S };

/* Returns true if the failed answers since the last success span at least ANSWERS_ONLY_S.
 * `seconds` has the calls of `n` consecutive seconds, oldest first. */
bool answers_only_fail(const struct metric_flow *seconds, size_t n);

/* Returns the number of calls that have ended without an answer. */
uint64_t answers_missing(struct metric_flow calls);
