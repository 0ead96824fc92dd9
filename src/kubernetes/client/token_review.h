/* Authenticates Kubernetes service account tokens with the TokenReview API, and caches the
 * results. Agents use it for applications, and controllers for node agents that enroll. Call it on
 * the event loop thread. */
#pragma once

#include "kubernetes/client/client.h"
#include "net/http/http.h"

enum {
	REVIEW_TOKEN_MAX = 4 << 10, /* Bytes; the token of a pod has about 1,200. */
	REVIEW_CACHE_MAX = 4096, /* Tokens; a node runs at most a few hundred pods. */
	REVIEW_PENDING_MAX = 256, /* First reviews in progress. */
	/* Tokens from one address that are not, or not yet, accepted. With REVIEW_FAILED_S, this
	 * limits the reviews that a client without credentials causes to less than one a second. */
	REVIEW_UNPROVEN_PER_HOST = 8,
	REVIEW_TIMEOUT_S = 5, /* Below the time in which a request must arrive completely. */
	REVIEW_FAILED_S = 3 * HTTP_RECHECK_S, /* Each open stream must see a refusal. */
	REVIEW_REFRESH_S = 60, /* An older result is used while it is reviewed again. */
	REVIEW_STALE_S = 90, /* For a still older one, requests wait for that review. */
};

struct token_reviewer;

struct token_reviewer_config { /* The reviewer borrows the strings. */
	struct k8s_client_config client;
	const char *audience;
	/* The only service account to accept, or NULL for all. Any pod can get a token for any
	 * audience, so the tokens of other accounts count as unproven. */
	const char *namespace, *account;
	void (*log_warning)(const char *text); /* May be NULL. */
	void (*on_result)(void *owner); /* Runs whenever a review has ended. */
	void *owner;
};

/* Creates a reviewer. Fails like k8s_client_new(). */
[[nodiscard]] enum err token_reviewer_new(uv_loop_t *loop,
    const struct token_reviewer_config *config, struct token_reviewer **ret, struct diag *diag);

/* Cancels all reviews and frees the reviewer. Accepts NULL. */
void token_reviewer_free(struct token_reviewer *reviewer);

/* Implements `authenticate` of struct http_listener_config at the monotonic `now_ns`. Returns
 * ERR_NOTFOUND, without a review, unless the token is a JWT for the audience. While the API
 * server does not answer, a token that it has accepted stays valid until it expires. */
[[nodiscard]] enum err token_reviewer_authenticate(struct token_reviewer *reviewer,
    struct str token, int64_t now_ns, struct http_principal *principal, struct diag *diag);

/* Finds the node of the pod that owns a token from the address `host`, for a reviewer with an
 * `account`. The result is "" if the token has no pod or node, and is valid until the next call.
 * It comes from a review within REVIEW_FAILED_S, also during an outage. Returns ERR_BUSY while the
 * review is in progress, ERR_DENIED, or ERR_IO if the caller should try again later. */
[[nodiscard]] enum err token_reviewer_find_node(struct token_reviewer *reviewer, struct str token,
    const char *host, int64_t now_ns, const char **ret_node, struct diag *diag);
