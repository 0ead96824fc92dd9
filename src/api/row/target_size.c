/* Determines what a target's desired count is based on. The state machine
 * always stores a count, so this tells a decision from a placeholder. */
#include "api/row/row.h"

/* Returns true if a restore recreated the target, or the cluster was recovered,
 * after its last decision. Both fence it without a change by a user. */
static bool
is_recreated(const struct row_target *target)
{
	return target->decided.revision < target->fence &&
	    target->changed.revision != target->fence;
}

/* Returns true if the count is a recommendation that was only compared with the
 * real size. */
static bool
has_left_observe_mode(const struct row_target *target, const struct row_status *status)
{
	return target->spec.mode != ROW_OBSERVE && !status->yielded &&
	    value_defined(value_get(target->status, value_string_c("agrees")));
}

enum row_size
row_target_size(const struct row_target *target)
{
	const struct row_override *override = &target->override;
	struct row_status status;

	row_status_read(target->status, &status);
	if (override->kind == ROW_OVERRIDE_SET)
		return is_recreated(target) && target->changed.revision < target->fence ?
		    ROW_SIZE_OUTDATED :
		    ROW_SIZE_CONFIRMED;
	/* A simulated target has no author, and starts at its real size. */
	if (!target->decided.known && target->changed.known)
		return target->spec.replicas != UINT64_MAX ? ROW_SIZE_PROVISIONAL :
							     ROW_SIZE_UNKNOWN;
	if (row_size_is_placeholder(status.size))
		return status.size;
	/* A pause must not revive the count of a recreated target. */
	if ((status.override_time != 0 && !override->known) || is_recreated(target) ||
	    has_left_observe_mode(target, &status))
		return ROW_SIZE_OUTDATED;
	return status.size;
}

bool
row_size_is_collapse(const struct row_rollout_rules *rules, uint64_t before, uint64_t after)
{
	struct row_rollout_rules defaults;

	if (rules == NULL) {
		row_rollout_rules_read(VALUE_UNDEF, &defaults);
		rules = &defaults;
	}
	return after < before && after * 100 < before * rules->min_replicas_percent &&
	    (before - after > 1 || after == 0);
}
