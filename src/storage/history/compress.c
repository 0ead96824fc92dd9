/* The one place that includes <zstd.h>. */
#include <zstd.h>

#include "storage/history/internal.h"

/* Of the levels that pack more, this is the last one that is cheap. */
enum { PACK_LEVEL = 9 };

void
pack_add(struct str bytes, struct buf *out)
{
	ZSTD_CCtx *ctx = ZSTD_createCCtx();
	size_t room = ZSTD_compressBound(bytes.len), n;

	MUST(ctx != NULL);
	MUST(!ZSTD_isError(ZSTD_CCtx_setParameter(ctx, ZSTD_c_compressionLevel,
	    PACK_LEVEL)));
	MUST(!ZSTD_isError(ZSTD_CCtx_setParameter(ctx, ZSTD_c_checksumFlag,
	    1)));
	buf_reserve(out, room);
	n = ZSTD_compress2(ctx, out->data + out->len, room, bytes.p, bytes.len);
	MUST(!ZSTD_isError(n));
	out->len += n;
	ZSTD_freeCCtx(ctx);
}

enum err
pack_undo(struct str packed, size_t size, struct buf *out, struct diag *diag)
{
	size_t n;

	buf_reserve(out, size + 1);
	n = ZSTD_decompress(out->data + out->len, size, packed.p, packed.len);
	if (ZSTD_isError(n) || n != size)
		return err_set(diag, ERR_CORRUPT,
		    "packed bytes are damaged: %s",
		    ZSTD_isError(n) ? ZSTD_getErrorName(n) : "they are fewer");
	out->len += n;
	return OK;
}
