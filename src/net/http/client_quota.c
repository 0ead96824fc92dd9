/* Per-client quota for long-lived requests. */
#include "net/http/client_quota.h"

#include <stdarg.h>
#include <stdio.h>

#include "base/limit_events.h"
#include "base/resource_limits.h"
#include "base/log.h"

enum {
	WARNING_INTERVAL_S = 60,
	WARNING_TEXT_MAX = PKI_URI_MAX + 200,
};

struct quota_holder {
	char name[PKI_URI_MAX];
	unsigned n_slots;
};

void
log_warn_ratelimited(struct ratelimited_warning *warning, const char *fmt, ...)
{
	int64_t now_ns = clock_mono_ns();
	char text[WARNING_TEXT_MAX];
	va_list ap;

	if (warning->log == NULL ||
	    (warning->last_logged_ns != 0 &&
		now_ns - warning->last_logged_ns < WARNING_INTERVAL_S * NS_PER_S))
		return;
	warning->last_logged_ns = now_ns;
	va_start(ap, fmt);
	log_vformat(text, sizeof(text), fmt, ap);
	va_end(ap);
	warning->log(text);
}

/* Writes the client's name to `out`. Returns false if the client is anonymous. */
static bool
get_client_name(const struct http_principal *principal, char out[PKI_URI_MAX])
{
	if (principal->user != NULL) {
		(void)snprintf(out, PKI_URI_MAX, "%s", principal->user->name);
		return true;
	}
	if (principal->namespace[0] != '\0') {
		(void)snprintf(out, PKI_URI_MAX, "namespace %s", principal->namespace);
		return true;
	}
	if (principal->certified)
		pki_identity_write(&principal->identity, out);
	else if (principal->token != HTTP_ANONYMOUS)
		(void)snprintf(out, PKI_URI_MAX, "the token in line %u", principal->token_line);
	else if (principal->local)
		(void)snprintf(out, PKI_URI_MAX, "user %u", (unsigned)principal->uid);
	else
		(void)snprintf(out, PKI_URI_MAX, "%s",
		    principal->remote_host[0] == '\0' ? "somebody" : principal->remote_host);
	return principal->certified || principal->token != HTTP_ANONYMOUS || principal->local ||
	    principal->remote_host[0] != '\0';
}

struct quota_holder *
quota_acquire(struct client_quota *quota, const struct http_principal *principal)
{
	char name[PKI_URI_MAX];
	unsigned client_max = get_client_name(principal, name) ?
	    MAX(quota->max * LIMIT_CLIENT_SHARE / 100, 1u) :
	    quota->max;
	struct quota_holder *holder = map_get(&quota->holders, str_from_c(name));

	if (quota->n >= quota->max || (holder != NULL && holder->n_slots >= client_max)) {
		limit_reached(LIMIT_ID_CLIENT_SHARE);
		log_warn_ratelimited(&quota->warning,
		    "quota exceeded: used=%u max=%u resource=%s client_used=%u client=%s", quota->n,
		    quota->max, quota->resource, holder == NULL ? 0 : holder->n_slots, name);
		return NULL;
	}
	if (holder == NULL) {
		holder = mem_zalloc(sizeof(*holder));
		memcpy(holder->name, name, strlen(name) + 1);
		(void)map_put(&quota->holders, str_from_c(holder->name), holder);
	}
	holder->n_slots++;
	quota->n++;
	return holder;
}

void
quota_release(struct client_quota *quota, struct quota_holder *holder)
{
	if (holder == NULL)
		return;
	quota->n--;
	if (--holder->n_slots != 0)
		return;
	(void)map_delete(&quota->holders, str_from_c(holder->name));
	mem_free(holder);
	if (quota->n != 0)
		return;
	map_fini(&quota->holders);
	quota->holders = (struct map){ 0 };
}
