/* What the sources say, into the buckets of the targets and circuits it is
 * about.
 *
 * Sources count calls and know nothing of circuits. So what they count is set
 * against what the gate let through and what is under way: otherwise a
 * half-open circuit would never close where only sources tell of its calls,
 * and a call that hung would count twice. */
#include "agent/ingest/internal.h"
#include "metrics/collect/collect.h"

static bool
supply_take(void *arg, const struct source_take *take)
{
	struct agent_ingest *ingest = arg;
	struct arena *arena;
	struct str key;
	const struct row_circuit *circuit = take->object != ROW_CIRCUIT ? NULL :
	    state_cache_find_circuit(ingest->cache, take->name, &key);
	const struct row_target *target = take->object == ROW_CIRCUIT ? NULL :
	    state_cache_find_target(ingest->cache, take->name, &key);
	int64_t now_ns = clock_wall_ns();
	struct signal_sums sums = take->sums;
	uint64_t generation = 0, word = 0;
	bool taken = true;

	if (take->object == ROW_CIRCUIT ? !circuit->known : !target->known)
		return false;
	arena = arena_new();
	if (take->has_replicas)
		taken = actuator_record_replicas(ingest->actuator, key,
		    take->replicas,
		    take->has_ready ? take->ready : ACTUATOR_READY_UNKNOWN);
	if (take->object == ROW_TARGET)
		key = push_api_target_key(arena, key, target);
	if (take->object == ROW_TARGET && take->endpoint.len != 0)
		key = str_from_c(arena_printf(arena, STR_FMT "\n" STR_FMT,
		    STR_ARG(key), STR_ARG(take->endpoint)));
	else if (sums.requests + sums.errors != 0)
		generation = admission_settle_counts(ingest->breakers, key,
		    sums.requests, sums.errors, now_ns);
	/* Calls that hung count once. */
	if (take->object == ROW_CIRCUIT && sums.requests != 0)
		sums.requests -= inflight_end_by_duration(ingest->breakers, key,
		    &word, (uint32_t)MIN(sums.requests, SIGNAL_COUNT_MAX),
		    false, -1, clock_mono_ns());
	if (take->object == ROW_CIRCUIT && take->neutral != 0)
		IGNORE_RESULT(admission_release(ingest->breakers, key,
		    circuit->generation,
		    (uint32_t)MIN(take->neutral, SIGNAL_COUNT_MAX), now_ns));
	taken &= buckets_add_sums(ingest->buckets, key, &sums,
	    take->latency, take->n_latency, now_ns / NS_PER_S);
	if (generation != 0)
		buckets_set_collector_generation(ingest->buckets, key, generation,
		    now_ns / NS_PER_S);
	if (take->n_gauges != 0)
		taken &= buckets_set_gauges(ingest->buckets, key, take->gauges,
		    take->n_gauges, now_ns / NS_PER_S);
	arena_free(arena);
	return taken;
}

static void
supply_count(void *arg, const char *source, enum source_fate fate, uint64_t n)
{
	struct agent_ingest *ingest = arg;

	metric_add(ingest->runtime->metrics, METRIC_SOURCE_SAMPLES, source,
	    source_fate_text(fate), (double)n);
}

static void
supply_fact(void *arg, const char *source, const char *what, double value)
{
	struct agent_ingest *ingest = arg;

	if (strcmp(what, "up") == 0)
		metric_set(ingest->runtime->metrics, METRIC_SOURCE_UP, source, NULL,
		    value);
	else
		metric_set(ingest->runtime->metrics, METRIC_SOURCE_RATIO,
		    source, what, value);
}

enum err
collectors_open(struct agent_ingest *ingest, struct diag *diag)
{
	const struct source_owner owner = { supply_take, supply_count,
		supply_fact, ingest };
	struct diag inner = { 0 };
	enum err e = sources_open(ingest->runtime->loop,
	    ingest->runtime->config->sources, ingest->runtime->config->insecure,
	    &owner, &ingest->collectors, &inner);

	return e == OK ? OK : err_set(diag, e, "sources: %.900s", inner.text);
}
