/* OPA's REST API at a controller: of each region's bundle and documents. */
#pragma once

#include "controller/internal.h"
#include "opa/server/opa.h"

/* Also opens the decision log, which policies have a say in. */
MUST_CHECK enum err rest_open(struct controller *c, struct diag *diag);
void rest_close(struct controller *c); /* after HTTP; NULL is fine */
/* The thread on which this member's own decisions are logged: it ends before rest does.
 * NULL = nothing is logged. */
struct net_pool *rest_logger(const struct controller *c);
/* Logs one, on that thread. */
void rest_log(struct controller *c, struct str region,
    const struct opa_decision *decision);
/* Is one active, in any region? */
bool rest_has_bundle(struct controller *c);
/* A handler of http: all that the API has. */
void rest_serve(void *owner, const struct http_request *request,
    struct http_answer *answer);
/* Another: /bundles/REGION.tar.gz, for an OPA that has its policy from here. */
void rest_serve_bundle(void *owner, const struct http_request *request,
    struct http_answer *answer);
