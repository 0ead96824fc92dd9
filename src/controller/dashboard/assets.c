/* The page for people, which every member serves at `/`: src/controller/dashboard/ui, as its
 * `embed.sh` made one document of it. It says nothing by itself, so everybody may have it; what
 * it then asks for takes a role. */
#include "controller/dashboard/ui.inc"
#include "controller/dashboard/dashboard.h"

static const struct http_field page_fields[] = {
	{ "Content-Security-Policy", PAGE_POLICY },
	{ "X-Content-Type-Options", "nosniff" },
	{ "Referrer-Policy", "no-referrer" },
	{ "Cache-Control", "no-cache" }, /* it is kept, and asked about each time */
	{ .name = "ETag", .value = PAGE_ETAG },
	{ NULL, NULL },
};

void
dashboard_serve_page(void *owner, const struct http_request *request,
    struct http_answer *answer)
{
	UNUSED(owner);
	if (strstr(http_header(request, "Accept-Encoding"), "gzip") == NULL) {
		http_fail(answer, 406, "this page is for browsers, and packed "
		    "(curl --compressed); `regent status`, or /v1/regent/overview, "
		    "tells how all stands");
		return;
	}
	answer->content_type = "text/html; charset=utf-8";
	answer->fields = page_fields;
	if (strcmp(http_header(request, "If-None-Match"), PAGE_ETAG) == 0) {
		answer->status = 304;
		return;
	}
	answer->encoding = "gzip";
	buf_add(&answer->body, (const char *)page_gz, sizeof(page_gz));
}

void
dashboard_serve_icon(void *owner, const struct http_request *request,
    struct http_answer *answer)
{
	UNUSED(owner);
	UNUSED(request);
	answer->content_type = "image/svg+xml";
	buf_add_c(&answer->body, "<svg xmlns=\"http://www.w3.org/2000/svg\" "
	    "viewBox=\"0 0 24 24\"><rect width=\"24\" height=\"24\" rx=\"5\" "
	    "fill=\"#16756b\"/><path fill=\"none\" stroke=\"#fff\" "
	    "stroke-width=\"1.8\" stroke-linecap=\"round\" "
	    "stroke-linejoin=\"round\" d=\"M5 18h14M5.500 15 4.500 8l4.200 3.500L12 "
	    "6l3.300 5.500L19.500 8l-1 7z\"/></svg>");
}
