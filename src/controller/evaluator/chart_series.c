/* Round-robin time series with two resolutions. Values are stored as bfloat16, which
 * is exact to 0.4%. Neighbors are similar, so each block of them is bit-packed without loss,
 * as offsets from a base (frame-of-reference coding). */
#include "controller/evaluator/chart_series.h"

#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#define NO_POINT UINT16_C(0x7fc0) /* NaN in bfloat16 */

enum {
	/* The extra minute allows for the clock of a client that asks for an hour. */
	FINE_POINTS = (CHART_FINE_SPAN_S + CHART_COARSE_S) / CHART_FINE_S,
	COARSE_POINTS = CHART_SPAN_S / CHART_COARSE_S + 1,
	BLOCK_POINTS = 64, /* the bits of a word */
	BLOCKS = (FINE_POINTS + COARSE_POINTS + BLOCK_POINTS - 1) / BLOCK_POINTS,
};

/* Gaps and zeros have their own codes, because they are far from other values. */
enum { CODE_NO_POINT, CODE_ZERO, CODE_BASE };

struct frame {
	uint16_t base; /* the point that CODE_BASE stands for */
	uint8_t bits; /* per code */
	uint8_t offset; /* of the block's first word */
};

static const struct ring {
	int64_t step_s, n, offset;
} fine = { CHART_FINE_S, FINE_POINTS, 0 }, coarse = { CHART_COARSE_S, COARSE_POINTS, FINE_POINTS };

struct chart_metric {
	int64_t last_s; /* start of the newest 10-second interval */
	uint64_t *words; /* word J of a block holds bit J of each of its codes */
	struct frame frames[BLOCKS];
	char name[];
};

/* Blocks */

static uint16_t
block_get(const struct chart_metric *metric, size_t i)
{
	const struct frame *frame = &metric->frames[i / BLOCK_POINTS];
	uint32_t code = 0;

	for (unsigned j = 0; j < frame->bits; j++)
		code |= (uint32_t)(metric->words[frame->offset + j] >> i % BLOCK_POINTS & 1) << j;
	return code == CODE_NO_POINT ? NO_POINT :
	    code == CODE_ZERO	     ? 0 :
				       (uint16_t)(frame->base + code - CODE_BASE);
}

/* Returns false if the point does not fit the frame of its block. */
static bool
block_try_set(struct chart_metric *metric, size_t i, uint16_t point)
{
	const struct frame *frame = &metric->frames[i / BLOCK_POINTS];
	uint32_t code = point == NO_POINT ? CODE_NO_POINT :
	    point == 0			  ? CODE_ZERO :
					    (uint16_t)(point - frame->base) + (uint32_t)CODE_BASE;
	uint64_t bit = UINT64_C(1) << i % BLOCK_POINTS;

	if (code >> frame->bits != 0)
		return false;
	for (unsigned j = 0; j < frame->bits; j++) {
		uint64_t *word = &metric->words[frame->offset + j];

		*word = code >> j & 1 ? *word | bit : *word & ~bit;
	}
	return true;
}

/* Changes the number of words of a block. If it differs, the block loses its points. */
static void
block_resize(struct chart_metric *metric, struct frame *frame, unsigned bits)
{
	struct frame *last = &metric->frames[BLOCKS - 1];
	size_t end = (size_t)frame->offset + frame->bits, n_after = last->offset + last->bits - end;
	uint64_t *words;

	if (bits == frame->bits)
		return;
	words = mem_calloc(frame->offset + bits + n_after, sizeof(*words));
	for (size_t k = 0; k < frame->offset; k++)
		words[k] = metric->words[k];
	for (size_t k = 0; k < n_after; k++)
		words[frame->offset + bits + k] = metric->words[end + k];
	mem_free(metric->words);
	metric->words = words;
	for (struct frame *next = frame + 1; next <= last; next++)
		next->offset = (uint8_t)(next->offset + bits - frame->bits);
	frame->bits = (uint8_t)bits;
}

/* Returns a bit for each point that the block has. */
static uint64_t
block_points(const struct chart_metric *metric, const struct frame *frame)
{
	uint64_t present = 0;

	for (unsigned j = 0; j < frame->bits; j++)
		present |= metric->words[frame->offset + j];
	return present;
}

/* Sets a point, and gives its block the narrowest frame, centered on its points. */
static void
block_repack(struct chart_metric *metric, size_t i, uint16_t point)
{
	struct frame *frame = &metric->frames[i / BLOCK_POINTS];
	size_t first = i - i % BLOCK_POINTS;
	uint32_t min = UINT16_MAX, max = 0, top_code = CODE_NO_POINT;
	uint64_t present = block_points(metric, frame) | UINT64_C(1) << (i - first);
	uint16_t points[BLOCK_POINTS];
	unsigned bits = 0;

	for (uint64_t rest = present; rest != 0; rest &= rest - 1) {
		size_t k = (size_t)__builtin_ctzll(rest);

		points[k] = first + k == i ? point : block_get(metric, first + k);
		if (points[k] == 0) {
			top_code = CODE_ZERO;
		} else if (points[k] != NO_POINT) {
			min = MIN(min, (uint32_t)points[k]);
			max = MAX(max, (uint32_t)points[k]);
		}
	}
	if (min <= max)
		top_code = CODE_BASE + max - min;
	while (top_code >> bits != 0)
		bits++;
	block_resize(metric, frame, bits);
	frame->base = (uint16_t)(min - MIN(min, ((1u << bits) - 1 - top_code) / 2));
	for (uint64_t rest = present; rest != 0; rest &= rest - 1) {
		size_t k = (size_t)__builtin_ctzll(rest);

		MUST(block_try_set(metric, first + k, points[k]));
	}
}

