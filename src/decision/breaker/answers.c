/* Tells a service that answers only with failures from one that fails some requests (answers.h). */
#include "decision/breaker/answers.h"

bool
answers_only_fail(const struct metric_flow *seconds, size_t n)
{
	size_t newest = 0;

	for (size_t i = n; i > 0 && seconds[i - 1].succeeded == 0; i--) {
		if (seconds[i - 1].answered == 0)
			continue;
		newest = MAX(newest, i);
		if (newest - i >= ANSWERS_ONLY_S)
			return true;
	}
	return false;
}

uint64_t
answers_missing(struct metric_flow calls)
{
	return calls.ended - MIN(calls.succeeded + calls.answered, calls.ended);
}
