/* Matches requests against a route table, by linear search. */
#include "net/http/routes.h"

#include <microhttpd.h>

/* Returns true if the route's path matches, and sets `*ret_rest` to the text
 * matched by '*'. */
static bool
route_matches(const struct http_route *route, const char *path, const char **ret_rest)
{
	size_t len = strlen(route->path);

	*ret_rest = "";
	if (len == 0 || route->path[len - 1] != '*')
		return strcmp(route->path, path) == 0;
	if (strncmp(route->path, path, len - 1) != 0 || path[len - 1] == '\0')
		return false;
	*ret_rest = path + len - 1;
	return true;
}

/* HEAD matches a GET route; libmicrohttpd omits the body (RFC 9110, 9.3.2). */
static bool
method_matches(const struct http_route *route, const char *method)
{
	return strcmp(route->method, method) == 0 || strcmp(route->method, "*") == 0 ||
	    (strcmp(method, MHD_HTTP_METHOD_HEAD) == 0 &&
		strcmp(route->method, MHD_HTTP_METHOD_GET) == 0);
}

static void
no_route(const struct http_config *config, const struct http_request *request,
    struct http_response *response)
{
	const char *rest;
	struct buf methods = { 0 };

	for (size_t i = 0; i < config->n_routes; i++) {
		const struct http_route *route = &config->routes[i];

		if (route_matches(route, request->path, &rest))
			buf_printf(&methods, "%s%s%s", methods.len > 0 ? ", " : "", route->method,
			    method_matches(route, MHD_HTTP_METHOD_HEAD) ? ", HEAD" : "");
	}
	if (methods.len == 0) {
		http_fail(response, MHD_HTTP_NOT_FOUND, "no such path: %s", request->path);
		return;
	}
	http_fail(response, MHD_HTTP_METHOD_NOT_ALLOWED, "%s does not support %s", request->path,
	    request->method);
	http_allow(response, buf_cstr(&methods));
	buf_fini(&methods);
}

const struct http_route *
routes_find(const struct http_config *config, struct http_request *request,
    struct http_response *response)
{
	for (size_t i = 0; i < config->n_routes; i++)
		if (route_matches(&config->routes[i], request->path, &request->rest) &&
		    method_matches(&config->routes[i], request->method))
			return &config->routes[i];
	no_route(config, request, response);
	return NULL;
}

unsigned
routes_overload_status(const struct http_config *config, const char *path)
{
	const char *rest;

	for (size_t i = 0; i < config->n_routes; i++)
		if (config->routes[i].any_host && route_matches(&config->routes[i], path, &rest))
			return MHD_HTTP_TOO_MANY_REQUESTS;
	return MHD_HTTP_SERVICE_UNAVAILABLE;
}
