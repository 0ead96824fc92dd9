/* CIDR matching for the egress allowlist (SSRF protection), and the default
 * deny list. */
#include "net/http/egress_allowlist.h"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <stdio.h>
#include <string.h>

enum { V4_BITS = 96 }; /* length of the IPv4-mapped prefix */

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
parse_network(const char *text, struct ip_network *ret)
{
	size_t len = strcspn(text, "/");
	char address[INET6_ADDRSTRLEN];
	unsigned bits = 0, bits_max;
	const char *p;
	bool v4;

	if (len >= sizeof(address))
		return false;
	memcpy(address, text, len);
	address[len] = '\0';
	if (!parse_address(address, ret->bytes, &v4))
		return false;
	bits_max = v4 ? 32 : 128;
	if (text[len] == '\0')
		bits = bits_max;
	else if (text[len + 1] == '\0' || strlen(text + len + 1) > 3)
		return false;
	for (p = text + len + 1; text[len] != '\0' && *p != '\0'; p++) {
		if (*p < '0' || *p > '9')
			return false;
		bits = bits * 10 + (unsigned)(*p - '0');
	}
	ret->bits = bits + (v4 ? V4_BITS : 0);
	return bits <= bits_max;
}

enum err
egress_allowlist_add(struct egress_allowlist *allowlist, const char *network,
    struct diag *diag)
{
	if (allowlist->n == EGRESS_NETWORKS_MAX)
		return err_set(diag, ERR_LIMIT, "more than %d networks",
		    EGRESS_NETWORKS_MAX);
	if (!parse_network(network, &allowlist->networks[allowlist->n]))
		return err_set(diag, ERR_INVAL, "invalid network %s: use a "
		    "form such as 10.0.0.0/8, 192.0.2.7 or fd00::/8", network);
	allowlist->n++;
	return OK;
}

static bool
network_contains(const struct ip_network *network, const unsigned char bytes[16])
{
	unsigned whole = network->bits / 8, rest = network->bits % 8;

	return memcmp(network->bytes, bytes, whole) == 0 && (rest == 0 ||
	    (network->bytes[whole] ^ bytes[whole]) >> (8 - rest) == 0);
}

/* Networks that are denied unless explicitly allowed. */
static const char *const denied_networks[] = {
	"0.0.0.0/8", "::/128", /* unspecified */
	"169.254.0.0/16", "fe80::/10", /* link-local, including most metadata services */
	"100.100.100.200", "168.63.129.16", "192.0.0.192", /* other metadata services */
	"fd00:ec2::254", "fd20:ce::254", "224.0.0.0/4", "240.0.0.0/4",
	"ff00::/8", /* multicast and reserved */
	NULL,
};
static const char *const loopback_networks[] = { "127.0.0.0/8", "::1", NULL };
static const char *const private_networks[] = { "10.0.0.0/8", "172.16.0.0/12",
	"192.168.0.0/16", "100.64.0.0/10", "198.18.0.0/15", "fc00::/7", "fec0::/10", NULL };

/* Extracts an IPv4 address embedded by NAT64 (64:ff9b::/96), 6to4 (2002::/16)
 * or the IPv4-compatible form ::a.b.c.d. */
static bool
get_embedded_v4(const unsigned char bytes[16], unsigned char ret[16])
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
is_in_any(const char *const networks[], const unsigned char bytes[16])
{
	struct ip_network network;

	for (size_t i = 0; networks[i] != NULL; i++) {
		MUST(parse_network(networks[i], &network));
		if (network_contains(&network, bytes))
			return true;
	}
	return false;
}

static bool
is_denied(enum egress_fallback fallback, const unsigned char bytes[16])
{
	return is_in_any(denied_networks, bytes) ||
	    (fallback != EGRESS_WITH_LOOPBACK && is_in_any(loopback_networks, bytes)) ||
	    (fallback == EGRESS_PUBLIC && is_in_any(private_networks, bytes));
}

bool
egress_allowlist_permits(const struct egress_allowlist *allowlist,
    const struct sockaddr *to)
{
	unsigned char bytes[16], embedded[16];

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
	if (allowlist->n == 0)
		return !is_denied(allowlist->fallback, bytes) &&
		    (!get_embedded_v4(bytes, embedded) ||
		    !is_denied(allowlist->fallback, embedded));
	for (size_t i = 0; i < allowlist->n; i++)
		if (network_contains(&allowlist->networks[i], bytes))
			return true;
	return false;
}
