/* Translates HorizontalPodAutoscalers. autoscaling/v2beta1 has older names for the fields
 * of a metric, and autoscaling/v1 keeps metrics of that form in an annotation. */
#include <math.h>

#include "cli/kubernetes/translation.h"
#include "decision/pipeline/pipeline.h"
#include "kubernetes/resources/selector.h"

#define ANNOTATION_PREFIX "autoscaling.alpha.kubernetes.io/"

enum {
	DEFAULT_CPU_PERCENT = 80,
	DEFAULT_PERIOD_S = 15,
	DEFAULT_WINDOW_S = 300,
	/* The guards merge events within 1/30 of a longer period, at the default interval. */
	EXACT_PERIOD_MAX_S = 10 * SCALE_SLOTS_PER_WINDOW,
	PERIOD_MAX_S = 1800,
	STABILIZATION_MAX_S = 3600,
};

/* Metrics */

static struct value
selector_read(struct source_field field)
{
	struct source_field expressions = source_get(field, "matchExpressions");
	struct value selector = VALUE_UNDEF;
	struct diag diag = { 0 };
	struct buf text = { 0 };

	source_use(source_get(field, "matchLabels"));
	for (uint32_t i = 0, n = source_count(expressions); i < n; i++) {
		source_use(source_get(source_at(expressions, i), "key"));
		source_use(source_get(source_at(expressions, i), "operator"));
		source_use(source_get(source_at(expressions, i), "values"));
	}
	if (kube_selector_format(field.value, &text, &diag) != OK)
		source_reject(field, "%s", diag.text);
	else if (text.len != 0)
		selector = value_copy(field.reader->arena, value_string(buf_str(&text)));
	buf_fini(&text);
	return selector;
}

/* Returns {metric, selector} for one of the metrics APIs, and names the draft. */
static struct value
series_read(struct source_field source, struct metric_draft *draft)
{
	struct source_field metric = source_get(source, "metric");
	struct value selector = selector_read(source_get(source_has(metric) ? metric : source,
	    "selector|metricSelector"));

	draft->name = source_text(source_has(metric) ? source_get(metric, "name") :
						       source_get(source, "metricName"),
	    NULL);
	return OBJECT(source.reader->arena, { "metric", value_string_c(draft->name) },
	    { "selector", selector });
}

static struct value
described_object_read(struct source_field ref)
{
	const char *version = source_text(source_get(ref, "apiVersion"), "v1");
	const char *kind = source_text(source_get(ref, "kind"), NULL);
	const char *name = source_text(source_get(ref, "name"), NULL);

	return OBJECT(ref.reader->arena, { "api_version", value_string_c(version) },
	    { "kind", value_string_c(kind) }, { "name", value_string_c(name) });
}

#define AVERAGE "averageValue|targetAverageValue"
#define UTILIZATION "averageUtilization|targetAverageUtilization"

static const struct metric_type {
	const char *type, *field;
	const char *average_key; /* Regent's name for averageValue */
	const char *other_fields, *other_key; /* the target without averageValue */
} metric_types[] = {
	{ "Resource", "resource", "average", UTILIZATION, "utilization" },
	{ "ContainerResource", "containerResource", "average", UTILIZATION, "utilization" },
	{ "Pods", "pods", "average", AVERAGE, "average" },
	{ "Object", "object", "per_replica", "value|targetValue", "value" },
	{ "External", "external", "per_replica", "value|targetValue", "value" },
};

/* The HPA looks at the target's `type` only for an Object metric. */
static void
target_read(const struct metric_type *type, struct source_field source, struct metric_draft *draft)
{
	bool old = source_has(source_get(source, "metricName")) ||
	    !source_has(source_get(source, "target"));
	struct source_field target = old ? source : source_get(source, "target");
	bool by_value = strcmp(source_text(source_get(target, "type"), ""), "Value") == 0 &&
	    strcmp(type->type, "Object") == 0;
	bool average = !by_value && source_has(source_get(target, AVERAGE));

	draft->target_key = average ? type->average_key : type->other_key;
	draft->target = source_quantity(source_get(target, average ? AVERAGE : type->other_fields),
	    SOURCE_REQUIRED);
}

