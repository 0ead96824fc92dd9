/* Runs the validation step of each of regentd's components, without starting them. */
#include "controller/preflight.h"

#include "controller/config/user_url.h"
#include "controller/rpc/admin_server.h"
#include "controller/runtime/credentials.h"
#include "daemon/preflight.h"

static enum err
check_listeners(const struct controller_config *config, struct pki *pki, struct buf *summary,
    struct diag *diag)
{
	const struct cluster_options cluster = { .dir = config->dev ? NULL : config->data_dir,
		.id = config->id,
		.peers = config->members,
		.n_peers = config->n_members,
		.listen = config->peer_address,
		.pki = pki };
	const struct sp_server_config agents = {
		.address = config->agent_address, .pki = pki, .insecure = config->insecure
	};
	const struct http_listener_config http = { .address = config->http_address,
		.pki = pki,
		.insecure = config->insecure,
		.tokens = config->http_tokens };
	struct net_address peer;
	const struct preflight_listener all[] = { { "agent-address", config->agent_address },
		{ "http-address", config->http_address }, { "peer-address", peer.text },
		{ "admin-address", config->admin_address },
		{ "grpc-address", config->grpc_address } };
	enum err e = cluster_check_options(&cluster, config->cluster_name, &peer, diag);

	if (e == OK)
		e = preflight_for_key("agent-address", sp_server_check(&agents, diag), diag);
	if (e == OK)
		e = preflight_http(http, config->grpc_address, diag);
	if (e == OK)
		e = admin_server_check(config, diag);
	return e == OK ? preflight_ports(all, ARRAY_LEN(all), summary, diag) : e;
}

static enum err
check_exporters(const struct controller_config *config, struct diag *diag)
{
	struct decision_log_config decisions = config->log, audit = config->audit_log;
	enum err e = otlp_exporter_check(&config->otlp, diag);

	decisions.directory = audit.directory = config->data_dir;
	audit.audit = true;
	if (e == OK)
		e = decision_log_check(&decisions, diag);
	return e == OK ? decision_log_check(&audit, diag) : e;
}

static enum err
check_client_credentials(const struct controller_config *config, struct diag *diag)
{
	struct pki_proxy *proxy = NULL;
	enum err e = OK;

	if (config->front_proxy[0] != '\0')
		e = preflight_for_key("front-proxy-ca-file",
		    pki_proxy_open(config->front_proxy, config->front_proxy_name, &proxy, diag),
		    diag);
	pki_proxy_free(proxy);
	return e == OK ? user_url_check_servers(config, 0, diag) : e;
}

static void
describe_disk(const struct controller_config *config, struct buf *summary)
{
	/* Reports may use half as much as the history. */
	uint64_t mib = config->db_max_mib + config->metrics_retention_mib +
	    config->history_retention_mib * 3 / 2;

	buf_printf(summary,
	    " Reserves %llu MiB of disk, and uses up to %.1f GiB plus the Raft log and snapshots.",
	    (unsigned long long)config->db_max_mib, (double)mib / 1024);
}

enum err
controller_check_libraries(struct diag *diag)
{
	enum err e = cluster_check_libraft(diag);

	return e == OK ? sp_check_library(diag) : e;
}

enum err
controller_preflight(const struct controller_config *config, struct buf *summary, struct diag *diag)
{
	struct pki *pki = NULL;
	enum err e = controller_check_libraries(diag);

	if (e == OK)
		e = preflight_for_key("pki-dir", credentials_load(config, &pki, diag), diag);
	if (summary != NULL)
		describe_disk(config, summary);
	if (e == OK)
		e = preflight_directory("data-dir", config->data_dir, diag);
	if (e == OK)
		e = check_listeners(config, pki, summary, diag);
	if (e == OK)
		e = check_exporters(config, diag);
	if (e == OK)
		e = check_client_credentials(config, diag);
	if (e == OK)
		e = preflight_expiry(pki, summary, diag);
	/* Only --check fails for this, because a controller can run without its issuer. */
	if (e == OK && summary != NULL && pki != NULL && pki_has_issuer(pki))
		e = preflight_for_key("pki-dir", pki_check_issuer(pki, 0, diag), diag);
	if (summary != NULL && !config->dev && !cluster_is_initialized(config->data_dir))
		buf_printf(summary,
		    "\nRun `regentd init` or `regentd join` before the first "
		    "start, to initialize %s.",
		    config->data_dir);
	pki_close(pki);
	return e;
}
