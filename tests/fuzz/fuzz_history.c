/* Fuzzes the readers for history segments, to simulate disk corruption. The
 * input gets a valid header and is read as appended records and as a compressed
 * segment. Accepted records must survive compression. */
#include <stdlib.h>

#include "storage/history/internal.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void
must(bool condition)
{
	if (!condition)
		abort();
}

static void
check_uncompressed(struct str bytes)
{
	const struct history_query all = { .from_ns = INT64_MIN };
	struct loaded_segment loaded = { 0 }, unpacked = { 0 };
	struct history_segment chapter = { 0 };
	struct buf file = { 0 }, packed = { 0 };
	struct diag diag = { 0 };

	batch_put(bytes, STR(""), &file);
	must(segment_scan(buf_str(&file), &loaded) == file.len);
	for (size_t i = 0; i < loaded.records.n; i++)
		segment_add_record(&chapter, &loaded.records.items[i]);
	if (chapter.records != 0) {
		segment_compress(&chapter, &loaded, &packed);
		must(segment_decompress(buf_str(&packed), &all, &unpacked, &diag) == OK);
		must(unpacked.records.n == loaded.records.n);
	}
	segment_fini(&chapter);
	loaded_fini(&loaded);
	loaded_fini(&unpacked);
	buf_fini(&file);
	buf_fini(&packed);
}

/* Uses the first half of the input as the index and the second half as the frames. */
static void
check_compressed(struct str bytes)
{
	const struct history_query query = { .region = STR("eu") };
	unsigned char digest[SHA256_SIZE];
	struct loaded_segment loaded = { 0 };
	struct diag diag = { 0 };
	struct buf file = { 0 };

	sha256_bytes(bytes.p, bytes.len / 2, digest);
	buf_add_c(&file, "RGHP");
	buf_add_u32(&file, (uint32_t)(bytes.len / 2));
	buf_add(&file, digest, 8);
	buf_add_str(&file, bytes);
	(void)segment_decompress(buf_str(&file), &query, &loaded, &diag);
	loaded_fini(&loaded);
	buf_fini(&file);
}

/* Uses the input as the frame of a batch, and as the records before it. */
static void
check_batch_frame(struct str bytes)
{
	struct buf records = { 0 };

	buf_add_str(&records, bytes);
	must(history_decompress_batch(bytes, &records) || records.len == bytes.len);
	buf_fini(&records);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct str bytes = str_from(size == 0 ? "" : (const char *)data, size);

	check_uncompressed(bytes);
	check_compressed(bytes);
	check_batch_frame(bytes);
	return 0;
}
