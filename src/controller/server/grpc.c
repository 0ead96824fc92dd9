/* The controller's gRPC listener: health checks and the KEDA external scaler.
 * Authentication is the same as for HTTP. */
#include "controller/server/internal.h"
#include "controller/server/keda.h"

static void
handle_health(struct grpc_call *call, struct str message)
{
	const struct api_server *server = call->owner;

	UNUSED(message);
	grpc_respond_health(call, health_unready_reason(server->health) == NULL);
}

static const struct grpc_method methods[] = {
	GRPC_HEALTH(handle_health),
	KEDA_METHODS,
};

enum err
api_server_listen_grpc(struct api_server *server, struct diag *diag)
{
	const struct grpc_config config = {
		.listener = api_server_auth_config(server, server->rt->config->grpc_address),
		.methods = methods,
		.n_methods = ARRAY_LEN(methods),
	};

	return config.listener.address[0] == '\0' ?
	    OK :
	    grpc_server_new(server->rt->loop, &config, &server->grpc, diag);
}
