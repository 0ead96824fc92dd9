/* Tests parsing and formatting of socket addresses. */
#include <string.h>

#include "net/net.h"
#include "unit/harness.h"

static const struct {
	const char *text;
	const char *formatted; /* NULL if invalid */
	bool is_unix, is_local;
} cases[] = {
	{ "127.0.0.1:7000", "127.0.0.1:7000", false, true },
	{ "127.1.2.3:1", "127.1.2.3:1", false, true },
	{ "localhost:65535", "127.0.0.1:65535", false, true },
	{ "10.0.0.1:80", "10.0.0.1:80", false, false },
	{ "0.0.0.0:80", "0.0.0.0:80", false, false },
	{ "[::1]:80", "[::1]:80", false, true },
	{ "[::]:80", "[::]:80", false, false },
	{ "/run/x.sock", "/run/x.sock", true, true },
	{ "unix:/run/x.sock", "/run/x.sock", true, true },
	{ "unix:", NULL, false, false },
	{ "", NULL, false, false },
	{ "127.0.0.1", NULL, false, false },
	{ "127.0.0.1:", NULL, false, false },
	{ "127.0.0.1:65536", NULL, false, false },
	{ "127.0.0.1:-1", NULL, false, false },
	{ "127.0.0.1:+1", NULL, false, false },
	{ "127.0.0.1:80x", NULL, false, false },
	{ "host.example:80", NULL, false, false },
	{ "[]:80", NULL, false, false },
	{ "[::ffff:10.0.0.1]:80", "10.0.0.1:80", false, false },
};

TEST(addresses_are_read_and_written)
{
	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		char text[NET_ADDRESS_TEXT_MAX];
		struct net_address address;
		struct diag diag = { 0 };
		enum err e = net_address_parse(cases[i].text, &address, &diag);

		if (cases[i].formatted == NULL) {
			assert_int_equal(e, ERR_INVAL);
			assert_true(diag.text[0] != 0);
			continue;
		}
		assert_int_equal(e, OK);
		net_address_format((struct sockaddr *)&address.sockaddr, text);
		assert_string_equal(text, cases[i].formatted);
		assert_int_equal(net_address_is_unix(&address), cases[i].is_unix);
		assert_int_equal(net_address_is_local(&address), cases[i].is_local);
	}
}

TEST(remote_addresses_may_be_dns_names)
{
	static const char *const invalid[] = { "ctl1.example", "10.0.0.256:80", "10.1:80", "a b:80",
		"[ctl1]:80", "http://ctl1:80", ":80" };
	struct net_address address;

	for (size_t i = 0; i < ARRAY_LEN(invalid); i++)
		assert_int_equal(net_address_parse_remote(invalid[i], &address, NULL), ERR_INVAL);
	assert_int_equal(net_address_parse_remote("ctl1.example:80", &address, NULL), OK);
	assert_true(address.is_name && !net_address_is_local(&address));
	assert_int_equal(net_address_parse_remote("localhost:80", &address, NULL), OK);
	assert_true(!address.is_name && net_address_is_local(&address));
}

TEST(an_address_that_is_too_long_is_refused)
{
	char text[300];
	struct net_address address;

	memset(text, 'a', sizeof(text) - 1);
	text[sizeof(text) - 1] = 0;
	text[0] = '/';
	assert_int_equal(net_address_parse(text, &address, NULL), ERR_INVAL);
	text[120] = 0; /* fits the address text but not sun_path */
	assert_int_equal(net_address_parse(text, &address, NULL), ERR_INVAL);
}
