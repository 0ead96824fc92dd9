/* Chapters of history, of a disk that is damaged: what the fuzzer says stands behind a
 * header that fits it, once as records that were written, once as the index of packed
 * ones. What is taken can be packed, and read back. */
#include <stdlib.h>

#include "storage/history/internal.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void
must(bool holds)
{
	if (!holds)
		abort();
}

static void
check_written(struct str bytes)
{
	const struct history_query all = { .from_ns = INT64_MIN };
	struct loaded loaded = { 0 }, back = { 0 };
	struct chapter chapter = { 0 };
	struct buf file = { 0 }, packed = { 0 };
	struct diag diag = { 0 };

	batch_put(bytes, &file);
	must(chapter_scan(buf_str(&file), &loaded) == file.len);
	for (size_t i = 0; i < loaded.records.n; i++)
		chapter_note(&chapter, &loaded.records.items[i]);
	if (chapter.records != 0) {
		chapter_pack(&chapter, &loaded, &packed);
		must(chapter_unpack(buf_str(&packed), &all, &back, &diag) ==
		    OK);
		must(back.records.n == loaded.records.n);
	}
	chapter_fini(&chapter);
	loaded_fini(&loaded);
	loaded_fini(&back);
	buf_fini(&file);
	buf_fini(&packed);
}

/* The first half is the index, the second one the frames. */
static void
check_packed(struct str bytes)
{
	const struct history_query query = { .region = STR("eu") };
	unsigned char digest[SHA256_SIZE];
	struct loaded loaded = { 0 };
	struct diag diag = { 0 };
	struct buf file = { 0 };

	sha256_bytes(bytes.p, bytes.len / 2, digest);
	buf_add_c(&file, "RGHP");
	buf_add_u32(&file, (uint32_t)(bytes.len / 2));
	buf_add(&file, digest, 8);
	buf_add_str(&file, bytes);
	IGNORE_RESULT(chapter_unpack(buf_str(&file), &query, &loaded, &diag));
	loaded_fini(&loaded);
	buf_fini(&file);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct str bytes = str_from(size == 0 ? "" : (const char *)data, size);

	check_written(bytes);
	check_packed(bytes);
	return 0;
}
