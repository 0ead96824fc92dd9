/* A second version, asked of what the first was asked of: the same windows and the same
 * input, with the settings that it has itself. Both are asked what is to be done with the
 * target as it stands, so what the second would have done at earlier ticks does not
 * matter; what it asked for then does, and that is its own. */
#include "decision/pipeline/internal.h"

static struct pipeline_said
said_of(const struct targeting *d, const struct scale_decision *decision)
{
	return (struct pipeline_said){ .failure = d->object.failure,
		.wants = MIN(MAX(decision->raw, d->in.min), d->in.max),
		.desired = decision->desired };
}

void
target_beside(const struct targeting *first, const struct scale_memory *was,
    const struct scale_decision *decision, struct pipeline_beside *beside)
{
	struct pipeline_tick tick = *first->object.tick;
	struct targeting second = *first;
	struct scale_memory memory = *was;
	struct scale_decision decided;

	tick.active = beside->active;
	second.object.tick = &tick;
	second.object.own = NULL;
	second.object.failure = PIPELINE_GOOD;
	second.object.text = "";
	object_scale_settings(&second.object, &second.settings);
	second.in.settings = &second.settings;
	second.in.activation = beside->active.activation;
	second.in.ctx = &second;
	second.memory = &memory;
	if (beside->memory.used)
		scale_memory_adopt(&memory, &beside->memory);
	target_decide(&second, &decided);
	beside->memory = memory;
	beside->asked = true;
	beside->acts = said_of(first, decision);
	beside->aside = said_of(&second, &decided);
	setting_layer_free(second.object.own);
}
