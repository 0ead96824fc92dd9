/* Tests the description of a server, the scope of its credentials, and the route to it. */
#include <stdlib.h>

#include "net/http/service.h"
#include "unit/harness.h"

enum { ALL_FLAGS = HTTP_SERVICE_ALLOW | HTTP_SERVICE_S3 | HTTP_SERVICE_PREFIX };

TEST(a_path_may_contain_spaces)
{
	const struct str text = STR("https://a/  ca=/my files/ca.pem  allow=eu token=/a=b");
	struct arena *arena = arena_new();
	struct http_service service;

	assert_int_equal(http_service_parse(text, ALL_FLAGS, arena, &service, NULL), OK);
	assert_string_equal(service.access.ca_file, "/my files/ca.pem");
	assert_string_equal(service.token_file, "/a=b");
	assert_true(str_eq_c(http_service_option(text, "allow"), "eu"));
	assert_int_equal(http_service_parse(text, 0, arena, &service, NULL), ERR_INVAL);
	arena_free(arena);
}

TEST(invalid_description_is_refused_without_being_quoted)
{
	static const struct {
		const char *text, *error;
	} cases[] = {
		{ "ftp://s3cret@a/", "https://" },
		{ " https://a/", "https://" },
		{ "https://a", "slash" },
		{ "https://a/?s3cret/", "query" },
		{ "https://a/ s3cret", "OPTION=VALUE" },
		{ "https://a/ token=s3cret", "token file" },
		{ "https://a/ token=/dev/null", "regular" },
		{ "https://a/ allow=", "one value" },
		{ "https://a/ allow=eu allow=us", "one value" },
		{ "https://a/ ca=/missing", "ca file" },
		{ "https://a/ pki=/missing", "ca.pem" },
		{ "http://a/ ca=/etc/passwd", "https" },
		{ "https://a/ proxy=ftp://u:s3cret@p", "proxy" },
		{ "https://a/ proxy=enviroment", "proxy" },
		{ "https://a/ s3-key=k", "s3-region" },
		{ "https://a/ s3-key=k s3-region=a:iam", "s3-region" },
		{ "https://a/ s3-key=k s3-region=a token=t", "exclude" },
		{ "https://a/ s3-key=/etc/passwd s3-region=a", "aws_access_key_id" },
	};

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		struct diag diag = { 0 };

		if (http_service_check("k", str_from_c(cases[i].text), ALL_FLAGS, &diag) !=
			ERR_INVAL ||
		    strstr(diag.text, cases[i].error) == NULL ||
		    strstr(diag.text, "s3cret") != NULL)
			fail_msg("%s: %s", cases[i].text, diag.text);
	}
}

TEST(no_spelling_leads_out_of_a_prefix)
{
	static const char *const paths[] = { "", "-evil/b", "/../b", "/a/../../b", "/%2e%2E/b",
		"/.%2e/b", "/a%2f..%2f..%2fb", "/..;/b", "/a\\..\\..\\b", "/a%5c..",
		"/%252e%252e/b" };
	static const char *const hosts[] = { "https://s3.evil/", "https://s3@evil/",
		"https://s3:x@evil/", "https://s3:8443/", "https://s3\\@evil/", "http://s3/" };
	struct arena *arena = arena_new();

	for (size_t i = 0; i < ARRAY_LEN(paths); i++)
		if (http_url_is_within(arena_printf(arena, "https://s3/eu%s", paths[i]),
			"https://s3/eu/"))
			fail_msg("%s", paths[i]);
	for (size_t i = 0; i < ARRAY_LEN(hosts); i++)
		if (http_url_is_within(hosts[i], "https://s3/"))
			fail_msg("%s", hosts[i]);
	assert_true(http_url_is_within("https://s3/eu/a%2Fb/v1..2?ref=/..", "https://s3/eu/"));
	assert_true(http_url_is_within("https://s3", "https://s3/"));
	arena_free(arena);
}

/* Returns true if `url` is allowed, and goes through the proxy. */
static bool
is_proxied(const struct egress_allowlist *allowlist, const char *url)
{
	struct arena *arena = arena_new();
	struct egress_route route;
	bool proxied = egress_route_find(url, "http://p", allowlist, arena, &route, NULL) == OK &&
	    route.proxy != NULL;

	arena_free(arena);
	return proxied;
}

TEST(loopback_is_never_proxied)
{
	static const char *const urls[] = { "http://LocalHost./", "http://a.localhost/",
		"http://127.1/", "http://2130706433/", "http://%30x7f.1./", "http://[0::1]/",
		"http://[::ffff:127.0.0.1]/", "http://0/" };

	for (size_t i = 0; i < ARRAY_LEN(urls); i++)
		if (is_proxied(NULL, urls[i]))
			fail_msg("%s", urls[i]);
	assert_true(is_proxied(NULL, "http://localhost.example/"));
}

