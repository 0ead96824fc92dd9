/* How the hooks of actuators went, as their agents report it: soft state, for
 * people who ask this controller. It is kept as JSON, since nothing here reads
 * it, and forgotten when it is not told again. */
#include "base/resource_limits.h"
#include "base/name_validation.h"
#include "controller/agents/server.h"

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
hooked_free(struct feed *feed, struct hooked *hooked)
{
	feed->told_bytes -= hooked->bytes;
	mem_free(hooked->key);
	mem_free(hooked->agent);
	mem_free(hooked->json);
	mem_free(hooked);
}

static struct hooked *
hooked_of(struct feed *feed, struct str key)
{
	struct hooked *hooked = map_get(&feed->hooked, key);

	if (hooked != NULL || feed->hooked.n >= HOOKED_MAX)
		return hooked;
	hooked = mem_zalloc(sizeof(*hooked));
	hooked->key = mem_memdup0(key.p, key.len);
	IGNORE_RESULT(map_put(&feed->hooked, str_from(hooked->key, key.len),
	    hooked));
	return hooked;
}

static void
hooked_set(struct feed *feed, struct hooked *hooked, struct str agent,
    struct buf *json)
{
	mem_free(hooked->agent);
	mem_free(hooked->json);
	hooked->agent = mem_memdup0(agent.p, agent.len);
	hooked->json = mem_memdup0(buf_cstr(json), json->len);
	feed->told_bytes += json->len - hooked->bytes;
	hooked->bytes = json->len;
}

static void
take_hook(struct feed *feed, const struct wire_report *report,
    struct value item, struct buf *json, int64_t now_ns)
{
	struct hooked *hooked;
	struct wire_hook hook;

	wire_hook_read(item, &hook);
	/* A token is a revision: a later one was never given. */
	if (!name_is(NAME_TEXT, hook.key) || hook.key.len > SIGNAL_NAME_MAX ||
	    !report_reaches(report, hook.key) ||
	    hook.token > feed->c->applied_revision)
		return;
	hooked = hooked_of(feed, hook.key);
	if (hooked == NULL || (hook.token != 0 && hook.token < hooked->token))
		return;
	hooked->failed = !str_eq_c(hook.result, "ok");
	hooked->token = hook.token;
	hooked->told_ns = now_ns;
	hooked_set(feed, hooked, report->agent, json);
}

void
hooks_take(struct feed *feed, const struct wire_report *report, int64_t now_ns)
{
	struct value list = report->hooks;
	uint32_t i;

	for (i = 0; list.tag == VALUE_ARRAY && i < list.len; i++) {
		struct buf json = { 0 };

		value_to_json(list.items[i], JSON_COMPACT, &json);
		if (list.items[i].tag == VALUE_OBJECT &&
		    json.len <= HOOKED_BYTES_MAX &&
		    feed->told_bytes + json.len <= LIMIT_AGENT_STATUS_BYTES)
			take_hook(feed, report, list.items[i], &json, now_ns);
		buf_fini(&json);
	}
}

void
hooks_expire(struct feed *feed, int64_t now_ns)
{
	int64_t old = now_ns - HOOKED_GONE_S * NS_PER_S;
	struct map_entry *e;
	size_t i = 0;

	while ((e = map_next(&feed->hooked, &i)) != NULL) {
		struct hooked *hooked = e->data;

		if (hooked->told_ns >= old)
			continue;
		IGNORE_RESULT(map_delete(&feed->hooked, e->key));
		hooked_free(feed, hooked);
	}
}

struct value
hooks_of_target(struct controller *c, struct arena *arena, struct str key)
{
	const struct hooked *hooked = c->feed == NULL ? NULL :
	    map_get(&c->feed->hooked, key);
	struct value v = VALUE_UNDEF;

	if (hooked == NULL || value_from_json(arena,
	    str_from_c(hooked->json), NULL, &v, NULL) != OK)
		return VALUE_UNDEF;
	return value_object_with(arena, v, value_string_c("agent"),
	    value_string_c(arena_strdup(arena, hooked->agent)));
}

uint64_t
hooks_failed(struct controller *c, struct str agent)
{
	struct map_entry *e;
	uint64_t n = 0;
	size_t i = 0;

	while (c->feed != NULL &&
	    (e = map_next(&c->feed->hooked, &i)) != NULL) {
		const struct hooked *hooked = e->data;

		n += hooked->failed && str_eq_c(agent, hooked->agent);
	}
	return n;
}
