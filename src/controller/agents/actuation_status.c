/* How the hooks of actuators went, as their agents report it: soft state, for
 * people who ask this controller. It is kept as JSON, since nothing here reads
 * it, and forgotten when it is not told again. */
#include "base/name_validation.h"
#include "base/resource_limits.h"
#include "controller/agents/registry_internal.h"

enum {
	HOOKED_MAX = 20000, /* targets */
	HOOKED_BYTES_MAX = 16 << 10, /* of one target's */
	HOOKED_GONE_S = 120,
};

struct hooked {
	char *key, *agent, *json;
	uint64_t token; /* of the lease; 0 = the actuator is named */
	bool failed;
	int64_t told_ns; /* monotonic */
	size_t bytes; /* of the JSON */
};

static void
hooked_free(struct agent_registry *registry, struct hooked *hooked)
{
	registry->json_bytes -= hooked->bytes;
	mem_free(hooked->key);
	mem_free(hooked->agent);
	mem_free(hooked->json);
	mem_free(hooked);
}

static struct hooked *
hooked_of(struct agent_registry *registry, struct str key)
{
	struct hooked *hooked = map_get(&registry->actuations, key);

	if (hooked != NULL || registry->actuations.n >= HOOKED_MAX)
		return hooked;
	hooked = mem_zalloc(sizeof(*hooked));
	hooked->key = mem_memdup0(key.p, key.len);
	IGNORE_RESULT(map_put(&registry->actuations,
	    str_from(hooked->key, key.len), hooked));
	return hooked;
}

static void
hooked_set(struct agent_registry *registry, struct hooked *hooked,
    struct str agent, struct buf *json)
{
	mem_free(hooked->agent);
	mem_free(hooked->json);
	hooked->agent = mem_memdup0(agent.p, agent.len);
	hooked->json = mem_memdup0(buf_cstr(json), json->len);
	registry->json_bytes += json->len - hooked->bytes;
	hooked->bytes = json->len;
}

static void
take_hook(struct agent_registry *registry, const struct wire_report *report,
    struct value item, struct buf *json, uint64_t revision, int64_t now_ns)
{
	struct hooked *hooked;
	struct wire_hook hook;

	wire_hook_read(item, &hook);
	/* A token is a revision: a later one was never given. */
	if (!name_is(NAME_TEXT, hook.key) || hook.key.len > SIGNAL_NAME_MAX ||
	    !report_covers_key(report, hook.key) ||
	    hook.token > revision)
		return;
	hooked = hooked_of(registry, hook.key);
	if (hooked == NULL || (hook.token != 0 && hook.token < hooked->token))
		return;
	hooked->failed = !str_eq_c(hook.result, "ok");
	hooked->token = hook.token;
	hooked->told_ns = now_ns;
	hooked_set(registry, hooked, report->agent, json);
}

void
actuation_status_update(struct agent_registry *registry,
    const struct wire_report *report, uint64_t revision, int64_t now_ns)
{
	struct value list = report->hooks;
	uint32_t i;

	for (i = 0; list.tag == VALUE_ARRAY && i < list.len; i++) {
		struct buf json = { 0 };

		value_to_json(list.items[i], JSON_COMPACT, &json);
		if (list.items[i].tag == VALUE_OBJECT &&
		    json.len <= HOOKED_BYTES_MAX &&
		    registry->json_bytes + json.len <= LIMIT_AGENT_STATUS_BYTES)
			take_hook(registry, report, list.items[i], &json,
			    revision, now_ns);
		buf_fini(&json);
	}
}

void
actuation_status_expire(struct agent_registry *registry, int64_t now_ns)
{
	int64_t old = now_ns - HOOKED_GONE_S * NS_PER_S;
	struct map_entry *e;
	size_t i = 0;

	while ((e = map_next(&registry->actuations, &i)) != NULL) {
		struct hooked *hooked = e->data;

		if (hooked->told_ns >= old)
			continue;
		IGNORE_RESULT(map_delete(&registry->actuations, e->key));
		hooked_free(registry, hooked);
	}
}

struct value
actuation_status_get(const struct agent_registry *registry, struct arena *arena,
    struct str key)
{
	const struct hooked *hooked = map_get(&registry->actuations, key);
	struct value v = VALUE_UNDEF;

	if (hooked == NULL || value_from_json(arena,
	    str_from_c(hooked->json), NULL, &v, NULL) != OK)
		return VALUE_UNDEF;
	return value_object_with(arena, v, value_string_c("agent"),
	    value_string_c(arena_strdup(arena, hooked->agent)));
}

uint64_t
actuation_status_count_failed(const struct agent_registry *registry,
    struct str agent)
{
	struct map_entry *e;
	uint64_t n = 0;
	size_t i = 0;

	while ((e = map_next(&registry->actuations, &i)) != NULL) {
		const struct hooked *hooked = e->data;

		n += hooked->failed && str_eq_c(agent, hooked->agent);
	}
	return n;
}
