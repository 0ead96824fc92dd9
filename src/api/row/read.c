/* Rows from values, by their tables. */
#include <assert.h>
#include <pthread.h>

#include "api/row/finder.h"

/* What every struct of a row begins with. */
struct row_head {
	bool known;
	struct value raw;
};

static void read_row(const struct row_table *table, struct value row,
    void *ret);

/* Counters never come near 2^63: a larger one is no count. */
static bool
count_of(struct value v, uint64_t *ret)
{
	int64_t i;

	if (!value_is_number(v) || !value_to_int64(v, &i) || i < 0)
		return false;
	*ret = (uint64_t)i;
	return true;
}

static void
word_read(const struct row_field *f, struct value v, void *at)
{
	int word = 0;

	if (v.tag == VALUE_STRING)
		IGNORE_RESULT(row_word_read((enum row_words)f->words, value_str(v),
		    &word));
	*(int *)at = word;
}

/* One field from what stands there, or undefined. */
static void
field_read(const struct row_field *f, struct value v, void *at)
{
	switch (f->type) {
	case ROW_TEXT:
		*(struct str *)at = v.tag == VALUE_STRING ? value_str(v) :
		    STR("");
		break;
	case ROW_COUNT:
		if (!count_of(v, at))
			*(uint64_t *)at = f->count;
		break;
	case ROW_NUMBER:
		if (!value_is_number(v) || !value_to_int64(v, at))
			*(int64_t *)at = f->number;
		break;
	case ROW_FLAG:
		*(bool *)at = v.tag == VALUE_TRUE;
		break;
	case ROW_WORD:
		word_read(f, v, at);
		break;
	case ROW_PART:
		read_row(f->part, v, at);
		break;
	case ROW_ANY:
		*(struct value *)at = v.tag == VALUE_NULL ? VALUE_UNDEF : v;
		break;
	}
}

/* Few names share a place: rows are read by the thousand in each tick. */
static unsigned
place_of(const char *name, size_t len)
{
	return (unsigned)(len * 7 + (unsigned char)name[0]) % FINDER_PLACES;
}

static void
finder_fill(const struct row_table *table)
{
	struct row_finder *finder = table->finder;

	assert(table->n_fields < UINT8_MAX);
	for (size_t i = 0; i < table->n_fields; i++) {
		const struct row_field *f = &table->fields[i];
		uint8_t *first = &finder->first[place_of(f->name, f->len)];

		finder->next[i] = *first;
		*first = (uint8_t)(i + 1);
		field_read(f, VALUE_UNDEF, (char *)finder->absent + f->offset);
	}
}

static void
finders_fill(void)
{
	for (const struct row_table *const *table = row_tables; *table != NULL;
	     table++)
		finder_fill(*table);
}

static void
read_row(const struct row_table *table, struct value row, void *ret)
{
	const struct row_finder *finder = table->finder;
	struct row_head *head = ret;

	memcpy(ret, finder->absent, table->size);
	if (row.tag != VALUE_OBJECT)
		return;
	head->known = true;
	head->raw = row;
	for (uint32_t i = 0; i < row.len; i++) {
		const struct value key = row.pairs[i].key;
		unsigned at = 0;

		if (key.tag == VALUE_STRING && key.len != 0)
			at = finder->first[place_of(key.text, key.len)];
		for (; at != 0; at = finder->next[at - 1]) {
			const struct row_field *f = &table->fields[at - 1];

			if (f->len == key.len &&
			    memcmp(f->name, key.text, key.len) == 0)
				field_read(f, row.pairs[i].val,
				    (char *)ret + f->offset);
		}
	}
}

void
row_read(const struct row_table *table, struct value row, void *ret)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;

	MUST(pthread_once(&once, finders_fill) == 0);
	read_row(table, row, ret);
}
