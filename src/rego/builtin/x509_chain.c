/* X.509 chain verification for the crypto.x509 builtins.
 *
 * OpenSSL's X509_verify_cert() builds the path and checks signatures, CA flags,
 * path lengths, name constraints and policies (RFC 5280). This file adds only
 * the rules in which Go's Certificate.Verify, and therefore OPA, is stricter.
 * The manual's OPA compatibility page lists the remaining differences. */
#include <openssl/err.h>
#include <openssl/x509.h>
#include <openssl/x509v3.h>

#include "base/jws.h"
#include "rego/builtin/ip_address.h"
#include "rego/builtin/x509.h"

enum {
	INTERMEDIATES_MAX = 99, /* per chain, as Go checks at most 100 signatures */
	CERTIFICATE_WORK = 1 << 16, /* steps to decode one and check its signature */
	NAME_WORK = 64, /* steps per name constraint comparison */
	USAGE_ANY = 1 << 0,
	USAGE_SERVER = 1 << 1,
	HOST_FLAGS = X509_CHECK_FLAG_NEVER_CHECK_SUBJECT | X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS,
};

/* A certificate in OpenSSL's form. All fields are NULL if it is unusable. */
struct candidate {
	const struct certificate *cert;
	X509 *x509;
	GENERAL_NAMES *names;
	NAME_CONSTRAINTS *constraints;
};

/* -- Single certificates --------------------------------------------------- */

static bool
is_current(const struct certificate *cert, const struct verify_options *o)
{
	return o->now_s >= cert->not_before_s &&
	    (o->now_s < cert->not_after_s || (o->now_s == cert->not_after_s && o->now_ns == 0));
}

static bool
has_secure_signature(const struct certificate *cert)
{
	return cert->signature > X509_ECDSA_SHA1 ||
	    (cert->signature >= X509_SHA256_RSA && cert->signature <= X509_SHA512_RSA);
}

/* Only a root may lack the CA flag, and only if it predates extensions. */
static bool
can_issue(const struct certificate *cert, X509 *x509, bool is_root)
{
	EVP_PKEY *key = X509_get0_pubkey(x509);

	return (cert->is_ca || (is_root && cert->version < 3)) && key != NULL &&
	    (cert->key_kind == X509_KEY_ECDSA || cert->key_kind == X509_KEY_ED25519 ||
		(cert->key_kind == X509_KEY_RSA && jws_rsa_is_secure(key)));
}

/* Decodes a certificate unless Go would reject it in any chain. OpenSSL tries
 * only one path, so it must not see an issuer that would be rejected later. */
static struct candidate
candidate_new(const struct certificate *cert, const struct verify_options *options, bool is_root,
    bool is_leaf)
{
	const unsigned char *at = cert->raw.p;
	X509 *x509 = d2i_X509(NULL, &at, (long)cert->raw.len);

	if (x509 == NULL || cert->unhandled || !is_current(cert, options) ||
	    (cert->version < 3 && X509_get_ext_count(x509) > 0) ||
	    (!is_root && !has_secure_signature(cert)) ||
	    (!is_leaf && !can_issue(cert, x509, is_root))) {
		X509_free(x509);
		return (struct candidate){ 0 };
	}
	return (struct candidate){ cert, x509,
		X509_get_ext_d2i(x509, NID_subject_alt_name, NULL, NULL),
		X509_get_ext_d2i(x509, NID_name_constraints, NULL, NULL) };
}

static void
candidate_fini(struct candidate *c)
{
	X509_free(c->x509);
	GENERAL_NAMES_free(c->names);
	NAME_CONSTRAINTS_free(c->constraints);
}

static bool
is_for_host(struct builtin_ctx *ctx, X509 *leaf, struct str host)
{
	struct str bare = host;
	ip_number ip;
	bool v4;

	if (host.len == 0)
		return true;
	if (host.len >= 3 && host.p[0] == '[' && str_ends_with(host, STR("]")))
		bare = str_from(host.p + 1, host.len - 2);
	if (ip_parse(bare, &ip, &v4))
		return X509_check_ip_asc(leaf, arena_printf(ctx->arena, STR_FMT, STR_ARG(bare)),
			   0) == 1;
	if (host.len > 1 && str_ends_with(host, STR(".")))
		host.len--;
	/* For OpenSSL, a leading dot would match every subdomain. */
	return domain_is_valid(host, false) && host.p[0] != '-' &&
	    X509_check_host(leaf, host.p, host.len, HOST_FLAGS, NULL) == 1;
}

/* -- Names that would evade OpenSSL's name constraints --------------------- */

/* Returns the bytes of a DNS name, email address, URI or IP address. */
static struct str
name_text(const GENERAL_NAME *name)
{
	return str_from((const char *)ASN1_STRING_get0_data(name->d.ia5),
	    (size_t)ASN1_STRING_length(name->d.ia5));
}

