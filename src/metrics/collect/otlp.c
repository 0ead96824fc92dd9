/* OpenTelemetry's metrics.
 *
 *	request: 1 resource metrics -> 1 resource (1 attributes), 2 scope metrics
 *	scope metrics: 1 scope, 2 metrics
 *	metric: 1 name, and one of 5 gauge, 7 sum, 9 histogram, 10 exponential
 *	gauge, ...: 1 points, 2 temporality, 3 is monotonic
 *
 * The attributes of the resource and of the point are the series' labels. A sum or
 * histogram that counts from another time on is another series: one of another
 * process, or of the same one after a reset. */
#include "metrics/collect/otlp.h"

#include <math.h>

#include "base/protobuf.h"
#include "metrics/collect/receiver.h"
#include "metrics/collect/decompress.h"

enum {
	TEMPORALITY_DELTA = 1,
	FLAG_NO_VALUE = 1,
	ATTRIBUTE_KEY_MAX = 256, /* bytes; of a longer one the key has a sum */
	SCALE_MIN = -10, /* of exponential histograms */
	SCALE_MAX = 20,
};

enum points { NUMBERS, TIMES, POWERS }; /* what the points of a metric are */

/* Where a point has its attributes and its flags. */
static const struct {
	unsigned attribute, flags;
} places[] = {
	[NUMBERS] = { PROTO_BYTES(7), PROTO_NUMBER(8) },
	[TIMES] = { PROTO_BYTES(9), PROTO_NUMBER(10) },
	[POWERS] = { PROTO_BYTES(1), PROTO_NUMBER(10) },
};

struct metric {
	struct str name;
	enum points points;
	bool is_gauge, is_delta;
	bool is_unclear; /* nobody knows what it grew from */
};

struct point {
	struct push_time at;
	bool has_no_value;
	double value; /* of a histogram: how many */
	struct str counts, bounds; /* of a histogram */
	struct str positive, negative; /* of an exponential one */
	int64_t scale;
	double zeros, zero_threshold;
};

struct otlp {
	struct push *push;
	struct arena *arena; /* of the request in hand */
	struct source_label labels[EXPOSE_LABELS_MAX];
	size_t n_labels;
	struct buf key;
	struct bucket buckets[PUSH_BUCKETS_MAX];
	size_t n_buckets;
};

static enum err
broken(struct diag *diag)
{
	return err_set(diag, ERR_SYNTAX, "no ExportMetricsServiceRequest");
}

/* -- whose it is ---------------------------------------------------------- */

/* Lists and maps are no text, and are left out. */
static struct str
read_any(struct otlp *otlp, struct str message)
{
	struct proto in = proto_from(message);
	struct str text = { NULL, 0 };
	struct proto_field f;

	while (proto_next(&in, &f))
		switch (f.tag) {
		case PROTO_BYTES(1):
			text = f.bytes;
			break;
		case PROTO_NUMBER(2):
			text = f.n != 0 ? STR("true") : STR("false");
			break;
		case PROTO_NUMBER(3):
			text = str_from_c(arena_printf(otlp->arena, "%lld",
			    (long long)f.n));
			break;
		case PROTO_DOUBLE(4):
			text = str_from_c(arena_printf(otlp->arena, "%.15g",
			    proto_double(&f)));
			break;
		}
	return text;
}

/* The command line of a Java process can have more bytes than all else. */
static void
add_to_key(struct otlp *otlp, struct str attribute)
{
	unsigned char sum[SHA256_SIZE];

	if (attribute.len <= ATTRIBUTE_KEY_MAX) {
		buf_add_str(&otlp->key, attribute);
		return;
	}
	sha256_bytes(attribute.p, attribute.len, sum);
	buf_add(&otlp->key, sum, sizeof(sum));
}

/* Who has more attributes than there is room for has the rest for the key only. */
static void
add_attribute(struct otlp *otlp, struct str message)
{
	struct proto in = proto_from(message);
	struct source_label label = { STR(""), { NULL, 0 } };
	struct proto_field f;

	add_to_key(otlp, message);
	while (proto_next(&in, &f))
		if (f.tag == PROTO_BYTES(1))
			label.name = f.bytes;
		else if (f.tag == PROTO_BYTES(2))
			label.value = read_any(otlp, f.bytes);
	if (label.value.p != NULL && otlp->n_labels < EXPOSE_LABELS_MAX)
		otlp->labels[otlp->n_labels++] = label;
}

/* -- histograms ----------------------------------------------------------- */

