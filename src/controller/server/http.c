/* /metrics and /health, of this member alone; and where agents enrol.
 *
 * /health speaks of the leader's being heard, and of bundles only to who asks for them:
 * whoever restarts what is not healthy would otherwise restart members because of a
 * policy, and end a cluster that works. Everybody may ask for it, also from other
 * machines: who probes there has no certificate. /metrics names targets and
 * circuits, and is for those who may look. */
#include <stdio.h>

#include "controller/dashboard/routes.h"
#include "controller/server/external_metrics.h"
#include "controller/server/internal.h"
#include "controller/server/opa_api.h"

static void
serve_metrics(void *owner, const struct http_request *request,
    struct http_answer *answer)
{
	struct api_server *server = owner;

	UNUSED(request);
	answer->content_type = METRICS_CONTENT_TYPE;
	metrics_render(server->rt->metrics, &answer->body);
}

/* With ?live any answer is good: a restart brings no leader. */
static void
serve_health(void *owner, const struct http_request *request,
    struct http_answer *answer)
{
	struct api_server *server = owner;
	bool well = replica_is_healthy(server->replica);

	if (opa_asks_health(request)) {
		opa_serve_health(request, opa_api_has_bundle(server->opa_api),
		    answer);
		return;
	}
	if (!well && http_query(request, "live") == NULL)
		answer->status = 503;
	buf_printf(&answer->body,
	    "{\"healthy\":%s,\"leader\":%llu,"
	    "\"leader_contact_ms\":%lld,\"revision\":%llu,"
	    "\"stale_ms\":%lld%s}\n",
	    well ? "true" : "false",
	    (unsigned long long)
		cluster_leader(replica_cluster(server->replica)),
	    (long long)
		cluster_leader_contact_ms(replica_cluster(server->replica)),
	    (unsigned long long)replica_revision(server->replica),
	    (long long)cluster_age_ms(replica_cluster(server->replica)),
	    well ? "" :
		   ",\"why\":\"no leader: nothing can be written or decided\"");
}

static void
serve_dashboard(void *owner, const struct http_request *request,
    struct http_answer *answer)
{
	const struct api_server *server = owner;

	dashboard_serve(server->dashboard, request, answer);
}

static void
serve_dashboard_action(void *owner, const struct http_request *request,
    struct http_answer *answer)
{
	const struct api_server *server = owner;

	dashboard_serve_action(server->dashboard, request, answer);
}

static void
serve_opa_api(void *owner, const struct http_request *request,
    struct http_answer *answer)
{
	const struct api_server *server = owner;

	opa_api_serve(server->opa_api, request, answer);
}

static void
serve_bundle(void *owner, const struct http_request *request,
    struct http_answer *answer)
{
	const struct api_server *server = owner;

	opa_api_serve_bundle(server->opa_api, request, answer);
}

static void
serve_enrollment(void *owner, const struct http_request *request,
    struct http_answer *answer)
{
	const struct api_server *server = owner;

	enrollment_serve(server->enrollment, request, answer);
}

static const struct http_route web_routes[] = {
	{ "GET", "/", HTTP_ANYBODY, dashboard_serve_page, "The page for people." },
	{ "GET", "/favicon.ico", HTTP_ANYBODY, dashboard_serve_icon, "Its sign." },
	{ "GET", "/metrics", HTTP_VIEWER, serve_metrics, "OpenMetrics." },
	{ "GET", "/v1/regent/*", HTTP_VIEWER, serve_dashboard,
	    "What the dashboard shows." },
	{ "POST", "/v1/regent/actions/*", HTTP_VIEWER, serve_dashboard_action,
	    "What it can do, for who may." },
	{ "GET", "/v1/keda/*", HTTP_VIEWER, desired_serve_keda,
	    "Replicas of a target, for KEDA." },
	{ "GET", "/apis/external.metrics.k8s.io", HTTP_VIEWER,
	    desired_serve_group, "What Kubernetes asks for first." },
	{ "GET", "/apis/external.metrics.k8s.io/v1beta1", HTTP_VIEWER,
	    desired_serve_resources, "What there is, and whether all is well." },
	{ "GET", "/apis/external.metrics.k8s.io/v1beta1/namespaces/*",
	    HTTP_VIEWER, desired_serve_metric,
	    "Replicas of a target, for Kubernetes' autoscaler." },
	OPA_ROUTES(HTTP_VIEWER, serve_opa_api),
	{ "GET", "/bundles/*", HTTP_VIEWER, serve_bundle,
	    "The active bundle of REGION.tar.gz, for OPAs." },
	{ "POST", "/v1/enroll", HTTP_ANYBODY, serve_enrollment,
	    "An agent's request for a certificate, signed by a token." },
	{ "GET", "/health", HTTP_ANYBODY, serve_health,
	    "200 while a leader is heard; with ?live always." },
};

/* Members, and people who have a role in any region, may look. */
static enum http_role
role_of(void *owner, const struct pki_identity *who)
{
	const struct api_server *server = owner;
	struct rpc_principal person = { .owner = false };

	if (who->kind == PKI_MEMBER)
		return HTTP_VIEWER;
	IGNORE_RESULT(snprintf(person.name, sizeof(person.name), "%s", who->name));
	return who->kind == PKI_OPERATOR &&
		rbac_highest_role(server->replica, &person) != NULL ?
	    HTTP_VIEWER :
	    HTTP_ANYBODY;
}

/* "0.0.0.0" is no place: then it is where the other members find this one. */
static char *
url_of(const struct api_server *server)
{
	const char *at = server->rt->config->http_address, *colon;
	struct buf url = { 0 };
	size_t i = 0;

	if (strncmp(at, "unix:", 5) == 0)
		return NULL;
	if (strncmp(at, "0.0.0.0:", 8) == 0 || strncmp(at, "[::]:", 5) == 0) {
		while (i + 1 < server->rt->config->n_members &&
		    server->rt->config->members[i].id != server->rt->config->id)
			i++;
		at = server->rt->config->members[i].address;
	}
	colon = strrchr(at, ':');
	if (colon == NULL)
		return NULL;
	buf_printf(&url, "%s://%.*s:%u",
	    http_server_is_secure(server->http_server) ? "https" : "http",
	    (int)(colon - at), at, http_server_port(server->http_server));
	return buf_take(&url);
}

struct http_door_config
api_server_auth_config(struct api_server *server, const char *address)
{
	return (struct http_door_config){
		.address = address,
		.insecure = server->rt->config->insecure,
		.pki = server->rt->pki,
		.tokens = server->rt->config->http_tokens,
		.role = role_of,
		.hosts = server->rt->config->http_hosts.items,
		.n_hosts = server->rt->config->http_hosts.n,
		.tell = daemon_tokens_tell,
		.crowded = daemon_crowded_tell,
		.owner = server,
	};
}

enum err
api_server_listen_http(struct api_server *server, struct diag *diag)
{
	const struct http_config config = {
		.door = api_server_auth_config(server,
		    server->rt->config->http_address),
		.proxy = server->rt->proxy,
		.metrics = server->rt->metrics,
		.routes = web_routes,
		.n_routes = ARRAY_LEN(web_routes),
	};
	enum err e;

	if (config.door.address[0] == '\0')
		return OK;
	e = http_server_new(server->rt->loop, &config, &server->http_server,
	    diag);
	if (e == OK)
		server->base_url = url_of(server);
	return e;
}

void
api_server_reload_credentials(struct api_server *server)
{
	struct diag diag = { 0 };

	if (server->http_server != NULL &&
	    http_server_renew(server->http_server, &diag) != OK)
		log_error("HTTP: %s", diag.text);
}
