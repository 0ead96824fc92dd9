/* What others ask of this member by gRPC. Who may is the same as for HTTP. */
#include "controller/server/keda.h"

static void
take_health(struct grpc_call *call, struct str message)
{
	UNUSED(message);
	grpc_answer_health(call, web_is_well(call->owner));
}

static const struct grpc_method methods[] = {
	GRPC_HEALTH(take_health),
	KEDA_METHODS,
};

enum err
methods_open(struct controller *c, struct diag *diag)
{
	const struct grpc_config config = {
		.door = web_door(c, c->config->grpc_address),
		.methods = methods,
		.n_methods = ARRAY_LEN(methods),
	};

	return config.door.address[0] == '\0' ? OK :
	    grpc_server_new(&c->loop, &config, &c->grpc, diag);
}

void
methods_close(struct controller *c)
{
	grpc_server_free(c->grpc);
	c->grpc = NULL;
}
