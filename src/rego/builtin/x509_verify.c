/* X.509 certificate path building and validation (RFC 5280), like Go's
 * Certificate.Verify. A depth-first search finds issuers by name, checks
 * signatures, validity periods and constraints, and returns the first valid
 * chain. */
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/x509.h>
#include <openssl/x509v3.h>

#include "base/jws.h"
#include "rego/builtin/ip_address.h"
#include "rego/builtin/encoding.h"
#include "rego/builtin/x509.h"

enum {
	SIGNATURES_MAX = 100, /* per verification; also bounds the chain length */
	SIGNATURE_WORK = 1 << 16, /* steps per signature */
	NAME_WORK = 64, /* steps per name constraint comparison */
	USAGE_ANY = 1 << 0, USAGE_SERVER = 1 << 1,
};

struct search {
	struct builtin_ctx *ctx;
	const struct certificate *certs; /* the first is the trusted root */
	X509 **parsed; /* OpenSSL's form of `certs` */
	size_t n;
	const struct verify_options *options;
	size_t chain[SIGNATURES_MAX + 2]; /* indexes into `certs` */
	size_t depth;
	unsigned signatures;
	enum builtin_status status;
};

static bool
bytes_equal(struct der a, struct der b)
{
	return a.len == b.len && (a.len == 0 || memcmp(a.p, b.p, a.len) == 0);
}

static struct value
field(const struct certificate *cert, const char *name)
{
	for (size_t i = 0; i < cert->fields.n; i++)
		if (str_eq_c(value_str(cert->fields.pairs[i].key), name))
			return cert->fields.pairs[i].val;
	return VALUE_NIL;
}

/* -- names ----------------------------------------------------------------- */

static char
lower(char c)
{
	return c >= 'A' && c <= 'Z' ? (char)(c + 'a' - 'A') : c;
}

static bool
eq_lower(struct str a, struct str b)
{
	if (a.len != b.len)
		return false;
	for (size_t i = 0; i < a.len; i++)
		if (lower(a.p[i]) != lower(b.p[i]))
			return false;
	return true;
}

/* Returns true for a valid host name. A pattern may start with "*.". */
static bool
is_host(struct str s, bool pattern)
{
	if (!pattern && str_ends_with(s, STR(".")))
		s.len--;
	if (s.len == 0 || str_eq_c(s, "*"))
		return false;
	if (pattern && str_starts_with(s, STR("*.")))
		s = str_tail(s, 2);
	for (size_t i = 0; i <= s.len; i++) {
		bool begins = i == 0 || s.p[i - 1] == '.';
		char c = i == s.len ? '.' : lower(s.p[i]);

		if (c == '.' ? begins : !((c >= 'a' && c <= 'z') ||
		    (c >= '0' && c <= '9') || (c == '-' && !begins) ||
		    c == '_'))
			return false;
	}
	return true;
}

static bool
matches_host(struct str pattern, struct str host)
{
	ptrdiff_t dot;

	if (!is_host(host, false) || !is_host(pattern, true))
		return host.len > 0 && !str_eq_c(host, ".") &&
		    eq_lower(pattern, host);
	if (str_ends_with(host, STR(".")))
		host.len--;
	if (!str_starts_with(pattern, STR("*.")))
		return eq_lower(pattern, host);
	dot = str_find(host, STR("."), 0);
	return dot >= 0 &&
	    eq_lower(str_tail(pattern, 1), str_tail(host, (size_t)dot));
}

static bool
is_for_host(const struct certificate *cert, struct str host)
{
	struct str bare = host;
	ip_number ip, other;
	struct value names;
	bool v4, is_ip;

	if (host.len == 0)
		return true;
	if (host.len >= 3 && host.p[0] == '[' && str_ends_with(host, STR("]")))
		bare = str_from(host.p + 1, host.len - 2);
	is_ip = ip_parse(bare, &ip, &v4);
	names = field(cert, is_ip ? "IPAddresses" : "DNSNames");
	for (uint32_t i = 0; names.tag == VALUE_ARRAY && i < names.len; i++) {
		struct str name = value_str(names.items[i]);

		if (is_ip ? ip_parse(name, &other, &v4) && ip == other :
		    matches_host(name, host))
			return true;
	}
	return false;
}

/* -- name constraints -- */

/* Returns true if the name equals the domain or is below it. A domain with a
 * leading dot matches only subdomains. */
static bool
in_domain(struct str name, struct str domain)
{
	struct str end;

	if (domain.len == 0)
		return true;
	if (name.len < domain.len)
		return false;
	end = str_tail(name, name.len - domain.len);
	return eq_lower(end, domain) &&
	    (domain.p[0] == '.' || name.len == domain.len || end.p[-1] == '.');
}

/* Returns true if a wildcard such as "*.a.b" could match the excluded domain
 * "x.a.b". */
