/* Fuzzes the OTLP metrics receiver. The input is sent as protobuf (twice), as
 * JSON and as gzip. The emitted samples must be in range. */
#include "collector_checks.h"
#include "rego/tool.h"
#include "metrics/collect/otlp.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const char yaml[] = "rules:\n"
			   "- {match: '*_total', target: '${job}', signal: requests}\n"
			   "- {match: '*', tags: {code: '5*'}, target: t, signal: errors}\n"
			   "- {match: '*', target: t, signal: calls, slow_call_duration: 10ms}\n"
			   "- {match: '*', circuit: '$1${job}', signal: latency, unit: us}\n"
			   "- {match: d, circuit: c, signal: calls, dialect: {counter: r}}\n"
			   "- {match: '*', target: t, signal: cpu}\n"
			   "- {match: '*', target: t, signal: gauge, name: g}\n";

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static const struct push_body kinds[] = { { .encoding = "" }, { .encoding = "" },
		{ .encoding = "", .is_json = true }, { .encoding = "gzip" } };
	const struct collector_sink owner = { check_sample, check_count, NULL, NULL };
	struct arena *arena = arena_new();
	struct otlp *otlp;
	struct value v;
	struct diag diag = { 0 };
	size_t i;

	must(yaml_to_value(arena, str_from_c(yaml), NULL, &v, &diag) == OK);
	must(otlp_open(arena, v, &owner, &otlp, &diag) == OK);
	for (i = 0; i < ARRAY_LEN(kinds); i++) {
		struct push_body body = kinds[i];
		int64_t now_ms = 500 + (int64_t)i * 1000;

		body.bytes = str_from((const char *)data, size);
		diag.text[0] = '\0';
		if (otlp_ingest(otlp, &body, now_ms, &diag) != OK)
			must(diag.text[0] != '\0');
		otlp_poll(otlp, now_ms + 500);
	}
	otlp_close(otlp);
	arena_free(arena);
	return 0;
}
