/* Aggregation of a scraped metric over its labels, like PromQL's `sum by (le)`. */
#include "agent/polled_metrics/series_totals.h"

#include <math.h>

#include "api/wire/wire.h"

/* clang-format off */
#define LATENCY_RULE \
	{ .object = ROW_TARGET, .signal = MAPPING_SIGNAL_LATENCY, .kind = METRIC_KIND_TIME, \
	    .scale = 1e6 }
/* clang-format on */

struct call_sums {
	double calls, errors, streams;
	size_t n_series;
	bool is_present;
};

struct reader {
	const struct series_query *query;
	struct series_totals totals;
	struct call_sums metric, counter;
	bool has_sum, shows_streams;
};

void
series_query_set_dialect(struct series_query *query, struct arena *arena, struct value stated)
{
	struct str family = query->metric;

	if (str_ends_with(family, STR("_count")))
		family.len -= strlen("_count");
	query->dialect = dialect_get(arena, family, stated);
	query->has_stated_unit = value_defined(wire_get(stated, "unit"));
	query->counter = str_copy(arena, dialect_counter(family, stated));
	for (size_t i = 0; i < query->selector.requirements.n; i++) {
		const struct kube_requirement *term = &query->selector.requirements.items[i];

		if (!term->negated && term->values.n == 1)
			dialect_select(&query->dialect, term->key);
		if (!exporter_is_phase_label(query->dialect.exporter, term->key))
			avec_push(arena, &query->counter_selector.requirements, *term);
	}
}

/* A health check is no call, but it shows that the pod is idle and not unmeasured. */
static void
calls_add(struct call_sums *sums, enum series_class kind, bool is_failure, double n)
{
	sums->is_present = true;
	sums->n_series++;
	sums->calls += kind != SERIES_HEALTH_CHECK ? n : 0;
	sums->errors += is_failure ? n : 0;
	sums->streams += kind == SERIES_STREAM ? n : 0;
}

bool
series_totals_add_bucket(struct series_totals *totals, struct value labels, double count)
{
	const struct value *text = value_object_get_c(labels, "le");
	struct bucket bucket = { 0 };
	size_t i = 0, n = totals->buckets.n;

	if (text == NULL || !exposition_parse_number(value_str(*text), &bucket.le) ||
	    isnan(bucket.le))
		return true;
	while (i < n && totals->buckets.items[i].le < bucket.le)
		i++;
	if (i == n || totals->buckets.items[i].le != bucket.le) {
		if (n == TOTALS_BUCKETS_MAX)
			return false;
		vec_push(&totals->buckets, bucket);
		memmove(totals->buckets.items + i + 1, totals->buckets.items + i,
		    (n - i) * sizeof(bucket));
		totals->buckets.items[i] = bucket;
	}
	totals->buckets.items[i].now += count;
	return true;
}

static double
get_unit_factor(const struct series_query *query, const struct exposition_sample *s)
{
	if (query->has_stated_unit)
		return query->dialect.unit_ms / 1000;
	return mapping_unit_factor(&(struct mapping_rule)LATENCY_RULE,
	    &(struct metric_sample){ .name = s->family, .unit = s->sample.unit });
}

/* Adds a sample whose name starts with the metric's. Returns false at the limit. */
static bool
metric_add_sample(struct reader *r, const struct exposition_sample *s, struct value labels,
    enum series_class kind)
{
	size_t prefix = r->query->metric.len;
	struct str suffix = str_from(s->sample.name.p + prefix, s->sample.name.len - prefix);
	bool distribution = s->type == EXPOSE_HISTOGRAM || s->type == EXPOSE_OTHER;
	double timed = kind == SERIES_SUCCESS || kind == SERIES_FAILURE ? s->value : 0;

