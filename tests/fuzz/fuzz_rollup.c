/* Fuzzes the decoder of rollups, and the report that is built from two records. */
#include "decision/report/report.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct report *report = report_new(&(struct report_query){ .from_s = 20, .to_s = 1000 });
	const char *bytes = size == 0 ? "" : (const char *)data;
	struct arena *arena = arena_new();
	struct buf json = { 0 };
	struct value document = VALUE_NIL;

	report_add(report, str_from(bytes, size / 2));
	report_add(report, str_from(bytes + size / 2, size - size / 2));
	(void)report_finish(report, arena, &document, NULL);
	report_free(report);
	value_to_json(document, JSON_COMPACT, &json);
	MUST(utf8_valid(buf_str(&json)));
	buf_fini(&json);
	arena_free(arena);
	return 0;
}
