/* Reads bucket boundaries with PromQL, which has no function that turns a label into a number.
 * Each bucket becomes a histogram of its own, whose highest quantile is the boundary. */
#include "cli/setup/slo_buckets.h"

const char *
slo_buckets_query(struct arena *arena, const struct request_histogram *h)
{
	/* The query for the p99 ends with the conversion of the unit, such as " * 1000". */
	const char *to_milliseconds = strrchr(request_histogram_p99(arena, h), ')') + 1;
	const char *buckets = arena_printf(arena,
	    "label_replace(count by (le) (" STR_FMT "_bucket{le!='+Inf'," STR_FMT
	    "}), 'boundary', '$1', 'le', '(.*)')",
	    STR_ARG(h->name), STR_ARG(h->matchers));

	/* The addend makes up for binary fractions. */
	return arena_printf(arena,
	    "floor(histogram_quantile(1, %s or label_replace(%s, 'le', '+Inf', 'le', '.*'))"
	    "%s + 1e-6)",
	    buckets, buckets, to_milliseconds);
}
