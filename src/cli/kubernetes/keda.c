/* Translates KEDA ScaledObjects.
 *
 * Triggers fail closed. A metric keeps its source only if each field of the trigger was
 * translated or is known to be harmless, because a query with another value looks healthy.
 * Where Regent has no source of its own, KEDA keeps serving the metric (keda_served.c). */
#include "base/ascii.h"
#include "cli/kubernetes/translation.h"
#include "kubernetes/resources/keda.h"

#define ANNOTATION_PREFIX "autoscaling.keda.sh/"

/* The keys in which triggers without a translation keep their target value. */
#define TARGET_KEYS \
	"targetValue|threshold|value|targetQueryValue|targetMetricValue|" \
	"queryValue|queueLength|lagThreshold|unprocessedEventThreshold"

/* The keys that only say how to connect, in every trigger that has them. */
#define CONNECTION_KEYS \
	"username|password|authModes|identityOwner|tls|enableTLS|unsafeSsl|" \
	"timeout|useCachedMetrics|metricName"

enum {
	DEFAULT_MAX_REPLICAS = 100,
	DEFAULT_POLLING_S = 30,
	DEFAULT_COOLDOWN_S = 300,
	COOLDOWN_MAX_S = 604800,
	FALLBACK_MIN_S = 10,
	FALLBACK_MAX_S = 86400,
};

/* Triggers */

/* Returns the host, port and path of a URL, which hold no credentials. */
static struct str
server_location(struct str url)
{
	ptrdiff_t scheme = str_find(url, STR("://"), 0), query = str_find(url, STR("?"), 0);
	size_t start = scheme < 0 ? 0 : (size_t)scheme + 3;
	size_t end = query < 0 ? url.len : (size_t)query;

	for (size_t i = start; i < url.len; i++)
		if (url.p[i] == '@')
			start = i + 1;
	while (end > start && url.p[end - 1] == '/')
		end--;
	return end > start ? str_from(url.p + start, end - start) : STR("");
}

bool
keda_uses_several_servers(struct arena *arena, const struct keda_index *index,
    const struct value *objects, size_t n)
{
	struct str first = { 0 };

	for (size_t i = 0; i < n; i++) {
		struct value triggers = wire_get(wire_get(objects[i], "spec"), "triggers");

		for (uint32_t k = 0; triggers.tag == VALUE_ARRAY && k < triggers.len; k++) {
			struct value trigger = triggers.items[k];
			struct str server = server_location(wire_str_or(wire_get(trigger,
									    "metadata"),
			    "serverAddress", STR("")));

			if (!str_eq_c(wire_str_or(trigger, "type", STR("")), "prometheus") ||
			    keda_identity_obstacle(arena, index, objects[i], trigger) != NULL)
				continue;
			if (first.p != NULL && !str_eq(first, server))
				return true;
			first = server;
		}
	}
	return false;
}

/* Returns the `server` of a query. Headers and credentials can select a tenant, so with them
 * the query gets a server of its own, and has no result until that is configured. The digest
 * distinguishes tenants, and URLs that differ only late. */
static struct value
server_translate(struct translation *t, struct source_field address, struct value tenant)
{
	const char *url = source_text(address, ""), *name;
	struct str location = server_location(str_from_c(url));
	const char *text = arena_strndup(t->arena, location.p, location.len);
	uint8_t digest[SHA256_SIZE];
	struct buf identity = { 0 };

	if (strchr(url, '?') != NULL)
		source_reject(address, "its parameters may change the value, and are not sent");
	if (!t->name_servers && tenant.len == 0) {
		source_note(address,
		    "the query runs on the controllers' default server; point --prometheus-url "
		    "(Helm: prometheus.url) at %s",
		    text);
		return VALUE_UNDEF;
	}
	buf_add_c(&identity, text);
	if (tenant.len != 0)
		value_to_json(tenant, JSON_COMPACT, &identity);
	sha256_bytes(identity.data, identity.len, digest);
	buf_fini(&identity);
	name = arena_printf(t->arena, "%.*s-%02x%02x", (int)MIN(strcspn(text, ".:/"), 32u),
	    translation_slug(t->arena, text), digest[0], digest[1]);
	source_note(address,
	    "%s; add %s as \"%s\" to --prometheus-servers (Helm: prometheus.servers), or remove "
	    "`server` to use the default one",
	    tenant.len != 0 ? "headers or credentials may select a tenant" :
			      "the input uses several servers",
	    text, name);
	return value_string_c(name);
}

