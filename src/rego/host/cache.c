/* A cache as RFC 9111 has it, as far as OPA follows that: the age that a server allows,
 * or that the request forces, and after it the question whether anything has changed. */
#include "rego/host/cache.h"

#include <pthread.h>
#include <stdlib.h>

struct cache {
	pthread_mutex_t lock;
	struct map kept; /* struct kept by the request's text */
	size_t bytes, bytes_max;
};

struct kept {
	struct arena *arena; /* this lives in it, too */
	struct str key;
	struct rego_reply reply;
	int64_t until_ns; /* clock_wall_ns */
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
	struct kept *kept = map_delete(&cache->kept, key);

	if (kept == NULL)
		return;
	cache->bytes -= kept->bytes;
	arena_free(kept->arena);
}

/* What is too old first, then what has been here for the longest time. */
static void
make_room(struct cache *cache, size_t bytes)
{
	int64_t now = clock_wall_ns();

	for (int all = 0; all < 2; all++) {
		struct map_entry *entry;
		size_t i = 0;

		while (cache->bytes + bytes > cache->bytes_max &&
		    (entry = map_next(&cache->kept, &i)) != NULL) {
			const struct kept *kept = entry->data;

			if (all || kept->until_ns <= now)
				drop(cache, kept->key);
		}
	}
}

void
cache_free(struct cache *cache)
{
	struct map_entry *entry;
	size_t i = 0;

	while ((entry = map_next(&cache->kept, &i)) != NULL)
		arena_free(((struct kept *)entry->data)->arena);
	map_fini(&cache->kept);
	IGNORE_RESULT(pthread_mutex_destroy(&cache->lock));
	mem_free(cache);
}

static struct str
copy_text(struct arena *arena, struct str s)
{
	return str_from(arena_strndup(arena, s.p, s.len), s.len);
}

static struct rego_reply
copy_reply(struct arena *arena, const struct rego_reply *reply)
{
	struct rego_header *headers = arena_array(arena, reply->n_headers,
	    sizeof(*headers));

	for (size_t i = 0; i < reply->n_headers; i++)
		headers[i] = (struct rego_header){ copy_text(arena,
						       reply->headers[i].name),
			copy_text(arena, reply->headers[i].value) };
	return (struct rego_reply){ .status = reply->status,
		.reason = copy_text(arena, reply->reason),
		.headers = headers,
		.n_headers = reply->n_headers,
		.body = copy_text(arena, reply->body) };
}

/* False where there is none, or no room for it. */
static bool
find(struct cache *cache, struct str key, struct arena *arena,
    struct rego_reply *ret, int64_t *ret_until_ns)
{
	const struct kept *kept;
	bool found;

	IGNORE_RESULT(pthread_mutex_lock(&cache->lock));
	kept = map_get(&cache->kept, key);
	found = kept != NULL && arena_room(arena, kept->bytes);
	if (found) {
		*ret = copy_reply(arena, &kept->reply);
		*ret_until_ns = kept->until_ns;
	}
	IGNORE_RESULT(pthread_mutex_unlock(&cache->lock));
	return found;
}

static void
keep(struct cache *cache, struct str key, const struct rego_reply *reply,
    int64_t until_ns)
{
	struct arena *arena = arena_new();
	struct kept *kept = arena_alloc(arena, sizeof(*kept));

	*kept = (struct kept){ .arena = arena,
		.key = copy_text(arena, key),
		.reply = copy_reply(arena, reply),
		.until_ns = until_ns };
	kept->bytes = arena_bytes(arena);
	IGNORE_RESULT(pthread_mutex_lock(&cache->lock));
	drop(cache, key);
	if (kept->bytes <= cache->bytes_max) {
		make_room(cache, kept->bytes);
		cache->bytes += kept->bytes;
		IGNORE_RESULT(map_put(&cache->kept, kept->key, kept));
	} else {
		arena_free(arena);
	}
	IGNORE_RESULT(pthread_mutex_unlock(&cache->lock));
}

/* -- what a server allows --------------------------------------------------- */

