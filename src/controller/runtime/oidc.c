/* OpenID Connect Discovery 1.0, and the rate-limited refresh of the provider's
 * keys.
 *
 * A refresh reads the discovery document and then the key set. A failed step
 * keeps the previous result, so an outage of the provider does not lock out
 * users who have a token. */
#include "controller/runtime/oidc.h"

#include <stdio.h>

#include "controller/runtime/oidc_token.h"

enum {
	REFRESH_MS = 300000, /* bounds the life of a withdrawn key */
	REFRESH_MIN_MS = 5000, /* Any client can request a refresh. */
};

struct oidc {
	const struct runtime *rt;
	struct oidc_config config; /* Its issuer is the URL without options. */
	char *discovery_url;
	struct oidc_endpoints endpoints;
	struct oidc_keys keys;
	struct net_timer *timer;
	bool refresh_due; /* A refresh is running, or starts as soon as allowed. */
	int64_t refreshed_ns; /* monotonic end of the last attempt */
	struct ratelimited_warning discovery_warning, keys_warning;
};

/* Returns true if `url` may be an endpoint of an OIDC provider: https, or http
 * on this host, without credentials or characters that are special in headers. */
static bool
oidc_url_is_secure(const char *url)
{
	for (const char *p = url; *p != '\0'; p++)
		if (*p <= ' ' || *p > '~' || strchr("\"#'*,;@\\", *p) != NULL)
			return false;
	return strncmp(url, "https://", 8) == 0 ||
	    (strncmp(url, "http://", 7) == 0 && http_url_is_local(url));
}

static char *
copy_issuer_url(const struct oidc_config *config)
{
	return mem_memdup0(config->issuer, http_service_url(str_from_c(config->issuer)).len);
}

enum err
oidc_config_check(const struct oidc_config *oidc, struct diag *diag)
{
	char *issuer = copy_issuer_url(oidc);
	bool secure = oidc_url_is_secure(issuer) && strchr(issuer, '?') == NULL;

	mem_free(issuer);
	if (oidc->issuer[0] == '\0' && oidc->audience[0] == '\0')
		return OK;
	if (!secure)
		return err_set(diag, ERR_INVAL,
		    "oidc-issuer: expected the provider's https URL, without credentials or a "
		    "query");
	if (oidc->audience[0] == '\0')
		return err_set(diag, ERR_INVAL,
		    "oidc-audience: missing: set it to Regent's client ID at the provider");
	if (oidc->username_claim[0] == '\0')
		return err_set(diag, ERR_INVAL,
		    "oidc-username-claim: expected the name of a claim, such as sub or email");
	return http_service_check("oidc-issuer", str_from_c(oidc->issuer), 0, diag);
}

static void
fetch(struct oidc *oidc, const char *url, http_reply_fn *fn)
{
	struct arena *arena = arena_new();
	struct http_access access;
	const struct http_call_options options = { .url = url,
		.reply_max = OIDC_DOCUMENT_MAX,
		.fn = fn,
		.owner = oidc,
		.access = &access };
	struct diag diag = { 0 };
	enum err e = http_service_read(str_from_c(oidc->rt->config->oidc.issuer), 0, arena, &access,
	    &diag);

	if (e == OK)
		e = http_call(oidc->rt->http, &options, NULL, &diag);
	arena_free(arena);
	if (e != OK)
		fn(oidc, &(struct http_reply){ .e = e, .text = diag.text });
}

static enum err
check_reply(const struct http_reply *reply, struct diag *diag)
{
	if (reply->e != OK)
		return err_set(diag, reply->e, "%s", reply->text);
	return reply->status == 200 ? OK : err_set(diag, ERR_IO, "HTTP status %u", reply->status);
}

static void
refresh_end(struct oidc *oidc, bool failed)
{
	oidc->refresh_due = failed;
	oidc->refreshed_ns = clock_mono_ns();
	net_timer_start(oidc->timer, failed ? REFRESH_MIN_MS : REFRESH_MS, 0);
}

