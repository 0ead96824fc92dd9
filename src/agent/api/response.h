/* JSON encoding and request metrics for the agent's HTTP responses. Call on the event
 * loop thread. */
#pragma once

#include "agent/breaker/breakers.h"
#include "net/http/http.h"

/* Appends `v` to the body as one line of compact JSON. */
void agent_response_write_json(struct http_response *response, struct value v);

/* Counts the response by its status code. Call once for each response. */
void agent_response_count(struct metrics *metrics, const struct http_response *response);

/* Returns the JSON form of an admission result. Borrows from `arena` and `result`. */
struct value agent_response_admission_value(const struct breakers *breakers, struct arena *arena,
    const struct admission_result *result);

/* Writes an admission result, accounts for the call, and counts the response. */
void agent_response_write_admission(struct metrics *metrics, struct breakers *breakers,
    struct arena *arena, const struct admission_result *result, struct http_response *response);

/* Sets the 404 for a circuit that the request's client cannot find under `name`. */
void agent_response_fail_unknown(const struct http_request *request, struct str name,
    struct http_response *response);
