/* Recorded traces through the whole pipeline, beside a Kubernetes HPA.
 *
 *	bench_replay POLICIES DATA.json TRACE.csv...
 *
 * One bundle decides for all traces, each of which is one target of it. The
 * plant: a replica serves a fifth of the trace's median rate, from START_S
 * after it was asked for on; those that go, go at once, the youngest first. The
 * HPA follows the mean rate of 30 s every 15 s with its default behaviour. Both
 * run with the scale-in window that they have, and again with one of 60 s.
 * Prints a line for each trace and scaler: name, scaler, events, reversals,
 * minutes in which the rate was above what could be served, replica-hours,
 * events that took replicas away while the p99 latency was above 5 s. And one line of
 * what history keeps of Regent's decisions: how many there are, the bytes of one, packed
 * and as it is in the log, and how many days of 1,000 such targets have room in 1 GiB. */
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "storage/history/internal.h"
#include "decision/sim/sim.h"
#include "policies.h"

enum {
	ROWS_MAX = 20000,
	START_S = 30, /* until a replica serves */
	MEDIAN_REPLICAS = 5, /* that the median rate keeps busy */
	MAX_REPLICAS = 100,
	OUTAGE_MS = 5000,
	TICK_S = 10,
	BEGIN_S = 1700000040, /* of each trace: the grid of ticks begins anew */
};
#define UTILISATION 0.70
#define NOTHING (-1.0) /* no such value in this row */

/* -- traces ------------------------------------------------------------------- */

struct trace_row {
	int64_t at_s;
	double rate, errors, p99_ms;
};

struct trace {
	struct str name; /* of the file, without .csv */
	struct trace_row *rows;
	size_t n_rows;
	int64_t interval_s;
	double capacity; /* calls/s of one replica */
	const struct trace_row **seconds; /* the row in force, NULL in a gap */
	size_t n_seconds;
};

static int
by_double(const void *a, const void *b)
{
	const double *x = a, *y = b;

	return (*x > *y) - (*x < *y);
}

/* Of the `n` numbers, which are sorted then. */
static double
median(double *numbers, size_t n)
{
	qsort(numbers, n, sizeof(*numbers), by_double);
	return n == 0 ? 0 : (numbers[(n - 1) / 2] + numbers[n / 2]) / 2;
}

static double
field(char **line)
{
	char *text = strsep(line, ",");

	return text == NULL || *text == '\0' ? NOTHING : strtod(text, NULL);
}

static enum err
trace_row_read(struct trace *t, char *line, struct diag *diag)
{
	char *time = strsep(&line, ",");
	struct trace_row *row = &t->rows[t->n_rows];
	struct tm tm = { 0 };

	if (time == NULL || strptime(time, "%Y-%m-%dT%H:%M:%SZ", &tm) == NULL)
		return err_set(diag, ERR_SYNTAX, "row %zu has no time",
		    t->n_rows + 1);
	row->at_s = timegm(&tm);
	row->rate = field(&line);
	row->errors = field(&line);
	row->p99_ms = field(&line);
	t->n_rows++;
	return OK;
}

/* The first second that the row is not in force any more. */
static int64_t
reach(const struct trace *t, size_t i)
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
	t->n_seconds = (size_t)(reach(t, t->n_rows - 1) - first);
	t->seconds = arena_zalloc(arena, t->n_seconds * sizeof(*t->seconds));
	for (i = 0; i < t->n_rows; i++)
		for (s = t->rows[i].at_s; s < reach(t, i); s++)
			t->seconds[s - first] = &t->rows[i];
}

static enum err
trace_read(struct arena *arena, const char *path, struct trace *ret,
    struct diag *diag)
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
	IGNORE_RESULT(strsep(&rest, "\n")); /* the head */
	while (e == OK && (line = strsep(&rest, "\n")) != NULL &&
	    *line != '\0' && t.n_rows < ROWS_MAX)
		e = trace_row_read(&t, line, diag);
	buf_fini(&text);
	if (e == OK && t.n_rows < 2)
		e = err_set(diag, ERR_INVAL, "%s: no rows", path);
	if (e == OK)
		trace_measure(&t, arena);
	*ret = t;
	return e;
}

/* -- the plant ---------------------------------------------------------------- */

struct batch { /* replicas that are being started */
	int64_t ready_s;
	unsigned n;
};

struct plant {
	unsigned replicas, ready; /* asked for, and serving */
	struct batch starting[MAX_REPLICAS]; /* oldest first */
	unsigned n_starting;
	int direction; /* of the last event */
	uint64_t events, reversals, short_s, replica_s, outage_ins;
};

