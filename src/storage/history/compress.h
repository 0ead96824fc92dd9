/* Zstandard (zstd) compression of the files that a member keeps outside Raft. Thread-safe. */
#pragma once

#include "base/base.h"

/* Appends `bytes` as one zstd frame. */
void history_compress(struct str bytes, struct buf *out);
/* Decompresses a frame, appending exactly `size` bytes. Returns ERR_CORRUPT on
 * failure. */
[[nodiscard]] enum err history_decompress(struct str compressed, size_t size, struct buf *out,
    struct diag *diag);

/* Appends `bytes` as a zstd frame that may refer to `previous`. It is faster, and compresses
 * less. */
void history_compress_batch(struct str bytes, struct str previous, struct buf *out);
/* Appends the content of such a frame to `out`, which must end with `previous`.
 * Returns false if it is corrupt or too large for a segment. */
bool history_decompress_batch(struct str compressed, struct buf *out);
