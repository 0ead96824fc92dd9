/* Networks, compared bit by bit. */
#include "net/http/egress_allowlist.h"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <stdio.h>
#include <string.h>

enum { V4_BITS = 96 }; /* before an IPv4 address in an IPv6 one */

static const unsigned char v4_prefix[12] = { [10] = 0xff, [11] = 0xff };

static bool
parse_address(const char *text, unsigned char bytes[16], bool *ret_v4)
{
	*ret_v4 = inet_pton(AF_INET, text, bytes + 12) == 1;
	if (*ret_v4)
		memcpy(bytes, v4_prefix, sizeof(v4_prefix));
	return *ret_v4 || inet_pton(AF_INET6, text, bytes) == 1;
}

static bool
parse_network(const char *text, struct reach_network *ret)
{
	size_t len = strcspn(text, "/");
	char address[INET6_ADDRSTRLEN];
	unsigned bits = 0, most;
	const char *p;
	bool v4;

	if (len >= sizeof(address))
		return false;
	memcpy(address, text, len);
	address[len] = '\0';
	if (!parse_address(address, ret->bytes, &v4))
		return false;
	most = v4 ? 32 : 128;
	if (text[len] == '\0')
		bits = most;
	else if (text[len + 1] == '\0' || strlen(text + len + 1) > 3)
		return false;
	for (p = text + len + 1; text[len] != '\0' && *p != '\0'; p++) {
		if (*p < '0' || *p > '9')
			return false;
		bits = bits * 10 + (unsigned)(*p - '0');
	}
	ret->bits = bits + (v4 ? V4_BITS : 0);
	return bits <= most;
}

enum err
reach_add(struct reach *reach, const char *network, struct diag *diag)
{
	if (reach->n == REACH_NETWORKS_MAX)
		return err_set(diag, ERR_LIMIT, "more than %d networks",
		    REACH_NETWORKS_MAX);
	if (!parse_network(network, &reach->networks[reach->n]))
		return err_set(diag, ERR_INVAL, "%s is no network, such as "
		    "10.0.0.0/8, 192.0.2.7 or fd00::/8", network);
	reach->n++;
	return OK;
}

static bool
is_in(const struct reach_network *network, const unsigned char bytes[16])
{
	unsigned whole = network->bits / 8, rest = network->bits % 8;

	return memcmp(network->bytes, bytes, whole) == 0 && (rest == 0 ||
	    (network->bytes[whole] ^ bytes[whole]) >> (8 - rest) == 0);
}

/* Where no request goes unless it is told to. */
static const char *const never[] = {
	"0.0.0.0/8", "127.0.0.0/8", "::/128", "::1", /* this machine */
	"169.254.0.0/16", "fe80::/10", /* link-local, and most clouds' secrets */
	"100.100.100.200", "168.63.129.16", "192.0.0.192", /* the other ones */
	"fd00:ec2::254", "fd20:ce::254", "224.0.0.0/4", "240.0.0.0/4",
	"ff00::/8", /* no single machine */
};

/* An IPv4 address also hides in those by which IPv6 networks reach it: of NAT64
 * (64:ff9b::/96), of 6to4 (2002::/16), and the old ::a.b.c.d. */
static bool
hidden_v4(const unsigned char bytes[16], unsigned char ret[16])
{
	static const unsigned char nat64[12] = { 0, 0x64, 0xff, 0x9b };
	static const unsigned char old[12] = { 0 };
	const unsigned char *at = NULL;

	if (memcmp(bytes, nat64, sizeof(nat64)) == 0 ||
	    (memcmp(bytes, old, sizeof(old)) == 0 && bytes[12] != 0))
		at = bytes + 12;
	else if (bytes[0] == 0x20 && bytes[1] == 0x02)
		at = bytes + 2;
	if (at == NULL)
		return false;
	memcpy(ret, v4_prefix, sizeof(v4_prefix));
	memcpy(ret + 12, at, 4);
	return true;
}

static bool
is_never(const unsigned char bytes[16])
{
	struct reach_network network;

	for (size_t i = 0; i < ARRAY_LEN(never); i++) {
		MUST(parse_network(never[i], &network));
		if (is_in(&network, bytes))
			return true;
	}
	return false;
}

bool
reach_allows(const struct reach *reach, const struct sockaddr *to)
{
	unsigned char bytes[16], hidden[16];

	if (to->sa_family == AF_INET) {
		memcpy(bytes, v4_prefix, sizeof(v4_prefix));
		memcpy(bytes + 12, &((const struct sockaddr_in *)(const void *)
		    to)->sin_addr, 4);
	} else if (to->sa_family == AF_INET6) {
		memcpy(bytes, &((const struct sockaddr_in6 *)(const void *)
		    to)->sin6_addr, 16);
	} else {
		return false;
	}
	if (reach->n == 0)
		return !is_never(bytes) &&
		    (!hidden_v4(bytes, hidden) || !is_never(hidden));
	for (size_t i = 0; i < reach->n; i++)
		if (is_in(&reach->networks[i], bytes))
			return true;
	return false;
}
