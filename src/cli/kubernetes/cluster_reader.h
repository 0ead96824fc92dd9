/* Reads a cluster through kubectl, so that every kubeconfig and credential plugin works.
 *
 * kubectl prints its own errors. There is no timeout, because a credential plugin may wait for a
 * sign-in. */
#pragma once

#include "base/base.h"

struct cluster_reader {
	const char *kubeconfig, *context, *namespace; /* NULL means kubectl's default. */
	bool all_namespaces;
	const char *alternative; /* Ends each remedy, as in ", or pass manifests". */
};

/* Returns the resources that the cluster serves, in `arena`, for cluster_reader_serves(). Returns
 * ERR_IO if kubectl is missing or lists none. */
[[nodiscard]] enum err cluster_reader_discover(struct arena *arena,
    const struct cluster_reader *reader, const char **ret_served, struct diag *diag);

/* Returns true if `served` has `resource`, which is PLURAL.GROUP, or PLURAL in the core group. */
bool cluster_reader_serves(const char *served, const char *resource);

/* Returns the objects of a resource as a List in JSON, in `arena`. Returns ERR_IO or ERR_LIMIT. */
[[nodiscard]] enum err cluster_reader_list(struct arena *arena, const struct cluster_reader *reader,
    const char *resource, struct str *ret_json, struct diag *diag);
