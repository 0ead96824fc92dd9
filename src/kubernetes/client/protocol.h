/* The conventions of the Kubernetes API, without I/O: URLs, methods, and Status
 * errors. Private to this folder. */
#pragma once

#include "kubernetes/client/client.h"

struct k8s_verb_info {
	const char *name; /* as in RBAC rules */
	const char *method;
	const char *content_type; /* a header line; NULL if no fields are written */
};
extern const struct k8s_verb_info k8s_verbs[];

/* Returns `text`, or "" for NULL. */
static inline const char *
k8s_text(const char *text)
{
	return text != NULL ? text : "";
}

/* Returns the group of "apps/v1", or "" for "v1". */
struct str k8s_api_group(struct str api_version);

/* Appends a query parameter to a URL, unless `value` is empty. */
void k8s_url_add_parameter(struct buf *url, const char *name, struct str value);
/* Appends the request's path and query. Returns ERR_INVAL for a name that is not
 * a path segment. */
[[nodiscard]] enum err k8s_url_build(const struct k8s_request *request, const char *field_manager,
    struct buf *url, struct diag *diag);

/* Returns the request in words, such as "get deployments/scale shop/web". The
 * caller frees it. */
char *k8s_request_describe(const struct k8s_request *request);
/* Returns advice that names the RBAC rule of the request. The caller frees it. */
char *k8s_request_rbac_advice(const struct k8s_request *request);

/* Parses a JSON object. Returns ERR_SYNTAX or ERR_LIMIT. */
[[nodiscard]] enum err k8s_object_parse(struct arena *arena, struct str text, struct value *ret,
    struct diag *diag);
/* Returns the error for an HTTP status, and describes it in `diag`. `object` is
 * the Status, and the texts come from the functions above. */
enum err k8s_status_error(unsigned status, struct value object, const char *description,
    const char *rbac_advice, struct diag *diag);
