/* Fuzzes the YAML parser. An accepted value must round-trip through JSON. */
#include <assert.h>

#include "rego/tool.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct arena *arena = arena_new();
	struct buf json = { 0 };
	struct value v, w;
	struct diag diag;
	enum err e;

	if (yaml_to_value(arena, str_from((const char *)data, size), "fuzz", &v, &diag) == OK) {
		value_to_json(v, JSON_COMPACT, &json);
		e = value_from_json(arena, buf_str(&json), NULL, &w, &diag);
		assert(e == OK);
		assert(value_eq(v, w));
	}
	/* Aliases can expand a small input to a very large document. */
	(void)yaml_to_data(arena, str_from((const char *)data, size), &v, &diag);
	buf_fini(&json);
	arena_free(arena);
	return 0;
}
