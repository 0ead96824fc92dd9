/* A cache of TokenReview results, by the SHA-256 of the token, with least-recently-reviewed
 * eviction. It keeps no tokens, so a request with the token starts each further review. */
#include "kubernetes/client/token_review.h"

#include "base/fair_share.h"
#include "base/jws.h"
#include "base/str_split.h"
#include "net/net.h"

#define ACCOUNT_PREFIX "system:serviceaccount:"

enum { CLAIMS_DEPTH_MAX = 8 };

struct review {
	struct token_reviewer *reviewer;
	unsigned char digest[SHA256_SIZE];
	char host[sizeof(((struct http_principal *)NULL)->remote_host)]; /* The first sender. */
	double expires_s; /* Unix time. */
	enum err result; /* OK, ERR_DENIED or ERR_IO; ERR_BUSY before the first one. */
	char namespace[NAME_ID_BYTES + 1];
	char *node; /* That of the token's pod, or "". It is set if `result` is OK. */
	int64_t started_ns; /* Monotonic start of the last review. */
	int64_t result_ns; /* The same for the review that `result` is from. */
	struct k8s_call *call; /* NULL unless a review is in progress. */
	struct net_timer *deadline; /* Unlike the call's timeout, it includes queueing. */
};

struct token_reviewer {
	struct k8s_client *client;
	struct token_reviewer_config config;
	struct map reviews; /* Digest to struct review. */
	struct ratelimited_warning failure_warning, limit_warning;
};

static struct str
digest_key(const unsigned char digest[SHA256_SIZE])
{
	return str_from((const char *)digest, SHA256_SIZE);
}

static void
review_free(struct review *review)
{
	(void)map_delete(&review->reviewer->reviews, digest_key(review->digest));
	k8s_call_cancel(review->call);
	net_timer_free(review->deadline);
	mem_free(review->node);
	mem_free(review);
}

static bool
has_audience(struct value list, const char *audience)
{
	for (uint32_t i = 0; list.tag == VALUE_ARRAY && i < list.len; i++)
		if (value_eq(list.items[i], value_string_c(audience)))
			return true;
	return false;
}

/* -- Reviews ---------------------------------------------------------------- */

/* Returns a single-valued attribute of the reviewed user, or "". */
static struct str
user_attribute(struct value object, const char *name)
{
	struct value list = value_get(k8s_field(object, "status.user.extra"), value_string_c(name));

	return list.tag == VALUE_ARRAY && list.len == 1 && list.items[0].tag == VALUE_STRING ?
	    value_str(list.items[0]) :
	    STR("");
}

/* An API server accepts other kinds of tokens too, so the audience and the kind of user
 * are checked. */
static enum err
read_status(struct review *review, struct value object)
{
	const struct token_reviewer_config *config = &review->reviewer->config;
	struct str user = k8s_string(object, "status.user.username"), account, namespace;
	struct str node = user_attribute(object, "authentication.kubernetes.io/node-name");

	if (k8s_field(object, "status.authenticated").tag != VALUE_TRUE ||
	    !str_starts_with(user, STR(ACCOUNT_PREFIX)) ||
	    !has_audience(k8s_field(object, "status.audiences"), config->audience))
		return ERR_DENIED;
	account = str_from(user.p + strlen(ACCOUNT_PREFIX), user.len - strlen(ACCOUNT_PREFIX));
	namespace = str_take_until(&account, ":");
	if (!name_is_valid(NAME_ID, namespace) || account.len == 0)
		return ERR_DENIED;
	if (config->account != NULL &&
	    (!str_eq_c(namespace, config->namespace) || !str_eq_c(account, config->account)))
		return ERR_DENIED;
	/* A token can also be bound to a node directly, without a pod. */
	if (!name_is_valid(NAME_TEXT, node) ||
	    user_attribute(object, "authentication.kubernetes.io/pod-name").len == 0)
		node = STR("");
	mem_free(review->node);
	review->node = mem_memdup0(node.p, node.len);
	memcpy(review->namespace, namespace.p, namespace.len);
	review->namespace[namespace.len] = '\0';
	return OK;
}

static void
review_end(struct review *review, enum err result)
{
	review->call = NULL;
	net_timer_stop(review->deadline);
	review->result = result;
	review->result_ns = review->started_ns;
}

/* Applications must keep their circuits during an outage of the API server. */
static void
review_fail(struct review *review, const char *error)
{
	log_warn_ratelimited(&review->reviewer->failure_warning,
	    "cannot review a service account token: error=%s", error);
	review_end(review, review->result == OK ? OK : ERR_IO);
}

/* Forgets the oldest token of a namespace that `newest` has taken above its share of the
 * cache. It would otherwise displace the tokens that others need while the API server is down. */
