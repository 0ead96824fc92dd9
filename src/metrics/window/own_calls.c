/* Counts a call once if both the service and the cluster's ingress report it.
 *
 * The service's own count is preferred, because it also has the calls that bypass the ingress. But
 * it may be partial, as when only a canary reports, or it may stop. Each call of the ingress is
 * therefore left out only for one that the service has reported. If the service reports 50 calls a
 * second and the ingress 20, the target has 50. If the service reports 2, the target has 20. */
#include <math.h>

#include "metrics/window/internal.h"

/* The ingress reports a call up to 10 s after the service. Older calls have bypassed it. */
enum { FADE_S = 30 };

static double
recent_at(const struct own_calls *own, int64_t at_s)
{
	return own->recent * exp(-(double)MAX(at_s - own->last_s, (int64_t)0) / FADE_S);
}

void
own_calls_add(struct own_calls *own, uint64_t n, int64_t at_s)
{
	own->recent = recent_at(own, at_s) + (double)n;
	own->unmatched += (double)n;
	own->last_s = at_s;
}

bool
own_calls_match(struct own_calls *own, uint64_t n, int64_t at_s)
{
	own->unmatched = fmin(own->unmatched, round(recent_at(own, at_s)));
	if (own->unmatched < (double)MAX(n, (uint64_t)1))
		return false;
	own->unmatched -= (double)n;
	return true;
}

bool
series_has_own_calls(const struct series *series, int64_t at_s)
{
	return series->is_scraped || recent_at(&series->own, at_s) >= 1;
}
