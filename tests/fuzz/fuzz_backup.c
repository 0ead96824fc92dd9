/* Fuzzes backup verification. The input is used as a whole file, and as the
 * rows of a file with a valid header and digest, so that the row parser is
 * reached. */
#include "storage/state/state.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	unsigned char digest[SHA256_SIZE];
	const struct wire_backup header = { .cluster = STR("c0ffee"),
		.program = STR("fuzz"), .timeline = 1, .revision = 1 };
	struct buf file = { 0 };
	struct diag diag = { 0 };

	IGNORE_RESULT(state_verify_backup(str_from((const char *)data, size),
	    &diag));
	wire_backup_begin(&header, &file);
	buf_add(&file, data, size);
	sha256_bytes(file.data, file.len, digest);
	buf_add(&file, digest, sizeof(digest));
	IGNORE_RESULT(state_verify_backup(buf_str(&file), &diag));
	buf_fini(&file);
	return 0;
}
