/* A change whose parts are judged together.
 *
 * A plan sends each part through the admission of its write, as a request with `joint` set. That
 * admission then compares the stored state with the state after all parts. One part is judged at a
 * time, so its worker may use the whole struct. */
#pragma once

#include "api/change_set.h"
#include "controller/dry_run/budget_room.h"
#include "controller/admission/process/runner.h"

struct joint_edit { /* Of a target or a circuit. */
	const struct change *change;
	struct value rows[SIDES]; /* One is undefined for a creation or a deletion. */
};

struct joint_outcome { /* What the admission of a part has found, beside its response. */
	struct str hold; /* The reason; empty unless it needs an approval. */
	enum scope_level approver; /* If that is outer to the part's own scope. */
	bool is_unchanged, is_staged;
	const char *bad_signature; /* Or NULL. The admission has gone on regardless. */
};

struct joint_change { /* All zeros is empty. */
	struct change_set policies; /* The bundles and documents that the parts act under. */
	struct map edits; /* From a key to its struct joint_edit. */
	struct blob_set blobs; /* The contents of all bundles and documents. */
	struct budget_rooms rooms; /* What all edits together leave free. */
	struct joint_outcome outcome;
};

/* The following functions accept NULL, which stands for no other change. */

/* Returns the joint change of a request, which may be NULL too. */
static inline struct joint_change *
request_joint(const struct request *request)
{
	return request == NULL ? NULL : request->joint;
}

/* Applies the bundles and documents whose scopes overlap `scope` to `catalog`. */
void joint_apply(const struct joint_change *joint, struct scope scope, struct arena *arena,
    struct catalog *catalog);

/* Returns the change of the bundle of exactly `scope`, or NULL. */
const struct change *joint_find_bundle(const struct joint_change *joint, struct scope scope);

/* Returns the edit of the object `key`, or NULL. */
const struct joint_edit *joint_find_edit(const struct joint_change *joint, struct str key);

/* Iterates over the edits, from *position 0. Returns NULL at the end. */
const struct joint_edit *joint_next_edit(const struct joint_change *joint, size_t *position);

/* Returns true if the change puts a target or a circuit within `scope`. */
bool joint_has_object(const struct joint_change *joint, struct scope scope);

struct joint_reader {
	const struct joint_change *joint;
	struct state_view *view;
};

/* Returns a reader of the joint change's blobs and of the stored ones, which borrows `source`. */
struct blob_reader joint_blob_reader(struct joint_reader *source);
