/* Zstandard (zstd) compression of history segments and blobs. */
#include <zstd.h>

#include "storage/history/internal.h"

enum {
	ZSTD_LEVEL = 9, /* the highest level that is still cheap */
	ZSTD_BATCH_LEVEL = 3, /* on the apply path */
};

static void
compress_frame(struct str bytes, struct str prefix, int level, struct buf *out)
{
	ZSTD_CCtx *ctx = ZSTD_createCCtx();
	size_t capacity = ZSTD_compressBound(bytes.len), n;

	MUST(ctx != NULL);
	MUST(!ZSTD_isError(ZSTD_CCtx_setParameter(ctx, ZSTD_c_compressionLevel, level)));
	MUST(!ZSTD_isError(ZSTD_CCtx_refPrefix(ctx, prefix.p, prefix.len)));
	MUST(!ZSTD_isError(ZSTD_CCtx_setParameter(ctx, ZSTD_c_checksumFlag, 1)));
	buf_reserve(out, capacity);
	n = ZSTD_compress2(ctx, out->data + out->len, capacity, bytes.p, bytes.len);
	MUST(!ZSTD_isError(n));
	out->len += n;
	ZSTD_freeCCtx(ctx);
}

void
history_compress(struct str bytes, struct buf *out)
{
	compress_frame(bytes, STR(""), ZSTD_LEVEL, out);
}

void
history_compress_batch(struct str bytes, struct str previous, struct buf *out)
{
	compress_frame(bytes, previous, ZSTD_BATCH_LEVEL, out);
}

bool
history_decompress_batch(struct str compressed, struct buf *out)
{
	unsigned long long size = ZSTD_getFrameContentSize(compressed.p, compressed.len);
	size_t prefix = MIN(out->len, (size_t)BATCH_PREFIX_BYTES), n;
	ZSTD_DCtx *ctx;

	if (size > SEGMENT_BYTES_MAX || out->len + size > SEGMENT_BYTES_MAX)
		return false;
	buf_reserve(out, (size_t)size + 1);
	ctx = ZSTD_createDCtx();
	MUST(ctx != NULL);
	MUST(!ZSTD_isError(ZSTD_DCtx_refPrefix(ctx, out->data + out->len - prefix, prefix)));
	n = ZSTD_decompressDCtx(ctx, out->data + out->len, (size_t)size, compressed.p,
	    compressed.len);
	ZSTD_freeDCtx(ctx);
	if (n != size)
		return false;
	out->len += n;
	return true;
}

enum err
history_decompress(struct str compressed, size_t size, struct buf *out, struct diag *diag)
{
	size_t n;

	buf_reserve(out, size + 1);
	n = ZSTD_decompress(out->data + out->len, size, compressed.p, compressed.len);
	if (ZSTD_isError(n) || n != size)
		return err_set(diag, ERR_CORRUPT, "cannot decompress history data: %s",
		    ZSTD_isError(n) ? ZSTD_getErrorName(n) : "the data is too short");
	out->len += n;
	return OK;
}
