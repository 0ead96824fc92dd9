/* Fuzzes the responses of plugins. A line is either rejected with a message, or yields results
 * whose texts are bounded and valid, and whose counts are plausible. */
#include <math.h>
#include <stdlib.h>

#include "agent/actuator/actuator.h"
#include "agent/actuator/exec_hook.h"
#include "api/wire/plugin_protocol.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void
check_text(const char *text, bool may_be_empty)
{
	if (strlen(text) > PLUGIN_TEXT_MAX || !utf8_valid(str_from_c(text)) ||
	    (!may_be_empty && text[0] == '\0'))
		abort();
}

static void
check_cpu_counters(struct arena *arena, struct value body)
{
	struct plugin_cpu_counters counters;

	if (plugin_parse_cpu_counters(arena, body, &counters, NULL) != OK)
		return;
	if (counters.n > counters.ready || counters.n > PLUGIN_REPLICAS_MAX)
		abort();
	for (size_t i = 0; i < counters.n; i++) {
		const struct plugin_reading *r = &counters.readings[i];

		if (!isfinite(r->time_s + r->used_s + r->received_bytes + r->limit) ||
		    r->limit <= 0 || (i != 0 && str_eq(r->id, counters.readings[0].id)))
			abort();
	}
}

static void
check_result(struct arena *arena, struct plugin_response result)
{
	struct wire_counted counts;

	check_text(result.text, result.e == OK);
	if (result.e != OK)
		return;
	check_text(plugin_text(arena, result.body, "problem"), true);
	check_cpu_counters(arena, result.body);
	if (hook_read_counts(result.body, &counts, NULL) == OK &&
	    counts.replicas > SCALE_REPLICAS_MAX)
		abort();
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	enum { BATCH_MAX = 3 };
	struct arena *arena = arena_new();
	struct plugin_message message;
	struct plugin_hello hello;
	struct diag diag = { 0 };

	if (plugin_parse_message(arena, str_from((const char *)data, size), &message, &diag) !=
	    OK) {
		check_text(diag.text, false);
	} else if (message.is_response) {
		const struct plugin_response response = message.response;

		if (response.e == OK && plugin_parse_hello(response.body, &hello, NULL) == OK &&
		    hello.interval_ms > PLUGIN_INTERVAL_MAX_S * 1000)
			abort();
		for (size_t n = 1; n <= BATCH_MAX; n++)
			for (size_t i = 0; i < n; i++)
				check_result(arena, plugin_result(arena, &response, i, n));
	}
	arena_free(arena);
	return 0;
}
