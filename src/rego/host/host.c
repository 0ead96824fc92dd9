/* Implements the engine's `struct rego_net` callbacks for http.send and
 * net.lookup_ip_addr. */
#include "rego/host/host.h"

#include <netdb.h>

#include "rego/host/http_cache.h"

enum { ADDRESS_MAX = 64, ADDRESSES_MAX = 1000 };

struct fetch {
	struct value hosts;
	struct curl_pool *pool;
	struct cache *cache;
	struct rego_net net;
};

static enum err
fetch_send(void *ctx, const struct rego_host_call *call, struct rego_reply *ret, struct diag *diag)
{
	const struct fetch *fetch = ctx;
	struct request request;
	const struct send_context send_ctx = {
		.pool = fetch->pool, .call = call, .hosts = fetch->hosts, .request = &request
	};
	enum err e = http_send_request_parse(call->arena, call->args[0], &request, diag);

	if (e != OK)
		return e;
	return request.cached ? cache_send(fetch->cache, call->args[1], &send_ctx, ret, diag) :
				send_request(&send_ctx, ret, diag);
}

/* Resolves a host name with getaddrinfo(). The call cannot be interrupted, so
 * cancellation takes effect only after it returns. */
static enum err
fetch_addresses(void *ctx, const struct rego_host_call *call, struct value *ret, struct diag *diag)
{
	const struct fetch *fetch = ctx;
	const struct addrinfo hints = { .ai_socktype = SOCK_STREAM };
	struct str name = value_str(call->args[0]);
	const char *host = arena_strndup(call->arena, name.p, name.len);
	struct addrinfo *found, *at;
	struct value *list = arena_array(call->arena, ADDRESSES_MAX, sizeof(*list));
	size_t n = 0;
	enum err e = send_check_host(fetch->hosts, name, diag);
	int code;

	if (e != OK)
		return e;
	code = strlen(host) != name.len || name.len == 0 ? EAI_NONAME :
							   getaddrinfo(host, NULL, &hints, &found);
	if (call->cancel != NULL && atomic_load(call->cancel))
		e = err_set(diag, ERR_CANCELLED, "cancelled");
	else if (code != 0)
		e = err_set(diag, ERR_IO, "lookup %.300s: %s", host,
		    code == EAI_NONAME ? "no such host" : gai_strerror(code));
	if (code != 0)
		return e;
	for (at = found; at != NULL && n < ADDRESSES_MAX; at = at->ai_next) {
		char text[ADDRESS_MAX];

		if (getnameinfo(at->ai_addr, at->ai_addrlen, text, sizeof(text), NULL, 0,
			NI_NUMERICHOST) == 0)
			list[n++] = value_string_c(arena_strdup(call->arena, text));
	}
	freeaddrinfo(found);
	*ret = value_set_from(list, n);
	return e;
}

struct fetch *
fetch_new(struct value hosts)
{
	struct fetch *fetch = mem_zalloc(sizeof(*fetch));

	fetch->hosts = hosts;
	fetch->pool = curl_pool_new();
	fetch->cache = cache_new(FETCH_CACHE_MAX);
	fetch->net = (struct rego_net){
		.send = fetch_send, .addresses = fetch_addresses, .ctx = fetch
	};
	return fetch;
}

void
fetch_set_cache(struct fetch *fetch, size_t bytes)
{
	cache_free(fetch->cache);
	fetch->cache = cache_new(bytes);
}

void
fetch_free(struct fetch *fetch)
{
	if (fetch == NULL)
		return;
	curl_pool_free(fetch->pool);
	cache_free(fetch->cache);
	mem_free(fetch);
}

const struct rego_net *
fetch_net(const struct fetch *fetch)
{
	return &fetch->net;
}
