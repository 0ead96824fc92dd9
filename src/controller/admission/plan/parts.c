/* Keeps the verdicts of a plan's parts, and the joint change of those that remain. */
#include "controller/admission/plan/parts.h"

#include "api/plan.h"
#include "api/row/scaling_spec.h"
#include "controller/rpc/rbac.h"
#include "storage/state/object.h"

/* Bytes of reasons and notes. Later ones are cut, so that the result fits into one message. */
enum { TEXTS_BYTES_MAX = 1 << 20, TEXT_BYTES_MAX = 16 << 10, LATE_TEXT_BYTES_MAX = 200 };

static void
refuse(struct plan_parts *parts, struct plan_part *part, const char *reason)
{
	part->verdict = PART_REFUSED;
	part->reason = arena_strdup(parts->arena, reason);
	part->is_left_out = true;
}

static enum part_action
find_action(const struct change *change, bool exists, bool is_same)
{
	if (change->deletes)
		return exists ? PART_DELETE : PART_NONE;
	if (!exists)
		return PART_CREATE;
	return is_same ? PART_NONE : PART_UPDATE;
}

/* Specs */

/* Works like rbac_outermost_level() in the dry run of the change's write. */
static enum scope_level
author_level(const struct state_access *access, struct scope scope)
{
	const int role = MIN(state_access_role(access, scope.region, scope.namespace),
	    (int)ROW_AUTHOR);
	const int least = role == ROW_AUTHOR ? ROW_AUTHOR : ROW_VIEWER;

	if (state_access_role(access, STR("*"), STR("")) >= least)
		return LEVEL_GLOBAL;
	return state_access_role(access, scope.region, STR("")) >= least ? LEVEL_REGION :
									   LEVEL_NAMESPACE;
}

/* Sets the row after the edit, if the write would accept the spec. */
static enum err
preview_edit(struct joint_edit *edit, const struct request *request, struct arena *arena,
    struct diag *diag)
{
	const struct change *change = edit->change;
	const struct state_edit put = { change->kind == CHANGE_TARGET ? ROW_TARGET : ROW_CIRCUIT,
		change->name, edit->rows[BEFORE], change->spec,
		change->is_resource ? LEVEL_NAMESPACE :
				      author_level(request->access, change->scope),
		request->principal, clock_wall_ns() };
	struct row_object_common stored;
	enum err e;

	row_object_common_read(put.row, &stored);
	if (stored.managed_by.known && !change->is_resource)
		return state_refuse_managed(change->name, &stored.managed_by, diag);
	if (change->deletes)
		return OK;
	e = policy_check_spec(put.kind, put.spec, diag);
	if (e == OK && put.kind == ROW_TARGET)
		e = rbac_check_dependencies(request, put.spec, put.row, diag);
	return e == OK ? state_preview_put(&put, arena, &edit->rows[AFTER], diag) : e;
}

/* Returns a note if Regent would stop scaling the target, whose size then shows no change. */
static const char *
describe_release(const struct joint_edit *edit)
{
	struct row_target before, after;

	row_target_read(edit->rows[BEFORE], &before);
	row_target_read(edit->rows[AFTER], &after);
	if (edit->change->kind != CHANGE_TARGET || !before.known ||
	    !scaling_spec_is_enforced(&before.spec))
		return NULL;
	if (!after.known)
		return "its replicas keep running, but are no longer scaled or counted in a budget";
	return scaling_spec_is_enforced(&after.spec) ? NULL : "Regent would stop scaling it";
}

static enum err
read_spec(struct plan_parts *parts, struct plan_part *part, const struct request *request,
    struct state_view *view, struct diag *diag)
{
	const struct change *change = part->change;
	struct joint_edit *edit = arena_zalloc(parts->arena, sizeof(*edit));
	struct diag refusal = { 0 };
	enum err e = state_get(view,
	    change->kind == CHANGE_TARGET ? STATE_TABLE_TARGET : STATE_TABLE_CIRCUIT, change->name,
	    parts->arena, &edit->rows[BEFORE], diag);

	if (e != OK && e != ERR_NOTFOUND)
		return e;
	edit->change = change;
	part->action = find_action(change, e == OK,
	    value_eq(change->spec, wire_get(edit->rows[BEFORE], "spec")));
	if (part->action == PART_NONE)
		return OK;
	if (preview_edit(edit, request, parts->arena, &refusal) != OK)
		refuse(parts, part, refusal.text);
	else
		map_put(&parts->joint.edits, change->name, edit);
	part->note = part->is_left_out ? NULL : describe_release(edit);
	return OK;
}

/* Bundles and documents */

/* The state machine refuses a document above or below another one of its scope. Deletions are the
 * last writes of an apply, so the other one counts even if this change deletes it. */
