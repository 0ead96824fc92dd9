/* Translates the triggers and formulas whose values KEDA's metrics server keeps serving.
 *
 * The HPA that KEDA generated has the name and target of each metric, whatever the scaler.
 * KEDA does not serve whether a trigger is active, so scale to zero needs a scaler whose
 * activity follows from its metric. The scalers are those of KEDA 2.20. */
#include "cli/kubernetes/translation.h"
#include "kubernetes/resources/keda.h"

#define NO_ZERO \
	"; set minReplicaCount to at least 1 without idleReplicaCount, or leave this " \
	"workload to KEDA"

/* The scalers that are active while their metric is above the metadata `key`. Patterns are
 * those of source_matches(). */
static const struct activation {
	const char *types, *key;
	double threshold; /* KEDA's default */
	const char *option, *values; /* The metadata `option` must be absent or match `values`. */
	bool is_capped; /* The metric is at most the target times the number of partitions. */
	bool at_target; /* Without a `key`, it is active from the target value, an integer. */
} activations[] = {
	{ "activemq|temporal", .key = "activationTargetQueueSize" },
	{ "arangodb|couchdb|mongodb|mysql", .key = "activationQueryValue" },
	{ "artemis-queue", .key = "activationQueueLength", .threshold = 10 },
	{ "aws-cloudwatch|huawei-cloudeye", .key = "activationTargetMetricValue" },
	{ "aws-dynamodb|azure-app-insights|azure-monitor|elastic-forecast|elasticsearch|"
	  "gcp-stackdriver|kubernetes-resource|metrics-api|mssql|opensearch|"
	  "splunk-observability",
	    .key = "activationTargetValue" },
	{ "aws-dynamodb-streams|aws-kinesis-stream", .key = "activationShardCount" },
	{ "aws-sqs-queue|azure-queue", .key = "activationQueueLength" },
	{ "azure-blob", .key = "activationBlobCount" },
	{ "azure-data-explorer|azure-log-analytics|dynatrace|graphite|loki|new-relic|"
	  "openstack-metric|prometheus|selenium-grid|sumologic",
	    .key = "activationThreshold" },
	{ "azure-eventhub", .key = "activationUnprocessedEventThreshold", .is_capped = true },
	{ "azure-pipelines", .key = "activationTargetPipelinesQueueLength" },
	{ "azure-servicebus", .key = "activationMessageCount" },
	{ "beanstalkd|etcd|gcp-cloudtasks|gcp-pubsub|kubernetes-workload|solarwinds|splunk",
	    .key = "activationValue" },
	{ "cassandra|postgresql|solr", .key = "activationTargetQueryValue" },
	{ "cron|forgejo-runner", .key = NULL },
	{ "datadog", .key = "activationQueryValue", .option = "useClusterAgentProxy",
	    .values = "[fF]alse" },
	{ "datadog", .key = "activationTargetValue" },
	{ "gcp-storage", .key = "activationTargetObjectCount" },
	{ "github-runner", .at_target = true },
	{ "ibmmq", .key = "activationQueueDepth" },
	{ "influxdb", .key = "activationThresholdValue" },
	{ "kafka|apache-kafka|liiklus", .key = "activationLagThreshold", .is_capped = true,
	    .option = "excludePersistentLag", .values = "[fF]alse" },
	{ "nats-jetstream", .key = "activationLagThreshold" },
	{ "nsq", .key = "activationDepthThreshold" },
	{ "openstack-swift", .key = "activationObjectCount" },
	{ "pulsar", .key = "activationMsgBacklogThreshold" },
	{ "rabbitmq", .key = "activationValue", .option = "mode",
	    .values = "QueueLength|DeliverGetRate" },
	{ "redis|redis-cluster|redis-sentinel", .key = "activationListLength" },
	{ "redis*-streams", .key = "activationLagCount" },
};

/* Generated HPAs and TriggerAuthentications */

struct str
keda_index_key(struct arena *arena, struct value object, struct str name)
{
	struct str namespace = wire_str_or(wire_get(object, "metadata"), "namespace", STR(""));

	return str_from_c(arena_printf(arena, STR_FMT "/" STR_FMT, STR_ARG(namespace),
	    STR_ARG(name)));
}

