/* Bodies that are packed by gzip. */
#pragma once

#include "base/base.h"

/* Appends what was packed, once: what is packed again within stays so. ERR_SYNTAX for
 * what is no gzip, ERR_LIMIT for more than `max` bytes, which is not unpacked to its
 * end. */
MUST_CHECK enum err gzip_unpack(struct str bytes, size_t max, struct buf *out,
    struct diag *diag);
/* Replaces the text by itself, packed. */
void gzip_pack(struct buf *text);
