/* Resource limits that protect against denial of service, as LIMIT_* constants
 * generated from a table. */
#pragma once

enum {
#define LIMIT(ident, value, unit, report, description, rationale) LIMIT_##ident = value,
#include "base/resource_limits.def"
#undef LIMIT
};
