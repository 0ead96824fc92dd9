/* Fuzzes the reader for persisted metric blocks, which come from disk or from
 * another member. The input gets a valid header and checksum, so that the
 * payload parser is reached. An accepted block must round-trip. */
#include <stdlib.h>

#include "metrics/window/window.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void
must(bool condition)
{
	if (!condition)
		abort();
}

static void
with_header(const uint8_t *data, size_t size, struct buf *buf)
{
	unsigned char digest[SHA256_SIZE], header[BLOCK_HEADER_SIZE] = "RGS1";
	size_t i;

	sha256_bytes(data, size, digest);
	for (i = 0; i < 4; i++)
		header[4 + i] = (unsigned char)(size >> 8 * i);
	memcpy(header + 8, digest, 8);
	buf_add(buf, header, sizeof(header));
	buf_add(buf, data, size);
}

static void
check(struct window_store *fleet, const struct block_span *span)
{
	static struct window_stats stats;
	struct window_store *restored = window_store_new();
	struct buf encoded = { 0 };
	struct block_span same;
	struct diag diag = { 0 };
	size_t size;

	window_store_restore_end(fleet);
	window_store_read(fleet, STR("eu/a/circuit/c"), 60, span->start_s + WINDOW_INTERVAL_S,
	    &stats);
	window_store_tick(fleet, span->start_s + WINDOW_INTERVAL_S);
	(void)window_store_write_block(fleet, span, false, &encoded);
	must(metric_block_peek(buf_str(&encoded), &size, &same, &diag) == OK);
	must(size == encoded.len && same.start_s == span->start_s);
	must(window_store_restore_block(restored, buf_str(&encoded), &diag) == OK);
	buf_fini(&encoded);
	window_store_free(restored);
}

/* Checks that one region can be extracted from an accepted block and loaded again. */
static void
check_part(struct window_store *fleet, struct str record)
{
	struct buf part = { 0 };
	struct diag diag = { 0 };

	must(metric_block_filter_region(record, STR("eu"), &part, &diag) == OK);
	must(window_store_restore_block(fleet, buf_str(&part), &diag) == OK);
	buf_fini(&part);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct window_store *fleet = window_store_new();
	struct buf buf = { 0 };
	struct block_span span;
	struct diag diag = { 0 };
	size_t length;

	(void)window_store_restore_block(fleet, str_from((const char *)data, size), &diag);
	with_header(data, size, &buf);
	if (window_store_restore_block(fleet, buf_str(&buf), &diag) == OK) {
		must(metric_block_peek(buf_str(&buf), &length, &span, &diag) == OK);
		check(fleet, &span);
		check_part(fleet, buf_str(&buf));
	}
	buf_fini(&buf);
	window_store_free(fleet);
	return 0;
}
