/* The parts of a plan: each change with what it would do to the stored state, and its verdict. */
#pragma once

#include "controller/admission/plan/joint.h"

enum part_action { PART_NONE, PART_CREATE, PART_UPDATE, PART_DELETE };
enum part_verdict { PART_PASSED, PART_HELD, PART_REFUSED };

struct plan_part {
	const struct change *change;
	enum part_action action;
	enum part_verdict verdict;
	const char *reason, *note; /* Each may be NULL. */
	enum scope_level approver;
	enum scope_level role_level; /* The outermost scope that the caller's role covers. */
	bool is_staged;
	bool is_left_out; /* It cannot be evaluated, so the other parts are judged without it. */
};

struct plan_parts {
	struct arena *arena;
	struct change_set set;
	struct plan_part *items; /* Parallel to the set. */
	struct joint_change joint;
};

/* Compares each change with the stored state, refuses what the state machine would refuse, and
 * fills the joint change. Blocks; call on a worker without an open view. */
[[nodiscard]] enum err plan_parts_read(struct plan_parts *parts, const struct request *request,
    struct diag *diag);

/* Returns the parts that need the admission of their write, with NULL at the end. Bundles come
 * first, from the outermost, so that a refused one is left out of the others' dry runs. */
struct plan_part **plan_parts_in_order(const struct plan_parts *parts);

/* Records the response of a part's admission, and the joint change's outcome, which it resets. */
void plan_parts_record(struct plan_parts *parts, struct plan_part *part, enum err code,
    const char *text);

/* Returns the bundles and documents that would take effect, at once or after their rollout. */
struct change_set plan_parts_policies(const struct plan_parts *parts);

/* Returns the members `verdict`, `changes` and `notes` of a PLAN_RESULT. */
struct value plan_parts_report(const struct plan_parts *parts);

/* Frees what the parts have outside their arena. */
void plan_parts_fini(struct plan_parts *parts);
