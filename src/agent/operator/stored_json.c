/* Stores values as JSON text, which needs no arena. */
#include "agent/operator/stored_json.h"

void
stored_json_set(char **json, struct value v, size_t max)
{
	struct buf text = { 0 };

	if (value_defined(v))
		value_to_json(v, JSON_COMPACT, &text);
	mem_free(*json);
	*json = text.len == 0 || text.len > max ? NULL : mem_memdup0(text.data, text.len);
	buf_fini(&text);
}

struct value
stored_json_get(struct arena *arena, const char *json)
{
	struct value v;

	return json != NULL &&
		value_from_json(arena, str_from_c(arena_strdup(arena, json)), NULL, &v, NULL) ==
		    OK ?
	    v :
	    VALUE_UNDEF;
}
