/* Decompresses Snappy and gzip request bodies, with a limit against
 * decompression bombs. */
#include "metrics/collect/decompress.h"

#include <snappy-c.h>

#include "net/http/http.h"

static enum err
decompress_snappy(struct str body, struct buf *ret, struct diag *diag)
{
	size_t len = 0;

	if (snappy_uncompressed_length(body.p, body.len, &len) != SNAPPY_OK)
		return err_set(diag, ERR_SYNTAX, "body is not valid snappy data");
	if (len > DECOMPRESSED_MAX)
		return err_set(diag, ERR_LIMIT, "decompressed body is more than %d bytes",
		    DECOMPRESSED_MAX);
	buf_reserve(ret, len + 1);
	if (snappy_uncompress(body.p, body.len, ret->data + ret->len, &len) != SNAPPY_OK)
		return err_set(diag, ERR_SYNTAX, "body is not valid snappy data");
	ret->len += len;
	return OK;
}

enum err
decompress_body(struct str body, const char *encoding, struct buf *ret, struct diag *diag)
{
	if (strcmp(encoding, "snappy") == 0)
		return decompress_snappy(body, ret, diag);
	if (strcmp(encoding, "gzip") == 0)
		return gzip_decompress(body, DECOMPRESSED_MAX, ret, diag);
	if (encoding[0] != '\0' && strcmp(encoding, "identity") != 0)
		return err_set(diag, ERR_INVAL, "Content-Encoding: %.40s is not supported",
		    encoding);
	buf_add_str(ret, body);
	return OK;
}
