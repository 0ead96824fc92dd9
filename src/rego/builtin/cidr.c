/* The net.cidr_* builtins: containment, intersection, expansion and merging of
 * IP networks. */
#include <stdlib.h>

#include "rego/builtin/ip_address.h"

enum { CIDR_WORK = 64, HOST_BITS_MAX = 32 };

/* Parses a CIDR operand. As in OPA, a type error always names operand 1. */
static enum builtin_status
read_network(struct builtin_ctx *ctx, struct value v, struct network *ret)
{
	if (v.tag != VALUE_STRING)
		return builtin_operand_fail(ctx, 1, "string", v);
	if (!network_parse(value_str(v), ret))
		return builtin_fail(ctx, "invalid CIDR address: " STR_FMT, STR_ARG(value_str(v)));
	return BUILTIN_OK;
}

/* Tests whether network `a` contains `b`, which is an address or a network. */
static enum builtin_status
contains(struct builtin_ctx *ctx, struct value a, struct value b, bool *ret)
{
	struct network net, other;
	enum builtin_status status;
	ip_number ip;
	bool v4;

	status = read_network(ctx, a, &net);
	if (status != BUILTIN_OK)
		return status;
	if (b.tag != VALUE_STRING)
		return builtin_operand_fail(ctx, 1, "string", b);
	if (ip_parse(value_str(b), &ip, &v4)) {
		*ret = network_contains_ip(&net, ip);
		return BUILTIN_OK;
	}
	if (!network_parse(value_str(b), &other))
		return builtin_fail(ctx,
		    "not a valid textual representation of an IP address or CIDR: " STR_FMT,
		    STR_ARG(value_str(b)));
	*ret = net.bits <= other.bits && network_contains_ip(&net, other.ip);
	return BUILTIN_OK;
}

enum builtin_status
builtin_net_cidr_contains(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	enum builtin_status status;
	bool result = false;

	status = contains(ctx, args[0], args[1], &result);
	return status == BUILTIN_OK ? builtin_bool(result, ret) : status;
}

enum builtin_status
builtin_net_cidr_overlap(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	return builtin_net_cidr_contains(ctx, args, ret);
}

enum builtin_status
builtin_net_cidr_intersects(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	struct network a, b;
	enum builtin_status status;

	status = read_network(ctx, args[0], &a);
	if (status == BUILTIN_OK)
		status = read_network(ctx, args[1], &b);
	if (status != BUILTIN_OK)
		return status;
	return builtin_bool(network_contains_ip(&a, b.ip) || network_contains_ip(&b, a.ip), ret);
}

enum builtin_status
builtin_net_cidr_is_valid(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	struct network net;

	UNUSED(ctx);
	return builtin_bool(args[0].tag == VALUE_STRING && network_parse(value_str(args[0]), &net),
	    ret);
}

/* -- net.cidr_contains_matches -- */

/* One network of an operand, and the key that identifies it in the result. */
struct candidate {
	struct value text, name;
};

static size_t
n_candidates(struct value v)
{
	return v.tag == VALUE_STRING ? 1 : value_is_collection(v) ? v.len : 0;
}

static enum builtin_status
candidate(struct builtin_ctx *ctx, unsigned pos, struct value v, size_t i, struct candidate *ret)
{
	struct value item;

	switch (v.tag) {
	case VALUE_STRING:
		*ret = (struct candidate){ v, v };
		return BUILTIN_OK;
	case VALUE_OBJECT:
		item = v.pairs[i].val;
		ret->name = v.pairs[i].key;
		break;
	case VALUE_ARRAY:
		item = v.items[i];
		ret->name = value_int((int64_t)i);
		break;
	default:
		item = ret->name = v.items[i];
		break;
	}
	if (item.tag == VALUE_ARRAY && item.len > 0)
		item = item.items[0];
	else if (item.tag != VALUE_STRING)
		return builtin_fail(ctx, "operand %u: element must be string or non-empty array",
		    pos);
	ret->text = item;
	return BUILTIN_OK;
}

struct matches {
	struct builtin_ctx *ctx;
	VEC(struct value) pairs;
};

