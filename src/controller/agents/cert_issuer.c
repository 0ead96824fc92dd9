/* Certificates for agents, with the issuer that this member has (net/pki/enrollment.c). Whoever
 * calls this knows who asks: by a token (enrol.c), or by the certificate before. */
#include "controller/agents/cert_issuer.h"

enum { CERTIFY_DAYS = 90 }; /* agents renew it when a third is left */

enum err
cert_issuer_sign(const struct runtime *rt, struct arena *arena,
    const char *region, const char *agent, struct str request,
    struct value *ret_certificate, struct value *ret_authorities,
    struct diag *diag)
{
	struct buf certificate = { 0 };
	enum err e;

	if (rt->pki == NULL || !pki_issues(rt->pki))
		return err_set(diag, ERR_UNSUPPORTED,
		    "this controller issues no certificates");
	e = pki_issue_agent(rt->pki, region, agent, request,
	    CERTIFY_DAYS * INT64_C(86400) * NS_PER_S, &certificate, diag);
	if (e == OK) {
		*ret_certificate = value_string_c(arena_strdup(arena,
		    buf_cstr(&certificate)));
		*ret_authorities = value_string_c(arena_strdup(arena,
		    pki_pem(rt->pki).ca));
		log_info("a certificate for agent %s of region %s", agent,
		    region);
	}
	buf_fini(&certificate);
	return e;
}
