/* Fuzzes the simulator's scenario parser. An accepted scenario must run, and a
 * rejected one must have an error message. */
#include <stdlib.h>

#include "unit/decision/sim/baselines.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { LENGTH_MAX_S = 20, LOAD_MAX = 500 }; /* limits for the simulated run */

static void
must(bool condition)
{
	if (!condition)
		abort();
}

static void
simulate(struct sim_scenario scenario)
{
	struct sim_run_options options = { .breaker = sim_breaker_find("resilience4j"),
		.scaler = sim_scaler_find("hpa"),
		.seed = 1 };
	struct sim_run_result result;
	struct diag diag = { 0 };

	scenario.length_s = MIN(scenario.length_s, LENGTH_MAX_S);
	scenario.load = MIN(scenario.load, LOAD_MAX);
	for (size_t i = 0; i < scenario.n_events; i++)
		scenario.events[i].load = MIN(scenario.events[i].load, 1);
	must(sim_run_scenario(&scenario, &options, &result, &diag) == OK);
	must(result.sent >= 0 && result.overloaded_s <= LENGTH_MAX_S);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct arena *arena = arena_new();
	struct sim_scenarios all;
	struct diag diag = { 0 };

	if (sim_scenarios_read(arena, str_from((const char *)data, size), NULL, &all, &diag) == OK)
		simulate(all.items[all.n - 1]);
	else
		must(diag.text[0] != '\0');
	arena_free(arena);
	return 0;
}
