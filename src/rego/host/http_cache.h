/* The inter-query response cache of http.send. Internal to this folder. */
#pragma once

#include "rego/host/http_client.h"

struct cache; /* thread-safe */
/* Creates a cache that holds at most `bytes_max` bytes. */
struct cache *cache_new(size_t bytes_max);

/* Frees the cache and its entries. */
void cache_free(struct cache *cache);

/* Returns the cached response for `key` if it is fresh. Otherwise revalidates
 * it or sends the request, and stores the response if the request and the
 * server allow that. Fails like send_request(). */
[[nodiscard]] enum err cache_send(struct cache *cache, struct value key,
    const struct send_context *sending, struct rego_reply *ret, struct diag *diag);
