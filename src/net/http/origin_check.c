/* Protection against cross-site request forgery (CSRF) and DNS rebinding.
 *
 * Any page in a local browser can send requests to loopback listeners, and a
 * page whose name is rebound to 127.0.0.1 can also read the responses. The Host
 * and Origin headers reveal both: legitimate local clients use localhost or a
 * loopback address, and remote ones use an IP address or one of the server's
 * names. */
#include "net/http/origin_check.h"

#include <strings.h>

bool
origin_is_name(struct str host, const char *name)
{
	return host.len != 0 && host.len == strlen(name) &&
	    strncasecmp(host.p, name, host.len) == 0;
}

/* Accepts "127.0.0.1" but not "127.evil.example". */
static bool
is_loopback(struct str text)
{
	for (size_t i = 0; i < text.len; i++)
		if (text.p[i] != '.' && (text.p[i] < '0' || text.p[i] > '9'))
			return false;
	return str_starts_with(text, STR("127."));
}

bool
origin_is_loopback(struct str host)
{
	ptrdiff_t port = str_find(host, STR(":"), 0);

	if (str_starts_with(host, STR("[")))
		return str_eq_c(host, "[::1]") || str_starts_with(host, STR("[::1]:"));
	if (port >= 0)
		host.len = (size_t)port;
	return origin_is_name(host, "localhost") || is_loopback(host);
}

bool
origin_url_is_loopback(struct str url)
{
	ptrdiff_t at = str_find(url, STR("://"), 0);

	return at >= 0 && origin_is_loopback(str_from(url.p + at + 3, url.len - (size_t)at - 3));
}

struct str
origin_host(struct str host)
{
	ptrdiff_t end = str_find(host, STR("]"), 0);

	if (str_starts_with(host, STR("[")) && end > 0)
		return str_from(host.p + 1, (size_t)end - 1);
	end = str_find(host, STR(":"), 0);
	return end < 0 ? host : str_from(host.p, (size_t)end);
}

bool
origin_is_rebinding_safe(struct str host)
{
	struct str name = origin_host(host);
	bool digits = true, dots = false;

	if (name.len == 0)
		return false;
	if (str_starts_with(host, STR("["))) /* Accept "[::1]" but not "[::1].evil". */
		return name.p + name.len + 1 == host.p + host.len || name.p[name.len + 1] == ':';
	for (size_t i = 0; i < name.len; i++) {
		digits = digits && (name.p[i] == '.' || (name.p[i] >= '0' && name.p[i] <= '9'));
		dots = dots || name.p[i] == '.';
	}
	return digits || !dots;
}

bool
origin_url_matches(struct str url, struct str host)
{
	ptrdiff_t at = str_find(url, STR("://"), 0);

	return at >= 0 && host.len != 0 &&
	    str_eq(str_from(url.p + at + 3, url.len - (size_t)at - 3), host);
}
