/* What applications post: no bytes may do harm, and what is taken makes buckets
 * that the controller's reader accepts. */
#include <stdlib.h>

#include "agent/ingest/push_api.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const char rows[] = "["
    "{\"kind\":\"circuit\",\"key\":\"eu/shop/circuit/payments\",\"value\":"
    "{\"state\":\"half_open\",\"mode\":\"auto\",\"generation\":3,"
    "\"permits\":{\"agents\":{\"a1\":5}}}},"
    "{\"kind\":\"target\",\"key\":\"eu/shop/deployment/web\",\"value\":"
    "{\"desired\":3,\"revision\":2,\"spec\":{\"service\":\"shop\"}}}]";

static void
must(bool holds)
{
	if (!holds)
		abort();
}

/* The reader of the other side must take what was counted. */
static void
check_buckets(struct agent *agent, struct arena *arena)
{
	struct signal_report report;
	struct diag diag = { 0 };
	struct value fields = wire_object(arena, (struct wire_field[]){
	    { "agent", value_string_c("a1") }, { "epoch", value_int(1) },
	    { "seq", value_int(1) },
	    { "buckets", outcomes_close(agent->outcomes, arena, 11) },
	    { NULL, VALUE_UNDEF } });

	must(signal_report_parse(arena, fields, &report, &diag) == OK);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static const struct agent_config config = { .id = "a1",
		.region = "eu", .directory = "", .on_loss = "hold" };
	struct agent agent = { .config = &config, .synced = true };
	struct str body = str_from((const char *)data, size);
	struct arena *arena = arena_new();
	struct value v;
	struct diag diag = { 0 };

	agent.outcomes = outcomes_new();
	agent.metrics = metrics_new();
	must(copy_open("", "eu", &agent.copy, &diag) == OK);
	must(value_from_json(arena, str_from_c(rows), NULL, &v, &diag) == OK);
	must(copy_catch_up(agent.copy, STR("c0ffee"), 1, 2, true, v, &diag) ==
	    COPY_TAKEN);
	if (intake_outcomes(&agent, arena, body, 10 * NS_PER_S, &v, &diag) ==
	    OK)
		check_buckets(&agent, arena);
	/* Replicas are the actuator's, which is not here. */
	if (str_find(body, STR("replicas"), 0) < 0 &&
	    str_find(body, STR("\\u"), 0) < 0 &&
	    intake_signals(&agent, arena, body, 10 * NS_PER_S, &v, &diag) == OK)
		check_buckets(&agent, arena);
	gate_free(&agent);
	copy_close(agent.copy);
	outcomes_free(agent.outcomes);
	metrics_free(agent.metrics);
	arena_free(arena);
	return 0;
}
