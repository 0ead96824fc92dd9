/* What regent exec makes of OPA's configuration: its bundles, its decision, its log. */
#pragma once

#include "cli/rego/decision_log_config.h"

struct exec_config {
	const char *decision; /* NULL = none is named */
	/* Of each bundle: its name, what policy_paths wants of it. */
	VEC(const char *) names;
	VEC(const char *) paths;
	VEC(struct str) archives;
	struct ledger_config ledger;
	struct opa_log log;
	size_t cache_bytes; /* of http.send; 0 = as usual */
};

/* Reads it, and gets the bundles that services have, each within `timeout_ns` (0 = some
 * minutes); those at `paths` follow them. All lives in the arena. ERR_INVAL for whatever
 * would not be obeyed, ERR_IO for a bundle that cannot be had. */
MUST_CHECK enum err exec_config_read(struct arena *arena,
    const struct configuration_options *options, const struct option_list *paths,
    int64_t timeout_ns, struct exec_config *ret, struct diag *diag);
