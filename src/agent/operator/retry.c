/* Exponential backoff of the operator's commands and writes. */
#include "agent/operator/retry.h"

#include "base/backoff.h"

enum { BACKOFF_MAX_S = 128 };

void
retry_schedule(struct retry *retry, bool failed)
{
	retry->failures = failed ? retry->failures + 1 : 0;
	retry->due_ns = clock_mono_ns() +
	    (int64_t)backoff_delay(1, BACKOFF_MAX_S, retry->failures) * NS_PER_S;
}

bool
retry_is_due(const struct retry *retry)
{
	return clock_mono_ns() >= retry->due_ns;
}
