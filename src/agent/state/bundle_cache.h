/* Cache of the region's compiled policy bundle, used for per-request decisions and by
 * the local breakers. Call the bundle_cache functions on the event loop thread; the
 * compiled_bundle functions are thread-safe. */
#pragma once

#include <stdatomic.h>

#include "agent/runtime/file_writer.h"
#include "agent/runtime/runtime.h"
#include "agent/state/state_cache.h"
#include "api/wire/wire.h"
#include "decision/pipeline/pipeline.h"
#include "opa/server/opa.h"

/* Limit on the total size of the documents under data.external, in bytes. */
enum { POLICY_EXTERNAL_MAX = 16 << 20 };

/* The prepared queries of a compiled bundle. */
enum policy_query {
	POLICY_ALLOW, /* Boolean. */
	POLICY_DENY, /* Boolean; takes precedence over POLICY_ALLOW. */
	POLICY_REASON, /* String that explains the decision. */
	POLICY_AUTHZ, /* The rule in authz-decision; NULL if that is not set. */
	POLICY_QUERY__COUNT
};

/* A compiled bundle with its data documents. It is immutable and reference counted. */
struct compiled_bundle {
	atomic_uint refs;
	struct arena *arena; /* Backs `opa_parts`. */
	struct opa_parts opa_parts; /* The view that the OPA REST API serves. */
	struct policy *policy;
	struct rego_query *queries[POLICY_QUERY__COUNT];
};

struct policy_eval_options {
	struct value input;
	int64_t now_ns;
	const atomic_bool *cancel; /* May be NULL. */
	bool quick; /* Use the lower limits for evaluation on the event loop. */
};

/* Returns the data and the limits for an evaluation. The result borrows from both arguments. */
struct rego_eval compiled_bundle_eval_options(const struct compiled_bundle *compiled,
    const struct policy_eval_options *options);

/* Evaluates a prepared query within fixed fuel and memory limits. The result may be
 * undefined, and borrows from both `arena` and `compiled`. `diag` may be NULL. */
MUST_CHECK enum err compiled_bundle_eval(const struct compiled_bundle *compiled,
    enum policy_query query, const struct policy_eval_options *options, struct arena *arena,
    struct value *ret, struct diag *diag);

/* Adds a reference and returns `compiled`. Accepts NULL. */
struct compiled_bundle *compiled_bundle_ref(struct compiled_bundle *compiled);

/* Drops a reference and frees the bundle with the last one. Accepts NULL. */
void compiled_bundle_unref(struct compiled_bundle *compiled);

struct bundle_cache;

/* Requests the chunk at `offset` of the file with this digest from a controller. The
 * response is passed to bundle_cache_on_chunk(). */
typedef void bundle_fetch_fn(void *arg, const char *sha256, uint64_t offset);

/* Creates the cache and starts loading the bundle that `state_cache` names. Borrows
 * the arguments. `writer` is NULL without a data directory. */
struct bundle_cache *bundle_cache_new(const struct agent_runtime *runtime,
    const struct state_cache *state_cache, struct file_writer *writer);

/* Waits for a running compilation and frees the cache. Accepts NULL. */
void bundle_cache_free(struct bundle_cache *cache);

/* Registers the callback that downloads missing files. NULL suspends downloads. */
void bundle_cache_set_fetcher(struct bundle_cache *cache, bundle_fetch_fn *fetch, void *arg);

/* Starts loading the bundle and documents that the state cache names, if they differ
 * from the last call. Call after each change of the state cache. */
void bundle_cache_refresh(struct bundle_cache *cache);

/* Retries a stalled download. Call once per second. */
void bundle_cache_poll(struct bundle_cache *cache);

/* Appends a downloaded chunk. A chunk that does not continue the file restarts it. */
void bundle_cache_on_chunk(struct bundle_cache *cache, const struct wire_message *message);

/* Returns the last bundle that compiled, or NULL. The caller must add a reference to
 * keep it beyond the current event loop callback. */
struct compiled_bundle *bundle_cache_current(const struct bundle_cache *cache);

/* Returns true if the region has an active bundle, whether or not it is loaded. */
bool bundle_cache_is_expected(const struct bundle_cache *cache);

/* Returns why the region's latest bundle or documents cannot be loaded, or NULL. */
const char *bundle_cache_error(const struct bundle_cache *cache);

/* Returns the "policy" object of /health. It borrows from `arena` and `cache`. */
struct value bundle_cache_status(const struct bundle_cache *cache, struct arena *arena);
