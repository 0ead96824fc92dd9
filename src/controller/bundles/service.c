/* Creates the bundle service and registers its commands. */
#include "controller/bundles/service.h"

#include "controller/bundles/internal.h"

struct bundle_service *
bundle_service_new(const struct runtime *rt, struct replica *replica, struct rpc *rpc,
    struct windows *windows, struct prometheus *prometheus)
{
	struct bundle_service *service = mem_alloc(sizeof(*service));

	*service = (struct bundle_service){ .rt = rt,
		.replica = replica,
		.rpc = rpc,
		.windows = windows,
		.prometheus = prometheus };
	rpc_register(rpc, push_commands, service);
	rpc_register(rpc, document_commands, service);
	return service;
}
