/* Cache of the FailedCreate Events of StatefulSets, which have no ReplicaFailure
 * condition. The informer starts when a StatefulSet first stalls. */
#include "agent/kubernetes/create_failures.h"

enum { MESSAGE_BYTES_MAX = 600 };

static const char *const fields[] = { "involvedObject.uid", "lastTimestamp", "message", NULL };

struct create_failure {
	char *key, *uid, *time, *message;
};

static char *
copy_field(struct value event, const char *path)
{
	struct str text = k8s_string(event, path);

	return mem_memdup0(text.p, MIN(text.len, (size_t)MESSAGE_BYTES_MAX));
}

static void
on_deleted(void *owner, struct str key)
{
	struct create_failures *failures = owner;
	struct create_failure *failure = map_delete(&failures->events, key);

	if (failure == NULL)
		return;
	mem_free(failure->key);
	mem_free(failure->uid);
	mem_free(failure->time);
	mem_free(failure->message);
	mem_free(failure);
}

static void
on_upsert(void *owner, struct str key, struct value event)
{
	struct create_failures *failures = owner;
	struct create_failure *failure = mem_alloc(sizeof(*failure));

	on_deleted(failures, key);
	failure->key = mem_memdup0(key.p, key.len);
	failure->uid = copy_field(event, "involvedObject.uid");
	failure->time = copy_field(event, "lastTimestamp");
	failure->message = copy_field(event, "message");
	(void)map_put(&failures->events, str_from(failure->key, key.len), failure);
}

const char *
create_failures_find(struct workloads *workloads, const char *namespace, const char *uid)
{
	struct create_failures *failures = &workloads->create_failures;
	const struct create_failure *newest = NULL;
	struct map_entry *e;

	if (failures->informer == NULL)
		failures->informer = k8s_informer_new(workloads->client,
		    &(struct k8s_informer_config){ .api_version = "v1",
			.resource = "events",
			.namespaces = workloads->namespaces,
			.field_selector = "reason=FailedCreate,involvedObject.kind=StatefulSet",
			.fields = fields,
			.upsert = on_upsert,
			.deleted = on_deleted,
			.owner = failures });
	for (size_t i = 0; (e = map_next(&failures->events, &i)) != NULL;) {
		const struct create_failure *failure = e->data;

		if (strcmp(failure->uid, uid) == 0 &&
		    str_eq_c(str_from(failure->key, strcspn(failure->key, "/")), namespace) &&
		    (newest == NULL || strcmp(failure->time, newest->time) > 0))
			newest = failure;
	}
	return newest == NULL ? NULL : newest->message;
}

void
create_failures_fini(struct create_failures *failures)
{
	struct map_entry *e;

	k8s_informer_free(failures->informer);
	for (size_t i = 0; (e = map_next(&failures->events, &i)) != NULL;)
		on_deleted(failures, e->key);
	map_fini(&failures->events);
}
