/* The host interface: functions that an embedding program provides to policies
 * (custom builtins, network access and test builtins). */
#pragma once

#include <stdatomic.h>

#include "value/value.h"

/* The arguments and context of a call from the engine to the host. */
struct rego_host_call {
	const struct value *args;
	struct value data; /* the data document after `with` replacements */
	struct arena *arena; /* for the result */
	const atomic_bool *cancel; /* the evaluation's flag; may be NULL */
	/* Spends the evaluation's fuel. The host must stop at once if it
	 * returns false. */
	bool (*spend)(const struct rego_host_call *call, uint64_t n);
	void *engine; /* private to the engine */
};

/* A custom builtin. Its name, such as "acme.lookup", must differ from the
 * standard builtins. A call by this name always refers to the builtin. */
struct rego_builtin {
	const char *name;
	unsigned arity; /* at most BUILTIN_ARGS_MAX */
	const char *type; /* OPA signature such as "(string) number", or NULL */
	/* The result is undefined if `*ret` is left unset. ERR_EVAL with a
	 * message is a builtin error, which is undefined unless errors are
	 * strict. Any other error ends the evaluation. Runs on the evaluating
	 * thread. */
	enum err (*call)(void *ctx, const struct rego_host_call *call, struct value *ret,
	    struct diag *diag);
	void *ctx; /* must outlive the policy */
};
enum { REGO_BUILTINS_MAX = 256 };

struct rego_header {
	struct str name, value;
};

/* An HTTP response, allocated in the call's arena. */
struct rego_reply {
	unsigned status; /* 404 */
	struct str reason; /* "404 Not Found" */
	const struct rego_header *headers; /* in the order received */
	size_t n_headers;
	struct str body;
};

/* Blocking network access, implemented in rego/host/host.h. Any thread may call
 * it. ERR_EVAL and the network errors ERR_IO and ERR_TIMEOUT are builtin
 * errors. ERR_CANCELLED ends the evaluation. */
struct rego_net {
	/* Implements http.send(args[0]). args[1] is the cache key. */
	enum err (*send)(void *ctx, const struct rego_host_call *call, struct rego_reply *ret,
	    struct diag *diag);
	/* Implements net.lookup_ip_addr(args[0]) and returns a set of strings. */
	enum err (*addresses)(void *ctx, const struct rego_host_call *call, struct value *ret,
	    struct diag *diag);
	void *ctx;
};

/* Memoized network results of an evaluation. Pass the same memo when repeating
 * an evaluation, for example to explain a failure, so that no request is sent
 * twice. */
struct rego_net_memo {
	struct arena *arena; /* holds the entries */
	struct rego_net_memo_entry *last; /* initially NULL */
};

/* A builtin for policy tests. ERR_INVAL with a message ends the evaluation. */
typedef enum err rego_tests_fn(void *ctx, const struct rego_host_call *call, struct value *ret,
    struct diag *diag);

struct rego_host {
	rego_tests_fn *pipeline; /* regent.pipeline(target, series) */
	void *ctx; /* passed to `pipeline` */
	const struct rego_net *net; /* NULL = no network access */
	struct rego_net_memo *net_memo; /* NULL = each evaluation has its own */
	struct value runtime; /* the result of opa.runtime(); undefined = {} */
};
