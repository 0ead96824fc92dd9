/* The reconciler's rules as a decision list: the first rule that applies gives the result.
 *
 * choice_make() checks whether a run is allowed, then whether one is needed, and last whether it
 * has to write the platform. */
#include "agent/actuator/choice.h"

bool
decision_is_newer(const struct replica_decision *a, const struct replica_decision *b)
{
	return a->timeline > b->timeline ||
	    (a->timeline == b->timeline && a->revision > b->revision);
}

static bool
has_applied(const struct choice_facts *facts)
{
	return facts->applied.revision != 0;
}

/* -- Whether a run is allowed --------------------------------------------- */

/* Returns true if the workload is at zero replicas because of the applied decision. */
static bool
was_scaled_to_zero(const struct choice_facts *facts)
{
	return facts->size == 0 && has_applied(facts) && facts->applied.desired == 0;
}

/* Returns why the count must give way to an observation (invariant 7), or REASON_NONE. */
static enum choice_reason
find_count_obstacle(const struct choice_facts *facts)
{
	if (!row_size_is_usable(facts->basis))
		return REASON_COUNT_UNUSABLE;
	if (facts->basis != ROW_SIZE_PROVISIONAL)
		return REASON_NONE;
	if (facts->is_fresh) {
		/* Waking a target that this agent took to zero overrules nothing. */
		if (was_scaled_to_zero(facts))
			return REASON_NONE;
		if (facts->size != facts->latest.desired)
			return REASON_PROVISIONAL_DIFFERS;
		return REASON_NONE;
	}
	/* Without an observer, no observation may ever arrive. */
	if (!facts->has_observer)
		return REASON_NONE;
	if (!facts->observation_ended)
		return REASON_PROVISIONAL_UNOBSERVED;
	/* The guards did not start from the live size, so they cannot have limited a scale-in. */
	if (facts->has_count && facts->latest.desired < facts->size)
		return REASON_PROVISIONAL_SCALE_IN;
	return REASON_NONE;
}

/* Returns why the size must not be changed now, or REASON_NONE. */
static enum choice_reason
find_obstacle(const struct choice_facts *facts)
{
	enum choice_reason count_obstacle = find_count_obstacle(facts);

	if (!facts->assigned)
		return REASON_UNASSIGNED;
	if (!facts->enforce)
		return REASON_OBSERVE_MODE;
	if (facts->stopped) /* Invariant 12. */
		return REASON_STOPPED;
	if (count_obstacle != REASON_NONE)
		return count_obstacle;
	if (facts->has_count && facts->latest.desired < facts->platform_min) /* Invariant 14. */
		return REASON_BELOW_PLATFORM_MIN;
	if (facts->has_count && facts->latest.desired > facts->platform_max)
		return REASON_ABOVE_PLATFORM_MAX;
	if (facts->awaits_backend)
		return REASON_BACKEND_CHANGING;
	if (!facts->backend_may_scale) /* Invariant 9. */
		return REASON_BACKEND_NOT_READY;
	if (!facts->has_lease) /* Invariant 5. */
		return REASON_NO_LEASE;
	if (facts->takeover_pending) /* Invariant 11. */
		return REASON_TAKEOVER_PENDING;
	return REASON_NONE;
}

/* -- Whether a run is needed ---------------------------------------------- */

static bool
was_applied_elsewhere(const struct choice_facts *facts)
{
	return facts->applied_by_any.revision != 0 &&
	    decision_is_newer(&facts->applied_by_any, &facts->applied);
}

/* Returns true if the latest decision asks for the size that the target has (invariant 3). */
static bool
repeats_applied_count(const struct choice_facts *facts)
{
	if (!has_applied(facts))
		return false;
	if (facts->dirty)
		return false;
	/* `target override --replicas` always runs, even for the applied count: the operator
	 * sees that the target differs. */
	if (facts->override_revision > facts->applied.revision)
		return false;
	return facts->latest.desired == facts->applied.desired;
}

/* Returns true if the latest decision takes over a size that someone else has raised. */
static bool
adopts_increase(const struct choice_facts *facts)
{
	if (!facts->was_reset)
		return false;
	if (facts->override_revision != 0)
		return false;
	return facts->latest.desired == facts->reset_size &&
	    facts->latest.desired > facts->applied.desired;
}

/* Returns true if a recent observation since the last run shows the latest decision's count. */
static bool
shows_desired_count(const struct choice_facts *facts)
{
	return facts->is_fresh && facts->shows_last_run && facts->size == facts->latest.desired;
}

