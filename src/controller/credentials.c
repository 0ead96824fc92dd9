/* The member's certificate: who it is for, and what is told of it. */
#include <inttypes.h>

#include "controller/internal.h"

enum err
credentials_read(const struct controller_config *config, struct pki **ret_pki,
    struct diag *diag)
{
	const struct pki_identity *self;
	char uri[PKI_URI_MAX];
	struct pki *pki;
	enum err e;

	*ret_pki = NULL;
	if (config->pki[0] == '\0')
		return OK;
	e = pki_open(config->pki, &pki, diag);
	if (e != OK)
		return e;
	self = pki_self(pki);
	if (self->kind != PKI_MEMBER || self->member != config->id) {
		pki_identity_write(self, uri);
		pki_close(pki);
		return err_at(diag, ERR_INVAL, config->pki, 0, 0, "has the "
		    "certificate of %s, this is member %" PRIu64, uri,
		    config->id);
	}
	*ret_pki = pki;
	return OK;
}

static void
tell(const struct pki *pki, void *data)
{
	struct controller *c = data;

	metric_set(c->metrics, METRIC_CERTIFICATE_FROM, NULL, NULL,
	    (double)pki_from_ns(pki) / (double)NS_PER_S);
	metric_set(c->metrics, METRIC_CERTIFICATE_UNTIL, NULL, NULL,
	    (double)pki_until_ns(pki) / (double)NS_PER_S);
	feed_credentials(c);
	web_credentials(c);
}

enum err
credentials_open(struct controller *c, struct diag *diag)
{
	enum err e = credentials_read(c->config, &c->pki, diag);

	if (e == OK && c->config->front_proxy[0] != '\0')
		e = pki_proxy_open(c->config->front_proxy,
		    c->config->front_proxy_name, &c->proxy, diag);
	if (e == OK && c->pki != NULL)
		c->credentials = daemon_credentials_new(&c->loop, c->pki, tell,
		    c);
	else if (e == OK)
		log_info("no credentials (--pki-dir): other members are heard on "
		    "this machine only, and everybody is believed, agents, "
		    "too");
	return e;
}

struct value
credentials_until(const struct controller *c, struct arena *arena)
{
	char until[RFC3339_MAX];

	if (c->pki == NULL)
		return VALUE_UNDEF;
	clock_format_rfc3339(pki_until_ns(c->pki), until);
	return value_string_c(arena_strdup(arena, until));
}
