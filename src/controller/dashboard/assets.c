/* Serves the dashboard's static assets: one gzip-compressed HTML page that is
 * embedded at build time, its icon, and its sign-in settings. They contain no
 * data and need no authentication. */
#include "base/embed.h"
#include "controller/dashboard/dashboard.h"
#include "controller/dashboard/page.inc"
#include "controller/runtime/oidc.h"

static const unsigned char page_gz[] = {
#embed "src/controller/dashboard/page.html.gz"
};

static const struct http_field page_fields[] = {
	{ "Content-Security-Policy", PAGE_POLICY },
	{ "X-Content-Type-Options", "nosniff" },
	{ "Referrer-Policy", "no-referrer" },
	{ "Cache-Control", "no-cache" }, /* cache, but revalidate by ETag */
	{ .name = "ETag", .value = PAGE_ETAG },
	{ NULL, NULL },
};

/* Lets the page exchange an authorization code at the OIDC provider. */
static void
allow_token_endpoint(const char *url, struct http_response *response)
{
	struct http_field *fields;

	response->arena = arena_new();
	fields = arena_memdup(response->arena, page_fields, sizeof(page_fields));
	fields[0].value = arena_printf(response->arena, "%s %.*s", PAGE_POLICY,
	    (int)strcspn(url, "?"), url);
	response->fields = fields;
}

void
dashboard_serve_oidc(const struct runtime *rt, struct http_response *response)
{
	const struct oidc_endpoints *endpoints;

	if (rt->oidc == NULL) {
		http_fail(response, 404, "OIDC is not configured (oidc-issuer)");
		return;
	}
	endpoints = oidc_get_endpoints(rt->oidc);
	if (endpoints->authorization[0] == '\0' || endpoints->token[0] == '\0') {
		http_fail(response, 503,
		    "the OIDC provider's sign-in endpoints are unknown: see the controller's log");
		return;
	}
	response->arena = arena_new();
	value_to_json(OBJECT(response->arena,
			  { "client_id", value_string_c(rt->config->oidc.audience) },
			  { "scope", value_string_c(rt->config->oidc.scopes) },
			  { "authorization_endpoint", value_string_c(endpoints->authorization) },
			  { "token_endpoint", value_string_c(endpoints->token) }),
	    JSON_COMPACT, &response->body);
}

void
dashboard_serve_page(const struct runtime *rt, const struct http_request *request,
    struct http_response *response)
{
	if (strstr(http_header(request, "Accept-Encoding"), "gzip") == NULL) {
		http_fail(response, 406,
		    "the dashboard requires gzip encoding (curl --compressed); for a status, use "
		    "`regent status` or /v1/regent/overview");
		return;
	}
	response->content_type = "text/html; charset=utf-8";
	response->fields = page_fields;
	if (rt->oidc != NULL)
		allow_token_endpoint(oidc_get_endpoints(rt->oidc)->token, response);
	if (strcmp(http_header(request, "If-None-Match"), PAGE_ETAG) == 0) {
		response->status = 304;
		return;
	}
	response->encoding = "gzip";
	buf_add(&response->body, (const char *)page_gz, sizeof(page_gz));
}

void
dashboard_serve_icon(void *owner, const struct http_request *request,
    struct http_response *response)
{
	UNUSED(owner);
	UNUSED(request);
	response->content_type = "image/svg+xml";
	buf_add_c(&response->body,
	    "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 24 24\"><rect width=\"24\" "
	    "height=\"24\" rx=\"5\" fill=\"#16756b\"/><path fill=\"none\" stroke=\"#fff\" "
	    "stroke-width=\"1.8\" stroke-linecap=\"round\" stroke-linejoin=\"round\" d=\"M5 "
	    "18h14M5.500 15 4.500 8l4.200 3.500L12 6l3.300 5.500L19.500 8l-1 7z\"/></svg>");
}