static bool
wildcard_overlaps(struct str name, struct str domain)
{
	ptrdiff_t dot = str_find(domain, STR("."), 0);

	return str_starts_with(name, STR("*.")) && dot >= 0 &&
	    eq_lower(str_tail(name, 1), str_tail(domain, (size_t)dot));
}

static bool
in_network(struct str name, struct value network)
{
	struct str base = value_str(*value_object_get_c(network, "IP"));
	struct str mask = value_str(*value_object_get_c(network, "Mask"));
	struct buf bytes = { 0 };
	ip_number ip, from, bits = 0;
	bool v4, from_v4, ok;
	size_t bad;

	ok = base64_read(mask, false, &bytes, &bad) &&
	    ip_parse(name, &ip, &v4) && ip_parse(base, &from, &from_v4);
	for (size_t i = 0; i < bytes.len; i++)
		bits = bits << 8 | (unsigned char)bytes.data[i];
	ok = ok && v4 == (bytes.len == 4) && ((ip ^ from) & bits) == 0;
	buf_fini(&bytes);
	return ok;
}

/* The name types and their constraint fields. */
static const struct names {
	const char *names, *permitted, *excluded;
	char kind;
} names[] = {
	{ "DNSNames", "PermittedDNSDomains", "ExcludedDNSDomains", 'd' },
	{ "URIStrings", "PermittedURIDomains", "ExcludedURIDomains", 'u' },
	{ "EmailAddresses", "PermittedEmailAddresses", "ExcludedEmailAddresses",
	    'e' },
	{ "IPAddresses", "PermittedIPRanges", "ExcludedIPRanges", 'i' },
};

/* Returns true for an email address without quotes or escapes. These could hide
 * where the domain starts, or spell one name in several ways. */
static bool
is_plain_mail(struct str s)
{
	ptrdiff_t at = str_find(s, STR("@"), 0);

	for (size_t i = 0; i < s.len; i++)
		if (strchr("\"\\(),:;<>[]", s.p[i]) != NULL)
			return false;
	return at > 0 && domain_is_valid(str_from(s.p, (size_t)at), false) &&
	    domain_is_valid(str_tail(s, (size_t)at + 1), false) &&
	    str_find(s, STR("@"), (size_t)at + 1) < 0;
}

static bool
in_tree(char kind, struct str name, struct value tree, bool excluded)
{
	ptrdiff_t at;

	if (kind == 'i')
		return in_network(name, tree);
	if (kind == 'e' && str_find(value_str(tree), STR("@"), 0) >= 0) {
		if (!is_plain_mail(value_str(tree)))
			return excluded;
		at = str_find(name, STR("@"), 0);
		return at >= 0 && name.len == tree.len &&
		    memcmp(name.p, tree.text, (size_t)at) == 0 &&
		    eq_lower(name, value_str(tree));
	}
	if (kind == 'e')
		name = str_tail(name, (size_t)str_find(name, STR("@"), 0) + 1);
	return in_domain(name, value_str(tree)) ||
	    (excluded && wildcard_overlaps(name, value_str(tree)));
}

static bool
in_trees(char kind, struct str name, struct value trees, bool excluded)
{
	for (uint32_t i = 0; i < trees.len; i++)
		if (in_tree(kind, name, trees.items[i], excluded))
			return true;
	return false;
}

/* Gets the host of the i-th URI for constraint checks. Returns false if it is
 * missing or an IP address. */
static bool
uri_host(const struct certificate *cert, uint32_t i, struct str *ret)
{
	struct value uris = field(cert, "URIs");
	struct str host = value_str(*value_object_get_c(uris.items[i], "Host"));
	ptrdiff_t colon = str_find(host, STR(":"), 0);
	ip_number ip;
	bool v4;

	if (host.len == 0 || host.p[0] == '[')
		return false;
	if (colon >= 0)
		host.len = (size_t)colon;
	*ret = host;
	return !ip_parse(host, &ip, &v4);
}

/* Gets the part of a name that constraints apply to. Returns false if the name
 * cannot be checked. */
static bool
constrained_name(const struct certificate *cert, const struct names *type,
    uint32_t i, struct str *ret)
{
	*ret = value_str(field(cert, type->names).items[i]);
	if (type->kind == 'u' && !uri_host(cert, i, ret))
		return false;
	return type->kind == 'i' || (type->kind == 'e' ? is_plain_mail(*ret) :
	    domain_is_valid(*ret, false));
}

