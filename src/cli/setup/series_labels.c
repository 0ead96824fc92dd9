/* Turns the labels of a series into PromQL matchers, and finds a proxy's upstream in them. */
#include "cli/setup/series_labels.h"

#include <stdio.h>

#include "api/wire/wire.h"

const char *
label_get(struct arena *arena, struct value labels, const char *name)
{
	struct value value = wire_get(labels, name);

	return value.tag != VALUE_STRING || value.len == 0 ?
	    NULL :
	    arena_strndup(arena, value.text, value.len);
}

void
label_add_matcher(struct buf *text, const char *name, const char *value)
{
	buf_printf(text, "%s%s=", text->len == 0 || text->data[text->len - 1] == ',' ? "" : ",",
	    name);
	value_to_json(value_string_c(value), JSON_COMPACT, text);
}

const char *
label_match(struct arena *arena, struct value labels, const char *name, struct buf *matchers)
{
	const char *exported, *value;

	if (name == NULL)
		return NULL;
	exported = arena_printf(arena, "exported_%s", name);
	if (label_get(arena, labels, exported) != NULL)
		name = exported;
	value = label_get(arena, labels, name);
	if (value != NULL)
		label_add_matcher(matchers, name, value);
	return value;
}

/* Envoy Gateway names the cluster of each rule of a route KIND/NAMESPACE/NAME/rule/NUMBER. */
static void
join_gateway_rules(struct arena *arena, const struct exporter *proxy, struct upstream *upstream)
{
	char kind[5], space[64], name[254], digit;

	if (sscanf(upstream->name, "%4[a-z]route/%63[a-z0-9-]/%253[a-z0-9.-]/rule/%c", kind, space,
		name, &digit) != 4)
		return;
	*upstream = (struct upstream){ arena_strdup(arena, name), arena_strdup(arena, space),
		arena_printf(arena, "%s=~\"%sroute/%s/%s/rule/.+\"", proxy->service_labels[0], kind,
		    space, name) };
}

/* Returns true if the label `service` names the proxy itself. The Prometheus Operator gives it the
 * value of `job`, and it stays in place where the proxy's own label is empty. */
static bool
is_scrape_label(struct value labels, const char *name)
{
	struct str job = wire_str_or(labels, "job", STR(""));

	return strcmp(name, "service") == 0 &&
	    !value_defined(wire_get(labels, "exported_service")) &&
	    str_eq(wire_str_or(labels, name, STR("")), job);
}

struct upstream
upstream_read(struct arena *arena, const struct exporter *proxy, struct value labels)
{
	struct upstream upstream = { 0 };
	struct buf text = { 0 };

	upstream.space = label_match(arena, labels, proxy->namespace_label, &text);
	for (const char *const *l = proxy->service_labels; upstream.name == NULL && *l != NULL; l++)
		if (l[1] == NULL || !is_scrape_label(labels, *l) ||
		    !value_defined(wire_get(labels, l[1])))
			upstream.name = label_match(arena, labels, *l, &text);
	IGNORE_RESULT(label_match(arena, labels, proxy->hop_label, &text));
	upstream.matchers = buf_move(arena, &text).p;
	if (upstream.name != NULL)
		join_gateway_rules(arena, proxy, &upstream);
	return upstream;
}
