/* Backups from anywhere: as they are, and as the rows of one whose head and digest
 * are right, so that more than those is read. */
#include "storage/state/state.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	unsigned char digest[SHA256_SIZE];
	const struct wire_backup about = { .cluster = STR("c0ffee"),
		.program = STR("fuzz"), .timeline = 1, .revision = 1 };
	struct buf file = { 0 };
	struct diag diag = { 0 };

	IGNORE_RESULT(state_judge_backup(str_from((const char *)data, size), &diag));
	wire_backup_begin(&about, &file);
	buf_add(&file, data, size);
	sha256_bytes(file.data, file.len, digest);
	buf_add(&file, digest, sizeof(digest));
	IGNORE_RESULT(state_judge_backup(buf_str(&file), &diag));
	buf_fini(&file);
	return 0;
}
