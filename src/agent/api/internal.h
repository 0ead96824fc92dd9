/* State shared by the files of the API component. */
#pragma once

#include "agent/api/api.h"
#include "agent/api/response.h"
#include "agent/ingest/push_api.h"

struct agent_api {
	const struct agent_runtime *runtime;
	const struct state_cache *cache;
	const struct bundle_cache *bundles;
	struct breakers *breakers;
	struct share_observer shares;

	struct ratelimited_warning field_warning;
	struct check_queue *checks;
	struct opa_service *opa_service;
};

/* Starts the workers for per-request checks. */
void request_policy_open(struct agent_api *api);

/* Cancels pending evaluations, responds to their requests, and stops the worker. */
void request_policy_close(struct agent_api *api);

/* Opens the decision log and starts the OPA REST API. The caller must call
 * agent_opa_close() even after a failure. */
[[nodiscard]] enum err agent_opa_open(struct agent_api *api, struct diag *diag);

/* Stops the OPA REST API and closes the decision log. */
void agent_opa_close(struct agent_api *api);
