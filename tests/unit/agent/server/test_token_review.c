/* Tests the cache of token reviews over time. tests/integration/kubernetes has the real API
 * server. */
#include <stdio.h>

#include "kubernetes/client/token_review.h"
#include "unit/harness.h"

/* The claims are {"aud":["regent"],"exp":9000000000}, and the same with "exp":1. */
#define VALID "e30.eyJhdWQiOlsicmVnZW50Il0sImV4cCI6OTAwMDAwMDAwMH0."
#define EXPIRED "e30.eyJhdWQiOlsicmVnZW50Il0sImV4cCI6MX0."
#define ACCEPT(audience, user) \
	"{\"status\":{\"authenticated\":true,\"audiences\":[\"" audience "\"]," \
	"\"user\":{\"username\":\"" user "\"}}}"
#define ACCOUNT "system:serviceaccount:shop:web"

static struct fixture {
	uv_loop_t loop;
	struct http_server *server;
	struct token_reviewer *reviewer;
	const char *answer; /* NULL for status 500. */
	unsigned n_results;
	int64_t now_s;
	struct http_principal client;
} f;

static void
serve(void *owner, const struct http_request *request, struct http_response *response)
{
	UNUSED(owner);
	UNUSED(request);
	response->status = f.answer == NULL ? 500 : 201;
	buf_add_c(&response->body, f.answer == NULL ? "{}" : f.answer);
}

static void
on_result(void *owner)
{
	UNUSED(owner);
	f.n_results++;
}

static int
setup(void **state)
{
	static const struct http_route route = { "POST", "/*", HTTP_PUBLIC, serve, "" };
	const struct http_config config = {
		.listener.address = "127.0.0.1:0", .routes = &route, .n_routes = 1
	};
	char url[64];

	UNUSED(state);
	f = (struct fixture){ .answer = ACCEPT("regent", ACCOUNT) };
	assert_int_equal(uv_loop_init(&f.loop), 0);
	assert_int_equal(http_server_new(&f.loop, &config, &f.server, NULL), OK);
	(void)snprintf(url, sizeof(url), "http://127.0.0.1:%u", http_server_port(f.server));
	return token_reviewer_new(&f.loop,
		   &(struct token_reviewer_config){
		       .client.url = url, .audience = "regent", .on_result = on_result },
		   &f.reviewer, NULL) != OK;
}

static int
teardown(void **state)
{
	UNUSED(state);
	token_reviewer_free(f.reviewer);
	http_server_free(f.server);
	uv_run(&f.loop, UV_RUN_DEFAULT);
	return uv_loop_close(&f.loop);
}

TEST_FIXTURE(setup, teardown);

static enum err
authenticate(const char *token)
{
	return token_reviewer_authenticate(f.reviewer, str_from_c(token), f.now_s * NS_PER_S,
	    &f.client, NULL);
}

/* Expects `first` while the review runs, and returns the result after it. */
static enum err
review(const char *token, enum err first)
{
	unsigned before = f.n_results;

	assert_int_equal(authenticate(token), first);
	while (f.n_results == before)
		uv_run(&f.loop, UV_RUN_ONCE);
	return authenticate(token);
}

TEST(token_survives_an_outage_but_not_a_refusal)
{
	assert_int_equal(review(VALID, ERR_BUSY), OK);
	assert_string_equal(f.client.namespace, "shop");
	f.answer = NULL;
	f.now_s += REVIEW_REFRESH_S;
	assert_int_equal(review(VALID, OK), OK);
	f.now_s += REVIEW_STALE_S;
	assert_int_equal(review(VALID, ERR_BUSY), OK);
	f.answer = "{\"status\":{}}";
	f.now_s += REVIEW_REFRESH_S;
	assert_int_equal(review(VALID, OK), ERR_DENIED);
	f.answer = NULL;
	f.now_s += REVIEW_FAILED_S;
	assert_int_equal(review(VALID, ERR_DENIED), ERR_IO);
}

TEST(only_service_accounts_of_the_audience_are_accepted)
{
	assert_int_equal(authenticate("e30.e30."), ERR_NOTFOUND);
	assert_int_equal(authenticate("password"), ERR_NOTFOUND);
	assert_int_equal(authenticate(EXPIRED), ERR_DENIED);
	f.answer = ACCEPT("kubernetes", ACCOUNT);
	assert_int_equal(review(VALID "a", ERR_BUSY), ERR_DENIED);
	f.answer = ACCEPT("regent", "admin");
	assert_int_equal(review(VALID "b", ERR_BUSY), ERR_DENIED);
	f.answer = ACCEPT("regent", "system:serviceaccount::web");
	assert_int_equal(review(VALID "c", ERR_BUSY), ERR_DENIED);
}

/* Expects a new review, and returns its result. */
static enum err
review_for_enrollment(const char *token)
{
	int64_t now_ns = f.now_s * NS_PER_S;
	unsigned before = f.n_results;
	const char *node;

	assert_int_equal(token_reviewer_find_node(f.reviewer, str_from_c(token), "", now_ns, &node,
			     NULL),
	    ERR_BUSY);
	while (f.n_results == before)
		uv_run(&f.loop, UV_RUN_ONCE);
	return token_reviewer_find_node(f.reviewer, str_from_c(token), "", now_ns, &node, NULL);
}

TEST(enrollment_uses_no_old_review_during_an_outage)
{
	assert_int_equal(review_for_enrollment(VALID), OK);
	f.answer = NULL;
	f.now_s += REVIEW_FAILED_S;
	assert_int_equal(review_for_enrollment(VALID), ERR_IO);
}

TEST(forged_tokens_hold_up_only_their_host)
{
	char token[] = VALID "a";

	f.answer = "{}";
	for (int i = 0; i < REVIEW_UNPROVEN_PER_HOST; i++, token[sizeof(token) - 2]++)
		assert_int_equal(review(token, ERR_BUSY), ERR_DENIED);
	assert_int_equal(authenticate(token), ERR_IO);
	f.now_s += REVIEW_FAILED_S - 1;
	assert_int_equal(authenticate(token), ERR_IO);
	f.client.remote_host[0] = '1';
	assert_int_equal(authenticate(token), ERR_BUSY);
	f.client.remote_host[0] = '\0';
	f.now_s++;
	assert_int_equal(authenticate(VALID), ERR_BUSY);
}

TEST(tokens_of_one_namespace_do_not_displace_others)
{
	char token[sizeof(VALID) + 16];

	assert_int_equal(review(VALID, ERR_BUSY), OK);
	f.now_s++;
	f.answer = ACCEPT("regent", "system:serviceaccount:blog:web");
	for (int i = 0; i < REVIEW_CACHE_MAX; i++) {
		(void)snprintf(token, sizeof(token), VALID "%d", i);
		(void)review(token, ERR_BUSY); /* A few may time out on a busy host. */
	}
	assert_int_equal(authenticate(VALID), OK);
}
