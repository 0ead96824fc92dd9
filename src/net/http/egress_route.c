/* Proxy selection by the environment variables that curl(1) documents. */
#include "net/http/egress_route.h"

#include <stdlib.h>
#include <strings.h>

/* The first variable that is set for the URL's scheme applies. Like curl, Regent ignores
 * HTTP_PROXY, which a client of a CGI program can set. */
static const struct {
	const char *name;
	bool http, https;
} proxy_variables[] = {
	{ "http_proxy", true, false },
	{ "https_proxy", false, true },
	{ "HTTPS_PROXY", false, true },
	{ "all_proxy", true, true },
	{ "ALL_PROXY", true, true },
};

/* An empty variable counts as unset. */
static const char *
get_variable(const char *name)
{
	const char *value = getenv(name);

	return value == NULL || value[0] == '\0' ? NULL : value;
}

/* An entry of no_proxy is a network, or a domain together with its subdomains. */
static bool
entry_matches(const char *entry, const char *host)
{
	size_t len, host_len = strlen(host);

	if (ip_is_address(host))
		return ip_is_in_network(host, entry);
	entry += entry[0] == '.';
	len = strlen(entry);
	len -= len > 0 && entry[len - 1] == '.';
	return len != 0 && len <= host_len && strncasecmp(host + host_len - len, entry, len) == 0 &&
	    (len == host_len || host[host_len - len - 1] == '.');
}

static bool
is_exempt(struct arena *arena, const char *host)
{
	const char *list = get_variable("no_proxy");
	char *rest, *entry;

	if (list == NULL)
		list = get_variable("NO_PROXY");
	if (list == NULL)
		return false;
	for (rest = arena_strdup(arena, list); (entry = strsep(&rest, ", \t")) != NULL;)
		if (entry_matches(entry, host))
			return true;
	return strcmp(list, "*") == 0;
}

static enum err
find_in_environment(const char *url, struct arena *arena, struct egress_route *route,
    struct diag *diag)
{
	if (is_exempt(arena, route->host))
		return OK;
	for (size_t i = 0; i < ARRAY_LEN(proxy_variables); i++) {
		const char *value = get_variable(proxy_variables[i].name);

		if (value == NULL ||
		    !(http_url_is_https(url) ? proxy_variables[i].https : proxy_variables[i].http))
			continue;
		route->proxy = arena_printf(arena, "%s%s",
		    strstr(value, "://") == NULL ? "http://" : "", value);
		/* libcurl's own error would quote the value, with its password. */
		if (!http_url_is_proxy(route->proxy))
			return err_set(diag, ERR_INVAL,
			    "the variable %s is not a URL such as http://proxy.example:3128",
			    proxy_variables[i].name);
		break;
	}
	return OK;
}

/* Programs differ in which spelling they prefer, so an unset one gets the list of the other. */
static const char *
extend_exemptions(struct arena *arena, const char *list, const char *other_spelling)
{
	const char *cluster = get_variable("KUBERNETES_SERVICE_HOST");
	const char *local = "localhost,127.0.0.1,::1";

	if (cluster != NULL)
		local = arena_printf(arena, "%s,%s", local, cluster);
	if (list == NULL)
		list = other_spelling;
	if (list == NULL)
		return local;
	/* The star is a wildcard only if it stands alone. */
	return strcmp(list, "*") == 0 ? "*" : arena_printf(arena, "%s,%s", list, local);
}

void
egress_route_exempt_local_hosts(void)
{
	bool has_proxy = get_variable("HTTP_PROXY") != NULL; /* Python and Go obey it. */
	const char *lower, *upper;
	struct arena *arena;

	for (size_t i = 0; i < ARRAY_LEN(proxy_variables); i++)
		has_proxy |= get_variable(proxy_variables[i].name) != NULL;
	if (!has_proxy)
		return;
	arena = arena_new();
	lower = extend_exemptions(arena, get_variable("no_proxy"), get_variable("NO_PROXY"));
	upper = extend_exemptions(arena, get_variable("NO_PROXY"), get_variable("no_proxy"));
	MUST(setenv("no_proxy", lower, 1) == 0);
	MUST(setenv("NO_PROXY", upper, 1) == 0);
	arena_free(arena);
}

bool
http_proxy_is_valid(const char *proxy)
{
	return strcmp(proxy, HTTP_PROXY_NONE) == 0 || strcmp(proxy, HTTP_PROXY_ENVIRONMENT) == 0 ||
	    http_url_is_proxy(proxy);
}

/* To a proxy, each of these hosts would mean the proxy's own machine. */
static bool
is_loopback(const char *host)
{
	static const char *const networks[] = { "127.0.0.0/8", "::1", "0.0.0.0", "::" };

	for (size_t i = 0; i < ARRAY_LEN(networks); i++)
		if (ip_is_in_network(host, networks[i]))
			return true;
	return strcmp(host, "localhost") == 0 || str_ends_with(str_from_c(host), STR(".localhost"));
}

static enum err
check_route(const struct egress_route *route, const struct egress_allowlist *allowlist,
    struct diag *diag)
{
	const char *address = strcmp(route->host, "localhost") == 0 ? "127.0.0.1" : route->host;

	if (route->proxy != NULL)
		return egress_allowlist_check_proxied(allowlist, route->host, diag);
	return ip_is_address(address) ? egress_allowlist_check(allowlist, address, diag) : OK;
}

enum err
egress_route_find(const char *url, const char *proxy, const struct egress_allowlist *allowlist,
    struct arena *arena, struct egress_route *ret, struct diag *diag)
{
	struct egress_route route = { .host = http_url_host(arena, url) };
	enum err e = OK;

	if (route.host == NULL)
		return err_set(diag, ERR_INVAL,
		    "the URL is malformed, or does not start with http:// or https://");
	if (proxy == NULL || strcmp(proxy, HTTP_PROXY_NONE) == 0 || is_loopback(route.host))
		route.proxy = NULL;
	else if (strcmp(proxy, HTTP_PROXY_ENVIRONMENT) == 0)
		e = find_in_environment(url, arena, &route, diag);
	else
		route.proxy = proxy;
	if (e == OK && allowlist != NULL)
		e = check_route(&route, allowlist, diag);
	if (e == OK)
		*ret = route;
	return e;
}
