/* Fuzzes the readers for target keys, workloads, Scale objects and autoscalers. */
#include <stdlib.h>

#include "agent/kubernetes/objects.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct str text = str_from((const char *)data, size);
	struct arena *arena = arena_new();
	struct workload_object object = { 0 };
	struct workload_key key;
	struct value v;

	if (workload_key_parse(text, &key, NULL) == OK && str_find(key.name, STR("/"), 0) >= 0)
		abort();
	if (value_from_json(arena, text, NULL, &v, NULL) == OK) {
		workload_object_read(&object, v);
		IGNORE_RESULT(workload_object_read_scale(&object, v));
		if (object.uid == NULL || object.selector == NULL)
			abort();
		workload_object_fini(&object);
		mem_free(autoscaler_object_read(v).reference);
	}
	arena_free(arena);
	return 0;
}
