/* OPA's REST API over the region's policy, for applications that ask an OPA beside
 * them today: documents and queries on threads of their own.
 *
 * What is served follows the policy when the next one asks. It is the active bundle's
 * and the operators' documents, so that whoever would write is refused as where a bundle
 * owns all of data. */
#include "agent/api/opa_api.h"

#include "agent/ingest/push_api.h"
#include "agent/state/bundle_cache.h"
#include "base/resource_limits.h"

enum {
	REST_THREADS = 2,
	REST_MEMORY_MAX = 64 << 20, /* bytes of one evaluation */
};

struct rest {
	struct opa *opa;
	struct opa_server *server;
	struct ledger *ledger; /* NULL = decisions are not logged */
	const struct compiled *served; /* NULL = none yet */
};

/* What is released is so by any thread. */
static void
release_policy(void *compiled)
{
	compiled_unref(compiled);
}

static void
release_arena(void *arena)
{
	arena_free(arena);
}

/* Before there is a policy nothing is defined, and the API's health says why. */
static struct opa_parts
nothing(const struct agent *agent)
{
	const struct bundle none = { .revision = "" };
	struct arena *arena = arena_new();
	struct opa_parts parts = opa_bundle_parts(arena, agent->config->region,
	    &none);

	parts.waits = true;
	parts.release = release_arena;
	parts.owner = arena;
	return parts;
}

static void
renew(struct agent *agent)
{
	struct compiled *now = policy_now(agent);
	struct opa_parts parts = now == NULL ? nothing(agent) : now->rest;
	struct rego_errors errors = { .arena = arena_new() };

	if (now != NULL) {
		parts.release = release_policy;
		parts.owner = compiled_ref(now);
	}
	MUST(opa_load(agent->rest->opa, &parts, &errors) == OK);
	arena_free(errors.arena);
	agent->rest->served = now;
}

static void
count(void *owner, const struct http_answer *answer)
{
	answer_count(owner, answer);
}

static struct opa *
opa_now(struct agent *agent)
{
	if (agent->rest->served != policy_now(agent))
		renew(agent);
	return agent->rest->opa;
}

struct opa *
rest_logged(struct agent *agent)
{
	return agent->rest == NULL || agent->rest->ledger == NULL ? NULL : opa_now(agent);
}

void
rest_serve(void *owner, const struct http_request *request,
    struct http_answer *answer)
{
	struct agent *agent = owner;

	opa_serve(agent->rest->server, opa_now(agent), STR(""), request, answer);
}

enum err
rest_open(struct agent *agent, struct diag *diag)
{
	struct opa_config config = { .version = REGO_V1,
		.limits = { .fuel = PIPELINE_FUEL, .memory = REST_MEMORY_MAX },
		.body_max = HTTP_BODY_MAX,
		.query_max = LIMIT_QUERY_BYTES,
		.decision_ids = true,
		.authorizes = agent->config->authorization,
		.identifies = true,
		.log = { .id = agent->config->id,
		    .region = agent->config->region } };
	struct ledger_config log = agent->config->log;
	struct rest *rest = mem_zalloc(sizeof(*rest));
	enum err e;

	agent->rest = rest;
	log.directory = agent->config->directory;
	log.metrics = agent->metrics;
	e = ledger_new(&agent->loop, &log, &rest->ledger, diag);
	if (e != OK)
		return e;
	config.log.ledger = rest->ledger;
	rest->opa = opa_new(&config);
	rest->server = opa_server_new(&agent->loop, REST_THREADS,
	    &(struct opa_owner){ .count = count, .owner = agent });
	renew(agent);
	return OK;
}

void
rest_close(struct agent *agent)
{
	struct rest *rest = agent->rest;

	if (rest == NULL)
		return;
	opa_server_free(rest->server);
	opa_free(rest->opa);
	ledger_free(rest->ledger);
	mem_free(rest);
	agent->rest = NULL;
}
