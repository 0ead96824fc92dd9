/* OPA's REST API over the region's policy. */
#pragma once

#include "agent/internal.h"
#include "opa/server/opa.h"

MUST_CHECK enum err rest_open(struct agent *agent, struct diag *diag);
/* Before the policy is closed, and after HTTP is. */
void rest_close(struct agent *agent);
/* For opa_log_decision(), by the policy of now; NULL where nothing is logged. */
struct opa *rest_logged(struct agent *agent);
/* A handler of http: all that the API has, but for /health. */
void rest_serve(void *owner, const struct http_request *request,
    struct http_answer *answer);
