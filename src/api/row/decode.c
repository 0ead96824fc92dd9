/* Table-driven decoding of row values into structs. */
#include <assert.h>
#include <pthread.h>

#include "api/row/field_index.h"
#include "value/duration.h"

/* Common prefix of every row struct. */
struct row_head {
	bool known;
	struct value raw;
};

static void read_row(const struct row_table *table, struct value row, void *ret);

/* Converts a value to a count. Counts never approach 2^63, so larger numbers
 * are rejected. */
static bool
parse_count(struct value v, uint64_t *ret)
{
	int64_t i;

	if (!value_is_number(v) || !value_to_int64(v, &i) || i < 0)
		return false;
	*ret = (uint64_t)i;
	return true;
}

static void
enum_read(const struct row_field *f, struct value v, void *at)
{
	int index = 0;

	if (v.tag == VALUE_STRING)
		(void)row_enum_parse((enum row_enum_id)f->enum_id, value_str(v), &index);
	*(int *)at = index;
}

/* Decodes one field. `v` is undefined if the field is absent. */
static void
field_read(const struct row_field *f, struct value v, void *at)
{
	switch (f->type) {
	case ROW_TEXT:
		*(struct str *)at = v.tag == VALUE_STRING ? value_str(v) : STR("");
		break;
	case ROW_COUNT:
		if (!parse_count(v, at))
			*(uint64_t *)at = f->count;
		break;
	case ROW_SECONDS:
		if (duration_read(v, f->name, NS_PER_S, 0, INT32_MAX, at, NULL) != OK)
			*(uint64_t *)at = f->count;
		break;
	case ROW_NUMBER:
		if (!value_is_number(v) || !value_to_int64(v, at))
			*(int64_t *)at = f->number;
		break;
	case ROW_FLAG:
		*(bool *)at = v.tag == VALUE_TRUE;
		break;
	case ROW_ENUM:
		enum_read(f, v, at);
		break;
	case ROW_PART:
		read_row(f->part, v, at);
		break;
	case ROW_ANY:
		*(struct value *)at = v.tag == VALUE_NULL ? VALUE_UNDEF : v;
		break;
	}
}

/* Hashes a field name. The hash is deliberately cheap, because each tick
 * decodes thousands of rows. */
static unsigned
name_hash(const char *name, size_t len)
{
	return (unsigned)(len * 7 + (unsigned char)name[0]) % ROW_INDEX_BUCKETS;
}

static void
index_build(const struct row_table *table)
{
	struct row_field_index *index_table = table->index;

	assert(table->n_fields < UINT8_MAX);
	for (size_t i = 0; i < table->n_fields; i++) {
		const struct row_field *f = &table->fields[i];
		uint8_t *first = &index_table->first[name_hash(f->name, f->len)];

		index_table->next[i] = *first;
		*first = (uint8_t)(i + 1);
		field_read(f, VALUE_UNDEF, (char *)index_table->defaults + f->offset);
	}
}

static void
index_build_all(void)
{
	for (const struct row_table *const *table = row_tables; *table != NULL; table++)
		index_build(*table);
}

static void
read_row(const struct row_table *table, struct value row, void *ret)
{
	const struct row_field_index *index_table = table->index;
	struct row_head *head = ret;

	memcpy(ret, index_table->defaults, table->size);
	if (row.tag != VALUE_OBJECT)
		return;
	head->known = true;
	head->raw = row;
	for (uint32_t i = 0; i < row.len; i++) {
		const struct value key = row.pairs[i].key;
		unsigned at = 0;

		if (key.tag == VALUE_STRING && key.len != 0)
			at = index_table->first[name_hash(key.text, key.len)];
		for (; at != 0; at = index_table->next[at - 1]) {
			const struct row_field *f = &table->fields[at - 1];

			if (f->len == key.len && memcmp(f->name, key.text, key.len) == 0)
				field_read(f, row.pairs[i].val, (char *)ret + f->offset);
		}
	}
}

void
row_read(const struct row_table *table, struct value row, void *ret)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;

	MUST(pthread_once(&once, index_build_all) == 0);
	read_row(table, row, ret);
}
