/* Tests the reconciler's choice from tables. Each row names the conditions in which a target
 * differs from one whose new decision can run at once. */
#include "agent/actuator/choice.h"
#include "unit/harness.h"

/* Revision 5 asks for 6 replicas. Revision 4 was applied, and its 3 replicas are observed. */
static const struct choice_facts ready = {
	.assigned = true,
	.enforce = true,
	.basis = ROW_SIZE_CONFIRMED,
	.latest = { 1, 5, 6 },
	.applied = { 1, 4, 3 },
	.applied_by_any = { 1, 4, 3 },
	.last_run = { 1, 4, 3 },
	.applied_here = true,
	.has_observer = true,
	.observation_ended = true,
	.has_count = true,
	.is_fresh = true,
	.shows_last_run = true,
	.size_is_requested = true,
	.size = 3,
	.platform_max = UINT64_MAX,
	.has_lease = true,
	.backend_may_scale = true,
};

/* Each condition, with the change that it makes to the facts `f`. */
/* clang-format off */
#define CONDITIONS(X) \
	X(UNASSIGNED, f.assigned = false) \
	X(OBSERVE_MODE, f.enforce = false) \
	X(STOPPED, f.stopped = true) \
	X(ROW_CHANGED, f.awaits_refresh = true) \
	X(UNKNOWN, f.basis = ROW_SIZE_UNKNOWN) \
	X(OUTDATED, f.basis = ROW_SIZE_OUTDATED) \
	X(PROVISIONAL, f.basis = ROW_SIZE_PROVISIONAL) \
	X(OVERRIDDEN, f.override_revision = 5) \
	X(APPLIED_ELSEWHERE, f.applied_by_any = f.latest) \
	X(APPLIED, f.applied = f.latest) \
	X(APPLIED_NEWER, f.applied.revision = 6) \
	X(APPLIED_SAME_COUNT, f.applied.desired = 6) \
	X(APPLIED_ZERO, f.applied.desired = 0) \
	X(APPLIED_NOTHING, f.applied.revision = f.applied_by_any.revision = 0) \
	X(NEW_TIMELINE, f.latest.timeline = 2) \
	X(OTHER_LEASE, f.applied_here = false) \
	X(DIRTY, f.dirty = true) \
	X(JOURNALING, f.is_journaling = true) \
	X(SCALING, f.is_scaling = true) \
	X(OLDER_FAILED, f.is_backing_off = true) \
	X(LATEST_FAILED, f.is_backing_off = true; f.last_run = f.latest) \
	X(NO_OBSERVER, f.has_observer = false) \
	X(UNOBSERVED, f.observation_ended = f.has_count = f.is_fresh = false) \
	X(NO_COUNT, f.has_count = f.is_fresh = false) \
	X(STALE, f.is_fresh = false) \
	X(OVERLAPPED, f.shows_last_run = false) \
	X(NO_REQUESTED, f.size_is_requested = false) \
	X(AT_ZERO, f.size = 0) \
	X(AT_DESIRED, f.size = 6) \
	X(ABOVE_DESIRED, f.size = 9) \
	X(EXACT_BOUNDS, f.platform_min = f.platform_max = 6) \
	X(HIGH_MIN, f.platform_min = 7) \
	X(LOW_MAX, f.platform_max = 5) \
	X(DRIFTED, f.has_drifted = true) \
	X(RAISED, f.was_reset = true; f.reset_size = 6) \
	X(NO_LEASE, f.has_lease = false) \
	X(TAKEOVER, f.takeover_pending = true) \
	X(ID_TAKEN, f.id_is_taken = true) \
	X(BACKEND_CHANGING, f.awaits_backend = true) \
	X(BACKEND_NOT_READY, f.backend_may_scale = false) \
	X(RUNS_WHEN_EQUAL, f.runs_when_equal = true)

enum condition {
	NO_CONDITION, /* It fills the rest of a row. */
#define X(name, change) name,
	CONDITIONS(X)
#undef X
};

enum { ROW_CONDITIONS_MAX = 4 };

