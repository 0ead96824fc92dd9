/* Watchdogs for the leader's ticks, and for the commit of their decisions. */
#include "controller/health/internal.h"

enum {
	/* Of a longer gap between two scans, only this much counts. The whole process was
	 * suspended, and the other threads have had no time to run. */
	GAP_MAX_S = 5,
};

/* Returns true if `position` has not changed for `limit_ns` while work was pending. */
static bool
is_stalled(struct watchdog *dog, bool pending, uint64_t position, int64_t limit_ns)
{
	int64_t now_ns = clock_mono_ns();

	if (!pending || position != dog->position || dog->checked_ns == 0)
		dog->waited_ns = 0;
	else
		dog->waited_ns += MIN(now_ns - dog->checked_ns, GAP_MAX_S * NS_PER_S);
	dog->position = position;
	dog->checked_ns = now_ns;
	return dog->waited_ns >= limit_ns;
}

static void
add_stall(struct health_scan *scan, struct watchdogs *dogs, const char *cause, const char *remedy)
{
	uint64_t member = scan->cluster.id;

	if (dogs->own_stall == NULL)
		dogs->own_stall = cause;
	problem_add(scan,
	    &(struct problem){ .type = PROBLEM_DECISIONS_STALLED,
		.member = member,
		.summary = arena_printf(scan->arena, "Decisions have stalled on controller %llu",
		    (unsigned long long)member),
		.cause = cause,
		.remedy = remedy,
		.command = "regent cluster status" });
}

/* A tick that finishes, but whose decisions are refused, has stalled too. The problem lasts until
 * the next scaling tick has had its turn. It does not make this member unready, because the
 * operator needs it for the remedy. */
static void
check_refusal(struct health_scan *scan)
{
	const struct status_refusal *refusal = status_cache_refusal(scan->sources->status_cache);
	int64_t period_ns = (int64_t)scan->sources->rt->config->scale_ms * NS_PER_MS;
	struct problem problem = { .type = PROBLEM_DECISIONS_STALLED,
		.member = scan->cluster.id,
		.summary = "The leader cannot commit its decisions",
		.cause = "They are refused.",
		.remedy =
		    "Remove the cause. During an upgrade, transfer leadership to a controller "
		    "of the previous version.",
		.command = "regent cluster status" };

	if (!scan->is_leader || refusal->at_ns == 0 ||
	    clock_mono_ns() - refusal->at_ns > period_ns + HEALTH_STALL_S * NS_PER_S)
		return;
	problem_add_private_cause(scan, &problem, STR("*"),
	    arena_printf(scan->arena, "The error is: %s.", refusal->error));
	problem_add(scan, &problem);
}

void
health_check_stalls(struct health_scan *scan, struct watchdogs *dogs)
{
	const struct controller_config *config = scan->sources->rt->config;

	dogs->own_stall = NULL;
	/* The ticks wait for that write too, and health_check_writes() reports it. */
	if (health_writes_stop_decisions(&scan->cluster)) {
		dogs->own_stall = "The leader's writes do not finish.";
		return;
	}
	for (int kind = 0; kind < (int)ARRAY_LEN(dogs->ticks); kind++) {
		int64_t period_ms = (int64_t)(kind == ROW_TARGET ? config->scale_ms :
								   config->circuit_ms);

		if (is_stalled(&dogs->ticks[kind], scan->is_leader,
			(uint64_t)status_cache_last_tick(scan->sources->status_cache,
			    (enum row_object)kind),
			HEALTH_STALL_S * NS_PER_S + period_ms * NS_PER_MS))
			add_stall(scan, dogs,
			    kind == ROW_TARGET ? "Scaling ticks do not finish." :
						 "Circuit ticks do not finish.",
			    "Roll back a slow policy, or check the controller's CPU, disk and "
			    "clock. regent cluster transfer-leader moves the work.");
	}
	check_refusal(scan);
}
