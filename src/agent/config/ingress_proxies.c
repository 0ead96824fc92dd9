/* Validates the `ingress-proxies` key. */
#include "agent/config/ingress_proxies.h"

#include "api/wire/wire.h"
#include "base/typo_suggest.h"
#include "kubernetes/resources/selector.h"

#define PROXY_KEYS(FIELD) \
	FIELD(kind, STR, REQUIRED, "a row of the table of ingress proxies") \
	FIELD(namespace, NAME, REQUIRED, "namespace of the pods") \
	FIELD(selector, STR, REQUIRED, "label selector of the pods") \
	FIELD(port, U64, OPTIONAL, "port of the statistics")
WIRE_STRUCT(proxy_entry, PROXY_KEYS)

static enum err
find_dialect(struct str kind, const struct ingress_dialect **ret, struct diag *diag)
{
	struct nearest nearest;

	nearest_init(&nearest, kind);
	for (const struct ingress_dialect *row = ingress_dialects; row->kind != NULL; row++) {
		if (str_eq_c(kind, row->kind)) {
			*ret = row;
			return OK;
		}
		nearest_try(&nearest, str_from_c(row->kind));
	}
	return nearest_fail(&nearest, "kind", diag);
}

static enum err
parse_entry(struct arena *arena, struct value v, const char *where, struct ingress_proxy *ret,
    struct diag *diag)
{
	static const struct wire_spec fields[] = { PROXY_KEYS(WIRE_SPEC) };
	const struct ingress_dialect *dialect = NULL;
	struct kube_selector selector;
	struct proxy_entry entry;
	struct diag inner = { 0 };
	enum err e = wire_check(v, fields, ARRAY_LEN(fields), where, diag);

	if (e != OK)
		return e;
	proxy_entry_read(v, &entry);
	if (find_dialect(entry.kind, &dialect, &inner) != OK || dialect == NULL ||
	    kube_selector_parse(arena, entry.selector, &selector, &inner) != OK)
		return err_set(diag, ERR_INVAL, "%s: %.800s; see `regent help kubernetes-ingress`",
		    where, inner.text);
	if (selector.requirements.n == 0)
		return err_set(diag, ERR_INVAL, "%s: selector needs a label, such as app=envoy",
		    where);
	entry.port = wire_u64_or(v, "port", dialect->port);
	if (entry.port == 0 || entry.port > UINT16_MAX)
		return err_set(diag, ERR_INVAL, "%s: port must be from 1 to %d", where, UINT16_MAX);
	*ret = (struct ingress_proxy){ dialect,
		arena_strndup(arena, entry.namespace.p, entry.namespace.len),
		arena_strndup(arena, entry.selector.p, entry.selector.len), (unsigned)entry.port };
	return OK;
}

enum err
ingress_proxies_parse(struct arena *arena, const struct agent_config *config,
    struct ingress_proxies *ret, struct diag *diag)
{
	struct value list = config->ingress_proxies;
	struct ingress_proxies proxies = { .n = list.tag == VALUE_ARRAY ? list.len : 0 };

	if (value_defined(list) && list.tag != VALUE_NULL && list.tag != VALUE_ARRAY)
		return err_set(diag, ERR_INVAL,
		    "ingress-proxies: expected a list; start each with -");
	if (proxies.n != 0 && !config->kubernetes)
		return err_set(diag, ERR_INVAL, "ingress-proxies: requires kubernetes");
	if (proxies.n > INGRESS_PROXIES_MAX)
		return err_set(diag, ERR_LIMIT,
		    "ingress-proxies: more than %d: let one selector match several proxies",
		    INGRESS_PROXIES_MAX);
	for (size_t i = 0; i < proxies.n; i++) {
		const char *where = arena_printf(arena, "ingress-proxies[%zu]", i);
		enum err e = parse_entry(arena, list.items[i], where, &proxies.items[i], diag);

		if (e != OK)
			return e;
	}
	*ret = proxies;
	return OK;
}

char *
ingress_proxies_add_namespaces(const struct agent_config *config, const char *namespaces)
{
	struct arena *arena = arena_new();
	struct ingress_proxies proxies = { .n = 0 };
	struct buf list = { 0 };

	buf_add_c(&list, namespaces);
	if (list.len != 0)
		MUST(ingress_proxies_parse(arena, config, &proxies, NULL) == OK);
	for (size_t i = 0; i < proxies.n; i++) {
		const char *name = proxies.items[i].namespace;

		if (strstr(arena_printf(arena, ",%s,", buf_cstr(&list)),
			arena_printf(arena, ",%s,", name)) == NULL)
			buf_printf(&list, ",%s", name);
	}
	arena_free(arena);
	return buf_take(&list);
}