static void
on_keys(void *data, const struct http_reply *reply)
{
	struct oidc *oidc = data;
	size_t n_before = oidc->keys.n;
	struct diag diag = { 0 };
	enum err e = check_reply(reply, &diag);

	if (e == OK)
		e = oidc_keys_load(&oidc->keys, reply->body, &diag);
	if (e == OK && oidc->keys.n == 0)
		e = err_set(&diag, ERR_INVAL, "the key set has no usable key");
	if (e != OK)
		log_warn_ratelimited(&oidc->keys_warning, "cannot load OIDC keys: url=%s error=%s",
		    oidc->endpoints.keys, diag.text);
	else if (oidc->keys.n != n_before)
		log_info("loaded OIDC keys: url=%s total=%zu", oidc->endpoints.keys, oidc->keys.n);
	refresh_end(oidc, e != OK);
}

/* Copies an optional endpoint. Returns false if it is present and not secure. */
static bool
read_endpoint(struct value document, const char *name, char out[HTTP_URL_MAX])
{
	struct str url = oidc_get_string(document, name);

	return snprintf(out, HTTP_URL_MAX, STR_FMT, STR_ARG(url)) < HTTP_URL_MAX &&
	    (url.len == 0 || oidc_url_is_secure(out));
}

static enum err
read_discovery(struct oidc *oidc, struct value document, struct diag *diag)
{
	struct str issuer = oidc_get_string(document, "issuer");
	struct oidc_endpoints found;

	if (!str_eq_c(issuer, oidc->config.issuer))
		return err_set(diag, ERR_INVAL,
		    "oidc-issuer must equal the provider's issuer, which is \"" STR_FMT "\"",
		    STR_ARG(issuer));
	if (!read_endpoint(document, "jwks_uri", found.keys) ||
	    !read_endpoint(document, "authorization_endpoint", found.authorization) ||
	    !read_endpoint(document, "token_endpoint", found.token) || found.keys[0] == '\0')
		return err_set(diag, ERR_INVAL, "jwks_uri and the endpoints must be https URLs");
	oidc->endpoints = found;
	return OK;
}

static void
on_discovery(void *data, const struct http_reply *reply)
{
	struct arena *arena = arena_new();
	struct oidc *oidc = data;
	struct diag diag = { 0 };

	if (check_reply(reply, &diag) != OK ||
	    read_discovery(oidc, oidc_parse_object(arena, reply->body), &diag) != OK)
		log_warn_ratelimited(&oidc->discovery_warning,
		    "cannot discover the OIDC provider: url=%s error=%s", oidc->discovery_url,
		    diag.text);
	arena_free(arena);
	if (oidc->endpoints.keys[0] != '\0')
		fetch(oidc, oidc->endpoints.keys, on_keys);
	else
		refresh_end(oidc, true);
}

static void
refresh_start(void *data)
{
	struct oidc *oidc = data;

	oidc->refresh_due = true;
	if (!oidc->rt->stopping)
		fetch(oidc, oidc->discovery_url, on_discovery);
}

struct oidc *
oidc_start(const struct runtime *rt)
{
	const char *issuer = rt->config->oidc.issuer;
	struct buf url = { 0 };
	struct oidc *oidc;

	if (issuer[0] == '\0')
		return NULL;
	issuer = copy_issuer_url(&rt->config->oidc);
	buf_printf(&url, "%s%s.well-known/openid-configuration", issuer,
	    str_ends_with(str_from_c(issuer), STR("/")) ? "" : "/");
	oidc = mem_zalloc(sizeof(*oidc));
	oidc->rt = rt;
	oidc->config = rt->config->oidc;
	oidc->config.issuer = issuer;
	oidc->discovery_url = buf_take(&url);
	oidc->discovery_warning.log = oidc->keys_warning.log = daemon_log_warning;
	oidc->timer = net_timer_new(rt->loop, refresh_start, oidc);
	refresh_start(oidc);
	return oidc;
}

enum err
oidc_authenticate(struct oidc *oidc, struct str token, struct http_user *ret, struct diag *diag)
{
	int64_t age_ms = (clock_mono_ns() - oidc->refreshed_ns) / NS_PER_MS;
	enum err e = oidc_token_verify(&oidc->config, &oidc->keys, token, clock_wall_ns(), ret,
	    diag);

	if (e != ERR_STALE)
		return e;
	/* The provider may have rotated its keys. */
	if (!oidc->refresh_due)
		net_timer_start(oidc->timer, (unsigned)MAX(REFRESH_MIN_MS - age_ms, (int64_t)0), 0);
	oidc->refresh_due = true;
	diag->code = ERR_DENIED;
	return ERR_DENIED;
}

const struct oidc_endpoints *
oidc_get_endpoints(const struct oidc *oidc)
{
	return &oidc->endpoints;
}
