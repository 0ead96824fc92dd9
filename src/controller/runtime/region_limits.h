/* Records when a region, its namespaces or its agents exceed a limit, for the health model.
 * Use it on the event loop thread. */
#pragma once

#include <stdio.h>

#include "base/name_validation.h"
#include "base/region_key.h"
#include "controller/runtime/runtime.h"

/* Values of the label `resource`, besides the WIRE_LIMIT_* of agents. */
#define REGION_LIMIT_CPU "cpu"
#define REGION_LIMIT_LEASES "leases"
#define REGION_LIMIT_QUERIES "queries"
#define REGION_LIMIT_STORAGE "storage"
#define REGION_LIMIT_WINDOWS "windows"

/* Notes that `scope`, a region or REGION/NAMESPACE, has just exceeded its limit for
 * `resource`. */
static inline void
region_limit_record(const struct runtime *rt, struct str scope, const char *resource)
{
	char name[2 * (NAME_ID_BYTES + 1)];

	/* A report can contain any key. */
	if (!name_is_valid(NAME_ID, region_key_name(scope)))
		scope = region_key_region(scope);
	IGNORE_RESULT(snprintf(name, sizeof(name), STR_FMT, STR_ARG(scope)));
	metric_set(rt->metrics, METRIC_REGION_LIMITED_AT, name, resource,
	    (double)(clock_wall_ns() / NS_PER_S));
}
