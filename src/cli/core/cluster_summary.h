/* One-line cluster health summary for `regent status` and `regent cluster top`. */
#pragma once

#include "api/wire/wire.h"

/* Appends the leader and the member and agent counts from a dashboard overview
 * response, such as "leader 1, 3/3 members up, 5/5 agents reporting". */
void cluster_summary_write(struct value overview, struct buf *out);
