/* Signs agents' certificate requests. The caller has authenticated the agent by
 * a join token or by its current certificate. */
#include "controller/agents/cert_issuer.h"

enum { VALIDITY_DAYS = 90 }; /* agents renew when a third is left */

enum err
cert_issuer_sign(const struct runtime *rt, struct arena *arena, const char *region,
    const char *agent, struct str request, const struct pki_identity *renewed,
    struct value *ret_certificate, struct value *ret_authorities, struct diag *diag)
{
	struct buf certificate = { 0 };
	enum err e;

	if (rt->pki == NULL || !pki_has_issuer(rt->pki))
		return err_set(diag, ERR_UNSUPPORTED, "this controller has no certificate issuer");
	e = pki_issue_agent(rt->pki, region, agent, request,
	    VALIDITY_DAYS * INT64_C(86400) * NS_PER_S, renewed, &certificate, diag);
	if (e == OK) {
		*ret_certificate = value_string_c(arena_strdup(arena, buf_cstr(&certificate)));
		*ret_authorities = value_string_c(arena_strdup(arena, pki_pem(rt->pki).ca));
		log_info("issued agent certificate: agent=%s region=%s", agent, region);
	}
	buf_fini(&certificate);
	return e;
}
