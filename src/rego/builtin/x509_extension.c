/* Parses the X.509 extensions (RFC 5280, section 4.2) that Go supports. A
 * certificate with any other critical extension fails verification. */
#include "rego/builtin/ip_address.h"
#include "rego/builtin/uri.h"
#include "rego/builtin/x509.h"

#define TAGGED(n) (DER_CONTEXT | (n))
#define OUTER(n) (DER_CONTEXT | DER_CONSTRUCTED | (n))

enum { NAME_EMAIL = 1, NAME_DNS = 2, NAME_URI = 6, NAME_IP = 7 };
enum { ENTRIES_MAX = 1000 }; /* extensions or policies per certificate */

/* The extension being parsed. */
struct extension {
	struct builtin_ctx *ctx;
	struct certificate *cert;
	struct record *fields;
	struct der value;
	bool critical, unhandled;
};

static struct str
der_to_str(struct der body)
{
	return str_from((const char *)body.p, body.len);
}

static bool
is_ascii(struct der body)
{
	for (size_t i = 0; i < body.len; i++)
		if (body.p[i] >= 0x80)
			return false;
	return true;
}

/* Returns the contents of the extension's SEQUENCE. */
static enum builtin_status
open_sequence(struct extension *e, struct der *ret, const char *name)
{
	return der_read(&e->value, DER_SEQUENCE, ret) ?
	    BUILTIN_OK :
	    builtin_fail(e->ctx, "x509: invalid %s", name);
}

static void
set_number(struct extension *e, const char *name, const char *zero, int64_t n)
{
	record_set(e->fields, name, value_int(n));
	record_set(e->fields, zero, value_bool(n == 0));
}

/* -- key usage and identifiers -- */

static enum builtin_status
key_usage(struct extension *e)
{
	int64_t usage = 0;
	struct der bits;

	if (!der_read(&e->value, DER_BITS, &bits) || bits.len == 0 || bits.p[0] > 7)
		return builtin_fail(e->ctx, "x509: invalid key usage");
	for (unsigned i = 0; i < 9 && 1 + i / 8 < bits.len; i++)
		if ((bits.p[1 + i / 8] & 0x80 >> i % 8) != 0)
			usage |= 1 << i;
	record_set(e->fields, "KeyUsage", value_int(usage));
	return BUILTIN_OK;
}

static enum builtin_status
basic_constraints(struct extension *e)
{
	int64_t path = -1;
	bool ca = false;
	struct der body;

	if (!der_read(&e->value, DER_SEQUENCE, &body) ||
	    (der_next_is(body, DER_BOOLEAN) && !der_bool(&body, &ca)) ||
	    (der_next_is(body, DER_INTEGER) && (!der_int(&body, DER_INTEGER, &path) || path < 0)))
		return builtin_fail(e->ctx, "x509: invalid basic constraints");
	e->cert->is_ca = ca;
	record_set(e->fields, "BasicConstraintsValid", value_bool(true));
	record_set(e->fields, "IsCA", value_bool(ca));
	set_number(e, "MaxPathLen", "MaxPathLenZero", path);
	return BUILTIN_OK;
}

/* In the order of Go's ExtKeyUsage constants. */
static const char *const usages[] = { "2.5.29.37.0", "1.3.6.1.5.5.7.3.1", "1.3.6.1.5.5.7.3.2",
	"1.3.6.1.5.5.7.3.3", "1.3.6.1.5.5.7.3.4", "1.3.6.1.5.5.7.3.5", "1.3.6.1.5.5.7.3.6",
	"1.3.6.1.5.5.7.3.7", "1.3.6.1.5.5.7.3.8", "1.3.6.1.5.5.7.3.9", "1.3.6.1.4.1.311.10.3.3",
	"2.16.840.1.113730.4.1", "1.3.6.1.4.1.311.2.1.22", "1.3.6.1.4.1.311.61.1.1" };