static enum err
check_new_path(struct plan_parts *parts, struct plan_part *part, struct state_view *view,
    struct diag *diag)
{
	const struct change *change = part->change;
	struct arena *scratch = arena_new();
	struct catalog catalog = { 0 };
	enum err e = state_catalog(view, change->scope, scratch, &catalog, diag);

	for (const struct change *other = parts->set.changes.items; other != change; other++)
		if (other->kind == CHANGE_DOCUMENT && !other->deletes)
			avec_push(scratch, &catalog.documents,
			    ((struct catalog_document){ other->scope, other->name }));
	for (size_t i = 0; e == OK && !part->is_left_out && i < catalog.documents.n; i++) {
		const struct catalog_document *other = &catalog.documents.items[i];

		if (scope_eq(other->scope, change->scope) &&
		    (str_is_below(other->path, change->name) ||
			str_is_below(change->name, other->path)))
			refuse(parts, part,
			    arena_printf(scratch,
				"it conflicts with the document " STR_FMT
				", and paths must not nest: "
				"choose another path, or delete that one in an "
				"earlier change",
				STR_ARG(other->path)));
	}
	arena_free(scratch);
	return e;
}

static enum err
read_policy(struct plan_parts *parts, struct plan_part *part, struct state_view *view,
    struct diag *diag)
{
	const struct change *change = part->change;
	struct value row = VALUE_UNDEF;
	enum err e = state_get_in_scope(view,
	    change->kind == CHANGE_BUNDLE ? STATE_TABLE_ACTIVE : STATE_TABLE_DATA, change->scope,
	    change->name, parts->arena, &row, diag);
	const struct str stored = wire_str_or(row, "sha256", STR(""));

	if (e != OK && e != ERR_NOTFOUND)
		return e;
	part->action = find_action(change, stored.len != 0, str_eq(stored, change->sha256));
	if (part->action != PART_NONE && !change->deletes)
		blob_set_add(&parts->joint.blobs, change->sha256, change->content);
	if (part->action == PART_CREATE && change->kind == CHANGE_DOCUMENT)
		return check_new_path(parts, part, view, diag);
	return OK;
}

static struct change_set
select_policies(const struct plan_parts *parts, bool with_staged)
{
	struct change_set set = { 0 };

	for (size_t i = 0; i < parts->set.changes.n; i++) {
		const struct plan_part *part = &parts->items[i];

		if (change_is_spec(part->change) || part->is_left_out)
			continue;
		/* A bundle that is already in its rollout needs no write, but has its effect. */
		if (part->is_staged ? with_staged : part->action != PART_NONE)
			avec_push(parts->arena, &set.changes, *part->change);
	}
	return set;
}

struct change_set
plan_parts_policies(const struct plan_parts *parts)
{
	return select_policies(parts, true);
}

/* An apply writes the parts after a staged bundle once that is promoted. The operator does not wait
 * for that, so custom resources act under the bundle's predecessor. */
static void
update_joint_policies(struct plan_parts *parts)
{
	bool waits = true;

	for (size_t i = 0; i < parts->set.changes.n; i++)
		waits &= !parts->set.changes.items[i].is_resource;
	parts->joint.policies = select_policies(parts, waits);
}

/* All parts */

enum err
plan_parts_read(struct plan_parts *parts, const struct request *request, struct diag *diag)
{
	struct state_view *view;
	enum err e = replica_open_view(request->replica, &view, diag);

	if (e != OK)
		return e;
	parts->items = arena_array(parts->arena, parts->set.changes.n + 1, sizeof(*parts->items));
	parts->joint.blobs.arena = parts->arena;
	for (size_t i = 0; e == OK && i < parts->set.changes.n; i++) {
		struct plan_part *part = &parts->items[i];

		*part = (struct plan_part){ &parts->set.changes.items[i] };
		part->role_level = author_level(request->access, part->change->scope);
		e = change_is_spec(part->change) ? read_spec(parts, part, request, view, diag) :
						   read_policy(parts, part, view, diag);
	}
	state_view_close(view);
	if (e == OK)
		update_joint_policies(parts);
	return e;
}

enum { STEP_DOCUMENTS = SCOPE_LEVELS, STEP_SPECS, STEP_NEVER };

static int
admission_step(const struct plan_part *part)
{
	const struct change *change = part->change;

	if (part->action == PART_NONE || part->is_left_out)
		return STEP_NEVER;
	if (change_is_spec(change))
		return change->deletes ? STEP_NEVER : STEP_SPECS;
	return change->kind == CHANGE_DOCUMENT ? STEP_DOCUMENTS :
						 LEVEL_GLOBAL - (int)scope_level(change->scope);
}

