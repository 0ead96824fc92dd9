/* Health checks of the agents. */
#include "controller/health/internal.h"

#define CONFLICT(FIELD) \
	FIELD(region, STR, REQUIRED, "the agent's region") \
	FIELD(agent, STR, REQUIRED, "agent ID") \
	FIELD(text, STR, REQUIRED, "reason")
WIRE_STRUCT(conflict, CONFLICT)

static void
check_conflicts(struct health_scan *scan)
{
	struct arena *arena = scan->arena;
	struct value rows = agent_conflicts_list(scan->sources->registry, arena);

	for (uint32_t i = 0; i < rows.len; i++) {
		struct conflict row;

		conflict_read(rows.items[i], &row);
		problem_add(scan, &(struct problem){ .type = PROBLEM_AGENT_CONFLICT,
		    .region = row.region, .agent = row.agent,
		    .summary = arena_printf(arena, "Agent %s" STR_FMT
			" refuses a controller or follows another one",
			str_eq_c(row.region, "*") ? "at " :
			    arena_printf(arena, STR_FMT "/", STR_ARG(row.region)),
			STR_ARG(row.agent)),
		    .cause = arena_strndup(arena, row.text.p, row.text.len),
		    .remedy = "Check the agent's controller addresses and certificates.",
		    .command = "regent agent list" });
	}
}

void
health_check_agents(struct health_scan *scan)
{
	int64_t recent_ns = clock_mono_ns() - HEALTH_AGENT_TIMEOUT_MS * NS_PER_MS;
	struct map_entry *entry;

	check_conflicts(scan);
	for (size_t i = 0; (entry = map_next(&scan->sources->registry->liveness, &i)) != NULL;) {
		const struct agent_liveness *liveness = entry->data;

		if (liveness->left || liveness->last_ns > recent_ns)
			continue;
		problem_add(scan, &(struct problem){ .type = PROBLEM_AGENT_DOWN,
		    .region = region_key_region(entry->key), .agent = region_key_name(entry->key),
		    .summary = arena_printf(scan->arena, "Agent %s is not reporting",
			liveness->agent),
		    .cause = "It stopped without shutting down, or cannot reach the controller.",
		    .remedy = "Start the agent, or check its network.",
		    .command = "regent agent list" });
	}
}