/* `n` more were not above `le`. */
static bool
add_bucket(struct otlp *otlp, double le, double n)
{
	size_t i = otlp->n_buckets;

	if (i == PUSH_BUCKETS_MAX)
		return false;
	otlp->buckets[i] = (struct bucket){ .le = le,
		.now = n + (i == 0 ? 0 : otlp->buckets[i - 1].now) };
	otlp->n_buckets++;
	return true;
}

static bool
read_times(struct otlp *otlp, const struct point *point)
{
	struct proto counts = proto_from(point->counts);
	struct proto bounds = proto_from(point->bounds);
	uint64_t n, bits;

	while (proto_next_fixed64(&counts, &n))
		if (!add_bucket(otlp, proto_next_fixed64(&bounds, &bits) ?
		    proto_as_double(bits) : INFINITY, (double)n))
			return false;
	return !counts.broken && !bounds.broken;
}

/* Buckets: 1 the first one's index, 2 counts. */
static struct proto
read_powers(struct str message, int64_t *ret_index)
{
	struct proto in = proto_from(message);
	struct str counts = { NULL, 0 };
	struct proto_field f;

	*ret_index = 0;
	while (proto_next(&in, &f))
		if (f.tag == PROTO_NUMBER(1))
			*ret_index = proto_zigzag(f.n);
		else if (f.tag == PROTO_BYTES(2))
			counts = f.bytes;
	return proto_from(counts);
}

/* Bucket i holds (2^(i / 2^scale), 2^((i + 1) / 2^scale)]. A coarser scale has every
 * second of these bounds, exactly: so what was counted at a finer one before is
 * found again. Empty buckets are left out, but for the lower bound of the next. */
static bool
read_exponential(struct otlp *otlp, const struct point *point)
{
	double below = point->zeros;
	struct proto counts;
	int64_t i;
	uint64_t n;

	if (point->scale < SCALE_MIN || point->scale > SCALE_MAX)
		return false;
	counts = read_powers(point->negative, &i);
	while (proto_next_number(&counts, &n))
		below += (double)n;
	if (below != 0 && !add_bucket(otlp, point->zero_threshold, below))
		return false;
	counts = read_powers(point->positive, &i);
	if (i < INT32_MIN || i > INT32_MAX)
		return false;
	for (; proto_next_number(&counts, &n); i++) {
		double low;

		if (n == 0)
			continue;
		low = exp2(ldexp((double)i, -(int)point->scale));
		if ((otlp->n_buckets == 0 ||
		    otlp->buckets[otlp->n_buckets - 1].le < low) &&
		    !add_bucket(otlp, low, 0))
			return false;
		if (!add_bucket(otlp, exp2(ldexp((double)i + 1,
		    -(int)point->scale)), (double)n))
			return false;
	}
	return !counts.broken;
}

/* -- points --------------------------------------------------------------- */

static void
read_value(enum points points, const struct proto_field *f, struct point *point)
{
	switch (f->tag) {
	case PROTO_DOUBLE(4): /* a number, or how many there are */
		point->value = points == NUMBERS ? proto_double(f) :
		    (double)f->n;
		break;
	case PROTO_FIXED64(6):
		point->value = (double)(int64_t)f->n;
		break;
	case PROTO_BYTES(6):
		point->counts = f->bytes;
		break;
	case PROTO_BYTES(7):
		point->bounds = f->bytes;
		break;
	case PROTO_NUMBER(6):
		point->scale = proto_zigzag(f->n);
		break;
	case PROTO_FIXED64(7):
		point->zeros = (double)f->n;
		break;
	case PROTO_BYTES(8):
		point->positive = f->bytes;
		break;
	case PROTO_BYTES(9):
		point->negative = f->bytes;
		break;
	case PROTO_DOUBLE(14):
		point->zero_threshold = proto_double(f);
		break;
	}
}

static bool
read_point(struct otlp *otlp, const struct metric *metric, struct str message,
    struct point *point)
{
	struct proto in = proto_from(message);
	struct proto_field f;

	*point = (struct point){ .at.is_delta = metric->is_delta };
	while (proto_next(&in, &f))
		if (f.tag == PROTO_FIXED64(2))
			point->at.since_ms = (int64_t)(f.n / NS_PER_MS);
		else if (f.tag == PROTO_FIXED64(3))
			point->at.ms = (int64_t)(f.n / NS_PER_MS);
		else if (f.tag == places[metric->points].attribute)
			add_attribute(otlp, f.bytes);
		else if (f.tag == places[metric->points].flags)
			point->has_no_value = f.n & FLAG_NO_VALUE;
		else
			read_value(metric->points, &f, point);
	if (!metric->is_gauge && !metric->is_delta)
		buf_add(&otlp->key, &point->at.since_ms,
		    sizeof(point->at.since_ms));
	return !in.broken;
}

