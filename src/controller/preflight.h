/* Validation of the controller's configuration for --check and for reloads. */
#pragma once

#include "controller/config/config.h"

/* Validates what startup would after controller_config_check(), without binding, locking
 * or writing. With a `summary`, appends a description of the configuration, and also
 * rejects an expired certificate, which must not prevent a reload. */
[[nodiscard]] enum err controller_preflight(const struct controller_config *config,
    struct buf *summary, struct diag *diag);

/* Returns ERR_UNSUPPORTED unless libraft and nng have the versions of the build. */
[[nodiscard]] enum err controller_check_libraries(struct diag *diag);