static enum builtin_status
extended_key_usage(struct extension *e)
{
	struct list known = { 0 }, unknown = { 0 };
	struct der body, oid;
	enum builtin_status status = open_sequence(e, &body, "extended key usages");
	struct value arcs, text;

	while (status == BUILTIN_OK && body.len > 0) {
		size_t i = 0;

		if (!der_read(&body, DER_OID, &oid) || !der_oid(e->ctx, oid, &arcs))
			return builtin_fail(e->ctx, "x509: invalid extended key usages");
		text = der_dotted(e->ctx, arcs);
		while (i < ARRAY_LEN(usages) && !str_eq_c(value_str(text), usages[i]))
			i++;
		e->cert->has_usages = true;
		if (i < ARRAY_LEN(usages)) {
			e->cert->usages |= 1u << i;
			list_add(e->ctx, &known, value_int((int64_t)i));
		} else {
			list_add(e->ctx, &unknown, arcs);
		}
	}
	record_set(e->fields, "ExtKeyUsage", list_value(&known));
	record_set(e->fields, "UnknownExtKeyUsage", list_value(&unknown));
	return status;
}

static enum builtin_status
subject_key(struct extension *e)
{
	struct der id;

	if (e->critical)
		return builtin_fail(e->ctx,
		    "x509: subject key identifier incorrectly marked critical");
	if (!der_read(&e->value, DER_OCTETS, &id))
		return builtin_fail(e->ctx, "x509: invalid subject key identifier");
	record_set(e->fields, "SubjectKeyId", der_base64(e->ctx, id));
	return BUILTIN_OK;
}

static enum builtin_status
issuer_key(struct extension *e)
{
	enum builtin_status status;
	struct der body, id;

	if (e->critical)
		return builtin_fail(e->ctx,
		    "x509: authority key identifier incorrectly marked critical");
	status = open_sequence(e, &body, "authority key identifier");
	if (status != BUILTIN_OK || !der_next_is(body, TAGGED(0)))
		return status;
	if (!der_read(&body, TAGGED(0), &id))
		return builtin_fail(e->ctx, "x509: invalid authority key identifier");
	record_set(e->fields, "AuthorityKeyId", der_base64(e->ctx, id));
	return BUILTIN_OK;
}

/* -- names ----------------------------------------------------------------- */

bool
domain_is_valid(struct str s, bool constraint)
{
	if (s.len == 0)
		return true;
	if (constraint && s.p[0] == '.')
		s = str_tail(s, 1);
	for (size_t i = 0; i <= s.len; i++) {
		if (i < s.len && ((unsigned char)s.p[i] < 33 || (unsigned char)s.p[i] > 126))
			return false;
		if ((i == s.len || s.p[i] == '.') && (i == 0 || s.p[i - 1] == '.'))
			return false;
	}
	return true;
}

static struct value
address_text(struct builtin_ctx *ctx, struct der bytes)
{
	ip_number ip = bytes.len == 4 ? 0xffff : 0;
	char text[IP_TEXT_MAX];

	for (size_t i = 0; i < bytes.len; i++)
		ip = ip << 8 | bytes.p[i];
	ip_format(ip, text);
	return value_string_c(arena_strdup(ctx->arena, text));
}

static enum builtin_status
add_uri(struct builtin_ctx *ctx, struct str text, struct list *uris, struct list *texts)
{
	struct value uri, host, whole;
	struct buf out = { 0 };
	struct diag inner;

	if (!uri_object(ctx, text, &uri, &host)) {
		inner = ctx->diag;
		return builtin_fail(ctx, "x509: cannot parse URI \"" STR_FMT "\": %s",
		    STR_ARG(text), inner.text);
	}
	if (!domain_is_valid(value_str(host), false))
		return builtin_fail(ctx, "x509: cannot parse URI \"" STR_FMT "\": invalid domain",
		    STR_ARG(text));
	(void)uri_text(ctx, text, &out);
	whole = der_string(ctx, (struct der){ (const unsigned char *)buf_str(&out).p, out.len });
	buf_fini(&out);
	list_add(ctx, uris, uri);
	list_add(ctx, texts, whole);
	return BUILTIN_OK;
}

enum builtin_status
alternative_names(struct builtin_ctx *ctx, struct der body, struct record *fields,
    struct value *ret_uris)
{
	struct list dns = { 0 }, emails = { 0 }, addresses = { 0 };
	struct list uris = { 0 }, texts = { 0 };
	enum builtin_status status = BUILTIN_OK;
	struct der name, names;
	unsigned tag;

