/* Asks plugins for the resources that they can scale, and proposes a target for each. */
#pragma once

#include "base/base.h"

/* As many as an agent observes in one request. */
enum { PLUGIN_PROPOSALS_MAX = 500 };

struct plugin_proposal {
	const char *kind, *name; /* The plugin's texts, which may not be valid names. */
	const char *scope; /* SCOPE of a resource PLATFORM/SCOPE/NAME, or else the namespace. */
	VEC(const char *) aliases; /* Its other names in proxies and in Prometheus. */
	const char *spec; /* YAML lines, indented for an entry of `targets`. */
	const char *summary; /* The resource, its size and its autoscaler, safe to print. */
	const char *arguments; /* The YAML items that its plugin's command lacks, or "". */
	bool has_metrics;
	bool is_compose; /* Docker's DNS lists its replicas under `name`. */
	bool is_used; /* The caller has written its target. */
};

/* Set the first three members, and zero the others. All strings are allocated in `arena`. */
struct plugin_proposals {
	struct arena *arena;
	const char *agent, *space; /* Valid names: the targets' actuator and namespace. */
	const char *config; /* The agent's `plugins` key as YAML, or NULL without plugins. */
	struct plugin_proposal items[PLUGIN_PROPOSALS_MAX];
	size_t n, omitted; /* Omitted resources are invalid, or above the limit. */
};

/* Runs each command, whose words are separated by spaces, and blocks until it has listed its
 * resources. Returns an error that names the command if one fails or times out. */
[[nodiscard]] enum err plugins_discover(struct plugin_proposals *found,
    const char *const commands[], size_t n, struct diag *diag);

/* Adds the resources in a plugin's response to `discover`. Returns ERR_IO with the plugin's
 * error, or ERR_SYNTAX, ERR_LIMIT or ERR_INVAL for a malformed response. */
[[nodiscard]] enum err plugin_proposals_add(struct plugin_proposals *found, const char *plugin,
    struct str response, struct diag *diag);
