/* Translation of one HPA, ScaledObject or DestinationRule to a target or circuit spec.
 * Problems become notes of the reader. The object is imported unless one is an error. */
#pragma once

#include "api/row/row.h"
#include "api/wire/wire.h"
#include "cli/kubernetes/source_field.h"
#include "value/duration.h"

/* The objects on which ScaledObjects depend, by keda_index_key(). */
struct keda_index {
	struct map hpas; /* that KEDA generated, under the name of their ScaledObject */
	struct map authentications;
};

struct translation {
	struct arena *arena;
	struct source_reader reader;
	bool name_servers; /* The input uses more than one Prometheus server. */
	const struct keda_index *keda;
	const char *namespace; /* of the object, or "" */
	struct value spec, workload; /* `workload` is the scaleTargetRef. */
	VEC(struct value) metrics, schedule;
	bool incomplete; /* A metric has no source. */
	const char *skipped; /* why there is nothing to import, or NULL */
};

/* An entry of `metrics` under construction. */
struct metric_draft {
	struct source_field origin; /* the HPA's metric or KEDA's trigger */
	size_t first_note; /* number of notes before `origin` was read */
	const char *name; /* any text; a valid and unique name is derived from it */
	struct value source; /* the fields that select the source */
	const char *target_key; /* such as "per_replica" */
	double target, activation;
};

/* The fields of a KEDA trigger that may be left untranslated, as patterns for
 * source_matches(). Any other such field may change the value, and is rejected. */
struct keda_harmless {
	const char *connection; /* keys that only say how to reach the system, also by FromEnv */
	const char *defaults; /* KEY=VALUE of options that the query already follows */
};

/* The part of a ScaledObject's translation that reads metrics from KEDA. */
struct keda_served {
	struct translation *t;
	const char *name;
	struct value object;
	struct source_field spec, hpa_metrics; /* The latter is absent without KEDA's HPA. */
	bool reaches_zero; /* Activation thresholds apply. */
	bool is_used; /* The target has a metric from KEDA. */
};

/* What to say about the fields that no translator uses (advice.c). */
extern const struct source_advice translation_advice[];

/* Sets the field of the spec at `path`, such as "settings/scale_up/period". */
void translation_set(struct translation *t, const char *path, struct value v);

/* Sets `min` and `max`, and allows scale to zero if `min` is 0. */
void translation_set_bounds(struct translation *t, int64_t min, int64_t max);

/* Reads a scaleTargetRef. */
void translation_set_workload(struct translation *t, struct source_field ref);

/* Reads the name of a Kubernetes object like source_text(), and validates it. */
const char *translation_object_name(struct source_field field, const char *fallback);

/* Returns a valid Regent name that resembles `text`, with room for a short suffix. */
const char *translation_slug(struct arena *arena, const char *text);

/* Starts the translation of a metric. */
struct metric_draft translation_begin_metric(struct source_field origin);

/* Returns true if a field was rejected since the reader had `first_note` notes. */
bool translation_failed_since(const struct translation *t, size_t first_note);

/* Adds the metric. If it is invalid or one of its fields was rejected, adds it without a
 * source instead of failing: it is then missing, which visibly blocks scale-in. */
void translation_add_metric(struct translation *t, struct metric_draft *draft);

/* Translates a HorizontalPodAutoscaler of any API version. */
void hpa_translate(struct translation *t, struct source_field object);

/* Translates an HPA's `behavior`. The setting `emulate` stands for the HPA's defaults, so that none
 * of them remains once a user deletes it. */
void hpa_translate_behavior(struct translation *t, struct source_field behavior);

/* Translates a KEDA ScaledObject. */
void keda_translate(struct translation *t, struct source_field object);

/* Returns true if Regent would query more than one Prometheus server for the `n` objects. */
bool keda_uses_several_servers(struct arena *arena, const struct keda_index *index,
    const struct value *objects, size_t n);

/* Returns why Regent cannot authenticate like a Prometheus trigger of `object`, or NULL. */
const char *keda_identity_obstacle(struct arena *arena, const struct keda_index *index,
    struct value object, struct value trigger);

/* Sets the draft's `target_key` from the `metricType` of a trigger or formula. */
void keda_read_metric_type(struct metric_draft *draft);

/* Returns the key of `name` in the namespace of `object`. */
struct str keda_index_key(struct arena *arena, struct value object, struct str name);

/* Fills `index`, which borrows from `arena` and `objects`. */
void keda_index_build(struct arena *arena, struct value *objects, size_t n,
    struct keda_index *index);

/* Starts with a ScaledObject, and finds its HPA. */
struct keda_served keda_served_begin(struct translation *t, struct source_field object);

/* Returns true if KEDA's HPA shows a metric of the trigger at `index`. */
bool keda_serves_trigger(const struct keda_served *served, uint32_t index);

/* Adds the metrics of such a trigger. Rejects a field whose meaning would change. */
void keda_served_translate_trigger(struct keda_served *served, struct source_field trigger,
    uint32_t index);

/* Adds the metric of a Prometheus trigger from KEDA, even if KEDA's HPA is not known. */
void keda_served_translate_prometheus(struct keda_served *served, struct source_field trigger,
    uint32_t index);

/* Uses a trigger that KEDA keeps evaluating. */
void keda_served_use_trigger(struct source_field trigger);

/* Adds the metric of `scalingModifiers`. Rejects a field whose meaning would change. */
void keda_served_translate_formula(struct keda_served *served, struct source_field modifiers);

/* Says how to switch, if the target has a metric from KEDA. */
void keda_served_finish(const struct keda_served *served);

/* Sets the query and thresholds of a broker's trigger, and returns its harmless fields.
 * Returns NULL, using no field, if no standard exporter has the metric. */
const struct keda_harmless *keda_broker_translate(const char *type, struct source_field metadata,
    struct metric_draft *draft);

/* Returns the metadata of a RabbitMQ trigger with the `vhostName` and `protocol` that
 * apply. Rejects one of them if it is not in the trigger itself. */
struct source_field keda_rabbitmq_resolve(struct source_field trigger);

/* Adds the periods of a cron trigger to the schedule, or rejects a field. `triggers` are all
 * those of its ScaledObject. */
void keda_cron_translate(struct translation *t, struct source_field metadata,
    struct source_field triggers);

/* Translates the outlier detection of an Istio DestinationRule. */
void istio_translate(struct translation *t, struct source_field object);
