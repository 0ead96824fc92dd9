/* Fuzzes the exact replay of recorded decisions. Replaying an untrusted history
 * entry must terminate and be deterministic. */
#include <stdlib.h>

#include "decision/pipeline/pipeline.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

#define POLICY \
	"package scaling\n" \
	"desired_replicas := ceil(input.metrics.request_rate / 10) if input.metrics.request_rate\n" \
	"else := ceil(input.current_replicas * input.metrics.cpu_avg / 0.5)\n" \
	"reasons contains \"it is slow\" if input.metrics.p99_latency_ms > 100\n"
#define BREAKER \
	"package circuit_breaker\n" \
	"open if input.metrics.error_rate >= 0.1\n" \
	"else := false if input.metrics.error_rate\n" \
	"settings.timeout := sprintf(\"%vms\", [input.metrics.p99_latency_ms])\n"

static void
must(bool condition)
{
	if (!condition)
		abort();
}

static struct policy *
compile_policy(void)
{
	struct arena *arena = arena_new();
	struct rego_source sources[] = {
		{ .file = "s.rego", .text = STR(POLICY), .version = REGO_V1 },
		{ .file = "c.rego", .text = STR(BREAKER), .version = REGO_V1 }
	};
	struct bundle bundle = { .sources = sources,
		.n_sources = 2,
		.n_policies = 2,
		.data = value_object_from(NULL, 0),
		.scaling = "data.scaling",
		.circuit = "data.circuit_breaker" };
	struct rego_errors errors = { .arena = arena };
	struct policy *policy;
	struct diag diag = { 0 };

	must(policy_new(&bundle, &policy, &errors, &diag) == OK);
	arena_free(arena);
	return policy;
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static struct policy *policy;
	struct arena *arena = arena_new();
	struct pipeline_replay_result first, second;
	struct diag diag = { 0 };
	struct value entry;

	if (policy == NULL)
		policy = compile_policy();
	if (value_from_msgpack(arena, str_from((const char *)data, size), &msgpack_limits_default,
		&entry, &diag) == OK) {
		(void)pipeline_replay(NULL, entry, arena, &first, &diag);
		if (pipeline_replay(policy, entry, arena, &first, &diag) == OK) {
			must(pipeline_replay(policy, entry, arena, &second, &diag) == OK);
			must((first.difference == NULL) == (second.difference == NULL));
			must(first.difference == NULL ||
			    strcmp(first.difference, second.difference) == 0);
		}
	}
	arena_free(arena);
	return 0;
}
