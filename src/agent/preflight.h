/* Validation of the agent's configuration for --check and for reloads. */
#pragma once

#include "agent/config/config.h"

/* Validates what startup would after agent_config_check(), without binding, locking
 * or writing. With a `summary`, appends a description of the configuration, and also
 * rejects an expired certificate, which must not prevent a reload. */
[[nodiscard]] enum err agent_preflight(const struct agent_config *config, struct buf *summary,
    struct diag *diag);
