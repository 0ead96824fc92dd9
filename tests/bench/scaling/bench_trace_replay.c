/* Replays recorded load traces through the decision pipeline and through a
 * model of the Kubernetes HPA.
 *
 *   bench_trace_replay BUNDLE TRACE.csv...
 *
 * Each trace is one target, and one bundle decides for all. In the workload
 * model a replica serves a fifth of the trace's median rate and takes START_S
 * to start. Scale-in is immediate and removes the newest replicas first. The
 * HPA runs every 15 s on the 30 s mean rate, with its default behavior. Both
 * autoscalers run with their configured stabilization window and again with one
 * of 60 s.
 *
 * One line per trace and autoscaler gives scaling events, reversals, minutes
 * under capacity, replica-hours, and scale-ins while the p99 latency exceeded 5
 * s. A last line gives the history's size: the number of decisions, bytes per
 * decision with and without compression, and the days that 1 GiB holds for
 * 1,000 such targets. */
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "storage/history/internal.h"
#include "decision/driver/driver.h"
#include "decision/sim/sim.h"
#include "opa/bundle/bundle.h"

enum {
	ROWS_MAX = 20000,
	START_S = 30, /* startup time of a replica */
	MEDIAN_REPLICAS = 5, /* replicas that the median rate saturates */
	MAX_REPLICAS = 100,
	OUTAGE_MS = 5000,
	TICK_S = 10,
	BEGIN_S = 1700000040, /* start time of every trace, which aligns the ticks */
};
#define UTILIZATION 0.70
#define MISSING (-1.0) /* marks an empty CSV field */

/* Traces */

struct trace_row {
	int64_t at_s;
	double rate, errors, p99_ms;
};

struct trace {
	struct str name; /* file name without .csv */
	struct trace_row *rows;
	size_t n_rows;
	int64_t interval_s;
	double capacity; /* calls/s of one replica */
	const struct trace_row **seconds; /* the row for each second; NULL in a gap */
	size_t n_seconds;
};

static int
compare_doubles(const void *a, const void *b)
{
	const double *x = a, *y = b;

	return (*x > *y) - (*x < *y);
}

/* Sorts the `n` numbers and returns their median. */
static double
median(double *numbers, size_t n)
{
	qsort(numbers, n, sizeof(*numbers), compare_doubles);
	return n == 0 ? 0 : (numbers[(n - 1) / 2] + numbers[n / 2]) / 2;
}

static double
parse_field(char **line)
{
	char *text = strsep(line, ",");

	return text == NULL || *text == '\0' ? MISSING : strtod(text, NULL);
}

static enum err
trace_row_read(struct trace *t, char *line, struct diag *diag)
{
	char *time = strsep(&line, ",");
	struct trace_row *row = &t->rows[t->n_rows];
	struct tm tm = { 0 };

	if (time == NULL || strptime(time, "%Y-%m-%dT%H:%M:%SZ", &tm) == NULL)
		return err_set(diag, ERR_SYNTAX, "row %zu has no valid timestamp", t->n_rows + 1);
	row->at_s = timegm(&tm);
	row->rate = parse_field(&line);
	row->errors = parse_field(&line);
	row->p99_ms = parse_field(&line);
	t->n_rows++;
	return OK;
}

/* Returns the first second that row `i` does not cover. */
static int64_t
row_end_s(const struct trace *t, size_t i)
{
	int64_t limit = t->rows[i].at_s + t->interval_s * 3 / 2;

	if (i + 1 == t->n_rows)
		return t->rows[i].at_s + t->interval_s;
	return MIN(t->rows[i + 1].at_s, limit);
}

static void
trace_measure(struct trace *t, struct arena *arena)
{
	double *numbers = arena_array(arena, t->n_rows, sizeof(*numbers));
	size_t i, n = 0;
	int64_t s, first = t->rows[0].at_s;

	for (i = 0; i + 1 < t->n_rows; i++)
		numbers[i] = (double)(t->rows[i + 1].at_s - t->rows[i].at_s);
	t->interval_s = (int64_t)median(numbers, t->n_rows - 1);
	for (i = 0; i < t->n_rows; i++)
		if (t->rows[i].rate > 0)
			numbers[n++] = t->rows[i].rate;
	t->capacity = median(numbers, n) / MEDIAN_REPLICAS;
	t->n_seconds = (size_t)(row_end_s(t, t->n_rows - 1) - first);
	t->seconds = arena_zalloc(arena, t->n_seconds * sizeof(*t->seconds));
	for (i = 0; i < t->n_rows; i++)
		for (s = t->rows[i].at_s; s < row_end_s(t, i); s++)
			t->seconds[s - first] = &t->rows[i];
}

