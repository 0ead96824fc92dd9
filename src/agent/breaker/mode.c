/* What a circuit's row says to this agent: who rules the circuit, and for how long
 * that holds when no controller is there to end it. */
#include "agent/internal.h"

bool
word_in_shadow(const struct row_circuit *row)
{
	return row->spec.mode == ROW_SHADOW;
}

/* Without any controller OPEN and HALF_OPEN end some time after they should
 * have been looked at; what is held stays, unless it was for a time that is
 * over. */
int64_t
word_until_ns(const struct agent *agent, const struct row_circuit *row)
{
	int64_t grace_ns = (int64_t)agent->config->grace_ms * NS_PER_MS;
	int64_t until = row->hold.until;

	if (row->mode == ROW_HELD_OPEN)
		return until == INT64_MAX ? until : until + grace_ns;
	if (strcmp(agent->config->on_loss, "closed") == 0)
		return 0;
	return MAX(row->open_until, row->since) + grace_ns;
}

bool
word_is_over(const struct agent *agent, const struct row_circuit *row,
    int64_t now_ns)
{
	return contact_is_lost(agent) && now_ns > word_until_ns(agent, row);
}

/* Nobody is there to end it. */
static bool
hold_is_over(const struct agent *agent, const struct row_circuit *row,
    int64_t now_ns)
{
	int64_t until = row->hold.until;

	return until != INT64_MAX && contact_is_lost(agent) &&
	    now_ns > until + (int64_t)agent->config->grace_ms * NS_PER_MS;
}

enum breaker_mode
word_mode(const struct agent *agent, const struct row_circuit *row,
    int64_t now_ns)
{
	if (row->mode != ROW_AUTO && !hold_is_over(agent, row, now_ns))
		return row->mode == ROW_HELD_OPEN ? BREAKER_HELD_OPEN :
		    BREAKER_HELD_CLOSED;
	return word_in_shadow(row) ? BREAKER_SHADOW : BREAKER_AUTO;
}
