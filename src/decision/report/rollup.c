/* The stored form of rollups. A record is the start and the length of its interval
 * as varints, followed by three Protocol Buffers fields per target. A report reads
 * millions of rollups, which is why they are not rows. */
#include "base/protobuf.h"
#include "decision/report/report.h"

enum { FIELD_KEY = 1, FIELD_REASON, FIELD_NUMBERS };
/* Times of this size still fit into nanoseconds when they are added. */
#define TIME_MAX_S (UINT64_C(1) << 32)

void
rollup_encode(const struct rollup *rollup, struct buf *record)
{
	size_t start;

	if (record->len == 0) {
		proto_add_number(record, (uint64_t)rollup->from_s);
		proto_add_number(record, (uint64_t)(rollup->to_s - rollup->from_s));
	}
	proto_add_bytes(record, FIELD_KEY, rollup->key);
	proto_add_bytes(record, FIELD_REASON, rollup->reason);
	start = proto_begin(record, FIELD_NUMBERS);
	for (size_t i = 0; i < ROLLUP_FIELDS; i++)
		proto_add_number(record, (uint64_t)rollup->n[i]);
	proto_end(record, start);
}

static bool
decode_numbers(struct str bytes, struct rollup *rollup)
{
	struct proto in = proto_from(bytes);

	for (size_t i = 0; i < ROLLUP_FIELDS; i++) {
		uint64_t n;

		if (!proto_next_number(&in, &n) || n > UINT32_MAX)
			return false;
		rollup->n[i] = (int64_t)n;
	}
	return rollup->n[ROLLUP_COVERED_S] <= rollup->to_s - rollup->from_s;
}

bool
rollup_decode(struct str record, rollup_fn *fn, void *data)
{
	struct rollup rollup = { .key = STR(""), .reason = STR("") };
	struct proto in = proto_from(record);
	struct proto_field field;
	uint64_t from_s, length_s;

	if (!proto_next_number(&in, &from_s) || !proto_next_number(&in, &length_s) ||
	    from_s > TIME_MAX_S || length_s > TIME_MAX_S)
		return false;
	rollup.from_s = (int64_t)from_s;
	rollup.to_s = (int64_t)(from_s + length_s);
	while (proto_next(&in, &field)) {
		if (field.tag == PROTO_BYTES(FIELD_KEY))
			rollup.key = field.bytes;
		if (field.tag == PROTO_BYTES(FIELD_REASON))
			rollup.reason = field.bytes;
		if (field.tag != PROTO_BYTES(FIELD_NUMBERS))
			continue;
		if (rollup.reason.len > ROLLUP_REASON_MAX || !decode_numbers(field.bytes, &rollup))
			return false;
		fn(data, &rollup);
	}
	return !in.malformed;
}
