/* Decisions of a history, as another program says it: whatever a row has, making the
 * decision again ends, and comes to the same each time. */
#include <stdlib.h>

#include "decision/pipeline/pipeline.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

#define POLICY \
	"package scaling\n" \
	"proposals.load := input.metrics.request_rate / 10\n" \
	"ratio := input.metrics.cpu_avg / 0.5\n" \
	"reasons contains \"it is slow\" if input.metrics.p99_latency_ms > 100\n"
#define BREAKER \
	"package circuit_breaker\n" \
	"open if input.metrics.error_rate >= 0.1\n" \
	"else := false if input.metrics.error_rate\n" \
	"settings.timeout_ms := input.metrics.p99_latency_ms\n"

static void
must(bool holds)
{
	if (!holds)
		abort();
}

static struct pipeline_policy *
policy_new(void)
{
	struct arena *arena = arena_new();
	struct rego_source sources[] = {
		{ .file = "s.rego", .text = STR(POLICY), .version = REGO_V1 },
		{ .file = "c.rego", .text = STR(BREAKER), .version = REGO_V1 } };
	struct bundle bundle = { .sources = sources, .n_sources = 2,
		.n_policies = 2, .data = value_object_from(NULL, 0),
		.scaling = "data.scaling", .circuit = "data.circuit_breaker" };
	struct rego_errors errors = { .arena = arena };
	struct pipeline_policy *policy;
	struct diag diag = { 0 };

	must(pipeline_policy_new(&bundle, &policy, &errors, &diag) == OK);
	arena_free(arena);
	return policy;
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static struct pipeline_policy *policy;
	struct arena *arena = arena_new();
	struct pipeline_again once, again;
	struct diag diag = { 0 };
	struct value past;

	if (policy == NULL)
		policy = policy_new();
	if (value_from_msgpack(arena, str_from((const char *)data, size),
	    &msgpack_limits_default, &past, &diag) == OK) {
		IGNORE_RESULT(pipeline_again(NULL, past, arena, &once, &diag));
		if (pipeline_again(policy, past, arena, &once, &diag) == OK) {
			must(pipeline_again(policy, past, arena, &again, &diag) ==
			    OK);
			must((once.differs == NULL) == (again.differs == NULL));
			must(once.differs == NULL ||
			    strcmp(once.differs, again.differs) == 0);
		}
	}
	arena_free(arena);
	return 0;
}
