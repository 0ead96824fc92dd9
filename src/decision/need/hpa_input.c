/* Builds input.hpa_replicas: the result of the HPA's formula for each sample of Kubernetes. */
#include "decision/need/hpa_formula.h"
#include "decision/need/need.h"

#include <math.h>

/* Returns the result of the HPA's formula by metric, for `headroom` times the measured load. */
static struct value
hpa_results(const struct target_ctx *d, bool means_only, double headroom)
{
	struct value replicas = value_object_from(NULL, 0);

	if (d->in.emulate != SCALE_EMULATE_OFF)
		replicas = target_with_query_replicas(d, replicas, headroom);
	for (size_t i = 0; i < d->samples.n; i++) {
		const struct target_sample *sample = &d->samples.items[i];
		struct wire_sample pods = sample->pods;
		uint32_t n;

		if (!sample->has_pods || (means_only && !sample->is_mean))
			continue;
		pods.sum = (uint64_t)MIN(round((double)pods.sum * headroom), 1e18);
		if (hpa_replicas(&d->in, &sample->entry, &pods, &n))
			replicas = value_object_with(d->object.arena, replicas,
			    value_string(sample->name), value_int(n));
	}
	return replicas;
}

struct value
target_with_hpa_replicas(const struct target_ctx *d, struct value input, bool means_only)
{
	if (d->in.emulate == SCALE_EMULATE_OFF && d->samples.n == 0)
		return input;
	return value_object_with(d->object.arena, input, value_string_c("hpa_replicas"),
	    hpa_results(d, means_only, 1));
}

struct value
target_hpa_with_headroom(const struct target_ctx *d, struct value input, double headroom)
{
	struct value given = wire_get(input, "hpa_replicas"), all, kept;

	if (!value_defined(given))
		return input;
	all = kept = hpa_results(d, false, headroom);
	for (uint32_t i = 0; i < all.len; i++)
		if (!value_defined(value_get(given, all.pairs[i].key)))
			kept = value_object_without(d->object.arena, kept, all.pairs[i].key);
	return value_object_with(d->object.arena, input, value_string_c("hpa_replicas"), kept);
}
