/* The controller's HTTP listener: the route table, /health and /metrics.
 *
 * /health checks for a leader, and for bundles only on request. Otherwise a
 * supervisor would restart members because of a bad policy and take down a
 * working cluster. It needs no authentication, because probes have no
 * certificate. /metrics names targets and circuits, so it is filtered by the
 * roles of the client. */
#include <stdio.h>

#include "controller/dashboard/routes.h"
#include "controller/runtime/oidc.h"
#include "controller/server/external_metrics.h"
#include "controller/server/internal.h"
#include "controller/server/opa_api.h"

/* The labels that name the owner of a series, if they come first. */
static const struct {
	const char *prefix;
	bool is_object;
} owner_labels[] = {
	{ "target=\"", true },
	{ "circuit=\"", true },
	{ "object=\"", true },
	{ "scope=\"", true },
	{ "region=\"", false },
	{ "document=\"", false },
};

/* A series without an owner describes all regions, so it needs a global role. */
static bool
series_is_visible(const void *access, struct str labels)
{
	for (size_t i = 0; i < ARRAY_LEN(owner_labels); i++) {
		struct str prefix = str_from_c(owner_labels[i].prefix), owner;

		if (!str_starts_with(labels, prefix))
			continue;
		owner = str_from(labels.p + prefix.len,
		    (size_t)str_find(labels, STR("\""), prefix.len) - prefix.len);
		return state_access_can_read(access,
		    owner_labels[i].is_object ? owner : state_path_scope(owner).region);
	}
	return state_access_can_read(access, STR("*"));
}

static void
serve_metrics(void *owner, const struct http_request *request, struct http_response *response)
{
	struct api_server *server = owner;
	struct arena *arena = arena_new();
	const struct state_access *access;
	struct rpc_principal principal;
	struct http_principal client;

	http_get_principal(request, &client);
	access = rbac_load(server->replica, desired_principal(server->rt, &client, &principal),
	    arena);
	response->content_type = METRICS_CONTENT_TYPE;
	metrics_render_filtered(server->rt->metrics, access == NULL ? NULL : series_is_visible,
	    access, &response->body);
	arena_free(arena);
}

/* With ?live the status is always 200, because a restart does not bring back a
 * leader, and a slow policy would get one leader after another killed. */
static void
serve_health(void *owner, const struct http_request *request, struct http_response *response)
{
	struct api_server *server = owner;
	const char *reason = health_unready_reason(server->health);
	bool healthy = reason == NULL;

	if (opa_is_health_query(request)) {
		opa_serve_health(request, opa_api_has_bundle(server->opa_api), response);
		return;
	}
	if (!healthy && http_query(request, "live") == NULL)
		response->status = 503;
	buf_printf(&response->body,
	    "{\"healthy\":%s,\"leader\":%llu,"
	    "\"leader_contact_ms\":%lld,\"revision\":%llu,"
	    "\"stale_ms\":%lld",
	    healthy ? "true" : "false",
	    (unsigned long long)cluster_leader(replica_cluster(server->replica)),
	    (long long)cluster_leader_contact_ms(replica_cluster(server->replica)),
	    (unsigned long long)replica_revision(server->replica),
	    (long long)cluster_staleness_ms(replica_cluster(server->replica)));
	if (!healthy)
		buf_printf(&response->body, ",\"reason\":\"%s\"", reason);
	buf_add_c(&response->body, "}\n");
}

static void
serve_page(void *owner, const struct http_request *request, struct http_response *response)
{
	const struct api_server *server = owner;

	dashboard_serve_page(server->rt, request, response);
}

static void
serve_oidc(void *owner, const struct http_request *request, struct http_response *response)
{
	const struct api_server *server = owner;

	UNUSED(request);
	dashboard_serve_oidc(server->rt, response);
}

static void
serve_dashboard(void *owner, const struct http_request *request, struct http_response *response)
{
	const struct api_server *server = owner;

	dashboard_serve(server->dashboard, request, response);
}

static void
serve_dashboard_action(void *owner, const struct http_request *request,
    struct http_response *response)
{
	const struct api_server *server = owner;

	dashboard_serve_action(server->dashboard, request, response);
}

static void
serve_opa_api(void *owner, const struct http_request *request, struct http_response *response)
{
	const struct api_server *server = owner;

	opa_api_serve(server->opa_api, request, response);
}

static void
serve_bundle(void *owner, const struct http_request *request, struct http_response *response)
{
	const struct api_server *server = owner;

	opa_api_serve_bundle(server->opa_api, request, response);
}

static void
serve_enrollment(void *owner, const struct http_request *request, struct http_response *response)
{
	const struct api_server *server = owner;

	enrollment_serve(server->enrollment, request, response);
}

