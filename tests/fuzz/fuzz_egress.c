/* Fuzzes the URLs that users and redirects supply, and the description of a server. A URL that is
 * within a prefix must still be there after libcurl has normalized it. */
#include "net/http/service.h"

#define PREFIX "https://s3.example:443/eu/"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void
check_stays_within(const char *url)
{
	struct buf plain = { 0 }, all = { 0 };

	http_url_normalize(url, &plain, &all);
	MUST(str_starts_with(buf_str(&all), STR(PREFIX)));
	buf_fini(&plain);
	buf_fini(&all);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static const struct egress_allowlist tenant = {
		.hosts = { "*.example" }, .n_hosts = 1, .fallback = EGRESS_PUBLIC
	};
	struct arena *arena = arena_new();
	const char *text = arena_strndup(arena, (const char *)data, size);
	struct http_service service;
	struct egress_route route;

	(void)http_service_parse(str_from_c(text), ~0u, arena, &service, NULL);
	if (egress_route_find(text, "http://p", &tenant, arena, &route, NULL) == OK)
		MUST(route.proxy == NULL || str_ends_with(str_from_c(route.host), STR(".example")));
	if (http_url_is_within(text, PREFIX)) {
		check_stays_within(text);
		check_stays_within(http_url_encode_s3(arena, text));
	}
	arena_free(arena);
	return 0;
}
