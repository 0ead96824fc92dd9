/* Formats the evidence of a rollout step. The controller computes every figure; this module
 * and the dashboard's rollout.js only round them, in the same way. */
#pragma once

#include "api/row/row.h"

/* Appends the counts, differences, stress results and outcomes as indented tables. Uses `arena`
 * for temporary values. */
void rollout_evidence_write(struct arena *arena, const struct row_rollout_comparison *comparison,
    struct buf *out);