static const struct keda_harmless *
prometheus_read(struct translation *t, struct source_field metadata, struct metric_draft *draft)
{
	static const struct keda_harmless harmless = { "authenticationRef", "" };
	struct source_field headers = source_get(metadata, "customHeaders|cortexOrgID");
	struct str query = str_from_c(source_text(source_get(metadata, "query"), NULL));
	bool empty_is_zero = source_bool(source_get(metadata, "ignoreNullValues"), true);
	struct value tenant = OBJECT(t->arena, { "headers", headers.value },
	    { "credentials", source_get(draft->origin, "authenticationRef").value });

	while (query.len != 0 && ascii_is_space(query.p[query.len - 1]))
		query.len--;
	/* A query for the wrong tenant is empty, which must not look like no load. */
	if (source_has(headers)) {
		source_note(headers,
		    "not sent with the query, so an empty result counts as missing instead of 0; "
		    "use headers= in prometheus-url, then set ifEmpty");
		empty_is_zero = false;
	}
	draft->name = source_text(source_get(metadata, "metricName"), draft->name);
	draft->target = source_quantity(source_get(metadata, "threshold"), SOURCE_REQUIRED);
	draft->activation = source_quantity(source_get(metadata, "activationThreshold"), 0);
	draft->source = OBJECT(t->arena, { "query", value_string(query) },
	    { "server", server_translate(t, source_get(metadata, "serverAddress"), tenant) },
	    { "if_empty", empty_is_zero ? value_int(0) : VALUE_UNDEF });
	return &harmless;
}

static void
resource_read(struct arena *arena, const char *resource, struct source_field metadata,
    struct metric_draft *draft)
{
	struct source_field type = source_has(source_get(metadata, "type")) ?
	    source_get(metadata, "type") :
	    source_get(draft->origin, "metricType");
	const char *container = source_text(source_get(metadata, "containerName"), "");
	const char *choice = source_text(type, "");

	if (!source_matches("Utilization|AverageValue", choice))
		source_reject(type, "expected Utilization or AverageValue");
	if (strcmp(source_peek(source_get(draft->origin, "metricType")), choice) == 0)
		source_use(source_get(draft->origin, "metricType"));
	draft->target_key = strcmp(choice, "Utilization") == 0 ? "utilization" : "average";
	draft->target = source_quantity(source_get(metadata, "value"), SOURCE_REQUIRED);
	draft->source = OBJECT(arena, { "resource", value_string_c(resource) },
	    { "container", container[0] == '\0' ? VALUE_UNDEF : value_string_c(container) });
}

void
keda_read_metric_type(struct metric_draft *draft)
{
	struct source_field type = source_get(draft->origin, "metricType");
	const char *choice = source_text(type, "AverageValue");

	if (strcmp(choice, "Value") == 0)
		draft->target_key = "value";
	else if (strcmp(choice, "AverageValue") != 0)
		source_reject(type, "expected AverageValue or Value");
}

/* Keeps the thresholds of a metric that will have no source. Each trigger type has its own
 * name for the activation threshold, such as activationLagThreshold. */
static void
thresholds_guess(struct source_field metadata, const char *target_keys, struct metric_draft *draft)
{
	struct value v = metadata.value;

	draft->target = source_quantity(source_get(metadata, target_keys), 0);
	for (uint32_t i = 0; v.tag == VALUE_OBJECT && i < v.len; i++) {
		struct str key = value_str(v.pairs[i].key);

		if (str_starts_with(key, STR("activation")) &&
		    !str_ends_with(key, STR("FromEnv"))) {
			draft->activation = source_quantity(source_at(metadata, i), 0);
			return;
		}
	}
}

/* Rejects each member of `object` that was not translated and is not harmless. */
static void
unused_reject(struct source_field object, bool is_trigger, const struct keda_harmless *harmless)
{
	struct arena *arena = object.reader->arena;

	for (uint32_t i = 0; object.value.tag == VALUE_OBJECT && i < object.value.len; i++) {
		struct source_field field = source_at(object, i);
		struct str key = value_str(object.value.pairs[i].key);
		const char *option = arena_printf(arena, STR_FMT "=%s", STR_ARG(key),
		    source_peek(field));
		const char *name = arena_strndup(arena, key.p,
		    key.len - (str_ends_with(key, STR("FromEnv")) ? strlen("FromEnv") : 0));

		if (!source_is_unused(field) || source_matches(CONNECTION_KEYS, name) ||
		    source_matches(harmless->connection, name))
			continue;
		if (source_matches(harmless->defaults, option) ||
		    value_eq(field.value, value_string_c("")))
			source_use(field);
		else if (!str_eq_c(key, "metadata") || !is_trigger)
			source_reject(field,
			    "not translated, and may change the value; to get a query as a "
			    "starting point, import the trigger without it");
	}
}