void
keda_index_build(struct arena *arena, struct value *objects, size_t n, struct keda_index *index)
{
	for (size_t i = 0; i < n; i++) {
		struct value metadata = wire_get(objects[i], "metadata");
		struct value owners = wire_get(metadata, "ownerReferences");
		struct str kind = wire_str_or(objects[i], "kind", STR(""));

		if (str_eq_c(kind, "TriggerAuthentication"))
			map_put(&index->authentications,
			    keda_index_key(arena, objects[i],
				wire_str_or(metadata, "name", STR(""))),
			    &objects[i]);
		if (!str_eq_c(kind, "HorizontalPodAutoscaler"))
			continue;
		for (uint32_t k = 0; owners.tag == VALUE_ARRAY && k < owners.len; k++)
			if (str_eq_c(wire_str_or(owners.items[k], "kind", STR("")), "ScaledObject"))
				map_put(&index->hpas,
				    keda_index_key(arena, objects[i],
					wire_str_or(owners.items[k], "name", STR(""))),
				    &objects[i]);
	}
}

struct keda_served
keda_served_begin(struct translation *t, struct source_field object)
{
	struct source_field spec = source_get(object, "spec");
	const char *name = source_peek(source_get(source_get(object, "metadata"), "name"));
	const struct value *hpa = map_get(&t->keda->hpas,
	    keda_index_key(t->arena, object.value, str_from_c(name)));
	struct source_field root = { &t->reader, hpa != NULL ? *hpa : VALUE_UNDEF, "HPA", false };

	return (struct keda_served){ .t = t,
		.name = name,
		.object = object.value,
		.spec = spec,
		.hpa_metrics = source_get(source_get(root, "spec"), "metrics"),
		.reaches_zero = source_has(source_get(spec, "idleReplicaCount")) ||
		    !source_matches("[1-9]*", source_peek(source_get(spec, "minReplicaCount"))) };
}

/* Metrics */

/* While a scaler fails, KEDA serves its target value times the fallback size, and counts it as
 * active whatever its threshold. */
static void
fallback_check(const struct keda_served *served, const struct metric_draft *draft)
{
	struct source_field fallback = source_get(served->spec, "fallback");
	int64_t replicas;

	if (!source_has(fallback) || !served->reaches_zero)
		return;
	replicas = source_integer(source_get(fallback, "replicas"), 0, SCALE_REPLICAS_MAX);
	if (source_matches("currentReplicas|currentReplicasIfLower",
		source_peek(source_get(fallback, "behavior"))))
		replicas = 1;
	if (replicas != 0 && (double)replicas * draft->target <= draft->activation)
		source_reject(fallback,
		    "while a trigger fails, KEDA would serve a value that is not above the "
		    "activation threshold, so Regent would stop all replicas; remove the fallback, "
		    "or lower the threshold");
}

/* An error refuses the whole object, because a metric without a source starts no replica. */
static void
metric_add(struct keda_served *served, struct metric_draft *draft, const char *metric)
{
	struct translation *t = served->t;

	draft->source = OBJECT(t->arena,
	    { "external",
		OBJECT(t->arena, { "metric", value_string_c(metric) },
		    { "selector",
			value_string_c(arena_printf(t->arena, "scaledobject.keda.sh/name=%s",
			    served->name)) }) });
	if (draft->target == 0)
		source_reject(draft->origin, "expected a target value above 0");
	fallback_check(served, draft);
	if (!translation_failed_since(t, draft->first_note))
		translation_add_metric(t, draft);
	served->is_used = true;
}

static const struct activation *
activation_find(const char *type, struct source_field metadata)
{
	for (size_t i = 0; i < ARRAY_LEN(activations); i++) {
		const struct activation *a = &activations[i];

		if (source_matches(a->types, type) &&
		    (a->option == NULL || !source_has(source_get(metadata, a->option)) ||
			source_matches(a->values, source_peek(source_get(metadata, a->option)))))
			return a;
	}
	return NULL;
}

static void
activation_read(struct arena *arena, const char *type, struct metric_draft *draft)
{
	struct source_field metadata = source_get(draft->origin, "metadata"), from_env;
	const struct activation *a = activation_find(type, metadata);

	if (a == NULL) {
		source_reject(draft->origin,
		    "the metric of this trigger does not show whether it is active, which decides "
		    "the steps from and to 0 replicas" NO_ZERO);
		return;
	}
	if (a->at_target)
		draft->activation = draft->target - 1;
	if (a->key == NULL)
		return;
	draft->activation = source_quantity(source_get(metadata, a->key), a->threshold);
	from_env = source_get(metadata, arena_printf(arena, "%sFromEnv", a->key));
	if (source_has(from_env))
		source_reject(from_env,
		    "Regent does not read the workload's environment; put the value in %s", a->key);
	if (a->is_capped && draft->activation >= draft->target)
		source_reject(source_get(metadata, a->key),
		    "KEDA limits the metric to the target value per partition, so it may never "
		    "exceed this threshold; lower it below the target value, or leave this "
		    "workload to KEDA");
}

