/* Evaluates the `authz-decision` rule for ext_authz requests. Input and result
 * follow the OPA-Envoy plugin, so that its policies run unchanged.
 *
 * A small request is first tried inline on the event loop under low limits.
 * Otherwise a worker does the decoding and the evaluation.
 *
 * A client can provoke parse errors, evaluation errors, a full queue and a timeout. All
 * of them are denials, because a proxy that fails open would forward the request. */
#include "agent/envoy/internal.h"

enum {
	WORKER_THREADS = 2,
	QUEUE_MAX = 256, /* Requests waiting for a worker. */
	QUEUE_BYTES_MAX = 8 << 20, /* Total size of the queued requests that are not small. */
	SMALL_BYTES_MAX = 64 << 10,
	SPARE_BYTES_MAX = 64 << 10, /* Largest arena that is kept for reuse. */
};

static bool
is_enabled(const struct envoy *envoy)
{
	return envoy->runtime->config->authz_decision != NULL &&
	    envoy->runtime->config->authz_decision[0] != '\0';
}

void
authz_eval_open(struct envoy *envoy)
{
	envoy->queued_bytes = (struct namespace_share){ "bytes of queued authorization requests",
		QUEUE_BYTES_MAX, envoy->shares };
}

bool
authz_eval_is_ready(const struct envoy *envoy)
{
	return !is_enabled(envoy) || compiled_bundle_is_ready(bundle_cache_region(envoy->bundles));
}

struct authz_eval *
authz_eval_new(struct envoy *envoy, struct str namespace)
{
	struct arena *arena = envoy->spare_arena != NULL ? envoy->spare_arena : arena_new();
	struct authz_eval *eval = mem_zalloc(sizeof(*eval));

	envoy->spare_arena = NULL;
	eval->envoy = envoy;
	eval->arena = arena;
	if (namespace.len != 0)
		eval->namespace = str_from(arena_memdup(arena, namespace.p, namespace.len),
		    namespace.len);
	return eval;
}

void
authz_eval_free(struct authz_eval *eval)
{
	struct envoy *envoy = eval->envoy;
	struct arena *arena = eval->arena;

	compiled_bundle_unref(eval->policy);
	if (arena != NULL && envoy->spare_arena == NULL && arena_bytes(arena) <= SPARE_BYTES_MAX) {
		arena_reset(arena);
		envoy->spare_arena = arena;
	} else {
		arena_free(arena);
	}
	mem_free(eval);
}

static void
eval_run(void *data)
{
	struct authz_eval *eval = data;
	struct value input = VALUE_UNDEF, result = VALUE_UNDEF;

	eval->e = opa_envoy_parse_request(eval->arena, eval->message, &input, &eval->diag);
	eval->invalid = eval->e != OK;
	if (eval->e == OK)
		eval->e = compiled_bundle_eval(eval->policy, POLICY_AUTHZ,
		    &(struct policy_eval_options){
			input, eval->now_ns, &eval->cancel, eval->quick },
		    eval->arena, &result, &eval->diag);
	if (eval->e == OK)
		eval->e = opa_envoy_parse_result(eval->arena, result, &eval->ruling, &eval->diag);
	if (eval->logger != NULL)
		opa_log_decision(eval->logger,
		    &(struct opa_decision){
			.path = str_from_c(eval->envoy->runtime->config->authz_decision),
			.input = input,
			.result = result,
			.at_ns = eval->now_ns,
			.error = eval->e == OK ? NULL : eval->diag.text });
	if (eval->e != OK)
		eval->ruling = opa_envoy_denial(eval->e);
}

static void
count_result(const struct authz_eval *eval, const char *result)
{
	metric_add(eval->envoy->runtime->metrics, METRIC_REQUEST_CHECKS, result, NULL, 1);
}

static void
log_warning(const char *record)
{
	log_record(LOG_WARN, record);
}

/* Records the result of an evaluation, and then checks the circuit. */
static void
eval_finish(struct authz_eval *eval)
{
	struct envoy *envoy = eval->envoy;

	count_result(eval,
	    eval->invalid	    ? "invalid" :
		eval->e != OK	    ? "failed" :
		eval->ruling.denied ? "deny" :
				      "allow");
	if (eval->e != OK) {
		envoy->policy_warning.log = log_warning;
		log_warn_ratelimited(&envoy->policy_warning,
		    "denied a proxy's request after an error: error=%s", eval->diag.text);
	}
	ext_authz_check_circuit(envoy, eval->arena, eval->namespace, &eval->request, &eval->ruling);
}

