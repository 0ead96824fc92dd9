/* Fuzzes the Prometheus remote write receiver. The input is sent raw, and then
 * twice with Snappy compression. The emitted samples must be in range. */
#include <snappy-c.h>

#include "collector_checks.h"
#include "rego/tool.h"
#include "metrics/collect/remote_write.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const char yaml[] = "rules:\n"
			   "- {match: '*_total', target: '${job}', signal: requests}\n"
			   "- {match: '*', tags: {code: '5*'}, target: t, signal: errors}\n"
			   "- {match: '*', target: t, signal: calls, slow_call_duration: 10ms}\n"
			   "- {match: '*', circuit: '$1${job}', signal: latency, unit: us}\n"
			   "- {match: d, circuit: c, signal: calls, dialect: {counter: r}}\n"
			   "- {match: '*', target: t, signal: cpu}\n"
			   "- {match: g, target: t, signal: memory, counter: true}\n"
			   "- {match: '*', target: t, signal: gauge, name: g}\n";

static void
post(struct remote *remote, struct str body, int64_t now_ms)
{
	struct diag diag = { 0 };

	if (remote_write_ingest(remote, body, STR(""), now_ms, &diag) != OK)
		must(diag.text[0] != '\0');
	remote_write_poll(remote, now_ms + 1000);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	const struct collector_sink owner = { check_sample, check_count, NULL, NULL };
	size_t len = snappy_max_compressed_length(size);
	char *body = mem_alloc(len);
	struct arena *arena = arena_new();
	struct remote *remote;
	struct value v;
	struct diag diag = { 0 };

	must(yaml_to_value(arena, str_from_c(yaml), NULL, &v, &diag) == OK);
	must(remote_write_open(arena, v, &owner, &remote, &diag) == OK);
	post(remote, str_from((const char *)data, size), 1);
	must(snappy_compress((const char *)data, size, body, &len) == SNAPPY_OK);
	post(remote, str_from(body, len), 1000);
	post(remote, str_from(body, len), 2000);
	remote_write_close(remote);
	arena_free(arena);
	mem_free(body);
	return 0;
}
