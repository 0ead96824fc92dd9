/* Generates a daemon's --help, --example and man page from its key table.
 * Private to src/daemon. */
#pragma once

#include "daemon/daemon.h"

/* Appends the man page, as roff. */
void config_manual(const struct config_program *program, struct buf *out);
/* Handles --help, --version, --example and --man by printing to standard
 * output. Returns false if `argv` has none of them. */
bool config_show(const struct config_program *program, int argc, char **argv);
