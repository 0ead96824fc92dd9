/* Collects evaluation timers, counters and histograms, and formats them like
 * OPA's metrics. */
#include "rego/tool/eval_metrics.h"

#include <stdlib.h>

#include "rego/tool/timing_stats.h"

struct instruments {
	struct rego_meter meter;
	struct times times[REGO_OP__COUNT];
	int64_t total_ns[REGO_OP__COUNT];
};

/* One metric of a report. */
struct metric_row {
	const char *name; /* "timer_rego_query_eval_ns" */
	uint64_t n;
	const struct times_stats *histogram; /* replaces `n` if not NULL */
};

struct metric_rows {
	struct arena *arena;
	VEC(struct metric_row) list;
};

/* -- measuring -------------------------------------------------------------- */

void
stopwatch_start(struct stopwatch *watch)
{
	watch->since_ns = clock_mono_ns();
}

void
stopwatch_record(struct stopwatch *watch, const char *name, int64_t ns)
{
	struct lap lap = { name, ns };

	avec_push(watch->arena, &watch->laps, lap);
}

void
stopwatch_lap(struct stopwatch *watch, const char *name)
{
	stopwatch_record(watch, name, clock_mono_ns() - watch->since_ns);
	watch->since_ns = clock_mono_ns();
}

void
stopwatch_count(struct stopwatch *watch, const char *name, uint64_t n)
{
	struct stopwatch_counter counter = { name, n };

	avec_push(watch->arena, &watch->counters, counter);
}

static void
on_operation(struct rego_meter *meter, enum rego_op op, int64_t ns)
{
	struct instruments *all = CONTAINER_OF(meter, struct instruments, meter);

	times_add(&all->times[op], (uint64_t)ns);
	all->total_ns[op] += ns;
}

void
stopwatch_instrument(struct stopwatch *watch, struct rego_eval *eval)
{
	watch->instruments = arena_zalloc(watch->arena, sizeof(*watch->instruments));
	watch->instruments->meter = (struct rego_meter){ .now_ns = clock_mono_ns,
		.record = on_operation };
	eval->meter = &watch->instruments->meter;
	eval->plain = true;
}

void
stopwatch_done(void *watch, enum rego_phase phase)
{
	static const char *const names[] = {
		[REGO_MODULE_PARSE] = "rego_module_parse",
		[REGO_MODULE_COMPILE] = "rego_module_compile",
		[REGO_QUERY_PARSE] = "rego_query_parse",
		[REGO_QUERY_COMPILE] = "rego_query_compile",
	};

	if (((struct stopwatch *)watch)->only_query &&
	    (phase == REGO_MODULE_PARSE || phase == REGO_MODULE_COMPILE))
		stopwatch_start(watch);
	else
		stopwatch_lap(watch, names[phase]);
}

void
stopwatch_add_run(struct stopwatch *watch, const struct stopwatch *run)
{
	for (size_t i = 0; i < run->laps.n; i++)
		avec_push(watch->arena, &watch->laps, run->laps.items[i]);
	watch->aggregated = true;
}

/* -- several runs ----------------------------------------------------------- */

static const char *
timer_name(const char *name, struct arena *arena)
{
	return arena_printf(arena, "timer_%s_ns", name);
}

static int
compare_laps(const void *a, const void *b)
{
	return strcmp(((const struct lap *)a)->name, ((const struct lap *)b)->name);
}

/* Computes the distribution of the consecutive laps that share the name of lap
 * `*i`, and advances `*i` past them. */
static struct times_stats
next_stats(const struct stopwatch *watch, size_t *i)
{
	const struct lap *laps = watch->laps.items;
	const char *name = laps[*i].name;
	struct times times = { 0 };

	for (; *i < watch->laps.n && strcmp(laps[*i].name, name) == 0; ++*i)
		times_add(&times, (uint64_t)laps[*i].ns);
	return times_summarize(&times);
}

static struct report_part
report_aggregated(struct stopwatch *watch, struct arena *arena)
{
	VEC(struct times_stats) all = { 0 };
	struct table table = { .arena = arena };
	struct buf json = { 0 }, pretty = { 0 };

	if (watch->laps.n > 0)
		qsort(watch->laps.items, watch->laps.n, sizeof(struct lap), compare_laps);
	table_column(&table, STR("Metric"));
	for (size_t i = 0; i < watch->laps.n;) {
		const char *name = timer_name(watch->laps.items[i].name, arena);
		struct times_stats stats = next_stats(watch, &i);

		table_cell(&table, str_from_c(name));
		buf_printf(&json, "%s\"%s\":", all.n > 0 ? "," : "{", name);
		times_json(&stats, arena, &json);
		avec_push(arena, &all, stats);
	}
	buf_add_byte(&json, '}');
	times_columns(all.items, all.n, false, &table);
	table_print(&table, &pretty);
	return report_part_new(arena, "aggregated_metrics", &json, &pretty);
}

