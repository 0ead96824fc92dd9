/* Synchronization with the controllers, the only component that talks to them.
 *
 * The subscription follows one controller at a time and applies its changes to the
 * state cache in revision order. The reporter sends the metric buckets to every
 * controller. Neither blocks: during an outage the agent keeps using its cached state.
 * Call on the event loop thread. */
#pragma once

#include "agent/actuator/actuator.h"
#include "agent/breaker/breakers.h"

struct agent_sync;

typedef void agent_sync_fn(void *arg);

/* Opens the sockets, starts dialing, and registers as the bundle cache's fetcher.
 * `on_change` runs after each change of the state cache. Borrows its dependencies. */
struct agent_sync *agent_sync_open(const struct agent_runtime *runtime, struct agent_state *state,
    struct breakers *breakers, struct actuator *actuator, agent_sync_fn *on_change, void *arg);

/* Closes the sockets and discards unsent reports. Accepts NULL. */
void agent_sync_close(struct agent_sync *sync);

/* Dials all sockets again, for example after a certificate rotation. */
void agent_sync_reconnect(struct agent_sync *sync);

/* Subscribes and registers anew, after a change of what the agent can do. */
void agent_sync_register_again(struct agent_sync *sync);

/* Performs failover, registration, acknowledgment, and the renewal of leases and the
 * certificate. Call once per second. */
void agent_sync_poll(struct agent_sync *sync);

/* Gives the actuator the leases that waited for its revision, and asks the leader to confirm
 * those that it has not claimed yet. Call after actuator_refresh(). */
void agent_sync_claim_leases(struct agent_sync *sync);

/* Flushes the buckets of past seconds to the controllers and the local breakers. With
 * `last`, also flushes the current second and marks the report as the final one. */
void agent_sync_report(struct agent_sync *sync, bool last);

/* Sends the result of polled_metrics_collect(), unless it is undefined. Call it after
 * agent_sync_report(), since controllers take samples only for observed targets. */
void agent_sync_report_samples(struct agent_sync *sync, struct value samples);

/* Sends the result of polled_metrics_collect_cpu_loads(), unless it is undefined. */
void agent_sync_report_cpu_loads(struct agent_sync *sync, struct value loads);

/* Sends the `pod_cpu` of a node agent, unless it is undefined. */
void agent_sync_report_pod_cpu(struct agent_sync *sync, struct value pods);

/* Receives the `pod_cpu` of the node agents, which is valid during the call. */
typedef void agent_pod_cpu_fn(void *arg, struct value nodes);

/* Registers the one callback for the responses to lease requests that have `pod_cpu`. Its argument
 * is that of `on_change`. */
void agent_sync_on_pod_cpu(struct agent_sync *sync, agent_pod_cpu_fn *fn);

/* Returns true while a connected controller has yet to acknowledge a report. */
bool agent_sync_is_reporting(const struct agent_sync *sync);

/* Announces the shutdown to the controller, and stops renewing the leases. */
void agent_sync_goodbye(struct agent_sync *sync);

/* Returns true until the controller has responded to the goodbye. */
bool agent_sync_goodbye_is_pending(const struct agent_sync *sync);

/* Releases the agent's ID, its role in a failover group and its leases. Call it repeatedly after
 * actuator_stop() and agent_sync_goodbye(). Returns true once nothing remains to be released. */
bool agent_sync_release(struct agent_sync *sync);

/* Returns true if the state cache has caught up with the current controller. */
bool agent_sync_is_current(const struct agent_sync *sync);

/* Receives the outcome of a command. The arguments are valid during the call. */
typedef void agent_command_fn(void *arg, enum err e, const char *text, struct value result);

/* Sends an admin command, which is repeated until a controller responds and is applied at
 * most once. Returns ERR_BUSY if SP_REQUESTS_MAX are pending, or ERR_LIMIT if it is too
 * large; `fn` is then not called. */
[[nodiscard]] enum err agent_sync_command(struct agent_sync *sync, const char *cmd,
    struct value args, struct str body, agent_command_fn *fn, void *arg, struct diag *diag);

/* Drops the pending commands without their callbacks. Their sender must call this before
 * agent_sync_close(). */
void agent_sync_cancel_commands(struct agent_sync *sync);

/* Returns the "feed" object of /health, allocated in `arena`. */
struct value agent_sync_status(const struct agent_sync *sync, struct arena *arena);

struct enrollment_plan {
	bool has_certificate;
	const char *url; /* NULL if the agent need not enroll. */
	struct pki_token token;
	struct http_service controllers; /* From join-url, which replaces the token. */
	struct diag token_error; /* With a certificate, an invalid token is not fatal. */
};

/* Runs the part of agent_enroll() that neither connects nor writes. */
[[nodiscard]] enum err agent_plan_enrollment(struct arena *arena, struct agent_config *config,
    struct enrollment_plan *plan, struct diag *diag);

/* Returns the agent's NODE_STATUS (api/node_status.h), allocated in `arena`. */
struct value agent_sync_node_status(const struct agent_sync *sync, struct arena *arena);

/* Obtains a certificate if there is a join token that the agent has not used. Runs before
 * the agent starts. Without a certificate, it blocks until a controller grants or denies the
 * request. With one, it tries once, and a failure is only logged.
 * With join-url, it enrolls at every start, and sets `config->id`.
 * May point `config->pki` to the default directory, allocated in `arena`. */
[[nodiscard]] enum err agent_enroll(struct arena *arena, struct agent_config *config,
    struct diag *diag);
