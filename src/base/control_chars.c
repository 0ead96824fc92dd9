/* Escapes control and bidirectional characters, against terminal escape sequence
 * injection and text spoofing. */
#include "base/control_chars.h"

#include "base/utf8.h"

bool
rune_is_control(uint32_t rune)
{
	return rune < 0x20 || (rune >= 0x7f && rune <= 0x9f) || rune == 0x61c || rune == 0x200e ||
	    rune == 0x200f || (rune >= 0x2028 && rune <= 0x202e) ||
	    (rune >= 0x2066 && rune <= 0x2069);
}

void
control_chars_escape(struct str text, struct buf *out)
{
	size_t copied = 0;

	for (size_t i = 0, len; i < text.len; i += len) {
		uint32_t rune = (unsigned char)text.p[i];
		bool invalid;

		len = rune < 0x80 ? 1 : utf8_decode(text.p + i, text.len - i, &rune);
		invalid = rune == UTF8_REPLACEMENT && len == 1;
		if ((!invalid && !rune_is_control(rune)) || rune == '\t' || rune == '\n' ||
		    (rune == '\r' && i + 1 < text.len && text.p[i + 1] == '\n'))
			continue;
		buf_add(out, text.p + copied, i - copied);
		if (invalid)
			buf_add_c(out, "\uFFFD");
		else
			buf_printf(out, "\\u%04x", rune);
		copied = i + len;
	}
	if (copied < text.len)
		buf_add(out, text.p + copied, text.len - copied);
}
