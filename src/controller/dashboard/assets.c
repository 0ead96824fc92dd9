/* Serves the dashboard's static assets: one gzip-compressed HTML page that is
 * embedded at build time, and its icon. They contain no data and need no
 * authentication. */
#include "controller/dashboard/ui.inc"
#include "controller/dashboard/dashboard.h"

static const struct http_field page_fields[] = {
	{ "Content-Security-Policy", PAGE_POLICY },
	{ "X-Content-Type-Options", "nosniff" },
	{ "Referrer-Policy", "no-referrer" },
	{ "Cache-Control", "no-cache" }, /* cache, but revalidate by ETag */
	{ .name = "ETag", .value = PAGE_ETAG },
	{ NULL, NULL },
};

void
dashboard_serve_page(void *owner, const struct http_request *request,
    struct http_response *response)
{
	UNUSED(owner);
	if (strstr(http_header(request, "Accept-Encoding"), "gzip") == NULL) {
		http_fail(response, 406, "the dashboard requires gzip encoding "
		    "(curl --compressed); for a status, use `regent status` "
		    "or /v1/regent/overview");
		return;
	}
	response->content_type = "text/html; charset=utf-8";
	response->fields = page_fields;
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
	buf_add_c(&response->body, "<svg xmlns=\"http://www.w3.org/2000/svg\" "
	    "viewBox=\"0 0 24 24\"><rect width=\"24\" height=\"24\" rx=\"5\" "
	    "fill=\"#16756b\"/><path fill=\"none\" stroke=\"#fff\" "
	    "stroke-width=\"1.8\" stroke-linecap=\"round\" "
	    "stroke-linejoin=\"round\" d=\"M5 18h14M5.500 15 4.500 8l4.200 3.500L12 "
	    "6l3.300 5.500L19.500 8l-1 7z\"/></svg>");
}
