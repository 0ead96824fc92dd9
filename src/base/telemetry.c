/* Prometheus metrics registry and OpenMetrics text exposition. Each metric has
 * a hash map from label set to series. */
#include "base/telemetry.h"

#include <assert.h>
#include <math.h>
#include <stdio.h>

#include "base/limit_events.h"
#include "base/resource_limits.h"

/* Each metric may have this many series beyond the limit, so that the series of objects cannot
 * displace those of the process, whose labels have a few dozen values. */
enum { RESERVED_SERIES = 64 };

enum metric_type {
	METRIC_COUNTER,
	METRIC_GAUGE,
	METRIC_INFO_,
	METRIC_STATESET,
	METRIC_HISTOGRAM,
};
#define METRIC_TYPE_COUNTER METRIC_COUNTER
#define METRIC_TYPE_GAUGE METRIC_GAUGE
#define METRIC_TYPE_INFO METRIC_INFO_
#define METRIC_TYPE_STATESET METRIC_STATESET
#define METRIC_TYPE_HISTOGRAM METRIC_HISTOGRAM

static const struct {
	const char *name;
	enum metric_type type;
	const char *labels;
	const char *help;
} metric_table[METRIC__COUNT] = {
#define X(id, name, type, labels, help) [METRIC_##id] = { name, METRIC_TYPE_##type, labels, help },
#include "base/telemetry.def"
#undef X
};

static const struct {
	const char *name, *suffix;
} metric_types[] = {
	[METRIC_COUNTER] = { "counter", "_total" },
	[METRIC_GAUGE] = { "gauge", "" },
	[METRIC_INFO_] = { "info", "_info" },
	[METRIC_STATESET] = { "stateset", "" },
	[METRIC_HISTOGRAM] = { "histogram", "" },
};

const double metric_bounds[METRIC_BOUNDS] = { 0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01,
	0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 10 };

/* A value, followed by its key in the map: the rendered label text that /metrics prints. */
struct series {
	int64_t since_ns;
	double value;
	uint64_t counts[]; /* METRIC_BOUNDS + 1 buckets, for histograms only */
};

struct metrics {
	struct map series[METRIC__COUNT]; /* by key */
	size_t n;
	struct buf key; /* scratch */
};

struct metrics *
metrics_new(void)
{
	return mem_zalloc(sizeof(struct metrics));
}

void
metrics_free(struct metrics *metrics)
{
	struct map_entry *e;
	size_t id, i;

	if (metrics == NULL)
		return;
	for (id = 0; id < METRIC__COUNT; id++) {
		for (i = 0; (e = map_next(&metrics->series[id], &i)) != NULL;)
			mem_free(e->data);
		map_fini(&metrics->series[id]);
	}
	buf_fini(&metrics->key);
	mem_free(metrics);
}

static void
add_label(struct buf *out, struct str name, const char *value)
{
	if (out->len != 0)
		buf_add_byte(out, ',');
	buf_add_str(out, name);
	buf_add_c(out, "=\"");
	for (; *value != '\0'; value++) {
		if (*value == '"' || *value == '\\')
			buf_add_byte(out, '\\');
		if (*value == '\n')
			buf_add_c(out, "\\n");
		else
			buf_add_byte(out, *value);
	}
	buf_add_byte(out, '"');
}

/* Returns the next name in a space-separated label list, or an empty slice. */
static struct str
next_label(const char **labels)
{
	const char *from = *labels + strspn(*labels, " ");
	size_t len = strcspn(from, " ");

	*labels = from + len;
	return str_from(from, len);
}

/* Renders the labels of a series into the scratch key. */
static struct str
series_key(struct metrics *metrics, enum metric_id id, const char *label1, const char *label2,
    const char *state)
{
	const char *values[METRIC_LABELS_MAX] = { label1, label2 };
	const char *labels = metric_table[id].labels;
	struct str name;
	size_t i;

	buf_clear(&metrics->key);
	for (i = 0; (name = next_label(&labels)).len != 0; i++) {
		assert(i < METRIC_LABELS_MAX && values[i] != NULL);
		add_label(&metrics->key, name, values[i]);
	}
	if (state != NULL)
		add_label(&metrics->key, str_from_c(metric_table[id].name), state);
	return buf_str(&metrics->key);
}

