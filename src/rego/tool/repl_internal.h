/* Internal state of the REPL, shared by statement evaluation and the commands. */
#pragma once

#include "rego/syntax/parse.h"
#include "rego/tool/profiler.h"
#include "rego/tool/repl.h"
#include "rego/tool/eval_metrics.h"
#include "rego/tool/trace.h"

struct repl_rule {
	struct str text;
	const char *ref; /* "w[i]" */
	struct ast_list path; /* the parts of `ref` */
};

struct repl_package {
	const char *path; /* "repl.input" */
	VEC(const char *) imports; /* "data.a as b" */
	VEC(struct repl_rule) rules;
};

struct repl {
	struct arena *arena; /* holds the packages and rules */
	struct arena *scratch; /* reset for each statement */
	const struct load *load;
	enum rego_version version;
	VEC(struct repl_package) packages;
	/* NULL until first used; the default package is repl */
	struct repl_package *current;
	size_t n_rules;
	struct buf pending; /* lines of an unfinished statement */
	bool json, strict_errors, metrics, profile, traceback;
	enum trace_mode explain;
	size_t limit; /* bytes per value in tables */
	struct stopwatch watch; /* times the current statement */
	const atomic_bool *cancel;
	struct rego_host host;
	struct repl_output *output; /* set only while a line is being processed */
};

/* Compiles the loaded files and all packages of the REPL. A rule whose path
 * conflicts with `data` is an error. */
MUST_CHECK enum err repl_compile(struct repl *repl, struct value data, struct rego_policy **ret,
    struct rego_errors *errors);
/* Appends the errors to the current output. */
void repl_print_errors(struct repl *repl, const struct rego_errors *errors);
/* Returns the package with this path, or NULL. */
struct repl_package *repl_find_package(struct repl *repl, const char *path);
/* Removes the current package's rules that overlap `path`, and sets
 * `*ret_found` if there were any. If the remaining rules do not compile, prints
 * the errors, changes nothing and returns ERR_SYNTAX. */
MUST_CHECK enum err repl_unset(struct repl *repl, const struct ast_list *path, bool *ret_found);
/* Appends the package declaration and its imports as Rego source. */
void repl_write_header(const struct repl_package *package, struct buf *out);

/* Runs the line as a command. Returns false if it is not one. */
bool repl_run_command(struct repl *repl, struct str line);

/* Returns true if the line starts with the name of a command. */
bool repl_is_command(struct str line);
/* Returns the name of the i-th supported command, or NULL after the last. */
const char *repl_command_name(size_t i);