static bool
has_any(struct str s, const char *characters)
{
	for (size_t i = 0; i < s.len; i++)
		if (strchr(characters, s.p[i]) != NULL)
			return true;
	return false;
}

/* Returns the domain of an email address. Quotes and escapes could spell one
 * address in several ways, so they yield an empty domain. */
static struct str
mail_domain(struct str s)
{
	ptrdiff_t at = str_find(s, STR("@"), 0);

	return at > 0 && !has_any(s, "\"\\(),:;<>[]") &&
		domain_is_valid(str_from(s.p, (size_t)at), false) ?
	    str_tail(s, (size_t)at + 1) :
	    STR("");
}

/* Returns the domain of a URI, or an empty one if OpenSSL might misread it.
 * Version 3.0 ends the host at the first colon, even if that is in the path or
 * the user information. */
static struct str
uri_domain(struct str s)
{
	ptrdiff_t end = str_find(s, STR(":"), 0);
	ip_number ip;
	bool v4;

	if (end < 0 || has_any(s, "@") || !str_starts_with(str_tail(s, (size_t)end), STR("://")))
		return STR("");
	s = str_tail(s, (size_t)end + 3);
	end = str_find(s, STR(":"), 0);
	if (end < 0)
		end = str_find(s, STR("/"), 0);
	if (end >= 0)
		s.len = (size_t)end;
	return has_any(s, "/?#%[\\") || ip_parse(s, &ip, &v4) ? STR("") : s;
}

static bool
ends_with_domain(struct str s, struct str suffix)
{
	return s.len >= suffix.len &&
	    OPENSSL_strncasecmp(s.p + s.len - suffix.len, suffix.p, suffix.len) == 0;
}

/* Returns true if Go excludes the domain where OpenSSL may not: it is a
 * subdomain of an excluded email or URI host, or a wildcard that covers the
 * excluded name. */
static bool
is_excluded(struct str domain, struct str excluded)
{
	ptrdiff_t dot = str_find(excluded, STR("."), 0);

	if (has_any(excluded, "@"))
		return mail_domain(excluded).len == 0;
	if (str_starts_with(domain, STR("*.")) && dot >= 0 &&
	    excluded.len - (size_t)dot == domain.len - 1 &&
	    ends_with_domain(excluded, str_tail(domain, 1)))
		return true;
	return excluded.len == 0 ||
	    (domain.len > excluded.len && domain.p[domain.len - excluded.len - 1] == '.' &&
		ends_with_domain(domain, excluded));
}

/* Checks a name that OpenSSL has accepted under a CA's constraints. As in Go, a
 * name that cannot be compared fails under constraints of any type. */
static bool
check_name(const GENERAL_NAME *name, const NAME_CONSTRAINTS *constraints)
{
	const STACK_OF(GENERAL_SUBTREE) *excluded = constraints->excludedSubtrees;
	struct str domain;

	switch (name->type) {
	case GEN_DNS:
		domain = name_text(name);
		break;
	case GEN_EMAIL:
		domain = mail_domain(name_text(name));
		break;
	case GEN_URI:
		domain = uri_domain(name_text(name));
		break;
	case GEN_IPADD: /* IPv4 ranges do not apply to IPv4-mapped addresses. */
		return !str_starts_with(name_text(name), STR("\0\0\0\0\0\0\0\0\0\0\xff\xff"));
	default:
		return true;
	}
	for (int i = 0; i < sk_GENERAL_SUBTREE_num(excluded); i++) {
		const GENERAL_NAME *base = sk_GENERAL_SUBTREE_value(excluded, i)->base;

		if (base->type == name->type && is_excluded(domain, name_text(base)))
			return false;
	}
	return domain.len > 0 && domain_is_valid(domain, false) && !has_any(domain, "@");
}

static bool
check_names(const struct candidate *const *chain, size_t n)
{
	for (size_t ca = 1; ca < n; ca++)
		for (size_t k = 0; chain[ca]->constraints != NULL && k < ca; k++)
			for (int i = 0; i < sk_GENERAL_NAME_num(chain[k]->names); i++)
				if (!check_name(sk_GENERAL_NAME_value(chain[k]->names, i),
					chain[ca]->constraints))
					return false;
	return true;
}

/* -- Chains ---------------------------------------------------------------- */

/* Checks that one of the wanted extended key usages is allowed by every
 * certificate that lists any. OpenSSL's purposes cover only some of Go's usages,
 * and also restrict the key usage. */
static bool
check_key_usages(const struct candidate *const *chain, size_t n, uint32_t wanted)
{
	if ((wanted & USAGE_ANY) != 0)
		return true;
	if (wanted == 0)
		wanted = USAGE_SERVER;
	for (size_t i = 0; i < n; i++)
		if (chain[i]->cert->has_usages && (chain[i]->cert->usages & USAGE_ANY) == 0)
			wanted &= chain[i]->cert->usages;
	return wanted != 0;
}

