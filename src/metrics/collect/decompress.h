/* Size-limited decompression of request bodies (Snappy and gzip). */
#pragma once

#include "base/base.h"

enum { DECOMPRESSED_MAX = 8 << 20 }; /* Decompressed bytes. */

/* Appends `body`, decoded according to its Content-Encoding: "snappy" (block
 * format), "gzip", "identity" or "". Returns ERR_INVAL for another encoding,
 * ERR_SYNTAX for corrupt data, and ERR_LIMIT if the result is too large. */
[[nodiscard]] enum err decompress_body(struct str body, const char *encoding, struct buf *ret,
    struct diag *diag);
