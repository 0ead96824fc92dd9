/* Evaluates the `authz-decision` rule for ext_authz requests. Input and result
 * follow the OPA-Envoy plugin, so that its policies run unchanged.
 *
 * A small request is first tried inline on the event loop under low limits.
 * Otherwise a worker does the decoding and the evaluation. There is no
 * deadline: the proxy has its own timeout, and fuel bounds the evaluation. */
#include "agent/envoy/internal.h"

enum {
	WORKER_THREADS = 2,
	QUEUE_MAX = 256, /* Requests waiting for a worker. */
	SPARE_BYTES_MAX = 64 << 10, /* Largest arena that is kept for reuse. */
};

bool
authz_eval_is_enabled(const struct envoy *envoy)
{
	return envoy->runtime->config->authz_decision != NULL &&
	    envoy->runtime->config->authz_decision[0] != '\0';
}

struct authz_eval *
authz_eval_new(struct envoy *envoy)
{
	struct arena *arena = envoy->spare_arena != NULL ? envoy->spare_arena :
							   arena_new();
	struct authz_eval *eval = mem_zalloc(sizeof(*eval));

	envoy->spare_arena = NULL;
	eval->envoy = envoy;
	eval->arena = arena;
	return eval;
}

void
authz_eval_free(struct authz_eval *eval)
{
	struct envoy *envoy = eval->envoy;
	struct arena *arena = eval->arena;

	compiled_bundle_unref(eval->policy);
	if (arena != NULL && envoy->spare_arena == NULL &&
	    arena_bytes(arena) <= SPARE_BYTES_MAX) {
		arena_reset(arena);
		envoy->spare_arena = arena;
	} else {
		arena_free(arena);
	}
	mem_free(eval);
}

/* Replaces an error that the client caused with a denial. Proxies usually fail open,
 * so reporting it as a failure of the agent would bypass the policy. */
static void
deny_request(struct authz_eval *eval, unsigned status)
{
	eval->ruling = (struct opa_authz_result){ .denied = true,
		.status = status };
	eval->e = OK;
}

static void
eval_run(void *data)
{
	struct authz_eval *eval = data;
	struct value input = VALUE_UNDEF, result = VALUE_UNDEF;
	bool malformed;

	if (eval->message.len != 0)
		eval->attributes = opa_envoy_decode_attributes(eval->arena,
		    eval->message);
	eval->e = opa_envoy_input(eval->arena, eval->attributes, &input,
	    &eval->diag);
	malformed = eval->e != OK;
	if (eval->e == OK)
		eval->e = compiled_bundle_eval(eval->policy, POLICY_AUTHZ,
		    &(struct policy_eval_options){
			input, eval->now_ns, &eval->cancel, eval->quick },
		    eval->arena, &result, &eval->diag);
	if (eval->e == OK)
		eval->e = opa_envoy_parse_result(eval->arena, result, &eval->ruling,
		    &eval->diag);
	if (eval->logger != NULL)
		opa_log_decision(eval->logger,
		    &(struct opa_decision){
			.path = str_from_c(eval->envoy->runtime->config
					       ->authz_decision),
			.input = input,
			.result = result,
			.at_ns = eval->now_ns,
			.error = eval->e == OK ? NULL : eval->diag.text });
	/* A large request can exhaust the evaluation limits. The lower limits of an
	 * inline evaluation do not count, because a worker repeats it. */
	if (!eval->quick && eval->e == ERR_LIMIT)
		deny_request(eval, 413);
	else if (malformed && eval->e != ERR_LIMIT)
		deny_request(eval, 400);
}

static void
count_result(const struct authz_eval *eval)
{
	metric_add(eval->envoy->runtime->metrics, METRIC_REQUEST_CHECKS,
	    eval->e != OK	    ? "failed" :
		eval->ruling.denied ? "deny" :
				      "allow",
	    NULL, 1);
}

bool
authz_eval_try_inline(struct authz_eval *eval)
{
	struct envoy *envoy = eval->envoy;

	/* Decision logging evaluates two more policies and writes, which is too
	 * slow for the event loop. */
	if (eval->message.len > OPA_FAST_BODY ||
	    bundle_cache_current(envoy->bundles) == NULL ||
	    agent_opa_decision_logger(envoy->api) != NULL)
		return false;
	if (envoy->inline_skips > 0) {
		envoy->inline_skips--;
		return false;
	}
	eval->policy =
	    compiled_bundle_ref(bundle_cache_current(envoy->bundles));
	eval->now_ns = clock_wall_ns();
	eval->quick = true;
	eval_run(eval);
	if (eval->e == OK) {
		count_result(eval);
		return true;
	}
	compiled_bundle_unref(eval->policy);
	eval->policy = NULL;
	eval->quick = false;
	eval->ruling = (struct opa_authz_result){ 0 };
	eval->diag = (struct diag){ 0 };
	envoy->inline_skips = OPA_FAST_SKIPS;
	return false;
}

static void
eval_done(void *data)
{
	struct authz_eval *eval = data;

	count_result(eval);
	if (eval->data != NULL)
		eval->done(eval);
	authz_eval_free(eval);
}

enum err
authz_eval_submit(struct authz_eval *eval, struct diag *diag)
{
	struct envoy *envoy = eval->envoy;

	eval->policy =
	    compiled_bundle_ref(bundle_cache_current(envoy->bundles));
	eval->now_ns = clock_wall_ns();
	if (eval->policy == NULL)
		return err_set(diag, ERR_NOTFOUND, "no policy is loaded yet");
	eval->logger = agent_opa_decision_logger(envoy->api);
	if (envoy->authz_pool == NULL)
		envoy->authz_pool = net_pool_new(envoy->runtime->loop,
		    WORKER_THREADS, QUEUE_MAX);
	if (net_pool_submit(envoy->authz_pool, eval_run, eval_done,
	    eval) == OK)
		return OK;
	metric_add(envoy->runtime->metrics, METRIC_REQUEST_CHECKS, "busy", NULL, 1);
	return err_set(diag, ERR_BUSY, "too many requests are waiting for "
	    "policy evaluation");
}
