/* Authenticates Kubernetes service account tokens with the TokenReview API, and caches the
 * results. A service account is a caller in its own namespace. Call on the event loop thread. */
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

/* Creates a reviewer of tokens for `audience`, which it borrows. Calls `on_result` whenever a
 * review has ended. Fails like k8s_client_new(). */
MUST_CHECK enum err token_reviewer_new(uv_loop_t *loop, const struct k8s_client_config *config,
    const char *audience, void (*on_result)(void *owner), void *owner, struct token_reviewer **ret,
    struct diag *diag);

/* Cancels all reviews and frees the reviewer. Accepts NULL. */
void token_reviewer_free(struct token_reviewer *reviewer);

/* Implements `authenticate` of struct http_listener_config at the monotonic `now_ns`. Returns
 * ERR_NOTFOUND, without a review, unless the token is a JWT for the audience. While the API
 * server does not answer, a token that it has accepted stays valid until it expires. */
MUST_CHECK enum err token_reviewer_authenticate(struct token_reviewer *reviewer, struct str token,
    int64_t now_ns, struct http_principal *principal, struct diag *diag);