/* Returns true if the CA's name constraints permit all names of the certificate. */
static bool
allows_names(struct search *s, const struct certificate *authority,
    const struct certificate *cert)
{
	for (size_t k = 0; k < ARRAY_LEN(names); k++) {
		struct value list = field(cert, names[k].names);
		struct value permitted = field(authority, names[k].permitted);
		struct value excluded = field(authority, names[k].excluded);

		for (uint32_t i = 0; list.tag == VALUE_ARRAY && i < list.len;
		    i++) {
			struct str name;

			if (!builtin_charge_steps(s->ctx, NAME_WORK *
			    (1 + (uint64_t)permitted.len + excluded.len)))
				s->status = BUILTIN_HALT;
			if (s->status != BUILTIN_OK ||
			    !constrained_name(cert, &names[k], i, &name) ||
			    (permitted.tag == VALUE_ARRAY &&
			    !in_trees(names[k].kind, name, permitted, false)) ||
			    (excluded.tag == VALUE_ARRAY &&
			    in_trees(names[k].kind, name, excluded, true)))
				return false;
		}
	}
	return true;
}

static bool
has_name_constraints(const struct certificate *cert)
{
	for (size_t k = 0; k < ARRAY_LEN(names); k++)
		if (field(cert, names[k].permitted).tag == VALUE_ARRAY ||
		    field(cert, names[k].excluded).tag == VALUE_ARRAY)
			return true;
	return false;
}

static bool
check_name_constraints(struct search *s)
{
	for (size_t i = 0; i < s->depth; i++) {
		const struct certificate *authority = &s->certs[s->chain[i]];

		if (!has_name_constraints(authority))
			continue;
		for (size_t k = 0; k < i; k++)
			if (!allows_names(s, authority, &s->certs[s->chain[k]]))
				return false;
	}
	return true;
}

/* -- whole-chain checks -- */

/* Checks extended key usages. A certificate that lists any restricts all
 * certificates below it. */
static bool
check_key_usages(const struct search *s)
{
	uint32_t left = s->options->usages;

	if ((left & USAGE_ANY) != 0)
		return true;
	if (left == 0)
		left = USAGE_SERVER;
	for (size_t i = s->depth; i-- > 0;) {
		struct value known = field(&s->certs[s->chain[i]],
		    "ExtKeyUsage");
		struct value other = field(&s->certs[s->chain[i]],
		    "UnknownExtKeyUsage");
		uint32_t here = 0;

		if (known.tag != VALUE_ARRAY && other.tag != VALUE_ARRAY)
			continue;
		for (uint32_t k = 0; known.tag == VALUE_ARRAY && k < known.len;
		    k++)
			here |= 1u << known.items[k].i;
		if ((here & USAGE_ANY) == 0)
			left &= here;
		if (left == 0)
			return false;
	}
	return true;
}

/* Checks that at least one policy remains if the chain has policy constraints. */
static bool
check_policies(const struct search *s)
{
	STACK_OF(ASN1_OBJECT) *any = sk_ASN1_OBJECT_new_null();
	STACK_OF(X509) *chain = sk_X509_new_null();
	X509_POLICY_TREE *tree = NULL;
	bool limited = false, ok;
	int explicit = 0;

	MUST(chain != NULL && any != NULL &&
	    sk_ASN1_OBJECT_push(any, OBJ_nid2obj(NID_any_policy)) > 0);
	for (size_t i = 0; i < s->depth; i++) {
		limited |= s->certs[s->chain[i]].has_policy_constraints;
		MUST(sk_X509_push(chain, s->parsed[s->chain[i]]) > 0);
	}
	ok = !limited ||
	    X509_policy_check(&tree, &explicit, chain, any, 0) == 1;
	X509_policy_tree_free(tree);
	sk_ASN1_OBJECT_free(any);
	sk_X509_free(chain);
	return ok;
}

/* -- path building -- */

static bool
certificate_is_valid(const struct search *s, const struct certificate *cert,
    bool intermediate)
{
	const struct verify_options *o = s->options;

	if (cert->unhandled || o->now_s < cert->not_before_s ||
	    o->now_s > cert->not_after_s ||
	    (o->now_s == cert->not_after_s && o->now_ns > 0))
		return false;
	if (intermediate && (!cert->has_constraints || !cert->is_ca))
		return false;
	return !cert->has_constraints || cert->path_max < 0 ||
	    (int64_t)s->depth - 1 <= cert->path_max;
}

/* Verifies a signature. Rejects broken hash algorithms and weak RSA keys. */
static bool
is_signed_by(const struct search *s, size_t child, size_t parent)
{
	const struct certificate *a = &s->certs[parent];
	int64_t kind = s->certs[child].signature;
	bool ecdsa = kind > X509_ECDSA_SHA1 && kind < X509_ECDSA_SHA1 + 4;
	EVP_PKEY *key = X509_get0_pubkey(s->parsed[parent]);
	bool ok;

	if ((a->version == 3 && !a->has_constraints) ||
	    (a->has_constraints && !a->is_ca) ||
	    (a->key_usage != 0 && (a->key_usage & X509_KEY_USAGE_CERT_SIGN) == 0))
		return false;
	ok = key != NULL && kind >= X509_SHA256_RSA &&
	    a->key_kind == (kind == X509_ED25519 ? X509_KEY_ED25519 :
	    ecdsa ? X509_KEY_ECDSA : X509_KEY_RSA) &&
	    (a->key_kind != X509_KEY_RSA || jws_rsa_is_secure(key)) &&
	    X509_verify(s->parsed[child], key) == 1;
	ERR_clear_error();
	return ok;
}

