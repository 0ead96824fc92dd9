/* Declarations shared by the files of the operator. */
#pragma once

#include "agent/operator/operator.h"
#include "api/row/scaling_spec.h"
#include "base/fair_queue.h"
#include "kubernetes/client/informer.h"
#include "kubernetes/resources/convert.h"
#include "net/http/http.h"

enum {
	RESOURCE_SPEC_MAX = 32 << 10, /* Bytes of JSON. The controllers accept less. */
	RESOURCE_STATUS_MAX = 32 << 10, /* A larger status was written by another program. */
	RESOURCE_EVENTS_MAX = 8, /* Recent Events per resource whose repeats are counted. */
	RESOURCE_MESSAGE_MAX = 1024, /* Bytes of the message of a condition or an Event. */
	APPROVAL_DIGITS = 12, /* Of a SHA-256, which name the content that is approved. */
};

#define APPROVE_ANNOTATION CUSTOM_RESOURCE_GROUP "/approve"

enum resource_kind { KIND_TARGET, KIND_CIRCUIT, KIND_BUNDLE, KIND__COUNT };

struct resource_type {
	struct kube_operator *op;
	enum resource_kind kind;
	const char *name, *plural; /* "ScalingTarget" and "scalingtargets" */
	struct k8s_informer *informer;
	struct ratelimited_warning warning;
};

/* The reason and message of a condition. */
struct cause {
	const char *reason; /* Static; NULL if there is no cause. */
	char *message;
};

/* Exponential backoff. */
struct retry {
	unsigned failures;
	int64_t due_ns; /* Monotonic. */
};

struct resource {
	struct resource_type *type;
	char *id; /* "ScalingTarget shop/web" */
	char *namespace, *name, *uid; /* The namespace of a PolicyBundle is "". */
	uint64_t generation;
	int64_t created_ns;
	char *key; /* NULL if none can be formed. The key of a PolicyBundle is the region. */
	char *spec, *status; /* JSON or NULL. The spec of a target or circuit is converted. */
	char approval[APPROVAL_DIGITS + 1]; /* The value of APPROVE_ANNOTATION, or "". */
	bool passive; /* The spec forbids scaling. */
	bool too_large; /* The informer has skipped its spec and status. */
	bool elected; /* No other resource has a better claim to the key. */

	struct cause invalid; /* The spec cannot be sent. */
	struct cause excluded; /* The resource lost the election. */
	struct cause rejected; /* The controllers did not accept this generation. */
	struct retry sync_retry;

	/* The results of the latest tick and scaling, for a target. */
	struct cause signals, limit, scale_failure;
	int64_t scaled_ns; /* Unix time, or 0 before this process has scaled it. */

	/* The status writer. */
	struct fair_item item;
	uint64_t compared; /* status_inputs() when the status last matched, or 0. */
	struct k8s_call *call; /* One request at a time, for the status or an Event. */
	char *replaced; /* The status that `call` replaces. */
	struct retry status_retry;
	VEC(struct resource_event *) events; /* The least recent comes first. */
};

/* The key of a target or circuit that a resource claims or that this agent manages. */
struct claim {
	struct resource_type *type;
	char *key;
	struct resource *owner; /* NULL if there is none. */
	bool deleted; /* The API server has reported the deletion of the last owner. */
	bool busy; /* A command is in flight. */
	bool is_put; /* That command carries the owner's current spec. */
	uint64_t revision; /* Of the last write, which the state cache must reach. */
	struct retry retry;
	struct fair_item item;
};

/* The progress of the elected PolicyBundle. */
struct bundle_sync {
	struct resource *owner;
	bool deleted; /* As in struct claim. */
	struct k8s_informer *config_map; /* NULL unless the owner names one. */
	struct buf archive; /* Empty unless that ConfigMap holds a bundle. */
	char sha256[SHA256_HEX_SIZE];
	struct cause unreadable; /* The ConfigMap could not be packed. */
	bool busy, is_current; /* A command is in flight; its input is unchanged. */
	bool poll_is_stale; /* A command ended after the pending poll was sent. */

	/* For the status. `state` has no reason while the result is pending. */
	struct cause state;
	const char *ready, *step, *verdict; /* Static. */
	uint64_t version;
	char digest[SHA256_HEX_SIZE];
};

struct kube_operator {
	const struct agent_config *config;
	const char *group; /* The failover group, or NULL. */
	const char *manager; /* Owns the rows: the group, or else this agent's ID. */
	bool on_standby; /* As of the last pass. Always false without a group. */
	int64_t passed_ns; /* Time of the last pass (clock_boot_ns). */
	struct state_cache *cache;
	struct connectivity *connectivity;
	struct k8s_client *client;
	struct workloads *workloads;
	const struct polled_metrics *polled_metrics;
	struct actuator *actuator;
	struct agent_sync *sync;
	struct net_timer *timer;
	uint64_t next_event; /* Starts at random, so that the names of Events are unique. */

