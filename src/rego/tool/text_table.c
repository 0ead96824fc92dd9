/* Renders text tables with Unicode box-drawing characters. */
#include "rego/tool/text_table.h"

#include <assert.h>

/* Returns the display width in terminal columns. East Asian wide characters
 * take two. */
static size_t
text_width(struct str s)
{
	size_t width = 0;

	for (size_t i = 0; i < s.len;) {
		uint32_t rune;

		i += utf8_decode(s.p + i, s.len - i, &rune);
		width += 1;
		if ((rune >= 0x1100 && rune <= 0x115f) || (rune >= 0x2e80 && rune <= 0xa4cf) ||
		    (rune >= 0xac00 && rune <= 0xd7a3) || (rune >= 0xf900 && rune <= 0xfaff) ||
		    (rune >= 0xfe30 && rune <= 0xfe6f) || (rune >= 0xff00 && rune <= 0xff60) ||
		    (rune >= 0x1f300 && rune <= 0x1faff) || (rune >= 0x20000 && rune <= 0x3fffd))
			width++;
	}
	return width;
}

void
table_column(struct table *table, struct str head)
{
	struct table_column column = { .head = head, .width = text_width(head) };

	avec_push(table->arena, &table->columns, column);
}

void
table_cell_in(struct table *table, struct table_column *column, struct str cell)
{
	column->width = MAX(column->width, text_width(cell));
	avec_push(table->arena, &column->cells, cell);
}

void
table_cell(struct table *table, struct str cell)
{
	assert(table->columns.n > 0);
	table_cell_in(table, &vec_last(&table->columns), cell);
}

void
table_json(struct table *table, struct value value)
{
	struct buf json = { 0 };

	if (!value_defined(value))
		value = VALUE_NIL;
	value_to_json(value, JSON_HTML_ESCAPE, &json);
	if (table->limit > 0 && json.len > table->limit) {
		json.len = table->limit;
		buf_add_c(&json, "...");
	}
	table_cell(table, buf_move(table->arena, &json));
}

static void
print_border(const struct table *table, const char *left, const char *middle, const char *right,
    struct buf *out)
{
	buf_add_c(out, left);
	for (size_t i = 0; i < table->columns.n; i++) {
		if (i > 0)
			buf_add_c(out, middle);
		for (size_t k = 0; k < table->columns.items[i].width + 2; k++)
			buf_add_c(out, "─");
	}
	buf_add_c(out, right);
	buf_add_byte(out, '\n');
}

/* Prints a cell after `left` extra spaces, padded to `width`. */
static void
print_cell(struct str cell, size_t left, size_t width, struct buf *out)
{
	buf_printf(out, "│ %*s", (int)left, "");
	buf_add_str(out, cell);
	buf_printf(out, "%*s ", (int)(width - left - text_width(cell)), "");
}

void
table_print(const struct table *table, struct buf *out)
{
	size_t n_columns = table->columns.n;
	const struct table_column *columns = table->columns.items;
	bool heads;

	if (n_columns == 0)
		return;
	heads = columns[0].head.p != NULL;
	print_border(table, "┌", "┬", "┐", out);
	for (size_t i = 0; i < n_columns && heads; i++)
		print_cell(columns[i].head, (columns[i].width - text_width(columns[i].head)) / 2,
		    columns[i].width, out);
	if (heads) {
		buf_add_c(out, "│\n");
		print_border(table, "├", "┼", "┤", out);
	}
	for (size_t row = 0; row < columns[0].cells.n; row++) {
		if (table->row_separators && row > 0 && columns[0].cells.items[row].p != NULL)
			print_border(table, "├", "┼", "┤", out);
		for (size_t i = 0; i < n_columns; i++)
			print_cell(columns[i].cells.items[row], 0, columns[i].width, out);
		buf_add_c(out, "│\n");
	}
	print_border(table, "└", "┴", "┘", out);
}
