/* The public API for building, encoding and inspecting Rego values. */
#include <math.h>

#include "libregent/internal.h"

/* -- Memory -- */

struct regent_memory *
regent_memory_new(void)
{
	return memory_from_arena(arena_new());
}

void
regent_memory_free(struct regent_memory *memory)
{
	arena_free(arena_from_memory(memory));
}

void
regent_memory_reset(struct regent_memory *memory)
{
	arena_reset(arena_from_memory(memory));
}

/* -- Scalars -- */

struct regent_value
regent_value_undefined(void)
{
	return value_out(VALUE_UNDEF);
}

struct regent_value
regent_value_null(void)
{
	return value_out(VALUE_NIL);
}

struct regent_value
regent_value_bool(bool b)
{
	return value_out(value_bool(b));
}

struct regent_value
regent_value_int(int64_t i)
{
	return value_out(value_int(i));
}

enum regent_status
regent_value_double(struct regent_memory *memory, double d, struct regent_value *ret)
{
	if (!isfinite(d))
		return REGENT_INVALID;
	*ret = value_out(value_number_from_double(arena_from_memory(memory), d));
	return REGENT_OK;
}

enum regent_status
regent_value_number(struct regent_memory *memory, const char *text, size_t len,
    struct regent_value *ret)
{
	struct arena *arena = arena_from_memory(memory);
	struct value v;

	if (len > REGENT_VALUE_TEXT_MAX ||
	    value_number_parse(arena, str_from(text, len), &v, NULL) != OK)
		return REGENT_INVALID;
	*ret = value_out(value_copy(arena, v));
	return REGENT_OK;
}

enum regent_status
regent_value_string(struct regent_memory *memory, const char *text, size_t len,
    struct regent_value *ret)
{
	struct str s = str_from(text, len);

	if (len > REGENT_VALUE_TEXT_MAX || !utf8_valid(s))
		return REGENT_INVALID;
	s.p = arena_strndup(arena_from_memory(memory), text, len);
	*ret = value_out(value_string(s));
	return REGENT_OK;
}

/* -- Collections -- */

/* Returns a mutable copy of the items, or NULL if there are too many or one is
 * undefined. */
static struct value *
copy_items(struct arena *arena, const struct regent_value *items, size_t n)
{
	struct value *copy;

	if (n > REGENT_VALUE_ITEMS_MAX)
		return NULL;
	copy = arena_array(arena, n, sizeof(*copy));
	for (size_t i = 0; i < n; i++) {
		copy[i] = value_in(items[i]);
		if (!value_defined(copy[i]))
			return NULL;
	}
	return copy;
}

enum regent_status
regent_value_array(struct regent_memory *memory, const struct regent_value *items, size_t n,
    struct regent_value *ret)
{
	struct value *copy = copy_items(arena_from_memory(memory), items, n);

	if (copy == NULL)
		return REGENT_INVALID;
	*ret = value_out(value_array(copy, n));
	return REGENT_OK;
}

enum regent_status
regent_value_set(struct regent_memory *memory, const struct regent_value *items, size_t n,
    struct regent_value *ret)
{
	struct value *copy = copy_items(arena_from_memory(memory), items, n);

	if (copy == NULL)
		return REGENT_INVALID;
	*ret = value_out(value_set_from(copy, n));
	return REGENT_OK;
}

enum regent_status
regent_value_object(struct regent_memory *memory, const struct regent_value *keys,
    const struct regent_value *values, size_t n, struct regent_value *ret)
{
	struct value_pair *pairs;

	if (n > REGENT_VALUE_ITEMS_MAX)
		return REGENT_INVALID;
	pairs = arena_array(arena_from_memory(memory), n, sizeof(*pairs));
	for (size_t i = 0; i < n; i++) {
		pairs[i].key = value_in(keys[i]);
		pairs[i].val = value_in(values[i]);
		if (!value_defined(pairs[i].key) || !value_defined(pairs[i].val))
			return REGENT_INVALID;
	}
	*ret = value_out(value_object_from(pairs, n));
	return REGENT_OK;
}

struct regent_value
regent_value_copy(struct regent_memory *memory, struct regent_value value)
{
	return value_out(value_copy(arena_from_memory(memory), value_in(value)));
}

/* -- JSON and MessagePack -- */

enum regent_status
regent_value_from_json(struct regent_memory *memory, const char *text, size_t len,
    struct regent_value *ret, struct regent_errors **errors)
{
	struct diag diag = { 0 };
	struct value v;

