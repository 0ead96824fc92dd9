/* Answers that are kept from one evaluation for others: an inner header of this folder. */
#pragma once

#include "rego/host/send.h"

struct cache; /* for any number of threads */
struct cache *cache_new(size_t bytes_max);
void cache_free(struct cache *cache);

/* Answers a request from what is kept, or else sends it, and keeps the answer where the
 * request and the server allow that. Requests with equal keys are the same. */
MUST_CHECK enum err cache_send(struct cache *cache, struct value key,
    const struct sending *sending, struct rego_reply *ret, struct diag *diag);
