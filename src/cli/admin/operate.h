/* What other commands share with those that ask a controller. */
#pragma once

#include "cli/client/client.h"

/* The region that a command changes where it is. Complains where it names none, or
 * also a version or revision: each cluster counts its own. */
MUST_CHECK enum exit_code operate_region(const struct call *call,
    const char **ret);
/* Says so to people where there is none: a member that answers does not mean that
 * anything is decided. */
void operate_tell_no_leader(const struct client_options *options,
    uint64_t leader);
