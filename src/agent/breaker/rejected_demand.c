/* Counts the calls that a circuit rejects as demand on the targets of its service.
 * Otherwise load shedding would hide an overload from the scaling policy.
 *
 * The service of a circuit or target is its `service`, or else its name. Rejections
 * are summed by service and assigned to the targets once per report, so the cost of a
 * call does not depend on the number of targets. */
#include <stdio.h>

#include "agent/breaker/internal.h"

struct rejected_calls {
	uint64_t n;
	bool in_service_series; /* Already added to the series that targets share. */
	char service_key[];
};

/* Writes REGION/NAMESPACE/service/SERVICE for a circuit or target, and returns it. */
static struct str
service_key(char buffer[METRIC_KEY_MAX + 1], struct str key, struct str service)
{
	ptrdiff_t slash = str_find(key, STR("/"), 0), last;
	struct str name = key;

	slash = str_find(key, STR("/"), (size_t)(slash + 1));
	while ((last = str_find(name, STR("/"), 0)) >= 0)
		name = str_from(name.p + last + 1, name.len - (size_t)last - 1);
	if (service.len != 0)
		name = service;
	(void)snprintf(buffer, METRIC_KEY_MAX + 1, "%.*s/service/" STR_FMT, (int)MAX(slash, 0),
	    key.p, STR_ARG(name));
	return str_from_c(buffer);
}

void
rejected_demand_add(struct breakers *breakers, struct str key, uint64_t n)
{
	const struct row_circuit *row = state_cache_circuit(breakers->cache, key);
	char buffer[METRIC_KEY_MAX + 1];
	struct rejected_calls *calls;
	struct str service;

	/* A call to an ejected instance goes to another one, which counts it. */
	if (str_find(key, STR("@"), 0) >= 0) {
		if (row->owner.len == 0)
			return;
		key = row->owner;
	}
	if (n == 0 || !row->known)
		return;
	service = service_key(buffer, key, row->spec.service);
	calls = map_get(&breakers->rejected_calls, service);
	if (calls == NULL) {
		calls = mem_zalloc(sizeof(*calls) + service.len + 1);
		memcpy(calls->service_key, service.p, service.len);
		(void)map_put(&breakers->rejected_calls, str_from_c(calls->service_key), calls);
	}
	calls->n += n;
}

void
rejected_demand_flush(struct breakers *breakers, int64_t now_s)
{
	char buffer[METRIC_KEY_MAX + 1];
	const struct row_target *target;
	struct str key;
	size_t i = 0;

	while (breakers->rejected_calls.n != 0 &&
	    state_cache_next_target(breakers->cache, &i, &key, &target)) {
		struct str service = service_key(buffer, key, target->spec.service);
		struct rejected_calls *calls = map_get(&breakers->rejected_calls, service);
		bool is_shared = target->spec.service.len != 0;

		if (calls == NULL || (is_shared && calls->in_service_series))
			continue;
		calls->in_service_series |= is_shared;
		buckets_add_rejected(breakers->buckets, is_shared ? service : key, calls->n, now_s);
	}
	rejected_demand_clear(breakers);
}

void
rejected_demand_clear(struct breakers *breakers)
{
	struct map_entry *e;
	size_t i = 0;

	while ((e = map_next(&breakers->rejected_calls, &i)) != NULL)
		mem_free(e->data);
	map_fini(&breakers->rejected_calls);
	breakers->rejected_calls = (struct map){ 0 };
}
