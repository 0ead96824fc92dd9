/* Circuits that agents opened for themselves alone, as they report it: soft
 * state, for people who ask this controller. Of each agent the newest list is
 * kept as JSON, since nothing here reads it, and forgotten when it is not told
 * again. */
#include "base/resource_limits.h"
#include "controller/agents/registry_internal.h"

enum {
	OWNS_BYTES_MAX = 64 << 10, /* of one agent's list */
	OWNS_GONE_S = 30,
};

struct owned { /* one agent's */
	char *agent, *json;
	int64_t told_ns; /* monotonic */
	size_t bytes; /* of the JSON */
};

static void
owned_free(struct owned *owned)
{
	mem_free(owned->agent);
	mem_free(owned->json);
	mem_free(owned);
}

static void
owned_forget(struct agent_registry *registry, struct str agent)
{
	struct owned *owned = map_delete(&registry->breakers, agent);

	if (owned == NULL)
		return;
	registry->json_bytes -= owned->bytes;
	owned_free(owned);
}

void
local_breakers_update(struct agent_registry *registry,
    const struct wire_report *report, int64_t now_ns)
{
	struct value list = report->own;
	struct str agent = report->agent;
	struct buf json = { 0 };
	struct owned *owned;

	if (list.tag != VALUE_ARRAY || agent.len == 0 ||
	    agent.len > SIGNAL_NAME_MAX)
		return; /* nothing new */
	for (uint32_t i = 0; i < list.len; i++) {
		struct wire_own own;

		wire_own_read(list.items[i], &own);
		if (!report_covers_key(report, own.key))
			return;
	}
	owned_forget(registry, agent);
	value_to_json(list, JSON_COMPACT, &json);
	if (list.len != 0 && json.len <= OWNS_BYTES_MAX &&
	    registry->breakers.n < SIGNAL_AGENTS_MAX &&
	    registry->json_bytes + json.len <= LIMIT_AGENT_STATUS_BYTES) {
		owned = mem_zalloc(sizeof(*owned));
		owned->agent = mem_memdup0(agent.p, agent.len);
		owned->json = mem_memdup0(json.data, json.len);
		owned->told_ns = now_ns;
		owned->bytes = json.len;
		registry->json_bytes += json.len;
		IGNORE_RESULT(map_put(&registry->breakers,
		    str_from(owned->agent, agent.len), owned));
	}
	buf_fini(&json);
}

void
local_breakers_expire(struct agent_registry *registry, int64_t now_ns)
{
	int64_t old = now_ns - OWNS_GONE_S * NS_PER_S;
	struct map_entry *e;
	size_t i = 0;

	while ((e = map_next(&registry->breakers, &i)) != NULL) {
		struct owned *owned = e->data;

		if (owned->told_ns >= old)
			continue;
		owned_forget(registry, e->key);
	}
}

struct value
local_breakers_get(const struct agent_registry *registry, struct arena *arena,
    struct str key)
{
	VEC(struct value) found = { 0 };
	struct map_entry *e;
	size_t i = 0;

	while ((e = map_next(&registry->breakers, &i)) != NULL) {
		const struct owned *owned = e->data;
		struct value list = VALUE_UNDEF;

		if (value_from_json(arena, str_from_c(owned->json), NULL,
		    &list, NULL) != OK)
			continue;
		for (uint32_t k = 0; k < list.len; k++) {
			struct wire_own own;

			wire_own_read(list.items[k], &own);
			if (str_eq(own.key, key))
				avec_push(arena, &found, value_object_with(
				    arena, list.items[k],
				    value_string_c("agent"), value_string_c(
				    arena_strdup(arena, owned->agent))));
		}
	}
	return value_array(found.items, found.n);
}
