/* Creates the bundle service and registers its commands. */
#include "controller/admission/service.h"

#include "controller/admission/internal.h"
#include "controller/admission/process/idle.h"

enum { NAMESPACE_WORKERS = 2, NAMESPACE_JOBS_MAX = 64 };
enum { PREVIEW_WORKERS = 2, PREVIEW_JOBS_MAX = 64 };

struct bundle_service *
bundle_service_new(const struct runtime *rt, struct replica *replica, struct rpc *rpc,
    struct windows *windows, struct prometheus *prometheus)
{
	struct bundle_service *service = mem_alloc(sizeof(*service));

	*service = (struct bundle_service){ .rt = rt,
		.replica = replica,
		.rpc = rpc,
		.windows = windows,
		.prometheus = prometheus,
		.namespace_pool = net_pool_new(rt->loop, NAMESPACE_WORKERS, NAMESPACE_JOBS_MAX) };
	rpc_register(rpc, push_commands, service);
	rpc_register(rpc, document_commands, service);
	rpc_register(rpc, plan_commands, service);
	return service;
}

static void
expire_processes(void *data)
{
	UNUSED(data);
	idle_processes_expire();
}

static void
on_processes_expired(void *data)
{
	struct bundle_service *service = data;

	service->is_expiring = false;
}

void
bundle_service_poll(struct bundle_service *service)
{
	if (!service->is_expiring && idle_processes_are_due())
		service->is_expiring = net_pool_submit(service->rt->background_pool,
					   expire_processes, on_processes_expired, service) == OK;
}

bool
request_is_preview(const struct request *request)
{
	return request != NULL && (request->is_preview || request->joint != NULL);
}

enum err
bundle_service_submit_preview(struct bundle_service *service, const struct request *request,
    net_fn *run, net_fn *done, void *data)
{
	const char *user = arena_printf(request->arena, "user/" STR_FMT,
	    STR_ARG(request->principal));

	if (service->preview_pool == NULL)
		service->preview_pool = net_pool_new(service->rt->loop, PREVIEW_WORKERS,
		    PREVIEW_JOBS_MAX);
	return net_pool_submit_for(service->preview_pool, str_from_c(user), run, done, data);
}

enum err
bundle_service_submit(struct bundle_service *service, const struct request *request,
    struct scope scope, net_fn *run, net_fn *done, void *data)
{
	struct net_pool *pool = scope_level(scope) == LEVEL_NAMESPACE ?
	    service->namespace_pool :
	    service->rt->background_pool;
	struct arena *arena = arena_new();
	enum err e = request_is_preview(request) ?
	    bundle_service_submit_preview(service, request, run, done, data) :
	    net_pool_submit_for(pool, str_from_c(scope_text(arena, scope)), run, done, data);

	arena_free(arena);
	return e;
}
