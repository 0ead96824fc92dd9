/* Samples the calls of each object, and runs a CUSUM chart on each figure. A latency is
 * tested as the share of calls above a limit, so that one binomial test serves all. */
#include "decision/rollout/outcomes_internal.h"

#include <math.h>
#include <stdlib.h>

enum {
	LOOKS = 1800 / WINDOW_INTERVAL_S, /* For which OUTCOMES_ALPHA holds. */
	ODDS_RATIO = 3, /* Of the alternative hypothesis to the null hypothesis. */
	DESIGN_EFFECT = 2, /* So many calls count as one independent trial. */
	SAMPLE_WEIGHT_MAX_S = 20, /* Even with long ticks, one sample cannot fail. */
	LATENCY_MARGIN_MS = 100,
	RECOVERY_MAX_S = 120, /* After an incident. */
	CONTROL_CALLS_MIN = 5, /* Per sample. */
	VANISHED_CALLS_MIN = 20, /* Fewer expected calls can be absent by chance. */
	QUERY_RATE = 20, /* Calls per second that a query without a rate stands for. */
	FORGET_S = 120, /* An object that is not observed for this long was deleted. */
};
#define INCIDENT_MARGIN 0.1

/* The smallest regression that counts. */
static const struct effect {
	double share; /* Added to a usual share. */
	double latency_factor, slo_factor; /* Without and with an SLO. */
	double duration_s;
} controlled = { 0.01, 3, 1.5, 35 }, uncontrolled = { 0.02, 4, 2, 45 };

static const struct effect *
minimum_effect(const struct outcomes *o)
{
	return o->uncontrolled ? &uncontrolled : &controlled;
}

/* The past */

static int
by_value(const void *a, const void *b)
{
	double x = *(const double *)a, y = *(const double *)b;

	return (x > y) - (x < y);
}

/* Sorts `values` and returns the one that has `rank` others above it, or 0 if n is 0. */
static double
nth_largest(double *values, size_t n, size_t rank)
{
	if (n == 0)
		return 0;
	qsort(values, n, sizeof(*values), by_value);
	return values[n - 1 - MIN(rank, n - 1)];
}

/* The 80th percentile of the intervals follows an object's own noise. Unlike a variance,
 * it is not inflated by one past outage. */
static void
update_baseline(struct outcome_object *object)
{
	size_t n = MIN(object->n_past, (size_t)OUTCOMES_PAST_MAX);
	struct outcome_baseline *before = &object->before;
	double values[OUTCOMES_PAST_MAX];

	*before = (struct outcome_baseline){ .intervals = (double)n };
	for (size_t i = 0; i < n; i++) {
		struct period period = { .calls = (double)object->past[i].calls };

		EACH_FIGURE (f) {
			period.value[f] = (double)object->past[i].value[f];
			period.n[f] = (double)object->past[i].n[f];
		}
		outcome_period_add(&before->mean, &period, 1);
		values[i] = period.calls;
	}
	before->low_calls = nth_largest(values, n, n * 4 / 5);
	EACH_FIGURE (f) {
		size_t known = 0;

		for (size_t i = 0; i < n; i++)
			if (object->past[i].n[f] > 0)
				values[known++] = (double)object->past[i].value[f];
		before->level[f] = nth_largest(values, known, known / 5);
		/* With few calls, most intervals have no error even at a high rate. */
		if (!figure_is_latency(f) && known != 0)
			before->level[f] = fmax(before->level[f],
			    fmin(before->mean.value[f], (double)known / before->mean.n[f]));
	}
}

static double
period_trials(const struct period *period)
{
	double n = 0;

	EACH_FIGURE (f)
		n = fmax(n, period->n[f]);
	return n;
}

static void
remember(struct outcome_object *object, const struct period *period, unsigned window_s,
    int64_t at_s)
{
	struct past_interval *interval = &object->past[object->n_past % OUTCOMES_PAST_MAX];
	double scale = (double)WINDOW_INTERVAL_S / window_s;

	if (object->n_past == 0 && period_trials(period) == 0)
		return;
	interval->calls = (float)(period->calls * scale);
	EACH_FIGURE (f) {
		interval->value[f] = (float)period->value[f];
		interval->n[f] = (float)(period->n[f] * scale);
	}
	object->n_past++;
	object->past_s = at_s;
}