static enum builtin_status
add_match(struct matches *m, struct candidate a, struct candidate b)
{
	struct value *pair;
	enum builtin_status status;
	bool contained = false;

	if (!builtin_charge_steps(m->ctx, CIDR_WORK))
		return BUILTIN_HALT;
	status = contains(m->ctx, a.text, b.text, &contained);
	if (status != BUILTIN_OK || !contained)
		return status;
	if (!arena_room(m->ctx->arena, 2 * (m->pairs.cap + 8) * sizeof(*pair)))
		return builtin_memory_exceeded(m->ctx);
	pair = arena_array(m->ctx->arena, 2, sizeof(*pair));
	pair[0] = a.name;
	pair[1] = b.name;
	avec_push(m->ctx->arena, &m->pairs, value_array(pair, 2));
	return BUILTIN_OK;
}

enum builtin_status
builtin_net_cidr_contains_matches(struct builtin_ctx *ctx, const struct value *args,
    struct value *ret)
{
	struct matches m = { .ctx = ctx };
	struct candidate a, b;
	enum builtin_status status;
	size_t i, k;

	for (i = 0; i < n_candidates(args[0]); i++) {
		status = candidate(ctx, 1, args[0], i, &a);
		if (status != BUILTIN_OK)
			return status;
		for (k = 0; k < n_candidates(args[1]); k++) {
			status = candidate(ctx, 2, args[1], k, &b);
			if (status == BUILTIN_OK)
				status = add_match(&m, a, b);
			if (status != BUILTIN_OK)
				return status;
		}
	}
	*ret = value_set_from(m.pairs.items, m.pairs.n);
	return BUILTIN_OK;
}

/* -- net.cidr_expand and net.cidr_merge -- */

static struct value
text_value(struct builtin_ctx *ctx, const char *text)
{
	return value_string_c(arena_strdup(ctx->arena, text));
}

enum builtin_status
builtin_net_cidr_expand(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	struct network net;
	struct value *items;
	char text[IP_TEXT_MAX];
	enum builtin_status status;
	size_t i, n;

	status = read_network(ctx, args[0], &net);
	if (status != BUILTIN_OK)
		return status;
	if (IP_BITS - net.bits >= HOST_BITS_MAX)
		return builtin_memory_exceeded(ctx);
	n = (size_t)1 << (IP_BITS - net.bits);
	if (!arena_room(ctx->arena, n * (sizeof(*items) + IP_TEXT_MAX / 2)))
		return builtin_memory_exceeded(ctx);
	items = builtin_items(ctx, n);
	if (items == NULL)
		return BUILTIN_HALT;
	for (i = 0; i < n; i++) {
		if (i % BUILTIN_FUEL_STRIDE == 0 &&
		    !builtin_charge_steps(ctx, BUILTIN_FUEL_STRIDE * 16))
			return BUILTIN_HALT;
		ip_format(net.ip + i, text);
		items[i] = text_value(ctx, text);
	}
	*ret = value_set_from(items, n);
	return BUILTIN_OK;
}

/* An address range. `net` is the original network, or NULL after a merge. */
struct ip_range {
	ip_number first, last;
	const struct network *net;
};

static int
compare_ranges(const void *a, const void *b)
{
	const struct ip_range *x = a, *y = b;

	if (x->last != y->last)
		return x->last < y->last ? -1 : 1;
	return x->first == y->first ? 0 : x->first < y->first ? -1 : 1;
}

/* Returns the previous address, or `ip` itself if it is the first of its family. */
static ip_number
ip_before(ip_number ip)
{
	ip_number before = ip - 1;

	return ip == 0 || (ip_is_v4(ip) && !ip_is_v4(before)) ? ip : before;
}

/* Merges adjacent and overlapping ranges in place, from the highest down, and
 * updates `*n`. */
static void
merge_ranges(struct ip_range *ranges, size_t *n)
{
	size_t i, k, out;

	if (*n == 0)
		return;
	qsort(ranges, *n, sizeof(*ranges), compare_ranges);
	for (i = *n - 1; i > 0; i--) {
		if (ip_before(ranges[i].first) > ranges[i - 1].last)
			continue;
		ranges[i - 1].first = MIN(ranges[i - 1].first, ranges[i].first);
		ranges[i - 1].last = ranges[i].last;
		ranges[i - 1].net = NULL;
		ranges[i].first = 1; /* an empty range marks it as removed */
		ranges[i].last = 0;
	}
	for (k = out = 0; k < *n; k++)
		if (ranges[k].first <= ranges[k].last)
			ranges[out++] = ranges[k];
	*n = out;
}

