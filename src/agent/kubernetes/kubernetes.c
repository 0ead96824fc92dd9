/* Constructs the Kubernetes client and the caches that depend on it. */
#include "agent/kubernetes/kubernetes.h"

#include "agent/config/ingress_proxies.h"
#include "agent/kubernetes/invalidation.h"
#include "agent/kubernetes/pods.h"
#include "agent/kubernetes/workloads.h"
#include "kubernetes/client/discovery.h"

struct agent_kubernetes {
	char *namespaces, *pod_namespaces;
	struct k8s_client *client;
	struct k8s_discovery *discovery;
	struct pod_cache *pods;
	struct workloads *workloads;
};

static void
on_discovery_refreshed(void *owner)
{
	const struct agent_kubernetes *kubernetes = owner;

	workloads_invalidate(kubernetes->workloads, NULL);
}

struct k8s_client_config
agent_kubernetes_config(const struct agent_runtime *runtime)
{
	return (struct k8s_client_config){
		.url = runtime->config->kubernetes_url,
		.token_file = runtime->config->kubernetes_token,
		.ca_file = runtime->config->kubernetes_ca,
		.metrics = runtime->metrics,
	};
}

enum err
agent_kubernetes_open(const struct agent_runtime *runtime, struct agent_kubernetes **ret,
    struct diag *diag)
{
	const struct agent_config *config = runtime->config;
	const struct k8s_client_config client_config = agent_kubernetes_config(runtime);
	struct agent_kubernetes *kubernetes;
	struct k8s_client *client = NULL;
	struct buf namespaces = { 0 };
	enum err e;

	if (!config->kubernetes) {
		*ret = NULL;
		return OK;
	}
	e = agent_config_namespaces(config, &namespaces, diag);
	if (e == OK)
		e = k8s_client_new(runtime->loop, &client_config, &client, diag);
	if (e != OK) {
		buf_fini(&namespaces);
		return e;
	}
	kubernetes = mem_zalloc(sizeof(*kubernetes));
	kubernetes->namespaces = buf_take(&namespaces);
	kubernetes->client = client;
	kubernetes->discovery = k8s_discovery_new(client, on_discovery_refreshed, kubernetes);
	kubernetes->pod_namespaces = ingress_proxies_add_namespaces(config, kubernetes->namespaces);
	kubernetes->pods = pod_cache_new(client, kubernetes->pod_namespaces);
	kubernetes->workloads = workloads_new(client, kubernetes->discovery, kubernetes->pods,
	    kubernetes->namespaces);
	*ret = kubernetes;
	return OK;
}

void
agent_kubernetes_close(struct agent_kubernetes *kubernetes)
{
	if (kubernetes == NULL)
		return;
	workloads_free(kubernetes->workloads);
	pod_cache_free(kubernetes->pods);
	k8s_discovery_free(kubernetes->discovery);
	k8s_client_free(kubernetes->client);
	mem_free(kubernetes->namespaces);
	mem_free(kubernetes->pod_namespaces);
	mem_free(kubernetes);
}

struct k8s_client *
agent_kubernetes_client(const struct agent_kubernetes *kubernetes)
{
	return kubernetes->client;
}

struct k8s_discovery *
agent_kubernetes_discovery(const struct agent_kubernetes *kubernetes)
{
	return kubernetes->discovery;
}

struct workloads *
agent_kubernetes_workloads(const struct agent_kubernetes *kubernetes)
{
	return kubernetes->workloads;
}

struct pod_cache *
agent_kubernetes_pods(const struct agent_kubernetes *kubernetes)
{
	return kubernetes->pods;
}

const char *
agent_kubernetes_namespaces(const struct agent_kubernetes *kubernetes)
{
	return kubernetes->namespaces;
}
