/* Reads the metrics of this agent's targets: from Kubernetes' resource, custom and
 * external metrics APIs, by scraping their pods and the ingress proxies, and from plugins.
 *
 * Those sources have averaged their values already, so the controllers get the latest
 * sample of each metric rather than a window. A sample from Kubernetes includes the pods
 * that it describes (api/wire/sample.h). Call all functions on the event loop thread. */
#pragma once

#include "agent/kubernetes/kubernetes.h"
#include "agent/plugin/plugin.h"
#include "agent/state/agent_state.h"

struct polled_metrics;

/* Starts polling. `kubernetes` may be NULL. The arguments must outlive the result. */
struct polled_metrics *polled_metrics_new(const struct agent_runtime *runtime,
    struct agent_state *state, struct agent_kubernetes *kubernetes, struct plugins *plugins);

/* Cancels all requests and frees the component. Accepts NULL. */
void polled_metrics_free(struct polled_metrics *metrics);

/* Follows a change of the state cache, within a second. */
void polled_metrics_refresh(struct polled_metrics *metrics);

/* Returns the samples of the targets that have new ones, as {key: {name: sample}} in
 * `arena`, or undefined. What exceeds the size of one report waits for the next call. */
struct value polled_metrics_collect(struct polled_metrics *metrics, struct arena *arena);

/* Takes the `pod_cpu` of the node agents, by their IDs, from the response to a lease request. */
void polled_metrics_add_pod_cpu(struct polled_metrics *metrics, struct value nodes);

/* Returns the new loads of the targets that have or had a surge of CPU, as {key: load} in `arena`,
 * or undefined. */
struct value polled_metrics_collect_cpu_loads(struct polled_metrics *metrics, struct arena *arena);
