/* Private state of the bundle service, shared by the files in this folder. */
#pragma once

#include "controller/dry_run/budget_room.h"
#include "controller/admission/recent_peaks.h"
#include "controller/admission/service.h"
#include "value/reader/reader.h"

struct bundle_service {
	const struct runtime *rt;
	struct replica *replica;
	struct rpc *rpc;
	struct windows *windows;
	struct prometheus *prometheus;
	struct net_pool *namespace_pool;
	struct net_pool *preview_pool; /* NULL until the first preview */
	bool is_expiring; /* A job ends idle dry-run processes. */
	struct map room_queues; /* region -> the edit that has its turn to take room (specs.c) */
	struct budget_rooms rooms;
	struct recent_peaks peaks;
};

extern const struct rpc_command push_commands[], document_commands[], plan_commands[];

/* Queues a slow job of `scope`, such as a validation. The jobs of a scope run one at a time, and
 * scopes take turns. Namespaces have workers of their own, so no number of them delays a region or
 * "*". Returns ERR_BUSY if the scope has filled its share of the queue. The job of a
 * preview is queued as such. `request` may be NULL. */
[[nodiscard]] enum err bundle_service_submit(struct bundle_service *service,
    const struct request *request, struct scope scope, net_fn *run, net_fn *done, void *data);

/* Ends the dry-run processes that are no longer used. Call it every second. */
void bundle_service_poll(struct bundle_service *service);

/* Returns true for a viewer's dry run, and for a part of a plan. */
bool request_is_preview(const struct request *request);

/* Queues the slow job of such a request. Previews have workers of their own, on which users take
 * turns, so no number of them delays a write. Returns ERR_BUSY if the user's queue is full. */
[[nodiscard]] enum err bundle_service_submit_preview(struct bundle_service *service,
    const struct request *request, net_fn *run, net_fn *done, void *data);

/* Validates and commits the archive in request->body, and responds.
 * `source` is the polled source that it came from, or NULL. */
void bundle_push(struct bundle_service *service, struct request *request,
    const struct row_polled_source *source);

/* Receives the outcome of document_submit(). `text` describes an error. */
typedef void document_done_fn(enum err code, const char *text, struct value result,
    uint64_t revision, void *data);

struct document {
	struct str region, namespace, path, principal;
	struct str client; /* with `seq`, the deduplication key; may be empty */
	uint64_t seq;
	bool rbac_enforced; /* as in struct request */
	struct str text; /* JSON or YAML */
	enum text_format format; /* TEXT_UNNAMED lets `from` choose */
	struct value note; /* or undefined */
	struct value if_revision; /* precondition, or undefined */
	const char *from; /* origin, used in error messages */
	const char *sha256; /* of content that needs no commit, or NULL */
	const char *undecided; /* digest of content that is held for lack of evidence, or NULL */
	uint64_t pull; /* revision of the polled source, or 0 */
	bool deletion; /* `text` is not used */
	/* Supplies further options and the deadline until `done` is called; may be NULL. */
	struct request *request;
};

/* Validates a document against the bundle of its own scope, and
 * commits it as active or held, unless it is unchanged. Call on the leader. Copies
 * `document`. If the result is OK, `done` is called once; the only error is ERR_BUSY. */
[[nodiscard]] enum err document_submit(struct bundle_service *service,
    const struct document *document, document_done_fn *done, void *data);
