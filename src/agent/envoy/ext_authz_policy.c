/* What the region's policy says of a single request that a proxy asks about.
 *
 * `authz-decision` names the document that decides, and what it sees and may say is what
 * OPA's plugin for Envoy has: policies written for that run as they are. All of that is
 * done on a worker, from the bytes that came to what is answered, or on the loop where it is
 * short: as for OPA's clients (opa.h). There is no deadline here, since the proxy has its
 * own, and an evaluation has limits. */
#include "agent/envoy/ext_authz.h"
#include "agent/api/opa_api.h"

enum {
	DECISION_THREADS = 2,
	DECISION_QUEUE_MAX = 256, /* requests that wait for one */
	SPARE_BYTES_MAX = 64 << 10, /* that an arena has had, which is kept */
};

bool
decision_is_due(const struct agent *agent)
{
	return agent->config->authz_decision != NULL &&
	    agent->config->authz_decision[0] != '\0';
}

struct decision *
decision_new(struct agent *agent)
{
	struct arena *arena = agent->spare_arena != NULL ? agent->spare_arena : arena_new();
	struct decision *decision = mem_zalloc(sizeof(*decision));

	agent->spare_arena = NULL;
	decision->agent = agent;
	decision->arena = arena;
	return decision;
}

void
decision_free(struct decision *decision)
{
	struct agent *agent = decision->agent;
	struct arena *arena = decision->arena;

	compiled_unref(decision->policy);
	if (arena != NULL && agent->spare_arena == NULL &&
	    arena_bytes(arena) <= SPARE_BYTES_MAX) {
		arena_reset(arena);
		agent->spare_arena = arena;
	} else {
		arena_free(arena);
	}
	mem_free(decision);
}

/* Replaces an error that the client caused with a denial. Proxies usually fail open,
 * so reporting it as a failure of the agent would bypass the policy. */
static void
deny_request(struct decision *d, unsigned status)
{
	d->ruling = (struct opa_ruling){ .denied = true, .status = status };
	d->e = OK;
}

static void
decision_run(void *data)
{
	struct decision *d = data;
	struct value input = VALUE_UNDEF, result = VALUE_UNDEF;
	bool malformed;

	if (d->message.len != 0)
		d->attributes = envoy_attributes(d->arena, d->message);
	d->e = opa_envoy_input(d->arena, d->attributes, &input, &d->diag);
	malformed = d->e != OK;
	if (d->e == OK)
		d->e = compiled_ask(d->policy, POLICY_AUTHZ, &(struct policy_ask){
		    input, d->now_ns, &d->cancel, d->quick }, d->arena, &result,
		    &d->diag);
	if (d->e == OK)
		d->e = opa_envoy_answer(d->arena, result, &d->ruling, &d->diag);
	if (d->logged != NULL)
		opa_log_decision(d->logged, &(struct opa_decision){
		    .path = str_from_c(d->agent->config->authz_decision),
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
decision_count(const struct decision *d)
{
	metric_add(d->agent->metrics, METRIC_REQUEST_CHECKS, d->e != OK ?
	    "failed" : d->ruling.denied ? "deny" : "allow", NULL, 1);
}

bool
decision_quickly(struct decision *decision)
{
	struct agent *agent = decision->agent;

	/* What is logged asks two more policies, and writes. */
	if (decision->message.len > OPA_QUICK_BODY || policy_now(agent) == NULL ||
	    rest_logged(agent) != NULL)
		return false;
	if (agent->authz_skips > 0) {
		agent->authz_skips--;
		return false;
	}
	decision->policy = compiled_ref(policy_now(agent));
	decision->now_ns = clock_wall_ns();
	decision->quick = true;
	decision_run(decision);
	if (decision->e == OK) {
		decision_count(decision);
		return true;
	}
	compiled_unref(decision->policy);
	decision->policy = NULL;
	decision->quick = false;
	decision->ruling = (struct opa_ruling){ 0 };
	decision->diag = (struct diag){ 0 };
	agent->authz_skips = OPA_QUICK_SKIPS;
	return false;
}

static void
decision_done(void *data)
{
	struct decision *d = data;

	decision_count(d);
	if (d->data != NULL)
		d->done(d);
	decision_free(d);
}

enum err
decision_ask(struct decision *decision, struct diag *diag)
{
	struct agent *agent = decision->agent;

	decision->policy = compiled_ref(policy_now(agent));
	decision->now_ns = clock_wall_ns();
	if (decision->policy == NULL)
		return err_set(diag, ERR_NOTFOUND, "there is no policy yet");
	decision->logged = rest_logged(agent);
	if (agent->deciders == NULL)
		agent->deciders = net_pool_new(&agent->loop, DECISION_THREADS,
		    DECISION_QUEUE_MAX);
	if (net_pool_submit(agent->deciders, decision_run, decision_done,
	    decision) == OK)
		return OK;
	metric_add(agent->metrics, METRIC_REQUEST_CHECKS, "busy", NULL, 1);
	return err_set(diag, ERR_BUSY, "too many requests wait for the policy");
}
