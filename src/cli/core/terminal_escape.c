/* Sanitizes untrusted text against terminal escape sequence injection. */
#include "cli/core/terminal_escape.h"

#include "base/control_chars.h"

void
show_text(struct value value, struct buf *out)
{
	if (!value_defined(value) || value.tag == VALUE_NULL)
		buf_add_byte(out, '-');
	else if (value.tag == VALUE_STRING)
		control_chars_escape(value_str(value), out);
	else
		value_to_json(value, JSON_COMPACT, out);
}
