/* How many replicas targets have, as their actuators report it: soft state. The
 * windows' mutex guards it, since workers that evaluate ticks read it. */
#include "controller/windows/observed_replicas.h"

#include <stdio.h>

#include "api/wire/wire.h"

enum { OBSERVED_SURE_S = 10 }; /* so long a holder is believed unasked */

static struct observed_replicas *
observed_of(struct map *map, struct str key)
{
	struct observed_replicas *seen = map_get(map, key);

	if (seen != NULL || map->n >= OBSERVED_MAX)
		return seen;
	seen = mem_zalloc(sizeof(*seen));
	seen->key = mem_memdup0(key.p, key.len);
	IGNORE_RESULT(map_put(map, str_from(seen->key, key.len), seen));
	return seen;
}

/* Is it the one that was asked about lately? */
static bool
is_sure(const struct observed_replicas *seen, struct str agent, uint64_t token,
    int64_t wall_ns)
{
	return seen != NULL && seen->token == token &&
	    str_eq_c(agent, seen->agent) && wall_ns >= seen->verified_ns &&
	    wall_ns - seen->verified_ns < OBSERVED_SURE_S * NS_PER_S;
}

void
observed_replicas_update(struct map *map, struct str agent, struct value list,
    int64_t wall_ns, observed_is_actuator_fn *holds, void *arg)
{
	for (uint32_t i = 0; list.tag == VALUE_ARRAY && i < list.len; i++) {
		struct wire_observed now;
		struct observed_replicas *seen;
		bool sure;

		wire_observed_read(list.items[i], &now);
		if (!name_is(NAME_TEXT, now.key) ||
		    now.key.len > SIGNAL_NAME_MAX)
			continue;
		seen = map_get(map, now.key);
		sure = is_sure(seen, agent, now.token, wall_ns);
		if (!sure && !holds(arg, now.key, agent, now.token))
			continue;
		seen = observed_of(map, now.key);
		if (seen == NULL)
			continue; /* others of the list may be known */
		if (!sure) {
			IGNORE_RESULT(snprintf(seen->agent, sizeof(seen->agent),
			    STR_FMT, STR_ARG(agent)));
			seen->verified_ns = wall_ns;
		}
		if (seen->at_ns != 0 && (seen->replicas != now.replicas ||
		    seen->ready != now.ready))
			seen->since_ns = wall_ns;
		seen->token = now.token;
		seen->replicas = now.replicas;
		seen->ready = now.ready;
		seen->revision = now.revision;
		seen->at_ns = wall_ns;
	}
}

void
observed_replicas_expire(struct map *map, int64_t wall_ns)
{
	int64_t old_ns = wall_ns - OBSERVED_TTL_S * NS_PER_S;
	struct map_entry *e;

	for (size_t i = 0; (e = map_next(map, &i)) != NULL;) {
		struct observed_replicas *seen = e->data;

		if (seen->at_ns >= old_ns)
			continue;
		IGNORE_RESULT(map_delete(map, e->key));
		mem_free(seen->key);
		mem_free(seen);
	}
}

struct pipeline_observed
observed_replicas_get(const struct map *map, struct str key)
{
	const struct observed_replicas *seen = map_get(map, key);
	uint32_t replicas;

	if (seen == NULL)
		return (struct pipeline_observed){ .known = false };
	replicas = (uint32_t)MIN(seen->replicas, UINT32_MAX);
	return (struct pipeline_observed){ .known = true,
		.replicas = replicas,
		.ready_known = seen->ready != UINT64_MAX,
		.ready = (uint32_t)MIN(seen->ready, replicas),
		.at_ns = seen->at_ns, .since_ns = seen->since_ns };
}
