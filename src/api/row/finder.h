/* How a row's fields are found by its keys, and what stands for those that are not
 * there: made of the tables once, before the first row is read. */
#pragma once

#include "api/row/row.h"

enum { FINDER_PLACES = 64 };

struct row_finder {
	void *absent; /* a row that is not there, as a struct */
	uint8_t first[FINDER_PLACES]; /* a field of that place and 1; 0 = none */
	uint8_t *next; /* by field: another one of its place, and 1 */
};

/* All kinds, parts before the rows that hold them; NULL at the end. */
extern const struct row_table *const row_tables[];