static void
metric_read(struct arena *arena, const struct metric_type *type, struct metric_draft *draft)
{
	struct source_field source = source_get(draft->origin, type->field);
	struct value series;

	target_read(type, source, draft);
	if (source_matches("*Resource", type->type)) {
		draft->name = source_text(source_get(source, "name"), NULL);
		draft->source = OBJECT(arena, { "resource", value_string_c(draft->name) },
		    { "container",
			strcmp(type->type, "Resource") == 0 ?
			    VALUE_UNDEF :
			    value_string_c(source_text(source_get(source, "container"), NULL)) });
		return;
	}
	series = series_read(source, draft);
	if (strcmp(type->type, "Object") == 0)
		series = value_merge(arena, series,
		    described_object_read(source_get(source, "describedObject|target")));
	draft->source = OBJECT(arena, { type->field, series });
}

static void
metrics_translate(struct translation *t, struct source_field metrics)
{
	for (uint32_t i = 0, n = source_count(metrics); i < n; i++) {
		struct metric_draft draft = translation_begin_metric(source_at(metrics, i));
		struct source_field type = source_get(draft.origin, "type");
		const char *name = source_text(type, "");
		size_t k = 0;

		while (k < ARRAY_LEN(metric_types) && strcmp(name, metric_types[k].type) != 0)
			k++;
		if (k < ARRAY_LEN(metric_types))
			metric_read(t->arena, &metric_types[k], &draft);
		else
			source_reject(type,
			    "expected Resource, ContainerResource, Pods, Object or External");
		translation_add_metric(t, &draft);
	}
}

static void
cpu_translate(struct translation *t, struct source_field percentage)
{
	struct metric_draft draft = translation_begin_metric(percentage);

	draft.name = "cpu";
	draft.source = OBJECT(t->arena, { "resource", value_string_c("cpu") });
	draft.target_key = "utilization";
	draft.target = source_quantity(percentage, DEFAULT_CPU_PERCENT);
	translation_add_metric(t, &draft);
}

/* Behavior */

static const struct direction {
	const char *field, *name;
	bool up;
	int64_t window_s; /* the HPA's default */
	int64_t percent_max, tolerance_max; /* the limits of the settings */
} directions[] = {
	{ "scaleUp", "scale_up", true, 0, 10000, 1000 },
	{ "scaleDown", "scale_down", false, DEFAULT_WINDOW_S, 100, 100 },
};

struct rate_limit {
	int64_t replicas, percent, period_s; /* 0 if unused */
	bool counts_events; /* The limit depends on the size at the start of the period. */
};

static const struct rate_limit default_scale_out = { 4, 100, DEFAULT_PERIOD_S, true };

static bool
is_default_scale_out(const struct rate_limit *limit)
{
	return limit->replicas == default_scale_out.replicas &&
	    limit->percent == default_scale_out.percent &&
	    limit->period_s == default_scale_out.period_s;
}

static void
direction_set(struct translation *t, const struct direction *d, const char *setting, struct value v)
{
	translation_set(t, arena_printf(t->arena, "settings/%s/%s", d->name, setting), v);
}

static int64_t
combine(int64_t so_far, int64_t next, bool lowest)
{
	return so_far == 0 ? next : lowest ? MIN(so_far, next) : MAX(so_far, next);
}

/* Regent has one period per direction. Where the policies differ, the choice errs on the
 * side of more replicas. */
