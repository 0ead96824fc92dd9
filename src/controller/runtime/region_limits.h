/* Records when a region, its namespaces or its agents exceed a limit, for the health model and
 * /metrics. Use it on the event loop thread. */
#pragma once

#include <stdio.h>

#include "base/limit_events.h"
#include "base/name_validation.h"
#include "base/region_key.h"
#include "controller/runtime/runtime.h"

/* Notes that `scope`, a region or REGION/NAMESPACE, has just exceeded a limit. */
static inline void
region_limit_record(const struct runtime *rt, struct str scope, enum limit_id id)
{
	char name[2 * (NAME_ID_BYTES + 1)];

	/* A report can contain any key. */
	if (!name_is_valid(NAME_ID, region_key_name(scope)))
		scope = region_key_region(scope);
	(void)snprintf(name, sizeof(name), STR_FMT, STR_ARG(scope));
	limit_reached_in(id, scope);
	metric_set(rt->metrics, METRIC_REGION_LIMITED_AT, name, limit_infos[id].name,
	    (double)(clock_wall_ns() / NS_PER_S));
}
