/* Shadow evaluation: runs a candidate version on the same windows and input as
 * the active version, with its own settings.
 *
 * Both versions start from the target's actual size, so the candidate's earlier
 * decisions have no effect. It keeps its own history of recommendations for
 * stabilization. */
#include "decision/pipeline/internal.h"

static struct pipeline_said
get_result(const struct targeting *d, const struct scale_decision *decision)
{
	return (struct pipeline_said){ .failure = d->object.failure,
		.wants = MIN(MAX(decision->raw, d->in.min), d->in.max),
		.desired = decision->desired };
}

void
target_beside(const struct targeting *first, const struct scale_memory *previous,
    const struct scale_decision *decision, struct pipeline_beside *shadow)
{
	struct pipeline_tick tick = *first->object.tick;
	struct targeting second = *first;
	struct scale_memory memory = *previous;
	struct scale_decision decided;

	tick.active = shadow->active;
	second.object.tick = &tick;
	second.object.own = NULL;
	second.object.failure = PIPELINE_GOOD;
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
	shadow->asked = true;
	shadow->acts = get_result(first, decision);
	shadow->aside = get_result(&second, &decided);
	setting_layer_free(second.object.own);
}
