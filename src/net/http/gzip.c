/* gzip through zlib, with multi-member streams and an output limit against
 * decompression bombs. */
#include "net/http/gzip.h"

#include <zlib.h>

enum {
	GZIP_WINDOW = 15 + 16, /* largest window, with a gzip header */
	GZIP_MEMORY = 8, /* zlib's default */
	GZIP_CHUNK = 64 << 10,
};

static void
read_from(z_stream *stream, struct str bytes)
{
	stream->next_in = (unsigned char *)(uintptr_t)bytes.p;
	stream->avail_in = (unsigned)bytes.len;
}

enum err
gzip_decompress(struct str bytes, size_t max, struct buf *out, struct diag *diag)
{
	unsigned char chunk[GZIP_CHUNK];
	z_stream stream = { 0 };
	size_t before = out->len;
	int status = Z_OK;

	if (bytes.len > UINT32_MAX)
		return err_set(diag, ERR_LIMIT, "compressed request body too large");
	read_from(&stream, bytes);
	MUST(inflateInit2(&stream, GZIP_WINDOW) == Z_OK);
	while (status == Z_OK && out->len - before <= max) {
		stream.next_out = chunk;
		stream.avail_out = sizeof(chunk);
		status = inflate(&stream, Z_NO_FLUSH);
		buf_add(out, chunk, sizeof(chunk) - stream.avail_out);
		if (status == Z_STREAM_END && stream.avail_in > 0)
			status = inflateReset(&stream);
	}
	(void)inflateEnd(&stream);
	if (out->len - before > max)
		return err_set(diag, ERR_LIMIT, "compressed request body too large");
	return status == Z_STREAM_END ?
	    OK :
	    err_set(diag, ERR_SYNTAX, "could not decompress the body: gzip: invalid %s",
		out->len == before ? "header" : "data");
}

void
gzip_compress(struct buf *text)
{
	unsigned char chunk[GZIP_CHUNK];
	struct str rest = buf_str(text);
	struct buf out = { 0 };
	z_stream stream = { 0 };

	MUST(deflateInit2(&stream, Z_DEFAULT_COMPRESSION, Z_DEFLATED, GZIP_WINDOW, GZIP_MEMORY,
		 Z_DEFAULT_STRATEGY) == Z_OK);
	do {
		size_t n = MIN(rest.len, (size_t)GZIP_CHUNK);

		read_from(&stream, str_from(rest.p, n));
		rest = str_from(rest.p + n, rest.len - n);
		do {
			stream.next_out = chunk;
			stream.avail_out = sizeof(chunk);
			(void)deflate(&stream, rest.len == 0 ? Z_FINISH : Z_NO_FLUSH);
			buf_add(&out, chunk, sizeof(chunk) - stream.avail_out);
		} while (stream.avail_out == 0);
	} while (rest.len > 0);
	(void)deflateEnd(&stream);
	buf_fini(text);
	*text = out;
}
