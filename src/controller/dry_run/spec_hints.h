/* "Did you mean" hints for the labels and parameters of a target. A new target has no limit that
 * could vanish, so `pools` for `pool` would otherwise keep it out of a budget without a word. */
#pragma once

#include "controller/dry_run/rule_probe.h"

/* Returns one line, in `arena`, about the labels and parameters of `target` that nearly match what
 * a rule reads, or NULL. Those that `stored_spec`, which may be undefined, already has get none. */
const char *spec_hints_find(struct rule_probe *probe, const struct probed_object *target,
    struct value stored_spec, struct arena *arena);