/* Translates a trigger so that it needs no KEDA, or rejects fields. */
static struct metric_draft
trigger_read(struct translation *t, struct source_field trigger, struct source_field triggers)
{
	static const struct keda_harmless local = { "", "metricType=AverageValue" };
	const struct keda_harmless *harmless = &local;
	struct metric_draft draft = translation_begin_metric(trigger);
	const char *type = source_text(source_get(trigger, "type"), NULL);
	struct source_field metadata = strcmp(type, "rabbitmq") == 0 ?
	    keda_rabbitmq_resolve(trigger) :
	    source_get(trigger, "metadata");
	bool is_resource = source_matches("cpu|memory", type), is_cron = strcmp(type, "cron") == 0;

	draft.name = translation_slug(t->arena, type);
	if (is_resource)
		resource_read(t->arena, type, metadata, &draft);
	else if (is_cron)
		keda_cron_translate(t, metadata, triggers);
	else if (strcmp(type, "prometheus") == 0)
		harmless = prometheus_read(t, metadata, &draft);
	else
		harmless = keda_broker_translate(type, metadata, &draft);
	if (!is_resource && !is_cron)
		keda_read_metric_type(&draft);
	draft.name = source_text(source_get(trigger, "name"), draft.name);
	if (harmless != NULL) {
		unused_reject(trigger, true, harmless);
		unused_reject(source_get(trigger, "metadata"), false, harmless);
	} else {
		source_reject(source_get(trigger, "type"),
		    "Regent knows no exporter for this %s trigger; %s",
		    translation_slug(t->arena, type),
		    strcmp(type, "datadog") == 0 ?
			"read its query with the Datadog plugin or Datadog's Cluster Agent: see "
			"regent help datadog" :
			"export its value to Prometheus");
		thresholds_guess(metadata, TARGET_KEYS, &draft);
	}
	return draft;
}

static void
trigger_translate(struct keda_served *served, struct source_field trigger, uint32_t index)
{
	struct translation *t = served->t;
	const char *type = source_peek(source_get(trigger, "type"));
	size_t n_periods = t->schedule.n;
	struct metric_draft draft = trigger_read(t, trigger, source_get(served->spec, "triggers"));
	bool failed = translation_failed_since(t, draft.first_note);

	if (failed || !source_matches("cpu|memory|cron|prometheus", type)) {
		/* KEDA is known to work, unlike an exporter that may not be installed. */
		if (keda_serves_trigger(served, index)) {
			t->reader.notes.n = draft.first_note;
			t->schedule.n = n_periods;
			keda_served_translate_trigger(served, trigger, index);
			return;
		}
		if (!source_matches("cpu|memory", type))
			source_remark(trigger,
			    "to keep KEDA as the source instead, import from the cluster, where "
			    "the HPA of an unpaused ScaledObject names the metric");
	}
	if (failed || strcmp(type, "cron") != 0)
		translation_add_metric(t, &draft);
}

/* Returns true if a trigger can start a workload that has no replicas. A formula replaces all
 * triggers but those for CPU and memory. */
static bool
triggers_translate(struct keda_served *served, struct source_field triggers,
    struct source_field modifiers)
{
	bool has_formula = source_peek(source_get(modifiers, "formula"))[0] != '\0';
	uint32_t n = source_count(triggers);
	bool can_wake = false;

	if (n == 0)
		source_reject(triggers, "at least one trigger is required");
	for (uint32_t i = 0; i < n; i++) {
		struct source_field trigger = source_at(triggers, i);
		const char *type = source_peek(source_get(trigger, "type"));
		bool is_resource = source_matches("cpu|memory", type);
		/* For any other trigger, it is not Regent that connects to the source. */
		const char *obstacle = strcmp(type, "prometheus") != 0 ?
		    NULL :
		    keda_identity_obstacle(served->t->arena, served->t->keda, served->object,
			trigger.value);

		if (has_formula && !is_resource) {
			keda_served_use_trigger(trigger);
		} else if (obstacle != NULL) {
			source_remark(trigger, "KEDA keeps running this query, because %s",
			    obstacle);
			keda_served_translate_prometheus(served, trigger, i);
		} else {
			trigger_translate(served, trigger, i);
		}
		can_wake |= !is_resource;
	}
	if (has_formula)
		keda_served_translate_formula(served, modifiers);
	return can_wake;
}