/* The hypotheses */

/* Returns the latency above which a call is too slow, if `usual_ms` is expected. */
static double
latency_limit(const struct outcomes *o, const struct outcome_object *object, double usual_ms)
{
	const struct effect *effect = minimum_effect(o);

	if (object->slo_ms > 0)
		return fmax(object->slo_ms, usual_ms * effect->slo_factor);
	return usual_ms == 0 ?
	    METRIC_NUMBER_MAX :
	    fmax(usual_ms * effect->latency_factor, usual_ms + LATENCY_MARGIN_MS);
}

/* Returns the share of bad calls under the null hypothesis, given only the object's past.
 * It includes the uncertainty of a past with few calls. */
static double
tolerated_share(const struct outcomes *o, const struct outcome_object *object, enum figure f)
{
	const struct outcome_baseline *before = &object->before;
	double n = fmax(before->mean.n[f], 10);

	/* With these shares, the ratio changes its sign at 1% and 50% of the calls. */
	if (figure_is_latency(f))
		return (f == FIGURE_P99 ? 0.0055 : 0.37) + (1 + before->intervals / 4) / n;
	return before->level[f] + sqrt(before->level[f] / n) + 2 / n + minimum_effect(o)->share;
}

/* Returns the log-likelihood ratio of `n` calls, of which `share` were bad. */
static double
log_ratio(double n, double share, double tolerated)
{
	return n / DESIGN_EFFECT * (share * log(ODDS_RATIO) - log1p((ODDS_RATIO - 1) * tolerated));
}

/* Sampling */

struct source {
	const struct window_store *windows;
	struct str key;
	struct value queried;
	struct window_stats stats; /* Of the last read. */
};

static struct period
read_window(struct source *source, unsigned window_s, int64_t at_s)
{
	const struct metric_sums *sums = &source->stats.sums;
	const struct hist *latency = &source->stats.latency;
	struct period p = { .calls = 0 };
	double requests;

	window_store_read(source->windows, source->key, window_s, at_s, &source->stats);
	requests = (double)sums->requests;
	if (!source->stats.known || (requests == 0 && source->stats.calls != WINDOW_CALLS_KNOWN))
		return p;
	p.calls = p.n[FIGURE_REJECTED] = requests + (double)sums->rejected;
	p.value[FIGURE_REJECTED] = (double)sums->rejected / fmax(p.calls, 1);
	p.n[FIGURE_ERRORS] = requests;
	p.value[FIGURE_ERRORS] = (double)sums->errors / fmax(requests, 1);
	if (latency->total != 0) {
		p.n[FIGURE_P99] = p.n[FIGURE_P50] = fmin((double)latency->total, requests);
		p.value[FIGURE_P99] = hist_quantile(latency, 0.99) / 1000;
		p.value[FIGURE_P50] = hist_quantile(latency, 0.5) / 1000;
	}
	return p;
}

static double
query_result(const struct source *source, const char *name)
{
	struct value v = wire_get(source->queried, name);

	return value_is_number(v) ? fmin(value_to_double(v), METRIC_NUMBER_MAX) : -1;
}

/* Takes the figures that no agent reports from the target's queries. */
static void
add_queries(const struct source *source, unsigned window_s, struct period *p)
{
	double rate = query_result(source, TICK_QUERY_RATE);
	double n = (rate >= 0 ? rate : QUERY_RATE) * window_s;

	EACH_FIGURE (f) {
		double value = query_result(source, outcome_figure_name(f));

		if (p->n[f] > 0 || value < 0)
			continue;
		p->value[f] = figure_is_latency(f) ? value : fmin(value, 1);
		p->n[f] = n;
		if (p->calls == 0 && rate >= 0)
			p->calls = n;
	}
}

