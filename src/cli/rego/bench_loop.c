/* Benchmark loop with iteration count calibration, and its table, JSON and Go
 * benchmark output. */
#include "cli/rego/bench_loop.h"

enum {
	N_MAX = 1000000000, /* as in Go's testing package */
	FIGURES_MAX = MEASURE_SERIES_MAX * TIMES__STATISTICS,
};

/* -- Measuring ------------------------------------------------------------ */

[[nodiscard]] static enum err
measure_n(measure_fn *once, void *data, uint64_t n, struct measure_stats *m)
{
	uint64_t allocs = mem_count();
	enum err e = OK;

	*m = (struct measure_stats){ 0 };
	while (m->times.n < n && e == OK) {
		int64_t start = clock_mono_ns();
		uint64_t ns;

		e = once(data, m);
		ns = (uint64_t)(clock_mono_ns() - start);
		m->total_ns += ns;
		times_add(&m->times, ns);
	}
	m->allocs = mem_count() - allocs;
	return e;
}

enum err
measure(measure_fn *once, void *data, struct measure_stats *ret)
{
	uint64_t n = 1;

	for (;;) {
		uint64_t next;
		enum err e = measure_n(once, data, n, ret);

		if (e != OK || ret->total_ns >= NS_PER_S || n >= N_MAX)
			return e;
		/* Predict the iteration count, add 20%, and grow at most 100-fold. */
		next = (uint64_t)NS_PER_S * n / MAX(ret->total_ns, 1);
		next += next / 5;
		n = MIN(MAX(MIN(next, n * 100), n + 1), N_MAX);
	}
}

void
measure_add(struct measure_stats *m, struct arena *arena, struct str name, uint64_t value)
{
	size_t i = 0;

	while (i < m->n_series && !str_eq_c(name, m->series[i].name))
		i++;
	if (i == MEASURE_SERIES_MAX)
		return;
	if (i == m->n_series)
		m->series[m->n_series++].name = arena_strndup(arena, name.p, name.len);
	times_add(&m->series[i].times, value);
}

/* -- Output --------------------------------------------------------------- */

struct figure {
	const char *name;
	double value;
};

static size_t
distribution(struct times *times, const char *name, struct arena *arena,
    struct figure out[TIMES__STATISTICS])
{
	struct times_stats figures = times_summarize(times);

	for (size_t i = 0; i < TIMES__STATISTICS; i++)
		out[i] = (struct figure){ arena_printf(arena, "histogram_%s_%s", name,
					      times_names[i]),
			figures.values[i] };
	return TIMES__STATISTICS;
}

static size_t
timer(const struct measure_stats *m, const struct measure_options *opts, struct arena *arena,
    struct figure *out)
{
	if (opts->timer == NULL)
		return 0;
	*out = (struct figure){ arena_printf(arena, "%s/op", opts->timer),
		(double)m->total_ns / (double)m->times.n };
	return 1;
}

/* Formats a number with at least three significant digits. */
static const char *
format_number(struct arena *arena, double x)
{
	int digits = x == 0 || x >= 99.95 ? 0 :
	    x >= 9.995			  ? 1 :
	    x >= 0.9995			  ? 2 :
	    x >= 0.09995		  ? 3 :
	    x >= 0.009995		  ? 4 :
	    x >= 0.0009995		  ? 5 :
					    6;

	/* Pad the number so that decimal points line up. */
	return arena_printf(arena, "%*.*f", 10 + digits + (digits > 0), digits, x);
}

static void
add_json(const struct measure_stats *m, const struct measure_options *opts,
    const struct figure *figures, size_t n, struct arena *arena, struct buf *json)
{
	buf_printf(json,
	    "{\"N\":%llu,\"T\":%llu,\"Bytes\":0,"
	    "\"MemAllocs\":%llu,\"MemBytes\":%llu,\"Extra\":{",
	    (unsigned long long)m->times.n, (unsigned long long)m->total_ns,
	    (unsigned long long)(opts->memory ? m->allocs : 0),
	    (unsigned long long)(opts->memory ? m->bytes : 0));
	for (size_t i = 0; i < n; i++) {
		buf_printf(json, "%s\"%s\":", i > 0 ? "," : "", figures[i].name);
		value_to_json(value_number_from_double(arena, figures[i].value), 0, json);
	}
	buf_add_c(json, "}}");
}

