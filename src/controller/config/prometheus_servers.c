/* Parses the list of Prometheus servers, and selects one by name and tenant. */
#include "controller/config/prometheus_servers.h"

#include "base/name_validation.h"
#include "net/http/header_file.h"

/* Removes the text up to and including `separator` from `*rest`, and returns it. */
static struct str
take_until(struct str *rest, const char *separator)
{
	ptrdiff_t at = str_find(*rest, str_from_c(separator), 0);
	struct str first = str_from(rest->p, at < 0 ? rest->len : (size_t)at);

	*rest = at < 0 ? STR("") : str_from(rest->p + at + 1, rest->len - first.len - 1);
	return first;
}

static bool
is_pattern(struct str part)
{
	return str_eq_c(part, "*") || name_is_valid(NAME_ID, part);
}

enum err
prometheus_server_parse(struct str entry, struct prometheus_server *ret, struct diag *diag)
{
	struct prometheus_server server = { .name = take_until(&entry, " ") };

	server.url = take_until(&entry, " ");
	if (!name_is_valid(NAME_ID, server.name))
		return err_set(diag, ERR_INVAL, "expected NAME URL [OPTION=VALUE]...");
	while (entry.len != 0) {
		struct str value = take_until(&entry, " ");
		struct str name = take_until(&value, "=");
		struct str *option = str_eq_c(name, "headers") ? &server.headers :
		    str_eq_c(name, "token")		       ? &server.token :
		    str_eq_c(name, "pki")		       ? &server.pki :
		    str_eq_c(name, "allow")		       ? &server.allow :
								 NULL;

		if (option == NULL || option->len != 0 || value.len == 0)
			return err_set(diag, ERR_INVAL,
			    "the options are headers=FILE, token=FILE, pki=DIR and "
			    "allow=REGION/NAMESPACE,..., once each");
		*option = value;
	}
	for (struct str rest = server.allow; rest.len != 0;) {
		struct str scope = take_until(&rest, ",");

		if (!is_pattern(take_until(&scope, "/")) || !is_pattern(scope))
			return err_set(diag, ERR_INVAL,
			    "allow: expected REGION/NAMESPACE,..., where either part may be *");
	}
	*ret = server;
	return OK;
}

enum err
prometheus_servers_add(struct prometheus_servers *servers, const struct prometheus_server *server,
    struct diag *diag)
{
	bool tls = str_starts_with(server->url, STR("https://"));
	struct prometheus_credentials credentials;
	struct arena *arena;
	enum err e;

	if ((!tls && !str_starts_with(server->url, STR("http://"))) ||
	    str_ends_with(server->url, STR("/")))
		return err_set(diag, ERR_INVAL,
		    "the URL is not http[s]://HOST:PORT without a trailing slash");
	if (!tls && server->pki.len != 0)
		return err_set(diag, ERR_INVAL, "certificates need an https URL");
	if (servers->n == PROMETHEUS_SERVERS_MAX)
		return err_set(diag, ERR_LIMIT, "at most %d servers are allowed",
		    PROMETHEUS_SERVERS_MAX);
	arena = arena_new();
	e = prometheus_credentials_read(server, arena, &credentials, diag);
	arena_free(arena);
	if (e == OK)
		servers->items[servers->n++] = *server;
	return e;
}

static bool
part_matches(struct str pattern, struct str part)
{
	return str_eq_c(pattern, "*") || str_eq(pattern, part);
}

static bool
is_allowed(const struct prometheus_server *server, struct str region, struct str space)
{
	for (struct str rest = server->allow; rest.len != 0;) {
		struct str scope = take_until(&rest, ",");

		if (part_matches(take_until(&scope, "/"), region) && part_matches(scope, space))
			return true;
	}
	return server->allow.len == 0;
}

enum err
prometheus_servers_find(const struct prometheus_servers *servers, struct str name, struct str key,
    const struct prometheus_server **ret, struct diag *diag)
{
	struct str region = take_until(&key, "/");
	struct str space = take_until(&key, "/");
	struct str wanted = name.len == 0 ? STR("default") : name;

	for (size_t i = 0; i < servers->n; i++)
		if (str_eq(servers->items[i].name, wanted) &&
		    is_allowed(&servers->items[i], region, space)) {
			*ret = &servers->items[i];
			return OK;
		}
	return err_set(diag, ERR_NOTFOUND,
	    "no Prometheus server \"" STR_FMT "\" is configured for " STR_FMT "/" STR_FMT
	    ": see the controllers' %s",
	    STR_ARG(wanted), STR_ARG(region), STR_ARG(space),
	    name.len == 0 ? "prometheus-url" : "prometheus-servers");
}

static const char *
path_text(struct arena *arena, struct str path)
{
	return path.len == 0 ? "" : arena_strndup(arena, path.p, path.len);
}

static const char *
copy_optional(struct arena *arena, const char *text)
{
	return text == NULL ? NULL : arena_strdup(arena, text);
}

enum err
prometheus_credentials_read(const struct prometheus_server *server, struct arena *arena,
    struct prometheus_credentials *ret, struct diag *diag)
{
	const char *headers[HTTP_HEADERS_MAX + 1] = { NULL };
	struct buf bearer = { 0 }, text = { 0 };
	struct http_trust trust = { 0 };
	enum err e = OK;

	if (server->token.len != 0) {
		e = http_bearer(path_text(arena, server->token), &bearer, diag);
		headers[0] = buf_cstr(&bearer);
	}
	if (e == OK)
		e = http_header_file_read(path_text(arena, server->headers), &text, headers, diag);
	http_trust_find(&trust, path_text(arena, server->pki));
	/* A mistyped directory must not fall back to the system's CAs. */
	if (e == OK && server->pki.len != 0 &&
	    ((trust.ca == NULL && trust.key == NULL) ||
		(trust.certificate == NULL) != (trust.key == NULL)))
		e = err_set(diag, ERR_INVAL,
		    STR_FMT " must contain ca.pem, or cert.pem and key.pem, or all three",
		    STR_ARG(server->pki));
	if (e == OK) {
		for (size_t i = 0; i < ARRAY_LEN(headers); i++)
			ret->headers[i] = copy_optional(arena, headers[i]);
		ret->ca = copy_optional(arena, trust.ca);
		ret->certificate = copy_optional(arena, trust.certificate);
		ret->key = copy_optional(arena, trust.key);
	}
	http_trust_fini(&trust);
	buf_fini(&bearer);
	buf_fini(&text);
	return e;
}

const struct prometheus_servers *
prometheus_servers_copy(struct arena *arena, const struct prometheus_servers *servers)
{
	struct prometheus_servers *copy = arena_memdup(arena, servers, sizeof(*servers));

	for (struct prometheus_server *s = copy->items; s < copy->items + copy->n; s++) {
		struct str *texts[] = { &s->name, &s->url, &s->headers, &s->token, &s->pki,
			&s->allow };

		for (size_t i = 0; i < ARRAY_LEN(texts); i++)
			texts[i]->p = path_text(arena, *texts[i]);
	}
	return copy;
}
