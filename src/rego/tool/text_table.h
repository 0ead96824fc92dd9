/* Text tables drawn with box characters, like those of `opa eval -f pretty`. */
#pragma once

#include "value/value.h"

struct table_column {
	struct str head;
	VEC(struct str) cells;
	size_t width; /* in terminal columns */
};

/* A table, filled column by column. Zero-initialize it and set `arena`. */
struct table {
	struct arena *arena;
	size_t limit; /* bytes per JSON cell; 0 for no limit */
	/* Draw a line between rows, except before a continuation row, whose
	 * first cell has a NULL pointer. */
	bool row_separators;
	VEC(struct table_column) columns;
};

/* Starts a column. Borrows `head`. The table has no header row if the first
 * column's head has a NULL pointer. */
void table_column(struct table *table, struct str head);
/* Appends a cell to the last column. Borrows `cell`. */
void table_cell(struct table *table, struct str cell);
/* Appends a cell to the given column. Borrows `cell`. */
void table_cell_in(struct table *table, struct table_column *column, struct str cell);
/* Appends a value as compact JSON to the last column. An undefined value is
 * shown as null. */
void table_json(struct table *table, struct value value);
/* Appends the rendered table to `out`. Every column must have the same number
 * of cells. */
void table_print(const struct table *table, struct buf *out);
