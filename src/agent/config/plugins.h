/* The agent's `plugins` key: the programs that agent/plugin supervises. */
#pragma once

#include "agent/config/config.h"

/* Each takes three pipes from the descriptors of the hooks (net/io/fd_budget.h). */
enum { PLUGINS_MAX = 8, PLUGIN_FDS = 3 };

struct plugin_config {
	const char *name;
	struct config_list command; /* NULL-terminated. */
	struct config_list namespaces; /* Names, or "*". */
};

struct plugin_configs {
	struct plugin_config items[PLUGINS_MAX];
	size_t n;
};

/* Validates and parses the plugins. The result borrows only from `arena`. Returns ERR_INVAL or
 * ERR_LIMIT with the entry and its field. */
[[nodiscard]] enum err plugin_configs_parse(struct arena *arena, const struct agent_config *config,
    struct plugin_configs *ret, struct diag *diag);

/* Returns the number of plugins in a valid configuration. */
static inline size_t
plugin_configs_count(const struct agent_config *config)
{
	return config->plugins.tag == VALUE_ARRAY ? config->plugins.len : 0;
}
