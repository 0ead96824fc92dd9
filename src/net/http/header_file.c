/* Splits a file of request headers into lines. */
#include "net/http/header_file.h"

enum err
http_header_file_read(const char *path, struct buf *text, const char *headers[HTTP_HEADERS_MAX + 1],
    struct diag *diag)
{
	size_t n_fixed = 0, n;
	char *line, *rest;
	enum err e;

	if (path[0] == '\0')
		return OK;
	e = file_read_regular(path, HTTP_HEADER_FILE_MAX, text, diag);
	if (e != OK)
		return e;
	while (headers[n_fixed] != NULL)
		n_fixed++;
	buf_add_byte(text, '\0');
	for (n = n_fixed, rest = text->data; (line = strsep(&rest, "\n")) != NULL;) {
		if (line[0] == '\0')
			continue;
		if (strchr(line, ':') == NULL || strchr(line, '\r') != NULL)
			return err_set(diag, ERR_INVAL, "%s has a line that is not Name: value",
			    path);
		if (n == HTTP_HEADERS_MAX)
			return err_set(diag, ERR_INVAL, "%s has more than %zu lines", path,
			    HTTP_HEADERS_MAX - n_fixed);
		headers[n++] = line;
		headers[n] = NULL;
	}
	return OK;
}
