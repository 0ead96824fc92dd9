/* Hash index from keys to the fields of a row kind, with the kind's default
 * values. The indexes are built once, before the first row is read. */
#pragma once

#include "api/row/row.h"

enum { ROW_INDEX_BUCKETS = 64 };

struct row_field_index {
	void *defaults; /* struct with every field at its default */
	uint8_t first[ROW_INDEX_BUCKETS]; /* by bucket: field index + 1; 0 = empty */
	uint8_t *next; /* by field: next field in the bucket + 1 */
};

/* All row kinds, nested kinds first, terminated by NULL. */
extern const struct row_table *const row_tables[];
