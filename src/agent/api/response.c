/* Answers over HTTP, written and counted; one about a circuit says that a call is
 * made, too, or was denied. */
#include <stdio.h>

#include "agent/internal.h"

void
answer_value(struct http_answer *answer, struct value v)
{
	value_to_json(v, JSON_COMPACT, &answer->body);
	buf_add_byte(&answer->body, '\n');
}

void
answer_count(struct agent *agent, const struct http_answer *answer)
{
	char code[16];

	IGNORE_RESULT(snprintf(code, sizeof(code), "%u", answer->status));
	metric_add(agent->metrics, METRIC_HTTP_REQUESTS, code, NULL, 1);
}

struct value
answer_gate_value(const struct agent *agent, struct arena *arena,
    const struct gate_answer *answer)
{
	return wire_object(arena, (struct wire_field[]){
	    { "circuit", value_string(answer->key) },
	    { "state", row_word_value(ROW_WORDS_state, (int)answer->state) },
	    { "allow", value_bool(answer->allow) },
	    { "reason", value_string_c(answer->reason) },
	    { "retry_after_ms", value_int(answer->retry_after_ms) },
	    { "generation", wire_u64(arena, answer->generation) },
	    { "share", answer->share == 0 ? VALUE_UNDEF :
		signal_rounded(arena, (double)answer->share * 100 /
		(double)CIRCUIT_ALL) },
	    { "settings", answer->settings },
	    { "own", local_status(agent, arena, answer->key) },
	    { NULL, VALUE_UNDEF } });
}

/* What is let through is under way, and what is not is demand all the same; but
 * not of those who only look. */
static void
count_call(struct agent *agent, const struct gate_answer *gate)
{
	const struct outcome denial = { .rejected = true, .duration_ms = -1,
		.count = 1, .generation = gate->generation };

	if (gate->counted)
		return;
	if (gate->limited && gate->share == 0)
		flight_probes(agent, gate->key, gate->generation);
	if (gate->allow)
		flight_began(agent, gate->key, FLIGHT_ASKED, gate->generation,
		    circuit_tick(clock_mono_ns()), 1);
	else if (flight_is_heard(agent, gate->key) &&
	    !outcomes_add(agent->outcomes, gate->key, &denial,
		clock_wall_ns() / NS_PER_S))
		metric_add(agent->metrics, METRIC_OUTCOMES_DROPPED, NULL, NULL,
		    1);
}

void
answer_count_gate(struct agent *agent, struct arena *arena,
    const struct gate_answer *gate)
{
	count_call(agent, gate);
	metric_add(agent->metrics, METRIC_CHECKS, arena_strndup(arena,
	    gate->key.p, gate->key.len), gate->allow ? "allow" : "deny", 1);
}

void
answer_gate(struct agent *agent, struct arena *arena,
    const struct gate_answer *gate, struct http_answer *answer)
{
	answer_value(answer, answer_gate_value(agent, arena, gate));
	answer_count_gate(agent, arena, gate);
	answer_count(agent, answer);
}
