/* Admission control: checks of a command against the leader's applied state, before
 * the command is proposed. Unlike the state machine, they may differ between versions. */
#pragma once

#include "controller/replica/replica.h"
#include "storage/state/region_quota.h"

/* Checks `command`, using `arena` as scratch space. Returns
 * ERR_REFUSED if an older member could not apply it, or the errors of
 * region_quota_check(). The caller releases `reservation`, also after an error.
 * Call it on the event loop. */
MUST_CHECK enum err proposal_admit(const struct replica *replica, struct region_quota *quota,
    const struct state_command *command, struct arena *arena, struct quota_reservation *reservation,
    struct diag *diag);
