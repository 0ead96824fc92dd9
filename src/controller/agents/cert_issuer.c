/* Signs agents' certificate requests. The caller has authenticated the agent by
 * a token or by its current certificate. */
#include "controller/agents/cert_issuer.h"

#include "net/pki/node_identity.h"

#define VALIDITY_NS (90 * INT64_C(86400) * NS_PER_S) /* Agents renew when a third is left. */

/* Applications reach node agents through a Service that has the name of their service account. */
static enum err
sign_for_node(const struct runtime *rt, struct arena *arena, const struct cert_order *order,
    struct buf *certificate, struct diag *diag)
{
	const struct node_account *account = &rt->config->node_account;
	const char *service = arena_printf(arena, "%s.%s", account->name, account->namespace);
	const char *const hosts[] = { service, arena_printf(arena, "%s.svc", service),
		arena_printf(arena, "%s.svc.cluster.local", service) };
	const struct node_certificate node = { .region = order->region,
		.agent = order->agent,
		.hosts = hosts,
		.n_hosts = ARRAY_LEN(hosts),
		.issued_ns = order->node_issued_ns };

	if (strcmp(order->region, account->region) != 0)
		return err_set(diag, ERR_DENIED,
		    "this controller's configuration has no node-agents for the region %s",
		    order->region);
	return pki_issue_node_agent(rt->pki, &node, order->request, VALIDITY_NS, order->renewed,
	    certificate, diag);
}

enum err
cert_issuer_sign(const struct runtime *rt, struct arena *arena, const struct cert_order *order,
    struct value *ret_certificate, struct value *ret_authorities, struct diag *diag)
{
	struct buf certificate = { 0 };
	enum err e;

	if (rt->pki == NULL || !pki_has_issuer(rt->pki))
		return err_set(diag, ERR_UNSUPPORTED, "this controller has no certificate issuer");
	if (node_identity_is_reserved(str_from_c(order->agent)))
		e = sign_for_node(rt, arena, order, &certificate, diag);
	else
		e = pki_issue_agent(rt->pki, order->region, order->agent, order->request,
		    VALIDITY_NS, order->renewed, &certificate, diag);
	if (e == OK) {
		*ret_certificate = value_string_c(arena_strdup(arena, buf_cstr(&certificate)));
		*ret_authorities = value_string_c(arena_strdup(arena, pki_pem(rt->pki).ca));
		log_info("issued agent certificate: agent=%s region=%s", order->agent,
		    order->region);
	}
	buf_fini(&certificate);
	return e;
}

unsigned
cert_issuer_http_status(enum err code)
{
	switch (code) {
	case ERR_DENIED:
		return 403;
	case ERR_INVAL:
	case ERR_SYNTAX:
		return 400;
	case ERR_UNSUPPORTED:
		return 501;
	default:
		return 503; /* retry later or on another member */
	}
}
