/* Parses and formats IPv4 and IPv6 addresses and CIDR networks as Go's net
 * package does. */
#include "rego/builtin/ip_address.h"

#include <arpa/inet.h>
#include <stdio.h>

#define V4_PREFIX ((ip_number)0xffff << IP4_BITS)

bool
ip_is_v4(ip_number ip)
{
	return ip >> IP4_BITS == 0xffff;
}

bool
ip_parse(struct str s, ip_number *ret, bool *ret_v4)
{
	unsigned char bytes[16];
	char text[IP_TEXT_MAX];
	ip_number ip = 0;
	size_t i, n;
	bool v4;

	if (s.len == 0 || s.len >= sizeof(text) || memchr(s.p, '\0', s.len) != NULL)
		return false;
	memcpy(text, s.p, s.len);
	text[s.len] = '\0';
	v4 = strchr(text, ':') == NULL;
	if (inet_pton(v4 ? AF_INET : AF_INET6, text, bytes) != 1)
		return false;
	n = v4 ? 4 : 16;
	for (i = 0; i < n; i++)
		ip = ip << 8 | bytes[i];
	*ret = v4 ? V4_PREFIX | ip : ip;
	*ret_v4 = v4;
	return true;
}

/* Returns the start of the longest run of two or more zero groups, or 8 if
 * there is none. Stores its length in `*ret_n`. */
static unsigned
longest_zeros(const unsigned groups[8], unsigned *ret_n)
{
	unsigned best = 8, best_n = 1, i, n;

	for (i = 0; i < 8; i += MAX(n, 1)) {
		for (n = 0; i + n < 8 && groups[i + n] == 0; n++)
			;
		if (n > best_n) {
			best = i;
			best_n = n;
		}
	}
	*ret_n = best == 8 ? 0 : best_n;
	return best;
}

void
ip_format(ip_number ip, char out[IP_TEXT_MAX])
{
	unsigned groups[8], zeros, n, i;
	size_t len = 0;

	if (ip_is_v4(ip)) {
		snprintf(out, IP_TEXT_MAX, "%u.%u.%u.%u", (unsigned)(ip >> 24 & 0xff),
		    (unsigned)(ip >> 16 & 0xff), (unsigned)(ip >> 8 & 0xff), (unsigned)(ip & 0xff));
		return;
	}
	for (i = 0; i < 8; i++)
		groups[i] = (unsigned)(ip >> (112 - 16 * i) & 0xffff);
	zeros = longest_zeros(groups, &n);
	out[0] = '\0';
	for (i = 0; i < 8; i++) {
		if (i == zeros) {
			len += (size_t)snprintf(out + len, IP_TEXT_MAX - len, "::");
			i += n - 1;
			continue;
		}
		len += (size_t)snprintf(out + len, IP_TEXT_MAX - len, "%s%x",
		    i > 0 && i != zeros + n ? ":" : "", groups[i]);
	}
}

ip_number
network_host_mask(const struct network *net)
{
	return net->bits == IP_BITS ? 0 : ~(ip_number)0 >> net->bits;
}

bool
network_parse(struct str s, struct network *ret)
{
	ptrdiff_t slash = s.len == 0 ? -1 : str_find(s, STR("/"), 0);
	struct network net;
	unsigned bits = 0;
	size_t i;

	if (slash < 0 || (size_t)slash + 1 == s.len || s.len - (size_t)slash > 8 ||
	    !ip_parse(str_from(s.p, (size_t)slash), &net.ip, &net.v4))
		return false;
	for (i = (size_t)slash + 1; i < s.len; i++) {
		if (s.p[i] < '0' || s.p[i] > '9')
			return false;
		bits = bits * 10 + (unsigned)(s.p[i] - '0');
	}
	if (bits > (net.v4 ? IP4_BITS : IP_BITS))
		return false;
	net.bits = net.v4 ? bits + IP_BITS - IP4_BITS : bits;
	net.ip &= ~network_host_mask(&net);
	*ret = net;
	return true;
}

/* An IPv6 network never contains an IPv4 address, even if the mapped form is in
 * range. */
bool
network_contains_ip(const struct network *net, ip_number ip)
{
	return ip_is_v4(net->ip) == ip_is_v4(ip) && ((net->ip ^ ip) & ~network_host_mask(net)) == 0;
}