static const struct choice_row {
	enum condition conditions[ROW_CONDITIONS_MAX];
	enum choice_action action;
	enum choice_reason reason;
} choices[] = {
	/* Each reason takes precedence over the next, whose condition the row also has. */
	{ { JOURNALING, APPLIED_ELSEWHERE }, CHOICE_WAIT, REASON_JOURNALING },
	{ { SCALING, APPLIED_ELSEWHERE }, CHOICE_WAIT, REASON_SCALING },
	{ { APPLIED_ELSEWHERE, UNASSIGNED }, CHOICE_ADOPT, REASON_APPLIED_ELSEWHERE },
	{ { UNASSIGNED, OBSERVE_MODE }, CHOICE_WAIT, REASON_UNASSIGNED },
	{ { OBSERVE_MODE, STOPPED }, CHOICE_WAIT, REASON_OBSERVE_MODE },
	{ { STOPPED, UNKNOWN }, CHOICE_WAIT, REASON_STOPPED },
	{ { UNKNOWN, HIGH_MIN }, CHOICE_WAIT, REASON_COUNT_UNUSABLE },
	{ { PROVISIONAL, HIGH_MIN }, CHOICE_WAIT, REASON_PROVISIONAL_DIFFERS },
	{ { PROVISIONAL, UNOBSERVED, BACKEND_CHANGING }, CHOICE_WAIT,
	    REASON_PROVISIONAL_UNOBSERVED },
	{ { PROVISIONAL, STALE, ABOVE_DESIRED, HIGH_MIN }, CHOICE_WAIT,
	    REASON_PROVISIONAL_SCALE_IN },
	{ { HIGH_MIN, LOW_MAX }, CHOICE_WAIT, REASON_BELOW_PLATFORM_MIN },
	{ { LOW_MAX, BACKEND_CHANGING }, CHOICE_WAIT, REASON_ABOVE_PLATFORM_MAX },
	{ { BACKEND_CHANGING, BACKEND_NOT_READY }, CHOICE_WAIT, REASON_BACKEND_CHANGING },
	{ { BACKEND_NOT_READY, NO_LEASE }, CHOICE_WAIT, REASON_BACKEND_NOT_READY },
	{ { NO_LEASE, TAKEOVER }, CHOICE_WAIT, REASON_NO_LEASE },
	{ { TAKEOVER, APPLIED_SAME_COUNT }, CHOICE_WAIT, REASON_TAKEOVER_PENDING },
	{ { TAKEOVER, APPLIED }, CHOICE_WAIT, REASON_TAKEOVER_PENDING },
	{ { APPLIED_SAME_COUNT, LATEST_FAILED }, CHOICE_MARK_APPLIED, REASON_SAME_COUNT },
	{ { APPLIED, OTHER_LEASE }, CHOICE_WAIT, REASON_UP_TO_DATE },
	{ { APPLIED, DRIFTED, OTHER_LEASE, LATEST_FAILED }, CHOICE_WAIT,
	    REASON_DRIFT_NEEDS_REVISION },
	{ { APPLIED, DRIFTED, OLDER_FAILED, ROW_CHANGED }, CHOICE_WAIT, REASON_BACKING_OFF },
	{ { LATEST_FAILED, ROW_CHANGED }, CHOICE_WAIT, REASON_BACKING_OFF },
	{ { ROW_CHANGED, AT_DESIRED }, CHOICE_WAIT, REASON_ROW_CHANGED },
	{ { APPLIED, DRIFTED, ROW_CHANGED }, CHOICE_WAIT, REASON_ROW_CHANGED },
	{ { AT_DESIRED, RAISED }, CHOICE_CONFIRM, REASON_ALREADY_REQUESTED },
	{ { AT_DESIRED, RAISED, NO_REQUESTED }, CHOICE_CONFIRM, REASON_INCREASE_ADOPTED },
	{ { DRIFTED }, CHOICE_SCALE, REASON_NEW_DECISION },
	{ { APPLIED, DRIFTED }, CHOICE_SCALE, REASON_DRIFT },

	/* Decisions are ordered by their timeline, and then by their revision (invariant 1). */
	{ { NO_CONDITION }, CHOICE_SCALE, REASON_NEW_DECISION },
	{ { APPLIED_NEWER }, CHOICE_WAIT, REASON_UP_TO_DATE },
	{ { APPLIED_NEWER, NEW_TIMELINE }, CHOICE_SCALE, REASON_NEW_DECISION },

	/* The applied count runs again if the size may differ from it (invariant 3). */
	{ { APPLIED_SAME_COUNT, DIRTY }, CHOICE_SCALE, REASON_NEW_DECISION },
	{ { APPLIED_SAME_COUNT, OVERRIDDEN }, CHOICE_SCALE, REASON_NEW_DECISION },
	{ { APPLIED_SAME_COUNT, APPLIED_NOTHING }, CHOICE_SCALE, REASON_NEW_DECISION },

	/* A newer decision does not wait for the backoff (invariant 4). */
	{ { OLDER_FAILED }, CHOICE_SCALE, REASON_NEW_DECISION },

	/* A provisional count runs if it overrules no observation (invariant 7). */
	{ { OUTDATED }, CHOICE_WAIT, REASON_COUNT_UNUSABLE },
	{ { PROVISIONAL, AT_DESIRED }, CHOICE_CONFIRM, REASON_ALREADY_REQUESTED },
	{ { PROVISIONAL, AT_ZERO, APPLIED_ZERO }, CHOICE_SCALE, REASON_NEW_DECISION },
	{ { PROVISIONAL, AT_ZERO }, CHOICE_WAIT, REASON_PROVISIONAL_DIFFERS },
	{ { PROVISIONAL, APPLIED_ZERO }, CHOICE_WAIT, REASON_PROVISIONAL_DIFFERS },
	{ { PROVISIONAL, AT_ZERO, APPLIED_ZERO, APPLIED_NOTHING }, CHOICE_WAIT,
	    REASON_PROVISIONAL_DIFFERS },
	{ { PROVISIONAL, UNOBSERVED, NO_OBSERVER }, CHOICE_SCALE, REASON_NEW_DECISION },
	{ { PROVISIONAL, NO_COUNT, ABOVE_DESIRED }, CHOICE_SCALE, REASON_NEW_DECISION },
	{ { PROVISIONAL, STALE }, CHOICE_SCALE, REASON_NEW_DECISION },

	/* The platform is written unless it certainly has the count (invariant 13). */
	{ { AT_DESIRED, RUNS_WHEN_EQUAL }, CHOICE_SCALE, REASON_NEW_DECISION },
	{ { AT_DESIRED, STALE }, CHOICE_SCALE, REASON_NEW_DECISION },
	{ { AT_DESIRED, OVERLAPPED }, CHOICE_SCALE, REASON_NEW_DECISION },
	{ { AT_DESIRED, NO_REQUESTED }, CHOICE_SCALE, REASON_NEW_DECISION },
	{ { AT_DESIRED, NO_REQUESTED, RAISED, OVERRIDDEN }, CHOICE_SCALE, REASON_NEW_DECISION },

	/* The platform's bounds are inclusive, and come with a count (invariant 14). */
	{ { EXACT_BOUNDS }, CHOICE_SCALE, REASON_NEW_DECISION },
	{ { NO_COUNT, HIGH_MIN, LOW_MAX }, CHOICE_SCALE, REASON_NEW_DECISION },
};

