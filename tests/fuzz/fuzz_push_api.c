/* Fuzzes the agent's push API for outcomes and signals, the names of a watch, and the records
 * of its state file. Accepted input must produce buckets that the controller can parse. */
#include <stdlib.h>

#include "agent/ingest/push_api.h"
#include "agent/server/watch.h"
#include "agent/state/state_file.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const char rows[] = "["
			   "{\"kind\":\"circuit\",\"key\":\"eu/shop/circuit/payments\",\"value\":"
			   "{\"state\":\"half_open\",\"mode\":\"auto\",\"generation\":3,"
			   "\"permits\":{\"agents\":{\"a1\":5}}}},"
			   "{\"kind\":\"target\",\"key\":\"eu/shop/deployment/web\",\"value\":"
			   "{\"desired\":3,\"revision\":2,\"spec\":{\"service\":\"shop\"}}}]";

static void
must(bool condition)
{
	if (!condition)
		abort();
}

/* Checks that the controller's report parser accepts the buckets. */
static void
check_buckets(struct buckets *buckets, struct arena *arena)
{
	struct metric_report report;
	struct diag diag = { 0 };
	struct value fields = OBJECT(arena, { "agent", value_string_c("a1") },
	    { "epoch", value_int(1) }, { "seq", value_int(1) },
	    { "buckets", buckets_flush(buckets, arena, 11) });

	must(metric_report_parse(arena, fields, &report, &diag) == OK);
}

static void
post_body(struct agent_ingest *ingest, const struct agent_state *state, struct str body)
{
	struct arena *arena = arena_new();
	struct diag diag = { 0 };
	struct str names[WATCH_NAMES_MAX];
	struct value v;
	size_t n;

	if (circuit_watch_parse(body, names, &n, NULL) == OK)
		must(n >= 1 && n <= WATCH_NAMES_MAX);
	must(value_from_json(arena, str_from_c(rows), NULL, &v, &diag) == OK);
	must(state_cache_apply_catch_up(agent_state_cache(state), STR("c0ffee"), 1, 2, true, v,
		 &diag) == STATE_CACHE_APPLIED);
	if (push_api_handle_outcomes(ingest, arena, STR(""), body, 10 * NS_PER_S, &v, &diag) == OK)
		check_buckets(agent_state_buckets(state), arena);
	if (push_api_handle_signals(ingest, arena, STR(""), body, 10 * NS_PER_S, &v, &diag) == OK)
		check_buckets(agent_state_buckets(state), arena);
	arena_free(arena);
}

/* A record has a checksum, so the input also becomes the rows of a valid one. */
static void
read_state_file(struct str input)
{
	struct arena *arena = arena_new();
	struct state_record record = { .cluster = STR("c0ffee"), .revision = 1 }, decoded;
	struct state_cache *cache = NULL;
	struct buf file = { 0 };
	struct diag diag = { 0 };
	struct str rest = input;

	while (state_file_decode(&rest, arena, &decoded))
		must(rest.len < input.len);
	if (value_from_json(arena, input, NULL, &record.rows, &diag) == OK)
		state_file_encode(&record, &file);
	rest = buf_str(&file);
	if (state_file_decode(&rest, arena, &decoded)) {
		must(rest.len == 0);
		must(state_cache_open("", "eu", &cache, &diag) == OK);
		state_cache_set_agent(cache, "a1", false);
		(void)state_cache_apply_catch_up(cache, decoded.cluster, decoded.timeline,
		    decoded.revision, true, decoded.rows, &diag);
		state_cache_close(cache);
	}
	buf_fini(&file);
	arena_free(arena);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static const struct agent_config config = { .id = "a1",
		.region = "eu",
		.data_dir = "",
		.on_disconnect = "hold",
		.controller_timeout_ms = 600000 };
	uv_loop_t loop;
	struct agent_runtime runtime = { &loop, &config, metrics_new() };
	struct agent_state *state;
	struct breakers *breakers;
	struct actuator *actuator;
	struct agent_ingest *ingest;
	struct diag diag = { 0 };

	read_state_file(str_from((const char *)data, size));
	must(uv_loop_init(&loop) == 0);
	must(agent_state_open(&runtime, &state, &diag) == OK);
	breakers = breakers_open(&runtime, state);
	actuator = actuator_open(&runtime, state, NULL, NULL);
	must(agent_ingest_open(&runtime, state, breakers, actuator, &ingest, &diag) == OK);
	agent_state_mark_synced(state);
	post_body(ingest, state, str_from((const char *)data, size));

	agent_ingest_close(ingest);
	actuator_close(actuator);
	breakers_close(breakers);
	agent_state_close(state);
	metrics_free(runtime.metrics);
	(void)uv_run(&loop, UV_RUN_DEFAULT);
	must(uv_loop_close(&loop) == 0);
	return 0;
}
