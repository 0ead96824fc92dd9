/* Named connection contexts, as in a kubeconfig file:
 *
 *	current: prod
 *	contexts:
 *	  prod:
 *	    servers: [10.0.0.1:7415, 10.0.0.2:7415]
 *	    pki: /home/ann/prod
 *	    regions: [eu, uk]
 *	  here:
 *	    socket: /run/regentd/admin.sock
 *
 * Contexts that list regions form one deployment of several clusters, and a command goes to
 * the one that lists its region. A context without regions is never part of it: while such
 * a context is selected, nothing is routed, so a test cluster can reuse the regions' names.
 *
 * The file is REGENT_CONTEXTS, or else regent/contexts.yaml in XDG_CONFIG_HOME
 * or ~/.config. Returned strings are allocated in the caller's arena or
 * borrowed from the environment. */
#pragma once

#include "base/base.h"
#include "base/name_validation.h"

enum {
	CONTEXTS_MAX = 256,
	CONTEXTS_FILE_MAX = 256 << 10, /* bytes */
	CONTEXT_SERVERS_MAX = 16,
};

#define CONTEXT_SOCKET_DEFAULT "/run/regentd/admin.sock"
#define CONTEXT_ALL "all" /* reserved name that selects every context */

/* An endpoint: either a socket, or servers with a credentials directory. */
struct context {
	const char *name;
	const char *socket; /* NULL if `servers` is used */
	const char *const *servers;
	size_t n_servers;
	const char *pki; /* NULL falls back to REGENT_PKI */
	const char *token_file, *token_command; /* sources of an OIDC token, or NULL */
	bool is_default; /* nothing selects an endpoint, so `socket` is the default */
	const char *const *regions; /* regions that are routed here */
	size_t n_regions;
	const char *region; /* in flags: the region that the command addresses, or NULL */
	/* The CLI chose this cluster among several, so it gets only its context's own token. */
	bool is_routed;
};

struct contexts {
	const char *current; /* NULL if unset */
	struct context items[CONTEXTS_MAX];
	size_t n;
};

/* Returns the path of the context file, or NULL if the environment does not
 * determine one. */
const char *contexts_file(struct arena *arena);
/* Parses a context file; an empty one has no contexts. Returns ERR_INVAL with
 * the name of the invalid field, or a YAML syntax error. */
[[nodiscard]] enum err contexts_parse(struct arena *arena, struct str text, const char *file,
    struct contexts *ret, struct diag *diag);
/* Reads and parses the file. A missing file has no contexts. */
[[nodiscard]] enum err contexts_read(struct arena *arena, const char *file, struct contexts *ret,
    struct diag *diag);
/* Appends the contexts in the file's YAML format. */
void contexts_format(const struct contexts *contexts, struct buf *out);
/* Returns ERR_INVAL if `name` is not a valid context name. */
[[nodiscard]] enum err contexts_check_name(struct str name, struct diag *diag);
/* Returns the context called `name`, or NULL. */
struct context *contexts_find(struct contexts *contexts, const char *name);
/* Returns true if `context` lists `region`. */
bool context_lists(const struct context *context, struct str region);
/* Returns how many contexts list regions, or 0 if the current context lists none. */
size_t contexts_count_routed(const struct contexts *contexts);
/* Finds the context that lists `region`. Returns ERR_NOTFOUND if none does, and ERR_INVAL
 * if several do. */
[[nodiscard]] enum err contexts_route(const struct contexts *contexts, struct str region,
    const struct context **ret, struct diag *diag);
/* Returns ERR_INVAL if `context` lists regions, but not `region`. */
[[nodiscard]] enum err context_check_region(const struct context *context, struct str region,
    struct diag *diag);
/* Returns the name of an environment variable that takes precedence over the
 * current context, or NULL if none is set. */
const char *contexts_env_override(void);
/* Returns true if `flags` and the environment select all contexts. */
bool contexts_selects_all(const struct context *flags);
/* Returns true if neither `flags` nor the environment select an endpoint. */
bool contexts_selects_none(const struct context *flags);
/* Returns the first server that is reached over TLS, or NULL. */
const char *context_tls_server(const struct context *context);
/* Resolves the endpoint of a single-cluster command. The precedence is `flags`,
 * the environment, the context that lists `flags->region`, the current context and the
 * default socket. Returns ERR_NOTFOUND for an unknown context or region, and ERR_INVAL for
 * unusable settings or an ambiguous cluster. */
[[nodiscard]] enum err contexts_resolve(struct arena *arena, const struct context *flags,
    struct context *ret, struct diag *diag);
