/* HTTP response cache for http.send. It implements the parts of RFC 9111 that
 * OPA does: freshness from max-age, Expires or force_cache, and revalidation
 * with conditional requests (ETag, Last-Modified). */
#include "rego/host/http_cache.h"

#include <pthread.h>
#include <stdlib.h>

struct cache {
	pthread_mutex_t lock;
	struct map entries; /* serialized request -> struct cache_entry */
	size_t bytes, bytes_max;
};

struct cache_entry {
	struct arena *arena; /* also holds this struct */
	struct str key;
	struct rego_reply reply;
	int64_t expires_ns; /* expiry, in clock_wall_ns() time */
	size_t bytes;
};

struct cache *
cache_new(size_t bytes_max)
{
	struct cache *cache = mem_zalloc(sizeof(*cache));

	cache->bytes_max = bytes_max;
	MUST(pthread_mutex_init(&cache->lock, NULL) == 0);
	return cache;
}

static void
drop(struct cache *cache, struct str key)
{
	struct cache_entry *cached = map_delete(&cache->entries, key);

	if (cached == NULL)
		return;
	cache->bytes -= cached->bytes;
	arena_free(cached->arena);
}

/* Evicts entries until `bytes` more fit: expired entries first, then the oldest. */
static void
evict(struct cache *cache, size_t bytes)
{
	int64_t now = clock_wall_ns();

	for (int all = 0; all < 2; all++) {
		struct map_entry *entry;
		size_t i = 0;

		while (cache->bytes + bytes > cache->bytes_max &&
		    (entry = map_next(&cache->entries, &i)) != NULL) {
			const struct cache_entry *cached = entry->data;

			if (all || cached->expires_ns <= now)
				drop(cache, cached->key);
		}
	}
}

void
cache_free(struct cache *cache)
{
	struct map_entry *entry;
	size_t i = 0;

	while ((entry = map_next(&cache->entries, &i)) != NULL)
		arena_free(((struct cache_entry *)entry->data)->arena);
	map_fini(&cache->entries);
	(void)pthread_mutex_destroy(&cache->lock);
	mem_free(cache);
}

static struct rego_reply
copy_reply(struct arena *arena, const struct rego_reply *reply)
{
	struct rego_header *headers = arena_array(arena, reply->n_headers, sizeof(*headers));

	for (size_t i = 0; i < reply->n_headers; i++)
		headers[i] = (struct rego_header){ str_copy(arena, reply->headers[i].name),
			str_copy(arena, reply->headers[i].value) };
	return (struct rego_reply){ .status = reply->status,
		.reason = str_copy(arena, reply->reason),
		.headers = headers,
		.n_headers = reply->n_headers,
		.body = str_copy(arena, reply->body) };
}

/* Copies the cached response into `arena`. Returns false on a miss or if the
 * arena's budget is too small. */
static bool
find(struct cache *cache, struct str key, struct arena *arena, struct rego_reply *ret,
    int64_t *ret_until_ns)
{
	const struct cache_entry *cached;
	bool found;

	(void)pthread_mutex_lock(&cache->lock);
	cached = map_get(&cache->entries, key);
	found = cached != NULL && arena_room(arena, cached->bytes);
	if (found) {
		*ret = copy_reply(arena, &cached->reply);
		*ret_until_ns = cached->expires_ns;
	}
	(void)pthread_mutex_unlock(&cache->lock);
	return found;
}

static void
store(struct cache *cache, struct str key, const struct rego_reply *reply, int64_t until_ns)
{
	struct arena *arena = arena_new();
	struct cache_entry *cached = arena_alloc(arena, sizeof(*cached));

	*cached = (struct cache_entry){ .arena = arena,
		.key = str_copy(arena, key),
		.reply = copy_reply(arena, reply),
		.expires_ns = until_ns };
	cached->bytes = arena_bytes(arena);
	(void)pthread_mutex_lock(&cache->lock);
	drop(cache, key);
	if (cached->bytes <= cache->bytes_max) {
		evict(cache, cached->bytes);
		cache->bytes += cached->bytes;
		(void)map_put(&cache->entries, cached->key, cached);
	} else {
		arena_free(arena);
	}
	(void)pthread_mutex_unlock(&cache->lock);
}

/* -- freshness -- */

/* Finds a directive in a Cache-Control value such as "no-store, max-age=60",
 * and returns its argument in `*ret`. */
static bool
directive(struct str control, const char *name, struct str *ret)
{
	while (control.len > 0) {
		const char *end = memchr(control.p, ',', control.len);
		size_t len = end == NULL ? control.len : (size_t)(end - control.p);
		struct str one = str_from(control.p, len);

		len += end != NULL;
		control = str_from(control.p + len, control.len - len);
		while (one.len > 0 && one.p[0] == ' ')
			one = str_from(one.p + 1, one.len - 1);
		while (one.len > 0 && one.p[one.len - 1] == ' ')
			one.len--;
		if (!str_starts_with(one, str_from_c(name)))
			continue;
		one = str_from(one.p + strlen(name), one.len - strlen(name));
		if (one.len > 0 && one.p[0] != '=')
			continue;
		*ret = one.len == 0 ? one : str_from(one.p + 1, one.len - 1);
		return true;
	}
	return false;
}

