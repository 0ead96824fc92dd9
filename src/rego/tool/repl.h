/* The Rego REPL (interactive shell) of `regent run`. It evaluates queries and
 * remembers rule definitions.
 *
 * The REPL does no terminal I/O: the caller passes in lines and prints the
 * output. Rules are stored as text per package, and are recompiled with the
 * loaded files for each statement. A REPL is not thread-safe. */
#pragma once

#include "rego/tool/file_loader.h"

enum {
	REPL_STATEMENT_MAX = 1 << 20, /* bytes per statement */
	REPL_RULES_MAX = 10000, /* over all packages */
	REPL_PACKAGES_MAX = 1000,
	REPL_PRETTY_LIMIT = 80, /* default limit on the bytes of a value in a table */
};

struct repl;

/* Creates a REPL. Borrows `load`, which must outlive it. */
struct repl *repl_new(const struct load *load, enum rego_version version);
void repl_free(struct repl *repl); /* Accepts NULL. */

struct repl_output {
	struct buf out;
	struct buf err; /* output of print() */
	bool exit_requested; /* the user entered `exit` */
};

/* Processes one line and appends to `output`. An unfinished statement is
 * buffered until an empty line arrives, unless `complete` is set. */
void repl_handle_line(struct repl *repl, struct str line, bool complete,
    struct repl_output *output);
/* Returns true if the text needs no further lines: it is blank, a command or a
 * valid statement, or it ends in an empty line. */
bool repl_is_complete(struct repl *repl, struct str text);
/* Switches JSON output on or off, like the `json` and `pretty` commands. */
void repl_set_json(struct repl *repl, bool json);
/* Sets the flag that cancels a running evaluation. May be NULL. */
void repl_set_cancel(struct repl *repl, const atomic_bool *cancel);
/* Sets the host of builtins such as http.send and opa.runtime. Copies `host`. */
void repl_set_host(struct repl *repl, const struct rego_host *host);
/* Replaces the loaded files with `load`, which is borrowed. Returns ERR_SYNTAX,
 * fills `errors` and keeps the old files if the result does not compile. */
MUST_CHECK enum err repl_reload(struct repl *repl, const struct load *load,
    struct rego_errors *errors);
/* Compiles the loaded files and the REPL's rules. Returns ERR_SYNTAX and fills
 * `errors` on failure. */
MUST_CHECK enum err repl_check(struct repl *repl, struct rego_errors *errors);

/* Stores up to `max` sorted tab completions of `prefix` in `ret` and returns
 * their number. Candidates are rules, imports, builtins and, if `begins_line`
 * is set, commands. The strings are allocated in `arena`. */
size_t repl_complete(struct repl *repl, struct str prefix, bool begins_line, struct arena *arena,
    const char **ret, size_t max);