static enum err
trace_read(struct arena *arena, const char *path, struct trace *ret, struct diag *diag)
{
	struct trace t = { .name = str_from_c(path) };
	struct buf text = { 0 };
	char *rest, *line;
	ptrdiff_t slash;
	enum err e = file_read(path, 16 << 20, &text, diag);

	while ((slash = str_find(t.name, STR("/"), 0)) >= 0) {
		t.name.p += slash + 1;
		t.name.len -= (size_t)slash + 1;
	}
	t.name.len -= str_ends_with(t.name, STR(".csv")) ? 4 : 0;
	t.rows = arena_array(arena, ROWS_MAX, sizeof(*t.rows));
	rest = e == OK ? arena_strdup(arena, buf_cstr(&text)) : NULL;
	(void)strsep(&rest, "\n"); /* Skips the header line. */
	while (e == OK && (line = strsep(&rest, "\n")) != NULL && *line != '\0' &&
	    t.n_rows < ROWS_MAX)
		e = trace_row_read(&t, line, diag);
	buf_fini(&text);
	if (e == OK && t.n_rows < 2)
		e = err_set(diag, ERR_INVAL, "%s: fewer than two rows", path);
	if (e == OK)
		trace_measure(&t, arena);
	*ret = t;
	return e;
}

/* Workload model */

struct batch { /* replicas that are starting */
	int64_t ready_s;
	unsigned n;
};

struct workload {
	unsigned replicas, ready; /* requested; serving */
	struct batch starting[MAX_REPLICAS]; /* oldest first */
	unsigned n_starting;
	int direction; /* of the last scaling event */
	uint64_t events, reversals, short_s, replica_s, outage_ins;
};

static void
workload_tick(struct workload *p, int64_t now)
{
	while (p->n_starting > 0 && p->starting[0].ready_s <= now) {
		p->ready += p->starting[0].n;
		p->n_starting--;
		memmove(p->starting, p->starting + 1, p->n_starting * sizeof(*p->starting));
	}
}

static void
workload_shrink(struct workload *p, unsigned n)
{
	while (n > 0 && p->n_starting > 0) {
		struct batch *youngest = &p->starting[p->n_starting - 1];
		unsigned removed = MIN(youngest->n, n);

		n -= removed;
		youngest->n -= removed;
		if (youngest->n == 0)
			p->n_starting--;
	}
	p->ready -= n;
}

static void
workload_scale(struct workload *p, int64_t now, unsigned replicas, const struct trace_row *row)
{
	int direction = replicas > p->replicas ? 1 : -1;

	if (replicas == p->replicas)
		return;
	if (direction > 0)
		p->starting[p->n_starting++] = (struct batch){ now + START_S,
			replicas - p->replicas };
	else
		workload_shrink(p, p->replicas - replicas);
	p->replicas = replicas;
	p->events++;
	if (p->direction == -direction)
		p->reversals++;
	p->direction = direction;
	if (direction < 0 && row != NULL && row->p99_ms > OUTAGE_MS)
		p->outage_ins++;
}

static void
workload_serve(struct workload *p, const struct trace *t, const struct trace_row *row)
{
	if (row == NULL)
		return;
	p->replica_s += p->replicas;
	if (row->rate > p->ready * t->capacity * (1 + 1e-9))
		p->short_s++;
}

static struct workload
workload_from_trace(const struct trace *t)
{
	double first = t->rows[0].rate / (t->capacity * UTILIZATION);
	unsigned n = (unsigned)MAX(ceil(first), 1.0);

	return (struct workload){ .replicas = n, .ready = n };
}

static void
workload_print(const struct workload *p, const struct trace *t, const char *scaler)
{
	printf(STR_FMT
	    " %s events %llu reversals %llu short_min %.2f replica_hours %.2f outage_ins %llu\n",
	    STR_ARG(t->name), scaler, (unsigned long long)p->events,
	    (unsigned long long)p->reversals, (double)p->short_s / 60, (double)p->replica_s / 3600,
	    (unsigned long long)p->outage_ins);
}

/* HPA model */

/* Computes the mean rate in the window before `now`. Returns false if there is
 * no data. */
static bool
mean_rate(const struct trace *t, int64_t now, double *ret)
{
	int64_t s;
	unsigned n = 0;

	*ret = 0;
	for (s = MAX(now - SIM_HPA_RATE_S, 0); s < now; s++) {
		if (t->seconds[s] == NULL || t->seconds[s]->rate < 0)
			continue;
		*ret += t->seconds[s]->rate;
		n++;
	}
	*ret /= MAX(n, 1);
	return n > 0;
}

