/* Private state of the API server, which is the owner of all its HTTP and gRPC
 * handlers. */
#pragma once

#include "controller/server/server.h"

struct grpc_server;

struct api_server {
	const struct runtime *rt;
	struct replica *replica;
	struct rpc *rpc;
	const struct health *health;
	struct dashboard *dashboard;
	struct enrollment *enrollment;
	struct opa_api *opa_api;
	struct http_server *http_server; /* or NULL */
	struct grpc_server *grpc; /* or NULL */
	char *base_url; /* or NULL */
	struct client_quota keda_streams;
};

/* Returns the authentication settings for a listener on `address`. */
struct http_listener_config api_server_auth_config(struct api_server *server, const char *address);

/* Starts the HTTP listener, if one is configured. */
[[nodiscard]] enum err api_server_listen_http(struct api_server *server, struct diag *diag);

/* Starts the gRPC listener, if one is configured. */
[[nodiscard]] enum err api_server_listen_grpc(struct api_server *server, struct diag *diag);