/* At the end of a block, the points that needed a wider frame may have been overwritten. */
static void
block_set(struct chart_metric *metric, size_t i, uint16_t point)
{
	bool ends_block = (i + 1) % BLOCK_POINTS == 0 || i + 1 == FINE_POINTS + COARSE_POINTS;

	if ((ends_block && block_get(metric, i) == NO_POINT && point != NO_POINT) ||
	    !block_try_set(metric, i, point))
		block_repack(metric, i, point);
}

static void
metric_free(struct chart_metric *metric)
{
	mem_free(metric->words);
	mem_free(metric);
}

/* Rings */

/* Returns the index of the point that contains `at_s`, or -1. */
static int64_t
point_index(const struct chart_metric *metric, const struct ring *ring, int64_t at_s)
{
	int64_t step = at_s / ring->step_s, last = metric->last_s / ring->step_s;

	return at_s < 0 || step > last || step <= last - ring->n ? -1 :
								   ring->offset + step % ring->n;
}

static float
point_get(const struct chart_metric *metric, const struct ring *ring, int64_t at_s)
{
	int64_t i = point_index(metric, ring, at_s);
	uint32_t bits = (uint32_t)(i < 0 ? NO_POINT : block_get(metric, (size_t)i)) << 16;
	float f;

	memcpy(&f, &bits, sizeof(f));
	return f;
}

/* Returns false if the ring already has this point. */
static bool
point_set(struct chart_metric *metric, const struct ring *ring, int64_t at_s, float f)
{
	int64_t i = point_index(metric, ring, at_s);
	uint16_t point;
	uint32_t bits;

	memcpy(&bits, &f, sizeof(bits));
	point = isfinite(f) ? (uint16_t)((bits + 0x7fff) >> 16) : NO_POINT;
	if (i >= 0 && block_get(metric, (size_t)i) == point)
		return false;
	if (i >= 0)
		block_set(metric, (size_t)i, point);
	return true;
}

/* Returns the maximum in [from_s, to_s), or NaN if there is no point. */
static float
ring_max(const struct chart_metric *metric, const struct ring *ring, int64_t from_s, int64_t to_s)
{
	float max = NAN;

	for (; from_s < to_s; from_s += ring->step_s)
		max = fmaxf(max, point_get(metric, ring, from_s));
	return max;
}

static void
ring_advance(struct chart_metric *metric, const struct ring *ring, int64_t at_s)
{
	int64_t end = at_s / ring->step_s;

	for (int64_t i = MAX(metric->last_s / ring->step_s, end - ring->n); i < end; i++)
		block_set(metric, (size_t)(ring->offset + (i + 1) % ring->n), NO_POINT);
}

/* A new leader starts all metrics at once, so it must not clear their empty rings. */
static void
advance(struct chart_metric *metric, int64_t at_s)
{
	if (metric->words != NULL && at_s > metric->last_s) {
		ring_advance(metric, &fine, at_s);
		ring_advance(metric, &coarse, at_s);
	}
	metric->last_s = MAX(metric->last_s, at_s);
}

/* Writing */

void
chart_series_clear(struct chart_series *set)
{
	for (size_t i = 0; i < set->metrics.n; i++)
		metric_free(set->metrics.items[i]);
	vec_fini(&set->metrics);
	memset(set, 0, sizeof(*set));
}

static struct chart_metric *
get_metric(struct chart_series *set, struct str name)
{
	struct chart_metric *metric, **items = set->metrics.items;
	size_t oldest = 0;

	for (size_t i = 0; i < set->metrics.n; i++) {
		if (str_eq_c(name, items[i]->name))
			return items[i];
		if (items[i]->last_s < items[oldest]->last_s)
			oldest = i;
	}
	if (set->metrics.n == CHART_METRICS_MAX) {
		metric_free(items[oldest]);
		items[oldest] = items[--set->metrics.n];
	}
	metric = mem_zalloc(sizeof(*metric) + name.len + 1);
	memcpy(metric->name, name.p, name.len);
	vec_push(&set->metrics, metric);
	return metric;
}

