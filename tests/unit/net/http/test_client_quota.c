/* Tests the per-client quota for long-lived requests. */
#include <stdio.h>

#include "base/resource_limits.h"
#include "net/http/client_quota.h"
#include "unit/harness.h"

enum { ALL = 8, SHARE = ALL * LIMIT_CLIENT_SHARE / 100 };

static unsigned n_warnings;
static char last_warning[200];

static void
record_warning(const char *text)
{
	n_warnings++;
	snprintf(last_warning, sizeof(last_warning), "%s", text);
}

/* Acquires slots into `holders` until the quota refuses, and returns their number. */
static unsigned
acquire_all(struct client_quota *quota, const struct http_principal *principal,
    struct quota_holder *holders[ALL])
{
	struct quota_holder *holder;
	unsigned n = 0;

	while ((holder = quota_acquire(quota, principal)) != NULL) {
		holders[quota->n - 1] = holder;
		n++;
	}
	return n;
}

TEST(one_client_gets_only_its_share)
{
	const struct http_principal ann = { .certified = true,
		.identity = { .kind = PKI_OPERATOR, .cluster = "c", .name = "ann" } };
	const struct http_principal others[] = {
		{ .certified = true,
		    .identity = { .kind = PKI_OPERATOR, .cluster = "c", .name = "bob" } },
		{ .token = HTTP_VIEWER, .token_line = 3 },
		{ .local = true, .uid = 7 },
		{ .remote_host = "10.0.0.1" },
	};

	for (size_t i = 0; i < ARRAY_LEN(others); i++) {
		struct client_quota quota = {
			.resource = "streams", .max = ALL, .warning = { .log = record_warning }
		};
		struct quota_holder *holders[ALL];

		n_warnings = 0;
		assert_int_equal(acquire_all(&quota, &ann, holders), SHARE);
		assert_int_equal(n_warnings, 1);
		assert_non_null(strstr(last_warning,
		    "client_used=4 client=spiffe://c/operator/ann"));
		assert_int_equal(acquire_all(&quota, &others[i], holders), SHARE);
		assert_int_equal(n_warnings, 1); /* The warning is rate-limited. */
		for (size_t k = 0; k < ALL; k++)
			quota_release(&quota, holders[k]);
		assert_int_equal(quota.n, 0);
	}
}

/* Anonymous local clients cannot be distinguished from each other. */
TEST(anonymous_client_has_only_total_limit)
{
	const struct http_principal anonymous = { .same_host = true };
	struct client_quota quota = { .resource = "streams", .max = ALL };
	struct quota_holder *holders[ALL];

	assert_int_equal(acquire_all(&quota, &anonymous, holders), ALL);
	for (size_t k = 0; k < ALL; k++)
		quota_release(&quota, holders[k]);
}