/* Finds or creates a series. Returns NULL at the cardinality limit. */
static struct series *
series_get_or_create(struct metrics *metrics, enum metric_id id, const char *label1,
    const char *label2, const char *state)
{
	struct str key = series_key(metrics, id, label1, label2, state);
	struct series *series = map_get(&metrics->series[id], key);
	size_t n_counts = metric_table[id].type == METRIC_HISTOGRAM ? METRIC_BOUNDS + 1 : 0;

	if (series != NULL)
		return series;
	if (metrics->n >= LIMIT_METRIC_SERIES && metrics->series[id].n >= RESERVED_SERIES) {
		limit_reached(LIMIT_ID_METRIC_SERIES);
		metric_add(metrics, METRIC_DROPPED, NULL, NULL, 1);
		return NULL;
	}
	series = mem_zalloc(sizeof(*series) + n_counts * sizeof(series->counts[0]) + key.len + 1);
	series->since_ns = clock_wall_ns();
	key.p = memcpy(series->counts + n_counts, buf_cstr(&metrics->key), key.len);
	(void)map_put(&metrics->series[id], key, series);
	metrics->n++;
	return series;
}

static double *
series_value(struct metrics *metrics, enum metric_id id, const char *label1, const char *label2,
    const char *state)
{
	static double dropped;
	struct series *series = series_get_or_create(metrics, id, label1, label2, state);

	return series == NULL ? &dropped : &series->value;
}

void
metric_add(struct metrics *metrics, enum metric_id id, const char *label1, const char *label2,
    double delta)
{
	*series_value(metrics, id, label1, label2, NULL) += delta;
}

void
metric_time(struct metrics *metrics, enum metric_id id, const char *label1, const char *label2,
    int64_t ns)
{
	struct series *series = series_get_or_create(metrics, id, label1, label2, NULL);
	double seconds = (double)ns / NS_PER_S;
	size_t i = 0;

	assert(metric_table[id].type == METRIC_HISTOGRAM);
	if (series == NULL)
		return;
	while (i < METRIC_BOUNDS && seconds > metric_bounds[i])
		i++;
	series->counts[i]++;
	series->value += seconds;
}

void
metric_set(struct metrics *metrics, enum metric_id id, const char *label1, const char *label2,
    double value)
{
	*series_value(metrics, id, label1, label2, NULL) = value;
}

static void
series_remove(struct metrics *metrics, enum metric_id id, struct str key)
{
	struct series *series = map_delete(&metrics->series[id], key);

	if (series == NULL)
		return;
	mem_free(series);
	metrics->n--;
}

void
metric_remove(struct metrics *metrics, enum metric_id id, const char *label1, const char *label2)
{
	series_remove(metrics, id, series_key(metrics, id, label1, label2, NULL));
}

void
metric_clear(struct metrics *metrics, enum metric_id id)
{
	struct map *map = &metrics->series[id];
	struct map_entry *e;

	for (size_t i = 0; (e = map_next(map, &i)) != NULL;) {
		mem_free(e->data);
		metrics->n--;
	}
	map_fini(map);
	*map = (struct map){ 0 };
}

const char *
metric_name(enum metric_id id)
{
	return metric_table[id].name;
}

void
metric_state(struct metrics *metrics, enum metric_id id, const char *label,
    const char *const *states, const char *current)
{
	assert(metric_table[id].type == METRIC_STATESET);
	for (; current == NULL && *states != NULL; states++)
		series_remove(metrics, id, series_key(metrics, id, label, NULL, *states));
	for (; *states != NULL; states++)
		*series_value(metrics, id, label, NULL, *states) = strcmp(*states, current) == 0;
}

void
metric_remove_by_label(struct metrics *metrics, enum metric_id id, const char *label1)
{
	const char *labels = metric_table[id].labels;
	struct map_entry *e;

	buf_clear(&metrics->key);
	add_label(&metrics->key, next_label(&labels), label1);
	for (size_t i = 0; (e = map_next(&metrics->series[id], &i)) != NULL;)
		if (str_starts_with(e->key, buf_str(&metrics->key)))
			series_remove(metrics, id, e->key);
}

