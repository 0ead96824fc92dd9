/* Sanitizes untrusted text against terminal escape sequence injection. */
#include "cli/core/terminal_escape.h"

/* Replaces C0 and C1 control characters with "?". Notes, reasons and hook
 * output are untrusted and must not control the terminal. */
static void
add_sanitized(struct str text, struct buf *out)
{
	for (size_t i = 0; i < text.len; i++) {
		unsigned char c = (unsigned char)text.p[i];
		unsigned char next = i + 1 < text.len ?
		    (unsigned char)text.p[i + 1] : 0;

		if (c == 0xc2 && next >= 0x80 && next < 0xa0) {
			buf_add_byte(out, '?'); /* U+0080 to U+009F */
			i++;
		} else if ((c < ' ' && c != '\n' && c != '\t') || c == 0x7f) {
			buf_add_byte(out, '?');
		} else {
			buf_add_byte(out, (char)c);
		}
	}
}

void
show_text(struct value value, struct buf *out)
{
	if (!value_defined(value) || value.tag == VALUE_NULL)
		buf_add_byte(out, '-');
	else if (value.tag == VALUE_STRING)
		add_sanitized(value_str(value), out);
	else
		value_to_json(value, JSON_COMPACT, out);
}
