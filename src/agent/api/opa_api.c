/* OPA's REST API over the region's policy, for applications that ask an OPA beside
 * them today: documents and queries on threads of their own.
 *
 * What is served follows the policy when the next one asks. It is the active bundle's
 * and the operators' documents, so that whoever would write is refused as where a bundle
 * owns all of data. */
#include "agent/api/internal.h"

#include "base/resource_limits.h"

enum {
	REST_THREADS = 2,
	REST_MEMORY_MAX = 64 << 20, /* bytes of one evaluation */
};

struct opa_service {
	struct opa *opa;
	struct opa_server *server;
	struct ledger *ledger; /* NULL = decisions are not logged */
	const struct compiled_bundle *served; /* NULL = none yet */
};

/* What is released is so by any thread. */
static void
release_policy(void *compiled)
{
	compiled_bundle_unref(compiled);
}

static void
release_arena(void *arena)
{
	arena_free(arena);
}

/* Before there is a policy nothing is defined, and the API's health says why. */
static struct opa_parts
nothing(const struct agent_api *api)
{
	const struct bundle none = { .revision = "" };
	struct arena *arena = arena_new();
	struct opa_parts parts = opa_bundle_parts(arena,
	    api->runtime->config->region, &none);

	parts.waits = true;
	parts.release = release_arena;
	parts.owner = arena;
	return parts;
}

static void
renew(struct agent_api *api)
{
	struct compiled_bundle *now = bundle_cache_current(api->bundles);
	struct opa_parts parts = now == NULL ? nothing(api) : now->opa_parts;
	struct rego_errors errors = { .arena = arena_new() };

	if (now != NULL) {
		parts.release = release_policy;
		parts.owner = compiled_bundle_ref(now);
	}
	MUST(opa_load(api->opa_service->opa, &parts, &errors) == OK);
	arena_free(errors.arena);
	api->opa_service->served = now;
}

static void
count(void *owner, const struct http_answer *answer)
{
	struct agent_api *api = owner;

	agent_response_count(api->runtime->metrics, answer);
}

static struct opa *
opa_now(struct agent_api *api)
{
	if (api->opa_service->served != bundle_cache_current(api->bundles))
		renew(api);
	return api->opa_service->opa;
}

struct opa *
agent_opa_decision_logger(struct agent_api *api)
{
	return api->opa_service == NULL || api->opa_service->ledger == NULL ?
	    NULL :
	    opa_now(api);
}

void
agent_opa_handle_request(struct agent_api *api, const struct http_request *request,
    struct http_answer *answer)
{
	opa_serve(api->opa_service->server, opa_now(api), STR(""), request, answer);
}

enum err
agent_opa_open(struct agent_api *api, struct diag *diag)
{
	struct opa_config config = { .version = REGO_V1,
		.limits = { .fuel = PIPELINE_FUEL, .memory = REST_MEMORY_MAX },
		.body_max = HTTP_BODY_MAX,
		.query_max = LIMIT_QUERY_BYTES,
		.decision_ids = true,
		.authorizes = api->runtime->config->authorization,
		.identifies = true,
		.log = { .id = api->runtime->config->id,
		    .region = api->runtime->config->region } };
	struct ledger_config log = api->runtime->config->log;
	struct opa_service *rest = mem_zalloc(sizeof(*rest));
	enum err e;

	api->opa_service = rest;
	log.directory = api->runtime->config->directory;
	log.metrics = api->runtime->metrics;
	e = ledger_new(api->runtime->loop, &log, &rest->ledger, diag);
	if (e != OK)
		return e;
	config.log.ledger = rest->ledger;
	rest->opa = opa_new(&config);
	rest->server = opa_server_new(api->runtime->loop, REST_THREADS,
	    &(struct opa_owner){ .count = count, .owner = api });
	renew(api);
	return OK;
}

void
agent_opa_close(struct agent_api *api)
{
	struct opa_service *rest = api->opa_service;

	if (rest == NULL)
		return;
	opa_server_free(rest->server);
	opa_free(rest->opa);
	ledger_free(rest->ledger);
	mem_free(rest);
	api->opa_service = NULL;
}
