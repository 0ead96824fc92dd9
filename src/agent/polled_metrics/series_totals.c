/* Aggregation of a scraped metric over its labels, like PromQL's `sum by (le)`. */
#include "agent/polled_metrics/series_totals.h"

#include <math.h>

/* clang-format off */
#define LATENCY_RULE \
	{ .object = ROW_TARGET, .signal = MAPPING_SIGNAL_LATENCY, .kind = METRIC_KIND_TIME, \
	    .scale = 1e6 }
/* clang-format on */

/* The labels with which client libraries, OpenTelemetry and proxies give the result. */
static const char *const status_labels[] = { "code", "status", "status_code", "response_code",
	"http_status_code", "http_response_status_code", "grpc_code" };
/* These fail a call besides 5xx. A proxy records 499 when the caller has given up. */
static const char *const error_statuses[] = { "499", "Unknown", "DeadlineExceeded", "Unimplemented",
	"Internal", "Unavailable", "DataLoss" };

static bool
is_error(struct value labels)
{
	for (size_t i = 0; i < ARRAY_LEN(status_labels); i++) {
		const struct value *status = value_object_get_c(labels, status_labels[i]);

		if (status != NULL && status->len == 3 && status->text[0] == '5')
			return true;
		for (size_t k = 0; status != NULL && k < ARRAY_LEN(error_statuses); k++)
			if (str_eq_c(value_str(*status), error_statuses[k]))
				return true;
	}
	return false;
}

/* Returns false at the limit. */
static bool
bucket_add(struct series_totals *totals, struct value labels, double count)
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

/* Adds a sample whose name is the metric's followed by `suffix`. Returns OK if it is a
 * part of the value, and otherwise ERR_NOTFOUND or ERR_LIMIT. */
static enum err
sample_add(struct series_totals *totals, const struct exposition_sample *s, struct str suffix,
    struct value labels)
{
	bool distribution = s->type == EXPOSE_HISTOGRAM || s->type == EXPOSE_OTHER;

	if (distribution && str_eq_c(suffix, "_bucket")) {
		totals->unit_factor = mapping_unit_factor(&(struct mapping_rule)LATENCY_RULE,
		    &(struct metric_sample){ .name = s->family, .unit = s->sample.unit });
		return bucket_add(totals, labels, s->value) ? ERR_NOTFOUND : ERR_LIMIT;
	}
	if (distribution && str_eq_c(suffix, "_sum"))
		totals->sum += s->value;
	if (suffix.len == 0 ? distribution && str_eq(s->sample.name, s->family) :
			      !distribution || !str_eq_c(suffix, "_count"))
		return ERR_NOTFOUND;
	totals->cumulative = distribution || s->type == EXPOSE_COUNTER ||
	    (s->type == EXPOSE_UNTYPED && str_ends_with(s->sample.name, STR("_total")));
	totals->value += s->value;
	totals->errors += is_error(labels) ? s->value : 0;
	return OK;
}

enum err
series_totals_parse(struct str text, const char *metric, const struct kube_selector *selector,
    struct series_totals *ret, struct diag *diag)
{
	struct exposition_parser *parser = exposition_new(text);
	struct str prefix = str_from_c(metric);
	struct series_totals totals = { 0 };
	struct exposition_sample s;
	enum exposition_step step;
	enum err e = OK;
	bool found = false;

	while (e != ERR_LIMIT && (step = exposition_next(parser, &s)) != EXPOSE_END) {
		struct value_pair pairs[EXPOSE_LABELS_MAX];
		struct value labels;

		if (step != EXPOSE_SAMPLE || !str_starts_with(s.sample.name, prefix) ||
		    !(s.value >= 0 && s.value <= 0x1p64))
			continue;
		for (size_t i = 0; i < s.sample.n_labels; i++)
			pairs[i] = (struct value_pair){ value_string(s.sample.labels[i].name),
				value_string(s.sample.labels[i].value) };
		labels = value_object_from(pairs, s.sample.n_labels);
		if (!kube_selector_matches(selector, labels))
			continue;
		e = sample_add(&totals, &s,
		    str_from(s.sample.name.p + prefix.len, s.sample.name.len - prefix.len), labels);
		found |= e == OK;
	}
	exposition_free(parser);
	if (found && e != ERR_LIMIT) {
		*ret = totals;
		return OK;
	}
	series_totals_fini(&totals);
	return e == ERR_LIMIT ?
	    err_set(diag, e, "%s has more than %d buckets", metric, TOTALS_BUCKETS_MAX) :
	    err_set(diag, ERR_NOTFOUND, "the response has no matching series of %s", metric);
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
	return buckets_to_update(&increase,
	    &(struct mapping_match){ .rule = &rule, .unit_factor = now->unit_factor }, slo_ms, ret);
}
