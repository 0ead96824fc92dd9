/* Fuzzes the JSON parser. An accepted value must round-trip, and its
 * serialization must be a fixed point. The result must not depend on the
 * parser's cache of object shapes. */
#include <assert.h>

#include "api/row/call_settings.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void
check_reparse(struct arena *arena, struct str text, struct value v, const struct diag *diag)
{
	struct value w = VALUE_UNDEF;
	struct diag again = { 0 };

	MUST(value_from_json(arena, text, NULL, &w, &again) == diag->code);
	assert(value_eq(v, w));
	assert(value_total_size(v) == value_total_size(w));
	assert(again.row == diag->row && again.col == diag->col);
	assert(strcmp(again.text, diag->text) == 0);
}

/* Whatever was written, normalized call settings are valid and survive both forms. */
static void
check_call_settings(struct arena *arena, struct value v)
{
	struct diag diag = { 0 };
	struct value normalized = call_settings_merge(arena, v, v, &diag);
	struct call_settings settings = { 0 };

	call_settings_read(normalized, &settings);
	MUST(call_settings_parse(call_settings_value(arena, &settings, CALL_WRITTEN), &settings,
		 NULL) == OK);
	assert(value_eq(normalized, call_settings_value(arena, &settings, CALL_NORMALIZED)));
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct str text = str_from((const char *)data, size);
	struct arena *arena = arena_new();
	struct buf first = { 0 }, second = { 0 };
	struct value v = VALUE_UNDEF, w;
	struct diag diag = { 0 };
	enum err e;

	e = value_from_json(arena, text, NULL, &v, &diag);
	check_reparse(arena, text, v, &diag);
	check_reparse(arena, text, v, &diag);
	if (e == OK) {
		check_call_settings(arena, v);
		value_to_json(v, JSON_COMPACT, &first);
		e = value_from_json(arena, buf_str(&first), NULL, &w, &diag);
		assert(e == OK);
		assert(value_eq(v, w));
		assert(value_hash(v) == value_hash(w));
		value_to_json(w, JSON_COMPACT, &second);
		assert(str_eq(buf_str(&first), buf_str(&second)));
	}
	buf_fini(&first);
	buf_fini(&second);
	arena_free(arena);
	return 0;
}