static void
hpa_run(const struct trace *t, int64_t scale_down_stabilization_s, const char *name)
{
	struct workload workload = workload_from_trace(t);
	struct sim_hpa *hpa = sim_hpa_new(workload.replicas, MAX_REPLICAS,
	    scale_down_stabilization_s);
	double rate;
	int64_t now;

	for (now = 0; now < (int64_t)t->n_seconds; now++) {
		workload_tick(&workload, now);
		if (now > 0 && now % SIM_HPA_S == 0 && mean_rate(t, now, &rate))
			workload_scale(&workload, now,
			    sim_hpa_decide(hpa, now, workload.replicas, rate,
				t->capacity * UTILIZATION),
			    t->seconds[now]);
		workload_serve(&workload, t, t->seconds[now]);
	}
	workload_print(&workload, t, name);
	sim_hpa_free(hpa);
}

/* Regent */

struct replay {
	const struct trace *trace;
	struct window_store *fleet;
	struct arena *spec_arena, *arena; /* `arena` is reset every tick */
	struct driver driver;
	const char *key;
	double pending; /* fraction of a call carried over */
	uint64_t seq;
	struct tick tick;
};

static void
report_second(struct replay *r, int64_t second, const struct trace_row *row)
{
	struct metric_bucket bucket = { .key = str_from_c(r->key), .start_s = BEGIN_S + second };
	struct metric_report report = { .agent = STR("agent"),
		.epoch = 1,
		.seq = ++r->seq,
		.buckets = &bucket,
		.n_buckets = 1 };
	struct hist_pair latency;

	if (row == NULL || row->rate < 0)
		return;
	r->pending += row->rate;
	bucket.sums.requests = (uint64_t)r->pending;
	r->pending -= (double)bucket.sums.requests;
	if (row->errors > 0)
		bucket.sums.errors = (uint64_t)((double)bucket.sums.requests * row->errors);
	if (row->p99_ms > 0 && bucket.sums.requests > 0) {
		latency = (struct hist_pair){ (uint16_t)hist_index(row->p99_ms * 1000),
			(uint32_t)bucket.sums.requests };
		bucket.latency = &latency;
		bucket.n_latency = 1;
	}
	(void)window_store_add(r->fleet, &report, BEGIN_S + second + 1);
}

/* History size */

static struct {
	struct history_segment chapter;
	struct buf records;
	uint64_t tapes; /* bytes of recorded inputs, uncompressed */
	uint64_t seconds; /* summed over all targets */
	bool on;
} history_stats;

/* Records a decision in the history, as a controller does. */
static void
record_decision(struct replay *r, struct value before, const struct pipeline_observed *observed,
    const struct tick_result *result)
{
	struct history_record record = { .number = history_stats.chapter.records + 1,
		.time_ns = r->tick.tick_ns,
		.key = str_from_c(r->key) };
	struct buf body = { 0 };
	struct value tape;

	if (!history_stats.on || !value_defined(result->row) || result->memory_only)
		return;
	tape = pipeline_record(&r->tick, r->fleet, ROW_TARGET, before, observed, r->arena);
	value_to_msgpack(tape, &body);
	history_stats.tapes += body.len;
	buf_clear(&body);
	value_to_msgpack(row_write(&row_history_entry_table, r->arena,
			     &(struct row_history_entry_values){ .decision = result->row,
				 .object_before = before,
				 .recorded_inputs = tape }),
	    &body);
	record.body = buf_str(&body);
	record_put(&record, &history_stats.records);
	segment_add_record(&history_stats.chapter, &record);
	buf_fini(&body);
}

static void
history_stats_print(void)
{
	struct loaded_segment loaded = { 0 };
	struct buf file = { 0 }, packed = { 0 };
	double n = (double)history_stats.chapter.records, bytes, per_day;

	batch_put(buf_str(&history_stats.records), STR(""), &file);
	(void)segment_scan(buf_str(&file), &loaded);
	segment_compress(&history_stats.chapter, &loaded, &packed);
	bytes = (double)packed.len / n;
	per_day = n / (double)history_stats.seconds * 86400;
	printf(
	    "history size decisions %.0f per_target_day %.0f bytes %.0f uncompressed %.0f inputs "
	    "%.0f days_in_1_gib %.1f\n",
	    n, per_day, bytes, (double)history_stats.records.len / n,
	    (double)history_stats.tapes / n, (double)(1 << 30) / (1000 * per_day * bytes));
	loaded_fini(&loaded);
	buf_fini(&file);
	buf_fini(&packed);
	buf_fini(&history_stats.records);
	segment_fini(&history_stats.chapter);
}

