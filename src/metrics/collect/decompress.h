/* Bodies of requests that came compressed. */
#pragma once

#include "base/base.h"

enum { UNPACK_MAX = 8 << 20 }; /* bytes of one, unpacked */

/* Appends what `body` is in that Content-Encoding: "snappy", which is its block
 * format, "gzip", "identity" or "". ERR_INVAL: another one; ERR_SYNTAX, ERR_LIMIT. */
MUST_CHECK enum err unpack(struct str body, const char *encoding,
    struct buf *ret, struct diag *diag);