/* Evaluates the policy on the event loop under low limits, which saves the handoff to
 * a worker. Returns false if a worker must evaluate it. */
static bool
try_inline(struct authz_eval *eval)
{
	struct envoy *envoy = eval->envoy;

	/* Decision logging evaluates two more policies and writes, which is too
	 * slow for the event loop. */
	if (eval->message.len > OPA_FAST_BODY || eval->logger != NULL)
		return false;
	if (envoy->inline_skips > 0) {
		envoy->inline_skips--;
		return false;
	}
	eval->quick = true;
	eval_run(eval);
	if (eval->e == OK || eval->invalid)
		return true;
	eval->quick = false;
	eval->diag = (struct diag){ 0 };
	envoy->inline_skips = OPA_FAST_SKIPS;
	return false;
}

static void
eval_expire(uv_timer_t *timer)
{
	const struct opa_authz_result denial = opa_envoy_denial(ERR_BUSY);
	struct authz_eval *eval = timer->data;

	atomic_store(&eval->cancel, true);
	if (eval->data != NULL)
		eval->respond(eval, &denial);
	eval->data = NULL;
}

static void
timer_free(uv_handle_t *timer)
{
	mem_free(timer);
}

static size_t
charged_bytes(const struct authz_eval *eval)
{
	return eval->message.len > SMALL_BYTES_MAX ? eval->message.len : 0;
}

static void
eval_done(void *data)
{
	struct authz_eval *eval = data;

	namespace_share_release(&eval->envoy->queued_bytes, eval->namespace, charged_bytes(eval));
	if (eval->timer != NULL)
		uv_close((uv_handle_t *)eval->timer, timer_free);
	if (eval->data != NULL) {
		eval_finish(eval);
		eval->respond(eval, &eval->ruling);
	} else {
		count_result(eval, "timeout");
	}
	authz_eval_free(eval);
}

/* Passes the evaluation to a worker. A namespace gets one worker at a time, which leaves the
 * other to the rest. Returns false if the queue or the namespace's share is full. */
static bool
submit(struct authz_eval *eval, int64_t deadline_ns)
{
	struct envoy *envoy = eval->envoy;
	const struct namespace_share queue = { "queued authorization requests", QUEUE_MAX,
		envoy->shares };
	enum err e;

	if (envoy->authz_pool == NULL)
		envoy->authz_pool = net_pool_new(envoy->runtime->loop, WORKER_THREADS, QUEUE_MAX);
	if (namespace_share_check(&envoy->queued_bytes, eval->namespace, charged_bytes(eval),
		NULL) != OK)
		return false;
	e = eval->namespace.len == 0 ?
	    net_pool_submit(envoy->authz_pool, eval_run, eval_done, eval) :
	    net_pool_submit_for(envoy->authz_pool, eval->namespace, eval_run, eval_done, eval);
	if (e != OK) {
		namespace_share_refuse(&queue, eval->namespace, NULL);
		return false;
	}
	namespace_share_add(&envoy->queued_bytes, eval->namespace, charged_bytes(eval));
	if (deadline_ns != INT64_MAX) {
		eval->timer = mem_zalloc(sizeof(*eval->timer));
		MUST(uv_timer_init(envoy->runtime->loop, eval->timer) == 0);
		eval->timer->data = eval;
		MUST(uv_timer_start(eval->timer, eval_expire, opa_envoy_timeout_ms(deadline_ns),
			 0) == 0);
	}
	return true;
}

bool
authz_eval_start(struct authz_eval *eval, int64_t deadline_ns)
{
	struct envoy *envoy = eval->envoy;

	eval->e = opa_envoy_decode_route(eval->message, &eval->request, &eval->diag);
	if (eval->e != OK) {
		eval->invalid = true;
		eval->ruling = opa_envoy_denial(eval->e);
		eval_finish(eval);
		return false;
	}
	if (!is_enabled(envoy)) {
		ext_authz_check_circuit(envoy, eval->arena, eval->namespace, &eval->request,
		    &eval->ruling);
		return false;
	}
	eval->policy = compiled_bundle_ref(bundle_cache_region(envoy->bundles));
	eval->logger = agent_opa_decision_logger(envoy->api);
	eval->now_ns = clock_wall_ns();
	if (try_inline(eval)) {
		eval_finish(eval);
		return false;
	}
	/* This ruling stands unless a worker runs the evaluation. */
	eval->ruling = opa_envoy_denial(ERR_BUSY);
	if (submit(eval, deadline_ns))
		return true;
	count_result(eval, "busy");
	return false;
}