	struct resource_type types[KIND__COUNT];
	struct map resources, claims; /* By `id`, in order of arrival; and by `key`. */
	bool needs_election;
	struct bundle_sync bundle;

	/* The poll of the leader, which also shows that this agent may write. */
	bool polling, authorized;
	int64_t poll_due_ns; /* Monotonic. */
	struct cause refusal;

	struct fair_queue commands, writes; /* Of claims, and of resources. */
	unsigned n_commands, n_writes; /* In flight. */
	unsigned write_budget; /* Requests that may still start before the next pass. */
	struct ratelimited_warning command_warning, write_warning;
};

/* -- resources.c ---------------------------------------------------------- */

/* Sets a cause. The message is truncated to RESOURCE_MESSAGE_MAX. */
void cause_set(struct cause *cause, const char *reason, const char *fmt, ...) PRINTF_LIKE(3, 4);

/* Frees the message, and leaves no cause. */
void cause_clear(struct cause *cause);

/* Sets the time of the next attempt: in one second, or later with each failure in a row. */
void retry_schedule(struct retry *retry, bool failed);

/* Returns true once that time has come. */
bool retry_is_due(const struct retry *retry);

/* Replaces `*json` with the encoding of `v`, or with NULL if it is undefined or has more
 * than `max` bytes. */
void stored_json_set(char **json, struct value v, size_t max);

/* Decodes a result of stored_json_set() into `arena`. NULL gives undefined. */
struct value stored_json_get(struct arena *arena, const char *json);

/* Starts the informers. `namespaces` is a comma-separated list, or "" for all. */
void resources_open(struct kube_operator *op, const char *namespaces);

/* Stops the informers and frees all resources. */
void resources_close(struct kube_operator *op);

/* Gives each key to its oldest resource, within the limit of each namespace. */
void resources_elect(struct kube_operator *op);

/* Forgets what this agent has concluded about the resources, because another one may have
 * handled them since. */
void resources_forget_results(struct kube_operator *op);

/* Returns the argument `approve` for the resource's content, in `arena`, or undefined unless
 * its annotation names that content. */
struct value resource_approval(const struct resource *r, struct arena *arena);

/* Records the controllers' response to the resource's spec, and when to send it again.
 * `invalid` is the reason for an error in the content. */
void resource_set_result(struct resource *r, enum err e, const char *text, const char *invalid);

/* -- claims.c ------------------------------------------------------------- */

/* Returns the claim on `key`, which is created without an owner if there is none. */
struct claim *claim_get(struct resource_type *type, struct str key);

/* Returns the owner in the cached row of a target or circuit, or NULL unless this agent
 * manages it. */
const struct row_manager *claim_manager(const struct resource_type *type, struct str key);

/* Returns true if the cached row came from any generation of the resource. */
bool resource_owns_row(const struct resource *r);

/* Returns true if the cached row came from the resource's current generation. */
bool resource_is_synced(const struct resource *r);

/* Sends the commands that make the rows match the resources. */
void claims_reconcile(struct kube_operator *op);

/* Returns false if the resource of a target is gone, or now forbids scaling. */
bool claims_allow_scaling(struct kube_operator *op, struct str key);

/* Frees all claims. */
void claims_close(struct kube_operator *op);

/* -- policy_bundle.c ------------------------------------------------------ */

/* Follows the source of a PolicyBundle, or none if `owner` is NULL. */
void policy_bundle_set_owner(struct kube_operator *op, struct resource *owner);

/* Compares the source with the controllers' state, and sends a command if they differ. */
void policy_bundle_reconcile(struct kube_operator *op, const struct wire_resource_status *state);

/* -- status.c ------------------------------------------------------------- */

/* Returns a hash of all that status_build() reads, apart from the resource's manifest. */
uint64_t status_inputs(const struct resource *r);

/* Returns the status that follows `old`, in `arena`. Returns undefined while a result is
 * pending, and if the difference is not worth a write. */
struct value status_build(const struct resource *r, struct value old, struct arena *arena);

/* Returns true if the status says that no controller can be reached. */
bool status_shows_outage(struct value status);

/* Returns a Kubernetes timestamp, which has whole seconds, in `arena`. */
struct value status_time(struct arena *arena, int64_t wall_ns);

/* Returns the condition of this type in a status, or undefined. */
struct value status_find_condition(struct value status, struct str type);

/* -- status_writer.c ------------------------------------------------------ */

/* Writes the statuses that have changed, and new Events. Call once per second. */
void status_writer_run(struct kube_operator *op);

/* Records an Event, or raises the count of an equal one. */
void status_writer_add_event(struct resource *r, bool warning, struct str reason,
    struct str message);

/* Cancels the resource's requests, and frees its Events. The resource remains usable. */
void status_writer_remove(struct resource *r);

/* -- operator.c ----------------------------------------------------------- */

/* Returns false if another process writes the statuses and Events, or may have begun to. */
bool operator_owns_statuses(const struct kube_operator *op);

/* Returns true if the state cache is current, and this process may change the region. */
bool operator_may_write(const struct kube_operator *op);
