/* The help texts, and what they share with the man page, suggestions and shell completion. */
#pragma once

#include "cli/core/command.h"

/* The connection flags, which may also precede the command name. Defined in main.c. */
extern const struct option global_options[];

/* A line of the first help screen. */
struct first_word {
	const char *word, *summary;
	const char *topic; /* a group's page of the manual; NULL for a command */
};

/* Stores the line `i` of the first help screen. Returns false past the last one. */
bool help_first_word(size_t i, struct first_word *ret);

/* Appends the help for `command`, or the first help screen if it is NULL. */
void help_command(const struct command *command, struct buf *out);

/* Returns how many of the `n` words name a group of commands: 2 for "cluster agent x". */
size_t help_group_depth(const char *const *words, size_t n);

/* Appends the subcommands of the group that the first `depth` words name. */
void help_group(const char *const *words, size_t depth, struct buf *out);

/* Appends a line for each of `n` commands: its name from the byte `skip` on, and its summary. */
void help_add_list(const struct command *const *list, size_t n, size_t skip, struct buf *out);

/* Appends "; did you mean" and the commands that best match the `n` words, without a final
 * line break. The first `n_known` words name a group. Returns false, and appends nothing, if the
 * word after those neither matches a command nor can be the argument of each in the group. */
bool help_suggest(const char *const *words, size_t n, size_t n_known, struct buf *out);

/* Appends the allowed values of an option that has choices, joined by `separator`. */
void help_add_choices(const struct option *option, const char *separator, struct buf *out);
