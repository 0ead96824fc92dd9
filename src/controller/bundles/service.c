/* Creates the bundle service and registers its commands. */
#include "controller/bundles/service.h"

#include "controller/bundles/internal.h"

enum { NAMESPACE_WORKERS = 2, NAMESPACE_JOBS_MAX = 64 };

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
	return service;
}

enum err
bundle_service_submit(struct bundle_service *service, struct scope scope, net_fn *run, net_fn *done,
    void *data)
{
	struct net_pool *pool = scope_level(scope) == LEVEL_NAMESPACE ?
	    service->namespace_pool :
	    service->rt->background_pool;
	struct arena *arena = arena_new();
	enum err e = net_pool_submit_for(pool, str_from_c(scope_text(arena, scope)), run, done,
	    data);

	arena_free(arena);
	return e;
}
