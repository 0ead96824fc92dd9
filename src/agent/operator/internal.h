/* State shared by the files of the operator. */
#pragma once

#include "agent/operator/cause.h"
#include "agent/operator/operator.h"
#include "agent/operator/retry.h"
#include "agent/operator/status_change.h"
#include "api/row/scaling_spec.h"
#include "base/fair_queue.h"
#include "kubernetes/client/informer.h"
#include "kubernetes/resources/convert.h"
#include "net/http/http.h"

/* A rule sets the size, but the target lacks no replicas, so the condition Limited is False. */
#define REASON_SET_BY_RULE "SetByRule"

enum {
	RESOURCE_SPEC_MAX = 48 << 10, /* Bytes of JSON, with the labels. It must fit a row. */
	RULE_SET_SPEC_MAX = 128 << 10, /* Bytes of JSON. */
	RESOURCE_STATUS_MAX = 64 << 10, /* A larger status was written by another program. */
	RESOURCE_EVENTS_MAX = 8, /* Recent Events per resource whose repeats are counted. */
	APPROVAL_DIGITS = 12, /* Of a SHA-256, which name the content that is approved. */
	NAMESPACE_COMMANDS_MAX = 3, /* In flight for the bundles of all namespaces. */
};

#define APPROVE_ANNOTATION CUSTOM_RESOURCE_GROUP "/approve"

enum resource_kind { KIND_TARGET, KIND_CIRCUIT, KIND_BUNDLE, KIND_RULE_SET, KIND__COUNT };

struct resource_type {
	struct kube_operator *op;
	enum resource_kind kind;
	const char *name, *plural; /* "ScalingTarget" and "scalingtargets" */
	bool is_bundle; /* It is a PolicyBundle or a RuleSet. */
	struct k8s_informer *informer;
	struct ratelimited_warning warning;
};

/* The status of a PolicyBundle or a RuleSet. `state` has no reason while the result is pending. */
struct bundle_progress {
	struct cause state;
	const char *ready, *step, *verdict; /* Static. `ready` is NULL until the state is known. */
	uint64_t version;
	char digest[SHA256_HEX_SIZE];
};

/* The place of a RuleSet in the bundle of its namespace. */
struct bundle_member {
	struct namespace_bundle *bundle;
	char digest[SHA256_HEX_SIZE]; /* Of the spec. */
	bool is_sent; /* The command in flight carries the current spec, and no other edit. */
	bool is_delivered; /* The last delivery has the current spec. */
	bool is_in_effect; /* That delivery is active, and has some spec of this RuleSet. */
	struct cause failure; /* One of its rules fails at run time. */
};

/* What the leader's latest tick has found for a target or circuit. */
struct tick_report {
	bool known;
	char *reason; /* NULL if the row has the latest one. */
	uint64_t decided; /* Revision of the decision that `reason` follows. */
	struct cause limit; /* Of the condition Limited. */
	bool is_limited_by_rule; /* That cause names a rule. */
};

struct resource {
	struct resource_type *type;
	char *id; /* "ScalingTarget shop/web" */
	char *namespace, *name, *uid; /* The namespace of a PolicyBundle is "". */
	uint64_t generation;
	int64_t created_ns;
	/* The region for a PolicyBundle. NULL for a RuleSet, or if none can be formed. */
	char *key;
	char *spec, *status; /* JSON or NULL. The spec of a target or circuit is converted. */
	/* A change of labels raises no generation, so these hashes stand in for one. */
	uint64_t metadata_labels, merged_labels;
	struct cause overridden_labels, omitted_labels; /* As in struct resource_labels. */
	char approval[APPROVAL_DIGITS + 1]; /* The value of APPROVE_ANNOTATION, or "". */
	bool passive; /* The spec forbids scaling. */
	bool too_large; /* The informer has skipped its spec and status. */
	bool elected; /* No other resource has a better claim to the key. */

	struct cause invalid; /* The spec cannot be sent. */
	struct cause excluded; /* The resource lost the election. */
	struct cause rejected; /* The controllers did not accept this generation. */
	struct retry sync_retry;

	struct tick_report tick;
	char *health; /* JSON of the status fields about problems and rules; NULL until reported. */
	struct cause scale_failure; /* Of a target's latest scaling. */
	int64_t scaled_ns; /* Unix time, or 0 before this process has scaled it. */

	struct bundle_progress progress;
	struct bundle_member rules;

	/* The status writer. */
	struct fair_item item, details_item;
	bool has_new_details; /* Nothing else differs, and they wait for `details_pace`. */
	struct details_pace details_pace;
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
	struct actuator *actuator;
	struct agent_sync *sync;
	struct net_timer *timer;
	uint64_t next_event; /* Starts at random, so that the names of Events are unique. */

	struct resource_type types[KIND__COUNT];
	struct map resources, claims; /* By `id`, in order of arrival; and by `key`. */
	bool needs_election;
	struct bundle_sync bundle;
	struct map namespaces; /* Of struct namespace_bundle, by name. */

	/* The poll of the leader, which also shows that this agent may write. */
	bool polling, authorized;
	int64_t poll_due_ns; /* Monotonic. */
	int64_t answer_due_ns; /* Monotonic time at which the first unanswered poll was due. */
	struct cause refusal;
	struct cause stall; /* The leader is reachable, but its results are not current. */

	struct fair_queue commands, turns, writes; /* Of claims, of namespaces, and of resources. */
	struct fair_queue detail_writes; /* Of resources. It is served after `writes`. */
	unsigned n_commands, n_turns, n_writes; /* In flight. */
	unsigned write_budget; /* Requests that may still start before the next pass. */
	unsigned detail_budget; /* Those of them that may be for `detail_writes`. */
	struct ratelimited_warning command_warning, write_warning;
};
