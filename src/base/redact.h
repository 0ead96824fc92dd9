/* Redaction of secrets in URLs and process arguments. */
#pragma once

#include "base/arena.h"

/* Overwrites with '*' the credentials of every URL in `text`: the user
 * information, the fragment, and the values of query parameters whose names
 * suggest a secret. Returns true if it found any. Thread-safe. */
bool redact_urls(char *text);

/* Returns a copy of main()'s `argv` in `arena`, and redacts the original, which
 * all local users can read in /proc/PID/cmdline. */
char **redact_arguments(struct arena *arena, int argc, char **argv);
