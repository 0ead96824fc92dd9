/* Looks up the other parts of a joint change. */
#include "controller/admission/plan/joint.h"

#include "controller/replica/eval_inputs.h"

void
joint_apply(const struct joint_change *joint, struct scope scope, struct arena *arena,
    struct catalog *catalog)
{
	struct change_set relevant = { 0 };

	for (size_t i = 0; joint != NULL && i < joint->policies.changes.n; i++)
		if (scope_overlaps(joint->policies.changes.items[i].scope, scope))
			avec_push(arena, &relevant.changes, joint->policies.changes.items[i]);
	change_set_apply(&relevant, arena, catalog);
}

const struct change *
joint_find_bundle(const struct joint_change *joint, struct scope scope)
{
	for (size_t i = 0; joint != NULL && i < joint->policies.changes.n; i++) {
		const struct change *change = &joint->policies.changes.items[i];

		if (change->kind == CHANGE_BUNDLE && scope_eq(change->scope, scope))
			return change;
	}
	return NULL;
}

const struct joint_edit *
joint_find_edit(const struct joint_change *joint, struct str key)
{
	return joint == NULL ? NULL : map_get(&joint->edits, key);
}

const struct joint_edit *
joint_next_edit(const struct joint_change *joint, size_t *position)
{
	const struct map_entry *entry = joint == NULL ? NULL : map_next(&joint->edits, position);

	return entry == NULL ? NULL : entry->data;
}

bool
joint_has_object(const struct joint_change *joint, struct scope scope)
{
	const struct joint_edit *edit;

	for (size_t i = 0; (edit = joint_next_edit(joint, &i)) != NULL;)
		if (!edit->change->deletes && scope_contains(scope, edit->change->scope))
			return true;
	return false;
}

static enum err
read_blob(void *data, struct str sha256, struct buf *out, struct diag *diag)
{
	const struct joint_reader *source = data;
	const struct blob_reader stored = stored_blob_reader(source->view);
	const struct str *pending = source->joint == NULL ?
	    NULL :
	    map_get(&source->joint->blobs.blobs, sha256);

	if (pending == NULL)
		return stored.read(stored.data, sha256, out, diag);
	buf_add_str(out, *pending);
	return OK;
}

struct blob_reader
joint_blob_reader(struct joint_reader *source)
{
	return (struct blob_reader){ read_blob, source };
}
