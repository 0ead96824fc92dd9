/* Shadow evaluation: runs a candidate version on the same windows and input as
 * the active version, with its own settings.
 *
 * Both versions start from the target's actual size, so the candidate's earlier
 * decisions have no effect. It keeps its own history of recommendations for
 * stabilization. */
#include "decision/pipeline/internal.h"

static struct pipeline_version_result
get_result(const struct target_ctx *d, const struct scale_decision *decision)
{
	return (struct pipeline_version_result){ .failure = d->object.failure,
		.proposed = MIN(MAX(decision->raw, d->in.min), d->in.max),
		.desired = decision->desired };
}

void
target_evaluate_shadow(const struct target_ctx *first,
    const struct scale_memory *previous, const struct scale_decision *decision,
    struct pipeline_shadow *shadow)
{
	struct pipeline_tick tick = *first->object.tick;
	struct target_ctx second = *first;
	struct scale_memory memory = *previous;
	struct scale_decision decided;

	tick.active = shadow->active;
	second.object.tick = &tick;
	second.object.spec_layer = NULL;
	second.object.failure = PIPELINE_OK;
	second.object.text = "";
	object_scale_settings(&second.object, &second.settings);
	second.in.settings = &second.settings;
	second.in.activation = shadow->active.activation;
	second.in.ctx = &second;
	second.memory = &memory;
	if (shadow->memory.used)
		scale_memory_adopt(&memory, &shadow->memory);
	target_decide(&second, &decided);
	shadow->memory = memory;
	shadow->evaluated = true;
	shadow->active_result = get_result(first, decision);
	shadow->candidate_result = get_result(&second, &decided);
	setting_layer_free(second.object.spec_layer);
}