void
chart_series_put(struct chart_series *set, struct str name, int64_t from_s, int64_t to_s,
    double number)
{
	float f = fabs(number) < 1e18 ? (float)number : NAN;
	struct chart_metric *metric = get_metric(set, name);
	int64_t s = MAX(from_s, to_s - CHART_SPAN_S);

	for (s -= s % CHART_FINE_S; s + CHART_FINE_S <= to_s; s += CHART_FINE_S) {
		int64_t minute_s = s - s % CHART_COARSE_S;

		advance(metric, s);
		if (!point_set(metric, &fine, s, f))
			continue;
		/* Recompute the maximum if possible, because a correction may lower it. */
		point_set(metric, &coarse, s,
		    point_index(metric, &fine, minute_s) < 0 ?
			fmaxf(f, point_get(metric, &coarse, s)) :
			ring_max(metric, &fine, minute_s, minute_s + CHART_COARSE_S));
	}
}

void
chart_series_put_all(struct chart_series *set, struct value metrics, int64_t from_s, int64_t to_s)
{
	/* A name with a space, such as TICK_QUERY_COVERED, is not that of a metric. */
	for (uint32_t i = 0; metrics.tag == VALUE_OBJECT && i < metrics.len; i++)
		if (metrics.pairs[i].key.tag == VALUE_STRING &&
		    str_find(value_str(metrics.pairs[i].key), STR(" "), 0) < 0 &&
		    value_is_number(metrics.pairs[i].val))
			chart_series_put(set, value_str(metrics.pairs[i].key), from_s, to_s,
			    value_to_double(metrics.pairs[i].val));
}

void
chart_series_merge(struct chart_series *set, const struct chart_series *older)
{
	for (size_t i = 0; i < older->metrics.n; i++) {
		const struct chart_metric *from = older->metrics.items[i];
		struct chart_metric *to = get_metric(set, str_from_c(from->name));

		advance(to, from->last_s);
		for (int64_t k = 0, s = from->last_s; k < fine.n; k++, s -= fine.step_s)
			if (isnan(point_get(to, &fine, s)))
				point_set(to, &fine, s, point_get(from, &fine, s));
		for (int64_t k = 0, s = from->last_s; k < coarse.n; k++, s -= coarse.step_s)
			point_set(to, &coarse, s,
			    fmaxf(point_get(to, &coarse, s), point_get(from, &coarse, s)));
	}
}

/* Reading */

struct chart_span
chart_span_fit(int64_t from_s, int64_t to_s, unsigned points, int64_t now_s)
{
	int64_t unit_s = from_s > now_s - (FINE_POINTS - 1) * CHART_FINE_S ? CHART_FINE_S :
									     CHART_COARSE_S;
	int64_t step_s = ((to_s - from_s - 1) / (unit_s * points) + 1) * unit_s;

	return (struct chart_span){ from_s - from_s % step_s, to_s, step_s };
}

/* Rounds to three digits, so that the error of bfloat16 does not look significant. */
static struct value
number_value(struct arena *arena, float number)
{
	char text[32];

	if (isnan(number))
		return VALUE_NIL;
	if (number == 0)
		return value_int(0);
	(void)snprintf(text, sizeof(text), "%.3g", (double)number);
	return fabsf(number) >= 100 ? value_int(llround(strtod(text, NULL))) :
				      value_number_from_double(arena, strtod(text, NULL));
}

struct value
chart_series_read(const struct chart_series *set, const struct chart_span *span, const char *only,
    struct arena *arena)
{
	struct value_pair *pairs = arena_array(arena, set->metrics.n, sizeof(*pairs));
	const struct ring *ring = span->step_s % CHART_COARSE_S == 0 ? &coarse : &fine;
	size_t n = 0;

	for (size_t i = 0; i < set->metrics.n; i++) {
		const struct chart_metric *metric = set->metrics.items[i];
		VEC(struct value) points = { 0 };

		if (only != NULL && strcmp(only, metric->name) != 0)
			continue;
		for (int64_t s = span->from_s; s < span->to_s; s += span->step_s)
			avec_push(arena, &points,
			    number_value(arena, ring_max(metric, ring, s, s + span->step_s)));
		pairs[n++] = (struct value_pair){ value_string_c(arena_strdup(arena, metric->name)),
			value_array(points.items, points.n) };
	}
	return value_object_from(pairs, n);
}

double
chart_series_get(const struct chart_series *set, const char *name, int64_t at_s)
{
	for (size_t i = 0; i < set->metrics.n; i++)
		if (strcmp(name, set->metrics.items[i]->name) == 0)
			return point_get(set->metrics.items[i], &fine, at_s - CHART_FINE_S);
	return NAN;
}

struct value
chart_series_at(const struct chart_series *set, int64_t at_s, struct arena *arena)
{
	struct value_pair *pairs = arena_array(arena, set->metrics.n, sizeof(*pairs));
	size_t n = 0;

	for (size_t i = 0; i < set->metrics.n; i++) {
		const struct chart_metric *metric = set->metrics.items[i];
		float f = point_get(metric, &fine, at_s - CHART_FINE_S);

		if (!isnan(f))
			pairs[n++] = (struct value_pair){
				value_string_c(arena_strdup(arena, metric->name)),
				number_value(arena, f)
			};
	}
	return value_object_from(pairs, n);
}