	if (!der_read(&body, DER_SEQUENCE, &names))
		return builtin_fail(ctx, "x509: invalid subject alternative names");
	while (names.len > 0 && status == BUILTIN_OK) {
		if (!der_read_any(&names, &tag, &name, NULL))
			return builtin_fail(ctx, "x509: invalid subject alternative name");
		if (!is_ascii(name) &&
		    (tag == TAGGED(NAME_EMAIL) || tag == TAGGED(NAME_DNS) ||
			tag == TAGGED(NAME_URI)))
			return builtin_fail(ctx, "x509: SAN %s is malformed",
			    tag == TAGGED(NAME_EMAIL)	? "rfc822Name" :
				tag == TAGGED(NAME_DNS) ? "dNSName" :
							  "uniformResourceIdentifier");
		if (tag == TAGGED(NAME_EMAIL))
			list_add(ctx, &emails, der_string(ctx, name));
		if (tag == TAGGED(NAME_DNS))
			list_add(ctx, &dns, der_string(ctx, name));
		if (tag == TAGGED(NAME_URI))
			status = add_uri(ctx, der_to_str(name), &uris, &texts);
		if (tag != TAGGED(NAME_IP))
			continue;
		if (name.len != 4 && name.len != 16)
			return builtin_fail(ctx, "x509: cannot parse IP address of length %zu",
			    name.len);
		list_add(ctx, &addresses, address_text(ctx, name));
	}
	record_set(fields, "DNSNames", list_value(&dns));
	record_set(fields, "EmailAddresses", list_value(&emails));
	record_set(fields, "IPAddresses", list_value(&addresses));
	record_set(fields, "URIs", list_value(&uris));
	*ret_uris = list_value(&texts);
	return status;
}

static enum builtin_status
subject_names(struct extension *e)
{
	static const char *const lists[] = { "DNSNames", "EmailAddresses", "IPAddresses", "URIs" };
	struct value uris = VALUE_NIL;
	enum builtin_status status;

	status = alternative_names(e->ctx, e->value, e->fields, &uris);
	record_set(e->fields, "URIStrings", uris);
	e->unhandled = true;
	for (size_t i = 0; i < ARRAY_LEN(lists); i++)
		for (size_t k = 0; k < e->fields->n; k++)
			if (str_eq_c(value_str(e->fields->pairs[k].key), lists[i]) &&
			    e->fields->pairs[k].val.tag == VALUE_ARRAY)
				e->unhandled = false;
	return status;
}

/* Adds an IP range in the JSON form of Go's IPNet, whose mask is base64. */
static enum builtin_status
add_network(struct extension *e, struct der ip_and_mask, struct list *list)
{
	struct der mask = { ip_and_mask.p + ip_and_mask.len / 2, ip_and_mask.len / 2 };
	struct record network;
	bool zero = false;

	if (ip_and_mask.len != 8 && ip_and_mask.len != 32)
		return builtin_fail(e->ctx, "x509: IP constraint contained value of length %zu",
		    ip_and_mask.len);
	for (size_t i = 0; i < mask.len; i++)
		for (unsigned bit = 0x80; bit != 0; bit >>= 1) {
			if ((mask.p[i] & bit) != 0 && zero)
				return builtin_fail(e->ctx,
				    "x509: IP constraint contained invalid mask");
			zero |= (mask.p[i] & bit) == 0;
		}
	if (!record_new(e->ctx, 2, &network))
		return BUILTIN_HALT;
	record_set(&network, "IP",
	    address_text(e->ctx, (struct der){ ip_and_mask.p, ip_and_mask.len / 2 }));
	record_set(&network, "Mask", der_base64(e->ctx, mask));
	list_add(e->ctx, list, record_value(&network));
	return BUILTIN_OK;
}

