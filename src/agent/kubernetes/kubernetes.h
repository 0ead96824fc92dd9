/* The agent's connection to Kubernetes. It owns the one API client, API discovery and
 * the caches, which the actuator, the polled metrics and the operator share. Call all
 * functions on the event loop thread.
 *
 * Each file of this folder calls only those in earlier lines:
 *
 *   objects.c, pods.c, invalidation.c, create_failures.c
 *   removal_plan.c, shared_pods.c, autoscalers.c, resource_watch.c, scale.c
 *   deletion_cost.c
 *   workload_state.c
 *   workloads.c
 *   kubernetes.c */
#pragma once

#include "agent/runtime/runtime.h"

struct agent_kubernetes;
struct k8s_client;
struct k8s_client_config;
struct k8s_discovery;
struct pod_cache;
struct workloads;

/* Returns the settings for a client of the configured API server. Borrows from `runtime`. */
struct k8s_client_config agent_kubernetes_config(const struct agent_runtime *runtime);

/* Creates the component without waiting for the API server. Sets `*ret` to NULL if
 * Kubernetes is not configured. Borrows `runtime`. Returns ERR_INVAL for an invalid
 * configuration. */
[[nodiscard]] enum err agent_kubernetes_open(const struct agent_runtime *runtime,
    struct agent_kubernetes **ret, struct diag *diag);

/* Frees the component, after all of its users have been closed. Accepts NULL. */
void agent_kubernetes_close(struct agent_kubernetes *kubernetes);

/* Returns the API client. */
struct k8s_client *agent_kubernetes_client(const struct agent_kubernetes *kubernetes);

/* Returns the discovery cache. */
struct k8s_discovery *agent_kubernetes_discovery(const struct agent_kubernetes *kubernetes);

/* Returns the workload cache. */
struct workloads *agent_kubernetes_workloads(const struct agent_kubernetes *kubernetes);

/* Returns the pod cache. */
struct pod_cache *agent_kubernetes_pods(const struct agent_kubernetes *kubernetes);

/* Returns the namespaces to watch, separated by commas, or "" for all. */
const char *agent_kubernetes_namespaces(const struct agent_kubernetes *kubernetes);
