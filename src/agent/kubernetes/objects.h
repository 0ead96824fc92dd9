/* Extracts the fields that scaling needs from Kubernetes objects. The functions accept
 * any value and do no I/O. */
#pragma once

#include "value/value.h"

/* The parts of a target key, REGION/NAMESPACE/KIND/NAME. They borrow from the key. */
struct workload_key {
	struct str namespace, kind, name;
};

/* Splits a key. Returns ERR_INVAL if it cannot name a Kubernetes object. */
[[nodiscard]] enum err workload_key_parse(struct str key, struct workload_key *ret,
    struct diag *diag);

/* Returns a heap string that identifies an object regardless of its API version. */
char *workload_reference(struct str api_version, struct str kind, struct str namespace,
    struct str name);

/* A workload or its Scale object. It owns its strings. Initialize it with zeros. */
struct workload_object {
	char *uid, *selector;
	uint64_t requested, existing, ready, updated;
	bool has_ready; /* The status has readyReplicas. */
	char *replica_failure, *deadline_exceeded; /* Messages of conditions, or NULL. */
};

/* The paths that workload_object_read() needs, for an informer. */
extern const char *const workload_object_fields[];

/* Replaces the contents of `object` with the fields of a workload. */
void workload_object_read(struct workload_object *object, struct value from);

/* Replaces the contents of `object` with the fields of a Scale. Returns false, and
 * changes nothing, if `from` is not a Scale. */
bool workload_object_read_scale(struct workload_object *object, struct value from);

/* Frees the strings and zeroes the object. */
void workload_object_fini(struct workload_object *object);

/* A HorizontalPodAutoscaler or a ScaledObject. */
struct autoscaler_object {
	char *reference; /* Of its workload. The caller frees it. */
	bool follows; /* It reads Regent's decisions. */
	bool generated; /* It is the HPA of a ScaledObject. */
	bool handed_over; /* Its annotations tell KEDA to leave the workload to Regent. */
};

/* The paths that autoscaler_object_read() needs, for an informer. */
extern const char *const autoscaler_object_fields[];

/* Returns the fields of an autoscaler of either kind. */
struct autoscaler_object autoscaler_object_read(struct value from);
