/* Envoy's runtime: it turns an open circuit's requests away by itself, by its own
 * maintenance mode, and asks nobody. */
#pragma once

#include "agent/internal.h"

enum {
	RUNTIME_WATCHERS_MAX = 256, /* proxies at the same time */
	RUNTIME_NAME_MAX = 256, /* bytes of a layer's name */
	/* Without this agent all requests pass again so soon. It says all of it each
	 * second (AGENT_POLL_MS). */
	RUNTIME_TTL_S = 5,
	/* Envoy cannot count permits: of the requests for a half-open circuit so many
	 * pass as probes, where it has no share. */
	RUNTIME_PROBES_PERCENT = 10,
};

/* With what is on disk; takes back what an agent before this one left in the file. */
void runtime_open(struct agent *agent);
/* Takes all back there: nobody else will. */
void runtime_close(struct agent *agent);
/* The copy changed. */
void runtime_renew(struct agent *agent);
/* Each second. */
void runtime_poll(struct agent *agent);

/* Reads a DiscoveryRequest. The first of a call names the layer; the others say that it
 * was taken, or why not. */
bool runtime_read(struct str message, struct str *ret_name,
    struct str *ret_error);

/* A method of gRPC, RuntimeDiscoveryService/StreamRuntime, and who asked it has left. */
void runtime_take(struct grpc_call *call, struct str message);
void runtime_gone(struct grpc_call *call);
