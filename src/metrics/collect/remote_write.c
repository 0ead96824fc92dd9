/* Decoder for Prometheus remote write 1.0.
 *
 *   WriteRequest { repeated TimeSeries timeseries = 1; }
 *   TimeSeries { repeated Label labels = 1; repeated Sample samples = 2; }
 *   Label { string name = 1; string value = 2; }
 *   Sample { double value = 1; int64 timestamp = 2; }
 *
 * Metadata is ignored: counters are recognized by their OpenMetrics suffix.
 * A histogram's buckets and sum are separate series and may arrive in any order,
 * over several requests. */
#include "metrics/collect/remote_write.h"

#include <math.h>

#include "base/protobuf.h"
#include "metrics/collect/push_receiver.h"
#include "metrics/collect/decompress.h"

#define STALE UINT64_C(0x7ff0000000000002) /* Prometheus' staleness marker. */

struct remote {
	struct push *push;
	struct sample_label labels[EXPOSE_LABELS_MAX];
	struct buf key;
	struct buf histogram_key; /* For NAME_sum, the key of NAME_bucket; otherwise empty. */
};

/* The series being decoded. */
struct remote_series {
	struct exposition_sample s;
	bool is_bucket;
	double le;
};

/* -- Labels -- */

static struct sample_label
read_label(struct str message, bool *ret_broken)
{
	struct proto in = proto_from(message);
	struct sample_label label = { STR(""), STR("") };
	struct proto_field f;

	while (proto_next(&in, &f))
		if (f.tag == PROTO_BYTES(1))
			label.name = f.bytes;
		else if (f.tag == PROTO_BYTES(2))
			label.value = f.bytes;
	*ret_broken |= in.malformed;
	return label;
}

/* Ends the key with the metric's name, and derives the key of a sum's histogram. */
static void
finish_keys(struct remote *remote, struct str name)
{
	buf_add_byte(&remote->key, '\0');
	buf_add_str(&remote->key, name);
	buf_clear(&remote->histogram_key);
	if (str_ends_with(name, STR("_sum"))) {
		buf_add_str(&remote->histogram_key,
		    str_from(remote->key.data, remote->key.len - strlen("_sum")));
		buf_add_c(&remote->histogram_key, "_bucket");
	}
}

/* Builds the series key from the encoded labels. The "le" label of a bucket is
 * excluded, so that all buckets of a histogram share a key. */
static bool
read_labels(struct remote *remote, struct str message, struct remote_series *ret)
{
	struct proto in = proto_from(message);
	struct metric_sample *sample = &ret->s.sample;
	struct proto_field f;
	struct str le = { NULL, 0 }, le_bytes = { NULL, 0 };
	bool broken = false, too_many = false;

	*ret = (struct remote_series){ .s.sample = { STR(""), remote->labels, 0 } };
	buf_clear(&remote->key);
	while (proto_next(&in, &f)) {
		struct sample_label label;

		if (f.tag != PROTO_BYTES(1))
			continue;
		label = read_label(f.bytes, &broken);
		if (str_eq_c(label.name, "le")) {
			le = label.value;
			le_bytes = f.bytes;
			continue;
		}
		if (str_eq_c(label.name, "__name__")) {
			sample->name = label.value;
			continue;
		}
		buf_add_str(&remote->key, f.bytes);
		if (sample->n_labels < EXPOSE_LABELS_MAX)
			remote->labels[sample->n_labels++] = label;
		else
			too_many = true;
	}
	ret->s.family = sample->name;
	if (str_ends_with(sample->name, STR("_bucket")) && exposition_parse_number(le, &ret->le) &&
	    !isnan(ret->le)) {
		sample->name.len -= strlen("_bucket");
		ret->s.type = EXPOSE_FULL_HISTOGRAM;
		ret->is_bucket = true;
	} else {
		buf_add_str(&remote->key, le_bytes);
		if (str_ends_with(sample->name, STR("_total")))
			ret->s.type = EXPOSE_COUNTER;
	}
	finish_keys(remote, ret->s.family);
	ret->s.series = buf_str(&remote->key);
	return !in.malformed && !broken && !too_many && sample->name.len != 0 &&
	    ret->s.series.len <= PUSH_KEY_MAX;
}

/* -- Samples -- */

static bool
ingest_sample(struct remote *remote, struct remote_series *series, struct str message)
{
	struct proto in = proto_from(message);
	struct proto_field f;
	uint64_t bits = 0;
	int64_t time_ms = 0;

	while (proto_next(&in, &f))
		if (f.tag == PROTO_DOUBLE(1))
			bits = f.n;
		else if (f.tag == PROTO_NUMBER(2))
			time_ms = (int64_t)f.n;
	if (in.malformed)
		return false;
	series->s.value = proto_as_double(bits);
	if (remote->histogram_key.len != 0)
		push_sum(remote->push, buf_str(&remote->histogram_key), series->s.value, time_ms);
	if (bits == STALE)
		push_mark_stale(remote->push, series->s.series);
	else if (series->is_bucket)
		push_bucket(remote->push, &series->s, series->le, time_ms);
	else
		push_number(remote->push, &series->s, (struct push_time){ .ms = time_ms });
	return true;
}

static enum err
ingest_series(struct remote *remote, struct str message, struct diag *diag)
{
	struct proto in = proto_from(message);
	struct remote_series series;
	struct proto_field f;
	enum err e = OK;

	if (!read_labels(remote, message, &series)) {
		e = push_next_sample(remote->push, diag);
		push_reject_sample(remote->push);
		return e;
	}
	while (e == OK && proto_next(&in, &f)) {
		if (f.tag != PROTO_BYTES(2))
			continue;
		e = push_next_sample(remote->push, diag);
		if (e == OK && !ingest_sample(remote, &series, f.bytes))
			e = err_set(diag, ERR_SYNTAX, "malformed sample");
	}
	return e;
}

enum err
remote_write_ingest(struct remote *remote, struct str body, struct str namespace, int64_t now_ms,
    struct diag *diag)
{
	struct buf plain = { 0 };
	struct proto_field f;
	struct proto in;
	enum err e = decompress_body(body, "snappy", &plain, diag);

	push_begin(remote->push, namespace, now_ms);
	in = proto_from(buf_str(&plain));
	while (e == OK && proto_next(&in, &f))
		if (f.tag == PROTO_BYTES(1))
			e = ingest_series(remote, f.bytes, diag);
	if (e == OK && in.malformed)
		e = err_set(diag, ERR_SYNTAX, "body is not a valid WriteRequest");
	buf_fini(&plain);
	return e;
}

void
remote_write_poll(struct remote *remote, int64_t now_ms)
{
	push_poll(remote->push, now_ms);
}

enum err
remote_write_open(struct arena *arena, struct value config, const struct collector_sink *owner,
    struct remote **ret, struct diag *diag)
{
	struct push *push = NULL;
	enum err e = push_open(arena, config, owner, "remote_write", &push, diag);

	if (e != OK)
		return e;
	*ret = mem_zalloc(sizeof(**ret));
	(*ret)->push = push;
	return OK;
}

void
remote_write_close(struct remote *remote)
{
	if (remote == NULL)
		return;
	push_close(remote->push);
	buf_fini(&remote->key);
	buf_fini(&remote->histogram_key);
	mem_free(remote);
}
