/* /metrics and /health, of this member alone; and where agents enrol.
 *
 * /health speaks of the leader's being heard, and of bundles only to who asks for them:
 * whoever restarts what is not healthy would otherwise restart members because of a
 * policy, and end a cluster that works. Everybody may ask for it, also from other
 * machines: who probes there has no certificate. /metrics names targets and
 * circuits, and is for those who may look. */
#include <stdio.h>

#include "controller/server/external_metrics.h"
#include "controller/server/opa_api.h"
#include "controller/dashboard/routes.h"

static void
serve_metrics(void *owner, const struct http_request *request,
    struct http_answer *answer)
{
	struct controller *c = owner;

	UNUSED(request);
	answer->content_type = METRICS_CONTENT_TYPE;
	metrics_render(c->metrics, &answer->body);
}

bool
web_is_well(const struct controller *c)
{
	int64_t contact = cluster_leader_contact_ms(c->cluster);

	return cluster_leader(c->cluster) != 0 && contact >= 0 &&
	    contact < (int64_t)(3 * c->config->election_ms);
}

/* With ?live any answer is good: a restart brings no leader. */
static void
serve_health(void *owner, const struct http_request *request,
    struct http_answer *answer)
{
	struct controller *c = owner;
	bool well = web_is_well(c);

	if (opa_asks_health(request)) {
		opa_serve_health(request, rest_has_bundle(c), answer);
		return;
	}
	if (!well && http_query(request, "live") == NULL)
		answer->status = 503;
	buf_printf(&answer->body, "{\"healthy\":%s,\"leader\":%llu,"
	    "\"leader_contact_ms\":%lld,\"revision\":%llu,"
	    "\"stale_ms\":%lld%s}\n", well ? "true" : "false",
	    (unsigned long long)cluster_leader(c->cluster),
	    (long long)cluster_leader_contact_ms(c->cluster),
	    (unsigned long long)c->applied_revision,
	    (long long)cluster_age_ms(c->cluster), well ? "" :
	    ",\"why\":\"no leader: nothing can be written or decided\"");
}

static const struct http_route web_routes[] = {
	{ "GET", "/", HTTP_ANYBODY, page_serve, "The page for people." },
	{ "GET", "/favicon.ico", HTTP_ANYBODY, page_icon, "Its sign." },
	{ "GET", "/metrics", HTTP_VIEWER, serve_metrics, "OpenMetrics." },
	{ "GET", "/v1/regent/*", HTTP_VIEWER, viewer_serve,
	    "What the dashboard shows." },
	{ "POST", "/v1/regent/act/*", HTTP_VIEWER, viewer_act,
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
	OPA_ROUTES(HTTP_VIEWER, rest_serve),
	{ "GET", "/bundles/*", HTTP_VIEWER, rest_serve_bundle,
	    "The active bundle of REGION.tar.gz, for OPAs." },
	{ "POST", "/v1/enrol", HTTP_ANYBODY, enrol_serve,
	    "An agent's request for a certificate, signed by a token." },
	{ "GET", "/health", HTTP_ANYBODY, serve_health,
	    "200 while a leader is heard; with ?live always." },
};

/* Members, and people who have a role in any region, may look. */
static enum http_role
role_of(void *owner, const struct pki_identity *who)
{
	struct person person = { .owner = false };

	if (who->kind == PKI_MEMBER)
		return HTTP_VIEWER;
	IGNORE_RESULT(snprintf(person.name, sizeof(person.name), "%s", who->name));
	return who->kind == PKI_OPERATOR && people_role(owner, &person) !=
	    NULL ? HTTP_VIEWER : HTTP_ANYBODY;
}

struct web {
	struct http_server *server;
};

/* "0.0.0.0" is no place: then it is where the other members find this one. */
static char *
url_of(const struct controller *c)
{
	const char *at = c->config->http_address, *colon;
	struct buf url = { 0 };
	size_t i = 0;

	if (strncmp(at, "unix:", 5) == 0)
		return NULL;
	if (strncmp(at, "0.0.0.0:", 8) == 0 || strncmp(at, "[::]:", 5) == 0) {
		while (i + 1 < c->config->n_members &&
		    c->config->members[i].id != c->config->id)
			i++;
		at = c->config->members[i].address;
	}
	colon = strrchr(at, ':');
	if (colon == NULL)
		return NULL;
	buf_printf(&url, "%s://%.*s:%u",
	    http_server_is_secure(c->web->server) ? "https" : "http",
	    (int)(colon - at), at, http_server_port(c->web->server));
	return buf_take(&url);
}

struct http_door_config
web_door(struct controller *c, const char *address)
{
	return (struct http_door_config){
		.address = address,
		.insecure = c->config->insecure,
		.pki = c->pki,
		.tokens = c->config->http_tokens,
		.role = role_of,
		.hosts = c->config->http_hosts.items,
		.n_hosts = c->config->http_hosts.n,
		.tell = daemon_tokens_tell,
		.crowded = daemon_crowded_tell,
		.owner = c,
	};
}

enum err
web_open(struct controller *c, struct diag *diag)
{
	const struct http_config config = {
		.door = web_door(c, c->config->http_address),
		.proxy = c->proxy,
		.metrics = c->metrics,
		.routes = web_routes,
		.n_routes = ARRAY_LEN(web_routes),
	};
	const struct ratelimited_warning crowd = { .log = daemon_crowded_tell };
	enum err e = rest_open(c, diag);

	c->scalings = (struct client_quota){ .resource = "streams for KEDA",
		.max = CONTROLLER_SCALINGS_MAX, .warning = crowd };
	c->views = (struct client_quota){
		.resource = "places for a page's questions",
		.max = CONTROLLER_VIEWS_MAX,
		.warning = crowd
	};
	if (e != OK || config.door.address[0] == '\0')
		return e;
	c->web = mem_zalloc(sizeof(*c->web));
	e = http_server_new(&c->loop, &config, &c->web->server, diag);
	if (e == OK)
		c->url = url_of(c);
	return e;
}

void
web_credentials(struct controller *c)
{
	struct diag diag = { 0 };

	if (c->web != NULL && http_server_renew(c->web->server, &diag) != OK)
		log_error("HTTP: %s", diag.text);
}

void
web_close(struct controller *c)
{
	if (c->web != NULL) {
		news_close(c);
		http_server_free(c->web->server);
	}
	rest_close(c);
	mem_free(c->web);
	mem_free(c->url);
	c->web = NULL;
	c->url = NULL;
}
