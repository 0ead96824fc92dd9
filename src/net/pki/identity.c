/* Parsing and formatting of SPIFFE IDs. */
#include <assert.h>
#include <inttypes.h>
#include <stdio.h>

#include "net/pki/internal.h"

#define SCHEME "spiffe://"

/* Consumes and returns the next path segment. */
static struct str
next_part(struct str *rest)
{
	const char *slash = rest->len == 0 ? NULL : memchr(rest->p, '/', rest->len);
	struct str part = *rest;

	if (slash == NULL) {
		*rest = str_from(NULL, 0);
		return part;
	}
	part.len = (size_t)(slash - rest->p);
	*rest = str_from(slash + 1, rest->len - part.len - 1);
	/* Keep a trailing slash as leftover input, so that "member/2/" is rejected. */
	if (rest->len == 0)
		*rest = str_from("/", 1);
	return part;
}

bool
pki_is_domain_name(struct str name)
{
	if (name.len == 0 || name.len > PKI_CLUSTER_BYTES)
		return false;
	for (size_t i = 0; i < name.len; i++) {
		char c = name.p[i];

		if (!(c >= 'a' && c <= 'z') && !(c >= '0' && c <= '9') && c != '-' && c != '.' &&
		    c != '_')
			return false;
	}
	return true;
}

static bool
read_name(struct str part, char out[NAME_ID_BYTES + 1])
{
	if (!name_is_valid(NAME_ID, part) || str_eq_c(part, ".") || str_eq_c(part, ".."))
		return false;
	memcpy(out, part.p, part.len);
	out[part.len] = '\0';
	return true;
}

/* Parses a positive decimal number without leading zeros. */
static bool
read_member(struct str part, uint64_t *ret_member)
{
	return part.len != 0 && part.p[0] != '0' && str_to_u64(part, ret_member);
}

static bool
read_uri(struct str uri, struct pki_identity *identity)
{
	struct str cluster, kind;

	if (uri.len >= PKI_URI_MAX || !str_starts_with(uri, STR(SCHEME)))
		return false;
	uri.p += strlen(SCHEME);
	uri.len -= strlen(SCHEME);
	cluster = next_part(&uri);
	if (!pki_is_domain_name(cluster))
		return false;
	memcpy(identity->cluster, cluster.p, cluster.len);
	kind = next_part(&uri);
	if (str_eq_c(kind, "member")) {
		identity->kind = PKI_MEMBER;
		return read_member(next_part(&uri), &identity->member) && uri.len == 0;
	}
	if (str_eq_c(kind, "agent")) {
		identity->kind = PKI_AGENT;
		return read_name(next_part(&uri), identity->region) &&
		    read_name(next_part(&uri), identity->name) && uri.len == 0;
	}
	identity->kind = PKI_OPERATOR;
	return str_eq_c(kind, "operator") && read_name(next_part(&uri), identity->name) &&
	    uri.len == 0;
}

enum err
pki_identity_parse(struct str uri, struct pki_identity *ret_identity, struct diag *diag)
{
	struct pki_identity identity = { 0 };
	char printable[80];
	size_t n = MIN(uri.len, sizeof(printable) - 1);

	if (read_uri(uri, &identity)) {
		*ret_identity = identity;
		return OK;
	}
	for (size_t i = 0; i < n; i++)
		printable[i] = uri.p[i] > ' ' && uri.p[i] <= '~' ? uri.p[i] : '?';
	printable[n] = '\0';
	return err_set(diag, ERR_INVAL,
	    "invalid identity \"%s\": expected spiffe://CLUSTER/member/NUMBER, /agent/REGION/ID or "
	    "/operator/NAME",
	    printable);
}

void
pki_identity_write(const struct pki_identity *identity, char out[PKI_URI_MAX])
{
	int n = 0;

	switch (identity->kind) {
	case PKI_MEMBER:
		n = snprintf(out, PKI_URI_MAX, SCHEME "%s/member/%" PRIu64, identity->cluster,
		    identity->member);
		break;
	case PKI_AGENT:
		n = snprintf(out, PKI_URI_MAX, SCHEME "%s/agent/%s/%s", identity->cluster,
		    identity->region, identity->name);
		break;
	case PKI_OPERATOR:
		n = snprintf(out, PKI_URI_MAX, SCHEME "%s/operator/%s", identity->cluster,
		    identity->name);
		break;
	}
	assert(n > 0 && n < PKI_URI_MAX);
}
