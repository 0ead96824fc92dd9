/* Helpers that initialize HTTP responses and format JSON errors. */
#include <stdarg.h>
#include <stdio.h>

#include "net/http/http.h"

void
http_response_init(struct http_response *response)
{
	*response = (struct http_response){ .status = 200, .content_type = "application/json" };
}

void
http_allow(struct http_response *response, const char *methods)
{
	struct http_field *fields;

	if (response->arena == NULL)
		response->arena = arena_new();
	fields = arena_zalloc(response->arena, 2 * sizeof(*fields));
	fields[0] = (struct http_field){ "Allow", arena_strdup(response->arena, methods) };
	response->fields = fields;
}

void
http_fail(struct http_response *response, unsigned status, const char *fmt, ...)
{
	char text[512];
	const char *c;
	va_list ap;

	va_start(ap, fmt);
	(void)vsnprintf(text, sizeof(text), fmt, ap);
	va_end(ap);
	utf8_sanitize(text); /* The text can quote arbitrary request bytes. */
	response->status = status;
	buf_clear(&response->body);
	buf_add_c(&response->body, "{\"error\":\"");
	for (c = text; *c != '\0'; c++) {
		if (*c == '"' || *c == '\\')
			buf_printf(&response->body, "\\%c", *c);
		else if ((unsigned char)*c < 0x20)
			buf_printf(&response->body, "\\u%04x", *c);
		else
			buf_add_byte(&response->body, *c);
	}
	buf_add_c(&response->body, "\"}\n");
}
