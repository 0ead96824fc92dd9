/* What the region's policy says of a single request that a proxy asks about.
 *
 * `authz-decision` names the document that decides, and what it sees and may say is what
 * OPA's plugin for Envoy has: policies written for that run as they are. All of that is
 * done on a worker, from the bytes that came to what is answered, or on the loop where it is
 * short: as for OPA's clients (opa.h). There is no deadline here, since the proxy has its
 * own, and an evaluation has limits. */
#include "agent/envoy/internal.h"

enum {
	DECISION_THREADS = 2,
	DECISION_QUEUE_MAX = 256, /* requests that wait for one */
	SPARE_BYTES_MAX = 64 << 10, /* that an arena has had, which is kept */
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
	struct authz_eval *decision = mem_zalloc(sizeof(*decision));

	envoy->spare_arena = NULL;
	decision->envoy = envoy;
	decision->arena = arena;
	return decision;
}

void
authz_eval_free(struct authz_eval *decision)
{
	struct envoy *envoy = decision->envoy;
	struct arena *arena = decision->arena;

	compiled_bundle_unref(decision->policy);
	if (arena != NULL && envoy->spare_arena == NULL &&
	    arena_bytes(arena) <= SPARE_BYTES_MAX) {
		arena_reset(arena);
		envoy->spare_arena = arena;
	} else {
		arena_free(arena);
	}
	mem_free(decision);
}

/* Replaces an error that the client caused with a denial. Proxies usually fail open,
 * so reporting it as a failure of the agent would bypass the policy. */
static void
deny_request(struct authz_eval *d, unsigned status)
{
	d->ruling = (struct opa_ruling){ .denied = true, .status = status };
	d->e = OK;
}

static void
decision_run(void *data)
{
	struct authz_eval *d = data;
	struct value input = VALUE_UNDEF, result = VALUE_UNDEF;
	bool malformed;

	if (d->message.len != 0)
		d->attributes = ext_authz_decode_attributes(d->arena, d->message);
	d->e = opa_envoy_input(d->arena, d->attributes, &input, &d->diag);
	malformed = d->e != OK;
	if (d->e == OK)
		d->e = compiled_bundle_eval(d->policy, POLICY_AUTHZ,
		    &(struct policy_eval_options){
			input, d->now_ns, &d->cancel, d->quick },
		    d->arena, &result, &d->diag);
	if (d->e == OK)
		d->e = opa_envoy_answer(d->arena, result, &d->ruling, &d->diag);
	if (d->logger != NULL)
		opa_log_decision(d->logger, &(struct opa_decision){
		    .path = str_from_c(d->envoy->runtime->config->authz_decision),
		    .input = input, .result = result, .at_ns = d->now_ns,
		    .error = d->e == OK ? NULL : d->diag.text });
	/* A large request can exhaust the evaluation limits. The lower limits of an
	 * inline evaluation do not count, because a worker repeats it. */
	if (!d->quick && d->e == ERR_LIMIT)
		deny_request(d, 413);
	else if (malformed && d->e != ERR_LIMIT)
		deny_request(d, 400);
}

static void
decision_count(const struct authz_eval *d)
{
	metric_add(d->envoy->runtime->metrics, METRIC_REQUEST_CHECKS, d->e != OK ?
	    "failed" : d->ruling.denied ? "deny" : "allow", NULL, 1);
}

bool
authz_eval_try_inline(struct authz_eval *decision)
{
	struct envoy *envoy = decision->envoy;

	/* What is logged asks two more policies, and writes. */
	if (decision->message.len > OPA_QUICK_BODY ||
	    bundle_cache_current(envoy->bundles) == NULL ||
	    agent_opa_decision_logger(envoy->api) != NULL)
		return false;
	if (envoy->inline_skips > 0) {
		envoy->inline_skips--;
		return false;
	}
	decision->policy =
	    compiled_bundle_ref(bundle_cache_current(envoy->bundles));
	decision->now_ns = clock_wall_ns();
	decision->quick = true;
	decision_run(decision);
	if (decision->e == OK) {
		decision_count(decision);
		return true;
	}
	compiled_bundle_unref(decision->policy);
	decision->policy = NULL;
	decision->quick = false;
	decision->ruling = (struct opa_ruling){ 0 };
	decision->diag = (struct diag){ 0 };
	envoy->inline_skips = OPA_QUICK_SKIPS;
	return false;
}

static void
decision_done(void *data)
{
	struct authz_eval *d = data;

	decision_count(d);
	if (d->data != NULL)
		d->done(d);
	authz_eval_free(d);
}

enum err
authz_eval_submit(struct authz_eval *decision, struct diag *diag)
{
	struct envoy *envoy = decision->envoy;

	decision->policy =
	    compiled_bundle_ref(bundle_cache_current(envoy->bundles));
	decision->now_ns = clock_wall_ns();
	if (decision->policy == NULL)
		return err_set(diag, ERR_NOTFOUND, "there is no policy yet");
	decision->logger = agent_opa_decision_logger(envoy->api);
	if (envoy->authz_pool == NULL)
		envoy->authz_pool = net_pool_new(envoy->runtime->loop,
		    DECISION_THREADS, DECISION_QUEUE_MAX);
	if (net_pool_submit(envoy->authz_pool, decision_run, decision_done,
	    decision) == OK)
		return OK;
	metric_add(envoy->runtime->metrics, METRIC_REQUEST_CHECKS, "busy", NULL, 1);
	return err_set(diag, ERR_BUSY, "too many requests wait for the policy");
}
