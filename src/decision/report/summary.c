/* Sums rollups in one pass into the figures, time series and largest differences
 * of a report. */
#include <math.h>
#include <stdlib.h>

#include "decision/policy/internal.h"
#include "decision/report/report.h"

enum { POINT_SUMS = ROLLUP_ASSESSED_S + 1 }; /* The fields that a time series needs. */

static const char *const model[] = {
	"Regent's figures and all minutes below the needed capacity are estimates. They "
	"assume that the load would have been the same at another size.",
	"Regent's size is what its policy and guards decided from the live metrics. A policy "
	"that steps from the current size stays closer to what ran than it "
	"would on its own.",
	"A replica costs from the time it is requested, and serves after the workload's "
	"measured start-up time (60 s if unknown). Replicas that fail to become ready count "
	"for neither side.",
	"The needed capacity is the fewest ready replicas that keep each metric within 10% of "
	"its target, or CPU within 10% of 80% if there is no target. For latency, it is the "
	"load divided by the learned capacity of a replica.",
	"Fewer replicas are a saving only while they cover the needed capacity, and no guard "
	"holds the size below the policy's proposal. Otherwise, or if the needed capacity is "
	"unknown, they are uncounted. Additional replicas always lower the saving.",
	"Time without metrics, a replica count or a controller counts for neither side.",
};
static const char *const goals[] = { [OBSERVE_GOAL_NONE] = "none",
	[OBSERVE_GOAL_METRICS] = "metrics",
	[OBSERVE_GOAL_CPU] = "cpu",
	[OBSERVE_GOAL_LATENCY] = "latency" };

struct reason {
	size_t len;
	char text[ROLLUP_REASON_MAX];
};

struct difference { /* Consecutive intervals in which the same side had more replicas. */
	struct str key;
	int64_t from_s, to_s;
	double fewer, uncounted; /* Replica-seconds that Regent left out, and did not save. */
	int64_t peak_s, actual, regent, needed;
	struct reason reason;
};

struct target {
	struct str key;
	int64_t to_s; /* The end of its last rollup. */
	double sums[ROLLUP_SUMS];
	int64_t startup, goal; /* The latest values, as in a rollup. */
	struct reason gap;
	struct difference open;
	float points[REPORT_POINTS][POINT_SUMS];
};

struct report {
	struct report_query query;
	struct arena *arena;
	struct map by_key;
	VEC(struct target *) targets;
	bool overflowed;
	int64_t from_s, to_s; /* The first and the last covered second. */
	int64_t step_s; /* Of the time series, which begin at `from_s`; 0 = no data. */
	struct difference largest[REPORT_DIFFERENCES_MAX]; /* Largest first. */
};

struct report *
report_new(const struct report_query *query)
{
	struct report *r = mem_zalloc(sizeof(*r));

	r->query = *query;
	r->arena = arena_new();
	return r;
}

void
report_free(struct report *r)
{
	map_fini(&r->by_key);
	arena_free(r->arena);
	mem_free(r);
}

/* Adding rollups */

static struct target *
get_target(struct report *r, struct str key)
{
	struct target *t = map_get(&r->by_key, key);

	if (t != NULL || (r->query.includes != NULL && !r->query.includes(r->query.data, key)))
		return t;
	r->overflowed = r->targets.n == REPORT_TARGETS_MAX;
	if (r->overflowed)
		return NULL;
	t = arena_zalloc(r->arena, sizeof(*t));
	t->key = str_from(arena_strndup(r->arena, key.p, key.len), key.len);
	(void)map_put(&r->by_key, t->key, t);
	avec_push(r->arena, &r->targets, t);
	return t;
}

static void
copy_reason(struct str text, struct reason *ret)
{
	ret->len = text.len;
	memcpy(ret->text, text.p, text.len);
}

static void
close_difference(struct report *r, struct difference *d)
{
	for (size_t i = REPORT_DIFFERENCES_MAX;
	    i-- > 0 && fabs(d->fewer) > fabs(r->largest[i].fewer);) {
		if (i + 1 < REPORT_DIFFERENCES_MAX)
			r->largest[i + 1] = r->largest[i];
		r->largest[i] = *d;
	}
	d->fewer = 0;
}