static void
plant_tick(struct plant *p, int64_t now)
{
	while (p->n_starting > 0 && p->starting[0].ready_s <= now) {
		p->ready += p->starting[0].n;
		p->n_starting--;
		memmove(p->starting, p->starting + 1,
		    p->n_starting * sizeof(*p->starting));
	}
}

static void
plant_shrink(struct plant *p, unsigned n)
{
	while (n > 0 && p->n_starting > 0) {
		struct batch *youngest = &p->starting[p->n_starting - 1];
		unsigned gone = MIN(youngest->n, n);

		n -= gone;
		youngest->n -= gone;
		if (youngest->n == 0)
			p->n_starting--;
	}
	p->ready -= n;
}

static void
plant_set(struct plant *p, int64_t now, unsigned replicas,
    const struct trace_row *row)
{
	int direction = replicas > p->replicas ? 1 : -1;

	if (replicas == p->replicas)
		return;
	if (direction > 0)
		p->starting[p->n_starting++] = (struct batch){ now + START_S,
			replicas - p->replicas };
	else
		plant_shrink(p, p->replicas - replicas);
	p->replicas = replicas;
	p->events++;
	if (p->direction == -direction)
		p->reversals++;
	p->direction = direction;
	if (direction < 0 && row != NULL && row->p99_ms > OUTAGE_MS)
		p->outage_ins++;
}

static void
plant_serve(struct plant *p, const struct trace *t, const struct trace_row *row)
{
	if (row == NULL)
		return;
	p->replica_s += p->replicas;
	if (row->rate > p->ready * t->capacity * (1 + 1e-9))
		p->short_s++;
}

static struct plant
plant_of(const struct trace *t)
{
	double first = t->rows[0].rate / (t->capacity * UTILISATION);
	unsigned n = (unsigned)MAX(ceil(first), 1.0);

	return (struct plant){ .replicas = n, .ready = n };
}

static void
plant_print(const struct plant *p, const struct trace *t, const char *scaler)
{
	printf(STR_FMT " %s events %llu reversals %llu short_min %.2f "
	    "replica_hours %.2f outage_ins %llu\n", STR_ARG(t->name), scaler,
	    (unsigned long long)p->events, (unsigned long long)p->reversals,
	    (double)p->short_s / 60, (double)p->replica_s / 3600,
	    (unsigned long long)p->outage_ins);
}

/* -- the peer ----------------------------------------------------------------- */

