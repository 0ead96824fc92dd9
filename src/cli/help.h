/* Option helpers shared by the help text, the man page and shell completion. */
#pragma once

#include "cli/core/options.h"

/* Returns false for hidden options and for OPA options that regent rejects. */
bool help_shows_option(const struct option *option);

/* Appends the allowed values of an option that has choices, joined by `separator`. */
void help_add_choices(const struct option *option, const char *separator,
    struct buf *out);