/* Parses an HTTP date. Returns 0 if it is invalid or so large that adding an
 * age would overflow. */
static int64_t
date_ns(struct arena *arena, struct str text)
{
	time_t at = curl_getdate(arena_strndup(arena, text.p, text.len), NULL);

	return at < 0 || at > INT64_MAX / NS_PER_S - INT32_MAX ? 0 : at * NS_PER_S;
}

static bool
is_cacheable(unsigned status)
{
	static const unsigned cacheable[] = { 200, 203, 204, 206, 300, 301, 404, 405, 410, 414,
		501 };

	for (size_t i = 0; i < ARRAY_LEN(cacheable); i++)
		if (status == cacheable[i])
			return true;
	return false;
}

/* Returns the response's expiry in wall-clock nanoseconds, or 0 if it is never
 * fresh. */
static int64_t
expiry_ns(struct arena *arena, const struct request *request, const struct rego_reply *reply)
{
	struct str control = reply_header(reply, "cache-control");
	struct str text;
	int64_t date, s;

	if (request->cached_s > 0)
		return clock_wall_ns() + request->cached_s * NS_PER_S;
	if (!directive(control, "max-age", &text))
		return date_ns(arena, reply_header(reply, "expires"));
	date = date_ns(arena, reply_header(reply, "date"));
	s = strtoll(arena_strndup(arena, text.p, text.len), NULL, 10);
	return date == 0 || s <= 0 ? 0 : date + MIN(s, (int64_t)INT32_MAX) * NS_PER_S;
}

/* Stores a response if it is cacheable and either fresh or can be revalidated. */
static void
store_if_cacheable(struct cache *cache, struct str key, const struct send_context *send_ctx,
    const struct rego_reply *reply)
{
	struct arena *arena = send_ctx->call->arena;
	int64_t until = expiry_ns(arena, send_ctx->request, reply);
	struct str ignored;

	if (!is_cacheable(reply->status) ||
	    (send_ctx->request->cached_s == 0 &&
		directive(reply_header(reply, "cache-control"), "no-store", &ignored)))
		return;
	if (until > clock_wall_ns() || reply_header(reply, "etag").len > 0 ||
	    reply_header(reply, "last-modified").len > 0)
		store(cache, key, reply, until);
}

/* -- revalidation -- */

/* Returns the cached response with its headers updated from a 304 response. */
static struct rego_reply
freshen(struct arena *arena, const struct rego_reply *old, const struct rego_reply *now)
{
	struct rego_reply ret = *old;
	struct rego_header *headers = arena_array(arena, old->n_headers + now->n_headers,
	    sizeof(*headers));
	size_t n = 0;

	for (size_t i = 0; i < old->n_headers; i++) {
		struct str name = old->headers[i].name;

		if (reply_header(now, arena_strndup(arena, name.p, name.len)).len == 0)
			headers[n++] = old->headers[i];
	}
	for (size_t i = 0; i < now->n_headers; i++)
		headers[n++] = now->headers[i];
	ret.headers = headers;
	ret.n_headers = n;
	return ret;
}

/* Revalidates a stale response with a conditional request. Sets `*ret_valid` if
 * `*ret` is the response to use. */
[[nodiscard]] static enum err
revalidate(const struct send_context *send_ctx, const struct rego_reply *old,
    struct rego_reply *ret, bool *ret_valid, struct diag *diag)
{
	struct arena *arena = send_ctx->call->arena;
	struct send_context conditional = *send_ctx;
	struct str etag = reply_header(old, "etag");
	struct str modified = reply_header(old, "last-modified");
	struct rego_reply now;
	enum err e;

	*ret_valid = false;
	if (etag.len == 0 && modified.len == 0)
		return OK;
	if (etag.len > 0)
		conditional.if_none_match = arena_strndup(arena, etag.p, etag.len);
	if (modified.len > 0)
		conditional.if_modified_since = arena_strndup(arena, modified.p, modified.len);
	e = send_request(&conditional, &now, diag);
	if (e != OK)
		return e;
	*ret_valid = now.status == 304 || now.status == 200;
	*ret = now.status == 304 ? freshen(arena, old, &now) : now;
	return OK;
}

enum err
cache_send(struct cache *cache, struct value key, const struct send_context *send_ctx,
    struct rego_reply *ret, struct diag *diag)
{
	struct buf text = { 0 };
	struct rego_reply old;
	int64_t until;
	bool valid = false;
	enum err e = OK;

	value_to_msgpack(key, &text);
	if (find(cache, buf_str(&text), send_ctx->call->arena, &old, &until)) {
		if (clock_wall_ns() < until) {
			buf_fini(&text);
			*ret = old;
			return OK;
		}
		e = revalidate(send_ctx, &old, ret, &valid, diag);
	}
	if (e == OK && !valid)
		e = send_request(send_ctx, ret, diag);
	if (e == OK)
		store_if_cacheable(cache, buf_str(&text), send_ctx, ret);
	buf_fini(&text);
	return e;
}