double
metric_value(const struct metrics *metrics, enum metric_id id, const char *label1,
    const char *label2)
{
	struct metrics scratch = { 0 };
	struct series *series;

	series = map_get(&metrics->series[id], series_key(&scratch, id, label1, label2, NULL));
	buf_fini(&scratch.key);
	return series == NULL ? 0 : series->value;
}

bool
metric_next(const struct metrics *metrics, struct metric_iter *at, struct metric_series *ret)
{
	for (; at->id < METRIC__COUNT; at->id++, at->i = 0) {
		const struct map_entry *e = map_next(&metrics->series[at->id], &at->i);
		enum metric_type type = metric_table[at->id].type;
		const struct series *series;

		if (e == NULL)
			continue;
		series = e->data;
		*ret = (struct metric_series){
			.name = metric_table[at->id].name,
			.suffix = metric_types[type].suffix,
			.help = metric_table[at->id].help,
			.is_counter = type == METRIC_COUNTER,
			.labels = e->key,
			.since_ns = series->since_ns,
			.value = series->value,
			.counts = type == METRIC_HISTOGRAM ? series->counts : NULL,
		};
		return true;
	}
	return false;
}

/* Formats integers without printf(), which would dominate the time to render
 * many series. */
static void
render_value(double value, struct buf *out)
{
	char digits[24];
	size_t at = sizeof(digits);
	uint64_t n;

	if (value != floor(value) || fabs(value) >= 1e15) {
		buf_printf(out, "%.17g", value);
		return;
	}
	n = (uint64_t)fabs(value);
	do
		digits[--at] = (char)('0' + n % 10);
	while ((n /= 10) != 0);
	if (value < 0)
		digits[--at] = '-';
	buf_add(out, digits + at, sizeof(digits) - at);
}

static void
render_sample(const char *name, const char *suffix, struct str labels, double value,
    struct buf *out)
{
	buf_add_c(out, name);
	buf_add_c(out, suffix);
	if (labels.len != 0) {
		buf_add_byte(out, '{');
		buf_add_str(out, labels);
		buf_add_byte(out, '}');
	}
	buf_add_byte(out, ' ');
	render_value(value, out);
	buf_add_byte(out, '\n');
}

/* Renders a histogram with cumulative bucket counts. */
static void
render_histogram(const char *name, struct str labels, const struct series *series, struct buf *out)
{
	struct buf all = { 0 };
	uint64_t n = 0;

	for (size_t i = 0; i <= METRIC_BOUNDS; i++) {
		n += series->counts[i];
		buf_clear(&all);
		buf_add_str(&all, labels);
		buf_add_c(&all, labels.len == 0 ? "le=\"" : ",le=\"");
		if (i < METRIC_BOUNDS)
			buf_printf(&all, "%g%s\"", metric_bounds[i],
			    metric_bounds[i] == floor(metric_bounds[i]) ? ".0" : "");
		else
			buf_add_c(&all, "+Inf\"");
		render_sample(name, "_bucket", buf_str(&all), (double)n, out);
	}
	render_sample(name, "_count", labels, (double)n, out);
	render_sample(name, "_sum", labels, series->value, out);
	buf_fini(&all);
}

void
metrics_render(const struct metrics *metrics, struct buf *out)
{
	metrics_render_filtered(metrics, NULL, NULL, out);
}

void
metrics_render_filtered(const struct metrics *metrics,
    bool (*keep)(const void *ctx, struct str labels), const void *ctx, struct buf *out)
{
	struct map_entry *e;
	size_t id, i;

	for (id = 0; id < METRIC__COUNT; id++) {
		const char *name = metric_table[id].name;
		enum metric_type type = metric_table[id].type;

		if (metrics->series[id].n == 0)
			continue;
		buf_printf(out, "# TYPE %s %s\n# HELP %s %s\n", name, metric_types[type].name, name,
		    metric_table[id].help);
		for (i = 0; (e = map_next(&metrics->series[id], &i)) != NULL;) {
			const struct series *series = e->data;

			if (keep != NULL && !keep(ctx, e->key))
				continue;
			if (type == METRIC_HISTOGRAM)
				render_histogram(name, e->key, series, out);
			else
				render_sample(name, metric_types[type].suffix, e->key,
				    series->value, out);
		}
	}
	buf_add_c(out, "# EOF\n");
}
