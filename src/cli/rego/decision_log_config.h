/* The decision log of regent run --server and regent exec: OPA's configuration of it. */
#pragma once

#include "cli/rego/opa_config.h"
#include "cli/rego/loader.h"
#include "opa/server/opa.h"

/* Says where events go, and which policies are asked of them. ERR_INVAL for whatever else
 * the configuration has, with what is `known`: nobody should believe that it is obeyed. */
MUST_CHECK enum err logging_read(struct arena *arena, struct value config,
    const char *known, struct ledger_config *ret_ledger,
    struct opa_log *ret_log, struct diag *diag);