/* Chooses how to carry out a run that is allowed, and is needed for the reason `need`. */
static struct choice
choose_run(const struct choice_facts *facts, enum choice_reason need)
{
	if (facts->awaits_refresh)
		return (struct choice){ CHOICE_WAIT, REASON_ROW_CHANGED };
	if (facts->runs_when_equal)
		return (struct choice){ CHOICE_SCALE, need };
	if (!shows_desired_count(facts))
		return (struct choice){ CHOICE_SCALE, need };
	if (facts->size_is_requested) /* Invariant 13. */
		return (struct choice){ CHOICE_CONFIRM, REASON_ALREADY_REQUESTED };
	/* The number of existing replicas may be on its way to another count, so it suffices only
	 * if the decision adopts someone's increase. That may be the surge of a rolling update,
	 * which a run would make the new size, again and again. */
	if (adopts_increase(facts))
		return (struct choice){ CHOICE_CONFIRM, REASON_INCREASE_ADOPTED };
	return (struct choice){ CHOICE_SCALE, need };
}

/* Chooses for a latest decision that is newer than the applied one. */
static struct choice
choose_for_new_decision(const struct choice_facts *facts)
{
	if (repeats_applied_count(facts))
		return (struct choice){ CHOICE_MARK_APPLIED, REASON_SAME_COUNT };
	/* Only the decision that has failed waits for the backoff (invariant 4). */
	if (facts->is_backing_off && !decision_is_newer(&facts->latest, &facts->last_run))
		return (struct choice){ CHOICE_WAIT, REASON_BACKING_OFF };
	return choose_run(facts, REASON_NEW_DECISION);
}

/* Chooses for a latest decision that is applied, so that only drift repeats it (invariant 8). */
static struct choice
choose_for_applied_decision(const struct choice_facts *facts)
{
	if (!facts->has_drifted)
		return (struct choice){ CHOICE_WAIT, REASON_UP_TO_DATE };
	if (!facts->applied_here)
		return (struct choice){ CHOICE_WAIT, REASON_DRIFT_NEEDS_REVISION };
	if (facts->is_backing_off)
		return (struct choice){ CHOICE_WAIT, REASON_BACKING_OFF };
	return choose_run(facts, REASON_DRIFT);
}

struct choice
choice_make(const struct choice_facts *facts)
{
	enum choice_reason obstacle = find_obstacle(facts);

	if (facts->is_journaling)
		return (struct choice){ CHOICE_WAIT, REASON_JOURNALING };
	if (facts->is_scaling)
		return (struct choice){ CHOICE_WAIT, REASON_SCALING };
	/* Adopting writes nothing to the platform, so no obstacle applies to it. */
	if (was_applied_elsewhere(facts))
		return (struct choice){ CHOICE_ADOPT, REASON_APPLIED_ELSEWHERE };
	if (obstacle != REASON_NONE)
		return (struct choice){ CHOICE_WAIT, obstacle };
	if (decision_is_newer(&facts->latest, &facts->applied))
		return choose_for_new_decision(facts);
	return choose_for_applied_decision(facts);
}

/* -- Observations --------------------------------------------------------- */

/* Returns true if replicas that have exited may be replaced, which needs no lease. */
static bool
may_restart(const struct choice_facts *facts)
{
	if (!facts->enforce)
		return false;
	if (!has_applied(facts))
		return false;
	if (facts->id_is_taken)
		return false;
	/* An emergency stop keeps the replicas that were applied, even if the count is outdated. */
	if (facts->stopped && facts->basis == ROW_SIZE_OUTDATED)
		return true;
	return find_count_obstacle(facts) == REASON_NONE;
}

enum backend_action
choice_backend_action(const struct choice_facts *facts)
{
	if (facts->awaits_refresh)
		return BACKEND_OBSERVE;
	if (decision_is_newer(&facts->applied, &facts->latest)) /* Invariant 1. */
		return BACKEND_OBSERVE;
	if (!facts->is_scaling && find_obstacle(facts) == REASON_NONE)
		return BACKEND_SCALE;
	return may_restart(facts) ? BACKEND_RESTART : BACKEND_OBSERVE;
}

const char *
choice_reason_text(enum choice_reason reason)
{
#define X(name, text) [REASON_##name] = text,
	static const char *const texts[] = { CHOICE_REASONS(X) };
#undef X

	return texts[reason];
}
