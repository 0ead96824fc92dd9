/* Derives the state that callers experience from a circuit's stored row. */
#include "decision/breaker/breaker.h"

enum row_state
circuit_worst_state(const struct row_circuit *row)
{
	enum row_state worst = row->state;

	for (uint32_t i = 0; row->zones.tag == VALUE_OBJECT && i < row->zones.len; i++) {
		struct row_breaker_state zone;

		row_breaker_state_read(row->zones.pairs[i].val, &zone);
		if (zone.state == ROW_OPEN || worst == ROW_CLOSED)
			worst = zone.state;
	}
	return worst;
}

enum breaker_mode
circuit_mode(const struct row_circuit *row)
{
	if (row->stop.known)
		return BREAKER_FORCED_CLOSED;
	switch (row->mode) {
	case ROW_FORCED_OPEN:
		return BREAKER_FORCED_OPEN;
	case ROW_FORCED_CLOSED:
		return BREAKER_FORCED_CLOSED;
	case ROW_AUTO:
		break;
	}
	return row->spec.mode == ROW_OBSERVE ? BREAKER_OBSERVE : BREAKER_AUTO;
}

enum row_state
circuit_effective_state(const struct row_circuit *row)
{
	return breaker_effective(circuit_mode(row), circuit_worst_state(row));
}