TEST(a_tenant_reaches_only_listed_hosts_through_a_proxy)
{
	static const char *const refused[] = { "http://git.example.evil/", "http://a.git.example/",
		"http://evilcdn.example/", "http://cdn.example/", "http://git.example@evil/",
		"http://evil#.cdn.example/", "http://evil%2f.cdn.example/", "http://10.2.0.1/",
		"http://evil\xef\xbc\x8f.cdn.example/", "http://8.8.8.8/" };
	struct egress_allowlist tenant = { .fallback = EGRESS_PUBLIC };

	assert_false(is_proxied(&tenant, "http://git.example/"));
	assert_false(is_proxied(&tenant, "http://8.8.8.8/"));
	assert_int_equal(egress_allowlist_add(&tenant, "git.example", NULL), OK);
	assert_int_equal(egress_allowlist_add(&tenant, "*.cdn.example", NULL), OK);
	assert_int_equal(egress_allowlist_add(&tenant, "10.1.0.0/16", NULL), OK);
	assert_true(is_proxied(&tenant, "https://GIT.example.:8443/"));
	assert_true(is_proxied(&tenant, "http://a.b.cdn.example/"));
	assert_true(is_proxied(&tenant, "http://10.1.2.3/"));
	for (size_t i = 0; i < ARRAY_LEN(refused); i++)
		if (is_proxied(&tenant, refused[i]))
			fail_msg("%s", refused[i]);
}

TEST(a_listed_host_opens_no_private_address_to_a_tenant)
{
	struct egress_allowlist tenant = { .fallback = EGRESS_PUBLIC };

	assert_int_equal(egress_allowlist_add(&tenant, "git", NULL), OK);
	assert_int_equal(egress_allowlist_check_resolved(&tenant, "git", "8.8.8.8", NULL), OK);
	assert_int_equal(egress_allowlist_check_resolved(&tenant, "git", "10.2.0.1", NULL),
	    ERR_DENIED);
	assert_int_equal(egress_allowlist_check_resolved(&tenant, "other", "8.8.8.8", NULL),
	    ERR_DENIED);
}

TEST(a_proxy_is_not_asked_for_a_metadata_address)
{
	const struct egress_allowlist admin = { .fallback = EGRESS_WITH_HOST };

	assert_true(is_proxied(&admin, "http://any.example/"));
	assert_false(is_proxied(&admin, "http://169.254.169.254./"));
	assert_false(is_proxied(&admin, "http://0xa9fea9fe/"));
}

/* Returns the route to `url` under the NAME=VALUE settings, which semicolons separate. */
static const char *
route_with(struct arena *arena, const char *settings, const char *url)
{
	char *rest = arena_strdup(arena, settings), *setting;
	struct egress_route route;
	struct diag diag = { 0 };
	enum err e;

	assert_int_equal(clearenv(), 0);
	while ((setting = strsep(&rest, ";")) != NULL)
		assert_int_equal(putenv(setting), 0);
	e = egress_route_find(url, HTTP_PROXY_ENVIRONMENT, NULL, arena, &route, &diag);
	assert_int_equal(clearenv(), 0);
	assert_null(strstr(diag.text, "s3cret"));
	return e != OK ? "error" : route.proxy == NULL ? "direct" : route.proxy;
}

TEST(proxy_variables_are_read_as_curl_does)
{
	static const char *const cases[][3] = {
		{ "http_proxy=p:1", "http://a/", "http://p:1" },
		{ "http_proxy=p", "https://a/", "direct" },
		{ "HTTP_PROXY=p", "http://a/", "direct" },
		{ "HTTPS_PROXY=p;all_proxy=q", "https://a/", "http://p" },
		{ "HTTPS_PROXY=p;https_proxy=q", "https://a/", "http://q" },
		{ "https_proxy=;ALL_PROXY=socks5h://p", "https://a/", "socks5h://p" },
		{ "all_proxy=p;NO_PROXY=*", "http://a/", "direct" },
		{ "all_proxy=p;no_proxy=b;NO_PROXY=a", "http://a/", "http://p" },
		{ "all_proxy=p;no_proxy=b, .Corp.", "http://a.corp:81/", "direct" },
		{ "all_proxy=p;no_proxy=.corp", "http://corp./", "direct" },
		{ "all_proxy=p;no_proxy=corp,,", "http://acorp/", "http://p" },
		{ "all_proxy=p;no_proxy=*.corp,*", "http://a.corp/", "http://p" },
		{ "all_proxy=p;no_proxy=10.0.0.0/8", "http://10.1.2.3/", "direct" },
		{ "all_proxy=p;no_proxy=2.3", "http://10.1.2.3/", "http://p" },
		{ "all_proxy=p;no_proxy=fd00::/8", "http://[fd00::1]/", "direct" },
		{ "all_proxy=u:s3cret@p:port", "http://a/", "error" },
	};
	struct arena *arena = arena_new();

	for (size_t i = 0; i < ARRAY_LEN(cases); i++)
		if (strcmp(route_with(arena, cases[i][0], cases[i][1]), cases[i][2]) != 0)
			fail_msg("%s for %s", cases[i][0], cases[i][1]);
	arena_free(arena);
}
