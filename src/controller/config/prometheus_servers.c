/* Parses the list of Prometheus servers, and selects one by name and tenant. */
#include "controller/config/prometheus_servers.h"

#include "base/name_validation.h"
#include "base/str_split.h"

static bool
is_pattern(struct str part)
{
	return str_eq_c(part, "*") || name_is_valid(NAME_ID, part);
}

enum err
prometheus_servers_add(struct prometheus_servers *servers, const char *key, struct str name,
    struct str description, struct diag *diag)
{
	const struct prometheus_server server = { .name = name,
		.description = description,
		.url = http_service_url(description),
		.allow = http_service_option(description, "allow") };

	if (!name_is_valid(NAME_ID, name))
		return err_set(diag, ERR_INVAL, "%s: expected NAME URL [OPTION=VALUE]...", key);
	if (http_service_check(key, description, PROMETHEUS_SERVICE_FLAGS, diag) != OK)
		return ERR_INVAL;
	if (str_ends_with(server.url, STR("/")))
		return err_set(diag, ERR_INVAL, "%s: remove the URL's trailing slash", key);
	for (struct str rest = server.allow; rest.len != 0;) {
		struct str scope = str_take_until(&rest, ",");

		if (!is_pattern(str_take_until(&scope, "/")) || !is_pattern(scope))
			return err_set(diag, ERR_INVAL,
			    "%s: allow: expected REGION/NAMESPACE,..., where either part may be *",
			    key);
	}
	if (servers->n == PROMETHEUS_SERVERS_MAX)
		return err_set(diag, ERR_INVAL, "%s: at most %d servers are allowed", key,
		    PROMETHEUS_SERVERS_MAX);
	servers->items[servers->n++] = server;
	return OK;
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
		struct str scope = str_take_until(&rest, ",");

		if (part_matches(str_take_until(&scope, "/"), region) && part_matches(scope, space))
			return true;
	}
	return server->allow.len == 0;
}

enum err
prometheus_servers_find(const struct prometheus_servers *servers, struct str name, struct str key,
    const struct prometheus_server **ret, struct diag *diag)
{
	struct str region = str_take_until(&key, "/");
	struct str space = str_take_until(&key, "/");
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

const struct prometheus_servers *
prometheus_servers_copy(struct arena *arena, const struct prometheus_servers *servers)
{
	struct prometheus_servers *copy = arena_memdup(arena, servers, sizeof(*servers));

	for (struct prometheus_server *s = copy->items; s < copy->items + copy->n; s++) {
		struct str *texts[] = { &s->name, &s->url, &s->description, &s->allow };

		for (size_t i = 0; i < ARRAY_LEN(texts); i++)
			*texts[i] = str_copy(arena, *texts[i]);
	}
	return copy;
}
