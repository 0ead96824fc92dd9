/* A session: statements one after the other, as the shell of `regent run`
 * reads them. Queries are answered, rules are kept.
 *
 * It reads and writes nothing itself: lines come in, text comes out. Rules
 * are kept as text, package by package, and compiled anew together with what
 * was loaded whenever a statement needs them. */
#pragma once

#include "rego/tool/load.h"

enum {
	SESSION_LINE_MAX = 1 << 20, /* bytes of a line */
	SESSION_RULES_MAX = 10000, /* of all packages */
	SESSION_PACKAGES_MAX = 1000,
	SESSION_LIMIT = 80, /* bytes of a value in a table, by default */
};

struct session;

/* Borrows what was loaded. */
struct session *session_new(const struct load *load, enum rego_version version);
void session_free(struct session *session); /* NULL is fine */

struct session_answer {
	struct buf out;
	struct buf err; /* of print, and errors of evaluations */
	bool leave; /* that was `exit` */
};

/* Takes one line. A statement that is not finished waits for more lines, up to
 * an empty one; with `complete` it is what it is. Appends to the answer. */
void session_line(struct session *session, struct str line, bool complete,
    struct session_answer *answer);
/* Would this text be a statement, or a command, or can nothing come of it by
 * more lines? */
bool session_is_complete(struct session *session, struct str text);
/* Answers in JSON, as after the command `json`. */
void session_set_json(struct session *session, bool json);
/* Stops an evaluation; NULL = nothing does. */
void session_set_cancel(struct session *session, const atomic_bool *cancel);
/* What statements may ask other machines with; NULL = nothing. */
void session_set_net(struct session *session, const struct rego_net *net);
/* Borrows this instead of what was loaded. ERR_SYNTAX with the errors where
 * they do not compile: then nothing changes. */
MUST_CHECK enum err session_load(struct session *session,
    const struct load *load, struct rego_errors *errors);
/* Is what was loaded sound? ERR_SYNTAX with the errors if not. */
MUST_CHECK enum err session_check(struct session *session,
    struct rego_errors *errors);

/* Names that begin with `prefix`: rules, imports, builtins, and commands where
 * the line begins with it. In the arena, sorted; at most `max`. */
size_t session_complete(struct session *session, struct str prefix,
    bool begins_line, struct arena *arena, const char **ret, size_t max);
