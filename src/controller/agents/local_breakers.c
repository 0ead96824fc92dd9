/* The circuits that agents have opened or limited on their own. This is soft
 * state for display only, so each agent's latest list is stored as JSON and
 * expires after a TTL. */
#include "base/limit_events.h"
#include "base/resource_limits.h"
#include "controller/agents/registry_internal.h"

enum {
	LIST_BYTES_MAX = 64 << 10, /* per agent */
	LIST_TTL_S = 30,
};

struct breaker_list {
	char *agent, *json;
	int64_t reported_ns; /* monotonic */
	size_t bytes; /* length of `json` */
};

static void
list_free(struct breaker_list *entry)
{
	mem_free(entry->agent);
	mem_free(entry->json);
	mem_free(entry);
}

static void
list_remove(struct agent_registry *registry, struct str agent)
{
	struct breaker_list *entry = map_delete(&registry->breakers, agent);

	if (entry == NULL)
		return;
	registry->json_bytes -= entry->bytes;
	list_free(entry);
}

void
local_breakers_update(struct agent_registry *registry, const struct wire_report *report,
    int64_t now_ns)
{
	struct value list = report->local_breakers;
	struct str agent = AGENT_KEY(report->region, report->agent);
	struct buf json = { 0 };
	struct breaker_list *entry;

	if (list.tag != VALUE_ARRAY || agent.len == 0 || agent.len > METRIC_KEY_MAX)
		return; /* the report has no list */
	for (uint32_t i = 0; i < list.len; i++) {
		struct wire_local_breaker breaker;

		wire_local_breaker_read(list.items[i], &breaker);
		if (!report_covers_key(report, breaker.key))
			return;
	}
	list_remove(registry, agent);
	value_to_json(list, JSON_COMPACT, &json);
	if (registry->json_bytes + json.len > LIMIT_AGENT_STATUS_BYTES) {
		limit_reached(LIMIT_ID_AGENT_STATUS_BYTES);
	} else if (list.len != 0 && json.len <= LIST_BYTES_MAX &&
	    registry->breakers.n < WINDOW_AGENTS_MAX) {
		entry = mem_zalloc(sizeof(*entry));
		entry->agent = mem_memdup0(agent.p, agent.len);
		entry->json = mem_memdup0(json.data, json.len);
		entry->reported_ns = now_ns;
		entry->bytes = json.len;
		registry->json_bytes += json.len;
		(void)map_put(&registry->breakers, str_from(entry->agent, agent.len), entry);
	}
	buf_fini(&json);
}

void
local_breakers_expire(struct agent_registry *registry, int64_t now_ns)
{
	int64_t old = now_ns - LIST_TTL_S * NS_PER_S;
	struct map_entry *e;
	size_t i = 0;

	while ((e = map_next(&registry->breakers, &i)) != NULL) {
		struct breaker_list *entry = e->data;

		if (entry->reported_ns >= old)
			continue;
		list_remove(registry, e->key);
	}
}

struct value
local_breakers_get(const struct agent_registry *registry, struct arena *arena, struct str key)
{
	VEC(struct value) found = { 0 };
	struct map_entry *e;
	size_t i = 0;

	while ((e = map_next(&registry->breakers, &i)) != NULL) {
		const struct breaker_list *entry = e->data;
		struct value list = VALUE_UNDEF;

		if (value_from_json(arena, str_from_c(entry->json), NULL, &list, NULL) != OK)
			continue;
		for (uint32_t k = 0; k < list.len; k++) {
			struct wire_local_breaker breaker;

			wire_local_breaker_read(list.items[k], &breaker);
			if (str_eq(breaker.key, key))
				avec_push(arena, &found,
				    value_object_with(arena, list.items[k], value_string_c("agent"),
					value_string_c(arena_strdup(arena,
					    region_key_name(e->key).p))));
		}
	}
	return value_array(found.items, found.n);
}
