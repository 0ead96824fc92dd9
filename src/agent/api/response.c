/* Encodes the agent's HTTP responses as JSON and counts them by status code. */
#include "agent/api/response.h"

#include <stdio.h>

void
agent_response_write_json(struct http_response *response, struct value v)
{
	value_to_json(v, JSON_COMPACT, &response->body);
	buf_add_byte(&response->body, '\n');
}

void
agent_response_count(struct metrics *metrics, const struct http_response *response)
{
	char code[16];

	(void)snprintf(code, sizeof(code), "%u", response->status);
	metric_add(metrics, METRIC_HTTP_REQUESTS, code, NULL, 1);
}

struct value
agent_response_admission_value(const struct breakers *breakers, struct arena *arena,
    const struct admission_result *result)
{
	return OBJECT(arena, { "circuit", value_string(result->key) },
	    { "state", row_enum_value(ROW_ENUM_state, (int)result->state) },
	    { "allow", value_bool(result->allow) },
	    { "reason", value_string(admission_reason(result)) },
	    { "retry_after_ms", value_int(result->retry_after_ms) },
	    { "generation", wire_u64(arena, result->generation) },
	    { "share",
		result->share == 0 ?
		    VALUE_UNDEF :
		    metric_round(arena, (double)result->share * 100 / (double)CIRCUIT_ALL) },
	    { "limit", result->limit == 0 ? VALUE_UNDEF : value_int(result->limit) },
	    { "settings", result->settings },
	    { "local_breakers", local_breaker_status(breakers, arena, result->key) });
}

void
agent_response_write_admission(struct metrics *metrics, struct breakers *breakers,
    struct arena *arena, const struct admission_result *result, struct http_response *response)
{
	agent_response_write_json(response,
	    agent_response_admission_value(breakers, arena, result));
	admission_record(breakers, arena, result);
	agent_response_count(metrics, response);
}

void
agent_response_fail_unknown(const struct http_request *request, struct str name,
    struct http_response *response)
{
	if (request->namespace.len == 0)
		http_fail(response, 404, "circuit " STR_FMT " is unknown or its name is ambiguous",
		    STR_ARG(name));
	else
		http_fail(response, 404,
		    "circuit " STR_FMT " is unknown in the namespace " STR_FMT
		    ", to which the token is limited",
		    STR_ARG(name), STR_ARG(request->namespace));
}
