/* Invariants of the decisions, which tests and simulators assert at every step:
 *
 *   INVARIANT(member->allowed >= member->claim.floor);
 *
 * The daemons skip them, unless they were built with a sanitizer. A decision is deterministic, so
 * an abort would end each new leader in turn, and that is worse than one wrong size. */
#pragma once

#include "base/base.h"

/* Test it before a loop that only checks invariants. */
extern bool invariants_enabled;

#define INVARIANT(condition) MUST(!invariants_enabled || (condition))

/* Disables the invariants, except in a sanitizer build. A daemon calls it before any thread. */
void invariants_disable_in_production(void);
