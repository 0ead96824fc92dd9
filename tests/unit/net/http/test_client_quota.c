/* Places that somebody has for long: nobody gets all of them. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>

#include "base/limit.h"
#include "net/http/client_quota.h"

enum { ALL = 8, SHARE = ALL * LIMIT_PERSON_SHARE / 100 };

static unsigned n_told;
static char told[200];

static void
tell(const char *text)
{
	n_told++;
	snprintf(told, sizeof(told), "%s", text);
}

/* How many does he get? They are added to `taken`. */
static unsigned
take_all(struct client_quota *seats, const struct http_who *who,
    struct quota_holder *taken[ALL])
{
	struct quota_holder *sitter;
	unsigned n = 0;

	while ((sitter = quota_acquire(seats, who)) != NULL) {
		taken[seats->n - 1] = sitter;
		n++;
	}
	return n;
}

static void
nobody_keeps_all_others_out(void **state)
{
	const struct http_who ann = { .certified = true,
		.identity = { .kind = PKI_OPERATOR, .cluster = "c",
		    .name = "ann" } };
	const struct http_who others[] = {
		{ .certified = true, .identity = { .kind = PKI_OPERATOR,
		    .cluster = "c", .name = "bob" } },
		{ .token = HTTP_VIEWER, .token_line = 3 },
		{ .local = true, .uid = 7 },
		{ .machine = "10.0.0.1" },
	};

	UNUSED(state);
	for (size_t i = 0; i < ARRAY_LEN(others); i++) {
		struct client_quota seats = { .resource = "streams", .max = ALL,
			.warning = { .log = tell } };
		struct quota_holder *taken[ALL];

		n_told = 0;
		assert_int_equal(take_all(&seats, &ann, taken), SHARE);
		assert_int_equal(n_told, 1);
		assert_non_null(strstr(told, "4 of 8 streams are taken, 4 of "
		    "them by spiffe://c/operator/ann"));
		assert_int_equal(take_all(&seats, &others[i], taken), SHARE);
		assert_int_equal(n_told, 1); /* once in a while */
		for (size_t k = 0; k < ALL; k++)
			quota_release(&seats, taken[k]);
		assert_int_equal(seats.n, 0);
	}
}

/* Who shows nothing on this machine may be anybody of it. */
static void
who_is_not_known_has_no_share(void **state)
{
	const struct http_who anybody = { .here = true };
	struct client_quota seats = { .resource = "streams", .max = ALL };
	struct quota_holder *taken[ALL];

	UNUSED(state);
	assert_int_equal(take_all(&seats, &anybody, taken), ALL);
	for (size_t k = 0; k < ALL; k++)
		quota_release(&seats, taken[k]);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(nobody_keeps_all_others_out),
		cmocka_unit_test(who_is_not_known_has_no_share),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
