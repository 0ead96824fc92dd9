/* Detects probable typos in region, agent and circuit names, and suggests the
 * nearest existing name. */
#pragma once

#include "controller/rpc/rpc.h"

/* Returns ERR_REFUSED if `region` is unknown while other regions are in use,
 * unless the request has the `create_region` argument. */
[[nodiscard]] enum err typo_check_region(struct request *request, struct str region,
    struct diag *diag);

/* Adds a note if `scope` is a namespace without any target or circuit. A team may well write its
 * rules first, so this is no error. May be called by the worker that owns the request. */
void typo_check_namespace(struct request *request, struct scope scope);

/* Adds notes to the response about probable mistakes in the `spec` of a target
 * or circuit. */
void typo_check_object(struct request *request, enum state_table table, struct value spec);

/* Returns true if `table` has a row in `region`. The empty name means any
 * region. */
bool region_has_row(struct state_view *view, struct arena *arena, enum state_table table,
    struct str region);

/* Returns true if the region has a target or a circuit. */
bool region_has_object(struct state_view *view, struct arena *arena, struct str region);

/* Returns true if the region has a target, a circuit or an agent. */
bool region_is_in_use(struct state_view *view, struct arena *arena, struct str region);
