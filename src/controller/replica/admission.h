/* Admission control: checks of a command against the leader's applied state, before
 * the command is proposed. Unlike the state machine, they may differ between versions.
 * Call the functions on the event loop. */
#pragma once

#include "controller/replica/replica.h"
#include "storage/state/region_quota.h"

/* Checks `command`, using `arena` as scratch space. Returns
 * ERR_REFUSED if it needs a newer cluster format, or the errors of
 * region_quota_check(). The caller releases `reservation`, also after an error. */
[[nodiscard]] enum err proposal_admit(const struct replica *replica, struct region_quota *quota,
    const struct state_command *command, struct arena *arena, struct quota_reservation *reservation,
    struct diag *diag);

/* Returns ERR_REFUSED, and names the older members, unless the cluster has the format of `need`. */
[[nodiscard]] enum err admission_check_format(const struct replica *replica,
    struct format_addition need, struct diag *diag);

/* Returns `error`, which says that a request is invalid. If this member is older than another, the
 * request may only be too new for it, and the result in `arena` says so too. */
const char *admission_explain_unknown(const struct replica *replica, const char *error,
    struct arena *arena);

struct member_formats {
	unsigned lowest, highest;
};

/* Returns the range of the formats that the members last reported to support. */
struct member_formats admission_member_formats(const struct replica *replica);