/* Of "no-store, max-age=60": is the directive there, and what stands behind its '='? */
static bool
directive(struct str control, const char *name, struct str *ret)
{
	while (control.len > 0) {
		const char *end = memchr(control.p, ',', control.len);
		size_t len = end == NULL ? control.len :
					   (size_t)(end - control.p);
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

/* 0 where it is none, or so far away that an age cannot be added. */
static int64_t
date_ns(struct arena *arena, struct str text)
{
	time_t at = curl_getdate(arena_strndup(arena, text.p, text.len),
	    NULL);

	return at < 0 || at > INT64_MAX / NS_PER_S - INT32_MAX ?
	    0 :
	    at * NS_PER_S;
}

static bool
is_cacheable(unsigned status)
{
	static const unsigned cacheable[] = { 200, 203, 204, 206, 300, 301, 404,
		405, 410, 414, 501 };

	for (size_t i = 0; i < ARRAY_LEN(cacheable); i++)
		if (status == cacheable[i])
			return true;
	return false;
}

/* Until when the answer is good; 0 = it was never. */
static int64_t
good_until(struct arena *arena, const struct request *request,
    const struct rego_reply *reply)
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
	return date == 0 || s <= 0 ?
	    0 :
	    date + MIN(s, (int64_t)INT32_MAX) * NS_PER_S;
}

/* Keeps it, if that is allowed and of use. */
static void
offer(struct cache *cache, struct str key, const struct sending *sending,
    const struct rego_reply *reply)
{
	struct arena *arena = sending->call->arena;
	int64_t until = good_until(arena, sending->request, reply);
	struct str ignored;

	if (!is_cacheable(reply->status) ||
	    (sending->request->cached_s == 0 &&
		directive(reply_header(reply, "cache-control"), "no-store",
		    &ignored)))
		return;
	if (until > clock_wall_ns() || reply_header(reply, "etag").len > 0 ||
	    reply_header(reply, "last-modified").len > 0)
		keep(cache, key, reply, until);
}

/* -- asking ----------------------------------------------------------------- */

/* The old answer with what the server says of it now. */
static struct rego_reply
freshen(struct arena *arena, const struct rego_reply *old,
    const struct rego_reply *now)
{
	struct rego_reply ret = *old;
	struct rego_header *headers = arena_array(arena,
	    old->n_headers + now->n_headers, sizeof(*headers));
	size_t n = 0;

	for (size_t i = 0; i < old->n_headers; i++) {
		struct str name = old->headers[i].name;

		if (reply_header(now, arena_strndup(arena, name.p, name.len))
			.len == 0)
			headers[n++] = old->headers[i];
	}
	for (size_t i = 0; i < now->n_headers; i++)
		headers[n++] = now->headers[i];
	ret.headers = headers;
	ret.n_headers = n;
	return ret;
}

/* Asks whether an answer that is too old has changed. *ret_known: *ret is the answer. */
static MUST_CHECK enum err
ask_again(const struct sending *sending, const struct rego_reply *old,
    struct rego_reply *ret, bool *ret_known, struct diag *diag)
{
	struct arena *arena = sending->call->arena;
	struct sending again = *sending;
	struct str etag = reply_header(old, "etag");
	struct str modified = reply_header(old, "last-modified");
	struct rego_reply now;
	enum err e;

	*ret_known = false;
	if (etag.len == 0 && modified.len == 0)
		return OK;
	if (etag.len > 0)
		again.if_none_match = arena_strndup(arena, etag.p, etag.len);
	if (modified.len > 0)
		again.if_modified_since = arena_strndup(arena, modified.p,
		    modified.len);
	e = send_request(&again, &now, diag);
	if (e != OK)
		return e;
	*ret_known = now.status == 304 || now.status == 200;
	*ret = now.status == 304 ? freshen(arena, old, &now) : now;
	return OK;
}

enum err
cache_send(struct cache *cache, struct value key, const struct sending *sending,
    struct rego_reply *ret, struct diag *diag)
{
	struct buf text = { 0 };
	struct rego_reply old;
	int64_t until;
	bool known = false;
	enum err e = OK;

	value_to_msgpack(key, &text);
	if (find(cache, buf_str(&text), sending->call->arena, &old, &until)) {
		if (clock_wall_ns() < until) {
			buf_fini(&text);
			*ret = old;
			return OK;
		}
		e = ask_again(sending, &old, ret, &known, diag);
	}
	if (e == OK && !known)
		e = send_request(sending, ret, diag);
	if (e == OK)
		offer(cache, buf_str(&text), sending, ret);
	buf_fini(&text);
	return e;
}
