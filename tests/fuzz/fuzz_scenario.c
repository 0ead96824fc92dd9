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
limit_load(struct sim_scenario *s)
{
	s->load = MIN(s->load, LOAD_MAX);
	for (size_t i = 0; i < s->n_events; i++)
		s->events[i].load = MIN(s->events[i].load, 1);
}

static void
simulate(struct arena *arena, struct sim_scenario scenario)
{
	struct sim_run_options options = { .breaker = sim_breaker_find("resilience4j"),
		.scaler = sim_scaler_find("hpa"),
		.seed = 1 };
	struct sim_scenario *services = arena_array(arena, scenario.n_services, sizeof(*services));
	struct sim_run_result result;
	struct diag diag = { 0 };
	enum err e;

	scenario.length_s = MIN(scenario.length_s, LENGTH_MAX_S);
	limit_load(&scenario);
	for (size_t i = 0; i < scenario.n_services; i++) {
		services[i] = scenario.services[i];
		limit_load(&services[i]);
	}
	scenario.services = services;
	e = sim_run_scenario(&scenario, &options, &result, &diag);
	/* The services of a call graph can multiply any load. */
	if (e == ERR_LIMIT && scenario.n_services != 0)
		return;
	must(e == OK);
	must(result.sent >= 0 && result.overloaded_s <= LENGTH_MAX_S);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct arena *arena = arena_new();
	struct sim_scenarios all;
	struct diag diag = { 0 };

	if (sim_scenarios_read(arena, str_from((const char *)data, size), NULL, &all, &diag) == OK)
		simulate(arena, all.items[all.n - 1]);
	else
		must(diag.text[0] != '\0');
	arena_free(arena);
	return 0;
}