struct plan_part **
plan_parts_in_order(const struct plan_parts *parts)
{
	struct plan_part **order = arena_array(parts->arena, parts->set.changes.n + 1,
	    sizeof(*order));
	size_t n = 0;

	for (int step = 0; step < STEP_NEVER; step++)
		for (size_t i = 0; i < parts->set.changes.n; i++)
			if (admission_step(&parts->items[i]) == step)
				order[n++] = &parts->items[i];
	order[n] = NULL;
	return order;
}

void
plan_parts_record(struct plan_parts *parts, struct plan_part *part, enum err code, const char *text)
{
	const struct joint_outcome outcome = parts->joint.outcome;

	parts->joint.outcome = (struct joint_outcome){ 0 };
	if (code == OK && text != NULL)
		part->note = part->note == NULL ?
		    arena_strdup(parts->arena, text) :
		    arena_printf(parts->arena, "%s; %s", part->note, text);
	if (outcome.is_unchanged)
		part->action = PART_NONE;
	part->is_staged = outcome.is_staged;
	if (code != OK && code != ERR_HELD) {
		refuse(parts, part, text);
	} else if (outcome.bad_signature != NULL && !outcome.is_unchanged) {
		part->verdict = PART_REFUSED;
		part->reason = arena_strdup(parts->arena, outcome.bad_signature);
	} else if (code == ERR_HELD || outcome.hold.len != 0) {
		part->verdict = PART_HELD;
		part->reason = arena_strndup(parts->arena, outcome.hold.p, outcome.hold.len);
		part->approver = outcome.approver;
	}
	if (change_is_spec(part->change) && part->is_left_out)
		map_delete(&parts->joint.edits, part->change->name);
	else if (part->is_left_out || part->is_staged || part->action == PART_NONE)
		update_joint_policies(parts);
}

/* The result */

static const char *const verdict_names[] = {
	[PART_PASSED] = PLAN_PASSED, [PART_HELD] = PLAN_HELD, [PART_REFUSED] = PLAN_REFUSED
};

static struct value
bounded_text(struct arena *arena, const char *text, size_t *total)
{
	char *copy;

	if (text == NULL)
		return VALUE_UNDEF;
	copy = arena_printf(arena, "%.*s",
	    *total < TEXTS_BYTES_MAX ? TEXT_BYTES_MAX : LATE_TEXT_BYTES_MAX, text);
	utf8_sanitize(copy);
	*total += strlen(copy);
	return value_string_c(copy);
}

static struct value
list_of_one(struct arena *arena, struct value item)
{
	return value_defined(item) ? value_array(arena_memdup(arena, &item, sizeof(item)), 1) :
				     VALUE_UNDEF;
}

static struct value
part_value(struct arena *arena, const struct plan_part *part, size_t *text_bytes)
{
	static const char *const actions[] = { [PART_NONE] = "none",
		[PART_CREATE] = "create",
		[PART_UPDATE] = "update",
		[PART_DELETE] = "delete" };
	const struct change *change = part->change;
	const char *approver = scope_text(arena, scope_outer(change->scope, part->approver));

	return OBJECT(arena, { "kind", value_string_c(change_kind_name(change->kind)) },
	    { "scope", value_string_c(scope_text(arena, change->scope)) },
	    { "name", row_text(change->name) }, { "action", value_string_c(actions[part->action]) },
	    { "verdict", value_string_c(verdict_names[part->verdict]) },
	    { "reason", bounded_text(arena, part->reason, text_bytes) },
	    { "approver", part->verdict == PART_HELD ? value_string_c(approver) : VALUE_UNDEF },
	    { "exceeds_role",
		part->verdict == PART_HELD && part->approver > part->role_level ? value_bool(true) :
										  VALUE_UNDEF },
	    { "staged", part->is_staged ? value_bool(true) : VALUE_UNDEF },
	    { "notes", list_of_one(arena, bounded_text(arena, part->note, text_bytes)) });
}

struct value
plan_parts_report(const struct plan_parts *parts)
{
	const size_t n = parts->set.changes.n;
	struct arena *arena = parts->arena;
	struct value *changes = arena_array(arena, n + 1, sizeof(*changes)), note = VALUE_UNDEF;
	enum part_verdict worst = PART_PASSED;
	size_t text_bytes = 0;

	for (size_t i = 0; i < n; i++) {
		changes[i] = part_value(arena, &parts->items[i], &text_bytes);
		worst = MAX(worst, parts->items[i].verdict);
		if (parts->items[i].is_left_out && n > 1)
			note = value_string_c("the effects leave out the changes that are invalid");
	}
	return OBJECT(arena, { "verdict", value_string_c(verdict_names[worst]) },
	    { "changes", value_array(changes, n) }, { "notes", list_of_one(arena, note) });
}

void
plan_parts_fini(struct plan_parts *parts)
{
	map_fini(&parts->joint.edits);
	budget_rooms_fini(&parts->joint.rooms);
	blob_set_fini(&parts->joint.blobs);
}