/* Reads the past of a new object from the whole intervals before this tick. */
static void
read_past(struct outcome_object *object, struct source *source, int64_t now_s)
{
	int64_t last_s = (now_s - 1) / WINDOW_INTERVAL_S * WINDOW_INTERVAL_S;

	for (int64_t at_s = MAX(last_s - WINDOW_EXACT_S, (int64_t)0) + WINDOW_INTERVAL_S;
	    at_s <= last_s; at_s += WINDOW_INTERVAL_S) {
		struct period period = read_window(source, WINDOW_INTERVAL_S, at_s);

		/* Queries lag, so their first result describes the past. */
		add_queries(source, WINDOW_INTERVAL_S, &period);
		remember(object, &period, WINDOW_INTERVAL_S, at_s);
	}
}

/* If a circuit admits calls as usual and hardly any end, the rest count as failed. */
static void
add_hanging_calls(struct outcome_object *object, const struct source *source, double usual)
{
	struct metric_flow flows[WINDOW_EXACT_S] = { { 0 } };
	struct period hanging = { .value[FIGURE_ERRORS] = 1 };

	(void)window_store_flow(source->windows, source->key, 0,
	    object->sample_s - object->window_s, object->sample_s, flows);
	for (unsigned i = 0; i < object->window_s; i++)
		hanging.calls += (double)flows[i].admitted - (double)flows[i].ended;
	hanging.n[FIGURE_ERRORS] = hanging.calls;
	if (hanging.calls > usual / 2)
		outcome_period_add(&object->sample, &hanging, 1);
}

/* A sample spans at least one interval, even with shorter ticks: histograms are no finer,
 * and reports can be late. Overlapping samples get less weight. */
static void
read_sample(struct outcome_object *object, struct source *source, int64_t now_s)
{
	double usual;

	object->window_s = (unsigned)MIN(MAX(now_s - object->judged_s, (int64_t)WINDOW_INTERVAL_S),
	    (int64_t)WINDOW_EXACT_S);
	object->sample_s = now_s;
	object->sample = read_window(source, object->window_s, now_s);
	add_queries(source, object->window_s, &object->sample);
	usual = object->before.low_calls * object->window_s / WINDOW_INTERVAL_S;
	object->vanished = usual >= VANISHED_CALLS_MIN && object->sample.calls < usual / 5;
	if (object->vanished)
		add_hanging_calls(object, source, usual);
}

/* Returns the sample's share of bad calls. `usual` matters only for latencies. */
static double
bad_share(const struct outcomes *o, const struct outcome_object *object,
    const struct source *source, enum figure f, double usual)
{
	double limit_ms = latency_limit(o, object, usual);

	if (!figure_is_latency(f))
		return object->sample.value[f];
	if (source->stats.latency.total != 0)
		return hist_share_above(&source->stats.latency, limit_ms * 1000);
	/* A query has only the percentile, so assume an exponential distribution. */
	return pow(f == FIGURE_P99 ? 0.01 : 0.5, limit_ms / fmax(object->sample.value[f], 1e-3));
}

static void
classify_sample(const struct outcomes *o, struct outcome_object *object,
    const struct source *source)
{
	object->degraded = false;
	EACH_FIGURE (f) {
		double level = object->before.level[f];

		object->degraded |= log_ratio(object->sample.n[f],
					bad_share(o, object, source, f, level),
					tolerated_share(o, object, f)) > 1;
		if (object->tested)
			object->bad_share[f] = bad_share(o, object, source, f,
			    fmax(level * (1 + o->shift[f]), object->inherited[f]));
	}
	if (!object->degraded && !object->vanished)
		memset(object->inherited, 0, sizeof(object->inherited));
}

