/* Access control for a change set that is judged but not made. Its rules run on the controller, and
 * a reason, an error or a size can carry whatever they read back to the caller. */
#pragma once

#include "api/change_set.h"
#include "controller/rpc/rpc.h"

/* Returns ERR_DENIED unless the caller has `role` in the scope of the change. */
[[nodiscard]] enum err change_require_role(const struct request *request,
    const struct change *change, enum row_role role, struct diag *diag);

/* Returns ERR_INVAL for an invalid key, scope or path, and ERR_DENIED unless the caller is a viewer
 * of the scope of each change. It validates no spec. */
[[nodiscard]] enum err change_set_authorize(const struct request *request,
    const struct change_set *set, struct diag *diag);

/* Returns ERR_DENIED if the set could make a region's bundle read a document of "*" that `access`
 * can neither read nor reach with a push. The result does not depend on the paths of such
 * documents. Blocks; call on a worker without an open view. */
[[nodiscard]] enum err change_set_check_reads(const struct replica *replica,
    const struct state_access *access, const struct change_set *set, struct diag *diag);
