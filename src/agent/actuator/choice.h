/* The reconciler's choice of what to do next for one target.
 *
 * The functions are pure: they read only their argument, and change nothing. The reconciler
 * collects the facts, and makes the change that the returned action names. The numbers of
 * invariants refer to actuator.h. */
#pragma once

#include "api/row/row.h"

struct replica_decision {
	uint64_t timeline, revision, desired;
};

/* All that the choice depends on. The facts that change with time are those of one moment. */
struct choice_facts {
	/* The target's row. */
	bool assigned; /* It names this agent. */
	bool enforce; /* The target is not in observe mode. */
	bool stopped; /* An emergency stop covers it. */
	bool awaits_refresh; /* It has changed since these facts were copied from it. */
	enum row_size basis; /* Of the count in `latest`. */
	uint64_t override_revision; /* Of a `target override --replicas`, or 0. */
	struct replica_decision latest; /* The decision to apply. */
	struct replica_decision applied_by_any; /* Last applied by any lease holder. */

	/* This agent's scale runs. */
	struct replica_decision applied; /* Its revision is 0 if there is none. */
	struct replica_decision last_run; /* The decision of the newest run. */
	bool applied_here; /* This agent has applied `applied` under its current lease. */
	bool dirty; /* The size may have been changed since `applied`. */
	bool is_journaling, is_scaling, is_backing_off; /* At most one of them is true. */

	/* The observations. */
	bool has_observer; /* The back end is the source of the counts. */
	bool observation_ended; /* At least one has ended, with any result. */
	bool has_count; /* One has returned a count. Otherwise the next fields mean nothing. */
	bool is_fresh; /* That count is recent. */
	bool shows_last_run; /* It was observed after the last scale run had ended. */
	bool size_is_requested; /* `size` is the requested count, and not the existing one. */
	uint64_t size;
	uint64_t platform_min, platform_max;

	/* Changes of the size by others (drift.h). */
	bool has_drifted; /* The size has differed from the applied count for too long. */
	bool was_reset; /* A series of resets is in progress. */
	uint64_t reset_size; /* The size that the latest of them has set. */

	/* The lease. */
	bool has_lease; /* The leader has confirmed it recently. */
	bool takeover_pending; /* The decision may not have started from the live size. */
	bool id_is_taken; /* Another process has this agent's ID. */

	/* The back end. */
	bool awaits_backend; /* Another one takes over when its commands have ended. */
	bool backend_may_scale; /* It can start a run now. */
	bool runs_when_equal; /* A run has a purpose even if the platform has the count. */
};

enum choice_action {
	CHOICE_WAIT, /* Do nothing until a fact changes. */
	CHOICE_ADOPT, /* Take `applied_by_any` as the applied decision, and choose again. */
	CHOICE_MARK_APPLIED, /* Take `latest` as the applied decision, and choose again. */
	CHOICE_CONFIRM, /* Record a successful run of `latest`, without writing the platform. */
	CHOICE_SCALE, /* Run `latest` on the back end. */
};

/* The reasons for a choice, with their texts, in their order of precedence. */
/* clang-format off */
#define CHOICE_REASONS(X) \
	X(NONE, "nothing has been chosen") \
	X(JOURNALING, "a run waits for its journal record") \
	X(SCALING, "a run is in progress") \
	X(APPLIED_ELSEWHERE, "another lease holder has applied a newer decision") \
	X(UNASSIGNED, "the target is not assigned to this agent") \
	X(OBSERVE_MODE, "the target is in observe mode") \
	X(STOPPED, "an emergency stop covers the target") \
	X(COUNT_UNUSABLE, "the count is unknown or outdated") \
	X(PROVISIONAL_DIFFERS, "the provisional count differs from the observed size") \
	X(PROVISIONAL_UNOBSERVED, "the provisional count waits for the first observation") \
	X(PROVISIONAL_SCALE_IN, "the provisional count is below the last observed size") \
	X(BELOW_PLATFORM_MIN, "the count is below the platform's minimum") \
	X(ABOVE_PLATFORM_MAX, "the count is above the platform's maximum") \
	X(BACKEND_CHANGING, "the commands of the previous back end have not ended") \
	X(BACKEND_NOT_READY, "the back end cannot scale the target now") \
	X(NO_LEASE, "the leader has not confirmed the lease") \
	X(TAKEOVER_PENDING, "the decision may not have started from the live size") \
	X(SAME_COUNT, "the decision repeats the applied count") \
	X(UP_TO_DATE, "the latest decision is applied") \
	X(DRIFT_NEEDS_REVISION, "the drifted decision was applied under another lease") \
	X(BACKING_OFF, "the last run did not succeed, and its retry is not due") \
	X(ROW_CHANGED, "the target's row has just changed") \
	X(ALREADY_REQUESTED, "the platform was already asked for the count") \
	X(INCREASE_ADOPTED, "the decision adopts an increase that has already happened") \
	X(NEW_DECISION, "the latest decision is not applied yet") \
	X(DRIFT, "the size has drifted from the applied count")

enum choice_reason {
#define X(name, text) REASON_##name,
	CHOICE_REASONS(X)
#undef X
};
/* clang-format on */

struct choice {
	enum choice_action action;
	enum choice_reason reason;
};

/* What an observation of a platform that does not maintain its replicas may also do. */
enum backend_action {
	BACKEND_OBSERVE,
	BACKEND_SCALE, /* Apply the latest decision. */
	BACKEND_RESTART, /* Replace the replicas that have exited. */
};

/* Returns true if `a` was decided after `b` (invariant 1). */
bool decision_is_newer(const struct replica_decision *a, const struct replica_decision *b);

/* Returns the reconciler's next action, and the first reason that applies. */
struct choice choice_make(const struct choice_facts *facts);

/* Returns what an observation may do besides counting (invariant 10). */
enum backend_action choice_backend_action(const struct choice_facts *facts);

/* Returns a static description of `reason`, for the log. */
const char *choice_reason_text(enum choice_reason reason);