/* Parses a network. A bare IPv4 address gets its classful default prefix. */
static enum builtin_status
merge_element(struct builtin_ctx *ctx, struct value v, struct network *ret)
{
	unsigned first;

	if (v.tag != VALUE_STRING)
		return builtin_fail(ctx, "element must be string");
	if (!ip_parse(value_str(v), &ret->ip, &ret->v4))
		return read_network(ctx, v, ret);
	if (!ip_is_v4(ret->ip))
		return builtin_fail(ctx, "IPv6 invalid: needs prefix length");
	first = (unsigned)(ret->ip >> 24 & 0xff);
	ret->bits = IP_BITS - IP4_BITS + (first < 0x80 ? 8 : first < 0xc0 ? 16 : 24);
	ret->v4 = true;
	return BUILTIN_OK;
}

struct merge_result {
	struct builtin_ctx *ctx;
	VEC(struct value) texts;
};

static enum builtin_status
add_network(struct merge_result *m, ip_number ip, unsigned bits)
{
	char text[IP_TEXT_MAX], whole[IP_TEXT_MAX + 8];

	if (!builtin_charge_steps(m->ctx, CIDR_WORK))
		return BUILTIN_HALT;
	if (!arena_room(m->ctx->arena,
		(m->texts.cap + 8) * (2 * sizeof(struct value) + sizeof(whole))))
		return builtin_memory_exceeded(m->ctx);
	ip_format(ip, text);
	snprintf(whole, sizeof(whole), "%s/%u", text,
	    ip_is_v4(ip) ? bits - (IP_BITS - IP4_BITS) : bits);
	avec_push(m->ctx->arena, &m->texts, text_value(m->ctx, whole));
	return BUILTIN_OK;
}

/* Covers a range with the fewest networks by repeatedly taking the largest
 * aligned block. */
static enum builtin_status
add_range(struct merge_result *m, const struct ip_range *range)
{
	ip_number first = range->first, block;
	enum builtin_status status;
	unsigned bits;

	if (range->net != NULL)
		return add_network(m, range->net->ip, range->net->bits);
	for (;;) {
		bits = IP_BITS;
		block = 0; /* host bits of the block */
		while (bits > 0 && (first & (block << 1 | 1)) == 0 &&
		    range->last - first >= (block << 1 | 1)) {
			block = block << 1 | 1;
			bits--;
		}
		status = add_network(m, first, bits);
		if (status != BUILTIN_OK || range->last - first == block)
			return status;
		first += block + 1;
	}
}

enum builtin_status
builtin_net_cidr_merge(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	struct merge_result m = { .ctx = ctx };
	struct network *nets;
	struct ip_range *ranges;
	enum builtin_status status = BUILTIN_OK;
	size_t n = args[0].len, i;

	if (args[0].tag != VALUE_ARRAY && args[0].tag != VALUE_SET)
		return builtin_fail(ctx, "operand must be an array");
	if (!arena_room(ctx->arena, n * (sizeof(*nets) + sizeof(*ranges))))
		return builtin_memory_exceeded(ctx);
	if (!builtin_charge_steps(ctx, (uint64_t)n * CIDR_WORK))
		return BUILTIN_HALT;
	nets = arena_array(ctx->arena, n, sizeof(*nets));
	ranges = arena_array(ctx->arena, n, sizeof(*ranges));
	for (i = 0; i < n; i++) {
		status = merge_element(ctx, args[0].items[i], &nets[i]);
		if (status != BUILTIN_OK)
			return status;
		ranges[i].net = &nets[i];
		ranges[i].first = nets[i].ip & ~network_host_mask(&nets[i]);
		ranges[i].last = nets[i].ip | network_host_mask(&nets[i]);
	}
	merge_ranges(ranges, &n);
	for (i = 0; i < n && status == BUILTIN_OK; i++)
		status = add_range(&m, &ranges[i]);
	if (status == BUILTIN_OK)
		*ret = value_set_from(m.texts.items, m.texts.n);
	return status;
}