/* Starts or ends the test of an object. `degraded` still describes the previous sample. */
static void
update_exposure(struct outcome_object *object, const struct outcomes_subject *subject)
{
	bool caller = subject->kind == ROW_CIRCUIT && object->service_tested;

	object->kind = subject->kind;
	object->treated = subject->treated || caller;
	if (caller || (subject->treated && subject->differs)) {
		if (!object->tested) {
			object->tested_s = object->sample_s;
			EACH_FIGURE (f)
				object->inherited[f] = object->degraded ? object->sample.value[f] :
									  0;
			/* Rejections are the proper response to an outage. */
			if (object->degraded)
				object->inherited[FIGURE_REJECTED] = 1;
		}
		/* The time before the first different decision would dilute its effect. */
		if (!object->was_tested)
			object->during = (struct period){ .calls = 0 };
		object->tested = object->was_tested = true;
		object->differed_s = object->sample_s;
	} else if (!subject->treated ||
	    (object->score[outcome_worst_figure(object)] == 0 && !object->vanished &&
		!object->degraded && object->sample_s - object->differed_s > OUTCOMES_EXPOSURE_S)) {
		object->tested = false;
		memset(object->score, 0, sizeof(object->score));
	}
}

struct outcome_object *
outcome_object_get(struct outcomes *o, struct str key)
{
	struct outcome_object *object = map_get(&o->by_key, key);

	if (object != NULL)
		return object;
	object = mem_zalloc(sizeof(*object) + key.len + 1);
	if (key.len != 0)
		memcpy(object->key, key.p, key.len);
	(void)map_put(&o->by_key, str_from(object->key, key.len), object);
	vec_push(&o->objects, object);
	return object;
}

static struct outcome_object *
find_subject(struct outcomes *o, const struct outcomes_subject *subject, struct arena *arena,
    struct str *ret_metric_key)
{
	struct outcome_object *object;
	struct row_circuit circuit;
	struct row_target target;
	struct str service;
	double budget;

	if (subject->kind == ROW_CIRCUIT) {
		row_circuit_read(subject->row, &circuit);
		object = outcome_object_get(o, circuit.key);
		service = circuit.spec.service;
		*ret_metric_key = circuit.key;
	} else {
		row_target_read(subject->row, &target);
		object = outcome_object_get(o, target.key);
		service = target.spec.service;
		*ret_metric_key = tick_metric_key(arena, target.key, service);
		if (!scaling_spec_slo(&target.spec, &object->slo_ms, &budget))
			object->slo_ms = 0;
	}
	object->service =
	    policy_seed(tick_metric_key(arena, str_from_c(object->key),
			    service.len != 0 ? service : str_from_c(outcome_object_name(object))),
		0);
	return object;
}

void
outcomes_observe(struct outcomes *o, const struct tick *tick,
    const struct outcomes_subject *subject, struct arena *arena)
{
	struct source source = { .windows = tick->windows };
	struct outcome_object *object = find_subject(o, subject, arena, &source.key);
	int64_t now_s = tick->tick_ns / NS_PER_S;
	size_t n_past = object->n_past;

	o->now_s = object->seen_s = now_s;
	source.queried = value_get(tick->queried, value_string_c(object->key));
	if (object->sample_s == 0 && !object->was_tested)
		read_past(object, &source, now_s);
	if (object->sample_s == 0)
		object->judged_s = object->differed_s = now_s;
	if (object->skipped)
		object->judged_s = now_s;
	object->skipped = false;
	read_sample(object, &source, now_s);
	update_exposure(object, subject);
	if (!object->was_tested && now_s - object->past_s >= WINDOW_INTERVAL_S)
		remember(object, &object->sample, object->window_s, now_s);
	if (object->n_past != n_past && (!o->started || object->before.intervals == 0)) {
		update_baseline(object);
		object->late = o->started;
	}
	classify_sample(o, object, &source);
}

void
outcomes_skip(struct outcomes *o, struct str key)
{
	struct outcome_object *object = map_get(&o->by_key, key);

	if (object != NULL)
		object->skipped = true;
}

void
outcomes_forget(struct outcomes *o, struct str key)
{
	struct outcome_object *object = map_get(&o->by_key, key);

	if (object != NULL)
		memset(object, 0, offsetof(struct outcome_object, key));
}

/* The controls */

static struct str
service_key(const struct outcome_object *object)
{
	return str_from((const char *)&object->service, sizeof(object->service));
}

/* An overloaded target may report only its CPU, or only the calls that reach it. The harm
 * then shows in the circuits to its service, so they are tested with it. */
