/* Encodes the agent's HTTP responses as JSON and counts them by status code. */
#include "agent/api/response.h"

#include "api/output_keys.h"

#include <stdio.h>

void
agent_response_write_json(struct http_answer *answer, struct value v)
{
	output_to_json("", v, JSON_COMPACT, &answer->body);
	buf_add_byte(&answer->body, '\n');
}

void
agent_response_count(struct metrics *metrics, const struct http_answer *answer)
{
	char code[16];

	IGNORE_RESULT(snprintf(code, sizeof(code), "%u", answer->status));
	metric_add(metrics, METRIC_HTTP_REQUESTS, code, NULL, 1);
}

struct value
agent_response_admission_value(const struct breakers *breakers, struct arena *arena,
    const struct admission_result *answer)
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
	    { "own", local_breaker_status(breakers, arena, answer->key) },
	    { NULL, VALUE_UNDEF } });
}

void
agent_response_write_admission(struct metrics *metrics, struct breakers *breakers,
    struct arena *arena, const struct admission_result *result,
    struct http_answer *response)
{
	agent_response_write_json(response,
	    agent_response_admission_value(breakers, arena, result));
	admission_record(breakers, arena, result);
	agent_response_count(metrics, response);
}