void
measure_json(const struct measure_stats *measured, const struct measure_options *opts,
    struct arena *arena, struct buf *out)
{
	struct figure figure;
	size_t n = timer(measured, opts, arena, &figure);

	add_json(measured, opts, &figure, n, arena, out);
}

static void
print_json(const struct measure_stats *m, const struct measure_options *opts,
    const struct figure *figures, size_t n, struct arena *arena, struct buf *out)
{
	struct buf json = { 0 };

	add_json(m, opts, figures, n, arena, &json);
	report_indent(buf_str(&json), out);
	buf_add_byte(out, '\n');
	buf_fini(&json);
}

static void
print_gobench(const struct measure_stats *m, const struct measure_options *opts, const char *name,
    const struct figure *figures, size_t n, struct arena *arena, struct buf *out)
{
	buf_printf(out, "%s\t%8llu\t%s ns/op", name, (unsigned long long)m->times.n,
	    format_number(arena, (double)m->total_ns / (double)m->times.n));
	for (size_t i = 0; i < n; i++)
		buf_printf(out, "\t%s %s", format_number(arena, figures[i].value), figures[i].name);
	if (opts->memory)
		buf_printf(out, "\t%8llu B/op\t%8llu allocs/op",
		    (unsigned long long)(m->bytes / m->times.n),
		    (unsigned long long)(m->allocs / m->times.n));
	buf_add_byte(out, '\n');
}

struct row {
	const char *name, *text;
};

static void
add_rule(const char *left, const char *middle, const char *right, size_t names, size_t texts,
    struct buf *out)
{
	buf_add_c(out, left);
	for (size_t i = 0; i < names + 2; i++)
		buf_add_c(out, "─");
	buf_add_c(out, middle);
	for (size_t i = 0; i < texts + 2; i++)
		buf_add_c(out, "─");
	buf_printf(out, "%s\n", right);
}

static void
print_pretty(const struct measure_stats *m, const struct measure_options *opts,
    const struct figure *figures, size_t n, struct arena *arena, struct buf *out)
{
	struct row rows[FIGURES_MAX + 4];
	size_t n_rows = 0, names = 0, texts = 0;

#define ROW(label, ...) rows[n_rows++] = (struct row){ label, arena_printf(arena, __VA_ARGS__) }
	ROW("samples", "%llu", (unsigned long long)m->times.n);
	ROW("ns/op", "%s", format_number(arena, (double)m->total_ns / (double)m->times.n));
	if (opts->memory) {
		ROW("B/op", "%llu", (unsigned long long)(m->bytes / m->times.n));
		ROW("allocs/op", "%llu", (unsigned long long)(m->allocs / m->times.n));
	}
	for (size_t i = 0; i < n; i++)
		ROW(figures[i].name, "%s", format_number(arena, figures[i].value));
#undef ROW
	for (size_t i = 0; i < n_rows; i++) {
		rows[i].text += strspn(rows[i].text, " ");
		names = MAX(names, strlen(rows[i].name));
		texts = MAX(texts, strlen(rows[i].text));
	}
	add_rule("┌", "┬", "┐", names, texts, out);
	for (size_t i = 0; i < n_rows; i++)
		buf_printf(out, "│ %-*s │ %*s │\n", (int)names, rows[i].name, (int)texts,
		    rows[i].text);
	add_rule("└", "┴", "┘", names, texts, out);
}

void
measure_print(struct measure_stats *measured, const struct measure_options *opts,
    enum measure_format format, const char *name, struct arena *arena, struct buf *out)
{
	struct figure figures[FIGURES_MAX];
	size_t n = 0;

	if (opts->histogram == NULL)
		n = timer(measured, opts, arena, figures);
	else if (measured->n_series == 0)
		n = distribution(&measured->times, opts->histogram, arena, figures);
	for (size_t i = 0; opts->histogram != NULL && i < measured->n_series; i++)
		n += distribution(&measured->series[i].times, measured->series[i].name, arena,
		    figures + n);
	switch (format) {
	case MEASURE_JSON:
		print_json(measured, opts, figures, n, arena, out);
		break;
	case MEASURE_GOBENCH:
		print_gobench(measured, opts, name, figures, n, arena, out);
		break;
	case MEASURE_PRETTY:
		print_pretty(measured, opts, figures, n, arena, out);
		break;
	}
}
