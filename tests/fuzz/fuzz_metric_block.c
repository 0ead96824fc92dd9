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
	unsigned char digest[SHA256_SIZE], header[SLOT_HEADER] = "RGS2";
	size_t i;

	sha256_bytes(data, size, digest);
	for (i = 0; i < 4; i++)
		header[4 + i] = (unsigned char)(size >> 8 * i);
	memcpy(header + 8, digest, 8);
	buf_add(buf, header, sizeof(header));
	buf_add(buf, data, size);
}

static void
check(struct fleet *fleet, const struct slot_span *span)
{
	static struct signal_stats stats;
	struct fleet *restored = fleet_new();
	struct buf encoded = { 0 };
	struct slot_span same;
	struct diag diag = { 0 };
	size_t size;

	fleet_slots_done(fleet);
	fleet_read(fleet, STR("eu/a/circuit/c"), 60,
	    span->start_s + SIGNAL_TEN_S, &stats);
	fleet_listen(fleet, span->start_s + SIGNAL_TEN_S);
	IGNORE_RESULT(fleet_slot_write(fleet, span, false, &encoded));
	must(slot_peek(buf_str(&encoded), &size, &same, &diag) == OK);
	must(size == encoded.len && same.start_s == span->start_s);
	must(fleet_slot_read(restored, buf_str(&encoded), &diag) == OK);
	buf_fini(&encoded);
	fleet_free(restored);
}

/* Checks that one region can be extracted from an accepted block and loaded again. */
static void
check_part(struct fleet *fleet, struct str record)
{
	struct buf part = { 0 };
	struct diag diag = { 0 };

	must(slot_of_region(record, STR("eu"), &part, &diag) == OK);
	must(fleet_slot_read(fleet, buf_str(&part), &diag) == OK);
	buf_fini(&part);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct fleet *fleet = fleet_new();
	struct buf buf = { 0 };
	struct slot_span span;
	struct diag diag = { 0 };
	size_t length;

	IGNORE_RESULT(fleet_slot_read(fleet, str_from((const char *)data, size),
	    &diag));
	with_header(data, size, &buf);
	if (fleet_slot_read(fleet, buf_str(&buf), &diag) == OK) {
		must(slot_peek(buf_str(&buf), &length, &span, &diag) == OK);
		check(fleet, &span);
		check_part(fleet, buf_str(&buf));
	}
	buf_fini(&buf);
	fleet_free(fleet);
	return 0;
}
