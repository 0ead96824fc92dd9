/* Keeps what the leader's health model reports about a resource, as fields of its status. */
#pragma once

#include "agent/operator/internal.h"

/* Stores a wire_resource_health, unless that is undefined. A RuleSet keeps only the rules of its
 * `files`, which is an object by path. For other resources, `files` is undefined. */
void resource_set_health(struct resource *r, struct value health, struct value files);

/* Returns the fields about problems and rules of the status that follows `old`, in `arena`. They
 * include the problems that only the agent knows. Without a report, they are those of `old`. */
struct value resource_health_fields(const struct resource *r, struct value old,
    struct arena *arena);

/* Returns true unless an entry of `problems` is only a note. */
bool problem_needs_attention(struct value problem);

/* Returns its type in CamelCase, as the reason of a condition or an Event, in `arena`. */
const char *problem_reason(struct value problem, struct arena *arena);

/* Returns its summary and cause, as their message, in `arena`. */
const char *problem_message(struct value problem, struct arena *arena);