static void
trim_namespace(const struct review *newest)
{
	const struct map *reviews = &newest->reviewer->reviews;
	struct review *oldest = NULL;
	struct map_entry *e;
	size_t own = 0;

	for (size_t i = 0; (e = map_next(reviews, &i)) != NULL;) {
		struct review *review = e->data;

		if (strcmp(review->namespace, newest->namespace) != 0)
			continue;
		own++;
		if (review != newest && review->call == NULL &&
		    (oldest == NULL || review->result_ns < oldest->result_ns))
			oldest = review;
	}
	if (oldest != NULL && own > fair_share(REVIEW_CACHE_MAX, reviews->n - own, FAIR_ANY_NUMBER))
		review_free(oldest);
}

static void
on_response(void *owner, const struct k8s_response *response)
{
	struct review *review = owner;
	bool is_first = review->result != OK;

	if (response->e == OK)
		review_end(review, read_status(review, response->object));
	else
		review_fail(review, response->error);
	if (is_first && review->result == OK)
		trim_namespace(review);
	review->reviewer->config.on_result(review->reviewer->config.owner);
}

static void
on_deadline(void *data)
{
	struct review *review = data;

	k8s_call_cancel(review->call);
	review_fail(review, "the API server did not answer in time");
	review->reviewer->config.on_result(review->reviewer->config.owner);
}

static void
review_start(struct review *review, struct str token, int64_t now_ns)
{
	struct token_reviewer *reviewer = review->reviewer;
	struct k8s_request request = { .verb = K8S_CREATE,
		.resource = "tokenreviews",
		.api_version = "authentication.k8s.io/v1",
		.fn = on_response,
		.owner = review };
	struct diag diag = { 0 };
	struct buf body = { 0 };

	buf_add_c(&body,
	    "{\"apiVersion\":\"authentication.k8s.io/v1\",\"kind\":\"TokenReview\","
	    "\"spec\":{\"audiences\":[");
	value_to_json(value_string_c(reviewer->config.audience), JSON_COMPACT, &body);
	buf_add_c(&body, "],\"token\":");
	value_to_json(value_string(token), JSON_COMPACT, &body);
	buf_add_c(&body, "}}");
	request.body = buf_str(&body);
	review->started_ns = now_ns;
	if (k8s_call(reviewer->client, &request, &review->call, &diag) == OK)
		net_timer_start(review->deadline, REVIEW_TIMEOUT_S * 1000, 0);
	else
		review_fail(review, diag.text);
	buf_fini(&body);
}

/* -- Cache ------------------------------------------------------------------ */

/* Reads the unverified expiry of a JWT for the audience. Returns false for any other token,
 * which may be the secret of another system, and must not go to the API server. */
static bool
read_expiry(struct str token, const char *audience, double *ret_s)
{
	const struct json_limits limits = { REVIEW_TOKEN_MAX, CLAIMS_DEPTH_MAX };
	size_t start = (size_t)(str_find(token, STR("."), 0) + 1);
	ptrdiff_t end = str_find(token, STR("."), start);
	struct arena *arena = arena_new();
	struct buf json = { 0 };
	struct value claims;
	bool found = end >= 0 &&
	    jws_decode(str_from(token.p + start, (size_t)end - start), &json) == OK &&
	    value_from_json(arena, buf_str(&json), &limits, &claims, NULL) == OK &&
	    has_audience(k8s_field(claims, "aud"), audience) &&
	    value_is_number(k8s_field(claims, "exp"));

	if (found)
		*ret_s = value_to_double(k8s_field(claims, "exp"));
	buf_fini(&json);
	arena_free(arena);
	return found;
}

static bool
is_older(const struct review *review, int64_t now_ns, int64_t age_s)
{
	return now_ns - review->result_ns >= age_s * NS_PER_S;
}

static bool
has_expired(double expires_s)
{
	return expires_s <= (double)clock_wall_ns() / (double)NS_PER_S;
}

/* Drops what is no longer of use, and makes room for a token from `host`. Returns false if too
 * many tokens are unproven. */
static bool
make_room(struct token_reviewer *reviewer, const char *host, int64_t now_ns)
{
	size_t n_pending = 0, n_from_host = 0;
	struct review *victim = NULL;
	struct map_entry *e;

	for (size_t i = 0; (e = map_next(&reviewer->reviews, &i)) != NULL;) {
		struct review *review = e->data;

		if (review->call == NULL &&
		    (review->result == OK ? has_expired(review->expires_s) :
					    is_older(review, now_ns, REVIEW_FAILED_S))) {
			review_free(review);
			continue;
		}
		n_pending += review->result == ERR_BUSY;
		n_from_host += review->result != OK && strcmp(review->host, host) == 0;
		if (review->call == NULL &&
		    (victim == NULL || review->result_ns < victim->result_ns))
			victim = review;
	}
	if (n_pending >= REVIEW_PENDING_MAX || n_from_host >= REVIEW_UNPROVEN_PER_HOST)
		return false;
	if (reviewer->reviews.n >= REVIEW_CACHE_MAX && victim != NULL)
		review_free(victim);
	return reviewer->reviews.n < REVIEW_CACHE_MAX;
}