static void
add_difference(struct report *r, struct target *t, const struct rollup *rollup, int64_t from_s,
    double share)
{
	const int64_t *n = rollup->n;
	double fewer = share * (double)(n[ROLLUP_ACTUAL] - n[ROLLUP_REGENT]);
	struct difference *d = &t->open;
	int sign = fewer > 0 ? 1 : -1;

	if (fewer * d->fewer <= 0 || from_s > d->to_s)
		close_difference(r, d);
	if (fewer == 0)
		return;
	if (d->fewer == 0) {
		d->key = t->key;
		d->from_s = from_s;
		d->uncounted = 0;
	}
	if (d->fewer == 0 ||
	    sign * (n[ROLLUP_PEAK_ACTUAL] - n[ROLLUP_PEAK_REGENT]) >
		sign * (d->actual - d->regent)) {
		d->peak_s = rollup->from_s + n[ROLLUP_PEAK_S];
		d->actual = n[ROLLUP_PEAK_ACTUAL];
		d->regent = n[ROLLUP_PEAK_REGENT];
		d->needed = n[ROLLUP_PEAK_NEEDED] - 1;
		copy_reason(rollup->reason, &d->reason);
	}
	d->fewer += fewer;
	d->uncounted += share * (double)n[ROLLUP_UNCOUNTED];
	d->to_s = t->to_s;
}

/* Spreads the rollup evenly over the points that it overlaps. */
static void
add_points(const struct report *r, struct target *t, const struct rollup *rollup, int64_t from_s)
{
	for (int64_t i = (from_s - r->from_s) / r->step_s; from_s < t->to_s; i++) {
		int64_t end_s = MIN(r->from_s + (i + 1) * r->step_s, t->to_s);
		float share = (float)(end_s - from_s) / (float)(rollup->to_s - rollup->from_s);

		for (size_t k = 0; k < POINT_SUMS; k++)
			t->points[i][k] += share * (float)rollup->n[k];
		from_s = end_s;
	}
}

static void
add_rollup(void *data, const struct rollup *rollup)
{
	struct report *r = data;
	int64_t from_s = MAX(rollup->from_s, MAX(r->query.from_s, r->from_s));
	int64_t to_s = MIN(rollup->to_s, r->query.to_s);
	struct target *t = from_s < to_s ? get_target(r, rollup->key) : NULL;
	double share;

	if (t == NULL || to_s <= t->to_s)
		return;
	if (rollup->n[ROLLUP_COVERED_S] == 0) {
		copy_reason(rollup->reason, &t->gap);
		return;
	}
	from_s = MAX(from_s, t->to_s);
	if (r->step_s == 0) {
		r->from_s = from_s;
		r->step_s = (r->query.to_s - from_s + REPORT_POINTS - 1) / REPORT_POINTS;
	}
	t->to_s = to_s;
	r->to_s = MAX(r->to_s, to_s);
	share = (double)(to_s - from_s) / (double)(rollup->to_s - rollup->from_s);
	for (size_t i = 0; i < ROLLUP_SUMS; i++)
		t->sums[i] += share * (double)rollup->n[i];
	t->gap.len = 0;
	t->startup = rollup->n[ROLLUP_STARTUP_S];
	if (rollup->n[ROLLUP_GOAL] != 0 && rollup->n[ROLLUP_GOAL] < (int64_t)ARRAY_LEN(goals))
		t->goal = rollup->n[ROLLUP_GOAL];
	add_points(r, t, rollup, from_s);
	add_difference(r, t, rollup, from_s, share);
}

void
report_add(struct report *r, struct str record)
{
	/* A malformed record leaves a gap, which the coverage shows. */
	(void)rollup_decode(record, add_rollup, r);
}

/* The document */

/* Returns the quotient with four decimal places, or null if `divisor` is 0. */
static struct value
quotient(struct arena *arena, double dividend, double divisor)
{
	return divisor == 0 ? VALUE_NIL :
			      metric_round(arena, round(dividend / divisor * 1e4) / 1e4);
}

