/* What a host brings to the policies that it evaluates. */
#pragma once

#include <stdatomic.h>

#include "value/value.h"

/* What a host does for the policies that it evaluates: builtins that stand in
 * the engine's table, and whose work is done elsewhere. */
struct rego_host_call {
	const struct value *args;
	struct value data; /* as `with` replaces it where the call stands */
	struct arena *arena; /* of the result */
	const atomic_bool *cancel; /* as of the evaluation; may be NULL */
	/* Spends fuel of the evaluation; false = stop at once. */
	bool (*spend)(const struct rego_host_call *call, uint64_t n);
	void *engine; /* the engine's own */
};

/* A builtin that the caller brings. Its name, "acme.lookup", is none of the
 * table's, and hides rules of data nowhere: what is called so, is this. */
struct rego_builtin {
	const char *name;
	unsigned arity; /* BUILTIN_ARGS_MAX at most */
	const char *type; /* as OPA declares it, "(string) number", or NULL */
	/* Undefined where *ret is left so. ERR_EVAL with a text is an error of
	 * the builtin: undefined, unless errors are strict. Any other error
	 * ends the evaluation. Called by whatever thread evaluates. */
	enum err (*call)(void *ctx, const struct rego_host_call *call,
	    struct value *ret, struct diag *diag);
	void *ctx; /* lives as long as the policy */
};
enum { REGO_BUILTINS_MAX = 256 };

struct rego_header {
	struct str name, value;
};

/* What a server answered; all of it lives in the call's arena. */
struct rego_reply {
	unsigned status; /* 404 */
	struct str reason; /* "404 Not Found" */
	const struct rego_header *headers; /* in their order */
	size_t n_headers;
	struct str body;
};

/* Asks other machines, and waits for what they say: see rego/host/host.h. Any thread
 * may call it. ERR_EVAL is an error of the builtin, and so are ERR_IO and ERR_TIMEOUT,
 * which the network is to blame for; after ERR_CANCELLED the evaluation ends. */
struct rego_net {
	/* http.send(args[0]); requests with equal args[1] are the same to a cache. */
	enum err (*send)(void *ctx, const struct rego_host_call *call,
	    struct rego_reply *ret, struct diag *diag);
	/* net.lookup_ip_addr(args[0]): a set of texts. */
	enum err (*addresses)(void *ctx, const struct rego_host_call *call,
	    struct value *ret, struct diag *diag);
	void *ctx;
};

/* What other machines have said to an evaluation. Who evaluates the same again, to see
 * why it failed, gives it to both: then nothing is sent twice. */
struct rego_asked {
	struct arena *arena; /* of what is kept */
	struct rego_asked_one *last; /* starts as NULL */
};

/* What tests of policies may call. ERR_INVAL with a text ends the evaluation. */
typedef enum err rego_tests_fn(void *ctx, const struct rego_host_call *call,
    struct value *ret, struct diag *diag);

struct rego_host {
	rego_tests_fn *pipeline; /* regent.pipeline(target, series) */
	rego_tests_fn *simulate; /* regent.simulate(scenario) */
	void *ctx; /* of both */
	const struct rego_net *net; /* NULL = no other machine may be asked */
	struct rego_asked *asked; /* NULL = each evaluation asks anew */
};
