/* Finds the packages that both a region's bundle and that of "*" define.
 *
 * Authorization, the decision log and the OPA API apply both, and a region can never loosen the
 * result of "*" (opa/bundle/parts.h). Its package would therefore not do what it says, so admission
 * prevents the clash, and the health model reports one that a rollback, a restore or an approval
 * has brought about.
 *
 * These are no clashes: `rules`, the entry points, functions, and a helper that the rules or the
 * entry points of each bundle use, because each bundle is compiled alone.
 *
 * The functions compile bundles that have passed validation. They block, so call them on a worker
 * without an open view. */
#pragma once

#include "api/catalog.h"
#include "controller/replica/replica.h"
#include "opa/bundle/bundle.h"

/* Sets *ret to the names of the clashing packages as one text in `arena`, or to NULL if there is
 * none. The arguments are the digests of two stored bundles. */
[[nodiscard]] enum err package_clashes_list(const struct replica *replica, struct str regional,
    struct str global, struct arena *arena, const char **ret, struct diag *diag);

/* Checks `bundle` as the next one of `scope`. Returns ERR_REFUSED if a region's bundle has a clash.
 * Sets *ret_hold to a reason in `arena` if the bundle of "*" would add one, and otherwise to
 * NULL. */
[[nodiscard]] enum err package_clashes_admit(const struct replica *replica, struct scope scope,
    const struct bundle *bundle, struct arena *arena, const char **ret_hold, struct diag *diag);
