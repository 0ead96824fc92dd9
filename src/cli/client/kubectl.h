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

/* Runs `regent dial-stdio` in a controller pod of kubernetes://NAMESPACE[?context=NAME],
 * and connects to its input and output. Returns ERR_INVAL for a malformed address,
 * ERR_NOTFOUND without a running pod, ERR_TIMEOUT or ERR_CLOSED. */
MUST_CHECK enum err kubectl_connect(struct arena *arena, const char *server, int64_t deadline,
    struct admin_conn *ret, struct diag *diag);

/* Finds the address of the only installation in kubectl's current context, in `arena`.
 * Sets `*ret` to NULL if there is no kubectl or no such context. Otherwise it fails
 * like kubectl_connect(), or with ERR_INVAL if there are several installations. */
MUST_CHECK enum err kubectl_discover(struct arena *arena, int64_t deadline, const char **ret,
    struct diag *diag);