static struct rate_limit
policies_read(const struct direction *d, struct source_field policies, bool select_min)
{
	struct rate_limit limit = { .counts_events = true };

	for (uint32_t i = 0; i < policies.value.len; i++) {
		struct source_field policy = source_at(policies, i);
		const char *type = source_text(source_get(policy, "type"), NULL);
		bool pods = strcmp(type, "Pods") == 0;
		int64_t *amount = pods ? &limit.replicas : &limit.percent;
		int64_t value = source_integer(source_get(policy, "value"), SOURCE_REQUIRED,
		    pods ? SCALE_REPLICAS_MAX : d->percent_max);
		int64_t period_s = source_integer(source_get(policy, "periodSeconds"),
		    SOURCE_REQUIRED, PERIOD_MAX_S);

		if (!source_matches("Pods|Percent", type) || value == 0 || period_s == 0)
			source_reject(policy,
			    "expected the type Pods or Percent, and a value and period above 0");
		*amount = combine(*amount, value, select_min);
		limit.period_s = combine(limit.period_s, period_s, d->up);
	}
	for (uint32_t i = 0; i < policies.value.len; i++) {
		struct source_field period = source_get(source_at(policies, i), "periodSeconds");

		if (!value_eq(period.value, value_int(limit.period_s)))
			source_note(period,
			    "Regent has one period per direction; with %lld s it scales %s than "
			    "the HPA; review settings.%s.period",
			    (long long)limit.period_s, d->up ? "out no slower" : "in no faster",
			    d->name);
	}
	return limit;
}

static struct rate_limit
rates_translate(struct translation *t, const struct direction *d, struct source_field rules)
{
	struct source_field policies = source_get(rules, "policies");
	struct source_field select = source_get(rules, "selectPolicy");
	const char *choice = source_text(select, "Max");
	bool select_min = strcmp(choice, "Min") == 0, disabled = strcmp(choice, "Disabled") == 0;
	struct rate_limit limit = default_scale_out;
	uint32_t n = source_count(policies);

	if (!source_matches("Max|Min|Disabled", choice))
		source_reject(select, "expected Max, Min or Disabled");
	if (n != 0 || source_has(select))
		direction_set(t, d, "select",
		    value_string_c(disabled ? "disabled" :
			    select_min	    ? "min" :
					      "max"));
	if (n != 0)
		limit = policies_read(d, policies, select_min);
	else if (!d->up)
		limit.counts_events = false; /* Neither limits scale-in by default. */
	limit.counts_events &= !disabled;
	/* The API server fills in the default policies, so they show no intent of a user. */
	if (d->up ? is_default_scale_out(&limit) && !select_min : n == 0)
		return limit;
	direction_set(t, d, "replicas", value_int(limit.replicas));
	direction_set(t, d, "percent", value_int(limit.percent));
	direction_set(t, d, "period", duration_value(t->arena, limit.period_s * NS_PER_S));
	return limit;
}

static void
tolerance_translate(struct translation *t, const struct direction *d, struct source_field tolerance)
{
	double percent = source_quantity(tolerance, 0) * 100;
	double rounded = fmin(round(percent), (double)d->tolerance_max);

	direction_set(t, d, "tolerance", value_int((int64_t)rounded));
	if (fabs(rounded - percent) > 1e-6)
		source_note(tolerance, "rounded to %g%%; review settings.%s.tolerance", rounded,
		    d->name);
}

/* Names the cases in which Regent remembers other events than the HPA. The HPA overwrites a
 * step once the period of its own direction has passed, although the other direction's limit
 * still counts it. */
static void
history_differences_note(struct source_field behavior, const struct rate_limit limits[2],
    const int64_t windows_s[2])
{
	int64_t longest_s = 0;

	for (size_t i = 0; i < 2; i++) {
		longest_s = MAX(longest_s, MAX(limits[i].period_s, windows_s[i]));
		if (limits[i].counts_events &&
		    limits[i].period_s > MAX(limits[1 - i].period_s, windows_s[i]))
			source_remark(behavior,
			    "the periods of the two directions differ, so scale-%s within %lld s "
			    "of several opposite steps may be limited differently than by the HPA",
			    i == 0 ? "out" : "in", (long long)limits[i].period_s);
	}
	if (longest_s > EXACT_PERIOD_MAX_S)
		source_remark(behavior,
		    "with a window or period of %lld s, Regent remembers times to %lld s, so a "
		    "step may come that much later than the HPA's",
		    (long long)longest_s, (long long)longest_s / SCALE_SLOTS_PER_WINDOW);
}

