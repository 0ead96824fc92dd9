/* Request headers from a file of "Name: value" lines. */
#pragma once

#include "net/http/client.h"

enum { HTTP_HEADER_FILE_MAX = 32 << 10 }; /* bytes */

/* Reads `path` into the empty `text`, and appends its lines to the NULL-terminated
 * `headers`, which then borrow from `text`. The path "" adds nothing. Errors never
 * quote the file, which may hold secrets. Thread-safe. */
MUST_CHECK enum err http_header_file_read(const char *path, struct buf *text,
    const char *headers[HTTP_HEADERS_MAX + 1], struct diag *diag);
