/* Expands the spans and deltas of a native histogram. The field numbers are:
 *
 *   histogram  1 or 2 count, 3 sum, 4 schema, 5 zero threshold, 6 or 7 zero count, 11 spans,
 *              12 deltas or 13 counts, 14 reset hint, 15 timestamp
 *   span       1 offset from the previous span, 2 length
 *
 * Of two alternatives, the first has integers and the second has floats. Durations are not
 * negative, so the negative buckets are ignored. */
#include "metrics/collect/native_histogram.h"

#include "base/protobuf.h"

enum { SCHEMA_MIN = -4, SCHEMA_MAX = 8, RESET_HINT_GAUGE = 3 };

struct decoder {
	int64_t schema;
	double zeros, zero_threshold;
	struct proto counts; /* Those that no span has used yet. */
	bool has_floats, is_gauge;
	int64_t index; /* Of the next bucket. */
	double count; /* Of the previous bucket. */
};

static void
read_field(struct decoder *d, const struct proto_field *f, struct native_histogram *histogram)
{
	switch (f->tag) {
	case PROTO_NUMBER(1):
		histogram->count = (double)f->n;
		break;
	case PROTO_DOUBLE(2):
		histogram->count = proto_double(f);
		break;
	case PROTO_DOUBLE(3):
		histogram->sum = proto_double(f);
		break;
	case PROTO_NUMBER(4):
		d->schema = proto_zigzag(f->n);
		break;
	case PROTO_DOUBLE(5):
		d->zero_threshold = proto_double(f);
		break;
	case PROTO_NUMBER(6):
		d->zeros = (double)f->n;
		break;
	case PROTO_DOUBLE(7):
		d->zeros = proto_double(f);
		break;
	case PROTO_BYTES(12):
	case PROTO_BYTES(13):
		d->counts = proto_from(f->bytes);
		d->has_floats = f->tag == PROTO_BYTES(13);
		break;
	case PROTO_NUMBER(14):
		d->is_gauge = f->n == RESET_HINT_GAUGE;
		break;
	case PROTO_NUMBER(15):
		histogram->time_ms = (int64_t)f->n;
		break;
	}
}

static bool
next_count(struct decoder *d)
{
	uint64_t n;

	if (!(d->has_floats ? proto_next_fixed64(&d->counts, &n) :
			      proto_next_number(&d->counts, &n)))
		return false;
	d->count = d->has_floats ? proto_as_double(n) : d->count + (double)proto_zigzag(n);
	return d->count >= 0;
}

/* Each bucket consumes a count, so the size of the message bounds the work. */
static bool
read_span(struct decoder *d, struct str message, struct bucket_list *buckets)
{
	struct proto in = proto_from(message);
	struct proto_field f;
	uint64_t length = 0;

	while (proto_next(&in, &f))
		if (f.tag == PROTO_NUMBER(1))
			d->index += proto_zigzag((uint32_t)f.n);
		else if (f.tag == PROTO_NUMBER(2))
			length = f.n;
	/* Prometheus numbers a bucket by its upper bound. */
	for (; length != 0; length--, d->index++)
		if (!next_count(d) ||
		    !bucket_list_add_exponential(buckets, (int)d->schema, d->index - 1, d->count))
			return false;
	return !in.malformed;
}

bool
native_histogram_decode(struct str message, struct native_histogram *ret)
{
	struct decoder d = { .counts = proto_from(STR("")) };
	struct proto in = proto_from(message);
	struct proto_field f;

	ret->time_ms = 0;
	ret->count = ret->sum = 0;
	ret->buckets.n = 0;
	while (proto_next(&in, &f))
		read_field(&d, &f, ret);
	if (in.malformed || d.is_gauge || d.schema < SCHEMA_MIN || d.schema > SCHEMA_MAX)
		return false;
	if (d.zeros != 0 && !bucket_list_add(&ret->buckets, d.zero_threshold, d.zeros))
		return false;
	in = proto_from(message);
	while (proto_next(&in, &f))
		if (f.tag == PROTO_BYTES(11) && !read_span(&d, f.bytes, &ret->buckets))
			return false;
	return true;
}
