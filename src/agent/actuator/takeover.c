/* The takeover handshake, by which the leader continues from a target's live size.
 *
 * The agent reports a new takeover ID with its observations. The leader then starts from
 * the reported size, and returns the ID with its decisions. A decision with another ID is
 * stale and never runs.
 *
 * An agent that gains or regains a lease takes over only if the size was changed meanwhile.
 * Otherwise the decisions already start from it, and a leader change would cost every
 * target a write, a tick and its stabilization window.
 *
 * A back end that identifies its workloads also takes over whenever Regent gains control of
 * one: it is new or recreated, its other autoscaler is gone, or its target leaves observe mode.
 * The upper bits of the ID then identify the workload, so an agent that restarts or receives
 * the lease can keep the ID in the target's row. */
#include "agent/actuator/backend.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>

/* An ID fits the 53 bits that every JSON reader preserves. */
enum {
	TAKEOVER_NONCE_BITS = 20, /* The part that changes each time. */
	IDENTITY_HEX_DIGITS = 7,
};

/* The phases that may follow each phase. Only a check ends the phases after a stop. */
static const unsigned takeover_next[] = {
	[TAKEOVER_CHECKED] = PHASE_BIT(TAKEOVER_LEASE_OBSERVING) |
	    PHASE_BIT(TAKEOVER_LEASE_UNCHECKED) | PHASE_BIT(TAKEOVER_STOP_OBSERVING),
	[TAKEOVER_LEASE_OBSERVING] = PHASE_BIT(TAKEOVER_LEASE_UNCHECKED) |
	    PHASE_BIT(TAKEOVER_CHECKED) | PHASE_BIT(TAKEOVER_STOP_OBSERVING),
	[TAKEOVER_LEASE_UNCHECKED] = PHASE_BIT(TAKEOVER_CHECKED) |
	    PHASE_BIT(TAKEOVER_LEASE_OBSERVING) | PHASE_BIT(TAKEOVER_STOP_OBSERVING),
	[TAKEOVER_STOP_OBSERVING] = PHASE_BIT(TAKEOVER_STOP_UNCHECKED),
	[TAKEOVER_STOP_UNCHECKED] = PHASE_BIT(TAKEOVER_CHECKED) |
	    PHASE_BIT(TAKEOVER_LEASE_UNCHECKED) | PHASE_BIT(TAKEOVER_STOP_OBSERVING),
};

static void
set_phase(struct takeover *takeover, enum takeover_phase next)
{
	assert(next == takeover->phase || (takeover_next[takeover->phase] & PHASE_BIT(next)));
	takeover->phase = next;
}

static bool
is_after_stop(const struct takeover *takeover)
{
	return takeover->phase == TAKEOVER_STOP_OBSERVING ||
	    takeover->phase == TAKEOVER_STOP_UNCHECKED;
}

void
takeover_reset(struct managed_target *target)
{
	target->takeover = (struct takeover){ .phase = TAKEOVER_LEASE_OBSERVING,
		.decided_id = target->takeover.decided_id,
		.known_size = UINT64_MAX };
}

void
takeover_forget_size(struct managed_target *target)
{
	target->takeover.known_size = UINT64_MAX;
}

void
takeover_on_lease(struct managed_target *target)
{
	set_phase(&target->takeover,
	    is_after_stop(&target->takeover) ? TAKEOVER_STOP_OBSERVING : TAKEOVER_LEASE_OBSERVING);
}

void
takeover_on_observation(struct managed_target *target)
{
	struct takeover *takeover = &target->takeover;

	if (takeover->phase == TAKEOVER_LEASE_OBSERVING)
		set_phase(takeover, TAKEOVER_LEASE_UNCHECKED);
	else if (takeover->phase == TAKEOVER_STOP_OBSERVING)
		set_phase(takeover, TAKEOVER_STOP_UNCHECKED);
}

/* Starts a takeover under a new ID, with `identity` as its upper bits. */
static void
takeover_begin(struct managed_target *target, uint64_t identity)
{
	struct takeover *takeover = &target->takeover;
	uint64_t nonce = (uint64_t)(clock_wall_ns() / NS_PER_MS), previous = takeover->id;

	do
		takeover->id = identity << TAKEOVER_NONCE_BITS |
		    nonce++ % (1u << TAKEOVER_NONCE_BITS);
	while (takeover->id == 0 || takeover->id == previous ||
	    takeover->id == takeover->decided_id);
	target->dirty = true;
}

void
takeover_track(struct managed_target *target, const char *name, bool variant)
{
	struct takeover *takeover = &target->takeover;
	char hex[SHA256_HEX_SIZE];
	uint64_t identity;

	if (!target->enforce || target->status.yielded) {
		takeover->id = 0;
		takeover->needs_new_id = true;
		return;
	}
	if (name == NULL)
		return;
	sha256_hex(name, strlen(name), hex);
	hex[IDENTITY_HEX_DIGITS] = '\0';
	identity = (strtoull(hex, NULL, 16) + 1) * 2 + variant;
	if (takeover->id >> TAKEOVER_NONCE_BITS == identity)
		return;
	if (!takeover->needs_new_id && takeover->decided_id >> TAKEOVER_NONCE_BITS == identity)
		takeover->id = takeover->decided_id;
	else
		takeover_begin(target, identity);
	takeover->needs_new_id = true;
}

static void
remember_size(struct managed_target *target)
{
	target->takeover.known_size = target_has_count(target) ? target_size(target) : UINT64_MAX;
}

/* Returns true if someone else has chosen the observed size. Missing replicas that were not
 * asked to go may have crashed, or still be starting. They are drift, which keeps capacity. */
