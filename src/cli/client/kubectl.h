/* Reaches a controller in a Kubernetes cluster through kubectl, which brings the
 * user's kubeconfig and credential plugins. Its errors go to standard error. */
#pragma once

#include "cli/client/connection.h"

#define KUBECTL_SCHEME "kubernetes://"

/* Returns true if `server` starts with kubernetes://. */
static inline bool
kubectl_is_address(const char *server)
{
	return str_starts_with(str_from_c(server), STR(KUBECTL_SCHEME));
}

enum { KUBECTL_PODS_MAX = 16 }; /* More than the members that a cluster can have. */

/* The running controller pods of one installation. Those that are ready come first. */
struct kubectl_pods {
	const char *context, *namespace;
	const char *names[KUBECTL_PODS_MAX];
	size_t n;
};

/* Lists the pods of kubernetes://NAMESPACE[?context=NAME], in `arena`. Returns ERR_INVAL for a
 * malformed address, ERR_NOTFOUND without a running pod, ERR_TIMEOUT or ERR_CLOSED. */
[[nodiscard]] enum err kubectl_list_pods(struct arena *arena, const char *server, int64_t deadline,
    struct kubectl_pods *ret, struct diag *diag);

/* Starts `regent dial-stdio` in the pod with index `i`, and connects to its input and output
 * without waiting for it. Returns ERR_CLOSED if kubectl cannot be started. */
[[nodiscard]] enum err kubectl_connect(const struct kubectl_pods *pods, size_t i,
    struct admin_conn *ret, struct diag *diag);

/* Finds the address of the only installation in kubectl's current context, in `arena`.
 * Sets `*ret` to NULL if there is no kubectl or no such context. Otherwise it fails
 * like kubectl_list_pods(), or with ERR_INVAL if there are several installations. */
[[nodiscard]] enum err kubectl_discover(struct arena *arena, int64_t deadline, const char **ret,
    struct diag *diag);