static const struct {
	enum condition conditions[ROW_CONDITIONS_MAX];
	enum backend_action action;
} backend_actions[] = {
	{ { NO_CONDITION }, BACKEND_SCALE },
	{ { APPLIED }, BACKEND_SCALE },
	{ { JOURNALING }, BACKEND_SCALE },
	{ { LATEST_FAILED }, BACKEND_SCALE },
	{ { SCALING }, BACKEND_RESTART },
	{ { NO_LEASE }, BACKEND_RESTART },
	{ { STOPPED }, BACKEND_RESTART },
	{ { STOPPED, OUTDATED }, BACKEND_RESTART },
	{ { STOPPED, UNKNOWN }, BACKEND_OBSERVE },
	{ { OUTDATED }, BACKEND_OBSERVE },
	{ { PROVISIONAL }, BACKEND_OBSERVE },
	{ { ROW_CHANGED }, BACKEND_OBSERVE },
	{ { APPLIED_NEWER }, BACKEND_OBSERVE },
	{ { OBSERVE_MODE }, BACKEND_OBSERVE },
	{ { NO_LEASE, APPLIED_NOTHING }, BACKEND_OBSERVE },
	{ { NO_LEASE, ID_TAKEN }, BACKEND_OBSERVE },
};
/* clang-format on */

static struct choice_facts
facts_with(const enum condition conditions[ROW_CONDITIONS_MAX])
{
	struct choice_facts f = ready;

	for (size_t i = 0; i < ROW_CONDITIONS_MAX; i++) {
#define X(name, change) \
	if (conditions[i] == name) { \
		change; \
	}
		CONDITIONS(X)
#undef X
	}
	return f;
}

TEST(first_reason_that_applies_decides)
{
	for (size_t i = 0; i < ARRAY_LEN(choices); i++) {
		const struct choice_row *row = &choices[i];
		struct choice_facts facts = facts_with(row->conditions);
		struct choice choice = choice_make(&facts);

		if (choice.action != row->action || choice.reason != row->reason)
			fail_msg("row %zu: expected action %d (%s), got %d (%s)", i,
			    (int)row->action, choice_reason_text(row->reason), (int)choice.action,
			    choice_reason_text(choice.reason));
	}
}

TEST(every_reason_has_a_row)
{
#define X(name, text) false,
	bool has_row[] = { CHOICE_REASONS(X) };
#undef X

	for (size_t i = 0; i < ARRAY_LEN(choices); i++)
		has_row[choices[i].reason] = true;
	for (size_t i = REASON_NONE + 1; i < ARRAY_LEN(has_row); i++)
		if (!has_row[i])
			fail_msg("no row has the reason: %s",
			    choice_reason_text((enum choice_reason)i));
}

TEST(observation_scales_if_a_run_could_and_else_may_restart)
{
	for (size_t i = 0; i < ARRAY_LEN(backend_actions); i++) {
		struct choice_facts facts = facts_with(backend_actions[i].conditions);
		enum backend_action action = choice_backend_action(&facts);

		if (action != backend_actions[i].action)
			fail_msg("row %zu: expected action %d, got %d", i,
			    (int)backend_actions[i].action, (int)action);
	}
}
