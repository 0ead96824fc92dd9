/* Decision log settings in OPA's configuration format, for `regent run
 * --server` and `regent exec`. */
#pragma once

#include "cli/rego/opa_config.h"
#include "cli/rego/loader.h"
#include "opa/server/opa.h"

/* Reads the log's destination and its mask and drop policies from `config`.
 * Strings are allocated in `arena`. Returns ERR_INVAL for any unsupported key,
 * so that none is silently ignored; the error lists the `supported` keys. */
MUST_CHECK enum err decision_log_config_read(struct arena *arena,
    struct value config, const char *supported,
    struct decision_log_config *ret_logger, struct opa_log *ret_log,
    struct diag *diag);