/* Charges for comparing every name with every constraint, because OpenSSL cannot
 * be interrupted. It also treats the subject and its attributes as names. */
static bool
charge_name_constraints(struct builtin_ctx *ctx, const struct candidate *all, size_t n)
{
	uint64_t names = 0, subtrees = 0;

	for (const struct candidate *c = all; c < all + n; c++) {
		if (c->x509 != NULL)
			names += 1 + (uint64_t)MAX(sk_GENERAL_NAME_num(c->names), 0) +
			    (uint64_t)X509_NAME_entry_count(X509_get_subject_name(c->x509));
		if (c->constraints != NULL)
			subtrees +=
			    (uint64_t)MAX(sk_GENERAL_SUBTREE_num(c->constraints->permittedSubtrees),
				0) +
			    MAX(sk_GENERAL_SUBTREE_num(c->constraints->excludedSubtrees), 0);
	}
	return builtin_charge_steps(ctx, NAME_WORK * names * subtrees);
}

/* Finds the candidate for each certificate of OpenSSL's path. */
static size_t
map_path(const STACK_OF(X509) *path, const struct candidate *all, size_t n,
    const struct candidate **chain)
{
	size_t len = (size_t)sk_X509_num(path);

	for (size_t k = 0; k < len; k++) {
		size_t i = 0;

		while (i < n && all[i].x509 != sk_X509_value(path, (int)k))
			i++;
		if (i == n || k == n)
			return 0;
		chain[k] = &all[i];
	}
	return len;
}

/* Stores the path from the last candidate to the first in `chain`, which has
 * room for `n`. Returns its length, or 0 if there is no valid path. */
static size_t
find_chain(const struct candidate *all, size_t n, const struct candidate **chain)
{
	STACK_OF(X509) *intermediates = sk_X509_new_null();
	X509_STORE_CTX *ctx = X509_STORE_CTX_new();
	X509_STORE *store = X509_STORE_new();
	X509_VERIFY_PARAM *param;
	size_t len = 0;

	MUST(intermediates != NULL && ctx != NULL && store != NULL);
	for (size_t i = 1; i + 1 < n; i++)
		MUST(all[i].x509 == NULL || sk_X509_push(intermediates, all[i].x509) > 0);
	MUST(X509_STORE_CTX_init(ctx, store, all[n - 1].x509, intermediates) == 1);
	param = X509_STORE_CTX_get0_param(ctx);
	X509_VERIFY_PARAM_set_depth(param, INTERMEDIATES_MAX);
	X509_VERIFY_PARAM_set_hostflags(param, HOST_FLAGS);
	/* The root need not be self-signed, and is_current() has checked the time. */
	MUST(X509_VERIFY_PARAM_set_flags(param,
		 X509_V_FLAG_PARTIAL_CHAIN | X509_V_FLAG_NO_CHECK_TIME |
		     X509_V_FLAG_POLICY_CHECK) == 1 &&
	    X509_VERIFY_PARAM_add0_policy(param, OBJ_nid2obj(NID_any_policy)) == 1);
	if (X509_STORE_add_cert(store, all[0].x509) == 1 && X509_verify_cert(ctx) == 1)
		len = map_path(X509_STORE_CTX_get0_chain(ctx), all, n, chain);
	X509_STORE_CTX_free(ctx);
	X509_STORE_free(store);
	sk_X509_free(intermediates);
	return len;
}

enum builtin_status
certificates_verify(struct builtin_ctx *ctx, const struct certificate *certs, size_t n,
    const struct verify_options *options, bool strings, struct list *ret)
{
	const struct candidate **chain;
	struct candidate *all;
	size_t len = 0;
	bool funded;

	/* A leaf that is itself the root is a complete chain. */
	if (der_equals(certs[0].raw, (const char *)certs[n - 1].raw.p, certs[n - 1].raw.len))
		n = 1;
	if (!builtin_charge_steps(ctx, CERTIFICATE_WORK * (uint64_t)n))
		return BUILTIN_HALT;
	all = mem_calloc(n, sizeof(*all));
	chain = mem_calloc(n, sizeof(const struct candidate *));
	for (size_t i = 0; i < n; i++)
		all[i] = candidate_new(&certs[i], options, i == 0, i == n - 1);
	funded = charge_name_constraints(ctx, all, n);
	if (funded && all[0].x509 != NULL && all[n - 1].x509 != NULL &&
	    is_for_host(ctx, all[n - 1].x509, options->host))
		len = find_chain(all, n, chain);
	if (check_key_usages(chain, len, options->usages) && check_names(chain, len))
		for (size_t i = 0; i < len; i++)
			list_add(ctx, ret, certificate_value(ctx, chain[i]->cert, strings));
	for (size_t i = 0; i < n; i++)
		candidate_fini(&all[i]);
	mem_free(chain);
	mem_free(all);
	ERR_clear_error();
	return funded ? BUILTIN_OK : BUILTIN_HALT;
}
