/* Gives the policy a surge of CPU, and the guards its end.
 *
 * The actuator reports that the replicas are out of CPU, and that their traffic explains it
 * (metrics/replica/cpu_meter.h). The policy gets that as input.cpu_surge, between ticks only. A
 * tick keeps the platform's late average: with a fresher one, a cold deployment cost 2.4 times as
 * many replica-hours. */
#include <math.h>

#include "decision/ablation.h"
#include "decision/need/need.h"

/* Nodes repeat a calm replica every third second, and the relay takes another two. */
enum { LOAD_AGE_MAX_S = 6 };
#define LASTING_SHARE 0.9 /* Of the CPU in use. The traffic need not explain more. */

/* Returns the CPU of all ready replicas in thousandths of a core, if each has the `usage`. */
static double
total_millicores(const struct wire_cpu_load *load, uint64_t usage)
{
	return 1000 * (double)load->ready * (double)usage / CPU_LOAD_PER_CORE;
}

void
target_read_cpu_load(struct target_ctx *d, const struct wire_cpu_load *load, int64_t at_ns)
{
	bool is_valid = load->ready != 0 && load->ready <= SCALE_REPLICAS_MAX &&
	    load->full <= load->ready;

	d->in.cpu.recent = -1;
	if (!is_valid || d->object.tick->tick_ns - at_ns > LOAD_AGE_MAX_S * NS_PER_S)
		return;
	d->cpu_load = *load;
	/* Full replicas cannot show how high the load is. */
	d->in.cpu.recent = load->full != 0 ? INFINITY : total_millicores(load, load->recent_usage);
}

bool
target_cpu_surge_has_lasted(const struct target_ctx *d)
{
	return (double)d->cpu_load.recent_usage >= LASTING_SHARE * (double)d->cpu_load.usage;
}

void
target_apply_cpu_surge(struct target_ctx *d)
{
	const struct wire_cpu_load *load = &d->cpu_load;

	if (!rule_acts(CONTROL_RULE_CPU_SURGE, load->is_surge && load->request != 0))
		return;
	d->in.cpu.surge = total_millicores(load, load->usage);
	d->in.cpu.usual = total_millicores(load, load->usual_usage);
}

struct value
target_with_cpu_surge(const struct target_ctx *d, struct value input,
    const struct wire_cpu_load *load)
{
	struct arena *arena = d->object.arena;
	double usage = (double)load->usage;

	return value_object_with(arena, input, value_string_c("cpu_surge"),
	    OBJECT(arena,
		{ "cpu_avg", metric_round(arena, usage / fmax((double)load->request, 1)) },
		{ "cpu_usage", metric_round(arena, usage / CPU_LOAD_PER_CORE) },
		{ "full_replicas", wire_u64(arena, load->full) },
		{ "ready_replicas", wire_u64(arena, load->ready) },
		{ "traffic_factor", metric_round(arena, (double)load->traffic_percent / 100) }));
}