/* Parses permitted or excluded subtrees into one list per name type. */
static enum builtin_status
read_subtrees(struct extension *e, struct der trees, const char *const names[4])
{
	static const unsigned tags[] = { TAGGED(NAME_DNS), TAGGED(NAME_EMAIL), TAGGED(NAME_URI),
		TAGGED(NAME_IP) };
	static const char *const kinds[] = { "dnsName", "rfc822Name", "URI" };
	struct list lists[ARRAY_LEN(tags)] = { 0 };
	enum builtin_status status = BUILTIN_OK;
	struct der seq, name;
	unsigned tag;
	size_t i;

	while (trees.len > 0 && status == BUILTIN_OK) {
		if (!der_read(&trees, DER_SEQUENCE, &seq) || !der_read_any(&seq, &tag, &name, NULL))
			return builtin_fail(e->ctx, "x509: invalid NameConstraints extension");
		for (i = 0; i < ARRAY_LEN(tags) && tags[i] != tag;)
			i++;
		if (i == ARRAY_LEN(tags)) {
			e->unhandled = true;
			continue;
		}
		if (tag == TAGGED(NAME_IP)) {
			status = add_network(e, name, &lists[i]);
			continue;
		}
		if (!is_ascii(name))
			return builtin_fail(e->ctx,
			    "x509: invalid constraint value: \"" STR_FMT
			    "\" cannot be encoded as an IA5String",
			    STR_ARG(der_to_str(name)));
		if (!domain_is_valid(der_to_str(name), true))
			return builtin_fail(e->ctx,
			    "x509: failed to parse %s constraint \"" STR_FMT "\"", kinds[i],
			    STR_ARG(der_to_str(name)));
		list_add(e->ctx, &lists[i], der_string(e->ctx, name));
	}
	for (i = 0; i < ARRAY_LEN(tags); i++)
		record_set(e->fields, names[i], list_value(&lists[i]));
	return status;
}

static enum builtin_status
name_constraints(struct extension *e)
{
	static const char *const permitted[] = { "PermittedDNSDomains", "PermittedEmailAddresses",
		"PermittedURIDomains", "PermittedIPRanges" };
	static const char *const excluded[] = { "ExcludedDNSDomains", "ExcludedEmailAddresses",
		"ExcludedURIDomains", "ExcludedIPRanges" };
	struct der body, permitted_trees = { 0 }, excluded_trees = { 0 };
	enum builtin_status status;

	if (!der_read(&e->value, DER_SEQUENCE, &body) || e->value.len > 0 ||
	    (der_next_is(body, OUTER(0)) && !der_read(&body, OUTER(0), &permitted_trees)) ||
	    (der_next_is(body, OUTER(1)) && !der_read(&body, OUTER(1), &excluded_trees)) ||
	    body.len > 0)
		return builtin_fail(e->ctx, "x509: invalid NameConstraints extension");
	if (permitted_trees.len == 0 && excluded_trees.len == 0)
		return builtin_fail(e->ctx, "x509: empty name constraints extension");
	status = read_subtrees(e, permitted_trees, permitted);
	if (status == BUILTIN_OK)
		status = read_subtrees(e, excluded_trees, excluded);
	record_set(e->fields, "PermittedDNSDomainsCritical", value_bool(e->critical));
	return status;
}

/* -- policies -------------------------------------------------------------- */

static enum builtin_status
policies(struct extension *e)
{
	struct list texts = { 0 }, numbers = { 0 };
	struct der body, policy, oid;
	enum builtin_status status = open_sequence(e, &body, "certificate policies");
	struct value text, arcs;
	bool ok = true;

	while (status == BUILTIN_OK && ok && body.len > 0) {
		ok = der_read(&body, DER_SEQUENCE, &policy) && der_read(&policy, DER_OID, &oid) &&
		    der_oid(e->ctx, oid, &arcs);
		text = ok ? der_dotted(e->ctx, arcs) : VALUE_NIL;
		ok = ok && texts.n < ENTRIES_MAX;
		for (size_t i = 0; ok && i < texts.n; i++)
			ok = !value_eq(texts.items[i], text);
		if (!ok)
			return builtin_fail(e->ctx, "x509: invalid certificate policies");
		list_add(e->ctx, &texts, text);
		list_add(e->ctx, &numbers, arcs);
	}
	record_set(e->fields, "Policies", list_value(&texts));
	record_set(e->fields, "PolicyIdentifiers", value_array(numbers.items, numbers.n));
	return status;
}

