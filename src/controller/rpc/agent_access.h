/* What an agent that syncs custom resources may do within its region. */
#pragma once

#include "controller/rpc/rpc.h"

#define AGENT_PREFIX "agent:" /* An agent's principal is "agent:REGION/ID". */

/* Returns ERR_DENIED unless agents need the request's command with these arguments. The caller is
 * an agent, whose region is checked elsewhere. */
[[nodiscard]] enum err agent_access_check(struct request *request, struct diag *diag);

/* Returns true if all that `bundle delete` would remove from the request's namespace is the work of
 * the caller or of its failover group. That excludes a user's version and a polled source. */
bool agent_access_owns_bundle(const struct request *request, struct state_view *view);
