/* Inside of a session: its packages, and the commands. */
#pragma once

#include "rego/syntax/parse.h"
#include "rego/tool/profile.h"
#include "rego/tool/repl.h"
#include "rego/tool/stopwatch.h"
#include "rego/tool/trace.h"

struct session_rule {
	struct str text;
	const char *ref; /* "w[i]" */
	struct ast_list path; /* of the ref */
};

struct session_package {
	const char *path; /* "repl.input" */
	VEC(const char *) imports; /* "data.a as b" */
	VEC(struct session_rule) rules;
};

struct session {
	struct arena *arena; /* of what is kept */
	struct arena *scratch; /* of one statement */
	const struct load *load;
	enum rego_version version;
	VEC(struct session_package) packages;
	struct session_package *current; /* NULL = none yet: repl */
	size_t n_rules;
	struct buf pending; /* lines of a statement that is not finished */
	bool json, strict_errors, metrics, profile, traceback;
	enum trace_mode explain;
	size_t limit; /* of values in tables */
	struct stopwatch watch; /* of one statement */
	const atomic_bool *cancel;
	struct rego_host host;
	struct session_answer *answer; /* while a line is taken */
};

/* Compiles what was loaded and all packages; no rule may stand in `data`. */
MUST_CHECK enum err session_compile(struct session *session, struct value data,
    struct rego_policy **ret, struct rego_errors *errors);
/* Prints the errors as an answer. */
void session_tell(struct session *session, const struct rego_errors *errors);
/* The package with this path; NULL where there is none. */
struct session_package *session_package(struct session *session,
    const char *path);
/* Takes away the current package's rules that overlap with the path.
 * `*ret_found` says whether there were some. ERR_SYNTAX (told) where the rest
 * does not compile: then nothing changes. */
MUST_CHECK enum err session_unset(struct session *session,
    const struct ast_list *path, bool *ret_found);
/* Appends the header of the package as a module. */
void session_header(const struct session_package *package, struct buf *out);

/* Runs a command; false if the line is none. */
bool session_command(struct session *session, struct str line);
bool session_is_command(struct str line);
/* The i-th command that there is; NULL past the last. */
const char *session_command_name(size_t i);
