/* Table-driven encoding of row structs into object values. */
#include <assert.h>

#include "api/row/row.h"

/* Returns true if `v` has the field's type. */
static bool
has_field_type(const struct row_field *f, struct value v)
{
	switch (f->type) {
	case ROW_TEXT:
	case ROW_ENUM:
		return v.tag == VALUE_STRING;
	case ROW_COUNT:
	case ROW_NUMBER:
		return value_is_number(v);
	case ROW_FLAG:
		return value_is_bool(v);
	case ROW_PART:
		return v.tag == VALUE_OBJECT;
	case ROW_SECONDS:
	case ROW_ANY:
		return true;
	}
	return false;
}

static struct value_pair
field_pair(const struct row_field *f, struct value v)
{
	assert(v.tag == VALUE_NULL || has_field_type(f, v));
	return (struct value_pair){ value_string(str_from(f->name, f->len)), v };
}

/* `values` points to a struct with one struct value per field. */
struct value
row_write(const struct row_table *table, struct arena *arena, const void *values)
{
	struct value_pair *pairs = arena_array(arena, table->n_fields, sizeof(*pairs));
	const struct value *v = values;
	size_t n = 0;

	for (size_t i = 0; i < table->n_fields; i++)
		if (value_defined(v[i]))
			pairs[n++] = field_pair(&table->fields[i], v[i]);
	return value_object_from(pairs, n);
}

/* Existing fields keep their positions, so the result is usually sorted already. */
struct value
row_rewrite(const struct row_table *table, struct arena *arena, struct value row,
    const void *values)
{
	struct value_pair *pairs = arena_array(arena, row.len + table->n_fields, sizeof(*pairs));
	const struct value *v = values;
	size_t n = row.len, kept = 0;

	for (size_t i = 0; i < row.len; i++)
		pairs[i] = row.pairs[i];
	for (size_t i = 0; i < table->n_fields; i++) {
		const struct value *existing;
		struct value_pair pair;
		size_t at;

		if (!value_defined(v[i]))
			continue;
		pair = field_pair(&table->fields[i], v[i]);
		existing = value_object_get(row, pair.key);
		at = existing == NULL ?
		    n++ :
		    (size_t)(CONTAINER_OF(existing, const struct value_pair, val) - row.pairs);
		pairs[at] = pair;
	}
	for (size_t i = 0; i < n; i++)
		if (pairs[i].val.tag != VALUE_NULL)
			pairs[kept++] = pairs[i];
	return value_object_from(pairs, kept);
}
