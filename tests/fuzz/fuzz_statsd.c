/* Fuzzes the statsd packet parser. The emitted samples must be in range. */
#include <stdlib.h>

#include "rego/tool.h"
#include "metrics/collect/statsd.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const char yaml[] = "- {match: '*.ok', target: '$1', signal: requests}\n"
			   "- {match: '*.*.x*', target: '$1$2', signal: failures}\n"
			   "- {match: '*', tags: {a: '*b*', c: '*'}, circuit: '${c}',"
			   "   signal: errors}\n"
			   "- {match: '*', target: t, signal: calls, slow_call_duration: 10ms}\n"
			   "- {match: '*', target: t, signal: cpu}\n"
			   "- {match: 'n', target: '${c}', signal: replicas}\n";

static void
must(bool condition)
{
	if (!condition)
		abort();
}

static bool
check_sample(void *arg, const struct metric_update *t)
{
	size_t i;

	UNUSED(arg);
	must(t->name.len >= 1 && t->name.len <= COLLECTOR_NAME_MAX);
	must(t->sums.requests <= METRIC_COUNT_MAX + 1 && t->sums.slow <= t->sums.requests);
	must(t->sums.cpu_sum >= 0 && t->sums.cpu_sum <= METRIC_GAUGE_MAX);
	for (i = 0; i < t->n_latency; i++) {
		must(t->latency[i].index < HIST_BUCKETS);
		must(t->latency[i].count >= 1);
		must(i == 0 || t->latency[i - 1].index < t->latency[i].index);
	}
	return true;
}

static void
check_count(void *arg, const char *source, enum sample_outcome result, uint64_t n)
{
	UNUSED(arg);
	UNUSED(source);
	must(result < SAMPLE_OUTCOME__COUNT && n != 0);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	const struct collector_sink owner = { check_sample, check_count, NULL, NULL };
	struct arena *arena = arena_new();
	struct mapping_rules rules;
	struct statsd *statsd;
	struct value v;
	struct diag diag = { 0 };

	must(yaml_to_value(arena, str_from_c(yaml), NULL, &v, &diag) == OK);
	must(mapping_rules_parse(arena, v, 1e3, &rules, &diag) == OK);
	statsd = statsd_new(&rules, &owner);
	statsd_packet(statsd, str_from((const char *)data, size));
	statsd_free(statsd);
	arena_free(arena);
	return 0;
}
