/* Opens and closes the HTTP and gRPC listeners of the API server. */
#include "controller/server/server.h"

#include "controller/server/internal.h"
#include "net/grpc/grpc.h"

enum { KEDA_STREAMS_MAX = 4000 }; /* each is polled every second */

enum err
api_server_open(const struct runtime *rt, struct replica *replica, struct rpc *rpc,
    struct dashboard *dashboard, struct enrollment *enrollment, struct opa_api *opa_api,
    const struct health *health, struct api_server **ret, struct diag *diag)
{
	struct api_server *server = mem_alloc(sizeof(*server));
	enum err e;

	*server = (struct api_server){ .rt = rt,
		.replica = replica,
		.rpc = rpc,
		.health = health,
		.dashboard = dashboard,
		.enrollment = enrollment,
		.opa_api = opa_api };
	server->keda_streams = (struct client_quota){ .resource = "KEDA stream",
		.max = KEDA_STREAMS_MAX,
		.warning = { .log = daemon_log_warning } };
	e = api_server_listen_http(server, diag);
	if (e == OK)
		e = api_server_listen_grpc(server, diag);
	if (e == OK)
		*ret = server;
	return e;
}

void
api_server_close(struct api_server *server)
{
	grpc_server_free(server->grpc);
	server->grpc = NULL;
	if (server->http_server != NULL)
		http_server_free(server->http_server);
	server->http_server = NULL;
}

const char *
api_server_url(const struct api_server *server)
{
	return server->base_url;
}
