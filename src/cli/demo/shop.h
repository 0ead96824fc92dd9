/* The demo's workload: a load generator calls the HTTP service `checkout`, which calls the HTTP
 * service `payments` through a circuit. All three run on one thread of their own.
 *
 * A replica of checkout is a worker that serves one request at a time. The agent's hooks set
 * and read their number through files in the working directory. */
#pragma once

#include "base/base.h"

/* The hooks are links to this program, because the host may have no shell. */
#define SHOP_SCALE_HOOK "regent-demo-scale"
#define SHOP_OBSERVE_HOOK "regent-demo-observe"

enum {
	SHOP_REPLICA_RATE = 8, /* requests per second that one replica can serve */
	SHOP_REPLICAS_INITIAL = 3,
	SHOP_REPLICAS_MAX = 24,
	SHOP_QUEUE_MAX = 96, /* waiting requests; checkout responds with 503 beyond this */
};

struct shop;

struct shop_stats {
	unsigned replicas;
	unsigned queued; /* requests that wait for a replica */
	unsigned latency_ms; /* of the latest successful request */
	unsigned payments_failed, payments_rejected; /* calls since the start */
	struct diag error; /* why the latest report to the agent failed; empty if it did not */
};

/* Runs a hook and exits if `program`, which is argv[0], names one. */
void shop_serve_hook(const char *program);
/* Starts the services without load. They use the agent at `agent_port` on loopback. */
[[nodiscard]] enum err shop_new(unsigned agent_port, struct shop **ret, struct diag *diag);
/* Stops the thread and frees the shop. Accepts NULL. */
void shop_free(struct shop *shop);
/* Sets the load, in requests per second. */
void shop_set_load(struct shop *shop, unsigned rate);
/* Makes payments fail every call, or recover. */
void shop_set_outage(struct shop *shop, bool is_down);
/* Returns a recent snapshot of the measurements. */
struct shop_stats shop_get_stats(struct shop *shop);
