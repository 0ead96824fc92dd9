/* gzip compression of HTTP and gRPC bodies. */
#pragma once

#include "base/base.h"

/* Decompresses one layer of gzip and appends the result. Returns ERR_SYNTAX for
 * invalid data, and stops early with ERR_LIMIT above `max` bytes. */
[[nodiscard]] enum err gzip_decompress(struct str bytes, size_t max, struct buf *out,
    struct diag *diag);
/* Compresses the buffer in place. */
void gzip_compress(struct buf *text);