/* Finds the token's entry, or adds one without a result. */
static enum err
review_get(struct token_reviewer *reviewer, struct str token, const char *host, int64_t now_ns,
    struct review **ret, struct diag *diag)
{
	struct review fresh = { .reviewer = reviewer, .result = ERR_BUSY }, *review;

	if (token.len > REVIEW_TOKEN_MAX)
		return ERR_NOTFOUND;
	sha256_bytes(token.p, token.len, fresh.digest);
	review = map_get(&reviewer->reviews, digest_key(fresh.digest));
	if (review == NULL && !read_expiry(token, reviewer->config.audience, &fresh.expires_s))
		return ERR_NOTFOUND;
	if (has_expired(review != NULL ? review->expires_s : fresh.expires_s))
		return err_set(diag, ERR_DENIED,
		    "the service account token has expired: read its file again");
	if (review == NULL && !make_room(reviewer, host, now_ns)) {
		log_warn_ratelimited(&reviewer->limit_warning,
		    "too many unproven service account tokens: client=%s", host);
		return err_set(diag, ERR_IO,
		    "too many tokens await a review or have failed one: retry in %d s",
		    REVIEW_FAILED_S);
	}
	if (review == NULL) {
		review = memcpy(mem_alloc(sizeof(fresh)), &fresh, sizeof(fresh));
		memcpy(review->host, host, strlen(host) + 1);
		review->deadline = net_timer_new(k8s_client_loop(reviewer->client), on_deadline,
		    review);
		(void)map_put(&reviewer->reviews, digest_key(review->digest), review);
	}
	*ret = review;
	return OK;
}

enum err
token_reviewer_authenticate(struct token_reviewer *reviewer, struct str token, int64_t now_ns,
    struct http_principal *principal, struct diag *diag)
{
	struct review *review = NULL;
	enum err e = review_get(reviewer, token, principal->remote_host, now_ns, &review, diag);

	if (e != OK)
		return e;
	if (review->call == NULL &&
	    (review->result == ERR_BUSY ||
		is_older(review, now_ns,
		    review->result == OK ? REVIEW_REFRESH_S : REVIEW_FAILED_S)))
		review_start(review, token, now_ns);
	if (review->call != NULL && review->result != ERR_DENIED &&
	    (review->result != OK || is_older(review, now_ns, REVIEW_STALE_S)))
		return ERR_BUSY;
	if (review->result == ERR_IO)
		return err_set(diag, ERR_IO,
		    "the agent cannot review the token: retry, or see the agent's log");
	if (review->result != OK)
		return err_set(diag, ERR_DENIED,
		    "Kubernetes does not accept the token as a service account's for the audience "
		    "%s",
		    reviewer->config.audience);
	principal->role = HTTP_CALLER;
	memcpy(principal->namespace, review->namespace, sizeof(review->namespace));
	return OK;
}

enum err
token_reviewer_find_node(struct token_reviewer *reviewer, struct str token, const char *host,
    int64_t now_ns, const char **ret_node, struct diag *diag)
{
	const struct token_reviewer_config *config = &reviewer->config;
	struct review *review = NULL;
	enum err e = review_get(reviewer, token, host, now_ns, &review, diag);

	if (e == ERR_NOTFOUND)
		return err_set(diag, ERR_DENIED,
		    "expected a service account token for the audience %s", config->audience);
	if (e != OK)
		return e;
	if (review->call == NULL &&
	    (review->result == ERR_BUSY || is_older(review, now_ns, REVIEW_FAILED_S))) {
		review->result = ERR_BUSY; /* A failed review must not keep the earlier result. */
		review_start(review, token, now_ns);
	}
	if (review->result == ERR_IO)
		return err_set(diag, ERR_IO,
		    "the controller cannot review the token: retry, or see the controller's log");
	if (review->result == ERR_DENIED)
		return err_set(diag, ERR_DENIED,
		    "Kubernetes does not accept the token as that of the service account %s/%s",
		    config->namespace, config->account);
	if (review->result == OK)
		*ret_node = review->node;
	return review->result;
}

enum err
token_reviewer_new(uv_loop_t *loop, const struct token_reviewer_config *config,
    struct token_reviewer **ret, struct diag *diag)
{
	struct token_reviewer reviewer = { .config = *config,
		.failure_warning.log = config->log_warning,
		.limit_warning.log = config->log_warning };
	enum err e = k8s_client_new(loop, &config->client, &reviewer.client, diag);

	if (e == OK)
		*ret = memcpy(mem_alloc(sizeof(reviewer)), &reviewer, sizeof(reviewer));
	return e;
}

void
token_reviewer_free(struct token_reviewer *reviewer)
{
	struct map_entry *e;

	if (reviewer == NULL)
		return;
	for (size_t i = 0; (e = map_next(&reviewer->reviews, &i)) != NULL;)
		review_free(e->data);
	map_fini(&reviewer->reviews);
	k8s_client_free(reviewer->client);
	mem_free(reviewer);
}
