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
	size_t queued_bytes; /* Total of the messages that were passed to workers. */
	struct ratelimited_warning policy_warning;
	unsigned inline_skips; /* Requests that go straight to a worker. */
	struct rtds *rtds; /* NULL after envoy_stop(). */
};

/* One ext_authz request and its policy evaluation. */
struct authz_eval {
	struct envoy *envoy;
	struct arena *arena; /* Backs all fields; NULL once the response owns it. */
	struct opa_envoy_route request;
	struct str message; /* The CheckRequest. */
	/* Sends a deferred response, at most once and on the event loop. After a timeout,
	 * the ruling has no headers and a worker may still use the arena. */
	void (*respond)(struct authz_eval *eval, const struct opa_authz_result *ruling);
	uv_timer_t *timer; /* Fires before the proxy's deadline; may be NULL. */
	void *data; /* The pending call or response; NULL once it has ended. */
	atomic_bool cancel;

	struct compiled_bundle *policy;
	struct opa *logger; /* NULL if decision logging is off. */
	int64_t now_ns;
	bool quick; /* The evaluation runs on the event loop. */
	bool invalid; /* The parser rejected the request. */
	enum err e; /* If it is not OK, `ruling` is a denial and `diag` is set. */
	struct opa_authz_result ruling;
	struct diag diag;
};

/* Returns false if authz-decision is configured and no policy is loaded. */
bool authz_eval_is_ready(const struct envoy *envoy);

/* Allocates an evaluation, reusing the spare arena if there is one. */
struct authz_eval *authz_eval_new(struct envoy *envoy);

/* Frees an evaluation and keeps its arena for reuse if it is small. */
void authz_eval_free(struct authz_eval *eval);

/* Checks the request against the policy and its circuit. Returns false if `ruling` is
 * final; the caller then responds and frees `eval`. Otherwise `respond` runs before the
 * monotonic `deadline_ns` (INT64_MAX for none), and `eval` is freed automatically. */
bool authz_eval_start(struct authz_eval *eval, int64_t deadline_ns);

/* Returns the circuit that authz-routes assigns to a request, or "" if there is none. */
struct str ext_authz_match_route(const struct envoy *envoy, struct arena *arena,
    struct str authority, struct str target);

/* Builds the runtime layer and writes envoy-runtime-file. */
void rtds_open(struct envoy *envoy);

/* Empties envoy-runtime-file and frees the layer. May be called twice. */
void rtds_close(struct envoy *envoy);

/* Rebuilds the layer and publishes it if it changed. */
void rtds_refresh(struct envoy *envoy);

/* Rebuilds the layer, retries a failed file write, and resends the layer. */
void rtds_poll(struct envoy *envoy);
