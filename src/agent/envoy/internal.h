/* Declarations shared by the files of the Envoy component. */
#pragma once

#include "agent/api/response.h"
#include "agent/envoy/access_log.h"
#include "agent/envoy/ext_authz.h"
#include "agent/envoy/rtds.h"
#include "agent/ingest/push_api.h"

struct envoy {
	const struct agent_runtime *runtime;
	struct state_cache *cache;
	const struct bundle_cache *bundles;
	struct breakers *breakers;
	struct agent_ingest *ingest;
	struct agent_api *api;

	struct map unknown_circuits; /* Names already logged; owns them. */
	struct net_pool *authz_pool; /* NULL until a worker is first needed. */
	struct arena *spare_arena; /* Kept for the next request; may be NULL. */
	unsigned inline_skips; /* Requests that go straight to a worker. */
	struct rtds *rtds; /* NULL after envoy_stop(). */
};

/* One ext_authz request and its policy evaluation. */
struct authz_eval {
	struct envoy *envoy;
	struct arena *arena; /* Backs all fields; NULL once the response owns it. */
	struct opa_envoy_route request;
	struct str message; /* The CheckRequest; empty if `attributes` is set. */
	struct value attributes;
	/* Runs once on the event loop when a worker has finished. */
	void (*done)(struct authz_eval *eval);
	void *data; /* The pending call or response; NULL if the proxy has left. */
	atomic_bool cancel;

	struct compiled_bundle *policy;
	struct opa *logger; /* NULL if decision logging is off. */
	int64_t now_ns;
	bool quick; /* The evaluation runs on the event loop. */
	enum err e; /* If it is not OK, `ruling` is invalid and `diag` is set. */
	struct opa_authz_result ruling;
	struct diag diag;
};

/* Returns true if authz-decision is configured. */
bool authz_eval_is_enabled(const struct envoy *envoy);

/* Allocates an evaluation, reusing the spare arena if there is one. */
struct authz_eval *authz_eval_new(struct envoy *envoy);

/* Frees an evaluation and keeps its arena for reuse if it is small. */
void authz_eval_free(struct authz_eval *eval);

/* Evaluates the policy on the event loop under low limits, which saves the handoff to
 * a worker. Returns false if the caller must use authz_eval_submit() instead. */
bool authz_eval_try_inline(struct authz_eval *eval);

/* Passes the evaluation to a worker; it is freed after its `done` callback. Returns
 * ERR_NOTFOUND if no policy is loaded and ERR_BUSY if the queue is full; the caller
 * then still owns `eval`. */
MUST_CHECK enum err authz_eval_submit(struct authz_eval *eval, struct diag *diag);

/* Returns the circuit that authz-routes assigns to a request, or "" if there is none. */
struct str ext_authz_match_route(const struct envoy *envoy, struct str authority,
    struct str path);

/* Builds the runtime layer and writes envoy-runtime-file. */
void rtds_open(struct envoy *envoy);

/* Empties envoy-runtime-file and frees the layer. May be called twice. */
void rtds_close(struct envoy *envoy);

/* Rebuilds the layer and publishes it if it changed. */
void rtds_refresh(struct envoy *envoy);

/* Rebuilds the layer, retries a failed file write, and resends the layer. */
void rtds_poll(struct envoy *envoy);
