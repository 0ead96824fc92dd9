/* Parses and compares the URLs of outgoing requests. */
#include "net/http/url.h"

#include <arpa/inet.h>
#include <assert.h>
#include <ctype.h>

#include "base/ascii.h"
#include "base/libcurl_init.h"
#include "net/http/origin_check.h"

bool
http_url_is_https(const char *url)
{
	return strncmp(url, "https://", 8) == 0;
}

static bool
url_is_http(const char *url)
{
	return strncmp(url, "http://", 7) == 0 || http_url_is_https(url);
}

static CURLU *
url_new(void)
{
	CURLU *url;

	MUST(libcurl_init());
	url = curl_url();
	assert(url != NULL);
	return url;
}

void
http_url_normalize(const char *url, struct buf *plain, struct buf *all)
{
	static const CURLUPart names[] = { CURLUPART_SCHEME, CURLUPART_HOST, CURLUPART_PORT,
		CURLUPART_PATH, CURLUPART_QUERY };
	char *parts[ARRAY_LEN(names)] = { NULL };
	CURLU *parsed = url_new();
	bool ok;

	ok = curl_url_set(parsed, CURLUPART_URL, url, 0) == CURLUE_OK;
	/* Only the query is optional. */
	for (size_t i = 0; ok && i < ARRAY_LEN(names); i++)
		ok = curl_url_get(parsed, names[i], &parts[i], CURLU_DEFAULT_PORT) == CURLUE_OK ||
		    names[i] == CURLUPART_QUERY;
	if (ok)
		buf_printf(plain, "%s://%s:%s%s", parts[0],
		    strcmp(parts[1], "localhost") == 0 ? "127.0.0.1" : parts[1], parts[2],
		    parts[3]);
	buf_add_str(all, ok ? buf_str(plain) : str_from_c(url));
	if (ok && parts[4] != NULL)
		buf_printf(all, "?%s", parts[4]);
	for (size_t i = 0; i < ARRAY_LEN(names); i++)
		curl_free(parts[i]);
	curl_url_cleanup(parsed);
}

bool
http_url_is_local(const char *url)
{
	CURLU *parts = url_new();
	char *host = NULL;
	bool local;

	local = url_is_http(url) && curl_url_set(parts, CURLUPART_URL, url, 0) == CURLUE_OK &&
	    curl_url_get(parts, CURLUPART_HOST, &host, 0) == CURLUE_OK &&
	    origin_is_loopback(str_from_c(host));
	curl_free(host);
	curl_url_cleanup(parts);
	return local;
}

bool
http_url_is_proxy(const char *url)
{
	static const char *const schemes[] = { "http", "https", "socks4", "socks4a", "socks5",
		"socks5h" };
	CURLU *parts = url_new();
	char *scheme = NULL;
	bool known = false;

	if (curl_url_set(parts, CURLUPART_URL, url, CURLU_NON_SUPPORT_SCHEME) == CURLUE_OK &&
	    curl_url_get(parts, CURLUPART_SCHEME, &scheme, 0) == CURLUE_OK)
		for (size_t i = 0; i < ARRAY_LEN(schemes); i++)
			known |= strcmp(scheme, schemes[i]) == 0;
	curl_free(scheme);
	curl_url_cleanup(parts);
	return known;
}

static const char *
canonical_host(struct arena *arena, const char *text)
{
	size_t len = strlen(text);
	struct in_addr v4;
	char *host;

	if (text[0] == '[')
		return arena_strndup(arena, text + 1, strcspn(text + 1, "]"));
	while (len > 0 && text[len - 1] == '.')
		len--;
	host = arena_strndup(arena, text, len);
	for (size_t i = 0; i < len; i++)
		host[i] = (char)tolower((unsigned char)host[i]);
	if (inet_aton(host, &v4) == 0)
		return host;
	return inet_ntop(AF_INET, &v4, arena_alloc(arena, INET_ADDRSTRLEN), INET_ADDRSTRLEN);
}

/* Returns the part of the URL after its host and port. */
static const char *
find_path(const char *url)
{
	const char *authority = url + strcspn(url, "/");

	authority += strspn(authority, "/");
	return authority + strcspn(authority, "/?#");
}