void
hpa_translate_behavior(struct translation *t, struct source_field behavior)
{
	struct rate_limit limits[ARRAY_LEN(directions)];
	int64_t windows_s[ARRAY_LEN(directions)];

	translation_set(t, "settings/emulate",
	    value_string_c(source_has(behavior) ? "hpa" : "hpa_without_behavior"));
	if (!source_has(behavior))
		return;
	for (size_t i = 0; i < ARRAY_LEN(directions); i++) {
		const struct direction *d = &directions[i];
		struct source_field rules = source_get(behavior, d->field);
		struct source_field window = source_get(rules, "stabilizationWindowSeconds");

		windows_s[i] = source_integer(window, d->window_s, STABILIZATION_MAX_S);
		if (source_has(window))
			direction_set(t, d, "stabilization",
			    duration_value(t->arena, windows_s[i] * NS_PER_S));
		limits[i] = rates_translate(t, d, rules);
		if (source_has(source_get(rules, "tolerance")))
			tolerance_translate(t, d, source_get(rules, "tolerance"));
	}
	history_differences_note(behavior, limits, windows_s);
}

/* Objects */

/* Translates the field `name` of the spec. The API versions that match `old_versions`
 * store it as JSON in an annotation. */
static void
versioned_translate(struct translation *t, struct source_field object, const char *name,
    const char *old_versions, void (*translate)(struct translation *, struct source_field))
{
	struct source_field field = source_get(source_get(object, "spec"), name);
	struct source_field annotation = source_get(source_get(source_get(object, "metadata"),
							"annotations"),
	    arena_printf(t->arena, ANNOTATION_PREFIX "%s", name));

	if (source_has(field) || !source_has(annotation) ||
	    !source_matches(old_versions, source_peek(source_get(object, "apiVersion")))) {
		translate(t, field);
		return;
	}
	if (value_from_json(t->arena, str_from_c(source_peek(annotation)), NULL, &annotation.value,
		NULL) != OK) {
		source_reject(annotation, "expected JSON");
		return;
	}
	annotation.ignore_case = true;
	translate(t, annotation);
	source_report_unused(annotation, translation_advice);
	source_use(annotation);
}

static bool
is_owned_by_keda(struct source_field metadata)
{
	struct source_field owners = source_get(metadata, "ownerReferences");

	for (uint32_t i = 0, n = source_count(owners); i < n; i++)
		if (strcmp(source_peek(source_get(source_at(owners, i), "kind")), "ScaledObject") ==
		    0)
			return true;
	return strcmp(source_peek(source_get(source_get(metadata, "labels"),
			  "app.kubernetes.io/managed-by")),
		   "keda-operator") == 0;
}

void
hpa_translate(struct translation *t, struct source_field object)
{
	struct source_field spec = source_get(object, "spec");
	struct source_field cpu = source_get(spec, "targetCPUUtilizationPercentage");
	int64_t min = source_integer(source_get(spec, "minReplicas"), 1, SCALE_REPLICAS_MAX);

	if (is_owned_by_keda(source_get(object, "metadata"))) {
		t->skipped = "KEDA generates it from a ScaledObject, which is the one to import";
		return;
	}
	translation_set_workload(t, source_get(spec, "scaleTargetRef"));
	translation_set_bounds(t, min,
	    source_integer(source_get(spec, "maxReplicas"), SOURCE_REQUIRED, SCALE_REPLICAS_MAX));
	versioned_translate(t, object, "metrics", "*/v1", metrics_translate);
	if (source_has(cpu) || t->metrics.n == 0)
		cpu_translate(t, cpu);
	versioned_translate(t, object, "behavior", "*/v1|*/v2beta1", hpa_translate_behavior);
}
