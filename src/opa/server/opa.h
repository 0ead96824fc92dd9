/* The front door of opa: OPA's REST API, for any program that has policies and data.
 *
 * What is served is a world: policies, data and the bundles that own them. It never
 * changes; who writes puts another in its place, and who reads keeps the one that
 * was there when he came. So requests are answered by any number of threads, and
 * each sees all of a write or nothing of it.
 *
 * Answers, errors and status codes are OPA's, also where they are odd; what differs
 * stands with each request in tests/opa/cases. */
#pragma once

#include <uv.h>

#include "opa/bundle/bundle.h"
#include "net/http/http.h"
#include "opa/decision_log/logger.h"
#include "rego/rego.h"

enum {
	OPA_QUERIES_MAX = 100, /* prepared ones that a world keeps */
	OPA_BODY_MAX = 64 << 20, /* bytes of a body, unpacked, at most */
	OPA_PARAMS_MAX = 100, /* of a request; more are not looked at */
	OPA_PATH_MAX = 32, /* parts of the path of a document */
	OPA_GZIP_MIN = 1024, /* bytes of an answer that is worth packing */
	OPA_JOBS_MAX = 1024, /* requests that wait for a thread */
	/* Of what is answered quickly: bytes of the body, steps of the evaluation, and
	 * bytes that it may use. */
	OPA_QUICK_BODY = 4 << 10,
	OPA_QUICK_FUEL = 1000,
	OPA_QUICK_MEMORY = 128 << 10,
	OPA_QUICK_SKIPS = 100, /* questions behind one that took longer */
};

/* -- what is served --------------------------------------------------------- */

struct opa_bundle {
	const char *name, *revision;
	const char *const *roots; /* "a/b"; "" is all of data */
	size_t n_roots;
};

/* Borrowed until `release` is called, by any thread. */
struct opa_parts {
	const struct rego_source *sources; /* a file's name is its policy's */
	size_t n_sources;
	struct value data; /* an object, or UNDEF */
	const struct opa_bundle *bundles;
	size_t n_bundles;
	struct rego_policy *policy; /* compiled of these; NULL = not yet */
	const struct rego_steady *steady; /* of it and the data, where it is given */
	bool waits; /* for its first bundle, as data.system.health is told */
	void (*release)(void *owner);
	void *owner;
};

/* What a region's bundle serves under this name. It owns all of data: nobody else
 * writes. Texts are copied into the arena; `data` and `policy` are the caller's. */
struct opa_parts opa_bundle_parts(struct arena *arena, const char *name,
    const struct bundle *bundle);

/* Where decisions are logged: each is an event of OPA's decision log. */
struct opa_log {
	struct ledger *ledger; /* NULL = nothing is logged */
	const char *mask, *drop; /* queries; NULL = data.system.log.mask, .drop */
	const char *id, *region; /* labels; NULL = the process's, and none */
	struct value labels; /* more of them: an object, or UNDEF */
	bool console; /* with what OPA's log on a console has besides */
};

struct opa_config {
	enum rego_version version; /* of policies that are put */
	struct rego_limits limits; /* of an evaluation */
	size_t body_max; /* bytes of a body, unpacked; 0 = OPA_BODY_MAX */
	size_t query_max; /* bytes of a query that a client writes; 0 = any */
	bool decision_ids; /* answers have one, as they do with a log */
	bool authorizes; /* data.system.authz.allow says who may */
	bool identifies; /* it sees the token as input.identity */
	const struct rego_net *net; /* NULL = policies ask no other machine */
	struct opa_log log; /* what it points to outlives the opa */
};

struct opa;

/* Serves nothing yet: an empty world. */
struct opa *opa_new(const struct opa_config *config);
void opa_free(struct opa *opa); /* NULL is fine */
/* Serves these from now on, instead of what was there and was written. Where they
 * do not compile that stays, and `errors` says why; the parts are released. */
MUST_CHECK enum err opa_load(struct opa *opa, const struct opa_parts *parts,
    struct rego_errors *errors);

/* -- a request -------------------------------------------------------------- */

struct opa_header {
	struct str name, value;
};

/* As it was sent: nothing of it is decoded. */
struct opa_request {
	struct str method; /* "GET" */
	struct str target; /* "/v1/data/a%2Fb?pretty" */
	const struct opa_header *headers;
	size_t n_headers;
	struct str body;
	struct str who; /* for who picks: whom it is for; "" = anybody */
	struct str from; /* the client's address, for the log; "" = not known */
};

/* Starts zeroed; the owner frees both texts. */
struct opa_answer {
	unsigned status;
	const char *content_type; /* NULL = none */
	char allow[sizeof("GET, POST, PUT, PATCH, DELETE")]; /* of a 405: what is, or "" */
	bool varies; /* a long one is packed for those who accept that */
	bool packed; /* the body is gzip */
	struct buf body;
	struct buf printed; /* by print() in policies */
};

/* An error in OPA's form. */
void opa_refuse(struct opa_answer *answer, unsigned status, const char *code,
    const char *fmt, ...) PRINTF_LIKE(4, 5);
/* The value of a parameter in the request's target, or of the member of that name in
 * its input; "" without either, and of bodies past HTTP_BODY_MAX. In the arena. */