/* A histogram, and how many it has counted: NAME_count, as a scrape has it. */
static void
take_histogram(struct otlp *otlp, const struct metric *metric,
    const struct point *point, struct expose_sample *s)
{
	bool is_good;

	otlp->n_buckets = 0;
	is_good = metric->points == TIMES ? read_times(otlp, point) :
	    read_exponential(otlp, point);
	push_read(otlp->push, otlp->n_buckets);
	if (is_good)
		push_times(otlp->push, s, otlp->buckets, otlp->n_buckets,
		    point->at);
	else
		push_bad(otlp->push);
	s->type = EXPOSE_HISTOGRAM;
	s->sample.name = str_from_c(arena_printf(otlp->arena, STR_FMT "_count",
	    STR_ARG(metric->name)));
	buf_add_c(&otlp->key, "_count");
	s->series = buf_str(&otlp->key);
	push_number(otlp->push, s, point->at);
}

static enum err
take_point(struct otlp *otlp, const struct metric *metric, struct str message,
    struct diag *diag)
{
	struct expose_sample s = { .family = metric->name };
	struct point point;
	enum err e = push_more(otlp->push, diag);

	if (e != OK)
		return e;
	if (!read_point(otlp, metric, message, &point))
		return broken(diag);
	if (metric->is_unclear || otlp->key.len > PUSH_KEY_MAX) {
		push_bad(otlp->push);
		return OK;
	}
	s.sample = (struct source_sample){ metric->name, otlp->labels,
		otlp->n_labels };
	s.series = buf_str(&otlp->key);
	s.value = point.value;
	s.type = metric->points != NUMBERS ? EXPOSE_TIMES :
	    metric->is_gauge ? EXPOSE_GAUGE : EXPOSE_COUNTER;
	if (point.has_no_value)
		push_end(otlp->push, s.series);
	else if (metric->points == NUMBERS)
		push_number(otlp->push, &s, point.at);
	else
		take_histogram(otlp, metric, &point, &s);
	return OK;
}

/* -- metrics -------------------------------------------------------------- */

static enum err
take_points(struct otlp *otlp, struct metric *metric, struct str message,
    struct diag *diag)
{
	size_t key_len = otlp->key.len, n_labels = otlp->n_labels;
	struct proto in = proto_from(message);
	struct proto_field f;
	bool is_monotonic = false;
	enum err e = OK;

	/* What they are may stand behind them. */
	while (proto_next(&in, &f))
		if (f.tag == PROTO_NUMBER(2))
			metric->is_delta = f.n == TEMPORALITY_DELTA;
		else if (f.tag == PROTO_NUMBER(3))
			is_monotonic = f.n != 0;
	if (in.broken)
		return broken(diag);
	if (metric->points == NUMBERS && !is_monotonic) {
		metric->is_unclear = metric->is_delta;
		metric->is_gauge = true;
	}
	in = proto_from(message);
	while (e == OK && proto_next(&in, &f)) {
		if (f.tag != PROTO_BYTES(1))
			continue;
		e = take_point(otlp, metric, f.bytes, diag);
		otlp->key.len = key_len;
		otlp->n_labels = n_labels;
	}
	return e;
}

static enum err
take_metric(struct otlp *otlp, struct str message, struct diag *diag)
{
	struct proto in = proto_from(message);
	struct metric metric = { .name = STR("") };
	size_t key_len = otlp->key.len;
	struct str points = { NULL, 0 };
	struct proto_field f;
	enum err e = OK;

	while (proto_next(&in, &f))
		switch (f.tag) {
		case PROTO_BYTES(1):
			metric.name = f.bytes;
			break;
		case PROTO_BYTES(5):
		case PROTO_BYTES(7):
			metric.points = NUMBERS;
			points = f.bytes;
			break;
		case PROTO_BYTES(9):
		case PROTO_BYTES(10):
			metric.points = f.tag == PROTO_BYTES(9) ? TIMES :
			    POWERS;
			points = f.bytes;
			break;
		}
	if (in.broken)
		return broken(diag);
	buf_add_str(&otlp->key, metric.name);
	buf_add_byte(&otlp->key, '\0');
	if (points.p != NULL)
		e = take_points(otlp, &metric, points, diag);
	otlp->key.len = key_len;
	return e;
}

