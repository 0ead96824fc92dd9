/* OPA configuration for `regent exec`: bundles, the default decision and the
 * decision log. */
#pragma once

#include "cli/rego/decision_log_config.h"

struct exec_config {
	const char *decision; /* NULL if unset */
	/* Parallel arrays with one entry per bundle; see struct policy_paths. */
	VEC(const char *) names;
	VEC(const char *) paths;
	VEC(struct str) archives;
	struct decision_log_config decision_log;
	struct opa_log log;
	size_t cache_bytes; /* http.send cache size; 0 for the default */
};

/* Reads the configuration and downloads its bundles, each within `timeout_ns`
 * (0 means 5 minutes). Appends the bundles in `paths`. The result is allocated
 * in `arena`. Returns ERR_INVAL for an unsupported key and ERR_IO if a download
 * fails. */
MUST_CHECK enum err exec_config_read(struct arena *arena,
    const struct opa_config_options *options, const struct option_list *paths,
    int64_t timeout_ns, struct exec_config *ret, struct diag *diag);
