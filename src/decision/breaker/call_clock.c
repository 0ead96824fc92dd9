/* Derives ticks from monotonic time, and compares them with modular arithmetic. */
#include "decision/breaker/call_clock.h"

enum {
	TICK_SHIFT = 28, /* A tick is 2^28 ns, or CIRCUIT_TICK_MS. */
	TICKS = 512, /* Ticks wrap around at this value. */
};

unsigned
circuit_tick(int64_t now_ns)
{
	return (unsigned)((uint64_t)now_ns >> TICK_SHIFT) % TICKS;
}

unsigned
circuit_ticks_since(unsigned tick, int64_t now_ns)
{
	unsigned since = (circuit_tick(now_ns) - tick) % TICKS;

	return since <= CIRCUIT_TICKS_MAX ? since : 0;
}
