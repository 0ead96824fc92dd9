/* Compares the stored values of a row with the enumerations of its field table. */
#include "cli/core/unknown_value.h"

#include "api/wire/wire.h"

bool
unknown_values_write(const struct row_table *table, struct value row, struct buf *out)
{
	bool found = false;

	for (size_t i = 0; row.tag == VALUE_OBJECT && i < table->n_fields; i++) {
		const struct row_field *f = &table->fields[i];
		struct value v = wire_get(row, f->name);
		int index;

		if (f->type == ROW_PART)
			found |= unknown_values_write(f->part, v, out);
		if (f->type != ROW_ENUM || v.tag != VALUE_STRING ||
		    row_enum_parse((enum row_enum_id)f->enum_id, value_str(v), &index))
			continue;
		found = true;
		if (out != NULL)
			buf_printf(out,
			    "This version of regent does not know the %s \"" STR_FMT
			    "\"; upgrade it, or use --json.\n",
			    f->name, STR_ARG(value_str(v)));
	}
	return found;
}