static struct value
text_value(struct arena *arena, struct str text)
{
	return value_string(utf8_to_valid(arena, str_from_c(one_line(arena, text))));
}

static struct value
figures_value(const struct report *r, struct arena *arena, const double sums[ROLLUP_SUMS],
    size_t n_targets)
{
	double hour = sums[ROLLUP_COVERED_S] == 0 ? 0 : 3600;
	double minute = sums[ROLLUP_ASSESSED_S] == 0 ? 0 : 60;
	double saving = sums[ROLLUP_ACTUAL] - sums[ROLLUP_REGENT] - sums[ROLLUP_UNCOUNTED];

	return OBJECT(arena,
	    { "actual",
		OBJECT(arena, { "replica_hours", quotient(arena, sums[ROLLUP_ACTUAL], hour) },
		    { "estimated_minutes_below_needed",
			quotient(arena, sums[ROLLUP_ACTUAL_BELOW_S], minute) }) },
	    { "assessed_hours", quotient(arena, sums[ROLLUP_ASSESSED_S], 3600) },
	    { "covered_hours", quotient(arena, sums[ROLLUP_COVERED_S], 3600) },
	    { "covered_percent",
		quotient(arena, 100 * sums[ROLLUP_COVERED_S],
		    MAX((double)n_targets * (double)(r->to_s - r->from_s), 1)) },
	    { "estimated_saving",
		OBJECT(arena, { "percent", quotient(arena, 100 * saving, sums[ROLLUP_ACTUAL]) },
		    { "replica_hours", quotient(arena, saving, hour) },
		    { "uncounted_replica_hours", quotient(arena, sums[ROLLUP_UNCOUNTED], hour) }) },
	    { "regent",
		OBJECT(arena,
		    { "estimated_replica_hours", quotient(arena, sums[ROLLUP_REGENT], hour) },
		    { "estimated_minutes_below_needed",
			quotient(arena, sums[ROLLUP_REGENT_BELOW_S], minute) },
		    { "estimated_minutes_limited",
			quotient(arena, sums[ROLLUP_REGENT_LIMITED_S], hour / 60) }) });
}

/* Returns the sum of the targets' means at each point, or null where none has one. */
static struct value
line_value(const struct report *r, struct arena *arena, struct target *const *targets,
    size_t n_targets, enum rollup_field field)
{
	enum rollup_field seconds = field == ROLLUP_NEEDED ? ROLLUP_ASSESSED_S : ROLLUP_COVERED_S;
	size_t n = (size_t)((r->to_s - r->from_s + r->step_s - 1) / r->step_s);
	struct value *items = arena_array(arena, n, sizeof(*items));

	for (size_t i = 0; i < n; i++) {
		double sum = 0;
		bool known = false;

		for (size_t k = 0; k < n_targets; k++) {
			const float *point = targets[k]->points[i];

			known |= point[seconds] > 0;
			sum += point[seconds] > 0 ? (double)(point[field] / point[seconds]) : 0;
		}
		items[i] = quotient(arena, sum, known);
	}
	return value_array(items, n);
}

static struct value
series_value(const struct report *r, struct arena *arena, struct target *const *targets, size_t n)
{
	return r->step_s == 0 ?
	    VALUE_UNDEF :
	    OBJECT(arena, { "actual", line_value(r, arena, targets, n, ROLLUP_ACTUAL) },
		{ "estimated_needed", line_value(r, arena, targets, n, ROLLUP_NEEDED) },
		{ "estimated_regent", line_value(r, arena, targets, n, ROLLUP_REGENT) });
}

static struct value
target_value(const struct report *r, struct arena *arena, size_t i)
{
	struct target *t = r->targets.items[i];

	return value_merge(arena, figures_value(r, arena, t->sums, 1),
	    OBJECT(arena,
		{ "gap_reason",
		    t->gap.len == 0 ? VALUE_UNDEF :
				      text_value(arena, str_from(t->gap.text, t->gap.len)) },
		{ "goal", value_string_c(goals[t->goal]) }, { "key", text_value(arena, t->key) },
		{ "series",
		    i < REPORT_CHARTS_MAX && t->to_s != 0 ? series_value(r, arena, &t, 1) :
							    VALUE_UNDEF },
		{ "startup_measured", value_bool(t->startup != 0) },
		{ "startup_s", value_int(t->startup != 0 ? t->startup - 1 : STARTUP_ASSUMED_S) }));
}

