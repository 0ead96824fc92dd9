/* The agent's `pools` key: processes or systemd units, as workers or behind a proxy. The hook
 * contrib/integrations/hooks/pool does the work, and receives each pool as an argument. */
#pragma once

#include "agent/config/config.h"

struct pool_config {
	struct str target; /* A key, or a suffix of one. */
	char *json; /* The hook's argument. */
};

struct pool_configs {
	struct pool_config *items;
	size_t n;
	char *hook; /* Path of the hook; NULL without pools. */
};

/* Validates and parses the pools. The result borrows from `arena` and `config`. Returns
 * ERR_INVAL or ERR_LIMIT with the entry and its field. */
[[nodiscard]] enum err pools_parse(struct arena *arena, const struct agent_config *config,
    struct pool_configs *ret, struct diag *diag);

/* Returns true if `name` is `key`, or its last components. */
bool pool_name_matches(struct str name, struct str key);