static bool
is_foreign_size(const struct managed_target *target)
{
	uint64_t size = target_size(target);

	if (size == target->takeover.known_size)
		return false;
	return target->requested != ACTUATOR_READY_UNKNOWN ? size != target->latest.desired :
							     size > target->latest.desired;
}

/* Returns true if someone has asked the platform for more replicas than were decided. To revert
 * that as drift would bypass the scale-in guards. An autoscaler that applies the decisions may
 * only lag behind them. Without `requested`, extra replicas may still be draining. They count
 * only if the last run cannot have left them, or during a pause, in which people set the size. */
static bool
was_raised(const struct managed_target *target)
{
	uint64_t left_by_run = target->drift.converged ?
	    target->applied.desired :
	    MAX(target->applied.desired, target->running_from);
	bool has_grown = target->applied.revision != 0 && target_size(target) > left_by_run;

	return !target->status.delegated &&
	    (target->requested != ACTUATOR_READY_UNKNOWN || has_grown || target->paused) &&
	    target_size(target) > target->latest.desired && is_foreign_size(target);
}

/* Returns true if replicas that someone else had added are gone, and restoring them would be wrong.
 * Regent adds none above `max`. And without `requested`, they may have been the surge of a
 * rolling update. */
static bool
was_raise_undone(const struct managed_target *target)
{
	const struct drift_resets *resets = &target->drift.resets;
	uint64_t size = target_size(target), desired = target->latest.desired;

	if (size >= desired || size == target->takeover.known_size || target->paused ||
	    target->status.delegated || desired <= target->platform_min)
		return false;
	return desired > target_max(target) ||
	    (target->requested == ACTUATOR_READY_UNKNOWN && resets->n != 0 &&
		resets->size == desired);
}

/* A person who scales out step by step is no conflict. A tool returns to the same size. */
static void
record_raise(struct managed_target *target)
{
	if (target_size(target) != target->drift.resets.size)
		target->drift.resets.n = 0;
	drift_record_reset(&target->drift, target_size(target), clock_mono_ns());
	target->last_run.reported_ns = 0;
}

static bool
can_take_over(const struct managed_target *target)
{
	return target->enforce && target->override_revision == 0 &&
	    (!target->backend->identifies_workloads || target->takeover.id != 0);
}

/* Returns true if the leader would keep a count that ignores the live size. */
static bool
needs_handshake(const struct managed_target *target)
{
	return target->size == ROW_SIZE_CONFIRMED && can_take_over(target);
}

static void
take_over(struct managed_target *target, const char *when)
{
	log_info("size was changed %s, so scaling continues from it: target=%s observed=%" PRIu64
		 " desired=%" PRIu64,
	    when, target->key, target_size(target), target->latest.desired);
	remember_size(target);
	/* The difference from the applied count is now explained, so it is no drift. */
	drift_reset(&target->drift, false, clock_mono_ns());
	target->running_from = 0;
	takeover_begin(target, target->takeover.id >> TAKEOVER_NONCE_BITS);
}

bool
takeover_refresh_stop(struct managed_target *target, const struct row_target *row)
{
	/* An override that expired under the stop stays in the row until the next tick. */
	bool stopped = row->stop.known ||
	    (target->stopped && row->override.known && row->override.until <= clock_wall_ns());
	bool ended = target->stopped && !stopped;

	target->stopped = stopped;
	if (ended) {
		drift_reset(&target->drift, target->drift.converged, clock_mono_ns());
		set_phase(&target->takeover, TAKEOVER_STOP_OBSERVING);
	}
	return ended;
}

void
takeover_check_size(struct managed_target *target)
{
	struct takeover *takeover = &target->takeover;
	bool confirmed = target_has_lease(target), after_stop = is_after_stop(takeover);
	bool unchecked = takeover->phase != TAKEOVER_CHECKED;

	if (target->stopped)
		return;
	set_phase(takeover, confirmed ? TAKEOVER_CHECKED : TAKEOVER_LEASE_UNCHECKED);
	/* The leader may have missed a short stop, or adopted an observation from its middle. */
	if (after_stop && can_take_over(target) && target_size(target) != target->latest.desired) {
		take_over(target, "during an emergency stop");
	} else if (target->applied.revision != 0 &&
	    target_size(target) == target->applied.desired) {
		takeover_forget_size(target);
	} else if (!needs_handshake(target)) {
		remember_size(target);
	} else if ((unchecked || !confirmed) && is_foreign_size(target)) {
		take_over(target, "while this agent had no lease");
	} else if (was_raised(target)) {
		record_raise(target);
		take_over(target, "on the platform");
	} else if (was_raise_undone(target)) {
		/* The rolling updates of a day are no series of resets. */
		if (target->requested == ACTUATOR_READY_UNKNOWN)
			target->drift.resets.n = 0;
		take_over(target, "on the platform");
	}
}

void
takeover_on_run(struct managed_target *target)
{
	if (!is_after_stop(&target->takeover))
		set_phase(&target->takeover, TAKEOVER_CHECKED);
	remember_size(target);
}

bool
takeover_is_pending(const struct managed_target *target)
{
	const struct takeover *takeover = &target->takeover;
	bool awaits_observation = takeover->phase == TAKEOVER_LEASE_OBSERVING ||
	    takeover->phase == TAKEOVER_STOP_OBSERVING;

	/* The count of `target override --replicas` does not depend on an earlier size. */
	if (target->override_revision != 0)
		return false;
	return (awaits_observation && target_has_observer(target)) ||
	    (is_after_stop(takeover) && target_is_observed(target)) ||
	    (takeover->id != 0 && takeover->id != takeover->decided_id);
}
