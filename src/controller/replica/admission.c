/* Admission control for proposals, which keeps regions from affecting each other, and
 * older members from receiving entries that they cannot apply. */
#include "controller/replica/admission.h"

/* A member exits when it reaches an entry of a newer format. That of a member that has not
 * been in contact is unknown, and must not block the others. */
static enum err
check_member_formats(const struct replica *replica, unsigned format, struct diag *diag)
{
	struct cluster_status status;

	cluster_status(replica_cluster(replica), &status);
	for (size_t i = 1; i < status.n_members; i++)
		if (status.members[i].has_status && status.members[i].format < format)
			return err_set(diag, ERR_REFUSED,
			    "member %llu runs an older version that does not support this command: "
			    "upgrade it first",
			    (unsigned long long)status.members[i].id);
	return OK;
}

enum err
proposal_admit(const struct replica *replica, struct region_quota *quota,
    const struct state_command *command, struct arena *arena, struct quota_reservation *reservation,
    struct diag *diag)
{
	uint64_t capacity = replica_quota(replica);
	unsigned format = state_command_format(command);
	struct state_view *view;
	enum err e;

	if (!cluster_is_leader(replica_cluster(replica)))
		return OK; /* The proposal fails anyway. */
	e = format == 1 ? OK : check_member_formats(replica, format, diag);
	if (e != OK || command->kind == STATE_DECIDE) /* Decisions have no quota. */
		return e;
	e = replica_open_view(replica, &view, diag);
	if (e != OK)
		return e;
	e = region_quota_check(quota, view, command, capacity, arena, reservation, diag);
	state_view_close(view);
	return e;
}
