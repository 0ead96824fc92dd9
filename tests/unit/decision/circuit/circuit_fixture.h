/* Helpers for circuit tests: report one second of calls, then run a tick. */
#pragma once

#include "unit/decision/pipeline/fixture.h"

#include <stdio.h>

#define KEY "eu/production/circuit/payments"
#define ROW \
	"{\"key\": \"" KEY "\", \"revision\": 3, \"state\": \"closed\"," \
	" \"mode\": \"auto\", \"since\": 1600000000000000000, \"opens\": 0," \
	" \"open_until\": 0, \"generation\": 0," \
	" \"spec\": {\"service\": \"pay\", \"settings\": {\"min_volume\": 50," \
	" \"open_duration\": \"5s\", \"max_open_duration\": \"1m\"," \
	" \"ramp_step_duration\": \"5s\"}}}"
#define CIRCUIT "package circuit_breaker\n"
#define BY_ERRORS \
	CIRCUIT "strategy := \"adaptive\"\n" \
		"open if input.metrics.error_rate >= 0.1\n" \
		"else := false if input.metrics.error_rate\n"

static inline void
circuit_fixture(struct fixture *w, const char *source, const char *row)
{
	fixture_init(w, source, "{}", row);
	w->tick.period_ns = NS_PER_S;
}

static inline const char *
state_of(struct fixture *w)
{
	return fixture_text(w, w->row, "state");
}

/* Reports one second of calls from agents a0, a1, ... and runs the tick. */
static inline void
second(struct fixture *w, unsigned n_agents, uint64_t requests, uint64_t errors)
{
	char name[16];
	unsigned i;

	for (i = 0; i < n_agents; i++) {
		(void)snprintf(name, sizeof(name), "a%u", i);
		fixture_report(w, name,
		    &(struct metric_bucket){ .key = STR(KEY),
			.start_s = fixture_now(w) - 1,
			.sums = { .requests = requests, .errors = errors } });
	}
	fixture_circuit(w);
}

/* Reports a second in which all calls but the given probes are rejected. */
static inline void
probing_second(struct fixture *w, unsigned n_agents, uint64_t ok, uint64_t failed)
{
	uint64_t generation = (uint64_t)fixture_int(w->row, "generation");
	char name[16];
	unsigned i;

	for (i = 0; i < n_agents; i++) {
		(void)snprintf(name, sizeof(name), "a%u", i);
		fixture_report(w, name,
		    &(struct metric_bucket){ .key = STR(KEY),
			.start_s = fixture_now(w) - 1,
			.sums = { .requests = ok + failed, .errors = failed, .rejected = 10 },
			.probe_generation = generation,
			.probes_ok = ok,
			.probes_failed = failed });
	}
	fixture_circuit(w);
}

static inline void
open_it(struct fixture *w, unsigned n_agents)
{
	int i;

	for (i = 0; i < 60 && strcmp(state_of(w), "open") != 0; i++)
		second(w, n_agents, 10, 10);
	assert_string_equal(state_of(w), "open");
}

static inline void
half_open_it(struct fixture *w, unsigned n_agents)
{
	int i;

	open_it(w, n_agents);
	for (i = 0; i < 30 && strcmp(state_of(w), "half_open") != 0; i++)
		probing_second(w, n_agents, 0, 0);
	assert_string_equal(state_of(w), "half_open");
}

static inline int64_t
permits_of(struct fixture *w, const char *agent)
{
	struct value agents = fixture_get(fixture_get(w->row, "permits"), "agents");
	struct value n = fixture_get(agents, agent);

	return n.tag == VALUE_INT ? n.i : 0;
}
