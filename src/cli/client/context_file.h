/* The file of contexts: controllers by a name, so that a command line need not tell
 * where they are.
 *
 *	current: prod
 *	contexts:
 *	  prod:
 *	    servers: [10.0.0.1:7415, 10.0.0.2:7415]
 *	    pki: /home/ann/prod
 *	  here:
 *	    socket: /run/regentd/admin.sock
 *
 * REGENT_CONTEXTS names the file; without it, it is regent/contexts.yaml in
 * XDG_CONFIG_HOME, or in ~/.config. */
#pragma once

#include "base/base.h"
#include "base/name.h"

enum {
	CONTEXTS_MAX = 256,
	CONTEXTS_FILE_MAX = 256 << 10, /* bytes */
	CONTEXT_SERVERS_MAX = 16,
};

#define CONTEXT_SOCKET_DEFAULT "/run/regentd/admin.sock"
#define CONTEXT_ALL "all" /* each of them: no context's name */

/* Either a socket or servers, and for those a folder of credentials. */
struct context {
	const char *name;
	const char *socket; /* NULL = servers */
	const char *const *servers;
	size_t n_servers;
	const char *pki; /* NULL = REGENT_PKI names it */
};

struct contexts {
	const char *current; /* NULL = none */
	struct context items[CONTEXTS_MAX];
	size_t n;
};

/* Where the file is; NULL where there is no home for it. */
const char *contexts_file(struct arena *arena);
/* Reads the text of a file; an empty one has none. ERR_INVAL names the place. */
MUST_CHECK enum err contexts_parse(struct arena *arena, struct str text,
    const char *file, struct contexts *ret, struct diag *diag);
/* Reads the file; there are no contexts where there is none. */
MUST_CHECK enum err contexts_read(struct arena *arena, const char *file,
    struct contexts *ret, struct diag *diag);
/* Appends the text of a file. */
void contexts_format(const struct contexts *contexts, struct buf *out);
/* Can a context be called so? ERR_INVAL. */
MUST_CHECK enum err contexts_check_name(struct str name, struct diag *diag);
/* NULL where there is none. */
struct context *contexts_find(struct contexts *contexts, const char *name);
/* The variable of the environment that goes before what was remembered; NULL = none
 * is set. */
const char *contexts_overruled(void);
/* Does a command go to all of them, by what its options and the environment say? */
bool contexts_are_all(const struct context *asked);
/* Where a command goes that asks one. What is said nearest to it counts: what its
 * options say (`asked`, with a context's name or NULL), then the environment, then
 * what was remembered, and else the default socket. ERR_INVAL, ERR_NOTFOUND. */
MUST_CHECK enum err contexts_choose(struct arena *arena,
    const struct context *asked, struct context *ret, struct diag *diag);