static struct value
differences_value(const struct report *r, struct arena *arena)
{
	struct value *items = arena_array(arena, REPORT_DIFFERENCES_MAX, sizeof(*items));
	size_t n;

	for (n = 0; n < REPORT_DIFFERENCES_MAX && r->largest[n].fewer != 0; n++) {
		const struct difference *d = &r->largest[n];

		items[n] = OBJECT(arena, { "actual", value_int(d->actual) },
		    { "duration_s", value_int(d->to_s - d->from_s) },
		    { "estimated_needed", d->needed < 0 ? VALUE_NIL : value_int(d->needed) },
		    { "estimated_regent", value_int(d->regent) },
		    { "estimated_saved_replica_hours",
			quotient(arena, d->fewer - d->uncounted, 3600) },
		    { "estimated_uncounted_replica_hours", quotient(arena, d->uncounted, 3600) },
		    { "from", time_value(arena, d->from_s * NS_PER_S) },
		    { "key", text_value(arena, d->key) },
		    { "reason", text_value(arena, str_from(d->reason.text, d->reason.len)) },
		    { "time", time_value(arena, d->peak_s * NS_PER_S) });
	}
	return value_array(items, n);
}

static struct value
period_value(const struct report *r, struct arena *arena)
{
	return OBJECT(arena, { "duration_s", value_int(r->to_s - r->from_s) },
	    { "from", r->step_s == 0 ? VALUE_NIL : time_value(arena, r->from_s * NS_PER_S) },
	    { "requested_s", value_int(r->query.to_s - r->query.from_s) },
	    { "step_s", value_int(r->step_s) },
	    { "to", r->step_s == 0 ? VALUE_NIL : time_value(arena, r->to_s * NS_PER_S) });
}

static int
by_difference(const void *a, const void *b)
{
	const struct target *x = *(struct target *const *)a, *y = *(struct target *const *)b;
	double dx = x->to_s == 0 ? -1 : fabs(x->sums[ROLLUP_ACTUAL] - x->sums[ROLLUP_REGENT]);
	double dy = y->to_s == 0 ? -1 : fabs(y->sums[ROLLUP_ACTUAL] - y->sums[ROLLUP_REGENT]);

	return dx == dy ? str_cmp(x->key, y->key) : dx < dy ? 1 : -1;
}

enum err
report_finish(struct report *r, struct arena *arena, struct value *ret, struct diag *diag)
{
	size_t n = r->targets.n, n_rows = MIN(n, (size_t)REPORT_ROWS_MAX);
	struct value *rows = arena_array(arena, n_rows, sizeof(*rows));
	double totals[ROLLUP_SUMS] = { 0 };

	if (r->overflowed)
		return err_set(diag, ERR_LIMIT,
		    "cannot report on more than %d targets: select a region or a namespace",
		    REPORT_TARGETS_MAX);
	if (n != 0)
		qsort(r->targets.items, n, sizeof(*r->targets.items), by_difference);
	for (size_t i = 0; i < n; i++) {
		close_difference(r, &r->targets.items[i]->open);
		for (size_t k = 0; k < ROLLUP_SUMS; k++)
			totals[k] += r->targets.items[i]->sums[k];
		if (i < n_rows)
			rows[i] = target_value(r, arena, i);
	}
	*ret = OBJECT(arena, { "largest_differences", differences_value(r, arena) },
	    { "model", texts_value(arena, model, ARRAY_LEN(model)) },
	    { "period", period_value(r, arena) }, { "targets", value_array(rows, n_rows) },
	    { "totals",
		value_merge(arena, figures_value(r, arena, totals, n),
		    OBJECT(arena, { "series", series_value(r, arena, r->targets.items, n) },
			{ "targets", value_int((int64_t)n) })) });
	return OK;
}