/* -- one run ---------------------------------------------------------------- */

static void
add_timer(struct metric_rows *all, const char *name, int64_t ns)
{
	struct metric_row timer = { .name = timer_name(name, all->arena), .n = (uint64_t)ns };

	avec_push(all->arena, &all->list, timer);
}

static void
add_counter(struct metric_rows *all, const char *name, uint64_t n)
{
	struct metric_row counter = { .n = n,
		.name = arena_printf(all->arena, "counter_%s", name) };

	avec_push(all->arena, &all->list, counter);
}

static void
add_histogram(struct metric_rows *all, const char *name, struct times *times)
{
	struct times_stats stats = times_summarize(times);
	struct metric_row histogram = {
		.name = arena_printf(all->arena, "histogram_%s", name),
		.histogram = arena_memdup(all->arena, &stats, sizeof(stats)),
	};

	avec_push(all->arena, &all->list, histogram);
}

/* Adds the instrumentation metrics. As in OPA, operations that never occurred
 * are omitted. */
static void
add_instruments(struct metric_rows *all, struct instruments *instruments)
{
	static const char *const names[REGO_OP__COUNT] = {
		[REGO_OP_BUILTIN_CALL] = "eval_op_builtin_call",
		[REGO_OP_RESOLVE] = "eval_op_resolve",
	};
	const struct rego_meter *meter = &instruments->meter;

	if (meter->cache_hits > 0)
		add_counter(all, "eval_op_virtual_cache_hit", meter->cache_hits);
	if (meter->cache_misses > 0)
		add_counter(all, "eval_op_virtual_cache_miss", meter->cache_misses);
	for (size_t op = 0; op < REGO_OP__COUNT; op++) {
		if (instruments->times[op].n == 0)
			continue;
		add_histogram(all, names[op], &instruments->times[op]);
		add_timer(all, names[op], instruments->total_ns[op]);
	}
}

static int
compare_rows(const void *a, const void *b)
{
	return strcmp(((const struct metric_row *)a)->name, ((const struct metric_row *)b)->name);
}

static struct metric_rows
collect_rows(struct stopwatch *watch, struct arena *arena)
{
	struct metric_rows all = { .arena = arena };

	for (size_t i = 0; i < watch->laps.n; i++)
		add_timer(&all, watch->laps.items[i].name, watch->laps.items[i].ns);
	for (size_t i = 0; i < watch->counters.n; i++)
		add_counter(&all, watch->counters.items[i].name, watch->counters.items[i].n);
	if (watch->instruments != NULL)
		add_instruments(&all, watch->instruments);
	if (all.list.n > 0)
		qsort(all.list.items, all.list.n, sizeof(struct metric_row), compare_rows);
	return all;
}

static void
rows_json(const struct metric_rows *all, struct buf *out)
{
	buf_add_byte(out, '{');
	for (size_t i = 0; i < all->list.n; i++) {
		const struct metric_row *row = &all->list.items[i];

		buf_printf(out, "%s\"%s\":", i > 0 ? "," : "", row->name);
		if (row->histogram != NULL)
			times_json(row->histogram, all->arena, out);
		else
			buf_printf(out, "%llu", (unsigned long long)row->n);
	}
	buf_add_byte(out, '}');
}

/* Adds the column of names or of values. A histogram has one row per statistic. */
static void
rows_column(const struct metric_rows *all, bool names, struct table *table)
{
	table_column(table, names ? STR("Metric") : STR("Value"));
	for (size_t i = 0; i < all->list.n; i++) {
		const struct metric_row *row = &all->list.items[i];
		const struct times_stats *histogram = row->histogram;

		if (histogram == NULL)
			table_cell(table,
			    str_from_c(names ?
				    row->name :
				    arena_printf(all->arena, "%llu", (unsigned long long)row->n)));
		for (size_t k = 0; histogram != NULL && k < TIMES__STATISTICS; k++)
			table_cell(table,
			    str_from_c(names ?
				    arena_printf(all->arena, "%s_%s", row->name, times_names[k]) :
				    arena_printf(all->arena, "%.15g", histogram->values[k])));
	}
}

struct report_part
stopwatch_report(struct stopwatch *watch, struct arena *arena)
{
	struct table table = { .arena = arena };
	struct buf json = { 0 }, pretty = { 0 };
	struct metric_rows all;

	if (watch->aggregated)
		return report_aggregated(watch, arena);
	all = collect_rows(watch, arena);
	rows_json(&all, &json);
	rows_column(&all, true, &table);
	rows_column(&all, false, &table);
	table_print(&table, &pretty);
	return report_part_new(arena, "metrics", &json, &pretty);
}
