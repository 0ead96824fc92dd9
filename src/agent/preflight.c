/* Runs the validation step of each of the agent's components, without starting them. */
#include "agent/preflight.h"

#include "agent/config/plugins.h"
#include "agent/sync/sync.h"
#include "daemon/preflight.h"
#include "kubernetes/client/client.h"
#include "metrics/collect/collect.h"
#include "net/net.h"

/* `config` has the effective pki-dir. */
static enum err
check_connections(const struct agent_config *config, struct arena *arena, struct buf *summary,
    struct diag *diag)
{
	const struct preflight_listener all[] = { { "http-address", config->http_address },
		{ "grpc-address", config->grpc_address },
		{ "pod-http-address", agent_serves_pods(config) ? config->pod_http_address : "" } };
	struct agent_runtime *runtime;
	struct net_address socket;
	enum err e = agent_runtime_open(NULL, config, &runtime, diag);

	if (e != OK)
		return e;
	if (summary != NULL)
		buf_printf(summary, " Agent %s/%s connects to %zu controller%s.", config->region,
		    config->id, runtime->n_controllers, runtime->n_controllers == 1 ? "" : "s");
	e = preflight_http((struct http_listener_config){ .address = config->http_address,
			       .pki = runtime->pki,
			       .insecure = config->insecure,
			       .tokens = config->http_tokens },
	    config->grpc_address, diag);
	if (e == OK && agent_serves_pods(config))
		e = preflight_for_key("pod-http-address",
		    net_address_parse(config->pod_http_address, &socket, diag), diag);
	if (e == OK && config->socket[0] != '\0')
		e = preflight_for_key("socket",
		    net_address_parse(arena_printf(arena, "unix:%s", config->socket), &socket,
			diag),
		    diag);
	if (e == OK)
		e = preflight_ports(all, ARRAY_LEN(all), summary, diag);
	if (e == OK)
		e = preflight_expiry(runtime->pki, summary, diag);
	agent_runtime_close(runtime);
	return e;
}

static enum err
check_identity(struct agent_config config, struct buf *summary, struct diag *diag)
{
	struct arena *arena = arena_new();
	struct enrollment_plan plan;
	enum err e = agent_plan_enrollment(arena, &config, &plan, diag);
	bool needs_enrollment = !plan.has_certificate && plan.url != NULL;

	/* The certificate that enrollment brings will permit remote addresses. */
	if (needs_enrollment) {
		config.pki_dir = "";
		config.insecure = true;
	}
	if (e == OK)
		e = check_connections(&config, arena, summary, diag);
	if (e == OK && needs_enrollment && summary != NULL)
		buf_add_c(summary, " It enrolls at its first start.");
	arena_free(arena);
	return e;
}

static enum err
check_plugin_programs(const struct agent_config *config, struct diag *diag)
{
	struct arena *arena = arena_new();
	struct plugin_configs plugins = { 0 };
	enum err e = plugin_configs_parse(arena, config, &plugins, diag);

	for (size_t i = 0; e == OK && i < plugins.n; i++)
		e = preflight_command("plugins", &plugins.items[i].command, diag);
	arena_free(arena);
	return e;
}

enum err
agent_preflight(const struct agent_config *config, struct buf *summary, struct diag *diag)
{
	struct decision_log_config log = config->log;
	enum err e = sp_check_library(diag);

	log.directory = config->data_dir;
	if (e == OK)
		e = check_identity(*config, summary, diag);
	if (e == OK)
		e = preflight_directory("data-dir", config->data_dir, diag);
	if (e == OK)
		e = preflight_command("scale-command", &config->scale_command, diag);
	if (e == OK)
		e = preflight_command("observe-command", &config->observe_command, diag);
	if (e == OK)
		e = check_plugin_programs(config, diag);
	if (e == OK)
		e = preflight_for_key("sources",
		    collector_set_check(config->sources, config->insecure, diag), diag);
	if (e == OK && (config->kubernetes || agent_reviews_tokens(config)))
		e = k8s_client_check_url(config->kubernetes_url, diag);
	if (e == OK)
		e = decision_log_check(&log, diag);
	return e == OK ? otlp_exporter_check(&config->otlp, diag) : e;
}
