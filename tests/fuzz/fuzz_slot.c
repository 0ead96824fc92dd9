/* Closed slots, of a disk or of another member: the payload is what the fuzzer
 * says, behind a header that fits it, so that more than the checksum is read.
 * What is taken can be read, written, and read back. */
#include <stdlib.h>

#include "metrics/window/window.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void
must(bool holds)
{
	if (!holds)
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
	struct fleet *back = fleet_new();
	struct buf again = { 0 };
	struct slot_span same;
	struct diag diag = { 0 };
	size_t size;

	fleet_slots_done(fleet);
	fleet_read(fleet, STR("eu/a/circuit/c"), 60,
	    span->start_s + SIGNAL_TEN_S, &stats);
	fleet_listen(fleet, span->start_s + SIGNAL_TEN_S);
	IGNORE_RESULT(fleet_slot_write(fleet, span, false, &again));
	must(slot_peek(buf_str(&again), &size, &same, &diag) == OK);
	must(size == again.len && same.start_s == span->start_s);
	must(fleet_slot_read(back, buf_str(&again), &diag) == OK);
	buf_fini(&again);
	fleet_free(back);
}

/* What may be read may be read of one region, and again. */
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
