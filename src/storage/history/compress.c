/* Zstandard (zstd) compression of history segments and blobs. */
#include <zstd.h>

#include "storage/history/internal.h"

/* The highest compression level that is still cheap. */
enum { ZSTD_LEVEL = 9 };

void
history_compress(struct str bytes, struct buf *out)
{
	ZSTD_CCtx *ctx = ZSTD_createCCtx();
	size_t capacity = ZSTD_compressBound(bytes.len), n;

	MUST(ctx != NULL);
	MUST(!ZSTD_isError(ZSTD_CCtx_setParameter(ctx, ZSTD_c_compressionLevel,
	    ZSTD_LEVEL)));
	MUST(!ZSTD_isError(ZSTD_CCtx_setParameter(ctx, ZSTD_c_checksumFlag,
	    1)));
	buf_reserve(out, capacity);
	n = ZSTD_compress2(ctx, out->data + out->len, capacity, bytes.p, bytes.len);
	MUST(!ZSTD_isError(n));
	out->len += n;
	ZSTD_freeCCtx(ctx);
}

enum err
history_decompress(struct str compressed, size_t size, struct buf *out,
    struct diag *diag)
{
	size_t n;

	buf_reserve(out, size + 1);
	n = ZSTD_decompress(out->data + out->len, size, compressed.p,
	    compressed.len);
	if (ZSTD_isError(n) || n != size)
		return err_set(diag, ERR_CORRUPT,
		    "cannot decompress history data: %s",
		    ZSTD_isError(n) ? ZSTD_getErrorName(n) : "the data is too "
		    "short");
	out->len += n;
	return OK;
}