static enum builtin_status
policy_mappings(struct extension *e)
{
	static const char *const names[] = { "IssuerDomainPolicy", "SubjectDomainPolicy" };
	struct list list = { 0 };
	struct der body, pair, oid;
	enum builtin_status status = open_sequence(e, &body, "policy mappings extension");
	struct record mapping;
	struct value arcs;

	while (status == BUILTIN_OK && body.len > 0) {
		bool ok = der_read(&body, DER_SEQUENCE, &pair);

		if (!record_new(e->ctx, 2, &mapping))
			return BUILTIN_HALT;
		for (size_t i = 0; i < 2 && ok; i++) {
			ok = der_read(&pair, DER_OID, &oid) && der_oid(e->ctx, oid, &arcs);
			if (ok)
				record_set(&mapping, names[i], der_dotted(e->ctx, arcs));
		}
		if (!ok)
			return builtin_fail(e->ctx, "x509: invalid policy mappings extension");
		list_add(e->ctx, &list, record_value(&mapping));
	}
	record_set(e->fields, "PolicyMappings", list_value(&list));
	return status;
}

static enum builtin_status
policy_constraints(struct extension *e)
{
	struct der body;
	enum builtin_status status = open_sequence(e, &body, "policy constraints extension");
	int64_t n;

	for (unsigned i = 0; i < 2 && status == BUILTIN_OK; i++) {
		if (!der_next_is(body, TAGGED(i)))
			continue;
		if (!der_int(&body, TAGGED(i), &n))
			return builtin_fail(e->ctx, "x509: invalid policy constraints extension");
		if (i == 0)
			set_number(e, "RequireExplicitPolicy", "RequireExplicitPolicyZero", n);
		else
			set_number(e, "InhibitPolicyMapping", "InhibitPolicyMappingZero", n);
	}
	return status;
}

static enum builtin_status
inhibit_any_policy(struct extension *e)
{
	int64_t n;

	if (!der_int(&e->value, DER_INTEGER, &n))
		return builtin_fail(e->ctx, "x509: invalid inhibit any policy extension");
	set_number(e, "InhibitAnyPolicy", "InhibitAnyPolicyZero", n);
	return BUILTIN_OK;
}

/* -- revocation and issuer information -- */

static enum builtin_status
revocation_lists(struct extension *e)
{
	struct der body, point, name, full, uri;
	struct list list = { 0 };
	enum builtin_status status = open_sequence(e, &body, "CRL distribution points");

	while (status == BUILTIN_OK && body.len > 0) {
		bool ok = der_read(&body, DER_SEQUENCE, &point);

		if (ok && !der_next_is(point, OUTER(0)))
			continue;
		ok = ok && der_read(&point, OUTER(0), &name) && der_read(&name, OUTER(0), &full);
		while (ok && der_next_is(full, TAGGED(NAME_URI))) {
			ok = der_read(&full, TAGGED(NAME_URI), &uri);
			if (ok)
				list_add(e->ctx, &list, der_string(e->ctx, uri));
		}
		if (!ok)
			return builtin_fail(e->ctx, "x509: invalid CRL distribution point");
	}
	record_set(e->fields, "CRLDistributionPoints", list_value(&list));
	return status;
}

static enum builtin_status
authority_information(struct extension *e)
{
	struct list ocsp = { 0 }, issuers = { 0 };
	struct der body, access, method, uri;
	struct value arcs;
	enum builtin_status status;

	if (e->critical)
		return builtin_fail(e->ctx,
		    "x509: authority info access incorrectly marked critical");
	status = open_sequence(e, &body, "authority info access");
	while (status == BUILTIN_OK && body.len > 0) {
		if (!der_read(&body, DER_SEQUENCE, &access) ||
		    !der_read(&access, DER_OID, &method) || !der_oid(e->ctx, method, &arcs))
			return builtin_fail(e->ctx, "x509: invalid authority info access");
		if (!der_next_is(access, TAGGED(NAME_URI)))
			continue;
		if (!der_read(&access, TAGGED(NAME_URI), &uri))
			return builtin_fail(e->ctx, "x509: invalid authority info access");
		if (der_equals(method, "\x2b\x06\x01\x05\x05\x07\x30\x01", 8))
			list_add(e->ctx, &ocsp, der_string(e->ctx, uri));
		if (der_equals(method, "\x2b\x06\x01\x05\x05\x07\x30\x02", 8))
			list_add(e->ctx, &issuers, der_string(e->ctx, uri));
	}
	record_set(e->fields, "OCSPServer", list_value(&ocsp));
	record_set(e->fields, "IssuingCertificateURL", list_value(&issuers));
	return status;
}

