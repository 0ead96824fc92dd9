/* Loads this member's TLS certificate, checks its identity and exports its
 * validity period as metrics. */
#include "controller/runtime/credentials.h"

#include <inttypes.h>

enum err
credentials_load(const struct controller_config *config, struct pki **ret_pki, struct diag *diag)
{
	const struct pki_identity *self;
	char uri[PKI_URI_MAX];
	struct pki *pki;
	enum err e;

	*ret_pki = NULL;
	if (config->pki_dir[0] == '\0')
		return OK;
	e = pki_open(config->pki_dir, &pki, diag);
	if (e != OK)
		return e;
	self = pki_self(pki);
	if (self->kind != PKI_MEMBER || self->member != config->id) {
		pki_identity_write(self, uri);
		pki_close(pki);
		return err_at(diag, ERR_INVAL, config->pki_dir, 0, 0,
		    "the certificate belongs to %s, but this is member %" PRIu64, uri, config->id);
	}
	*ret_pki = pki;
	return OK;
}

static void
on_certificate_loaded(const struct pki *pki, void *data)
{
	const struct credentials *credentials = data;

	metric_set(credentials->rt->metrics, METRIC_CERTIFICATE_START, NULL, NULL,
	    (double)pki_from_ns(pki) / (double)NS_PER_S);
	metric_set(credentials->rt->metrics, METRIC_CERTIFICATE_END, NULL, NULL,
	    (double)pki_until_ns(pki) / (double)NS_PER_S);
	credentials->on_reload(credentials->data);
}

enum err
credentials_open(struct credentials *credentials, struct runtime *rt, net_fn *on_reload, void *data,
    struct diag *diag)
{
	enum err e = credentials_load(rt->config, &rt->pki, diag);

	*credentials = (struct credentials){ .rt = rt, .on_reload = on_reload, .data = data };
	if (e == OK && rt->config->front_proxy[0] != '\0')
		e = pki_proxy_open(rt->config->front_proxy, rt->config->front_proxy_name,
		    &rt->proxy, diag);
	if (e == OK && rt->pki != NULL)
		credentials->watcher = daemon_credentials_new(rt->loop, rt->pki,
		    on_certificate_loaded, credentials);
	else if (e == OK)
		log_info(
		    "no TLS credentials (--pki-dir), so peers must be local and neither peers nor "
		    "agents are authenticated");
	return e;
}

struct value
credentials_expiry(const struct runtime *rt, struct arena *arena)
{
	char until[RFC3339_MAX];

	if (rt->pki == NULL)
		return VALUE_UNDEF;
	clock_format_rfc3339(pki_until_ns(rt->pki), until);
	return value_string_c(arena_strdup(arena, until));
}
