/* Tests parsing and formatting of SPIFFE IDs. */
#include "net/pki/pki.h"
#include "unit/harness.h"

#define LONG_63 "abcdefghijklmnopqrstuvwxyz0123456789abcdefghijklmnopqrstuvwxyz0"

TEST(each_kind_round_trips)
{
	static const struct {
		const char *uri;
		struct pki_identity expected;
	} cases[] = {
		{ "spiffe://shop/member/2",
		    { .kind = PKI_MEMBER, .cluster = "shop", .member = 2 } },
		{ "spiffe://a.b-c_d/member/18446744073709551615",
		    { .kind = PKI_MEMBER, .cluster = "a.b-c_d", .member = UINT64_MAX } },
		{ "spiffe://shop/agent/eu/n1",
		    { .kind = PKI_AGENT, .cluster = "shop", .region = "eu", .name = "n1" } },
		{ "spiffe://shop/agent/" LONG_63 "/" LONG_63,
		    { .kind = PKI_AGENT, .cluster = "shop", .region = LONG_63, .name = LONG_63 } },
		{ "spiffe://shop/operator/ann",
		    { .kind = PKI_OPERATOR, .cluster = "shop", .name = "ann" } },
	};

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		const struct pki_identity *expected = &cases[i].expected;
		struct pki_identity got = { 0 };
		char written[PKI_URI_MAX];

		assert_int_equal(pki_identity_parse(str_from_c(cases[i].uri), &got, NULL), OK);
		assert_int_equal(got.kind, expected->kind);
		assert_true(got.member == expected->member);
		assert_string_equal(got.cluster, expected->cluster);
		assert_string_equal(got.region, expected->region);
		assert_string_equal(got.name, expected->name);
		pki_identity_write(&got, written);
		assert_string_equal(written, cases[i].uri);
	}
}

TEST(noncanonical_uris_are_rejected)
{
	/* clang-format off */
	static const char *const cases[] = {
		"", "spiffe://", "spiffe:///member/2", "spiffe://shop",
		"spiffe://shop/", "spiffe://shop/member", "spiffe://shop/member/",
		"spiffe://shop/member/0", "spiffe://shop/member/02",
		"spiffe://shop/member/+2", "spiffe://shop/member/2/",
		"spiffe://shop/member/2/x", "spiffe://shop/member/2?x",
		"spiffe://shop/member/18446744073709551616",
		"spiffe://shop/member/99999999999999999999",
		"spiffe://shop/member/two", "SPIFFE://shop/member/2",
		"https://shop/member/2", "spiffe://Shop/member/2",
		"spiffe://shop:80/member/2", "spiffe://u@shop/member/2",
		"spiffe://shop//member/2", "spiffe://shop/Member/2",
		"spiffe://shop/agent/eu", "spiffe://shop/agent/eu/",
		"spiffe://shop/agent//n1", "spiffe://shop/agent/eu/n1/x",
		"spiffe://shop/agent/eu/..", "spiffe://shop/agent/./n1",
		"spiffe://shop/agent/eu/n%31", "spiffe://shop/agent/eu/n 1",
		"spiffe://shop/agent/eu/" LONG_63 "x",
		"spiffe://shop/operator/", "spiffe://shop/operator/ann/x",
		"spiffe://shop/admin/ann", "spiffe://shop/operator/\xc3\xa4",
	};
	/* clang-format on */
	struct pki_identity got = { .member = 7 };

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		struct diag diag = { 0 };

		if (pki_identity_parse(str_from_c(cases[i]), &got, &diag) != ERR_INVAL)
			fail_msg("\"%s\" was accepted", cases[i]);
		assert_non_null(strstr(diag.text, "/member/NUMBER"));
	}
	assert_int_equal(pki_identity_parse(STR("spiffe://shop/operator/ann\0x"), &got, NULL),
	    ERR_INVAL);
	assert_true(got.member == 7);
}