struct str opa_named(struct arena *arena, const struct opa_request *request,
    const char *name);

/* Answers, on the caller's thread. `cancel` (NULL = nobody) ends an evaluation. */
void opa_ask(struct opa *opa, const struct opa_request *request,
    const atomic_bool *cancel, struct opa_answer *answer);
/* Answers a short question about a document where that takes hardly more than to hand it
 * to another thread, and so holds no event loop. False: it was not answered. One thread
 * at a time. */
bool opa_ask_quickly(struct opa *opa, const struct opa_request *request,
    struct opa_answer *answer);

/* What somebody has decided by these policies, for the log. */
struct opa_decision {
	struct str path, query; /* "a/allow"; one of them, the other is "" */
	struct value input, result; /* or UNDEF */
	int64_t at_ns; /* 0 = now */
	const char *id; /* NULL = a new one */
	const char *error; /* why there is no result, or NULL */
};
void opa_log_decision(struct opa *opa, const struct opa_decision *decision);

/* -- over HTTP -------------------------------------------------------------- */

/* Threads that answer what an HTTP server was asked. */
struct opa_server;

struct opa_owner { /* each function may be NULL */
	/* Whom the request is for, on a thread; NULL where it answered itself. */
	struct opa *(*pick)(void *owner, const struct opa_request *request,
	    struct opa_answer *answer);
	/* Is told of each answer, on the loop. */
	void (*count)(void *owner, const struct http_answer *answer);
	void *owner;
};

struct opa_server *opa_server_new(uv_loop_t *loop, unsigned n_threads,
    const struct opa_owner *owner);
/* Ends evaluations that run. On the loop; NULL is fine. */
void opa_server_free(struct opa_server *server);
/* The rows of a program's table for all that the API has, but for /health. */
#define OPA_ROUTES(role, fn) \
	{ "*", "/", role, fn, "OPA's default decision." }, \
	    OPA_ROUTE("/v0/data", role, fn, "Documents, for webhooks."), \
	    OPA_ROUTE("/v1/data", role, fn, "Documents, as OPA tells them."), \
	    OPA_ROUTE("/v1/policies", role, fn, "The policies."), \
	    OPA_ROUTE("/v1/query", role, fn, "Queries of the client's."), \
	    OPA_ROUTE("/v1/compile", role, fn, "What is left of queries."), \
	    OPA_ROUTE("/v1/config", role, fn, "What OPA's clients ask for."), \
	    OPA_ROUTE("/v1/status", role, fn, "What OPA's clients ask for."), \
	{ \
		"*", "/health/*", role, fn, "What data.system.health says." \
	}
#define OPA_ROUTE(path, role, fn, help) \
	{ "*", path, role, fn, help }, { "*", path "*", role, fn, help }

/* An error in OPA's form, as a handler of http answers at once. */
void opa_serve_refusal(struct http_answer *answer, unsigned status,
    const char *code, const char *fmt, ...) PRINTF_LIKE(4, 5);
/* Has a request to /health any of OPA's parameters? Without, a daemon tells how it stands. */
bool opa_asks_health(const struct http_request *request);
/* Answers such a one as OPA does: {}, or 500 where it asks for a bundle that is not there. */
void opa_serve_health(const struct http_request *request, bool has_bundle,
    struct http_answer *answer);
/* Answers as a handler of http does, later. `opa` (NULL = it is picked, for `who`)
 * outlives the server. */
void opa_serve(struct opa_server *server, struct opa *opa, struct str who,
    const struct http_request *request, struct http_answer *answer);

/* -- requests that Envoy asks about ------------------------------------------- */

/* Envoy's AttributeContext, as JSON, of a request that it asks about over HTTP: as much as
 * comes with that. `path` is the client's. */
struct value opa_envoy_attributes(struct arena *arena,
    const struct http_request *request, struct str path);
/* The input document of OPA's plugin for Envoy; `attributes` are Envoy's AttributeContext
 * as JSON. Borrows from them. ERR_SYNTAX, ERR_LIMIT: a path or body that is none. */
MUST_CHECK enum err opa_envoy_input(struct arena *arena,
    struct value attributes, struct value *ret, struct diag *diag);

enum opa_list {
	OPA_HEADERS, /* for the service; for the client where it is denied */
	OPA_CLIENT_HEADERS, /* added to the service's answer */
	OPA_REMOVED_HEADERS, /* of the request: names alone, as below */
	OPA_PARAMETERS, /* of the request's query */
	OPA_REMOVED_PARAMETERS,
	OPA_LIST__COUNT
};

struct opa_fields { /* in an arena */
	struct http_field *items;
	size_t n, cap;
};

/* What becomes of such a request; zeroed it passes as it is. */
struct opa_ruling {
	bool denied;
	unsigned status; /* that the client is told where it is denied */
	struct str body; /* the same */
	struct opa_fields lists[OPA_LIST__COUNT];
	struct value metadata; /* for the proxy's log and filters: an object */
};

/* Reads what a policy says for that plugin: a boolean, or an object with `allowed`.
 * ERR_INVAL names the member. */
MUST_CHECK enum err opa_envoy_answer(struct arena *arena, struct value decision,
    struct opa_ruling *ret, struct diag *diag);