/* Sizes */

/* KEDA's cooldown delays only the step to zero, unlike the setting `cooldown`. */
static void
cooldown_translate(struct translation *t, struct source_field cooldown, int64_t min)
{
	int64_t cooldown_s;

	if (min != 0) {
		if (source_has(cooldown))
			source_note(cooldown,
			    "not needed; it delays only the step to 0 replicas, which this target "
			    "never takes");
		return;
	}
	cooldown_s = source_integer(cooldown, DEFAULT_COOLDOWN_S, COOLDOWN_MAX_S);
	translation_set(t, "settings/scale_to_zero_delay",
	    duration_value(t->arena, cooldown_s * NS_PER_S));
	if (t->metrics.n != 0)
		source_note(cooldown,
		    "KEDA starts 1 replica from 0, and stops all when this time has passed; Regent "
		    "applies stabilization and rate limits to both steps, and scales in to 1 "
		    "replica while no metric is above its activation threshold");
}

/* KEDA scales to zero whatever the CPU and memory use. The default policy does that only
 * if another metric states an activation threshold. */
static void
activations_complete(struct translation *t, struct source_field minimum)
{
	struct value *metrics = t->metrics.items;
	size_t resources = 0;

	for (size_t i = 0; i < t->metrics.n; i++)
		resources += value_defined(wire_get(metrics[i], "resource"));
	if (resources != 0 && resources == t->metrics.n)
		source_note(minimum,
		    "any CPU or memory use keeps one replica outside the schedule; remove those "
		    "metrics to scale to 0");
	for (size_t i = 0; resources != 0 && i < t->metrics.n; i++)
		if (value_defined(wire_get(metrics[i], "name")))
			metrics[i] = value_merge(t->arena, metrics[i],
			    OBJECT(t->arena, { "activation", value_int(0) }));
}

/* KEDA reads an empty result as 0, so a renamed metric takes a workload to its minimum. Only a
 * workload that goes to zero needs that, because its own series end there. */
static void
empty_results_complete(struct translation *t, struct source_field minimum, int64_t min)
{
	bool has_default = false;

	for (size_t i = 0; i < t->metrics.n; i++) {
		struct value *metric = &t->metrics.items[i];

		has_default |= value_defined(wire_get(*metric, "if_empty"));
		if (min != 0)
			*metric = value_object_without(t->arena, *metric,
			    value_string_c("if_empty"));
	}
	if (has_default && min == 0)
		source_note(minimum,
		    "an empty query result counts as 0 (ifEmpty), as in KEDA, so a renamed metric "
		    "stops the workload; remove ifEmpty if the series also exist without replicas");
	else if (has_default)
		source_note(minimum,
		    "an empty query result keeps the size, whereas KEDA reads it as 0; set ifEmpty "
		    "if it does mean no load");
}

static void
bounds_translate(struct translation *t, struct source_field spec, bool can_wake)
{
	struct source_field minimum = source_get(spec, "minReplicaCount");
	struct source_field idle = source_get(spec, "idleReplicaCount");
	int64_t min = source_integer(minimum, 0, SCALE_REPLICAS_MAX);
	int64_t idle_replicas = source_integer(idle, min, SCALE_REPLICAS_MAX);

	if (min == 1 && idle_replicas == 0)
		min = 0;
	if (idle_replicas != min)
		source_reject(idle,
		    "a target has one minimum, whether or not it is idle; remove this field, or "
		    "lower minReplicaCount to 1, or leave this workload to KEDA");
	if (min == 0 && !can_wake) {
		source_note(minimum,
		    "the minimum is 1, as in KEDA, because CPU and memory cannot start a workload; "
		    "add another metric to scale to 0");
		min = 1;
	}
	if (min == 0)
		activations_complete(t, minimum);
	empty_results_complete(t, minimum, min);
	translation_set_bounds(t, min,
	    source_integer(source_get(spec, "maxReplicaCount"), DEFAULT_MAX_REPLICAS,
		SCALE_REPLICAS_MAX));
	cooldown_translate(t, source_get(spec, "cooldownPeriod"), min);
}

