/* Helpers for simulator tests: parse a scenario and run it. */
#pragma once

#include <stdio.h>
#include <stdlib.h>

#include "unit/decision/sim/baselines.h"
#include "decision/sim/internal.h"
#include "unit/harness.h"

/* Parses one scenario, which may be abbreviated as "load: 10". */
static inline struct sim_scenario
scenario_of(struct arena *arena, const char *text)
{
	struct sim_scenarios all;
	struct diag diag = { 0 };

	if (sim_scenarios_read(arena,
		str_from_c(arena_printf(arena, "scenarios: {one: {%s}}", text)), "test.yaml", &all,
		&diag) != OK)
		fail_msg("%s", diag.text);
	assert_int_equal(all.n, 1);
	return all.items[0];
}

static inline struct sim_run_result
run_of(const struct sim_scenario *scenario, struct sim_run_options options)
{
	struct sim_run_result result;
	struct diag diag = { 0 };

	options.circuit = options.target = VALUE_UNDEF;
	options.seed = MAX(options.seed, 1);
	if (sim_run_scenario(scenario, &options, &result, &diag) != OK)
		fail_msg("%s", diag.text);
	return result;
}
