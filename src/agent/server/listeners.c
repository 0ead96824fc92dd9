/* Starts and stops the agent's HTTP and gRPC listeners. */
#include "agent/server/internal.h"
#include "agent/kubernetes/kubernetes.h"

static void
on_token_reviewed(void *owner)
{
	struct agent_listeners *listeners = owner;

	http_server_resume(listeners->http);
	http_server_resume(listeners->http_unix);
	http_server_resume(listeners->http_pods);
	grpc_server_resume(listeners->grpc);
}

enum err
agent_listeners_open(const struct agent_runtime *runtime, const struct agent_state *state,
    struct breakers *breakers, struct agent_ingest *ingest, struct agent_api *api,
    struct envoy *envoy, const struct agent_sync *sync, struct agent_listeners **ret,
    struct diag *diag)
{
	struct agent_listeners *listeners = mem_zalloc(sizeof(*listeners));
	const struct k8s_client_config kubernetes = agent_kubernetes_config(runtime);
	enum err e = OK;

	listeners->runtime = runtime;
	listeners->state = state;
	listeners->cache = agent_state_cache(state);
	listeners->bundles = agent_state_bundles(state);
	listeners->breakers = breakers;
	listeners->ingest = ingest;
	listeners->api = api;
	listeners->envoy = envoy;
	listeners->sync = sync;
	listeners->watches = circuit_watches_new(runtime->loop, listeners->cache, breakers,
	    input_status_share_observer(agent_state_inputs(state)));
	/* It has its own client, so that applications cannot delay scaling. */
	if (agent_reviews_tokens(runtime->config))
		e = token_reviewer_new(runtime->loop,
		    &(struct token_reviewer_config){ .client = kubernetes,
			.audience = runtime->config->kubernetes_audience,
			.log_warning = daemon_log_warning,
			.on_result = on_token_reviewed,
			.owner = listeners },
		    &listeners->reviewer, diag);
	if (e == OK)
		e = agent_http_listen(listeners, diag);
	if (e == OK)
		e = agent_grpc_listen(listeners, diag);
	if (e == OK)
		*ret = listeners;
	else
		agent_listeners_close(listeners);
	return e;
}

void
agent_listeners_close(struct agent_listeners *listeners)
{
	if (listeners == NULL)
		return;
	circuit_watches_free(listeners->watches);
	http_server_free(listeners->http);
	http_server_free(listeners->http_unix);
	http_server_free(listeners->http_pods);
	grpc_server_free(listeners->grpc);
	token_reviewer_free(listeners->reviewer);
	datagram_close(listeners->proxy_log);
	buf_fini(&listeners->unix_address);
	mem_free(listeners);
}

void
agent_listeners_reload_tls(struct agent_listeners *listeners)
{
	struct diag diag = { 0 };

	if (http_server_reload_tls(listeners->http, &diag) != OK)
		log_error("cannot reload the HTTP certificate: error=%s", diag.text);
}

unsigned
agent_listeners_http_port(const struct agent_listeners *listeners)
{
	return http_server_port(listeners->http);
}