static enum err
decide(struct replay *r, struct workload *workload, int64_t now, struct diag *diag)
{
	struct pipeline_observed observed = { true, workload->replicas,
		(BEGIN_S + now) * NS_PER_S };
	struct value before = r->driver.row;
	struct tick_result result;

	arena_reset(r->arena);
	r->tick.tick_ns = (BEGIN_S + now) * NS_PER_S;
	driver_tick(&r->driver, &r->tick, &observed, r->arena, &result);
	if (result.failure == TICK_ERROR || result.failure == TICK_UNUSABLE ||
	    result.failure == TICK_BAD_SPEC)
		return err_set(diag, ERR_EVAL, "%s", result.text);
	record_decision(r, before, &observed, &result);
	workload_scale(workload, now, result.desired, r->trace->seconds[now]);
	return OK;
}

static enum err
regent_run(const struct trace *t, const struct policy *policy, const char *name, const char *spec,
    struct diag *diag)
{
	struct workload workload = workload_from_trace(t);
	struct replay r = { .trace = t,
		.fleet = window_store_new(),
		.spec_arena = arena_new(),
		.arena = arena_new() };
	struct value parsed = VALUE_UNDEF;
	int64_t now;
	enum err e;

	r.key = arena_printf(r.arena, "eu/traces/deployment/" STR_FMT, STR_ARG(t->name));
	r.key = mem_memdup0(r.key, strlen(r.key));
	r.tick = tick_init(r.fleet, 0, TICK_S * NS_PER_S,
	    &(struct policy_active){ .policy = policy, .version = 1, .activation = 1 });
	e = value_from_json(r.spec_arena,
	    str_from_c(arena_printf(r.spec_arena,
		"{\"min\": 1, \"max\": %d, "
		"\"metrics\": [{\"name\": \"request_rate\", \"per_replica\": %.6g}]%s}",
		MAX_REPLICAS, t->capacity * UTILIZATION, spec)),
	    &json_limits_default, &parsed, diag);
	driver_init(&r.driver, ROW_TARGET, str_from_c(r.key), parsed, workload.replicas);
	for (now = 0; e == OK && now < (int64_t)t->n_seconds; now++) {
		workload_tick(&workload, now);
		if (now > 0 && now % TICK_S == 0)
			e = decide(&r, &workload, now, diag);
		workload_serve(&workload, t, t->seconds[now]);
		report_second(&r, now, t->seconds[now]);
	}
	history_stats.seconds += history_stats.on ? t->n_seconds : 0;
	workload_print(&workload, t, name);
	window_store_free(r.fleet);
	driver_fini(&r.driver);
	arena_free(r.spec_arena);
	arena_free(r.arena);
	mem_free((char *)(uintptr_t)r.key);
	return e;
}

static enum err
run(struct arena *arena, char **argv, const struct trace *traces, size_t n, struct diag *diag)
{
	struct rego_errors errors = { .arena = arena };
	struct policy *policy = NULL;
	struct buf message = { 0 };
	struct bundle bundle;
	size_t i;
	enum err e = bundle_read_path(arena, argv[1], &bundle, diag);

	if (e == OK)
		e = policy_new(&bundle, &policy, &errors, diag);
	if (e == ERR_SYNTAX) {
		rego_errors_format(&errors, &message);
		fprintf(stderr, "%s\n", buf_cstr(&message));
		buf_fini(&message);
	}
	for (i = 0; e == OK && i < n; i++) {
		hpa_run(&traces[i], 300, "hpa_300");
		hpa_run(&traces[i], 60, "hpa_60");
		history_stats.on = true;
		e = regent_run(&traces[i], policy, "regent", "", diag);
		history_stats.on = false;
		if (e == OK)
			e = regent_run(&traces[i], policy, "regent_60",
			    ", \"settings\": {\"scale_down\": {\"stabilization\": \"1m\"}}", diag);
	}
	if (e == OK)
		history_stats_print();
	policy_free(policy);
	return e;
}

int
main(int argc, char **argv)
{
	struct arena *arena = arena_new();
	size_t n = argc > 2 ? (size_t)argc - 2 : 0, i;
	struct trace *traces = arena_array(arena, n + 1, sizeof(*traces));
	struct diag diag = { 0 };
	enum err e = n > 0 ?
	    OK :
	    err_set(&diag, ERR_INVAL, "usage: bench_trace_replay BUNDLE TRACE.csv...");

	for (i = 0; e == OK && i < n; i++)
		e = trace_read(arena, argv[2 + i], &traces[i], &diag);
	if (e == OK)
		e = run(arena, argv, traces, n, &diag);
	if (e != OK)
		fprintf(stderr, "bench_trace_replay: %s\n", diag.text);
	arena_free(arena);
	return e == OK ? 0 : 1;
}
