/* IP addresses and CIDR networks as 128-bit integers. Internal to this folder. */
#pragma once

#include "rego/builtin/helpers.h"

/* An address as an integer. IPv4 addresses are mapped into ::ffff:0:0/96; like
 * Go, this does not distinguish them from IPv4-mapped IPv6 addresses. */
__extension__ typedef unsigned __int128 ip_number;

enum { IP_BITS = 128, IP4_BITS = 32, IP_TEXT_MAX = 48 };

struct network {
	ip_number ip; /* may have host bits set */
	unsigned bits; /* prefix length, out of 128 */
	bool v4; /* written in dotted IPv4 notation */
};

/* Parses an address. Sets `*ret_v4` if it is in dotted IPv4 notation. Returns
 * false if it is invalid. */
bool ip_parse(struct str s, ip_number *ret, bool *ret_v4);

/* Returns true for an IPv4 or IPv4-mapped address. */
bool ip_is_v4(ip_number ip);
/* Writes the address as a NUL-terminated string in Go's format. */
void ip_format(ip_number ip, char out[IP_TEXT_MAX]);
/* Parses CIDR notation such as "10.0.0.0/8" and clears the host bits. Returns
 * false if it is invalid. */
bool network_parse(struct str s, struct network *ret);

/* Returns true if the network contains the address. */
bool network_contains_ip(const struct network *net, ip_number ip);
/* Returns the mask of the host bits. */
ip_number network_host_mask(const struct network *net);
