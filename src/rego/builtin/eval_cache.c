/* The per-evaluation cache of compiled patterns, parsed keys and time zones. */
#include "rego/builtin/eval_cache.h"

struct builtin_cache *
builtin_get_cache(struct builtin_ctx *ctx)
{
	if (ctx->cache == NULL)
		ctx->cache = mem_zalloc(sizeof(struct builtin_cache));
	return ctx->cache;
}

static void
key_free(struct str key)
{
	mem_free((void *)(uintptr_t)key.p);
}

static void
patterns_clear(struct builtin_cache *cache)
{
	struct map_entry *entry;
	struct cached_object *pattern;
	size_t i = 0;

	while ((entry = map_next(&cache->patterns, &i)) != NULL) {
		pattern = entry->data;
		pattern->free(pattern->object);
		mem_free(pattern);
		key_free(entry->key);
	}
	map_fini(&cache->patterns);
	cache->patterns = (struct map){ 0 };
	cache->pattern_bytes = 0;
}

void *
cache_find_pattern(struct builtin_ctx *ctx, struct str key)
{
	struct cached_object *pattern = map_get(&builtin_get_cache(ctx)->patterns, key);

	return pattern == NULL ? NULL : pattern->object;
}

void
cache_add_pattern(struct builtin_ctx *ctx, struct str key, struct cached_object pattern,
    size_t bytes)
{
	struct builtin_cache *cache = builtin_get_cache(ctx);

	if (cache->patterns.n >= CACHE_PATTERNS_MAX ||
	    cache->pattern_bytes + bytes > CACHE_BYTES_MAX)
		patterns_clear(cache);
	cache->pattern_bytes += bytes + key.len;
	(void)map_put(&cache->patterns, str_from(mem_memdup0(key.p, key.len), key.len),
	    memcpy(mem_alloc(sizeof(pattern)), &pattern, sizeof(pattern)));
}

void
builtin_cache_free(void *opaque)
{
	struct builtin_cache *cache = opaque;
	struct map_entry *entry;
	size_t i = 0;

	if (cache == NULL)
		return;
	while ((entry = map_next(&cache->zones, &i)) != NULL) {
		tz_free(entry->data);
		key_free(entry->key);
	}
	map_fini(&cache->zones);
	patterns_clear(cache);
	mem_free(cache);
}