static void
mark_callers(struct outcomes *o)
{
	struct map tested = { 0 };

	for (size_t i = 0; i < o->objects.n; i++)
		if (o->objects.items[i]->tested && o->objects.items[i]->kind == ROW_TARGET)
			(void)map_put(&tested, service_key(o->objects.items[i]), NULL);
	for (size_t i = 0; i < o->objects.n; i++) {
		struct outcome_object *object = o->objects.items[i];

		if (object->sample_s != 0) /* A checkpoint does not name the service. */
			object->service_tested = map_has(&tested, service_key(object));
	}
	map_fini(&tested);
}

/* Lists the controls that have calls. Harm to a tested object also shows in the other
 * objects of its service, which are therefore left out. */
static size_t
find_controls(const struct outcomes *o, bool late, const struct outcome_object **ret)
{
	struct map tested = { 0 };
	size_t n = 0;

	for (size_t i = 0; i < o->objects.n; i++)
		if (o->objects.items[i]->tested)
			(void)map_put(&tested, service_key(o->objects.items[i]), NULL);
	for (size_t i = 0; i < o->objects.n; i++) {
		const struct outcome_object *object = o->objects.items[i];

		if (!object->tested && object->late == late &&
		    o->now_s - object->sample_s <= WINDOW_INTERVAL_S &&
		    period_trials(&object->sample) >= CONTROL_CALLS_MIN &&
		    !map_has(&tested, service_key(object)))
			ret[n++] = object;
	}
	map_fini(&tested);
	return n;
}

/* The upper quartile stands for the controls, but never the worst one of several. */
static size_t
control_rank(size_t n)
{
	return n < 2 ? 0 : MAX(n / 4, (size_t)1);
}

static void
measure_controls(struct outcomes *o, struct arena *arena)
{
	const struct outcome_object **controls = arena_array(arena, o->objects.n,
	    sizeof(*controls));
	double *changes = arena_array(arena, o->objects.n, sizeof(*changes));
	double elapsed_s = o->judged_s == 0 ? 1 : fmax((double)(o->now_s - o->judged_s), 0);
	size_t n = find_controls(o, false, controls), n_degraded = 0;

	/* A late baseline may already include an incident. */
	if (n == 0)
		n = find_controls(o, true, controls);
	o->uncontrolled = n == 0;
	for (size_t i = 0; i < n; i++)
		n_degraded += controls[i]->degraded;
	/* Recovery may take as long as the incident did. */
	o->incident_s = n_degraded > control_rank(n) ?
	    fmin(o->incident_s + elapsed_s, RECOVERY_MAX_S) :
	    fmax(o->incident_s - elapsed_s, 0);
	EACH_FIGURE (f) {
		size_t known = 0;

		for (size_t i = 0; i < n; i++) {
			double level = controls[i]->before.level[f];

			if (controls[i]->sample.n[f] > 0 && controls[i]->before.mean.n[f] > 0)
				changes[known++] = (controls[i]->sample.value[f] - level) /
				    (figure_is_latency(f) ? fmax(level, 1) : 1);
		}
		o->shift[f] = fmax(nth_largest(changes, known, control_rank(known)),
		    o->incident_s > 0 ? o->shift[f] : 0);
	}
}

/* The test */

/* Returns the sample's evidence of a regression. An incident hits objects unequally, and
 * makes circuits reject calls, so only an error rate far above that of the controls counts. */
static double
sample_evidence(const struct outcomes *o, const struct outcome_object *object, enum figure f)
{
	double tolerated = tolerated_share(o, object, f), ratio;

	if (!figure_is_latency(f))
		tolerated += fmax(o->shift[f], object->inherited[f]);
	if (o->incident_s > 0 && f == FIGURE_ERRORS)
		tolerated += o->shift[f] + o->shift[FIGURE_REJECTED] + INCIDENT_MARGIN;
	ratio = log_ratio(object->sample.n[f], object->bad_share[f], tolerated);
	return o->incident_s > 0 && f != FIGURE_ERRORS ? fmin(ratio, 0) : ratio;
}

/* Calls that are close in time fail together, so the evidence of a second is limited,
 * however many calls it has. Scores fall more slowly, to catch intermittent harm. */