static void
fallback_translate(struct translation *t, struct source_field fallback, struct source_field polling,
    bool keda_serves)
{
	struct source_field behavior = source_get(fallback, "behavior");
	struct source_field threshold = source_get(fallback, "failureThreshold");
	const char *choice = source_text(behavior, "static");
	int64_t replicas = source_integer(source_get(fallback, "replicas"), 0, SCALE_REPLICAS_MAX);
	int64_t wanted_s = source_integer(threshold, SOURCE_REQUIRED, INT32_MAX), after_s;

	if (!keda_serves && !source_matches("currentReplicas|currentReplicasIfHigher", choice))
		source_note(behavior,
		    "Regent never scales in without metrics, so a workload above the fallback size "
		    "keeps its size; use `regent target override --replicas` to lower it");
	if (source_matches("currentReplicas|currentReplicasIfLower", choice))
		return;
	wanted_s *= source_integer(polling, DEFAULT_POLLING_S, INT32_MAX);
	if (source_has(polling))
		source_note(polling,
		    "used only for settings.fallback_delay; Regent reads the metrics of all "
		    "targets at one interval");
	after_s = MAX(wanted_s, FALLBACK_MIN_S);
	after_s = MIN(after_s, FALLBACK_MAX_S);
	if (after_s != wanted_s)
		source_note(threshold,
		    "settings.fallback_delay is %s, the nearest value that Regent accepts",
		    DURATION_TEXT(after_s * NS_PER_S));
	translation_set(t, "settings/fallback_replicas", value_int(replicas));
	translation_set(t, "settings/fallback_delay", duration_value(t->arena, after_s * NS_PER_S));
}

static void
pauses_translate(struct translation *t, struct source_field annotations)
{
	struct source_field replicas = source_get(annotations, ANNOTATION_PREFIX "paused-replicas");
	bool paused = source_bool(source_get(annotations, KEDA_PAUSED), false);

	if (source_has(replicas))
		translation_set(t, "paused/replicas",
		    value_int(source_integer(replicas, SOURCE_REQUIRED, SCALE_REPLICAS_MAX)));
	else if (paused)
		translation_set(t, "paused", value_bool(true));
}

/* KEDA pauses one direction through the HPA's `behavior`, which it creates if necessary. */
static void
behavior_translate(struct translation *t, struct source_field behavior,
    struct source_field annotations)
{
	bool in = source_bool(source_get(annotations, ANNOTATION_PREFIX "paused-scale-in"), false);
	bool out = source_bool(source_get(annotations, ANNOTATION_PREFIX "paused-scale-out"),
	    false);

	if ((in || out) && !source_has(behavior))
		behavior.value = value_object_from(NULL, 0);
	hpa_translate_behavior(t, behavior);
	if (in)
		translation_set(t, "settings/scale_down/select", value_string_c("disabled"));
	if (out)
		translation_set(t, "settings/scale_up/select", value_string_c("disabled"));
}

void
keda_translate(struct translation *t, struct source_field object)
{
	struct source_field spec = source_get(object, "spec");
	struct source_field triggers = source_get(spec, "triggers");
	struct source_field advanced = source_get(spec, "advanced");
	struct source_field annotations = source_get(source_get(object, "metadata"), "annotations");
	struct keda_served served = keda_served_begin(t, object);
	bool can_wake;

	if (strcmp(source_peek(source_get(annotations, KEDA_PAUSED)), KEDA_PAUSED_FOR_REGENT) ==
	    0) {
		t->skipped = "it has left its workload to Regent (" KEDA_HANDOVER ")";
		return;
	}
	translation_set_workload(t, source_get(spec, "scaleTargetRef"));
	can_wake = triggers_translate(&served, triggers, source_get(advanced, "scalingModifiers"));
	if (t->schedule.n != 0)
		source_remark(triggers,
		    "a cron trigger becomes a minimum that starts and ends on time; in KEDA, "
		    "stabilization and rate limits delay both steps");
	behavior_translate(t,
	    source_get(source_get(advanced, "horizontalPodAutoscalerConfig"), "behavior"),
	    annotations);
	bounds_translate(t, spec, can_wake);
	if (source_has(source_get(spec, "fallback")))
		fallback_translate(t, source_get(spec, "fallback"),
		    source_get(spec, "pollingInterval"), served.is_used);
	pauses_translate(t, annotations);
	keda_served_finish(&served);
}
