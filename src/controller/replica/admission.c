/* Admission control for proposals, which keeps regions from affecting each other, and
 * the state within the cluster format. */
#include "controller/replica/admission.h"

#include <inttypes.h>
#include <stdlib.h>

#define RAISE_COMMAND "regent cluster raise-format"

static int
by_id(const void *a, const void *b)
{
	const struct cluster_member *x = a, *y = b;

	return (x->id > y->id) - (x->id < y->id);
}

/* Reads all members with their formats, in the order of their IDs. */
static void
read_members(const struct replica *replica, struct cluster_status *ret)
{
	cluster_status(replica_cluster(replica), ret);
	ret->members[0].format = program_format();
	qsort(ret->members, ret->n_members, sizeof(ret->members[0]), by_id);
}

struct member_formats
admission_member_formats(const struct replica *replica)
{
	struct member_formats formats = { program_format(), program_format() };
	struct cluster_status status;

	read_members(replica, &status);
	for (size_t i = 0; i < status.n_members; i++) {
		if (status.members[i].format == 0)
			continue;
		formats.lowest = MIN(formats.lowest, status.members[i].format);
		formats.highest = MAX(formats.highest, status.members[i].format);
	}
	return formats;
}

/* Appends the members that may not support `format`, and returns true if there is one. That
 * includes a member that is down, because it may come back with any version. */
static bool
list_old_members(const struct replica *replica, unsigned format, struct buf *out)
{
	struct cluster_status status;

	read_members(replica, &status);
	for (size_t i = 0; i < status.n_members; i++) {
		const struct cluster_member *member = &status.members[i];
		bool is_known = member->connected && member->format != 0;

		if (!is_known || member->format < format)
			buf_printf(out, "%smember %" PRIu64 " %s", out->len == 0 ? "" : ", ",
			    member->id, is_known ? "runs an older version" : "is unreachable");
	}
	return out->len != 0;
}

enum err
admission_check_format(const struct replica *replica, struct format_addition need,
    struct diag *diag)
{
	struct buf old = { 0 };

	if (need.format <= replica_format(replica))
		return OK;
	if (list_old_members(replica, need.format, &old))
		err_set(diag, ERR_REFUSED,
		    "%s needs cluster format %u, but the cluster has format %u, and %s: upgrade "
		    "every controller, and then run " RAISE_COMMAND,
		    need.name, need.format, replica_format(replica), buf_cstr(&old));
	else
		err_set(diag, ERR_REFUSED,
		    "%s needs cluster format %u, but the cluster has format %u: run " RAISE_COMMAND
		    ", after which a return to the previous version needs a backup",
		    need.name, need.format, replica_format(replica));
	buf_fini(&old);
	return ERR_REFUSED;
}

const char *
admission_explain_unknown(const struct replica *replica, const char *error, struct arena *arena)
{
	unsigned highest = admission_member_formats(replica).highest;
	struct buf old = { 0 };

	if (highest == program_format())
		return error;
	(void)list_old_members(replica, highest, &old);
	error = arena_printf(arena,
	    "%s (if that is new in the next version: %s; upgrade every controller, and then "
	    "run " RAISE_COMMAND ")",
	    error, buf_cstr(&old));
	buf_fini(&old);
	return error;
}

static enum err
check_raise(const struct replica *replica, const struct state_command *command, struct diag *diag)
{
	struct args_raise_format args;
	struct buf old = { 0 };
	enum err e = OK;

	args_raise_format_read(command->args, &args);
	if (args.format > replica_format(replica) &&
	    list_old_members(replica, (unsigned)args.format, &old))
		e = err_set(diag, ERR_REFUSED,
		    "cannot raise the cluster format to %" PRIu64
		    ": %s; upgrade and start every controller first",
		    args.format, buf_cstr(&old));
	buf_fini(&old);
	return e;
}

enum err
proposal_admit(const struct replica *replica, struct region_quota *quota,
    const struct state_command *command, struct arena *arena, struct quota_reservation *reservation,
    struct diag *diag)
{
	uint64_t capacity = replica_quota(replica);
	struct format_addition need = { 0 };
	struct state_view *view;
	enum err e;

	if (!cluster_is_leader(replica_cluster(replica)))
		return OK; /* The proposal fails anyway. */
	if (command->kind == STATE_RAISE_FORMAT)
		return check_raise(replica, command, diag);
	state_command_scan_format(command, &need);
	e = admission_check_format(replica, need, diag);
	if (e != OK || command->kind == STATE_DECIDE) /* Decisions have no quota. */
		return e;
	e = replica_open_view(replica, &view, diag);
	if (e != OK)
		return e;
	e = region_quota_check(quota, view, command, capacity, arena, reservation, diag);
	state_view_close(view);
	return e;
}
