/* The commands of regent: one file and one row of command.def each.
 *
 * The table is what dispatch, help, the manual page and completion read. */
#pragma once

#include "cli/core/options.h"

enum exit_code {
#define X(name, status, text) EXIT_##name = status,
#include "cli/core/exit.def"
#undef X
};

struct command;

/* One call of a command. Lives until the program ends. */
struct call {
	const struct command *command; /* itself */
	struct arena *arena;
	const void *options; /* the command's structure, filled */
	const char *const *args;
	size_t n_args;
};

struct command {
	const char *name; /* "eval", "bundle push" */
	const char *arguments; /* "QUERY", "PATH..."; "" = none */
	size_t args_min, args_max;
	const char *summary; /* "evaluates a query": after the name, in lists */
	const char *about; /* paragraphs for help and manual, or NULL */
	const struct option *options; /* ends with a zeroed one; or NULL */
	const void *defaults; /* of `options_size` bytes; NULL = zeroes */
	size_t options_size;
	enum exit_code (*run)(const struct call *call);
};

extern const struct command *const commands[]; /* ends with NULL */
#define X(name) extern const struct command command_##name;
#include "cli/command.def"
#undef X

/* The command that the words begin with, and how many words name it; NULL if
 * there is none. */
const struct command *command_find(const char *const *words, size_t n,
    size_t *ret_used);
const char *exit_text(enum exit_code code);

/* Appends the help of one command, or of all (NULL). */
void help_command(const struct command *command, struct buf *out);
/* Appends the commands whose names begin with this word; false if none do. */
bool help_family(const char *word, struct buf *out);
/* Appends the manual page regent(1). */
void help_manual(struct buf *out);
/* Appends a completion script for "bash", "zsh" or "fish". */
MUST_CHECK enum err help_completion(const char *shell, struct buf *out,
    struct diag *diag);

/* Says on standard error why the command line cannot be used. */
enum exit_code command_usage(const struct command *command, const char *fmt,
    ...) PRINTF_LIKE(2, 3);
/* The same of a word that begins no command: names one it may have meant. */
enum exit_code command_unknown(const struct command *asker, const char *word);
/* Writes the buffer to standard output and empties it. Where nobody can read it the
 * program ends, as SIGPIPE ends it where that is not ignored. */
void command_print(struct buf *text);
/* The same to standard error. */
void command_complain(struct buf *text);
/* May standard output have colours? Not where nobody looks, or NO_COLOR is set. */
bool command_has_colours(void);
