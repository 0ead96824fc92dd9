/* Checksummed text files. The last line is "sum HEX", the SHA-256 of all
 * preceding lines. */
#include "storage/raft/checksum_file.h"

#include <string.h>

enum err
checksum_file_save(const char *path, struct buf *lines, struct diag *diag)
{
	char sum[SHA256_HEX_SIZE];

	sha256_hex(lines->data, lines->len, sum);
	buf_printf(lines, "sum %s\n", sum);
	return file_write_atomic(path, lines->data, lines->len, diag);
}

bool
checksum_file_verify(struct buf *lines)
{
	enum { LAST = 4 + SHA256_HEX_SIZE }; /* "sum ", digits, newline */
	char sum[SHA256_HEX_SIZE];
	const char *last;

	if (lines->len < LAST)
		return false;
	lines->len -= LAST;
	last = lines->data + lines->len;
	sha256_hex(lines->data, lines->len, sum);
	return memcmp(last, "sum ", 4) == 0 &&
	    memcmp(last + 4, sum, SHA256_HEX_SIZE - 1) == 0 &&
	    last[LAST - 1] == '\n';
}
