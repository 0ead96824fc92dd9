/* Predicts the effect of a command on a target, for admission. */
#pragma once

#include "api/row/row.h"

/* Returns the replica count that `target` gets when its spec becomes `spec`. `target` may be
 * unknown. Thread-safe. */
uint64_t state_desired_for_spec(const struct row_target *target,
    const struct row_target_spec *spec);
