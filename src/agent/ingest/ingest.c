/* Construction and shutdown of the agent's metric ingestion component. */
#include "agent/ingest/internal.h"

enum err
agent_ingest_open(const struct agent_runtime *runtime, const struct agent_state *state,
    struct breakers *breakers, struct actuator *actuator, struct agent_ingest **ret,
    struct diag *diag)
{
	struct agent_ingest *ingest = mem_zalloc(sizeof(*ingest));
	enum err e;

	ingest->runtime = runtime;
	ingest->cache = agent_state_cache(state);
	ingest->buckets = agent_state_buckets(state);
	ingest->inputs = agent_state_inputs(state);
	ingest->breakers = breakers;
	ingest->actuator = actuator;
	ingest->field_warning.log = daemon_log_warning;
	ingest->limiter.items = (struct namespace_share){ "outcomes and signals per second",
		PUSH_API_PER_S_MAX, input_status_share_observer(ingest->inputs) };
	source_sums_init(&ingest->in_flight, input_status_share_observer(ingest->inputs));
	e = collectors_open(ingest, diag);
	if (e == OK)
		*ret = ingest;
	else
		agent_ingest_close(ingest);
	return e;
}

void
agent_ingest_stop(struct agent_ingest *ingest)
{
	collector_set_close(ingest->collectors);
	ingest->collectors = NULL;
}

void
agent_ingest_close(struct agent_ingest *ingest)
{
	if (ingest == NULL)
		return;
	agent_ingest_stop(ingest);
	source_sums_fini(&ingest->in_flight);
	namespace_share_clear(&ingest->limiter.items);
	mem_free(ingest);
}

struct collector_set *
agent_ingest_collectors(const struct agent_ingest *ingest)
{
	return ingest->collectors;
}
