/* Authentication of principals and role-based access control (RBAC) for admin
 * commands. */
#pragma once

#include "controller/rpc/rpc.h"

enum { PRINCIPAL_NAME_MAX = 80 };

struct rpc_principal {
	char name[PRINCIPAL_NAME_MAX]; /* "ann" or "root@1" */
	bool owner; /* root or regentd's user on a Unix socket; bypasses RBAC */
};

/* Identifies the peer of an admin connection by its certificate or socket
 * credentials. Returns ERR_DENIED if it is neither an operator nor a local
 * user. */
MUST_CHECK enum err principal_from_stream(const struct runtime *rt,
    const struct net_stream *stream, struct rpc_principal *ret,
    struct diag *diag);

/* Identifies an HTTP or gRPC client. Returns false if it has neither an
 * operator certificate nor socket credentials. */
bool principal_from_http(const struct runtime *rt,
    const struct http_principal *client, struct rpc_principal *ret);

/* Returns the name of the principal's highest role in any region, or NULL if it
 * has none. */
const char *rbac_highest_role(const struct replica *replica,
    const struct rpc_principal *principal);

/* Checks that the caller may run the request's command. Returns ERR_DENIED,
 * naming the required role, if not. */
MUST_CHECK enum err rbac_authorize(struct request *request, struct diag *diag);

/* Returns true if the caller has a role in the region of `row`. */
bool rbac_row_is_visible(const struct request *request, struct value row);

/* Returns the visible elements of the array `rows`, in the request's arena. */
struct value rbac_filter_rows(struct request *request, struct value rows);