/* -- dispatch -- */

static const struct {
	const char *oid;
	enum builtin_status (*read)(struct extension *e);
} known[] = {
	{ "1.3.6.1.5.5.7.1.1", authority_information },
	{ "2.5.29.14", subject_key },
	{ "2.5.29.15", key_usage },
	{ "2.5.29.17", subject_names },
	{ "2.5.29.19", basic_constraints },
	{ "2.5.29.30", name_constraints },
	{ "2.5.29.31", revocation_lists },
	{ "2.5.29.32", policies },
	{ "2.5.29.33", policy_mappings },
	{ "2.5.29.35", issuer_key },
	{ "2.5.29.36", policy_constraints },
	{ "2.5.29.37", extended_key_usage },
	{ "2.5.29.54", inhibit_any_policy },
};

enum builtin_status
extension_read(struct builtin_ctx *ctx, struct der *in, struct value *ret, struct der *ret_value,
    bool *ret_critical)
{
	struct record extension;
	struct der body, oid;
	struct value id;

	*ret_critical = false;
	if (!der_read(in, DER_SEQUENCE, &body))
		return builtin_fail(ctx, "x509: malformed extension");
	if (!der_read(&body, DER_OID, &oid) || !der_oid(ctx, oid, &id))
		return builtin_fail(ctx, "x509: malformed extension OID field");
	if (der_next_is(body, DER_BOOLEAN) && !der_bool(&body, ret_critical))
		return builtin_fail(ctx, "x509: malformed extension critical field");
	if (!der_read(&body, DER_OCTETS, ret_value))
		return builtin_fail(ctx, "x509: malformed extension value field");
	if (!record_new(ctx, 3, &extension))
		return BUILTIN_HALT;
	record_set(&extension, "Id", id);
	record_set(&extension, "Critical", value_bool(*ret_critical));
	record_set(&extension, "Value", der_base64(ctx, *ret_value));
	*ret = record_value(&extension);
	return BUILTIN_OK;
}

static enum builtin_status
process(struct extension *e, struct str oid)
{
	for (size_t i = 0; i < ARRAY_LEN(known); i++)
		if (str_eq_c(oid, known[i].oid))
			return known[i].read(e);
	e->unhandled = true;
	return BUILTIN_OK;
}

enum builtin_status
certificate_extensions(struct builtin_ctx *ctx, struct certificate *cert, struct der in)
{
	struct list all = { 0 }, unhandled = { 0 }, names = { 0 };
	enum builtin_status status = BUILTIN_OK;

	/* Go parses the list of extensions before it interprets any of them. */
	for (struct der rest = in; rest.len > 0;) {
		struct value extension, name;
		struct der value;
		bool critical;

		status = extension_read(ctx, &rest, &extension, &value, &critical);
		if (status != BUILTIN_OK)
			return status;
		if (all.n == ENTRIES_MAX)
			return builtin_fail(ctx,
			    "x509: the certificate has more than %d extensions", ENTRIES_MAX);
		name = der_dotted(ctx, *value_object_get_c(extension, "Id"));
		for (size_t i = 0; i < names.n; i++)
			if (value_eq(names.items[i], name))
				return builtin_fail(ctx,
				    "x509: certificate contains duplicate extension with OID "
				    "\"" STR_FMT "\"",
				    STR_ARG(value_str(name)));
		list_add(ctx, &names, name);
		list_add(ctx, &all, extension);
	}
	for (size_t i = 0; i < names.n && status == BUILTIN_OK; i++) {
		struct extension e = { .ctx = ctx, .cert = cert, .fields = &cert->fields };
		struct value ignored;

		status = extension_read(ctx, &in, &ignored, &e.value, &e.critical);
		if (status == BUILTIN_OK)
			status = process(&e, value_str(names.items[i]));
		if (e.critical && e.unhandled)
			list_add(ctx, &unhandled, *value_object_get_c(all.items[i], "Id"));
	}
	cert->unhandled = unhandled.n > 0;
	record_set(&cert->fields, "Extensions", list_value(&all));
	record_set(&cert->fields, "UnhandledCriticalExtensions", list_value(&unhandled));
	return status;
}