	if (value_from_json(arena_from_memory(memory), str_from(text, len), NULL, &v, &diag) !=
	    OK) {
		errors_export_diag(&diag, NULL, errors);
		return REGENT_SYNTAX;
	}
	*ret = value_out(v);
	return REGENT_OK;
}

enum regent_status
regent_value_from_msgpack(struct regent_memory *memory, const void *bytes, size_t len,
    struct regent_value *ret, struct regent_errors **errors)
{
	struct diag diag = { 0 };
	struct value v;

	if (value_from_msgpack(arena_from_memory(memory), str_from(bytes, len), NULL, &v, &diag) !=
	    OK) {
		errors_export_diag(&diag, NULL, errors);
		return REGENT_SYNTAX;
	}
	*ret = value_out(v);
	return REGENT_OK;
}

/* Moves the buffer's contents into `memory`, with a terminating NUL. */
static const char *
move_to_memory(struct regent_memory *memory, struct buf *out, size_t *ret_len)
{
	const char *text = arena_strndup(arena_from_memory(memory), out->data, out->len);

	if (ret_len != NULL)
		*ret_len = out->len;
	buf_fini(out);
	return text;
}

const char *
regent_value_to_json(struct regent_memory *memory, struct regent_value value, size_t *ret_len)
{
	struct value v = value_in(value);
	struct buf out = { 0 };

	if (!value_defined(v))
		return NULL;
	value_to_json(v, JSON_COMPACT, &out);
	return move_to_memory(memory, &out, ret_len);
}

const void *
regent_value_to_msgpack(struct regent_memory *memory, struct regent_value value, size_t *ret_len)
{
	struct value v = value_in(value);
	struct buf out = { 0 };

	if (!value_defined(v))
		return NULL;
	value_to_msgpack(v, &out);
	return move_to_memory(memory, &out, ret_len);
}

/* -- Accessors -- */

enum regent_type
regent_value_type(struct regent_value value)
{
	switch ((enum value_tag)value_in(value).tag) {
	case VALUE_UNDEFINED:
		return REGENT_UNDEFINED;
	case VALUE_NULL:
		return REGENT_NULL;
	case VALUE_FALSE:
	case VALUE_TRUE:
		return REGENT_BOOLEAN;
	case VALUE_INT:
	case VALUE_NUM:
		return REGENT_NUMBER;
	case VALUE_STRING:
		return REGENT_STRING;
	case VALUE_ARRAY:
		return REGENT_ARRAY;
	case VALUE_OBJECT:
		return REGENT_OBJECT;
	case VALUE_SET:
		return REGENT_SET;
	}
	return REGENT_UNDEFINED;
}

bool
regent_value_is_true(struct regent_value value)
{
	return value_in(value).tag == VALUE_TRUE;
}

bool
regent_value_to_int(struct regent_value value, int64_t *ret)
{
	struct value v = value_in(value);

	return value_is_number(v) && value_to_int64(v, ret);
}

bool
regent_value_to_double(struct regent_value value, double *ret)
{
	struct value v = value_in(value);

	if (!value_is_number(v))
		return false;
	*ret = value_to_double(v);
	return true;
}

const char *
regent_value_text(struct regent_value value, size_t *ret_len)
{
	struct value v = value_in(value);

	if (v.tag != VALUE_STRING)
		return NULL;
	*ret_len = v.len;
	return v.text != NULL ? v.text : "";
}

size_t
regent_value_count(struct regent_value value)
{
	struct value v = value_in(value);

	return value_is_collection(v) ? v.len : 0;
}

struct regent_value
regent_value_item(struct regent_value value, size_t i)
{
	struct value v = value_in(value);

	if (!value_is_collection(v) || i >= v.len)
		return regent_value_undefined();
	return value_out(v.tag == VALUE_OBJECT ? v.pairs[i].val : v.items[i]);
}

struct regent_value
regent_value_key(struct regent_value value, size_t i)
{
	struct value v = value_in(value);

	if (v.tag != VALUE_OBJECT || i >= v.len)
		return regent_value_undefined();
	return value_out(v.pairs[i].key);
}

struct regent_value
regent_value_get(struct regent_value value, const char *key)
{
	struct value v = value_in(value);
	const struct value *found = v.tag == VALUE_OBJECT ? value_object_get_c(v, key) : NULL;

	return value_out(found != NULL ? *found : VALUE_UNDEF);
}

int
regent_value_compare(struct regent_value a, struct regent_value b)
{
	return value_cmp(value_in(a), value_in(b));
}