/* Returns the `external` of the HPA's next metric for a trigger, from position `*cursor`. Its
 * name starts with the trigger's index. The field is absent if there is none. */
static struct source_field
external_next(const struct keda_served *served, uint32_t index, uint32_t *cursor)
{
	const char *prefix = arena_printf(served->t->arena, "s%u-", (unsigned)index);
	struct value metrics = served->hpa_metrics.value;

	while (metrics.tag == VALUE_ARRAY && *cursor < metrics.len) {
		struct value metric = wire_get(wire_get(metrics.items[(*cursor)++], "external"),
		    "metric");

		if (str_starts_with(wire_str_or(metric, "name", STR("")), str_from_c(prefix)))
			return source_get(source_at(served->hpa_metrics, *cursor - 1), "external");
	}
	return (struct source_field){ .value = VALUE_UNDEF };
}

bool
keda_serves_trigger(const struct keda_served *served, uint32_t index)
{
	return source_has(external_next(served, index, &(uint32_t){ 0 }));
}

void
keda_served_translate_trigger(struct keda_served *served, struct source_field trigger,
    uint32_t index)
{
	const char *type = source_peek(source_get(trigger, "type"));
	struct source_field external;
	uint32_t cursor = 0;

	while (source_has(external = external_next(served, index, &cursor))) {
		struct metric_draft draft = translation_begin_metric(trigger);
		struct source_field target = source_get(external, "target");

		draft.name = source_text(source_get(trigger, "name"), type);
		if (!source_has(source_get(target, "averageValue")))
			draft.target_key = "value";
		draft.target = source_quantity(source_get(target, "averageValue|value"), 0);
		if (served->reaches_zero)
			activation_read(served->t->arena, type, &draft);
		metric_add(served, &draft,
		    source_peek(source_get(source_get(external, "metric"), "name")));
	}
	keda_served_use_trigger(trigger);
}

void
keda_served_translate_prometheus(struct keda_served *served, struct source_field trigger,
    uint32_t index)
{
	struct arena *arena = served->t->arena;
	struct metric_draft draft = translation_begin_metric(trigger);

	if (keda_serves_trigger(served, index)) {
		keda_served_translate_trigger(served, trigger, index);
		return;
	}
	draft.name = source_text(source_get(trigger, "name"), "prometheus");
	keda_read_metric_type(&draft);
	draft.target = source_quantity(source_get(source_get(trigger, "metadata"), "threshold"), 0);
	if (served->reaches_zero)
		activation_read(arena, "prometheus", &draft);
	metric_add(served, &draft, arena_printf(arena, "s%u-prometheus", (unsigned)index));
	keda_served_use_trigger(trigger);
}

void
keda_served_use_trigger(struct source_field trigger)
{
	struct source_field cached = source_get(trigger, "useCachedMetrics");

	if (source_bool(cached, false))
		source_note(cached,
		    "a paused ScaledObject has no polling loop, so each of Regent's reads reaches "
		    "the event source; remove this before you switch");
	source_use(trigger);
}

void
keda_served_translate_formula(struct keda_served *served, struct source_field modifiers)
{
	struct metric_draft draft = translation_begin_metric(modifiers);

	source_use(source_get(modifiers, "formula"));
	draft.name = "formula";
	keda_read_metric_type(&draft);
	draft.target = source_quantity(source_get(modifiers, "target"), 0);
	draft.activation = source_quantity(source_get(modifiers, "activationTarget"), 0);
	metric_add(served, &draft, "composite-metric");
}

void
keda_served_finish(const struct keda_served *served)
{
	struct source_field fallback = source_get(served->spec, "fallback");
	const char *namespace = served->t->namespace;

	if (!served->is_used)
		return;
	source_use(source_get(source_get(served->spec, "scaleTargetRef"),
	    "envSourceContainerName"));
	if (source_has(fallback))
		source_remark(fallback,
		    "while a trigger fails, KEDA serves the value that asks for the fallback size, "
		    "and Regent follows it; the target's own fallback applies while KEDA does not "
		    "answer");
	source_remark(source_get(served->spec, "triggers"),
	    "KEDA remains the source of a metric, so keep the ScaledObject; to switch, set the "
	    "target's mode to enforce, and run `kubectl%s%s annotate --overwrite scaledobject "
	    "%s " KEDA_HANDOVER " " KEDA_PAUSED "-replicas-`; to go back, remove that annotation",
	    namespace[0] == '\0' ? "" : " -n ", namespace, served->name);
}
