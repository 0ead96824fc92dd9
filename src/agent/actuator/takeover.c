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

#include <inttypes.h>
#include <stdlib.h>

/* An ID fits the 53 bits that every JSON reader preserves. */
enum {
	TAKEOVER_NONCE_BITS = 20, /* The part that changes each time. */
	IDENTITY_HEX_DIGITS = 7,
};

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

	takeover->has_identity = true;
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
	target->takeover.has_known_size = target->has_observed;
	target->takeover.known_size = target_size(target);
}

/* Returns true if someone else has chosen the observed size. Missing replicas that were not
 * asked to go may have crashed, or still be starting. They are drift, which keeps capacity. */
static bool
is_foreign_size(const struct managed_target *target)
{
	uint64_t size = target_size(target);

	if (target->takeover.has_known_size && size == target->takeover.known_size)
		return false;
	return target->requested != ACTUATOR_READY_UNKNOWN ? size != target->latest.desired :
							     size > target->latest.desired;
}

/* Returns true if someone has asked the platform for more replicas than were decided. To revert
 * that as drift would bypass the scale-in guards. An autoscaler that applies the decisions may
 * only lag behind them. Without `requested`, extra replicas may still be draining, so they count
 * only during a pause, in which people are expected to set the size. */
static bool
was_raised(const struct managed_target *target)
{
	return !target->status.delegated &&
	    (target->requested != ACTUATOR_READY_UNKNOWN || target->paused) &&
	    target_size(target) > target->latest.desired && is_foreign_size(target);
}

static bool
can_take_over(const struct managed_target *target)
{
	return target->enforce && target->override_revision == 0 &&
	    (!target->takeover.has_identity || target->takeover.id != 0);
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
		target->takeover.after_stop = true;
		target->takeover.awaits_observation = true;
		target->overlapped = true; /* An observation in progress may be too old. */
	}
	return ended;
}

void
takeover_check_size(struct managed_target *target)
{
	struct takeover *takeover = &target->takeover;
	bool confirmed = target_has_lease(target), unchecked = takeover->unchecked;
	bool after_stop = takeover->after_stop;

	if (target->stopped)
		return;
	takeover->unchecked = !confirmed;
	takeover->after_stop = false;
	/* The leader may have missed a short stop, or adopted an observation from its middle. */
	if (after_stop && can_take_over(target) && target_size(target) != target->latest.desired) {
		take_over(target, "during an emergency stop");
	} else if (target->applied.revision != 0 &&
	    target_size(target) == target->applied.desired) {
		takeover->has_known_size = false;
	} else if (!needs_handshake(target)) {
		remember_size(target);
	} else if ((unchecked || !confirmed) && is_foreign_size(target)) {
		take_over(target, "while this agent had no lease");
	} else if (was_raised(target)) {
		take_over(target, "on the platform");
	}
}

void
takeover_on_run(struct managed_target *target)
{
	target->takeover.unchecked = false;
	remember_size(target);
}

bool
takeover_is_pending(const struct managed_target *target)
{
	const struct takeover *takeover = &target->takeover;

	/* The count of `target override --replicas` does not depend on an earlier size. */
	if (target->override_revision != 0)
		return false;
	return (takeover->awaits_observation && target_has_observer(target)) ||
	    (takeover->after_stop && target_is_observed(target)) ||
	    (takeover->id != 0 && takeover->id != takeover->decided_id);
}