static const struct http_route routes[] = {
	{ "GET", "/", HTTP_PUBLIC, serve_page, "Serve the dashboard." },
	{ "GET", "/favicon.ico", HTTP_PUBLIC, dashboard_serve_icon, "Serve the dashboard's icon." },
	{ "GET", "/v1/oidc", HTTP_PUBLIC, serve_oidc,
	    "Get the settings for signing in to the dashboard." },
	{ "GET", "/metrics", HTTP_READ, serve_metrics, "OpenMetrics." },
	{ "GET", "/v1/regent/*", HTTP_READ, serve_dashboard, "Read dashboard data." },
	{ "POST", "/v1/regent/actions/*", HTTP_READ, serve_dashboard_action,
	    "Perform an operator action." },
	{ "GET", "/v1/keda/*", HTTP_READ, desired_serve_keda,
	    "Get a target's desired replicas, for KEDA." },
	{ "GET", "/apis/external.metrics.k8s.io", HTTP_READ, desired_serve_group,
	    "Describe the External Metrics API group." },
	{ "GET", "/apis/external.metrics.k8s.io/v1beta1", HTTP_READ, desired_serve_resources,
	    "List the external metrics." },
	{ "GET", "/apis/external.metrics.k8s.io/v1beta1/namespaces/*", HTTP_READ,
	    desired_serve_metric, "Get a target's desired replicas, for the HPA." },
	OPA_ROUTES(HTTP_READ, serve_opa_api),
	{ "GET", "/bundles/*", HTTP_READ, serve_bundle,
	    "Download a region's active bundle as REGION.tar.gz." },
	{ "POST", "/v1/enroll", HTTP_PUBLIC, serve_enrollment,
	    "Enroll an agent with a join token or a service account token." },
	{ "GET", "/health", HTTP_PUBLIC, serve_health,
	    "Return 200 if there is a leader; always with ?live." },
};

/* Grants the viewer role to members, and to operators with a role in any region. */
static enum http_role
get_http_role(void *owner, const struct pki_identity *identity)
{
	const struct api_server *server = owner;
	struct rpc_principal principal = { .owner = false };

	if (identity->kind == PKI_MEMBER)
		return HTTP_VIEWER;
	(void)snprintf(principal.name, sizeof(principal.name), "%s", identity->name);
	return identity->kind == PKI_OPERATOR &&
		rbac_highest_role(server->replica, &principal) != NULL ?
	    HTTP_VIEWER :
	    HTTP_ANONYMOUS;
}

static enum err
authenticate_token(void *owner, struct str token, struct http_principal *client, struct diag *diag)
{
	const struct api_server *server = owner;
	struct rpc_principal principal;
	struct http_user user;
	enum err e = oidc_authenticate(server->rt->oidc, token, &user, diag);

	if (e != OK)
		return e;
	principal_from_user(&user, &principal);
	if (rbac_require_any_role(server->replica, &principal, diag) != OK)
		return ERR_REFUSED;
	client->role = HTTP_VIEWER;
	client->user = memcpy(mem_alloc(sizeof(user)), &user, sizeof(user));
	return OK;
}

/* Builds the advertised URL. For a wildcard address it uses this member's peer host. */
static char *
build_url(const struct api_server *server)
{
	const char *at = server->rt->config->http_address, *colon;
	struct buf url = { 0 };
	size_t i = 0;

	if (strncmp(at, "unix:", 5) == 0)
		return NULL;
	if (at[0] == ':' || strncmp(at, "0.0.0.0:", 8) == 0 || strncmp(at, "[::]:", 5) == 0) {
		while (i + 1 < server->rt->config->n_members &&
		    server->rt->config->members[i].id != server->rt->config->id)
			i++;
		at = server->rt->config->members[i].address;
	}
	colon = strrchr(at, ':');
	if (colon == NULL)
		return NULL;
	buf_printf(&url, "%s://%.*s:%u",
	    http_server_is_secure(server->http_server) ? "https" : "http", (int)(colon - at), at,
	    http_server_port(server->http_server));
	return buf_take(&url);
}

struct http_listener_config
api_server_auth_config(struct api_server *server, const char *address)
{
	return (struct http_listener_config){
		.address = address,
		.insecure = server->rt->config->insecure,
		.pki = server->rt->pki,
		.tokens = server->rt->config->http_tokens,
		.role = get_http_role,
		.authenticate = server->rt->oidc == NULL ? NULL : authenticate_token,
		.hosts = server->rt->config->http_hosts.items,
		.n_hosts = server->rt->config->http_hosts.n,
		.on_tokens_reload = daemon_log_token_reload,
		.on_overload = daemon_log_warning,
		.owner = server,
	};
}

enum err
api_server_listen_http(struct api_server *server, struct diag *diag)
{
	const struct http_config config = {
		.listener = api_server_auth_config(server, server->rt->config->http_address),
		.proxy = server->rt->proxy,
		.metrics = server->rt->metrics,
		.routes = routes,
		.n_routes = ARRAY_LEN(routes),
	};
	enum err e;

	if (config.listener.address[0] == '\0')
		return OK;
	e = http_server_new(server->rt->loop, &config, &server->http_server, diag);
	if (e == OK)
		server->base_url = build_url(server);
	return e;
}

void
api_server_reload_credentials(struct api_server *server)
{
	struct diag diag = { 0 };

	if (server->http_server != NULL && http_server_reload_tls(server->http_server, &diag) != OK)
		log_error("cannot reload HTTP credentials: error=%s", diag.text);
}
