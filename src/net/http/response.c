/* Answers as handlers begin them, and refusals. */
#include <stdarg.h>
#include <stdio.h>

#include "net/http/http.h"

void
http_answer_init(struct http_answer *answer)
{
	*answer = (struct http_answer){ .status = 200,
		.content_type = "application/json" };
}

void
http_allow(struct http_answer *answer, const char *methods)
{
	struct http_field *fields;

	if (answer->arena == NULL)
		answer->arena = arena_new();
	fields = arena_zalloc(answer->arena, 2 * sizeof(*fields));
	fields[0] = (struct http_field){ "Allow", arena_strdup(answer->arena, methods) };
	answer->fields = fields;
}

void
http_fail(struct http_answer *answer, unsigned status, const char *fmt, ...)
{
	char text[512];
	const char *c;
	va_list ap;

	va_start(ap, fmt);
	IGNORE_RESULT(vsnprintf(text, sizeof(text), fmt, ap));
	va_end(ap);
	utf8_mend(text); /* of what was asked, any bytes may be in it */
	answer->status = status;
	buf_clear(&answer->body);
	buf_add_c(&answer->body, "{\"error\":\"");
	for (c = text; *c != '\0'; c++) {
		if (*c == '"' || *c == '\\')
			buf_printf(&answer->body, "\\%c", *c);
		else if ((unsigned char)*c < 0x20)
			buf_printf(&answer->body, "\\u%04x", *c);
		else
			buf_add_byte(&answer->body, *c);
	}
	buf_add_c(&answer->body, "\"}\n");
}