static enum err
take_scope(struct otlp *otlp, struct str message, struct diag *diag)
{
	struct proto in = proto_from(message);
	size_t key_len = otlp->key.len;
	struct proto_field f;
	enum err e = OK;

	while (e == OK && proto_next(&in, &f))
		if (f.tag == PROTO_BYTES(1))
			buf_add_str(&otlp->key, f.bytes);
		else if (f.tag == PROTO_BYTES(2))
			e = take_metric(otlp, f.bytes, diag);
	otlp->key.len = key_len;
	return e == OK && in.broken ? broken(diag) : e;
}

/* The resource comes first, wherever it stands. */
static enum err
take_resource(struct otlp *otlp, struct str message, struct diag *diag)
{
	struct proto in = proto_from(message);
	struct proto_field f;
	enum err e = OK;

	buf_clear(&otlp->key);
	otlp->n_labels = 0;
	while (proto_next(&in, &f)) {
		struct proto resource = proto_from(f.bytes);
		struct proto_field attribute;

		while (f.tag == PROTO_BYTES(1) &&
		    proto_next(&resource, &attribute))
			if (attribute.tag == PROTO_BYTES(1))
				add_attribute(otlp, attribute.bytes);
	}
	if (in.broken)
		return broken(diag);
	in = proto_from(message);
	while (e == OK && proto_next(&in, &f))
		if (f.tag == PROTO_BYTES(2))
			e = take_scope(otlp, f.bytes, diag);
	return e;
}

/* -- requests ------------------------------------------------------------- */

static enum err
take_request(struct otlp *otlp, struct str message, struct diag *diag)
{
	struct proto in = proto_from(message);
	struct proto_field f;
	enum err e = OK;

	while (e == OK && proto_next(&in, &f))
		if (f.tag == PROTO_BYTES(1))
			e = take_resource(otlp, f.bytes, diag);
	return e == OK && in.broken ? broken(diag) : e;
}

enum err
otlp_take(struct otlp *otlp, const struct source_body *body, int64_t now_ms,
    struct diag *diag)
{
	struct buf plain = { 0 }, message = { 0 };
	enum err e = unpack(body->bytes, body->encoding, &plain, diag);

	push_begin(otlp->push, now_ms);
	if (e == OK && body->is_json)
		e = otlp_from_json(buf_str(&plain), &message, diag);
	if (e == OK)
		e = take_request(otlp,
		    buf_str(body->is_json ? &message : &plain), diag);
	arena_reset(otlp->arena);
	buf_fini(&plain);
	buf_fini(&message);
	return e;
}

/* ExportMetricsServiceResponse: 1 partial success (1 rejected points, 2 why). */
void
otlp_answer(const struct otlp *otlp, bool is_json, struct buf *ret)
{
	static const char why[] = "points that cannot be read, or for whose series "
	    "there is no room: regent_agent_source_samples_total tells them apart";
	size_t n = push_refused(otlp->push), begun;

	if (is_json) {
		buf_add_byte(ret, '{');
		if (n != 0)
			buf_printf(ret, "\"partialSuccess\":{"
			    "\"rejectedDataPoints\":\"%zu\","
			    "\"errorMessage\":\"%s\"}", n, why);
		buf_add_byte(ret, '}');
	} else if (n != 0) {
		begun = proto_begin(ret, 1);
		proto_put_number(ret, 1, n);
		proto_add_bytes(ret, 2, str_from_c(why));
		proto_end(ret, begun);
	}
}

void
otlp_poll(struct otlp *otlp, int64_t now_ms)
{
	push_poll(otlp->push, now_ms);
}

enum err
otlp_open(struct arena *arena, struct value config,
    const struct source_owner *owner, struct otlp **ret, struct diag *diag)
{
	struct push *push = NULL;
	enum err e = push_open(arena, config, owner, "otlp", &push, diag);

	if (e != OK)
		return e;
	*ret = mem_zalloc(sizeof(**ret));
	(*ret)->push = push;
	(*ret)->arena = arena_new();
	return OK;
}

void
otlp_close(struct otlp *otlp)
{
	if (otlp == NULL)
		return;
	push_close(otlp->push);
	arena_free(otlp->arena);
	buf_fini(&otlp->key);
	mem_free(otlp);
}
