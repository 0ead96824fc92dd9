/* May a request pass that a proxy has taken, and asks about before it calls a service?
 *
 * decision.c asks the policy, where it has a say, and authz.c the circuit; envoy.c reads
 * and writes the messages of Envoy's ext_authz. */
#pragma once

#include "agent/internal.h"
#include "agent/state/bundle_cache.h"
#include "opa/server/opa.h"

enum {
	AUTHZ_UNKNOWN_MAX = 64, /* names that are logged, once each */
};

struct authz_request {
	struct str circuit; /* that the proxy names; "" = its route says which */
	struct str key; /* of who calls, for a share that passes; or "" */
	struct str host, path; /* as the client sent them, with port and query */
};

/* Asks the circuit, as a call that is made if it may. What the policy said before
 * (`ruling`; zeroed where it was not asked) counts beside that. */
void authz_judge(struct agent *agent, struct arena *arena,
    const struct authz_request *request, struct opa_ruling *ruling);

/* What says the ruling over HTTP, where proxies let pass what is answered by any 2xx. */
unsigned authz_status(const struct opa_ruling *ruling);

/* -- decision.c: what the policy says of a single request ------------------ */

struct decision {
	struct agent *agent;
	struct arena *arena; /* of all that is here; NULL = given away */
	struct authz_request request; /* borrows from it */
	struct str message; /* Envoy's; "" = there are attributes already */
	struct value attributes;
	/* Called on the loop, once; `e` is not OK where there is no ruling. */
	void (*done)(struct decision *decision);
	void *data; /* whose question it is; NULL = nobody waits any more */
	atomic_bool cancel;
	/* The policy's: */
	struct compiled *policy;
	struct opa *logged; /* whose log has it; NULL = none */
	int64_t now_ns;
	bool quick; /* it runs on the loop */
	enum err e;
	struct opa_ruling ruling;
	struct diag diag;
};

/* Has it a say here at all (authz-decision)? */
bool decision_is_due(const struct agent *agent);
struct decision *decision_new(struct agent *agent);
void decision_free(struct decision *decision);
/* Decides here and now where that takes hardly more than to ask a worker. False: there is
 * no ruling, and decision_ask() is next. */
bool decision_quickly(struct decision *decision);
/* ERR_BUSY, ERR_NOTFOUND: there is no policy yet. Then it is still the caller's. */
MUST_CHECK enum err decision_ask(struct decision *decision, struct diag *diag);

/* The circuit of authz-routes for this host and path; "" = none. */
struct str authz_route(const struct agent *agent, struct str at,
    struct str path);

void authz_open(struct agent *agent);
void authz_close(struct agent *agent);

/* A method of gRPC, Authorization/Check, and who asked it has left. */
void authz_check(struct grpc_call *call, struct str message);
void authz_gone(struct grpc_call *call);
/* Denies a request whose CheckRequest exceeds GRPC_MESSAGE_MAX. */
void authz_oversized(struct grpc_call *call);

/* A handler of http: /v1/authz and what stands behind it is the client's path. */
void authz_serve(void *agent, const struct http_request *request,
    struct http_answer *answer);

/* -- envoy.c: envoy.service.auth.v3 ---------------------------------------- */

/* Reads a CheckRequest; ERR_SYNTAX where it is none. */
MUST_CHECK enum err envoy_read(struct str message, struct authz_request *ret,
    struct diag *diag);
/* Its attributes as JSON, as policies know them. */
struct value envoy_attributes(struct arena *arena, struct str message);
/* Writes the CheckResponse. */
void envoy_write(const struct opa_ruling *ruling, struct buf *out);