/* The mean rate of the seconds of the window before `now` that are known. */
static bool
mean_rate(const struct trace *t, int64_t now, double *ret)
{
	int64_t s;
	unsigned n = 0;

	*ret = 0;
	for (s = MAX(now - LOOP_HPA_RATE_S, 0); s < now; s++) {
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
	struct plant plant = plant_of(t);
	struct loop_hpa *hpa = loop_hpa_new(plant.replicas, MAX_REPLICAS,
	    scale_down_stabilization_s);
	double rate;
	int64_t now;

	for (now = 0; now < (int64_t)t->n_seconds; now++) {
		plant_tick(&plant, now);
		if (now > 0 && now % LOOP_HPA_S == 0 && mean_rate(t, now, &rate))
			plant_set(&plant, now, loop_hpa_decide(hpa, now,
			    plant.replicas, rate, t->capacity * UTILISATION),
			    t->seconds[now]);
		plant_serve(&plant, t, t->seconds[now]);
	}
	plant_print(&plant, t, name);
	loop_hpa_free(hpa);
}

/* -- Regent ------------------------------------------------------------------- */

struct replay {
	const struct trace *trace;
	struct fleet *fleet;
	struct arena *kept, *spare, *arena; /* `arena`: of one tick */
	struct value row;
	const char *key;
	double owed; /* of a call */
	uint64_t seq;
	struct pipeline_tick tick;
};

static void
report_second(struct replay *r, int64_t second, const struct trace_row *row)
{
	struct signal_bucket bucket = { .key = str_from_c(r->key),
		.start_s = BEGIN_S + second };
	struct signal_report report = { .agent = STR("agent"), .epoch = 1,
		.seq = ++r->seq, .buckets = &bucket, .n_buckets = 1 };
	struct hist_pair latency;

	if (row == NULL || row->rate < 0)
		return;
	r->owed += row->rate;
	bucket.sums.requests = (uint64_t)r->owed;
	r->owed -= (double)bucket.sums.requests;
	if (row->errors > 0)
		bucket.sums.errors = (uint64_t)((double)bucket.sums.requests *
		    row->errors);
	if (row->p99_ms > 0 && bucket.sums.requests > 0) {
		latency = (struct hist_pair){
			(uint16_t)hist_index(row->p99_ms * 1000),
			(uint32_t)bucket.sums.requests };
		bucket.latency = &latency;
		bucket.n_latency = 1;
	}
	IGNORE_RESULT(fleet_add(r->fleet, &report, BEGIN_S + second + 1));
}

/* -- history --------------------------------------------------------------------- */

static struct {
	struct chapter chapter;
	struct buf records;
	uint64_t tapes; /* bytes, as they are in the log */
	uint64_t seconds; /* of all targets */
	bool on;
} past;

/* As a controller keeps what it decides. */
static void
keep(struct replay *r, const struct pipeline_observed *observed,
    const struct pipeline_result *result)
{
	struct history_record record = { .number = past.chapter.records + 1,
		.time_ns = r->tick.tick_ns,
		.key = str_from_c(r->key),
		.names = { STR(""), STR("") } };
	struct buf body = { 0 };
	struct value tape;

	if (!past.on || !value_defined(result->row) || result->quiet)
		return;
	tape = pipeline_tape(&r->tick, r->fleet, ROW_TARGET, r->row, observed,
	    r->arena);
	value_to_msgpack(tape, &body);
	past.tapes += body.len;
	buf_clear(&body);
	value_to_msgpack(row_write(&row_history_entry_table, r->arena,
			     &(struct row_history_entry_values){ .decision = result->row,
				 .was = r->row,
				 .tape = tape }),
	    &body);
	record.body = buf_str(&body);
	record_put(&record, &past.records);
	chapter_note(&past.chapter, &record);
	buf_fini(&body);
}

static void
past_print(void)
{
	struct loaded loaded = { 0 };
	struct buf file = { 0 }, packed = { 0 };
	double n = (double)past.chapter.records, bytes, a_day;

	batch_put(buf_str(&past.records), &file);
	IGNORE_RESULT(chapter_scan(buf_str(&file), &loaded));
	chapter_pack(&past.chapter, &loaded, &packed);
	bytes = (double)packed.len / n;
	a_day = n / (double)past.seconds * 86400;
	printf(
	    "history kept decisions %.0f of_target_and_day %.0f bytes %.0f unpacked "
	    "%.0f tape %.0f days_in_1_gib %.1f\n",
	    n, a_day, bytes, (double)past.records.len / n,
	    (double)past.tapes / n, (double)(1 << 30) / (1000 * a_day * bytes));
	loaded_fini(&loaded);
	buf_fini(&file);
	buf_fini(&packed);
	buf_fini(&past.records);
	chapter_fini(&past.chapter);
}

/* What committing a decide command's row makes of the target's. */
static void
commit(struct replay *r, struct value decided)
{
	static const char *const parts[] = { "tick", "memory", "desired",
		"version" };
	struct value row = r->row;
	struct arena *other;
	size_t i;

	if (decided.tag != VALUE_OBJECT)
		return;
	for (i = 0; i < ARRAY_LEN(parts); i++) {
		const struct value *part = value_object_get_c(decided,
		    parts[i]);

		if (part != NULL)
			row = value_object_with(r->arena, row,
			    value_string_c(parts[i]), *part);
	}
	/* The old row lives in `kept`. */
	arena_reset(r->spare);
	r->row = value_copy(r->spare, row);
	other = r->kept;
	r->kept = r->spare;
	r->spare = other;
}

static enum err
decide(struct replay *r, struct plant *plant, int64_t now, struct diag *diag)
{
	struct pipeline_observed observed = { true, plant->replicas,
		(BEGIN_S + now) * NS_PER_S };
	struct pipeline_result result;

	arena_reset(r->arena);
	r->tick.tick_ns = (BEGIN_S + now) * NS_PER_S;
	pipeline_target(&r->tick, r->row, &observed, r->arena, &result);
	if (result.failure == PIPELINE_ERROR ||
	    result.failure == PIPELINE_UNUSABLE ||
	    result.failure == PIPELINE_BAD_SPEC)
		return err_set(diag, ERR_EVAL, "%s", result.text);
	keep(r, &observed, &result);
	commit(r, result.row);
	plant_set(plant, now, result.desired, r->trace->seconds[now]);
	return OK;
}

static enum err
regent_run(const struct trace *t, const struct pipeline_policy *policy,
    const char *name, const char *spec, struct diag *diag)
{
	struct plant plant = plant_of(t);
	struct replay r = { .trace = t, .fleet = fleet_new(),
		.kept = arena_new(), .spare = arena_new(),
		.arena = arena_new() };
	int64_t now;
	enum err e;

	r.key = arena_printf(r.arena, "eu/traces/deployment/" STR_FMT,
	    STR_ARG(t->name));
	r.key = mem_memdup0(r.key, strlen(r.key));
	r.tick = pipeline_tick_of(r.fleet, 0, TICK_S * NS_PER_S,
	    &(struct pipeline_active){ .policy = policy, .version = 1,
	    .activation = 1 });
	e = value_from_json(r.kept, str_from_c(arena_printf(r.arena,
	    "{\"key\": \"%s\", \"desired\": %u, \"spec\": {\"min\": 1, "
	    "\"max\": %d%s}}", r.key, plant.replicas, MAX_REPLICAS, spec)),
	    &json_limits_default, &r.row, diag);
	for (now = 0; e == OK && now < (int64_t)t->n_seconds; now++) {
		plant_tick(&plant, now);
		if (now > 0 && now % TICK_S == 0)
			e = decide(&r, &plant, now, diag);
		plant_serve(&plant, t, t->seconds[now]);
		report_second(&r, now, t->seconds[now]);
	}
	past.seconds += past.on ? t->n_seconds : 0;
	plant_print(&plant, t, name);
	fleet_free(r.fleet);
	arena_free(r.kept);
	arena_free(r.spare);
	arena_free(r.arena);
	mem_free((char *)(uintptr_t)r.key);
	return e;
}

/* The bundle's data: what the file says, and of each trace what one replica
 * should carry. */
static enum err
data_read(struct arena *arena, const char *path, const struct trace *traces,
    size_t n, struct value *ret, struct diag *diag)
{
	struct value tracked, data;
	struct buf text = { 0 };
	size_t i;
	enum err e = file_read(path, 1 << 20, &text, diag);

	if (e == OK)
		e = value_from_json(arena, str_from_c(arena_strdup(arena,
		    buf_cstr(&text))), &json_limits_default, &data, diag);
	buf_fini(&text);
	if (e != OK || data.tag != VALUE_OBJECT ||
	    value_object_get_c(data, "tracked") == NULL)
		return e != OK ? e : err_set(diag, ERR_INVAL,
		    "%s: no tracked", path);
	tracked = *value_object_get_c(data, "tracked");
	for (i = 0; i < n; i++) {
		struct value_pair pair = { value_string_c("request_rate"),
			signal_rounded(arena,
			    traces[i].capacity * UTILISATION) };
		struct value_pair *kept = arena_array(arena, 1, sizeof(pair));

		*kept = pair;
		tracked = value_object_with(arena, tracked,
		    value_string(traces[i].name), value_object_from(kept, 1));
	}
	*ret = value_object_with(arena, data, value_string_c("tracked"),
	    tracked);
	return OK;
}

static enum err
run(struct arena *arena, char **argv, const struct trace *traces, size_t n,
    struct diag *diag)
{
	struct rego_errors errors = { .arena = arena };
	struct pipeline_policy *policy = NULL;
	struct buf why = { 0 };
	struct bundle bundle;
	size_t i;
	enum err e = policies_read(arena, argv[1], &bundle, diag);

	if (e == OK)
		e = data_read(arena, argv[2], traces, n, &bundle.data, diag);
	bundle.scaling = "data.tracking";
	if (e == OK)
		e = pipeline_policy_new(&bundle, &policy, &errors, diag);
	if (e == ERR_SYNTAX) {
		rego_errors_format(&errors, &why);
		fprintf(stderr, "%s\n", buf_cstr(&why));
		buf_fini(&why);
	}
	for (i = 0; e == OK && i < n; i++) {
		hpa_run(&traces[i], 300, "hpa_300");
		hpa_run(&traces[i], 60, "hpa_60");
		past.on = true;
		e = regent_run(&traces[i], policy, "regent", "", diag);
		past.on = false;
		if (e == OK)
			e = regent_run(&traces[i], policy, "regent_60",
			    ", \"settings\": {\"scale_down_stabilization_s\": 60}", diag);
	}
	if (e == OK)
		past_print();
	pipeline_policy_free(policy);
	return e;
}

int
main(int argc, char **argv)
{
	struct arena *arena = arena_new();
	size_t n = argc > 3 ? (size_t)argc - 3 : 0, i;
	struct trace *traces = arena_array(arena, n + 1, sizeof(*traces));
	struct diag diag = { 0 };
	enum err e = n > 0 ? OK : err_set(&diag, ERR_INVAL, "needs POLICIES, "
	    "DATA.json and traces");

	for (i = 0; e == OK && i < n; i++)
		e = trace_read(arena, argv[3 + i], &traces[i], &diag);
	if (e == OK)
		e = run(arena, argv, traces, n, &diag);
	if (e != OK)
		fprintf(stderr, "bench_replay: %s\n", diag.text);
	arena_free(arena);
	return e == OK ? 0 : 1;
}
