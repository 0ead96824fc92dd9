/* The builtins' per-evaluation cache: compiled patterns, parsed keys, and time
 * zones that the process has not preloaded. Internal to this folder. */
#pragma once

#include "rego/builtin/builtin.h"
#include "rego/builtin/host_interface.h"

/* A cached object and its destructor. */
struct cached_object {
	void *object;
	void (*free)(void *object);
};

enum {
	CACHE_ZONES_MAX = 256,
	CACHE_PATTERNS_MAX = 100, /* the size of OPA's cache */
	CACHE_BYTES_MAX = 32 << 20, /* the newest entry may exceed this */
};

struct builtin_cache {
	struct map zones; /* name (owned) -> struct tz */
	struct map patterns; /* kind letter and text -> struct cached_object */
	size_t pattern_bytes;
	struct rego_net_memo net_memo; /* used if the host supplies no network memo */
};

/* Returns the evaluation's cache and creates it on first use. */
struct builtin_cache *builtin_get_cache(struct builtin_ctx *ctx);
/* Replaces `signature` by the first one in the host's network memo for the same
 * key and text. ECDSA and RSA-PSS are randomized, so a repeated evaluation would
 * otherwise build a different request and send it too. */
void builtin_memoize_signature(struct builtin_ctx *ctx, struct str jwk, struct str text,
    struct buf *signature);
/* Returns the cached object for `key`, or NULL. */
void *cache_find_pattern(struct builtin_ctx *ctx, struct str key);
/* Takes ownership of an object of about `bytes` bytes. If the cache is full,
 * first frees all other entries. */
void cache_add_pattern(struct builtin_ctx *ctx, struct str key, struct cached_object pattern,
    size_t bytes);