const char *
http_url_host(struct arena *arena, const char *url)
{
	CURLU *parts = url_new();
	const char *host = NULL;
	char *text = NULL;

	if (url_is_http(url) && curl_url_set(parts, CURLUPART_URL, url, 0) == CURLUE_OK &&
	    curl_url_get(parts, CURLUPART_HOST, &text, 0) == CURLUE_OK)
		host = canonical_host(arena, text);
	curl_free(text);
	curl_url_cleanup(parts);
	return host;
}

const char *
http_url_resolve(struct arena *arena, const char *base, const char *reference)
{
	CURLU *parts = url_new();
	const char *url = "";
	struct buf encoded = { 0 };
	char *text = NULL;

	/* Some servers leave spaces in a file's name unencoded, and curl follows them too. */
	for (const char *p = reference; *p != '\0'; p++)
		buf_add_str(&encoded, *p == ' ' ? STR("%20") : str_from(p, 1));
	if (curl_url_set(parts, CURLUPART_URL, base, 0) == CURLUE_OK &&
	    curl_url_set(parts, CURLUPART_URL, buf_cstr(&encoded), 0) == CURLUE_OK &&
	    curl_url_get(parts, CURLUPART_URL, &text, 0) == CURLUE_OK)
		url = arena_strdup(arena, text);
	buf_fini(&encoded);
	curl_free(text);
	curl_url_cleanup(parts);
	return url;
}

const char *
http_url_root(struct arena *arena, const char *url)
{
	return arena_printf(arena, "%.*s/", (int)(find_path(url) - url), url);
}

/* Appends the percent-decoded path at `p`, and returns the query or fragment after it. */
static const char *
decode_path(const char *p, struct buf *out)
{
	for (; strchr("?#", *p) == NULL; p++) {
		if (p[0] == '%' && ascii_hex(p[1]) >= 0 && ascii_hex(p[2]) >= 0) {
			buf_add_byte(out, (char)(ascii_hex(p[1]) * 16 + ascii_hex(p[2])));
			p += 2;
		} else {
			buf_add_byte(out, *p);
		}
	}
	return p;
}

/* Servers differ in whether they decode before they resolve "..", or decode twice, and in whether
 * a backslash or a semicolon ends a segment. So a path is refused if any of them could climb. */
static bool
may_traverse(const char *path)
{
	static const char *const signs[] = { "/..", "\\", "%" };
	struct buf decoded = { 0 };
	bool found = false;

	decode_path(path, &decoded);
	for (size_t i = 0; i < ARRAY_LEN(signs); i++)
		found |= str_find(buf_str(&decoded), str_from_c(signs[i]), 0) >= 0;
	buf_fini(&decoded);
	return found;
}

bool
http_url_is_within(const char *url, const char *prefix)
{
	size_t slash = strlen(prefix) - 1;

	if (strncmp(url, prefix, slash) != 0)
		return false;
	if (find_path(prefix) == prefix + slash) /* No path leads out of the root. */
		return url[slash] == '/' || url[slash] == '?' || url[slash] == '\0';
	return url[slash] == '/' && !may_traverse(url + slash);
}

bool
http_url_is_s3_object(const char *url)
{
	static const char version[] = "?versionId=";
	const char *p = strchr(url, '?');

	if (p == NULL)
		return true;
	if (strncmp(p, version, strlen(version)) != 0)
		return false;
	/* SeaweedFS appends the version to a path, where "/.." would lead to any other object. */
	for (p += strlen(version); *p != '\0'; p++)
		if (!isalnum((unsigned char)*p) && strchr("-._", *p) == NULL)
			return false;
	return true;
}

const char *
http_url_encode_s3(struct arena *arena, const char *url)
{
	struct buf decoded = { 0 }, encoded = { 0 };
	const char *path = find_path(url), *query = decode_path(path, &decoded), *result;

	buf_add_percent_encoded(&encoded, buf_str(&decoded), "/-._~");
	result = arena_printf(arena, "%.*s%s%s", (int)(path - url), url, buf_cstr(&encoded), query);
	buf_fini(&decoded);
	buf_fini(&encoded);
	return result;
}
