/* Rows of values, by their tables. */
#include <assert.h>

#include "api/row/row.h"

/* Does the field's reader take such a value? */
static bool
is_fit(const struct row_field *f, struct value v)
{
	switch (f->type) {
	case ROW_TEXT:
	case ROW_WORD:
		return v.tag == VALUE_STRING;
	case ROW_COUNT:
	case ROW_NUMBER:
		return value_is_number(v);
	case ROW_FLAG:
		return value_is_bool(v);
	case ROW_PART:
		return v.tag == VALUE_OBJECT;
	case ROW_ANY:
		return true;
	}
	return false;
}

static struct value_pair
pair_of(const struct row_field *f, struct value v)
{
	assert(v.tag == VALUE_NULL || is_fit(f, v));
	return (struct value_pair){ value_string(str_from(f->name, f->len)),
		v };
}

/* `values` is a struct that has one for each field. */
struct value
row_write(const struct row_table *table, struct arena *arena,
    const void *values)
{
	struct value_pair *pairs = arena_array(arena, table->n_fields,
	    sizeof(*pairs));
	const struct value *v = values;
	size_t n = 0;

	for (size_t i = 0; i < table->n_fields; i++)
		if (value_defined(v[i]))
			pairs[n++] = pair_of(&table->fields[i], v[i]);
	return value_object_from(pairs, n);
}

/* Most fields are there already, and keep their places: what is in order need not
 * be sorted. */
struct value
row_rewrite(const struct row_table *table, struct arena *arena,
    struct value row, const void *values)
{
	struct value_pair *pairs = arena_array(arena, row.len + table->n_fields,
	    sizeof(*pairs));
	const struct value *v = values;
	size_t n = row.len, kept = 0;

	for (size_t i = 0; i < row.len; i++)
		pairs[i] = row.pairs[i];
	for (size_t i = 0; i < table->n_fields; i++) {
		const struct value *was;
		struct value_pair pair;
		size_t at;

		if (!value_defined(v[i]))
			continue;
		pair = pair_of(&table->fields[i], v[i]);
		was = value_object_get(row, pair.key);
		at = was == NULL ? n++ : (size_t)(CONTAINER_OF(was,
		    const struct value_pair, val) - row.pairs);
		pairs[at] = pair;
	}
	for (size_t i = 0; i < n; i++)
		if (pairs[i].val.tag != VALUE_NULL)
			pairs[kept++] = pairs[i];
	return value_object_from(pairs, kept);
}
