/* Describes the latest surge of CPU that a target was not allowed to answer, for `regent explain`.
 *
 * Suppose that an HPA still scales the workload. At 12:00 its three replicas have a surge, and by
 * 12:05 it has nine. The explanation says that the policy would have asked for six at 12:00. */
#include "decision/need/need.h"
#include "decision/target/internal.h"

/* Returns the policy's input with `ready` replicas and without any load. The current load came
 * later than the surge, and would hide its size. */
static struct value
input_without_load(const struct target_ctx *d, uint64_t ready)
{
	static const char *const loads[] = { "arrivals", "capacity", "forecast", "hpa_replicas",
		"window" };
	struct arena *arena = d->object.arena;
	struct value input = d->input, size = wire_u64(arena, ready);

	for (size_t i = 0; i < ARRAY_LEN(loads); i++)
		input = value_object_without(arena, input, value_string_c(loads[i]));
	return ROW_REWRITE(arena, input, input, .metrics = value_object_from(NULL, 0),
	    .current_replicas = size, .requested_replicas = size, .existing_replicas = size,
	    .ready_replicas = size);
}

/* Returns the need within `max`, or 0 if there is none. */
static uint32_t
size_for(const struct target_ctx *d, struct value input)
{
	struct scale_proposal need = target_need_for(d, input);

	return need.outcome == POLICY_DEFINED ? MIN(need.replicas, d->max) : 0;
}

struct value
target_missed_surge(const struct target_ctx *d, const struct cpu_load_report *surge)
{
	const char *obstacle = target_surge_obstacle(d, false);
	struct arena *arena = d->object.arena;
	struct value calm, input;
	uint32_t size;

	/* A surge that the target could answer is among its decisions. */
	if (surge->at_ns == 0 || d->need.policy == NULL || (obstacle == NULL && !d->in.observe))
		return VALUE_UNDEF;
	calm = input_without_load(d, surge->load.ready);
	input = target_with_cpu_surge(d, calm, &surge->load);
	size = size_for(d, input);
	if (size <= surge->load.ready || size <= size_for(d, calm))
		return VALUE_UNDEF;
	return value_merge(arena, wire_get(input, "cpu_surge"),
	    OBJECT(arena, { "time", value_int(surge->at_ns) }, { "proposed", value_int(size) },
		{ "advice", wire_text_c(obstacle) }));
}