static void
update_scores(const struct outcomes *o, struct outcome_object *object, double seconds)
{
	double limit = fmin(seconds, SAMPLE_WEIGHT_MAX_S) / minimum_effect(o)->duration_s;
	double weight = seconds / object->window_s;

	EACH_FIGURE (f) {
		double step = sample_evidence(o, object, f) * weight / o->threshold;

		object->score[f] = fmax(object->score[f] + fmax(fmin(step, limit), -limit / 3), 0);
	}
	if (object->score[outcome_worst_figure(object)] == 0)
		object->excursion = (struct period){ .calls = 0 };
	else
		outcome_period_add(&object->excursion, &object->sample, weight);
}

static void
judge_object(struct outcomes *o, struct outcome_object *object)
{
	double seconds = fmin((double)(object->sample_s - object->judged_s), object->window_s);
	double calls;

	object->judged_s = object->sample_s;
	if (seconds <= 0 || !o->started)
		return;
	outcome_period_add(&object->during, &object->sample, seconds / object->window_s);
	calls = period_trials(&object->sample) * seconds / object->window_s;
	/* An outage is no evidence of health, even if it began before the rollout. */
	if (object->degraded || object->vanished ||
	    object->sample.value[FIGURE_ERRORS] + object->sample.value[FIGURE_REJECTED] >= 0.5)
		calls = 0;
	if (object->treated)
		o->treated_calls += calls;
	if (object->tested && object->sample_s != object->tested_s) {
		o->tested_calls += calls;
		update_scores(o, object, seconds);
	}
}

static void
forget_deleted(struct outcomes *o)
{
	size_t n = 0;

	for (size_t i = 0; i < o->objects.n; i++) {
		struct outcome_object *object = o->objects.items[i];

		if (object->seen_s == 0)
			object->seen_s = o->now_s; /* It comes from a checkpoint. */
		/* The previous tick is the reference, so that a stall forgets nothing. */
		if (o->judged_s - object->seen_s <= FORGET_S) {
			o->objects.items[n++] = object;
			continue;
		}
		(void)map_delete(&o->by_key, str_from_c(object->key));
		mem_free(object);
	}
	o->objects.n = n;
}

void
outcomes_judge(struct outcomes *o, uint64_t min_calls, struct arena *arena,
    struct outcomes_result *ret)
{
	double n_tested = 0;
	bool treated = false;

	forget_deleted(o);
	for (size_t i = 0; i < o->objects.n; i++) {
		n_tested += o->objects.items[i]->tested;
		treated |= o->objects.items[i]->treated;
	}
	/* A chart that starts at any one look reaches h with a probability of at most
	 * exp(-h). Bonferroni's correction covers all looks, figures and objects. */
	o->threshold = log(fmax(n_tested, 1) * LOOKS * FIGURE__COUNT / OUTCOMES_ALPHA);
	mark_callers(o);
	measure_controls(o, arena);
	for (size_t i = 0; i < o->objects.n; i++)
		judge_object(o, o->objects.items[i]);
	o->started |= treated;
	o->judged_s = o->now_s;
	outcomes_report(o, min_calls, arena, ret);
}

/* Life cycle */

struct outcomes *
outcomes_new(struct value checkpoint)
{
	struct outcomes *o = mem_zalloc(sizeof(*o));

	outcomes_restore(o, checkpoint);
	return o;
}

void
outcomes_next_step(struct outcomes *o)
{
	o->treated_calls = o->tested_calls = 0;
	for (size_t i = 0; i < o->objects.n; i++) {
		struct outcome_object *object = o->objects.items[i];

		object->during = object->excursion = (struct period){ .calls = 0 };
		memset(object->score, 0, sizeof(object->score));
		if (!object->was_tested && object->n_past != 0 && o->incident_s == 0) {
			update_baseline(object);
			object->late = false;
		}
	}
}

void
outcomes_free(struct outcomes *o)
{
	if (o == NULL)
		return;
	for (size_t i = 0; i < o->objects.n; i++)
		mem_free(o->objects.items[i]);
	mem_free(o->objects.items);
	map_fini(&o->by_key);
	mem_free(o);
}
