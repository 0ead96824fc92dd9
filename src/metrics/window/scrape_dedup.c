/* Endpoints that several agents scrape, as they do when all have the same
 * configuration: what such a one counted is counted once, by the agent that
 * told it first. Where that falls silent, or tells nothing of it any more, the
 * next one goes on.
 *
 * The parts of the others stay what they are: they say who saw calls, and that
 * nobody has more than all others. */
#include "metrics/window/internal.h"

enum {
	AWAY_S = 3, /* silent for longer, and another one goes on */
	NOTHING_S = 10, /* the same of one that has nothing to tell of it */
};

struct endpoint {
	char *name;
	char *holder, *other; /* agents */
	int64_t last_s, told_s; /* of the holder: its newest; with calls */
	bool found; /* that there are two, was told */
};

static void
endpoint_free(struct endpoint *endpoint)
{
	mem_free(endpoint->name);
	mem_free(endpoint->holder);
	mem_free(endpoint->other);
	mem_free(endpoint);
}

static struct endpoint *
endpoint_of(struct series *series, struct str name)
{
	struct endpoint *endpoint = map_get(&series->endpoints, name);

	if (endpoint != NULL ||
	    series->endpoints.n >= SIGNAL_AGENTS_PER_KEY_MAX)
		return endpoint;
	endpoint = mem_zalloc(sizeof(*endpoint));
	endpoint->name = mem_memdup0(name.p, name.len);
	IGNORE_RESULT(map_put(&series->endpoints, str_from(endpoint->name,
	    name.len), endpoint));
	return endpoint;
}

static void
name_put(char **name, const char *now)
{
	if (*name != NULL && strcmp(*name, now) == 0)
		return;
	mem_free(*name);
	*name = mem_memdup0(now, strlen(now));
}

static bool
says_anything(const struct signal_bucket *bucket)
{
	const struct signal_sums *sums = &bucket->sums;

	return sums->requests + sums->rejected + sums->health + sums->cpu_n +
	    sums->memory_n + bucket->n_latency + bucket->n_gauges != 0;
}

/* Is it this agent that counts the endpoint? */
static bool
holds(struct endpoint *endpoint, const struct part *part,
    const struct signal_bucket *bucket, int64_t at)
{
	const char *agent = part->agent->name;

	if (endpoint->holder == NULL ||
	    strcmp(endpoint->holder, agent) != 0) {
		if (endpoint->holder != NULL && (!says_anything(bucket) ||
		    (endpoint->last_s >= at - AWAY_S &&
		    endpoint->told_s >= at - NOTHING_S)))
			return false;
		name_put(&endpoint->holder, agent);
		endpoint->told_s = at;
	}
	endpoint->last_s = MAX(endpoint->last_s, at);
	if (says_anything(bucket))
		endpoint->told_s = MAX(endpoint->told_s, at);
	return true;
}

bool
twice_counts(struct series *series, struct part *part,
    const struct signal_bucket *bucket, int64_t at)
{
	struct endpoint *endpoint = bucket->endpoint.len == 0 ? NULL :
	    endpoint_of(series, bucket->endpoint);

	if (endpoint == NULL)
		return true;
	if (endpoint->found)
		part->twice_s = at;
	if (holds(endpoint, part, bucket, at))
		return true;
	name_put(&endpoint->other, part->agent->name);
	series->twice_s = part->twice_s = at;
	if (!endpoint->found)
		series->twice = endpoint;
	endpoint->found = true;
	/* It may be another one of that name. */
	return bucket->endpoint.p[0] == SIGNAL_UNSURE;
}

bool
fleet_twice(struct fleet *fleet, struct str key, struct signal_twice *ret)
{
	struct series *series = map_get(&fleet->keys, key);
	const struct endpoint *endpoint = series == NULL ? NULL : series->twice;

	if (endpoint == NULL)
		return false;
	series->twice = NULL;
	*ret = (struct signal_twice){ .endpoint = endpoint->name,
		.agents = { endpoint->holder, endpoint->other },
		.sure = endpoint->name[0] != SIGNAL_UNSURE };
	ret->endpoint += !ret->sure;
	return true;
}

void
twice_expire(struct series *series, int64_t before)
{
	struct map_entry *e;
	size_t i = 0;

	while ((e = map_next(&series->endpoints, &i)) != NULL) {
		struct endpoint *endpoint = e->data;

		if (endpoint->last_s >= before)
			continue;
		IGNORE_RESULT(map_delete(&series->endpoints, e->key));
		if (series->twice == endpoint)
			series->twice = NULL;
		endpoint_free(endpoint);
	}
	if (series->endpoints.n != 0)
		return;
	map_fini(&series->endpoints);
	series->endpoints = (struct map){ 0 };
}
