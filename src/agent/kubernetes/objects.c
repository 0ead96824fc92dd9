/* Readers for target keys, workloads, Scale objects and other autoscalers. */
#include "agent/kubernetes/objects.h"

#include <ctype.h>

#include "kubernetes/client/client.h"
#include "kubernetes/resources/keda.h"
#include "kubernetes/resources/selector.h"

#define FOLLOW_ANNOTATION "regent.example/follow"

enum {
	NAME_BYTES_MAX = 253, /* Kubernetes' limit. */
	CONDITION_BYTES_MAX = 600, /* Kept of a condition's message. */
	KEY_PARTS = 4,
};

static enum err
check_name(struct str name, const char *label, struct diag *diag)
{
	bool valid = name.len != 0 && name.len <= NAME_BYTES_MAX &&
	    isalnum((unsigned char)name.p[0]) && isalnum((unsigned char)name.p[name.len - 1]);

	for (size_t i = 0; valid && i < name.len; i++)
		valid = islower((unsigned char)name.p[i]) || isdigit((unsigned char)name.p[i]) ||
		    name.p[i] == '-' || name.p[i] == '.';
	return valid ?
	    OK :
	    err_set(diag, ERR_INVAL,
		"\"" STR_FMT
		"\" is not a valid Kubernetes %s: the key must be REGION/NAMESPACE/KIND/NAME in "
		"lowercase",
		STR_ARG(name), label);
}

enum err
workload_key_parse(struct str key, struct workload_key *ret, struct diag *diag)
{
	static const char *const labels[KEY_PARTS] = { NULL, "namespace", "kind", "name" };
	struct str parts[KEY_PARTS];

	for (size_t i = 0; i < KEY_PARTS; i++) {
		ptrdiff_t slash = i == KEY_PARTS - 1 ? -1 : str_find(key, STR("/"), 0);

		parts[i] = slash < 0 ? key : str_from(key.p, (size_t)slash);
		key = slash < 0 ? STR("") :
				  str_from(key.p + slash + 1, key.len - (size_t)slash - 1);
		if (labels[i] != NULL && check_name(parts[i], labels[i], diag) != OK)
			return ERR_INVAL;
	}
	*ret = (struct workload_key){ parts[1], parts[2], parts[3] };
	return OK;
}

char *
workload_reference(struct str api_version, struct str kind, struct str namespace, struct str name)
{
	ptrdiff_t slash = str_find(api_version, STR("/"), 0);
	struct str group = str_from(api_version.p, (size_t)MAX(slash, 0));
	struct buf text = { 0 };

	/* References to built-in kinds may omit the group, or use its former name. */
	if (group.len == 0 || str_eq_c(group, "extensions"))
		group = STR("apps");
	buf_printf(&text, STR_FMT "/" STR_FMT "/" STR_FMT "/" STR_FMT, STR_ARG(group),
	    STR_ARG(kind), STR_ARG(namespace), STR_ARG(name));
	for (size_t i = 0; i < text.len; i++)
		text.data[i] = (char)tolower((unsigned char)text.data[i]);
	return buf_take(&text);
}

/* Returns a copy of the message of the condition with the given `field` and status, or
 * NULL if there is none. */
static char *
condition_message(struct value object, const char *field, const char *value, const char *status)
{
	struct value conditions = k8s_array(object, "status.conditions");

	for (uint32_t i = 0; i < conditions.len; i++) {
		struct str message = k8s_string(conditions.items[i], "message");

		if (str_eq_c(k8s_string(conditions.items[i], field), value) &&
		    str_eq_c(k8s_string(conditions.items[i], "status"), status))
			return mem_memdup0(message.p,
			    MIN(message.len, (size_t)CONDITION_BYTES_MAX));
	}
	return NULL;
}

void
workload_object_fini(struct workload_object *object)
{
	mem_free(object->uid);
	mem_free(object->selector);
	mem_free(object->replica_failure);
	mem_free(object->deadline_exceeded);
	*object = (struct workload_object){ 0 };
}

