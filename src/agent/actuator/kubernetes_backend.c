/* The Kubernetes back end: observes targets through the workload cache, and scales them
 * only after a takeover handshake with the leader.
 *
 * Whenever Regent gains control of a workload (it is new or recreated, its HPA is gone,
 * or its target leaves observe mode), the agent starts a takeover (takeover.c). The upper
 * bits of its ID identify the workload, so an agent that restarts or receives the lease
 * can keep the ID in the target's row. */
#include "agent/actuator/internal.h"

#include <stdlib.h>

/* An ID fits the 53 bits that every JSON reader preserves. */
enum { IDENTITY_HEX_DIGITS = 7 };

/* Returns a nonzero hash of the object and the autoscaler that applies its decisions. */
static uint64_t
workload_identity(const struct workload *workload)
{
	char hex[SHA256_HEX_SIZE];

	sha256_hex(workload->uid, strlen(workload->uid), hex);
	hex[IDENTITY_HEX_DIGITS] = '\0';
	return (strtoull(hex, NULL, 16) + 1) * 2 + workload->follows;
}

static void
update_takeover(struct managed_target *target)
{
	struct kubernetes_target *kube = &target->kube;
	struct takeover *takeover = &target->takeover;
	uint64_t identity;

	if (!target->enforce || kube->workload->yielded) {
		takeover->id = 0;
		kube->needs_new_id = true;
		return;
	}
	if (!kube->workload->observed)
		return;
	identity = workload_identity(kube->workload);
	if (takeover->id >> TAKEOVER_NONCE_BITS == identity)
		return;
	if (!kube->needs_new_id && takeover->decided_id >> TAKEOVER_NONCE_BITS == identity)
		takeover->id = takeover->decided_id;
	else
		takeover_begin(target, identity);
	kube->needs_new_id = true;
}

static void
track(struct managed_target *target)
{
	target->kube.workload = workloads_track(target->actuator->workloads,
	    str_from_c(target->key), target->enforce, target->kube.may_wake ||
	    (target->applied.revision != 0 && target->applied.desired == 0));
}

void
kubernetes_backend_refresh(struct managed_target *target, const struct row_target *row)
{
	struct kubernetes_target *kube = &target->kube;

	kube->may_wake = row->spec.min == 0 || row->desired == 0 ||
	    target->override_revision != 0 || row->spec.paused_replicas != UINT64_MAX;
	track(target);
	if (!target->enforce || target->takeover.id == 0)
		update_takeover(target);
}

/* Returns true if a rolling update explains why the pods differ from the requested count:
 * it has surge pods, or it has recently replaced one. */
static bool
is_rolling(struct managed_target *target)
{
	struct kubernetes_target *kube = &target->kube;
	const struct workload *workload = kube->workload;

	if (workload->updated != kube->updated)
		kube->updated_ns = clock_mono_ns();
	kube->updated = workload->updated;
	return workload->updated != 0 && workload->updated < workload->existing &&
	    (workload->existing >= workload->requested ||
		clock_mono_ns() - kube->updated_ns < target_progress_s(target) * NS_PER_S);
}

void
kubernetes_backend_observe(struct managed_target *target)
{
	const struct workload *workload = target->kube.workload;

	if (!target->assigned)
		return;
	track(target);
	if (!workload->observed)
		return;
	target->observer_ran = true;
	target->kube.rolling = is_rolling(target);
	observer_record(target, &(struct wire_counted){ .replicas = workload->existing,
	    .requested = workload->requested, .ready = workload->ready }, false);
	reconciler_run(target);
}

/* Stores a hash of `text`, which is 0 if it is empty. Returns true if it has changed. */
static bool
update_hash(uint64_t *hash, const char *text)
{
	uint64_t previous = *hash;

	*hash = text[0] == '\0' ? 0 : hash_bytes(text, strlen(text));
	return *hash != previous;
}

void
kubernetes_backend_on_change(void *owner, const struct workload *workload)
{
	struct actuator *actuator = owner;
	struct managed_target *target = map_get(&actuator->targets, str_from_c(workload->key));

	if (update_hash(&target->kube.reason_hash, workload->reason)) {
		if (workload->reason[0] == '\0')
			log_info("workload problem is resolved: target=%s", target->key);
		else
			log_warn("workload has a problem: target=%s reason=%s error=%s",
			    target->key, workload->reason, workload->message);
	}
	if (update_hash(&target->kube.message_hash, workload->message))
		target->last_run.reported_ns = 0;
	if (update_hash(&target->kube.autoscaler_hash, workload->autoscaler))
		target->last_run.reported_ns = 0;
	update_takeover(target);
	kubernetes_backend_observe(target);
}

void
actuator_set_supervisor(struct actuator *actuator, struct actuator_supervisor supervisor)
{
	actuator->supervisor = supervisor;
}

bool
kubernetes_backend_may_scale(const struct managed_target *target)
{
	const struct actuator_supervisor *supervisor = &target->actuator->supervisor;

	if (supervisor->may_scale != NULL &&
	    !supervisor->may_scale(supervisor->arg, str_from_c(target->key)))
		return false;
	return target->kube.workload->writable;
}

static void
on_scaled(void *owner, enum err e, const char *error)
{
	struct managed_target *target = owner;
	const struct actuator_supervisor *supervisor = &target->actuator->supervisor;

	if (supervisor->on_scaled != NULL && e != ERR_CANCELLED)
		supervisor->on_scaled(supervisor->arg, str_from_c(target->key),
		    target->kube.scaled_from, target->running.desired, e == OK ? NULL : error);
	target->kube.on_scaled(target, &(struct hook_result){ .e = e,
	    .status = e == OK ? 0 : -1, .errors = str_from_c(error) });
}

enum err
kubernetes_backend_scale(struct managed_target *target, const struct hook_config *run,
    struct diag *diag)
{
	target->kube.on_scaled = run->fn;
	target->kube.scaled_from = target->kube.workload->requested;
	return workloads_scale(target->actuator->workloads, str_from_c(target->key),
	    &(struct workload_write){ .replicas = target->latest.desired,
		.until_ns = run->until_ns, .timeout_ms = run->timeout_ms, .done = on_scaled,
		.owner = target }, diag);
}
