/* Scenarios of the closed loop: whatever bytes come, what is read can be played,
 * and what is refused says why. */
#include <stdlib.h>

#include "decision/sim/sim.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { LENGTH_MAX_S = 20, LOAD_MAX = 500 }; /* of what is played */

static void
must(bool holds)
{
	if (!holds)
		abort();
}

static void
play(struct loop_scenario scenario)
{
	struct loop_options options = { .rule = loop_rule_find("resilience4j"),
		.scaler = loop_scaler_find("hpa"), .seed = 1 };
	struct loop_result result;
	struct diag diag = { 0 };

	scenario.length_s = MIN(scenario.length_s, LENGTH_MAX_S);
	scenario.load = MIN(scenario.load, LOAD_MAX);
	for (size_t i = 0; i < scenario.n_events; i++)
		scenario.events[i].load = MIN(scenario.events[i].load, 1);
	must(loop_run(&scenario, &options, &result, &diag) == OK);
	must(result.sent >= 0 && result.short_s <= LENGTH_MAX_S);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct arena *arena = arena_new();
	struct loop_scenarios all;
	struct diag diag = { 0 };

	if (loop_scenarios_read(arena, str_from((const char *)data, size),
	    NULL, &all, &diag) == OK)
		play(all.items[all.n - 1]);
	else
		must(diag.text[0] != '\0');
	arena_free(arena);
	return 0;
}