static void
read_common(struct workload_object *object, struct value from)
{
	workload_object_fini(object);
	object->uid = k8s_strdup(from, "metadata.uid");
	object->requested = k8s_u64(from, "spec.replicas");
	object->existing = k8s_u64(from, "status.replicas");
}

const char *const workload_object_fields[] = { "spec.replicas", "spec.selector", "status.replicas",
	"status.readyReplicas", "status.updatedReplicas", "status.conditions.type",
	"status.conditions.status", "status.conditions.reason", "status.conditions.message", NULL };

void
workload_object_read(struct workload_object *object, struct value from)
{
	struct buf selector = { 0 };

	read_common(object, from);
	(void)kube_selector_format(k8s_field(from, "spec.selector"), &selector, NULL);
	object->selector = mem_strdup(buf_cstr(&selector));
	buf_fini(&selector);
	object->has_ready = value_is_number(k8s_field(from, "status.readyReplicas"));
	object->ready = k8s_u64(from, "status.readyReplicas");
	object->updated = k8s_u64(from, "status.updatedReplicas");
	object->replica_failure = condition_message(from, "type", "ReplicaFailure", "True");
	object->deadline_exceeded = condition_message(from, "reason", "ProgressDeadlineExceeded",
	    "False");
}

bool
workload_object_read_scale(struct workload_object *object, struct value from)
{
	if (!str_eq_c(k8s_string(from, "kind"), "Scale"))
		return false;
	read_common(object, from);
	object->selector = k8s_strdup(from, "status.selector");
	return true;
}

const char *const autoscaler_object_fields[] = { "spec.scaleTargetRef",
	"spec.metrics.external.metric.name", "spec.triggers.metadata.url",
	"spec.triggers.metadata.scalerAddress", "metadata.ownerReferences.kind",
	("metadata.annotations." FOLLOW_ANNOTATION), ("metadata.annotations." KEDA_PAUSED),
	("metadata.annotations." KEDA_PAUSED "-replicas"), NULL };

static struct value
annotation_get(struct value object, const char *name)
{
	return value_get(k8s_field(object, "metadata.annotations"), value_string_c(name));
}

static bool
follows_regent(struct value autoscaler)
{
	static const struct {
		const char *list, *field, *text;
	} sources[] = {
		{ "spec.metrics", "external.metric.name", "regent_desired_replicas" },
		{ "spec.triggers", "metadata.url", "/v1/keda/" },
		{ "spec.triggers", "metadata.scalerAddress", "regent" },
	};
	struct value annotation = annotation_get(autoscaler, FOLLOW_ANNOTATION);

	if (annotation.tag == VALUE_STRING)
		return str_eq_c(value_str(annotation), "true");
	for (size_t i = 0; i < ARRAY_LEN(sources); i++) {
		struct value list = k8s_array(autoscaler, sources[i].list);

		for (uint32_t k = 0; k < list.len; k++)
			if (str_find(k8s_string(list.items[k], sources[i].field),
				str_from_c(sources[i].text), 0) >= 0)
				return true;
	}
	return false;
}

/* With paused-replicas, KEDA still sets the size. */
static bool
is_handed_over(struct value object)
{
	return value_eq(annotation_get(object, KEDA_PAUSED),
		   value_string_c(KEDA_PAUSED_FOR_REGENT)) &&
	    !value_defined(annotation_get(object, KEDA_PAUSED "-replicas"));
}

struct autoscaler_object
autoscaler_object_read(struct value from)
{
	struct value target = k8s_field(from, "spec.scaleTargetRef");
	struct value owners = k8s_array(from, "metadata.ownerReferences");
	struct str kind = k8s_string(target, "kind");
	struct autoscaler_object object = {
		.reference = workload_reference(k8s_string(target, "apiVersion"),
		    kind.len != 0 ? kind : STR("Deployment"), /* KEDA's default. */
		    k8s_string(from, "metadata.namespace"), k8s_string(target, "name")),
		.follows = follows_regent(from),
		.handed_over = is_handed_over(from),
	};

	for (uint32_t i = 0; i < owners.len; i++)
		object.generated |= str_eq_c(k8s_string(owners.items[i], "kind"), "ScaledObject");
	return object;
}