	if (distribution && str_eq_c(suffix, "_bucket"))
		return series_totals_add_bucket(&r->totals, labels, timed);
	if (distribution && str_eq_c(suffix, "_sum")) {
		r->totals.sum += timed;
		r->has_sum = true;
	}
	if (suffix.len == 0 ? distribution && str_eq(s->sample.name, s->family) :
			      !distribution || !str_eq_c(suffix, "_count"))
		return true;
	if (!r->metric.is_present) {
		r->totals.unit_factor = get_unit_factor(r->query, s);
		r->shows_streams = dialect_shows_streams(&r->query->dialect, labels);
	}
	r->totals.cumulative = distribution || s->type == EXPOSE_COUNTER ||
	    (s->type == EXPOSE_UNTYPED && str_ends_with(s->sample.name, STR("_total")));
	calls_add(&r->metric, kind, dialect_is_failure(&r->query->dialect, labels), s->value);
	return true;
}

/* Returns false at the limit. */
static bool
reader_add(struct reader *r, const struct exposition_sample *s)
{
	bool is_counter = str_eq(s->sample.name, r->query->counter);
	struct value_pair pairs[EXPOSE_LABELS_MAX];
	enum series_class kind;
	struct value labels;

	if ((!is_counter && !str_starts_with(s->sample.name, r->query->metric)) ||
	    !(s->value >= 0 && s->value <= 0x1p64))
		return true;
	labels = exposition_labels(&s->sample, pairs);
	if (!kube_selector_matches(is_counter ? &r->query->counter_selector : &r->query->selector,
		labels))
		return true;
	kind = dialect_classify(&r->query->dialect, labels);
	if (kind == SERIES_OUTGOING)
		return true;
	if (!is_counter)
		return metric_add_sample(r, s, labels, kind);
	calls_add(&r->counter, kind, dialect_is_failure(&r->query->dialect, labels), s->value);
	return true;
}

static struct series_totals
reader_finish(struct reader *r)
{
	const struct call_sums *sums = r->counter.is_present ? &r->counter : &r->metric;
	struct bucket all = { .le = INFINITY, .now = r->metric.calls - r->metric.streams };

	r->totals.cumulative |= r->counter.is_present;
	r->totals.value = sums->calls;
	r->totals.n_series = sums->n_series;
	r->totals.errors = sums->errors;
	r->totals.has_unlabeled_streams = r->counter.streams != 0 && !r->shows_streams;
	if (r->has_sum && r->totals.buckets.n == 0)
		vec_push(&r->totals.buckets, all);
	return r->totals;
}

enum err
series_totals_parse(struct str text, const struct series_query *query, struct series_totals *ret,
    struct diag *diag)
{
	struct exposition_parser *parser = exposition_new(text);
	struct reader r = { query };
	struct exposition_sample s;
	enum exposition_step step;
	bool fits = true;

	while (fits && (step = exposition_next(parser, &s)) != EXPOSE_END)
		fits = step != EXPOSE_SAMPLE || reader_add(&r, &s);
	exposition_free(parser);
	if (fits && (r.metric.is_present || r.counter.is_present)) {
		*ret = reader_finish(&r);
		return OK;
	}
	series_totals_fini(&r.totals);
	if (!fits)
		return err_set(diag, ERR_LIMIT, STR_FMT " has more than %d buckets",
		    STR_ARG(query->metric), TOTALS_BUCKETS_MAX);
	return err_set(diag, ERR_NOTFOUND, "the response has no matching series of " STR_FMT,
	    STR_ARG(query->metric));
}

void
series_totals_fini(struct series_totals *totals)
{
	vec_fini(&totals->buckets);
}

bool
series_totals_latency(const struct series_totals *before, struct series_totals *now, double slo_ms,
    struct update_builder *ret)
{
	struct bucket_increase increase;
	struct mapping_rule rule = LATENCY_RULE;

	if (now->buckets.n == 0 || now->buckets.n != before->buckets.n)
		return false;
	for (size_t i = 0; i < now->buckets.n; i++) {
		struct bucket *bucket = &now->buckets.items[i];

		bucket->last = before->buckets.items[i].now;
		if (bucket->le != before->buckets.items[i].le || bucket->now < bucket->last)
			return false;
	}
	increase = buckets_increase(now->buckets.items, now->buckets.n, now->sum - before->sum);
	if (!buckets_to_update(&increase,
		&(struct mapping_match){ .rule = &rule, .unit_factor = now->unit_factor }, slo_ms,
		ret))
		return false;
	if (now->has_unlabeled_streams)
		update_remove_unlabeled_streams(&ret->update);
	return true;
}
