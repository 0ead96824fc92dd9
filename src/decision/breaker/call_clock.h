/* A coarse clock, whose ticks group the calls that began at about the same time. The functions
 * are pure. */
#pragma once

#include "base/base.h"

enum {
	CIRCUIT_TICK_MS = 268,
	CIRCUIT_TICKS_MAX = 400, /* The highest age that can be measured. */
};

/* Returns the tick of a monotonic time. Ticks wrap around, so compare them only with
 * circuit_ticks_since(). */
unsigned circuit_tick(int64_t now_ns);

/* Returns the age of `tick` in ticks, or 0 if it exceeds CIRCUIT_TICKS_MAX. */
unsigned circuit_ticks_since(unsigned tick, int64_t now_ns);