/* Detects loops: returns true if the chain has a certificate with the same
 * subject, key and alternative names. */
static bool
is_in_chain(const struct search *s, size_t at)
{
	const struct certificate *a = &s->certs[at];

	for (size_t i = 0; i < s->depth; i++) {
		const struct certificate *b = &s->certs[s->chain[i]];

		if (!bytes_equal(a->subject, b->subject) ||
		    !bytes_equal(a->key_info, b->key_info))
			continue;
		if ((a->alt_names.p == NULL) != (b->alt_names.p == NULL))
			return false;
		if (a->alt_names.p == NULL ||
		    bytes_equal(a->alt_names, b->alt_names))
			return true;
	}
	return false;
}

/* Ranks a candidate issuer by key identifier. Lower ranks are tried first. */
static unsigned
issuer_rank(const struct certificate *child, const struct certificate *parent)
{
	if (bytes_equal(child->issuer_id, parent->subject_id))
		return 0;
	return child->issuer_id.len == 0 || parent->subject_id.len == 0 ? 1 : 2;
}

static bool extend_chain(struct search *s);

/* Returns true if the chain can be completed through certificate `at`. */
static bool
try_issuer(struct search *s, size_t at)
{
	size_t child = s->chain[s->depth - 1];
	bool root = at == 0, ok;

	if (++s->signatures > SIGNATURES_MAX)
		return false;
	if (s->certs[at].key_kind == X509_KEY_UNKNOWN || is_in_chain(s, at))
		return false;
	if (!builtin_charge_steps(s->ctx, SIGNATURE_WORK)) {
		s->status = BUILTIN_HALT;
		return false;
	}
	if (!is_signed_by(s, child, at) ||
	    !certificate_is_valid(s, &s->certs[at], !root))
		return false;
	s->chain[s->depth++] = at;
	ok = root ? check_policies(s) && check_key_usages(s) &&
		check_name_constraints(s) :
		    extend_chain(s);
	if (!ok)
		s->depth--;
	return ok;
}

/* Searches for the issuer of the chain's last certificate. Each recursion
 * checks a signature, so SIGNATURES_MAX bounds the depth. */
static bool
extend_chain(struct search *s)
{
	const struct certificate *last = &s->certs[s->chain[s->depth - 1]];

	for (unsigned pass = 0; pass < 6; pass++) {
		/* Try the root first, then the intermediates. */
		size_t from = pass < 3 ? 0 : 1, to = pass < 3 ? 1 : s->n - 1;

		for (size_t i = from; i < to; i++)
			if (bytes_equal(last->issuer, s->certs[i].subject) &&
			    issuer_rank(last, &s->certs[i]) == pass % 3 &&
			    s->signatures <= SIGNATURES_MAX &&
			    s->status == BUILTIN_OK && try_issuer(s, i))
				return true;
	}
	return false;
}

enum builtin_status
certificates_verify(struct builtin_ctx *ctx, const struct certificate *certs,
    size_t n, const struct verify_options *options, bool strings,
    struct list *ret)
{
	struct search s = { .ctx = ctx, .certs = certs, .n = n,
		.options = options, .status = BUILTIN_OK };
	bool ok = true;

	s.parsed = mem_calloc(n, sizeof(X509 *));
	for (size_t i = 0; i < n; i++) {
		const unsigned char *at = certs[i].raw.p;

		s.parsed[i] = d2i_X509(NULL, &at, (long)certs[i].raw.len);
		ok = ok && s.parsed[i] != NULL;
	}
	ERR_clear_error();
	ok = ok && certificate_is_valid(&s, &certs[n - 1], false) &&
	    is_for_host(&certs[n - 1], options->host);
	s.chain[0] = n - 1;
	s.depth = 1;
	if (ok && bytes_equal(certs[0].raw, certs[n - 1].raw))
		ok = check_policies(&s) && check_key_usages(&s);
	else
		ok = ok && extend_chain(&s);
	for (size_t i = 0; ok && i < s.depth; i++)
		list_add(ctx, ret,
		    certificate_value(ctx, &certs[s.chain[i]], strings));
	for (size_t i = 0; i < n; i++)
		X509_free(s.parsed[i]);
	mem_free(s.parsed);
	return s.status;
}
